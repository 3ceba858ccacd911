"""Helpers for the tests, which run on an installed wheel and use its own tools as clients."""

import os
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

TIMEOUT_S = 120


def run(*command: str | Path, text: str = "") -> str:
    return subprocess.check_output(command, input=text, encoding="utf-8", timeout=TIMEOUT_S)


def produce(address: str, record: str, *options: str | Path) -> None:
    command = ["kafka-console-producer.sh", "--bootstrap-server", address, "--topic", "orders", "--sync"]
    patience = ["--message-send-max-retries", "1000"]
    run(*command, "--request-required-acks", "all", *patience, *options, text=f"{record}\n")


def consume(address: str, count: int, *options: str | Path) -> list[str]:
    command = ["kafka-console-consumer.sh", "--bootstrap-server", address, "--topic", "orders", "--from-beginning"]
    return run(*command, "--max-messages", str(count), *options).splitlines()


def wait_until(condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)


def find_processes(folder: Path) -> list[int]:
    """Returns the processes that work below a folder, or that name it in their arguments."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            works_there = os.readlink(process / "cwd").startswith(f"{folder}/")
            if works_there or bytes(folder) + b"/" in (process / "cmdline").read_bytes():
                found.append(int(process.name))
    return found


def is_clean(folder: Path) -> bool:
    return not find_processes(folder) and not os.listdir(folder)
