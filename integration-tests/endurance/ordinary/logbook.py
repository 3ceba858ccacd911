"""Collects the servers' warnings with the time of the host, and finds those that no event explains. It also notes when the host is overloaded."""

import dataclasses
import math
import pathlib
import re
import threading
import time

from .budgets import Span

POLL_S = 0.2
# Each poll computes as long as a server does for a request. A record needs dozens of such steps, so no cluster keeps a budget while
# the host delays one of them by OVERLOAD_S.
WORK_S = 0.001
OVERLOAD_S = 0.04
# A host that delays a poll this long has paused the servers too.
STALL_S = 1
# A server gathers some warnings for a moment, so they may follow the end of their event.
ECHO_S = 5
WARNING = re.compile(r" (WARN|ERROR|FATAL) |panicked")


@dataclasses.dataclass(frozen=True)
class Line:
    at: float
    server: str
    text: str


@dataclasses.dataclass
class Period:
    """The time of an event, with the patterns of its warnings. `<away>` in a pattern is the number of a machine that it has hit."""

    name: str
    patterns: list[str]
    began: float
    ended: float = math.inf
    away: set[int] = dataclasses.field(default_factory=set)

    def matches(self, pattern: str, line: Line) -> bool:
        numbers = "|".join(map(str, self.away)) or "?!"
        return self.began <= line.at <= self.ended + ECHO_S and bool(re.search(pattern.replace("<away>", f"({numbers})"), line.text))

    def explains(self, line: Line) -> bool:
        return any(self.matches(pattern, line) for pattern in self.patterns)


def list_unexplained(lines: list[Line], periods: list[Period]) -> list[str]:
    """Returns one complaint for all lines that differ only in numbers."""
    complaints: dict[str, str] = {}
    for line in lines:
        if not any(period.explains(line) for period in periods):
            latest = [period for period in periods if period.began <= line.at][-1]
            complaints.setdefault(re.sub(r"\d+", "", line.text), f"{latest.name}: {line.server} logs: {line.text}")
    return list(complaints.values())


class Logbook:
    def __init__(self, paths: dict[str, pathlib.Path]) -> None:
        self.files = {server: path.open("a+b") for server, path in paths.items()}
        self.rests = dict.fromkeys(paths, b"")
        self.lines: list[Line] = []
        self.overloads: list[Span] = []
        self.stalls: list[Span] = []
        self.lock = threading.Lock()
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        while True:
            began = time.monotonic()
            time.sleep(POLL_S)
            self.read()
            worked = time.thread_time() + WORK_S
            while time.thread_time() < worked:
                pass

            ended = time.monotonic()
            delay_s = ended - began - POLL_S
            if delay_s > OVERLOAD_S:
                self.overloads.append((began + POLL_S, ended))
            if delay_s > STALL_S:
                self.stalls.append((began, ended))

    def read(self) -> list[Line]:
        """Returns all warnings so far."""
        with self.lock:
            for server, file in self.files.items():
                whole, _, self.rests[server] = (self.rests[server] + file.read()).rpartition(b"\n")
                warnings = filter(WARNING.search, whole.decode(errors="replace").splitlines())
                self.lines += [Line(time.monotonic(), server, text) for text in warnings]
            return list(self.lines)
