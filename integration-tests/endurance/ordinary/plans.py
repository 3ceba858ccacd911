"""Draws the circumstances of an ordinary day."""

import dataclasses
import random

import complaints

NAME = "ordinary"
# These are functions of owners.py. The other episodes are in episodes.py.
OWNERS_EPISODES = ["mistyped_name", "removed_log", "moved_folder", "removed_folder", "replaced_folder", "restored_backup", "followed_advice"]
DISK_LIMIT = "log.dir.limit=200000000"
SHORT_RECOVERY = "unclean.recovery.timeout.ms=10000"
OPTIONAL_SETTINGS = [
    DISK_LIMIT,
    SHORT_RECOVERY,
    "quota.producer.default=1000000",
    "log.roll.ms=5000",
    "auto.leader.rebalance.enable=false",
]


@dataclasses.dataclass(frozen=True)
class Plan(complaints.Plan):
    brokers: int
    has_nodes: bool
    replicas: int
    offsets_replicas: int
    min_isr: int
    log_dirs: int
    open_files: int
    listens_by_name: bool
    purge_interval: str
    settings: list[str]
    episodes: list[str]
    has_tls: bool
    has_full_disks: bool
    has_mounted_disks: bool
    has_short_retention: bool
    has_open_transaction: bool
    has_clock_jump: bool
    has_java: bool

    @property
    def machines(self) -> list[int]:
        return list(range(1, self.brokers + 1))

    @property
    def voters(self) -> list[int]:
        """Returns the machines of ZooKeeper. Two machines share a standalone server."""
        return self.machines if self.brokers == 3 else [1]

    @property
    def used_percent(self) -> int:
        """Returns 0 if the servers see the disk of the host."""
        return 92 if self.has_full_disks else 0


def draw_episodes(plan: Plan, rng: random.Random) -> list[str]:
    """Returns an outage, another event and an action of the owner. Each name has the condition under which it can happen."""
    # A node's voter cannot stop alone.
    has_zookeeper = not plan.has_nodes
    has_ensemble = has_zookeeper and plan.brokers == 3
    outages = {
        "one_down": plan.brokers > 1,
        "two_down": has_ensemble,
        "last_machine": has_zookeeper and plan.brokers == plan.replicas == plan.offsets_replicas > 1,
        "zookeeper_away": has_zookeeper and (plan.brokers < 3 or plan.replicas == 3),
        # The limit would delete the records of the ledger.
        "full_disks": DISK_LIMIT not in plan.settings,
        "night": True,
    }
    events = dict.fromkeys(["restarts", "late_name", "new_addresses", "no_threads", "pause"], True)
    events |= {"election": plan.brokers == 3, "topic_returns": plan.brokers > 1, "two_stops": plan.brokers > 1}
    actions = dict.fromkeys(OWNERS_EPISODES, True)
    actions |= {"moved_folder": has_zookeeper, "removed_folder": has_ensemble, "replaced_folder": has_ensemble, "followed_advice": plan.brokers > 1}
    # The tool refuses to fill the disk of a broker.
    actions["restored_backup"] = not plan.has_full_disks

    episodes = [rng.choice([name for name, is_possible in kind.items() if is_possible]) for kind in [outages, events, actions]]
    rng.shuffle(episodes)
    # The advice changes the numbers of replicas, on which the other episodes rely.
    return sorted(episodes, key=lambda name: name == "followed_advice")


def draw(seed: int) -> Plan:
    rng = random.Random(seed)
    brokers = rng.choice([1, 2, 3, 3])
    replicas = min(brokers, rng.choice([1, 2, 3, 3, 3, 3]))
    offsets_replicas = min(brokers, rng.choice([1, 2, 3, 3, 3, 3]))
    plan = Plan(
        kind=NAME,
        count=1,
        seed=seed,
        brokers=brokers,
        has_nodes=rng.random() < 0.3 and brokers != 2,
        replicas=replicas,
        offsets_replicas=offsets_replicas,
        min_isr=min(replicas, offsets_replicas, rng.choice([1, 2, 2, 2])),
        log_dirs=rng.choice([1, 2]),
        open_files=rng.choice([512, 4096]),
        listens_by_name=rng.random() < 0.5,
        purge_interval=rng.choice(["1", "30m"]),
        settings=[line for line in OPTIONAL_SETTINGS if rng.random() < 0.4],
        episodes=[],
        has_tls=rng.random() < 0.3,
        has_full_disks=rng.random() < 0.3,
        has_mounted_disks=rng.random() < 0.3,
        has_short_retention=rng.random() < 0.4,
        has_open_transaction=rng.random() < 0.4,
        has_clock_jump=rng.random() < 0.25,
        # A JVM takes much processor time.
        has_java=rng.random() < 0.1,
    )
    episodes = draw_episodes(plan, rng)

    # With this setting the owner gives up the records of acks=1 that only a late machine has: see docs/reference/recovery.md.
    settings = [line for line in plan.settings if line != SHORT_RECOVERY or "night" not in episodes]
    return dataclasses.replace(plan, episodes=episodes, settings=settings)
