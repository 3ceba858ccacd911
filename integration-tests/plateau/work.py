"""Does one service's work of a wave, and ends without closing a client.

The arguments are the run's folder, the prefix of all names, and the service.
It deletes what an operator has to delete. The servers have to forget the rest by themselves.
"""

import json
import os
import pathlib
import struct
import sys
import time
import traceback

from confluent_kafka import Consumer, Producer, ShareConsumer, admin
from kazoo.client import KazooClient
from kazoo.protocol.serialization import Create2
from kazoo.security import OPEN_ACL_UNSAFE, make_digest_acl

import wire
from cluster import CLIENT_SETTINGS, Unhealthy, wait_for
from machines import NUMBERS, address_of
from probed import PAGE_PORTS, WAIT_S, read_page

FOLDER, PREFIX, SERVICE = pathlib.Path(sys.argv[1]), *sys.argv[2:]
(SKIPPED_S,) = struct.unpack("l", (FOLDER / "clock").read_bytes())
# This topic outlives the waves. Only expiry removes its records, its producers and its committed offsets.
LASTING_TOPIC = "bulk"
# Skipped time does not count for a session of ZooKeeper. This time passes during the work with Kafka.
SESSION_S = 10
# Each producer writes these records to each topic.
RECORDS, VALUE_BYTES = 12, 100
CONTAINER_FLAG, TTL_FLAG = 4, 5
# The clients stay here, so that the garbage collector closes none of them.
clients = []


def make_names(kind, count):
    """Returns long names, so that a leaked one weighs more."""
    return [f"{PREFIX}-{kind}-{number:02}-".ljust(180, "x") for number in range(count)]


TOPICS = make_names("topic", 6)
GROUPS = {protocol: make_names(protocol, 3) for protocol in ["classic", "consumer", "share"]}


class CreateContainer(Create2):
    type = 19


class CreateWithTtl(Create2):
    type = 21

    def serialize(self):
        return super().serialize() + struct.pack(">q", 1000)


def keep(client):
    clients.append(client)
    return client


def finish(futures):
    for future in futures.values():
        future.result(WAIT_S)


def open_session(machine, root):
    """Leaves a session with watches, and a tree that ends with that session. Returns the client."""
    client = keep(KazooClient(address_of(machine), timeout=SESSION_S))
    client.start(WAIT_S)
    client.add_auth("digest", f"{root}:secret")

    def send(request):
        result = client.handler.async_result()
        client._call(request, result)
        return result

    results = [send(CreateContainer(f"/{root}", b"", OPEN_ACL_UNSAFE, CONTAINER_FLAG))]
    for name in make_names("znode", 8):
        path, acl = f"/{root}/{name}", [*OPEN_ACL_UNSAFE, make_digest_acl(name, root, all=True)]
        results += [
            client.create_async(path, bytes(100), acl, ephemeral=True),
            send(CreateWithTtl(f"{path}-ttl", b"", acl, TTL_FLAG)),
            client.get_async(path, watch=id),
            client.set_async(path, bytes(200)),
            client.get_children_async(path, watch=id),
            client.exists_async(f"{path}-missing", watch=id),
        ]
    for result in results:
        result.get(timeout=WAIT_S)
    read_page(machine, PAGE_PORTS["zookeeper"], f"/status?znode=/{root}")
    return client


def produce(producer, ahead_s=0):
    errors, now_ms = [], int((time.time() + SKIPPED_S + ahead_s) * 1000)
    for topic, partitions in [(LASTING_TOPIC, 3), *((topic, 1) for topic in TOPICS)]:
        for number in range(RECORDS):
            record = {"key": str(number % 2), "value": bytes(VALUE_BYTES), "partition": number % partitions}
            producer.produce(topic, **record, timestamp=now_ms, on_delivery=lambda error, _: errors.append(error))
    if producer.flush(WAIT_S) or any(errors):
        raise Unhealthy(f"a producer has failed: {set(map(str, errors))}")


def make_producer(name, settings):
    producer = keep(Producer(CLIENT_SETTINGS | {"client.id": name, "enable.idempotence": True} | settings))
    for topic in [LASTING_TOPIC, *TOPICS]:
        producer.list_topics(topic, WAIT_S)
    return producer


def fill_and_compact():
    # Each producer's later timestamps close a segment.
    for number, name in enumerate(make_names("idempotent", 3)):
        produce(make_producer(name, {}), ahead_s=2 * number)

    def find_problem():
        # The first segment has all records of the first producer until it is cleaned.
        try:
            segments = FOLDER.glob(f"broker-*/data/*/{PREFIX}-*/{0:020}.log")
            return next((f"{file} is not compacted" for file in segments if file.stat().st_size > RECORDS * VALUE_BYTES), None)
        except FileNotFoundError as error:
            return str(error)

    wait_for(find_problem, WAIT_S)


def consume():
    """Lets each group read and commit. Returns a member of a classic group."""
    members = []
    for protocol, groups in GROUPS.items():
        for group in groups:
            settings = CLIENT_SETTINGS | {"client.id": group, "group.id": group}
            own = {"group.protocol": protocol, "auto.offset.reset": "earliest", "enable.auto.commit": False}
            members.append(keep(ShareConsumer(settings) if protocol == "share" else Consumer(settings | own)))
            members[-1].subscribe([LASTING_TOPIC, *TOPICS])
    for member in members:
        if isinstance(member, ShareConsumer):
            wait_for(lambda: None if member.poll(1) else "a share group gets no record", WAIT_S)
            member.commit_sync()
        else:
            unread = {LASTING_TOPIC, *TOPICS}
            while unread:
                if (message := member.poll(WAIT_S)) is None:
                    raise Unhealthy(f"a group gets no record of {unread}")
                unread.discard(None if message.error() else message.topic())
            member.commit(asynchronous=False)
    return members[0]


def transact(member):
    endings = [Producer.commit_transaction, Producer.abort_transaction, Producer.flush]
    for name, end in zip(make_names("transactional", len(endings)), endings):
        producer = make_producer(name, {"transactional.id": name})
        producer.init_transactions(WAIT_S)
        producer.begin_transaction()
        produce(producer)
        producer.send_offsets_to_transaction(member.position(member.assignment()), member.consumer_group_metadata(), WAIT_S)
        end(producer, WAIT_S)


def place_replicas(number):
    return [NUMBERS[number % 3], NUMBERS[(number + 1) % 3]]


def move_replicas():
    """Moves a replica to the other disk of each broker. Then it replaces a follower or the leader of each topic."""
    for machine, topic in zip(NUMBERS, TOPICS):
        disk = next(disk for disk in FOLDER.glob(f"broker-{machine}/data/[ab]") if not (disk / f"{topic}-0").exists())
        wire.move_first_partition(machine, topic, str(disk))
        wait_for(lambda: None if (disk / f"{topic}-0").exists() else f"{topic} is not on {disk}", WAIT_S)
    moves = [{"topic": topic, "partition": 0, "replicas": place_replicas(at + 1 + at % 2)} for at, topic in enumerate(TOPICS)]
    zookeeper = KazooClient(address_of(1), timeout=WAIT_S)
    zookeeper.start(WAIT_S)
    path = zookeeper.create("/admin/reassign_partitions", json.dumps({"version": 1, "partitions": moves}).encode())
    wait_for(lambda: zookeeper.exists(path) and "the reassignment has not ended", WAIT_S)
    zookeeper.stop()


def change_setting(operator, kind, names, key, value):
    operation = admin.AlterConfigOpType.DELETE if value is None else admin.AlterConfigOpType.SET
    entry = admin.ConfigEntry(key, value, incremental_operation=operation)
    finish(operator.incremental_alter_configs([admin.ConfigResource(kind, name, incremental_configs=[entry]) for name in names]))


def use_zookeeper():
    sessions = [open_session(machine, root) for machine, root in zip(NUMBERS * 2, make_names("root", 6))]
    for session in sessions[3:]:
        session.stop()


def use_kafka():
    operator = admin.AdminClient(CLIENT_SETTINGS)
    compacted = {"cleanup.policy": "compact", "segment.ms": "1000"}
    topics = [admin.NewTopic(name, 1, replica_assignment=[place_replicas(at)], config=compacted) for at, name in enumerate(TOPICS)]
    finish(operator.create_topics(topics))
    patterns = zip(make_names("acl", 6), ["literal", "prefixed"] * 3)
    acls = [("topic", name, pattern, f"User:{name}", "*", "read", "allow") for name, pattern in patterns]
    finish(operator.create_acls([admin.AclBinding(*acl) for acl in acls]))
    readers = make_names("reader", 20)
    entities = [{"client-id": readers[0]}, {"user": readers[1]}, {"user": readers[2], "client-id": readers[2]}]
    for entity in [{"client-id": None}, *entities]:
        wire.set_quota(entity, 1e9)
    change_setting(operator, "group", GROUPS["share"], "share.auto.offset.reset", "earliest")
    change_setting(operator, "topic", TOPICS, "leader.replication.throttled.replicas", "*")

    fill_and_compact()
    transact(consume())
    for machine in NUMBERS:
        for reader in readers:
            wire.open_fetch_session(machine, reader, [*TOPICS, f"{reader}-missing"])
        pages = ["/metrics", "/status", f"/status?topic={TOPICS[0]}", f"/status.json?group={GROUPS['classic'][0]}"]
        for page in [*pages, f"/why?topic={TOPICS[0]}&partition=0"]:
            read_page(machine, PAGE_PORTS["broker"], page)
    move_replicas()

    finish(operator.delete_topics(TOPICS))
    finish(operator.delete_acls([admin.AclBindingFilter(*acl) for acl in acls]))
    change_setting(operator, "group", GROUPS["share"], "share.auto.offset.reset", None)
    for entity in entities:
        wire.set_quota(entity, None)
    for machine in NUMBERS:
        wire.open_fetch_session(machine, readers[0], TOPICS)


try:
    {"zookeeper": use_zookeeper, "kafka": use_kafka}[SERVICE]()
except Exception:
    traceback.print_exc()
    os._exit(1)
os._exit(0)
