"""The cluster of a plan with many topics."""

import pathlib
import random
import signal
import time
from typing import Any

import cluster
import ledger
from machines import NUMBERS, BridgedMachines
from workload import Journal

from .replicas import Replicas
from .writers import WAIT_S, Configs, Workload

BROKER_SETTINGS = [
    "log.segment.bytes=5000",
    "log.retention.ms=-1",
    "log.cleaner.backoff.ms=500",
    "log.cleaner.min.cleanable.ratio=0.01",
    # This time stands for the default of a day.
    "log.cleaner.delete.retention.ms=2000",
]
MIN_STEP_S = 0.4


class Site:
    def __init__(
        self, folder: pathlib.Path, order: dict[str, Any], configs: Configs, settings: list[str], has_odd_times: bool = False, has_full_disks: bool = False
    ) -> None:
        self.journal = Journal(folder / "events.jsonl")
        self.machines = BridgedMachines(folder, order["card"], cores=2)
        for machine in NUMBERS if has_full_disks else []:
            self.machines.set_card(machine, "used_percent", 92)
        self.servers = cluster.start_servers(self.machines, order["servers"], 2000, {"broker": BROKER_SETTINGS + settings}, self.journal)
        self.workload = Workload(random.Random(order["seed"]), configs, has_odd_times)
        self.replicas = Replicas(folder, order["tools"], list(configs))

    def logs_of(self, machine: int) -> pathlib.Path:
        return self.machines.card_of(machine) / "data/broker"

    def write(self, steps: int) -> None:
        """Paces the workload, so that tombstones expire between its steps."""
        for _ in range(steps):
            due = time.monotonic() + MIN_STEP_S
            self.workload.step()
            time.sleep(max(0, due - time.monotonic()))

    def stop(self, machine: int, ending: signal.Signals = signal.SIGTERM) -> None:
        print(time.strftime("%T"), f"broker {machine} gets {ending.name}", flush=True)
        self.servers["broker", machine].stop(ending)

    def start(self, machine: int, *settings: str) -> None:
        print(time.strftime("%T"), f"broker {machine} starts", *settings, flush=True)
        with (self.machines.card_of(machine) / "server.properties").open("a") as file:
            file.writelines(f"{line}\n" for line in settings)
        self.servers["broker", machine].start()

    def await_sync(self) -> None:
        cluster.wait_for(lambda: cluster.find_broker_problem(topics=[]), WAIT_S)
        self.replicas.await_sync()

    def list_crashes(self, *further_events: str) -> list[str]:
        return [f"{event['client']}: {event['error']}" for event in ledger.select(self.journal.events, "fatal", "exited", *further_events)]
