//! The keys with which a client of Kafka 4 asks a provider for its token.

use harness::broker::{BrokerConfig, RawKafka};
use harness::proc::{Port, wait_until};
use harness::zk::ZkConfig;

use super::provider::{Provider, SECRET};
use super::{OAUTH, PACKAGE, client_file, tool};

#[test]
fn broker_and_tool_log_in_with_the_keys_of_kafka_4() {
    let dir = tempfile::tempdir().unwrap();
    let provider = Provider::start(&dir.path().join("provider"));
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let ports = [Port::reserve(), Port::reserve()];
    let [plain, sasl] = ports.each_ref().map(Port::addr);

    let of_manual = format!(
        "sasl.oauthbearer.client.credentials.client.id=alice\n\
         sasl.oauthbearer.client.credentials.client.secret={SECRET}\n\
         sasl.oauthbearer.scope=read write\n\
         sasl.oauthbearer.token.endpoint.url=http://{}/token",
        provider.addr
    );
    let handler =
        format!("sasl.login.callback.handler.class={PACKAGE}.OAuthBearerLoginCallbackHandler");
    let own = "listener.name.sasl_plaintext.oauthbearer";
    let lines = format!(
        "listeners=PLAINTEXT://{plain},SASL_PLAINTEXT://{sasl}\nsasl.enabled.mechanisms=OAUTHBEARER\n\
         security.inter.broker.protocol=SASL_PLAINTEXT\nsasl.mechanism.inter.broker.protocol=OAUTHBEARER\n\
         {own}.sasl.jaas.config={OAUTH};\n{own}.{handler}\n{of_manual}\n\
         {own}.sasl.server.callback.handler.class={PACKAGE}.OAuthBearerValidatorCallbackHandler\n\
         sasl.oauthbearer.jwks.endpoint.url=http://{}/keys\nsasl.oauthbearer.allow.unverified.audience=true",
        provider.addr
    );
    let config =
        BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[&lines]);
    let broker = config.spawn();
    wait_until("the broker", || RawKafka::connect(plain).is_ok());
    RawKafka::connect(plain).unwrap().await_leaders("t");
    assert!(!broker.log().contains(SECRET), "{}", broker.log());

    let list = |more: &str| {
        let lines =
            format!("sasl.mechanism=OAUTHBEARER\nsasl.jaas.config={OAUTH};\n{of_manual}\n{more}");
        let file = client_file(dir.path(), "tool", sasl, &lines);
        tool("kafka-topics", &format!("--bootstrap-server {sasl} --command-config {file} --list"))
    };
    let retriever = format!("sasl.oauthbearer.jwt.retriever.class={PACKAGE}");
    for more in [
        "",
        &format!("{handler}\nsasl.jaas.config={OAUTH} clientId=old clientSecret=old scope=old;"),
        &format!("{retriever}.ClientCredentialsJwtRetriever"),
    ] {
        let listed = list(more);
        assert!(!listed.stderr.contains("'sasl."), "{listed:?}");
        assert_eq!(listed.success(), "t\n");
    }

    for line in [
        &format!("{retriever}.JwtBearerJwtRetriever"),
        "sasl.oauthbearer.assertion.file=assertion.jwt",
        "sasl.oauthbearer.client.credentials.client.secret=",
    ] {
        let refused = list(line);
        let (key, _) = line.split_once('=').unwrap();
        let printed = refused.stdout + &refused.stderr;
        assert!(printed.contains(&format!("Invalid value for configuration {key}")), "{printed}");
    }
}
