"""Waits until each broker of BROKERS knows a number of partitions: await_partitions.py TOPIC COUNT."""

import os
import socket
import struct
import sys
import time

LIMIT_S = 30


def count_partitions(address, topic):
    """Asks one broker, with Metadata of version 0."""
    host, port = address.rsplit(":", 1)
    request = struct.pack(">hhihih", 3, 0, 1, -1, 1, len(topic)) + topic
    with socket.create_connection((host, int(port)), LIMIT_S) as connection, connection.makefile("rb") as stream:
        connection.sendall(struct.pack(">i", len(request)) + request)
        answer = stream.read(*struct.unpack(">i", stream.read(4)))
    # The number follows the topic's name.
    return struct.unpack_from(">i", answer, answer.index(topic) + len(topic))[0]


def main():
    topic, count, deadline = sys.argv[1].encode(), int(sys.argv[2]), time.monotonic() + LIMIT_S
    for address in os.environ["BROKERS"].split(","):
        while count_partitions(address, topic) != count:
            if time.monotonic() > deadline:
                sys.exit(f"{address} does not know {count} partitions after {LIMIT_S} s")
            time.sleep(0.05)


main()
