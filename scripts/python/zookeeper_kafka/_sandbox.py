"""The folder, the ports and the processes of some servers, and their common lifetime."""

import os
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Self

from ._processes import LOG_FILE, POLL_INTERVAL_S, Guard, ProcessGroup

HOST = "127.0.0.1"
# The voters wait 40 s for a leader that was paused during its election.
DEFAULT_TIMEOUT_S = 120.0
_SHOWN_LOG_LINES = 40

open_sandboxes: list[Sandbox] = []


class ServerError(RuntimeError):
    """A server has not started, has refused a request, or has not reached a state in time."""


class Sandbox:
    def __init__(self, timeout: float) -> None:
        self.timeout = timeout
        self.folder = Path(tempfile.gettempdir(), f"zookeeper-kafka-{os.urandom(12).hex()}").absolute()
        self._reservations: list[socket.socket] = []
        self._groups: list[ProcessGroup] = []

        # The guard starts before the folder exists, so that no kill leaves the folder behind.
        self._guard = Guard(self.folder)
        open_sandboxes.append(self)
        with self.closing_on_error():
            self.folder.mkdir(mode=0o700)

    def check_open(self) -> None:
        if self not in open_sandboxes:
            raise ServerError("These servers are closed, or another process has started them.")

    def reserve_port(self, port: int = 0) -> int:
        """Returns a port that the kernel assigns to no other socket, also while its server is down."""
        # This socket never listens, so a server with SO_REUSEADDR can listen on its port.
        reservation = socket.socket()
        self._reservations.append(reservation)

        # A chosen port may still have the closed connections of the previous test.
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, port != 0)
        try:
            reservation.bind((HOST, port))
        except OSError as error:
            raise ServerError(f"The port {port} of {HOST} cannot be used: {error.strerror}.") from error
        reservation.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        return int(reservation.getsockname()[1])

    def spawn(self, command: Sequence[str | Path], folder: Path) -> ProcessGroup:
        group = ProcessGroup(command, folder, self._guard)
        self._groups.append(group)
        return group

    def wait_for[Result](self, subject: str, find: Callable[[], Result | None]) -> Result:
        """Returns the first result of `find` that is true."""
        self.check_open()
        deadline = time.monotonic() + self.timeout
        while not (found := find()):
            if time.monotonic() > deadline:
                raise self.make_error(f"The wait for {subject} has timed out after {self.timeout:g} s.")
            time.sleep(POLL_INTERVAL_S)
        return found

    def make_error(self, message: str) -> ServerError:
        return ServerError(f"{message}\n\n{self.format_logs()}")

    def format_logs(self) -> str:
        """Returns the last lines of each server's log."""
        lines = []
        for file in sorted(self.folder.glob(f"*/{LOG_FILE}")):
            log = file.read_text(encoding="utf-8", errors="replace")
            lines.append(f"The log of {file.parent.name} ends with:")
            lines.extend(f"  {line}" for line in log.splitlines()[-_SHOWN_LOG_LINES:])
        return "\n".join(lines)

    @contextmanager
    def closing_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self.close()
            raise

    def close(self) -> None:
        if self not in open_sandboxes:
            return

        try:
            for group in self._groups:
                group.kill()
            self._guard.clean_up()
        finally:
            self.release()

    def release(self) -> None:
        """Closes this process's copies of the guard's pipe and of the ports."""
        open_sandboxes.remove(self)
        self._guard.pipe.close()
        for reservation in self._reservations:
            reservation.close()


class SandboxOwner:
    """A context manager that closes its servers. If its block raises an error, it first prints their logs."""

    _sandbox: Sandbox

    def close(self) -> None:
        """Ends the servers, and removes their data and logs."""
        self._sandbox.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        # A ServerError explains itself, and the others are not failures.
        needs_no_logs = isinstance(error, (ServerError, KeyboardInterrupt, SystemExit, GeneratorExit))
        try:
            if error is not None and not needs_no_logs:
                print(self._sandbox.format_logs(), file=sys.stderr)
        finally:
            self.close()


def _release_all() -> None:
    for sandbox in open_sandboxes.copy():
        sandbox.release()


# A forked child must neither keep the servers alive nor end them.
os.register_at_fork(after_in_child=_release_all)
