//! Asks the running brokers for topics, settings, log directories and the times of records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::extensions::Extension;
use broker_common::probe::probe_broker;
use kafka_record_tools::shared::options::AdminClient;
use proto::host_port::{HostPort, connectable_host};
use proto::kafka::listener::{address_of, protocol_of, split_listener};
use proto::kafka::messages::describe_configs::DescribeConfigsResult;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use proto::kafka::messages::list_offsets::ListOffsetsRequest;
use proto::kafka::messages::metadata::{MetadataResponseBroker, MetadataResponseTopic};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::admin::{Keys, Resource};
use proto_client::kafka_client::offsets::{
    EARLIEST, LATEST, TopicPartition, list_reachable_offsets,
};
use proto_client::kafka_client::{CallError, Cluster, Target};
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::disk_space::Shortage;
use proto_status::doctor::facts::{
    ConfigFile, DAY_MS, HOUR_MS, Kafka, LogDir, Partition, Topic, TopicSettings, Unanswered,
};
use proto_status::doctor::zookeeper::is_open;
use proto_status::findings::certificates::clients_from_tags;
use proto_status::findings::damage::DirStatus;
use proto_status::findings::forecast::Forecast;
use proto_status::findings::problems;

use super::checks::durability::SYNC_KEY;
use super::checks::{differences, settings};

const BROKER_TIMEOUT: Duration = Duration::from_secs(5);

/// `ConfigSource.DEFAULT_CONFIG`
const DEFAULT_SOURCE: i8 = 5;
const MIN_IN_SYNC: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";
const CLEANUP: &str = "cleanup.policy";
const RETENTION_MS: &str = "retention.ms";
const RETENTION_BYTES: &str = "retention.bytes";

fn is_plain(file: &ConfigFile, listener: &str) -> bool {
    let Some((name, ..)) = split_listener(listener) else {
        return true;
    };
    let map = file.value("listener.security.protocol.map");
    protocol_of(name.trim(), map).eq_ignore_ascii_case("PLAINTEXT")
}

/// Whether all clients of this broker need TLS or a login.
pub(super) fn is_protected(file: &ConfigFile) -> bool {
    let all = file.broker_listeners("listeners");
    !all.is_empty() && !all.iter().any(|listener| is_plain(file, listener))
}

/// Where a broker of this machine listens: without TLS and logins where it does.
pub(super) fn bootstrap_address(file: &ConfigFile) -> Option<String> {
    if !file.has_broker() {
        return None;
    }
    let all = file.broker_listeners("listeners");
    let plain = all.iter().find(|listener| is_plain(file, listener));
    let listener = plain.or(all.first()).copied().unwrap_or("PLAINTEXT://:9092");
    let HostPort { host, port } = HostPort::parse(address_of(listener));
    Some(format!("{}:{}", connectable_host(host), port?.trim()))
}

/// Whether any of these addresses, separated by commas, takes a connection.
pub(super) async fn is_any_open(servers: &str) -> bool {
    let addresses = servers.split(',').map(|server| address_of(server.trim()));
    join_bounded(addresses.map(is_open).collect()).await.contains(&true)
}

/// `config` is the file with the keys of a client.
pub(super) async fn query_kafka(servers: &str, config: Option<&str>) -> Result<Kafka, Unanswered> {
    let client = AdminClient::new(Some(servers), config, BROKER_TIMEOUT);
    let client = client.map_err(|failure| Unanswered::Refused(failure.0))?;
    let cluster = Cluster::new(client.addresses, client.options).with_retry_timeout(BROKER_TIMEOUT);
    cluster.with_retry_timeout(client.api_timeout).wait_for_broker().await?;

    let metadata = cluster.fetch_metadata(None).await?;
    let mut kafka = Kafka {
        brokers: metadata.brokers.iter().map(|one| (one.node_id, address(one))).collect(),
        topics: metadata.topics.iter().map(to_topic).collect(),
        ..Kafka::default()
    };

    // Metadata has no fixed order.
    kafka.topics.sort_by(|a, b| a.name.cmp(&b.name));
    let probes = kafka.brokers.values().map(|address| is_open(address));
    let are_open = join_bounded(probes.collect()).await;
    let closed = kafka.brokers.keys().zip(are_open).filter(|(_, is)| !is);
    kafka.unreachable = closed.map(|(id, _)| *id).collect();
    add_settings(&cluster, &mut kafka).await?;
    probe_brokers(&cluster, &mut kafka).await;
    add_broker_settings(&cluster, &mut kafka).await;
    super::group_protocols::add_group_protocols(&cluster, &mut kafka).await;
    add_hidden_topics(&cluster, &mut kafka).await?;
    add_record_times(&cluster, &mut kafka).await?;
    Ok(kafka)
}

fn address(broker: &MetadataResponseBroker) -> String {
    format!("{}:{}", broker.host, broker.port)
}

fn to_topic(topic: &MetadataResponseTopic) -> Topic {
    let partitions = topic.partitions.iter().map(|one| Partition {
        index: one.partition_index,
        leader: one.leader_id,
        replicas: one.replica_nodes.clone(),
        in_sync: one.isr_nodes.clone(),
        ..Partition::default()
    });

    Topic {
        name: topic.name.as_deref().unwrap_or_default().to_owned(),
        partitions: partitions.collect(),
        settings: None,
    }
}

async fn add_settings(cluster: &Cluster, kafka: &mut Kafka) -> Result<(), CallError> {
    let keys = [MIN_IN_SYNC, UNCLEAN, CLEANUP, RETENTION_MS, RETENTION_BYTES];
    let names: Vec<&str> = kafka.topics.iter().map(|topic| topic.name.as_str()).collect();
    let results = cluster.describe_configs(Resource::Topic, &names, Keys::Only(&keys)).await?;
    let results: BTreeMap<&str, _> = results.iter().map(|one| (&*one.resource_name, one)).collect();
    for topic in &mut kafka.topics {
        match results.get(topic.name.as_str()) {
            Some(found) if found.error_code == ErrorCode::NONE => {
                topic.settings = Some(fetch_topic_configs(found));
            }
            Some(found) if found.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
                kafka.forbidden_topics.insert(topic.name.clone());
            }
            _ => {}
        }
    }
    Ok(())
}

fn fetch_topic_configs(found: &DescribeConfigsResult) -> TopicSettings {
    let value = |key: &str| {
        let config = found.configs.iter().find(|config| *config.name == *key)?;
        config.value.as_deref()
    };

    // -1 is no limit
    let limit = |key: &str| value(key)?.parse::<u64>().ok();
    let min_in_sync = value(MIN_IN_SYNC).and_then(|value| value.parse().ok());
    TopicSettings {
        min_in_sync: min_in_sync.unwrap_or(1),
        is_unclean: value(UNCLEAN) == Some("true"),
        is_compacted: value(CLEANUP).is_some_and(|policy| policy.contains("compact")),
        retention_ms: limit(RETENTION_MS),
        retention_bytes: limit(RETENTION_BYTES),
    }
}

/// Adds the values that the checks judge. Of the default factors only that for offsets counts: every group needs it.
async fn add_broker_settings(cluster: &Cluster, kafka: &mut Kafka) {
    let keys = settings::FACTORS.iter().map(|(key, ..)| *key).chain(differences::broker_keys());
    let counts = settings::PARTITION_COUNTS.map(|count| count.key);
    let keys: Vec<&str> = keys.chain(counts).chain([SYNC_KEY]).collect();
    for id in &kafka.answering_brokers() {
        let name = [id.to_string()];
        let results = cluster.describe_configs(Resource::Broker, &name, Keys::Only(&keys)).await;
        let results = results.unwrap_or_default();
        // A refusal does not mean that all values are defaults.
        let Some(result) = results.first().filter(|one| one.error_code == ErrorCode::NONE) else {
            continue;
        };

        // Apache's broker lists an unknown key of its file without a value.
        let key = result.configs.iter().find(|config| *config.name == *SYNC_KEY);
        let syncs = key.and_then(|key| key.value.as_deref());
        let syncs = syncs.map(|value| value.trim().eq_ignore_ascii_case("true"));
        kafka.syncs_before_ack.insert(*id, syncs);

        let set = result.configs.iter().filter(|one| {
            // As in Apache's broker, `log.retention.hours` has the source "default" also if the file sets it.
            differences::broker_keys().any(|key| *one.name == *key)
                || *one.name == *settings::OFFSETS_FACTOR
                || counts.contains(&&*one.name)
                || !(one.is_default || one.config_source == DEFAULT_SOURCE)
        });
        let values =
            set.filter_map(|one| Some((one.name.to_string(), one.value.as_deref()?.to_owned())));
        kafka.settings.insert(*id, values.collect());
    }
}

/// Adds the log directories of each broker, or notes that it does not answer.
async fn probe_brokers(cluster: &Cluster, kafka: &mut Kafka) {
    for id in &kafka.answering_brokers() {
        let probe = async { probe_broker(&cluster.connect(Target::Broker(*id)).await?).await };
        let answer = match probe.await {
            Ok(Some(answer)) => answer,
            Ok(None) => continue,
            Err(silence) => {
                kafka.silent.insert(*id, silence.refusal);
                continue;
            }
        };

        // brokers before 3.2 refuse with an empty list and no error code
        kafka.is_cluster_forbidden |= answer.results.is_empty();
        let dirs = answer.results.iter().map(|dir| log_dir(*id, dir));
        kafka.log_dirs.extend(dirs);
        kafka.ending_clients.extend(clients_from_tags(&answer.unknown_tags));
        kafka.problems.insert(*id, problems::from_tags(&answer.unknown_tags));
    }
}

fn log_dir(broker: i32, dir: &DescribeLogDirsResult) -> LogDir {
    let bytes = |bytes: i64| u64::try_from(bytes).unwrap_or(0);
    let sizes = dir.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |one| {
            let name = (topic.name.to_string(), one.partition_index);
            (name, bytes(one.partition_size))
        })
    });

    let space = (bytes(dir.total_bytes), bytes(dir.usable_bytes));
    LogDir {
        broker,
        path: dir.log_dir.to_string(),
        has_failed: dir.error_code.is_some(),
        space: Some(space).filter(|(total, _)| *total > 0),
        forecast: Forecast::reported_in(dir),
        scrub: Extension::Scrub.read(&dir.unknown_tags).and_then(DirStatus::from_json),
        shortage: Shortage::reported_in(dir),
        partitions: sizes.collect(),
    }
}

/// Metadata leaves out the topics that a client may not describe. The log directories have their names.
async fn add_hidden_topics(cluster: &Cluster, kafka: &mut Kafka) -> Result<(), CallError> {
    let stored = kafka.log_dirs.iter().flat_map(|dir| dir.partitions.keys());
    let mut unlisted: BTreeSet<&str> = stored.map(|(topic, _)| topic.as_str()).collect();
    for topic in &kafka.topics {
        unlisted.remove(topic.name.as_str());
    }
    if !unlisted.is_empty() {
        let hidden = cluster.find_hidden(&unlisted).await?;
        kafka.forbidden_topics.extend(hidden.into_iter().map(String::from));
    }
    Ok(())
}

/// The offset at a time in each partition that has one.
async fn offsets_at(
    cluster: &Cluster,
    partitions: &[TopicPartition],
    time: i64,
) -> Result<BTreeMap<TopicPartition, i64>, CallError> {
    let times = partitions.iter().map(|one| (one.clone(), time)).collect();
    let found = list_reachable_offsets(cluster, &times).await?;
    let offsets = found.into_iter().filter_map(|(name, offset)| Some((name, offset.ok()?)));
    Ok(offsets.filter(|(_, offset)| *offset >= 0).collect())
}

async fn add_record_times(cluster: &Cluster, kafka: &mut Kafka) -> Result<(), CallError> {
    let mut led: Vec<TopicPartition> = Vec::new();
    for topic in &kafka.topics {
        let asked = topic.partitions.iter().filter(|one| !kafka.has_failed_probe(one.leader));
        led.extend(asked.map(|one| (Str::from(topic.name.as_str()), one.index)));
    }

    // version 0 answers by the times of files
    if led.is_empty()
        || cluster.connect(Target::Any).await?.version_of::<ListOffsetsRequest>()? == 0
    {
        return Ok(());
    }

    let now = now_ms();
    let future = offsets_at(cluster, &led, now + HOUR_MS).await?;
    let recent = offsets_at(cluster, &led, now - DAY_MS).await?;
    let first = offsets_at(cluster, &led, EARLIEST).await?;
    let end = offsets_at(cluster, &led, LATEST).await?;
    for topic in &mut kafka.topics {
        for partition in &mut topic.partitions {
            let name = (Str::from(topic.name.as_str()), partition.index);
            partition.has_future_record = future.contains_key(&name);
            let offsets = [&first, &recent, &end].map(|all| all.get(&name).copied());
            if let [Some(first), Some(recent), Some(end)] = offsets {
                let share = (end - recent) as f64 / (end - first).max(1) as f64;
                partition.recent_share = share.clamp(0.0, 1.0);
            }
        }
    }
    Ok(())
}
