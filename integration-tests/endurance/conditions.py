"""Carries out the steps of one round on the machines and their servers, and undoes them."""

import concurrent.futures
import signal
import time

import cluster
from machines import CLIENT_HOST, NUMBERS

# A throttled server runs for a share of each period, as under a quota of the kernel's scheduler.
THROTTLE_PERIOD_S = 0.2
# A rolling restart waits this long for a healthy service before it continues with the next machine.
ROLL_WAIT_S = 180
LINK_FIELDS = {"narrow": "mbit", "delay": "delay_ms", "move": "delay_ms", "loss": "loss_percent"}


class Round:
    def __init__(self, machines, servers, clients, roles, rot=None):
        self.machines, self.servers, self.clients, self.roles, self.rot = machines, servers, clients, roles, rot

    def run(self, steps):
        """Returns when all steps are undone."""
        with concurrent.futures.ThreadPoolExecutor(len(steps)) as pool:
            list(pool.map(self.run_step, steps))

    def run_step(self, step):
        time.sleep(step.at)
        if step.kind == "throttle":
            self.throttle(step)
        elif step.kind == "roll":
            self.roll(step.service)
        elif step.kind == "move":
            # On a busy host, a delay of a fixed length would end before the producer has started.
            self.switch(step, True)
            self.clients.move_leader(step.seconds)
            self.switch(step, False)
        elif step.kind == "rot":
            self.rot.run(step.seconds)
        elif step.kind == "bulk":
            self.clients.write_bulk(step.service, self.roles["leader"][0], step.seconds)
        else:
            self.switch(step, True)
            time.sleep(step.seconds)
            self.switch(step, False)

    def servers_of(self, step):
        services = ["zookeeper", "broker"] if step.service == "both" else [step.service]
        return [self.servers[service, machine] for service in services for machine in self.roles[step.role]]

    def switch(self, step, is_on):
        if step.kind in ("kill", "power"):
            for server in self.servers_of(step):
                if is_on:
                    server.stop(signal.SIGKILL)
                else:
                    server.start()
            if is_on and step.kind == "power":
                self.rot.lose_unflushed(*self.roles[step.role])
        elif step.kind == "pause":
            for server in self.servers_of(step):
                server.set_paused("pause", is_on)
        elif step.kind in ("cut", "mute", "unplug"):
            self.switch_cut(step, is_on)
        else:
            for machine in self.roles[step.role]:
                if step.kind == "sync":
                    self.machines.set_card(machine, "sync_ms", step.amount * 1000 if is_on else 0)
                elif step.kind == "stall":
                    self.machines.set_card(machine, "is_stalled", is_on)
                else:
                    self.machines.set_link(machine, LINK_FIELDS[step.kind], step.amount if is_on else 0)

    def switch_cut(self, step, is_on):
        targets = self.roles[step.role]
        hosts = [*NUMBERS, CLIENT_HOST] if step.kind == "unplug" else NUMBERS
        for host in hosts:
            unreachable = hosts if host in targets else [] if step.kind == "mute" else targets
            self.machines.set_link(host, "unreachable", unreachable if is_on else [])

    def throttle(self, step):
        end, share = time.monotonic() + step.seconds, step.amount / 100
        while time.monotonic() < end:
            for is_paused, part in [(True, 1 - share), (False, share)]:
                for server in self.servers_of(step):
                    server.set_paused("throttle", is_paused)
                time.sleep(THROTTLE_PERIOD_S * part)

    def roll(self, service):
        """Restarts the leader or the controller last, as an operator does."""
        last = self.roles["leader" if service == "zookeeper" else "controller"]
        find_problem = cluster.find_ensemble_problem if service == "zookeeper" else cluster.find_broker_problem
        for machine in sorted(NUMBERS, key=lambda machine: machine in last):
            self.servers[service, machine].stop(signal.SIGTERM)
            self.servers[service, machine].start()
            cluster.wait_for(find_problem, ROLL_WAIT_S)
