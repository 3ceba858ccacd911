"""Members of a share group and of a group of the new consumer protocol. The arguments are the brokers and the topics."""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaException, ShareConsumer

from events import emit, start_thread

MEMBERS = 2
POLL_S = 1.5
SETTINGS = {"bootstrap.servers": sys.argv[1], "reconnect.backoff.max.ms": 1000, "topic.metadata.refresh.interval.ms": 5000}
SETTINGS |= {"fetch.min.bytes": 100_000, "fetch.wait.max.ms": 1500}
TOPICS = sys.argv[2:]


def report_error(name, error):
    if error.fatal():
        emit("fatal", client=name, error=str(error))
        threading.Event().wait()
    print(name, "has got an error:", error, file=sys.stderr)


def serve(name, group, poll, commit):
    while True:
        try:
            records = []
            for message in poll():
                if message.error():
                    report_error(name, message.error())
                else:
                    records.append(message.value().decode())
            if records:
                emit("read", client=name, group=group, records=records)
                commit()
                emit("served", client=name, service="groups")
        except KafkaException as error:
            report_error(name, error.args[0])


class StallDetector:
    """librdkafka keeps the leader epochs of a deleted topic, and then ignores the leaders of a new topic with that name.

    The detector reads the file that has this program's standard error. With a Python logger, librdkafka deadlocks: it logs the end of a
    deleted partition into the queue whose lock it holds.
    """

    def __init__(self, name):
        self.name = name
        self.has_new_topic = False
        self.log = open("/proc/self/fd/2", errors="replace")
        self.log.seek(0, os.SEEK_END)

    def is_stalled(self):
        for line in self.log.readlines():
            if f"|{self.name}#" not in line:
                continue
            self.has_new_topic |= "changed id from" in line and "from AAAAAAAA" not in line
            if self.has_new_topic and "jobs [" in line and "ignoring outdated metadata" in line:
                return True
        return False


def consume(name, group):
    own = {"group.protocol": "consumer", "auto.offset.reset": "earliest", "enable.auto.commit": False, "debug": "topic"}
    consumer = detector = None

    def poll():
        nonlocal consumer, detector
        if consumer is None or detector.is_stalled():
            # The manual asks for this restart. The consumer leaves its group, but its close may not return.
            if consumer is not None:
                threading.Thread(target=consumer.close, daemon=True).start()
            detector = StallDetector(name)
            consumer = Consumer(SETTINGS | own | {"client.id": name, "group.id": group})
            consumer.subscribe(TOPICS)
        message = consumer.poll(POLL_S)
        while message is not None:
            yield message
            message = consumer.poll(0)

    serve(name, group, poll, lambda: consumer.commit(asynchronous=False))


def work(name, group):
    consumer = ShareConsumer(SETTINGS | {"client.id": name, "group.id": group})
    consumer.subscribe(TOPICS)
    # The next poll accepts the records.
    serve(name, group, lambda: consumer.poll(POLL_S), lambda: None)


for number in range(MEMBERS):
    for function, group in [(consume, "new-protocol"), (work, "queue")]:
        emit("started", client=f"{group}-{number}")
        start_thread(function, f"{group}-{number}", group)
emit("ready")
threading.Event().wait()
