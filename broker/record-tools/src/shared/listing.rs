//! Checks that a list from the brokers is complete.
//!
//! A new controller sends the brokers before the topics, and Apache's broker answers in between. Its logs show that topics
//! are missing. A list of groups or transactions leaves out those whose coordinator is away, and has no error code for it.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use broker_common::clock::Clock;
use broker_common::names::OFFSETS_TOPIC;
use broker_common::recover_orders::COMMAND;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsRequest;
use proto::kafka::messages::list_groups::{ListGroupsRequest, ListedGroup};
use proto::kafka::messages::metadata::MetadataResponse;
use proto::kafka::types::Tags;
use proto::kafka::{ErrorCode, Refusal, Str};
use proto_client::kafka_client::admin::{AdminError, WithLogs};
use proto_client::kafka_client::cluster::Retry;
use proto_client::kafka_client::offsets::TopicPartition;
use proto_client::kafka_client::{CallError, Cluster, Connection, Target};
use proto_runtime::format::text::format_first_names;
use proto_runtime::process::console::env_var;

use super::status::note_failure;
use crate::errors::Failure;

/// Time to wait for the topics of a broker's logs. Logs can also outlive their topic.
const TOPICS_WAIT_MS: u64 = 5_000;
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);

static HAS_INCOMPLETE_LIST: AtomicBool = AtomicBool::new(false);

/// Whether this process has used a list that is known to be incomplete. The tool prints what it has, and then fails.
pub fn has_incomplete_list() -> bool {
    HAS_INCOMPLETE_LIST.load(Ordering::Acquire)
}

fn note_incomplete_list() {
    HAS_INCOMPLETE_LIST.store(true, Ordering::Release);
    note_failure();
}

/// The partitions of which a broker has logs.
#[derive(Default)]
pub(crate) struct Logs {
    pub(crate) partitions: BTreeSet<TopicPartition>,
    /// `false` if the broker is too old, refuses this user, or has a failed directory
    pub(crate) is_complete: bool,
}

pub(crate) async fn fetch_logs(broker: &Connection) -> Result<Logs, CallError> {
    let mut logs = Logs::default();
    if broker.version_of::<DescribeLogDirsRequest>().is_ok() {
        let dirs = broker.describe_log_dirs(WithLogs::All, Tags::default()).await?.results;
        // A refusal has no directories. Before version 3 it has no error code either.
        logs.is_complete = !dirs.is_empty() && dirs.iter().all(|dir| dir.error_code.is_none());
        for topic in dirs.iter().flat_map(|dir| &dir.topics) {
            logs.partitions.extend(
                topic.partitions.iter().map(|one| (topic.name.clone(), one.partition_index)),
            );
        }
    }
    Ok(logs)
}

/// Returns the metadata of all topics. If a broker with logs lists no topic, this function waits, and then reports that.
pub async fn fetch_all_topics(cluster: &Cluster) -> Result<MetadataResponse, CallError> {
    let clock = Clock::start();
    loop {
        let metadata = cluster.fetch_metadata(None).await?;
        if !metadata.topics.is_empty() {
            return Ok(metadata);
        }

        let broker = cluster.connect(Target::Any).await?;
        let stored: BTreeSet<Str> =
            fetch_logs(&broker).await?.partitions.into_iter().map(|(topic, _)| topic).collect();
        let hidden = cluster.find_hidden(&stored).await?;
        if stored.is_subset(&hidden) {
            return Ok(metadata);
        }

        if clock.uptime_ms() >= TOPICS_WAIT_MS {
            note_incomplete_list();
            eprintln!(
                "Error: {} lists no topics, but has logs of {}. The controller has not sent it the topics yet, or \
                 ZooKeeper no longer has them.",
                broker.address(),
                format_first_names(stored.difference(&hidden).map(Str::to_string))
            );
            return Ok(metadata);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether a partition has no leader, and all its replicas are on brokers that no machine has any more. Only `deploy.sh` knows
/// these brokers, and lists them in a variable.
pub fn is_stranded(has_leader: bool, replicas: &[i32]) -> bool {
    if has_leader || replicas.is_empty() {
        return false;
    }
    let former = env_var("DEPLOY_FORMER_BROKERS").unwrap_or_default();
    replicas.iter().all(|id| former.split(' ').any(|word| word.parse() == Ok(*id)))
}

/// Counts the partitions of a topic that no running broker leads, and that are not stranded.
pub(crate) fn count_leaderless(metadata: &MetadataResponse, topic: &str) -> usize {
    let found = metadata.topics.iter().filter(|one| one.name.as_deref() == Some(topic));
    let partitions = found.flat_map(|one| &one.partitions);
    let awaited = partitions.filter(|one| !is_stranded(one.leader_id >= 0, &one.replica_nodes));
    let leaders = awaited.map(|one| one.leader_id);
    leaders.filter(|id| metadata.brokers.iter().all(|broker| broker.node_id != *id)).count()
}

/// Asks each running broker for the `items` that it coordinates, and returns them with its id. Reports if some of those in the
/// internal topic have no coordinator.
///
/// If a broker is away or still loads, all are asked again, because items may have moved to one that has already answered.
pub async fn ask_coordinators<T>(
    cluster: &Cluster,
    topic: &str,
    items: &str,
    ask: impl AsyncFn(&Connection) -> Result<Vec<T>, AdminError>,
) -> Result<Vec<(i32, T)>, AdminError> {
    let mut retry = Retry::new(cluster);
    let (found, leaderless) = loop {
        // A request that names an internal topic makes old brokers create it.
        let metadata = fetch_all_topics(cluster).await?;
        let leaderless = count_leaderless(&metadata, topic);

        // A broker that restarts leaves the metadata for a while.
        if leaderless > 0 && retry.is_waiting() {
            retry
                .report_if_lasting(&format!("{leaderless} partition(s) of {topic} have no leader"));
            retry.pause().await;
            continue;
        }

        let ask_leader = async |id: i32, broker: &Connection| {
            if retry.has_failed() {
                check_leadership(broker, id, &metadata, topic).await?;
            }
            ask(broker).await
        };
        match ask_each_once(cluster, &metadata, ask_leader).await {
            Err(AdminError::Call(error)) => {
                if let Err(error) = retry.after_error(error).await {
                    break (Err(AdminError::Call(error)), leaderless);
                }
            }
            Err(AdminError::Refused(refusal)) if retry.allows(refusal.code) => {
                retry.report_if_lasting(&format!("a broker answers {}", refusal.code));
                retry.pause().await;
            }
            found => break (found, leaderless),
        }
    };

    if leaderless > 0 {
        note_incomplete_list();
        eprintln!(
            "Error: {leaderless} partition(s) of {topic} have no leader, so their {items} are missing. Start the brokers that \
             have their replicas. {COMMAND} shows the other choices."
        );
    }
    found
}

async fn ask_each_once<T>(
    cluster: &Cluster,
    metadata: &MetadataResponse,
    ask: impl AsyncFn(i32, &Connection) -> Result<Vec<T>, AdminError>,
) -> Result<Vec<(i32, T)>, AdminError> {
    let cluster = cluster.without_retries();
    let mut found = Vec::new();
    for id in metadata.brokers.iter().map(|broker| broker.node_id) {
        let broker = cluster.connect(Target::Broker(id)).await?;
        found.extend(ask(id, &broker).await?.into_iter().map(|item| (id, item)));
    }
    Ok(found)
}

/// Fails if the broker does not know yet that it leads the partitions that `metadata` gives it. The controller may tell other
/// brokers first, and this one lists nothing for those partitions until then.
async fn check_leadership(
    broker: &Connection,
    id: i32,
    metadata: &MetadataResponse,
    topic: &str,
) -> Result<(), CallError> {
    let expected = find_led_partitions(metadata, topic, id);
    if expected.is_empty() {
        return Ok(());
    }

    let known = find_led_partitions(&broker.fetch_own_metadata().await?, topic, id);
    if !expected.is_subset(&known) {
        return Err(CallError::UnknownCluster(broker.address().to_owned()));
    }
    Ok(())
}

fn find_led_partitions(metadata: &MetadataResponse, topic: &str, leader: i32) -> BTreeSet<i32> {
    let found = metadata.topics.iter().filter(|entry| entry.name.as_deref() == Some(topic));
    let partitions = found.flat_map(|entry| &entry.partitions);
    let led = partitions.filter(|partition| partition.leader_id == leader);
    led.map(|partition| partition.partition_index).collect()
}

/// Returns the groups of all brokers that have these states and types, sorted by name.
pub async fn list_all_groups(
    cluster: &Cluster,
    states: &[String],
    types: &[String],
) -> Result<Vec<ListedGroup>, Failure> {
    let ask = async |broker: &Connection| {
        for (what, filter, since) in [("states", states, 4), ("types", types, 5)] {
            if !filter.is_empty() && broker.version_of::<ListGroupsRequest>()? < since {
                let text =
                    format!("the broker {} does not tell the {what} of groups", broker.address());
                return Err(Refusal::new(ErrorCode::UNSUPPORTED_VERSION, text).into());
            }
        }

        let response = broker.list_groups(states, types).await?;
        response.error_code.check(None)?;
        Ok(response.groups)
    };

    let found = ask_coordinators(cluster, OFFSETS_TOPIC, "groups", ask).await?;
    let mut groups: Vec<ListedGroup> = found.into_iter().map(|(_, group)| group).collect();
    groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    Ok(groups)
}

/// Java: `ToolsUtils.prettyPrintTable`.
pub fn print_table(headers: &[&str], rows: &[Vec<String>]) {
    let width = |column: usize| {
        let cells = rows.iter().map(|row| row[column].chars().count());
        cells.chain([headers[column].len()]).max().unwrap_or_default()
    };
    let widths: Vec<usize> = (0..headers.len()).map(width).collect();
    let headers = headers.iter().map(|header| (*header).to_owned()).collect();
    for row in std::iter::once(&headers).chain(rows) {
        let cells = row.iter().zip(&widths);
        let line: String = cells.map(|(cell, width)| format!("{cell:width$}\t")).collect();
        println!("{line}");
    }
}
