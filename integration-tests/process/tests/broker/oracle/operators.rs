//! Operators' requests about the controller, elections and reassignments, where one broker has everything; and about
//! the broker: its log directories, of which there is one.

use std::fmt::Debug;

use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::alter_replica_log_dirs::{
    AlterReplicaLogDir, AlterReplicaLogDirTopic, AlterReplicaLogDirsRequest,
};
use proto::kafka::messages::describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest};
use proto::kafka::messages::elect_leaders::{ElectLeadersRequest, TopicPartitions};
use proto::kafka::messages::list_partition_reassignments::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
};
use proto::kafka::{ErrorCode, Str};

use super::Side;
use super::versions::each;

const TOPIC: &str = "operators";

pub(crate) fn story(side: &mut Side) {
    side.create(TOPIC, 2, &[]);
    elections(side);
    reassignments(side);
    log_dirs(side);
}

fn elections(side: &mut Side) {
    let partitions = |topic: &str, partitions: &[i32]| {
        Some(vec![TopicPartitions {
            topic: topic.into(),
            partitions: partitions.to_vec(),
            ..Default::default()
        }])
    };
    for (what, topic_partitions) in [
        ("led", partitions(TOPIC, &[0])),
        ("unknown partition", partitions(TOPIC, &[9])),
        ("unknown topic", partitions("nobody", &[0])),
        ("all", None),
    ] {
        for version in 0..=2 {
            for election_type in 0..=i8::from(version > 0) {
                let request = ElectLeadersRequest {
                    election_type,
                    topic_partitions: topic_partitions.clone(),
                    timeout_ms: 10_000,
                    ..Default::default()
                };
                let answer = side.broker.call(version, &request).unwrap();
                side.note(format!("election {election_type} v{version} {what}"), answer);
            }
        }
    }
}

fn reassignments(side: &mut Side) {
    for (what, topic, partition_index, replicas) in [
        ("nobody", TOPIC, 0, Some(vec![])),
        ("twice the same", TOPIC, 0, Some(vec![0, 0])),
        ("no broker", TOPIC, 0, Some(vec![-1])),
        ("a dead one", TOPIC, 0, Some(vec![0, 7])),
        ("cancelled without one", TOPIC, 0, None),
        ("unknown partition", TOPIC, 9, Some(vec![0])),
        ("unknown partition cancelled", TOPIC, 9, None),
        ("unknown topic", "nobody", 0, Some(vec![0])),
        ("where it is", TOPIC, 1, Some(vec![0])),
    ] {
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic {
                name: topic.into(),
                partitions: vec![ReassignablePartition {
                    partition_index,
                    replicas,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            timeout_ms: 10_000,
            ..Default::default()
        };
        let mut answer = side.broker.call(0, &request).unwrap();
        let partitions = answer.responses.iter_mut().flat_map(|t| &mut t.partitions);
        for partition in partitions {
            // `texts` compares the rest
            if partition.error_code == ErrorCode::INVALID_REPLICA_ASSIGNMENT {
                let message = partition.error_message.as_deref().unwrap_or_default();
                let message = message.split(['[', ':']).next().unwrap_or_default();
                partition.error_message = Some(Str::from(message));
            }
        }
        note(side, what, answer);
    }
    let of = |topic: &str| ListPartitionReassignmentsTopics {
        name: topic.into(),
        partition_indexes: vec![0, 1],
        ..Default::default()
    };
    let named = Some(vec![of(TOPIC), of("nobody")]);
    for (what, topics) in [("all", None), ("named", named)] {
        let request =
            ListPartitionReassignmentsRequest { timeout_ms: 10_000, topics, ..Default::default() };
        let answer = side.broker.call(0, &request).unwrap();
        note(side, what, answer);
    }
    side.broker.await_leaders(TOPIC);
}

fn log_dirs(side: &mut Side) {
    let all = side.broker.call(1, &DescribeLogDirsRequest::default());
    let dir = all.unwrap().results[0].log_dir.to_string();
    side.name("dir", &dir);
    let of = |topic: &str| DescribableLogDirTopic {
        topic: topic.into(),
        partitions: vec![0, 9],
        ..Default::default()
    };
    for (what, topics) in
        [("all", None), ("none", Some(vec![])), ("named", Some(vec![of(TOPIC), of("nobody")]))]
    {
        let request = |_| DescribeLogDirsRequest { topics: topics.clone(), ..Default::default() };
        each(side, what, 0..=4, request, |answer| {
            for dir in &mut answer.results {
                // others have been here
                dir.topics.retain(|topic| &*topic.name == TOPIC);
                for topic in &mut dir.topics {
                    topic.partitions.sort_by_key(|p| p.partition_index);
                }
                dir.total_bytes = dir.total_bytes.signum();
                dir.usable_bytes = dir.usable_bytes.signum();
            }
        });
    }
    for (what, path, topic, partition) in [
        ("where it is", &*dir, TOPIC, 0),
        ("no such directory", "/no/such/directory", TOPIC, 0),
        ("from where?", "logs", TOPIC, 0),
        ("unknown partition", &dir, TOPIC, 9),
        ("unknown topic", &dir, "nobody", 0),
        ("unknown topic, nowhere", "/no/such/directory", "nobody", 0),
    ] {
        let request = |_| AlterReplicaLogDirsRequest {
            dirs: vec![AlterReplicaLogDir {
                path: path.into(),
                topics: vec![AlterReplicaLogDirTopic {
                    name: topic.into(),
                    partitions: vec![partition],
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        each(side, what, 0..=2, request, |_| {});
    }
}

fn note(side: &mut Side, what: &str, answer: impl Debug) {
    side.note(format!("reassignment {what}"), answer);
}
