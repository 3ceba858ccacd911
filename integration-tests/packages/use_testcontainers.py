"""Starts the broker's image with Testcontainers in both of its modes, and prints a record that has passed each."""

from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer

TIMEOUT_S = 120


def pass_record(container: KafkaContainer, text: str) -> None:
    container.start(TIMEOUT_S)
    servers = {"bootstrap.servers": container.get_bootstrap_server()}
    producer = Producer(servers)
    producer.produce("orders", text)
    assert producer.flush(TIMEOUT_S) == 0

    consumer = Consumer({**servers, "group.id": "test", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    print(consumer.poll(TIMEOUT_S).value().decode())
    consumer.close()
    container.stop()


pass_record(KafkaContainer("localhost/broker"), "with ZooKeeper")
pass_record(KafkaContainer("localhost/broker:8.0.0").with_kraft(), "with roles")
