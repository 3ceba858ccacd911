//! Common parts of `kafka-leader-election` and `kafka-preferred-replica-election`: the file with partitions, and the
//! request to the controller.
#![allow(clippy::disallowed_methods, reason = "reads the files that the user names")]

pub(super) mod leader;
pub(super) mod preferred;

use std::collections::BTreeSet;

use broker_common::names::TopicPartition;
use kafka_record_tools::errors;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::json_file;
use kafka_record_tools::shared::options::AdminClient;
use proto::java::text::{decode, trim};
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::CallError;
use proto_client::kafka_client::admin::election_request;
use serde_json::Value;

use super::recover;

/// Partitions of a file: `{"partitions":[{"topic":"foo","partition":1}]}`.
fn read_partitions(path: &str, empty: &str) -> Result<BTreeSet<TopicPartition>, Failure> {
    let text = std::fs::read(path);
    let text = text.map_err(|error| Failure::new(format!("{path}: {error}")))?;
    let text = decode(&text);
    if trim(&text).is_empty() {
        return Err(Failure::new("Replica election data is empty"));
    }

    let json = json_file::parse(&text)?;
    if json.get("partitions").is_none() {
        return Err(Failure::new(empty));
    }

    let mut partitions = BTreeSet::new();
    for one in json_file::list(&json, "partitions")? {
        let topic = one.get("topic").and_then(Value::as_str);
        let index = one.get("partition").and_then(Value::as_i64);
        let index = index.and_then(|index| i32::try_from(index).ok());
        let (Some(topic), Some(index)) = (topic, index) else {
            let text = format!("{path}: a partition needs \"topic\" and \"partition\": {one}");
            return Err(Failure::new(text));
        };

        let tp = TopicPartition::new(topic, index);
        let text = format!("Replica election data contains duplicate partitions: {tp}");
        if !partitions.insert(tp) {
            return Err(Failure::new(text));
        }
    }
    Ok(partitions)
}

/// Which partitions have got another leader, had the right one, or have none for a reason.
#[derive(Debug, Default)]
struct Results {
    elected: Vec<TopicPartition>,
    unneeded: Vec<TopicPartition>,
    failed: Vec<(TopicPartition, String)>,
}

/// All partitions where none are named. `timeout_ms`: for the controller.
async fn elect(
    client: AdminClient,
    election_type: i8,
    partitions: Option<&BTreeSet<TopicPartition>>,
    timeout_ms: i32,
) -> Result<Results, Failure> {
    let cluster = client.connect().await?;
    let partitions = partitions.map(|all| all.iter().map(|tp| (&*tp.topic, tp.partition)));
    let request = election_request(election_type, partitions, timeout_ms);
    let response = cluster.call_controller(&request, |response| {
        let mut codes = response.replica_election_results.iter().flat_map(|t| &t.partition_result);
        codes.any(|partition| partition.error_code == ErrorCode::NOT_CONTROLLER)
    });
    let response = response.await.map_err(|error| match error {
        CallError::Timeout { .. } => {
            let text = "Timeout waiting for election results";
            println!("{text}");
            Failure::new(text)
        }
        error => error.into(),
    })?;
    if response.error_code != ErrorCode::NONE {
        return Err(Failure::from_code(response.error_code, None));
    }
    let mut results = Results::default();
    let mut without_candidate = Vec::new();
    for topic in &response.replica_election_results {
        for partition in &topic.partition_result {
            let tp = TopicPartition::new(&topic.topic, partition.partition_id);
            let why: Option<&Str> = partition.error_message.as_ref();
            if partition.error_code == ErrorCode::ELIGIBLE_LEADERS_NOT_AVAILABLE {
                without_candidate.push(tp.clone());
            }
            match partition.error_code {
                ErrorCode::NONE => results.elected.push(tp),
                ErrorCode::ELECTION_NOT_NEEDED => results.unneeded.push(tp),
                code => results.failed.push((tp, errors::exception_with_reason(code, why))),
            }
        }
    }

    // The controller elects no broker that has lost its log. With Apache's brokers, an empty log would lead.
    if !without_candidate.is_empty() {
        match recover::start_empty_if_all_are_lost(&cluster, &without_candidate).await {
            Ok(elected) => {
                results.failed.retain(|(tp, _)| !elected.contains(tp));
                results.elected.extend(elected);
            }
            Err(failure) => tracing::debug!("The brokers cannot start empty logs: {failure}"),
        }
    }

    results.elected.sort();
    results.unneeded.sort();
    results.failed.sort();
    Ok(results)
}

fn join_partitions(partitions: &[TopicPartition]) -> String {
    let names: Vec<String> = partitions.iter().map(ToString::to_string).collect();
    names.join(", ")
}
