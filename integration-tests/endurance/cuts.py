"""Cuts the power of three machines at random moments, under the clients of the endurance test. Nothing acknowledged may be lost.

Each machine keeps its data in an ext4 on a loop device. A cut stops all servers, and shuts the file systems down without a flush.
An odd seed gives the brokers the `log.flush.gather.ms` of a memory card.
"""

import fcntl
import itertools
import os
import pathlib
import random
import signal
import struct
import subprocess
import threading
import time
import uuid
from typing import Any

from confluent_kafka import Consumer, KafkaException, TopicPartition

import cluster
import ledger
import verdict
from machines import NUMBERS, BridgedMachines, enter
from workload import Clients, Journal

WAIT_S = 120
# The two others wait 25 s for a dead card. The rest is for their start on a busy host.
MAX_DEAD_CARD_S = 60
EXT4_IOC_SHUTDOWN, EXT4_GOING_FLAGS_NOLOGFLUSH = 0x8004587D, 2
BOOT_ID = "/proc/sys/kernel/random/boot_id"
JOURNAL = "sync-journal"
# A plan begins with one cut of each kind, and then draws from this list.
UNDER_LOAD, IN_REPLAY, IN_START, DEAD_CARD = "under load", "again in the replay", "again in the start", "with a dead card"
KINDS = [UNDER_LOAD] * 12 + [IN_REPLAY] * 3 + [IN_START] * 2 + [DEAD_CARD]


class Cards(BridgedMachines):
    """Machines whose servers sync for real."""

    def command_on(self, machine: int, command: list[Any]) -> list[Any]:
        return [*enter(machine), *command]

    def data_of(self, machine: int) -> pathlib.Path:
        return self.card_of(machine) / "data"

    def image_of(self, machine: int) -> pathlib.Path:
        return self.card_of(machine) / "card.image"

    def insert_new(self, machine: int) -> None:
        self.data_of(machine).mkdir(exist_ok=True)
        self.image_of(machine).unlink(missing_ok=True)
        subprocess.run(["mke2fs", "-q", "-t", "ext4", "-J", "size=16", self.image_of(machine), "1G"], check=True)
        self.mount(machine)

    def mount(self, machine: int) -> None:
        subprocess.run(["mount", "-o", "loop,noinit_itable", self.image_of(machine), self.data_of(machine)], check=True)

    def unmount(self, machine: int) -> None:
        subprocess.run(["umount", self.data_of(machine)], check=True)

    def drop_unsynced(self, machine: int) -> None:
        # On any other file system, the request would stop the host's disk.
        assert self.data_of(machine).is_mount(), "the card is not mounted"
        folder = os.open(self.data_of(machine), os.O_RDONLY)
        fcntl.ioctl(folder, EXT4_IOC_SHUTDOWN, struct.pack("I", EXT4_GOING_FLAGS_NOLOGFLUSH))
        os.close(folder)


class Committer:
    """Commits rising offsets as fast as it gets its answers."""

    def __init__(self) -> None:
        self.acknowledged = -1
        self.may_commit = threading.Event()
        settings = {"group.id": "cuts", "enable.auto.commit": False, "reconnect.backoff.max.ms": 300}
        self.consumer = Consumer(cluster.CLIENT_SETTINGS | settings)
        threading.Thread(target=self.run, daemon=True).start()

    def run(self) -> None:
        for offset in itertools.count(1):
            self.may_commit.wait()
            try:
                (result,) = self.consumer.commit(offsets=[TopicPartition("bulk", 0, offset)], asynchronous=False)
            except KafkaException:
                continue
            if not result.error:
                self.acknowledged = offset

    def find_loss(self) -> str | None:
        """Compares the stored offset with the last acknowledged one. A commit that was in flight at the cut may hide a loss."""
        promised = self.acknowledged
        reader = Consumer(cluster.CLIENT_SETTINGS | {"group.id": "cuts", "enable.auto.commit": False})
        (stored,) = reader.committed([TopicPartition("bulk", 0)], WAIT_S)
        reader.close()
        return f"the commit of offset {promised} is lost" if max(stored.offset, -1) < promised else None


def find_unled(machines: list[int], min_in_sync: int) -> str | None:
    metadata = cluster.ask_metadata(machines[0])
    if not metadata or not all(topic in metadata.topics for topic in cluster.TOPICS):
        return f"broker {machines[0]} does not report all topics"
    for topic in cluster.TOPICS:
        for number, state in metadata.topics[topic].partitions.items():
            if state.leader not in machines or len(state.isrs) < min_in_sync:
                return f"{topic}-{number} has no leader with {min_in_sync} replicas in sync"
    return None


class Site:
    def __init__(self, folder: pathlib.Path, order: dict[str, Any]) -> None:
        self.folder = folder
        seed = int(order["plan"].rpartition("-")[2])
        self.rng = random.Random(seed)
        self.journal = Journal(folder / "events.jsonl")
        self.cards = Cards(folder, None, None)
        for machine in NUMBERS:
            self.cards.insert_new(machine)

        self.gather_ms = 200 * (seed % 2)
        settings = {"broker": [f"log.flush.gather.ms={self.gather_ms}", "auto.leader.rebalance.enable=false"]}
        self.servers = cluster.start_servers(self.cards, order["servers"], 2000, settings, self.journal)
        # Nothing has synced the files of the installation.
        os.sync()
        self.clients = Clients(folder, order["java_clients"], self.journal)
        self.committer = Committer()
        self.complaints: list[str] = []
        self.cuts = 0
        self.interrupted_replays = 0
        self.dead_card_waits: list[int] = []

    def cut(self) -> None:
        self.committer.may_commit.clear()
        running = [server for server in self.servers.values() if server.process]
        for server in running:
            server.process.send_signal(signal.SIGSTOP)
        for machine in NUMBERS:
            self.cards.drop_unsynced(machine)
        for server in running:
            server.stop(signal.SIGKILL)

        for machine in NUMBERS:
            self.cards.unmount(machine)
            self.cards.mount(machine)
        boot = self.folder / "boot"
        if not boot.exists():
            boot.touch()
            subprocess.run(["mount", "--bind", boot, BOOT_ID], check=True)
        boot.write_text(f"{uuid.uuid4()}\n")
        self.cuts += 1

    def end_sessions(self) -> None:
        """A Raspberry Pi proves by its serial number that its former run has ended. Other machines wait 18 s for that session."""
        for machine in NUMBERS:
            session = self.cards.data_of(machine) / "broker/.zookeeper-session"
            if session.exists():
                with session.open("a") as file:
                    file.write("ended\n")

    def power_on(self, machines: list[int]) -> None:
        for service in ["zookeeper", "broker"]:
            for machine in self.rng.sample(machines, len(machines)):
                self.servers[service, machine].start()

    def is_replaying(self, machine: int) -> bool:
        descriptors = pathlib.Path(f"/proc/{self.servers['broker', machine].process.pid}/fd")
        try:
            return any(link.readlink().name == JOURNAL for link in descriptors.iterdir())
        except OSError:
            return False

    def cut_in_replay(self) -> None:
        """Cuts while a broker has the journal of the former run open. A busy host may let all replays pass unseen."""
        journals = {machine: self.cards.data_of(machine) / "broker" / JOURNAL for machine in NUMBERS}
        headers = {machine: path.read_bytes()[:32] for machine, path in journals.items() if path.exists()}
        self.power_on(NUMBERS)

        deadline = time.monotonic() + WAIT_S
        while headers and not any(map(self.is_replaying, NUMBERS)) and time.monotonic() < deadline:
            time.sleep(0.001)
        replaying = [machine for machine in headers if self.is_replaying(machine)]
        time.sleep(self.rng.uniform(0, 0.005))
        self.cut()

        remaining = [machine for machine in replaying if journals[machine].exists()]
        self.interrupted_replays += any(journals[machine].read_bytes()[:32] == headers[machine] for machine in remaining)

    def lose_card(self) -> None:
        dead = self.rng.choice(NUMBERS)
        others = [machine for machine in NUMBERS if machine != dead]
        self.power_on(others)
        begun = time.monotonic()
        cluster.wait_for(lambda: find_unled(others, len(others)), MAX_DEAD_CARD_S)
        self.dead_card_waits.append(round(time.monotonic() - begun))

        self.cards.unmount(dead)
        self.cards.insert_new(dead)
        (self.cards.data_of(dead) / "zookeeper").mkdir()
        (self.cards.data_of(dead) / "zookeeper/myid").write_text(f"{dead}\n")
        subprocess.run(["sync", "--file-system", self.cards.data_of(dead)], check=True)
        self.power_on([dead])

    def await_service(self) -> None:
        cluster.wait_for(lambda: cluster.find_ensemble_problem() or find_unled(NUMBERS, len(NUMBERS)), WAIT_S)
        if loss := self.committer.find_loss():
            self.complaints.append(f"after cut {self.cuts}, {loss}")

        since = time.monotonic()
        for prefix in ["rd-idempotent", "java-idempotent", "rd-transactional", "java-transactional"]:
            cluster.wait_for(lambda prefix=prefix: self.clients.find_problem(since, prefix), WAIT_S)

    def run_round(self, kind: str) -> None:
        print(time.strftime("%T"), f"cut {self.cuts + 1}, {kind}", flush=True)
        time.sleep(self.rng.uniform(0, 0.7))
        self.committer.may_commit.set()
        time.sleep(self.rng.uniform(0, 0.3))
        self.cut()

        if kind == DEAD_CARD:
            self.lose_card()
            return self.await_service()

        self.end_sessions()
        if kind == IN_REPLAY:
            self.cut_in_replay()
        elif kind == IN_START:
            self.power_on(NUMBERS)
            time.sleep(self.rng.uniform(0, 2))
            self.cut()

        self.end_sessions()
        self.power_on(NUMBERS)
        self.await_service()


def run_plan(folder: pathlib.Path, order: dict[str, Any]) -> dict[str, Any]:
    site = Site(folder, order)
    site.await_service()
    kinds = itertools.chain(reversed(dict.fromkeys(KINDS)), iter(lambda: site.rng.choice(KINDS), None))
    while site.cuts < order["cuts"]:
        site.run_round(next(kinds))

    site.clients.finish_producers(WAIT_S)
    deadline = time.monotonic() + WAIT_S
    while ledger.find_lost(list(site.journal.events), stored := cluster.read_stored()) and time.monotonic() < deadline:
        time.sleep(1)
    whole, _ = ledger.count(list(site.journal.events), stored)

    site.clients.kill()
    for server in site.servers.values():
        server.stop(signal.SIGKILL)
    complaints = site.complaints + verdict.judge(whole, verdict.find_limits() | verdict.NAMED_PLAN_LIMITS)
    if not complaints:
        for machine in NUMBERS:
            site.cards.image_of(machine).unlink()

    summary = (
        f"{site.cuts} cuts with log.flush.gather.ms={site.gather_ms}: {len(site.dead_card_waits)} with a dead card (seconds: {site.dead_card_waits}), "
        f"{site.interrupted_replays} in a replay, {whole[ledger.ACKNOWLEDGED]} records acknowledged, {whole[ledger.LOST]} lost"
    )
    return {"complaints": complaints, "summary": summary}
