"""The cluster, the clients and the judge of an ordinary day, with the steps that its episodes share."""

import random
from typing import Any

import cluster

from .judge import Judge
from .site import Site
from .steady import SteadyClients
from .users import DEADLINE_S, PARTITIONS, Users, await_metadata


class Day:
    def __init__(self, site: Site) -> None:
        self.site, self.plan = site, site.plan
        self.users = Users(self.plan)
        self.steady = SteadyClients(self.users)
        self.judge = Judge(site, self.steady)
        self.rng = random.Random(f"episodes {self.plan.seed}")

    def shuffle_machines(self) -> list[int]:
        return self.rng.sample(self.plan.machines, self.plan.brokers)

    def choose_machine(self) -> int:
        """Returns a machine that ZooKeeper can do without, if there is one."""
        return 2 if self.plan.brokers == 2 else self.rng.choice(self.plan.machines)

    def list_others(self, *machines: int) -> list[int]:
        return [other for other in self.plan.machines if other not in machines]

    def excuse_absence(self, brokers: int) -> None:
        """Stops the clocks of those budgets that no cluster can keep without this many brokers. `start_all` starts them again."""
        if self.plan.replicas - brokers < self.plan.min_isr:
            self.steady.writes.begin_outage()
        if min(self.plan.replicas, self.plan.offsets_replicas) - brokers < self.plan.min_isr:
            self.steady.groups.begin_outage()

    def stop_in_turn(self, machines: list[int], *services: str) -> None:
        """Stops servers, and waits after each machine until the others have a controller that knows it."""
        running = set(self.plan.machines)

        def is_known(metadata: Any) -> bool:
            return set(metadata.brokers) == running and metadata.controller_id in running

        for count, machine in enumerate(machines, 1):
            self.excuse_absence(count)
            self.site.stop(machine, *services)
            running.remove(machine)
            for other in running:
                await_metadata(other, "the stop", is_known)

    def start_all(self) -> None:
        self.site.start(*self.plan.machines)
        self.steady.writes.end_outage()
        self.steady.groups.end_outage()

    def recover(self) -> None:
        self.start_all()
        self.await_health()

    def list_settled_partitions(self, topic: str) -> list[int]:
        """Returns the partitions of which every broker knows that their preferred replica leads."""
        settled = set(PARTITIONS)
        for machine in self.plan.machines:
            partitions = await_metadata(machine, topic, lambda known: topic in known.topics).topics[topic].partitions
            settled &= {number for number, one in partitions.items() if one.leader == one.replicas[0]}
        return sorted(settled)

    def await_health(self) -> None:
        def is_whole(metadata: Any) -> bool:
            partitions = [one for topic in metadata.topics.values() for one in topic.partitions.values()]
            return len(metadata.brokers) == self.plan.brokers and all(one.leader > 0 and len(one.isrs) == len(one.replicas) for one in partitions)

        cluster.wait_for(lambda: None if all(map(self.site.ask_mode, self.plan.voters)) else "ZooKeeper does not serve", DEADLINE_S)
        for machine in self.plan.machines:
            await_metadata(machine, "all brokers and replicas", is_whole)
