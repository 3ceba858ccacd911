//! Common parts of the tools that consume as members of a group: the consumer's settings (Java: `ConsumerConfig`).

use std::time::Duration;

use proto::java::text::is_word;
use proto::kafka::Str;
use proto_client::kafka_client::assignor::Assignor;
use proto_client::kafka_client::cluster::{Backoff, parse_addresses};
use proto_client::kafka_client::consumer::{Consumer, ConsumerOptions, Reset, Subscription};
use proto_client::kafka_client::fetcher::FetchOptions;
use proto_client::kafka_client::membership::GroupOptions;
use proto_client::kafka_client::reports::REPORT_AFTER;
use proto_client::kafka_client::share_consumer::{ShareConsumer, ShareOptions};
use proto_client::kafka_client::{Cluster, Options as ClientOptions};

use super::options::split_list;
use super::settings::Settings;
use crate::errors::Failure;

fn client_options(set: &mut Settings, client_id: &str) -> Result<ClientOptions, Failure> {
    let request = set.flag_or_key_duration("request.timeout.ms", None)?;
    Ok(ClientOptions {
        client_id: Str::from(set.get("client.id").unwrap_or(client_id)),
        // it tries on
        connect_timeout: REPORT_AFTER,
        request_timeout: request.unwrap_or(Duration::from_secs(30)),
        ..ClientOptions::default()
    })
}

fn fetch_options(set: &mut Settings) -> Result<FetchOptions, Failure> {
    let base = FetchOptions::default();
    let read_committed = match set.get("isolation.level") {
        None | Some("read_uncommitted") => false,
        Some("read_committed") => true,
        Some(other) => {
            return Err(Failure(format!(
                "Invalid value {other} for configuration isolation.level: String must be one of: read_committed, \
                 read_uncommitted"
            )));
        }
    };

    let max_age = set.flag_or_key_duration("metadata.max.age.ms", None)?;
    let partition_bytes = set.parse_value("max.partition.fetch.bytes")?;
    Ok(FetchOptions {
        max_wait_ms: set.parse_value("fetch.max.wait.ms")?.unwrap_or(base.max_wait_ms),
        min_bytes: set.parse_value("fetch.min.bytes")?.unwrap_or(base.min_bytes),
        max_bytes: set.parse_value("fetch.max.bytes")?.unwrap_or(base.max_bytes),
        max_partition_bytes: partition_bytes.unwrap_or(base.max_partition_bytes),
        read_committed,
        metadata_max_age: max_age.unwrap_or(base.metadata_max_age),
        check_crcs: set.parse_value("check.crcs")?.unwrap_or(true),
    })
}

pub(crate) fn reset(policy: Option<&str>) -> Result<Reset, Failure> {
    match policy {
        Some("earliest" | "smallest") => Ok(Reset::Earliest),
        None | Some("latest" | "largest") => Ok(Reset::Latest),
        Some("none") => Ok(Reset::None),
        Some(other) => Err(Failure(format!(
            "Invalid value {other} for configuration auto.offset.reset: String must be one of: latest, earliest, none"
        ))),
    }
}

/// `commits`: whether it commits by itself where nothing is set.
pub(crate) fn consumer_options(
    set: &mut Settings,
    reset: Reset,
    commits: bool,
) -> Result<ConsumerOptions, Failure> {
    let interval = set.flag_or_key_duration("auto.commit.interval.ms", None)?;
    let commits = set.parse_value("enable.auto.commit")?.unwrap_or(commits);
    Ok(ConsumerOptions {
        fetch: fetch_options(set)?,
        reset,
        from_beginning: false,
        auto_commit: commits.then(|| interval.unwrap_or(Duration::from_secs(5))),
        max_poll_records: max_poll_records(set)? as usize,
        excludes_internal_topics: set.parse_value("exclude.internal.topics")?.unwrap_or(true),
    })
}

fn max_poll_records(set: &mut Settings) -> Result<i32, Failure> {
    Ok(set.parse_value("max.poll.records")?.unwrap_or(500).max(1))
}

fn read_assignors(set: &mut Settings) -> Vec<Assignor> {
    let mut assignors = Vec::new();
    for class in split_list(set.get("partition.assignment.strategy").unwrap_or_default()) {
        match class.strip_prefix("org.apache.kafka.clients.consumer.") {
            Some("RangeAssignor") => assignors.push(Assignor::Range),
            Some("RoundRobinAssignor") => assignors.push(Assignor::RoundRobin),
            Some("StickyAssignor") => assignors.push(Assignor::Sticky),
            Some("CooperativeStickyAssignor") => assignors.push(Assignor::CooperativeSticky),
            _ => tracing::warn!(
                "The configuration 'partition.assignment.strategy' names a class that this tool does not have. It has the \
                 four assignors in org.apache.kafka.clients.consumer."
            ),
        }
    }

    if assignors.is_empty() {
        return vec![Assignor::Range, Assignor::CooperativeSticky];
    }
    assignors
}

fn group_options(set: &mut Settings, group: String) -> Result<GroupOptions, Failure> {
    let instance_id = set.get("group.instance.id").map(Str::from);
    let is_incremental = match set.get("group.protocol").unwrap_or("classic") {
        name if is_word(name, "consumer") => true,
        name if is_word(name, "classic") => false,
        other => {
            return Err(Failure(format!(
                "Invalid value {other} for configuration group.protocol: String must be one of (case insensitive): \
                 CLASSIC, CONSUMER"
            )));
        }
    };

    let remote_assignor = is_incremental.then(|| set.get("group.remote.assignor").map(Str::from));
    for key in ["session.timeout.ms", "heartbeat.interval.ms"] {
        if is_incremental && set.get(key).is_some() {
            tracing::warn!(
                "{key} has no effect with group.protocol=consumer: the broker has group.consumer.{key}"
            );
        }
    }

    let assignors = if is_incremental { Vec::new() } else { read_assignors(set) };
    let mut time = |key, unset| -> Result<Duration, Failure> {
        let set = set.flag_or_key_duration(key, None)?;
        Ok(set.unwrap_or(Duration::from_millis(unset)))
    };
    Ok(GroupOptions {
        group: group.into(),
        instance_id,
        session_timeout: time("session.timeout.ms", 45_000)?,
        max_poll_interval: time("max.poll.interval.ms", 300_000)?,
        heartbeat_interval: time("heartbeat.interval.ms", 3000)?,
        assignors,
        is_incremental,
        remote_assignor: remote_assignor.flatten(),
    })
}

/// Reads the last settings.
async fn connect_cluster(
    mut set: Settings,
    servers: &str,
    client_id: &str,
) -> Result<Cluster, Failure> {
    let mut client = client_options(&mut set, client_id)?;
    let may_create = set.parse_value("allow.auto.create.topics")?.unwrap_or(true);
    let mut backoff = Backoff::default();
    backoff.first = set.flag_or_key_duration("retry.backoff.ms", None)?.unwrap_or(backoff.first);
    for given_by_flags in ["bootstrap.servers", "group.id"] {
        set.get(given_by_flags);
    }
    client.security = set.finish()?;

    let addresses = parse_addresses(servers)?;
    let cluster =
        Cluster::new(addresses, client).with_backoff(backoff).with_topic_creation(may_create);
    cluster.check().await?;
    Ok(cluster)
}

/// A consumer, a member of `group` if there is one. Nothing of the settings may be left.
pub(crate) async fn connect(
    mut set: Settings,
    servers: &str,
    client_id: &str,
    group: Option<String>,
    subscription: Subscription,
    options: ConsumerOptions,
) -> Result<Consumer, Failure> {
    let group = group.map(|group| group_options(&mut set, group)).transpose()?;
    let cluster = connect_cluster(set, servers, client_id).await?;
    Ok(Consumer::new(cluster, group, subscription, options))
}

/// A member of the share group `group`. Nothing of the settings may be left.
pub(crate) async fn connect_to_share_group(
    mut set: Settings,
    servers: &str,
    client_id: &str,
    group: &str,
    topic: &str,
) -> Result<ShareConsumer, Failure> {
    for key in ["auto.offset.reset", "isolation.level"] {
        if set.get(key).is_some() {
            return Err(Failure(format!(
                "{key} cannot be set when using a share group: set the group's share.{key} with kafka-configs.sh"
            )));
        }
    }

    let options = ShareOptions {
        group: group.into(),
        topic: topic.into(),
        fetch: fetch_options(&mut set)?,
        max_records: max_poll_records(&mut set)?,
    };

    let cluster = connect_cluster(set, servers, client_id).await?;
    Ok(ShareConsumer::new(cluster, options))
}
