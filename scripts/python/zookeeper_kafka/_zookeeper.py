"""A ZooKeeper server without an ensemble."""

import socket
import struct
from contextlib import suppress

from ._installation import PROGRAMS
from ._sandbox import DEFAULT_TIMEOUT_S, HOST, Sandbox, SandboxOwner, ServerError
from ._server import Server
from ._settings import Settings, refuse_keys, write_properties

_CONFIG_FILE = "zoo.cfg"
_CLOSE_SESSION = -11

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

    def __init__(self, settings: Settings | None = None, *, port: int = 0, timeout: float = DEFAULT_TIMEOUT_S) -> None:
        sandbox = Sandbox(timeout)
        with sandbox.closing_on_error():
            super().__init__(sandbox, "zookeeper", [PROGRAMS / "zk-server", _CONFIG_FILE], port)
            self._configure(settings or {})
            self.start()
            self._warn_of_misspelled_keys()

    def expire_session(self, session_id: int, password: bytes) -> None:
        """Ends a client's session, which the client then finds expired. kazoo has both arguments in `client_id`."""
        if not self.is_running:
            raise ServerError("ZooKeeper does not run: call start() first.")
        if not self._close_session(session_id, password):
            raise ServerError(f"ZooKeeper has no session {session_id:#x} with this password.")

        # The client may have taken its session back before our request.
        self._sandbox.wait_for("the end of the session", lambda: not self._close_session(session_id, password))

    def _close_session(self, session_id: int, password: bytes) -> bool:
        """Takes a session over, and asks for its end. Returns whether the session existed."""
        version, last_zxid, timeout_ms, xid = 0, 0, 10_000, 1
        connect = struct.pack(">iqiqi", version, last_zxid, timeout_ms, session_id, len(password)) + password
        close = struct.pack(">ii", xid, _CLOSE_SESSION)

        connection = socket.create_connection((HOST, self.port), self._sandbox.timeout)
        with connection, connection.makefile("rb") as answers:
            connection.sendall(struct.pack(">i", len(connect)) + connect)
            header = struct.Struct(">iiiq")
            answer = answers.read(header.size)
            if len(answer) < header.size:
                raise self._sandbox.make_error("ZooKeeper has closed the connection without an answer.")

            _length, _version, granted_ms, granted_id = header.unpack(answer)
            with suppress(ConnectionError):
                connection.sendall(struct.pack(">i", len(close)) + close)
                answers.read()
        return bool(granted_ms > 0 and granted_id == session_id)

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
