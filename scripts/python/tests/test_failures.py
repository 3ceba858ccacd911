"""A test stops, kills and pauses servers, and starts them again."""

import socket
from collections.abc import Callable

import pytest
from support import consume, produce, run

from zookeeper_kafka import Broker, Cluster, Member, ServerError, ZooKeeper


@pytest.mark.parametrize(
    ("fail", "recover"), [(Member.stop, Member.start), (Member.kill, Member.start), (Member.pause, Member.resume)]
)
def test_leader_is_replaced_and_returns(
    kafka_cluster: Cluster, fail: Callable[[Member], None], recover: Callable[[Member], None]
) -> None:
    kafka_cluster.create_topic("orders")
    produce(kafka_cluster.bootstrap_servers, "first")
    former = kafka_cluster.leader("orders")

    fail(former)
    leader = kafka_cluster.leader("orders")
    assert leader is not former
    assert not former.is_running
    produce(leader.address, "second")

    recover(former)
    kafka_cluster.wait_until_in_sync()
    lagging = run("kafka-topics", "--bootstrap-server", former.address, "--describe", "--under-replicated-partitions")
    assert lagging == ""
    assert consume(former.address, 2) == ["first", "second"]


def test_topic_and_group_are_created_after_the_controller_is_killed(kafka_cluster: Cluster) -> None:
    kafka_cluster.controller().kill()
    kafka_cluster.create_topic("orders", 3)

    produce(kafka_cluster.bootstrap_servers, "first")
    assert consume(kafka_cluster.bootstrap_servers, 1) == ["first"]


def test_members_start_in_turn_after_all_are_killed(kafka_cluster: Cluster) -> None:
    kafka_cluster.create_topic("orders")
    produce(kafka_cluster.bootstrap_servers, "first")

    for member in kafka_cluster.members:
        member.kill()
    with pytest.raises(ServerError, match="needs a majority"):
        kafka_cluster.leader("orders")

    for member in kafka_cluster.members:
        member.start()
    assert consume(kafka_cluster.bootstrap_servers, 1) == ["first"]


def test_paused_broker_stops_and_keeps_its_records(kafka_broker: Broker) -> None:
    produce(kafka_broker.address, "first")
    kafka_broker.pause()
    kafka_broker.stop()
    with pytest.raises(ServerError, match="broker-1 is down"):
        kafka_broker.resume()

    kafka_broker.start()
    assert consume(kafka_broker.address, 1) == ["first"]
    assert kafka_broker.log().count("Kafka Server started") == 2


def test_killed_zookeeper_keeps_its_port_and_its_znodes(zookeeper_server: ZooKeeper) -> None:
    run("zkCli.sh", "-server", zookeeper_server.address, "create", "/kept", "hello")
    zookeeper_server.kill()

    address = ("127.0.0.1", zookeeper_server.port)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(address)
    with socket.socket() as other, pytest.raises(OSError, match="in use"):
        other.bind(address)

    zookeeper_server.start()
    assert "hello" in run("zookeeper-shell", zookeeper_server.address, "get", "/kept").splitlines()
