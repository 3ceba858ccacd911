"""One node or three, each of which is a broker and a voter of the quorum."""

import base64
import os
from collections.abc import Callable, Mapping

from . import _protocol, _scram
from ._installation import PROGRAMS
from ._processes import ProcessGroup
from ._protocol import Metadata, Outcome
from ._sandbox import DEFAULT_TIMEOUT_S, HOST, Sandbox, SandboxOwner, ServerError
from ._server import Server
from ._settings import Settings, refuse_keys, write_properties

_CONFIG_FILE = "server.properties"
_PROTOCOL_MAP = "listener.security.protocol.map"
_METADATA_TIMEOUT_S = 2


def _make_defaults(size: int) -> Settings:
    majority = size // 2 + 1
    return {
        "default.replication.factor": size,
        "offsets.topic.replication.factor": size,
        "transaction.state.log.replication.factor": size,
        "transaction.state.log.min.isr": majority,
        # As with `broker --temporary`, a group reads its first record at once, and a node has few threads.
        "offsets.topic.num.partitions": 1,
        "transaction.state.log.num.partitions": 1,
        "group.initial.rebalance.delay.ms": 0,
        "log.scrub.interval.ms": -1,
        "num.network.threads": 1,
        "num.io.threads": 1,
        # Shorter times would also replace a member that only waits for a busy machine.
        "broker.session.timeout.ms": 6000,
        "failover.lease.ms": 2000,
        # A follower that asks before its leader knows a new partition waits this long, and so does the first record.
        "replica.fetch.backoff.ms": 50,
        "controlled.shutdown.retry.backoff.ms": 500,
        "metrics.http.host": HOST,
    }


class Member(Server):
    """A node of a cluster. Each operation applies to its broker and to its voter."""

    id: int
    """The broker's id, from 1 on."""

    def __init__(self, nodes: _Nodes, node_id: int, port: int) -> None:
        super().__init__(nodes._sandbox, f"broker-{node_id}", [PROGRAMS / "broker", _CONFIG_FILE], port)
        self.id = node_id
        self._nodes = nodes
        self._voter_address = f"{HOST}:{self._sandbox.reserve_port()}"
        # The brokers and this package have their own listener, so that the one for clients can demand a login.
        self._internal_port = self._sandbox.reserve_port()

    def _configure(self, settings: Settings) -> None:
        members = self._nodes.members
        listeners = f"CLIENT://{self.address},INTERNAL://{HOST}:{self._internal_port}"
        own: Settings = {
            "process.roles": "broker,controller",
            "node.id": self.id,
            # The path is relative, because a comma in TMPDIR would split it.
            "log.dirs": "data",
            "listeners": f"{listeners},CONTROLLER://{self._voter_address}",
            "advertised.listeners": listeners,
            "inter.broker.listener.name": "INTERNAL",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{member.id}@{member._voter_address}" for member in members),
        }
        refuse_keys(settings, [*own, "broker.id", "log.dir", "metadata.log.dir", "zookeeper.connect"])

        merged = {**_make_defaults(len(members)), **settings, **own}
        client_protocol = settings.get(_PROTOCOL_MAP, "CLIENT:PLAINTEXT")
        merged[_PROTOCOL_MAP] = f"{client_protocol},INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"
        write_properties(self.folder / _CONFIG_FILE, merged)

    def _spawn_format(self, options: list[str]) -> ProcessGroup:
        arguments = ["kafka-storage", "format", *options, "--config", _CONFIG_FILE]
        return self._sandbox.spawn([PROGRAMS / "kafka-tools", *arguments], self.folder)

    def _wait_until_ready(self) -> None:
        # Without a majority the member serves only after the start of another one, which then waits for both.
        self._check_alive()
        if self._nodes._has_majority():
            self._nodes._wait_until_joined(self._nodes._list_running())


class _Nodes(SandboxOwner):
    """The operations that a single broker and a cluster share."""

    members: tuple[Member, ...]

    @property
    def bootstrap_servers(self) -> str:
        """The addresses of all members, for a client's `bootstrap.servers`."""
        return ",".join(member.address for member in self.members)

    def create_topic(
        self, name: str, partitions: int = 1, *, replicas: int | None = None, settings: Settings | None = None
    ) -> None:
        """Creates a topic, and waits for its leaders. Without `replicas`, `default.replication.factor` applies."""
        replication_factor = -1 if replicas is None else replicas

        def ask_controller() -> Outcome | None:
            port = self.controller()._internal_port
            timeout = self._sandbox.timeout
            outcome = _protocol.create_topic(port, name, partitions, replication_factor, settings or {}, timeout)
            return None if outcome.error_code == _protocol.NOT_CONTROLLER else outcome

        def has_leaders(views: list[Metadata]) -> bool:
            return all(self._find_leader(views, name, index) for index in range(partitions))

        try:
            outcome = self._sandbox.wait_for(f"the creation of {name}", ask_controller)
        except OSError as error:
            raise self._sandbox.make_error(f"The controller has not confirmed the topic {name}: {error}") from error
        if outcome.error_code != 0:
            raise ServerError(f"The creation of {name} has failed with error {outcome.error_code}: {outcome.message}")

        self._wait_for_views(f"the leaders of {name}", has_leaders)

    def leader(self, topic: str, partition: int = 0) -> Member:
        """Waits until all running members name the same running leader of a partition, and returns it."""

        def find(views: list[Metadata]) -> Member | None:
            if all((topic, partition) not in view.partitions for view in views):
                raise ServerError(f"The partition {partition} of the topic {topic} does not exist.")
            return self._find_leader(views, topic, partition)

        return self._wait_for_views(f"a leader of {topic}-{partition}", find)

    def controller(self) -> Member:
        """Waits until all running members name the same running controller, and returns it."""
        return self._wait_for_views("a controller", self._find_controller)

    def wait_until_in_sync(self) -> None:
        """Waits until each replica on a running member is in sync."""

        def is_in_sync(views: list[Metadata]) -> bool:
            running = {member.id for member in self._list_running()}
            partitions = (partition for view in views for partition in view.partitions.values())
            return all(running.isdisjoint(partition.replicas - partition.in_sync) for partition in partitions)

        self._wait_for_views("replicas in sync", is_in_sync)

    def _format_and_start(self, settings: Settings, users: Mapping[str, str]) -> None:
        if users:
            settings = {**_scram.DEFAULTS, **settings}
        for member in self.members:
            member._configure(settings)

        cluster_id = base64.urlsafe_b64encode(os.urandom(16)).decode().rstrip("=")
        options = [f"--cluster-id={cluster_id}", *_scram.make_format_options(users)]
        tools = [member._spawn_format(options) for member in self.members]
        for tool in tools:
            self._sandbox.wait_for("the format of the folders", tool.has_ended)
            if tool.kill() != 0:
                raise self._sandbox.make_error("A broker has refused its settings or its folder.")

        for member in self.members:
            member._spawn()
        self._wait_until_joined(list(self.members))
        self.members[0]._warn_of_misspelled_keys()

    def _wait_until_joined(self, members: list[Member]) -> None:
        ids = {member.id for member in members}

        def have_joined() -> bool:
            for member in members:
                member._check_alive()
            views = self._fetch_views()
            return self._find_controller(views) is not None and all(ids <= view.brokers for view in views)

        self._sandbox.wait_for("the start of the brokers", have_joined)

    def _wait_for_views[Result](self, subject: str, find: Callable[[list[Metadata]], Result | None]) -> Result:
        def attempt() -> Result | None:
            if not self._has_majority():
                raise self._sandbox.make_error(f"The wait for {subject} needs a majority: start or resume a member.")
            views = self._fetch_views()
            return find(views) if views else None

        return self._sandbox.wait_for(subject, attempt)

    def _fetch_views(self) -> list[Metadata]:
        """Returns the metadata of each running member. The list is empty unless all of them answer."""
        ports = [member._internal_port for member in self._list_running()]
        try:
            return [_protocol.fetch_metadata(port, _METADATA_TIMEOUT_S) for port in ports]
        except OSError:
            return []

    def _find_controller(self, views: list[Metadata]) -> Member | None:
        return self._find_agreed_member({view.controller for view in views})

    def _find_leader(self, views: list[Metadata], topic: str, partition: int) -> Member | None:
        if any((topic, partition) not in view.partitions for view in views):
            return None
        return self._find_agreed_member({view.partitions[topic, partition].leader for view in views})

    def _find_agreed_member(self, named_ids: set[int]) -> Member | None:
        return next((member for member in self.members if named_ids == {member.id} and member.is_running), None)

    def _list_running(self) -> list[Member]:
        return [member for member in self.members if member.is_running]

    def _has_majority(self) -> bool:
        return len(self._list_running()) > len(self.members) / 2


class Cluster(_Nodes):
    """Starts three nodes. `settings` has keys of `server.properties`, and `timeout` limits each wait, in seconds.

    Clients connect to `port` and to the next two ports, or by default to free ones. `users` maps names to passwords,
    with which clients must then log in by SCRAM.
    """

    def __init__(
        self,
        settings: Settings | None = None,
        *,
        port: int = 0,
        users: Mapping[str, str] | None = None,
        timeout: float = DEFAULT_TIMEOUT_S,
    ) -> None:
        self._sandbox = Sandbox(timeout)
        with self._sandbox.closing_on_error():
            self.members = tuple(Member(self, index + 1, port + index if port else 0) for index in range(3))
            self._format_and_start(settings or {}, users or {})

    def __repr__(self) -> str:
        return f"<cluster at {self.bootstrap_servers}>"


class Broker(Member, _Nodes):
    """Starts one node, which is the only member of its cluster. The arguments are those of `Cluster`."""

    def __init__(
        self,
        settings: Settings | None = None,
        *,
        port: int = 0,
        users: Mapping[str, str] | None = None,
        timeout: float = DEFAULT_TIMEOUT_S,
    ) -> None:
        self._sandbox = Sandbox(timeout)
        with self._sandbox.closing_on_error():
            super().__init__(nodes=self, node_id=1, port=port)
            self.members = (self,)
            self._format_and_start(settings or {}, users or {})
