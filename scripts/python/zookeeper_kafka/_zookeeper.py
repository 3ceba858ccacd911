"""A ZooKeeper server without an ensemble."""

from __future__ import annotations

import socket

from ._installation import PROGRAMS
from ._sandbox import DEFAULT_TIMEOUT_S, HOST, Sandbox, SandboxOwner
from ._server import Server
from ._settings import Settings, refuse_keys, write_properties

_CONFIG_FILE = "zoo.cfg"

_DEFAULTS: Settings = {
    # A short tick lets sessions expire soon. The longest session is that of the usual tick of 2 s.
    "tickTime": 500,
    "maxSessionTimeout": 40_000,
    "maxClientCnxns": 0,
    "forceSync": "no",
    "preAllocSize": 1024,
    "scrub.interval.ms": -1,
    "4lw.commands.whitelist": "*",
    "admin.enableServer": False,
    "admin.serverAddress": HOST,
    "metricsProvider.httpHost": HOST,
}


class ZooKeeper(Server, SandboxOwner):
    """Starts a ZooKeeper server. `settings` has keys of `zoo.cfg`, and `timeout` limits each wait, in seconds."""

    def __init__(self, settings: Settings | None = None, *, timeout: float = DEFAULT_TIMEOUT_S) -> None:
        sandbox = Sandbox(timeout)
        with sandbox.closing_on_error():
            super().__init__(sandbox, "zookeeper", [PROGRAMS / "zk-server", _CONFIG_FILE])
            self._configure(settings or {})
            self.start()
            self._warn_of_misspelled_keys()

    def _configure(self, settings: Settings) -> None:
        own: Settings = {"dataDir": self.folder / "data", "clientPort": self.port, "clientPortAddress": HOST}
        refuse_keys(settings, [*own, "dataLogDir"])

        # The server refuses this address without its port.
        if "secureClientPort" in settings:
            settings = {"secureClientPortAddress": HOST, **settings}
        write_properties(self.folder / _CONFIG_FILE, {**_DEFAULTS, **settings, **own})

    def _wait_until_ready(self) -> None:
        self._sandbox.wait_for("the start of ZooKeeper", self._is_ready)

    def _is_ready(self) -> bool:
        self._check_alive()

        # The server answers `srvr` with any list of allowed words.
        try:
            with socket.create_connection((HOST, self.port), timeout=1) as connection:
                connection.sendall(b"srvr")
                with connection.makefile("rb") as answer:
                    return b"Mode: " in answer.read()
        except OSError:
            return False
