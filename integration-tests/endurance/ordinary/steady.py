"""A producer and a member of a group that work through the whole day, and measure how long each record waits."""

import contextlib
import itertools
import threading
import time
from collections.abc import Iterator
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

import cluster

from .budgets import MEMBER_SESSION_S, REQUEST_S, Span, count_seconds
from .users import DEADLINE_S, PARTITIONS, SETTINGS, Users

TOPIC = "events"
INTERVAL_S = 0.25
RUSH_INTERVAL_S = 0.002


class Waits:
    """The waits of the records for one step, and the outages in which Apache's cluster could not take that step either."""

    def __init__(self) -> None:
        self.open: dict[bytes, float] = {}
        self.ended: list[Span] = []
        self.outages: list[Span] = []
        self.outage_since: float | None = None

    def end(self, value: bytes) -> None:
        if value in self.open:
            self.ended.append((self.open[value], time.monotonic()))
            del self.open[value]

    def begin_outage(self) -> None:
        self.outage_since = self.outage_since or time.monotonic()

    def end_outage(self) -> None:
        if self.outage_since:
            self.outages.append((self.outage_since, time.monotonic()))
        self.outage_since = None

    def take_longest(self, overloads: list[Span]) -> float:
        ended, self.ended = self.ended, []
        return max((count_seconds(wait, self.outages + overloads) for wait in ended), default=0)


class SteadyClients:
    def __init__(self, users: Users) -> None:
        self.users = users
        self.writes, self.groups = Waits(), Waits()
        self.interval_s = INTERVAL_S
        self.sent = 0
        self.revocations = 0
        self.is_over = threading.Event()
        self.threads = [threading.Thread(target=work, daemon=True) for work in [self.write, self.read]]

    def start(self) -> None:
        for thread in self.threads:
            thread.start()

    def finish(self) -> None:
        self.is_over.set()
        for thread in self.threads:
            thread.join()

    @contextlib.contextmanager
    def rush(self) -> Iterator[None]:
        """Lets records and commits follow so closely that some of them meet a hand-over."""
        self.interval_s = RUSH_INTERVAL_S
        self.await_service()
        yield
        self.interval_s = INTERVAL_S

    def await_service(self) -> None:
        """Waits until all records so far are acknowledged, read and committed."""
        cluster.wait_for(lambda: None if self.sent else "the producer does not begin", DEADLINE_S)
        awaited = set(self.writes.open) | set(self.groups.open)
        cluster.wait_for(lambda: "records wait for their acknowledgement" if awaited & set(self.writes.open) else None, DEADLINE_S)
        cluster.wait_for(lambda: "records wait for the group" if awaited & set(self.groups.open) else None, DEADLINE_S)

    def on_delivery(self, error: Any, message: Any) -> None:
        self.users.on_delivery(error, message)
        self.writes.end(message.value())

    def on_revoke(self, *_: Any) -> None:
        self.revocations += 1

    def write(self) -> None:
        producer = Producer(SETTINGS | {"enable.idempotence": True, "message.timeout.ms": 0, "socket.timeout.ms": REQUEST_S * 1000, "linger.ms": 0})
        partitions = itertools.cycle(PARTITIONS)
        try:
            while not self.is_over.is_set():
                value = str(next(self.users.numbers)).encode()
                self.writes.open[value] = self.groups.open[value] = time.monotonic()
                producer.produce(TOPIC, value, partition=next(partitions), on_delivery=self.on_delivery)
                self.sent += 1

                due = time.monotonic() + self.interval_s
                while (rest_s := due - time.monotonic()) > 0:
                    producer.poll(max(rest_s, 0.001))
            if producer.flush(DEADLINE_S):
                self.users.complaints.append("the idempotent producer does not finish")
        except (KafkaException, SystemError) as error:
            self.users.complaints.append(f"the idempotent producer ends with {error}")

    def read(self) -> None:
        timeouts = {"session.timeout.ms": MEMBER_SESSION_S * 1000, "heartbeat.interval.ms": 1000, "socket.timeout.ms": REQUEST_S * 1000}
        consumer = Consumer(SETTINGS | timeouts | {"group.id": "steady", "auto.offset.reset": "earliest", "enable.auto.commit": False})
        consumer.subscribe([TOPIC], on_revoke=self.on_revoke)
        uncommitted: list[Any] = []
        while not self.is_over.is_set():
            messages = [consumer.poll(INTERVAL_S), *consumer.consume(1000, 0)]
            uncommitted += [one for one in messages if one is not None and not one.error()]

            # After a refused commit librdkafka looks for another coordinator, and sends no heartbeats meanwhile.
            if uncommitted and not self.groups.outage_since and commit(consumer, uncommitted):
                for message in uncommitted:
                    self.groups.end(message.value())
                uncommitted.clear()
        consumer.close()


def commit(consumer: Any, messages: list[Any]) -> bool:
    """Returns whether the coordinator has stored the offsets after these records."""
    ends = {message.partition(): message.offset() + 1 for message in messages}
    try:
        answers = consumer.commit(offsets=[TopicPartition(TOPIC, *end) for end in ends.items()], asynchronous=False)
    except KafkaException:
        return False
    return not any(answer.error for answer in answers)
