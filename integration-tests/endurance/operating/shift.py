"""Runs an operator's plan: sets the cluster up, lets the lanes work, and inspects the cluster after each round."""

import collections
import contextlib
import json
import math
import os
import queue
import random
import signal
import threading
import time
import traceback

import cluster
import ledger
from workload import Journal

from . import accidents, audit, backups, days, disasters, placement, recovery, schedule, segments, settings, topics
from .site import MACHINES, SPARE, Site, find_difference, wait_for
from .users import Users

MODULES = {"topics": topics, "settings": settings, "placement": placement, "backups": backups, "accidents": accidents}
COMPACTION = {"cleanup.policy": "compact", "segment.ms": "10000", "min.cleanable.dirty.ratio": "0.1"}
BULK_RECORD_BYTES = 5000
SETTLE_WAIT_S = 60


def set_up(site, rng, java_command):
    site.start_members()
    disasters.start_brokers(site)
    for topic in [audit.COMPACTED, *cluster.INTERNAL_TOPICS]:
        site.settings["topics", topic].update(COMPACTION)
    for topic in placement.TOPICS:
        topics.create(site, topic, len(cluster.REPLICAS))
    site.settings["groups", "queue"].update({"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed"})
    settings.store_all(site)
    site.clients = Users(site.folder, java_command, site.journal)
    site.journal.note("acknowledged", records=topics.fill(site, "bulk", BULK_RECORD_BYTES))
    topics.create_topic(site, rng)
    backups.write_znodes(site, {"znode0": b"first"})
    site.clients.await_service()
    topics.await_readers(site, site.read(*audit.READERS))
    # With the default, a queue that forgets a partition skips records.
    settings.remove(site, ("groups", "queue"), "share.auto.offset.reset")


def operate(site, module, kind, rng):
    began, disturbs = time.monotonic(), module in (accidents, disasters, days)
    site.log(f"BEGIN {kind}")
    try:
        with site.disturbance() if disturbs else contextlib.nullcontext():
            getattr(module, kind)(site, rng)
            if disturbs:
                site.await_health()
                for machine in MACHINES:
                    accidents.remove_leftovers(site, machine)
    except cluster.Unhealthy as problem:
        raise cluster.Unhealthy(f"{kind}: {problem}") from problem
    site.log(f"END {kind} after {time.monotonic() - began:.1f} s")
    site.journal.note("operated", kind=kind, began=began)


def run_round(site, lanes, seconds):
    """Returns when each lane has ended its last operation, or raises the first problem."""
    deadline, ends, busy = time.monotonic() + seconds, queue.Queue(), set(lanes)

    def run_lane(lane):
        try:
            for pause_s, kind, rng in lanes[lane]:
                time.sleep(pause_s)
                operate(site, MODULES[lane], kind, rng)
                # The quick changes of settings accompany the last slow operation to its end.
                if time.monotonic() > deadline and (lane != "settings" or busy == {lane}):
                    break
            busy.remove(lane)
            ends.put(None)
        except Exception as error:
            site.log(traceback.format_exc())
            ends.put(error)

    for lane in lanes:
        threading.Thread(target=run_lane, args=[lane], name=lane, daemon=True).start()
    for _ in lanes:
        if error := ends.get():
            raise error
    placement.place(site, lambda attempt: placement.set_factor(attempt, placement.TOPICS, 3))
    site.await_health()
    site.clients.await_service()


def await_equal_replicas(site, ends):
    """While producers write, `ends` has the high watermarks. Other partitions are compared to the end of their files."""
    unequal = set(site.partitions_of(*site.partition_counts))

    def compare(topic, number, state, start):
        replicas = {}
        for machine in site.machines_of(state.replicas):
            if len(folders := site.find_folders(f"{topic}-{number}", [machine])) != 1:
                return f"machine {machine} has {len(folders)} folders"
            try:
                replicas[machine] = segments.read_folder(folders[0], start)
            except FileNotFoundError:
                return "a segment is being replaced"
        is_compacted = site.settings["topics", topic].get("cleanup.policy") == "compact"
        return audit.compare_replicas(replicas, is_compacted, ends.get((topic, number), math.inf))

    def find_problem():
        view, starts, problems = site.view(), topics.ask_offsets(site, ".*", "earliest"), []
        for topic, number in sorted(unequal):
            if problem := compare(topic, number, view.topics[topic][number], starts.get((topic, number), 0)):
                problems.append(f"the replicas of {topic}-{number} differ: {problem}")
            else:
                unequal.remove((topic, number))
        return "; ".join(problems)

    wait_for(find_problem, SETTLE_WAIT_S)


def ask_doctor(site, machine):
    card = site.machines.card_of(machine)
    config = card / "server.properties" if machine == SPARE else card
    output = site.run("kafka-doctor.sh", "--config", config, "--json", host=machine, statuses=(0, 1, 2))
    problem = audit.judge_findings(json.loads(output)["findings"], list(site.journal.events))
    return problem and f"the doctor of machine {machine} finds {problem}"


def inspect(site):
    counts = site.partition_counts
    site.await_views(lambda view: find_difference("topics", {topic: len(states) for topic, states in view.topics.items()}, counts))
    await_equal_replicas(site, {})
    settings.check_all(site)
    backups.check_znodes(site)
    for topic in site.notes:
        topics.check_notes(site, topic)


def remove_spare_copies(site):
    """Removes the two kinds of copies that docs/reference/recovery.md announces. The doctor reports any other one."""
    for topic in [audit.COMPACTED, *cluster.INTERNAL_TOPICS]:
        recovery.remove_copies(site, topic, f"{topic}-[0-9]/set-aside/[0-9]*")
    for topic in site.deleted_topics:
        recovery.remove_copies(site, topic, f"{topic}-[0-9].*-stray")


def read_final_logs(site):
    """Returns the logs as soon as no record is missing, or after SETTLE_WAIT_S."""
    logs = {}

    def find_lost():
        logs.update(site.read(*audit.READERS))
        events = list(site.journal.events)
        return audit.find_unread(events, logs) or sorted(ledger.find_lost(*audit.excuse(events, logs)))

    try:
        wait_for(find_lost, SETTLE_WAIT_S)
    except cluster.Unhealthy as problem:
        site.log(f"LOST: {problem}")
    return logs


def run_plan(folder, order):
    plan, journal = schedule.make_plan(order["plan"]), Journal(folder / "events.jsonl")
    began = time.monotonic()
    site, rng = Site(folder, order, plan.cores, journal), random.Random(plan.name)
    set_up(site, rng, order["java_clients"])
    lanes = {lane: plan.draw(lane) for lane in plan.lanes}
    run_round(site, lanes, plan.round_s)
    if plan.interlude:
        await_equal_replicas(site, topics.ask_offsets(site, ".*", "latest"))
        for kind in plan.interlude:
            if kind in schedule.DAYS:
                site.clients.stop_all()
                operate(site, days, kind, rng)
            else:
                operate(site, disasters, kind, rng)
        inspect(site)
        site.clients.start_all()
        site.clients.await_service()
        run_round(site, lanes, plan.round_s)
    # The doctor reports a drained broker.
    site.kafka("reassign-partitions", "--balance", "--execute")
    site.clients.finish()
    logs = read_final_logs(site)
    (folder / "stored.txt").write_text("\n".join(audit.names_of(logs)) + "\n")
    inspect(site)
    settings.remove_differences(site)
    remove_spare_copies(site)
    for machine in MACHINES:
        wait_for(lambda machine=machine: ask_doctor(site, machine), SETTLE_WAIT_S)
    site.clients.kill()
    for wipe in plan.wipes:
        operate(site, days, wipe, rng)
    events = list(journal.events)
    site.stop(*site.brokers.values(), *site.members(), ending=signal.SIGKILL)
    operations = collections.Counter(event["kind"] for event in ledger.select(events, "operated"))
    times = {"seconds": time.monotonic() - began, "processor_seconds": sum(os.times()[:4])}
    return {"ledger": audit.count(events, logs), "operations": operations, **times}
