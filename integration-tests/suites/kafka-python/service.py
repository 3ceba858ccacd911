"""Stands for test/service.py of kafka-python's sources, which its archive lacks: servers that others have started."""

import os
import socket
import struct
import time


class ExternalService:
    def __init__(self, host, port):
        self.host = host
        self.port = port

    def open(self):
        pass

    stop = close = dump_logs = open


class SpawnedService:
    def __init__(self, *arguments):
        raise RuntimeError("the suite starts no servers")


def secured(transport, sasl_mechanism=None):
    """Returns the fixture of the cluster's listener with this protocol."""
    from test.integration.fixtures import KafkaFixture

    host, port = os.environ[f"KAFKA_{transport}"].split(":")
    broker = KafkaFixture.instance(
        0, host=host, port=int(port), external=True, transport=transport, sasl_mechanism=sasl_mechanism, replicas=3
    )
    broker.ssl_dir = os.environ["KAFKA_KEYS"]
    broker.get_topic_names = lambda: set().union(*known_topics())
    return broker


def wait_for(ask, is_ready):
    """Returns the first answer that is ready. pytest limits the time."""
    while not is_ready(answer := ask()):
        time.sleep(0.05)
    return answer


def wait_for_topics(names):
    wait_for(known_topics, lambda brokers: all(known.issuperset(names) for known in brokers))


def poll_records(consumer, count):
    """Polls until at least `count` records have come, and returns them by partition."""
    records = {}
    while sum(map(len, records.values())) < count:
        for partition, more in consumer.poll(timeout_ms=1000).items():
            records.setdefault(partition, []).extend(more)
    return records


def known_topics():
    """Returns, for each broker, the topics of which it knows all leaders."""
    return [led_topics(address) for address in os.environ["KAFKA_BROKERS"].split(",")]


def led_topics(address):
    """Asks this one broker, with Metadata v0. A client would choose among all."""
    host, port = address.split(":")
    with socket.create_connection((host, int(port))) as connection, connection.makefile("rb") as answer:
        connection.sendall(struct.pack(">ihhihi", 14, 3, 0, 1, -1, 0))

        def read(fields):
            """Reads the fields, and returns the last."""
            return struct.unpack(f">{fields}", answer.read(struct.calcsize(f">{fields}")))[-1]

        # Size, correlation id, and the brokers with id, host and port.
        for _ in range(read("iii")):
            read(f"{read('ih')}si")
        topics = set()
        for _ in range(read("i")):
            name, leaders = read(f"{read('hh')}s").decode(), []
            for _ in range(read("i")):
                leaders.append(read("hii"))
                for _ in ("replicas", "in sync"):
                    answer.read(4 * read("i"))
            if leaders and min(leaders) >= 0:
                topics.add(name)
        return topics
