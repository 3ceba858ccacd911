"""Counts what the clients have seen, from their events and from the records that the brokers have at the end.

An event is a dictionary with its kind in `event`, its time in `at`, and the name of its `client`:

    round, recovered    a round begins, and the cluster has recovered from it
    served              the client got an answer of its `service`
    acknowledged        the brokers have confirmed `records`
    begun, aborted      a transaction has `records`, and its abort was confirmed
    read                a member of `group` has received `records`
    fatal               the client cannot continue, a record has failed for good, or a server has crashed
    hung                a server has not stopped in time, and was killed
    stalled             a record of the busy producer has expired while its leader moved
    suspended           a session with a `timeout` has lost its connection
    connected, expired  the session has a connection again, or has ended
    held                a read that was sent at `asked` shows that the client has `lock`, as its holder number `turn`

A record is named PRODUCER/NUMBER/PARTITION, and the numbers of a producer rise.
"""

import collections

# A healthy client is served about once a second. Only the part of a gap that exceeds this time counts.
NORMAL_GAP_S = 2
SERVICES = ["ZooKeeper reads", "ZooKeeper writes", "idempotent producers", "transactions", "groups"]
LOST = "records lost"
DOUBLED = "records doubled"
OUT_OF_ORDER = "records out of order"
ABORTED = "aborted records read"
SECOND_HOLDERS = "second holders"
STALLED = "stalled producers"
HUNG = "stops that hang"
FATAL = "fatal errors"
LOST_SESSIONS = "lost sessions"
LOST_CONNECTIONS = "lost connections of sessions"
ACKNOWLEDGED = "records acknowledged"


def outage_of(service):
    return f"seconds without service: {service}"


def select(events, *kinds):
    return [event for event in events if event["event"] in kinds]


def records_of(events, kind):
    return {record for event in select(events, kind) for record in event["records"]}


def find_lost(events, stored):
    """Returns the records that the brokers owe and do not have, and those that a group has not received."""
    stored = set(stored)
    owed = records_of(events, "acknowledged") | records_of(events, "read")
    for transaction in select(events, "begun"):
        if stored.intersection(transaction["records"]):
            owed.update(transaction["records"])
    received = collections.defaultdict(set)
    for event in select(events, "read"):
        received[event["group"]].update(event["records"])
    return (owed - stored).union(*(stored - records for records in received.values()))


def find_doubled(stored):
    return {record for record, copies in collections.Counter(stored).items() if copies > 1}


def find_out_of_order(stored):
    """Returns the records whose first copy follows a later record of the same producer in their partition."""
    highest, late = {}, set()
    for record in dict.fromkeys(stored):
        producer, number, partition = record.split("/")
        if int(number) < highest.get((producer, partition), 0):
            late.add(record)
        else:
            highest[producer, partition] = int(number)
    return late


def find_second_holders(events):
    """Returns the holders that a server has confirmed although they asked after a successor had the lock."""
    first_seen, last_asked = {}, {}
    for event in select(events, "held"):
        holder = event["lock"], event["turn"]
        first_seen.setdefault(holder, event["at"])
        last_asked[holder] = event["asked"]
    return {
        (lock, turn)
        for (lock, turn), asked in last_asked.items()
        if any(other == lock and later > turn and seen < asked for (other, later), seen in first_seen.items())
    }


def count_lost_sessions(events, end):
    """Counts the sessions that have expired or had no connection for their timeout. Curator reports both as LOST."""
    lost, deadlines = 0, {}
    for event in select(events, "suspended", "connected", "expired"):
        if event["event"] == "suspended":
            deadlines.setdefault(event["client"], event["at"] + event["timeout"])
        else:
            deadline = deadlines.pop(event["client"], event["at"])
            lost += event["event"] == "expired" or event["at"] > deadline
    return lost + sum(deadline < end for deadline in deadlines.values())


def measure_outage(events, service, begin, end):
    """Returns the seconds between two times in which a client of a service was not served, as a mean of its clients."""
    times = {}
    for event in select(events, "served"):
        if event["service"] == service:
            own = times.setdefault(event["client"], [begin])
            if begin < event["at"] < end:
                own.append(event["at"])
    if not times:
        return end - begin
    gaps = (later - earlier for own in times.values() for earlier, later in zip(own, [*own[1:], end]))
    return sum(max(0, gap - NORMAL_GAP_S) for gap in gaps) / len(times)


def count_round(events, begin, end):
    own = [event for event in events if begin <= event["at"] <= end]
    return {
        LOST_SESSIONS: count_lost_sessions(own, end),
        LOST_CONNECTIONS: len(select(own, "suspended")),
        **{outage_of(service): measure_outage(events, service, begin, end) for service in SERVICES},
    }


def add(ledgers):
    return {measure: sum(ledger[measure] for ledger in ledgers) for measure in ledgers[0]} if ledgers else {}


def count(events, stored):
    """Returns the ledger of a whole run, and that of each round. `stored` has each partition's records in their order."""
    events = sorted(events, key=lambda event: event["at"])
    windows = zip(select(events, "round"), select(events, "recovered"))
    rounds = [count_round(events, begin["at"], end["at"]) for begin, end in windows]
    whole = {
        ACKNOWLEDGED: len(records_of(events, "acknowledged")),
        LOST: len(find_lost(events, stored)),
        DOUBLED: len(find_doubled(stored)),
        OUT_OF_ORDER: len(find_out_of_order(stored)),
        ABORTED: len(records_of(events, "aborted") & (records_of(events, "read") | set(stored))),
        SECOND_HOLDERS: len(find_second_holders(events)),
        STALLED: len(select(events, "stalled")),
        HUNG: len(select(events, "hung")),
        # One error can fail all records that a client has in flight.
        FATAL: len({(event["client"], int(event["at"])) for event in select(events, "fatal")}),
    }
    return whole | add(rounds), rounds
