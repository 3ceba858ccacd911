"""Prints the verdict of each operator's plan, and the operations of all plans by their kind."""

import collections
import dataclasses

import ledger
import report
import verdict

from . import audit, schedule

LIMITS = verdict.find_limits() | {ledger.FATAL: 0, audit.RETURNED: 0}


@dataclasses.dataclass
class Outcome:
    plan: schedule.OperatorPlan
    result: dict
    has_passed: bool


def repeat_command(plan):
    if not plan.name.isdigit():
        return f"{report.format_variables()}python3 integration-tests/endurance/run.py --operator {plan.name}"
    return f"{report.format_variables()}TEST_SEED={plan.name} scripts/soak.sh operator 0"


def report_plan(plan, results):
    result = results["ours"]
    if "problem" in result:
        complaints = [result["problem"]]
    else:
        print(f"{sum(result['operations'].values())} operations, {result['ledger'][ledger.ACKNOWLEDGED]} {ledger.ACKNOWLEDGED}")
        complaints = verdict.judge(result["ledger"], LIMITS)
    for complaint in complaints:
        print(f"FAILED plan {plan.name}: {complaint}")
    return Outcome(plan, result, not complaints)


def report_sum(outcomes, _sides):
    """Prints the sum of the plans that have passed, and returns whether there is one."""
    results = [outcome.result for outcome in outcomes if outcome.has_passed]
    if results:
        counts = sum((collections.Counter(result["operations"]) for result in results), collections.Counter())
        minutes, processor_minutes = (sum(result[key] for result in results) / 60 for key in ["seconds", "processor_seconds"])
        print(f"\n{len(results)} plans have passed: {minutes:.1f} minutes, at {processor_minutes / minutes:.2f} cores")
        operations = {kind.replace("_", " "): counts[kind] for kind in schedule.KINDS} | {"all operations": sum(counts.values())}
        print(verdict.format_table({"ours": operations | ledger.add([result["ledger"] for result in results]), "our limit": LIMITS}))
    return bool(results)
