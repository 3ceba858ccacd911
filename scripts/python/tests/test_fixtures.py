"""Markers and the released fixtures configure the servers, and a project's own fixtures of those names do not."""

from __future__ import annotations

import pytest

from zookeeper_kafka import Broker, Settings, ZooKeeper

OF_SERVER = {"compression.type": "lz4"}


def read_file(broker: Broker) -> list[str]:
    return (broker.folder / "server.properties").read_text().splitlines()


@pytest.mark.kafka_settings({"broker.rack": "class", "num.partitions": 7})
class TestFixturesThatNeedTheServers:
    @pytest.fixture
    def address(self, kafka_broker: Broker) -> str:
        return kafka_broker.address

    @pytest.fixture
    def kafka_settings(self, address: str) -> Settings:
        return {"url": address}

    @pytest.fixture
    def zookeeper_settings(self, zookeeper_server: ZooKeeper) -> str:
        return zookeeper_server.address

    @pytest.mark.kafka_settings({"broker.rack": "test"})
    def test_server_comes_first(self, kafka_broker: Broker, kafka_settings: Settings) -> None:
        assert kafka_settings == {"url": kafka_broker.address}
        assert {"broker.rack=test", "num.partitions=7"} <= set(read_file(kafka_broker))

    def test_server_comes_last(self, zookeeper_settings: str, zookeeper_server: ZooKeeper) -> None:
        assert zookeeper_settings == zookeeper_server.address


class TestIndependentFixtures:
    @pytest.fixture(params=[OF_SERVER, {**OF_SERVER, "bootstrap.servers": "localhost"}, object()])
    def kafka_settings(self, request: pytest.FixtureRequest) -> object:
        return request.param

    def test_only_settings_of_a_server_apply(self, kafka_broker: Broker, request: pytest.FixtureRequest) -> None:
        is_of_server = request.getfixturevalue("kafka_settings") is OF_SERVER
        assert ("compression.type=lz4" in read_file(kafka_broker)) == is_of_server
