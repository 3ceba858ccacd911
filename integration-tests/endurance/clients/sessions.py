"""Sessions of kazoo that hold locks, wait for locks and write, and a monitor. The arguments are the servers and a new path.

Each server has a holder and a rival for each timeout, and a writer. A lock's rival begins on another server than its holder.
"""

import contextlib
import logging
import os
import socket
import sys
import threading
import time

from kazoo.client import KazooClient, KazooState
from kazoo.exceptions import KazooException
from kazoo.retry import KazooRetry

from events import COPIES, SLOWDOWN, emit, start_thread

TIMEOUTS_S = [6, 18]
READ_INTERVAL_S = 0.3 * SLOWDOWN
WRITE_INTERVAL_S = 0.8 * SLOWDOWN
MONITOR_INTERVAL_S = 2 * SLOWDOWN
SERVERS, ROOT = sys.argv[1].split(","), sys.argv[2]
CLIENTS = []


class Session:
    def __init__(self, name, first_server, timeout):
        self.name, self.timeout = name, timeout
        self.lock_node = None
        self.has_expired = threading.Event()
        hosts = ",".join(SERVERS[first_server:] + SERVERS[:first_server])
        retry = KazooRetry(max_tries=-1, delay=0.2, backoff=1)
        self.client = KazooClient(hosts, timeout, randomize_hosts=False, connection_retry=retry)
        CLIENTS.append(self.client)
        self.client.start(60)
        self.client.add_listener(self.on_state)
        emit("started", client=name)

    def on_state(self, state):
        if state == KazooState.LOST:
            self.lock_node = None
            self.has_expired.set()
        kinds = {KazooState.CONNECTED: "connected", KazooState.SUSPENDED: "suspended", KazooState.LOST: "expired"}
        emit(kinds[state], client=self.name, timeout=self.timeout)

    def contend(self, path):
        """Acquires a lock and keeps it. After an expiry the next session waits for it again."""
        lock = self.client.Lock(path)
        while True:
            try:
                lock.acquire()
            except KazooException:
                time.sleep(READ_INTERVAL_S)
                continue
            # The wait for the lock may have outlasted an earlier session.
            self.has_expired.clear()
            self.lock_node = f"{path}/{lock.node}"
            self.has_expired.wait()
            self.lock_node, lock = None, self.client.Lock(path)

    def read(self):
        while True:
            time.sleep(READ_INTERVAL_S)
            node, asked = self.lock_node, time.monotonic()
            with contextlib.suppress(KazooException):
                stat = self.client.exists(node or "/")
                emit("served", client=self.name, service="ZooKeeper reads")
                # After an expiry the answer belongs to a new session, which holds nothing.
                if node and node == self.lock_node:
                    if stat:
                        emit("held", client=self.name, lock=os.path.dirname(node), turn=int(node[-10:]), asked=asked)
                    else:
                        emit("fatal", client=self.name, error=f"{node} is missing although its session lives")
                        self.lock_node = None

    def write(self):
        while True:
            time.sleep(WRITE_INTERVAL_S)
            with contextlib.suppress(KazooException):
                self.client.set(ROOT, self.name.encode())
                emit("served", client=self.name, service="ZooKeeper writes")


def monitor(server):
    """Asks as a monitoring system does. A server may log each question."""
    host, port = server.split(":")
    while True:
        time.sleep(MONITOR_INTERVAL_S)
        with contextlib.suppress(OSError), socket.create_connection((host, port), MONITOR_INTERVAL_S) as connection:
            connection.sendall(b"srvr")
            connection.makefile("rb").read()


def start_writer(number):
    writer = Session(f"writer-{number}", number, max(TIMEOUTS_S))
    writer.client.ensure_path(ROOT)
    start_thread(writer.write)


def start_lock(number, timeout):
    holder = Session(f"holder-{timeout}s-{number}", number, timeout)
    rival = Session(f"rival-{timeout}s-{number}", (number + 1) % len(SERVERS), timeout)
    for session in holder, rival:
        start_thread(session.contend, f"{ROOT}/lock-{timeout}s-{number}")
        start_thread(session.read)
        while not holder.lock_node:
            time.sleep(0.05)


def main():
    logging.basicConfig(format="%(asctime)s %(message)s")
    starts = []
    for number, server in enumerate(SERVERS[:COPIES]):
        start_thread(monitor, server)
        starts.append(start_thread(start_writer, number))
        starts += [start_thread(start_lock, number, timeout) for timeout in TIMEOUTS_S]
    for start in starts:
        start.join()
    emit("ready")
    sys.stdin.read()
    # The ends of these sessions are not events of the run.
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
    for stop in [start_thread(client.stop) for client in CLIENTS]:
        stop.join()
    os._exit(0)


main()
