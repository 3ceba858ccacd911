//! Disks that are absent, new or older, and a ZooKeeper that is older: the most complete log leads, or the partition waits and
//! says for whom. Each remedy that a log line names is followed here.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod deleted_topics;
mod older_zookeeper;
mod only_broker;
mod recover;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on, metadata};
use harness::java_or_skip;
use harness::peers::{JavaBroker, first_or_all};
use harness::proc::{Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use nix::sys::signal::Signal;
use proto::kafka::{ErrorCode, Uuid};
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::request::SetDataRequest;

const TOPIC: &str = "orders";
const LINES: [&str; 4] = [
    "zookeeper.session.timeout.ms=4000",
    "controlled.shutdown.retry.backoff.ms=100",
    "log.retention.ms=-1",
    "inter.broker.protocol.version=2.7",
];
const TOPIC_IDS: &str = "inter.broker.protocol.version=3.9";
const ACCEPT_LOSS: &str = "lost.partitions.start.empty=true";

/// Brokers that are started one at a time, and one ZooKeeper server.
struct Machines {
    running: BTreeMap<i32, (BrokerConfig, Process)>,
    zookeeper: Option<ZkServer>,
    zookeeper_config: ZkConfig,
    written: usize,
    dir: tempfile::TempDir,
}

impl Machines {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper_config = ZkConfig::new(&dir.path().join("zk")).line("tickTime=500");
        let zookeeper = Some(zookeeper_config.start_ours());
        Self { running: BTreeMap::new(), zookeeper, zookeeper_config, written: 0, dir }
    }

    /// Starts these brokers, and writes 10 records to a topic with a replica on each. The first one leads.
    fn with_replicas(ids: &[i32]) -> Self {
        let mut this = Self::new();
        this.add_replicas(ids);
        this
    }

    /// As [`Self::with_replicas`], but a power cut can take the ends of these logs.
    fn with_unsynced_replicas(ids: &[i32]) -> Self {
        let mut this = Self::new();
        ids.iter().for_each(|id| this.start(*id, &["log.flush.before.ack=false"]));
        this.create_topic(ids);
        this
    }

    fn add_replicas(&mut self, ids: &[i32]) {
        ids.iter().for_each(|id| self.start(*id, &[]));
        self.create_topic(ids);
    }

    /// Cuts the power, and gives the last broker a card from before the topic was deleted and created again.
    fn with_card_of_former_topic(ids: &[i32]) -> Self {
        let (mut this, last) = (Self::new(), ids[ids.len() - 1]);
        ids.iter().for_each(|id| this.start(*id, &[TOPIC_IDS]));
        this.create_topic(ids);
        copy(&this.disk(last), &this.aside());
        let mut delete = Command::new(binary("kafka-tools"));
        delete.args(["kafka-topics", "--delete", "--topic", TOPIC, "--bootstrap-server"]);
        delete.arg(this.running[&last].0.bootstrap());
        run(delete, b"").success();
        this.written = 0;
        this.create_topic(ids);
        this.write(5);
        this.cut_power();
        replace(&this.aside(), &this.disk(last));
        fs::remove_file(this.disk(last).join(".boot-id")).unwrap();
        ids.iter().for_each(|id| this.start(*id, &[TOPIC_IDS]));
        this
    }

    fn create_topic(&mut self, ids: &[i32]) {
        wait_until("the topic to be created", || {
            let mut create = Command::new(binary("kafka-tools"));
            let replicas = ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(":");
            create.args([
                "kafka-topics",
                "--create",
                "--topic",
                TOPIC,
                "--replica-assignment",
                &replicas,
            ]);
            create.args(["--bootstrap-server", &self.running[&ids[0]].0.bootstrap()]);
            run(create, b"").status.success()
        });
        self.await_isr(ids);
        self.write(10);
    }

    fn start(&mut self, id: i32, lines: &[&str]) {
        let (dir, connect) =
            (self.dir.path().join(id.to_string()), self.zookeeper_config.connect_string());
        let config = BrokerConfig::new(&dir, id, &connect, &[&LINES, lines].concat());
        let _ = fs::remove_file(dir.join("kafkaServer.out"));
        let process = config.start();
        self.running.insert(id, (config, process));
    }

    fn stop(&mut self, ids: &[i32]) {
        for id in ids {
            assert!(self.running.remove(id).unwrap().1.stop().success());
        }
    }

    /// Stops a broker while it waits for its id.
    fn start_and_stop_unregistered(&self, id: i32) {
        let mut rival = ZkClient::connect(self.zookeeper_config.addr(), 10_000).unwrap();
        wait_until("the id to be free", || rival.create(&format!("/brokers/ids/{id}"), 1) == Ok(0));
        let connect = self.zookeeper_config.connect_string();
        let config = BrokerConfig::new(&self.dir.path().join(id.to_string()), id, &connect, &LINES);
        let mut waiting = config.spawn();
        wait_until("the broker to wait", || {
            let _ = rival.call(OpCode::Ping, &[]);
            waiting.log().contains("waiting for that session to end")
        });
        waiting.stop();
        rival.close();
    }

    /// Ends all brokers at the same moment. Their next starts assume a power cut.
    fn cut_power(&mut self) {
        self.running.values().for_each(|(_, process)| process.signal(Signal::SIGSTOP));
        for (id, (_, mut process)) in std::mem::take(&mut self.running) {
            process.kill();
            fs::remove_file(self.disk(id).join(".boot-id")).unwrap();
        }
    }

    fn disk(&self, id: i32) -> PathBuf {
        self.dir.path().join(format!("{id}/logs"))
    }

    fn aside(&self) -> PathBuf {
        self.dir.path().join("aside")
    }

    /// Removes the last `count` records from the file of a stopped broker.
    fn lose_tail(&self, id: i32, count: u64) {
        let path = self.disk(id).join(format!("{TOPIC}-0/00000000000000000000.log"));
        let file = fs::OpenOptions::new().write(true).open(path).unwrap();
        let length = file.metadata().unwrap().len();
        file.set_len(length - length / self.written as u64 * count).unwrap();
    }

    fn client(&self, id: i32) -> RawKafka {
        RawKafka::connect(self.running[&id].0.addr()).unwrap()
    }

    /// The leader and the ISR, if all running brokers agree on them.
    fn state(&self) -> Option<(i32, Vec<i32>)> {
        let mut states = self.running.keys().map(|id| {
            let known = self.client(*id).call(5, &metadata(TOPIC, false)).ok()?;
            let partition = known.topics.first()?.partitions.first()?;
            let mut isr = partition.isr_nodes.clone();
            isr.sort_unstable();
            Some((partition.leader_id, isr))
        });
        let first = states.next()?;
        first.clone().filter(|_| states.all(|other| other == first))
    }

    /// Returns the leader.
    fn await_isr(&self, wanted: &[i32]) -> i32 {
        let mut leader = -1;
        wait_until(&format!("replicas {wanted:?} to be in sync"), || {
            let Some((found, isr)) = self.state() else { return false };
            leader = found;
            leader >= 0 && isr.len() == wanted.len() && wanted.iter().all(|id| isr.contains(id))
        });
        leader
    }

    fn await_line(&self, id: i32, text: &str) -> String {
        let find = || {
            self.running[&id].1.log().lines().find(|line| line.contains(text)).map(str::to_owned)
        };
        wait_until(&format!("broker {id} to log {text:?}"), || find().is_some());
        find().unwrap()
    }

    /// Waits until broker `id` says that the partition waits for broker `awaited` alone. Returns that line.
    fn await_wait(&self, id: i32, awaited: i32) -> String {
        let line = self.await_line(id, &format!("waits for the log of broker {awaited}."));
        assert!(line.contains(&format!("{awaited}. Start ")), "the safe advice is first: {line}");
        wait_until("the partition to have no leader", || {
            self.state().is_some_and(|(leader, _)| leader < 0)
        });
        line
    }

    /// Waits until the last member of the ISR has reported its log. That raises the leader epoch, and a broker refuses a
    /// plan of `kafka-recover` that has the former one.
    fn await_empty_isr(&self) {
        wait_until("the ISR to be empty", || self.state() == Some((-1, Vec::new())));
    }

    /// Writes records of equal size with acks=all, one in each batch.
    fn write(&mut self, count: usize) {
        for _ in 0..count {
            // A leader that hands over refuses a record that its successor may have. The producer id makes the retry harmless.
            let mut batch = BatchBuilder::new(BatchOptions {
                producer_id: self.written as i64,
                producer_epoch: 0,
                base_sequence: 0,
                ..BatchOptions::default()
            });
            let value = format!("order-{:04}", self.written);
            batch.append(1_700_000_000_000, None, Some(value.as_bytes()), std::iter::empty());
            let batch = batch.build().unwrap();
            wait_until("a record to be acknowledged", || {
                let leader = self
                    .state()
                    .map(|(leader, _)| leader)
                    .filter(|id| self.running.contains_key(id));
                leader.is_some_and(|id| {
                    self.client(id).append(TOPIC, batch.clone()).error_code == ErrorCode::NONE
                })
            });
            self.written += 1;
        }
    }

    /// Waits until these replicas are in sync, and checks that consumers get the first `count` records and no others.
    fn assert_records(&self, isr: &[i32], count: usize) {
        let leader = self.await_isr(isr);
        let mut found = Vec::new();
        wait_until("the records to be committed", || {
            found = self.client(leader).read_to_end(TOPIC, 0);
            found.len() >= count
        });
        let wanted: Vec<_> = (0..count).map(|n| (n as i64, format!("order-{n:04}"))).collect();
        assert_eq!(found, wanted);
    }
}

fn replace(from: &Path, to: &Path) {
    let _ = fs::remove_dir_all(to);
    fs::rename(from, to).unwrap();
}

fn copy(from: &Path, to: &Path) {
    let mut command = Command::new("cp");
    command.arg("-a").args([from, to]);
    run(command, b"").success();
}

/// Whether a file below `dir` has this text.
fn is_kept_below(dir: &Path, text: &str) -> bool {
    let mut command = Command::new("grep");
    command.args(["-rqsa", text]).arg(dir);
    run(command, b"").status.success()
}

#[test]
fn older_card_does_not_decide_after_a_power_cut() {
    let mut machines = Machines::with_unsynced_replicas(&[1, 2, 3]);
    copy(&machines.disk(3), &machines.aside());
    machines.write(10);
    machines.cut_power();
    machines.lose_tail(1, 3);
    replace(&machines.aside(), &machines.disk(3));
    [1, 2, 3].into_iter().for_each(|id| machines.start(id, &[]));
    machines.assert_records(&[1, 2, 3], 20);
}

#[test]
fn card_from_just_before_the_topic_does_not_lead_after_a_power_cut() {
    let mut machines = Machines::with_replicas(&[1, 2, 3]);
    machines.cut_power();
    // Such a card has the current run number, and no trace of the topic.
    let mut erase = Command::new("sh");
    erase.args(["-c", "rm -rf orders-0 ./*-checkpoint && sed -i /orders/d partition-inventory"]);
    erase.current_dir(machines.disk(1));
    run(erase, b"").success();
    [1, 2, 3].into_iter().for_each(|id| machines.start(id, &[]));
    machines.assert_records(&[1, 2, 3], 10);
}

#[test]
fn older_card_with_a_former_topic_does_not_lead_after_a_power_cut() {
    Machines::with_card_of_former_topic(&[1, 2, 3]).assert_records(&[1, 2, 3], 15);
}

#[test]
fn folder_of_a_former_topic_counts_as_a_missing_log() {
    let mut machines = Machines::with_card_of_former_topic(&[1, 2]);
    for lines in [&[TOPIC_IDS][..], &[TOPIC_IDS, ACCEPT_LOSS]] {
        machines.await_wait(1, 2);
        machines.stop(&[2]);
        machines.start(2, lines);
    }
    machines.assert_records(&[1, 2], 15);
}

#[test]
fn stop_before_the_registration_does_not_hide_a_power_cut() {
    let mut machines = Machines::with_unsynced_replicas(&[1, 2]);
    machines.cut_power();
    machines.lose_tail(1, 3);
    machines.start_and_stop_unregistered(1);
    machines.start(1, &[]);
    machines.await_wait(1, 2);
    machines.start(2, &[]);
    machines.assert_records(&[1, 2], 10);
}

#[test]
fn stop_before_the_registration_does_not_hide_a_shortened_log() {
    let mut machines = Machines::with_unsynced_replicas(&[1, 2]);
    machines.stop(&[2, 1]);
    machines.lose_tail(1, 3);
    machines.start_and_stop_unregistered(1);
    machines.start(1, &[]);
    machines.await_wait(1, 2);
    machines.start(2, &[]);
    machines.assert_records(&[1, 2], 10);
}

#[test]
fn older_card_of_the_only_replica_is_reported() {
    let mut machines = Machines::with_replicas(&[1]);
    machines.stop(&[1]);
    copy(&machines.disk(1), &machines.aside());
    machines.start(1, &[]);
    machines.write(5);
    machines.stop(&[1]);
    replace(&machines.aside(), &machines.disk(1));
    machines.start(1, &[]);
    machines.await_line(1, "are an older copy, and have no other replica");
    machines.assert_records(&[1], 10);
}

#[test]
fn new_card_after_a_power_cut_catches_up() {
    let mut machines = Machines::with_unsynced_replicas(&[1, 2, 3]);
    machines.cut_power();
    machines.lose_tail(1, 3);
    fs::remove_dir_all(machines.disk(3)).unwrap();
    [1, 2, 3].into_iter().for_each(|id| machines.start(id, &[]));
    machines.assert_records(&[1, 2, 3], 10);
}

#[test]
fn two_of_three_continue_when_a_card_has_died_in_the_power_cut() {
    let mut machines = Machines::with_unsynced_replicas(&[1, 2, 3]);
    machines.cut_power();
    machines.lose_tail(1, 3);
    [1, 2].into_iter().for_each(|id| machines.start(id, &["unclean.recovery.timeout.ms=1000"]));
    machines.assert_records(&[1, 2], 10);
    machines.await_line(2, "The log of broker 3 was not compared");
}

#[test]
fn unclean_election_takes_the_most_complete_log() {
    let mut machines = Machines::with_unsynced_replicas(&[1, 2, 3]);
    machines.cut_power();
    machines.lose_tail(1, 3);
    [1, 2].into_iter().for_each(|id| machines.start(id, &["unclean.recovery.timeout.ms=-1"]));
    machines.await_wait(2, 3);
    let election = "kafka-leader-election --election-type unclean --topic orders --partition 0";
    wait_until("the election to succeed", || machines.tool(election).status.success());
    machines.assert_records(&[1, 2], 10);
}

/// Returns machines that are off, of which broker 1 has 20 records and broker 2 only the first 10.
fn stopped_with_a_stale_follower(mut machines: Machines) -> Machines {
    machines.stop(&[2]);
    machines.await_isr(&[1]);
    machines.write(10);
    machines.stop(&[1]);
    machines
}

#[test]
fn partition_waits_for_an_absent_disk_through_two_starts() {
    let mut machines = stopped_with_a_stale_follower(Machines::with_replicas(&[1, 2]));
    replace(&machines.disk(1), &machines.aside());
    machines.start(2, &[]);
    for _ in 0..2 {
        machines.start(1, &[]);
        machines
            .await_line(1, "partitions that ZooKeeper knows on broker 1 are not there (orders-0)");
        machines.await_wait(2, 1);
        machines.stop(&[1]);
    }
    machines.stop(&[2]);
    replace(&machines.aside(), &machines.disk(1));
    machines.start(1, &[]);
    machines.assert_records(&[1], 20);
}

#[test]
fn log_that_has_not_caught_up_does_not_speak_for_an_absent_disk() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.stop(&[2]);
    replace(&machines.disk(2), &machines.aside());
    // Broker 1 is registered and answers no fetch, so broker 2 begins a log that stays empty.
    machines.stop(&[1]);
    machines.start(3, &[]);
    let long_session = "zookeeper.session.timeout.ms=10000";
    machines.start(1, &[long_session]);
    machines.await_isr(&[1]);
    let (_, mut leader) = machines.running.remove(&1).unwrap();
    leader.signal(Signal::SIGSTOP);
    machines.start(2, &[]);
    wait_until("a log to be begun or awaited", || {
        machines.disk(2).join("orders-0").exists()
            || machines.state().is_some_and(|(leader, _)| leader < 0)
    });
    leader.kill();
    machines.stop(&[2]);
    machines.start(2, &[]);
    fs::remove_dir_all(machines.disk(1)).unwrap();
    machines.start(1, &[long_session, ACCEPT_LOSS]);
    machines.await_wait(1, 2);
    machines.stop(&[2]);
    replace(&machines.aside(), &machines.disk(2));
    machines.start(2, &[]);
    machines.assert_records(&[1, 2], 10);
}

#[test]
fn lost_folder_is_given_up_by_the_key_and_then_follows() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.stop(&[2, 1]);
    fs::remove_dir_all(machines.disk(1).join("orders-0")).unwrap();
    [2, 1].into_iter().for_each(|id| machines.start(id, &[]));
    assert!(machines.await_wait(2, 1).contains("kafka-recover.sh"));
    machines.stop(&[1]);
    machines.start(1, &[ACCEPT_LOSS]);
    machines.assert_records(&[1, 2], 10);
}

#[test]
fn log_whose_segments_were_removed_does_not_lead() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.stop(&[2, 1]);
    for file in fs::read_dir(machines.disk(1).join("orders-0")).unwrap() {
        fs::remove_file(file.unwrap().path()).unwrap();
    }
    [1, 2].into_iter().for_each(|id| machines.start(id, &[]));
    machines.assert_records(&[1, 2], 10);
}

#[test]
fn disk_that_was_given_up_by_mistake_keeps_its_records() {
    let mut machines = stopped_with_a_stale_follower(Machines::with_replicas(&[1, 2]));
    replace(&machines.disk(1), &machines.aside());
    machines.start(2, &[]);
    machines.start(1, &[ACCEPT_LOSS]);
    machines.assert_records(&[1, 2], 10);
    machines.stop(&[1]);
    replace(&machines.aside(), &machines.disk(1));
    machines.start(1, &[]);
    machines.assert_records(&[1, 2], 10);
    assert!(is_kept_below(&machines.disk(1), "order-0019"));
}

/// Stops both brokers, and gives broker 1, which stops last, an older copy of its disk.
fn put_back_an_older_card(machines: &mut Machines) {
    machines.stop(&[2, 1]);
    copy(&machines.disk(1), &machines.aside());
    [1, 2].into_iter().for_each(|id| machines.start(id, &[]));
    machines.await_isr(&[1, 2]);
    machines.write(10);
    machines.stop(&[2, 1]);
    replace(&machines.aside(), &machines.disk(1));
}

#[test]
fn older_card_waits_for_the_other_replica() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    put_back_an_older_card(&mut machines);
    machines.start(1, &[]);
    machines.await_wait(1, 2);
    machines.start(2, &[]);
    machines.assert_records(&[1, 2], 20);
}

#[test]
fn most_complete_log_leads_under_apaches_controller() {
    let java = java_or_skip!();
    for version in first_or_all(["3.9.2", "2.7.0"]) {
        let mut machines = Machines::new();
        let (dir, connect) =
            (machines.dir.path().join("java"), machines.zookeeper_config.connect_string());
        // Its session must not end on a busy machine, or one of ours becomes the controller.
        let _controller = JavaBroker::start(java, version, &dir, 9, &connect, &LINES[1..]);
        machines.add_replicas(&[1, 2]);
        put_back_an_older_card(&mut machines);
        // Broker 2 is registered when it is elected, so no registration makes the controller act.
        [2, 1].into_iter().for_each(|id| machines.start(id, &[]));
        machines.assert_records(&[1, 2], 20);
        machines.write(5);

        machines.stop(&[2, 1]);
        replace(&machines.disk(1), &machines.aside());
        [1, 2].into_iter().for_each(|id| machines.start(id, &[]));
        machines.await_wait(2, 1);
        machines.await_empty_isr();
        machines.recover("--topic orders --accept-loss --execute");
        machines.assert_records(&[1, 2], 25);
        let known = machines.client(1).call(5, &metadata(TOPIC, false)).unwrap();
        assert_eq!(known.controller_id, 9);
    }
}

#[test]
fn apaches_replica_keeps_the_only_copy_in_an_unclean_election() {
    let java = java_or_skip!();
    let mut machines = Machines::new();
    machines.start(1, &[]);
    let (dir, connect) =
        (machines.dir.path().join("java"), machines.zookeeper_config.connect_string());
    let start_java = || JavaBroker::start(java, "3.9.2", &dir, 2, &connect, &LINES[1..]);
    let mut apaches = start_java();
    wait_until("the topic to be created", || {
        machines.client(1).call(4, &create_on(TOPIC, [vec![1, 2]])).unwrap();
        machines.state().is_some()
    });
    machines.await_isr(&[1, 2]);
    machines.write(10);
    apaches.process.stop();
    machines.await_isr(&[1]);
    machines.stop(&[1]);
    fs::remove_dir_all(machines.disk(1)).unwrap();
    machines.start(1, &[ACCEPT_LOSS]);
    machines.await_wait(1, 2);
    let _apaches = start_java();
    machines.await_line(1, "do not report their logs (broker 2)");
    let election = "kafka-leader-election --election-type unclean --topic orders --partition 0";
    wait_until("the election to succeed", || machines.tool(election).status.success());
    assert_eq!(machines.await_isr(&[1, 2]), 2);
    assert!(is_kept_below(&machines.disk(1), "order-0009"));
}

#[test]
fn folder_without_an_id_does_not_take_over_the_next_topic_of_its_name() {
    // The folder of another cluster stands for that of a deleted topic. Each restart raises its epoch.
    let mut former = Machines::with_replicas(&[2, 1]);
    for _ in 0..3 {
        former.stop(&[1]);
        former.start(1, &[]);
        former.await_isr(&[1, 2]);
        former.write(10);
    }
    former.stop(&[1, 2]);
    let folder = former.disk(2).join("orders-0");
    fs::remove_file(folder.join("partition.metadata")).unwrap();
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.stop(&[2]);
    machines.await_isr(&[1]);
    replace(&folder, &machines.disk(2).join("orders-0"));
    machines.start(2, &[]);
    machines.assert_records(&[1, 2], 10);
    assert!(is_kept_below(&machines.disk(2), "order-0039"));
}

#[test]
fn folder_that_was_set_aside_does_not_stand_in_for_a_missing_log() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    let folder = machines.disk(1).join("orders-0");
    copy(&folder, &machines.aside());
    machines.write(10);
    machines.stop(&[2, 1]);
    let text = fs::read_to_string(folder.join("partition.metadata")).unwrap();
    let id: Uuid = text.rsplit(' ').next().unwrap().trim().parse().unwrap();
    let id: String = id.0.iter().map(|byte| format!("{byte:02x}")).collect();
    replace(&machines.aside(), &machines.disk(1).join(format!("orders-0.{id}-stray")));
    fs::remove_dir_all(folder).unwrap();
    [1, 2].into_iter().for_each(|id| machines.start(id, &[]));
    machines.await_wait(2, 1);
    machines.stop(&[1]);
    machines.start(1, &[ACCEPT_LOSS]);
    machines.assert_records(&[1, 2], 20);
}

#[test]
fn replicas_compare_the_logs_that_they_take_back() {
    let mut machines = stopped_with_a_stale_follower(Machines::with_replicas(&[1, 2]));
    let topic_id = |machines: &Machines| {
        let text = fs::read_to_string(machines.disk(1).join("orders-0/partition.metadata"));
        text.unwrap().rsplit(' ').next().unwrap().trim().to_owned()
    };
    let former_id = topic_id(&machines);
    drop(machines.zookeeper.take());
    fs::remove_dir_all(machines.zookeeper_config.data_dir()).unwrap();
    machines.zookeeper = Some(machines.zookeeper_config.start_ours());
    [1, 2]
        .into_iter()
        .for_each(|id| fs::remove_file(machines.disk(id).join("meta.properties")).unwrap());
    machines.add_replicas(&[1, 2]);
    // The stale replica is the last one in the ISR of the other topic.
    machines.stop(&[1, 2]);
    let (path, version) = ("/brokers/topics/orders", -1);
    let mut client = ZkClient::connect(machines.zookeeper_config.addr(), 30_000).unwrap();
    let znode = String::from_utf8(client.synced(path).unwrap().unwrap()).unwrap();
    let data = znode.replace(&topic_id(&machines), &former_id);
    client.must(OpCode::SetData, &SetDataRequest { path, data: Some(data.as_bytes()), version });
    machines.start(2, &[]);
    machines.await_wait(2, 1);
    machines.start(1, &[]);
    machines.assert_records(&[1, 2], 20);
}

#[test]
fn topic_that_was_created_while_a_machine_hung_is_not_missing() {
    let mut machines = Machines::new();
    let disks = format!("log.dirs={0}/a,{0}/b", machines.dir.path().display());
    machines.start(1, &[]);
    machines.start(2, &[&disks]);
    wait_until("both brokers to be known", || {
        machines.client(1).call(5, &metadata(TOPIC, false)).unwrap().brokers.len() == 2
    });
    let (_, mut hung) = machines.running.remove(&2).unwrap();
    hung.signal(Signal::SIGSTOP);
    let mut create = create_on(TOPIC, [vec![2]]);
    create.timeout_ms = 0;
    machines.client(1).call(4, &create).unwrap();
    wait_until("the partition to have a state", || machines.state().is_some());
    hung.kill();
    machines.start(2, &[&disks]);
    machines.write(1);
    machines.assert_records(&[2], 1);
}

#[test]
fn first_broker_to_start_is_not_taken_for_a_cluster_of_one() {
    let mut machines = Machines::with_replicas(&[1]);
    machines.start(2, &[]);
    let create = "kafka-topics --create --topic other --replica-assignment 2";
    wait_until("the topic to be created", || machines.tool(create).status.success());
    machines.stop(&[1, 2]);
    replace(&machines.disk(1), &machines.aside());
    machines.start(1, &[]);
    machines.await_line(1, "This broker does not lead them");
    wait_until("the partition to have no leader", || {
        machines.state().is_some_and(|(leader, _)| leader < 0)
    });
    assert!(!machines.disk(1).join("orders-0").exists());
}

#[test]
fn partition_that_was_moved_after_the_backup_of_zookeeper_keeps_its_records() {
    let reassign = |machines: &Machines, replicas: &[i32]| {
        let partition = serde_json::json!({ "topic": TOPIC, "partition": 0, "replicas": replicas });
        let plan = machines.dir.path().join("plan.json");
        fs::write(&plan, format!(r#"{{"version":1,"partitions":[{partition}]}}"#)).unwrap();
        wait_until("the reassignment to begin", || {
            let mut command = Command::new(binary("kafka-tools"));
            command.args(["kafka-reassign-partitions", "--execute", "--reassignment-json-file"]);
            command.arg(&plan).args(["--bootstrap-server", &machines.running[&2].0.bootstrap()]);
            run(command, b"").status.success()
        });
    };
    let mut machines = Machines::with_replicas(&[1]);
    copy(&machines.zookeeper_config.data_dir(), &machines.aside());
    machines.start(2, &[]);
    reassign(&machines, &[2]);
    wait_until("the log to move", || !machines.disk(1).join("orders-0").exists());
    machines.stop(&[1, 2]);
    drop(machines.zookeeper.take());
    replace(&machines.aside(), &machines.zookeeper_config.data_dir());
    machines.zookeeper = Some(machines.zookeeper_config.start_ours());
    [2, 1].into_iter().for_each(|id| machines.start(id, &[]));
    machines.await_line(1, "This broker does not lead them");
    machines.await_listed("first add that broker to the replicas");
    reassign(&machines, &[1, 2]);
    machines.await_listed("With --accept-loss, broker 2 leads with offsets 0 to 9.");
    machines.await_empty_isr();
    machines.recover("--topic orders --accept-loss --execute");
    machines.assert_records(&[1, 2], 10);
}
