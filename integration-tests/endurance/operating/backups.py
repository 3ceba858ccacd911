"""Operations that back up topics and znodes, restore them, and compare the result with its source."""

import json
import re
import time

from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError

import cluster
from machines import NUMBERS

from . import audit, topics
from .site import CommandFailed, find_difference, require, wait_for


def back_up_topics(site, _rng=None):
    """Adds to the one backup of the plan, and returns its folder."""
    # The run after a deletion of records fails once, if the backup did not have them yet.
    site.kafka("backup", "--to", site.topic_backup, refusal="were deleted before a backup had them")
    site.run("kafka-backup.sh", "--from", site.topic_backup, "--verify")
    return site.topic_backup


def restore_as(site, folder, topic, copy):
    saved = json.loads((folder / "manifest.json").read_text())["topics"]
    generation = max(one["generation"] for one in saved if one["name"] == topic)
    arguments = ["--from", folder, "--restore", topic, "--generation", generation, "--as", copy, "--replication-factor", 3, "--execute"]

    def attempt():
        output = site.kafka_once("backup", *arguments, statuses=(0, 1))
        # A group with members accepts no offsets, and the status is 1 then.
        refusing = set(re.findall(r'The group "(.*)" does not have its offsets', output))
        if "\nRestored " not in output or "incomplete" in output or not refusing.issubset(audit.GROUPS):
            if "--resume" not in arguments:
                arguments.append("--resume")
            raise CommandFailed(f"the restore of {topic} has failed: {output}")

    site.created_at[copy] = time.monotonic()
    site.repeat(attempt)


def restore_topic(site, rng):
    topic, copy = rng.choice(sorted(audit.READERS)), f"restored{next(site.numbers)}"

    def compare():
        restored, after = site.read(copy), site.read(topic)
        for (_, number), log in before.items():
            if problem := audit.compare_restored(log, restored[copy, number], after[topic, number], topic == audit.COMPACTED):
                return f"in {copy}-{number}, which is restored from {topic}, {problem}"
        return None

    with site.topic_locks[topic]:
        before = site.read(topic)
        restore_as(site, back_up_topics(site), topic, copy)
        topics.await_partitions(site, copy, len(before))
        site.partition_counts[copy] = len(before)
        # An open transaction hides the records after it in the source.
        wait_for(compare)
    topics.delete(site, copy)


def with_session(site, function, machines=NUMBERS):
    def attempt():
        client = KazooClient(",".join(cluster.ZOOKEEPERS.split(",")[machine - 1] for machine in machines))
        try:
            client.start(15)
            client.sync("/")
            return function(client)
        except (KazooException, KazooTimeoutError) as error:
            raise CommandFailed(f"ZooKeeper has answered {error!r}") from error
        finally:
            client.stop()
            client.close()

    return site.repeat(attempt)


def read_application(client):
    return {name: client.get(f"/application/{name}")[0] for name in client.get_children("/application")}


def check_znodes(site):
    for machine in NUMBERS:
        require(find_difference(f"the znodes of server {machine}", with_session(site, read_application, [machine]), site.znodes))


def write_znodes(site, znodes):
    def write(client):
        client.ensure_path("/application")
        for name, data in znodes.items():
            client.ensure_path(f"/application/{name}")
            client.set(f"/application/{name}", data)

    with_session(site, write)
    site.znodes.update(znodes)


def back_up_znodes(site, rng):
    """Changes a znode, adds to the backup of one server, and returns its folder."""
    machine, name, data = rng.choice(NUMBERS), f"znode{rng.randrange(8)}", f"value{next(site.numbers)}"
    write_znodes(site, {name: data.encode()})

    def attempt():
        folder = site.znode_backups.setdefault(machine, site.new_path("znodes"))
        site.zk_backup(machine, "--to", folder)
        site.zk_backup(machine, "--from", folder, "--verify")
        # A member's log may miss the ensemble's last writes.
        if f'"{data}"' not in site.zk_backup(machine, "--from", folder, "export", "/application"):
            raise CommandFailed("the backup is behind")
        return folder

    return site.repeat(attempt, "^the backup is behind")


def restore_znodes(site, rng):
    folder = back_up_znodes(site, rng)
    path = rng.choice(["/application", f"/application/{rng.choice(sorted(site.znodes))}"])
    with_session(site, lambda client: client.delete(path, recursive=True))
    site.repeat(lambda: site.zk_backup(rng.choice(NUMBERS), "--from", folder, "--restore", "/application", "--execute"))
    check_znodes(site)
