"""The fixtures. pytest finds this module through the wheel's entry point. Markers configure the servers."""

import warnings
from collections.abc import Generator, Iterator
from typing import Any

import pytest

from . import Broker, Cluster, ZooKeeper
from ._sandbox import open_sandboxes


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "kafka_settings(settings, port, users, timeout): arguments of the brokers")
    config.addinivalue_line("markers", "zookeeper_settings(settings, port, timeout): arguments of zookeeper_server")


@pytest.fixture
def kafka_broker(request: pytest.FixtureRequest) -> Iterator[Broker]:
    """A new Kafka broker."""
    with Broker(**_read_arguments(request, "kafka_settings")) as broker:
        yield broker


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """A new Kafka cluster of three members, which the test can stop, kill, pause and start."""
    with Cluster(**_read_arguments(request, "kafka_settings")) as cluster:
        yield cluster


@pytest.fixture
def zookeeper_server(request: pytest.FixtureRequest) -> Iterator[ZooKeeper]:
    """A new ZooKeeper server."""
    with ZooKeeper(**_read_arguments(request, "zookeeper_settings")) as server:
        yield server


def _read_arguments(request: pytest.FixtureRequest, name: str) -> dict[str, Any]:
    """Merges the markers of a test, of its class and of its module. The nearest one wins."""
    markers = list(request.node.iter_markers(name))
    if not markers and _has_unused_fixture(request, name):
        warnings.warn(f"The servers ignore the fixture {name}. Use the marker of that name.", stacklevel=1)

    arguments: dict[str, Any] = {}
    for marker in reversed(markers):
        options = dict(marker.kwargs)
        layers = [*marker.args, options.pop("settings")] if "settings" in options else marker.args
        for settings in layers:
            arguments.setdefault("settings", {}).update(settings)
        arguments.update(options)
    return arguments


def _has_unused_fixture(request: pytest.FixtureRequest, name: str) -> bool:
    """Whether the project has a fixture of this name, for which the test does not ask."""
    fixtures = request.config.pluginmanager.get_plugin("funcmanage")
    return name not in request.fixturenames and bool(fixtures and fixtures.getfixturedefs(name, request.node))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport() -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the logs of all open servers to the report of a failure, also those of the user's own fixtures."""
    report = yield
    if report.failed:
        report.sections.extend(("Captured server logs", sandbox.format_logs()) for sandbox in open_sandboxes)
    return report
