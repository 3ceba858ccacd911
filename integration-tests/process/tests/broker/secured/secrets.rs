//! Every secret is a marker of its own, and no output of any program has one.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use broker_common::config::keys::broker_keys;
use harness::broker::BrokerConfig;
use harness::certificates::Authority;
use harness::proc::{Finished, Port, install, run, target_dir, wait_until};
use harness::zk::{ZkClient, ZkConfig, http_get};
use proto_security::secrets::is_secret;

use super::append;
use super::stored::logs_in;

/// Beginning of all markers. The rest says where the marker was planted.
const MARK: &str = "Hush";
const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const OAUTH: &str = "listener.name.sasl_plaintext.oauthbearer.sasl";
const DIGEST: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";

/// Mistakes that put a secret in another place than the value of its key. `KEY` is a secret key.
const SLIPS: &str = "# KEY=HushComment\n# HushBareComment\nKEY=\nHushSlipped\nKEY=\nHushSlipped\nKEY=first\nHushWrapped rest\n\
    KEY=-----BEGIN PRIVATE KEY-----\nHushPemOne\nHushPemTwo==\nuser_bob=\"HushJaasLine\";\nplugin.key=HushOfPlugin\n\
    KEY=first \\\n  HushContinued";
const JAVA_OPTIONS: &str = "-Djavax.net.ssl.trustStorePassword=HushOption -Dvault.pin=HushUnknownOption \
    -Dproxy.password=\"HushQuoted -HushAfterBlank\" -javaagent:agent.jar=HushAgent";

/// An installation, and all output so far.
struct Lab {
    dir: tempfile::TempDir,
    outputs: RefCell<Vec<(String, String)>>,
}

impl Lab {
    fn new() -> Self {
        let dir = tempfile::tempdir_in(target_dir()).unwrap();
        install(dir.path());
        let outputs = RefCell::default();
        Self { dir, outputs }
    }

    fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, text).unwrap();
        path
    }

    fn note(&self, source: &str, text: String) {
        self.outputs.borrow_mut().push((source.to_owned(), text));
    }

    /// Runs a program of the installation. A `~` in an argument stands for a blank.
    fn run(&self, line: &str) -> Finished {
        let mut words = line.split(' ');
        let mut command = Command::new(self.dir.path().join(words.next().unwrap()));
        command.args(words.map(|word| word.replace('~', " ")));
        command.current_dir(self.dir.path());
        command.env("KAFKA_OPTS", JAVA_OPTIONS).env_remove("LOG_DIR");
        let done = run(command, b"");
        self.note(line, format!("{}{}", done.stdout, done.stderr));
        done
    }

    fn get(&self, address: SocketAddr, path: &str) -> String {
        let answer = http_get(address, path, &[]);
        let text = String::from_utf8_lossy(&answer.body).into_owned();
        self.note(path, text.clone());
        text
    }

    /// Runs the doctor in all its forms, and returns the content of its bundle.
    fn run_doctor(&self, files: &str) -> String {
        for form in ["--json", "--facts", "--bundle bundle.tar.gz"] {
            self.run(&format!("kafka/bin/kafka-doctor.sh {form} --config {files}"));
        }
        self.run(&format!("kafka/bin/kafka-why.sh --config {files}"));
        let mut tar = Command::new("tar");
        tar.arg("-xzOf").arg(self.dir.path().join("bundle.tar.gz"));
        let bundle = run(tar, b"").success();
        self.note("the bundle", bundle.clone());
        bundle
    }

    fn assert_no_marker(&self) {
        let mut found = Vec::new();
        for (source, text) in self.outputs.borrow().iter() {
            let has_marker = |line: &&str| line.to_lowercase().contains(&MARK.to_lowercase());
            let lines = text.lines().filter(has_marker).take(3);
            found.extend(lines.map(|line| format!("{source}:\n    {line:.400}")));
        }
        assert!(found.is_empty(), "{}", found.join("\n"));
    }
}

/// Lines that give each secret key a marker with its name.
fn marked<'a>(keys: impl Iterator<Item = &'a str>) -> String {
    let secrets = keys.filter(|key| is_secret(key));
    let lines: Vec<String> = secrets.map(|key| format!("{key}={MARK}-{key}")).collect();
    lines.join("\n")
}

fn broker_secrets() -> String {
    marked(broker_keys().map(|key| key.name))
}

fn zookeeper_secrets() -> String {
    marked(zk_service::config::keys::all().map(|key| key.name))
}

#[test]
fn running_servers_show_no_secret() {
    let lab = Lab::new();
    let dir = lab.dir.path();
    let ports = [(); 5].map(|()| Port::reserve());
    let [admin, metrics, status, sasl, tls] = ports.each_ref().map(Port::addr);
    let jaas = format!(
        "Server {{ {DIGEST} user_kafka=\"HushZkUser\"; }};\nClient {{ {DIGEST} username=kafka password=\"HushZkUser\"; }};"
    );
    let jaas = lab.write("jaas.conf", &jaas);
    let options = format!("{JAVA_OPTIONS} -Djava.security.auth.login.config={}", jaas.display());
    let environment =
        [("KAFKA_OPTS", Path::new(&options)), ("DATABASE_URL", Path::new("HushVariable"))];
    for service in ["zk", "b"] {
        lab.write(&format!("{service}/logging.yaml"), "level: trace");
    }

    let lines = format!(
        "admin.enableServer=true\nadmin.serverAddress=127.0.0.1\nadmin.serverPort={}\naudit.enable=true\n\
         metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider\n\
         metricsProvider.httpHost=127.0.0.1\nmetricsProvider.httpPort={}\n\
         authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider",
        admin.port(),
        metrics.port()
    );
    let slips = SLIPS.replace("KEY", "ssl.keyStore.password");
    let last = format!("ssl.protocol=TLSv1.3\n{}\n{slips}", zookeeper_secrets());
    let config = lines.lines().fold(ZkConfig::new(&dir.join("zk")), ZkConfig::line);
    let zookeeper = config.line(&last).start_ours_with(&environment);
    let connect = zookeeper.connect_string();
    ZkClient::connect(zookeeper.addr(), 30_000).unwrap().authenticate("digest", b"bob:HushDigest");

    let authority = Authority::new(&dir.join("ca"));
    authority.certify("b", "/CN=b", "IP:127.0.0.1", 9);
    let key_store = authority.pkcs12("b", "HushStore", "");
    let config = BrokerConfig::new(&dir.join("b"), 1, &connect, &[]);
    let lines = format!(
        "listeners=PLAINTEXT://{},SASL_PLAINTEXT://{sasl},SSL://{tls}\nsasl.enabled.mechanisms=PLAIN\n\
         metrics.http.host=127.0.0.1\nmetrics.http.port={}\n{}\n{}\n\
         listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_alice=\"HushInFile\";\n\
         ssl.keystore.key=\nssl.keystore.certificate.chain=\nssl.truststore.certificates=\nssl.truststore.password=\n\
         ssl.keystore.location={}\nssl.keystore.password=HushStore\nssl.key.password=HushStore",
        config.addr(),
        status.port(),
        broker_secrets(),
        SLIPS.replace("KEY", "ssl.key.password"),
        key_store.display()
    );
    append(&dir.join("b/server.properties"), &lines);
    let configs = "kafka/bin/kafka-configs.sh";
    let stored = format!(
        "listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} user_alice=\"HushStored\";\n\
         password.encoder.secret={MARK}-password.encoder.secret"
    );
    lab.write("stored.properties", &stored);
    let of_broker = "--entity-type brokers --entity-name 1";
    lab.run(&format!(
        "{configs} --zookeeper {connect} --alter {of_broker} --add-config-file stored.properties"
    ))
    .success();
    let broker = config.start_with(&environment);
    assert!(logs_in(sasl, "HushStored") && !logs_in(sasl, "HushWrong"));

    let server = format!("--bootstrap-server {}", config.addr());
    let of_user = "--entity-type users --entity-name carol";
    for way in [server.clone(), format!("--zookeeper {connect}")] {
        lab.run(&format!(
            "{configs} {way} --alter {of_user} --add-config SCRAM-SHA-256=[password=HushScram]"
        ))
        .success();
        lab.run(&format!("{configs} {way} --describe {of_user}")).success();
        lab.run(&format!("{configs} {way} --describe {of_broker}")).success();
        for (entity, wrong) in [
            (of_user, "SCRAM-SHA-256=[iterations=1,password=HushFewIterations]"),
            (of_user, "SCRAM-SHA-256=[password=HushOne,HushTwo"),
            (of_user, "SCRAM-SHA-256=[pasword=HushTypo]"),
            (of_user, "SCRAM-SHA-1=[password=HushMechanism]"),
            (of_user, "SCRAM-SHA-256=[iterations=HushSwapped,password=4096]"),
            (of_broker, "ssl.key.password=HushComma,HushSecondHalf"),
            (of_broker, "ssl.key.password=HushBlank HushNextWord"),
            (of_broker, "listener.name.ssl.ssl.key.password=Hush\u{201d}Quote"),
            (of_broker, "listener.name.ssl.sasl.jaas.config=[X~required~HushSyntax]"),
        ] {
            lab.run(&format!("{configs} {way} --alter {entity} --add-config {wrong}"));
        }
    }
    let described = lab.run(&format!("{configs} {server} --describe --all {of_broker}"));
    assert!(described.success().contains("ssl.key.password=null"));
    for (at, jaas) in ["username=alice password=\"HushClient\";", "password=HushOne HushTwo"]
        .into_iter()
        .enumerate()
    {
        let slips = SLIPS.replace("KEY", "ssl.key.password");
        let lines = format!(
            "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN} {jaas}\n{slips}"
        );
        lab.write(&format!("{at}.properties"), &lines);
        let listed = lab.run(&format!("kafka/bin/kafka-topics.sh --bootstrap-server {sasl} --list --command-config {at}.properties"));
        assert!(!listed.status.success());
    }

    let words = "conf cons dirs dump envi mntr srvr stat wchc wchp";
    words.split(' ').for_each(|word| lab.note(word, zookeeper.four_letter(word)));
    for command in ["configuration", "environment", "system_properties", "monitor", "connections"] {
        lab.get(admin, &format!("/commands/{command}"));
    }
    assert!(lab.get(admin, "/commands/initial_configuration").contains("tickTime=2000"));
    for address in [admin, metrics, status] {
        for path in ["/", "/status.json", "/metrics", "/why"] {
            lab.get(address, path);
        }
    }
    lab.run("zookeeper/lib/zk-server --check zk/zoo.cfg").success();
    lab.run("kafka/libs/broker --check b/server.properties").success();
    lab.note("the broker's log", broker.log());
    lab.note("ZooKeeper's log", zookeeper.process.log());
    // Apache's servers and former versions have logged secrets.
    let former = "[2026-11-21 13:08:14,681] WARN ";
    let former = format!(
        "{former}name = hushvalue (kafka.Kafka)\n{former}f, line 3: hushslipped is not a key (kafka.Kafka)\n\
         {former}ignored: -Da=hushoption (kafka.Kafka)\n\tsasl.jaas.config = HushDump\nhushalone\n"
    );
    lab.write("kafka/logs/server.log", &(broker.log() + &former));
    lab.write("zookeeper/logs/zookeeper.log", &zookeeper.process.log());
    let bundle = lab.run_doctor("zk b");
    for part in ["[KafkaServer id=1] started", "\"tickTime\"", "\"listeners\""] {
        assert!(bundle.contains(part), "{part}\n{bundle}");
    }
    lab.assert_no_marker();
}

#[test]
fn secret_joined_to_a_path_is_in_no_output() {
    let lab = Lab::new();
    let dir = lab.dir.path();
    let data = format!("dataDir={}/data\\\nssl.keyStore.password=HushZk", dir.display());
    let zookeeper = ZkConfig::new(&dir.join("zk")).line(&data).start_ours();
    let config = BrokerConfig::new(&dir.join("b"), 1, &zookeeper.connect_string(), &[]);
    let file = dir.join("b/server.properties");
    append(&file, &format!("log.dirs={}/logs\\\nssl.key.password=HushDir", dir.display()));
    let page = Port::reserve();
    append(&file, &format!("metrics.http.host=127.0.0.1\nmetrics.http.port={}", page.number()));
    append(&file, "broker.rack=a\\\nssl.truststore.password=HushRack");
    let broker = config.start();
    for path in ["/?broker=1", "/status.json?broker=1", "/metrics"] {
        wait_until(path, || lab.get(page.addr(), path).contains("/logsssl.key.password="));
    }
    lab.get(page.addr(), "/");
    lab.note("conf", zookeeper.four_letter("conf"));
    lab.run(&format!(
        "kafka/bin/kafka-log-dirs.sh --describe --bootstrap-server {}",
        config.addr()
    ))
    .success();
    lab.run_doctor("zk b");
    let of_broker = "--describe --all --entity-type brokers --entity-name 1";
    let described = lab.run(&format!(
        "kafka/bin/kafka-configs.sh --bootstrap-server {} {of_broker}",
        config.addr()
    ));
    for text in [described.success(), broker.log()] {
        assert!(text.contains("/logsssl.key.password=[hidden]"), "{text}");
    }
    lab.note("the broker's log", broker.log());
    lab.note("ZooKeeper's log", zookeeper.process.log());
    append(
        &file,
        "listeners=PLAINTEXT://localhost:1,SSL://localhost:2\nssl.keystore.location=/k\\\nssl.keystore.password=HushStore",
    );
    let checked = lab.run("kafka/libs/broker --check b/server.properties");
    assert!(checked.stderr.contains("=[hidden] cannot be read"), "{}", checked.stderr);
    lab.assert_no_marker();
}

#[test]
fn failing_starts_show_no_secret() {
    let lab = Lab::new();
    let dir = lab.dir.path().display().to_string();
    let ports = [(); 2].map(|()| Port::reserve());
    let [one, two] = ports.each_ref().map(Port::number);
    let store = lab.write("store.jks", "HushNoStore").display().to_string();
    let jaas =
        lab.write("jaas.conf", &format!("Server {{ {DIGEST} user_a=HushOne HushTwo \"HushThree"));
    let of_broker = [
        "num.partitions=1\\\nssl.key.password=HushJoined".to_owned(),
        "num.partitions=1 # the password is HushBehind".to_owned(),
        "listeners=PLAINTEXT://:1,\\\nssl.key.password=HushOne,HushTwo".to_owned(),
        format!(
            "listeners=SSL://127.0.0.1:{one}\nsecurity.inter.broker.protocol=SSL\n{}",
            broker_secrets()
        ),
        format!(
            "listeners=SSL://127.0.0.1:{one}\nsecurity.inter.broker.protocol=SSL\nssl.keystore.location={store}\nssl.keystore.password=HushStore"
        ),
        format!(
            "listeners=PLAINTEXT://127.0.0.1:{one},SASL_PLAINTEXT://127.0.0.1:{two}\nsasl.enabled.mechanisms=PLAIN\n\
                 listener.name.sasl_plaintext.plain.sasl.jaas.config={PLAIN} \\\n user_a=HushOne HushTwo;\n user_b=\"HushThree\";"
        ),
        format!(
            "listeners=PLAINTEXT://127.0.0.1:{one},SASL_PLAINTEXT://127.0.0.1:{two}\nsasl.enabled.mechanisms=OAUTHBEARER\n\
             {OAUTH}.server.callback.handler.class=io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler\n\
             {OAUTH}.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required \
             oauth.client.secret=\"HushClient\" oauth.server.bearer.token=\"HushBearer\" \
             oauth.introspection.endpoint.uri=\"http://me:HushUrl@127.0.0.1:{two}/\";"
        ),
    ];
    for lines in of_broker {
        let start = format!("broker.id=1\nzookeeper.connect=127.0.0.1:{two}\nlog.dirs={dir}/data");
        lab.write("server.properties", &format!("{start}\n{lines}\n"));
        for way in ["--check ", ""] {
            let done = lab.run(&format!("kafka/libs/broker {way}server.properties"));
            assert!(!done.status.success(), "{lines}");
        }
        lab.run("kafka/bin/kafka-doctor.sh --files server.properties");
    }
    for wrong in ["ssl.key.password:HushColon", "ssl.key.password HushApart"] {
        lab.run(&format!("kafka/libs/broker --check server.properties --override {wrong}"));
    }
    for lines in [
        "tickTime=2000\\\nssl.keyStore.password=HushJoined".to_owned(),
        format!(
            "secureClientPort={two}\nsecureClientPortAddress=127.0.0.1\nssl.keyStore.location={store}\n{}",
            zookeeper_secrets()
        ),
    ] {
        let start = format!(
            "dataDir={dir}/zk\nclientPort={one}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false"
        );
        lab.write("zoo.cfg", &format!("{start}\n{lines}\n"));
        for way in ["--check ", ""] {
            let done = lab.run(&format!("zookeeper/lib/zk-server {way}zoo.cfg"));
            assert!(!done.status.success(), "{lines}");
        }
        lab.run_doctor("zoo.cfg");
    }
    let option = format!("-Djava.security.auth.login.config={}", jaas.display());
    let done = lab.run(&format!("zookeeper/lib/zk-server {option} --check zoo.cfg"));
    assert!(done.stderr.contains("jaas.conf"), "{}", done.stderr);
    lab.assert_no_marker();
}
