"""A run passes only if its trials have finished, and if each plan and the sum keep their limits."""

import contextlib
import io
import unittest

import ledger
import report
from plan import SHORT_PLAN, make_plan
from test_verdict import CLEAN

UNFINISHED = {"problem": "broker 2 does not return"}


def result(counts=None):
    return {"ledger": CLEAN | (counts or {}), "rounds": [CLEAN] * 4}


class Reports(unittest.TestCase):
    def setUp(self):
        self.output = io.StringIO()
        redirection = contextlib.redirect_stdout(self.output)
        redirection.__enter__()
        self.addCleanup(redirection.__exit__, None, None, None)

    def test_unfinished_trial_of_ours_fails(self):
        self.assertFalse(report.report_plan(make_plan(1), {"ours": UNFINISHED, "apache": result()}).has_passed)
        self.assertIn("FAILED plan 1: ours did not finish: broker 2 does not return", self.output.getvalue())

    def test_plan_that_apache_does_not_finish_is_judged_alone_and_not_compared(self):
        outcome = report.report_plan(make_plan(1), {"ours": result(), "apache": UNFINISHED})
        self.assertTrue(outcome.has_passed)
        self.assertFalse(report.report_sum([outcome], ["ours", "apache"]))
        self.assertFalse(report.report_plan(make_plan(1), {"ours": result({ledger.LOST: 1}), "apache": UNFINISHED}).has_passed)

    def test_apache_alone_is_not_judged(self):
        self.assertTrue(report.report_plan(make_plan(1), {"apache": result({ledger.SECOND_HOLDERS: 1})}).has_passed)

    def test_short_plan_allows_no_lost_session(self):
        self.assertTrue(report.report_plan(SHORT_PLAN, {"ours": result()}).has_passed)
        self.assertFalse(report.report_plan(SHORT_PLAN, {"ours": result({ledger.LOST_SESSIONS: 1})}).has_passed)

    def test_small_excess_in_every_plan_fails_in_the_sum(self):
        outcome = report.report_plan(make_plan(1), {"ours": result({ledger.LOST_SESSIONS: 2}), "apache": result()})
        self.assertTrue(outcome.has_passed)
        self.assertTrue(report.report_sum([outcome] * 2, ["ours", "apache"]))
        self.assertFalse(report.report_sum([outcome] * 20, ["ours", "apache"]))
