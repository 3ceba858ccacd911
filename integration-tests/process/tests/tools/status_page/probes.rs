//! Pages and doctor probe the servers as they are now, and with the TLS that the cluster has.

use std::fs;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::certificates::Authority;
use harness::netns::{self, Net};
use harness::proc::{Port, Process, binary, run, skipped, wait_until};
use harness::zk::{Ensemble, Kind, ZkConfig, http_get};
use nix::sys::signal::Signal;

use super::cluster::Broker;
use super::{admin_lines, column, commit, findings, status, wait_finding};

#[test]
fn zookeeper_server_with_tls_that_is_down_is_a_finding() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("keys"));
    let key = authority.certify("server", "/CN=server", "DNS:localhost,IP:127.0.0.1", 400);
    let key = key.display();
    let trusted = authority.path("ca.pem").display().to_string();
    let [running, down] = [(); 2].map(|()| Port::reserve());
    let _zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line(&format!("secureClientPort={}", running.number()))
        .line(&format!("ssl.keyStore.location={key}"))
        .line(&format!("ssl.trustStore.location={trusted}"))
        .start_ours();

    let lines = format!(
        "zookeeper.ssl.client.enable=true\nzookeeper.ssl.keystore.location={key}\nzookeeper.ssl.truststore.location={trusted}"
    );
    let connect = format!("{},{}", running.addr(), down.addr());
    let broker = Broker::start(dir.path(), 1, &connect, &[&lines]);

    wait_finding(broker.page(), "server-down", |one| one["about"] == down.addr().to_string());
    wait_until("the roles", || {
        column(&status(broker.page(), ""), "servers", "role") == ["standalone", "down"]
    });
}

#[test]
fn follower_notices_a_secured_member_that_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let authority = Authority::new(&dir.path().join("keys"));
    let names = "DNS:localhost,IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3";
    let key = authority.certify("server", "/CN=server", names, 400);

    // The members know only each other's port with TLS.
    let (ensemble, secure_port) = Ensemble::apart(dir.path(), 3, 0);
    let mut ensemble = ensemble
        .line(&format!("secureClientPort={secure_port}"))
        .line(&format!("ssl.keyStore.location={}", key.display()))
        .line(&format!("ssl.trustStore.location={}", authority.path("ca.pem").display()));
    for id in ensemble.ids() {
        ensemble.own_line(id, &format!("secureClientPortAddress=127.0.0.{id}"));
    }
    let page = Port::reserve();
    for line in admin_lines(&page) {
        ensemble.own_line(1, &line);
    }
    ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
    wait_until("the roles", || {
        column(&status(page.addr(), ""), "servers", "role") == ["follower", "follower", "leader"]
    });

    ensemble.pause(2);
    wait_finding(page.addr(), "server-down", |one| one["about"] == "2");
    ensemble.unpause(2);
}

#[test]
fn page_and_doctor_both_report_a_broker_that_hangs() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper =
        ZkConfig::new(&dir.path().join("zk")).line("maxSessionTimeout=600000").start_ours();

    // Broker 2 stays registered and in sync.
    let lines = ["zookeeper.session.timeout.ms=600000", "replica.lag.time.max.ms=600000"];
    let first = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &lines);
    let second = Broker::start(dir.path(), 2, &zookeeper.connect_string(), &lines);
    first.create("orders", &[&[1, 2]]);
    second.process.signal(Signal::SIGSTOP);

    wait_finding(first.page(), "broker-silent", |one| one["about"] == "2");
    // Without `--config`, the doctor would also open sessions with the servers of other tests.
    let folder = dir.path().join("broker1");
    for (line, finding) in [
        ("kafka-doctor", "Broker 2 (127.0.0.1) is registered, but does not answer"),
        ("kafka-doctor --restart 1", "stopping broker 1 now stops acks=all on orders-0"),
    ] {
        let line = format!("{line} --config {}", folder.display());
        wait_until(finding, || run(first.tool(&line), b"").stdout.contains(finding));
    }
    second.process.signal(Signal::SIGCONT);
}

#[test]
fn broker_with_a_new_address_is_found_again() {
    if let Some(reason) = netns::unavailable() {
        return skipped(&reason);
    }
    let dir = tempfile::tempdir().unwrap();
    let net = Net::new(1).unwrap();
    net.enter();
    let names = dir.path().join("hosts");
    let write_names = |address: &str| {
        fs::write(&names, format!("127.0.0.1 localhost\n10.77.0.254 one\n{address} two\n"))
            .unwrap();
    };
    write_names("10.77.0.1");

    // The session outlasts the test, so broker 2 stays registered.
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line("clientPortAddress=0.0.0.0")
        .line("maxSessionTimeout=600000")
        .start_ours();
    let connect = format!("one:{}", zookeeper.addr().port());
    let broker = |id: i32, name: &str| {
        let lines = format!(
            "listeners=PLAINTEXT://:9092\nadvertised.listeners=PLAINTEXT://{name}:9092\nzookeeper.session.timeout.ms=600000\n\
             metrics.http.host=127.0.0.1\nmetrics.http.port=7071"
        );
        BrokerConfig::new(&dir.path().join(name), id, &connect, &[&lines]);
        let mut command = Command::new(binary("broker"));
        command.arg(dir.path().join(name).join("server.properties"));
        net.with_names(&names, &command)
    };
    let first = Process::spawn("broker 1", broker(1, "one"), &dir.path().join("1.log"));
    let _second =
        Process::spawn("broker 2", net.on_host(1, &broker(2, "two")), &dir.path().join("2.log"));
    let page = ([127, 0, 0, 1], 7071).into();
    wait_until("the page", || first.log().contains("Serving metrics"));
    let is_answering = || {
        let states = column(&status(page, ""), "brokers", "state");
        states.len() == 2 && states.iter().all(|state| state == "up" || state == "controller")
    };
    wait_until("both brokers", is_answering);

    let mut change = Command::new("sh");
    change.args(["-c", "ip addr del 10.77.0.1/24 dev eth0 && ip addr add 10.77.0.101/24 dev eth0"]);
    run(net.on_host(1, &change), b"").success();
    wait_finding(page, "broker-silent", |one| one["about"] == "2");
    write_names("10.77.0.101");
    wait_until("the new address", || findings(page).iter().all(|one| one["id"] != "broker-silent"));
    assert!(is_answering());
}

#[test]
fn commits_count_as_messages_of_the_offsets_topic() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &[]);
    broker.create("orders", &[&[1]]);
    let mut client = harness::broker::Client::new(&[(1, broker.config.addr())].into());
    commit(&mut client, "orders", 1);

    let metrics = String::from_utf8(http_get(broker.page(), "/metrics", &[]).body).unwrap();
    for meter in ["messagesin", "bytesin"] {
        let name = format!(
            "kafka_server_brokertopicmetrics_{meter}_total{{topic=\"__consumer_offsets\",}} "
        );
        let value = metrics.lines().find_map(|line| line.strip_prefix(&name));
        assert!(value.unwrap().parse::<f64>().unwrap() >= 1.0, "{meter}");
    }
}

/// KafkaJS commits -2 to reset a group.
#[test]
fn negative_offset_adds_no_lag() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let broker = Broker::start(dir.path(), 1, &zookeeper.connect_string(), &[]);
    let mut client = harness::broker::Client::new(&[(1, broker.config.addr())].into());
    for (topic, offset) in [("reset", -2), ("orders", 0)] {
        broker.create(topic, &[&[1]]);
        commit(&mut client, topic, offset);
    }

    wait_until("a lag of 0", || column(&status(broker.page(), ""), "groups", "lag") == [0]);
}
