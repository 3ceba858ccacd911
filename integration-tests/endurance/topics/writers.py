"""Writes values, tombstones, transactions and offsets at random, and enters the answers into the model."""

import dataclasses
import random
import time
from collections.abc import Callable

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import cluster

from .model import Model, Offsets, Write

WAIT_S = 180
# These names have three different coordinators. The last two groups commit in transactions.
GROUPS = ["offsets-0", "offsets-1", "offsets-2"]
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
# The record of a transaction and the batch of a commit have to fit into a small segment.
MAX_TOPICS_PER_TRANSACTION, MAX_TOPICS_PER_COMMIT = 60, 12
# A key is in use for a few steps, so no later write hides the loss of its last value.
KEYS_IN_USE = 8
SETTINGS = cluster.CLIENT_SETTINGS | {"reconnect.backoff.max.ms": 500, "retry.backoff.ms": 30, "topic.metadata.refresh.interval.ms": 5000}
# librdkafka 2.16 keeps a group's coordinator after that broker has left the cluster, with Apache's brokers too. A transaction then
# sends no offsets, and ignores its timeout, until any connection changes its state. So these producers close idle connections.
TRANSACTION_SETTINGS = {"transaction.timeout.ms": 900_000, "connections.max.idle.ms": 2000}

Configs = dict[str, dict[str, str]]


def draw_configs(rng: random.Random, count: int) -> Configs:
    """Returns the settings of each topic. Every second one is compacted."""
    configs = {}
    for number in range(count):
        config = {"segment.bytes": rng.choice(["2000", "3000"]), "index.interval.bytes": "300"}
        if number % 2:
            configs[f"table-{number}"] = config | {"cleanup.policy": "compact"}
        else:
            configs[f"plain-{number}"] = config
    return configs


def retry(call: Callable[[float], object]) -> None:
    def attempt() -> str | None:
        try:
            call(30)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise
            return str(error)
        return None

    cluster.wait_for(attempt, WAIT_S)


@dataclasses.dataclass
class Transaction:
    writes: list[Write]
    offsets: Offsets


class Workload:
    def __init__(self, rng: random.Random, configs: Configs, has_odd_times: bool = False) -> None:
        self.rng, self.has_odd_times = rng, has_odd_times
        self.topics = list(configs)
        self.model = Model({topic for topic, config in configs.items() if "compact" in config.get("cleanup.policy", "")})
        self.steps = 0
        self.open: dict[str, Transaction] = {}

        admin = AdminClient(SETTINGS)
        topics = [NewTopic(name, 1, replica_assignment=[rng.choice(cluster.REPLICAS)], config=configs[name]) for name in configs]
        for creation in admin.create_topics(topics, operation_timeout=WAIT_S, request_timeout=WAIT_S).values():
            creation.result()

        self.consumers = {group: Consumer(SETTINGS | {"group.id": group, "enable.auto.commit": False}) for group in GROUPS}
        self.plain = self.new_producer({"enable.idempotence": True})
        self.transactional = {group: self.new_producer({"transactional.id": group, **TRANSACTION_SETTINGS}) for group in GROUPS[1:]}
        for producer in self.transactional.values():
            retry(producer.init_transactions)

    def new_producer(self, settings: dict[str, object]) -> Producer:
        return Producer(SETTINGS | settings | {"compression.type": self.rng.choice(CODECS), "linger.ms": 20})

    def step(self) -> None:
        """Writes to each topic. A transaction stays open for a step or longer, so it overlaps with other writes."""
        self.steps += 1
        writes, errors = self.write(self.plain, self.topics)
        if errors:
            raise cluster.Unhealthy(f"an idempotent producer has failed: {errors[0]}")
        for write in writes:
            write.is_committed = True

        for group in self.transactional:
            if group not in self.open:
                self.begin_transaction(group)
            elif self.rng.random() < 0.8:
                self.end_transaction(group, commits=self.rng.random() < 0.5)

        offsets = self.draw_offsets(GROUPS[0])
        cluster.wait_for(lambda: self.commit(offsets), WAIT_S)

    def finish(self) -> None:
        for group in list(self.open):
            self.end_transaction(group, commits=True)

    def write(self, producer: Producer, topics: list[str]) -> tuple[list[Write], list[object]]:
        """Returns the writes and their errors, after the last answer."""
        writes: list[Write] = []
        answers: list[object] = []
        for topic in topics:
            for _ in range(self.rng.randint(1, 4)):
                key = b"key-%d" % (self.steps + self.rng.randrange(KEYS_IN_USE))
                # A client compresses only a batch that gets smaller.
                value = None if self.rng.random() < 0.25 else self.rng.randbytes(200) + bytes(80)
                writes.append(self.model.add(topic, (key, value)))
                producer.produce(topic, value, key, 0, timestamp=self.draw_time_ms(), on_delivery=lambda error, _: answers.append(error))

        if unanswered := producer.flush(WAIT_S):
            raise cluster.Unhealthy(f"{unanswered} records have no answer after {WAIT_S} s")
        return writes, [error for error in answers if error]

    def draw_time_ms(self) -> int:
        now_ms = int(time.time() * 1000)
        if self.has_odd_times and self.rng.random() < 0.2:
            return self.rng.choice([-1, 1, now_ms - 60_000, now_ms + 60_000, 2 * now_ms, 1 << 62])
        return now_ms

    def draw_topics(self, limit: int) -> list[str]:
        return self.rng.sample(self.topics, min(limit, len(self.topics) * 2 // 3))

    def draw_offsets(self, group: str) -> Offsets:
        return {(group, topic): self.steps for topic in self.draw_topics(MAX_TOPICS_PER_COMMIT)}

    def commit(self, offsets: Offsets) -> str | None:
        try:
            results = self.consumers[GROUPS[0]].commit(offsets=list_partitions(offsets), asynchronous=False)
        except KafkaException as error:
            return f"a commit fails: {error}"
        if any(result.error for result in results):
            return f"a commit fails: {results}"
        self.model.offsets |= offsets
        return None

    def begin_transaction(self, group: str) -> None:
        producer = self.transactional[group]
        producer.begin_transaction()
        # After an error of a record, the client refuses to commit.
        writes, _ = self.write(producer, self.draw_topics(MAX_TOPICS_PER_TRANSACTION))
        self.open[group] = Transaction(writes, self.draw_offsets(group))

    def end_transaction(self, group: str, commits: bool) -> None:
        producer, transaction = self.transactional[group], self.open.pop(group)
        member = self.consumers[group].consumer_group_metadata()
        try:
            retry(lambda seconds: producer.send_offsets_to_transaction(list_partitions(transaction.offsets), member, seconds))
            if commits:
                retry(producer.commit_transaction)
                for write in transaction.writes:
                    write.is_committed = True
                self.model.offsets |= transaction.offsets
                return
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
        retry(producer.abort_transaction)


def list_partitions(offsets: Offsets) -> list[TopicPartition]:
    return [TopicPartition(topic, 0, offset) for (_, topic), offset in offsets.items()]
