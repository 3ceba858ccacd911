//! Servers that run and refuse each other are not down.

use std::net::SocketAddr;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::certificates::Authority;
use harness::proc::{Firewall, Port, wait_until};
use harness::zk::{Ensemble, Kind, ZkConfig, http_get};
use serde_json::Value;

use super::{admin_lines, column, findings, html, status, wait_finding};

/// Servers of one machine, whose lines have no client ports: their pages cannot ask `srvr`.
fn with_pages(mut ensemble: Ensemble) -> (Ensemble, [Port; 3]) {
    let admin = [(); 3].map(|()| Port::reserve());
    for (id, port) in ensemble.ids().zip(&admin) {
        for line in admin_lines(port) {
            ensemble.own_line(id, &line);
        }
    }
    (ensemble, admin)
}

/// Waits until a page has the reason for which it has no connection to a server, and calls none down.
fn wait_refusal(page: SocketAddr, id: usize, reason: &str) {
    wait_until("the page", || http_get(page, "/status.css", &[]).status == 200);
    let about = id.to_string();
    wait_until(reason, || {
        let all = findings(page);
        let is_refused = |one: &Value| {
            one["about"] == about && one["why"].as_str().is_some_and(|why| why.contains(reason))
        };
        all.iter().any(is_refused) && all.iter().all(|one| one["id"] != "server-down")
    });
}

#[test]
fn server_with_a_refused_certificate_is_not_down() {
    let dir = tempfile::tempdir().unwrap();
    let [trusted, other] = ["trusted", "other"].map(|name| Authority::new(&dir.path().join(name)));
    let store = |authority: &Authority| {
        let file = authority.certify("server", "/CN=server", "DNS:localhost,IP:127.0.0.1", 9);
        format!("ssl.quorum.keyStore.location={}", file.display())
    };
    let trust = format!("ssl.quorum.trustStore.location={}", trusted.path("ca.pem").display());
    let ensemble = Ensemble::local(dir.path(), 3, 0).line("sslQuorum=true");
    let (mut ensemble, admin) = with_pages(ensemble.line(&store(&trusted)).line(&trust));
    ensemble.own_line(3, &store(&other));
    for id in ensemble.ids() {
        ensemble.start(id, Kind::Ours);
    }
    for page in &admin[..2] {
        wait_refusal(page.addr(), 3, "its certificate CN=server");
    }
    wait_refusal(admin[2].addr(), 1, "received fatal alert");
    let finding = wait_finding(admin[2].addr(), "no-quorum", |one| {
        one["sentence"].to_string().contains("handshake")
    });
    assert_eq!(finding["level"], "error");
    ensemble.kill(3);
    wait_finding(admin[0].addr(), "server-down", |one| one["about"] == "3");
}

#[test]
fn server_that_refuses_a_login_is_not_down() {
    let dir = tempfile::tempdir().unwrap();
    let (file, module) =
        (dir.path().join("jaas"), "org.apache.zookeeper.server.auth.DigestLoginModule required");
    let text = format!(
        "QuorumServer {{ {module} user_zk=\"secret\"; }};\nQuorumLearner {{ {module} username=\"zk\" password=\"typo\"; }};\n"
    );
    std::fs::write(&file, text).unwrap();
    let ensemble = Ensemble::local(dir.path(), 3, 0)
        .property("java.security.auth.login.config", file.to_str().unwrap())
        .property("zookeeper.fips-mode", "false")
        .line("quorum.auth.enableSasl=true")
        .line("quorum.auth.learnerRequireSasl=true")
        .line("quorum.auth.serverRequireSasl=true");
    let (mut ensemble, admin) = with_pages(ensemble);
    for id in ensemble.ids() {
        ensemble.start(id, Kind::Ours);
    }
    wait_refusal(admin[2].addr(), 1, "login by SASL");
}

#[test]
fn broker_that_refuses_a_login_is_not_silent() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let web = Port::reserve();
    let ports = [(); 2].map(|()| Port::reserve());
    let start = |id: i32, port: &Port| {
        let lines = format!(
            "listeners=SASL_PLAINTEXT://{}\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\nsasl.enabled.mechanisms=PLAIN\n\
             sasl.mechanism.inter.broker.protocol=PLAIN\nlistener.name.sasl_plaintext.plain.sasl.jaas.config=\
             org.apache.kafka.common.security.plain.PlainLoginModule required username=\"b\" password=\"p{id}\" \
             user_b=\"p{id}\";\nmetrics.http.host=127.0.0.1\nmetrics.http.port={}",
            port.addr(),
            web.number()
        );
        let folder = dir.path().join(format!("broker{id}"));
        BrokerConfig::new(&folder, id, &zookeeper.connect_string(), &[&lines]).spawn()
    };
    let first = start(1, &ports[0]);
    wait_until("the page", || first.log().contains("Serving metrics"));
    let _second = start(2, &ports[1]);
    let finding = wait_finding(web.addr(), "broker-silent", |one| {
        one["about"] == "2" && one["why"].is_string()
    });
    assert!(finding["sentence"].as_str().unwrap().contains("runs, but"), "{finding}");
}

#[test]
fn broker_without_zookeeper_is_not_down() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line("tickTime=100")
        .line("maxSessionTimeout=60000")
        .start_ours();
    let (web, mut firewall) = (Port::reserve(), Firewall::new());
    firewall.allow(zookeeper.addr());
    let lines = format!("metrics.http.host=127.0.0.1\nmetrics.http.port={}", web.number());
    let first = BrokerConfig::new(&dir.path().join("1"), 1, &zookeeper.connect_string(), &[&lines]);
    let process = first.start();
    wait_until("the page", || process.log().contains("Serving metrics"));
    let lines = ["zookeeper.session.timeout.ms=2000", "zookeeper.connection.timeout.ms=60000"];
    let second = BrokerConfig::new(&dir.path().join("2"), 2, &firewall.addr().to_string(), &lines);
    let mut running = second.start();
    let mut kafka = RawKafka::connect(first.addr()).unwrap();
    wait_until("the topic", || {
        kafka.call(4, &create_on("orders", [vec![1, 2]])).unwrap();
        let page = status(web.addr(), "");
        column(&page, "brokers", "replicas") == [1, 1]
            && column(&page, "brokers", "machine")[1].is_string()
    });

    firewall.reject();
    let finding = wait_finding(web.addr(), "broker-down", |one| {
        let sentence = one["sentence"].as_str().unwrap();
        assert!(!sentence.contains("down"), "{sentence}");
        sentence.contains("accepts connections, but is not registered")
    });
    assert_eq!(finding["command"], "kafka-doctor.sh");
    assert!(html(web.addr(), "/").contains(">not registered<"));
    assert_eq!(column(&status(web.addr(), ""), "brokers", "state")[1], "down");

    running.kill();
    wait_finding(web.addr(), "broker-down", |one| {
        one["sentence"] == "Broker 2 (127.0.0.1) is down."
    });
    assert_eq!(column(&status(web.addr(), ""), "brokers", "port")[1], "closed");
}
