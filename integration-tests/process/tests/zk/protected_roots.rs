//! `kafka.protectedRoots`: what a client without an identity can do with Kafka's znodes.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: starts programs")]

use harness::proc::TEST_TIMEOUT;
use harness::zk::Kind::Ours;
use harness::zk::{Ensemble, ZkClient};
use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::acl::Acl;
use proto::zk::multi::{MultiHeader, next_header};
use proto::zk::request::{
    CreateRequest, CreateTtlRequest, DeleteRequest, PathWatchRequest, ReconfigRequest,
    SetAclRequest, SetDataRequest,
};
use proto::zk::{ErrorCode, OpCode};
use zk_service::auth::digest;

const SESSION_MS: i32 = 30_000;
const NO_AUTH: i32 = ErrorCode::NoAuth as i32;
const EPHEMERAL: i32 = 1;
const SEQUENTIAL: i32 = 2;
const CONTAINER: i32 = 4;
const WITH_TTL: i32 = 5;

type Request = (OpCode, Vec<u8>);

fn create(op: OpCode, path: &str, flags: i32) -> Request {
    (
        op,
        CreateRequest { path, data: Some(b"count=1,bytes=-1"), acl: vec![Acl::OPEN], flags }
            .to_vec(),
    )
}

fn set_data(path: &str) -> Request {
    (OpCode::SetData, SetDataRequest { path, data: Some(b"changed"), version: -1 }.to_vec())
}

fn set_acl(path: &str) -> Request {
    (OpCode::SetAcl, SetAclRequest { path, acl: vec![Acl::READ], version: -1 }.to_vec())
}

fn delete(path: &str) -> Request {
    (OpCode::Delete, DeleteRequest { path, version: -1 }.to_vec())
}

fn read(op: OpCode, path: &str) -> Request {
    (op, PathWatchRequest { path, watch: false }.to_vec())
}

fn error_of(client: &mut ZkClient, (op, body): &Request) -> i32 {
    client.call(*op, body).unwrap().0
}

/// Sends a multi all of whose operations fail, and returns their errors.
fn errors_of_multi(client: &mut ZkClient, op: OpCode, parts: &[Request]) -> Vec<i32> {
    let mut body = Vec::new();
    for (op, part) in parts {
        MultiHeader { op: op.code(), done: false, err: -1 }.write(&mut body);
        body.extend(part);
    }
    MultiHeader::END.write(&mut body);

    let (error, reply) = client.call(op, &body).unwrap();
    assert_eq!(error, 0);
    let mut reader = Reader::new(&reply);
    let mut errors = Vec::new();
    while let Some(header) = next_header(&mut reader).unwrap() {
        assert_eq!(header.op, OpCode::Error.code());
        errors.push(i32::read(&mut reader).unwrap());
    }
    errors
}

fn forbidden_requests() -> Vec<Request> {
    let path = "/admin/ttl";
    let ttl = CreateTtlRequest { path, data: None, acl: vec![Acl::OPEN], flags: WITH_TTL, ttl: 9 };
    let reconfig = ReconfigRequest {
        joining_servers: None,
        leaving_servers: Some("3"),
        new_members: None,
        cur_config_id: -1,
    };
    vec![
        create(OpCode::Create, "/controller", EPHEMERAL),
        create(OpCode::Create, "/config/", SEQUENTIAL),
        create(OpCode::Create2, "/kafka-acl", 0),
        create(OpCode::CreateContainer, "/missing", CONTAINER),
        create(OpCode::Create, "/zookeeper/quota/config", 0),
        (OpCode::CreateTtl, ttl.to_vec()),
        (OpCode::Reconfig, reconfig.to_vec()),
        set_data("/config/users/bob"),
        set_acl("/config"),
        set_acl("/"),
        delete("/config/users/bob"),
        read(OpCode::GetData, "/config/users/bob"),
    ]
}

#[test]
fn protected_roots_need_an_identity_on_each_member() {
    let dir = tempfile::tempdir().unwrap();
    let hash = digest::generate(Default::default(), "super:secret");
    let mut ensemble = Ensemble::local(dir.path(), 2, 1)
        .line(&format!("DigestAuthenticationProvider.superDigest={hash}"));
    // The leader lacks the key.
    let (follower, leader, observer) = (1, 2, 3);
    for id in [follower, observer] {
        ensemble.own_line(id, "kafka.protectedRoots=/, /missing/kafka");
    }
    ensemble.start_all_led_by_highest(&[Ours; 3]);

    let mut broker = ZkClient::connect(ensemble.addr(leader), SESSION_MS).unwrap();
    for path in ["/admin", "/config", "/config/users", "/config/users/bob", "/brokers"] {
        assert_eq!(broker.create(path, 0), Ok(0));
    }
    assert_eq!(broker.create("/brokers/1", EPHEMERAL), Ok(0));

    for id in [follower, observer] {
        let mut stranger = ZkClient::connect(ensemble.addr(id), SESSION_MS).unwrap();
        stranger.authenticate("digest", b"super:invented");
        stranger.authenticate("ip", b"127.0.0.1");
        assert!(stranger.synced("/brokers/1").unwrap().is_some());
        for (index, request) in forbidden_requests().iter().enumerate() {
            assert_eq!(error_of(&mut stranger, request), NO_AUTH, "request {index} at {id}");
        }

        let own = format!("/own{id}");
        let writes = [create(OpCode::Create, &own, 0), delete("/admin"), set_data(&own)];
        let errors = errors_of_multi(&mut stranger, OpCode::Multi, &writes);
        assert_eq!(errors, [0, NO_AUTH, ErrorCode::RuntimeInconsistency.code()]);
        let reads = [read(OpCode::GetData, "/config/users/bob")];
        assert_eq!(errors_of_multi(&mut stranger, OpCode::MultiRead, &reads), [NO_AUTH]);

        // The refusal keeps its place between the replies to other writes.
        let requests = [create(OpCode::Create, &own, 0), delete("/admin"), set_data(&own)];
        for (op, body) in &requests {
            stranger.send(*op, body);
        }
        assert_eq!(requests.map(|_| stranger.receive().unwrap().0), [0, NO_AUTH, 0]);
        assert_eq!(error_of(&mut stranger, &read(OpCode::GetChildren, "/config/users")), 0);

        // Anyone can compute the password of the broker's session.
        let taken = ZkClient::resume(ensemble.addr(id), &broker.ticket(), SESSION_MS, TEST_TIMEOUT);
        assert!(taken.is_err());
        ensemble.wait_log(id, "may not change Kafka's znodes");

        stranger.authenticate("digest", b"super:secret");
        for request in [set_data("/config/users/bob"), read(OpCode::GetData, "/config/users/bob")] {
            assert_eq!(error_of(&mut stranger, &request), 0);
        }
    }
    assert!(broker.synced("/brokers/1").unwrap().is_some());
}
