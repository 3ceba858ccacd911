"""What happens to the machines on an ordinary day. Each episode begins with a healthy cluster, and the caller starts what it has stopped."""

import contextlib
import signal
import time
from collections.abc import Iterator

import nodes

from .budgets import MEMBER_SESSION_S, SESSION_S, SYNC_LIMIT_S
from .day import Day
from .users import await_metadata

LATE_S = 15
NIGHT_S = 10 * 3600


@contextlib.contextmanager
def paused(pids: list[int]) -> Iterator[None]:
    nodes.send(pids, signal.SIGSTOP)
    try:
        yield
    finally:
        nodes.send(pids, signal.SIGCONT)


def night(day: Day) -> None:
    """All machines stop, and the last one starts late. Before its stop, that one may serve clients alone."""
    *early, last = day.shuffle_machines()
    day.excuse_absence(day.plan.brokers)
    if not day.plan.has_nodes and day.rng.random() < 0.7:
        for machine in early:
            day.site.stop(machine, "broker")
        known = await_metadata(last, "that it is alone", lambda known: list(known.brokers) == [last] == [known.controller_id])
        led = [number for number, one in known.topics["sensors"].partitions.items() if one.leader == last]
        day.users.write(["sensors"], acks="1", partitions=led)
        for partition in led[:1]:
            day.users.delete_first_record("sensors", partition)
        day.site.stop(last, "broker")
    elif day.rng.random() < 0.5:
        for machine in day.plan.voters:
            day.site.stop(machine, "zookeeper")

    for machine in [*early, last]:
        day.site.stop(machine)
    if early:
        day.site.start(*early)
        time.sleep(LATE_S)


def restarts(day: Day) -> None:
    """The brokers restart one after the other while the clients are busy, as for an update."""
    for machine in day.shuffle_machines():
        with day.steady.rush():
            day.stop_in_turn([machine], "broker")
        day.recover()
        day.steady.await_service()


def one_down(day: Day) -> None:
    """One machine is off."""
    off = day.choose_machine()
    day.stop_in_turn([off])
    day.judge.check_verdicts(day.list_others(off)[0])


def two_down(day: Day) -> None:
    """Two brokers are off, and ZooKeeper continues."""
    *off, last = day.shuffle_machines()
    day.stop_in_turn(off, "broker")
    day.judge.check_verdicts(last)


def last_machine(day: Day) -> None:
    """The other machines stop, and ZooKeeper with them. The last broker must keep its consumer, and take records with acks=1."""
    last = day.choose_machine()
    day.stop_in_turn(day.list_others(last), "broker")
    revocations = day.steady.revocations
    for machine in day.list_others(last):
        day.site.stop(machine)

    time.sleep(SESSION_S + MEMBER_SESSION_S + 2)
    day.judge.check_verdicts(last)
    day.users.write(["sensors"], acks="1")
    if day.steady.revocations > revocations:
        day.judge.complain("the consumer of the last broker loses its partitions")


def zookeeper_away(day: Day) -> None:
    """ZooKeeper stops, in an ensemble while one machine is off. The brokers must serve after their leases have ended."""
    *others, voter = day.rng.sample(day.plan.voters, len(day.plan.voters))
    day.stop_in_turn(others[:1])
    day.users.write(["sensors"])
    day.site.stop(voter, "zookeeper")

    without_leases = time.monotonic() + SESSION_S + 2
    time.sleep(SYNC_LIMIT_S)
    day.judge.check_verdicts(voter)
    time.sleep(max(0, without_leases - time.monotonic()))
    day.users.write(["sensors", "table"])


def full_disks(day: Day) -> None:
    """Other files fill all disks. One of three brokers is off meanwhile."""
    observer, *others = day.shuffle_machines()
    day.stop_in_turn(others[1:], "broker")
    day.excuse_absence(day.plan.brokers)
    day.site.fill_disks(99)
    day.site.await_full_disks(observer, min(day.plan.brokers, 2) * day.plan.log_dirs)

    day.judge.check_verdicts(observer)
    day.site.fill_disks(day.plan.used_percent)


def election(day: Day) -> None:
    """ZooKeeper's leader hangs just before admin requests."""
    leader = max(day.plan.voters, key=lambda machine: day.site.ask_mode(machine) == "leader")
    day.site.away.add(leader)
    with paused(day.site.find_pids(leader)[:1]):
        day.users.delete("orders")
    day.await_health()
    day.users.create("orders")


def topic_returns(day: Day) -> None:
    """A topic is deleted while a machine is off. Only nodes can create it again before that machine is back."""
    day.stop_in_turn([day.choose_machine()])
    day.users.delete("orders")
    if not day.plan.has_nodes or 1 in (day.plan.replicas, day.plan.offsets_replicas):
        day.recover()
    day.users.create("orders")

    # The former offsets may remain if their only replica was away, as on Apache's brokers: see docs/reference/groups.md.
    if day.plan.offsets_replicas == 1 and not day.plan.has_nodes:
        day.await_health()
        day.users.commit(["orders"])


def late_name(day: Day) -> None:
    """A machine boots before its name has an address."""
    late = day.choose_machine()
    day.excuse_absence(1)
    day.site.stop(late)
    if not day.steady.groups.outage_since:
        day.steady.await_service()

    # The broker may lead again before clients can look up its name.
    day.excuse_absence(day.plan.brokers)
    day.site.publish_names(day.list_others(late))
    day.site.start(late)
    time.sleep(LATE_S / 3)
    day.judge.await_warnings()
    day.site.publish_names(day.plan.machines)


def new_addresses(day: Day) -> None:
    """DHCP gives running machines other addresses."""
    # A machine that moves loses its connections, so the others are away for it too.
    day.site.away.update(day.plan.machines)
    for machine in day.shuffle_machines()[: day.rng.choice([1, 3])]:
        day.site.move_address(machine)
    day.site.publish_names(day.plan.machines)
    time.sleep(2 * SESSION_S)


def no_threads(day: Day) -> None:
    """Other programs use up the user's processes for longer than an idle thread lives."""
    machine = day.rng.choice(day.plan.machines)
    day.site.limit_threads(machine, 1)
    time.sleep(11)
    day.users.create("lesson")
    day.users.write(["sensors"])
    day.site.limit_threads(machine, 4096)


def pause(day: Day) -> None:
    """A machine stands still for longer than its session."""
    machine = day.rng.choice(day.plan.machines)
    day.site.away.add(machine)
    with paused(day.site.find_pids(machine)):
        time.sleep(2 * SESSION_S)


def two_stops(day: Day) -> None:
    """A second machine stops right after the first."""
    day.excuse_absence(day.plan.brokers)
    for machine in day.shuffle_machines()[:2]:
        day.site.stop(machine)


def clock_jump(day: Day) -> None:
    """All machines boot with the time of their shutdown. One after the other then learns that a night has passed."""
    day.excuse_absence(day.plan.brokers)
    for machine in day.shuffle_machines():
        day.site.stop(machine)
    day.start_all()
    *early, last = day.shuffle_machines()
    for machine in early:
        time.sleep(day.rng.uniform(0, SESSION_S))
        day.site.machines.set_clock(machine, NIGHT_S)

    # Only a server that runs already can see the jump.
    day.await_health()
    day.steady.await_service()
    day.site.machines.set_clock(last, NIGHT_S)
