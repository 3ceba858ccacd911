//! The steps of "Move to KRaft" in `docs/reference/migration.md`: two of our brokers are replaced by Apache's 3.9 and migrated to
//! KRaft, with our zk-server as their ZooKeeper. The first migration is reverted. `scripts/test.sh all` finalizes a second one.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::unwrap_used,
    reason = "a test: starts real processes, prints its progress"
)]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use harness::broker::RawKafka;
use harness::java_or_skip;
use harness::peers::Java;
use harness::proc::{Port, Process, binary, run, wait_until};
use harness::zk::{ZkClient, ZkConfig, ZkServer};
use proto::kafka::messages::metadata::{MetadataRequest, MetadataResponse};

const APACHE: &str = "kafka-3.9.2";
const BROKERS: [usize; 2] = [1, 2];
const MIGRATION: &str = "zookeeper.metadata.migration.enable=true";
/// Apache's channels to the controller share their sensors, and race when the kind of controller changes. After this error, a
/// leader adds no replica to an ISR any more.
const LOST_CHANNEL: &str = "alter-partition-channel-manager]: Error due to\n\
                            java.lang.IllegalArgumentException: A metric named";

/// Program and configuration of a broker.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Mode {
    Ours,
    /// Apache's in ZooKeeper mode, with the migration enabled
    Migrating,
    /// Apache's in KRaft mode
    KRaft,
}

/// Node 0 is the KRaft controller, and the others are the brokers.
struct Cluster {
    processes: [Option<Process>; 3],
    ports: [Port; 3],
    zookeeper: Option<ZkServer>,
    connect: String,
    dir: PathBuf,
    java: Java,
    begun: Instant,
    /// all lines that the topic `kept` has acknowledged
    records: Vec<String>,
    topic_ids: BTreeMap<String, String>,
}

impl Cluster {
    fn new(dir: &Path, java: Java) -> Self {
        let zookeeper = ZkConfig::new(&dir.join("zookeeper")).start_ours();
        let mut cluster = Self {
            processes: [None, None, None],
            ports: [(); 3].map(|()| Port::reserve()),
            connect: zookeeper.connect_string(),
            zookeeper: Some(zookeeper),
            dir: dir.to_owned(),
            java,
            begun: Instant::now(),
            records: Vec::new(),
            topic_ids: BTreeMap::new(),
        };
        for id in BROKERS {
            cluster.start(id, Mode::Ours);
        }
        cluster.wait_in_sync();
        cluster
    }

    fn data_dir(&self, node: usize) -> PathBuf {
        self.dir.join(format!("data{node}"))
    }

    /// Writes the configuration of a node.
    fn write(&self, node: usize, lines: &str) -> PathBuf {
        let file = self.dir.join(format!("{node}.properties"));
        let data = self.data_dir(node);
        fs::write(&file, format!("log.dirs={}\n{lines}\n", data.display())).unwrap();
        file
    }

    fn quorum(&self) -> String {
        format!(
            "controller.quorum.voters=3000@{}\ncontroller.listener.names=CONTROLLER\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT",
            self.ports[0].addr()
        )
    }

    fn broker_file(&self, id: usize, mode: Mode) -> PathBuf {
        let ours = format!("broker.id={id}\nzookeeper.connect={}", self.connect);
        let quorum = self.quorum();
        let of_mode = match mode {
            Mode::Ours => ours,
            Mode::Migrating => {
                format!("{ours}\ninter.broker.protocol.version=3.9\n{MIGRATION}\n{quorum}")
            }
            Mode::KRaft => format!("process.roles=broker\nnode.id={id}\n{quorum}"),
        };
        // The last four lines only save time and memory.
        let lines = format!(
            "{of_mode}\nlisteners=PLAINTEXT://{}\noffsets.topic.replication.factor=2\n\
             offsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0\n\
             log.cleaner.dedupe.buffer.size=2000000\nreplica.fetch.backoff.ms=200",
            self.ports[id].addr()
        );
        self.write(id, &lines)
    }

    fn controller_file(&self, migrates: bool) -> PathBuf {
        let mut lines = format!(
            "process.roles=controller\nnode.id=3000\nlisteners=CONTROLLER://{}\n\
             inter.broker.listener.name=PLAINTEXT\n{}",
            self.ports[0].addr(),
            self.quorum()
        );
        if migrates {
            lines += &format!("\n{MIGRATION}\nzookeeper.connect={}", self.connect);
        }
        self.write(0, &lines)
    }

    fn apache(&self, file: &Path) -> Command {
        let tmp = format!("-Djava.io.tmpdir={}", self.dir.display());
        let options = ["-Dpeer.log=INFO", &tmp];
        let mut command = self.java.command(APACHE, &options, "kafka.Kafka");
        command.arg(file).current_dir(&self.dir);
        command
    }

    /// Starts a node with an empty log, so that `wait_for_log` finds no line of an earlier process.
    fn spawn(&mut self, node: usize, name: &str, command: Command) {
        println!("{:?}: starting {name}", self.begun.elapsed());
        let log = self.dir.join(format!("{node}.log"));
        fs::write(&log, "").unwrap();
        self.processes[node] = Some(Process::spawn(name, command, &log));
    }

    fn stop(&mut self, node: usize) {
        self.processes[node].as_mut().unwrap().stop();
        self.processes[node] = None;
    }

    fn start(&mut self, id: usize, mode: Mode) {
        let file = self.broker_file(id, mode);
        let command = match mode {
            Mode::Ours => ours(&file),
            Mode::Migrating | Mode::KRaft => self.apache(&file),
        };
        self.spawn(id, &format!("broker {id} ({mode:?})"), command);
    }

    fn restart(&mut self, id: usize, mode: Mode) {
        self.stop(id);
        self.start(id, mode);
        self.wait_in_sync();
    }

    fn start_new_controller(&mut self) {
        let id = self.zookeeper_shell("get /cluster/id");
        let id = id.lines().find(|line| line.starts_with('{')).unwrap();
        let id: serde_json::Value = serde_json::from_str(id).unwrap();
        let file = self.controller_file(true);
        let id = format!("--cluster-id={}", id["id"].as_str().unwrap());
        let args = ["format", &id, "--config", file.to_str().unwrap()];
        let formatted = self.java.tool(APACHE, "kafka.tools.StorageTool", &args, "");
        formatted.success();
        self.spawn(0, "the controller", self.apache(&file));
    }

    fn assert_running(&mut self) {
        for process in self.processes.iter_mut().flatten() {
            process.assert_running();
        }
    }

    fn has_logged(&self, node: usize, text: &str) -> bool {
        self.processes[node].as_ref().unwrap().log().contains(text)
    }

    #[track_caller]
    fn wait_for_log(&mut self, node: usize, text: &str) {
        wait_until(text, || {
            self.assert_running();
            self.has_logged(node, text)
        });
    }

    fn metadata(&self, id: usize) -> Option<MetadataResponse> {
        let request = MetadataRequest { topics: None, ..Default::default() };
        let mut broker = RawKafka::connect(self.ports[id].addr()).ok()?;
        broker.call(12, &request).ok()
    }

    fn is_in_sync(&mut self) -> bool {
        self.assert_running();
        let topics = self.topic_ids.len();
        let is_in_sync = |known: MetadataResponse| {
            let mut partitions = known.topics.iter().flat_map(|topic| &topic.partitions);
            known.brokers.len() == BROKERS.len()
                && known.topics.len() >= topics
                && partitions.all(|one| one.leader_id >= 0 && one.isr_nodes.len() == BROKERS.len())
        };
        BROKERS.iter().all(|id| self.metadata(*id).is_some_and(is_in_sync))
    }

    #[track_caller]
    fn wait_in_sync(&mut self) {
        wait_until("both brokers, with all replicas in sync", || self.is_in_sync());
    }

    fn znode(&self, path: &str) -> Option<String> {
        let addr = self.zookeeper.as_ref().unwrap().addr();
        let mut client = ZkClient::connect(addr, 30_000).unwrap();
        let data = client.synced(path).unwrap();
        client.close();
        data.map(|data| String::from_utf8(data).unwrap())
    }

    #[track_caller]
    fn zookeeper_shell(&self, line: &str) -> String {
        let mut shell = Command::new(binary("zk-cli"));
        shell.args(["-noprompt", "-server", &self.connect]);
        shell.args(line.split(' '));
        run(shell, b"").success()
    }

    #[track_caller]
    fn tool(&self, line: &str, stdin: &str) -> String {
        let mut tool = Command::new(binary("kafka-tools"));
        tool.args(line.split(' ')).arg("--bootstrap-server");
        tool.arg(self.ports[1].addr().to_string());
        run(tool, stdin.as_bytes()).success()
    }

    /// Produces a record, and checks everything that the cluster has been given so far.
    #[track_caller]
    fn check(&mut self, stage: &str) {
        println!("{:?}: checking {stage}", self.begun.elapsed());
        let record = format!("{stage}\n");
        let produce = "kafka-console-producer --topic kept --sync --request-required-acks -1";
        self.tool(produce, &record);
        self.records.push(record.clone());

        // Without its committed offset the group would read the first record.
        let consume = "kafka-console-consumer --topic kept --max-messages";
        let next = self.tool(&format!("{consume} 1 --group g --from-beginning"), "");
        assert_eq!(next, record);
        let count = self.records.len();
        let all = format!("{consume} {count} --partition 0 --offset earliest");
        assert_eq!(self.tool(&all, ""), self.records.concat());

        for (entity, setting) in [
            ("topics --entity-name kept", "retention.ms=987654321"),
            ("clients --entity-name slow", "producer_byte_rate=123456"),
        ] {
            let describe = format!("kafka-configs --describe --entity-type {entity}");
            let described = self.tool(&describe, "");
            assert!(described.contains(setting), "{described}");
        }

        self.wait_in_sync();
        let topics = self.metadata(2).unwrap().topics.into_iter();
        let ids = topics.map(|one| (one.name.unwrap().to_string(), format!("{:?}", one.topic_id)));
        let ids: BTreeMap<String, String> = ids.collect();
        for (topic, id) in &self.topic_ids {
            assert_eq!(ids.get(topic), Some(id), "the id of {topic}");
        }
        self.topic_ids = ids;
    }
}

fn ours(file: &Path) -> Command {
    let mut command = Command::new(binary("broker"));
    command.arg(file).env_remove("LOG_DIR");
    command
}

/// Steps 1 and 2 of the page.
fn migrate_metadata(cluster: &mut Cluster) {
    cluster.start_new_controller();
    cluster.restart(1, Mode::Migrating);
    cluster.wait_for_log(0, "Still waiting for ZK brokers [2] to register with KRaft");
    let controller = cluster.znode("/controller").unwrap();
    assert!(!controller.contains("3000,"), "{controller}");
    cluster.restart(2, Mode::Migrating);
    cluster.wait_for_log(0, "Completed migration of metadata from ZooKeeper to KRaft");
    cluster.wait_for_log(0, "to DUAL_WRITE state");
    let controller = cluster.znode("/controller").unwrap();
    assert!(controller.contains("\"brokerid\":3000,"), "{controller}");
}

fn revert(cluster: &mut Cluster) {
    cluster.stop(0);
    cluster.zookeeper_shell("deleteall /controller");
    cluster.zookeeper_shell("deleteall /migration");
    fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    // A broker that has not heard from the new controller waits five minutes for the KRaft controller when it stops.
    wait_until("a broker to be the controller", || cluster.znode("/controller").is_some());
    let epoch = cluster.znode("/controller_epoch").unwrap();
    for id in BROKERS {
        cluster.wait_for_log(id, &format!(" epoch {epoch} with correlation id"));
    }

    cluster.stop(1);
    cluster.start(1, Mode::Ours);
    wait_until("the turn of the second broker", || {
        cluster.is_in_sync() || cluster.has_logged(2, LOST_CHANNEL)
    });
    cluster.restart(2, Mode::Ours);
}

fn migrate_and_revert(dir: &Path, java: Java) -> Cluster {
    let mut cluster = Cluster::new(dir, java);
    let create = "kafka-topics --create --partitions 1 --replication-factor 2 --topic";
    cluster.tool(&format!("{create} kept --config retention.ms=987654321"), "");
    let quota = "kafka-configs --alter --entity-type clients --entity-name slow --add-config";
    cluster.tool(&format!("{quota} producer_byte_rate=123456"), "");
    cluster.check("ours");
    assert_ne!(cluster.topic_ids["kept"], cluster.topic_ids["__consumer_offsets"]);

    let refused = run(ours(&cluster.broker_file(1, Mode::Migrating)), b"");
    let printed = refused.stdout + &refused.stderr;
    assert!(printed.contains("docs/reference/migration.md"), "{printed}");

    migrate_metadata(&mut cluster);
    // The KRaft controller creates this topic, and copies it to ZooKeeper.
    cluster.tool(&format!("{create} newer"), "");
    wait_until("the copy of the new topic in ZooKeeper", || {
        let state = cluster.znode("/brokers/topics/newer/partitions/0/state");
        state.is_some() && cluster.metadata(2).unwrap().topics.len() == 3
    });
    cluster.check("migrated once");
    revert(&mut cluster);
    cluster.check("ours again");
    cluster
}

#[test]
fn cluster_migrates_to_kraft_and_reverts() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    migrate_and_revert(dir.path(), java);
}

#[test]
#[ignore = "a further version of cluster_migrates_to_kraft_and_reverts"]
fn cluster_migrates_to_kraft_after_a_revert() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = migrate_and_revert(dir.path(), java);
    migrate_metadata(&mut cluster);
    for id in BROKERS {
        cluster.restart(id, Mode::KRaft);
    }
    cluster.stop(0);
    let finalized = cluster.apache(&cluster.controller_file(false));
    cluster.spawn(0, "the controller, to finalize", finalized);
    cluster.wait_for_log(0, "Completing the ZK migration");
    cluster.zookeeper = None;
    cluster.check("finalized");
}
