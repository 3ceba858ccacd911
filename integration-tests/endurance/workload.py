"""Runs the programs of the folder clients, and collects their events."""

import json
import pathlib
import subprocess
import sys
import threading
import time

import cluster
from machines import address_of

PROGRAMS = pathlib.Path(__file__).with_name("clients")
# The time in which the busy producer starts, and gets its last answers.
BUSY_WAIT_S = 300


class Journal:
    """The events of a run, in memory and in a file. ledger.py describes them."""

    def __init__(self, path):
        self.events, self.file, self.lock = [], path.open("w", buffering=1), threading.Lock()
        self.last_served = {}

    def note(self, event, **fields):
        self.add({"event": event, "at": time.monotonic(), **fields})

    def add(self, event):
        with self.lock:
            self.events.append(event)
            self.file.write(json.dumps(event) + "\n")
            if event["event"] == "started":
                self.last_served[event["client"]] = 0
            elif event["event"] == "served":
                self.last_served[event["client"]] = event["at"]

    def find_unserved(self, since, prefix=""):
        with self.lock:
            return next((client for client, at in self.last_served.items() if at < since and client.startswith(prefix)), None)


class Program:
    """A process with clients. It reports "ready" when it has started them all, and "finished" after the end of its input."""

    def __init__(self, name, command, folder, journal):
        self.name, self.journal, self.reports = name, journal, set()
        with (folder / f"{name}.log").open("ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
        threading.Thread(target=self.collect, daemon=True).start()

    def collect(self):
        for line in self.process.stdout:
            # A killed program may leave half of a line.
            if line.endswith(b"\n"):
                event = json.loads(line)
                self.journal.add(event)
                self.reports.add(event["event"])

    def find_problem(self, report):
        if self.process.poll() is not None:
            raise cluster.Unhealthy(f"the clients of {self.name} have ended with status {self.process.returncode}")
        return None if report in self.reports else f"the clients of {self.name} are not {report}"

    def kill(self):
        self.process.kill()
        self.process.wait()


class Clients:
    def __init__(self, folder, java_command, journal):
        self.folder, self.java_command, self.journal = folder, java_command, journal
        self.programs = {}
        self.start_all()

    def start_all(self):
        self.start("librdkafka", [sys.executable, PROGRAMS / "librdkafka.py", cluster.BROKERS])
        self.start("java", [*self.java_command, cluster.BROKERS])

    def start(self, name, command):
        self.programs[name] = Program(name, command, self.folder, self.journal)

    def renew_sessions(self, round_number):
        """Starts new sessions with new locks. Faults move sessions, and each round needs the same number on each server."""
        if "sessions" in self.programs:
            self.programs["sessions"].process.stdin.close()
            self.programs["sessions"].process.wait(60)
        self.start("sessions", [sys.executable, PROGRAMS / "sessions.py", cluster.ZOOKEEPERS, f"/round-{round_number}"])

    def write_bulk(self, service, leader, seconds):
        leader_first = sorted(cluster.ZOOKEEPERS.split(","), key=lambda server: not server.startswith(address_of(leader)))
        servers = ",".join(leader_first) if service == "zookeeper" else cluster.BROKERS
        writer = Program("bulk", [sys.executable, PROGRAMS / "bulk.py", service, servers], self.folder, self.journal)
        time.sleep(seconds)
        writer.find_problem("ready")
        writer.kill()

    def move_leader(self, seconds):
        """Runs BusyProducer, which has the class path of the other Java clients."""
        command = [*self.java_command[:-1], "BusyProducer", cluster.BROKERS, "moved", str(seconds)]
        producer = Program("busy", command, self.folder, self.journal)
        cluster.wait_for(lambda: producer.find_problem("finished"), seconds + BUSY_WAIT_S)
        producer.kill()

    def find_problem(self, since, prefix=""):
        """Returns a problem unless every client was served after a time."""
        problems = [program.find_problem("ready") for program in self.programs.values()]
        unserved = self.journal.find_unserved(since, prefix)
        return next(filter(None, problems), unserved and f"{unserved} is not served")

    def finish_producers(self, seconds):
        """Waits for the last answers to the producers. The groups continue to read."""
        programs = [self.programs["librdkafka"], self.programs["java"]]
        for program in programs:
            program.process.stdin.close()
        for program in programs:
            cluster.wait_for(lambda program=program: program.find_problem("finished"), seconds)

    def kill(self):
        for program in self.programs.values():
            program.kill()
