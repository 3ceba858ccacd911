//! `kafka-replica-verification`: fetches the same records of all replicas, compares them and prints how far behind the
//! slowest is, until it is stopped (Java: `ReplicaVerificationTool` of 2.7 and 3.9).
#![allow(clippy::disallowed_methods, reason = "a driver: reads the clock")]

mod compare;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use broker_common::flags::{options, takes_value};
use broker_common::names::TopicPartition;
use proto::kafka::messages::fetch::{
    FetchPartition, FetchRequest, FetchTopic, PartitionData, ReplicaState,
};
use proto::kafka::{Str, Uuid};
use proto_client::kafka_client::offsets::{LATEST, group_by_topic, list_offsets};
use proto_client::kafka_client::{CallError, Cluster, Connection, Target};
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::console::is_output_lost;

use self::compare::{Comparison, Fetched, Progress, compare};
use crate::errors::Failure;
use crate::shared::listing::fetch_all_topics;
use crate::shared::options::{ALWAYS, Parser, TopicFilter, connect, run_tool};

const ABOUT: &str = "Validate that all replicas for a set of topics have the same data.";

/// `FetchRequest.DEBUGGING_CONSUMER_ID`: any replica answers.
const DEBUGGING_CONSUMER_ID: i32 = -2;
/// From these versions of Fetch on topics have ids, and the replica's id another place.
const BY_ID: i16 = 13;
const WITH_STATE: i16 = 15;

options! {
    Options {
        broker_list: Option<String> = takes_value(
            "SERVERS",
            "Brokers to connect to: host:port, separated by commas",
        ).needed_with(ALWAYS),
        fetch_size: Option<i32> = takes_value("BYTES", "Bytes to fetch from a partition in one request (default: 1048576)"),
        max_wait_ms: Option<i32> = takes_value("MS", "Time that a fetch waits for records (default: 1000)"),
        topics_include: Option<String> = takes_value(
            "REGEX",
            "Regular expression of the topics to compare (default: all)",
        ).or_named("topic-white-list"),
        time: Option<i64> = takes_value(
            "TIME",
            "Start of the comparison: a timestamp in milliseconds, -1 for the end (the default), or -2 for the beginning",
        ),
        report_interval_ms: Option<u64> = takes_value("MS", "Time between two reports (default: 30000)"),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| execute(&options).await)
        .await
}

/// Replicas to compare.
struct Replicas {
    /// partitions of each broker
    of_brokers: BTreeMap<i32, Vec<TopicPartition>>,
    ids: HashMap<Str, Uuid>,
    /// where each partition is read on
    offsets: BTreeMap<TopicPartition, i64>,
}

/// Ends where replicas have parted.
async fn execute(options: &Options) -> Result<i32, Failure> {
    let filter = options.topics_include.as_deref().unwrap_or(".*");
    let filter = TopicFilter::new(filter)?;
    let cluster = connect(options.broker_list.as_deref(), None).await?;
    let mut replicas = find(&cluster, &filter).await?;
    if replicas.of_brokers.is_empty() {
        return Err(Failure::new(
            "No topics found. [topics-include] if specified, is either filtering out all topics or there is no topic.",
        ));
    }

    let time = options.time.unwrap_or(LATEST);
    replicas.offsets = start_offsets(&cluster, &replicas, time).await?;
    println!("{}: verification process is started", now());
    let interval = Duration::from_millis(options.report_interval_ms.unwrap_or(30_000));
    let mut reported = Instant::now();
    while !is_output_lost() {
        let fetched = fetch_all(&cluster, &replicas, options).await;
        let Comparison { progress, lines, have_parted } = compare(&mut replicas.offsets, &fetched);
        for line in lines {
            println!("{}: {line}", now());
        }

        if have_parted {
            return Ok(1);
        }

        let due = if reported.elapsed() >= interval { progress } else { None };
        if let Some(progress) = due {
            reported = Instant::now();
            let Progress { partition, lag, at } = progress;
            println!(
                "{}: max lag is {lag} for partition {partition} at offset {at} among {} partitions",
                now(),
                replicas.offsets.len()
            );
        }
    }
    Ok(0)
}

fn now() -> LocalTime {
    LocalTime::from_millis(proto_runtime::process::clock::now_ms())
}

async fn find(cluster: &Cluster, filter: &TopicFilter) -> Result<Replicas, Failure> {
    let metadata = fetch_all_topics(cluster).await?;
    let mut replicas =
        Replicas { of_brokers: BTreeMap::new(), ids: HashMap::new(), offsets: BTreeMap::new() };
    for topic in metadata.topics {
        let Some(name) = topic.name.filter(|name| filter.allows(name)) else {
            continue;
        };
        for partition in topic.partitions {
            let tp = TopicPartition::new(&name, partition.partition_index);
            for broker in partition.replica_nodes {
                let of_broker = replicas.of_brokers.entry(broker).or_default();
                of_broker.push(tp.clone());
            }
        }
        replicas.ids.insert(name, topic.topic_id);
    }
    Ok(replicas)
}

async fn start_offsets(
    cluster: &Cluster,
    replicas: &Replicas,
    time: i64,
) -> Result<BTreeMap<TopicPartition, i64>, Failure> {
    let all: BTreeSet<&TopicPartition> = replicas.of_brokers.values().flatten().collect();
    let times = all.iter().map(|tp| ((Str::from(&*tp.topic), tp.partition), time));
    let found = list_offsets(cluster, times.collect()).await?;
    let mut offsets = BTreeMap::new();
    for ((topic, partition), offset) in found {
        let tp = TopicPartition::new(&topic, partition);
        let offset = offset.map_err(|code| Failure(format!("{tp}: {code}")))?;
        offsets.insert(tp, offset.max(0));
    }
    Ok(offsets)
}

/// The answers of all replicas; one that does not answer has nothing for now.
async fn fetch_all(
    cluster: &Cluster,
    replicas: &Replicas,
    options: &Options,
) -> BTreeMap<TopicPartition, Fetched> {
    let mut asked = Vec::with_capacity(replicas.of_brokers.len());
    for (id, partitions) in &replicas.of_brokers {
        let connection = cluster.connect(Target::Broker(*id)).await;
        let asks = async move { fetch(&connection?, partitions, replicas, options).await };
        asked.push((*id, asks));
    }

    let mut fetched: BTreeMap<TopicPartition, Fetched> = BTreeMap::new();
    let mut failed = false;

    // each waits for new records as long as --max-wait-ms says: together, not in turn
    let (ids, asks): (Vec<i32>, Vec<_>) = asked.into_iter().unzip();
    for (id, answer) in ids.into_iter().zip(join_bounded(asks).await) {
        failed |= answer.is_err();
        let mut answer = answer.unwrap_or_default();
        for tp in &replicas.of_brokers[&id] {
            let data = answer.remove(tp).unwrap_or_else(|| PartitionData {
                high_watermark: -1,
                ..PartitionData::default()
            });
            fetched.entry(tp.clone()).or_default().push((id, data));
        }
    }

    if failed {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    fetched
}

async fn fetch(
    connection: &Connection,
    partitions: &[TopicPartition],
    replicas: &Replicas,
    options: &Options,
) -> Result<BTreeMap<TopicPartition, PartitionData>, CallError> {
    let mut version = connection.version_of::<FetchRequest>()?;
    if replicas.ids.values().any(|id| id.is_zero()) {
        version = version.min(BY_ID - 1);
    }

    let wanted = partitions.iter().map(|tp| {
        let offset = replicas.offsets.get(tp).copied().unwrap_or(0);
        ((Str::from(&*tp.topic), tp.partition), offset)
    });
    let topics = group_by_topic(wanted).into_iter().map(|(topic, partitions)| {
        let partition = |(partition, fetch_offset)| FetchPartition {
            partition,
            fetch_offset,
            partition_max_bytes: options.fetch_size.unwrap_or(1 << 20),
            ..FetchPartition::default()
        };
        FetchTopic {
            topic_id: match version {
                BY_ID.. => replicas.ids.get(&topic).copied().unwrap_or(Uuid::ZERO),
                _ => Uuid::ZERO,
            },
            topic,
            partitions: partitions.into_iter().map(partition).collect(),
            ..FetchTopic::default()
        }
    });

    let mut request = FetchRequest {
        max_wait_ms: options.max_wait_ms.unwrap_or(1000),
        min_bytes: 1,
        max_bytes: i32::MAX,
        topics: topics.collect(),
        ..FetchRequest::default()
    };

    if version >= WITH_STATE {
        request.replica_state =
            ReplicaState { replica_id: DEBUGGING_CONSUMER_ID, ..ReplicaState::default() };
    } else {
        request.replica_id = DEBUGGING_CONSUMER_ID;
    }

    let response = connection.call_with_version(version, &request).await?;
    let names: HashMap<Uuid, &Str> = replicas.ids.iter().map(|(name, id)| (*id, name)).collect();
    let mut found = BTreeMap::new();
    for topic in response.responses {
        let name = match version {
            BY_ID.. => names.get(&topic.topic_id).copied(),
            _ => Some(&topic.topic),
        };
        let Some(name) = name else { continue };
        for data in topic.partitions {
            found.insert(TopicPartition::new(name, data.partition_index), data);
        }
    }
    Ok(found)
}
