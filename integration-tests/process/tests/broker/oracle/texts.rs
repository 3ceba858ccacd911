//! Texts of errors: scripts match Apache's, so ours begin with them.

use std::net::SocketAddr;

use harness::broker::create_on;
use proto::kafka::messages::alter_partition_reassignments::{
    AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
};
use proto::kafka::messages::create_partitions::{
    CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
};
use proto::kafka::messages::create_topics::CreateTopicsRequest;
use proto::kafka::messages::describe_cluster::DescribeClusterRequest;
use proto::kafka::messages::describe_producers::{DescribeProducersRequest, TopicRequest};
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::{ErrorCode, Str};

use super::Side;

const TOPIC: &str = "texts.a";

/// The question, and the code and text of its answer.
pub(crate) type Text = (String, String, String);

fn text(what: impl Into<String>, code: ErrorCode, message: &Option<Str>) -> Text {
    let message = message.as_deref().unwrap_or_default();
    (what.into(), format!("{code:?}"), message.to_owned())
}

pub(crate) fn ask(addr: SocketAddr) -> Vec<Text> {
    let mut side = Side::new(addr);
    side.create(TOPIC, 1, &[]);
    let stories = [new_topics, new_partitions, reassignments, configs, lookups];
    stories.map(|story| story(&mut side)).concat()
}

/// Returns the answers of ours that have another code than Apache's, or do not begin with its text.
pub(crate) fn differences(ours: &[Text], theirs: &[Text]) -> Vec<String> {
    let questions = |texts: &[Text]| texts.iter().map(|text| text.0.clone()).collect::<Vec<_>>();
    assert_eq!(questions(ours), questions(theirs));
    let both = ours.iter().zip(theirs);
    both.filter(|(ours, theirs)| ours.1 != theirs.1 || !ours.2.starts_with(&theirs.2))
        .map(|(ours, theirs)| format!("ours   {ours:?}\nJava's {theirs:?}"))
        .collect()
}

fn new_topics(side: &mut Side) -> Vec<Text> {
    let counted = |name: &str, partitions, factor| {
        let mut request = create_on(name, []);
        let topic = &mut request.topics[0];
        (topic.num_partitions, topic.replication_factor) = (partitions, factor);
        request
    };
    let mut with_gap = create_on("t", [vec![0]]);
    with_gap.topics[0].assignments[0].partition_index = 1;
    let requests: [CreateTopicsRequest; 13] = [
        counted(TOPIC, 1, 1),
        counted("texts_a", 1, 1),
        counted("", 1, 1),
        counted("..", 1, 1),
        counted("a b", 1, 1),
        counted(&"a".repeat(250), 1, 1),
        counted("t", 0, 1),
        counted("t", 1, 0),
        counted("t", 1, 2),
        create_on("t", [vec![0, 0]]),
        create_on("t", [vec![0, 1], vec![0, 0]]),
        create_on("t", [vec![0], vec![0, 0]]),
        with_gap,
    ];
    let answers = requests.iter().enumerate().map(|(at, request)| {
        let answer = &side.broker.call(5, request).unwrap().topics[0];
        text(format!("CreateTopics {at}"), answer.error_code, &answer.error_message)
    });
    answers.collect()
}

fn new_partitions(side: &mut Side) -> Vec<Text> {
    type Assignment<'a> = &'a [&'a [i32]];
    let cases: [(&str, i32, Option<Assignment>); 8] = [
        ("nobody", 2, None),
        (TOPIC, 1, None),
        (TOPIC, 0, None),
        (TOPIC, 3, Some(&[&[0]])),
        (TOPIC, 2, Some(&[&[7]])),
        (TOPIC, 3, Some(&[&[7]])),
        (TOPIC, 2, Some(&[&[]])),
        (TOPIC, 2, Some(&[&[0, 0]])),
    ];
    let assignment = |ids: &&[i32]| CreatePartitionsAssignment {
        broker_ids: ids.to_vec(),
        ..Default::default()
    };
    let answers = cases.map(|(name, count, replicas)| {
        let request = CreatePartitionsRequest {
            topics: vec![CreatePartitionsTopic {
                name: name.into(),
                count,
                assignments: replicas.map(|all| all.iter().map(assignment).collect()),
                ..Default::default()
            }],
            timeout_ms: 10_000,
            ..Default::default()
        };
        let answer = &side.broker.call(3, &request).unwrap().results[0];
        let what = format!("CreatePartitions {count} {replicas:?}");
        text(what, answer.error_code, &answer.error_message)
    });
    answers.into()
}

fn reassignments(side: &mut Side) -> Vec<Text> {
    let answers = [vec![], vec![0, 0], vec![-1], vec![0, 7, 8]].map(|replicas| {
        let what = format!("reassignment {replicas:?}");
        let request = AlterPartitionReassignmentsRequest {
            topics: vec![ReassignableTopic {
                name: TOPIC.into(),
                partitions: vec![ReassignablePartition {
                    replicas: Some(replicas),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            timeout_ms: 10_000,
            ..Default::default()
        };
        let answer = &side.broker.call(0, &request).unwrap().responses[0].partitions[0];
        text(what, answer.error_code, &answer.error_message)
    });
    answers.into()
}

fn configs(side: &mut Side) -> Vec<Text> {
    const LOGGER: i8 = 8;
    let cases = [
        (LOGGER, "0", "root", 2, "INFO"),
        (LOGGER, "0", "root", 3, "INFO"),
        (LOGGER, "0", "root", 1, "INFO"),
        (LOGGER, "0", "root", 0, "LOUD"),
        (LOGGER, "0", "nobody", 0, "INFO"),
        (LOGGER, "0", "nobody", 2, "INFO"),
        (LOGGER, "7", "root", 0, "INFO"),
        (LOGGER, "x", "root", 0, "INFO"),
        (4, "7", "log.retention.ms", 0, "1"),
        (4, "0", "log.retention.ms", 0, "x"),
        (4, "0", "log.dirs", 0, "/x"),
        (2, TOPIC, "nothing", 0, "1"),
        (2, TOPIC, "retention.ms", 2, "1"),
        (2, TOPIC, "cleanup.policy", 0, "x"),
        (2, "nobody", "retention.ms", 0, "1"),
        (99, "x", "x", 0, "1"),
    ];
    let answers = cases.map(|case| {
        let (resource_type, resource, name, config_operation, value) = case;
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type,
                resource_name: resource.into(),
                configs: vec![AlterableConfig {
                    name: name.into(),
                    config_operation,
                    value: Some(value.into()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = &side.broker.call(1, &request).unwrap().responses[0];
        text(format!("{case:?}"), answer.error_code, &answer.error_message)
    });
    answers.into()
}

fn lookups(side: &mut Side) -> Vec<Text> {
    let mut texts = Vec::new();
    for endpoint_type in [0, 2, 3] {
        let request = DescribeClusterRequest { endpoint_type, ..Default::default() };
        let answer = side.broker.call(1, &request).unwrap();
        texts.push(text("DescribeCluster", answer.error_code, &answer.error_message));
    }
    for key_type in [2, 9] {
        let request = FindCoordinatorRequest { key: "k".into(), key_type, ..Default::default() };
        let answer = side.broker.call(3, &request).unwrap();
        texts.push(text("FindCoordinator", answer.error_code, &answer.error_message));
    }
    for name in ["nobody", "a b", TOPIC] {
        let request = DescribeProducersRequest {
            topics: vec![TopicRequest {
                name: name.into(),
                partition_indexes: vec![9],
                ..Default::default()
            }],
            ..Default::default()
        };
        let answer = &side.broker.call(0, &request).unwrap().topics[0].partitions[0];
        texts.push(text("DescribeProducers", answer.error_code, &answer.error_message));
    }
    texts
}
