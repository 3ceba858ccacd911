"""Ordinary days, on which no guard may be in the way. They run while the clients are stopped, and use topics of their own."""

import json
import os
import shutil
import time

from machines import NUMBERS

from . import accidents, audit, backups, disasters, recovery, settings, topics
from .site import MACHINES, find_difference, require, wait_for

NIGHT_S = 15 * 3600
LARGE_RECORD_BYTES = 100_000
# The brokers delete at their next check, and a doubt about the clock lasts for an hour.
RETENTION_WAIT_S = 60
OLDER_COPY = "not those that this broker last ran with"


def create_lesson(site, count, *placement, **values):
    topic = f"lesson{next(site.numbers)}"
    site.settings["topics", topic].update({key.replace("_", "."): value for key, value in values.items()})
    topics.create(site, topic, count, *placement)
    return topic


def check_records(site, topic, names):
    wait_for(lambda: find_difference(f"the records of {topic}", sorted(audit.names_of(site.read(topic))), sorted(names)))


def start_after_a_night(site, _rng):
    """Retention applies at once to the records of the morning."""
    disasters.stop_servers(site)
    evening = time.time() - NIGHT_S
    for file in site.find_folders("*-checkpoint"):
        os.utime(file, (evening, evening))
    accidents.forget_boot(disk for machine in MACHINES for disk in site.disks_of(machine))
    site.start_members()
    disasters.start_brokers(site)

    topic = create_lesson(site, 1)
    count = len(topics.fill(site, topic, 100))
    settings.store(site, ("topics", topic), {"retention.ms": 1000})
    wait_for(lambda: find_difference(f"the start of {topic}", topics.ask_offsets(site, topic, "earliest"), {(topic, 0): count}), RETENTION_WAIT_S)
    topics.delete(site, topic)


def move_folders(site, rng):
    """A broker gets a new disk for the folders of one that stays mounted. It stops last, so it is in every ISR."""
    machine = rng.choice([machine for machine in MACHINES if site.find_folders("*-[0-9]", [machine])])
    server, index = site.brokers[machine], rng.randrange(2)
    site.stop(*(other for other in site.brokers.values() if other is not server), server)

    old = site.disks_of(machine)[index]
    site.disk_names[machine][index] = f"disk{next(site.numbers)}-new"
    new = site.disks_of(machine)[index]
    new.mkdir()
    site.log(f"move the folders of {old} to {new}")
    for folder in [path for path in old.iterdir() if path.is_dir()]:
        folder.rename(new / folder.name)
    shutil.copy(old / "log-start-offset-checkpoint", new)
    site.configure_broker(machine)

    with server.log.open() as log:
        log.read()
        disasters.start_brokers(site)
        require(OLDER_COPY in log.read() and f"{server.name} takes its moved folders for an older copy")


def back_up_at_the_limit(site, _rng):
    """The backup has all that the limit has left. The plan of its restore warns, and the restored records stay once they are exempt."""
    topic, cluster_default = create_lesson(site, 1, segment_bytes=3 * LARGE_RECORD_BYTES), ("brokers", None)
    copy, folder = f"{topic}-copy", site.new_path("limited")
    others = [name for name in site.partition_counts if name != topic]

    def exempt(*names):
        settings.store(site, cluster_default, {"log.dir.limit.exempt.topics": f"[{','.join(names)}]"})

    def ask_start():
        return topics.ask_offsets(site, topic, "earliest").get((topic, 0), 0)

    def fill_to_the_limit():
        start = ask_start()
        wait_for(lambda: ask_start() == start and topics.fill(site, topic, LARGE_RECORD_BYTES) and f"the limit deletes nothing of {topic}")

    used = max(sum(file.stat().st_size for file in disk.glob("*/*.log")) for machine in MACHINES for disk in site.disks_of(machine))
    exempt(*others)
    settings.store(site, cluster_default, {"log.dir.limit": used + 10 * LARGE_RECORD_BYTES})
    fill_to_the_limit()

    # The limit may still be deleting, and a backup that has missed records says so.
    site.kafka("backup", "--to", folder, "--topic", topic, refusal="deleted")
    left = audit.names_of(site.read(topic))
    require(not left and f"the limit has left no record of {topic}")
    plan = site.kafka("backup", "--from", folder, "--restore", topic, "--as", copy)
    require("log.dir.limit" not in plan and f"the plan of the restore does not warn of the limit: {plan}")

    exempt(*others, copy)
    backups.restore_as(site, folder, topic, copy)
    site.partition_counts[copy] = 1
    restored = audit.names_of(site.read(copy))
    require(find_difference("records that the limit has left, and the backup has missed", sorted(set(left) - set(restored)), []))
    fill_to_the_limit()
    check_records(site, copy, restored)

    for key in ["log.dir.limit", "log.dir.limit.exempt.topics"]:
        settings.remove(site, cluster_default, key)
    for name in [topic, copy]:
        topics.delete(site, name)


def return_from_kafka_2_7(site, rng):
    """Leaves what Kafka 2.7 leaves after it has added a partition: a znode and a folder without the topic's id."""
    controller, *others = rng.sample(MACHINES, len(MACHINES))
    replicas = [site.ids[machine] for machine in others]
    topic = create_lesson(site, 2, "--replica-assignment", ",".join([":".join(map(str, replicas))] * 2))
    names = topics.fill(site, topic, 100)
    site.stop(*site.brokers.values())

    znode = {"version": 2, "partitions": {"0": replicas, "1": replicas}}
    site.zk_cli("set", f"/brokers/topics/{topic}", json.dumps(znode, separators=(",", ":")))
    for file in site.find_folders(f"{topic}-1/partition.metadata"):
        file.unlink()

    # The first controller has no folder that knows the id.
    site.start(site.brokers[controller])
    accidents.await_broker(site, controller)
    site.start(*(site.brokers[machine] for machine in others))
    site.await_health()
    check_records(site, topic, names)
    topics.delete(site, topic)


def wipe_brokers(site, rng):
    """Empties all disks on purpose. The topics continue without their records, by one of the two commands."""
    site.stop(*site.brokers.values())
    for disk in [disk for machine in MACHINES for disk in site.disks_of(machine)]:
        site.move_away(disk)
    site.start(*site.brokers.values())
    site.await_views(lambda view: find_difference("brokers", view.brokers, sorted(site.ids.values())))

    recover = ["recover", "--all-topics", "--accept-loss", "--execute"]
    command = rng.choice([recover, ["leader-election", "--all-topic-partitions", "--election-type", "unclean"]])
    site.kafka(*command)
    site.await_health()
    check_records(site, "bulk", topics.fill(site, "bulk", 100))


def wipe_zookeeper(site, _rng):
    """Begins a new cluster on the old disks, and leaves no folder of the old one."""
    disasters.stop_servers(site)
    for machine in NUMBERS:
        site.install_zookeeper(machine)
    for file in site.find_folders("meta.properties"):
        site.move_away(file)
    site.start_members()
    disasters.start_brokers(site)

    site.partition_counts.clear()
    topics.create(site, "bulk", 3)
    site.await_health()
    recovery.remove_all_copies(site)
    folders = [folder for pattern in ["*-[0-9]", "*-stray"] for folder in site.find_folders(pattern)]
    require(find_difference("folders", sorted(folder.name for folder in folders), sorted(f"bulk-{number % 3}" for number in range(9))))
    check_records(site, "bulk", topics.fill(site, "bulk", 100))
