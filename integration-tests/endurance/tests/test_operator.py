"""Each judgement of an operator's plan can fail, and excuses only what the operator or compaction has removed."""

import contextlib
import gzip
import io
import itertools
import unittest

import ledger
from operating import audit, schedule, segments, summary


def record(number, key=None, content="same"):
    return audit.Record(number, f"p/{number}/0", key, content)


def log(*numbers):
    return [record(number) for number in numbers]


def event(kind, *numbers, **fields):
    return {"event": kind, "at": 1, "records": [record(number).name for number in numbers], **fields}


def reads(*numbers, groups=audit.NEW_GROUPS):
    return [event("read", *numbers, group=group) for group in groups]


def count_faults(events, stored, topic="jobs"):
    counts = audit.count(events, {(topic, 0): stored})
    return {measure: counts[measure] for measure in summary.LIMITS if counts[measure]}


class Records(unittest.TestCase):
    def test_only_deleted_records_are_excused(self):
        events = [event("acknowledged", 1, 2, 3), *reads(3)]
        self.assertEqual(count_faults([*events, event("deleted", 1, 2)], log(3)), {})
        self.assertEqual(count_faults([*events, event("deleted", 1)], log(3)), {ledger.LOST: 1})
        self.assertEqual(count_faults([*events, event("deleted", 2)], log(3)), {ledger.LOST: 1})

    def test_deletion_hides_no_other_fault(self):
        self.assertEqual(count_faults([event("deleted", 1, 1)], []), {ledger.DOUBLED: 1})
        self.assertEqual(count_faults([event("deleted", 2, 1)], []), {ledger.OUT_OF_ORDER: 1})
        self.assertEqual(count_faults([event("aborted", 1), event("deleted", 1)], []), {ledger.ABORTED: 1})

    def test_deleted_record_must_not_return(self):
        self.assertIn(audit.RETURNED, count_faults([event("deleted", 1)], log(1)))

    def test_queue_that_reads_nothing_loses_its_jobs(self):
        events = reads(1, groups=["new-protocol"])
        self.assertEqual(count_faults(events, log(1)), {ledger.LOST: 1})
        self.assertIn("queue has not read", audit.find_unread(events, {("jobs", 0): log(1)}))
        self.assertIsNone(audit.find_unread(reads(1), {("jobs", 0): log(1)}))

    def test_compaction_removes_only_a_record_with_a_successor(self):
        events = [event("acknowledged", 2, topic=audit.COMPACTED, key="a")]
        self.assertEqual(count_faults(events, [record(3, "a")], audit.COMPACTED), {})
        self.assertEqual(count_faults(events, [record(1, "a"), record(3, "b")], audit.COMPACTED), {ledger.LOST: 1})
        self.assertEqual(count_faults([event("acknowledged", 2, topic="jobs", key="a"), *reads(3)], [record(3, "a")]), {ledger.LOST: 1})


class Copies(unittest.TestCase):
    def test_restore_is_compared_with_its_source(self):
        for restored, problem in [
            (log(1, 2), None),
            (log(1, 2, 3), None),
            (log(2, 3), "p/1/0 is missing"),
            (log(1, 2, 2), "a record is doubled"),
            (log(2, 1), "the order has changed"),
            (log(1, 2, 4), "p/4/0 is not in the source"),
            ([record(1), record(2, content="other")], "p/2/0 has changed"),
        ]:
            self.assertEqual(audit.compare_restored(log(1, 2), restored, log(1, 2, 3), False), problem)

    def test_restore_of_a_compacted_topic_needs_the_latest_records(self):
        source = [record(2, "a")]
        self.assertIsNone(audit.compare_restored(source, [record(1, "a"), *source], source, True))
        self.assertEqual(audit.compare_restored(source, [record(1, "a")], source, True), "p/2/0 is missing")

    def test_replicas_are_compared_record_by_record(self):
        self.assertIsNone(audit.compare_replicas({1: log(1, 2), 2: log(1, 2)}, False))
        for other in [[], log(1), log(2), log(1, 2, 2), log(1, 2, 3), [record(1, content="other"), record(2)]]:
            self.assertTrue(audit.compare_replicas({1: log(1, 2), 2: other}, False), other)

    def test_compacted_replicas_differ_only_in_replaced_records(self):
        whole = [record(1, "a"), record(2, "b"), record(3, "a")]
        self.assertIsNone(audit.compare_replicas({1: whole, 2: whole[1:]}, True))
        self.assertEqual(audit.compare_replicas({1: whole, 2: whole[2:]}, True), "machine 2 has no record at offset 2")

    def test_segment_shows_each_value_and_epoch(self):
        def parse(value, epoch=0, codec=0):
            body = b"\x10\0\0\x02\x02k\x02" + value + b"\0"
            body = gzip.compress(body) if codec else body
            length = segments.BATCH_HEADER.size - segments.LENGTH_END + len(body)
            batch = segments.BATCH_HEADER.pack(7, length, epoch, 2, 0, codec, 1, 0, 0, 0, 0, 0, 1) + body
            return list(segments.parse_segment(batch + batch[:-1]))

        self.assertEqual([(one.offset, one.key) for one in parse(b"a")], [(8, b"k")])
        self.assertEqual(parse(b"a"), parse(b"a", codec=segments.GZIP))
        self.assertNotEqual(parse(b"a"), parse(b"b"))
        self.assertNotEqual(parse(b"a"), parse(b"a", epoch=1))


class Plans(unittest.TestCase):
    def test_doctor_may_find_only_problems_of_the_host(self):
        findings = [{"id": name, "sentence": "text"} for name in ["swap", "isr", "clock"]]
        self.assertEqual(audit.judge_findings(findings, []), "isr: text; clock: text")
        self.assertEqual(audit.judge_findings(findings, [{"event": "operated", "kind": "set_clock_ahead"}]), "isr: text")

    def test_seed_gives_each_kind_in_its_own_order(self):
        def draw(seed):
            return [kind for _, kind, _ in itertools.islice(schedule.make_plan(seed).draw("accidents"), len(schedule.LANES["accidents"]))]

        self.assertEqual(draw(1), draw(1))
        self.assertNotEqual(draw(1), draw(2))
        self.assertCountEqual(draw(1), schedule.LANES["accidents"])

    def test_list_of_kinds_gives_a_plan_with_only_these(self):
        plan = schedule.make_plan("drain,move_folders,wipe_brokers")
        self.assertEqual([kind for lane in plan.lanes for _, kind, _ in plan.draw(lane)], ["drain"])
        self.assertEqual(plan.interlude + plan.wipes, ("move_folders", "wipe_brokers"))

    def test_plan_fails_with_an_unfinished_operation_or_any_fault(self):
        def passes(result):
            with contextlib.redirect_stdout(io.StringIO()):
                return summary.report_plan(schedule.make_plan(1), {"ours": {"operations": {}, **result}}).has_passed

        clean = summary.LIMITS | {ledger.ACKNOWLEDGED: 1}
        self.assertTrue(passes({"ledger": clean}))
        self.assertFalse(passes({"problem": "drain has not ended"}))
        for measure in summary.LIMITS:
            self.assertFalse(passes({"ledger": clean | {measure: 1}}), measure)
