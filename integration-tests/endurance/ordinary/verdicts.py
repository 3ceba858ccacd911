"""Compares a verdict of the doctor or the status page with what clients were able to do."""

import re

WRITE = "a producer writes"
READ = "a consumer without a group reads"
JOIN = "a consumer in a group reads"
ABILITIES = {WRITE, READ, JOIN}
# A verdict on an outage has one of these. With other words, no promise would be found in it.
EFFECT = re.compile("can still read|neither read nor write|cannot rely on reads or writes|may stop (producers|clients)")


def list_promises(verdict: str, min_isr: int) -> set[str]:
    promises = set()
    if "can still read" in verdict:
        promises.add(READ)
    if "Clients can still read" in verdict:
        promises.add(JOIN)
    if "can still read and write" in verdict or (f"write if min.insync.replicas is {min_isr}" in verdict):
        promises.add(WRITE)
    return promises


def find_untruth(verdict: str, min_isr: int, abilities: set[str]) -> str | None:
    if broken := list_promises(verdict, min_isr) - abilities:
        return f"it is not true that {' and that '.join(sorted(broken))}"
    # The verdict does not name the partitions. They may be those of the offsets, which only a group needs.
    if re.search("cannot write|neither read nor write", verdict) and abilities == ABILITIES:
        return "all clients work"
    return None
