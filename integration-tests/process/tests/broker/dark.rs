//! Machines that go dark, with the files of `conf/cluster` and a short lease. A broker on one is replaced long before its
//! ZooKeeper session ends, and has stopped by then. A broker that keeps ZooKeeper is not replaced.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test, which also measures"
)]

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use harness::broker::{RawKafka, create_on, metadata, produce};
use harness::netns::{Net, unavailable};
use harness::proc::{Process, binary, repo_root, run, skipped, wait_until};
use harness::zk::four_letter;
use proto::kafka::ErrorCode;
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;
use proto::records::{BatchBuilder, BatchOptions};

/// A session outlasts each wait of a test, so only the end of a lease can replace a broker.
const SESSION: Duration = Duration::from_mins(10);

const NAMES: [&str; 3] = ["pi-node13", "pi-node14", "pi-node15"];

/// Each of three machines has a ZooKeeper server and a broker.
struct Cluster {
    dir: PathBuf,
    zookeepers: Vec<Process>,
    brokers: Vec<Process>,
    // goes after what runs on it
    net: Net,
}

impl Cluster {
    /// Machine 1 has the controller, machine 2 the topics' leader, and machine 3 ZooKeeper's leader. `lines` are for all
    /// brokers.
    fn start(dir: &Path, lines: &str) -> Self {
        let net = Net::new(3).unwrap();
        net.enter();
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for (id, name) in (1..).zip(NAMES) {
            hosts += &format!("{} {name}\n", net.addr(id));
        }
        fs::write(dir.join("hosts"), hosts).unwrap();
        let mut cluster =
            Self { dir: dir.to_owned(), zookeepers: Vec::new(), brokers: Vec::new(), net };
        for id in [1, 3, 2] {
            cluster.start_zookeeper(id);
            if id == 3 {
                cluster.await_mode(3, "leader");
            }
        }
        cluster.await_mode(2, "follower");
        for id in 1..=3 {
            cluster.start_broker(id, lines);
        }
        cluster.create("t", &[2, 3, 1]);
        cluster.await_all_in_sync();
        assert_eq!(cluster.state(3), (1, 2, 3));
        cluster
    }

    fn create(&self, topic: &str, replicas: &[i32]) {
        let mut broker = self.connect(1);
        wait_until("the topic to be made", || {
            let made = broker.call(5, &create_on(topic, [replicas.to_vec()])).unwrap();
            let code = made.topics[0].error_code;
            [ErrorCode::NONE, ErrorCode::TOPIC_ALREADY_EXISTS].contains(&code)
        });
    }

    /// The answer of a broker to a write with `acks=1`.
    fn write(&self, id: u8, topic: &str) -> ErrorCode {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(0, None, Some(b"x"), std::iter::empty());
        let request = produce(topic, 1, batch.build().unwrap());
        let answer = self.connect(id).call(8, &request).unwrap();
        answer.responses[0].partition_responses[0].error_code
    }

    /// The answer of a broker to a request for a group's offsets.
    fn fetch_offsets(&self, id: u8) -> ErrorCode {
        let request = OffsetFetchRequest { group_id: "g".into(), ..Default::default() };
        self.connect(id).call(5, &request).unwrap().error_code
    }

    fn spawn(&self, id: u8, program: &str, config: &Path) -> Process {
        let mut command = Command::new(binary(program));
        command.arg(config).env_remove("LOG_DIR");
        let command = self.net.with_names(&self.dir.join("hosts"), &command);
        let log = self.dir.join(format!("{program}-{id}.out"));
        Process::spawn(program, self.net.on_host(id, &command), &log)
    }

    fn start_zookeeper(&mut self, id: u8) {
        let data = self.dir.join(format!("zookeeper-{id}"));
        fs::create_dir(&data).unwrap();
        fs::write(data.join("myid"), id.to_string()).unwrap();
        let shipped = repo_root().join("conf/cluster/zoo.cfg");
        let shipped = fs::read_to_string(shipped).unwrap();
        let text = shipped.replace("/opt/zookeeper_data", data.to_str().unwrap());
        let file = self.dir.join(format!("zoo-{id}.cfg"));
        let own = format!("admin.enableServer=false\nmaxSessionTimeout={}\n", SESSION.as_millis());
        fs::write(&file, text + &own).unwrap();
        let process = self.spawn(id, "zk-server", &file);
        self.zookeepers.push(process);
    }

    fn await_mode(&self, id: u8, mode: &str) {
        let addr = SocketAddr::new(self.net.addr(id), 2181);
        wait_until(&format!("server {id} to be {mode}"), || {
            four_letter(addr, "srvr").contains(&format!("Mode: {mode}"))
        });
    }

    fn start_broker(&mut self, id: u8, lines: &str) {
        let name = NAMES[usize::from(id) - 1];
        let shipped = repo_root().join(format!("conf/cluster/{name}/server.properties"));
        let logs = self.dir.join(format!("kafka-{id}"));
        let shipped = fs::read_to_string(shipped).unwrap();
        let mut text = shipped.replace("/opt/kafka_data", logs.to_str().unwrap());
        text += &format!(
            "listeners=PLAINTEXT://{}:9092\nzookeeper.session.timeout.ms={}\nfailover.lease.ms=3000\n{lines}\n",
            self.net.addr(id),
            SESSION.as_millis()
        );
        let file = self.dir.join(format!("{id}.properties"));
        fs::write(&file, text).unwrap();
        let process = self.spawn(id, "broker", &file);
        self.brokers.push(process);
        wait_until("the broker to be known", || {
            let known = self.try_connect(id).ok();
            let known = known.and_then(|mut b| b.call(5, &metadata("none", false)).ok());
            known.is_some_and(|known| known.brokers.len() == usize::from(id))
        });
    }

    fn try_connect(&self, id: u8) -> std::io::Result<RawKafka> {
        RawKafka::connect(SocketAddr::new(self.net.addr(id), 9092))
    }

    fn connect(&self, id: u8) -> RawKafka {
        self.try_connect(id).unwrap()
    }

    /// Controller, leader and count of replicas in sync, as this broker knows them.
    fn state(&self, id: u8) -> (i32, i32, usize) {
        let known = self.connect(id).call(7, &metadata("t", false)).unwrap();
        let topic = known.topics.first();
        let partition = topic.and_then(|topic| topic.partitions.first());
        partition.map_or((-1, -1, 0), |p| (known.controller_id, p.leader_id, p.isr_nodes.len()))
    }

    fn await_all_in_sync(&self) {
        wait_until("all replicas to be in sync", || {
            let states = [1, 2, 3].map(|id| self.state(id));
            states[0].2 == 3 && states.iter().all(|state| *state == states[0])
        });
    }

    /// A machine goes dark, until others have its place, and comes back. `from`: the broker that is asked.
    fn goes_dark(&self, id: u8, from: u8) {
        let begun = Instant::now();
        self.net.cut(id, true);
        wait_until("others to take its place", || {
            let (controller, leader, in_sync) = self.state(from);
            let dark = i32::from(id);
            controller != dark && leader != dark && leader > 0 && in_sync == 2
        });
        let took = begun.elapsed();
        println!("machine {id} is replaced after {took:?}");
        self.net.cut(id, false);
        self.await_all_in_sync();
    }

    /// Packets between two hosts get lost, and no others; or they arrive again.
    fn cut_between(&self, a: u8, b: u8, is_cut: bool) {
        for (from, to) in [(a, b), (b, a)] {
            let (host, addr) = (self.net.host(from), self.net.addr(to).to_string());
            let mut command = Command::new("ip");
            let verb = if is_cut { "replace" } else { "del" };
            command.args(["-n", &host, "neigh", verb, &addr, "dev", "eth0"]);
            if is_cut {
                command.args(["lladdr", "02:00:00:00:00:77", "nud", "permanent"]);
            }
            run(command, b"").success();
        }
    }
}

#[test]
fn dark_machine_is_replaced_before_its_session_ends() {
    if let Some(why) = unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path(), "");
    // a leader, the controller, and ZooKeeper's leader
    cluster.goes_dark(2, 1);
    cluster.goes_dark(1, 3);
    cluster.goes_dark(3, 2);
}

#[test]
fn broker_that_keeps_zookeeper_keeps_its_partitions() {
    if let Some(why) = unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path(), "zookeeper.connect=pi-node15:2181");
    cluster.cut_between(1, 2, true);
    for (watcher, watched) in [(0, 2), (1, 1)] {
        let line = format!("broker {watched} does not answer, and keeps its partitions");
        wait_until(&line, || cluster.brokers[watcher].log().contains(&line));
    }
    let (controller, leader, _) = cluster.state(3);
    assert_eq!((controller, leader), (1, 2));
    assert_eq!(cluster.write(2, "t"), ErrorCode::NONE);
}

#[test]
fn isolated_broker_has_stopped_when_it_is_replaced() {
    if let Some(why) = unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let cluster = Cluster::start(dir.path(), "");
    cluster.create("__consumer_offsets", &[2, 3, 1]);
    cluster.create("single", &[2]);
    wait_until("a write", || cluster.write(2, "single") == ErrorCode::NONE);
    wait_until("the offsets", || cluster.fetch_offsets(2) == ErrorCode::NONE);
    let cut = |is_cut| [1, 3].map(|other| cluster.cut_between(2, other, is_cut));
    cut(true);
    wait_until("the successor", || cluster.write(3, "t") == ErrorCode::NONE);
    assert_eq!(cluster.write(2, "t"), ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(cluster.fetch_offsets(2), ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert_eq!(cluster.state(2).1, 2, "its consumers read on");
    assert_eq!(cluster.write(2, "single"), ErrorCode::NONE);
    cut(false);
    cluster.await_all_in_sync();
    assert_eq!(cluster.connect(2).read_to_end("single", 0).len(), 2);
}
