//! `--alter --replication-factor`, `--balance` and `--drain` on running brokers, ours and Apache's.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, Cluster, Load, RawKafka, metadata};
use harness::peers::{JavaBroker, broker_count, java};
use harness::proc::{Finished, Process, binary, run, skipped, wait_until};
use harness::zk::{Kind, ZkConfig};
use proto::kafka::messages::metadata::MetadataResponsePartition;

const FAST: &str = "1000000000";

/// The tools, with the address of one broker.
#[derive(Clone, Copy)]
struct Tools(SocketAddr);

impl Tools {
    fn command(self, line: &str) -> Command {
        let mut command = Command::new(binary("kafka-tools"));
        command.args(format!("kafka-{line} --bootstrap-server {}", self.0).split(' '));
        command
    }

    fn run(self, line: &str) -> Finished {
        run(self.command(line), b"")
    }

    #[track_caller]
    fn prints(self, line: &str, code: i32, parts: &[&str]) {
        let finished = self.run(line);
        let text = format!("{}{}", finished.stdout, finished.stderr);
        let has_all = parts.iter().all(|part| text.contains(part));
        assert!(
            finished.status.code() == Some(code) && has_all,
            "{line}: {}\n{text}",
            finished.status
        );
    }

    /// Starts a command, and returns when one of its reassignments runs.
    fn begin(self, line: &str, log: &Path) -> Process {
        let mut tool = Process::spawn("the tool", self.command(line), log);
        wait_until("a reassignment to begin", || {
            let listed = self.run("reassign-partitions --list").stdout;
            listed.contains("adding") || tool.exited().is_some()
        });
        tool
    }

    fn partitions(self, topic: &str) -> Vec<MetadataResponsePartition> {
        let mut broker = RawKafka::connect(self.0).unwrap();
        let mut response = broker.call(7, &metadata(topic, false)).unwrap();
        response.topics.remove(0).partitions
    }

    fn create(self, topic: &str, assignment: &str) {
        self.run(&format!("topics --create --topic {topic} --replica-assignment {assignment}"))
            .success();
        RawKafka::connect(self.0).unwrap().await_leaders(topic);
    }

    /// Writes `count` records of 1,000 bytes to all partitions, in small batches.
    fn fill(self, topic: &str, count: usize) {
        let records: String = (0..count).map(|key| format!("{key}\t{key:01000}\n")).collect();
        let line = format!(
            "console-producer --topic {topic} --property parse.key=true --request-timeout-ms 120000"
        );
        run(self.command(&line), records.as_bytes()).success();
    }

    #[track_caller]
    fn assert_records(self, topic: &str, count: usize) {
        let read = self.run(&format!(
            "console-consumer --topic {topic} --from-beginning --max-messages {count}"
        ));
        let mut numbers: Vec<usize> =
            read.success().lines().map(|line| line.parse().unwrap()).collect();
        numbers.sort_unstable();
        assert!(numbers.into_iter().eq(0..count));
    }

    /// Waits until this broker's metadata has these numbers of replicas on the brokers 1 to 3.
    #[track_caller]
    fn wait_for_counts(self, topic: &str, counts: [usize; 3]) {
        wait_until(&format!("{topic} to have {counts:?} replicas"), || {
            let partitions = self.partitions(topic);
            let count =
                |id| partitions.iter().filter(|one| one.replica_nodes.contains(&id)).count();
            [1, 2, 3].map(count) == counts
        });
    }

    #[track_caller]
    fn wait_for_leaders(self, topic: &str, counts: [usize; 3]) {
        wait_until(&format!("{topic} to have {counts:?} leaders"), || {
            let partitions = self.partitions(topic);
            [1, 2, 3].map(|id| partitions.iter().filter(|one| one.leader_id == id).count())
                == counts
        });
    }

    #[track_caller]
    fn wait_for_no_throttle(self) {
        for kind in ["topics", "brokers"] {
            wait_until(&format!("{kind} to have no throttle"), || {
                let described = self.run(&format!("configs --describe --entity-type {kind}"));
                !described.success().contains("throttled")
            });
        }
    }
}

#[test]
fn growth_and_drain_lose_no_record_through_kills() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let lines = [
        "offsets.topic.replication.factor=1",
        "min.insync.replicas=1",
        "auto.leader.rebalance.enable=false",
        "replica.lag.time.max.ms=60000",
        // A throttle acts between fetches.
        "replica.fetch.max.bytes=20000",
    ];
    let mut cluster = Cluster::local(dir, &lines);
    let tools = Tools(cluster.addrs()[&1]);
    cluster.start(1, Kind::Ours);
    cluster.wait_in_sync();
    tools.create("t", "1,1,1,1,1,1");
    tools.create("ballast", "1,1,1");
    tools.fill("ballast", 1500);
    let load = Load::start(&cluster.addrs(), "t", 6);
    cluster.start(2, Kind::Ours);
    cluster.wait_in_sync();
    // Without a file the doctor would read those of the servers of other tests.
    let doctor = format!("doctor --config {}", dir.join("broker1/server.properties").display());
    let Finished { stdout: advice, stderr, status } = tools.run(&doctor);
    assert!(
        advice.contains("Broker 2 has no replicas") && advice.contains(" --balance --execute"),
        "{status}: {advice}{stderr}"
    );

    // The tool is killed, and the same command continues.
    let grow = "topics --alter --topic .* --replication-factor 2 --throttle";
    tools.begin(&format!("{grow} 1000"), &dir.join("grow.log")).kill();
    let ends = ["The throttle is removed.", "Topic t has the replication factor 2."];
    tools.prints(&format!("{grow} {FAST}"), 0, &ends);
    tools.wait_for_counts("t", [6, 6, 0]);
    tools.wait_for_no_throttle();
    load.wait_for(3);

    cluster.start(3, Kind::Ours);
    cluster.wait_in_sync();
    let preview = ["3       0 -> 8          0 -> 4", "Nothing was changed."];
    tools.prints("reassign-partitions --balance", 0, &preview);
    tools.prints(
        "reassign-partitions --balance --execute",
        0,
        &[preview[0], "The cluster is balanced."],
    );
    tools.wait_for_counts("t", [4, 4, 4]);
    tools.wait_for_leaders("t", [2, 2, 2]);
    tools.prints("reassign-partitions --balance", 0, &["The plan is empty"]);
    load.wait_for(3);

    // The controller is killed while it copies, and the tool continues by itself.
    let line = "reassign-partitions --drain 3 --execute --throttle 1000";
    let mut drain = tools.begin(line, &dir.join("drain.log"));
    cluster.kill(1);
    load.wait_for(3);
    cluster.start(1, Kind::Ours);
    let rates =
        ["leader", "follower"].map(|side| format!("{side}.replication.throttled.rate={FAST}"));
    for id in cluster.ids() {
        let line = format!("configs --alter --broker {id} --add-config {}", rates.join(","));
        wait_until("a higher throttle", || tools.run(&line).status.success());
    }
    assert!(drain.wait().success(), "{}", drain.log());
    assert!(
        drain.log().contains("Broker 3 has no replicas, and may be stopped."),
        "{}",
        drain.log()
    );
    cluster.kill(3);
    tools.wait_for_counts("t", [6, 6, 0]);
    tools.wait_for_counts("__consumer_offsets", [3, 3, 0]);
    cluster.wait_in_sync();
    load.wait_for(3);
    load.finish();
    tools.assert_records("ballast", 1500);
}

#[test]
fn dead_broker_is_drained_and_unsafe_plans_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = |id: i32, lines: &[&str]| {
        let folder = dir.path().join(id.to_string());
        BrokerConfig::new(&folder, id, &zookeeper.connect_string(), lines)
    };
    let no_room = "log.dir.min.free.bytes=1000000000000000000";
    let configs = [config(1, &[]), config(2, &[]), config(3, &[]), config(4, &[no_room])];
    let mut brokers = configs.each_ref().map(BrokerConfig::start);
    let tools = Tools(configs[0].addr());
    let wait_for_brokers =
        |count| wait_until("the brokers", || broker_count(tools.0) == Some(count));
    wait_for_brokers(4);
    tools.create("t", "3:1,2:3");
    tools.create("alone", "3");
    tools.create("stuck", "1");
    tools.fill("t", 20);
    tools.fill("stuck", 3000);
    let strict = "configs --alter --topic t --add-config min.insync.replicas=2";
    tools.run(strict).success();
    wait_until("the topic's minimum", || {
        tools.run("topics --describe --topic t").stdout.contains("replicas=2")
    });
    let alter = "topics --alter --topic t --replication-factor";
    for (line, message) in [
        (format!("{alter} 1"), "Topic t has min.insync.replicas=2"),
        (format!("{alter} 5"), "Replication factor: 5 larger than available brokers: 4."),
        (format!("{alter} 4"), "has 0 B free above log.dir.min.free.bytes"),
        (format!("{alter} 0"), "must be between 1 and 32767"),
        (format!("{alter} 3 --throttle 0"), "no replica would be copied"),
        ("reassign-partitions --drain 2,3,4 --execute".into(), "would leave 1 running broker"),
        ("reassign-partitions --drain , --execute".into(), "needs the ids of brokers"),
        ("reassign-partitions --drain 9".into(), "Broker 9 is not registered and has no replicas"),
        (
            "reassign-partitions --drain 2,9 --execute".into(),
            "Broker 9 is not registered and has no replicas",
        ),
    ] {
        tools.prints(&line, 1, &[message]);
    }
    tools.wait_for_counts("t", [1, 1, 2]);
    brokers[3].stop();
    wait_for_brokers(3);

    // Broker 3 is lost while it copies a partition.
    let grow = "topics --alter --topic stuck --replication-factor 3 --throttle 1000";
    tools.begin(grow, &dir.path().join("grow.log")).kill();
    brokers[2].kill();
    wait_for_brokers(2);
    let drain = format!("reassign-partitions --drain 3 --execute --throttle {FAST}");
    tools.prints(&drain, 1, &["Topic stuck has 3 replicas"]);
    let shrink = "topics --alter --topic stuck --replication-factor 2";
    tools.prints(shrink, 0, &["Replication is throttled for stuck."]);
    let shrink = format!("{shrink} --throttle {FAST}");
    tools.prints(&shrink, 0, &["Topic stuck has the replication factor 2."]);
    tools.wait_for_counts("stuck", [1, 1, 0]);
    tools.prints(&drain, 1, &["1 partition without a leader: alone-0.", "kafka-recover.sh"]);
    tools.wait_for_counts("t", [2, 2, 0]);
    tools.wait_for_counts("alone", [0, 0, 1]);
    tools.wait_for_no_throttle();
    tools.assert_records("t", 20);

    // The last replica of broker 3 belongs to a deleted topic, and the advice frees its name.
    tools.run("topics --delete --topic alone").success();
    let waiting = ["the deletion of alone waits for broker 3"];
    tools.prints("reassign-partitions --drain 3", 0, &waiting);
    tools.prints(&drain, 1, &waiting);
    let empty = BrokerConfig::new(&dir.path().join("empty"), 3, &zookeeper.connect_string(), &[]);
    let _substitute = empty.start();
    wait_until("the end of the deletion", || {
        tools.run("topics --create --topic alone --replica-assignment 1").status.success()
    });
    tools.prints(&drain, 0, &["may be stopped"]);
}

#[test]
fn apaches_brokers_grow_shrink_balance_and_drain() {
    let java = match java() {
        Ok(java) => java,
        Err(why) => return skipped(&why),
    };
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let brokers = [1, 2].map(|id| {
        let folder = dir.path().join(id.to_string());
        JavaBroker::start(java, "3.9.2", &folder, id, &zookeeper.connect_string(), &[])
    });
    let tools = Tools(brokers[0].addr());
    wait_until("both brokers", || broker_count(tools.0) == Some(2));
    tools.create("t", "1,1,1,1");
    tools.fill("t", 100);
    let alter = "topics --alter --topic t --replication-factor";
    tools.prints(
        &format!("{alter} 2 --throttle {FAST}"),
        0,
        &["t-3: 1 -> 1,2 (copies ", " KiB)", "The throttle is removed."],
    );
    tools.wait_for_counts("t", [4, 4, 0]);
    tools.wait_for_no_throttle();
    tools.prints("reassign-partitions --balance --execute", 0, &["copied 0 B of 0 B"]);
    tools.wait_for_leaders("t", [2, 2, 0]);
    tools.prints(&format!("{alter} 1"), 0, &[]);
    tools.wait_for_counts("t", [2, 2, 0]);
    tools.prints("reassign-partitions --drain 1 --execute", 0, &["may be stopped"]);
    tools.wait_for_counts("t", [0, 4, 0]);
    tools.assert_records("t", 100);
}
