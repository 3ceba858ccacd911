# Three ZooKeeper servers and three brokers on one machine. docs/reference/containers.md describes the images.
#
#   docker compose -f conf/compose.yaml up -d --wait
#
# In a clone, this command first builds the images that are missing. Elsewhere, load the images before you run it.
#
# Clients on this machine connect to localhost:19092, 29092 and 39092. Other containers connect to kafka1:9092 and so on.
name: zookeeper-kafka

x-service: &service
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  # Before version 25, Docker has only one interval. So it is short for the start, and after a success the check itself waits.
  healthcheck:
    test: [CMD-SHELL, "[ ! -e /dev/shm/was-healthy ] || sleep 9; /opt/container/health && : > /dev/shm/was-healthy"]
    interval: 1s
    timeout: 17s
    start_period: 120s

x-zookeeper: &zookeeper
  image: localhost/zk-server:latest
  # The image also declares the folders of Confluent's. Without a mount each would get an anonymous volume.
  tmpfs: [/var/lib/zookeeper/data, /var/lib/zookeeper/log]

x-zookeeper-environment: &zookeeper-environment
  ZOO_SERVERS: server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181
  ZOO_AUTOPURGE_PURGEINTERVAL: "24"
  # Any container could otherwise copy or replace all znodes through port 8080.
  ZOO_CFG_EXTRA: admin.snapshot.enabled=false admin.restore.enabled=false

x-kafka: &kafka
  image: localhost/broker:latest
  # A broker hands its partitions over before it ends.
  stop_grace_period: 60s
  # A broker waits for the quorum itself.
  depends_on: [zoo1, zoo2, zoo3]

x-kafka-environment: &kafka-environment
  KAFKA_ZOOKEEPER_CONNECT: zoo1:2181,zoo2:2181,zoo3:2181
  KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS: "120000"
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_DEFAULT_REPLICATION_FACTOR: "3"
  KAFKA_MIN_INSYNC_REPLICAS: "2"

services:
  zoo1:
    <<: [*service, *zookeeper]
    # Only one service builds each image. Several builds of one tag can fail with "image already exists".
    build: {context: .., target: zk-server}
    hostname: zoo1
    environment:
      <<: *zookeeper-environment
      ZOO_MY_ID: "1"
    volumes: ["zoo1-data:/data", "zoo1-datalog:/datalog"]
  zoo2:
    <<: [*service, *zookeeper]
    hostname: zoo2
    environment:
      <<: *zookeeper-environment
      ZOO_MY_ID: "2"
    volumes: ["zoo2-data:/data", "zoo2-datalog:/datalog"]
  zoo3:
    <<: [*service, *zookeeper]
    hostname: zoo3
    environment:
      <<: *zookeeper-environment
      ZOO_MY_ID: "3"
    volumes: ["zoo3-data:/data", "zoo3-datalog:/datalog"]
  kafka1:
    <<: [*service, *kafka]
    build: {context: .., target: broker}
    hostname: kafka1
    environment:
      <<: *kafka-environment
      KAFKA_BROKER_ID: "1"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka1:9092,HOST://localhost:19092
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["kafka1-data:/var/lib/kafka/data"]
  kafka2:
    <<: [*service, *kafka]
    hostname: kafka2
    environment:
      <<: *kafka-environment
      KAFKA_BROKER_ID: "2"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka2:9092,HOST://localhost:29092
    ports: ["127.0.0.1:29092:29092"]
    volumes: ["kafka2-data:/var/lib/kafka/data"]
  kafka3:
    <<: [*service, *kafka]
    hostname: kafka3
    environment:
      <<: *kafka-environment
      KAFKA_BROKER_ID: "3"
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka3:9092,HOST://localhost:39092
    ports: ["127.0.0.1:39092:39092"]
    volumes: ["kafka3-data:/var/lib/kafka/data"]

volumes:
  zoo1-data:
  zoo1-datalog:
  zoo2-data:
  zoo2-datalog:
  zoo3-data:
  zoo3-datalog:
  kafka1-data:
  kafka2-data:
  kafka3-data:
