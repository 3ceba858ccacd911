//! Requests that the other stories do not send, in every version that is served: those about the broker
//! and its topics, fetches, and those among brokers, which a controller that is out of date sends here.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use harness::broker::fetch;
use proto::kafka::messages::alter_configs::{AlterConfigsRequest, AlterConfigsResource};
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::messages::controlled_shutdown::ControlledShutdownRequest;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::delete_records::{
    DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic,
};
use proto::kafka::messages::delete_topics::{DeleteTopicState, DeleteTopicsRequest};
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::messages::describe_cluster::DescribeClusterRequest;
use proto::kafka::messages::describe_groups::DescribeGroupsRequest;
use proto::kafka::messages::fetch::PartitionData;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::kafka::messages::offset_delete::{
    OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;
use proto::kafka::messages::offset_for_leader_epoch::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::kafka::messages::stop_replica::StopReplicaRequest;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::{ErrorCode, Records, Request, Str, Uuid};
use proto::records::BatchOptions;

use super::{Side, batch, metadata};

const TOPIC: &str = "versions";

pub(crate) fn story(side: &mut Side) {
    side.create(TOPIC, 2, &[]);
    side.append(TOPIC, batch(BatchOptions::default(), &[1000, 1001]));
    side.append(TOPIC, batch(BatchOptions::default(), &[1002]));
    let id = side.broker.call(12, &metadata(TOPIC, false)).unwrap().topics[0].topic_id;
    about_the_broker(side);
    access_control(side);
    fetches(side, id);
    partitions(side);
    topics(side);
    of_controllers(side);
    of_groups(side);
}

/// Asks in each version, and notes what is left of the answer without what differs by its nature.
pub(super) fn each<R: Request>(
    side: &mut Side,
    what: &str,
    versions: RangeInclusive<i16>,
    request: impl Fn(i16) -> R,
    clean: impl Fn(&mut R::Response),
) where
    R::Response: Debug,
{
    for version in versions {
        let answer = side.broker.call(version, &request(version));
        let answer = answer.map(|mut answer| {
            clean(&mut answer);
            answer
        });
        let name = R::KEY;
        side.note(format!("{name} v{version} {what}"), answer.unwrap());
    }
}

fn about_the_broker(side: &mut Side) {
    let client = |_| ApiVersionsRequest {
        client_software_name: "tests".into(),
        client_software_version: "1".into(),
        ..Default::default()
    };
    each(side, "", 0..=4, client, |answer| {
        answer.supported_features.clear();
        answer.finalized_features.clear();
        answer.finalized_features_epoch = 0;
    });
    let known = |topic: &'static str| move |version: i16| metadata(topic, version < 4);
    let clean =
        |answer: &mut <proto::kafka::messages::metadata::MetadataRequest as Request>::Response| {
            answer.brokers.clear();
            answer.cluster_id = None;
            answer.topics.iter_mut().for_each(|t| t.topic_id = Uuid::ZERO);
            answer.topics.iter_mut().for_each(|t| t.partitions.sort_by_key(|p| p.partition_index));
        };
    each(side, "known", 0..=12, known(TOPIC), clean);
    each(side, "unknown", 4..=12, known("nobody"), clean);
    each(side, "no name", 4..=12, known("not a name"), clean);
    for name in ["nobody", "not a name"] {
        let operations = |version| MetadataRequest {
            include_topic_authorized_operations: true,
            ..known(name)(version)
        };
        each(side, "operations", 8..=12, operations, clean);
    }
    let twice = |version| {
        let mut request = known(TOPIC)(version);
        let topics = request.topics.as_mut().unwrap();
        topics.push(topics[0].clone());
        request
    };
    each(side, "twice", 0..=12, twice, clean);
    let cluster = |_| DescribeClusterRequest::default();
    each(side, "", 0..=1, cluster, |answer| {
        answer.cluster_id = "".into();
        answer.brokers.iter_mut().for_each(|broker| broker.port = 0);
    });
    for endpoint_type in [0, 2, 3] {
        let of_others = |_| DescribeClusterRequest { endpoint_type, ..Default::default() };
        let what = format!("type {endpoint_type}");
        each(side, &what, 1..=1, of_others, |_| {});
    }
    let plain = |_| SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
    each(side, "", 0..=1, plain, |_| {});
}

/// There is no authorizer on either side. The numbers are Kafka's: a topic, reading, allowing.
fn access_control(side: &mut Side) {
    const TOPICS: i8 = 2;
    const READ: i8 = 3;
    const ALLOW: i8 = 3;
    let describe = |_| DescribeAclsRequest {
        resource_type_filter: TOPICS,
        operation: READ,
        permission_type: ALLOW,
        ..Default::default()
    };
    each(side, "", 0..=3, describe, |_| {});
    let create = |_| CreateAclsRequest {
        creations: vec![AclCreation {
            resource_type: TOPICS,
            resource_name: TOPIC.into(),
            principal: "User:somebody".into(),
            host: "*".into(),
            operation: READ,
            permission_type: ALLOW,
            ..Default::default()
        }],
        ..Default::default()
    };
    each(side, "", 0..=3, create, |_| {});
    let delete = |_| DeleteAclsRequest {
        filters: vec![DeleteAclsFilter {
            resource_type_filter: TOPICS,
            operation: READ,
            permission_type: ALLOW,
            ..Default::default()
        }],
        ..Default::default()
    };
    each(side, "", 0..=3, delete, |_| {});
}

fn fetches(side: &mut Side, id: Uuid) {
    for (what, topic, id, offset) in [
        ("all", TOPIC, id, 0),
        ("the second batch", TOPIC, id, 2),
        ("the end", TOPIC, id, 3),
        ("too far", TOPIC, id, 4),
        ("before", TOPIC, id, -1),
        ("of nobody", "nobody", Uuid([7; 16]), 0),
    ] {
        let request = |version| {
            let mut request = fetch(topic, offset);
            request.max_wait_ms = 0;
            if version >= 13 {
                request.topics[0].topic_id = id;
            }
            request
        };
        each(side, what, 0..=17, request, |answer| {
            for topic in &mut answer.responses {
                topic.topic_id = Uuid::ZERO;
                topic.partitions.iter_mut().for_each(without_filling);
            }
            answer.node_endpoints.clear();
        });
    }
}

/// Where Java has converted records to less, it fills up the place with a message that is cut off.
fn without_filling(partition: &mut PartitionData) {
    if let Some(bytes) = partition.records.bytes() {
        let filling = bytes.windows(8).position(|offset| offset == [0xff; 8]);
        let used = match bytes.get(16) {
            Some(0 | 1) => filling.unwrap_or(bytes.len()),
            _ => bytes.len(),
        };
        partition.records = Records::Bytes(bytes.slice(..used));
    }
}

fn partitions(side: &mut Side) {
    for (topic, partition_index, offset) in [
        (TOPIC, 0, 0),
        (TOPIC, 0, 9),
        (TOPIC, 0, -2),
        (TOPIC, 1, -1),
        (TOPIC, 5, 0),
        ("nobody", 0, 0),
    ] {
        let request = |_| DeleteRecordsRequest {
            topics: vec![DeleteRecordsTopic {
                name: topic.into(),
                partitions: vec![DeleteRecordsPartition {
                    partition_index,
                    offset,
                    ..Default::default()
                }],
                ..Default::default()
            }],
            timeout_ms: 5000,
            ..Default::default()
        };
        let what = format!("{topic}-{partition_index} {offset}");
        each(side, &what, 0..=2, request, |_| {});
        for (leader_epoch, current_leader_epoch) in [(0, -1), (5, -1), (-1, -1), (0, 99), (0, 0)] {
            let request = |_| OffsetForLeaderEpochRequest {
                replica_id: -1,
                topics: vec![OffsetForLeaderTopic {
                    topic: topic.into(),
                    partitions: vec![OffsetForLeaderPartition {
                        partition: partition_index,
                        current_leader_epoch,
                        leader_epoch,
                        ..Default::default()
                    }],
                    ..Default::default()
                }],
                ..Default::default()
            };
            let what = format!("{what} {leader_epoch} {current_leader_epoch}");
            each(side, &what, 0..=4, request, |_| {});
        }
    }
}

fn topics(side: &mut Side) {
    for (what, name, num_partitions, replication_factor) in [
        ("exists", TOPIC, 1, 1),
        ("no name", "not a name", 1, 1),
        ("no partitions", "none", 0, 1),
        ("too many replicas", "many", 1, 2),
        ("one dot", ".", 1, 1),
        ("two dots", "..", 1, 1),
        ("no name and too many replicas", "not a name", 1, 2),
        ("KRaft's", "__cluster_metadata", 1, 1),
    ] {
        let request = |_| create(name, num_partitions, replication_factor);
        each(side, what, 0..=7, request, |_| {});
    }
    let twice = |_| {
        let mut request = create("twice", 1, 1);
        request.topics.push(request.topics[0].clone());
        request
    };
    each(side, "twice", 0..=7, twice, |_| {});
    let without_values = |_| {
        let mut request = create("valueless", 1, 1);
        let config = |name: &str| CreatableTopicConfig { name: name.into(), ..Default::default() };
        request.topics[0].configs = ["a", "b"].map(config).to_vec();
        request
    };
    each(side, "without values", 0..=7, without_values, |_| {});
    let made = |version: i16| create(&format!("made-{version}"), 1, 1);
    each(side, "new", 0..=7, made, |answer| {
        for topic in &mut answer.topics {
            topic.topic_id = Uuid::ZERO;
            if let Some(configs) = &mut topic.configs {
                configs.sort_by(|a, b| a.name.cmp(&b.name));
            }
        }
    });
    for version in 0..=7 {
        let name = format!("made-{version}");
        side.broker.await_leaders(&name);
    }
    for (what, name, count) in
        [("fewer", TOPIC, 1), ("as many", TOPIC, 2), ("unknown", "nobody", 2)]
    {
        let request = |_| more(name, count);
        each(side, what, 0..=3, request, |_| {});
    }
    let twice = |_| {
        let mut request = more("made-0", 2);
        request.topics.push(request.topics[0].clone());
        request
    };
    each(side, "twice", 0..=3, twice, |_| {});
    each(side, "more", 0..=3, |v| more(&format!("made-{v}"), 2), |_| {});
    let unknown = |version| delete(version, "nobody");
    each(side, "unknown", 0..=6, unknown, |_| {});
    // which of the two is meant the broker cannot know
    let by_both = |version| {
        let mut request = delete(version, TOPIC);
        request.topics[0].topic_id = Uuid([7; 16]);
        let nobody = delete(version, "nobody");
        request.topics.extend(nobody.topics);
        request
    };
    each(side, "by name and id", 6..=6, by_both, |_| {});
    let known = |version| delete(version, &format!("made-{version}"));
    each(side, "known", 0..=6, known, |answer| {
        answer.responses.iter_mut().for_each(|t| t.topic_id = Uuid::ZERO);
    });
    let nothing = |_| AlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: 2,
            resource_name: "nobody".into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    each(side, "unknown", 0..=2, nothing, |_| {});
}

fn create(name: &str, num_partitions: i32, replication_factor: i16) -> CreateTopicsRequest {
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.into(),
            num_partitions,
            replication_factor,
            ..Default::default()
        }],
        timeout_ms: 30_000,
        ..Default::default()
    }
}

fn more(name: &str, count: i32) -> CreatePartitionsRequest {
    CreatePartitionsRequest {
        topics: vec![CreatePartitionsTopic { name: name.into(), count, ..Default::default() }],
        timeout_ms: 30_000,
        ..Default::default()
    }
}

fn delete(version: i16, name: &str) -> DeleteTopicsRequest {
    let mut request = DeleteTopicsRequest { timeout_ms: 30_000, ..Default::default() };
    if version < 6 {
        request.topic_names = vec![name.into()];
    } else {
        request.topics = vec![DeleteTopicState { name: Some(name.into()), ..Default::default() }];
    }
    request
}

fn of_controllers(side: &mut Side) {
    // no controller has epoch 0
    each(side, "", 0..=7, |_| LeaderAndIsrRequest::default(), |_| {});
    each(side, "", 0..=4, |_| StopReplicaRequest::default(), |_| {});
    each(side, "", 0..=8, |_| UpdateMetadataRequest::default(), |_| {});
    let stranger = |_| ControlledShutdownRequest { broker_id: 99, ..Default::default() };
    each(side, "", 0..=3, stranger, |_| {});
}

fn of_groups(side: &mut Side) {
    for key_type in [0, 1, 2] {
        let find = |version| FindCoordinatorRequest {
            key: if version < 4 { "g".into() } else { "".into() },
            key_type: if version < 1 { 0 } else { key_type },
            coordinator_keys: if version < 4 { Vec::new() } else { vec!["g".into()] },
            ..Default::default()
        };
        each(side, &format!("type {key_type}"), 0..=6, find, |answer| {
            answer.port = 0;
            answer.coordinators.iter_mut().for_each(|c| c.port = 0);
            // `texts` compares them
            let clear = |code: ErrorCode, message: &mut Option<Str>| {
                if code != ErrorCode::NONE && message.is_some() {
                    *message = Some(Str::EMPTY);
                }
            };
            clear(answer.error_code, &mut answer.error_message);
            for found in &mut answer.coordinators {
                clear(found.error_code, &mut found.error_message);
            }
        });
    }
    let nobody = |_| DescribeGroupsRequest { groups: vec!["nobody".into()], ..Default::default() };
    each(side, "nobody", 0..=5, nobody, |_| {});
    let nobody = |_| OffsetFetchRequest {
        group_id: "nobody".into(),
        topics: Some(Vec::new()),
        ..Default::default()
    };
    each(side, "nobody", 0..=7, nobody, |_| {});
    for (group, topic) in [("nobody", TOPIC), ("", TOPIC), ("nobody", "nobody")] {
        let request = |_| OffsetDeleteRequest {
            group_id: group.into(),
            topics: vec![OffsetDeleteRequestTopic {
                name: topic.into(),
                partitions: vec![OffsetDeleteRequestPartition::default()],
                ..Default::default()
            }],
            ..Default::default()
        };
        each(side, &format!("{group} {topic}"), 0..=0, request, |_| {});
    }
}
