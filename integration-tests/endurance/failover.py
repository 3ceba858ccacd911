"""Measures how long a cluster with quick disks and links takes to fail over. `scripts/soak.sh failover` prints the table."""

import concurrent.futures
import time

import verdict
from plan import FAILOVER_PLAN

REPEATS = 3
POLL_INTERVAL_S = 0.01
MAX_WAIT_S = 120
# The further lines of zoo.cfg and server.properties for each column. The first word is the side.
VARIANTS = {
    "ours": {},
    "ours quick": {"zookeeper": ["failureDetectionMs=2000"], "broker": ["failover.lease.ms=3000"]},
    "apache": {},
}


def await_condition(holds):
    """Returns the time at which a condition holds."""
    deadline = time.monotonic() + MAX_WAIT_S
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"no failover within {MAX_WAIT_S} s")
        time.sleep(POLL_INTERVAL_S)
    return time.monotonic()


def measure(step, conditions, others, journal):
    """Begins a fault, and undoes it when `others` have taken over. Returns the seconds that each part took."""
    waits = {}
    if step.service != "broker":
        waits["ZooKeeper serves"] = others.has_zookeeper_leader
    if step.service != "zookeeper":
        waits["other brokers lead"] = others.has_partition_leaders
    began = time.monotonic()
    conditions.switch(step, True)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        ends = dict(zip(waits, pool.map(await_condition, waits.values())))
    if since := ends.get("other brokers lead"):
        ends["Java's producers resume"] = await_condition(lambda: not journal.find_unserved(since, "java-idempotent"))
    conditions.switch(step, False)
    return {part: end - began for part, end in ends.items()}


def format_times(results):
    """Returns a table with the shortest and the longest time of each part of each fault, and a column for each variant."""
    columns = {}
    for variant, result in results.items():
        times = {}
        for (step,), parts in zip(FAILOVER_PLAN.rounds * REPEATS, result["times"]):
            for part, seconds in parts.items():
                times.setdefault(f"{step.describe()}: {part}", []).append(seconds)
        columns[variant] = {row: f"{min(own):.2f} to {max(own):.2f} s" for row, own in times.items()}
    return verdict.format_table(columns)
