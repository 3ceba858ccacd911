"""Keeps the brokers at their limit for the disk during a plan, and checks the records that the limit leaves."""

import itertools
import threading

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

import cluster

TOPIC = "bulk"
PARTITIONS = range(len(cluster.REPLICAS))
VALUE = bytes(4000)
# A link of 2 Mbit/s has room for this pace.
WRITE_INTERVAL_S = 0.1


def broker_settings(limit_mb):
    """The ledger needs all records of the checked topics, so it also checks the exemption. Apache's brokers ignore these keys."""
    return [f"log.dir.limit={limit_mb}MB", f"log.dir.limit.exempt.topics={','.join(cluster.CHECKED_TOPICS)}"]


class Filler:
    """Writes as much as the limit at once, and then continues slowly."""

    def __init__(self, limit_mb):
        self.producer = Producer(cluster.CLIENT_SETTINGS | {"enable.idempotence": True, "batch.size": 50_000})
        self.numbers, self.acknowledged, self.is_over = itertools.count(), {}, threading.Event()
        for _ in range(limit_mb * 1_000_000 // len(VALUE)):
            self.write()
        self.producer.flush(60)
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()

    def write(self):
        number = next(self.numbers)
        self.producer.produce(TOPIC, VALUE, str(number), number % len(PARTITIONS), on_delivery=self.on_answer)
        self.producer.poll(0)

    def on_answer(self, error, message):
        # The answer to a repeated batch may have no offset.
        if not error and (message.offset() or 0) > 0:
            self.acknowledged[message.partition(), message.offset()] = message.key()

    def run(self):
        while not self.is_over.wait(WRITE_INTERVAL_S):
            self.write()

    def finish(self, must_delete):
        """Fails unless each acknowledged record from its log's start on is there."""
        if not self.thread.is_alive():
            raise cluster.Unhealthy("the writer of the limited topic has failed")
        self.is_over.set()
        self.thread.join()
        self.producer.flush(60)
        stored, starts = read_rest()
        lost = [at for at, key in self.acknowledged.items() if at[1] >= starts[at[0]] and stored.get(at) != key]
        if lost:
            raise cluster.Unhealthy(f"{len(lost)} records of the limited topic are lost, first {min(lost)}")
        if must_delete and not (stored and any(starts)):
            raise cluster.Unhealthy(f"the limit has left {len(stored)} records, from the offsets {starts}")


def read_rest():
    """Returns the keys by partition and offset, and the start of each log after that read."""
    settings = {"enable.auto.commit": False, "enable.partition.eof": True, "auto.offset.reset": "earliest", "group.id": "ledger"}
    consumer = Consumer(cluster.CLIENT_SETTINGS | settings)
    consumer.assign([TopicPartition(TOPIC, number, 0) for number in PARTITIONS])
    stored, unfinished = {}, set(PARTITIONS)
    while unfinished:
        message = consumer.poll(60)
        if message is None:
            raise cluster.Unhealthy("the limited topic cannot be read to its end")
        if not message.error():
            stored[message.partition(), message.offset()] = message.key()
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unfinished.discard(message.partition())
    starts = [consumer.get_watermark_offsets(TopicPartition(TOPIC, number), 60)[0] for number in PARTITIONS]
    consumer.close()
    return stored, starts
