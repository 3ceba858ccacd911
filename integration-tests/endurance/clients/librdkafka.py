"""Idempotent producers, transactional producers and members of groups, with librdkafka.

The arguments are the brokers, and further settings of the consumers as KEY=VALUE.
"""

import itertools
import random
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer

from events import COPIES, FIRST_NUMBER, SLOWDOWN, emit, start_thread

PARTITIONS = 3
IDEMPOTENT_PRODUCERS = 2 * COPIES
RECORD_INTERVAL_S = 0.4 * SLOWDOWN
# librdkafka keeps five records of a partition in flight. It spins on a processor while a further one waits.
MAX_UNANSWERED = 5
TRANSACTION_INTERVAL_S = 1.2 * SLOWDOWN
ABORT_EVERY = 5
# The three groups have three coordinators. Java's clients have group-1, and the other member of group-2.
GROUPS = ["group-0", "group-0", "group-2"][-1 - COPIES :]
SETTINGS = {"bootstrap.servers": sys.argv[1], "reconnect.backoff.max.ms": 1000}
stopping = threading.Event()


def produce(name, partition):
    def on_delivery(error, message):
        if error:
            emit("fatal", client=name, error=str(error))
        else:
            emit("acknowledged", client=name, records=[message.value().decode()])
            emit("served", client=name, service="idempotent producers")

    numbers = itertools.count(FIRST_NUMBER)
    while not stopping.is_set():
        producer = Producer(SETTINGS | {"client.id": name, "enable.idempotence": True})
        try:
            # Producers in step would meet each fault at the same point.
            while not stopping.wait(RECORD_INTERVAL_S * random.uniform(0.5, 1.5)):
                producer.poll(0)
                if len(producer) < MAX_UNANSWERED:
                    record = f"{name}/{next(numbers)}/{partition}"
                    producer.produce("idempotent", record, partition=partition, on_delivery=on_delivery)
            producer.flush()
        except (KafkaException, SystemError) as error:
            # The module raises SystemError if a callback follows a fatal error.
            emit("fatal", client=name, error=str(error))


def retry(call):
    while True:
        try:
            return call(60)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def run_transaction(producer, name, number):
    records = [f"{name}/{number}/{partition}" for partition in range(PARTITIONS)]
    emit("begun", client=name, records=records)
    producer.begin_transaction()
    try:
        for partition, record in enumerate(records):
            producer.produce("transactional", record, partition=partition)
        if number % ABORT_EVERY:
            retry(producer.commit_transaction)
            emit("acknowledged", client=name, records=records)
            emit("served", client=name, service="transactions")
            return
        producer.flush()
        emit("served", client=name, service="transactions")
    except KafkaException as error:
        if error.args[0].fatal():
            raise
        print(name, "aborts:", error, file=sys.stderr)
    retry(producer.abort_transaction)
    emit("aborted", client=name, records=records)


def transact(name):
    numbers = itertools.count(FIRST_NUMBER)
    while not stopping.wait(TRANSACTION_INTERVAL_S):
        producer = Producer(SETTINGS | {"client.id": name, "transactional.id": name, "transaction.timeout.ms": 120_000})
        try:
            retry(producer.init_transactions)
            while not stopping.wait(TRANSACTION_INTERVAL_S):
                run_transaction(producer, name, next(numbers))
        except (KafkaException, SystemError) as error:
            emit("fatal", client=name, error=str(error))


def poll_for(consumer, seconds):
    """Yields each message when it arrives. After a change of the leader, librdkafka may seek by itself, and `consume` then drops
    the messages that it has collected."""
    deadline = time.monotonic() + seconds
    while (left := deadline - time.monotonic()) > 0:
        if (message := consumer.poll(left)) is not None:
            yield message


def consume(name, group):
    settings = {
        "client.id": name,
        "group.id": group,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": False,
        "isolation.level": "read_committed",
        # Each fetch waits for its whole time, which keeps the load low.
        "fetch.min.bytes": 100_000,
        # The log then has each seek, which tells a record that the client has dropped from one that a broker has left out.
        "debug": "topic",
    }
    consumer = Consumer(SETTINGS | settings | dict(argument.split("=") for argument in sys.argv[2:]))
    consumer.subscribe(["idempotent", "transactional"])
    while True:
        records = []
        for message in poll_for(consumer, 0.5 * SLOWDOWN):
            if not message.error():
                records.append(message.value().decode())
            elif message.error().fatal():
                emit("fatal", client=name, error=str(message.error()))
            else:
                print(name, "has got an error:", message.error(), file=sys.stderr)
        if records:
            emit("read", client=name, group=group, records=records)
            try:
                consumer.commit(asynchronous=False)
                emit("served", client=name, service="groups")
            except KafkaException as error:
                print(name, "cannot commit:", error, file=sys.stderr)


def start_client(function, name, *arguments):
    emit("started", client=name)
    return start_thread(function, name, *arguments)


def main():
    producers = [start_client(produce, f"rd-idempotent-{n}", n % PARTITIONS) for n in range(IDEMPOTENT_PRODUCERS)]
    # Ids that differ by one in their last character have different coordinators.
    producers += [start_client(transact, f"rd-transactional-{n}") for n in range(COPIES)]
    for number, group in enumerate(GROUPS):
        start_client(consume, f"rd-member-{number}", group)
    emit("ready")
    sys.stdin.read()
    stopping.set()
    for producer in producers:
        producer.join()
    emit("finished")
    threading.Event().wait()


main()
