"""A test can end the session of a real client."""

import pytest
from kazoo.client import KazooClient
from support import TIMEOUT_S, wait_until

from zookeeper_kafka import ServerError, ZooKeeper


def test_expired_session_loses_its_znode(zookeeper_server: ZooKeeper) -> None:
    client = KazooClient(zookeeper_server.address, timeout=40)
    client.start(TIMEOUT_S)
    states: list[str] = []
    client.add_listener(states.append)
    try:
        client.create("/lock", ephemeral=True)
        session = client.client_id
        zookeeper_server.expire_session(*session)

        wait_until(lambda: states[-2:] == ["LOST", "CONNECTED"])
        assert client.exists("/lock") is None
        with pytest.raises(ServerError, match="has no session"):
            zookeeper_server.expire_session(*session)
    finally:
        client.stop()
        client.close()
