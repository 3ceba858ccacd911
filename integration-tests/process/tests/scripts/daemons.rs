//! Process features of a Java machine that operators and their tools rely on, in both services: signals, `jps`,
//! addresses, options.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::{Ipv4Addr, Ipv6Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::java_or_skip;
use harness::load::kafka_load;
use harness::peers::broker_count;
use harness::proc::{Port, Process, behind, binary, run, skipped, wait_until};
use harness::zk::{ZkConfig, ZkServer, four_letter};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;

/// ZooKeeper and a broker.
fn both(dir: &Path) -> (ZkServer, BrokerConfig, Process) {
    let zookeeper = ZkConfig::new(&dir.join("zk")).start_ours();
    let config = BrokerConfig::new(&dir.join("kafka"), 0, &zookeeper.connect_string(), &[]);
    let broker = config.start();
    (zookeeper, config, broker)
}

#[test]
fn a_hangup_is_a_clean_end() {
    let dir = tempfile::tempdir().unwrap();
    let (mut zookeeper, config, mut broker) = both(dir.path());
    broker.signal(Signal::SIGHUP);
    assert_eq!(broker.wait().code(), Some(0));
    assert!(config.log_dir().join(".kafka_cleanshutdown").exists());
    // its registration has gone with it, so the next start does not wait for a session to expire
    let mut again = config.start();
    again.stop();
    zookeeper.process.signal(Signal::SIGHUP);
    assert_eq!(zookeeper.process.wait().code(), Some(0));
}

#[test]
fn other_users_have_no_right_to_new_data() {
    let dir = tempfile::tempdir().unwrap();
    let behind_open_umask = |program: &str, file: &Path| {
        let mut shell = Command::new("sh");
        shell.args(["-c", "umask 002; exec \"$@\"", "sh"]).arg(binary(program)).arg(file);
        Process::spawn(program, shell, &dir.path().join(format!("{program}.out")))
    };
    let zookeeper = ZkConfig::new(&dir.path().join("zk"));
    let file = zookeeper.write();
    // The server creates this folder.
    let _ = std::fs::remove_dir(zookeeper.data_dir());
    let _zookeeper = behind_open_umask("zk-server", &file);
    let kafka = BrokerConfig::new(&dir.path().join("kafka"), 0, &zookeeper.connect_string(), &[]);
    let mut broker = behind_open_umask("broker", &dir.path().join("kafka/server.properties"));

    wait_until("the broker to serve", || broker_count(kafka.addr()).is_some_and(|n| n > 0));
    let mut client = RawKafka::connect(kafka.addr()).unwrap();
    client.await_leaders("t");
    let batch = kafka_load::batch(10).unwrap();
    wait_until("the append", || client.append("t", batch.clone()).error_code == ErrorCode::NONE);
    assert!(broker.stop().success());

    let find = |test: &[&str]| {
        let mut find = Command::new("find");
        find.args([zookeeper.data_dir(), kafka.log_dir()]).args(test);
        run(find, b"").success()
    };
    assert_eq!(find(&["-perm", "/o=rwx"]), "");
    let of_group = find(&["-perm", "-g=rw"]);
    assert!(of_group.contains("version-2/log.1") && of_group.contains("t-0/0000"), "{of_group}");
}

/// Shells start background commands with SIGINT ignored: Ctrl-C ends the script that started them, and no server.
#[test]
fn a_signal_that_was_ignored_at_the_start_stays_ignored() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let mut server = Command::new(binary("zk-server"));
    server.arg(config.write());
    let mut shell = Command::new("sh");
    shell.args(["-c", "trap '' INT; exec \"$@\"", "sh"]);
    let log = dir.path().join("server.log");
    let mut server = Process::spawn("zk-server", behind(shell, &server), &log);
    let serves = || four_letter(config.addr(), "srvr").contains("Mode: standalone");
    wait_until("the server to serve", serves);
    server.signal(Signal::SIGINT);
    // The signals come in their order.
    server.signal(Signal::SIGQUIT);
    wait_until("the second signal", || server.log().contains("Full thread dump"));
    assert!(serves());
    assert_eq!(server.stop().code(), Some(0));
}

#[test]
fn sigquit_prints_what_all_parts_are_doing() {
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, config, broker) = both(dir.path());
    for (process, parts) in [
        (&zookeeper.process, ["\"log\" #", "Transaction log: ", "Mode: standalone"]),
        (&broker, ["\"log-shard-0\" #", "Broker 0: running", "ZooKeeper: connected"]),
    ] {
        for times in 1..3 {
            process.signal(Signal::SIGQUIT);
            wait_until("all parts to be printed", || {
                let log = process.log();
                parts.iter().all(|part| log.matches(part).count() == times)
            });
        }
    }
    RawKafka::connect(config.addr()).unwrap().await_leaders("after");
}

#[test]
fn jps_lists_both_by_javas_main_classes() {
    let _java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let (zookeeper, _, mut broker) = both(dir.path());
    let listed = |options: &[&str]| {
        let mut jps = Command::new("jps");
        jps.args(options);
        run(jps, b"").success()
    };
    let (zookeeper, kafka) = (zookeeper.process.pid(), broker.pid());
    let short = listed(&[]);
    assert!(short.contains(&format!("{zookeeper} QuorumPeerMain\n")), "{short}");
    assert!(short.contains(&format!("{kafka} Kafka\n")), "{short}");
    let long = listed(&["-lm"]);
    let line = format!("{kafka} kafka.Kafka {}", dir.path().display());
    assert!(long.contains(&line), "{long}");
    broker.stop();
    assert!(!listed(&[]).contains(&kafka.to_string()));
}

/// Every port of both services whose configuration names no address, or 0.0.0.0.
#[test]
fn all_interfaces_are_those_of_ipv6_too() {
    if TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).is_err() {
        return skipped("this machine has no IPv6");
    }
    let dir = tempfile::tempdir().unwrap();
    let ports = [(); 4].map(|()| Port::reserve());
    let [admin, metrics, kafka, kafkas_metrics] = ports.each_ref().map(Port::number);
    let zookeeper = ZkConfig::new(&dir.path().join("zk"))
        .line("clientPortAddress=0.0.0.0")
        .line("admin.enableServer=true")
        .line(&format!("admin.serverPort={admin}"))
        .line("metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider")
        .line(&format!("metricsProvider.httpPort={metrics}"));
    let server = zookeeper.start_ours();
    let listeners = format!("listeners=PLAINTEXT://0.0.0.0:{kafka}");
    let advertised = format!("advertised.listeners=PLAINTEXT://127.0.0.1:{kafka}");
    let http = format!("metrics.http.port={kafkas_metrics}");
    let lines = [listeners.as_str(), &advertised, &http];
    let connect = server.connect_string();
    let config = BrokerConfig::new(&dir.path().join("kafka"), 0, &connect, &lines);
    let _broker = config.spawn();
    for port in [server.addr().port(), admin, metrics, kafka, kafkas_metrics] {
        wait_until(&format!("port {port} to be open"), || {
            TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok()
        });
        let connected = TcpStream::connect((Ipv6Addr::LOCALHOST, port));
        assert!(connected.is_ok(), "port {port} at ::1: {connected:?}");
    }
}

/// `KAFKA_OPTS` of Kafka's zookeeper-server-start.sh, with the JAAS file of the broker.
#[test]
fn kafkas_options_count_for_its_zookeeper() {
    let dir = tempfile::tempdir().unwrap();
    let options = Path::new(
        "-Djava.security.auth.login.config=/none.jaas -Dzookeeper.4lw.commands.whitelist=ruok -Xmx1g",
    );
    let config = ZkConfig::new(dir.path()).line("4lw.commands.whitelist");
    let server = config.start_ours_with(&[("KAFKA_OPTS", options)]);
    assert_eq!(server.four_letter("ruok"), "imok");
}
