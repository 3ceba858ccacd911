//! The syncs of the default settings: the journal after a power cut, and the gathering of unhurried records.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, produce};
use harness::java_or_skip;
use harness::peers::{JavaBroker, broker_count, first_or_all};
use harness::proc::{Process, pace_load, shim, target_dir, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::ErrorCode;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions};
use tempfile::TempDir;

const TOPIC: &str = "readings";
const JOURNAL: &str = "sync-journal";
const LINES: [&str; 2] = ["log.retention.ms=-1", "zookeeper.session.timeout.ms=30000"];

/// Brokers with one partition, which the first one leads.
struct Site {
    brokers: Vec<Process>,
    configs: Vec<BrokerConfig>,
    zookeeper: ZkServer,
    dir: TempDir,
}

impl Site {
    /// The folder of temporary files may be in memory, where the broker does not sync by default.
    fn on_disk(count: i32, lines: &[&str]) -> Self {
        Self::start(tempfile::tempdir_in(target_dir()).unwrap(), count, lines)
    }

    fn start(dir: TempDir, count: i32, lines: &[&str]) -> Self {
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let lines = [&LINES, lines].concat();
        let library = shim("slow_sync", dir.path());
        let mut site = Self { brokers: Vec::new(), configs: Vec::new(), zookeeper, dir };
        for id in 0..count {
            let folder = site.dir.path().join(id.to_string());
            let config = BrokerConfig::new(&folder, id, &site.zookeeper.connect_string(), &lines);
            let syncs = site.sync_list(id);
            site.brokers
                .push(config.start_with(&[("LD_PRELOAD", &library), ("SLOW_SYNC", &syncs)]));
            site.configs.push(config);
        }

        wait_until("all brokers", || broker_count(site.configs[0].addr()) == Some(count));
        let created = site.client().call(5, &create_on(TOPIC, [(0..count).collect()])).unwrap();
        assert_eq!(created.topics[0].error_code, ErrorCode::NONE, "{created:?}");
        site.client().await_leaders(TOPIC);
        site
    }

    fn client(&self) -> RawKafka {
        RawKafka::connect(self.configs[0].addr()).unwrap()
    }

    /// While this file exists, it gets a line for each sync of a broker, and each one takes 20 ms.
    fn sync_list(&self, id: i32) -> PathBuf {
        self.dir.path().join(format!("syncs-{id}"))
    }

    fn has_journals(&self) -> bool {
        self.configs.iter().all(|config| config.log_dir().join(JOURNAL).exists())
    }

    /// Writes records until each journal takes them, and then those with these values. Cuts the power of all brokers, which takes
    /// these values from their segments. Returns the number of earlier records.
    fn write_and_cut_power(&mut self, values: &[&str]) -> usize {
        let mut client = self.client();
        let mut earlier = 0;
        wait_until("the journals", || {
            earlier += usize::from(client.append(TOPIC, batch("earlier")).error_code.is_none());
            self.has_journals()
        });

        let synced_bytes = segment_of(&self.configs[0]).metadata().unwrap().len();
        for value in values {
            assert_eq!(client.append(TOPIC, batch(value)).error_code, ErrorCode::NONE);
        }

        self.brokers.iter().for_each(|broker| broker.signal(Signal::SIGSTOP));
        for (broker, config) in self.brokers.iter_mut().zip(&self.configs) {
            broker.kill();
            let segment = fs::File::options().write(true).open(segment_of(config)).unwrap();
            segment.set_len(synced_bytes).unwrap();
            fs::write(config.log_dir().join(".boot-id"), "the boot before").unwrap();
        }
        earlier
    }

    fn values_from(&self, first: usize) -> Vec<String> {
        let mut client = self.client();
        client.await_leaders(TOPIC);
        // A record that is acknowledged now shows that all earlier ones are committed.
        wait_until("the leader", || client.append(TOPIC, batch("last")).error_code.is_none());
        client.read_to_end(TOPIC, 0).into_iter().skip(first).map(|(_, value)| value).collect()
    }
}

fn segment_of(config: &BrokerConfig) -> PathBuf {
    config.log_dir().join(format!("{TOPIC}-0/{:020}.log", 0))
}

fn batch(value: &str) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(1, None, Some(value.as_bytes()), std::iter::empty());
    builder.build().unwrap()
}

#[test]
fn journal_brings_back_acknowledged_records_and_ends_with_a_clean_stop() {
    let mut site = Site::on_disk(1, &[]);
    let earlier = site.write_and_cut_power(&["a", "b"]);

    site.brokers[0] = site.configs[0].start();
    assert_eq!(site.values_from(earlier), ["a", "b", "last"]);

    let mut client = site.client();
    wait_until("a new journal", || {
        client.append(TOPIC, batch("later"));
        site.has_journals()
    });
    site.brokers[0].stop();
    assert!(!site.has_journals());
}

#[test]
fn journal_finds_a_log_that_was_moved_to_another_disk_after_the_cut() {
    let mut site = Site::on_disk(1, &[]);
    let earlier = site.write_and_cut_power(&["a", "b"]);

    let [former, added] = [site.configs[0].log_dir(), site.dir.path().join("added")];
    let folder = format!("{TOPIC}-0");
    fs::create_dir(&added).unwrap();
    fs::rename(former.join(&folder), added.join(&folder)).unwrap();

    let both = format!("log.dirs={},{}", former.display(), added.display());
    let lines = [&LINES[..], &[&both]].concat();
    let home = site.dir.path().join("0");
    site.configs[0] = BrokerConfig::new(&home, 0, &site.zookeeper.connect_string(), &lines);
    site.brokers[0] = site.configs[0].start();
    assert_eq!(site.values_from(earlier), ["a", "b", "last"]);
}

#[test]
fn flush_before_ack_syncs_all_replicas() {
    let mut site = Site::on_disk(3, &["min.insync.replicas=3"]);
    site.write_and_cut_power(&["the last acknowledged record"]);

    // No replica can fetch the record before all have started.
    for (broker, config) in site.brokers.iter_mut().zip(&site.configs).rev() {
        *broker = config.start();
        let segment = fs::read(segment_of(config)).unwrap();
        assert!(String::from_utf8_lossy(&segment).contains("the last acknowledged record"));
        assert!(broker.log().contains("Restored "), "{}", broker.log());
    }
}

#[test]
fn journal_is_not_replayed_after_a_run_of_apaches_broker() {
    let java = java_or_skip!();
    for version in first_or_all(["3.9.2", "2.7.0"]) {
        let mut site = Site::on_disk(1, &["inter.broker.protocol.version=2.7"]);
        let earlier = site.write_and_cut_power(&["a", "b"]);
        let registration =
            proto::zk::request::DeleteRequest { path: "/brokers/ids/0", version: -1 };
        let mut zookeeper = ZkClient::connect(site.zookeeper.addr(), 30_000).unwrap();
        zookeeper.must(proto::zk::OpCode::Delete, &registration);
        let controller = proto::zk::request::DeleteRequest { path: "/controller", version: -1 };
        zookeeper.must(proto::zk::OpCode::Delete, &controller);

        let logs = format!("log.dirs={}", site.configs[0].log_dir().display());
        let lines = [LINES[0], "inter.broker.protocol.version=2.7", &logs];
        let connect = site.zookeeper.connect_string();
        let dir = site.dir.path().join("apache");
        let mut apache = JavaBroker::start(java, version, &dir, 0, &connect, &lines);
        let mut client = RawKafka::connect(apache.addr()).unwrap();
        wait_until("Apache's leader", || client.append(TOPIC, batch("other")).error_code.is_none());
        apache.process.stop();
        assert!(site.has_journals());

        site.brokers[0] = site.configs[0].start();
        assert_eq!(site.values_from(earlier), ["other", "last"], "{version}");
    }
}

#[test]
fn broker_in_memory_creates_no_journal() {
    let site = Site::start(tempfile::tempdir_in("/dev/shm").unwrap(), 1, &[]);
    for count in 1..=3 {
        assert_eq!(site.values_from(0).len(), count);
    }
    assert!(site.brokers[0].log().contains("log.flush.before.ack=false"));
    assert!(!site.has_journals());
}

#[test]
fn end_of_a_single_replica_includes_the_record_that_was_just_answered() {
    let site = Site::on_disk(1, &[]);
    site.values_from(0);
    fs::write(site.sync_list(0), "").unwrap();

    let partitions = vec![ListOffsetsPartition { timestamp: -1, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let latest = ListOffsetsRequest { replica_id: -1, topics, ..Default::default() };
    let mut client = site.client();
    for end in 2..6 {
        client.call(9, &produce(TOPIC, 1, batch("a"))).unwrap();
        assert_eq!(client.call(1, &latest).unwrap().topics[0].partitions[0].offset, end);
    }

    for end in 6..10 {
        client.call(9, &produce(TOPIC, 1, batch("a"))).unwrap();
        let fetched = client.call(12, &fetch(TOPIC, 0)).unwrap();
        assert_eq!(fetched.responses[0].partitions[0].high_watermark, end);
    }
}

fn count_syncs(list: &Path) -> usize {
    fs::read_to_string(list).unwrap().lines().filter(|thread| *thread == "log-sync").count()
}

#[test]
fn sensors_share_syncs_on_each_replica_and_a_loop_does_not_wait() {
    const INTERVAL: Duration = Duration::from_millis(400);
    const SENSORS: usize = 100;
    const LOOP_RECORDS: u32 = 40;

    let site = Site::on_disk(3, &["log.flush.gather.ms=400", "min.insync.replicas=3"]);
    site.values_from(0);
    let mut sensors: Vec<RawKafka> = (0..SENSORS).map(|_| site.client()).collect();
    (0..3).for_each(|id| fs::write(site.sync_list(id), "").unwrap());

    // Without gathering, each record would get a sync of its own.
    let begun = Instant::now();
    for sensor in &mut sensors {
        sensor.send(9, &produce(TOPIC, -1, batch("reading"))).unwrap();
        pace_load(Duration::from_millis(25));
    }
    for sensor in &mut sensors {
        let answer = sensor.receive::<ProduceRequest>(9).unwrap();
        assert_eq!(answer.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
    }
    let ticks = begun.elapsed().div_duration_f64(INTERVAL) as usize;
    for id in 0..3 {
        let syncs = count_syncs(&site.sync_list(id));
        assert!(
            (1..=2 * ticks + 10).contains(&syncs),
            "broker {id}: {syncs} syncs in {ticks} ticks"
        );
        fs::remove_file(site.sync_list(id)).unwrap();
    }

    // The followers' fetches are still parked.
    let mut client = site.client();
    let begun = Instant::now();
    for _ in 0..LOOP_RECORDS {
        assert_eq!(client.append(TOPIC, batch("step")).error_code, ErrorCode::NONE);
    }
    assert!(begun.elapsed() < INTERVAL * LOOP_RECORDS / 2, "{:?}", begun.elapsed());
}

fn receive_success(client: &mut RawKafka) {
    let answer = client.receive::<ProduceRequest>(9).unwrap();
    assert_eq!(answer.responses[0].partition_responses[0].error_code, ErrorCode::NONE);
}

#[test]
fn producer_that_had_five_requests_in_flight_gets_the_answer_to_a_lone_one() {
    let site = Site::on_disk(3, &["min.insync.replicas=3"]);
    let earlier = site.values_from(0).len();
    (0..3).for_each(|id| fs::write(site.sync_list(id), "").unwrap());

    let mut client = site.client();
    for in_flight in [5, 5, 1, 5, 4, 5, 6] {
        for _ in 0..in_flight {
            client.send(9, &produce(TOPIC, -1, batch("reading"))).unwrap();
        }
        (0..in_flight).for_each(|_| receive_success(&mut client));
    }
    assert_eq!(site.client().read_to_end(TOPIC, 0).len(), earlier + 31);
}

#[test]
fn answers_do_not_wait_long_for_a_fifth_request_whose_follower_hangs() {
    const ALONE: &str = "alone";
    let site = Site::on_disk(2, &["replica.lag.time.max.ms=600000"]);
    site.values_from(0);
    let mut client = site.client();
    client.call(5, &create_on(ALONE, [vec![0]])).unwrap();
    wait_until("the leader", || client.append(ALONE, batch("first")).error_code.is_none());

    fs::write(site.sync_list(0), "").unwrap();
    site.brokers[1].signal(Signal::SIGSTOP);
    for topic in [ALONE, ALONE, ALONE, ALONE, TOPIC] {
        let request =
            ProduceRequest { timeout_ms: 600_000, ..produce(topic, -1, batch("reading")) };
        client.send(9, &request).unwrap();
    }
    (0..4).for_each(|_| receive_success(&mut client));
    let fetched = site.client().call(12, &fetch(TOPIC, 0)).unwrap();
    let committed = fetched.responses[0].partitions[0].high_watermark;

    site.brokers[1].signal(Signal::SIGCONT);
    receive_success(&mut client);
    assert_eq!(site.client().read_to_end(TOPIC, 0).len() as i64, committed + 1);
}
