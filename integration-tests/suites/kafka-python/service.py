"""Stands for test/service.py of kafka-python's sources, which its archive lacks: servers that others have started."""

import os
import subprocess


class ExternalService:
    def __init__(self, host, port):
        self.host = host
        self.port = port

    def open(self):
        pass

    stop = close = dump_logs = open


class SpawnedService:
    def __init__(self, *arguments):
        raise RuntimeError("the suite starts no servers")


def secured(transport, sasl_mechanism=None):
    """Returns the fixture of the cluster's listener with this protocol."""
    from test.integration.fixtures import KafkaFixture

    host, port = os.environ[f"KAFKA_{transport}"].split(":")
    broker = KafkaFixture.instance(
        0, host=host, port=int(port), external=True, transport=transport, sasl_mechanism=sasl_mechanism, replicas=3
    )
    broker.ssl_dir = os.environ["KAFKA_KEYS"]
    plain = os.environ["KAFKA_URI"].removeprefix("kafka://")
    listing = [os.environ["KAFKA_TOOLS"], "kafka-topics", "--bootstrap-server", plain, "--list"]
    broker.get_topic_names = lambda: subprocess.check_output(listing, text=True).splitlines()
    return broker
