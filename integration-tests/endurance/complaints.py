"""Reports the plans that run on one side, and pass if their trial has no complaint."""

import dataclasses
from typing import Any

from report import Outcome, format_variables


@dataclasses.dataclass(frozen=True)
class Plan:
    # The two arguments of scripts/soak.sh.
    kind: str
    count: int
    seed: int

    @property
    def name(self) -> str:
        return f"{self.kind}-{self.seed}"


def repeat_command(plan: Plan) -> str:
    return f"{format_variables()}TEST_SEED={plan.seed} scripts/soak.sh {plan.kind} {plan.count}"


def report_plan(plan: Any, results: dict[str, Any]) -> Outcome:
    (result,) = results.values()
    complaints = [result["problem"]] if "problem" in result else result["complaints"]
    for complaint in complaints:
        print(f"FAILED {plan.name}: {complaint}")
    if "summary" in result:
        print(result["summary"])
    return Outcome(plan, ledgers={}, has_passed=not complaints)


def report_sum(outcomes: list[Outcome]) -> bool:
    failed = sum(not outcome.has_passed for outcome in outcomes)
    print(f"{len(outcomes) - failed} passed, {failed} failed, 0 skipped")
    return not failed
