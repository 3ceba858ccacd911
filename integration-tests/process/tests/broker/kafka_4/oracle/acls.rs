//! The rights that each request needs. A client at 127.0.0.2 gets one ACL after another.

use std::net::Ipv4Addr;

use harness::broker::RawKafka;
use harness::proc::wait_until;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::messages::{read_share_group_state as read, write_share_group_state as write};
use proto::kafka::{ErrorCode, Uuid};

use super::consumers::{self, Member};
use super::delivery::{self, Session};
use super::{Side, configs, shares};

const CLIENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
/// The topic, its share group, and the prefix of the other groups.
const GUARDED: &str = "guarded";

const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;

const ALL: i8 = 2;
const READ: i8 = 3;
const DELETE: i8 = 6;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;
const ALTER_CONFIGS: i8 = 11;

/// Creates an ACL, and waits until the broker has it.
fn allow(admin: &mut RawKafka, host: Ipv4Addr, resource_type: i8, operation: i8) {
    let (name, resource_pattern_type) = match resource_type {
        CLUSTER => ("kafka-cluster", 3),
        _ => (GUARDED, 4),
    };
    let request = CreateAclsRequest {
        creations: vec![AclCreation {
            resource_type,
            resource_name: name.into(),
            resource_pattern_type,
            principal: "User:ANONYMOUS".into(),
            host: host.to_string().into(),
            operation,
            permission_type: 3,
            ..Default::default()
        }],
        ..Default::default()
    };
    let created = admin.call(3, &request).unwrap();
    assert_eq!(created.results[0].error_code, ErrorCode::NONE);
    let filter = DescribeAclsRequest {
        resource_type_filter: resource_type,
        pattern_type_filter: 1,
        host_filter: Some(host.to_string().into()),
        operation,
        permission_type: 1,
        ..Default::default()
    };
    wait_until("the ACL", || !admin.call(3, &filter).unwrap().resources.is_empty());
}

pub(super) fn story(side: &mut Side) {
    let topic_id = delivery::create_queue(side, GUARDED);
    Member::new("guarded-readers", "a", GUARDED).settle(side, "reader of a guarded topic", 1);
    shares::note_reset(side, "guarded group", "guarded-empty", (GUARDED, 0), 0);
    side.create("guard-free", 1);
    let client = RawKafka::connect_from(CLIENT, side.addr).unwrap();
    let mut admin = std::mem::replace(&mut side.broker, client);
    for resource_type in [TOPIC, GROUP, CLUSTER] {
        allow(&mut admin, Ipv4Addr::LOCALHOST, resource_type, ALL);
    }
    ask_all(side, "no rights", topic_id);
    ask_as_broker(side, topic_id);
    for (rights, resource_type, operation) in [
        ("Describe on the group", GROUP, DESCRIBE),
        ("Read on the group", GROUP, READ),
        ("DescribeConfigs on the group", GROUP, DESCRIBE_CONFIGS),
        ("AlterConfigs on the group", GROUP, ALTER_CONFIGS),
        ("Delete on the group", GROUP, DELETE),
        ("Describe on the topic", TOPIC, DESCRIBE),
        ("Read on the topic", TOPIC, READ),
    ] {
        allow(&mut admin, CLIENT, resource_type, operation);
        ask_all(side, &format!("with {rights}"), topic_id);
        if operation == READ && resource_type == GROUP {
            let mut member = Member::new("guarded-pattern", "a", "");
            member.first.subscribed_topic_names = None;
            member.first.subscribed_topic_regex = Some("guard.*".into());
            member.settle(side, "a pattern yields only visible topics", 1);
        }
    }
}

fn ask_all(side: &mut Side, rights: &str, topic_id: Uuid) {
    let mut member = Member::new("guarded-consumers", "a", GUARDED);
    member.beat(side, &format!("{rights}: ConsumerGroupHeartbeat"));
    side.call(1, &member.empty(-1));
    consumers::describe(side, rights, 1, "guarded-readers");
    let join = shares::join("guarded-workers", "a", GUARDED);
    let code = side.call(1, &join).error_code;
    side.note(format!("{rights}: ShareGroupHeartbeat"), code);
    shares::describe(side, rights, GUARDED);
    let mut session = Session::new(GUARDED, 1, topic_id);
    session.fetch(side, rights);
    session.acknowledge(side, rights, &[(0, 0, &[1])]);
    session.close(side, &format!("{rights}, end of the session"));
    for topic in [None, Some(GUARDED)] {
        shares::note_offsets(side, rights, "guarded-empty", topic);
    }
    shares::note_reset(side, rights, "guarded-empty", (GUARDED, 0), 0);
    shares::note_offset_deletion(side, rights, "guarded-empty", GUARDED);
    let key = "share.isolation.level";
    let altered = side.call(1, &configs::alter(GUARDED, key, None));
    let described = side.call(4, &configs::describe(GUARDED, key));
    let codes = (altered.responses[0].error_code, described.results[0].error_code);
    side.note(format!("{rights}: change and description of a key"), codes);
}

/// Sends the requests that only brokers may send.
fn ask_as_broker(side: &mut Side, topic_id: Uuid) {
    let request = read::ReadShareGroupStateRequest {
        group_id: GUARDED.into(),
        topics: vec![read::ReadStateData {
            topic_id,
            partitions: vec![read::PartitionData::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    let code = side.call(0, &request).results[0].partitions[0].error_code;
    side.note("ReadShareGroupState by a client", code);
    let request = write::WriteShareGroupStateRequest {
        group_id: GUARDED.into(),
        topics: vec![write::WriteStateData {
            topic_id,
            partitions: vec![write::PartitionData::default()],
            ..Default::default()
        }],
        ..Default::default()
    };
    for version in 0..=1 {
        let code = side.call(version, &request).results[0].partitions[0].error_code;
        side.note(format!("WriteShareGroupState v{version} by a client"), code);
    }
}
