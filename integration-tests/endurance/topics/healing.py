"""Damages many topics while brokers are away and compact at different times. Each replica has to match the model in the end."""

import pathlib
import random
import re
import signal
import time
from typing import Any

import cluster
from machines import NUMBERS

from . import wounds
from .site import Site
from .writers import draw_configs

# With the longest pause, a broker does not compact until its next start.
CLEANER_PAUSES_MS = [300, 2000, 3_600_000]
# Under this quota, a consumer would get less than one segment.
CONSUMER_QUOTA = "consumer_byte_rate=100"
# The lines of a broker that compares, copies or repairs a log.
REPAIR_LINE = re.compile(r".*(This replica (of|was compared)|No running replica).*")


def run_absences(site: Site, rng: random.Random) -> list[str]:
    """Keeps a broker away for longer than tombstones stay, and restarts another one meanwhile. Returns the lines of any repair."""
    absent, restarted = rng.sample(NUMBERS, 2)
    site.stop(absent, rng.choice([signal.SIGTERM, signal.SIGKILL]))
    site.write(10)
    site.stop(restarted)
    site.start(restarted)
    site.start(absent)
    site.await_sync()

    logs = "".join(site.servers["broker", machine].log.read_text(errors="replace") for machine in NUMBERS)
    return [f"nothing is damaged, but a broker logs: {line}" for line in logs.splitlines() if REPAIR_LINE.match(line)][:5]


def set_quota(site: Site, *change: str) -> None:
    site.replicas.run_tool("configs", "--alter", "--entity-type", "clients", "--entity-default", *change).check_returncode()


def run_round(site: Site, rng: random.Random, absent: int) -> int:
    """Keeps a broker away, and damages its logs and some others. One replica of each partition stays whole. Returns the number of damages."""
    site.stop(absent, rng.choice([signal.SIGTERM, signal.SIGKILL]))
    site.write(rng.choice([4, 12]))

    names = [f"{topic}-0" for topic in site.workload.topics]
    names += [f"{topic}-{number}" for topic in cluster.INTERNAL_TOPICS for number in range(len(cluster.REPLICAS))]
    count = int(wounds.damage_file(rng, site.logs_of(absent) / rng.choice(wounds.CHECKPOINTS)))
    for name in names:
        if rng.random() < 0.7:
            count += wounds.damage_replica(rng, site.logs_of(absent) / name, is_running=False)
        if rng.random() < 0.2:
            other = rng.choice([machine for machine in NUMBERS if machine != absent])
            count += wounds.damage_replica(rng, site.logs_of(other) / name, is_running=True)

    # The cleaner and the followers meet the damage before the scrub does.
    site.start(absent, f"log.cleaner.backoff.ms={rng.choice(CLEANER_PAUSES_MS)}")
    site.await_sync()
    site.write(3)
    return count


def run_plan(folder: pathlib.Path, order: dict[str, Any]) -> dict[str, Any]:
    rng = random.Random(order["seed"])
    # Any four consecutive seeds have all combinations.
    has_quota, has_full_disks = order["seed"] % 2 == 0, order["seed"] % 4 < 2
    print(f"quota: {has_quota}, nearly full disks: {has_full_disks}", flush=True)

    site = Site(folder, order, draw_configs(rng, order["topics"]), [], has_full_disks=has_full_disks)
    if has_quota:
        set_quota(site, "--add-config", CONSUMER_QUOTA)
    site.write(10)

    damages, complaints = 0, run_absences(site, rng)
    for absent in rng.sample(NUMBERS, len(NUMBERS)):
        damages += run_round(site, rng, absent)
        scrub = site.replicas.run_tool("log-dirs", "--scrub")
        print(time.strftime("%T"), scrub.stdout, flush=True)
        if scrub.returncode:
            # A further round could damage the last whole replica.
            complaints.append(f"the scrub ends with status {scrub.returncode}: {scrub.stdout[-500:]}")
            break
        site.await_sync()

    site.workload.finish()
    if has_quota:
        set_quota(site, "--delete-config", "consumer_byte_rate")
    topics, model = site.workload.topics, site.workload.model
    broken = site.replicas.judge(model)
    whole = [topic for topic in topics if topic not in broken]
    return {
        "complaints": [*complaints, *broken.values(), *site.list_crashes("hung")],
        "summary": f"{len(whole)} of {len(topics)} topics end whole after {damages} damages; {len(model.compacted)} of all are compacted",
    }
