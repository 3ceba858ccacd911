"""Draws the circumstances of an ordinary day."""

import dataclasses
import random

import complaints

NAME = "ordinary"
# Each is a method of episodes.Day.
EPISODES = ["night", "zookeeper_away", "election", "topic_returns", "late_name", "new_addresses", "no_threads", "pause", "two_stops"]
EPISODES_A_DAY = 3
OPTIONAL_SETTINGS = [
    "log.dir.limit=200000000",
    "quota.producer.default=1000000",
    "log.roll.ms=5000",
    "auto.leader.rebalance.enable=false",
]


@dataclasses.dataclass(frozen=True)
class Plan(complaints.Plan):
    has_nodes: bool
    replicas: int
    offsets_replicas: int
    min_isr: int
    log_dirs: int
    open_files: int
    listens_by_name: bool
    settings: list[str]
    episodes: list[str]
    has_tls: bool
    has_full_disks: bool
    has_short_retention: bool
    has_open_transaction: bool
    has_clock_jump: bool
    has_java: bool


def draw(seed: int) -> Plan:
    rng = random.Random(seed)
    has_nodes = rng.random() < 0.3
    replicas = rng.choice([1, 2, 3, 3, 3, 3])
    # A node's voter cannot stop alone.
    possible = [name for name in EPISODES if name != "zookeeper_away" or (replicas == 3 and not has_nodes)]
    return Plan(
        kind=NAME,
        count=1,
        seed=seed,
        has_nodes=has_nodes,
        replicas=replicas,
        offsets_replicas=rng.choice([2, 3]),
        min_isr=min(replicas, rng.choice([1, 2, 2, 2])),
        log_dirs=rng.choice([1, 2]),
        open_files=rng.choice([512, 4096]),
        listens_by_name=rng.random() < 0.5,
        settings=[line for line in OPTIONAL_SETTINGS if rng.random() < 0.4],
        episodes=rng.sample(possible, EPISODES_A_DAY),
        has_tls=rng.random() < 0.3,
        has_full_disks=rng.random() < 0.3,
        has_short_retention=rng.random() < 0.4,
        has_open_transaction=rng.random() < 0.4,
        has_clock_jump=rng.random() < 0.25,
        # A JVM takes much processor time.
        has_java=rng.random() < 0.1,
    )
