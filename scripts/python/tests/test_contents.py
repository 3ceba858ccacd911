"""The wheel installs each program once, and puts only the scripts into PATH."""

import os
from importlib.metadata import distribution

from support import run

from zookeeper_kafka import KAFKA_HOME

WHEEL = distribution("zookeeper-kafka")


def test_wheel_has_each_program_once_and_its_licences() -> None:
    names = [file.name for file in WHEEL.files or []]
    for name in ("broker", "kafka-tools", "zk-server", "zk-cli", "LICENSE", "NOTICE", "py.typed"):
        assert names.count(name) == 1, name
    assert "deploy-planner" not in names
    assert WHEEL.requires is None


def test_each_command_is_a_script() -> None:
    commands = {entry.name for entry in WHEEL.entry_points if entry.group == "console_scripts"}
    scripts = {command.removesuffix(".sh") + ".sh" for command in commands}
    assert scripts == set(os.listdir(KAFKA_HOME / "bin")) - {"kafka-env.sh", "zkEnv.sh"}


def test_scripts_of_the_servers_find_their_programs() -> None:
    assert run("zkServer.sh", "version").startswith("Apache ZooKeeper")
    assert "log.dirs" in run("kafka-server-start.sh", "--check", KAFKA_HOME / "config/server.properties")
