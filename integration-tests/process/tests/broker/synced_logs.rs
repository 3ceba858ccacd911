//! `log.flush.before.ack` and `flush.messages=1` across power cuts: a log counts as complete only if it was synced before the cut.
//!
//! In each test the controller leaves broker 1 alone in the ISR when its machine is already off. Broker 0 has all records.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::io::Write;
use std::path::PathBuf;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata, produce};
use harness::java_or_skip;
use harness::peers::{JavaBroker, first_or_all};
use harness::proc::{Process, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_replica_log_dirs as moves;
use proto::kafka::messages::incremental_alter_configs as configs;
use proto::records::{BatchBuilder, BatchOptions};
use serde_json::{Value, json};
use tempfile::TempDir;

const TOPIC: &str = "kept";
const KEY: &str = "log.flush.before.ack=true";
const NO_KEY: &str = "log.flush.before.ack=false";
const NOTE: &str = "00000000000000000000.durable.deleted";
const LINES: [&str; 4] = [
    // The session of a machine that is off has to outlast the stop of the other replica.
    "zookeeper.session.timeout.ms=600000",
    "controlled.shutdown.retry.backoff.ms=200",
    "log.retention.ms=-1",
    "inter.broker.protocol.version=2.7",
];

/// Brokers 0 and 1 have the topic, and broker 2 is the controller.
struct Site {
    brokers: [Option<Process>; 3],
    configs: [BrokerConfig; 3],
    acknowledged: Vec<String>,
    _zookeeper: ZkServer,
    zk: ZkConfig,
    dir: TempDir,
}

impl Site {
    /// Starts the cluster. Broker 1 has two log directories and `line`, and leads.
    fn start(line: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zk = ZkConfig::new(&dir.path().join("zk")).line("maxSessionTimeout=600000");
        let zookeeper = zk.start_ours();
        let configs = [0, 1, 2].map(|id| {
            BrokerConfig::new(&dir.path().join(id.to_string()), id, &zk.connect_string(), &LINES)
        });
        let brokers = [None, None, Some(configs[2].start())];
        let mut site =
            Self { brokers, configs, acknowledged: Vec::new(), _zookeeper: zookeeper, zk, dir };

        site.start_broker(0, NO_KEY);
        site.start_broker(1, &format!("{}\n{line}", site.log_dirs_line()));
        let mut client = site.client(2);
        wait_until("all brokers to be known", || {
            client.call(5, &metadata("none", false)).unwrap().brokers.len() == 3
        });

        let created = client.call(4, &create_on(TOPIC, [vec![1, 0]])).unwrap();
        assert_eq!(created.topics[0].error_code, ErrorCode::NONE, "{created:?}");
        site.write();
        site
    }

    fn log_dirs(&self) -> [PathBuf; 2] {
        ["first", "second"].map(|name| self.dir.path().join("1").join(name))
    }

    fn log_dirs_line(&self) -> String {
        let [first, second] = self.log_dirs();
        format!("log.dirs={},{}", first.display(), second.display())
    }

    /// The folder of broker 1's log.
    fn folder(&self) -> PathBuf {
        let folders = self.log_dirs().map(|dir| dir.join(format!("{TOPIC}-0")));
        folders.into_iter().find(|folder| folder.exists()).unwrap()
    }

    fn client(&self, id: usize) -> RawKafka {
        RawKafka::connect(self.configs[id].addr()).unwrap()
    }

    /// Adds `line` to the broker's file, and starts the broker.
    fn start_broker(&mut self, id: usize, line: &str) {
        let path = self.dir.path().join(format!("{id}/server.properties"));
        let mut file = fs::OpenOptions::new().append(true).open(path).unwrap();
        writeln!(file, "{line}").unwrap();
        self.brokers[id] = Some(self.configs[id].start());
    }

    fn restart(&mut self, line: &str) {
        self.brokers[1].take().unwrap().stop();
        self.start_broker(1, line);
        self.await_both_in_sync();
    }

    /// The partition's state in ZooKeeper.
    fn state(&self) -> Value {
        let mut client = ZkClient::connect(self.zk.addr(), 30_000).unwrap();
        let data = client.synced(&format!("/brokers/topics/{TOPIC}/partitions/0/state")).unwrap();
        data.map_or(Value::Null, |data| serde_json::from_slice(&data).unwrap())
    }

    /// Returns a client of the leader.
    fn await_both_in_sync(&self) -> RawKafka {
        wait_until("both replicas to be in sync", || {
            self.state()["isr"].as_array().is_some_and(|isr| isr.len() == 2)
        });
        self.client(usize::from(self.state()["leader"] == 1))
    }

    fn write(&mut self) {
        let value = format!("record {}", self.acknowledged.len());
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(1, None, Some(value.as_bytes()), std::iter::empty());
        let request = produce(TOPIC, -1, batch.build().unwrap());

        let mut leader = self.await_both_in_sync();
        wait_until("the acknowledgement", || {
            let answer = leader.call(8, &request).unwrap();
            answer.responses[0].partition_responses[0].error_code.is_none()
        });
        self.acknowledged.push(value);
    }

    /// Sets `flush.messages` of the topic at run time.
    fn set_flush_messages(&self, value: &str) {
        let config = configs::AlterableConfig {
            name: "flush.messages".into(),
            value: Some(value.into()),
            ..Default::default()
        };
        let resource = configs::AlterConfigsResource {
            resource_type: 2,
            resource_name: TOPIC.into(),
            configs: vec![config],
            ..Default::default()
        };
        let request = configs::IncrementalAlterConfigsRequest {
            resources: vec![resource],
            ..Default::default()
        };
        let answer = self.client(2).call(1, &request).unwrap();
        assert_eq!(answer.responses[0].error_code, ErrorCode::NONE, "{answer:?}");
    }

    fn await_note(&self, is_wanted: bool) {
        wait_until("the note to follow the keys", || {
            self.folder().join(NOTE).exists() == is_wanted
        });
    }

    /// Ends broker 1 with its machine.
    fn switch_off(&mut self) {
        self.brokers[1].take().unwrap().kill();
        for dir in self.log_dirs() {
            fs::write(dir.join(".boot-id"), "the boot before").unwrap();
        }
    }

    /// Cuts the power of broker 1, and stops broker 0 before the controller notices that.
    fn cut_power(&mut self) {
        self.brokers[1].as_ref().unwrap().signal(Signal::SIGSTOP);
        self.brokers[0].take().unwrap().stop();
        wait_until("broker 1 to be alone in the ISR", || self.state()["isr"] == json!([1]));
        self.switch_off();
    }

    /// Writes a record that the disk of broker 1 loses in a power cut.
    fn lose_record(&mut self) {
        let path = self.folder().join("00000000000000000000.log");
        let segment = fs::OpenOptions::new().write(true).open(path).unwrap();
        let synced_bytes = segment.metadata().unwrap().len();
        self.write();
        self.cut_power();
        segment.set_len(synced_bytes).unwrap();
    }

    /// Whether the election waits for broker 0 without a limit, because that one may have more records.
    fn awaits_other_replica(&self) -> bool {
        self.state()["isr_before"]["isr"] == json!([0])
    }

    fn assert_waits_and_loses_nothing(&mut self) {
        assert!(self.awaits_other_replica(), "{}", self.state());
        self.start_broker(0, NO_KEY);
        let mut leader = self.await_both_in_sync();
        leader.await_leaders(TOPIC);
        wait_until("all acknowledged records", || {
            let records = leader.read_to_end(TOPIC, 0);
            records.iter().map(|(_, value)| value).eq(&self.acknowledged)
        });
    }

    fn assert_leads_without_other_replica(&mut self, line: &str) {
        self.start_broker(1, &format!("{line}\nzookeeper.session.timeout.ms=4000"));
        assert!(!self.awaits_other_replica(), "{}", self.state());
        wait_until("broker 1 to lead", || self.state()["leader"] == 1);
    }
}

#[test]
fn key_that_is_added_after_a_power_cut_makes_no_log_complete() {
    for line in [KEY, &format!("{NO_KEY}\nlog.flush.interval.messages=1")] {
        let mut site = Site::start(NO_KEY);
        site.lose_record();
        site.start_broker(1, line);
        assert!(site.awaits_other_replica(), "{line}: {}", site.state());

        // The log is synced now, but it has not been whole since.
        site.switch_off();
        site.start_broker(1, line);
        site.assert_waits_and_loses_nothing();
    }
}

#[test]
fn key_of_the_topic_that_is_added_after_a_power_cut_makes_no_log_complete() {
    let mut site = Site::start(NO_KEY);
    site.lose_record();
    site.set_flush_messages("1");
    site.start_broker(1, NO_KEY);
    site.assert_waits_and_loses_nothing();
}

#[test]
fn log_that_has_always_had_the_key_is_complete() {
    let mut site = Site::start(KEY);
    site.cut_power();
    site.assert_leads_without_other_replica(KEY);
}

#[test]
fn follower_is_complete_once_it_has_run_with_the_key() {
    let mut site = Site::start(NO_KEY);
    site.restart(KEY);
    site.await_note(true);
    site.cut_power();
    site.assert_leads_without_other_replica(KEY);
}

#[test]
fn idle_log_is_complete_once_its_topic_has_the_key() {
    let mut site = Site::start(NO_KEY);
    site.set_flush_messages("1");
    site.await_note(true);
    site.cut_power();
    site.assert_leads_without_other_replica(NO_KEY);
}

#[test]
fn run_without_the_key_ends_the_note() {
    let mut site = Site::start(KEY);
    site.restart(NO_KEY);
    site.lose_record();
    site.start_broker(1, KEY);
    site.assert_waits_and_loses_nothing();
}

#[test]
fn removal_of_the_topics_key_ends_the_note() {
    let mut site = Site::start(&format!("{NO_KEY}\nlog.flush.interval.messages=1"));
    site.await_note(true);
    site.set_flush_messages("1000");
    site.await_note(false);
    site.lose_record();
    site.set_flush_messages("1");
    site.start_broker(1, NO_KEY);
    site.assert_waits_and_loses_nothing();
}

#[test]
fn log_stays_complete_in_another_log_directory() {
    let mut site = Site::start(NO_KEY);
    site.restart(KEY);
    site.await_note(true);

    let former = site.folder();
    let other = site.log_dirs().into_iter().find(|dir| !former.starts_with(dir)).unwrap();
    let topic = moves::AlterReplicaLogDirTopic {
        name: TOPIC.into(),
        partitions: vec![0],
        ..Default::default()
    };
    let target = moves::AlterReplicaLogDir {
        path: other.to_str().unwrap().into(),
        topics: vec![topic],
        ..Default::default()
    };
    let request = moves::AlterReplicaLogDirsRequest { dirs: vec![target], ..Default::default() };
    site.client(1).call(1, &request).unwrap();
    wait_until("the end of the move", || !former.exists());

    site.await_note(true);
    site.cut_power();
    site.assert_leads_without_other_replica(KEY);
}

/// The key is the default, so it says nothing about a folder of Apache's broker or of an earlier release.
#[test]
fn key_proves_nothing_without_any_note() {
    let mut site = Site::start(NO_KEY);
    site.lose_record();
    for dir in site.log_dirs() {
        fs::remove_file(dir.join("sync-notes")).unwrap();
    }
    site.start_broker(1, KEY);
    site.assert_waits_and_loses_nothing();
}

#[test]
fn run_of_apaches_broker_ends_the_note() {
    let java = java_or_skip!();
    for version in first_or_all(["2.7.0", "3.9.2"]) {
        let mut site = Site::start(KEY);
        site.await_note(true);
        site.brokers[1].take().unwrap().stop();

        let dir = site.dir.path().join("apache");
        let log_dirs = site.log_dirs_line();
        let lines = [&LINES[..], &[log_dirs.as_str(), KEY]].concat();
        let apache = JavaBroker::start(java, version, &dir, 1, &site.zk.connect_string(), &lines);
        site.brokers[1] = Some(apache.process);
        site.lose_record();

        // No file names the session of Apache's broker, so the next start would wait for its end.
        let registration =
            proto::zk::request::DeleteRequest { path: "/brokers/ids/1", version: -1 };
        let mut client = ZkClient::connect(site.zk.addr(), 30_000).unwrap();
        client.must(proto::zk::OpCode::Delete, &registration);
        site.start_broker(1, KEY);
        site.assert_waits_and_loses_nothing();
    }
}
