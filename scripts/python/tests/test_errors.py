"""Each failure names its cause, or shows the servers' logs."""

import subprocess
import sys
from pathlib import Path

import pytest

from zookeeper_kafka import Broker, Cluster, ServerError, ZooKeeper


@pytest.mark.parametrize(("start", "key"), [(Cluster, "num.partitions"), (ZooKeeper, "tickTime")])
def test_failed_start_shows_the_log(start: type[Cluster | ZooKeeper], key: str) -> None:
    with pytest.raises(ServerError, match=f"(?s)The log of .*{key}"):
        start({key: "many"})


@pytest.mark.parametrize(("start", "key"), [(Broker, "num.partitons"), (ZooKeeper, "tickTme")])
def test_misspelled_key_causes_a_warning(start: type[Broker | ZooKeeper], key: str) -> None:
    with pytest.warns(UserWarning, match=f"{key} .*did you mean"):
        start({key: 3}).close()


def test_failed_restart_shows_the_log(kafka_broker: Broker) -> None:
    kafka_broker.kill()
    (kafka_broker.folder / "data/meta.properties").unlink()

    with pytest.raises(ServerError, match=r"(?s)broker-1 has ended.*No `meta.properties` found"):
        kafka_broker.start()


def test_slow_start_times_out() -> None:
    with pytest.raises(ServerError, match="timed out after 0 s"):
        Cluster(timeout=0)


def test_mistakes_with_topics_are_named(kafka_broker: Broker) -> None:
    kafka_broker.create_topic("orders")

    with pytest.raises(ServerError, match="already exists"):
        kafka_broker.create_topic("orders")
    with pytest.raises(ServerError, match=r"(?i)replication factor"):
        kafka_broker.create_topic("copies", replicas=2)
    with pytest.raises(ServerError, match="partition 1 of the topic orders does not exist"):
        kafka_broker.leader("orders", 1)


def test_failed_block_prints_the_log(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(KeyError), ZooKeeper():
        raise KeyError

    assert "Starting server" in capsys.readouterr().err


def test_failed_test_shows_the_log(tmp_path: Path) -> None:
    (tmp_path / "test_failing.py").write_text("def test_fails(zookeeper_server): assert False\n")
    result = subprocess.run([sys.executable, "-m", "pytest"], cwd=tmp_path, capture_output=True, text=True)

    assert "1 failed" in result.stdout
    assert result.stdout.count("Starting server") == 1
