"""The fixtures. pytest finds this module through the wheel's entry point.

Markers configure the servers. So do fixtures with the markers' names, as in version 1.2.0. But many projects have
fixtures of these names for their clients, and the servers must not take those.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator, Mapping
from typing import TYPE_CHECKING, Any

import pytest

from . import Broker, Cluster, Settings, ZooKeeper
from ._sandbox import open_sandboxes

if TYPE_CHECKING:
    from pluggy import Result

# The name of each marker, with the fixtures that it configures.
_MARKERS = {"kafka_settings": {"kafka_broker", "kafka_cluster"}, "zookeeper_settings": {"zookeeper_server"}}
_CLIENT_KEYS = {"bootstrap.servers", "bootstrap_servers", "group.id", "group_id", "hosts"}


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "kafka_settings(settings, port, users, timeout): arguments of the brokers")
    config.addinivalue_line("markers", "zookeeper_settings(settings, port, timeout): arguments of zookeeper_server")


@pytest.fixture
def kafka_broker(request: pytest.FixtureRequest, _servers_kafka_settings: object) -> Iterator[Broker]:
    """A new Kafka broker."""
    with Broker(**_read_arguments(request, "kafka_settings", _servers_kafka_settings)) as broker:
        yield broker


@pytest.fixture
def kafka_cluster(request: pytest.FixtureRequest, _servers_kafka_settings: object) -> Iterator[Cluster]:
    """A new Kafka cluster of three members, which the test can stop, kill, pause and start."""
    with Cluster(**_read_arguments(request, "kafka_settings", _servers_kafka_settings)) as cluster:
        yield cluster


@pytest.fixture
def zookeeper_server(request: pytest.FixtureRequest, _servers_zookeeper_settings: object) -> Iterator[ZooKeeper]:
    """A new ZooKeeper server."""
    with ZooKeeper(**_read_arguments(request, "zookeeper_settings", _servers_zookeeper_settings)) as server:
        yield server


def _read_arguments(request: pytest.FixtureRequest, name: str, of_fixture: object) -> dict[str, Any]:
    """Merges the markers of a test, of its class and of its module. The nearest one wins."""
    arguments: dict[str, Any] = {}
    for marker in reversed(list(request.node.iter_markers(name))):
        options = dict(marker.kwargs)
        layers = [*marker.args, options.pop("settings")] if "settings" in options else marker.args
        for settings in layers:
            arguments.setdefault("settings", {}).update(settings)
        arguments.update(options)

    if isinstance(of_fixture, Mapping) and _CLIENT_KEYS.isdisjoint(of_fixture):
        arguments.setdefault("settings", of_fixture)
    return arguments


@pytest.fixture
def kafka_settings() -> Settings:
    """Keys of server.properties. Prefer the marker of this name."""
    return {}


@pytest.fixture
def zookeeper_settings() -> Settings:
    """Keys of zoo.cfg. Prefer the marker of this name."""
    return {}


@pytest.fixture
def _servers_kafka_settings(kafka_settings: object) -> object:
    return kafka_settings


@pytest.fixture
def _servers_zookeeper_settings(zookeeper_settings: object) -> object:
    return zookeeper_settings


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    """Gives the servers our empty settings if the project's fixture of that name itself needs the servers."""
    # pytest has no public view of a test's fixtures. Without this private one, it reports the cycle.
    definitions = getattr(getattr(item, "_request", None), "_arg2fixturedefs", {})
    for name, servers in _MARKERS.items():
        if not servers.isdisjoint(_find_dependencies(name, definitions)):
            definitions[f"_servers_{name}"] = [one for one in definitions[name] if one.func.__module__ == __name__]


def _find_dependencies(name: str, definitions: Mapping[str, Any]) -> set[str]:
    found = {name}
    waiting = [name]
    while waiting:
        # The last definition applies. It reaches the previous one by asking for its own name.
        for definition in reversed(definitions.get(waiting.pop(), ())):
            waiting.extend(set(definition.argnames) - found)
            found.update(definition.argnames)
            if definition.argname not in definition.argnames:
                break
    return found


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport() -> Generator[None, Result[pytest.TestReport], None]:
    """Adds the logs of all open servers to the report of a failure, also those of the user's own fixtures."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        report.sections.extend(("Captured server logs", sandbox.format_logs()) for sandbox in open_sandboxes)
