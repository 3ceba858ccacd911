"""Losses of a whole service, with the steps of docs/guide/backup.md and docs/reference/recovery.md. Each stops the clients, as those pages say."""

import json
import re

import cluster
from machines import NUMBERS

from . import accidents, backups, placement, recovery, settings, topics
from .site import MACHINES, SUPERUSER, wait_for


def stop_servers(site):
    site.stop(*site.brokers.values(), *site.members())
    site.znode_backups.clear()


def start_brokers(site):
    site.start(*site.brokers.values())
    site.await_health()


def restore_ensemble(site, folder):
    for machine in NUMBERS:
        for disk in site.zookeeper_disks_of(machine):
            site.move_away(disk / "version-2")
        site.zk_backup(machine, "--from", folder, "--restore-data-dir", "--execute")
    site.start_members()
    wait_for(lambda: "\n[]" not in site.zk_cli("ls", "/brokers/ids") and "the sessions of the lost brokers do not expire")


def restore_cluster(site, rng):
    site.clients.stop_all()
    logs, znodes = backups.back_up_topics(site), backups.back_up_znodes(site, rng)
    saved = [states for topic, states in site.view().topics.items() if topic != "__transaction_state"]
    holders = {broker for states in saved for state in states.values() for broker in state.replicas}
    stop_servers(site)
    restore_ensemble(site, znodes)
    for machine in MACHINES:
        for disk in site.disks_of(machine):
            site.move_away(disk)
        disk = rng.choice(site.disks_of(machine))
        if site.ids[machine] in holders:
            site.run("kafka-backup.sh", "--from", logs, "--restore-logs", disk, "--broker-id", site.ids[machine], "--execute")
    start_brokers(site)


def restore_older_zookeeper(site, rng):
    """The backup has other leaders, epochs and producer ids than the logs."""
    folder = backups.back_up_znodes(site, rng)
    for _ in range(2):
        accidents.restart_broker(site, rng)
        site.await_health()
        placement.elect_leaders(site, rng)
    site.clients.stop_all()
    stop_servers(site)
    restore_ensemble(site, folder)
    start_brokers(site)


def read_topic_znode(site, topic):
    return json.loads(re.search(r"^\{.*", site.zk_cli("get", f"/brokers/topics/{topic}"), re.M)[0])


def lose_zookeeper(site, _rng):
    site.clients.stop_all()
    former = {topic: read_topic_znode(site, topic) for topic in site.partition_counts}
    used = {topic for (topic, _), end in topics.ask_offsets(site, ".*", "latest").items() if end > 0}
    stop_servers(site)
    for machine in NUMBERS:
        site.install_zookeeper(machine)
    for file in site.find_folders("meta.properties"):
        file.rename(file.with_name("meta.properties.old"))
    site.start_members()
    start_brokers(site)
    for topic, znode in former.items():
        replicas = [":".join(map(str, znode["partitions"][str(number)])) for _, number in site.partitions_of(topic)]
        topics.create(site, topic, len(replicas), "--replica-assignment", ",".join(replicas))
    site.await_health()
    for topic in sorted(used & former.keys()):
        recovery.restore(site, topic, former[topic]["topic_id"])
    site.await_health()
    settings.store_all(site)
    backups.write_znodes(site, site.znodes)
    # A backup belongs to one cluster.
    site.topic_backup = site.new_path("topics")


def lose_two_members(site, rng):
    intact, *emptied = rng.sample(NUMBERS, len(NUMBERS))
    site.clients.stop_all()
    stop_servers(site)
    for machine in emptied:
        site.install_zookeeper(machine)
    site.start_members(emptied)
    site.start(site.zookeepers[intact])

    def is_refused():
        return any("has a later activated configuration" in server.log.read_text() for server in site.members(emptied))

    wait_for(lambda: not is_refused() and cluster.find_ensemble_problem())
    if is_refused():
        site.stop(*site.members(emptied))
        for machine in emptied:
            for disk in site.zookeeper_disks_of(machine):
                site.move_away(disk / "version-2")
            site.start_members([machine])
    wait_for(cluster.find_ensemble_problem)
    for file in list(site.zookeeper_disks_of(intact)[0].glob("version-2/dropped.tree.*")):
        leader = next(machine for machine in NUMBERS if cluster.ask_mode(machine) == "leader")
        request = ["-H", f"Authorization: digest {SUPERUSER}", "-X", "POST", "-T", file, "http://127.0.0.1:8080/commands/restore"]
        site.run("curl", "--fail", "-sS", "--noproxy", "*", *request, host=leader)
    start_brokers(site)
    backups.check_znodes(site)
