"""The three machines of an ordinary day. They know each other by names, and their servers run as an ordinary user."""

import json
import pathlib
import re
import signal
import subprocess
import time
from typing import Any

import cluster
import ledger
import nodes
from machines import NUMBERS, BridgedMachines, address_of, enter
from operating.audit import HOST_FINDINGS
from servers import Server
from workload import Journal

from . import tls
from .plans import Plan

# All times of a plan are about a third of the usual ones.
SESSION_S = 6
USER_ID = 61236
AS_USER = ["setpriv", f"--reuid={USER_ID}", f"--regid={USER_ID}", "--clear-groups", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]
# None of these can be true on a day without an accident.
FALSE_ALARMS = re.compile("panicked|is damaged|copied again|older copy|is older than the logs|does not have committed records|has lost power")
# The findings about the drawn settings, and about the host of the test.
EXPECTED_FINDINGS = HOST_FINDINGS | {"one-copy", "min-one", "min-all", "retention"}


def name_of(machine: int) -> str:
    return f"pi{machine}"


def log(text: str) -> None:
    print(time.strftime("%T"), text, flush=True)


class Site:
    def __init__(self, folder: pathlib.Path, order: dict[str, Any], plan: Plan) -> None:
        self.folder, self.plan, self.order = folder, plan, order
        self.journal = Journal(folder / "events.jsonl")
        self.machines = BridgedMachines(folder, f"{order['card']}:{order['clock']}", cores=2)
        self.addresses = {machine: address_of(machine) for machine in NUMBERS}
        folder.parent.chmod(0o755)
        self.hosts = folder / "hosts"
        self.publish_names(NUMBERS)
        (folder / "resolv.conf").write_text("nameserver 127.0.0.1\n")
        for name in ["hosts", "resolv.conf"]:
            subprocess.run(["mount", "-n", "--bind", folder / name, f"/etc/{name}"], check=True)

        if plan.has_tls:
            tls.issue_certificates(folder, [name_of(machine) for machine in NUMBERS])
        if plan.has_full_disks:
            for machine in NUMBERS:
                self.machines.set_card(machine, "used_percent", 92)

        # A user namespace has no second user.
        self.as_user = [] if subprocess.run([*AS_USER, "true"]).returncode else AS_USER
        self.services = ["broker"] if plan.has_nodes else ["zookeeper", "broker"]
        self.servers = {(service, machine): self.configure(service, machine) for machine in NUMBERS for service in self.services}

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
        members = [f"server.{machine}={name_of(machine)}:2888:3888" for machine in NUMBERS]
        limits = ["tickTime=500", "initLimit=40", "syncLimit=8", "autopurge.purgeInterval=1"]
        return [f"dataDir={data}", "clientPort=2181", "admin.enableServer=false", *limits, *members]

    def format_listeners(self, host: str) -> str:
        return f"PLAINTEXT://{host}:9092" + (f",SSL://{host}:{tls.PORT}" if self.plan.has_tls else "")

    def broker_settings(self, data: pathlib.Path, machine: int) -> list[str]:
        plan = self.plan
        host = name_of(machine) if plan.listens_by_name else ""
        if plan.has_nodes:
            voters = ",".join(f"{one}@{name_of(one)}:2181" for one in NUMBERS)
            role = ["process.roles=broker,controller", f"node.id={machine}", f"controller.quorum.voters={voters}"]
            role += ["controller.listener.names=CONTROLLER", f"listeners={self.format_listeners(host)},CONTROLLER://{host}:2181"]
        else:
            role = [f"broker.id={machine}", "zookeeper.connect=" + ",".join(f"{name_of(one)}:2181" for one in NUMBERS)]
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
            f"zookeeper.session.timeout.ms={SESSION_S * 1000}",
            "log.initial.task.delay.ms=1000",
            "log.retention.check.interval.ms=2000",
            "replica.lag.time.max.ms=10000",
            "replica.socket.timeout.ms=10000",
        ]

    def file_of(self, service: str, machine: int) -> pathlib.Path:
        return self.machines.card_of(machine) / ("zoo.cfg" if service == "zookeeper" else "server.properties")

    def configure(self, service: str, machine: int) -> Server:
        card, file = self.machines.card_of(machine), self.file_of(service, machine)
        data = card / "data" / service
        data.mkdir(parents=True)
        if service == "zookeeper":
            (data / "myid").write_text(f"{machine}\n")
        settings = self.zookeeper_settings(data) if service == "zookeeper" else self.broker_settings(data, machine)
        file.write_text("\n".join(settings) + "\n")

        if self.plan.has_nodes:
            self.run_tool(machine, "storage", "format", "-t", nodes.CLUSTER_ID, "-c", str(file)).check_returncode()
        if self.as_user:
            subprocess.run(["chown", "-R", f"{USER_ID}:{USER_ID}", card], check=True)

        command = ["prlimit", f"--nofile={self.plan.open_files}", *self.as_user, *self.order["servers"][service], file]
        return Server(f"{service}-{machine}", self.machines.command_on(machine, command), card / f"{service}.log", self.journal)

    def run_tool(self, machine: int, tool: str, *arguments: str) -> subprocess.CompletedProcess[str]:
        script = f"{self.order['tools'][-1]}/kafka-{tool}.sh"
        return subprocess.run(self.machines.command_on(machine, [script, *arguments]), stdout=subprocess.PIPE, text=True)

    def start(self, *machines: int) -> None:
        """Starts all servers of these machines that do not run."""
        for (_, machine), server in self.servers.items():
            if machine in machines and not server.process:
                log(f"{server.name} starts")
                server.start()

    def stop(self, machine: int, *services: str) -> None:
        """Stops these servers of a machine, or else all of them."""
        for service in services or reversed(self.services):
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

    def ask_doctor(self, machine: int) -> str | None:
        files = [str(self.file_of(service, machine)) for service in self.services]
        findings = json.loads(self.run_tool(machine, "doctor", "--json", "--config", *files).stdout)["findings"]
        # A leader of ZooKeeper that has lost its role keeps a copy of its last proposals.
        findings = [one for one in findings if "/dropped.znodes." not in one["sentence"]]
        unexpected = {one["id"]: one["sentence"] for one in findings if one["id"] not in EXPECTED_FINDINGS}
        return f"the doctor finds {unexpected}" if unexpected else None

    def list_complaints(self) -> list[str]:
        complaints = [f"{event['client']}: {event['error']}" for event in ledger.select(self.journal.events, "fatal", "exited")]
        for server in self.servers.values():
            alarms = filter(FALSE_ALARMS.search, server.log.read_text(errors="replace").splitlines())
            complaints += [f"{server.name} logs: {line}" for line in alarms][:1]
        return sorted(set(complaints))
