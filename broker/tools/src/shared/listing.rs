//! Checks that a list from the brokers is complete.
//!
//! A new controller sends the brokers before the topics, and Apache's broker answers in between. Its logs show that topics
//! are missing. A list of groups or transactions leaves out those whose coordinator is away, and has no error code for it.

use std::collections::BTreeSet;
use std::time::Duration;

use broker_common::clock::Clock;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsRequest;
use proto::kafka::messages::metadata::MetadataResponse;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::offsets::TopicPartition;
use proto_client::kafka_client::{CallError, Cluster, Connection};
use proto_runtime::format::text::format_first_names;

/// Time to wait for the topics of a broker's logs. Logs can also outlive their topic.
const TOPICS_WAIT_MS: u64 = 5_000;
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Returns the partitions of which a broker has logs. The list is empty if the broker is too old, or refuses this user.
pub(crate) async fn fetch_logs(broker: &Connection) -> Result<Vec<TopicPartition>, CallError> {
    let mut logs = Vec::new();
    if broker.version_of::<DescribeLogDirsRequest>().is_ok() {
        let request = DescribeLogDirsRequest { topics: None, ..Default::default() };
        for topic in broker.call(&request).await?.results.iter().flat_map(|dir| &dir.topics) {
            logs.extend(
                topic.partitions.iter().map(|one| (topic.name.clone(), one.partition_index)),
            );
        }
    }
    Ok(logs)
}

/// Returns those of the topics that this user may not describe.
pub(crate) async fn find_hidden(
    cluster: &mut Cluster,
    topics: &BTreeSet<Str>,
) -> Result<BTreeSet<Str>, CallError> {
    let names: Vec<&str> = topics.iter().map(Str::as_str).collect();
    let answers = cluster.fetch_metadata(Some(&names)).await?.topics.into_iter();
    let hidden = answers.filter(|one| one.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    Ok(hidden.filter_map(|one| one.name).collect())
}

/// Returns the metadata of all topics. If a broker with logs lists no topic, this function waits, and then warns.
pub(crate) async fn fetch_all_topics(cluster: &mut Cluster) -> Result<MetadataResponse, CallError> {
    let clock = Clock::start();
    loop {
        let metadata = cluster.fetch_metadata(None).await?;
        if !metadata.topics.is_empty() {
            return Ok(metadata);
        }
        let broker = cluster.connect_any().await?;
        let stored = fetch_logs(&broker).await?.into_iter().map(|(topic, _)| topic).collect();
        let hidden = find_hidden(cluster, &stored).await?;
        if stored.is_subset(&hidden) {
            return Ok(metadata);
        }
        if clock.uptime_ms() >= TOPICS_WAIT_MS {
            eprintln!(
                "Warning: {} lists no topics, but has logs of {}. The controller has not sent it the topics yet, or \
                 ZooKeeper no longer has them.",
                broker.address(),
                format_first_names(stored.difference(&hidden).map(Str::to_string))
            );
            return Ok(metadata);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Counts the partitions of a topic that no running broker leads.
pub(crate) fn count_leaderless(metadata: &MetadataResponse, topic: &str) -> usize {
    let found = metadata.topics.iter().filter(|one| one.name.as_deref() == Some(topic));
    let leaders = found.flat_map(|one| &one.partitions).map(|one| one.leader_id);
    leaders.filter(|id| metadata.brokers.iter().all(|broker| broker.node_id != *id)).count()
}

/// Returns the running brokers, and warns if some of the `items` in an internal topic have no coordinator among them.
pub(crate) async fn list_coordinators(
    cluster: &mut Cluster,
    topic: &str,
    items: &str,
) -> Result<Vec<i32>, CallError> {
    // A request that names an internal topic makes old brokers create it.
    let metadata = fetch_all_topics(cluster).await?;
    let count = count_leaderless(&metadata, topic);
    if count > 0 {
        eprintln!(
            "Warning: {count} partition(s) of {topic} have no leader, so their {items} are missing. Start the brokers that \
             have their replicas."
        );
    }
    Ok(metadata.brokers.iter().map(|broker| broker.node_id).collect())
}
