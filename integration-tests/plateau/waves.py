"""Runs the waves and prints the judgement. run.py starts it as the first process of new namespaces, so all servers end with it."""

import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import traceback

from kazoo.client import KazooClient
from kazoo.exceptions import NoNodeError

import judgement
import wire
from cluster import Unhealthy, wait_for
from machines import NUMBERS, address_of
from probed import DAY_MS, WAIT_S, share_number, start_servers

WORK = pathlib.Path(__file__).with_name("work.py")
PREFIX = "wave"
# No key shortens the hour for which a broker keeps the accounts of clients and the curves of its page.
LONGEST_TIMER_S = 3700
# This time passes before each look at the expiries. One expiry starts the timer of the next.
STEP_S = 310
SNAPSHOTS_KEPT = 3
MAX_WORK_S = 900
READINGS = 5


def list_znodes(client):
    found, level = [], [""]
    while level:
        answers, level = [(path, client.get_children_async(path or "/")) for path in level], []
        for path, answer in answers:
            try:
                level += [f"{path}/{child}" for child in answer.get(timeout=WAIT_S)]
            except NoNodeError:
                pass
        found += level
    return found


class Observer:
    def __init__(self, servers, skipped_s):
        self.servers, self.skipped_s = servers, skipped_s
        self.zookeepers = {machine: KazooClient(address_of(machine), timeout=DAY_MS / 1000) for machine in NUMBERS}
        for client in self.zookeepers.values():
            client.start(WAIT_S)

    def read_terms(self):
        """Returns numbers that change with ZooKeeper's leader, with the controller, and with a broker's session."""
        client = self.zookeepers[1]
        paths = ["/controller", *(f"/brokers/ids/{machine}" for machine in NUMBERS)]
        return [client.exists(path).czxid for path in paths], client.last_zxid >> 32

    def find_unexpired(self):
        """Lets time pass, and names something that clients or operators still see of a wave."""
        self.skipped_s.value += STEP_S
        for machine, client in self.zookeepers.items():
            if groups := wire.list_groups(machine):
                # A share group never expires. Its deletion fails until its members have expired.
                wire.try_deleting_groups(machine, [group for group, protocol in groups.items() if protocol == "share"])
                return f"broker {machine} has the groups {groups}"
            if wire.has_transactional_ids(machine):
                return f"broker {machine} has transactional ids"
            if any(PREFIX in name for parent in ["/", "/brokers/topics"] for name in client.get_children(parent)):
                return f"ZooKeeper {machine} has containers or topics of a wave"
        for server in self.servers:
            files = server.list_files()
            if sum("/snapshot." in file for file in files) > SNAPSHOTS_KEPT:
                return f"{server.name} has not purged its snapshots"
            if file := next((file for file in files if PREFIX in file or file.endswith(".deleted")), None):
                return f"{server.name} has {file}"
        return None

    def await_expiry(self):
        # The timers of an hour begin when the groups have gone.
        wait_for(self.find_unexpired, WAIT_S)
        self.skipped_s.value += LONGEST_TIMER_S
        wait_for(self.find_unexpired, WAIT_S)

    def measure(self, folder):
        """Returns the values by server and quantity, and writes the counted names into a folder."""
        folder.mkdir()
        values = {}
        znodes = {machine: list_znodes(client) for machine, client in self.zookeepers.items()}
        for server in self.servers:
            # The znodes of a broker are those of its machine's ZooKeeper server.
            lists = {"metric series": server.list_series(), "files": server.list_files(), "znodes": znodes[server.machine]}
            (folder / server.name).write_text("".join(f"{kind}: {name}\n" for kind in lists for name in sorted(lists[kind])))
            values[server.name] = {kind: len(names) for kind, names in lists.items()}
        # A purge or a cleaning may be running at any one moment.
        for _ in range(READINGS):
            time.sleep(0.1)
            for server in self.servers:
                for quantity, value in server.measure_process().items():
                    values[server.name][quantity] = min(value, values[server.name].get(quantity, value))
        (folder / "values.json").write_text(json.dumps(values))
        return values


def run_waves(folder, count, programs):
    skipped_s = share_number(folder / "clock")
    observer = Observer(start_servers(folder, *programs), skipped_s)
    terms = observer.read_terms()
    for number in range(1, count + 1):
        name, started = f"{PREFIX}{number:04}", time.monotonic()
        for service in ["zookeeper", "kafka"]:
            subprocess.run([sys.executable, WORK, folder, name, service], check=True, timeout=MAX_WORK_S)
        observer.await_expiry()
        if observer.read_terms() != terms:
            raise Unhealthy("a leader, the controller or a broker's session has changed, which can hide a leak")
        values = observer.measure(folder / name)
        heaps = " ".join(str(server["heap KiB"]) for server in values.values())
        print(f"wave {number} of {count} took {time.monotonic() - started:.0f} s; the heaps have {heaps} KiB")
        yield values


def report(waves):
    """Prints the levels, and returns whether all are plateaus."""
    rows = list(judgement.judge(waves))
    print(f"\n{'lowest value of the quarter':32}{'second':>10}{'third':>10}{'fourth':>10}{'margin':>10}")
    for server, quantity, levels, does_grow in rows:
        numbers = "".join(f"{number:10}" for number in [*levels, judgement.find_margins(server)[quantity]])
        print(f"{server:13}{quantity:19}{numbers}{'  GROWS' if does_grow else ''}")
    return not any(does_grow for *_, does_grow in rows)


def end_with_parent():
    os.read(0, 1)
    os._exit(1)


def main():
    threading.Thread(target=end_with_parent, daemon=True).start()
    folder, count, *programs = sys.argv[1:]
    has_passed = False
    try:
        has_passed = report(list(run_waves(pathlib.Path(folder), int(count), programs)))
    except Exception:
        traceback.print_exc()
    # An orderly exit would wait for the threads of librdkafka.
    os._exit(not has_passed)


main()
