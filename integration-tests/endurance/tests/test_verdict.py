"""The verdict forbids some faults, and allows others up to Apache's numbers and a margin."""

import unittest

import ledger
import verdict

CLEAN = dict.fromkeys([*verdict.FORBIDDEN, *verdict.NOISE], 0) | {ledger.ACKNOWLEDGED: 100}


def judge(ours, apaches, rounds=3):
    return verdict.judge(CLEAN | ours, verdict.find_limits(None if apaches is None else CLEAN | apaches, rounds))


class Verdicts(unittest.TestCase):
    def test_clean_ledger_passes(self):
        self.assertEqual(judge({}, {}) + judge({}, None), [])

    def test_forbidden_fault_fails_even_if_apache_has_more(self):
        for measure in verdict.FORBIDDEN:
            for apaches in {measure: 50}, None:
                self.assertEqual(judge({measure: 1}, apaches), [f"{measure}: 1, and the limit is 0"])

    def test_margin_is_a_share_plus_the_noise(self):
        for measure, noise in verdict.NOISE.items():
            limit = 100 * (1 + verdict.MARGIN_SHARE) + 2 * noise
            self.assertEqual(judge({measure: limit - 0.1}, {measure: 100}, rounds=4), [])
            self.assertEqual(len(judge({measure: limit + 0.1}, {measure: 100}, rounds=4)), 1)

    def test_every_service_is_compared(self):
        for service in ledger.SERVICES:
            self.assertEqual(len(judge({ledger.outage_of(service): 100}, {})), 1)

    def test_run_without_records_fails(self):
        self.assertEqual(judge({ledger.ACKNOWLEDGED: 0}, {}), ["no record was acknowledged"])

    def test_table_has_both_sides(self):
        table = verdict.format_table({"ours": {"lost": 0, "seconds": 1.26}, "Apache's": {"lost": 12}})
        expected = [
            "| measure | ours | Apache's |",
            "| ---     | ---  | ---      |",
            "| lost    | 0    | 12       |",
            "| seconds | 1.3  |          |",
        ]
        self.assertEqual(table.splitlines(), expected)
