//! Compacted replicas that were away or are older copies, and repairs under a quota for consumers.

use std::process::Command;

use harness::proc::binary;

use super::*;

const COMPACTED: [[&str; 2]; 3] = [
    ["cleanup.policy", "compact"],
    ["min.cleanable.dirty.ratio", "0.01"],
    ["delete.retention.ms", "1"],
];

/// The key that the tests delete.
const LEAVER: usize = 777_777_777;

impl Brokers {
    fn has_leaver(&self, id: usize) -> bool {
        let key = LEAVER.to_string();
        let files = segments(&self.folder(id, "t")).into_iter().map(fs::read);

        // The cleaner may be replacing a file.
        let files: Vec<Vec<u8>> = files.map(|bytes| bytes.unwrap_or(key.clone().into())).collect();
        files.concat().windows(key.len()).any(|bytes| bytes == key.as_bytes())
    }

    fn has_purged(&self, id: usize) -> bool {
        let mut names =
            fs::read_dir(self.folder(id, "t")).unwrap().map(|one| one.unwrap().file_name());
        names.any(|name| name.to_string_lossy().starts_with("purged-below-"))
    }

    /// Writes values of another key until the condition holds.
    fn write_until(&self, what: &str, condition: impl Fn() -> bool) {
        wait_until(what, || {
            (0..8).for_each(|_| self.write("t", 0, BatchOptions::default()));
            condition()
        });
    }

    fn limit_consumers(&self, bytes_per_second: u32) {
        let mut command = Command::new(binary("kafka-tools"));
        command.args([
            "kafka-configs",
            "--bootstrap-server",
            &self.addrs[0].to_string(),
            "--alter",
        ]);
        command.args(["--entity-type", "clients", "--entity-default", "--add-config"]);
        command.arg(format!("consumer_byte_rate={bytes_per_second}"));
        run(command, b"").success();
    }

    /// Flips a bit on broker 0, and waits until its files are whole again.
    fn damage_and_wait(&self) {
        let folder = self.folder(0, "t");
        flip(&segments(&folder)[2], 70);
        wait_until("the repair", || is_whole(&folder));
    }
}

fn content_of(keys: std::ops::Range<usize>) -> Content {
    keys.map(|key| (key.to_string().into(), format!("{key:0200}").into())).collect()
}

#[test]
fn all_replicas_keep_a_tombstone_until_an_absent_one_has_fetched_it() {
    let mut brokers = Brokers::start(&[&[], &[], &[]]);
    brokers.create("t", &[0, 1, 2], &COMPACTED);
    brokers.write("t", LEAVER, BatchOptions::default());
    brokers.processes[2].stop();
    brokers.write_value("t", LEAVER, None, BatchOptions::default());
    for id in [0, 1] {
        let compactions = || brokers.processes[id].log().matches("cleaned log t-0").count();
        brokers.write_until("four compactions", || compactions() >= 4);
        assert!(!brokers.has_purged(id));
    }

    // The absent replica fetches from the former follower.
    brokers.processes[0].stop();
    brokers.processes[2] = brokers.configs[2].start();
    wait_for_isr(&brokers.addrs[1..], "t", &[1, 2]);
    wait_until("the deletion", || read(brokers.addrs[2], "t", 0) == Ok(content_of(0..1)));

    brokers.processes[0] = brokers.configs[0].start();
    wait_for_isr(&brokers.addrs, "t", &[0, 1, 2]);
    for id in 0..3 {
        brokers.write_until("the tombstone to go", || {
            brokers.has_purged(id) && !brokers.has_leaver(id)
        });
        let log = brokers.processes[id].log();
        assert!(!log.contains("This replica"), "{log}");
    }
}

#[test]
fn older_copy_of_a_compacted_log_is_copied_again() {
    let mut brokers = Brokers::start(&[&[], &[]]);
    brokers.create("t", &[0, 1], &COMPACTED);
    brokers.write("t", LEAVER, BatchOptions::default());
    brokers.processes[1].stop();

    let older = brokers.dir.path().join("older");
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(brokers.configs[1].log_dir()).arg(&older);
    run(copy, b"").success();

    brokers.processes[1] = brokers.configs[1].start();
    brokers.write_value("t", LEAVER, None, BatchOptions::default());
    brokers.write_until("the tombstone to go", || brokers.has_purged(0));
    brokers.processes[1].stop();
    fs::remove_dir_all(brokers.configs[1].log_dir()).unwrap();
    fs::rename(older, brokers.configs[1].log_dir()).unwrap();

    let broker = brokers.configs[1].start();
    wait_until("the copy", || broker.log().contains("is copied again from broker 0"));
    wait_for_content(brokers.addrs[1], "t", &content_of(0..1));
}

#[test]
fn replicas_that_an_earlier_release_has_marked_for_missed_deletions_heal() {
    let dir = unpack_released("missed-a86e7b05.tar.xz");
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let configs = [1, 2, 3].map(|id| {
        BrokerConfig::new(&dir.path().join(id.to_string()), id, &server.connect_string(), &LINES)
    });
    let _brokers = configs.each_ref().map(BrokerConfig::start);

    let users = (0..100).map(|n| (format!("user-{n}").into(), format!("address-{n}").into()));
    let expected: Content = users.chain([("other".into(), "x".into())]).collect();
    for config in &configs {
        wait_until("all keys, and no deleted one", || {
            read(config.addr(), "users", 0).as_ref() == Ok(&expected)
        });
    }
}

#[test]
fn quota_for_consumers_does_not_apply_to_a_repair() {
    let brokers =
        Brokers::start(&[&["log.scrub.interval.ms=1000", "log.cleaner.enable=false"], &[]]);
    brokers.limit_consumers(1);
    brokers.create("t", &[1, 0], &COMPACTED);
    brokers.fill("t");
    brokers.damage_and_wait();
}

#[test]
fn repair_continues_when_apaches_broker_has_throttled_it() {
    let java = java_or_skip!();
    // A JVM that stands still on a busy machine must stay registered.
    let session = "zookeeper.session.timeout.ms=40000";
    let mut brokers =
        Brokers::start(&[&["log.scrub.interval.ms=1000", "log.cleaner.enable=false", session]]);
    let lines = [&LINES[..], &["quota.window.num=2", session]].concat();
    let folder = brokers.dir.path().join("1");
    let apache = JavaBroker::start(java, "3.9.2", &folder, 1, &brokers.zookeeper, &lines);
    brokers.addrs.push(apache.addr());
    wait_until("both brokers", || broker_count(brokers.addrs[0]) == Some(2));

    // The comparison needs the quota of several windows.
    brokers.limit_consumers(3000);
    brokers.create("t", &[1, 0], &COMPACTED);
    brokers.fill("t");
    brokers.damage_and_wait();

    let log = brokers.processes[0].log();
    assert!(!log.contains("waits for a replica"), "{log}");
}
