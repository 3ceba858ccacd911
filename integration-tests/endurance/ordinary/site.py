"""The machines of an ordinary day. They know each other by names, and their servers run as an ordinary user."""

import http.client
import json
import os
import pathlib
import shlex
import signal
import subprocess
import time
from typing import Any

import cluster
import ledger
import nodes
from machines import BridgedMachines, address_of, enter
from servers import Server
from workload import Journal

from . import tls
from .budgets import REQUEST_S, SESSION_S, SYNC_LIMIT_S
from .plans import Plan

TICK_MS = 500
PAGE_PORT = 7071
TOOL_WAIT_S = 60
USER_ID = 61236
AS_USER = ["setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]


def name_of(machine: int) -> str:
    return f"pi{machine}"


def format_addresses(machines: list[int], port: int) -> str:
    return ",".join(f"{name_of(machine)}:{port}" for machine in machines)


def log(text: str) -> None:
    print(time.strftime("%T"), text, flush=True)


class Site:
    def __init__(self, folder: pathlib.Path, order: dict[str, Any], plan: Plan) -> None:
        self.folder, self.plan, self.order = folder, plan, order
        self.is_ours = "tools" in order
        # The machines that the current event has hit.
        self.away: set[int] = set()
        self.journal = Journal(folder / "events.jsonl")
        self.machines = BridgedMachines(folder, f"{order['card']}:{order['clock']}", cores=2, numbers=plan.machines)
        self.addresses = {machine: address_of(machine) for machine in plan.machines}
        folder.parent.chmod(0o755)
        self.hosts = folder / "hosts"
        self.publish_names(plan.machines)
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        for name in ["hosts", "resolv.conf"]:
            subprocess.run(["mount", "-n", "--bind", folder / name, f"/etc/{name}"], check=True)

        if plan.has_tls:
            tls.issue_certificates(folder, [name_of(machine) for machine in plan.machines])
        self.fill_disks(plan.used_percent)

        # A user namespace has no second user.
        self.as_user = [] if subprocess.run([*AS_USER, "true"]).returncode else AS_USER
        self.data_dirs = {machine: self.machines.card_of(machine) / "data/zookeeper" for machine in plan.voters}
        self.servers = {(service, machine): self.configure(service, machine) for machine in plan.machines for service in self.services_of(machine)}
        if plan.has_mounted_disks:
            for disk in [*folder.glob("machine*/data/zookeeper"), *folder.glob("machine*/data/broker/disk*")]:
                (disk / "lost+found").mkdir(0o700)

    def services_of(self, machine: int) -> list[str]:
        return ["zookeeper", "broker"] if machine in self.plan.voters and not self.plan.has_nodes else ["broker"]

    def fill_disks(self, percent: int) -> None:
        for machine in self.plan.machines:
            self.machines.set_card(machine, "used_percent", percent)

    def publish_names(self, machines: list[int]) -> None:
        """Overwrites the file in one call, so that no lookup finds it empty."""
        lines = ["127.0.0.1 localhost", *(f"{self.addresses[machine]} {name_of(machine)}" for machine in machines)]
        self.hosts.touch()
        with self.hosts.open("r+") as file:
            file.write("\n".join(lines).ljust(200, "\n"))

    def move_address(self, machine: int) -> None:
        former, self.addresses[machine] = self.addresses[machine], address_of(100 + machine)
        for verb, address in [("del", former), ("add", self.addresses[machine])]:
            subprocess.run([*enter(machine), "ip", "address", verb, f"{address}/16", "dev", f"link{machine}"], check=True)

    def zookeeper_settings(self, data: pathlib.Path) -> list[str]:
        members = [f"server.{machine}={name_of(machine)}:2888:3888" for machine in self.plan.voters if len(self.plan.voters) > 1]
        limits = [f"tickTime={TICK_MS}", "initLimit=40", f"syncLimit={SYNC_LIMIT_S * 1000 // TICK_MS}", f"autopurge.purgeInterval={self.plan.purge_interval}"]
        return [f"dataDir={data}", "clientPort=2181", "admin.enableServer=false", *limits, *members]

    def format_listeners(self, host: str) -> str:
        return f"PLAINTEXT://{host}:9092" + (f",SSL://{host}:{tls.PORT}" if self.plan.has_tls else "")

    def broker_settings(self, data: pathlib.Path, machine: int) -> list[str]:
        plan = self.plan
        host = name_of(machine) if plan.listens_by_name else ""
        if plan.has_nodes:
            voters = ",".join(f"{one}@{name_of(one)}:2181" for one in plan.voters)
            role = ["process.roles=broker,controller", f"node.id={machine}", f"controller.quorum.voters={voters}"]
            role += ["controller.listener.names=CONTROLLER", f"listeners={self.format_listeners(host)},CONTROLLER://{host}:2181"]
        else:
            role = [f"broker.id={machine}", "zookeeper.connect=" + format_addresses(plan.voters, 2181)]
            role += ["zookeeper.connection.timeout.ms=120000", f"listeners={self.format_listeners(host)}"]

        return [
            *role,
            *(line for line in cluster.SHARED_BROKER_SETTINGS if not line.startswith("min.insync")),
            *plan.settings,
            *(tls.broker_settings(self.folder, plan.has_nodes) if plan.has_tls else []),
            f"advertised.listeners={self.format_listeners(name_of(machine))}",
            "log.dirs=" + ",".join(f"{data}/disk{number}" for number in range(plan.log_dirs)),
            f"min.insync.replicas={plan.min_isr}",
            f"offsets.topic.replication.factor={plan.offsets_replicas}",
            f"transaction.state.log.replication.factor={plan.brokers}",
            f"transaction.state.log.min.isr={plan.min_isr}",
            f"default.replication.factor={plan.replicas}",
            f"metrics.http.port={PAGE_PORT}",
            "metrics.http.status=all",
            f"zookeeper.session.timeout.ms={SESSION_S * 1000}",
            "log.initial.task.delay.ms=1000",
            "log.retention.check.interval.ms=2000",
            "replica.lag.time.max.ms=10000",
            f"replica.socket.timeout.ms={REQUEST_S * 1000}",
        ]

    def file_of(self, service: str, machine: int) -> pathlib.Path:
        return self.machines.card_of(machine) / ("zoo.cfg" if service == "zookeeper" else "server.properties")

    def configure(self, service: str, machine: int) -> Server:
        card, file = self.machines.card_of(machine), self.file_of(service, machine)
        data = card / "data" / service
        data.mkdir(parents=True)
        if service == "zookeeper":
            (data / "myid").write_text(f"{machine}\n")
        elif self.plan.has_mounted_disks:
            for number in range(self.plan.log_dirs):
                (data / f"disk{number}").mkdir()
        settings = self.zookeeper_settings(data) if service == "zookeeper" else self.broker_settings(data, machine)
        file.write_text("\n".join(settings) + "\n")

        if self.plan.has_nodes:
            self.run_tool(machine, "storage", "format", "-t", nodes.CLUSTER_ID, "-c", str(file)).check_returncode()
        if self.as_user:
            subprocess.run(["chown", "-R", f"{USER_ID}:{USER_ID}", card], check=True)

        command = [f"LOG_DIR={card}/logs", "prlimit", f"--nofile={self.plan.open_files}", *self.as_user, *self.order["servers"][service], file]
        return Server(f"{service}-{machine}", self.machines.command_on(machine, command), card / f"{service}.log", self.journal)

    def run_tool(self, machine: int, tool: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        return self.run_line(machine, shlex.join([f"kafka-{tool}.sh", *arguments]))

    def run_line(self, machine: int, line: str) -> subprocess.CompletedProcess[str]:
        """Runs a line in a shell that finds our tools."""
        path = ":".join([*self.order["tools"], os.environ["PATH"]])
        command = self.machines.command_on(machine, [f"PATH={path}", "sh", "-c", line])
        return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, timeout=TOOL_WAIT_S)

    def format_running_brokers(self) -> str:
        return format_addresses([machine for machine in self.plan.machines if self.servers["broker", machine].process], cluster.KAFKA_PORT)

    def start(self, *machines: int) -> None:
        """Starts all servers of these machines that do not run."""
        for (_, machine), server in self.servers.items():
            if machine in machines and not server.process:
                log(f"{server.name} starts")
                server.start()

    def stop(self, machine: int, *services: str) -> None:
        """Stops these servers of a machine, or else all of them."""
        self.away.add(machine)
        for service in services or reversed(self.services_of(machine)):
            server = self.servers.get((service, machine))
            if server and server.process:
                log(f"{server.name} stops")
                server.stop(signal.SIGTERM)

    def find_pids(self, machine: int) -> list[int]:
        """Returns the process of ZooKeeper, and then that of the broker."""
        pids = [server.process.pid for (_, on), server in self.servers.items() if on == machine and server.process]
        return nodes.find_children(pids[0]) + pids if self.plan.has_nodes else pids

    def ask_mode(self, machine: int) -> str | None:
        return cluster.ask_mode(int(self.addresses[machine].rpartition(".")[2]))

    def limit_threads(self, machine: int, count: int) -> None:
        for pid in self.find_pids(machine):
            subprocess.run([*self.as_user, "prlimit", f"--pid={pid}", f"--nproc={count}:"])

    def ask_doctor(self, machine: int) -> list[dict[str, Any]]:
        files = [str(self.file_of(service, machine)) for service in self.services_of(machine)]
        findings = json.loads(self.run_tool(machine, "doctor", "--json", "--config", *files).stdout)["findings"]
        log(f"the doctor of {name_of(machine)} finds {sorted({one['id'] for one in findings})}")
        return findings

    def ask_page(self, machine: int) -> dict[str, Any]:
        connection = http.client.HTTPConnection(self.addresses[machine], PAGE_PORT, timeout=TOOL_WAIT_S)
        connection.request("GET", "/status.json", headers={"Connection": "close"})
        return json.load(connection.getresponse())

    def await_full_disks(self, observer: int, count: int) -> None:
        def find_problem() -> str | None:
            full = [one for one in self.ask_page(observer)["findings"] if one["id"] == "disk-full"]
            return None if len(full) >= count else f"the status page shows {len(full)} of {count} full disks"

        cluster.wait_for(find_problem, TOOL_WAIT_S)

    def list_dropped_znodes(self) -> list[tuple[int, pathlib.Path]]:
        # A recursive search would meet the folders of logs that a broker is removing.
        patterns = ["data/*/version-2/dropped.znodes.*", "data/broker/*/__quorum/version-2/dropped.znodes.*"]
        return [(machine, path) for machine in self.plan.voters for pattern in patterns for path in self.machines.card_of(machine).glob(pattern)]

    def list_crashes(self) -> list[str]:
        return [f"{event['client']}: {event['error']}" for event in ledger.select(self.journal.events, "fatal", "exited", "hung")]
