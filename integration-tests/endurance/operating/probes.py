"""Asks the brokers for their state and their records, without the tools under test."""

import collections
import io
import socket
import struct

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

import cluster
from machines import address_of

from .audit import Record

READ_WAIT_S = 120
METADATA_VERSION = 4
Partition = collections.namedtuple("Partition", "leader replicas isr")
View = collections.namedtuple("View", "throttle_ms brokers controller topics")


def ask_view(machine, client="operator", source="", requests=1):
    """Returns the metadata of one broker, or None. librdkafka would choose the broker itself."""
    request = struct.pack(">hhih", cluster.METADATA_KEY, METADATA_VERSION, 0, len(client)) + client.encode() + struct.pack(">ib", -1, 0)

    def number(layout=">i"):
        return struct.unpack(layout, answer.read(struct.calcsize(layout)))[0]

    def text():
        return answer.read(max(0, number(">h"))).decode()

    def array(item):
        return [item() for _ in range(number())]

    def partition():
        _error, index = number(">h"), number()
        return index, Partition(number(), array(number), array(number))

    def topic():
        _error, name, _is_internal = number(">h"), text(), number(">b")
        return name, dict(sorted(array(partition)))

    try:
        with socket.create_connection((address_of(machine), cluster.KAFKA_PORT), 5, (source, 0)) as connection:
            for _ in range(requests):
                connection.sendall(struct.pack(">i", len(request)) + request)
                answer = connection.makefile("rb")
                answer = io.BytesIO(answer.read(number()))
        _correlation, throttle_ms = number(), number()
        brokers, _cluster_id = array(lambda: (number(), text(), number(), text())[0]), text()
        return View(throttle_ms, sorted(brokers), number(), dict(array(topic)))
    except (OSError, struct.error):
        return None


def make_record(message):
    headers = dict(message.headers() or [])
    name = (headers.get("name") or message.value()).decode()
    return Record(message.offset(), name, message.key() and message.key().decode(), (message.timestamp(), headers, message.value()))


def read_logs(partitions):
    """Returns the committed records of some partitions."""
    settings = {"enable.auto.commit": False, "enable.partition.eof": True, "auto.offset.reset": "earliest", "group.id": "ledger"}
    settings |= {"fetch.wait.max.ms": 100, "reconnect.backoff.max.ms": 1000, "topic.metadata.refresh.interval.ms": 3000}
    consumer = Consumer(cluster.CLIENT_SETTINGS | settings)
    logs, unfinished = {partition: {} for partition in partitions}, set(partitions)
    consumer.assign([TopicPartition(*partition, OFFSET_BEGINNING) for partition in partitions])
    while unfinished:
        message = consumer.poll(READ_WAIT_S)
        if message is None:
            raise cluster.Unhealthy(f"the partitions {sorted(unfinished)} cannot be read to their end")
        partition = message.topic(), message.partition()
        if not message.error():
            logs[partition][message.offset()] = make_record(message)
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unfinished.discard(partition)
    consumer.close()
    return {partition: list(log.values()) for partition, log in logs.items()}
