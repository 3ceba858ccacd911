"""The judgement fails a leak of each quantity, and passes the shapes of a healthy server."""

import unittest

from judgement import MARGINS, MIN_WAVES, judge


def find_growth(quantity, values, tested="tested"):
    flat = dict.fromkeys(MARGINS, 100)
    waves = [{"healthy": flat, tested: flat | {quantity: value}} for value in values]
    return [(server, name) for server, name, _, does_grow in judge(waves) if does_grow]


class JudgementTest(unittest.TestCase):
    def test_one_leaked_item_in_each_wave_fails_the_shortest_run(self):
        for quantity in ["threads", "descriptors", "metric series", "znodes", "files"]:
            self.assertEqual(find_growth(quantity, range(MIN_WAVES)), [("tested", quantity)])

    def test_leaked_memory_fails_the_shortest_run(self):
        for quantity, leak in [("heap KiB", 24), ("resident KiB", 400), ("address space KiB", 2048)]:
            self.assertEqual(find_growth(quantity, range(0, leak * MIN_WAVES, leak)), [("tested", quantity)])

    def test_zookeeper_has_a_wider_margin_for_its_heap(self):
        self.assertFalse(find_growth("heap KiB", [wave // 3 * 200 for wave in range(12)], "zookeeper-1"))
        self.assertTrue(find_growth("heap KiB", [wave * 100 for wave in range(12)], "zookeeper-1"))

    def test_longer_run_finds_a_smaller_leak(self):
        self.assertFalse(find_growth("heap KiB", range(0, 4 * MIN_WAVES, 4)))
        self.assertTrue(find_growth("heap KiB", range(0, 4 * 200, 4)))

    def test_peaks_hide_no_leak(self):
        self.assertTrue(find_growth("files", [0, 1, 2, 3, 90, 5, 6, 7, 80, 9, 10, 11]))

    def test_peaks_are_no_leak(self):
        self.assertFalse(find_growth("files", [5, 5, 5, 5, 10, 5, 20, 5, 30, 40, 5, 50]))

    def test_warm_up_and_one_later_step_pass(self):
        for step in range(3, MIN_WAVES):
            self.assertFalse(find_growth("files", [0, 20, 40] + [60] * (step - 3) + [900] * (MIN_WAVES - step)))

    def test_rise_by_the_margin_passes(self):
        for quantity, margin in MARGINS.items():
            self.assertFalse(find_growth(quantity, [wave // 3 * margin for wave in range(12)]))
            self.assertTrue(find_growth(quantity, [wave // 3 * (margin + 1) for wave in range(12)]))

    def test_remainder_belongs_to_the_warm_up(self):
        self.assertTrue(find_growth("files", [0] * 9 + [10] * 3 + [20] * 3))

    def test_too_few_waves_give_no_verdict(self):
        self.assertRaises(ValueError, find_growth, "files", [0] * (MIN_WAVES - 1))
