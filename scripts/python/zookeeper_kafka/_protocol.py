"""The two requests of Kafka's protocol that the package sends.

A client library or a tool chooses the broker that it asks, and may wait for a paused one. The package must know the
view of each running broker.
"""

import io
import socket
import struct
from typing import NamedTuple

from ._sandbox import HOST
from ._settings import Settings, format_value

_METADATA = 3
_CREATE_TOPICS = 19
# The version of both requests.
_VERSION = 4

NOT_CONTROLLER = 41


class Partition(NamedTuple):
    leader: int
    replicas: set[int]
    in_sync: set[int]


class Metadata(NamedTuple):
    brokers: set[int]
    controller: int
    partitions: dict[tuple[str, int], Partition]


class Outcome(NamedTuple):
    error_code: int
    message: str


class _Reader(io.BytesIO):
    def read_int(self, size: int = 4) -> int:
        return int.from_bytes(self.read(size), "big", signed=True)

    def read_string(self) -> str:
        # A null string has the length -1.
        length = max(self.read_int(2), 0)
        return self.read(length).decode()

    def read_ids(self) -> set[int]:
        return {self.read_int() for _ in range(self.read_int())}


def _encode_string(text: str) -> bytes:
    encoded = text.encode()
    return struct.pack(">h", len(encoded)) + encoded


def _call(port: int, api_key: int, body: bytes, timeout: float) -> _Reader:
    correlation_id = 0
    request = struct.pack(">hhi", api_key, _VERSION, correlation_id) + _encode_string("zookeeper_kafka") + body

    with socket.create_connection((HOST, port), timeout) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(request)) + request)
        length = int.from_bytes(stream.read(4), "big")
        response = stream.read(length)
    if not response or len(response) < length:
        raise ConnectionError("the broker has closed the connection")

    # Both responses begin with the correlation id and the throttle time.
    return _Reader(response[8:])


def fetch_metadata(port: int, timeout: float) -> Metadata:
    all_topics = -1
    creates_topics = False
    response = _call(port, _METADATA, struct.pack(">i?", all_topics, creates_topics), timeout)

    brokers = set()
    for _ in range(response.read_int()):
        brokers.add(response.read_int())
        _host = response.read_string()
        _port = response.read_int()
        _rack = response.read_string()
    _cluster_id = response.read_string()
    controller = response.read_int()

    partitions = {}
    for _ in range(response.read_int()):
        _error_code = response.read_int(2)
        topic = response.read_string()
        _is_internal = response.read_int(1)
        for _ in range(response.read_int()):
            _error_code = response.read_int(2)
            index = response.read_int()
            partitions[topic, index] = Partition(
                leader=response.read_int(), replicas=response.read_ids(), in_sync=response.read_ids()
            )
    return Metadata(brokers, controller, partitions)


def create_topic(port: int, name: str, partitions: int, replicas: int, settings: Settings, timeout: float) -> Outcome:
    topic_count = 1
    assignment_count = 0
    only_validates = False
    body = struct.pack(">i", topic_count) + _encode_string(name)
    body += struct.pack(">ihii", partitions, replicas, assignment_count, len(settings))
    for key, value in settings.items():
        body += _encode_string(key) + _encode_string(format_value(value))
    body += struct.pack(">i?", int(timeout * 1000), only_validates)

    response = _call(port, _CREATE_TOPICS, body, timeout)
    _topic_count = response.read_int()
    _name = response.read_string()
    return Outcome(error_code=response.read_int(2), message=response.read_string())
