"""Operations that create, grow and delete topics, and that delete records."""

import random
import re
import time

from confluent_kafka import Producer

import cluster
import ledger

from . import audit, probes
from .site import CommandFailed, Site, find_difference, require, wait_for

MAX_PARTITIONS = 6
FILL_RECORDS = 20


def await_partitions(site, topic, count):
    site.await_views(lambda view: find_difference(f"partitions of {topic}", len(view.topics.get(topic, [])), count))


def change_once(site, sign_of_success, *arguments, refusal=None):
    site.repeat_change(lambda: site.kafka_once("topics", *arguments), sign_of_success, refusal)


def create(site, topic, count, *placement):
    configs = [word for key, value in site.settings["topics", topic].items() for word in ["--config", f"{key}={value}"]]
    site.created_at[topic] = time.monotonic()
    placement = placement or ["--partitions", count, "--replication-factor", 3]
    change_once(site, "already exists", "--create", "--topic", topic, *placement, *configs, refusal="marked for deletion")
    await_partitions(site, topic, count)
    site.partition_counts[topic] = count


def delete(site, topic):
    site.deleted_topics.add(topic)
    del site.partition_counts[topic]
    change_once(site, "does not exist", "--delete", "--topic", topic)
    await_partitions(site, topic, 0)
    site.settings.pop(("topics", topic), None)
    wait_for(lambda: re.search(rf"[\[ ]{topic}[,\]]", site.zk_cli("ls", "/brokers/topics")) and f"{topic} is still in ZooKeeper")
    # An older disk brings folders back that no broker may delete.
    since = 0 if topic == "jobs" else site.created_at[topic]
    wait_for(lambda: not site.was_disturbed(since) and find_difference("folders", site.find_folders(f"{topic}-?"), []))


def fill(site, topic, record_bytes):
    """Writes some batches to each partition, and returns the names of their records."""
    producer = Producer(cluster.CLIENT_SETTINGS | {"enable.idempotence": True, "batch.num.messages": 1, "reconnect.backoff.max.ms": 1000})
    names, errors = [], []
    first = next(site.numbers) * FILL_RECORDS
    for number in range(first, first + FILL_RECORDS):
        for _, partition in site.partitions_of(topic):
            names.append(f"{topic}/{number}/{partition}")
            headers = {"name": names[-1]}
            producer.produce(topic, bytes(record_bytes), None, partition, headers=headers, on_delivery=lambda error, _: errors.append(error))
        require(producer.flush(probes.READ_WAIT_S) and f"{topic} takes no records")
    require(any(errors) and f"{topic} has refused a record: {next(filter(None, errors))}")
    return names


def await_readers(site, logs):
    """A deletion must not hide a record that a group has skipped."""
    wait_for(lambda: audit.find_unread(list(site.journal.events), logs))


def ask_offsets(site, topic, moment):
    output = site.kafka("get-offsets", "--topic", topic, "--time", moment)
    return {(name, int(number)): int(offset) for name, number, offset in re.findall(r"^(\S+):(\d+):(\d+)$", output, re.M)}


def add_partitions(site, rng):
    topics = [topic for topic in ["idempotent", "jobs", audit.COMPACTED] if site.partition_counts[topic] < MAX_PARTITIONS]
    topic = rng.choice(topics or ["jobs"])
    with site.topic_locks[topic]:
        count = site.partition_counts[topic] + 1
        change_once(site, f"has {count} partition", "--alter", "--topic", topic, "--partitions", count, refusal="reassignment")
        await_partitions(site, topic, count)
        site.partition_counts[topic] = count


def delete_records(site, rng):
    topic = rng.choice(["idempotent", "transactional", "jobs"])
    with site.topic_locks[topic]:
        partition = rng.choice(site.partitions_of(topic)[:3])
        await_readers(site, probes.read_logs([partition]))
        # The groups may not have the records that have arrived since.
        log = []
        wait_for(lambda: log.extend(probes.read_logs([partition])[partition]) or not log and f"{partition} gets no records")
        doomed = log[: rng.choice([len(log), rng.randint(1, len(log)), rng.randint(1, len(log))])]
        start = doomed[-1].offset + 1
        file = site.write_json([{"topic": topic, "partition": partition[1], "offset": start}])

        def attempt():
            if f"low_watermark: {start}" not in (output := site.kafka_once("delete-records", "--offset-json-file", file)):
                raise CommandFailed(f"the records of {partition} are not deleted: {output}")

        with site.deletion_lock:
            site.repeat(attempt)
        site.journal.note("deleted", records=[record.name for record in doomed], partition=partition, start=start)
        wait_for(lambda: find_difference(f"the start of {partition}", ask_offsets(site, topic, "earliest").get(partition), start))


def create_topic(site, rng):
    topic = f"notes{next(site.numbers)}"
    create(site, topic, rng.randint(1, 2))
    site.notes[topic] = fill(site, topic, 100)


def check_notes(site, topic):
    wait_for(lambda: find_difference(f"the records of {topic}", sorted(audit.names_of(site.read(topic))), sorted(site.notes[topic])))


def delete_topic(site, rng):
    topic = rng.choice(sorted(site.notes))
    check_notes(site, topic)
    delete(site, topic)
    del site.notes[topic]


def undo_deletion(site: Site, rng: random.Random) -> None:
    """Deletes a new topic, and brings it back with its records at their offsets, its settings and its group's offsets."""
    topic, count, began = f"notes{next(site.numbers)}", rng.randint(1, 3), time.monotonic()
    settings = {"retention.ms": str(rng.randint(10**11, 10**12))}
    site.settings["topics", topic].update(settings)
    create(site, topic, count)
    names = fill(site, topic, 100)
    wait_for(lambda: find_difference(f"the records of {topic}", sorted(audit.names_of(site.read(topic))), sorted(names)))
    logs, offset = site.read(topic), rng.randint(1, FILL_RECORDS)
    site.kafka("consumer-groups", "--group", topic, "--topic", topic, "--reset-offsets", "--to-offset", offset, "--execute")
    delete(site, topic)

    def restore() -> None:
        try:
            site.kafka_once("recover", "--topic", topic, "--restore", "--execute")
        except CommandFailed as failure:
            # An accident can take the only note of a group, or the answer of a command that has done its job.
            if not (site.was_disturbed(began) and re.search("The records are back|has a folder of another topic", str(failure))):
                raise

    site.repeat(restore, refusal="deletion has not ended|cannot be stored")
    await_partitions(site, topic, count)
    site.partition_counts[topic] = count
    site.settings["topics", topic].update(settings)
    site.notes[topic] = names
    wait_for(lambda: find_difference(f"the restored records of {topic}", site.read(topic), logs))

    table = site.kafka("consumer-groups", "--group", topic, "--describe") if not site.was_disturbed(began) else ""
    committed = re.findall(rf"^{topic} +{topic} +\d+ +(\d+)", table, re.M)
    require(not site.was_disturbed(began) and find_difference(f"the offsets of {topic}", committed, [str(offset)] * count))


def create_topic_again(site, rng):
    """Deletes and creates a topic while the share group and the group of the new protocol subscribe to it."""
    topic, logs = "jobs", {}

    def find_missing():
        logs.update(site.read(topic))
        events = list(site.journal.events)
        owed = ledger.records_of([event for event in events if event.get("topic") == topic], "acknowledged")
        return find_difference("lost jobs", sorted(owed - ledger.records_of(events, "deleted") - set(audit.names_of(logs))), [])

    with site.topic_locks[topic]:
        site.clients.stop_writer(topic)
        wait_for(find_missing)
        await_readers(site, logs)
        delete(site, topic)
        site.journal.note("deleted", records=audit.names_of(logs))
        create(site, topic, rng.randint(1, 3))
        require(find_difference("records of the new topic", audit.names_of(site.read(topic)), []))
        site.clients.start_writer(topic)
