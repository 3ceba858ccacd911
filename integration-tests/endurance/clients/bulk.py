"""Writes large values as an import does, until it is killed. The arguments are the service and its servers."""

import sys
import threading
import time

from confluent_kafka import Producer
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.retry import KazooRetry

from events import emit

VALUE = bytes(100_000)
MAX_IN_FLIGHT = 60
# After the first writes this pace is more than 20 Mbit/s can replicate, and it bounds the load on a quick link.
WRITE_INTERVAL_S = 0.04


def pace():
    """Yields when the next write is due."""
    yield from range(MAX_IN_FLIGHT)
    while True:
        time.sleep(WRITE_INTERVAL_S)
        yield


def load_zookeeper(servers):
    client = KazooClient(servers, 40, randomize_hosts=False, connection_retry=KazooRetry(max_tries=-1, delay=0.5, backoff=1))
    while True:
        try:
            client.start(3600)
            client.ensure_path("/bulk")
            break
        except KazooException:
            time.sleep(0.5)
    room = threading.Semaphore(MAX_IN_FLIGHT)

    def on_answer(result):
        emit("bulk", is_written=result.successful())
        room.release()

    for _ in pace():
        room.acquire()
        client.set_async("/bulk", VALUE).rawlink(on_answer)


def load_brokers(servers):
    producer = Producer({"bootstrap.servers": servers, "acks": "all"})
    for _ in pace():
        producer.poll(0)
        while len(producer) >= MAX_IN_FLIGHT:
            producer.poll(1)
        producer.produce("bulk", VALUE, on_delivery=lambda error, _: emit("bulk", is_written=not error))


{"zookeeper": load_zookeeper, "broker": load_brokers}[sys.argv[1]](sys.argv[2])
