"""Derives an operator's plan from a seed. Each kind of operation is the name of a function in the module of its lane."""

import dataclasses
import math
import random

# The lanes run at the same time, and each does one operation after another.
LANES = {
    "topics": ["add_partitions", "delete_records", "delete_records", "create_topic", "delete_topic", "undo_deletion", "create_topic_again"],
    "settings": ["change_topic_setting", "change_broker_setting", "change_group_setting", "change_acl", "change_quota", "reset_offsets"],
    "placement": ["change_factor", "reassign", "cancel_reassignment", "balance", "drain", "move_between_disks", "elect_leaders"],
    "backups": ["back_up_topics", "restore_topic", "back_up_znodes", "restore_znodes"],
    "accidents": [
        "reconfig",
        "change_broker_id",
        "restart_broker",
        "empty_disk",
        "use_older_disk",
        "start_without_disk",
        "lose_partition_folder",
        "swap_disks",
        "damage_settings",
        "set_clock_ahead",
        "replace_zookeeper_card",
        "start_zookeeper_without_disk",
        "cut_power",
    ],
}
# The manual stops the clients for these, so one of them runs between the two rounds of a plan.
DISASTERS = ["restore_cluster", "restore_older_zookeeper", "lose_zookeeper", "lose_two_members"]
# Two of these follow the disaster.
DAYS = ["start_after_a_night", "move_folders", "back_up_at_the_limit", "return_from_kafka_2_7"]
# One of these ends a plan, after its records have been read.
WIPES = ["wipe_brokers", "wipe_zookeeper"]
KINDS = [*dict.fromkeys(kind for kinds in LANES.values() for kind in kinds), *DISASTERS, *DAYS, *WIPES]
# The mean pause before an operation. The accidents leave calm times, in which no command may fail.
PAUSE_S = {"topics": 0.3, "settings": 0.3, "placement": 0.3, "backups": 1.5, "accidents": 5}
ROUND_S = 80


@dataclasses.dataclass(frozen=True)
class OperatorPlan:
    name: str
    cores: int
    lanes: dict
    # The disasters and days that follow the first round. A second round follows them.
    interlude: tuple = ()
    wipes: tuple = ()
    # Without a limit, each lane does each of its kinds once.
    round_s: float = math.inf

    def draw(self, lane):
        """Yields the operations of a lane: the pause before it, its kind, and the source of its choices."""
        rng, kinds = random.Random(f"{self.name} {lane}"), self.lanes[lane]
        while True:
            for kind in rng.sample(kinds, len(kinds)):
                yield rng.uniform(0, 2 * PAUSE_S[lane]), kind, random.Random(rng.random())
            if self.round_s == math.inf:
                return

    def __str__(self):
        rounds = "one round"
        if self.round_s < math.inf:
            rounds = f"two rounds of {self.round_s} s with {', '.join(self.interlude)} between them, and {', '.join(self.wipes)}"
        return f"operator's plan {self.name}: machines with {self.cores} cores, {rounds}"


def is_list_of_kinds(name):
    return set(name.split(",")).issubset(KINDS)


def make_listed_plan(name):
    def select(kinds):
        return tuple(kind for kind in name.split(",") if kind in kinds)

    lanes = {lane: select(kinds) for lane, kinds in LANES.items()}
    return OperatorPlan(name, 2, lanes, select(DISASTERS + DAYS), select(WIPES))


def make_plan(name):
    """Returns the plan of a seed, the short plan, or a plan with only the kinds of a list."""
    name = str(name)
    if is_list_of_kinds(name):
        return make_listed_plan(name)
    if name == "short":
        return OperatorPlan(name, 2, LANES | {"accidents": ["reconfig", "change_broker_id", "empty_disk"]})
    rng, disaster = random.Random(int(name)), DISASTERS[int(name) % len(DISASTERS)]
    return OperatorPlan(name, rng.choice([2, 4]), LANES, (disaster, *rng.sample(DAYS, 2)), (rng.choice(WIPES),), ROUND_S)
