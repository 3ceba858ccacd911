//! The broker as a whole: its state and session, messages by topic, waiting requests, fetch sessions and groups
//! (kafka.server:type=KafkaServer, BrokerTopicMetrics, DelayedOperationPurgatory, ...).

use std::collections::BTreeMap;

use broker_storage::metrics::TopicMeters;
use proto_runtime::metrics::telemetry::{Metric, MetricType};

use super::{MetricsBuilder, count_of, to_f64};
use crate::service::Broker;

pub(super) fn export_server(broker: &Broker, out: &mut MetricsBuilder) {
    let metrics = &broker.metrics;
    out.add_gauge(
        "kafka_server_kafkaserver_brokerstate",
        "State of the broker: 1 starting, 3 running, 6 handing its leaderships over, 7 stopping",
        f64::from(metrics.state.get()),
    );
    if let Some(io) = proto_runtime::metrics::process::disk_io() {
        out.add_gauge(
            "kafka_server_kafkaserver_linux_disk_read_bytes",
            "Bytes that this process read from disks",
            to_f64(io.read),
        );
        out.add_gauge(
            "kafka_server_kafkaserver_linux_disk_write_bytes",
            "Bytes that this process wrote to disks",
            to_f64(io.written),
        );
    }
    export_session(broker, out);
    export_purgatory(broker, out);
    const VERIFICATION: &str = "kafka_server_addpartitionstotxnmanager";
    out.add_counter(
        &format!("{VERIFICATION}_verificationfailurerate_count"),
        "Partitions of which no coordinator says that they are in a transaction",
        metrics.verification.failures.get(),
    );
    out.add_latency(
        &format!("{VERIFICATION}_verificationtimems"),
        "Milliseconds until a coordinator has said whether partitions are in a transaction",
        &metrics.verification.times,
    );
    let sessions = broker.fetch_sessions.metrics();
    const CACHE: &str = "kafka_server_fetchsessioncache";
    out.add_gauge(
        &format!("{CACHE}_numincrementalfetchsessions"),
        "Fetch sessions that are kept",
        count_of(sessions.sessions),
    );
    out.add_gauge(
        &format!("{CACHE}_numincrementalfetchpartitionscached"),
        "Partitions in fetch sessions",
        count_of(sessions.partitions),
    );
    out.add_counter(
        &format!("{CACHE}_incrementalfetchsessionevictions_total"),
        "Fetch sessions that were evicted",
        sessions.evictions,
    );
}

fn export_session(broker: &Broker, out: &mut MetricsBuilder) {
    let zookeeper = &broker.metrics.zookeeper;
    for (name, help, counter) in [
        ("expires", "ZooKeeper sessions that have expired", &zookeeper.expires),
        ("disconnects", "Connections to ZooKeeper that were lost", &zookeeper.disconnects),
        ("syncconnects", "Connections to ZooKeeper that were made", &zookeeper.sync_connects),
        ("authfailures", "Failed authentications to ZooKeeper", &zookeeper.auth_failures),
    ] {
        let name = format!("kafka_server_sessionexpirelistener_zookeeper{name}_total");
        out.add_counter(&name, help, counter.get());
    }
    if let Some(latency) = broker.metrics.zookeeper_latency.get() {
        out.add_latency(
            "kafka_server_zookeeperclientmetrics_zookeeperrequestlatencyms",
            "Milliseconds of requests to ZooKeeper",
            latency,
        );
    }
}

fn export_purgatory(broker: &Broker, out: &mut MetricsBuilder) {
    let waiting = &broker.metrics.waiting;
    let (mut operations, mut watched) = (Vec::new(), Vec::new());
    let produce = broker.shards().uncommitted();
    for (name, meter) in [("Fetch", &waiting.fetch), ("Produce", produce)] {
        let (requests, partitions) = meter.waiting_counts();
        let of = |n: i64| {
            let n = to_f64(u64::try_from(n).unwrap_or(0));
            Metric::gauge(n).with_label("delayedOperation", name)
        };
        operations.push(of(requests));
        watched.push(of(partitions));
    }
    const PURGATORY: &str = "kafka_server_delayedoperationpurgatory";
    let help = "Requests that wait: fetches for records, produces for replicas";
    out.add_gauges(&format!("{PURGATORY}_numdelayedoperations"), help, operations);
    let help = "Partitions that requests wait for";
    out.add_gauges(&format!("{PURGATORY}_purgatorysize"), help, watched);
    let expires = Metric::counter(to_f64(waiting.fetch_expires.get()));
    out.add_counters(
        "kafka_server_delayedfetchmetrics_expires_total",
        "Fetches whose wait has expired",
        vec![expires.with_label("fetcherType", "consumer")],
    );
}

/// Name, help and value of one meter.
type Meter = (&'static str, &'static str, fn(&TopicMeters) -> u64);

const METERS: &[Meter] = &[
    ("messagesin", "Messages appended", |m| m.messages_in.get()),
    ("bytesin", "Bytes of messages from clients", |m| m.bytes_in.get()),
    ("bytesout", "Bytes of messages to consumers", |m| m.bytes_out.get()),
    ("bytesrejected", "Bytes of messages that were too large", |m| m.bytes_rejected.get()),
    ("totalproducerequests", "Appends asked for", |m| m.produce_requests.get()),
    ("failedproducerequests", "Appends that failed through no fault of the client", |m| {
        m.failed_produce_requests.get()
    }),
    ("totalfetchrequests", "Reads asked for", |m| m.fetch_requests.get()),
    ("failedfetchrequests", "Reads that failed through no fault of the client", |m| {
        m.failed_fetch_requests.get()
    }),
    ("producemessageconversions", "Appends in an old format", |m| m.produce_conversions.get()),
    ("fetchmessageconversions", "Reads in an old format", |m| m.fetch_conversions.get()),
    ("invalidmessagecrcrecords", "Appends with a wrong checksum", |m| m.corrupt.get()),
];

/// Meters that Kafka also keeps for all topics together.
const OF_ALL: &[Meter] = &[
    (
        "invalidmagicnumberrecords",
        "Batches of a format that differs from the first one's of their request",
        |m| m.invalid_magic.get(),
    ),
    (
        "invalidoffsetorsequencerecords",
        "Batches with wrong offsets, counts or sequence numbers",
        |m| m.invalid_offset.get(),
    ),
    ("nokeycompactedtopicrecords", "Records without a key for compacted topics", |m| {
        m.no_key.get()
    }),
    ("replicationbytesin", "Bytes of messages that replicas here have fetched", |m| {
        m.replication_bytes_in.get()
    }),
    ("replicationbytesout", "Bytes of messages to other replicas", |m| {
        m.replication_bytes_out.get()
    }),
    (
        "reassignmentbytesin",
        "Bytes of messages that replicas here have fetched because a reassignment adds them",
        |m| m.reassignment_bytes_in.get(),
    ),
    ("reassignmentbytesout", "Bytes of messages to replicas that a reassignment adds", |m| {
        m.reassignment_bytes_out.get()
    }),
];

pub(super) fn export_topics(broker: &Broker, out: &mut MetricsBuilder) {
    let stats = &broker.metrics.topics;
    for (name, help, value) in OF_ALL {
        let name = format!("kafka_server_brokertopicmetrics_{name}_total");
        out.add_counter(&name, help, value(stats.all()));
    }
    let topics = stats.topics();
    for (name, help, value) in METERS {
        let mut metrics = vec![Metric::counter(to_f64(value(stats.all())))];
        metrics.extend(topics.iter().map(|(topic, meters)| {
            Metric::counter(to_f64(value(meters))).with_label("topic", topic)
        }));
        let name = format!("kafka_server_brokertopicmetrics_{name}_total");
        out.add_family(&name, help, MetricType::Counter, metrics);
    }
}

pub(super) fn export_groups(broker: &Broker, out: &mut MetricsBuilder) {
    let Some(groups) = broker.groups.get() else {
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
    const MANAGER: &str = "kafka_coordinator_group_groupmetadatamanager";
    out.add_gauge(
        &format!("{MANAGER}_numgroups"),
        "Groups that this broker coordinates",
        count_of(all.len()),
    );
    out.add_gauge(
        &format!("{MANAGER}_numoffsets"),
        "Offsets that groups here have committed",
        count_of(offsets),
    );
    for (state, count) in states {
        out.add_gauge(
            &format!("{MANAGER}_numgroups{}", state.to_lowercase()),
            &format!("Groups in the state {state}"),
            count_of(count),
        );
    }
}
