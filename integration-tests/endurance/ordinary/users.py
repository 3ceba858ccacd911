"""The clients of an ordinary day, and the ledger of all that was acknowledged to them.

Each step uses a new client of librdkafka, which would otherwise remember addresses and leader epochs.
"""

import collections
import contextlib
import itertools
import pathlib
import subprocess
from collections.abc import Callable, Iterator
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AclBinding, AdminClient, NewTopic

import cluster
import ledger
from workload import Program

from . import tls
from .budgets import CONNECT_S
from .plans import Plan
from .site import Site, format_addresses, name_of

DEADLINE_S = 60
# The plan adds its brokers.
SETTINGS = cluster.CLIENT_SETTINGS | {"reconnect.backoff.max.ms": 500, "socket.connection.setup.timeout.ms": CONNECT_S * 1000}
PARTITIONS = [0, 1, 2]
CONFIGS: dict[str, dict[str, str]] = {"events": {}, "sensors": {}, "table": {"cleanup.policy": "compact"}, "orders": {}, "transfers": {}, "visits": {}}
# Each has another partition of __consumer_offsets.
GROUPS = ["g0", "g1", "g2"]
# Java's admin client repeats a request after these errors. librdkafka leaves that to its caller.
RETRIABLE = {"NOT_CONTROLLER", "_TRANSPORT"}
CONSUMED = ["events", "orders"]


def ask(method: str, item: Any, done_error: str = "") -> None:
    """Makes an admin request, which must not fail before its deadline. `done_error` shows that an earlier try has succeeded."""

    def attempt() -> str | None:
        admin = AdminClient(SETTINGS)
        (future,) = getattr(admin, method)([item], operation_timeout=DEADLINE_S, request_timeout=DEADLINE_S + 5).values()
        if not future.exception():
            return None

        error = future.exception().args[0]
        if error.name() in RETRIABLE or "marked for deletion" in error.str():
            return f"{method} gets {error}"
        if error.name() != done_error:
            raise cluster.Unhealthy(f"{method} fails with {error}")
        return None

    cluster.wait_for(attempt, DEADLINE_S)


def ask_coordinator(group: str, method: str, **arguments: Any) -> dict[tuple[str, str], int]:
    """Repeats a consumer's call until it succeeds, and returns its offsets by group and topic."""
    partitions: list[Any] = []

    def attempt() -> str | None:
        with contextlib.closing(Consumer(SETTINGS | {"group.id": group, "enable.auto.commit": False})) as consumer:
            try:
                partitions[:] = getattr(consumer, method)(**arguments)
            except KafkaException as error:
                return f"{method} gets {error}"
        return next((f"{method} gets {one.error}" for one in partitions if one.error), None)

    cluster.wait_for(attempt, DEADLINE_S)
    return {(group, one.topic): one.offset for one in partitions if one.offset >= 0}


def await_metadata(machine: int, what: str, holds: Callable[[Any], bool]) -> Any:
    address = str(SETTINGS["bootstrap.servers"]).split(",")[machine - 1]
    admin = AdminClient(SETTINGS | {"bootstrap.servers": address})
    answers = []

    def find_problem() -> str | None:
        try:
            answers.append(admin.list_topics(timeout=3))
        except KafkaException:
            return f"broker {machine} does not answer"
        return None if holds(answers[-1]) else f"broker {machine} does not report {what}"

    cluster.wait_for(find_problem, DEADLINE_S)
    return answers[-1]


def switch_to_tls(folder: pathlib.Path, machines: list[int]) -> None:
    """Grants the clients' certificate its rights, and lets all further clients of librdkafka use it."""
    admin = AdminClient(SETTINGS)
    for resource in ["GROUP", "TRANSACTIONAL_ID", "TOPIC"]:
        acl = AclBinding(resource, "*", "LITERAL", "User:CN=client", "*", "ALL", "ALLOW")
        admin.create_acls([acl])[acl].result()

    SETTINGS.update(tls.client_settings(folder))
    SETTINGS["bootstrap.servers"] = format_addresses(machines, tls.PORT)
    for machine in machines:
        await_metadata(machine, "the topics that the last ACL allows", lambda known: bool(known.topics))


def read_all(topics: list[str]) -> list[Any]:
    """Returns the committed records of these topics."""
    consumer = Consumer(SETTINGS | {"group.id": "ledger", "enable.auto.commit": False, "enable.partition.eof": True})
    unfinished = set(itertools.product(topics, PARTITIONS))
    consumer.assign([TopicPartition(topic, number, OFFSET_BEGINNING) for topic, number in unfinished])
    records = []
    while unfinished:
        message: Any = consumer.poll(DEADLINE_S)
        if message is None:
            raise cluster.Unhealthy(f"the partitions {sorted(unfinished)} cannot be read to their end")
        if not message.error():
            records.append(message)
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unfinished.discard((message.topic(), message.partition()))
    consumer.close()
    return records


class Users:
    def __init__(self, plan: Plan) -> None:
        SETTINGS["bootstrap.servers"] = format_addresses(plan.machines, cluster.KAFKA_PORT)
        self.assignment = [[machine for machine in order if machine in plan.machines][: plan.replicas] for order in cluster.REPLICAS]
        self.configs = CONFIGS | {"readings": {"retention.ms": "5000"} if plan.has_short_retention else {}}
        if plan.has_java:
            self.configs |= {topic: {} for topic in cluster.CHECKED_TOPICS}
        self.numbers = itertools.count(1)
        # The acknowledged values, each with its partition and offset if the client has reported them.
        self.records: dict[str, dict[bytes, tuple[int, int] | None]] = collections.defaultdict(dict)
        self.table: dict[bytes, bytes | None] = {}
        self.deleted: set[bytes] = set()
        self.offsets: dict[tuple[str, str], int] = {}
        self.complaints: list[str] = []

    def create(self, topic: str) -> None:
        new = NewTopic(topic, len(PARTITIONS), replica_assignment=self.assignment, config=self.configs.get(topic, {}))
        ask("create_topics", new, "TOPIC_ALREADY_EXISTS")

    def delete(self, topic: str) -> None:
        ask("delete_topics", topic, "UNKNOWN_TOPIC_OR_PART")
        self.deleted.update(self.records.pop(topic, {}))
        self.offsets = {key: offset for key, offset in self.offsets.items() if key[1] != topic}

    def delete_first_record(self, topic: str, partition: int) -> None:
        ask("delete_records", TopicPartition(topic, partition, 1))
        self.deleted.update(value for value, place in self.records[topic].items() if place == (partition, 0))

    def on_delivery(self, error: Any, message: Any) -> None:
        if error:
            self.complaints.append(f"a record of {message.topic()} is refused with {error.name()}")
        elif message.key():
            self.table[message.key()] = message.value()
        else:
            self.records[message.topic()][message.value()] = (message.partition(), message.offset())

    def write(self, topics: list[str], acks: str = "all", partitions: list[int] = PARTITIONS) -> None:
        producer = Producer(SETTINGS | {"acks": acks, "message.timeout.ms": DEADLINE_S * 1000})
        for topic, partition in itertools.product(topics, partitions):
            number = next(self.numbers)
            key = f"{partition}-{number % 2}" if topic == "table" else None
            value = None if key and number % 3 == 0 else str(number)
            producer.produce(topic, value, key, partition, on_delivery=self.on_delivery)
        producer.flush()

    @contextlib.contextmanager
    def open_transaction(self) -> Iterator[None]:
        """Keeps a transaction open, also in the compacted topic. Its commit must succeed."""
        producer = Producer(SETTINGS | {"transactional.id": "open", "transaction.timeout.ms": 600_000, "socket.timeout.ms": 10000})
        producer.init_transactions(DEADLINE_S)
        producer.begin_transaction()
        for partition in PARTITIONS:
            for topic, key in [("transfers", None), ("table", f"{partition}-open")]:
                producer.produce(topic, str(next(self.numbers)), key, partition, on_delivery=self.on_delivery)
        producer.flush(DEADLINE_S)

        yield
        producer.commit_transaction(DEADLINE_S)

    @contextlib.contextmanager
    def run_java_clients(self, site: Site) -> Iterator[None]:
        """Runs an idempotent producer, a transactional one and a consumer. The site's journal gets their fatal errors."""
        java = Program("java", ["env", "CLIENT_COPIES=1", *site.order["java_clients"], site.format_running_brokers()], site.folder, site.journal)
        cluster.wait_for(lambda: java.find_problem("served"), 3 * DEADLINE_S)

        yield
        java.process.stdin.close()
        cluster.wait_for(lambda: java.find_problem("finished"), 3 * DEADLINE_S)
        java.kill()
        self.records["java"] = {record.encode(): None for record in ledger.records_of(site.journal.events, "acknowledged")}

    def commit(self, topics: list[str] = CONSUMED) -> None:
        for group in GROUPS:
            offsets = [TopicPartition(topic, 0, next(self.numbers)) for topic in topics]
            self.offsets |= ask_coordinator(group, "commit", offsets=offsets, asynchronous=False)

    def run_go_clients(self, program: str) -> None:
        for library in ["sarama", "kafka-go", "franz-go"]:
            done = subprocess.run([program, library, f"{name_of(1)}:9092", "transfers"], capture_output=True, timeout=3 * DEADLINE_S)
            self.records["transfers"].update(dict.fromkeys(done.stdout.split()))
            if done.returncode:
                self.complaints.append(f"{library} ends with: {done.stderr.decode().strip()}")

    def check_offsets(self) -> None:
        found: dict[tuple[str, str], int] = {}
        for group in GROUPS:
            found |= ask_coordinator(group, "committed", partitions=[TopicPartition(topic, 0) for topic in CONSUMED], timeout=10)
        if found != self.offsets:
            self.complaints.append(f"the groups have the offsets {found} instead of {self.offsets}")

    def find_record_problem(self) -> str | None:
        stored = read_all(list(self.configs))
        values = collections.Counter(record.value() for record in stored)
        table = {record.key(): record.value() for record in stored if record.key()}
        wrong = {
            "lost": [value for topic in self.records.values() for value in topic if value not in values and value not in self.deleted],
            "present after their deletion or retention": [value for value in self.deleted if value in values],
            "stored twice": [value for value in self.records["events"] if values[value] > 1],
            "outdated": [key for key, value in self.table.items() if table.get(key) != value],
        }
        return "; ".join(f"the records {found[:10]} are {what}" for what, found in wrong.items() if found) or None
