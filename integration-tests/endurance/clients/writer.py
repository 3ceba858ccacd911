"""An idempotent producer that writes keys to all partitions of a topic, also to new ones. The arguments are the brokers and the topic."""

import contextlib
import itertools
import select
import sys

from confluent_kafka import KafkaException, Producer

from events import FIRST_NUMBER, emit

BROKERS, TOPIC = sys.argv[1:]
NAME = f"{TOPIC}-writer"
RECORD_INTERVAL_S = 0.8
MAX_UNANSWERED = 5
REPEATED_KEYS = 2
UNIQUE_KEY_EVERY = 7
TOMBSTONE_EVERY = 11


def send(producer, number, partition):
    record = f"{NAME}/{number}/{partition}"
    key = f"key-{number % REPEATED_KEYS if number % UNIQUE_KEY_EVERY else number}"

    def on_delivery(error, message):
        if error:
            emit("fatal", client=NAME, error=str(error))
        else:
            emit("acknowledged", client=NAME, records=[record], topic=TOPIC, key=key, offset=message.offset())
            emit("served", client=NAME, service="idempotent producers")

    value = None if TOPIC == "compacted" and number % TOMBSTONE_EVERY == 0 else record
    producer.produce(TOPIC, value, key, partition, headers={"name": record}, on_delivery=on_delivery)


def main():
    producer = Producer({"bootstrap.servers": BROKERS, "client.id": NAME, "enable.idempotence": True, "reconnect.backoff.max.ms": 1000})
    emit("started", client=NAME)
    emit("ready")
    numbers, turns = itertools.count(FIRST_NUMBER), []
    while not select.select([sys.stdin], [], [], RECORD_INTERVAL_S)[0]:
        producer.poll(0)
        if not turns:
            with contextlib.suppress(KafkaException):
                turns = sorted(producer.list_topics(TOPIC, 2).topics[TOPIC].partitions)
        if turns and len(producer) < MAX_UNANSWERED:
            send(producer, next(numbers), turns.pop())
    producer.flush()
    emit("finished")
    select.select([], [], [])


main()
