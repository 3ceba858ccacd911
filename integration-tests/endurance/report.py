"""Prints the tables and the verdicts of single plans, and of their sum."""

import dataclasses
import os
import shlex

import ledger
import verdict
from plan import NAMED_PLANS, NODES_PREFIX, SHORT_PLAN, Plan

SIDE_NAMES = {"ours": "ours", "apache": "Apache's"}


@dataclasses.dataclass
class Outcome:
    """A plan with the ledgers of the sides that have finished it."""

    plan: Plan
    ledgers: dict
    has_passed: bool


def format_variables():
    kept = ["TEST_PREFIX", "TEST_FORMER_PREFIX", "TEST_BIN_DIR", "ENDURANCE_SIDE", "ENDURANCE_LIMIT_MB"]
    return "".join(f"{name}={shlex.quote(os.environ[name])} " for name in kept if os.environ.get(name))


def repeat_command(plan):
    variables = format_variables()
    if plan.name in NAMED_PLANS:
        return f"{variables}python3 integration-tests/endurance/run.py {plan.name}"
    if plan.has_nodes():
        return f"{variables}TEST_SEED={plan.name.removeprefix(NODES_PREFIX)} scripts/soak.sh nodes 0"
    return f"{variables}TEST_SEED={plan.name} scripts/soak.sh endurance 0"


def print_comparison(ledgers, limits):
    """Prints the table of some sides, and returns the complaints about ours."""
    columns = {SIDE_NAMES[side]: counts for side, counts in ledgers.items()}
    print(verdict.format_table(columns | ({"our limit": limits} if "ours" in ledgers else {})))
    return verdict.judge(ledgers["ours"], limits) if "ours" in ledgers else []


def report_plan(plan, results):
    """Prints the results of a plan's trials, and returns its outcome."""
    complaints = []
    finished = {side: result for side, result in results.items() if "ledger" in result}
    for side in results.keys() - finished.keys():
        problem = f"{SIDE_NAMES[side]} did not finish: {results[side]['problem']}"
        if side == "apache" and "ours" in results:
            print(f"{problem}. Ours is judged alone.")
        else:
            complaints.append(problem)
    ledgers = {side: result["ledger"] for side, result in finished.items()}
    if finished:
        numbers = range(len(plan.rounds))
        rounds = {f"{SIDE_NAMES[side]} {n + 1}": finished[side]["rounds"][n] for n in numbers for side in finished}
        print(verdict.format_table(rounds), end="\n\n")
        limits = verdict.find_limits(ledgers.get("apache"), len(numbers))
        if plan.name in NAMED_PLANS or plan.has_nodes():
            limits |= verdict.NAMED_PLAN_LIMITS
        complaints += print_comparison(ledgers, limits | (verdict.SHORT_PLAN_LIMITS if plan is SHORT_PLAN else {}))
    for complaint in complaints:
        print(f"FAILED plan {plan.name}: {complaint}")
    return Outcome(plan, ledgers, not complaints)


def report_sum(outcomes, sides):
    """Prints the sum of the plans that all sides have finished, and returns whether it has passed."""
    whole = [outcome for outcome in outcomes if len(outcome.ledgers) == len(sides)]
    if not whole:
        print("FAILED: no plan was finished by every side")
        return False
    if len(outcomes) == 1:
        return True
    sums = {side: ledger.add([outcome.ledgers[side] for outcome in whole]) for side in sides}
    print(f"\nthe sum of {len(whole)} plans")
    rounds = sum(len(outcome.plan.rounds) for outcome in whole)
    complaints = print_comparison(sums, verdict.find_limits(sums.get("apache"), rounds))
    for complaint in complaints:
        print(f"FAILED in the sum: {complaint}")
    return not complaints
