"""Runs a combined node on each machine. Its broker starts the voter as a child, so a kill of either process ends both."""

import contextlib
import os
import pathlib
import signal
import subprocess
import time

import cluster
from conditions import ROLL_WAIT_S, Round
from machines import NUMBERS, address_of
from servers import STOP_WAIT_S, Server

CLUSTER_ID = "5L6g3nShT-eMCtK--X86sw"
# A voter speaks ZooKeeper's protocol. On ZooKeeper's port it serves the same probes and clients as an ordinary server.
VOTERS = ",".join(f"{machine}@{address_of(machine)}:{cluster.ZOOKEEPER_PORT}" for machine in NUMBERS)
# The rounds are short, and a fault must be able to outlast a session.
SESSION_TIMEOUT_MS = 6000


def node_settings(data, machine):
    host = address_of(machine)
    return [
        "process.roles=broker,controller",
        f"node.id={machine}",
        f"controller.quorum.voters={VOTERS}",
        "controller.listener.names=CONTROLLER",
        f"listeners=PLAINTEXT://{host}:{cluster.KAFKA_PORT},CONTROLLER://{host}:{cluster.ZOOKEEPER_PORT}",
        f"log.dirs={data}",
        f"zookeeper.session.timeout.ms={SESSION_TIMEOUT_MS}",
        *cluster.SHARED_BROKER_SETTINGS,
    ]


def read_status(pid):
    """Returns nothing for a process that has ended, also if no parent has collected its status."""
    with contextlib.suppress(OSError):
        status = pathlib.Path(f"/proc/{pid}/status").read_text()
        return "" if "\nState:\tZ" in status else status
    return ""


def find_children(parent):
    pids = (int(name) for name in os.listdir("/proc") if name.isdigit())
    return [pid for pid in pids if f"\nPPid:\t{parent}\n" in read_status(pid)]


def send(pids, number):
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)


def choose_pids(process, service):
    """Returns the processes of a service. Before the voter has started, the broker stands for it."""
    voters = find_children(process.pid)
    return {"broker": [process.pid], "zookeeper": voters or [process.pid], "both": [process.pid, *voters]}[service]


class Node(Server):
    """Two faults may meet on one node, so a second stop or start does nothing."""

    def start(self):
        with self.lock:
            if not self.process:
                super().start()

    def stop(self, ending, service="broker"):
        """Sends a signal to a service, and waits until both processes have ended."""
        with self.lock:
            process, self.process = self.process, None
        if not process:
            return
        both = choose_pids(process, "both")
        send(choose_pids(process, service), ending)
        send(both, signal.SIGCONT)

        deadline = time.monotonic() + STOP_WAIT_S
        while any(map(read_status, both)) and time.monotonic() < deadline:
            time.sleep(0.05)
        if left := list(filter(read_status, both)):
            if ending == signal.SIGKILL:
                self.journal.note("fatal", client=self.name, error="one process of the node has outlived the other")
            else:
                self.note_hanging_stop()
            send(left, signal.SIGKILL)
        process.wait()

    def pause(self, service, is_paused):
        with self.lock:
            if self.process:
                send(choose_pids(self.process, service), signal.SIGSTOP if is_paused else signal.SIGCONT)


class NodeRound(Round):
    """A round whose servers are nodes, by their machines."""

    def switch(self, step, is_on):
        if step.kind not in ("kill", "pause"):
            return super().switch(step, is_on)
        for node in [self.servers[machine] for machine in self.roles[step.role]]:
            if step.kind == "pause":
                node.pause(step.service, is_on)
            elif is_on:
                node.stop(signal.SIGKILL, step.service)
            else:
                node.start()

    def roll(self, service):
        """Restarts the machine of the quorum's leader last."""
        for machine in sorted(NUMBERS, key=lambda machine: machine in self.roles["leader"]):
            self.servers[machine].stop(signal.SIGTERM)
            self.servers[machine].start()
            cluster.wait_for(lambda: cluster.find_ensemble_problem() or cluster.find_broker_problem(), ROLL_WAIT_S)


def start_nodes(machines, broker, further_settings, journal):
    """Formats and starts a healthy cluster with its topics, and returns its nodes by machine."""
    tools = pathlib.Path(broker[0]).with_name("kafka-tools")
    nodes = {}
    for machine in NUMBERS:
        card = machines.card_of(machine)
        file = card / "server.properties"
        file.write_text("\n".join(node_settings(card / "data/broker", machine) + further_settings) + "\n")
        subprocess.run([tools, "kafka-storage", "format", "-t", CLUSTER_ID, "-c", file], check=True)
        nodes[machine] = Node(f"node-{machine}", machines.command_on(machine, [*broker, file]), card / "node.log", journal)

    for node in nodes.values():
        node.start()
    cluster.wait_for(lambda: cluster.find_ensemble_problem() or cluster.find_broker_problem(topics=[]), cluster.START_WAIT_S)
    cluster.create_topics()
    cluster.wait_for(cluster.find_broker_problem, cluster.START_WAIT_S)
    return nodes
