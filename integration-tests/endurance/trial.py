"""Runs one plan on one side. run.py starts it as the first process of new namespaces, so all processes and mounts end with it.

The argument is a folder with `order.json`. The result is `result.json` in that folder.
"""

import contextlib
import faulthandler
import json
import os
import pathlib
import signal
import sys
import threading
import time
import traceback

import cluster
import cuts
import damage
import disk_limit
import failover
import ledger
import nodes
from conditions import Round
from machines import Machines
from operating import shift
from ordinary import course
from plan import FAILOVER_PLAN, make_plan
from topics import alarms, background, healing
from topics.plans import HEALING
from workload import Clients, Journal

RECOVERY_WAIT_S = 180
# The time in which the last transactions become visible, and the groups read the last records.
DRAIN_WAIT_S = 60


def await_health(clients):
    cluster.wait_for(lambda: cluster.find_ensemble_problem() or cluster.find_broker_problem(), RECOVERY_WAIT_S)
    since = time.monotonic()
    cluster.wait_for(lambda: clients.find_problem(since), RECOVERY_WAIT_S)


def await_other_sides(folder, number):
    """Waits until each side is ready for a round, or has ended. Other work on the host then disturbs them alike."""
    mark = f"ready-for-round-{number}"
    (folder / mark).touch()
    sides = [order.parent for order in folder.parent.glob("*/order.json")]
    while not all((side / mark).exists() or (side / "result.json").exists() for side in sides):
        time.sleep(0.2)


def drain(journal):
    """Returns the stored records as soon as none is missing, or after DRAIN_WAIT_S."""
    deadline = time.monotonic() + DRAIN_WAIT_S
    while True:
        stored = cluster.read_stored()
        if not ledger.find_lost(list(journal.events), stored) or time.monotonic() > deadline:
            return stored
        time.sleep(1)


def start_cluster(plan, machines, order, settings, journal):
    """Returns the running servers, and the class of their rounds."""
    if plan.has_nodes():
        # Few and slow clients leave room for several plans at a time.
        os.environ.update(CLIENT_COPIES="1", CLIENT_SLOWDOWN="2")
        return nodes.start_nodes(machines, order["servers"]["broker"], settings["broker"], journal), nodes.NodeRound

    servers = cluster.start_servers(machines, order.get("former_servers", order["servers"]), plan.tick_ms, settings, journal)
    # After an upgrade's start with the former version, each further start runs the current one.
    for (service, machine), server in servers.items():
        server.command = machines.command_on(machine, [*cluster.command_of(order["servers"], service, machine), server.command[-1]])
    return servers, Round


def run_plan(folder, order):
    plan = make_plan(order["plan"])
    journal = Journal(folder / "events.jsonl")
    machines = Machines(folder, order["card"], plan.cores)
    limit_mb = order["limit_mb"]
    rot = damage.Rot(machines) if plan.has_damage() else None
    settings = {"broker": (disk_limit.broker_settings(limit_mb) if limit_mb else []) + (damage.BROKER_SETTINGS + background.BROKER_SETTINGS if rot else [])}
    servers, new_round = start_cluster(plan, machines, order, settings, journal)
    modelled = background.Background(machines, folder, order["tools"]) if rot else None
    filler = disk_limit.Filler(limit_mb) if limit_mb else None
    clients = Clients(folder, order["java_clients"], journal)
    for number, steps in enumerate(plan.rounds, 1):
        clients.renew_sessions(number)
        await_health(clients)
        await_other_sides(folder, number)
        roles = cluster.find_roles()
        journal.note("round", number=number, roles=roles, clock=time.strftime("%T"))
        with modelled.running() if modelled else contextlib.nullcontext():
            new_round(machines, servers, clients, roles, rot).run(steps)
        journal.note("undone")
        if rot:
            cluster.wait_for(rot.find_problem, RECOVERY_WAIT_S)
        await_health(clients)
        journal.note("recovered")
    clients.finish_producers(RECOVERY_WAIT_S)
    stored = drain(journal)
    events = list(journal.events)
    if rot:
        rot.finish()
    if filler:
        filler.finish(must_delete=folder.name == "ours")
    # The end of the namespaces would kill them too, but the parent would not learn their processor time.
    clients.kill()
    if modelled:
        modelled.finish()
    for server in servers.values():
        server.stop(signal.SIGKILL)
    (folder / "stored.txt").write_text("\n".join(stored) + "\n")
    whole, rounds = ledger.count(events, stored)
    return {"ledger": whole, "rounds": rounds}


def measure_failovers(folder, order):
    journal = Journal(folder / "events.jsonl")
    machines = Machines(folder, order["card"], FAILOVER_PLAN.cores)
    servers = cluster.start_servers(machines, order["servers"], FAILOVER_PLAN.tick_ms, order["settings"], journal)
    clients = Clients(folder, order["java_clients"], journal)
    times = []
    for number, (step,) in enumerate(FAILOVER_PLAN.rounds * failover.REPEATS, 1):
        clients.renew_sessions(number)
        await_health(clients)
        roles = cluster.find_roles()
        others = cluster.Survivors(*roles[step.role])
        times.append(failover.measure(step, Round(machines, servers, clients, roles), others, journal))
        await_health(clients)
    return {"times": times}


def end_with_parent():
    """Ends this process when run.py closes the pipe or ends, even by SIGKILL."""
    os.read(0, 1)
    os._exit(1)


def main():
    faulthandler.enable()
    threading.Thread(target=end_with_parent, daemon=True).start()
    folder = pathlib.Path(sys.argv[1])
    try:
        order = json.loads((folder / "order.json").read_text())
        if "scripts" in order:
            result = shift.run_plan(folder, order)
        elif "cuts" in order:
            result = cuts.run_plan(folder, order)
        elif "go_clients" in order:
            result = course.run_plan(folder, order)
        elif "topics" in order:
            result = (healing if order["kind"] == HEALING else alarms).run_plan(folder, order)
        else:
            result = (measure_failovers if order["plan"] == FAILOVER_PLAN.name else run_plan)(folder, order)
    except Exception as error:
        traceback.print_exc()
        result = {"problem": str(error) if isinstance(error, cluster.Unhealthy) else repr(error)}
    (folder / "result.json").write_text(json.dumps(result, indent=1))
    # An orderly exit would wait for the threads of librdkafka.
    os._exit(0)


main()
