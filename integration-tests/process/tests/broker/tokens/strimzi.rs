//! Strimzi's callback handlers and principal builder. In `scripts/test.sh all`, Apache's broker runs them next to ours.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::java_or_skip;
use harness::peers::{broker_count, is_full_run};
use harness::proc::{Port, Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_delegation_token::CreateDelegationTokenRequest;
use proto_runtime::process::clock::now_ms;
use serde_json::json;

use super::provider::{Provider, SECRET, base64_url, claims};
use super::{OAUTH, client_file, show, tool};

const VALIDATOR: &str = "sasl.server.callback.handler.class=io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
const LOGIN: &str = "sasl.login.callback.handler.class=io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";
const BUILDER: &str =
    "principal.builder.class=io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder";

/// The user that a listener makes of a token. A new delegation token names its owner.
fn user_of(addr: SocketAddr, token: &str) -> Option<String> {
    let (mut client, answer) = show(addr, token).unwrap();
    if answer.error_code != ErrorCode::NONE {
        return None;
    }
    let request = CreateDelegationTokenRequest { max_lifetime_ms: -1, ..Default::default() };
    let answer = client.call(1, &request).unwrap();
    assert_eq!(answer.error_code, ErrorCode::NONE);
    Some(answer.principal_name.to_string())
}

fn credentials(provider: &Provider, id: &str) -> String {
    format!(
        "oauth.token.endpoint.uri=\"http://{}/token\" oauth.client.id=\"{id}\" oauth.client.secret=\"{SECRET}\" \
         oauth.scope=\"read write\"",
        provider.addr
    )
}

/// The listeners LOOSE, which brokers use, USUAL and STRICT.
fn lines(provider: &Provider, [loose, usual, strict]: [SocketAddr; 3]) -> String {
    let mut lines = format!(
        "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,LOOSE:SASL_PLAINTEXT,USUAL:SASL_PLAINTEXT,STRICT:SASL_PLAINTEXT\n\
         sasl.enabled.mechanisms=OAUTHBEARER\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         inter.broker.listener.name=LOOSE\nlistener.name.loose.oauthbearer.{LOGIN}\n{BUILDER}\n\
         delegation.token.secret.key=k\ndefault.replication.factor=2\n"
    );
    let of_loose = format!(
        "oauth.check.issuer=\"no\" oauth.check.access.token.type=\"false\" oauth.jwks.ignore.key.use=\"true\" {}",
        credentials(provider, "broker")
    );
    // The environment outranks this URL.
    let common = "oauth.jwks.endpoint.uri=\"http://127.0.0.1:1/keys\" unsecuredLoginStringClaim_sub=\"unused\"";
    for (name, options) in [
        ("loose", of_loose.as_str()),
        ("usual", "oauth.valid.issuer.uri=\"lab\""),
        (
            "strict",
            "oauth.valid.issuer.uri=\"lab\" oauth.check.issuer=\"false\" oauth.check.audience=\"true\" \
             oauth.client.id=\"kafka\" oauth.username.claim=\"['user'].['name']\" oauth.username.prefix=\"u-\" \
             oauth.fallback.username.claim=\"client.id\" oauth.fallback.username.prefix=\"c-\"",
        ),
    ] {
        let own = format!("listener.name.{name}.oauthbearer");
        lines +=
            &format!("{own}.{VALIDATOR}\n{own}.sasl.jaas.config={OAUTH} {common} {options};\n");
    }
    lines + &format!("listeners=LOOSE://{loose},USUAL://{usual},STRICT://{strict}")
}

/// Tokens, each with its user at the three listeners. An empty one is a refusal.
fn tokens(provider: &Provider) -> Vec<(String, String, [&'static str; 3])> {
    let now = now_ms() / 1000;
    let sign = |algorithm: &str, changes: &serde_json::Value| {
        let mut all = json!({"typ": "Bearer", "user": {"name": " ann "}});
        all.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        provider.sign(algorithm, &claims("a", &all))
    };
    let (valid, loose, not_strict, none) =
        (["a", "a", "u-ann"], ["a", "", ""], ["a", "a", ""], [""; 3]);
    let mut tokens = Vec::new();
    // The key of ES256 has no `use`.
    for (algorithm, users) in [("RS256", valid), ("PS384", valid), ("ES256", loose)] {
        tokens.push((algorithm.to_owned(), sign(algorithm, &json!({})), users));
    }
    for (changes, users) in [
        (json!({"iss": "other"}), loose),
        (json!({"iss": null}), loose),
        (json!({"typ": "Refresh"}), loose),
        (json!({"typ": "bearer"}), loose),
        (json!({"typ": null}), loose),
        (json!({"typ": null, "token_type": "Bearer"}), valid),
        (json!({"typ": "ID", "token_type": "Bearer"}), loose),
        (json!({"aud": ["x", "kafka"]}), valid),
        (json!({"aud": "x kafka"}), valid),
        (json!({"aud": "x"}), not_strict),
        (json!({"aud": null}), not_strict),
        (json!({"exp": now - 5}), none),
        (json!({"exp": null}), none),
        (json!({"iat": null, "nbf": now + 300}), valid),
        (json!({"sub": 7}), ["7", "7", "u-ann"]),
        (json!({"sub": null}), ["", "", "u-ann"]),
        (json!({"user": null}), not_strict),
        (json!({"user": {"name": ""}, "client.id": "job"}), ["a", "a", "c-job"]),
        (json!({"user": null, "client": {"id": "job"}}), not_strict),
    ] {
        tokens.push((changes.to_string(), sign("RS256", &changes), users));
    }
    let [first, second] =
        [0, 3].map(|at| tokens[at].1.split('.').map(str::to_owned).collect::<Vec<_>>());
    let unsigned = base64_url(br#"{"alg":"none","kid":"rsa"}"#);
    tokens.push(("changed".into(), format!("{}.{}.{}", first[0], first[1], second[2]), none));
    tokens.push(("unsigned".into(), format!("{unsigned}.{}.", first[1]), none));
    tokens
}

#[test]
fn tokens_get_the_verdicts_and_users_of_strimzi() {
    let java = if is_full_run() { Some(java_or_skip!()) } else { None };
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let provider = Provider::start(&dir.join("provider"));
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let ports = [(); 2].map(|()| [(); 4].map(|()| Port::reserve()));
    let addrs = ports.each_ref().map(|ports| ports.each_ref().map(Port::addr));
    let _brokers = [0, 1].map(|id| {
        let [plain, listeners @ ..] = addrs[id];
        let lines = format!("{},PLAINTEXT://{plain}", lines(&provider, listeners));
        let folder = dir.join(id.to_string());
        BrokerConfig::new(&folder, id as i32, &zookeeper.connect_string(), &[&lines]);
        let mut command = match (id, java) {
            (0, Some(java)) => java.command("kafka-3.9.2-strimzi", &[], "kafka.Kafka"),
            _ => Command::new(binary("broker")),
        };
        command.arg(folder.join("server.properties")).env_remove("LOG_DIR");
        command.env("OAUTH_JWKS_ENDPOINT_URI", format!("http://{}/keys", provider.addr));
        let mut process = Process::spawn("broker", command, &folder.join("server.log"));
        // The first is the controller, and reaches the second with Strimzi's login.
        wait_until("the broker to serve", || {
            process.assert_running();
            broker_count(plain) == Some(id as i32 + 1)
        });
        process
    });
    RawKafka::connect(addrs[1][0]).unwrap().await_leaders("t");

    for (name, token, users) in tokens(&provider) {
        for (broker, [_, listeners @ ..]) in addrs.into_iter().enumerate() {
            let found = listeners.map(|addr| user_of(addr, &token).unwrap_or_default());
            assert_eq!(found, users, "broker {broker}: {name}");
        }
    }

    let token = provider.sign("RS256", &claims("alice", &json!({})));
    let file = dir.join("token");
    std::fs::write(&file, &token).unwrap();
    let server = addrs[0][1];
    for options in [
        credentials(&provider, "alice") + " oauth.sasl.extension.trace=\"1\"",
        format!("oauth.access.token=\"{token}\""),
        format!("oauth.access.token.location=\"{}\"", file.display()),
    ] {
        let lines =
            format!("sasl.mechanism=OAUTHBEARER\n{LOGIN}\nsasl.jaas.config={OAUTH} {options};");
        let file = client_file(dir, "tool", server, &lines);
        let arguments = format!("--bootstrap-server {server} --command-config {file} --list");
        assert_eq!(tool("kafka-topics", &arguments).success(), "t\n");
    }
}

/// All that `broker --check` prints, and whether it accepts the options.
fn check(dir: &Path, options: &str, variables: &[(&str, &str)]) -> (bool, String) {
    let own = "listener.name.sasl_plaintext.oauthbearer";
    let lines = format!(
        "listeners=SASL_PLAINTEXT://localhost:9092\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\n\
         sasl.enabled.mechanisms=OAUTHBEARER\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n{own}.{VALIDATOR}\n\
         {own}.{LOGIN}\n{own}.sasl.jaas.config={OAUTH} oauth.access.token=\"hush\" \
         oauth.jwks.endpoint.uri=\"http://localhost/keys\" {options};"
    );
    BrokerConfig::new(dir, 0, "localhost:2181", &[&lines]);
    let mut command = Command::new(binary("broker"));
    command.arg("--check").arg(dir.join("server.properties"));
    command.envs(variables.iter().copied());
    let checked = run(command, b"");
    let printed = checked.stdout + &checked.stderr;
    assert!(!printed.contains("hush"), "{printed}");
    (checked.status.success(), printed)
}

#[test]
fn unserved_option_of_strimzi_is_refused_by_name() {
    let dir = tempfile::tempdir().unwrap();
    let issuer = "oauth.valid.issuer.uri=\"lab\"";
    let assert_refused = |options: &str, variables: &[(&str, &str)], part: &str| {
        let (is_accepted, printed) = check(dir.path(), options, variables);
        assert!(!is_accepted && printed.contains(part), "{part}: {printed}");
    };
    for (name, value) in [
        ("custom.claim.check", "@.role == 'hush'"),
        ("introspection.endpoint.uri", "http://localhost/hush"),
        ("refresh.token", "hush"),
        ("option.of.a.later.version", "hush"),
        ("access.token.is.jwt", "false"),
        ("check.audience", "maybe"),
        ("username.claim", "['a'][0]"),
        ("username.prefix", "a"),
        ("fallback.username.claim", "a"),
        ("jwks.expiry.seconds", "300"),
    ] {
        let options = format!("{issuer} oauth.{name}=\"{value}\"");
        assert_refused(&options, &[], &format!("the option oauth.{name}: "));
    }
    for (variable, value, part) in [
        (
            "KAFKA_HEAP_OPTS",
            "-Doauth.custom.claim.check=hush",
            "-Doauth.custom.claim.check of KAFKA_HEAP_OPTS",
        ),
        ("OAUTH_CUSTOM_CLAIM_CHECK", "hush", "oauth.custom.claim.check (the variable OAUTH_CUSTOM"),
        ("oauth.custom.claim.check", "hush", "the variable oauth.custom"),
        ("OAUTH_CHECK_AUDIENCE", "true", "oauth.client.id is missing"),
    ] {
        assert_refused(issuer, &[(variable, value)], part);
    }
    assert_refused("", &[], "oauth.valid.issuer.uri is missing");
    let outranked = [("KAFKA_OPTS", "-Doauth.check.issuer=false"), ("OAUTH_CHECK_ISSUER", "true")];
    let (is_accepted, printed) = check(dir.path(), "oauth.enable.metrics=\"true\"", &outranked);
    assert!(is_accepted && printed.contains("set oauth.valid.issuer.uri"), "{printed}");
}
