"""Sends the requests of Kafka that librdkafka does not have."""

import io
import socket
import struct

from cluster import KAFKA_PORT, Unhealthy
from machines import address_of
from probed import WAIT_S

FETCH, LIST_GROUPS, ALTER_REPLICA_LOG_DIRS, DELETE_GROUPS, ALTER_CLIENT_QUOTAS, LIST_TRANSACTIONS = 1, 16, 34, 42, 49, 66


def text(value):
    return struct.pack(">h", -1) if value is None else struct.pack(">h", len(value)) + value.encode()


def array(*items):
    return struct.pack(">i", len(items)) + b"".join(items)


def call(machine, key, version, body, error_at, client="plateau"):
    """Returns the answer after its correlation id. `error_at` is the place of its error code."""
    request = struct.pack(">hhi", key, version, 0) + text(client) + body
    with socket.create_connection((address_of(machine), KAFKA_PORT), WAIT_S) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(request)) + request)
        answer = stream.read(*struct.unpack(">i", stream.read(4)))[4:]
    if error_at is not None and (code := struct.unpack_from(">h", answer, error_at)[0]):
        raise Unhealthy(f"broker {machine} has answered request {key} with error {code}")
    return answer


def set_quota(entity, rate):
    """Sets the quota for fetches, or removes it if the rate is None. The name None is the default entity."""
    parts = [text(kind) + text(name) for kind, name in entity.items()]
    change = text("consumer_byte_rate") + struct.pack(">d?", rate or 0, rate is None)
    call(1, ALTER_CLIENT_QUOTAS, 0, array(array(*parts) + array(change)) + b"\0", error_at=8)


def open_fetch_session(machine, client, topics):
    partition = struct.pack(">iqqi", 0, 0, -1, 1000)
    wanted = array(*(text(topic) + array(partition) for topic in topics))
    call(machine, FETCH, 7, struct.pack(">iiiibii", -1, 0, 0, 1000, 0, 0, 0) + wanted + array(), error_at=4, client=client)


def move_first_partition(machine, topic, disk):
    call(machine, ALTER_REPLICA_LOG_DIRS, 1, array(text(disk) + array(text(topic) + array(bytes(4)))), error_at=-2)


def list_groups(machine):
    """Returns the protocol of each group. librdkafka's list has no share groups."""
    answer = io.BytesIO(call(machine, LIST_GROUPS, 0, b"", error_at=0)[2:])

    def read_text():
        return answer.read(*struct.unpack(">h", answer.read(2))).decode()

    return {read_text(): read_text() for _ in range(*struct.unpack(">i", answer.read(4)))}


def try_deleting_groups(machine, groups):
    call(machine, DELETE_GROUPS, 0, array(*map(text, groups)), error_at=None)


def has_transactional_ids(machine):
    # The request has two empty filters. The answer ends with the list of ids, and with no tagged fields.
    return call(machine, LIST_TRANSACTIONS, 0, b"\0\1\1\0", error_at=5)[8:] != b"\1\0"
