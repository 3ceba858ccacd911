"""Configures ZooKeeper and a broker on each machine, and reports their roles and their health. Both sides get the same files."""

import io
import logging
import re
import socket
import struct
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from machines import NUMBERS, address_of
from servers import Server

ZOOKEEPER_PORT, KAFKA_PORT = 2181, 9092
ZOOKEEPERS = ",".join(f"{address_of(machine)}:{ZOOKEEPER_PORT}" for machine in NUMBERS)
BROKERS = ",".join(f"{address_of(machine)}:{KAFKA_PORT}" for machine in NUMBERS)
# The limits of conf/cluster/zoo.cfg and of conf/zoo_sample.cfg, by their tickTime.
TICK_LIMITS = {500: ["initLimit=80", "syncLimit=20", "maxSessionTimeout=40000"], 2000: ["initLimit=10", "syncLimit=5"]}
CHECKED_TOPICS = ["idempotent", "transactional"]
INTERNAL_TOPICS = ["__consumer_offsets", "__transaction_state"]
TOPICS = [*CHECKED_TOPICS, *INTERNAL_TOPICS, "bulk"]
# Each broker leads one partition of each topic. So a fault hits the same share of the clients on any machine.
REPLICAS = [[1, 2, 3], [2, 3, 1], [3, 1, 2]]
SHARED_BROKER_SETTINGS = [
    "min.insync.replicas=2",
    "auto.create.topics.enable=false",
    f"offsets.topic.num.partitions={len(REPLICAS)}",
    f"transaction.state.log.num.partitions={len(REPLICAS)}",
    "group.initial.rebalance.delay.ms=0",
    # The preferred leaders return before the next round.
    "leader.imbalance.check.interval.seconds=5",
    # The default does not fit into a small heap.
    "log.cleaner.dedupe.buffer.size=4194304",
]
START_WAIT_S = 120
METADATA_KEY = 3
CLIENT_SETTINGS = {"bootstrap.servers": BROKERS, "logger": logging.getLogger("librdkafka"), "log_level": 0}


class Unhealthy(Exception):
    """The cluster has not reached a state in time."""


def wait_for(find_problem, seconds):
    """Waits until a function returns no problem."""
    deadline = time.monotonic() + seconds
    while problem := find_problem():
        if time.monotonic() > deadline:
            raise Unhealthy(f"{problem} after {seconds} s")
        time.sleep(0.3)


def zookeeper_settings(data, tick_ms):
    members = [f"server.{machine}={address_of(machine)}:2888:3888" for machine in NUMBERS]
    common = [f"clientPort={ZOOKEEPER_PORT}", "maxClientCnxns=0", "admin.enableServer=false"]
    return [f"dataDir={data}", f"tickTime={tick_ms}", *TICK_LIMITS[tick_ms], *common, *members]


def broker_settings(data, machine):
    return [
        f"broker.id={machine}",
        f"listeners=PLAINTEXT://{address_of(machine)}:{KAFKA_PORT}",
        f"log.dirs={data}",
        f"zookeeper.connect={ZOOKEEPERS}",
        *SHARED_BROKER_SETTINGS,
    ]


def ask_mode(machine):
    """Returns "leader" or "follower", or None if a ZooKeeper server does not serve."""
    try:
        with socket.create_connection((address_of(machine), ZOOKEEPER_PORT), 2) as connection:
            connection.sendall(b"srvr")
            mode = re.search(r"Mode: (\w+)", connection.makefile().read())
            return mode and mode[1]
    except OSError:
        return None


def ask_metadata(machine):
    # A new client has no connection that a fault has left hanging.
    admin = AdminClient({**CLIENT_SETTINGS, "bootstrap.servers": f"{address_of(machine)}:{KAFKA_PORT}"})
    try:
        return admin.list_topics(timeout=2)
    except KafkaException:
        return None


def find_ensemble_problem(machines=NUMBERS):
    return next((f"ZooKeeper {machine} does not serve" for machine in machines if not ask_mode(machine)), None)


def find_broker_problem(machines=NUMBERS, topics=TOPICS):
    for machine in machines:
        metadata = ask_metadata(machine)
        if not metadata or sorted(metadata.brokers) != machines or metadata.controller_id not in machines:
            return f"broker {machine} does not report all brokers and a controller"
        for topic in topics:
            partitions = metadata.topics[topic].partitions if topic in metadata.topics else {}
            for number, replicas in enumerate(REPLICAS):
                state = partitions.get(number)
                if not state or sorted(state.isrs) != NUMBERS or state.leader != replicas[0]:
                    return f"broker {machine} does not report the whole ISR and the preferred leader of {topic}-{number}"
    return None


def find_roles():
    """Returns the machines of each role of a plan."""
    leader = next((machine for machine in NUMBERS if ask_mode(machine) == "leader"), None)
    controller = next((metadata.controller_id for metadata in map(ask_metadata, NUMBERS) if metadata), None)
    if leader is None or controller not in NUMBERS:
        raise Unhealthy("the leader or the controller is missing between two rounds")
    # A machine without either role exists in every cluster, so both sides can choose it.
    plain = min(set(NUMBERS) - {leader, controller})
    return {"leader": [leader], "follower": [plain], "controller": [controller], "broker": [plain], "all": NUMBERS}


class Survivors:
    """Asks the machines that a fault of one machine spares. It connects before that fault."""

    def __init__(self, failed):
        self.machines = [machine for machine in NUMBERS if machine != failed]
        self.connection = socket.create_connection((address_of(self.machines[0]), KAFKA_PORT), 10)

    def has_zookeeper_leader(self):
        return sorted(ask_mode(machine) or "" for machine in self.machines) == ["follower", "leader"]

    def has_partition_leaders(self):
        """Sends Metadata of version 0 itself, because librdkafka might ask the broker that has failed."""
        topic = CHECKED_TOPICS[0].encode()
        request = struct.pack(">hhihih", METADATA_KEY, 0, 0, 0, 1, len(topic)) + topic
        self.connection.sendall(struct.pack(">i", len(request)) + request)
        with self.connection.makefile("rb") as answer:
            (size,) = struct.unpack(">i", answer.read(4))
            partitions = io.BytesIO(answer.read(size).partition(topic)[2])

        def read(layout):
            return struct.unpack(layout, partitions.read(struct.calcsize(layout)))

        leaders = []
        for _ in range(*read(">i")):
            leaders.append(read(">hii")[2])
            for _replicas_and_isr in range(2):
                read(f">{read('>i')[0]}i")
        return len(leaders) == len(REPLICAS) and all(leader in self.machines for leader in leaders)


def create_topics():
    admin = AdminClient(CLIENT_SETTINGS)
    configs = dict.fromkeys(INTERNAL_TOPICS, {"cleanup.policy": "compact"})
    topics = [NewTopic(name, len(REPLICAS), replica_assignment=REPLICAS, config=configs.get(name, {})) for name in TOPICS]
    for creation in admin.create_topics(topics, operation_timeout=30).values():
        creation.result()


def read_stored():
    """Returns the committed records of the checked topics, with each partition's in their order."""
    settings = {"enable.auto.commit": False, "enable.partition.eof": True, "isolation.level": "read_committed"}
    consumer = Consumer(CLIENT_SETTINGS | settings | {"group.id": "ledger"})
    unfinished = {(topic, number) for topic in CHECKED_TOPICS for number in range(len(REPLICAS))}
    consumer.assign([TopicPartition(topic, number, 0) for topic, number in unfinished])
    stored = []
    while unfinished:
        message = consumer.poll(60)
        if message is None:
            raise Unhealthy(f"the partitions {sorted(unfinished)} cannot be read to their end")
        if not message.error():
            stored.append(message.value().decode())
        elif message.error().code() == KafkaError._PARTITION_EOF:
            unfinished.discard((message.topic(), message.partition()))
    consumer.close()
    return stored


def command_of(commands, service, machine):
    """Returns the command of a service, unless the machine has one of its own."""
    return commands.get(f"{service}-{machine}", commands[service])


def start_servers(machines, commands, tick_ms, further_settings, journal):
    """Starts a healthy cluster with its topics, and returns its servers by service and machine."""
    servers = {}
    for machine in NUMBERS:
        card = machines.card_of(machine)
        (card / "data/zookeeper").mkdir(parents=True)
        (card / "data/zookeeper/myid").write_text(f"{machine}\n")
        for service, file, settings in [
            ("zookeeper", card / "zoo.cfg", zookeeper_settings(card / "data/zookeeper", tick_ms)),
            ("broker", card / "server.properties", broker_settings(card / "data/broker", machine)),
        ]:
            file.write_text("\n".join(settings + further_settings.get(service, [])) + "\n")
            command = machines.command_on(machine, [*command_of(commands, service, machine), file])
            servers[service, machine] = Server(f"{service}-{machine}", command, card / f"{service}.log", journal)
    # This order gives both sides the same roles: machine 3 leads the ensemble, and machine 1 is the controller.
    for service, added, find_problem in [
        ("zookeeper", [3, 2], lambda: find_ensemble_problem([2, 3])),
        ("zookeeper", [1], find_ensemble_problem),
        ("broker", [1], lambda: find_broker_problem([1], topics=[])),
        ("broker", [2, 3], lambda: find_broker_problem(topics=[])),
    ]:
        for machine in added:
            servers[service, machine].start()
        wait_for(find_problem, START_WAIT_S)
    create_topics()
    wait_for(find_broker_problem, START_WAIT_S)
    return servers
