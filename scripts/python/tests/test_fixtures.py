"""Markers configure the servers, and a project's own fixtures of those names do not."""

import pytest

from zookeeper_kafka import Broker, Settings, ZooKeeper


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
    @pytest.fixture
    def kafka_settings(self) -> Settings:
        return {"compression.type": "lz4"}

    def test_fixture_is_left_to_the_test(self, kafka_broker: Broker, kafka_settings: Settings) -> None:
        assert "compression.type=lz4" not in read_file(kafka_broker)

    def test_unused_fixture_gets_a_warning(self, request: pytest.FixtureRequest) -> None:
        with pytest.warns(UserWarning, match="ignore the fixture kafka_settings"):
            broker = request.getfixturevalue("kafka_broker")
        assert "compression.type=lz4" not in read_file(broker)

    @pytest.mark.filterwarnings("error")
    @pytest.mark.kafka_settings
    def test_empty_marker_ends_the_warning(self, kafka_broker: Broker) -> None:
        assert kafka_broker.is_running
