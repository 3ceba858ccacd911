"""Runs plans of slow disks, slow links and faults on our servers and on Apache's, and compares what their clients see.

`scripts/soak.sh` calls it for `endurance`, `nodes`, `operator`, `ordinary`, `topics`, `false-alarms` and `cuts`.
integration-tests/README.md describes the test and its variables.
"""

import argparse
import itertools
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time

import complaints
import failover
import programs
import report
from machines import SPARED_MACHINE
from operating import schedule, summary
from ordinary import plans as ordinary_plans
from plan import FAILOVER_PLAN, MIXED_DAMAGE_PLAN, NAMED_PLANS, SHORT_PLAN, UPGRADE_PLAN, make_node_plan, make_plan
from report import SIDE_NAMES
from topics import plans as topic_plans

# Every wait of a trial has a limit. This one ends a trial that hangs nevertheless.
MAX_PLAN_S = 3600
SHORT_PLAN_LIMIT_MB = 4
CUTS, DEFAULT_CUTS = "cuts", 100


class PlanRun:
    """One plan, on all chosen sides at the same time. So other work on the host disturbs them alike."""

    def __init__(self, plan, python, orders):
        self.plan, self.started, self.trials = plan, time.monotonic(), {}
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix=f"plan-{plan.name.split(',')[0]}-", dir=programs.WORK))
        for side, order in orders.items():
            folder = self.folder / side
            folder.mkdir()
            (folder / "order.json").write_text(json.dumps(order | {"plan": plan.name}))
            command = [*programs.isolate(), python, programs.HERE / "trial.py", folder]
            with (folder / "trial.log").open("wb") as log:
                # Ctrl-C reaches only this process, which then stops the trial.
                self.trials[side] = subprocess.Popen(
                    command, stdin=subprocess.PIPE, stdout=log, stderr=log, preexec_fn=os.setpgrp
                )

    def is_over(self):
        is_late = time.monotonic() > self.started + MAX_PLAN_S
        return is_late or all(trial.poll() is not None for trial in self.trials.values())

    def stop(self):
        for trial in self.trials.values():
            trial.stdin.close()
            trial.wait()

    def read_results(self):
        paths = {side: self.folder / side / "result.json" for side in self.trials}
        missing = {"problem": "the trial has ended without a result"}
        return {side: json.loads(path.read_text()) if path.exists() else missing for side, path in paths.items()}

    def remove_data(self):
        """Removes the servers' data, which a bulk writer makes large. The logs and the events stay."""
        for data in [*self.folder.glob("*/machine*/data"), *self.folder.glob("*/desk")]:
            shutil.rmtree(data)


def make_order(side):
    return {"card": programs.build_library("card"), "java_clients": programs.build_java_clients(), "servers": programs.find_servers(side)}


def make_operators_order():
    order = make_order("ours")
    return order | {"clock": programs.build_library("clock"), "scripts": programs.find_scripts(order["servers"])}


def run_failovers(sides):
    """Prints the times to fail over, and returns whether each variant has finished."""
    variants = {name: settings for name, settings in failover.VARIANTS.items() if name.split()[0] in sides}
    orders = {name: make_order(name.split()[0]) | {"settings": settings} for name, settings in variants.items()}
    run = PlanRun(FAILOVER_PLAN, programs.install_python(), orders)
    try:
        while not run.is_over():
            time.sleep(0.2)
    finally:
        run.stop()
        run.remove_data()
    results = run.read_results()
    problems = {name: result["problem"] for name, result in results.items() if "problem" in result}
    print(failover.format_times({name: result for name, result in results.items() if name not in problems}))
    for name, problem in problems.items():
        print(f"FAILED {name}: {problem}; its files are in {run.folder}")
    return not problems


def run_plans(plans, python, orders, reporter):
    """Runs some plans at a time, and returns their outcomes."""
    jobs = int(os.environ.get("TEST_THREADS") or 1)
    running, outcomes = [], []
    try:
        while True:
            for plan in itertools.islice(plans, jobs - len(running)):
                print(f"\n{plan}\n  repeat it with: {reporter.repeat_command(plan)}")
                running.append(PlanRun(plan, python, orders))
            if not running:
                return outcomes
            time.sleep(0.2)
            for run in [run for run in running if run.is_over()]:
                run.stop()
                running.remove(run)
                print(f"\nplan {run.plan.name} took {time.monotonic() - run.started:.0f} s; its files are in {run.folder}")
                outcomes.append(reporter.report_plan(run.plan, run.read_results()))
                if outcomes[-1].has_passed:
                    run.remove_data()
    finally:
        for run in running:
            run.stop()
            run.remove_data()


def run_topics(kind: str, count: int | None) -> bool:
    """Runs one plan with many topics, and returns whether it has passed."""
    plan = complaints.Plan(kind, count or topic_plans.DEFAULT_TOPICS[kind], next(draw_seeds(0)))
    servers = programs.find_servers("ours")
    order = {"card": programs.build_library("card"), "servers": servers, "tools": programs.find_scripts(servers)}
    order |= {"kind": kind, "topics": plan.count, "seed": plan.seed}
    if kind == topic_plans.ALARMS:
        servers.update({"broker-1": programs.find_apaches_broker("2.7.0"), "broker-2": programs.find_apaches_broker("3.9.2")})
    return complaints.report_sum(run_plans(iter([plan]), programs.install_python(), {"ours": order}, complaints))


def run_cuts(count: int) -> bool:
    """Cuts the power this often in each of two plans, of which one gathers. Returns whether both have passed."""
    order = {"servers": programs.find_servers("ours"), "java_clients": programs.build_java_clients(), "cuts": count}
    first = next(draw_seeds(0))
    plans = (complaints.Plan(CUTS, count, seed) for seed in [first, first + 1])
    return complaints.report_sum(run_plans(plans, programs.install_python(), {"ours": order}, complaints))


def run_ordinary_days(side: str, count: int) -> bool:
    """Runs plans without an accident on one side, and returns whether all have passed."""
    servers = programs.find_servers(side)
    order = {"card": programs.build_library("card"), "clock": programs.build_library("clock")}
    order |= {"servers": servers, "go_clients": programs.build_go_clients()}
    if side == "ours":
        order["tools"] = programs.find_scripts(servers)

    first = next(draw_seeds(0))
    plans = [ordinary_plans.draw(seed) for seed in range(first, first + count)]
    if any(plan.has_java for plan in plans):
        order["java_clients"] = programs.build_java_clients()

    outcomes = run_plans(iter(plans), programs.install_python(), {side: order}, complaints)
    return complaints.report_sum(outcomes)


def draw_seeds(minutes):
    """Yields one seed, and further ones until the time is over."""
    deadline = time.monotonic() + minutes * 60
    for seed in itertools.count(int(os.environ.get("TEST_SEED") or time.time())):
        yield seed
        if time.monotonic() >= deadline:
            return


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("minutes", help="the time in which further plans begin (0 is one plan), a plan's name, or a list of operations")
    parser.add_argument("topics", nargs="?", type=int, help="the number of topics in the plans topics and false-alarms, of ordinary plans, or of cuts")
    modes = parser.add_mutually_exclusive_group()
    modes.add_argument("--operator", action="store_true", help="run an operator's plans, on our servers alone")
    modes.add_argument("--nodes", action="store_true", help="run plans for combined nodes, on our servers alone")
    options = parser.parse_args()
    minutes = options.minutes
    names_of_plans = [*NAMED_PLANS, *topic_plans.DEFAULT_TOPICS, ordinary_plans.NAME, CUTS]
    is_short = minutes == SHORT_PLAN.name
    is_named = (is_short or schedule.is_list_of_kinds(minutes)) if options.operator else minutes in names_of_plans
    side = os.environ.get("ENDURANCE_SIDE") or ("ours" if is_named or options.nodes else "both")
    if options.nodes and not (minutes.isdigit() and side == "ours"):
        parser.error("--nodes takes a number, and runs on our side alone")
    if side not in [*SIDE_NAMES, "both"] or not (is_named or minutes == FAILOVER_PLAN.name or minutes.isdigit()):
        parser.error(f"the argument is a number, {', '.join(names_of_plans)} or failover, and ENDURANCE_SIDE is ours, apache or both")
    former_prefix = os.environ.get("TEST_FORMER_PREFIX")
    if minutes == UPGRADE_PLAN.name and not (former_prefix and side == "ours"):
        parser.error("an upgrade runs on our side alone, and needs the former version in TEST_FORMER_PREFIX")
    sides = list(SIDE_NAMES) if side == "both" else [side]
    sys.stdout.reconfigure(line_buffering=True)
    for ending in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if obstacle := programs.find_obstacle():
        may_skip = is_short and os.environ.get("CI") != "true"
        print(f"SKIPPED: endurance: {obstacle}\n0 passed, {int(not may_skip)} failed, {int(may_skip)} skipped")
        sys.exit(not may_skip)
    if minutes == FAILOVER_PLAN.name:
        sys.exit(not run_failovers(sides))
    if minutes == ordinary_plans.NAME:
        sys.exit(not all([run_ordinary_days(side, options.topics or 1) for side in sides]))
    if minutes == CUTS:
        sys.exit(not run_cuts(options.topics or DEFAULT_CUTS))
    if minutes in topic_plans.DEFAULT_TOPICS:
        sys.exit(not run_topics(minutes, options.topics))
    names = iter([minutes]) if is_named else draw_seeds(int(minutes))
    if options.operator:
        plans, reporter = map(schedule.make_plan, names), summary
        orders = {"ours": make_operators_order()}
    else:
        plans, reporter = map(make_node_plan if options.nodes else make_plan, names), report
        limit_mb = int(os.environ.get("ENDURANCE_LIMIT_MB") or (SHORT_PLAN_LIMIT_MB if is_short else 0))
        orders = {side: make_order(side) | {"limit_mb": limit_mb} for side in sides}
        if minutes == UPGRADE_PLAN.name:
            orders["ours"]["former_servers"] = programs.find_servers("ours", former_prefix)
        if is_named and make_plan(minutes).has_damage():
            orders["ours"]["tools"] = programs.find_scripts(orders["ours"]["servers"])
        if minutes == MIXED_DAMAGE_PLAN.name:
            orders["ours"]["servers"][f"broker-{SPARED_MACHINE}"] = programs.find_servers("apache")["broker"]
    outcomes = run_plans(plans, programs.install_python(), orders, reporter)
    has_sum_passed = reporter.report_sum(outcomes, sides)
    failed = [outcome.plan for outcome in outcomes if not outcome.has_passed]
    for plan in failed:
        print(f"failed: {reporter.repeat_command(plan)}")
    print(f"{len(outcomes) - len(failed)} passed, {len(failed) or int(not has_sum_passed)} failed, 0 skipped")
    sys.exit(bool(failed) or not has_sum_passed)


main()
