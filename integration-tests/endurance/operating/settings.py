"""Operations that change settings, ACLs, quotas and a group's offsets. Each check covers all earlier changes of its subject."""

import re

import cluster

from . import audit
from .site import MACHINES, STRANGER, find_difference, wait_for

LASTING_TOPICS = ["idempotent", "transactional", audit.COMPACTED, "bulk"]
# No value lets a broker delete or refuse a record of the clients.
TOPIC_VALUES = {
    "segment.bytes": [20_000, 50_000],
    "segment.ms": [3000, 10_000],
    "retention.ms": [-1, 86_400_000],
    "retention.bytes": [-1, 100_000_000],
    "compression.type": ["gzip", "uncompressed", "producer"],
    "index.interval.bytes": [100, 10_000],
    "flush.messages": [1, 100],
    "max.message.bytes": [500_000, 2_000_000],
}
BROKER_VALUES = {
    "log.retention.ms": [86_400_000, 172_800_000],
    "log.roll.ms": [5000, 20_000],
    "log.cleaner.threads": [1, 2],
    "num.replica.fetchers": [1, 2],
    "num.io.threads": [6, 10],
    "message.max.bytes": [500_000, 2_000_000],
}
GROUP_VALUES = {
    "queue": {"share.record.lock.duration.ms": [9000, 15_000], "share.partition.max.record.locks": [100, 4000]},
    "new-protocol": {"consumer.session.timeout.ms": [12_000, 15_000], "consumer.heartbeat.interval.ms": [2000, 3000]},
}
QUOTA_VALUES = {"producer_byte_rate": [2000, 100_000], "consumer_byte_rate": [5000, 100_000], "request_percentage": [50, 200]}
LIMITED_CLIENTS = ["jobs-writer", "java-transactional-0", "rd-member-0", "queue-0", "new-protocol-0"]
# Any request of this client exceeds its quota.
PROBE, PROBE_VALUES = ("clients", "probe"), {"request_percentage": ["1.0E-4"]}
PARKED_GROUP = "parked"


def configure(site, entity, *arguments):
    """An entity is a type and a name. The name of a broker is its machine, and None stands for the default."""
    (kind, name), ids = entity, dict(site.ids)
    naming = ["--entity-name", ids[name] if kind == "brokers" else name] if name else ["--entity-default"]
    return site.kafka_once("configs", "--entity-type", kind, *naming, *arguments, is_outdated=lambda: site.ids != ids)


def find_setting_problem(site, entity):
    output = re.sub(r"sensitive=.*", "", site.repeat(lambda: configure(site, entity, "--describe")))
    found = {key: value.removesuffix(".0") for key, value in re.findall(r"([\w.]+)=([^\s,]*)", output) if "throttled" not in key}
    found.pop("replica.alter.log.dirs.io.max.bytes.per.second", None)
    return find_difference(f"the settings of {entity}", found, site.settings[entity])


def store(site, entity, values):
    site.repeat(lambda: configure(site, entity, "--alter", "--add-config", ",".join(f"{key}={value}" for key, value in values.items())))
    site.settings[entity].update({key: str(value) for key, value in values.items()})


def remove(site, entity, key):
    site.repeat_change(lambda: configure(site, entity, "--alter", "--delete-config", key), "Invalid config")
    del site.settings[entity][key]


def change(site, rng, entity, choices):
    key = rng.choice(sorted(choices))
    with site.settings_lock:
        values = [value for value in choices[key] if str(value) != site.settings[entity].get(key)]
        if key in site.settings[entity] and (not values or rng.random() < 0.5):
            remove(site, entity, key)
        else:
            store(site, entity, {key: rng.choice(values)})
        wait_for(lambda: find_setting_problem(site, entity))


def change_topic_setting(site, rng):
    change(site, rng, ("topics", rng.choice(LASTING_TOPICS + cluster.INTERNAL_TOPICS)), TOPIC_VALUES)


def change_broker_setting(site, rng):
    change(site, rng, ("brokers", rng.choice([None, *MACHINES])), BROKER_VALUES)


def change_group_setting(site, rng):
    group = rng.choice(audit.NEW_GROUPS)
    change(site, rng, ("groups", group), GROUP_VALUES[group])


def await_throttle(site):
    """A broker counts the time of a request with the next answer on its connection."""
    is_limited = bool(site.settings[PROBE])
    site.await_views(lambda view: find_difference("the probe waits", view.throttle_ms > 0, is_limited), client=PROBE[1], requests=2)


def change_quota(site, rng):
    if rng.random() < 0.3:
        change(site, rng, PROBE, PROBE_VALUES)
        await_throttle(site)
    else:
        change(site, rng, ("clients", rng.choice(LIMITED_CLIENTS)), QUOTA_VALUES)


def set_denial(site, topic, *action):
    site.kafka("acls", *action, "--deny-principal", "User:*", "--deny-host", STRANGER, "--operation", "Describe", "--topic", topic)


def await_acls(site):
    site.await_views(lambda view: find_difference("hidden topics", LASTING_TOPICS - view.topics.keys(), site.hidden_topics), source=STRANGER)


def change_acl(site, rng):
    topic = rng.choice(LASTING_TOPICS)
    set_denial(site, topic, *(["--remove", "--force"] if topic in site.hidden_topics else ["--add"]))
    site.hidden_topics ^= {topic}
    await_acls(site)


def run_group_tool(site, *arguments):
    return site.kafka("consumer-groups", "--group", PARKED_GROUP, "--timeout", 30_000, *arguments)


def find_offset_problem(site):
    output = run_group_tool(site, "--describe")
    found = {int(number): int(offset) for number, offset in re.findall(rf"^{PARKED_GROUP} +bulk +(\d+) +(\d+)", output, re.M)}
    return find_difference("the offsets of the group without members", found, site.parked_offsets)


def reset_offsets(site, rng):
    number, offset = rng.randrange(site.partition_counts["bulk"]), rng.randint(1, 15)
    run_group_tool(site, "--reset-offsets", "--topic", f"bulk:{number}", "--to-offset", offset, "--execute")
    site.parked_offsets[number] = offset
    wait_for(lambda: find_offset_problem(site))


def store_all(site):
    """Gives an empty ZooKeeper the ACLs, and all settings but those of topics."""
    site.kafka("acls", "--add", "--allow-principal", "User:*", "--operation", "All", "--topic", "*")
    for topic in site.hidden_topics:
        set_denial(site, topic, "--add")
    for entity, values in site.settings.items():
        if values and entity[0] != "topics":
            store(site, entity, values)


def remove_differences(site):
    """The doctor reports a broker that keeps or accepts other records than the rest."""
    for entity in [("brokers", machine) for machine in MACHINES]:
        for key in sorted(site.settings[entity].keys() & {"log.retention.ms", "message.max.bytes"}):
            remove(site, entity, key)


def check_all(site):
    for entity in list(site.settings):
        wait_for(lambda entity=entity: find_setting_problem(site, entity))
    await_acls(site)
    await_throttle(site)
    if site.parked_offsets:
        wait_for(lambda: find_offset_problem(site))
