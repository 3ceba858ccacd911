"""The user's settings apply, and the user's environment does not."""

import os
import socket
from contextlib import suppress
from pathlib import Path

import pytest
from support import consume, find_processes, produce, run

from zookeeper_kafka import Broker, Cluster, ServerError, ZooKeeper

LOGIN = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_a="b";'


def find_listening_hosts(pids: list[int]) -> list[str]:
    """Returns the host of each listening socket, in the kernel's hexadecimal form."""
    files = set()
    for pid in pids:
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with suppress(FileNotFoundError):
                files.add(os.readlink(descriptor))

    listening = "0A"
    rows = [line.split() for table in Path("/proc/net").glob("tcp*") for line in table.read_text().splitlines()]
    addresses = {row[1] for row in rows if row[3] == listening and f"socket:[{row[9]}]" in files}
    return [address.split(":")[0] for address in addresses]


@pytest.mark.kafka_settings({"broker.rack": "é\\😀", "auto.create.topics.enable": False})
def test_settings_reach_the_broker_and_the_topic(kafka_broker: Broker) -> None:
    describe = ["--bootstrap-server", kafka_broker.address, "--describe"]
    settings = run("kafka-configs.sh", *describe, "--all", "--broker", "1")
    assert "broker.rack=é\\😀 " in settings
    assert "auto.create.topics.enable=false " in settings

    kafka_broker.create_topic("orders", 4, settings={"retention.ms": 1234})
    topic = run("kafka-topics.sh", *describe)
    assert "PartitionCount: 4" in topic
    assert "retention.ms=1234" in topic


@pytest.mark.zookeeper_settings({"tickTime": 123, "4lw.commands.whitelist": "conf"})
def test_settings_reach_zookeeper(zookeeper_server: ZooKeeper) -> None:
    tool = ["kafka-run-class.sh", "org.apache.zookeeper.client.FourLetterWordMain"]
    assert "tickTime=123" in run(*tool, "127.0.0.1", str(zookeeper_server.port), "conf")


def test_clients_log_in(tmp_path: Path) -> None:
    settings = {
        "listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN",
        "listener.name.client.plain.sasl.jaas.config": LOGIN,
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "super.users": "User:ANONYMOUS;User:a",
    }
    client = tmp_path / "client.properties"
    client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={LOGIN}\n")

    with Broker(settings) as broker:
        broker.create_topic("orders")
        produce(broker.address, "first", "--producer.config", client)
        assert consume(broker.address, 1, "--consumer.config", client) == ["first"]


@pytest.mark.parametrize(("start", "key"), [(Broker, "listeners"), (Cluster, "log.dirs"), (ZooKeeper, "dataLogDir")])
def test_keys_for_ports_and_folders_are_refused(start: type[Broker | Cluster | ZooKeeper], key: str) -> None:
    with pytest.raises(ValueError, match=f"{key} cannot be set"):
        start({key: "other"})


def test_servers_ignore_the_environment_and_listen_on_loopback(parent: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("KAFKA_OPTS", "SERVER_JVMFLAGS", "JAVA_TOOL_OPTIONS"):
        monkeypatch.setenv(name, f"-Djava.security.auth.login.config={parent}/missing")
    monkeypatch.setenv("JMX_PORT", "9999")
    monkeypatch.setenv("LOG_DIR", str(parent))
    monkeypatch.setenv("PATH", str(parent))

    with Broker(), ZooKeeper():
        assert find_listening_hosts(find_processes(parent)) == ["0100007F"] * 4


@pytest.mark.kafka_settings(users={"alice": "a, [b]=c"})
@pytest.mark.parametrize("mechanism", ["SCRAM-SHA-256", "SCRAM-SHA-512"])
def test_user_logs_in_from_the_start(kafka_broker: Broker, mechanism: str, tmp_path: Path) -> None:
    login = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="a, [b]=c";'
    client = tmp_path / "client.properties"
    client.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config={login}\n")

    assert "Cluster ID" in run("kafka-cluster.sh", "cluster-id", "-b", kafka_broker.address, "--config", client)


def test_chosen_port_serves_one_server_after_the_other() -> None:
    with socket.socket() as reservation:
        reservation.bind(("127.0.0.1", 0))
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        port = reservation.getsockname()[1]

        with ZooKeeper(port=port), pytest.raises(ServerError, match=f"port {port} .* cannot be used"):
            Cluster(port=port)
        with Broker(port=port):
            assert "Cluster ID" in run("kafka-cluster.sh", "cluster-id", "-b", f"127.0.0.1:{port}")
