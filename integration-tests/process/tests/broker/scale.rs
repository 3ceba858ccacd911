//! Jobs on many topics, partitions, users or ACLs cost what they change. The tests count requests to ZooKeeper, its
//! transactions and allocations, and measure no time.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::proc::{CostMeter, wait_until};
use harness::zk::{ZkClient, ZkConfig};
use proto::jute::Jute;
use proto::kafka::messages::alter_client_quotas as quotas;
use proto::kafka::messages::alter_user_scram_credentials as credentials;
use proto::kafka::messages::create_acls::{AclCreation, CreateAclsRequest};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
};
use proto::kafka::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;
use proto::kafka::messages::incremental_alter_configs as configs;
use proto::kafka::{ErrorCode, Str};
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::{CreateRequest, PathWatchRequest, SetAclRequest};
use proto::zk::stat::Stat;

const TIMEOUT_MS: i32 = 60_000;
const LONG_SESSION: &str = "zookeeper.session.timeout.ms=40000";
const ISR_CHANGES: &str = "/isr_change_notification";

/// Items of a large request.
const ITEMS: usize = 100;

/// Requests that have to be on their way together.
const MIN_IN_FLIGHT: usize = 16;

/// Silence after which the relay stops waiting for further requests.
const MAX_HOLD_TIME: Duration = Duration::from_millis(300);

/// Forwards a port to ZooKeeper. It holds back the requests for some paths, to see whether more follow without an answer.
struct Relay {
    addr: SocketAddr,
    /// the prefixes of paths for which too few requests have been in flight so far
    awaited: Arc<Mutex<Vec<&'static str>>>,
}

impl Relay {
    fn start(zookeeper: SocketAddr) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let relay = Self { addr: listener.local_addr().unwrap(), awaited: Arc::default() };

        let awaited = relay.awaited.clone();
        std::thread::spawn(move || {
            for broker in listener.incoming().map_while(Result::ok) {
                let Ok(server) = TcpStream::connect(zookeeper) else { return };
                let mut answers = server.try_clone().unwrap();
                let mut to_broker = broker.try_clone().unwrap();
                std::thread::spawn(move || {
                    let _ = std::io::copy(&mut answers, &mut to_broker);
                    let _ = to_broker.shutdown(Shutdown::Both);
                });

                let awaited = awaited.clone();
                std::thread::spawn(move || forward_requests(broker, server, &awaited));
            }
        });
        relay
    }

    /// Asserts that all items of `job` succeed, and that it leads to requests side by side for each prefix.
    #[track_caller]
    fn check(&self, prefixes: &[&'static str], job: impl FnOnce() -> Vec<ErrorCode>) {
        *self.awaited.lock().unwrap() = prefixes.to_vec();
        assert_eq!(job(), [ErrorCode::NONE; ITEMS]);
        wait_until(&format!("requests for {prefixes:?} side by side"), || {
            self.awaited.lock().unwrap().is_empty()
        });
    }
}

fn forward_requests(
    mut broker: TcpStream,
    mut server: TcpStream,
    awaited: &Mutex<Vec<&str>>,
) -> std::io::Result<()> {
    broker.set_read_timeout(Some(MAX_HOLD_TIME))?;
    broker.set_nodelay(true)?;
    server.set_nodelay(true)?;

    let mut held = Vec::new();
    let mut piece = vec![0; 1 << 16];
    loop {
        let count = match broker.read(&mut piece) {
            Ok(0) => return server.shutdown(Shutdown::Both),
            Ok(count) => count,
            Err(e) if e.kind() == ErrorKind::WouldBlock => 0,
            Err(e) => return Err(e),
        };
        held.extend_from_slice(&piece[..count]);

        let text = String::from_utf8_lossy(&held).into_owned();
        let mut awaited = awaited.lock().unwrap();
        awaited.retain(|prefix| text.matches(prefix).count() < MIN_IN_FLIGHT);
        let waits_for_more = count > 0 && awaited.iter().any(|prefix| text.contains(prefix));
        if !waits_for_more {
            server.write_all(&std::mem::take(&mut held))?;
        }
    }
}

fn names(prefix: &str, count: usize) -> Vec<Str> {
    (0..count).map(|number| format!("{prefix}{number}").into()).collect()
}

/// Creates topics with one partition and a setting.
fn create_topics(broker: &mut RawKafka, names: &[Str]) -> Vec<ErrorCode> {
    let setting = CreatableTopicConfig {
        name: "retention.ms".into(),
        value: Some("86400000".into()),
        ..Default::default()
    };
    let topics = names.iter().map(|name| CreatableTopic {
        name: name.clone(),
        num_partitions: 1,
        replication_factor: 1,
        configs: vec![setting.clone()],
        ..Default::default()
    });
    let request = CreateTopicsRequest {
        topics: topics.collect(),
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    broker.call(4, &request).unwrap().topics.iter().map(|topic| topic.error_code).collect()
}

fn delete_topics(broker: &mut RawKafka, names: &[Str]) -> Vec<ErrorCode> {
    let request = DeleteTopicsRequest {
        topic_names: names.to_vec(),
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    broker.call(4, &request).unwrap().responses.iter().map(|topic| topic.error_code).collect()
}

fn add_partitions(broker: &mut RawKafka, names: &[Str]) -> Vec<ErrorCode> {
    let topics = names.iter().map(|name| CreatePartitionsTopic {
        name: name.clone(),
        count: 2,
        assignments: None,
        ..Default::default()
    });
    let request = CreatePartitionsRequest {
        topics: topics.collect(),
        timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    broker.call(1, &request).unwrap().results.iter().map(|topic| topic.error_code).collect()
}

fn throttle_topics(broker: &mut RawKafka, names: &[Str]) -> Vec<ErrorCode> {
    let setting = configs::AlterableConfig {
        name: "leader.replication.throttled.replicas".into(),
        value: Some("0:1".into()),
        ..Default::default()
    };
    let resources = names.iter().map(|name| configs::AlterConfigsResource {
        resource_type: 2,
        resource_name: name.clone(),
        configs: vec![setting.clone()],
        ..Default::default()
    });
    let request = configs::IncrementalAlterConfigsRequest {
        resources: resources.collect(),
        ..Default::default()
    };
    broker.call(1, &request).unwrap().responses.iter().map(|topic| topic.error_code).collect()
}

fn set_quotas(broker: &mut RawKafka, clients: &[Str]) -> Vec<ErrorCode> {
    let entries = clients.iter().map(|client| quotas::RequestEntryData {
        entity: vec![quotas::RequestEntityData {
            entity_type: "client-id".into(),
            entity_name: Some(client.clone()),
            ..Default::default()
        }],
        ops: vec![quotas::OpData {
            key: "producer_byte_rate".into(),
            value: 1e6,
            ..Default::default()
        }],
        ..Default::default()
    });
    let request =
        quotas::AlterClientQuotasRequest { entries: entries.collect(), ..Default::default() };
    broker.call(0, &request).unwrap().entries.iter().map(|entry| entry.error_code).collect()
}

fn set_passwords(broker: &mut RawKafka, users: &[Str]) -> Vec<ErrorCode> {
    let upsertions = users.iter().map(|user| credentials::ScramCredentialUpsertion {
        name: user.clone(),
        mechanism: 1,
        iterations: 4096,
        salt: vec![1; 16].into(),
        salted_password: vec![2; 32].into(),
        ..Default::default()
    });
    let request = credentials::AlterUserScramCredentialsRequest {
        upsertions: upsertions.collect(),
        ..Default::default()
    };
    broker.call(0, &request).unwrap().results.iter().map(|user| user.error_code).collect()
}

/// Allows alice to read these topics.
fn create_acls(broker: &mut RawKafka, topics: &[Str]) -> Vec<ErrorCode> {
    let creations = topics.iter().map(|topic| AclCreation {
        resource_type: 2,
        resource_name: topic.clone(),
        resource_pattern_type: 3,
        principal: "User:alice".into(),
        host: "*".into(),
        operation: 3,
        permission_type: 3,
        ..Default::default()
    });
    let request = CreateAclsRequest { creations: creations.collect(), ..Default::default() };
    broker.call(1, &request).unwrap().results.iter().map(|acl| acl.error_code).collect()
}

/// Deletes all ACLs of alice.
fn delete_acls(broker: &mut RawKafka) -> Vec<ErrorCode> {
    let filter = DeleteAclsFilter {
        resource_type_filter: 1,
        resource_name_filter: None,
        pattern_type_filter: 1,
        principal_filter: Some("User:alice".into()),
        host_filter: None,
        operation: 1,
        permission_type: 1,
        ..Default::default()
    };
    let request = DeleteAclsRequest { filters: vec![filter], ..Default::default() };
    let response = broker.call(1, &request).unwrap();
    response.filter_results[0].matching_acls.iter().map(|acl| acl.error_code).collect()
}

#[test]
fn large_admin_requests_ask_zookeeper_side_by_side() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let relay = Relay::start(zookeeper.addr());
    let lines = [
        LONG_SESSION,
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "super.users=User:ANONYMOUS",
    ];
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &relay.addr.to_string(), &lines);
    let _process = config.start();
    let broker = &mut RawKafka::connect(config.addr()).unwrap();

    let items = names("item-", ITEMS);
    relay.check(&["/config/topics/item-"], || create_topics(broker, &items));
    relay.check(&["/admin/delete_topics/item-"], || add_partitions(broker, &items));
    relay.check(&["/config/topics/item-"], || throttle_topics(broker, &items));
    relay.check(&["/config/clients/item-"], || set_quotas(broker, &items));
    relay.check(&["/config/users/item-"], || set_passwords(broker, &items));
    relay.check(&["/kafka-acl/Topic/item-"], || create_acls(broker, &items));
    relay.check(&["/kafka-acl/Topic/item-"], || delete_acls(broker));
    relay.check(&["/admin/delete_topics/item-"], || delete_topics(broker, &items));

    let mut zk = ZkClient::connect(zookeeper.addr(), 30_000).unwrap();
    assert_eq!(zk.below("/config/clients").len(), 1 + ITEMS);
    assert_eq!(zk.below("/config/users").len(), 1 + ITEMS);
    assert_eq!(zk.below("/kafka-acl/Topic").len(), 1);
}

#[test]
fn topics_of_one_request_collide_with_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &zookeeper.connect_string(), &[]);
    let _process = config.start();
    let broker = &mut RawKafka::connect(config.addr()).unwrap();

    let codes = create_topics(broker, &["a.b".into(), "a_b".into()]);
    assert_eq!(codes, [ErrorCode::NONE, ErrorCode::INVALID_TOPIC_EXCEPTION]);
}

#[test]
fn topics_come_and_go_without_copies_of_the_others() {
    let dir = tempfile::tempdir().unwrap();
    let meter = CostMeter::new(dir.path());
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &connect, &[LONG_SESSION]);
    let process = config.start_with(&meter.variables());
    let broker = &mut RawKafka::connect(config.addr()).unwrap();

    let count_allocations = |broker: &mut RawKafka, prefix: &str| {
        let before = meter.allocations().unwrap();
        let topics = names(prefix, ITEMS);
        assert_eq!(create_topics(broker, &topics), [ErrorCode::NONE; ITEMS]);
        assert_eq!(delete_topics(broker, &topics), [ErrorCode::NONE; ITEMS]);

        let line = format!("deletion of topic {prefix}");
        wait_until("the deletions", || process.log().matches(&line).count() == ITEMS);
        meter.allocations().unwrap() - before
    };

    let alone = count_allocations(broker, "first.");
    assert_eq!(create_topics(broker, &names("other.", 600)), [ErrorCode::NONE; 600]);
    let with_others = count_allocations(broker, "second.");

    // The controller lists all topics once for each batch of changes.
    println!("{alone} allocations, and {with_others} next to other topics");
    assert!(with_others < 3 * alone);
}

/// Returns the number of children that a znode has ever had, and the number that it has now.
fn count_children(zk: &mut ZkClient, path: &str) -> (i32, i32) {
    let request = PathWatchRequest { path, watch: false };
    let stat = Stat::from_bytes(&zk.must(OpCode::Exists, &request)).unwrap();
    ((stat.cversion + stat.num_children) / 2, stat.num_children)
}

#[test]
fn controller_removes_notifications_in_batches() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let mut zk = ZkClient::connect(zookeeper.addr(), 40_000).unwrap();
    zk.create(ISR_CHANGES, 0).unwrap();
    let notification = CreateRequest {
        path: "/isr_change_notification/isr_change_",
        data: Some(br#"{"version":1,"partitions":[{"topic":"t","partition":0}]}"#),
        acl: vec![Acl::OPEN],
        flags: 2,
    };
    for _ in 0..1000 {
        zk.send(OpCode::Create, &notification.to_vec());
    }
    for _ in 0..1000 {
        assert_eq!(zk.receive().unwrap().0, 0);
    }

    let before = zk.ticket().zxid();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &zookeeper.connect_string(), &[]);
    let _process = config.start();
    wait_until("the notifications to go", || count_children(&mut zk, ISR_CHANGES).1 == 0);

    let transactions = zk.ticket().zxid() - before;
    assert!(transactions < 300, "{transactions} transactions");
}

#[test]
fn refused_state_does_not_split_its_batch() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 1, &zookeeper.connect_string(), &[]);
    let mut process = config.start();
    let mut broker = RawKafka::connect(config.addr()).unwrap();
    let created = broker.call(5, &create_on("t", vec![vec![1, 2]; ITEMS])).unwrap();
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE);

    // After a power cut the broker writes all states, and ZooKeeper refuses the first one.
    process.kill();
    std::fs::remove_file(config.log_dir().join(".boot-id")).unwrap();
    let mut zk = ZkClient::connect(zookeeper.addr(), 40_000).unwrap();
    let path = "/brokers/topics/t/partitions/0/state";
    let read_only = vec![Acl { perms: 1, ..Acl::OPEN }];
    zk.must(OpCode::SetAcl, &SetAclRequest { path, acl: read_only, version: -1 });
    let process = config.start();

    assert!(process.log().contains("The state of t-0 cannot be written"));
    let (notifications, _) = count_children(&mut zk, ISR_CHANGES);
    assert!((1..10).contains(&notifications), "{notifications} notifications");
}

#[test]
fn follower_is_accepted_while_clients_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let leader = BrokerConfig::new(&dir.path().join("1"), 1, &connect, &[]).open_files(256);
    let process = leader.start();
    let mut broker = RawKafka::connect(leader.addr()).unwrap();
    let created = broker.call(5, &create_on("t", [vec![1, 2]])).unwrap();
    assert_eq!(created.topics[0].error_code, ErrorCode::NONE);

    // Clients of another address take all the descriptors that clients may have.
    let mut clients = Vec::new();
    loop {
        let mut client =
            RawKafka::connect_from(Ipv4Addr::new(127, 0, 0, 2), leader.addr()).unwrap();
        if client.call(9, &metadata("t", false)).is_err() {
            break;
        }
        clients.push(client);
    }
    wait_until("the warning", || process.log().contains("Clients are turned away"));

    let follower = BrokerConfig::new(&dir.path().join("2"), 2, &connect, &[]);
    let _follower = follower.start();
    wait_until("the follower to join the ISR", || {
        let known = broker.call(9, &metadata("t", false)).unwrap();
        known.topics[0].partitions[0].isr_nodes.len() == 2
    });
}
