"""The ledger notices each kind of fault, and counts nothing in a run without one."""

import unittest

import ledger

END = 30
STORED = ["a/1/0", "b/1/0", "a/2/0", "a/3/0"]


def event(kind, at=1, client="a", **fields):
    return {"event": kind, "at": at, "client": client, **fields}


def held(turn, asked, at, lock="/lock"):
    return event("held", at, lock=lock, turn=turn, asked=asked)


def served(service, times, client=None):
    return [event("served", at, client or service, service=service) for at in times]


def find_faults(*events, stored=STORED, silent=None):
    """Returns the measures that are not 0, for a healthy round with further events. The service `silent` has only those."""
    healthy = [event("round", 0), event("acknowledged", records=STORED), event("recovered", END)]
    for service in set(ledger.SERVICES) - {silent}:
        healthy += served(service, range(END))
    whole, _ = ledger.count([*healthy, *events], stored)
    return {measure: number for measure, number in whole.items() if number and measure != ledger.ACKNOWLEDGED}


class Records(unittest.TestCase):
    def test_healthy_run_has_no_faults(self):
        self.assertEqual(find_faults(), {})

    def test_stalled_producer_is_counted(self):
        self.assertEqual(find_faults(event("stalled")), {ledger.STALLED: 1})

    def test_missing_acknowledged_record_is_lost(self):
        self.assertEqual(find_faults(stored=STORED[1:]), {ledger.LOST: 1})

    def test_record_that_was_read_and_is_missing_is_lost(self):
        self.assertEqual(find_faults(event("read", group="g", records=[*STORED, "a/4/0"])), {ledger.LOST: 1})

    def test_record_that_one_group_skips_is_lost(self):
        reads = [event("read", group="g", records=STORED), event("read", group="h", records=STORED[1:])]
        self.assertEqual(find_faults(*reads), {ledger.LOST: 1})

    def test_members_may_share_records_and_read_them_again(self):
        reads = [event("read", group="g", records=STORED[:3]), event("read", client="b", group="g", records=STORED[2:])]
        self.assertEqual(find_faults(*reads), {})

    def test_transaction_without_an_answer_is_whole_or_absent(self):
        begun = event("begun", records=["t/1/0", "t/1/1"])
        self.assertEqual(find_faults(begun), {})
        self.assertEqual(find_faults(begun, stored=[*STORED, "t/1/0", "t/1/1"]), {})
        self.assertEqual(find_faults(begun, stored=[*STORED, "t/1/0"]), {ledger.LOST: 1})

    def test_visible_aborted_record_is_counted(self):
        aborted = event("aborted", records=["t/1/0"])
        self.assertEqual(find_faults(aborted), {})
        self.assertEqual(find_faults(aborted, stored=[*STORED, "t/1/0"]), {ledger.ABORTED: 1})

    def test_second_copy_is_doubled_and_not_out_of_order(self):
        self.assertEqual(find_faults(stored=[*STORED, "a/2/0"]), {ledger.DOUBLED: 1})

    def test_overtaken_records_are_out_of_order(self):
        self.assertEqual(find_faults(stored=["a/10/0", *STORED]), {ledger.OUT_OF_ORDER: 3})

    def test_partitions_have_no_common_order(self):
        self.assertEqual(find_faults(stored=[*STORED, "a/1/1"]), {})

    def test_burst_of_failed_records_is_one_fatal_error(self):
        errors = [event("fatal", 1.1), event("fatal", 1.2), event("fatal", 1.2, "b"), event("fatal", 9)]
        self.assertEqual(find_faults(*errors), {ledger.FATAL: 3})


class Sessions(unittest.TestCase):
    SUSPENDED = event("suspended", 10, timeout=6)
    LOST = {ledger.LOST_CONNECTIONS: 1, ledger.LOST_SESSIONS: 1}

    def test_session_that_reconnects_in_time_is_kept(self):
        self.assertEqual(find_faults(self.SUSPENDED, event("connected", 15)), {ledger.LOST_CONNECTIONS: 1})

    def test_session_without_a_connection_for_its_timeout_is_lost(self):
        self.assertEqual(find_faults(self.SUSPENDED, event("connected", 17)), self.LOST)
        self.assertEqual(find_faults(self.SUSPENDED), self.LOST)

    def test_expired_session_is_lost_once(self):
        for at in 11, 20:
            self.assertEqual(find_faults(self.SUSPENDED, event("expired", at), event("connected", at + 1)), self.LOST)

    def test_holder_that_is_confirmed_after_its_successor_is_a_second_holder(self):
        events = [held(0, 1, 2), held(1, 3, 4), held(0, 5, 6), held(0, 7, 8), held(1, 9, 10)]
        self.assertEqual(find_faults(*events), {ledger.SECOND_HOLDERS: 1})

    def test_late_answer_to_an_early_question_is_not_a_second_holder(self):
        self.assertEqual(find_faults(held(0, 1, 9), held(1, 3, 4)), {})

    def test_locks_are_independent(self):
        self.assertEqual(find_faults(held(1, 3, 4, "/other"), held(0, 5, 6)), {})


class Outages(unittest.TestCase):
    def measure(self, events):
        return find_faults(*events, silent="groups").get(ledger.outage_of("groups"), 0)

    def test_gap_counts_beyond_the_normal_pace(self):
        self.assertEqual(self.measure(served("groups", range(0, END, 2))), 0)
        self.assertEqual(self.measure(served("groups", [*range(11), *range(20, END)])), 8)

    def test_gaps_at_both_ends_of_a_round_count(self):
        self.assertEqual(self.measure(served("groups", [-50, *range(5, 21), 90])), 3 + 8)

    def test_healthy_client_does_not_hide_another(self):
        self.assertEqual(self.measure(served("groups", range(END), "a") + served("groups", [-1], "b")), 14)

    def test_service_without_any_answer_is_out_for_the_whole_round(self):
        self.assertEqual(self.measure([]), END)

    def test_rounds_are_counted_apart_and_added(self):
        events = [event("round", 0), event("recovered", 10), event("round", 50), event("expired", 51), event("recovered", 55)]
        whole, rounds = ledger.count(events, [])
        self.assertEqual([counts[ledger.LOST_SESSIONS] for counts in rounds], [0, 1])
        self.assertEqual(whole[ledger.outage_of("groups")], 15)
