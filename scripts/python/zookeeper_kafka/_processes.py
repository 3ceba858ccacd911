"""Processes that end with this one, also if it is killed.

Each server has its own session, so that Ctrl-C and a notebook's interrupt do not reach it. A paused server cannot
notice our end, and the kernel's signal for a parent's death would arrive when the starting thread ends. So a guard, in
another session, waits for the end of a pipe that only this process holds.
"""

import os
import pwd
import signal
import subprocess
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

LOG_FILE = "server.log"
POLL_INTERVAL_S = 0.01

# Premise: the folder has a new random name, and a file `pid` exists only until this process reaps that server.
# A killed server may still complete a system call that creates a file, so the removal has a second attempt.
_GUARD = """
trap '' HUP INT TERM
folder=$1 jps_folder=$2
read -r _
for file in "$folder"/*/pid; do
  read -r pid < "$file" || continue
  kill -s KILL -- "-$pid"
  rm -f -- "$jps_folder/$pid"
done
rm -rf -- "$folder" || { sleep 1; rm -rf -- "$folder"; }
"""

# The launcher holds the guard's pipe as its input until it has written the file, so the guard misses no server.
_LAUNCHER = 'echo $$ > pid && exec "$@" < /dev/null'


def _make_environment() -> dict[str, str]:
    """Leaves out variables such as KAFKA_OPTS and LOG_DIR, which are meant for the user's other servers."""
    environment = {name: os.environ[name] for name in ("LD_LIBRARY_PATH", "TZ") if name in os.environ}
    environment["PATH"] = os.pathsep.join([os.defpath, *os.get_exec_path()])
    return environment


def _find_jps_folder() -> Path:
    """Returns the folder in which a server lists itself for `jps`. A killed server leaves its entry there."""
    try:
        user = pwd.getpwuid(os.geteuid()).pw_name
    except KeyError:
        # The servers of a user without a name write no entry.
        user = str(os.geteuid())
    return Path(f"/tmp/hsperfdata_{user}")


class Guard:
    """A shell that kills the servers of a folder and removes that folder, when its pipe closes."""

    def __init__(self, folder: Path) -> None:
        self._shell = subprocess.Popen(
            ["/bin/sh", "-c", _GUARD, "guard", folder, _find_jps_folder()],
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env=_make_environment(),
            start_new_session=True,
        )
        assert self._shell.stdin is not None
        self.pipe = self._shell.stdin

    def clean_up(self) -> None:
        # A line also ends the wait if a child that C code has forked still holds the pipe.
        self._shell.communicate(b"\n")


class ProcessGroup:
    """A program and its children. They run in a folder directly below the guard's, and append to the log there."""

    def __init__(self, command: Sequence[str | Path], folder: Path, guard: Guard) -> None:
        self._folder = folder
        self._status: int | None = None

        # gevent starts a program with os.fork(), after which the child closes the guard's pipe. A copy stays open.
        with (folder / LOG_FILE).open("ab") as log, open(os.dup(guard.pipe.fileno()), "wb") as pipe:
            self._leader = subprocess.Popen(
                ["/bin/sh", "-c", _LAUNCHER, "launcher", *command],
                cwd=folder,
                stdin=pipe,
                stdout=log,
                stderr=log,
                env=_make_environment(),
                start_new_session=True,
            )

    def has_ended(self) -> bool:
        # This does not reap the leader, so that no other process gets the group's id before `kill`.
        return self._leader.returncode is not None or not _is_alive(self._leader.pid)

    def terminate(self) -> None:
        os.kill(self._leader.pid, signal.SIGTERM)

    def pause(self) -> None:
        os.killpg(self._leader.pid, signal.SIGSTOP)
        # A call of waitid could wait forever, because gevent collects the events of all children.
        while not self.has_ended() and not _is_stopped(self._leader.pid):
            time.sleep(POLL_INTERVAL_S)

    def resume(self) -> None:
        os.killpg(self._leader.pid, signal.SIGCONT)

    def kill(self) -> int:
        """Ends all processes that still run, and returns the leader's exit status."""
        if self._status is not None:
            return self._status

        # gevent reaps the leader by itself. A process that has its id after that is not ours.
        is_id_reused = self._leader.returncode is not None and _is_alive(self._leader.pid)
        if not is_id_reused:
            self._kill_group()

        (self._folder / "pid").unlink(missing_ok=True)
        self._status = self._leader.wait()
        return self._status

    def _kill_group(self) -> None:
        with suppress(ProcessLookupError):
            os.killpg(self._leader.pid, signal.SIGKILL)
        while _has_processes(self._leader.pid):
            time.sleep(POLL_INTERVAL_S)

        # Premise: no other process has the leader's id, so the entry with that id is the leader's.
        with suppress(OSError):
            (_find_jps_folder() / str(self._leader.pid)).unlink()


def _is_stopped(pid: int) -> bool:
    try:
        return all(b"\nState:\tT" in file.read_bytes() for file in Path(f"/proc/{pid}/task").glob("*/status"))
    except (FileNotFoundError, ProcessLookupError):
        return False


def _is_alive(pid: int) -> bool:
    try:
        status = Path(f"/proc/{pid}/status").read_bytes()
    except (FileNotFoundError, ProcessLookupError):
        return False

    # The first thread can be a zombie while the others still hold the process's files and ports.
    return b"\nState:\tZ" not in status or b"\nThreads:\t1\n" not in status


def _has_processes(group: int) -> bool:
    pids = [int(name) for name in os.listdir("/proc") if name.isdigit()]
    for pid in pids:
        with suppress(ProcessLookupError, PermissionError):
            if os.getpgid(pid) == group and _is_alive(pid):
                return True
    return False
