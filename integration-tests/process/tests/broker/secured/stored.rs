//! Settings of TLS and SASL that `kafka-configs` has stored in ZooKeeper.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::certificates::Authority;
use harness::java_or_skip;
use harness::proc::{Finished, Port, Process, binary, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto::kafka::ErrorCode;
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto_security::password_encoder::{self, Error, Parameters};

use super::append;

const PLAIN: &str = "org.apache.kafka.common.security.plain.PlainLoginModule required";
const JAAS: &str = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
const SECRET: &str = "encodersecret-XYZ";
/// A `PlainLoginModule` with `user_alice="new-pw"`, as Apache's 3.9 has encrypted it with [`SECRET`].
const OF_APACHE: &str = "\
    initializationVector:8cHDRo6XqfVHfQCn1Z3y7Q==,keyLength:128,salt:32qLi+Xfh/pXcJ1VA0E6/oEbu4rJIFDDHKlE3SieGYthH\
    5oBDroXzQBLEXgWE2z8OQJX3NmlQE2Gis9rHQl+WetdF8leJwH9763J6egE0gm8bASdfD/p7Lp8qQgKB8CTc9+EQYOPPxqwoENUU2nbQ4ebqme\
    e8aiAojECjRSi6SDfWJIrJtYg6v+dszgICQZASLseoNGO2zjzKvyQO+2h2quBIJ1anKOOMw//gNDw8pmBsgHHxOzg9dTV4jHY0eLi7EqJdotx+\
    LM19CHjgc18LtpJoGP6w63xd2fRcJU+I4ZXvwefzCguLmkdFcfKR6Je7SneG9VB8Lqu1FBPITzExA==,keyFactoryAlgorithm:PBKDF2With\
    HmacSHA512,cipherAlgorithm:AES/CBC/PKCS5Padding,iterations:4096,passwordLength:85,encryptedPassword:rmV5JndmvJ\
    2P0LVdPhatqN5A4emJlZ5MbZsqvW54MNxryzzVBvA008RCsDZ2GS4LL3BeyesbeXwu7Mwo4k/fVyj3LntbFAUpmtN/Cl0CXGY6ok38rCiq4Qi0\
    prFCkayO";

/// A broker with the listeners PLAINTEXT and one more, which is not started yet.
struct Lab {
    dir: tempfile::TempDir,
    zookeeper: ZkServer,
    config: BrokerConfig,
    port: Port,
}

impl Lab {
    fn new(protocol: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let config = BrokerConfig::new(&dir.path().join("b"), 1, &zookeeper.connect_string(), &[]);
        let port = Port::reserve();
        let lab = Self { dir, zookeeper, config, port };
        lab.add(&format!(
            "listeners=PLAINTEXT://{},{protocol}://{}\nsasl.enabled.mechanisms=PLAIN\n{JAAS}={PLAIN} user_alice=\"old-pw\";",
            lab.config.addr(),
            lab.port.addr()
        ));
        lab
    }

    fn add(&self, lines: &str) {
        append(&self.dir.path().join("b/server.properties"), lines);
    }

    fn zkcli(&self, command: &[&str]) -> Finished {
        let mut zkcli = Command::new(binary("zk-cli"));
        zkcli.args(["-server", &self.zookeeper.connect_string()]);
        zkcli.args(command);
        run(zkcli, b"")
    }

    /// Writes the broker's znode as another program has left it.
    fn write(&self, key: &str, value: &str) {
        for path in ["/config", "/config/brokers", "/config/brokers/1"] {
            self.zkcli(&["create", path]);
        }
        let json = format!("{{\"version\":1,\"config\":{{\"{key}\":\"{value}\"}}}}");
        self.zkcli(&["set", "/config/brokers/1", &json]).success();
    }

    fn znode(&self) -> String {
        self.zkcli(&["get", "/config/brokers/1"]).success()
    }

    /// Arguments of `kafka-configs` that store these lines.
    fn arguments(&self, lines: &str) -> Vec<String> {
        let file = self.dir.path().join("added.properties");
        std::fs::write(&file, lines).unwrap();
        let line = format!(
            "--zookeeper {} --alter --entity-type brokers --entity-name 1 --add-config-file {}",
            self.zookeeper.connect_string(),
            file.display()
        );
        line.split(' ').map(str::to_owned).collect()
    }

    fn store(&self, lines: &str) -> Finished {
        let mut tool = Command::new(binary("kafka-tools"));
        tool.arg("kafka-configs").args(self.arguments(lines));
        run(tool, b"")
    }

    /// Sets or deletes a key through the running broker.
    fn alter(&self, name: &str, value: Option<&str>) -> ErrorCode {
        let request = IncrementalAlterConfigsRequest {
            resources: vec![AlterConfigsResource {
                resource_type: 4,
                resource_name: "1".into(),
                configs: vec![AlterableConfig {
                    name: name.into(),
                    value: value.map(Into::into),
                    config_operation: i8::from(value.is_none()),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut admin = RawKafka::connect(self.config.addr()).unwrap();
        admin.call(1, &request).unwrap().responses[0].error_code
    }

    #[track_caller]
    fn assert_refuses_start(&self, part: &str) {
        let mut process = self.config.spawn();
        assert_eq!(process.wait().code(), Some(1));
        let log = process.log();
        let error = log.lines().rfind(|line| line.contains("] ERROR "));
        assert!(error.is_some_and(|line| line.contains(part)), "{log}");
    }

    #[track_caller]
    fn assert_password_is_new(&self) {
        assert!(logs_in(self.port.addr(), "new-pw"));
        assert!(!logs_in(self.port.addr(), "old-pw"));
    }
}

/// Whether alice gets in with this password.
pub(super) fn logs_in(addr: SocketAddr, password: &str) -> bool {
    logs_in_as(addr, "alice", password)
}

pub(super) fn logs_in_as(addr: SocketAddr, user: &str, password: &str) -> bool {
    let mut client = RawKafka::connect(addr).unwrap();
    let handshake = SaslHandshakeRequest { mechanism: "PLAIN".into(), ..Default::default() };
    client.call(1, &handshake).unwrap();
    let request = SaslAuthenticateRequest {
        auth_bytes: format!("\0{user}\0{password}").into(),
        ..Default::default()
    };
    let answer = client.call(1, &request);
    answer.is_ok_and(|answer| answer.error_code == ErrorCode::NONE)
}

#[test]
fn users_that_apache_stored_replace_those_of_the_file() {
    let lab = Lab::new("SASL_PLAINTEXT");
    lab.write(JAAS, OF_APACHE);
    lab.assert_refuses_start("password.encoder.secret is not set");
    lab.add("password.encoder.secret=other");
    lab.assert_refuses_start(JAAS);

    lab.add(&format!("password.encoder.old.secret={SECRET}"));
    let mut process = lab.config.start();
    lab.assert_password_is_new();
    let throttle = lab.alter("leader.replication.throttled.rate", Some("1000"));
    assert_eq!(throttle, ErrorCode::NONE);
    // neither would be in force
    assert_eq!(lab.alter(JAAS, None), ErrorCode::INVALID_REQUEST);
    let other = format!("{PLAIN} user_bob=\"b\";");
    assert_eq!(lab.alter(JAAS, Some(&other)), ErrorCode::INVALID_REQUEST);
    let same = password_encoder::decode(OF_APACHE, SECRET).unwrap();
    assert_eq!(lab.alter(JAAS, Some(&same)), ErrorCode::NONE);
    assert!(process.stop().success());
    assert!(!(process.log() + &lab.znode()).contains("new-pw"));

    lab.add("password.encoder.old.secret=none");
    let _process = lab.config.start();
    lab.assert_password_is_new();
}

#[test]
fn old_secret_is_needed_for_one_start() {
    let lab = Lab::new("SASL_PLAINTEXT");
    lab.write(JAAS, OF_APACHE);
    lab.add(&format!("password.encoder.secret=other\npassword.encoder.old.secret={SECRET}"));
    assert!(lab.config.start().stop().success());
    lab.add("password.encoder.old.secret=none");
    let _process = lab.config.start();
    lab.assert_password_is_new();
}

#[test]
fn stored_stores_and_client_auth_are_in_force() {
    let lab = Lab::new("SSL");
    let [retired, current] = ["retired", "current"].map(|name| {
        let authority = Authority::new(&lab.dir.path().join(name));
        authority.certify("host", "/CN=host", "IP:127.0.0.1", 99);
        authority
    });
    // the file has no key store at all
    lab.add(&format!(
        "ssl.truststore.location={}\npassword.encoder.secret={SECRET}",
        retired.path("ca.pem").display()
    ));
    let key_store = current.pkcs12("host", "hush-hush", "").display().to_string();
    let own = "listener.name.ssl.ssl";
    let lines = format!(
        "{own}.keystore.location={key_store}\n{own}.keystore.password=hush-hush\n\
         {own}.truststore.location={}\nssl.client.auth=required\n",
        current.path("ca.pem").display()
    );
    let refused = lab.store(&lines);
    assert!(refused.stderr.contains("password.encoder.secret must be"));
    lab.store(&format!("{lines}password.encoder.secret={SECRET}")).success();
    let znode = lab.znode();
    assert!(!znode.contains("hush-hush") && !znode.contains(SECRET));

    let _process = lab.config.start();
    let is_admitted = |key_store: Option<PathBuf>| {
        let mut lines = format!(
            "security.protocol=SSL\nssl.truststore.location={}\n",
            current.path("ca.pem").display()
        );
        lines.extend(key_store.map(|path| format!("ssl.keystore.location={}", path.display())));
        let file = lab.dir.path().join("client.properties");
        std::fs::write(&file, lines).unwrap();
        let mut tool = Command::new(binary("kafka-tools"));
        tool.args(["kafka-topics", "--list", "--bootstrap-server"]);
        tool.arg(lab.port.addr().to_string());
        tool.arg("--command-config").arg(file);
        run(tool, b"").status.success()
    };
    assert!(is_admitted(Some(current.path("host.pem"))));
    assert!(!is_admitted(Some(retired.path("host.pem"))));
    assert!(!is_admitted(None));

    let location = format!("{own}.keystore.location");
    assert_eq!(lab.alter(&location, Some(&key_store)), ErrorCode::NONE);
    assert_eq!(lab.alter(&location, Some("/other")), ErrorCode::INVALID_REQUEST);
}

#[test]
fn key_store_of_the_file_can_be_named_for_a_listener() {
    let lab = Lab::new("SSL");
    let authority = Authority::new(&lab.dir.path().join("tls"));
    let key_store = authority.certify("host", "/CN=host", "IP:127.0.0.1", 99);
    let key_store = key_store.display().to_string();
    lab.add(&format!("ssl.keystore.location={key_store}"));
    let _process = lab.config.start();
    let code = lab.alter("listener.name.ssl.ssl.keystore.location", Some(&key_store));
    assert_eq!(code, ErrorCode::NONE);
    std::fs::write(&key_store, "cut off").unwrap();
    let code = lab.alter("listener.name.ssl.ssl.keystore.location", Some(&key_store));
    assert_eq!(code, ErrorCode::INVALID_REQUEST, "the store was not read");
}

#[test]
fn running_broker_refuses_restrictions_that_it_does_not_apply() {
    let lab = Lab::new("SASL_SSL");
    let authority = Authority::new(&lab.dir.path().join("tls"));
    let key_store = authority.certify("host", "/CN=host", "IP:127.0.0.1", 99);
    lab.add(&format!(
        "ssl.keystore.location={}\nssl.client.auth=required\n\
         listener.name.sasl_ssl.plain.sasl.jaas.config={PLAIN} user_alice=\"pw\";",
        key_store.display()
    ));
    let _process = lab.config.start();
    for (key, value) in [("ssl.client.auth", "required"), ("connections.max.reauth.ms", "60000")] {
        let code = lab.alter(&format!("listener.name.sasl_ssl.{key}"), Some(value));
        assert_eq!(code, ErrorCode::INVALID_REQUEST, "{key}");
    }
}

#[test]
fn stored_rules_of_the_authorizer_outrank_the_file() {
    const OPEN: &str = "allow.everyone.if.no.acl.found";
    for (key, in_file, stored) in
        [(OPEN, "true", "false"), ("super.users", "User:ANONYMOUS", "User:admin")]
    {
        let lab = Lab::new("SASL_PLAINTEXT");
        lab.add(&format!(
            "authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n{key}={in_file}"
        ));
        let before = lab.config.start();
        assert_eq!(lab.alter(key, Some(stored)), ErrorCode::NONE);
        drop(before);
        let mut after = lab.config.spawn();
        wait_until("the broker to listen", || {
            after.assert_running();
            after.log().contains("outranks server.properties")
                && RawKafka::connect(lab.config.addr()).is_ok()
        });
        let code = lab.alter(key, None);
        assert_eq!(code, ErrorCode::CLUSTER_AUTHORIZATION_FAILED, "{key}");
        drop(after);
        lab.write(key, "nonsense");
        lab.assert_refuses_start(&format!("{key}=nonsense"));
    }
}

#[test]
fn variable_of_a_stored_provider_ends_the_start() {
    let lab = Lab::new("SASL_PLAINTEXT");
    lab.add(&format!("{JAAS}={PLAIN} user_alice=\"${{file:/etc/pw:alice}}\";"));
    lab.write("config.providers", "file");
    lab.assert_refuses_start("config.providers is stored in ZooKeeper");
}

#[test]
fn tool_hides_a_password_that_is_stored_in_clear() {
    let lab = Lab::new("SASL_PLAINTEXT");
    lab.write("password.encoder.secret", SECRET);
    let mut tool = Command::new(binary("kafka-tools"));
    tool.args(["kafka-configs", "--describe", "--entity-type", "brokers", "--entity-name", "1"]);
    tool.args(["--zookeeper", &lab.zookeeper.connect_string()]);
    let shown = run(tool, b"").success();
    assert!(shown.contains("password.encoder.secret=[hidden]"), "{shown}");
}

#[test]
fn stored_listeners_are_served_or_end_the_start() {
    let lab = Lab::new("OUTER");
    let map = "listener.security.protocol.map";
    lab.add(&format!(
        "{map}=PLAINTEXT:PLAINTEXT,OUTER:PLAINTEXT\nlistener.name.outer.plain.sasl.jaas.config={PLAIN} user_alice=\"new-pw\";"
    ));
    lab.write(map, "PLAINTEXT:PLAINTEXT,OUTER:QUIC");
    lab.assert_refuses_start(map);
    lab.write(map, "PLAINTEXT:PLAINTEXT,OUTER:SASL_PLAINTEXT");
    let _process = lab.config.start();
    lab.assert_password_is_new();
}

#[test]
fn apaches_broker_reads_what_our_tool_stored_and_the_reverse() {
    let java = java_or_skip!();
    let lab = Lab::new("SASL_PLAINTEXT");
    let gcm =
        "password.encoder.cipher.algorithm=AES/GCM/NoPadding\npassword.encoder.key.length=256";
    let lines =
        format!("{JAAS}={PLAIN} user_alice=\"new-pw\";\npassword.encoder.secret={SECRET}\n");
    lab.add(&format!("password.encoder.secret={SECRET}"));
    lab.store(&lines).success();
    let mut command = java.command("kafka-3.9.2", &[], "kafka.Kafka");
    command.arg(lab.dir.path().join("b/server.properties"));
    let mut apaches = Process::spawn("Kafka", command, &lab.dir.path().join("apache.out"));
    wait_until("Apache's broker to serve", || {
        apaches.assert_running();
        harness::peers::broker_count(lab.config.addr()).is_some_and(|n| n > 0)
    });
    lab.assert_password_is_new();
    apaches.stop();

    let arguments = lab.arguments(&format!("{lines}{gcm}"));
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    java.tool("kafka-3.9.2", "kafka.admin.ConfigCommand", &arguments, "").success();
    assert!(lab.znode().contains("AES/GCM"));
    let _process = lab.config.start();
    lab.assert_password_is_new();
}

#[test]
fn each_cipher_needs_its_secret() {
    for (cipher, key_bits) in [
        ("AES/CBC/PKCS5Padding", 128),
        ("AES/CBC/PKCS5Padding", 192),
        ("AES/CBC/PKCS5Padding", 256),
        ("AES/GCM/NoPadding", 128),
    ] {
        let parameters = Parameters { cipher, key_bits, ..Parameters::default() };
        let encoded = password_encoder::encode("é, 🔑:", SECRET, &parameters).unwrap();
        assert_eq!(password_encoder::decode(&encoded, SECRET).unwrap(), "é, 🔑:");
        let decoded = password_encoder::decode(&encoded, "other");
        assert_eq!(decoded, Err(Error::WrongSecret));
        let cut = password_encoder::decode(&encoded[..encoded.len() / 2], SECRET);
        assert_eq!(cut, Err(Error::Damaged));
    }
}

#[test]
fn stored_principal_builder_ends_the_start() {
    let lab = Lab::new("SASL_PLAINTEXT");
    for key in ["principal.builder.class", "listener.name.plaintext.principal.builder.class"] {
        lab.write(key, "com.example.Builder");
        lab.assert_refuses_start(&format!("{key}=com.example.Builder"));
    }
}

#[test]
fn request_cannot_make_the_broker_read_or_load_anything() {
    let lab = Lab::new("SASL_PLAINTEXT");
    let file = lab.dir.path().join("number.properties");
    std::fs::write(&file, "n=1000").unwrap();
    let provider = "org.apache.kafka.common.config.provider.FileConfigProvider";
    lab.add(&format!("password.encoder.secret={SECRET}\nconfig.providers=file\nconfig.providers.file.class={provider}"));
    let _broker = lab.config.start();
    assert_eq!(lab.alter("log.retention.ms", Some("1000")), ErrorCode::NONE);
    for (key, value) in [
        ("log.retention.ms", format!("${{file:{}:n}}", file.display())),
        (JAAS, "com.sun.security.auth.module.JndiLoginModule required;".to_owned()),
        (
            "listener.name.sasl_plaintext.sasl.oauthbearer.jwks.endpoint.url",
            format!("file://{}", file.display()),
        ),
    ] {
        assert_eq!(lab.alter(key, Some(&value)), ErrorCode::INVALID_REQUEST, "{key}");
    }
}

#[test]
fn validator_without_keys_ends_the_start() {
    let lab = Lab::new("SASL_PLAINTEXT");
    let (key, package) = (
        "listener.name.sasl_plaintext.oauthbearer.sasl",
        "org.apache.kafka.common.security.oauthbearer",
    );
    lab.add(&format!(
        "sasl.enabled.mechanisms=OAUTHBEARER\n{key}.jaas.config={package}.OAuthBearerLoginModule required;\n\
         {key}.server.callback.handler.class={package}.OAuthBearerValidatorCallbackHandler"
    ));
    let mut broker = lab.config.spawn();
    assert!(!broker.wait().success());
    assert!(broker.log().contains("sasl.oauthbearer.jwks.endpoint.url"), "{}", broker.log());
}

#[test]
fn stored_key_of_oauth_that_would_be_ignored_ends_the_start() {
    let lab = Lab::new("SASL_PLAINTEXT");
    lab.add("sasl.enabled.mechanisms=OAUTHBEARER");
    let own = "listener.name.sasl_plaintext.oauthbearer.sasl.oauthbearer";
    let cases = [
        (format!("{own}.jwks.endpoint.url"), "http://localhost/keys", "callback.handler.class"),
        (format!("{own}.jwt.validator.class"), "org.example.Own", "cannot be loaded"),
    ];

    for (key, value, part) in &cases {
        lab.write(key, value);
        lab.assert_refuses_start(part);
    }

    lab.write("log.retention.ms", "1000");
    let _broker = lab.config.start();
    for (key, value, _) in &cases {
        assert_eq!(lab.alter(key, Some(value)), ErrorCode::INVALID_REQUEST, "{key}");
    }
}

#[test]
fn request_reloads_the_pem_of_a_provider_unless_its_certificate_is_worse() {
    let lab = Lab::new("SSL");
    let folder = lab.dir.path().join("tls");
    let authority = Authority::new(&folder);
    authority.certify("host", "/CN=first", "IP:127.0.0.1,DNS:former", 99);
    let [key, chain] =
        ["key", "crt"].map(|end| format!("${{dir:{}:host.{end}}}", folder.display()));
    lab.add(&format!(
        "config.providers=dir\nconfig.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider\n\
         password.encoder.secret={SECRET}\nssl.keystore.type=PEM\nssl.keystore.key={key}\nssl.keystore.certificate.chain={chain}"
    ));
    let process = lab.config.start();
    let reload = || lab.alter("listener.name.ssl.ssl.keystore.key", Some(&key));
    let is_named_by_doctor = || {
        let mut doctor = Command::new(binary("kafka-tools"));
        doctor.args(["kafka-doctor", "--config"]).arg(lab.dir.path().join("b/server.properties"));
        run(doctor, b"").stdout.contains("keeps its former certificate")
    };
    let shows = |name: &str| {
        let mut client = Command::new("openssl");
        client.args(["s_client", "-connect", &lab.port.addr().to_string()]);
        let output = run(client, b"").stdout;
        output.lines().any(|line| line.starts_with("subject=") && line.ends_with(name))
    };

    for (from, to) in [("ca.key", "host.key"), ("ca.pem", "host.crt")] {
        std::fs::copy(authority.path(from), authority.path(to)).unwrap();
    }
    assert_eq!(reload(), ErrorCode::INVALID_REQUEST);
    assert!(shows("first") && is_named_by_doctor());

    authority.certify("host", "/CN=second", "IP:127.0.0.1", 99);
    assert_eq!(reload(), ErrorCode::NONE);
    assert!(shows("second") && !is_named_by_doctor());
    wait_until("the warning", || process.log().contains("is no longer for former"));
}
