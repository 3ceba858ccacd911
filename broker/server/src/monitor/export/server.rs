//! The broker as a whole: its state and session, messages by topic, waiting requests, fetch sessions and groups
//! (kafka.server:type=KafkaServer, BrokerTopicMetrics, DelayedOperationPurgatory, ...).

use std::collections::BTreeMap;

use broker_service::service::Broker;
use broker_storage::metrics::TopicMeters;

use super::{Group, MetricsBuilder};

const GROUP_METADATA_MANAGER: Group = Group("kafka.coordinator.group", "GroupMetadataManager");
const ADD_PARTITIONS_TO_TXN_MANAGER: Group = Group("kafka.server", "AddPartitionsToTxnManager");
const BROKER_TOPIC_METRICS: Group = Group("kafka.server", "BrokerTopicMetrics");
const DELAYED_FETCH_METRICS: Group = Group("kafka.server", "DelayedFetchMetrics");
const DELAYED_OPERATION_PURGATORY: Group = Group("kafka.server", "DelayedOperationPurgatory");
const FETCH_SESSION_CACHE: Group = Group("kafka.server", "FetchSessionCache");
const KAFKA_SERVER: Group = Group("kafka.server", "KafkaServer");
const SESSION_EXPIRE_LISTENER: Group = Group("kafka.server", "SessionExpireListener");
const ZOOKEEPER_CLIENT_METRICS: Group = Group("kafka.server", "ZooKeeperClientMetrics");

pub(super) fn export_server(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let metrics = &broker.metrics;
    out.add_value(KAFKA_SERVER.named("BrokerState", "State of the broker: 1 starting, 3 running, 6 handing its leaderships over, 7 stopping"), metrics.state.get());
    out.add_value(KAFKA_SERVER.named("ClusterId", "Id of the cluster"), &*broker.cluster_id);

    if let Some(io) = proto_runtime::metrics::process::disk_io() {
        out.add_value(
            KAFKA_SERVER.named("linux-disk-read-bytes", "Bytes that this process read from disks"),
            io.read,
        );
        out.add_value(
            KAFKA_SERVER.named("linux-disk-write-bytes", "Bytes that this process wrote to disks"),
            io.written,
        );
    }

    export_session(broker, out);
    export_purgatory(broker, out);
    out.add_meter(
        ADD_PARTITIONS_TO_TXN_MANAGER.named(
            "VerificationFailureRate",
            "Partitions of which no coordinator says that they are in a transaction",
        ),
        metrics.verification.failures.get(),
    );
    out.add_latency(
        ADD_PARTITIONS_TO_TXN_MANAGER.named(
            "VerificationTimeMs",
            "Milliseconds until a coordinator has said whether partitions are in a transaction",
        ),
        &metrics.verification.times,
    );

    let sessions = broker.fetch_sessions.metrics();
    out.add_value(
        FETCH_SESSION_CACHE.named("NumIncrementalFetchSessions", "Fetch sessions that are kept"),
        sessions.sessions,
    );
    out.add_value(
        FETCH_SESSION_CACHE
            .named("NumIncrementalFetchPartitionsCached", "Partitions in fetch sessions"),
        sessions.partitions,
    );
    out.add_meter(
        FETCH_SESSION_CACHE
            .named("IncrementalFetchSessionEvictionsPerSec", "Fetch sessions that were evicted"),
        sessions.evictions,
    );
}

fn export_session(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let zookeeper = &broker.metrics.zookeeper;
    for (name, help, counter) in [
        ("ZooKeeperExpiresPerSec", "ZooKeeper sessions that have expired", &zookeeper.expires),
        (
            "ZooKeeperDisconnectsPerSec",
            "Connections to ZooKeeper that were lost",
            &zookeeper.disconnects,
        ),
        (
            "ZooKeeperSyncConnectsPerSec",
            "Connections to ZooKeeper that were made",
            &zookeeper.sync_connects,
        ),
        (
            "ZooKeeperAuthFailuresPerSec",
            "Failed authentications to ZooKeeper",
            &zookeeper.auth_failures,
        ),
    ] {
        out.add_meter(SESSION_EXPIRE_LISTENER.named(name, help), counter.get());
    }

    if let Some(latency) = broker.metrics.zookeeper_latency.get() {
        out.add_latency(
            ZOOKEEPER_CLIENT_METRICS
                .named("ZooKeeperRequestLatencyMs", "Milliseconds of requests to ZooKeeper"),
            latency,
        );
    }
}

fn export_purgatory(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let waiting = &broker.metrics.waiting;
    let produce = broker.shards().uncommitted();
    for (operation, meter) in [("Fetch", &waiting.fetch), ("Produce", produce)] {
        let (requests, partitions) = meter.waiting_counts();
        let tags = [("delayedOperation", operation)];
        for (name, help, count) in [
            (
                "NumDelayedOperations",
                "Requests that wait: fetches for records, produces for replicas",
                requests,
            ),
            ("PurgatorySize", "Partitions that requests wait for", partitions),
        ] {
            out.add_value(
                DELAYED_OPERATION_PURGATORY.named(name, help).tagged(&tags),
                count.max(0),
            );
        }
    }

    let expires = DELAYED_FETCH_METRICS.named("ExpiresPerSec", "Fetches whose wait has expired");
    out.add_meter(expires.tagged(&[("fetcherType", "consumer")]), waiting.fetch_expires.get());
}

/// Name, help and value of one meter.
type Meter = (&'static str, &'static str, fn(&TopicMeters) -> u64);

const METERS: &[Meter] = &[
    ("MessagesInPerSec", "Messages appended", |m| m.messages_in.get()),
    ("BytesInPerSec", "Bytes of messages from clients", |m| m.bytes_in.get()),
    ("BytesOutPerSec", "Bytes of messages to consumers", |m| m.bytes_out.get()),
    ("BytesRejectedPerSec", "Bytes of messages that were too large", |m| m.bytes_rejected.get()),
    ("TotalProduceRequestsPerSec", "Appends asked for", |m| m.produce_requests.get()),
    ("FailedProduceRequestsPerSec", "Appends that failed through no fault of the client", |m| {
        m.failed_produce_requests.get()
    }),
    ("TotalFetchRequestsPerSec", "Reads asked for", |m| m.fetch_requests.get()),
    ("FailedFetchRequestsPerSec", "Reads that failed through no fault of the client", |m| {
        m.failed_fetch_requests.get()
    }),
    ("ProduceMessageConversionsPerSec", "Appends in an old format", |m| {
        m.produce_conversions.get()
    }),
    ("FetchMessageConversionsPerSec", "Reads in an old format", |m| m.fetch_conversions.get()),
    ("InvalidMessageCrcRecordsPerSec", "Appends with a wrong checksum", |m| m.corrupt.get()),
];

/// Meters that Kafka also keeps for all topics together.
const OF_ALL: &[Meter] = &[
    (
        "InvalidMagicNumberRecordsPerSec",
        "Batches of a format that differs from the first one's of their request",
        |m| m.invalid_magic.get(),
    ),
    (
        "InvalidOffsetOrSequenceRecordsPerSec",
        "Batches with wrong offsets, counts or sequence numbers",
        |m| m.invalid_offset.get(),
    ),
    ("NoKeyCompactedTopicRecordsPerSec", "Records without a key for compacted topics", |m| {
        m.no_key.get()
    }),
    ("ReplicationBytesInPerSec", "Bytes of messages that replicas here have fetched", |m| {
        m.replication_bytes_in.get()
    }),
    ("ReplicationBytesOutPerSec", "Bytes of messages to other replicas", |m| {
        m.replication_bytes_out.get()
    }),
    (
        "ReassignmentBytesInPerSec",
        "Bytes of messages that replicas here have fetched because a reassignment adds them",
        |m| m.reassignment_bytes_in.get(),
    ),
    ("ReassignmentBytesOutPerSec", "Bytes of messages to replicas that a reassignment adds", |m| {
        m.reassignment_bytes_out.get()
    }),
];

pub(super) fn export_topics(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let stats = &broker.metrics.topics;
    for (name, help, value) in OF_ALL.iter().chain(METERS) {
        out.add_meter(BROKER_TOPIC_METRICS.named(name, help), value(stats.all()));
    }

    for (topic, meters) in stats.topics() {
        for (name, help, value) in METERS {
            out.add_meter(
                BROKER_TOPIC_METRICS.named(name, help).tagged(&[("topic", &topic)]),
                value(&meters),
            );
        }
    }
}

pub(super) fn export_groups(broker: &Broker, out: &mut MetricsBuilder<'_>) {
    let Some(groups) = broker.coordinators.groups.get() else {
        return;
    };

    let (all, offsets) = groups.with_machine(|coordinator, _| {
        let (_, all) = coordinator.list(&[]);
        (all, coordinator.offset_count())
    });
    let mut states: BTreeMap<&str, usize> =
        ["PreparingRebalance", "CompletingRebalance", "Stable", "Dead", "Empty"]
            .map(|state| (state, 0))
            .into();
    for group in &all {
        *states.entry(group.state).or_default() += 1;
    }

    out.add_value(
        GROUP_METADATA_MANAGER.named("NumGroups", "Groups that this broker coordinates"),
        all.len(),
    );
    out.add_value(
        GROUP_METADATA_MANAGER.named("NumOffsets", "Offsets that groups here have committed"),
        offsets,
    );

    for (state, count) in states {
        let name = format!("NumGroups{state}");
        let help = format!("Groups in the state {state}");
        out.add_value(GROUP_METADATA_MANAGER.named(&name, &help), count);
    }
}
