//! Logins that end: re-authentication, OAUTHBEARER and delegation tokens, with Apache's client and next to Apache's broker.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod client_keys;
mod delegation;
mod notifications;
mod provider;
mod strimzi;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, Cluster, RawKafka, fetch, metadata};
use harness::certificates::Authority;
use harness::java_or_skip;
use harness::proc::{Finished, Port, Process, binary, repo_root, run, wait_until};
use harness::zk::{Kind, ZkConfig};
use proto::java::jaas::parse_value;
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::sasl_authenticate::{
    SaslAuthenticateRequest, SaslAuthenticateResponse,
};
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::sasl::Mechanism;
use proto::sasl::oauthbearer::OauthClient;
use proto_client::kafka_client::{Connection, Login, Options};
use proto_runtime::process::clock::now_ms;
use serde_json::json;

use provider::{Provider, SECRET, base64_url, claims};

const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer";
const OAUTH: &str = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const SCRAM: &str = "org.apache.kafka.common.security.scram.ScramLoginModule required";

/// `connections.max.reauth.ms` of the mechanisms that have one.
const SESSION_MS: i64 = 3000;

fn tool(name: &str, arguments: &str) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.arg(name).args(arguments.split(' '));
    run(command, b"")
}

/// Writes a client's settings, and returns the path.
fn client_file(dir: &Path, name: &str, server: SocketAddr, lines: &str) -> String {
    let file = dir.join(format!("{name}.properties"));
    let text = format!("bootstrap.servers={server}\nsecurity.protocol=SASL_PLAINTEXT\n{lines}\n");
    std::fs::write(&file, text).unwrap();
    file.display().to_string()
}

/// Keys of a login with client credentials, each with `prefix`.
fn credentials(provider: &Provider, prefix: &str, id: &str, secret: &str) -> String {
    format!(
        "{prefix}sasl.login.callback.handler.class={PACKAGE}.OAuthBearerLoginCallbackHandler\n\
         sasl.oauthbearer.token.endpoint.url=http://{}/token\n\
         {prefix}sasl.jaas.config={OAUTH} clientId=\"{id}\" clientSecret=\"{secret}\" scope=\"read write\";",
        provider.addr
    )
}

fn handshake(mechanism: &str) -> SaslHandshakeRequest {
    SaslHandshakeRequest { mechanism: mechanism.into(), ..Default::default() }
}

fn authenticate(client: &mut RawKafka, token: Vec<u8>) -> io::Result<SaslAuthenticateResponse> {
    let request = SaslAuthenticateRequest { auth_bytes: token.into(), ..Default::default() };
    client.call(1, &request)
}

/// Logs in with a bearer token. Returns the connection, and the broker's last answer.
fn show(addr: SocketAddr, token: &str) -> io::Result<(RawKafka, SaslAuthenticateResponse)> {
    let mut client = RawKafka::connect(addr)?;
    client.call(1, &handshake("OAUTHBEARER"))?;
    let (exchange, first) = OauthClient::new(token, &[("trace", "1")]).unwrap();
    let mut answer = authenticate(&mut client, first)?;
    if let Some(confirmation) = exchange.answer(&answer.auth_bytes) {
        answer = authenticate(&mut client, confirmation)?;
    }
    Ok((client, answer))
}

fn is_accepted(addr: SocketAddr, token: &str) -> bool {
    show(addr, token).unwrap().1.error_code == ErrorCode::NONE
}

/// Sends requests on one connection of our client for the time of two sessions.
fn outlast_sessions(addr: SocketAddr, mechanism: Mechanism, jaas: &str) {
    let module = parse_value("test", jaas).unwrap();
    let mut options = Options::default();
    options.security.login =
        Some(Arc::new(Login::new(mechanism, &[module], &mut |_| None).unwrap()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(async {
        let connection = Connection::connect("127.0.0.1", addr.port(), options).await.unwrap();
        let (begun, request) = (Instant::now(), metadata("t", false));
        while begun.elapsed() < Duration::from_millis(2 * SESSION_MS as u64) {
            let (one, other) = tokio::join!(connection.call(&request), connection.call(&request));
            assert_eq!(one.unwrap().cluster_id, other.unwrap().cluster_id);
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    });
}

/// The rules of KIP-368, with the users `alice` and `bob` of PLAIN.
fn check_sessions(addr: SocketAddr) {
    let log_in = |client: &mut RawKafka, user: &str| {
        authenticate(client, format!("\0{user}\0{user}").into_bytes()).unwrap()
    };
    let connect = || {
        let mut client = RawKafka::connect(addr).unwrap();
        client.call(1, &handshake("PLAIN")).unwrap();
        assert_eq!(log_in(&mut client, "alice").session_lifetime_ms, SESSION_MS);
        client
    };
    let (mut late, mut silent) = (connect(), connect());
    wait_until("a session to end", || silent.call(4, &metadata("t", false)).is_err());
    // a login is still possible after the end
    late.call(1, &handshake("PLAIN")).unwrap();
    assert_eq!(log_in(&mut late, "alice").session_lifetime_ms, SESSION_MS);
    late.call(4, &metadata("t", false)).unwrap();
    let mut other = connect();
    // a request in progress is answered first
    let mut waiting = fetch("t", 0);
    waiting.min_bytes = i32::MAX;
    other.send(4, &waiting).unwrap();
    other.send(1, &handshake("PLAIN")).unwrap();
    other.receive::<FetchRequest>(4).unwrap();
    other.receive::<SaslHandshakeRequest>(1).unwrap();
    assert_eq!(
        log_in(&mut other, "bob").error_message.unwrap(),
        "Cannot change principals during re-authentication from User.alice: User.bob"
    );
    other.call(4, &metadata("t", false)).unwrap_err();
    let mut other = connect();
    let changed =
        other.call(1, &handshake("OAUTHBEARER")).and_then(|_| authenticate(&mut other, vec![1]));
    changed.unwrap_err();
}

#[test]
fn clients_log_in_with_tokens_and_keys_rotate() {
    let java = java_or_skip!();
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let provider = Provider::start(&dir.join("provider"));
    std::fs::write(dir.join("keys.json"), provider.key_set().unwrap()).unwrap();
    let ca = Authority::new(dir);
    ca.certify("web", "/CN=web", "IP:127.0.0.1", 99);
    let ports = [(); 6].map(|()| Port::reserve());
    let [plain, open, http, https, file, web] = ports.each_ref().map(Port::addr);
    let mut command = Command::new("openssl");
    command.current_dir(dir).args([
        "s_server",
        "-WWW",
        "-cert",
        "web.pem",
        "-accept",
        &web.to_string(),
    ]);
    let _web = Process::spawn("openssl", command, &dir.join("web.log"));

    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let (place, validator) = (dir.display(), "oauthbearer.sasl.server.callback.handler.class");
    let lines = format!(
        "listeners=PLAINTEXT://{plain},OPEN://{open},HTTP://{http},HTTPS://{https},FILE://{file}\n\
         listener.security.protocol.map=PLAINTEXT:PLAINTEXT,OPEN:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT,HTTPS:SASL_PLAINTEXT,FILE:SASL_PLAINTEXT\n\
         sasl.enabled.mechanisms=OAUTHBEARER\nconnections.max.reauth.ms={SESSION_MS}\n\
         sasl.oauthbearer.expected.audience=other, kafka\nsasl.oauthbearer.expected.issuer=lab\n\
         listener.name.open.sasl.enabled.mechanisms=PLAIN,OAUTHBEARER\n\
         listener.name.open.{validator}={PACKAGE}.internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler\n\
         listener.name.open.plain.sasl.jaas.config={PLAIN} user_alice=\"alice\";\n\
         listener.name.http.{validator}={PACKAGE}.OAuthBearerValidatorCallbackHandler\n\
         sasl.oauthbearer.jwks.endpoint.url=http://{}/keys\n\
         listener.name.https.{validator}={PACKAGE}.secured.OAuthBearerValidatorCallbackHandler\n\
         listener.name.https.sasl.oauthbearer.jwks.endpoint.url=https://{web}/keys.json\n\
         listener.name.https.oauthbearer.sasl.jaas.config={OAUTH} ssl.truststore.location=\"{place}/ca.pem\";\n\
         listener.name.file.{validator}={PACKAGE}.OAuthBearerValidatorCallbackHandler\n\
         listener.name.file.oauthbearer.sasl.oauthbearer.jwks.endpoint.url=file://{place}/keys.json\n\
         listener.name.file.sasl.oauthbearer.jwks.endpoint.refresh.ms=200\n\
         listener.name.file.sasl.oauthbearer.sub.claim.name=email\n\
         listener.name.file.connections.max.reauth.ms=0",
        provider.addr
    );
    let config = BrokerConfig::new(&dir.join("b"), 0, &zookeeper.connect_string(), &[&lines]);
    let mut check = Command::new(binary("broker"));
    check.arg("--check").arg(dir.join("b/server.properties"));
    let shown = run(check, b"").success();
    for part in [
        "warning: listener OPEN: OAUTHBEARER accepts unsigned tokens",
        "warning: listener HTTP: any machine on the way",
        &format!(
            "listener HTTPS: OAUTHBEARER (those with a token that is signed by a key of https://{web}/keys.json)"
        ),
        "connections.max.reauth.ms=3000",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert!(!shown.contains("no effect"), "{shown}");

    // the start does not need the provider, and clients can retry
    provider.publish(None);
    let broker = config.spawn();
    wait_until("the broker", || RawKafka::connect(plain).is_ok());
    RawKafka::connect(plain).unwrap().await_leaders("t");
    let token = provider.sign("RS256", &claims("alice", &json!({})));
    assert!(show(http, &token).is_err());
    provider.publish(Some(&["rsa", "p256"]));
    assert!(is_accepted(http, &token));
    wait_until("the keys from the server with TLS", || show(https, &token).is_ok());
    assert!(is_accepted(https, &token));
    assert!(!is_accepted(open, &token) && !is_accepted(file, &token));

    let signed = |secret| {
        format!("sasl.mechanism=OAUTHBEARER\n{}", credentials(&provider, "", "alice", secret))
    };
    let unsigned = format!(
        "sasl.mechanism=OAUTHBEARER\nsasl.jaas.config={OAUTH} unsecuredLoginStringClaim_sub=\"bob\";"
    );
    let password = format!(
        "sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} username=\"alice\" password=\"alice\";"
    );
    let files = [
        client_file(dir, "signed", http, &signed(SECRET)),
        client_file(dir, "unsigned", open, &unsigned),
        client_file(dir, "password", open, &password),
        client_file(dir, "misplaced", http, &unsigned),
    ];
    let source = repo_root().join("integration-tests/scenarios/kafka/Renewals.java");
    let mut program = java.program("kafka-3.9.2", &source);
    program.arg("t").args(&files);
    assert_eq!(
        run(program, b"").success(),
        "lost 0\nlost 0\nlost 0\nSaslAuthenticationException\n"
    );

    let list = |server: SocketAddr, lines: &str| {
        let file = client_file(dir, "tool", server, lines);
        tool("kafka-topics", &format!("--bootstrap-server {server} --command-config {file} --list"))
    };
    std::fs::write(dir.join("token"), format!("{token}\r\n")).unwrap();
    let of_file = format!("{}\nsasl.oauthbearer.token.endpoint.url=file:{place}/token", signed(""));
    for (server, lines) in [(http, &signed(SECRET)), (open, &unsigned), (https, &of_file)] {
        assert_eq!(list(server, lines).success(), "t\n");
    }
    for (lines, part) in [
        (&signed("hush"), "401 Unauthorized, \"invalid_client\""),
        (&unsigned, "refused the token"),
    ] {
        let refused = list(http, lines);
        let refused = refused.stdout + &refused.stderr;
        assert!(refused.contains(part) && !refused.contains("hush"), "{refused}");
    }

    let arguments = format!("--bootstrap-server {open} --command-config {} --describe", files[2]);
    let refused = tool("kafka-delegation-tokens", &arguments).stderr;
    assert!(refused.contains("DELEGATION_TOKEN_AUTH_DISABLED"), "{refused}");

    // a new key counts at its first token, and a withdrawn one until the next read
    let named = claims("alice", &json!({"email": "a@lab"}));
    let [old, new] = ["RS256", "ES384"].map(|algorithm| provider.sign(algorithm, &named));
    assert!(!is_accepted(http, &new));
    provider.publish(Some(&["p384"]));
    assert!(is_accepted(http, &new) && !is_accepted(http, &old));
    let lifetime = show(file, &old).unwrap().1.session_lifetime_ms;
    assert!((SESSION_MS + 1..=600_000).contains(&lifetime), "{lifetime}");
    std::fs::write(dir.join("keys.json"), provider.key_set().unwrap()).unwrap();
    wait_until("the changed file", || {
        show(file, &old).is_ok_and(|(_, answer)| answer.error_code != ErrorCode::NONE)
    });
    provider.publish(None);
    assert!(show(http, &old).is_err() && is_accepted(http, &new));

    let log = broker.log();
    for part in [
        "503 Service Unavailable",
        "The token has no signature",
        "does not publish",
        "in the claim email",
    ] {
        assert!(log.contains(part), "{part}: {log}");
    }
    assert!(!log.contains(&token[token.len() - 20..]), "{log}");
}

/// Apache's broker and ours accept the same tokens.
fn compare_tokens(provider: &Provider, brokers: [SocketAddr; 2]) {
    let now = now_ms() / 1000;
    let mut tokens = Vec::new();
    for algorithm in ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384"] {
        let token = provider.sign(algorithm, &claims("alice", &json!({})));
        tokens.push((algorithm.to_owned(), token, algorithm != "ES384"));
    }
    for (changes, is_valid) in [
        (json!({"aud": ["x", "kafka"], "scope": ["a", "b"]}), true),
        (json!({"nbf": now + 20, "iat": now + 300}), true),
        (json!({"aud": "x"}), false),
        (json!({"aud": null}), false),
        (json!({"iss": "x"}), false),
        (json!({"iss": null}), false),
        (json!({"exp": now - 40}), false),
        (json!({"exp": null}), false),
        (json!({"iat": null}), false),
        (json!({"nbf": now + 300}), false),
        (json!({"sub": 1}), false),
        (json!({"scope": ["a", "a"]}), false),
    ] {
        let token = provider.sign("RS256", &claims("alice", &changes));
        tokens.push((changes.to_string(), token, is_valid));
    }
    let valid = tokens[0].1.clone();
    let parts: Vec<&str> = valid.split('.').collect();
    let other = base64_url(claims("broker", &json!({})).to_string().as_bytes());
    let none = base64_url(br#"{"alg":"none","kid":"rsa"}"#);
    tokens.push(("changed".to_owned(), format!("{}.{other}.{}", parts[0], parts[2]), false));
    tokens.push(("unsigned".to_owned(), format!("{none}.{other}."), false));
    for (name, token, is_valid) in tokens {
        let [theirs, ours] = brokers.map(|addr| show(addr, &token).unwrap().1);
        assert_eq!(theirs, ours, "{name}");
        assert_eq!(ours.error_code == ErrorCode::NONE, is_valid, "{name}");
    }
}

#[test]
fn brokers_of_both_kinds_share_tokens_and_renew_sessions() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let provider = Provider::start(&dir.path().join("provider"));
    let own = "listener.name.sasl_plaintext";
    let lines = format!(
        "security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         sasl.enabled.mechanisms=OAUTHBEARER,PLAIN,SCRAM-SHA-256,SCRAM-SHA-512\n{}\n\
         {own}.oauthbearer.sasl.server.callback.handler.class={PACKAGE}.OAuthBearerValidatorCallbackHandler\n\
         sasl.oauthbearer.jwks.endpoint.url=http://{}/keys\n\
         sasl.oauthbearer.expected.audience=kafka\nsasl.oauthbearer.expected.issuer=lab\n\
         {own}.oauthbearer.connections.max.reauth.ms={SESSION_MS}\n{own}.plain.connections.max.reauth.ms={SESSION_MS}\n\
         {own}.plain.sasl.jaas.config={PLAIN} user_alice=\"alice\" user_bob=\"bob\" user_carol=\"carol\" user_eve=\"eve\";\n\
         {own}.scram-sha-256.sasl.jaas.config={SCRAM};\n{own}.scram-sha-512.sasl.jaas.config={SCRAM};\n\
         delegation.token.secret.key=pässword\ndelegation.token.expiry.time.ms=500000\n\
         delegation.token.max.lifetime.ms=900000\ndelegation.token.expiry.check.interval.ms=500\n\
         authorizer.class.name=kafka.security.authorizer.AclAuthorizer\nsuper.users=User:broker;User:ANONYMOUS",
        credentials(&provider, &format!("{own}.oauthbearer."), "broker", SECRET),
        provider.addr
    );
    // Java reads these files as ISO 8859-1
    let lines = lines.replace('ä', "\\u00e4");
    let mut cluster = Cluster::local(dir.path(), &[&lines]).java(java);
    let ports = [(); 3].map(|()| Port::reserve());
    for ((id, plain), port) in cluster.addrs().into_iter().zip(&ports) {
        let file = dir.path().join(format!("broker{id}/server.properties"));
        let text = std::fs::read_to_string(&file).unwrap();
        let listeners = format!("listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{}", port.addr());
        std::fs::write(&file, format!("{text}{listeners}\n")).unwrap();
    }
    cluster.start_all([Kind::Java("3.9.2"), Kind::Ours, Kind::Ours]);
    cluster.create("t", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    let brokers = [ports[0].addr(), ports[1].addr()];

    compare_tokens(&provider, brokers);
    std::thread::scope(|scope| {
        for addr in brokers {
            let jaas = format!("{PLAIN} username=\"alice\" password=\"alice\";");
            scope.spawn(move || outlast_sessions(addr, Mechanism::Plain, &jaas));
            scope.spawn(move || check_sessions(addr));
        }
    });
    cluster.wait_in_sync();
    let log = cluster.log(2);
    assert!(log.contains("its SASL session has expired"), "{log}");
    // only other brokers have used its listener with SASL
    let log = cluster.log(3);
    assert!(!log.contains("SASL session") && !log.contains("Failed "), "{log}");
    delegation::check(dir.path(), &mut cluster, brokers);
    let log = cluster.log(2);
    assert!(!log.contains(SECRET) && !log.contains("pässword"), "{log}");
}
