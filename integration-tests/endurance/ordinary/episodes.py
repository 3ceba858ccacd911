"""Runs an ordinary day. Each episode begins and ends with a healthy cluster."""

import contextlib
import dataclasses
import pathlib
import random
import signal
import threading
import time
from collections.abc import Iterator
from typing import Any

import cluster
import nodes
from machines import NUMBERS

from . import plans
from .site import SESSION_S, Site, log
from .users import DEADLINE_S, Users, await_metadata, switch_to_tls

LATE_S = 15
NIGHT_S = 10 * 3600
# The time in which the last transactions become visible, and the doctor's findings pass.
SETTLE_S = DEADLINE_S


@contextlib.contextmanager
def paused(pids: list[int]) -> Iterator[None]:
    nodes.send(pids, signal.SIGSTOP)
    try:
        yield
    finally:
        nodes.send(pids, signal.SIGCONT)


class Day:
    def __init__(self, site: Site) -> None:
        self.site, self.plan = site, site.plan
        self.users = Users(self.plan)
        self.rng = random.Random(f"episodes {self.plan.seed}")

    def shuffle_machines(self) -> list[int]:
        return self.rng.sample(NUMBERS, len(NUMBERS))

    def await_health(self) -> None:
        def is_whole(metadata: Any) -> bool:
            partitions = [one for topic in metadata.topics.values() for one in topic.partitions.values()]
            return len(metadata.brokers) == len(NUMBERS) and all(one.leader > 0 and len(one.isrs) == len(one.replicas) for one in partitions)

        cluster.wait_for(lambda: None if all(map(self.site.ask_mode, NUMBERS)) else "ZooKeeper does not serve", DEADLINE_S)
        for machine in NUMBERS:
            await_metadata(machine, "all brokers and replicas", is_whole)

    def stop_one(self, machine: int) -> None:
        """Stops a machine, and waits until the others have a controller that knows it."""
        self.site.stop(machine)
        for other in set(NUMBERS) - {machine}:
            await_metadata(other, "the stop", lambda known: machine not in known.brokers and known.controller_id in known.brokers)

    def night(self) -> None:
        """All machines stop, and the last one starts late. Before its stop, that one may serve clients alone."""
        first, second, last = self.shuffle_machines()
        if not self.plan.has_nodes and self.rng.random() < 0.7:
            self.site.stop(first, "broker")
            self.site.stop(second, "broker")
            known = await_metadata(last, "that it is alone", lambda known: list(known.brokers) == [last] == [known.controller_id])
            led = [number for number, one in known.topics["sensors"].partitions.items() if one.leader == last]
            self.users.write(["sensors"], acks="1", partitions=led)
            for partition in led[:1]:
                self.users.delete_first_record("sensors", partition)
            self.site.stop(last, "broker")
        elif self.rng.random() < 0.5:
            for machine in NUMBERS:
                self.site.stop(machine, "zookeeper")

        for machine in [first, second, last]:
            self.site.stop(machine)
        self.site.start(first, second)
        time.sleep(LATE_S)

    def zookeeper_away(self) -> None:
        """One machine is off, and ZooKeeper stops on a second one. The two brokers must serve after their leases have ended."""
        off, second, _ = self.shuffle_machines()
        self.stop_one(off)
        self.users.write(["sensors"])
        self.site.stop(second, "zookeeper")
        time.sleep(SESSION_S + 2)
        self.users.write(["sensors", "table"])

    def election(self) -> None:
        """ZooKeeper's leader hangs just before admin requests."""
        leader = max(NUMBERS, key=lambda machine: self.site.ask_mode(machine) == "leader")
        with paused(self.site.find_pids(leader)[:1]):
            self.users.delete("orders")
        self.await_health()
        self.users.create("orders")

    def topic_returns(self) -> None:
        """A topic is deleted while a machine is off. Only nodes can create it again before that machine is back."""
        off = self.rng.choice(NUMBERS)
        self.stop_one(off)
        self.users.delete("orders")
        if not self.plan.has_nodes or self.plan.replicas == 1:
            self.site.start(off)
            self.await_health()
        self.users.create("orders")

    def late_name(self) -> None:
        """A machine boots before its name has an address."""
        late, *others = self.shuffle_machines()
        self.site.stop(late)
        self.site.publish_names(others)
        self.site.start(late)
        time.sleep(5)
        self.site.publish_names(NUMBERS)

    def new_addresses(self) -> None:
        """DHCP gives running machines other addresses."""
        for machine in self.shuffle_machines()[: self.rng.choice([1, 3])]:
            self.site.move_address(machine)
        self.site.publish_names(NUMBERS)
        time.sleep(2 * SESSION_S)

    def no_threads(self) -> None:
        """Other programs use up the user's processes for longer than an idle thread lives."""
        machine = self.rng.choice(NUMBERS)
        self.site.limit_threads(machine, 1)
        time.sleep(11)
        self.users.create("lesson")
        self.users.write(["sensors"])
        self.site.limit_threads(machine, 4096)

    def pause(self) -> None:
        """A machine stands still for longer than its session."""
        with paused(self.site.find_pids(self.rng.choice(NUMBERS))):
            time.sleep(2 * SESSION_S)

    def two_stops(self) -> None:
        """A second machine stops right after the first."""
        for machine in self.shuffle_machines()[:2]:
            self.site.stop(machine)

    def clock_jump(self) -> None:
        """All machines boot with the time of their shutdown. One after the other then learns that a night has passed."""
        for machine in self.shuffle_machines():
            self.site.stop(machine)
        self.site.start(*NUMBERS)
        for machine in self.shuffle_machines():
            time.sleep(self.rng.uniform(0, SESSION_S))
            self.site.machines.set_clock(machine, NIGHT_S)

    def run_episode(self, episode: str) -> None:
        # Apache's leader too loses what its followers are about to fetch. So a record of acks=all follows those of acks=1.
        self.users.write(["sensors"], acks="1")
        self.users.write(["sensors", "table", "orders", "readings"])
        self.users.commit()
        self.await_health()

        log(f"episode {episode}")
        getattr(self, episode)()
        self.site.start(*NUMBERS)
        self.await_health()
        self.users.check_offsets()

    def run(self) -> None:
        plan, site, users = self.plan, self.site, self.users
        site.start(*NUMBERS)
        self.await_health()
        for topic in users.configs:
            users.create(topic)
        if plan.has_tls:
            switch_to_tls(site.folder)
        users.run_go_clients(site.order["go_clients"])
        writer = threading.Thread(target=users.write_all_day, daemon=True)
        writer.start()

        # The jump would end any transaction by its timeout, so it precedes them.
        if plan.has_clock_jump:
            self.run_episode("clock_jump")
        with users.run_java_clients(site) if plan.has_java else contextlib.nullcontext():
            for episode in plan.episodes:
                with users.open_transaction() if plan.has_open_transaction else contextlib.nullcontext():
                    self.run_episode(episode)

        log("audit")
        users.is_over.set()
        writer.join()
        if plan.has_short_retention:
            expired = users.records.pop("readings")
            # Our retention waits after a jump of the clock: see docs/design/differences.md.
            if not plan.has_clock_jump:
                users.deleted.update(expired)
        cluster.wait_for(users.find_record_problem, SETTLE_S)
        if "tools" in site.order:
            cluster.wait_for(lambda: site.ask_doctor(1), SETTLE_S)


def run_plan(folder: pathlib.Path, order: dict[str, Any]) -> dict[str, Any]:
    plan = plans.draw(int(order["plan"].rpartition("-")[2]))
    if folder.name == "apache":
        plan = dataclasses.replace(plan, has_nodes=False)

    day = Day(Site(folder, order, plan))
    try:
        day.run()
    except cluster.Unhealthy as problem:
        day.users.complaints.append(str(problem))
    return {"complaints": sorted(set(day.users.complaints)) + day.site.list_complaints()}
