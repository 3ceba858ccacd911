"""Judges our ledger, alone and next to Apache's, and prints ledgers as a table.

- No record may be lost, duplicated or out of order, and no aborted record may be read.
- No lock may have two holders, and no producer may stall while its leader moves.
- Fatal errors, lost sessions and seconds without service may exceed Apache's only by a margin.
- Our cluster must recover within three minutes. No stop may take 30 s.

The margin above Apache's number is 10 %, plus the noise times the square root of the number of rounds. It applies to
each plan and to the sum of all plans, so a small excess in many plans fails too.
"""

import math

import ledger

# These must be 0, whatever Apache's servers do.
FORBIDDEN = [ledger.LOST, ledger.DOUBLED, ledger.OUT_OF_ORDER, ledger.ABORTED, ledger.SECOND_HOLDERS, ledger.STALLED, ledger.HUNG]
# Ours may exceed Apache's number by this share, plus the noise of the measure.
MARGIN_SHARE = 0.1
# The noise of one round. The noise of N rounds is the square root of N times as large, so a long run is judged more strictly.
NOISE = {
    ledger.FATAL: 0.6,
    ledger.LOST_SESSIONS: 2,
    ledger.outage_of("ZooKeeper reads"): 3,
    ledger.outage_of("ZooKeeper writes"): 5,
    ledger.outage_of("idempotent producers"): 8,
    ledger.outage_of("transactions"): 12,
    ledger.outage_of("groups"): 12,
}
# The named plans and those for nodes run without Apache's servers, so they have fixed limits.
NAMED_PLAN_LIMITS = {ledger.FATAL: 0}
SHORT_PLAN_LIMITS = {ledger.FATAL: 0, ledger.LOST_SESSIONS: 0, ledger.outage_of("ZooKeeper reads"): 3}


def find_limits(apaches=None, rounds=0):
    """Returns our limit of each measure. Without a ledger of Apache's, only the forbidden measures have one."""
    limits = dict.fromkeys(FORBIDDEN, 0)
    if apaches:
        for measure, noise in NOISE.items():
            limits[measure] = apaches[measure] * (1 + MARGIN_SHARE) + noise * math.sqrt(rounds)
    return limits


def judge(ours, limits):
    """Returns a complaint for each limit that our ledger exceeds."""
    complaints = [
        f"{measure}: {format_number(ours[measure])}, and the limit is {format_number(limit)}"
        for measure, limit in limits.items()
        if ours[measure] > limit
    ]
    return complaints if ours[ledger.ACKNOWLEDGED] else [*complaints, "no record was acknowledged"]


def format_number(number):
    return f"{number:.1f}" if isinstance(number, float) else str(number)


def format_table(columns):
    """Returns a Markdown table with a column for each ledger, and a row for each measure."""
    measures = dict.fromkeys(measure for column in columns.values() for measure in column)
    rows = [["measure", *columns], ["---"] * (len(columns) + 1)]
    rows += [[measure, *(format_number(column.get(measure, "")) for column in columns.values())] for measure in measures]
    widths = [max(map(len, cells)) for cells in zip(*rows)]
    return "\n".join("| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths)) + " |" for row in rows)
