"""Judges records, restores, replicas and findings. It reads the events of ledger.py, and these:

    deleted     the operator has read `records` from the brokers, and has then deleted them
    operated    an operation of a `kind` has ended, and its effect is verified

A log is a list of the records of one partition. `logs` has a log for each pair of a topic and a partition's number.
"""

import collections
import math

import ledger

COMPACTED = "compacted"
NEW_GROUPS = ["new-protocol", "queue"]
GROUPS = ["group-0", "group-1", "group-2", *NEW_GROUPS]
READERS = {"idempotent": GROUPS, "transactional": GROUPS, "jobs": NEW_GROUPS, COMPACTED: [], "bulk": []}
RETURNED = "deleted records that are back"
# These findings are about the host of the test.
HOST_FINDINGS = {"disk", "files", "fs-errors", "fsync", "oom", "power", "swap", "volatile", "wear"}
FINDINGS_AFTER = {"set_clock_ahead": {"clock", "future"}, "start_after_a_night": {"clock"}, "lose_two_members": {"dropped-znodes"}}

# `content` has all that a copy must keep, apart from the key.
Record = collections.namedtuple("Record", "offset name key content")


def names_of(logs):
    return [record.name for log in logs.values() for record in log]


def number_of(name):
    return int(name.split("/")[1])


def is_replaced(name, key, log):
    """Returns whether a log of the compacted topic has a later record with this key."""
    return any(record.key == key and number_of(record.name) > number_of(name) for record in log)


def find_unread(events, logs):
    """Returns a problem unless each group has received the records of its topics."""
    received = collections.defaultdict(set)
    for event in ledger.select(events, "read"):
        received[event["group"]].update(event["records"])
    for (topic, number), log in logs.items():
        for group in READERS[topic]:
            if unread := [record for record in log if record.name not in received[group]]:
                return f"{group} has not read {len(unread)} records of {topic}-{number}, first {unread[0].name} at {unread[0].offset}"
    return None


def excuse(events, logs):
    """Returns the events and the stored records for the ledger.

    Deleted records count as stored, so the ledger still finds a gap, a copy or an aborted record among them. No group owes
    them, or the records of other topics than its own. The brokers do not owe a record that compaction may have removed.
    """

    def is_compacted(event):
        if event["event"] != "acknowledged" or event.get("topic") != COMPACTED:
            return False
        (name,) = event["records"]
        return is_replaced(name, event["key"], logs.get((COMPACTED, int(name.split("/")[2])), []))

    deleted = [name for event in ledger.select(events, "deleted") for name in event["records"]]
    events = [event for event in events if not is_compacted(event)]
    for group in GROUPS:
        foreign = names_of({partition: log for partition, log in logs.items() if group not in READERS[partition[0]]})
        events.append({"event": "read", "at": 0, "group": group, "records": deleted + foreign})
    return events, deleted + names_of(logs)


def count(events, logs):
    whole, _ = ledger.count(*excuse(events, logs))
    return whole | {RETURNED: len(ledger.records_of(events, "deleted").intersection(names_of(logs)))}


def compare_restored(before, restored, after, is_compacted):
    """Returns a problem unless a restored log has all that its source had before the backup, and only what it had afterwards."""
    names = [record.name for record in restored]
    if len(kept := set(names)) < len(names):
        return "a record is doubled"
    for record in before:
        if record.name not in kept and not (is_compacted and is_replaced(record.name, record.key, restored)):
            return f"{record.name} is missing"
    sources, offsets = {record.name: record for record in before + after}, []
    for record in restored:
        if source := sources.get(record.name):
            if (source.key, source.content) != (record.key, record.content):
                return f"{record.name} has changed"
            offsets.append(source.offset)
        elif not (is_compacted and is_replaced(record.name, record.key, after)):
            return f"{record.name} is not in the source"
    return None if offsets == sorted(offsets) else "the order has changed"


def compare_replicas(replicas, is_compacted, end=math.inf):
    """Returns a problem unless the logs of some machines are equal below an offset. Each replica compacts at its own time."""
    known = {record.offset: record for log in replicas.values() for record in log if record.offset < end}
    for machine, log in replicas.items():
        own, latest = {record.offset: record for record in log}, {record.key: record.offset for record in log}
        if [record.offset for record in log] != sorted(own):
            return f"the offsets on machine {machine} do not rise"
        for offset, record in sorted(known.items()):
            if offset in own and own[offset] != record:
                return f"machine {machine} has another record at offset {offset}"
            if offset not in own and not (is_compacted and latest.get(record.key, -1) > offset):
                return f"machine {machine} has no record at offset {offset}"
    return None


def judge_findings(findings, events):
    """Returns a problem if the doctor has found one in the cluster, apart from what the manual announces.

    Data keeps the times of a wrong clock. A leader of ZooKeeper that has lost its role keeps a copy of its last proposals.
    """
    kinds = {event["kind"] for event in ledger.select(events, "operated")}
    expected = HOST_FINDINGS.union(*(FINDINGS_AFTER.get(kind, ()) for kind in kinds))
    findings = [finding for finding in findings if "/dropped.znodes." not in finding["sentence"]]
    return "; ".join(f"{finding['id']}: {finding['sentence']}" for finding in findings if finding["id"] not in expected) or None
