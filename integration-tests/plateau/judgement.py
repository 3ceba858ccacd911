"""Decides whether the measurements of equal waves are a plateau. It performs no I/O.

The first quarter of the waves is the warm-up. Each further quarter has a level: its lowest value, because work in progress
only adds. A quantity grows if its level rises by more than the margin twice. One rise is a pool or a table that has found
its size. The margins do not depend on the number of waves, so a longer run finds a smaller leak.
"""

MIN_WAVES = 12
# The rise from one quarter to the next that is still a plateau. One item in each wave exceeds it in the shortest run.
MARGINS = {
    "heap KiB": 64,
    "resident KiB": 1024,
    # The stacks of two threads fit.
    "address space KiB": 5000,
    "threads": 2,
    "descriptors": 2,
    "metric series": 2,
    "znodes": 2,
    "files": 2,
}
# The heap of a healthy ZooKeeper server rises in a few steps of about 200 KiB.
ZOOKEEPER_MARGINS = MARGINS | {"heap KiB": 256}


def find_margins(server):
    return ZOOKEEPER_MARGINS if server.startswith("zookeeper") else MARGINS


def find_levels(values):
    """Returns the levels of the three quarters after the warm-up, which also gets the remainder."""
    if len(values) < MIN_WAVES:
        raise ValueError(f"the judgement needs at least {MIN_WAVES} waves")
    length = len(values) // 4
    return [min(values[start : start + length]) for start in range(len(values) - 3 * length, len(values), length)]


def judge(waves):
    """Yields a server, a quantity, its levels and whether it grows. Each wave has the values by server and quantity."""
    for server in waves[0]:
        for quantity, margin in find_margins(server).items():
            early, middle, late = levels = find_levels([wave[server][quantity] for wave in waves])
            yield server, quantity, levels, min(middle - early, late - middle) > margin
