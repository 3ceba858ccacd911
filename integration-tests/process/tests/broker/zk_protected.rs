//! A broker that logs in to ZooKeeper, or comes with TLS, and protects its znodes.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, RawKafka};
use harness::certificates::Authority;
use harness::peers::{JavaBroker, recorded};
use harness::proc::{Port, binary, run, wait_until};
use harness::zk::{ZkConfig, ZkServer};
use proto_client::zk_client::{ClientConfig, Login, ZkClient};

const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
const PROVIDER: &str = "authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider";

/// A server with the user kafka, and the option by which a client logs in as it.
fn start_zookeeper(dir: &Path) -> (ZkServer, String) {
    let (config, option) = configure_zookeeper(dir);
    (config.start_ours(), option)
}

fn configure_zookeeper(dir: &Path) -> (ZkConfig, String) {
    let [server, client] = ["server", "client"].map(|name| dir.join(format!("{name}.jaas")));
    let users = format!("Server {{ {MODULE} user_kafka=\"secret\"; }};\n");
    std::fs::write(&server, users).unwrap();
    let user = format!("Client {{ {MODULE} username=\"kafka\" password=\"secret\"; }};\n");
    std::fs::write(&client, user).unwrap();
    let config = ZkConfig::new(&dir.join("zk"));
    std::fs::create_dir_all(dir.join("zk")).unwrap();
    let option = "java.security.auth.login.config";
    let server = config.line(PROVIDER).property(option, server.to_str().unwrap());
    (server, format!("-D{option}={}", client.display()))
}

/// ACLs of all znodes below a chroot, without those whose names are numbers.
fn acls(server: &ZkServer, chroot: &str) -> BTreeMap<String, Vec<(i32, String, String)>> {
    let connect = format!("{}{chroot}", server.connect_string());
    let mut config = ClientConfig::new(&connect, Duration::from_secs(30));
    config.login = Some(Login { user: "kafka".to_owned(), password: "secret".to_owned() });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(async {
        let (client, _events) = ZkClient::connect(config).unwrap();
        let mut found = BTreeMap::new();
        let mut left = vec![String::new()];
        while let Some(path) = left.pop() {
            let shown = if path.is_empty() { "/" } else { &path };
            for child in client.get_children(shown, false).await.unwrap().0 {
                if !child.ends_with(|last: char| last.is_ascii_digit()) {
                    left.push(format!("{path}/{child}"));
                }
            }
            let (acl, _) = client.get_acl(shown).await.unwrap();
            let acl = acl.into_iter().map(|acl| (acl.perms, acl.scheme.into(), acl.id.into()));
            found.insert(shown.to_owned(), acl.collect());
        }
        found
    })
}

#[test]
fn znodes_have_the_acls_of_apaches_brokers() {
    let dir = tempfile::tempdir().unwrap();
    let (server, option) = start_zookeeper(dir.path());
    let connect = |chroot: &str| format!("{}{chroot}", server.connect_string());
    let protected = "zookeeper.set.acl=true";
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect("/ours"), &[protected]);
    let _process = ours.start_with(&[("KAFKA_OPTS", Path::new(&option))]);
    let acls_of = |addr, chroot| {
        RawKafka::connect(addr).unwrap().await_leaders("topic");
        acls(&server, chroot)
    };
    let apaches = recorded("znode-acls-kafka-2.7.0", protected, |java| {
        let (folder, connect) = (dir.path().join("apaches"), connect("/apaches"));
        let broker =
            JavaBroker::start_with(java, "2.7.0", &folder, 0, &connect, &[protected], &[&option]);
        acls_of(broker.addr(), "/apaches")
    });
    let ours = acls_of(ours.addr(), "/ours");
    let of_all = |path: &str| ours[path].iter().any(|(_, scheme, _)| scheme == "world");
    assert!(of_all("/brokers/topics/topic") && !of_all("/config/users"));
    let common: Vec<_> = apaches.iter().filter(|(path, _)| ours.contains_key(*path)).collect();
    assert!(common.len() > 20, "{common:?}");
    for (path, acl) in common {
        assert_eq!(&ours[path], acl, "{path}");
    }
}

#[test]
fn migration_gives_existing_znodes_the_acls_of_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let (server, option) = start_zookeeper(dir.path());
    let connect = |chroot: &str| format!("{}{chroot}", server.connect_string());
    let protected = "zookeeper.set.acl=true";
    let options = [("KAFKA_OPTS", Path::new(&option))];
    let brokers = [("new", &[protected][..]), ("old", &[])].map(|(name, lines)| {
        let chroot = connect(&format!("/{name}"));
        let config = BrokerConfig::new(&dir.path().join(name), 0, &chroot, lines);
        let process = config.start_with(&options);
        RawKafka::connect(config.addr()).unwrap().await_leaders("topic");
        (config, process)
    });
    let [_new, (config, mut process)] = brokers;
    assert!(process.stop().success());
    let file = dir.path().join("old/server.properties");
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{text}{protected}\n")).unwrap();
    let process = config.start_with(&options);
    let advice = "zookeeper-security-migration.sh --zookeeper.acl=secure";
    assert!(process.log().contains(advice), "{}", process.log());

    let migrate = |acl: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        command.arg("zookeeper-security-migration");
        command.arg(format!("--zookeeper.acl={acl}"));
        command.arg(format!("--zookeeper.connect={}", connect("/old")));
        command.env("KAFKA_OPTS", &option);
        run(command, b"").success()
    };
    let open = acls(&server, "/old");
    migrate("secure");
    let (old, new) = (acls(&server, "/old"), acls(&server, "/new"));
    assert_ne!(old["/config/users"], open["/config/users"]);
    for (path, acl) in &new {
        assert_eq!(old.get(path), Some(acl), "{path}");
    }
    migrate("unsecure");
    let all = acls(&server, "/old");
    assert_eq!(all["/config/users"], open["/config/users"]);
}

#[test]
fn broker_reaches_zookeeper_with_tls() {
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let names = "DNS:localhost,IP:127.0.0.1";
    let server_key = ca.certify("server", "/CN=server", names, 9);
    ca.certify("broker", "/CN=broker", names, 9);
    let broker_key = ca.pkcs12("broker", "secret", "");
    let port = Port::reserve();
    let trusted = ca.path("ca.pem").display().to_string();
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line(&format!("secureClientPort={}", port.number()))
        .line(&format!("ssl.keyStore.location={}", server_key.display()))
        .line(&format!("ssl.trustStore.location={trusted}"))
        .line("ssl.enabledProtocols=TLSv1.2");
    let server = zookeeper.start_ours();
    let lines = format!(
        "zookeeper.ssl.client.enable=true\n\
         zookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty\n\
         zookeeper.ssl.keystore.location={}\nzookeeper.ssl.keystore.password=secret\n\
         zookeeper.ssl.truststore.location={trusted}\nzookeeper.ssl.truststore.password=\n\
         zookeeper.ssl.enabled.protocols=TLSv1.2\n\
         zookeeper.ssl.cipher.suites=TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384\n\
         zookeeper.ssl.endpoint.identification.algorithm=HTTPS\nzookeeper.set.acl=true",
        broker_key.display()
    );
    let connect = format!("localhost:{}", port.number());
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &[&lines]);
    let process = config.start();
    RawKafka::connect(config.addr()).unwrap().await_leaders("topic");
    assert!(!process.log().contains("secret"));

    for (topic, option) in
        [("open", ""), ("reserved", " --authorizer-properties zookeeper.set.acl=true")]
    {
        let line = format!(
            "kafka-acls --authorizer-properties zookeeper.connect={connect}{option} --add --allow-principal User:a --topic {topic}"
        );
        let mut tool = Command::new(binary("kafka-tools"));
        tool.args(line.split(' '))
            .arg("--zk-tls-config-file")
            .arg(dir.path().join("kafka/server.properties"));
        run(tool, b"").success();
    }

    // A broker's file decides about the ACLs of a tool's znodes.
    let own_file = std::fs::read_to_string(dir.path().join("kafka/server.properties")).unwrap();
    for sets_acl in [true, false] {
        let file = dir.path().join("tool.properties");
        std::fs::write(&file, format!("{own_file}zookeeper.set.acl={sets_acl}\n")).unwrap();
        let line = format!(
            "kafka-configs --zookeeper {connect} --alter --entity-type clients --entity-name {sets_acl} \
             --add-config producer_byte_rate=1000 --zk-tls-config-file"
        );
        let mut tool = Command::new(binary("kafka-tools"));
        tool.args(line.split(' ')).arg(file);
        run(tool, b"").success();
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.unwrap().block_on(async {
        let plain = ClientConfig::new(&server.connect_string(), Duration::from_secs(30));
        let (plain, _events) = ZkClient::connect(plain).unwrap();
        assert!(plain.set_data("/config/clients/true", None, -1).await.is_err());
        assert!(plain.set_data("/config/clients/false", None, -1).await.is_ok());
        let (acl, _) = plain.get_acl("/brokers/topics/topic").await.unwrap();
        let own = acl.iter().any(|acl| acl.scheme == "x509" && acl.id == "CN=broker");
        assert!(own, "{acl:?}");
        assert!(plain.set_data("/kafka-acl/Topic/open", None, -1).await.is_ok());
        assert!(plain.set_data("/kafka-acl/Topic/reserved", None, -1).await.is_err());
        assert!(plain.delete("/brokers/topics/topic", -1).await.is_err());
    });
}

#[test]
fn refused_login_is_repeated_once_a_second() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, option) = configure_zookeeper(dir.path());
    let server = zookeeper.start_ours();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &server.connect_string(), &[]);
    let process = config.start_with(&[("KAFKA_OPTS", Path::new(&option))]);

    let users = format!("Server {{ {MODULE} user_kafka=\"changed\"; }};\n");
    std::fs::write(dir.path().join("server.jaas"), users).unwrap();
    drop(server);
    let _server = zookeeper.start_ours();

    let count_tries = || process.log().matches("the login to ZooKeeper has failed").count();
    wait_until("a refused login", || count_tries() > 0);
    let begun = Instant::now();
    let before = count_tries();
    wait_until("three further logins", || count_tries() >= before + 3);
    assert!(begun.elapsed() >= Duration::from_secs(1));
}
