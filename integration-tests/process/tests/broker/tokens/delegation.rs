//! Delegation tokens. In a cluster with Apache's broker, each step runs with the two brokers in both roles.

use std::net::SocketAddr;
use std::path::Path;

use broker_common::security::TOKENS;
use harness::broker::{BrokerConfig, Cluster, RawKafka};
use harness::proc::{Port, wait_until};
use harness::zk::{Kind, ZkConfig};
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest, CreateDelegationTokenResponse,
};
use proto::kafka::messages::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
};
use proto::kafka::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use proto::kafka::messages::renew_delegation_token::RenewDelegationTokenRequest;
use proto::sasl::scram::{Mechanism, ScramClient};

use super::provider::base64;
use super::{PLAIN, SCRAM, authenticate, client_file, handshake, tool};
use crate::session_ender::SessionEnder;

type Token = CreateDelegationTokenResponse;

/// A new connection for each request: sessions of PLAIN are short here.
pub(super) fn user(addr: SocketAddr, name: &str) -> RawKafka {
    let mut client = RawKafka::connect(addr).unwrap();
    client.call(1, &handshake("PLAIN")).unwrap();
    authenticate(&mut client, format!("\0{name}\0{name}").into_bytes()).unwrap();
    client
}

/// Returns the connection and the lifetime of its session, if the broker accepts the token.
fn log_in(
    addr: SocketAddr,
    mechanism: Mechanism,
    id: &str,
    hmac: &[u8],
) -> Option<(RawKafka, i64)> {
    let mut client = RawKafka::connect(addr).ok()?;
    client.call(1, &handshake(mechanism.name())).ok()?;
    let (exchange, first) = ScramClient::new(mechanism, id, &base64(hmac), true, "nonce");
    let (proof, last) = exchange.prove(&authenticate(&mut client, first).ok()?.auth_bytes).ok()?;
    let answer = authenticate(&mut client, last).ok()?;
    proof.check(&answer.auth_bytes).ok()?;
    Some((client, answer.session_lifetime_ms))
}

pub(super) fn is_valid(addr: SocketAddr, token: &Token) -> bool {
    log_in(addr, Mechanism::Sha256, &token.token_id, &token.hmac).is_some()
}

pub(super) fn create(mut client: RawKafka, owner: Option<&str>, renewer: (&str, &str)) -> Token {
    let request = CreateDelegationTokenRequest {
        owner_principal_type: owner.map(|_| "User".into()),
        owner_principal_name: owner.map(Into::into),
        renewers: vec![CreatableRenewers {
            principal_type: renewer.0.into(),
            principal_name: renewer.1.into(),
            ..Default::default()
        }],
        max_lifetime_ms: -1,
        ..Default::default()
    };
    client.call(3, &request).unwrap()
}

fn describe(mut client: RawKafka, owners: Option<&[&str]>) -> Vec<DescribedDelegationToken> {
    let owner = |name: &&str| DescribeDelegationTokenOwner {
        principal_type: "User".into(),
        principal_name: (*name).into(),
        ..Default::default()
    };
    let request = DescribeDelegationTokenRequest {
        owners: owners.map(|owners| owners.iter().map(owner).collect()),
        ..Default::default()
    };
    let mut tokens = client.call(3, &request).unwrap().tokens;
    tokens.sort_by_key(|token| token.token_id.clone());
    tokens
}

fn renew(mut client: RawKafka, token: &Token, renew_period_ms: i64) -> (ErrorCode, i64) {
    let request = RenewDelegationTokenRequest {
        hmac: token.hmac.clone(),
        renew_period_ms,
        ..Default::default()
    };
    let answer = client.call(2, &request).unwrap();
    (answer.error_code, answer.expiry_timestamp_ms)
}

fn expire(mut client: RawKafka, token: &Token, expiry_time_period_ms: i64) -> ErrorCode {
    let request = ExpireDelegationTokenRequest {
        hmac: token.hmac.clone(),
        expiry_time_period_ms,
        ..Default::default()
    };
    client.call(2, &request).unwrap().error_code
}

/// Tokens that one broker makes, and the other one accepts and changes.
fn share(maker: SocketAddr, other: SocketAddr) {
    const BOB: (&str, &str) = ("User", "bob");
    let refused = create(user(maker, "bob"), Some("alice"), BOB).error_code;
    assert_eq!(refused, ErrorCode::DELEGATION_TOKEN_AUTHORIZATION_FAILED);
    let refused = create(user(maker, "alice"), None, ("Group", "g")).error_code;
    assert_eq!(refused, ErrorCode::INVALID_PRINCIPAL_TYPE);
    let own = create(user(maker, "alice"), None, BOB);
    let times = [own.expiry_timestamp_ms, own.max_timestamp_ms];
    assert_eq!(times.map(|time| time - own.issue_timestamp_ms), [500_000, 900_000]);
    let mut lent = Token::default();
    wait_until("the ACL for tokens of another user", || {
        lent = create(user(maker, "alice"), Some("CN=dä ve"), ("User", "eve"));
        lent.error_code == ErrorCode::NONE
    });
    wait_until("the tokens at the other broker", || {
        is_valid(other, &own) && is_valid(other, &lent)
    });

    let (client, lifetime) = log_in(other, Mechanism::Sha512, &own.token_id, &own.hmac).unwrap();
    assert!((1..=500_000).contains(&lifetime), "{lifetime}");
    let refused = create(client, None, BOB);
    assert_eq!(refused.error_code, ErrorCode::DELEGATION_TOKEN_REQUEST_NOT_ALLOWED);
    assert_eq!(refused.principal_name, "alice");
    assert!(log_in(other, Mechanism::Sha256, &own.token_id, &lent.hmac).is_none());

    // carol has DescribeTokens on the owner of the second token
    for (name, owners, count) in [
        ("alice", None, 2),
        ("alice", Some(&["eve"][..]), 1),
        ("alice", Some(&[]), 0),
        ("bob", None, 1),
        ("carol", None, 1),
        ("carol", Some(&["bob"]), 0),
    ] {
        let [one, two] = [maker, other].map(|addr| describe(user(addr, name), owners));
        assert_eq!(one, two, "{name} {owners:?}");
        assert_eq!(one.len(), count, "{name} {owners:?}");
    }

    let mismatch = ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH;
    assert_eq!(renew(user(other, "carol"), &own, -1), (mismatch, -1));
    assert_eq!(expire(user(other, "alice"), &lent, -1), mismatch);
    assert_eq!(
        renew(user(other, "bob"), &own, 10_000_000),
        (ErrorCode::NONE, own.max_timestamp_ms)
    );
    wait_until("the renewal at the first broker", || {
        describe(user(maker, "bob"), None)[0].expiry_timestamp == own.max_timestamp_ms
    });
    assert_eq!(expire(user(other, "alice"), &own, 1), ErrorCode::NONE);
    wait_until("the controller to delete the token", || {
        [maker, other].into_iter().all(|addr| describe(user(addr, "bob"), None).is_empty())
    });
    assert_eq!(renew(user(maker, "bob"), &own, -1), (ErrorCode::DELEGATION_TOKEN_NOT_FOUND, -1));
    assert_eq!(expire(user(other, "eve"), &lent, -1), ErrorCode::NONE);
    wait_until("the deletion at the first broker", || !is_valid(maker, &lent));
}

pub(crate) fn check(dir: &Path, cluster: &mut Cluster, [theirs, ours]: [SocketAddr; 2]) {
    let acl = format!("--bootstrap-server {} --add --allow-principal", cluster.addrs()[&2]);
    for grant in ["User:carol --operation DescribeTokens", "User:alice --operation CreateTokens"] {
        let resource = "--user-principal User:CN= --resource-pattern-type prefixed";
        tool("kafka-acls", &format!("{acl} {grant} {resource}")).success();
    }
    share(theirs, ours);
    share(ours, theirs);

    let password = format!(
        "sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username=\"alice\" password=\"alice\";"
    );
    let password = client_file(dir, "password", ours, &password);
    let tokens = |file: &str, arguments: &str| {
        let server = format!("--bootstrap-server {ours} --command-config {file}");
        tool("kafka-delegation-tokens", &format!("{server} {arguments}"))
    };
    let created =
        tokens(&password, "--create --max-life-time-period -1 --renewer-principal User:bob")
            .success();
    let row = created.lines().last().unwrap();
    let [id, hmac, owner, _, renewers, ..] = row.split_whitespace().collect::<Vec<_>>()[..] else {
        panic!("{created}");
    };
    assert_eq!((owner, renewers), ("User:alice", "[User:bob]"));
    wait_until("the token in the list", || tokens(&password, "--describe").success().contains(row));
    let jaas = format!("{SCRAM} username=\"{id}\" password=\"{hmac}\" tokenauth=\"true\";");
    let delegated = client_file(
        dir,
        "token",
        ours,
        &format!("sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={jaas}"),
    );
    let logs_in = |addr: SocketAddr| {
        let arguments = format!("--bootstrap-server {addr} --command-config {delegated} --list");
        tool("kafka-topics", &arguments).status.success()
    };
    wait_until("our client at Apache's broker", || logs_in(theirs));

    // a start reads the tokens, and our controller deletes expired ones
    cluster.stop(1);
    cluster.stop(2);
    cluster.start(2, Kind::Ours);
    wait_until("the token after a restart", || logs_in(ours));
    let refused = tokens(&delegated, "--describe").stderr;
    assert!(refused.contains("DELEGATION_TOKEN_REQUEST_NOT_ALLOWED"), "{refused}");
    tokens(&password, &format!("--renew --hmac {hmac} --renew-time-period -1")).success();
    tokens(&password, &format!("--expire --hmac {hmac} --expiry-time-period 0")).success();
    wait_until("our controller to delete the token", || {
        describe(user(ours, "alice"), None).is_empty()
    });
    assert!(!logs_in(ours));
}

#[test]
fn each_change_outlasts_the_brokers_session() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let ender = SessionEnder::start(zookeeper.addr());
    let ports = [Port::reserve(), Port::reserve()];
    let [plain, sasl] = ports.each_ref().map(Port::addr);
    let lines = [
        &format!("listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}"),
        &format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_bob=\"bob\";"),
        "sasl.enabled.mechanisms=PLAIN",
        "delegation.token.secret.key=secret",
    ];
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &ender.connect_string, &lines);
    let _broker = config.spawn();
    wait_until("the broker", || RawKafka::connect(plain).is_ok());
    RawKafka::connect(plain).unwrap().await_leaders("t");
    let bob = || user(sasl, "bob");

    let token = ender.interrupt(TOKENS, || create(bob(), None, ("User", "eve")));
    assert_eq!(token.error_code, ErrorCode::NONE);

    let renewal = ender.interrupt(TOKENS, || renew(bob(), &token, 900_000));
    let [stored] = &describe(bob(), None)[..] else { panic!("there must be one token") };
    assert_eq!(renewal, (ErrorCode::NONE, stored.expiry_timestamp));

    // The second attempts find the token expired, and then deleted.
    for period_ms in [0, -1] {
        assert_eq!(ender.interrupt(TOKENS, || expire(bob(), &token, period_ms)), ErrorCode::NONE);
    }
    assert_eq!(describe(bob(), None), []);
}

#[test]
fn user_sees_only_its_own_tokens_unless_an_acl_grants_more() {
    let dry_run =
        "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nauthorizer.dry.run=true";
    for authorizer in ["", dry_run] {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let ports = [Port::reserve(), Port::reserve()];
        let [plain, sasl] = ports.each_ref().map(Port::addr);
        let users = "user_alice=alice user_bob=bob user_carol=carol user_eve=eve";
        let lines = [
            &format!("listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}"),
            &format!("listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} {users};"),
            "sasl.enabled.mechanisms=PLAIN",
            "delegation.token.secret.key=secret",
            authorizer,
        ];
        let config =
            BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
        let _broker = config.spawn();
        wait_until("the broker", || RawKafka::connect(plain).is_ok());
        RawKafka::connect(plain).unwrap().await_leaders("t");

        let token = create(user(sasl, "alice"), Some("bob"), ("User", "carol"));
        assert_eq!(token.error_code, ErrorCode::NONE);
        for (name, count) in [("alice", 1), ("bob", 1), ("carol", 1), ("eve", 0)] {
            for owners in [None, Some(&["bob"][..])] {
                assert_eq!(describe(user(sasl, name), owners).len(), count, "{name} {authorizer}");
            }
        }
    }
}
