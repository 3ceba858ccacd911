"""Plans are repeatable, cover every kind of step, and stay within their bounds."""

import unittest

import plan

PLANS = [plan.make_plan(seed) for seed in range(300)]
ROUNDS = [steps for one in PLANS for steps in one.rounds]
STEPS = [step for steps in ROUNDS for step in steps]


class Plans(unittest.TestCase):
    def test_printed_name_repeats_a_plan(self):
        for one in [*PLANS, *plan.NAMED_PLANS.values()]:
            self.assertEqual(plan.make_plan(one.name), one)

    def test_seeds_give_different_plans(self):
        self.assertEqual(len({repr(one.rounds) for one in PLANS}), len(PLANS))

    def test_every_kind_and_role_is_drawn_and_described(self):
        of_damage = [step for steps in plan.DAMAGE_PLAN.rounds for step in steps]
        self.assertEqual({step.kind for step in [*STEPS, *of_damage]}, set(plan.DESCRIPTIONS))
        self.assertEqual({step.role for step in STEPS}, set(plan.MACHINE_NAMES))
        self.assertEqual(len({str(step) for step in STEPS}), len(set(STEPS)))

    def test_syncs_and_stalls_reach_their_bounds(self):
        self.assertEqual(max(step.amount for step in STEPS if step.kind == "sync"), 5)
        self.assertEqual(max(step.seconds for step in STEPS if step.kind == "stall"), 25)

    def test_no_step_undoes_another(self):
        for steps in ROUNDS:
            self.assertEqual(len({(step.kind, step.service) for step in steps}), len(steps))
            faults = [step.service for step in steps if step.kind in ("kill", "pause", "roll")]
            self.assertTrue(len(faults) < 2 or sorted(faults) == ["broker", "zookeeper"], steps)

    def test_plans_for_nodes_kill_whole_nodes_and_each_process(self):
        plans = [plan.make_node_plan(seed) for seed in range(50)]
        drawn = [{(step.kind, step.service) for steps in one.rounds for step in steps} for one in plans]
        for one, steps in zip(plans, drawn):
            self.assertEqual(plan.make_plan(one.name), one)
            self.assertIn(("kill", "both"), steps)
        faults = {(kind, service) for kind in ("kill", "pause") for service in plan.SERVICE_NAMES}
        others = {(kind, "both") for kind in ("cut", "mute", "unplug", "roll", "sync", "stall", "delay")}
        self.assertEqual(set().union(*drawn), faults | others)

    def test_short_plan_leaves_time_for_start_and_recovery(self):
        self.assertLessEqual(sum(max(step.at + step.seconds for step in steps) for steps in plan.SHORT_PLAN.rounds), 45)
