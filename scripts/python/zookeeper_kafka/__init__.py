"""Real servers of ZooKeeper and Kafka for tests and notebooks.

    with Cluster() as cluster:
        cluster.create_topic("orders")
        cluster.leader("orders").kill()
        print(cluster.leader("orders"), "leads now")

Each constructor returns when its servers serve. They run until `close()`, or until this process ends.
"""

from ._installation import KAFKA_HOME
from ._kafka import Broker, Cluster, Member
from ._sandbox import ServerError
from ._settings import Settings
from ._zookeeper import ZooKeeper

__all__ = ["KAFKA_HOME", "Broker", "Cluster", "Member", "ServerError", "Settings", "ZooKeeper"]
