"""Clients with default settings that arrive during an outage. They need all partitions of their topic, and all coordinators."""

import collections
import itertools
import threading
import time
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

import cluster

from .users import PARTITIONS
from .verdicts import ABILITIES, JOIN, READ, WRITE

TOPIC = "visits"
# A client gets the longer time for what a verdict has promised.
ATTEMPT_S = 3
PROMISE_S = 30
VISITS = itertools.count()


def find_abilities(brokers: str, promises: set[str]) -> set[str]:
    settings = cluster.CLIENT_SETTINGS | {"bootstrap.servers": brokers}
    served: dict[Any, set[int]] = collections.defaultdict(set)

    def on_delivery(error: Any, message: Any) -> None:
        if not error:
            served[producer].add(message.partition())

    producer = Producer(settings)
    for partition in PARTITIONS:
        producer.produce(TOPIC, "visit", partition=partition, on_delivery=on_delivery)

    # Names that end in consecutive digits have different partitions of __consumer_offsets.
    visit = next(VISITS)
    members = [Consumer(settings | {"group.id": f"visit{visit}-{number}", "auto.offset.reset": "earliest"}) for number in PARTITIONS]
    for member in members:
        member.subscribe([TOPIC])
    reader = Consumer(settings | {"group.id": "unused", "enable.auto.commit": False})
    reader.assign([TopicPartition(TOPIC, partition, OFFSET_BEGINNING) for partition in PARTITIONS])

    clients: dict[str, list[Any]] = {WRITE: [producer], READ: [reader], JOIN: members}
    abilities: set[str] = set()
    began = time.monotonic()
    while abilities != ABILITIES and time.monotonic() - began < (PROMISE_S if promises - abilities else ATTEMPT_S):
        producer.poll(0.1)
        for consumer in [reader, *members]:
            served[consumer].update(one.partition() for one in consumer.consume(100, 0) if not one.error())
        abilities = {ability for ability in ABILITIES if all(served[client] == set(PARTITIONS) for client in clients[ability])}

    producer.purge(blocking=False)
    producer.poll(0)
    # A consumer that closes waits for its coordinator, which may return only after the outage.
    for consumer in [reader, *members]:
        threading.Thread(target=consumer.close, daemon=True).start()
    return abilities
