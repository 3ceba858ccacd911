//! ElectLeaders: asks the controller, and waits until this broker knows the new leaders. Mirrors
//! KafkaApis.handleElectLeaders and ReplicaManager.electLeaders.

use std::time::Duration;

use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::controller::{Election, Refusal};
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use proto::kafka::messages::elect_leaders::{
    ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
};
use proto::kafka::{ErrorCode, Str};

use crate::handlers::cluster::control::ask_controller;
use crate::handlers::{Call, Handled, unique_by};

pub(in crate::handlers) fn handle(call: Call, request: ElectLeadersRequest) -> Handled {
    Handled::pending(async move {
        let kind = match request.election_type {
            0 => Election::Preferred,
            1 => Election::Unclean,
            _ => {
                return call.answer(&ElectLeadersResponse {
                    error_code: ErrorCode::INVALID_REQUEST,
                    ..ElectLeadersResponse::default()
                });
            }
        };

        let partitions = match &request.topic_partitions {
            Some(topics) => {
                let named = topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|index| TopicPartition::new(&topic.topic, *index))
                });
                let named: Vec<_> = named.collect();
                unique_by(&named, |tp| tp).cloned().collect()
            }
            None => all_partitions(&call.broker.metadata.load()),
        };

        let asked = ask_controller(&call, |answer| ControllerRequest::Elect {
            partitions: partitions.clone(),
            kind,
            answer,
        });
        let mut results = match asked.await {
            Ok(results) => results,
            Err(code) => partitions.iter().map(|_| Err(code.into())).collect(),
        };
        wait(&call, &partitions, &mut results, request.timeout_ms).await;
        let reports_all = request.topic_partitions.is_some();
        call.answer(&response(&partitions, results, reports_all))
    })
}

fn all_partitions(image: &ClusterImage) -> Vec<TopicPartition> {
    let partitions = image.topics.values().flat_map(|topic| {
        topic.partitions.keys().map(|index| TopicPartition::new(&topic.name, *index))
    });
    partitions.collect()
}

/// Clients look for the new leader as soon as they have the answer.
async fn wait(
    call: &Call,
    partitions: &[TopicPartition],
    results: &mut [Result<BrokerId, Refusal>],
    timeout_ms: i32,
) {
    let leads = |image: &ClusterImage, tp: &TopicPartition, leader: BrokerId| {
        let known = image.partition(&tp.topic, tp.partition);
        known.is_some_and(|partition| BrokerId(partition.leader) == leader)
    };
    let elected: Vec<(&TopicPartition, BrokerId)> = partitions
        .iter()
        .zip(results.iter())
        .filter_map(|(tp, result)| Some((tp, *result.as_ref().ok()?)))
        .collect();

    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let known = call.broker.metadata.wait_for(|image| {
        let mut elected = elected.iter();
        elected.all(|(tp, leader)| leads(image, tp, *leader))
    });
    if tokio::time::timeout(timeout, known).await.is_ok() {
        return;
    }

    let image = call.broker.metadata.load();
    for (tp, result) in partitions.iter().zip(results) {
        if result.as_ref().is_ok_and(|leader| !leads(&image, tp, *leader)) {
            *result = Err(ErrorCode::REQUEST_TIMED_OUT.into());
        }
    }
}

/// A request for all partitions gets no answer for those that were led as wanted.
fn response(
    partitions: &[TopicPartition],
    results: Vec<Result<BrokerId, Refusal>>,
    reports_all: bool,
) -> ElectLeadersResponse {
    let mut topics: Vec<ReplicaElectionResult> = Vec::new();
    for (tp, result) in partitions.iter().zip(results) {
        let outcome = result.err().unwrap_or(ErrorCode::NONE.into());
        if outcome.code == ErrorCode::ELECTION_NOT_NEEDED && !reports_all {
            continue;
        }

        let partition = PartitionResult {
            partition_id: tp.partition,
            error_code: outcome.code,
            error_message: outcome.message,
            ..PartitionResult::default()
        };
        match topics.last_mut() {
            Some(last) if *last.topic == *tp.topic => last.partition_result.push(partition),
            _ => topics.push(ReplicaElectionResult {
                topic: Str::from(&*tp.topic),
                partition_result: vec![partition],
                ..ReplicaElectionResult::default()
            }),
        }
    }
    ElectLeadersResponse { replica_election_results: topics, ..ElectLeadersResponse::default() }
}
