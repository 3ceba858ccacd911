//! DescribeLogDirs and AlterReplicaLogDirs: what lies in this broker's log directories, and moves from one to another.
//! Mirrors KafkaApis.handleDescribeLogDirsRequest and handleAlterReplicaLogDirsRequest.

use std::collections::{BTreeMap, HashSet};
use std::path::PathBuf;

use broker_common::extensions::Extension;
use broker_common::names::TopicPartition;
use broker_common::recover_orders::to_tags;
use broker_common::security::Operation;
use broker_storage::metadata::ClusterImage;
use broker_storage::shard::{LogDir, LogInDir, MoveRefused};
use proto::kafka::messages::alter_replica_log_dirs::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult, AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
};
use proto::kafka::messages::describe_log_dirs::{
    DescribeLogDirsPartition, DescribeLogDirsRequest, DescribeLogDirsResponse,
    DescribeLogDirsResult, DescribeLogDirsTopic,
};
use proto::kafka::types::Tags;
use proto::kafka::{ErrorCode, Str};
use proto_page::inquiry::Inquiry;
use proto_runtime::logging::without_hidden;
use proto_status::findings::certificates::clients_to_tags;
use proto_status::findings::damage::{Action, DirStatus, Question};
use proto_status::findings::forecast::Forecast;
use proto_status::findings::problems;
use tracing::warn;

use super::recover_orders;
use crate::handlers::{Call, Handled};
use crate::service::cluster::{members, quorum};
use crate::service::inquiry;

/// Longest name that a file system takes.
const MAX_FILE_NAME_BYTES: usize = 255;
/// Length of a copy's suffix behind its partition's name: a dot, 32 digits and `-future`.
const COPY_SUFFIX_BYTES: usize = 40;
const FIRST_VERSION_WITH_TAGS: i16 = 2;
/// Length of a question about damage. The scrub keeps the topics of a few of them.
const MAX_QUESTION_BYTES: usize = 128 << 10;

pub(in crate::handlers) fn describe(call: Call, request: DescribeLogDirsRequest) -> Handled {
    Handled::pending(async move {
        if Extension::RecoveryReport.read(&request.unknown_tags).is_some() {
            let unknown_tags = recover_orders::report(&call).await;
            return call.answer(&DescribeLogDirsResponse { unknown_tags, ..Default::default() });
        }
        if Extension::Quorum.read(&request.unknown_tags).is_some() {
            let report = quorum::report(&call.broker.cluster).await;
            let unknown_tags = report.map(|it| to_tags(Extension::Quorum, &it)).unwrap_or_default();
            return call.answer(&DescribeLogDirsResponse { unknown_tags, ..Default::default() });
        }
        // The permission for this request also lists the users and their ACLs.
        let may_ask = |asked: &Inquiry| *asked == Inquiry::Clients || call.is_from_broker();
        if let Some(asked) = Inquiry::from_tags(&request.unknown_tags).filter(may_ask) {
            let mut reply = inquiry::reply(&call.broker.observations, &asked).await;
            if let Some(report) = reply.as_mut().and_then(|reply| reply.clients.as_mut()) {
                call.hide_topics(report);
            }
            return call.answer(&DescribeLogDirsResponse {
                unknown_tags: reply.map(|reply| reply.to_tags()).unwrap_or_default(),
                ..DescribeLogDirsResponse::default()
            });
        }

        let scrubs = match ask_scrub(&call, &request).await {
            Ok(scrubs) => scrubs,
            Err(error_code) => {
                return call.answer(&DescribeLogDirsResponse { error_code, ..Default::default() });
            }
        };

        let mut forecasts = BTreeMap::new();
        if Forecast::is_asked_in(&request) {
            let shards = call.broker.shards().clone();
            forecasts.extend(
                tokio::task::spawn_blocking(move || shards.forecasts()).await.unwrap_or_default(),
            );
        }
        let wanted = request.topics.map(|topics| {
            let each = topics.iter().flat_map(|topic| {
                topic.partitions.iter().map(|index| TopicPartition::new(&topic.topic, *index))
            });
            each.collect::<HashSet<_>>()
        });
        let dirs = call.broker.replicas.describe_log_dirs().await;
        let has_tags = call.api_version >= FIRST_VERSION_WITH_TAGS;
        let dirs = dirs
            .into_iter()
            .map(|dir| if has_tags { dir } else { LogDir { shortage: None, ..dir } });
        let results = dirs.map(|dir| {
            let scrub = scrubs.get(&dir.name);
            let mut result = dir_result(forecasts.get(&dir.name), dir, wanted.as_ref());
            if let Some(status) = scrub {
                Extension::Scrub.add_to(&mut result.unknown_tags, status.to_json());
            }
            result
        });
        let mut unknown_tags = Tags::default();
        if has_tags {
            unknown_tags = clients_to_tags(call.broker.metrics.listeners.client_days_left());
            problems::add_to_tags(&call.broker.problems(), &mut unknown_tags);
        }
        call.answer(&DescribeLogDirsResponse {
            results: results.collect(),
            unknown_tags,
            ..DescribeLogDirsResponse::default()
        })
    })
}

/// Carries out the request's question about damage, if it has one. Returns the answer of each directory.
async fn ask_scrub(
    call: &Call,
    request: &DescribeLogDirsRequest,
) -> Result<BTreeMap<PathBuf, DirStatus>, ErrorCode> {
    let Some(text) = Extension::Scrub.read(&request.unknown_tags) else {
        return Ok(BTreeMap::new());
    };
    if text.len() > MAX_QUESTION_BYTES {
        return Err(ErrorCode::INVALID_REQUEST);
    }
    let question = Question::from_json(text).ok_or(ErrorCode::INVALID_REQUEST)?;

    if question.action != Action::List && !call.authorize_on_cluster(&[Operation::Alter]) {
        return Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }

    // The only error is that the broker is shutting down.
    let statuses = call.broker.shards().scrub_status(&question).await;
    Ok(statuses.map_err(|_| ErrorCode::BROKER_NOT_AVAILABLE)?.into_iter().collect())
}

fn dir_result(
    forecast: Option<&Forecast>,
    dir: LogDir,
    wanted: Option<&HashSet<TopicPartition>>,
) -> DescribeLogDirsResult {
    let log_dir = Str::from(&*without_hidden(&dir.name.to_string_lossy()));
    if dir.has_failed {
        return DescribeLogDirsResult {
            error_code: ErrorCode::KAFKA_STORAGE_ERROR,
            log_dir,
            ..DescribeLogDirsResult::default()
        };
    }

    let is_wanted = |log: &LogInDir| wanted.is_none_or(|all| all.contains(&log.partition));
    let mut topics: BTreeMap<_, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for log in dir.logs.into_iter().filter(is_wanted) {
        let partition = DescribeLogDirsPartition {
            partition_index: log.partition.partition,
            partition_size: saturating_i64(log.size),
            offset_lag: log.lag,
            is_future_key: log.is_future,
            ..DescribeLogDirsPartition::default()
        };
        topics.entry(log.partition.topic).or_default().push(partition);
    }

    let topics = topics.into_iter().map(|(name, mut partitions)| {
        partitions.sort_by_key(|partition| partition.partition_index);
        DescribeLogDirsTopic {
            name: Str::from(&*name),
            partitions,
            ..DescribeLogDirsTopic::default()
        }
    });

    let (total, usable) = dir.space.unzip();
    let mut result = DescribeLogDirsResult {
        log_dir,
        topics: topics.collect(),
        total_bytes: total.map_or(-1, saturating_i64),
        usable_bytes: usable.map_or(-1, saturating_i64),
        ..DescribeLogDirsResult::default()
    };

    if let Some(forecast) = forecast {
        forecast.add_to(&mut result);
    }
    if let Some(shortage) = dir.shortage {
        shortage.add_to(&mut result);
    }
    result
}

fn saturating_i64(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

pub(in crate::handlers) fn alter(call: Call, request: AlterReplicaLogDirsRequest) -> Handled {
    Handled::pending(async move {
        if Extension::RecoveryOrders.read(&request.unknown_tags).is_some() {
            let unknown_tags = recover_orders::execute(&call, &request.unknown_tags).await;
            return call
                .answer(&AlterReplicaLogDirsResponse { unknown_tags, ..Default::default() });
        }

        if let Some(id) = Extension::Unregister.read(&request.unknown_tags) {
            let code = if call.may_change_metadata() {
                members::unregister(&call.broker.cluster, id).await.err().unwrap_or(ErrorCode::NONE)
            } else {
                ErrorCode::CLUSTER_AUTHORIZATION_FAILED
            };
            let unknown_tags = Extension::Unregister.to_tags(&[code.0.to_string()]);
            return call
                .answer(&AlterReplicaLogDirsResponse { unknown_tags, ..Default::default() });
        }

        // of a partition that is named twice the last directory counts
        let mut wanted: BTreeMap<TopicPartition, Str> = BTreeMap::new();
        for dir in &request.dirs {
            for topic in &dir.topics {
                wanted.extend(topic.partitions.iter().map(|index| {
                    let partition = TopicPartition::new(&topic.name, *index);
                    (partition, dir.path.clone())
                }));
            }
        }

        let mut results: Vec<AlterReplicaLogDirTopicResult> = Vec::new();
        for (partition, dir) in &wanted {
            let done = AlterReplicaLogDirPartitionResult {
                partition_index: partition.partition,
                error_code: move_to(&call, partition, dir).await,
                ..AlterReplicaLogDirPartitionResult::default()
            };
            match results.last_mut() {
                Some(topic) if *topic.topic_name == *partition.topic => topic.partitions.push(done),
                _ => results.push(AlterReplicaLogDirTopicResult {
                    topic_name: Str::from(&*partition.topic),
                    partitions: vec![done],
                    ..AlterReplicaLogDirTopicResult::default()
                }),
            }
        }

        call.broker.replicas.sync_moves().await;
        call.answer(&AlterReplicaLogDirsResponse {
            results,
            ..AlterReplicaLogDirsResponse::default()
        })
    })
}

async fn move_to(call: &Call, partition: &TopicPartition, dir: &str) -> ErrorCode {
    if !partition.is_valid_folder_name()
        || partition.to_string().len() + COPY_SUFFIX_BYTES > MAX_FILE_NAME_BYTES
    {
        return ErrorCode::INVALID_TOPIC_EXCEPTION;
    }

    let known = |image: &ClusterImage| {
        let topic = &partition.topic;
        let index = partition.partition;
        image.partition(topic, index).is_some()
    };
    let exists = known(&call.broker.metadata.load());
    let moved = call.broker.replicas.move_log(partition, dir, exists).await;
    let refused = match moved {
        Ok(()) => return ErrorCode::NONE,
        Err(refused) => refused,
    };

    let (code, why) = match refused {
        MoveRefused::NoDir => {
            (ErrorCode::LOG_DIR_NOT_FOUND, "it is not one of this broker's log.dirs")
        }
        MoveRefused::Failed => (ErrorCode::KAFKA_STORAGE_ERROR, "a log directory has failed"),
        MoveRefused::NoLog if exists => (
            ErrorCode::REPLICA_NOT_AVAILABLE,
            "it has no replica here, and will begin there if it gets one",
        ),
        MoveRefused::NoLog => (ErrorCode::UNKNOWN_TOPIC_OR_PARTITION, "there is no such one"),
    };
    warn!("Unable to alter log dirs for {partition} to {dir}: {why}");
    code
}
