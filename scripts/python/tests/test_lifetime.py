"""The servers live as long as the process that has started them, and no longer."""

import os
import signal
import subprocess
import sys
import textwrap
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from support import TIMEOUT_S, find_processes, is_clean, wait_until

from zookeeper_kafka import Broker, ServerError, ZooKeeper


def start_python(code: str, prelude: str = "") -> subprocess.Popen[bytes]:
    program = prelude + "import os, signal, sys\nfrom zookeeper_kafka import *\n" + textwrap.dedent(code)
    command = [sys.executable, "-uc", program]
    return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True)


def find_jps_entries(pids: list[int]) -> list[Path]:
    return [entry for pid in pids for entry in Path("/tmp").glob(f"hsperfdata_*/{pid}")]


@pytest.mark.parametrize("kill", [os.kill, os.killpg])
def test_nothing_stays_after_a_kill_with_a_paused_member_and_a_forked_child(
    parent: Path, kill: Callable[[int, int], None]
) -> None:
    code = """
        Cluster().members[0].pause()
        ZooKeeper()
        if os.fork() == 0:
            os.setsid()
            print("ready")
        sys.stdin.read()
    """
    with start_python(code) as owner:
        assert owner.stdout is not None
        assert owner.stdout.readline() == b"ready\n"
        # These are three brokers, their voters, ZooKeeper and two guards.
        pids = find_processes(parent)
        assert len(pids) == 9

        kill(owner.pid, signal.SIGKILL)
        wait_until(lambda: is_clean(parent))
        assert find_jps_entries(pids) == []


def test_nothing_stays_after_a_kill_during_the_start(parent: Path) -> None:
    with start_python("Cluster(); sys.stdin.read()") as owner:
        wait_until(lambda: any(parent.glob("*/*/pid")))
        owner.kill()
        wait_until(lambda: is_clean(parent))


def test_broker_outlives_an_interrupt_and_the_exit_of_a_forked_child() -> None:
    code = """
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with Broker() as broker:
            try:
                os.killpg(0, signal.SIGINT)
                signal.pause()
            except KeyboardInterrupt:
                print("interrupted")

            if os.fork() == 0:
                sys.exit()
            os.wait()

            broker.create_topic("orders")
            print(broker.is_running)
    """
    with start_python(code) as owner:
        output, _ = owner.communicate(timeout=TIMEOUT_S)
    assert output == b"interrupted\nTrue\n"


def test_broker_outlives_the_thread_that_has_started_it() -> None:
    with ThreadPoolExecutor() as threads:
        broker = threads.submit(Broker).result()

    with broker:
        broker.create_topic("orders")
        assert broker.leader("orders") is broker


def test_closed_server_leaves_nothing_and_does_not_start(parent: Path) -> None:
    with ZooKeeper() as server:
        pids = find_processes(parent)
        server.pause()
        server.close()
        assert is_clean(parent)
        assert find_jps_entries(pids) == []

    with pytest.raises(ServerError, match="closed"):
        server.start()


def test_servers_start_pause_and_end_under_gevent() -> None:
    code = """
        with ZooKeeper(), Broker() as broker:
            broker.pause()
            gevent.idle()
            broker.pause()
            broker.stop()
            print((broker.folder / "pid").exists())
            broker.start()
            print(broker.is_running)
    """
    with start_python(code, prelude="import gevent.monkey; gevent.monkey.patch_all()\n") as owner:
        output, _ = owner.communicate(timeout=TIMEOUT_S)
    assert output == b"False\nTrue\n"
