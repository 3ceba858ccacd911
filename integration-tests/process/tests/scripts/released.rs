//! Compatibility with released commits: data folders that released versions wrote open whole, and no flag and no name
//! of a figure is gone. `golden/released` has a folder for each version.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::RawKafka;
use harness::peers::broker_count;
use harness::proc::{Port, Process, binary, repo_root, run, wait_until};
use harness::zk::{ZkClient, four_letter, http_get};
use proto::records::{BatchBuilder, BatchOptions};

/// Topics of two partitions each, named after their codec, and the number of their records.
const CODECS: [&str; 5] = ["none", "gzip", "snappy", "lz4", "zstd"];
const RECORDS: usize = 2000;
/// Offsets that group `keeps` has committed.
const COMMITTED: i64 = 700;

/// The folders of all released versions.
fn releases() -> Vec<PathBuf> {
    let all = Path::new(env!("CARGO_MANIFEST_DIR")).join("../golden/released");
    let entries = fs::read_dir(all).unwrap().map(|entry| entry.unwrap().path());
    let releases: Vec<PathBuf> = entries.filter(|path| path.is_dir()).collect();
    assert!(!releases.is_empty());
    releases
}

/// A copy of a release's data on ports of its own, and the services that run on it.
struct Installation {
    dir: tempfile::TempDir,
    /// as its configuration has them, and here
    ports: Vec<(&'static str, Port)>,
    running: Vec<Process>,
}

impl Installation {
    fn unpack(release: &Path) -> Self {
        Self::unpack_archive(&release.join("data.tar.xz"))
    }

    fn unpack_archive(archive: &Path) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut tar = Command::new("tar");
        tar.current_dir(dir.path()).args(["--xattrs", "-xJf"]).arg(archive);
        run(tar, b"").success();
        let ports = ["37301", "37302", "37303", "37304", "37306", "37307", "37308"];
        let installation = Self {
            dir,
            ports: ports.map(|port| (port, Port::reserve())).into(),
            running: Vec::new(),
        };
        for file in ["zoo.cfg", "server.properties"] {
            let path = installation.dir.path().join(file);
            let mut text = fs::read_to_string(&path).unwrap();
            text = text.replace("@DIR@", installation.dir.path().to_str().unwrap());
            for (released, port) in &installation.ports {
                text = text.replace(released, &port.number().to_string());
            }
            fs::write(path, text).unwrap();
        }
        installation
    }

    fn addr(&self, released: &str) -> SocketAddr {
        let port = self.ports.iter().find(|(port, _)| *port == released);
        port.unwrap().1.addr()
    }

    fn start(&mut self, program: &str, config: &str, serves: impl Fn(&Self) -> bool) {
        let mut command = Command::new(binary(program));
        command.arg(self.dir.path().join(config));
        command.current_dir(self.dir.path()).env_remove("LOG_DIR");
        let log = self.dir.path().join(format!("{program}.out"));
        let mut process = Process::spawn(program, command, &log);
        wait_until(&format!("{program} to serve"), || {
            process.assert_running();
            serves(self)
        });
        self.running.push(process);
    }

    fn start_zookeeper(&mut self) -> ZkClient {
        let serves = |here: &Self| four_letter(here.addr("37301"), "srvr").contains("Mode: ");
        self.start("zk-server", "zoo.cfg", serves);
        let mut client = ZkClient::connect(self.addr("37301"), 30_000).unwrap();
        client.authenticate("digest", b"u:p");
        client
    }

    fn start_broker(&mut self) -> RawKafka {
        let serves = |here: &Self| broker_count(here.addr("37302")).is_some_and(|n| n > 0);
        self.start("broker", "server.properties", serves);
        RawKafka::connect(self.addr("37302")).unwrap()
    }
}

/// Lasting znodes with what their writers gave them. What children change in a parent is left out: ephemeral ones go.
fn znodes(client: &mut ZkClient) -> String {
    let mut text = String::new();
    for node in client.below("/") {
        let stat = &node.stat;
        if stat.ephemeral_owner > 0 {
            continue;
        }
        let data = node.data.map(|bytes| bytes.escape_ascii().to_string());
        let (path, acl) = (node.path, node.acl);
        let (version, created, changed) = (stat.version, stat.czxid, stat.mzxid);
        writeln!(text, "{path} {data:?} {acl} {version} {created:x} {changed:x} {}", stat.mtime)
            .unwrap();
    }
    text
}

#[test]
fn znodes_are_all_there() {
    for release in releases() {
        let mut here = Installation::unpack(&release);
        let found = znodes(&mut here.start_zookeeper());
        let released = fs::read_to_string(release.join("znodes.txt")).unwrap();
        for (found, released) in found.lines().zip(released.lines()) {
            assert_eq!(found, released, "{}", release.display());
        }
        assert_eq!(found.lines().count(), released.lines().count());
    }
}

#[test]
fn records_and_offsets_are_all_there() {
    for release in releases() {
        let mut here = Installation::unpack(&release);
        here.start_zookeeper();
        let mut kafka = here.start_broker();
        for codec in CODECS {
            let topic = format!("c-{codec}");
            kafka.await_leaders(&topic);
            let mut values = BTreeSet::new();
            for partition in 0..2 {
                let records = kafka.read_partition(&topic, partition, 0);
                for (at, (offset, value)) in (0..).zip(records) {
                    assert_eq!(offset, at, "{topic}-{partition}");
                    values.insert(value);
                }
            }
            let sent: BTreeSet<String> = (1..=RECORDS).map(|n| format!("{codec}-{n}")).collect();
            assert!(values == sent, "{topic}: {} records", values.len());
        }
        assert_eq!(committed(here.addr("37302")), COMMITTED);
    }
}

/// Opens two log directories with inventories and an open transaction.
#[test]
fn data_of_a_killed_broker_of_db4b7be8_is_all_there() {
    let archive = repo_root().join("integration-tests/golden/released/data-db4b7be8.tar.xz");
    let mut here = Installation::unpack_archive(&archive);
    let mut zookeeper = here.start_zookeeper();
    assert!(zookeeper.below("/app").iter().any(|node| node.path.starts_with("/app/")));

    // The killed broker's registration names a port that this test has not reserved. An answer there would end the start.
    wait_until("the former registration to expire", || {
        zookeeper.synced("/brokers/ids/1").unwrap().is_none()
    });
    let mut kafka = here.start_broker();
    for (topic, partitions, prefix, count) in
        [("plain", 3, "plain-", 900), ("txn", 2, "good-", 500), ("tasks", 1, "", 100)]
    {
        kafka.await_leaders(topic);
        let records = (0..partitions).flat_map(|index| kafka.read_partition(topic, index, 0));
        assert_eq!(
            records.filter(|(_, value)| value.starts_with(prefix)).count(),
            count,
            "{topic}"
        );
    }
    assert_eq!(committed(here.addr("37302")), COMMITTED);
}

/// The sum of what group `keeps` has committed, as the tool shows it.
fn committed(broker: SocketAddr) -> i64 {
    let mut tool = Command::new(binary("kafka-tools"));
    tool.args(["kafka-consumer-groups", "--bootstrap-server"]);
    tool.arg(broker.to_string());
    tool.args(["--describe", "--group", "keeps"]);
    let shown = run(tool, b"").success();
    let offset = |line: &str| line.split_whitespace().nth(3)?.parse::<i64>().ok();
    shown.lines().filter_map(offset).sum()
}

/// The names in one of a release's lists that are not among these.
fn gone(release: &Path, list: &str, names: &BTreeSet<&str>) -> Vec<String> {
    let released = fs::read_to_string(release.join(list)).unwrap();
    let gone = released.lines().map(name).filter(|name| !names.contains(name));
    gone.map(|name| format!("{list}: {name}")).collect()
}

/// The name in a line of metrics, without labels and value.
fn name(line: &str) -> &str {
    line.split(['{', ' ', '\t']).next().unwrap()
}

#[test]
fn no_released_metric_name_is_removed() {
    for release in releases() {
        let mut here = Installation::unpack(&release);
        // Some come with the first request that they are about.
        here.start_zookeeper().create("/new", 0).unwrap();
        let mut kafka = here.start_broker();
        kafka.await_leaders("c-none");
        let mut record = BatchBuilder::new(BatchOptions::default());
        record.append(1_700_000_000_000, None, Some(b"x"), std::iter::empty());
        kafka.append("c-none", record.build().unwrap());
        kafka.read_to_end("c-none", 0);
        let mntr = four_letter(here.addr("37301"), "mntr");
        let [zookeeper, kafka] = ["37307", "37306"].map(|port| {
            let answer = http_get(here.addr(port), "/metrics", &[]);
            String::from_utf8(answer.body).unwrap()
        });
        let gone: Vec<String> =
            [("mntr.txt", &mntr), ("metrics-zk.txt", &zookeeper), ("metrics-kafka.txt", &kafka)]
                .iter()
                .flat_map(|(list, text)| gone(&release, list, &text.lines().map(name).collect()))
                .collect();
        assert!(gone.is_empty(), "{gone:#?}");
    }
}

#[test]
fn no_flag_is_gone() {
    for release in releases() {
        for tool in ["topics", "console-producer", "console-consumer", "consumer-groups"] {
            let mut help = Command::new(binary("kafka-tools"));
            help.args([&format!("kafka-{tool}"), "--help"]);
            let help = run(help, b"");
            let text = help.stdout + &help.stderr;
            let flags = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
            let gone = gone(&release, &format!("flags-{tool}.txt"), &flags.collect());
            assert!(gone.is_empty(), "{gone:#?}");
        }
    }
}
