//! `kafka-doctor` on real servers: a sound cluster has no findings, and a broken one is described. What each check finds is
//! tested next to that check.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::certificates::Authority;
use harness::proc::{
    Finished, Port, Process, binary, repo_root, run, target_dir, wait_until, wait_until_steady,
};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig};
use proto::jute::Jute;
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::CreateRequest;
use serde_json::Value;

/// Checks that look at the machine that runs the tests, which may lack resources.
const OF_THIS_MACHINE: [&str; 9] =
    ["disk", "fs-errors", "power", "files", "swap", "oom", "fsync", "wear", "volatile"];

pub(crate) fn doctor(arguments: &[&str]) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.arg("kafka-doctor").args(arguments);
    run(command, b"")
}

/// The ids of the findings, and the exit code.
pub(crate) fn findings(arguments: &[&str]) -> (BTreeSet<String>, i32) {
    let finished = doctor(&[arguments, &["--json"]].concat());
    let code = finished.status.code().unwrap();
    let answer: Value = serde_json::from_str(&finished.stdout).unwrap_or_default();
    let all = answer["findings"].as_array().cloned().unwrap_or_default();
    let ids = all.iter().map(|finding| {
        assert!(!finding["command"].as_str().unwrap().is_empty());
        finding["id"].as_str().unwrap().to_owned()
    });
    let ids = ids.filter(|id| !OF_THIS_MACHINE.contains(&id.as_str()));
    (ids.collect(), code)
}

fn ids(all: &[&str]) -> BTreeSet<String> {
    all.iter().map(|id| (*id).to_owned()).collect()
}

#[test]
fn running_servers_are_looked_at() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let zk_dir = dir.path().join("zk");
    let mut zookeeper = ZkConfig::new(&zk_dir).line("autopurge.purgeInterval=24").start_ours();
    let folder = dir.path().join("broker");
    let broker = BrokerConfig::new(&folder, 0, &zookeeper.connect_string(), &[]);
    let mut process = broker.start();
    let config = folder.join("server.properties");
    let (zoo, config) = (zk_dir.join("zoo.cfg"), config.to_str().unwrap());
    let look = ["--config", zoo.to_str().unwrap(), config];
    wait_until_steady("a sound cluster", || findings(&look).0.is_empty());

    // The files change while the servers run.
    let (sound, sound_zoo) =
        (std::fs::read_to_string(config).unwrap(), std::fs::read_to_string(&zoo).unwrap());
    let mistakes = "min.insync.replica=2\ndefault.replication.factor=2\nbroker.id=7\n";
    std::fs::write(config, format!("{sound}{mistakes}")).unwrap();
    std::fs::write(&zoo, format!("tickTme=2000\n{sound_zoo}")).unwrap();
    let folders = ["--config", zk_dir.to_str().unwrap(), folder.to_str().unwrap()];
    // A broker without partitions may get another id.
    assert_eq!(findings(&folders), (ids(&["factor", "setting", "typo"]), 2));
    let partition = broker.log_dir().join("test-0");
    std::fs::create_dir(&partition).unwrap();
    assert_eq!(findings(&folders), (ids(&["data", "factor", "setting", "typo"]), 2));
    let typo =
        format!("server.properties, line {}: min.insync.replica is", sound.lines().count() + 1);
    let parts = [typo.as_str(), "zoo.cfg, line 1: tickTme is", "has the data of broker 0"];
    assert_contains(&doctor(&folders).stdout, &[&parts[..], &["broker.id.former=0"]].concat());
    std::fs::remove_dir(partition).unwrap();
    let moved = format!("{sound}log.dirs={}\n", dir.path().join("new").display());
    std::fs::write(config, moved).unwrap();
    assert_contains(&doctor(&look).stdout, &["which log.dirs does not name"]);
    std::fs::write(config, sound).unwrap();
    std::fs::write(&zoo, sound_zoo).unwrap();

    process.kill();
    assert_eq!(findings(&look), (ids(&["brokers"]), 2));
    zookeeper.process.kill();
    assert_eq!(findings(&look), (ids(&["brokers", "quorum"]), 2));
}

#[test]
fn address_at_its_limit_of_connections_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path()).line("maxClientCnxns=3");
    let zookeeper = config.start_ours();
    let zoo = dir.path().join("zoo.cfg");
    let look = || doctor(&["--config", zoo.to_str().unwrap()]).stdout;
    assert!(!look().contains("[client-limit]"));

    wait_until("the finding", || {
        let _held =
            [(); 3].map(|()| std::net::TcpStream::connect(zookeeper.connect_string()).unwrap());
        look().contains("refuses further clients from 127.0.0.1, which has the 3 connections")
    });
}

#[test]
fn options_in_java_env_count() {
    let dir = tempfile::tempdir().unwrap();
    let [zoo, jaas, env] = ["zoo.cfg", "jaas", "java.env"].map(|name| dir.path().join(name));
    let port = Port::reserve();
    let text = format!(
        "dataDir={}\nclientPort={}\nclientPortAddress=127.0.0.1\nsessionRequireClientSASLAuth=true\n",
        dir.path().display(),
        port.number()
    );
    std::fs::write(&zoo, text).unwrap();
    let is_refused = || findings(&["--config", zoo.to_str().unwrap()]).0.contains("config");
    assert!(is_refused());
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    std::fs::write(&jaas, format!("Server {{ {module} user_a=\"b\"; }};")).unwrap();
    let options = format!(
        "SERVER_JVMFLAGS='-Djava.security.auth.login.config={} \
         -Dzookeeper.authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider'",
        jaas.display()
    );
    std::fs::write(env, options).unwrap();
    assert!(!is_refused());
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn records_znodes_and_certificates_are_read() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let zk_dir = dir.path().join("zk");
    let zookeeper = ZkConfig::new(&zk_dir)
        .line("autopurge.purgeInterval=24")
        .property("jute.maxbuffer", "100000")
        .start_ours();
    // The file turns the AdminServer on after the start, so that this test opens no port to other machines.
    let zoo = zk_dir.join("zoo.cfg");
    let text = std::fs::read_to_string(&zoo).unwrap();
    std::fs::write(&zoo, text.replace("admin.enableServer=false\n", "")).unwrap();

    let ca = Authority::new(&dir.path().join("tls"));
    ca.certify("old", "/CN=old", "IP:127.0.0.1", 5);
    let store = ca.pkcs12("old", "geheim", "");
    let folder = dir.path().join("broker");
    let broker = BrokerConfig::new(&folder, 0, &zookeeper.connect_string(), &[]);
    let (config, tls) = (folder.join("server.properties"), Port::reserve());
    let text = format!(
        "{}listeners=PLAINTEXT://{},SSL://{}\nlistener.name.ssl.ssl.keystore.location={}\nssl.keystore.password=geheim\n",
        std::fs::read_to_string(&config).unwrap(),
        broker.addr(),
        tls.addr(),
        store.display()
    );
    std::fs::write(&config, text).unwrap();
    let mut process = broker.start();
    let mut producer = RawKafka::connect(broker.addr()).unwrap();
    let now_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    for (topic, time) in [("ahead", now_ms + 7_200_000), ("fresh", now_ms)] {
        producer.await_leaders(topic);
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(time, None, Some(&[0; 1000]), std::iter::empty());
        let batch = batch.build().unwrap();
        wait_until("the record to be taken", || {
            producer.append(topic, batch.clone()).error_code == ErrorCode::NONE
        });
    }
    // a kilobyte a day for a hundred million years
    let mut keep = Command::new(binary("kafka-tools"));
    keep.args(["kafka-configs", "--bootstrap-server", &broker.bootstrap()]);
    let change = "--alter --entity-type topics --entity-name fresh --add-config retention.ms=9000000000000000000";
    keep.args(change.split(' '));
    run(keep, b"").success();
    let mut client = ZkClient::connect(zookeeper.addr(), 40_000).unwrap();
    let large = CreateRequest {
        path: "/admin/large",
        data: Some(&[0; 90_000]),
        acl: vec![Acl::OPEN],
        flags: 0,
    };
    assert_eq!(client.call(OpCode::Create, &large.to_vec()).unwrap().0, 0);

    let look = ["--config", zoo.to_str().unwrap(), config.to_str().unwrap()];
    wait_until("the retention to be known", || findings(&look).0.contains("disk-plan"));
    // The file has `listeners` twice.
    let expected = ids(&["admin", "cert", "disk-plan", "future", "setting", "znode"]);
    assert_eq!(findings(&look).0, expected);
    let parts = [
        "the certificate CN=old in ",
        "old.p12 expires in ",
        "ahead has a record whose time",
        "most for fresh",
        "/admin/large has 87 KiB of data, and jute.maxbuffer allows 97 KiB",
    ];
    assert_contains(&doctor(&look).stdout, &parts);
    let restart = doctor(&[&look[..], &["--restart", "0", "--wait"]].concat());
    assert_eq!(restart.status.code(), Some(1));
    let part = "each stop of broker 0 stops acks=all on ahead-0, fresh-0";
    assert_contains(&restart.stdout, &[part]);

    // A finding needs five minutes, so the facts are compared.
    process.stop();
    let mut client = ZkClient::connect(zookeeper.addr(), 40_000).unwrap();
    assert_eq!(client.create("/admin/delete_topics/ahead", 0).unwrap(), 0);
    let text = doctor(&[&look[..], &["--facts"]].concat()).success();
    assert!(!text.contains("geheim"), "{text}");
    let facts: Value = serde_json::from_str(&text).unwrap();
    let deletion = &facts["deletions"][0];
    assert_eq!(deletion["topic"], "ahead");
    assert_eq!(deletion["absent_brokers"], serde_json::json!([0]));
    assert!((0..300_000).contains(&deletion["waited_ms"].as_i64().unwrap()));
    assert!(facts["folders"][0]["snapshot_bytes"].as_u64().unwrap() > 0);
}

/// A port that answers each connection as a member answers `srvr`.
fn member(mode: &'static str, zxid: u64) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            let mut word = [0; 4];
            if client.read_exact(&mut word).is_ok() && word == *b"srvr" {
                let _ = write!(client, "Zxid: 0x{zxid:x}\nMode: {mode}\n");
            }
        }
    });
    port
}

#[test]
fn lagging_member_and_closed_port_are_found() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let (open, closed) = (|| member("none", 0), Port::reserve());
    let members = [
        (member("leader", 0x2_0000_2000), open()),
        (member("follower", 0x2_0000_1f00), closed.number()),
        (member("follower", 0x2_0000_1000), open()),
    ];
    let mut text = format!(
        "dataDir={}\ntickTime=2000\ninitLimit=10\nsyncLimit=5\nautopurge.purgeInterval=24\nadmin.enableServer=false\n",
        dir.path().display()
    );
    for (id, (client, election)) in (1..).zip(members) {
        text += &format!("server.{id}=127.0.0.1:{}:{election};127.0.0.1:{client}\n", open());
    }
    let zoo = dir.path().join("zoo.cfg");
    std::fs::write(&zoo, text).unwrap();
    std::fs::write(dir.path().join("myid"), "1").unwrap();
    let found = doctor(&["--config", zoo.to_str().unwrap()]).stdout;
    let lag = format!("127.0.0.1:{} is 4,096 transactions behind", members[2].0);
    let port = format!("{} cannot be reached from here", closed.addr());
    assert_contains(&found, &[&lag, &port]);
    for id in ["[lag]", "[port]"] {
        assert_eq!(found.matches(id).count(), 1, "{found}");
    }
}

#[test]
fn files_are_compared_without_servers() {
    let cluster = repo_root().join("conf/cluster");
    let path = |name: &str| cluster.join(name).to_str().unwrap().to_owned();
    let (first, second) =
        (path("pi-node13/server.properties"), path("pi-node14/server.properties"));
    let (none, code) = findings(&["--files", &path("zoo.cfg"), &first, &second]);
    assert_eq!((none, code), (ids(&[]), 0));
    assert_eq!(findings(&["--files", &first, &first]), (ids(&["id-twice"]), 2));
    let text = doctor(&["--files", &first, &first]).stdout;
    assert!(text.contains("server.properties, line 2: broker.id is 1"), "{text}");
    assert!(text.ends_with("1 error, 0 warnings\n"), "{text}");
    let missing = doctor(&["--files", "/no/such/file"]);
    assert_eq!(missing.status.code(), Some(3));
    assert!(missing.stderr.contains("/no/such/file"));
    assert_eq!(doctor(&["--nonsense"]).status.code(), Some(3));
    for (tool, has_hint) in [
        ("kafka-doctor", true),
        ("kafka-why", true),
        ("kafka-backup", true),
        ("kafka-topics", false),
    ] {
        let mut command = Command::new(binary("kafka-tools"));
        command.args([tool, "--leeder"]);
        let error = run(command, b"").stderr;
        assert_eq!(error.contains("--help"), has_hint, "{tool}: {error}");
    }
    let help = doctor(&["--help"]);
    assert_eq!(help.status.code(), Some(0));
    assert!(help.stdout.contains("--bootstrap-server"));
}

/// Both scripts start it, and find the configuration of their installation.
#[test]
fn scripts_look_at_their_installation() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    harness::proc::install(dir.path());
    for script in ["kafka/bin/kafka-doctor.sh", "zookeeper/bin/zkDoctor.sh"] {
        let help = run(script_in(dir.path(), script, "--help"), b"");
        assert!(help.stdout.contains("Exit code"), "{}", help.stderr);
    }
    let monitoring = dir.path().join("kafka/config/monitoring");
    for name in ["alerts.yml", "grafana.json", "prometheus.yml"] {
        assert!(monitoring.join(name).exists(), "{name}");
    }
}

/// The broker of a container image runs with another file than the installation's sample.
#[test]
fn doctor_and_why_read_the_configuration_of_the_running_broker() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    harness::proc::install(dir.path());
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (kafka, folder) = (dir.path().join("kafka"), dir.path().join("run"));
    let lines = [
        "config.providers=env",
        "config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        "log.retention.ms=${env:KEPT}",
    ];
    let broker = BrokerConfig::new(&folder, 0, &zookeeper.connect_string(), &lines);
    let sample = std::fs::read_to_string(folder.join("server.properties")).unwrap();
    std::fs::write(kafka.join("config/server.properties"), sample).unwrap();
    let mut start = Command::new(kafka.join("libs/broker"));
    start.args([
        "server.properties",
        "--override",
        "log.dirs=data",
        "--override",
        "default.replication.factor=2",
    ]);
    start.current_dir(&folder).env("KEPT", "168").env_remove("LOG_DIR");
    let _process = Process::spawn("broker", start, &folder.join("out"));
    let tool = |script, argument| run(script_in(dir.path(), script, argument), b"").stdout;
    wait_until("the broker's answer", || {
        tool("kafka/bin/kafka-doctor.sh", "--json").contains("default.replication.factor is 2")
    });

    let found = tool("kafka/bin/kafka-doctor.sh", "--");
    assert_contains(
        &found,
        &["run/server.properties, line ", "log.retention.ms is 168 milliseconds"],
    );
    for id in ["[port-taken]", "[config]", "[data]"] {
        assert!(!found.contains(id), "{found}");
    }
    wait_until("the history in the overridden folder", || {
        tool("kafka/bin/kafka-why.sh", "--").contains("broker 0: The process started")
    });
    // A machine without the file asks the broker.
    let mut remote = Command::new(binary("kafka-tools"));
    remote
        .args(["kafka-doctor", "--bootstrap-server", &broker.bootstrap(), "--config"])
        .arg(dir.path().join("zk"));
    assert_contains(
        &run(remote, b"").stdout,
        &["broker 0: log.retention.ms is 168", "broker 0: default.replication.factor is 2"],
    );
}

#[test]
fn copied_files_get_the_warnings_of_the_check_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut files = vec!["--files".to_owned()];
    for id in 1..=3 {
        let host = |other| {
            if other == id { "0.0.0.0".to_owned() } else { format!("pi{other}") }
        };
        let servers = [1, 2, 3].map(|other| format!("server.{other}={}:2888:3888\n", host(other)));
        let zoo = format!(
            "dataDir=/no/data\nclientPort=2888\ninitLimit=10\nsyncLimit=5\nautopurge.purgeInterval=24\nforceSync=no\n{}",
            servers.concat()
        );
        let broker = format!(
            "broker.id={id}\nlog.dirs=/no/logs\nzookeeper.connect=pi1:2181/k,pi2:2181/k\nadvertised.listeners=PLAINTEXT://pi1:9092\n\
             default.replication.factor=4\n"
        );
        let folder = dir.path().join(format!("pi{id}"));
        std::fs::create_dir(&folder).unwrap();
        for (name, text) in
            [("zoo.cfg", zoo), ("server.properties", broker), ("myid", id.to_string())]
        {
            std::fs::write(folder.join(name), text).unwrap();
            files.push(folder.join(name).display().to_string());
        }
    }
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    let expected = ["advertised", "factor", "no-sync", "port-twice", "setting"];
    assert_eq!(findings(&files), (ids(&expected), 2));
    let text = doctor(&files).stdout;
    assert_contains(&text, &["the chroot is all that follows the first slash"]);
    assert!(text.ends_with("3 errors, 2 warnings\n"), "{text}");
}

#[test]
fn member_without_a_quorum_is_not_called_down() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.start(1, Kind::Ours);
    let zoo = dir.path().join("zk1/zoo.cfg");
    wait_until("the member's answer", || {
        doctor(&["--config", zoo.to_str().unwrap()]).stdout.contains("runs, and is in no quorum")
    });
}

#[test]
fn members_on_one_host_are_asked_at_their_own_ports() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
    let [first, second, leader] =
        [1, 2, 3].map(|id| format!("{}/zoo.cfg", ensemble.member_dir(id).display()));

    let all = doctor(&["--config", &leader, &first, &second]).stdout;
    assert!(!all.contains("cannot be reached") && !all.contains("[quorum]"), "{all}");

    ensemble.kill(1);
    let one = doctor(&["--config", &leader]).stdout;
    let [dead, unasked] = [1, 2].map(|id| ensemble.ports(id)[2]);
    assert_contains(
        &one,
        &[&format!(":{dead} does not answer"), &format!(":{unasked} runs, and was not asked")],
    );
    assert!(!one.contains("cannot be reached") && !one.contains("no majority"), "{one}");
}

/// An `ssh` that runs the command here. The clock of pi2 is 5 s ahead.
const SSH: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do shift; done
case "$2 $3" in
  "pi9 "*) echo "no route to pi9" >&2; exit 255 ;;
  "pi2 date"*) echo $(($(date +%s%3N) + 5000)) ;;
  *) exec sh -c "$3" ;;
esac
"#;

#[test]
fn machines_are_compared_by_ssh_and_bundled_without_passwords() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    harness::proc::install(dir.path());
    let (bin, kafka) = (dir.path().join("bin"), dir.path().join("kafka"));
    std::fs::create_dir(&bin).unwrap();
    let ssh = bin.join("ssh");
    std::fs::write(&ssh, SSH).unwrap();
    std::fs::set_permissions(&ssh, std::fs::Permissions::from_mode(0o755)).unwrap();
    let held = [Port::reserve(), Port::reserve()];
    let [port, zookeeper] = held.each_ref().map(Port::number);
    let config = format!(
        "broker.id=1\nlisteners=PLAINTEXT://127.0.0.1:{port}\nlog.dirs={}\nzookeeper.connect=127.0.0.1:{zookeeper}\n\
         ssl.key.password=geheim\ndelegation.token.master.key=geheim\nuser_alice=\"geheim\";\n",
        dir.path().join("data").display()
    );
    std::fs::write(kafka.join("config/server.properties"), config).unwrap();
    std::fs::write(
        kafka.join("logs/server.log"),
        "[2026-11-21 13:08:14,681] INFO started (kafka.Kafka)\npassword=geheim\n",
    )
    .unwrap();
    let path = format!("{}:{}", bin.display(), std::env::var("PATH").unwrap());
    let look = |arguments: &[&str]| {
        let mut command = Command::new(kafka.join("bin/kafka-doctor.sh"));
        command.args(arguments).env("PATH", &path);
        run(command, b"")
    };
    let archive = dir.path().join("bundle.tar.gz");
    let found = look(&["--ssh", "pi1,pi2", "--bundle", archive.to_str().unwrap()]);
    assert_eq!(found.status.code(), Some(2), "{}", found.stderr);
    for part in ["pi2: the clock is ", "broker.id is 1, as in ", "no broker answers"] {
        assert!(found.stdout.contains(part), "{part}\n{}", found.stdout);
    }
    let mut tar = Command::new("tar");
    tar.arg("-xzOf").arg(&archive);
    let bundled = run(tar, b"").success();
    assert!(bundled.contains("started") && bundled.contains("\"broker.id\""), "{bundled}");
    assert!(!bundled.contains("geheim"), "{bundled}");
    let away = look(&["--ssh", "pi1,pi9"]);
    assert_eq!(away.status.code(), Some(3));
    assert!(away.stderr.contains("no route to pi9"), "{}", away.stderr);
}

/// An `ssh` that runs the command here. `old` has another release, `other` another commit, and `partial` sends only some facts.
const MIXED_SSH: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do shift; done
with_version() {
  sed -E 's/"version":"[^"]*","installed_ms_ago":-?[0-9]+/"version":"'"$1"'","installed_ms_ago":900000000/'
}
case "$2 $3" in
  "old "*--facts) sh -c "$3" | with_version 0.0.9 ;;
  "other "*--facts) sh -c "$3" | with_version '1.0.0 (commit ffffffffffff)' ;;
  "partial "*--facts) echo '{"name":"partial","version":"0.0.9","installed_ms_ago":900000000}' ;;
  *) exec sh -c "$3" ;;
esac
"#;

#[test]
fn machines_without_kafka_are_compared_by_their_versions() {
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    harness::proc::install(dir.path());
    std::fs::remove_dir_all(dir.path().join("kafka")).unwrap();
    let ssh = dir.path().join("ssh");
    std::fs::write(&ssh, MIXED_SSH).unwrap();
    std::fs::set_permissions(&ssh, std::fs::Permissions::from_mode(0o755)).unwrap();
    let port = Port::reserve();
    let config = format!(
        "dataDir={}\nclientPort={}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n",
        dir.path().join("data").display(),
        port.number()
    );
    std::fs::write(dir.path().join("zookeeper/conf/zoo.cfg"), config).unwrap();
    let script = |argument| script_in(dir.path(), "zookeeper/bin/zkDoctor.sh", argument);
    let line = run(script("--version"), b"").success();
    let (version, _) =
        line.strip_prefix("zk-server ").unwrap().split_once(" in the place").unwrap();

    let archive = dir.path().join("bundle.tar.gz");
    let mut doctor = script("--ssh=old,new,other");
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap());
    doctor.arg("--bundle").arg(&archive).env("PATH", &path);
    let found = run(doctor, b"");
    let mut tar = Command::new("tar");
    tar.arg("-xzOf").arg(&archive);
    let bundled = run(tar, b"").success();
    for (name, other) in [("old", "0.0.9"), ("other", "1.0.0 (commit ffffffffffff)")] {
        let sentence =
            format!("the version is {other} here, and {version} on new, which was installed last");
        assert_contains(&found.stdout, &[&format!("warning {name}: {sentence} [version]")]);
        assert_contains(&bundled, &[&sentence]);
    }
    assert_eq!(found.stdout.matches("[version]").count(), 2, "{found:?}");

    let mut doctor = script("--ssh=new,partial");
    doctor.env("PATH", &path);
    let refused = run(doctor, b"");
    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
    assert_contains(&refused.stderr, &["the answer of partial cannot be read: missing field"]);
}

fn script_in(prefix: &Path, script: &str, argument: &str) -> Command {
    let mut command = Command::new(prefix.join(script));
    command.arg(argument);
    command
}
