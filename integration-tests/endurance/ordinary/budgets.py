"""How long an event may hold up a record. Each budget is a sum of the timeouts that Apache's cluster and its clients would await.

A budget limits the wait for a record's acknowledgement, and for its group's commit. It does not count the time in which too few
replicas run, or in which the host delays the test itself by more than 40 ms. Each plan prints that delay. After one of a second,
the warnings of a paused machine are allowed.
"""

import dataclasses

# The timeouts of a plan are about a third of the usual ones, which the comments name.
# zookeeper.session.timeout.ms: 18 s.
SESSION_S = 6
# syncLimit ticks: 10 s.
SYNC_LIMIT_S = 4
# request.timeout.ms of Java's clients, and replica.socket.timeout.ms: 30 s.
REQUEST_S = 10
# A consumer's session.timeout.ms: 45 s, and 10 s before Kafka 3.0.
MEMBER_SESSION_S = 10
# socket.connection.setup.timeout.ms of Java's clients: 10 s. Each budget has room for one attempt that fails.
CONNECT_S = 3
# These keep Apache's defaults: controlled.shutdown.retry.backoff.ms and offsets.commit.timeout.ms.
SHUTDOWN_RETRY_S = 5
COMMIT_S = 5
# Apache's ensemble elects within 2.9 s: see docs/reference/guarantees.md.
ELECTION_S = 3
# A full disk must have had room for this time: see docs/reference/recovery.md. Apache's broker needs a restart instead.
ROOM_S = 10

Span = tuple[float, float]


@dataclasses.dataclass(frozen=True)
class Budget:
    # From the sending of a record until its acknowledgement.
    writes: int
    # From the sending of a record until a group has read it and has committed its offset.
    groups: int


def make_budget(servers_s: int, group_s: int) -> Budget:
    return Budget(writes=servers_s + CONNECT_S, groups=servers_s + CONNECT_S + group_s)


UNNOTICED = make_budget(0, COMMIT_S)
HANDOVER = make_budget(SHUTDOWN_RETRY_S, COMMIT_S)
# A change of leaders that has just begun waits for ZooKeeper.
ELECTION = make_budget(SYNC_LIMIT_S + ELECTION_S, COMMIT_S)
# A broker that has stopped without ZooKeeper awaits its former session. So does a member that has lost its coordinator.
START = make_budget(ELECTION_S + SESSION_S, MEMBER_SESSION_S + COMMIT_S)
SILENCE = make_budget(SYNC_LIMIT_S + SESSION_S + REQUEST_S, MEMBER_SESSION_S + COMMIT_S)
# A client's idle connections are dead too. It may learn of a new leader after one timeout, and then await a second one there.
NEW_ADDRESSES = make_budget(SYNC_LIMIT_S + SESSION_S + 2 * REQUEST_S, MEMBER_SESSION_S + COMMIT_S)
ROOM = make_budget(ROOM_S + SHUTDOWN_RETRY_S, COMMIT_S)


def count_seconds(wait: Span, excused: list[Span]) -> float:
    """Returns the length of a wait without the excused times, which may overlap."""
    position, end = wait
    seconds = 0.0
    for first, last in sorted(excused):
        seconds += max(0, min(first, end) - position)
        position = max(position, last)
    return seconds + max(0, end - position)
