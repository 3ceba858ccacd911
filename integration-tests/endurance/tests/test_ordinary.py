"""Tests the rules by which an ordinary day is drawn and judged."""

import pathlib
import signal
import tempfile
import unittest
from unittest import mock

import servers
from ordinary import budgets, expectations, plans, verdicts
from ordinary.logbook import ECHO_S, Line, Period, list_unexplained

# The seed of run_tests.py.
SHORT_DAY = plans.draw(818)


class OrdinaryDayTest(unittest.TestCase):
    def test_plans_draw_each_size_and_each_action_of_the_owner(self) -> None:
        drawn = [plans.draw(seed) for seed in range(200)]
        self.assertEqual({plan.brokers for plan in drawn}, {1, 2, 3})
        self.assertLessEqual(set(plans.OWNERS_EPISODES), {name for plan in drawn for name in plan.episodes})
        self.assertLess(max(expectations.expect(name, plan).budget.groups for plan in drawn for name in plan.episodes), 60)

    def test_day_of_each_change_is_short(self) -> None:
        self.assertEqual((SHORT_DAY.brokers, SHORT_DAY.episodes), (3, ["removed_log", "zookeeper_away", "late_name"]))
        self.assertFalse(SHORT_DAY.has_java or SHORT_DAY.has_clock_jump)

    def test_wait_counts_only_outside_outages(self) -> None:
        self.assertEqual(budgets.count_seconds((10, 20), [(0, 5), (30, 40)]), 10)
        self.assertEqual(budgets.count_seconds((10, 20), [(13, 16), (12, 15), (19, 30)]), 5)
        self.assertEqual(budgets.count_seconds((10, 20), [(0, 30)]), 0)

    def test_warning_needs_its_event_and_its_machine(self) -> None:
        restart = Period("restarts", expectations.expect("restarts", SHORT_DAY).may.lines, began=0, ended=10, away={2})
        for at, text, complaints in [
            (5, "broker 2 does not fetch any more", 0),
            (5, "broker 3 does not fetch any more", 1),
            (11 + ECHO_S, "broker 2 does not fetch any more", 1),
            (5, "broker 2 fetches, but has not caught up for 0 s", 1),
            (5, "append failed: There is no log of __consumer_offsets-1 on this broker", 1),
        ]:
            self.assertEqual(len(list_unexplained([Line(at, "broker-1", text)], [restart])), complaints, text)

    def test_verdict_must_match_the_clients(self) -> None:
        careful = "Clients without a group can still read, but cannot write to 3 partitions with acks=all."
        self.assertIsNone(verdicts.find_untruth(careful, 2, {verdicts.READ}))
        self.assertTrue(verdicts.find_untruth(careful, 2, verdicts.ABILITIES))
        self.assertTrue(verdicts.find_untruth(careful.replace(" without a group", ""), 2, {verdicts.READ}))
        self.assertTrue(verdicts.find_untruth("Clients can still read and write.", 2, {verdicts.READ, verdicts.JOIN}))

    def test_stop_that_hangs_is_recorded(self) -> None:
        journal = mock.Mock()
        with tempfile.TemporaryDirectory() as folder, mock.patch.object(servers, "STOP_WAIT_S", 0):
            server = servers.Server("sleeper", ["sleep", "600"], pathlib.Path(folder) / "log", journal)
            server.start()
            # The process ignores this signal.
            server.stop(signal.SIGURG)
        journal.note.assert_called_once_with("hung", client="sleeper", error=mock.ANY)
