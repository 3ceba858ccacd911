"""The operator's cluster: its machines and servers, the shipped scripts, and the state that the operator has asked for."""

import base64
import collections
import contextlib
import hashlib
import itertools
import json
import math
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import threading
import time

import cluster
from cluster import Unhealthy
from machines import CLIENT_HOST, NUMBERS, BridgedMachines, address_of, enter
from servers import STOP_WAIT_S, Server

from . import probes

# A fourth broker takes the replicas of a drained one. The ZooKeeper server of its machine runs only during a reconfig.
SPARE = 4
MACHINES = [*NUMBERS, SPARE]
# A second address of the clients' host, for the ACLs that deny.
STRANGER = f"10.47.1.{CLIENT_HOST}"
SUPERUSER = "super:secret"
OPERATION_WAIT_S = 150
MAX_POLL_INTERVAL_S = 1.5
# The brokers learn of each other's return within this time.
AFTERMATH_S = 2
BROKER_SETTINGS = [
    "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
    "allow.everyone.if.no.acl.found=true",
    "default.replication.factor=3",
    "absent.brokers.get.replicas=true",
    # Compaction, retention and the ends of sessions happen many times in a plan.
    "log.cleaner.backoff.ms=3000",
    "log.retention.check.interval.ms=2000",
    "log.flush.start.offset.checkpoint.interval.ms=1000",
    "log.initial.task.delay.ms=1000",
    "log.segment.delete.delay.ms=1000",
    "deleted.topic.retention.ms=600000",
    "zookeeper.session.timeout.ms=10000",
    "zookeeper.connection.timeout.ms=60000",
    *(f"group.{kind}.{bound}session.timeout.ms=10000" for kind in ["consumer", "share"] for bound in ["", "min."]),
    *(f"group.{kind}.{bound}heartbeat.interval.ms=2000" for kind in ["consumer", "share"] for bound in ["", "min."]),
    *(f"group.share.{bound}record.lock.duration.ms=8000" for bound in ["", "min."]),
    "replica.fetch.wait.max.ms=2000",
    # A small log takes many fetches, so a throttle slows its move.
    "replica.fetch.max.bytes=16384",
]


class CommandFailed(Unhealthy):
    """A script has ended with an unexpected status."""


def wait_for(find_problem, seconds=OPERATION_WAIT_S):
    """Waits until a function returns no problem, and asks less often as time passes."""
    deadline, interval = time.monotonic() + seconds, 0.2
    while problem := find_problem():
        if time.monotonic() > deadline:
            raise Unhealthy(f"{problem} after {seconds} s")
        time.sleep(interval)
        interval = min(interval * 1.5, MAX_POLL_INTERVAL_S)


def find_difference(subject, found, expected):
    return None if found == expected else f"{subject}: found {found}, expected {expected}"


def require(problem):
    if problem:
        raise Unhealthy(problem)


def member_line(machine):
    return f"server.{machine}={address_of(machine)}:2888:3888;{cluster.ZOOKEEPER_PORT}"


class Site:
    def __init__(self, folder, order, cores, journal):
        self.folder, self.scripts, self.journal = folder, order["scripts"], journal
        self.machines = BridgedMachines(folder, f"{order['card']}:{order['clock']}", cores, MACHINES)
        self.desk = folder / "desk"
        self.desk.mkdir()
        self.transcript = (folder / "operator.log").open("w", buffering=1)
        self.numbers = itertools.count(1)
        self.clients = None
        self.ids = {machine: machine for machine in MACHINES}
        self.disk_names = {machine: ["disk1", "disk2"] for machine in MACHINES}
        self.partition_counts, self.created_at, self.deleted_topics = {}, {}, set()
        # The records of the topics that only the operator uses, and the data of the children of /application.
        self.notes, self.znodes = {}, {}
        self.settings, self.hidden_topics, self.parked_offsets = collections.defaultdict(dict), set(), {}
        self.topic_backup, self.znode_backups = self.new_path("topics"), {}
        # An operation holds the lock of a topic while it needs the same records, and that of the settings while it changes any.
        self.topic_locks, self.settings_lock = collections.defaultdict(threading.Lock), threading.RLock()
        self.deletion_lock = threading.Lock()
        self.calm_since = 0
        self.brokers, self.zookeepers = {}, {}
        subprocess.run(["ip", "address", "add", STRANGER, "dev", f"link{CLIENT_HOST}"], check=True)
        for machine in MACHINES:
            card = self.machines.card_of(machine)
            for service, servers, file in [("zookeeper", self.zookeepers, "zoo.cfg"), ("broker", self.brokers, "server.properties")]:
                command = self.machines.command_on(machine, [*order["servers"][service], card / file])
                servers[machine] = Server(f"{service}-{machine}", command, card / f"{service}.log", journal)
            self.install_zookeeper(machine)
            self.configure_broker(machine)

    def log(self, text):
        self.transcript.write(f"{time.strftime('%T')} {time.monotonic():.2f} [{threading.current_thread().name}] {text}\n")

    # Machines

    def set_clock(self, machine, ahead_s):
        self.log(f"the clock of machine {machine} is {ahead_s} s ahead")
        self.machines.set_clock(machine, ahead_s)

    def disks_of(self, machine):
        return [self.machines.card_of(machine) / "data" / name for name in self.disk_names[machine]]

    def zookeeper_disks_of(self, machine):
        return [self.machines.card_of(machine) / "data" / name for name in ["zookeeper", "zookeeper-log"]]

    def find_folders(self, pattern, machines=MACHINES):
        return [folder for machine in machines for disk in self.disks_of(machine) for folder in sorted(disk.glob(pattern))]

    def new_path(self, name):
        return self.desk / f"{next(self.numbers)}-{name}"

    def move_away(self, path):
        """Returns the new place of a file or folder."""
        place = self.new_path(path.name)
        self.log(f"mv {path} {place}")
        return path.rename(place)

    def install_zookeeper(self, machine):
        """Gives a stopped server the files of a new card."""
        card, (data, log) = self.machines.card_of(machine), self.zookeeper_disks_of(machine)
        for path in filter(pathlib.Path.exists, [data, log, *card.glob("zoo.cfg*")]):
            self.move_away(path)
        data.mkdir(parents=True)
        (data / "myid").write_text(f"{machine}\n")
        digest = base64.b64encode(hashlib.sha1(SUPERUSER.encode()).digest()).decode()
        lines = [f"dataDir={data}", f"dataLogDir={log}", "tickTime=500", *cluster.TICK_LIMITS[500], "maxClientCnxns=0", "snapCount=500"]
        lines += ["admin.serverAddress=127.0.0.1", "autopurge.purgeInterval=24", "reconfigEnabled=true"]
        lines += [f"DigestAuthenticationProvider.superDigest=super:{digest}", *map(member_line, sorted({*NUMBERS, machine}))]
        (card / "zoo.cfg").write_text("\n".join(lines) + "\n")

    def configure_broker(self, machine, *further):
        lines = cluster.broker_settings(",".join(map(str, self.disks_of(machine))), machine)
        keys = dict(line.split("=", 1) for line in [*lines, *BROKER_SETTINGS, f"broker.id={self.ids[machine]}", *further])
        (self.machines.card_of(machine) / "server.properties").write_text("".join(f"{key}={value}\n" for key, value in keys.items()))

    def start(self, *servers):
        for server in servers:
            self.log(f"start {server.name}")
            server.start()

    def stop(self, *servers, ending=signal.SIGTERM):
        for server in servers:
            self.log(f"stop {server.name} with {ending.name}")
            began = time.monotonic()
            server.stop(ending)
            require(time.monotonic() - began >= STOP_WAIT_S and f"{server.name} has not stopped in {STOP_WAIT_S} s")

    def members(self, machines=NUMBERS):
        return [self.zookeepers[machine] for machine in machines]

    def start_members(self, machines=NUMBERS):
        self.start(*self.members(machines))
        wait_for(lambda: cluster.find_ensemble_problem(machines))

    # Commands

    @contextlib.contextmanager
    def disturbance(self):
        self.calm_since = math.inf
        yield
        self.calm_since = time.monotonic() + AFTERMATH_S

    def was_disturbed(self, since):
        return self.calm_since > since

    def run(self, script, *arguments, host=CLIENT_HOST, lines=None, statuses=(0,), is_outdated=lambda: False):
        """Runs a script once, and returns its output. The operator interrupts a command that is outdated."""
        words = list(map(str, arguments))
        title = shlex.join([script, *words]).replace(cluster.BROKERS, "BROKERS")
        self.log(f"$ {title} {lines or ''}")
        command = [*enter(host), shutil.which(script, path=os.pathsep.join([*self.scripts, os.defpath])), *words]
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        deadline, output, typed = time.monotonic() + OPERATION_WAIT_S, None, "".join(f"{line}\n" for line in lines or [])
        while output is None:
            try:
                output, _ = process.communicate(typed, timeout=1)
            except subprocess.TimeoutExpired:
                typed = None
                if time.monotonic() > deadline or is_outdated():
                    process.kill()
        self.log(f"status {process.returncode} of {script}\n{output}".rstrip())
        require(time.monotonic() > deadline and f"{title} has not ended in {OPERATION_WAIT_S} s: {output[-500:]}")
        require("panicked at" in output and f"{title} has crashed: {output}")
        if process.returncode not in statuses:
            raise CommandFailed(f"{title} has ended with status {process.returncode}: {output[-1500:]}")
        return output

    def repeat(self, attempt, refusal=None):
        """Repeats an attempt whose command has failed during an accident, or with a refusal that another lane explains."""
        deadline = time.monotonic() + OPERATION_WAIT_S
        while True:
            began = time.monotonic()
            try:
                return attempt()
            except CommandFailed as failure:
                is_explained = self.was_disturbed(began) or refusal and re.search(refusal, str(failure))
                if not is_explained or time.monotonic() > deadline:
                    raise
                self.journal.note("repeated", error=str(failure))
                time.sleep(MAX_POLL_INTERVAL_S)

    def repeat_change(self, change, sign_of_success, refusal=None):
        """Repeats a command that refuses to run twice. An attempt that has failed may have had its effect."""
        failures = []

        def attempt():
            try:
                change()
            except CommandFailed as failure:
                if not (failures and re.search(sign_of_success, str(failure))):
                    failures.append(failure)
                    raise

        self.repeat(attempt, refusal)

    def kafka_once(self, tool, *arguments, **options):
        return self.run(f"kafka-{tool}.sh", "--bootstrap-server", cluster.BROKERS, *arguments, **options)

    def kafka(self, tool, *arguments, refusal=None):
        return self.repeat(lambda: self.kafka_once(tool, *arguments), refusal)

    def zk_cli(self, *arguments, **options):
        return self.repeat(lambda: self.run("zkCli.sh", "-server", cluster.ZOOKEEPERS, *arguments, **options))

    def zk_backup(self, machine, *arguments):
        return self.run("zkBackup.sh", "--config", self.machines.card_of(machine), *arguments, host=machine)

    def write_json(self, partitions):
        path = self.new_path("partitions.json")
        path.write_text(json.dumps({"version": 1, "partitions": partitions}))
        self.log(f"{path.name}: {partitions}")
        return path

    # State

    def view(self):
        """Returns the metadata of any broker."""
        views = []

        def ask():
            views.extend(itertools.islice(filter(None, map(probes.ask_view, MACHINES)), 1))
            return None if views else "no broker answers"

        wait_for(ask)
        return views[0]

    def find_in_views(self, find_problem, **sender):
        """Returns a problem in the metadata of any broker. Only an accident excuses a broker that does not answer."""
        has_answer = False
        for machine in MACHINES:
            began = time.monotonic()
            if view := probes.ask_view(machine, **sender):
                has_answer = True
                if problem := find_problem(view):
                    return f"on machine {machine}, {problem}"
            elif not self.was_disturbed(began):
                return f"the broker of machine {machine} does not answer"
        return None if has_answer else "no broker answers"

    def await_views(self, find_problem, **sender):
        wait_for(lambda: self.find_in_views(find_problem, **sender))

    def machines_of(self, ids):
        """A broker's id ends with the number of its machine."""
        return [broker % 10 for broker in ids]

    def partitions_of(self, *topics):
        return [(topic, number) for topic in topics for number in range(self.partition_counts[topic])]

    def read(self, *topics):
        return probes.read_logs(self.partitions_of(*topics))

    def await_health(self, remedy=lambda: None):
        """Waits until each broker has shown each partition with its whole ISR. Other lanes may always be moving one."""
        whole = set()

        def find_problem():
            remedy()
            views = {machine: probes.ask_view(machine) for machine in MACHINES}
            for machine, view in views.items():
                if not view or view.brokers != sorted(self.ids.values()) or view.controller not in view.brokers:
                    whole.clear()
                    return f"the broker of machine {machine} does not report all brokers and a controller"
            problem = None
            for machine, view in views.items():
                for topic, partitions in view.topics.items():
                    for number, state in partitions.items():
                        if state.leader in view.brokers and sorted(state.isr) == sorted(state.replicas):
                            whole.add((machine, topic, number))
                        elif (machine, topic, number) not in whole:
                            problem = f"the broker of machine {machine} reports {topic}-{number} as {state}"
            return problem

        wait_for(cluster.find_ensemble_problem)
        wait_for(find_problem)
