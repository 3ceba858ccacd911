"""Runs an ordinary day: the morning, the episodes of its plan, and the audit."""

import contextlib
import dataclasses
import pathlib
from typing import Any

import cluster

from . import episodes, newcomers, owners, plans
from .day import Day
from .judge import SETTLE_S
from .site import Site, log
from .users import switch_to_tls


def begin(day: Day) -> None:
    with day.judge.watch("morning"):
        day.site.away.update(day.plan.machines)
        day.recover()
        for topic in day.users.configs:
            day.users.create(topic)
        if day.plan.has_tls:
            switch_to_tls(day.site.folder, day.plan.machines)
        day.steady.start()
        day.users.run_go_clients(day.site.order["go_clients"])
        day.await_health()


def run_episode(day: Day, episode: str) -> None:
    # Apache's leader too loses what its followers are about to fetch. So a record of acks=all follows those of acks=1.
    # It may lose them to the automatic election of a preferred leader too, so they go where none is due.
    day.users.write(["sensors"], acks="1", partitions=day.list_settled_partitions("sensors"))
    day.users.write(["sensors", "table", "orders", "readings", newcomers.TOPIC])
    day.users.commit()
    day.await_health()

    with day.judge.watch(episode):
        getattr(owners if episode in plans.OWNERS_EPISODES else episodes, episode)(day)
        day.recover()
        day.users.check_offsets()


def audit(day: Day) -> None:
    log("audit")
    day.steady.finish()
    if day.plan.has_short_retention:
        expired = day.users.records.pop("readings", {})
        # Our retention waits after a jump of the clock: see docs/design/differences.md.
        if not day.plan.has_clock_jump:
            day.users.deleted.update(expired)
    cluster.wait_for(day.users.find_record_problem, SETTLE_S)


def run(day: Day) -> None:
    plan, users = day.plan, day.users
    begin(day)

    # The jump would end any transaction by its timeout, so it precedes them.
    if plan.has_clock_jump:
        run_episode(day, "clock_jump")
    with users.run_java_clients(day.site) if plan.has_java else contextlib.nullcontext():
        for episode in plan.episodes:
            with users.open_transaction() if plan.has_open_transaction else contextlib.nullcontext():
                run_episode(day, episode)
    audit(day)


def run_plan(folder: pathlib.Path, order: dict[str, Any]) -> dict[str, Any]:
    plan = plans.draw(int(order["plan"].rpartition("-")[2]))
    if folder.name == "apache":
        # The other episodes need our tools or our warnings.
        shared = [name for name in plan.episodes if name not in [*plans.OWNERS_EPISODES, "full_disks"]]
        plan = dataclasses.replace(plan, has_nodes=False, purge_interval="1", has_mounted_disks=False, episodes=shared)

    day = Day(Site(folder, order, plan))
    try:
        run(day)
    except cluster.Unhealthy as problem:
        day.judge.complain(str(problem))

    complaints = day.users.complaints + day.site.list_crashes() + day.judge.list_complaints()
    return {"complaints": list(dict.fromkeys(complaints)), "summary": day.judge.summarize()}
