"""The operations that all servers have."""

import re
import warnings
from abc import ABC, abstractmethod
from collections.abc import Sequence
from pathlib import Path

from ._processes import LOG_FILE, ProcessGroup
from ._sandbox import HOST, Sandbox, ServerError


class Server(ABC):
    """A server that keeps its address and its data from one start to the next."""

    port: int
    address: str
    """The address for clients, as `127.0.0.1:PORT`."""
    folder: Path
    """The folder with the server's configuration, data and log."""

    def __init__(self, sandbox: Sandbox, name: str, command: Sequence[str | Path], port: int) -> None:
        self._sandbox = sandbox
        self._name = name
        self._command = command
        self._processes: ProcessGroup | None = None
        self._is_paused = False

        self.port = sandbox.reserve_port(port)
        self.address = f"{HOST}:{self.port}"
        self.folder = sandbox.folder / name
        self.folder.mkdir()

    def __repr__(self) -> str:
        return f"<{self._name} at {self.address}>"

    @property
    def is_running(self) -> bool:
        """Whether the server has a process that is not paused."""
        return self._processes is not None and not self._processes.has_ended() and not self._is_paused

    def start(self) -> None:
        """Starts a server that is down, or resumes a paused one, and waits until it serves."""
        if self._find_processes() is None:
            self._spawn()
        else:
            self._continue()
        self._wait_until_ready()

    def stop(self) -> None:
        """Shuts the server down with SIGTERM, and waits for its end. A broker first hands its partitions over."""
        if processes := self._find_processes():
            self._continue()
            processes.terminate()
            self._sandbox.wait_for(f"the end of {self._name}", processes.has_ended)
        self.kill()

    def kill(self) -> None:
        """Ends the server at once with SIGKILL, as in a crash."""
        self._sandbox.check_open()
        processes = self._processes
        self._processes = None
        self._is_paused = False
        if processes is not None:
            processes.kill()

    def pause(self) -> None:
        """Freezes the server with SIGSTOP. Its connections stay open, and get no answers."""
        processes = self._require_processes()
        self._is_paused = True
        processes.pause()

    def resume(self) -> None:
        """Lets a paused server continue, and waits until it serves."""
        self._continue()
        self._wait_until_ready()

    def log(self) -> str:
        """Returns the log of all starts of this server."""
        self._sandbox.check_open()
        return (self.folder / LOG_FILE).read_text(encoding="utf-8", errors="replace")

    @abstractmethod
    def _wait_until_ready(self) -> None: ...

    def _spawn(self) -> None:
        # A server that has ended by itself is not reaped yet.
        self.kill()
        self._processes = self._sandbox.spawn(self._command, self.folder)

    def _continue(self) -> None:
        self._require_processes().resume()
        self._is_paused = False

    def _find_processes(self) -> ProcessGroup | None:
        self._sandbox.check_open()
        if self._processes is None or self._processes.has_ended():
            return None
        return self._processes

    def _require_processes(self) -> ProcessGroup:
        processes = self._find_processes()
        if processes is None:
            raise ServerError(f"{self._name} is down: call start() first.")
        return processes

    def _check_alive(self) -> None:
        """Raises an error with the logs if the server has ended."""
        if self._find_processes() is None:
            raise self._sandbox.make_error(f"{self._name} has ended before it was ready.")

    def _warn_of_misspelled_keys(self) -> None:
        """Repeats the server's warnings, because a test that passes shows no log."""
        for message in set(re.findall(r"\S+ is not a key of .*did you mean \S+", self.log())):
            warnings.warn(message, stacklevel=3)
