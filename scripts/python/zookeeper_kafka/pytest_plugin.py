"""The fixtures. pytest finds this module through the wheel's entry point."""

from __future__ import annotations

from collections.abc import Generator, Iterator
from typing import TYPE_CHECKING

import pytest

from . import Broker, Cluster, Settings, ZooKeeper
from ._sandbox import open_sandboxes

if TYPE_CHECKING:
    from pluggy import Result


@pytest.fixture
def kafka_settings() -> Settings:
    """Keys of server.properties for kafka_broker and kafka_cluster. Override or parametrize this fixture."""
    return {}


@pytest.fixture
def zookeeper_settings() -> Settings:
    """Keys of zoo.cfg for zookeeper_server. Override or parametrize this fixture."""
    return {}


@pytest.fixture
def kafka_broker(kafka_settings: Settings) -> Iterator[Broker]:
    """A new Kafka broker."""
    with Broker(kafka_settings) as broker:
        yield broker


@pytest.fixture
def kafka_cluster(kafka_settings: Settings) -> Iterator[Cluster]:
    """A new Kafka cluster of three members, which the test can stop, kill, pause and start."""
    with Cluster(kafka_settings) as cluster:
        yield cluster


@pytest.fixture
def zookeeper_server(zookeeper_settings: Settings) -> Iterator[ZooKeeper]:
    """A new ZooKeeper server."""
    with ZooKeeper(zookeeper_settings) as server:
        yield server


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport() -> Generator[None, Result[pytest.TestReport], None]:
    """Adds the logs of all open servers to the report of a failure, also those of the user's own fixtures."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        report.sections.extend(("Captured server logs", sandbox.format_logs()) for sandbox in open_sandboxes)
