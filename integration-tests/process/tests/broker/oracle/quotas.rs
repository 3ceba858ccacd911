//! Quotas of clients: how they are set and shown, what is refused, and what a client gets that has made too many topics.

use std::net::SocketAddr;

use harness::broker::RawKafka;
use harness::proc::wait_until;
use proto::kafka::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::create_topics::{CreatableTopic, CreateTopicsRequest};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::describe_client_quotas::{ComponentData, DescribeClientQuotasRequest};
use proto::kafka::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, UserName,
};
use proto::kafka::{ErrorCode, Str, ThrottleTime};

use super::Side;
use super::versions::each;

const TOPIC: &str = "quotas";

/// Type and name of each part; no name is the default.
type Entity<'a> = &'a [(&'a str, Option<&'a str>)];

pub(crate) fn story(side: &mut Side) {
    side.create(TOPIC, 1, &[]);
    changes(side);
    descriptions(side);
    credentials(side);
    mutations(side);
}

fn entry(entity: Entity, ops: &[(&str, Option<f64>)]) -> RequestEntryData {
    let parts = entity.iter().map(|(kind, name)| RequestEntityData {
        entity_type: (*kind).into(),
        entity_name: name.map(Str::from),
        ..Default::default()
    });
    let ops = ops.iter().map(|(key, value)| OpData {
        key: (*key).into(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..Default::default()
    });
    RequestEntryData { entity: parts.collect(), ops: ops.collect(), ..Default::default() }
}

fn alter(
    side: &mut Side,
    what: &str,
    validate_only: bool,
    entity: Entity,
    ops: &[(&str, Option<f64>)],
) {
    let request = |_| AlterClientQuotasRequest {
        entries: vec![entry(entity, ops)],
        validate_only,
        ..Default::default()
    };
    each(side, what, 0..=1, request, |_| {});
}

fn changes(side: &mut Side) {
    const BYTES: &str = "producer_byte_rate";
    let (user, client) = (("user", Some("u 1")), ("client-id", Some("c*")));
    let default = ("client-id", None);
    let set = |value| [(BYTES, Some(value))];
    let one = set(1e7);
    alter(side, "only checked", true, &[user], &one);
    alter(side, "user", false, &[user], &one);
    alter(side, "user's client", false, &[user, client], &set(1.0));
    alter(side, "user's default", false, &[user, default], &set(2.0));
    alter(side, "default", false, &[default], &set(3.0));
    let others = [
        ("consumer_byte_rate", Some(5.0)),
        ("request_percentage", Some(12.5)),
        ("controller_mutation_rate", Some(20_000_000.0)),
    ];
    alter(side, "client", false, &[client], &others);
    let rate = [("connection_creation_rate", Some(1000.0))];
    alter(side, "address", false, &[("ip", Some("10.1.2.3"))], &rate);
    alter(side, "addresses", false, &[("ip", None)], &rate);
    let gone = [(BYTES, None), ("never_set", None)];
    alter(side, "one less", false, &[user, client], &gone);

    alter(side, "nobody", false, &[], &one);
    alter(side, "no name", false, &[("user", Some(""))], &one);
    alter(side, "unknown type", false, &[("group", Some("g"))], &one);
    alter(side, "mixed", false, &[user, ("ip", None)], &rate);
    // too long for a host name, so that no name server is asked
    let nowhere = "x".repeat(64);
    alter(side, "no address", false, &[("ip", Some(&nowhere))], &rate);
    alter(side, "unknown key", false, &[user], &[("x", Some(1.0))]);
    alter(side, "other's key", false, &[("ip", None)], &one);
    alter(side, "part of a byte", false, &[user], &set(1.5));
    alter(side, "less than nothing", false, &[user], &set(-1.0));
    let negative = [("connection_creation_rate", Some(-1.0))];
    alter(side, "negative", false, &[("ip", None)], &negative);
    let password = [("SCRAM-SHA-256", Some(1.0))];
    alter(side, "password", false, &[user], &password);
    let several = |_| AlterClientQuotasRequest {
        entries: vec![
            entry(&[user], &one),
            entry(&[client], &[("x", Some(1.0))]),
            entry(&[user], &set(8.0)),
        ],
        ..Default::default()
    };
    each(side, "several", 0..=1, several, |_| {});
}

fn descriptions(side: &mut Side) {
    let exact = |kind, name| (kind, 0, Some(name));
    let (default, any) = (|kind| (kind, 1, None), |kind| (kind, 2, None));
    let filters: [&[(&str, i8, Option<&str>)]; 19] = [
        &[],
        &[exact("user", "u 1")],
        &[exact("user", "nobody")],
        &[any("user")],
        &[default("user")],
        &[any("client-id")],
        &[default("client-id")],
        &[exact("client-id", "c*")],
        &[exact("user", "u 1"), any("client-id")],
        &[any("user"), exact("client-id", "c*")],
        &[any("user"), default("client-id")],
        &[any("ip")],
        &[exact("ip", "10.1.2.3")],
        &[default("ip")],
        &[any("ip"), any("user")],
        &[any("user"), any("user")],
        &[any("group")],
        &[any("")],
        &[("user", 0, None)],
    ];
    for filter in filters {
        for strict in [false, true] {
            let request = |_| {
                let components = filter.iter().map(|(kind, match_type, name)| ComponentData {
                    entity_type: (*kind).into(),
                    match_type: *match_type,
                    r#match: name.map(Str::from),
                    ..Default::default()
                });
                DescribeClientQuotasRequest {
                    components: components.collect(),
                    strict,
                    ..Default::default()
                }
            };
            let what = format!("{filter:?}, strict: {strict}");
            // Java's are in the order of hash tables
            each(side, &what, 0..=1, request, |answer| {
                for entry in answer.entries.iter_mut().flatten() {
                    entry.values.sort_by(|a, b| a.key.cmp(&b.key));
                }
                if let Some(entries) = &mut answer.entries {
                    entries.sort_by_key(|entry| format!("{entry:?}"));
                }
            });
        }
    }
}

fn credentials(side: &mut Side) {
    for names in [&[][..], &["u 1"], &[""], &["a", "a", "b"]] {
        let named =
            names.iter().map(|name| UserName { name: (*name).into(), ..Default::default() });
        let users: Vec<UserName> = named.collect();
        let request = |_| DescribeUserScramCredentialsRequest {
            users: Some(users.clone()),
            ..Default::default()
        };
        each(side, &format!("{names:?}"), 0..=0, request, |_| {});
    }
}

fn create(name: &str) -> CreateTopicsRequest {
    CreateTopicsRequest {
        topics: vec![CreatableTopic {
            name: name.into(),
            num_partitions: 2,
            replication_factor: 1,
            ..Default::default()
        }],
        timeout_ms: 30_000,
        ..Default::default()
    }
}

/// A connection of its own for each: it is held back afterwards for longer than a test takes.
fn mutations(side: &mut Side) {
    const KEY: &str = "controller_mutation_rate";
    let client = ("client-id", Some("tests"));
    alter(side, "rate", false, &[client], &[(KEY, Some(0.001))]);
    let mut count = 0;
    wait_until("the quota to be in force", || {
        count += 1;
        let request = create(&format!("quotas-{count}"));
        let made = side.connect().call(6, &request).unwrap();
        made.topics[0].error_code == ErrorCode::THROTTLING_QUOTA_EXCEEDED
    });
    for version in [5, 6, 7] {
        let request = create(&format!("quotas-v{version}"));
        let mut answer = side.connect().call(version, &request).unwrap();
        answer.throttle_time_ms = is_set(answer.throttle_time_ms);
        let codes: Vec<_> = answer.topics.iter().map(|t| t.error_code).collect();
        let why: Vec<_> = answer.topics.iter().map(|t| &t.error_message).collect();
        let what = format!("topic made v{version}");
        side.note(what, (answer.throttle_time_ms, codes, why));
    }
    for (version, wanted) in [(2, 2), (3, 3)] {
        let request = CreatePartitionsRequest {
            topics: vec![CreatePartitionsTopic {
                name: TOPIC.into(),
                count: wanted,
                ..Default::default()
            }],
            timeout_ms: 30_000,
            ..Default::default()
        };
        let mut answer = side.connect().call(version, &request).unwrap();
        answer.throttle_time_ms = is_set(answer.throttle_time_ms);
        side.note(format!("partitions made v{version}"), answer);
    }
    for version in [5, 4] {
        let request = DeleteTopicsRequest {
            topic_names: vec![TOPIC.into()],
            timeout_ms: 30_000,
            ..Default::default()
        };
        let mut answer = side.connect().call(version, &request).unwrap();
        answer.throttle_time_ms = is_set(answer.throttle_time_ms);
        side.note(format!("topic deleted v{version}"), answer);
    }
    alter(side, "no rate", false, &[client], &[(KEY, None)]);
}

/// Waits until the removal of the story's last quota is in force. The broker learns of it from ZooKeeper. Until then it
/// holds back a connection that creates a topic.
pub(crate) fn await_no_mutation_quota(addr: SocketAddr) {
    let request = create("quotas-removed");
    wait_until("the removal of the quota to be in force", || {
        let made = RawKafka::connect(addr).unwrap().call(6, &request).unwrap();
        made.topics[0].error_code != ErrorCode::THROTTLING_QUOTA_EXCEEDED
    });
}

fn is_set(time: ThrottleTime) -> ThrottleTime {
    ThrottleTime(i32::from(time.0 > 0))
}
