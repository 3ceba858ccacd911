"""Runs each kind of client of the endurance test at a slower pace, with writers of further topics and the groups of Kafka 4."""

import itertools
import sys
import time

import cluster
from workload import PROGRAMS, Clients

from . import audit
from .site import wait_for

SLOWDOWN = 3
NUMBERS_OF_A_START = 100_000
WRITTEN_TOPICS = ["idempotent", "jobs", audit.COMPACTED]
# The groups soon notice a new partition, and a member that the operator has stopped.
JAVA_CONSUMERS = ["session.timeout.ms=10000", "metadata.max.age.ms=5000", "fetch.max.wait.ms=1500"]
LIBRDKAFKA_CONSUMERS = ["session.timeout.ms=10000", "topic.metadata.refresh.interval.ms=5000", "fetch.wait.max.ms=1500"]
# librdkafka 2.16 can abort with a double free after it has lost all brokers. The new members still owe all records.
SUPERVISOR = ["sh", "-c", 'while setpriv --pdeathsig KILL "$@"; [ $? -gt 128 ]; do echo "restarting after a crash" >&2; done', "sh"]


class Users(Clients):
    def __init__(self, folder, java_command, journal):
        self.starts = itertools.count(1)
        super().__init__(folder, java_command, journal)

    def start(self, name, command):
        variables = ["CLIENT_COPIES=1", f"CLIENT_SLOWDOWN={SLOWDOWN}", f"CLIENT_FIRST_NUMBER={next(self.starts) * NUMBERS_OF_A_START}"]
        super().start(name, ["env", *variables, *command])

    def start_all(self):
        self.start("librdkafka", [sys.executable, PROGRAMS / "librdkafka.py", cluster.BROKERS, *LIBRDKAFKA_CONSUMERS])
        self.start("java", [*self.java_command, cluster.BROKERS, *JAVA_CONSUMERS])
        topics = [topic for topic, groups in audit.READERS.items() if groups]
        self.start("new-groups", [*SUPERVISOR, sys.executable, PROGRAMS / "new_groups.py", cluster.BROKERS, *topics])
        for topic in WRITTEN_TOPICS:
            self.start_writer(topic)
        self.renew_sessions(next(self.starts))

    def start_writer(self, topic):
        self.start(topic, [sys.executable, PROGRAMS / "writer.py", cluster.BROKERS, topic])

    def stop_writer(self, topic):
        self.finish([topic])
        self.programs.pop(topic).kill()

    def finish(self, names=("librdkafka", "java", *WRITTEN_TOPICS)):
        """Waits for the last answers to the producers. The groups continue to read."""
        for name in names:
            self.programs[name].process.stdin.close()
        wait_for(lambda: next(filter(None, (self.programs[name].find_problem("finished") for name in names)), None))

    def stop_all(self):
        if not self.programs:
            return
        self.finish()
        self.kill()
        self.programs.clear()

    def await_service(self):
        """Waits for each producer and session. A member may have only idle partitions, so the audit judges groups by their records."""
        since = time.monotonic()
        prefixes = ("rd-idem", "rd-trans", "java-idem", "java-trans", "writer", "holder", "rival", *WRITTEN_TOPICS)
        wait_for(lambda: self.find_problem(since, prefixes))
