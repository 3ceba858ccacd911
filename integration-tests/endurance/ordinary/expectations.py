"""Lists what each event may cost, and which warnings it must and may cause. Any other warning fails the plan.

A warning belongs into a list only if it is true of that event. Lines of the logs are patterns, and the doctor's findings are ids.
"""

import dataclasses

from . import budgets
from .budgets import Budget
from .plans import DISK_LIMIT, Plan


@dataclasses.dataclass(frozen=True)
class Warnings:
    lines: list[str] = dataclasses.field(default_factory=list)
    findings: set[str] = dataclasses.field(default_factory=set)

    def __or__(self, other: "Warnings") -> "Warnings":
        return Warnings(self.lines + other.lines, self.findings | other.findings)

    def only_if(self, condition: bool) -> "Warnings":
        return self if condition else Warnings()


@dataclasses.dataclass(frozen=True)
class Expectation:
    budget: Budget
    must: Warnings = Warnings()
    may: Warnings = Warnings()


# The servers and the doctor measure these on the host of the test, which no plan controls.
HOST = Warnings(
    [
        "stood still for",
        "fsync-ing the write ahead log",
        "has not finished a write of the transaction log",
        r"is in memory \(tmpfs\)",
        "=(/var)?/tmp/.* is in a folder (that the system empties|for temporary files)",
    ],
    {"fs-errors", "fsync", "oom", "power", "swap", "volatile", "wear"},
)
CONNECTION_LOST = Warnings(["the connection to ZooKeeper server .* is lost"])
LEASE_ENDED = Warnings(["The lease of this broker has ended"])
NEW_ELECTION = Warnings(["Shutting down the role in the ensemble"])
# A leader that loses its role keeps a copy of the znodes that only it has: see docs/reference/zookeeper.md.
LAST_PROPOSALS = Warnings([r"znode\(s\) of this server are dropped.*/dropped\.znodes\.", "Transactions of this server .* are dropped"], {"dropped-znodes"})
ZOOKEEPER_STARTS = NEW_ELECTION | Warnings(
    [
        "Cannot open channel to <away> ",
        r"Unexpected exception, tries=\d+, connecting to the leader",
        r"\* GOODBYE ",
        r"No quorum for \d+ s",
        "no .* answers yet at",
    ]
)
# A broker names the task that was using ZooKeeper at that moment.
INTERRUPTED_TASKS = Warnings(
    [
        "the ISRs of .* cannot be changed",
        "no block of producer ids",
        "it is not known where the controller listens",
        "This broker cannot update its entry in",
        "cannot be read, so the known members stay",
        "the group protocols of the other brokers cannot be read",
        "configurations cannot be read",
        "The counter of producer ids cannot be checked",
        "Until it is, a start does not notice an older copy",
        "registration of broker <away>: .* trying again",
    ]
)
ZOOKEEPER_AWAY = (
    ZOOKEEPER_STARTS
    | CONNECTION_LOST
    | LEASE_ENDED
    | LAST_PROPOSALS
    | INTERRUPTED_TASKS
    | Warnings(["has had no contact with a quorum"], {"quorum"})
)
BROKER_STARTS = Warnings(["closes the connections of clients until it has registered", "leaderId=<away>, .* or is not registered yet"])
# With a standalone ZooKeeper, the first broker of a new cluster cannot know that a second one will follow.
FIRST_OF_TWO = Warnings(["offsets.topic.replication.factor=2, but brokers that live: 1;"])
BROKER_AWAY = BROKER_STARTS | Warnings(
    [
        "broker <away> does not fetch",
        "controller cannot reach broker <away>:",
        "leaderId=<away>, .* cannot fetch",
        # A request of the former controller, or one for the former run of a broker, may arrive late.
        "of controller <away> with epoch .* ignored",
        "with broker epoch .* ignored",
        "refuses .*: STALE_(BROKER|CONTROLLER)_EPOCH",
        "controlled shutdown: broker <away>:",
        "broker <away> does not say whether a transaction is open",
        "the ISRs of .* cannot be changed",
    ],
    {"brokers", "isr"},
)
BELOW_MINIMUM = Warnings(["replicas in sync, and min.insync.replicas asks for"])
NO_LEADER = Warnings(
    [
        "partitions have no leader until this broker is back",
        "wait .COORDINATOR_NOT_AVAILABLE. until broker <away> is started",
        "No broker leads .* the election waits for the logs? of brokers? <away>",
    ],
    {"leaderless"},
)
STOP_WITHOUT_ZOOKEEPER = Warnings(["leaderships stay where they are", "is taken .* waiting for that session to end"])
SESSION_LOST = Warnings(["ZooKeeper session .* has expired", r"\] resigned: ", "broker <away>,? has died", "broker <away> does not answer"])
ALL_AWAY = ZOOKEEPER_AWAY | BROKER_AWAY | BELOW_MINIMUM | NO_LEADER
SILENCE = ALL_AWAY | SESSION_LOST | Warnings(["This broker was replaced while it was paused or cut off"], {"broker-silent", "port"})
# A server whose only voter changes to a better candidate awaits followers for initLimit, as Apache's does.
DESERTED_LEADER = Warnings([r"No leader for \d+ s, clients wait, although 3 of 3 servers heard"])
NO_NAME = Warnings(["pi<away> (has no address|is not an address of this machine)"])
# A lone node that listens on all addresses needs its name only to reach its own voter.
NO_NAME_OF_VOTER = Warnings(["no quorum answers at pi<away>.* failed to lookup address.* check their names"])
LOST_FILES = Warnings(["its files were removed, moved or replaced while the server ran"], {"damage"})


def expect_all_day(plan: Plan) -> Expectation:
    """Returns the warnings about the drawn circumstances."""
    factors = {plan.replicas, plan.offsets_replicas, plan.brokers}
    certain = {
        "disk": plan.has_full_disks,
        "retention": plan.has_short_retention,
        "offsets": plan.offsets_replicas == 1 < plan.brokers,
        "one-copy": plan.replicas == 1 and plan.brokers == 3,
        "min-all": plan.min_isr == 2 == plan.replicas,
        "min-one": plan.min_isr == 1 and plan.replicas == 3,
    }
    # These depend on the internal topics.
    possible = {"min-all": plan.min_isr == 2 and 2 in factors, "min-one": plan.min_isr == 1 and 3 in factors}

    may = HOST | Warnings(findings={name for name, holds in possible.items() if holds})
    may |= Warnings(["log.dir.limit cannot free enough"]).only_if(plan.has_full_disks and DISK_LIMIT in plan.settings)
    # Both limits of open files are near or below the reserve of docs/reference/requirements.md.
    may |= Warnings(findings={"files"})
    # The brief clients of a plan end while they still open further connections.
    may |= Warnings(["closed: (it ended its handshake|it hung up during its handshake|its connection broke)"]).only_if(plan.has_tls)
    may |= Warnings(["Retention is delayed: the clock"]).only_if(plan.has_clock_jump)
    return Expectation(budgets.UNNOTICED, Warnings(findings={name for name, holds in certain.items() if holds}), may)


def expect(event: str, plan: Plan) -> Expectation:
    fewest = min(plan.replicas, plan.offsets_replicas)
    has_reserve = fewest > plan.min_isr
    is_lone_node = plan.has_nodes and plan.brokers == 1
    stop = budgets.HANDOVER if has_reserve else budgets.START
    broker_away = BROKER_AWAY | BELOW_MINIMUM.only_if(not has_reserve) | NO_LEADER.only_if(fewest == 1) | ZOOKEEPER_AWAY.only_if(plan.has_nodes)
    machine_away = broker_away | ZOOKEEPER_AWAY
    all_stop = ALL_AWAY | STOP_WITHOUT_ZOOKEEPER | SESSION_LOST
    no_broker = Warnings(findings={"brokers"})
    no_quorum = CONNECTION_LOST | Warnings(findings={"quorum"})

    return {
        "morning": Expectation(budgets.START, may=ZOOKEEPER_STARTS | BROKER_STARTS | FIRST_OF_TWO.only_if(plan.brokers == 2)),
        "night": Expectation(budgets.START, may=all_stop),
        "clock_jump": Expectation(budgets.START, Warnings(["[Tt]he clock of this machine (has )?(jumped|advanced)"]), all_stop),
        "two_stops": Expectation(budgets.START, may=all_stop),
        "restarts": Expectation(stop, may=broker_away),
        "one_down": Expectation(stop, no_broker | BELOW_MINIMUM.only_if(plan.replicas == plan.min_isr == 2), machine_away),
        "two_down": Expectation(budgets.START, no_broker | BELOW_MINIMUM.only_if(plan.min_isr == 2), BROKER_AWAY | BELOW_MINIMUM | NO_LEADER.only_if(fewest < 3)),
        # The second of two machines has no zoo.cfg, so its doctor does not ask ZooKeeper.
        "last_machine": Expectation(budgets.START, no_broker | CONNECTION_LOST | no_quorum.only_if(plan.brokers == 3), machine_away | BELOW_MINIMUM),
        "zookeeper_away": Expectation(stop, no_quorum, machine_away) if plan.brokers == 3 else Expectation(budgets.UNNOTICED, no_quorum, ZOOKEEPER_AWAY),
        "full_disks": Expectation(budgets.ROOM, Warnings(["disk .*is (nearly )?full"], {"disk"}), broker_away | BELOW_MINIMUM),
        "election": Expectation(budgets.ELECTION, NEW_ELECTION, ZOOKEEPER_AWAY),
        "topic_returns": Expectation(stop, may=machine_away | Warnings(["deletion of topic orders waits for broker <away>"])),
        "late_name": Expectation(stop, NO_NAME_OF_VOTER if is_lone_node and not plan.listens_by_name else NO_NAME, machine_away | NO_NAME),
        "new_addresses": Expectation(budgets.NEW_ADDRESSES, may=SILENCE | DESERTED_LEADER),
        "no_threads": Expectation(budgets.UNNOTICED, may=Warnings(["cannot start a thread", "as none can be started"])),
        "pause": Expectation(budgets.SILENCE, Warnings(["stood still for"]), SILENCE),
        "mistyped_name": Expectation(stop, Warnings(["mistyped is not an address of this machine"]), broker_away),
        "removed_log": Expectation(budgets.UNNOTICED),
        "moved_folder": Expectation(budgets.ELECTION, Warnings(LOST_FILES.lines), ZOOKEEPER_AWAY),
        "removed_folder": Expectation(budgets.ELECTION, LOST_FILES, ZOOKEEPER_AWAY),
        "replaced_folder": Expectation(budgets.ELECTION, LOST_FILES, ZOOKEEPER_AWAY),
        "restored_backup": Expectation(budgets.UNNOTICED),
        "followed_advice": Expectation(budgets.HANDOVER, may=Warnings(findings={"isr", "min-one"})),
    }[event]
