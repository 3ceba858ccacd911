# shellcheck shell=bash
# Prints the files of a client that is not written in Java. Sourced by add-client.sh, never run.

# Prints the address of one broker, and then those of the other machines that deploy.sh has recorded for its cluster.
bootstrap_servers() { # the broker's machine, its address
  local machine machines=() servers=$2
  read -ra machines < <(grep -sF " $1 " "$keys/.clusters") || true

  for machine in "${machines[@]}"; do
    [ "$machine" = "$1" ] || servers+=,$machine:${2##*:}
  done
  echo "$servers"
}

librdkafka_settings() { # the client's folder, bootstrap servers
  cat <<TEXT
# Settings for kcat -F, and for all other clients that are based on librdkafka.
bootstrap.servers=$2
security.protocol=SSL
ssl.ca.location=$1/authority.pem
ssl.certificate.location=$1/client.pem
ssl.key.location=$1/client.pem
TEXT
}

python_string() { # text
  local text=${1//\\/\\\\}
  text=${text//\"/\\\"}
  printf '"%s"' "${text//$'\n'/\\n}"
}

# The program does only what the client's ACLs allow.
python_example() { # bootstrap servers, topic, group, whether it writes, whether it reads
  cat <<TEXT
"""An example of a client. It needs the package confluent-kafka, and the two .pem files of this folder."""

from pathlib import Path

import confluent_kafka as kafka

FOLDER = Path(__file__).resolve().parent
TOPIC = $(python_string "$2")
SETTINGS = {
    "bootstrap.servers": $(python_string "$1"),
    "security.protocol": "SSL",
    "ssl.ca.location": str(FOLDER / "authority.pem"),
    "ssl.certificate.location": str(FOLDER / "client.pem"),
    "ssl.key.location": str(FOLDER / "client.pem"),
}
TEXT

  [ "$4" = no ] || cat <<'TEXT'


def check_delivery(error, record):
    if error:
        raise kafka.KafkaException(error)
    print(f"sent: offset {record.offset()} of partition {record.partition()}")


# With idempotence, the producer waits for all replicas in sync, and its retries create no duplicates.
producer = kafka.Producer({**SETTINGS, "enable.idempotence": True, "message.timeout.ms": 60000})
producer.produce(TOPIC, b"hello from Python", on_delivery=check_delivery)
producer.flush()
TEXT

  [ "$5" = no ] || cat <<TEXT

consumer = kafka.Consumer({
    **SETTINGS,
    "group.id": $(python_string "$3"),
    "auto.offset.reset": "earliest",
    # This example takes no records away from its group. Remove the line to continue where the last run has stopped.
    "enable.auto.commit": False,
})
consumer.subscribe([TOPIC])

# The first record takes longer than the others, because the consumer must join its group.
record = consumer.poll(60)
if record is None:
    print("read nothing within 60 s")
while record is not None:
    if record.error():
        raise kafka.KafkaException(record.error())
    print("read:", (record.value() or b"").decode(errors="replace"))
    record = consumer.poll(2)
consumer.close()
TEXT
}
