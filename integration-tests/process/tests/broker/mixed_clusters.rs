//! Clusters of our brokers and Apache's, on our own zk-servers: whatever happens to one of them, nothing acknowledged is
//! lost or doubled, committed offsets are kept, clients go on, and all replicas end with the same bytes.
//!
//! By default the cluster has one broker of Apache's, and the seed (`TEST_SEED`) chooses one trouble for each broker, the
//! controller first. `scripts/test.sh all` runs every mixture with every trouble.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: prints what it saw"
)]

use std::path::Path;

use harness::broker::{Cluster, Load, RawKafka};
use harness::peers::{Java, broker_count, is_full_run};
use harness::proc::{skipped, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::Kind;
use harness::{java_or_skip, netns};
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions};

const OURS: Kind = Kind::Ours;
const JAVA27: Kind = Kind::Java("2.7.0");
const JAVA33: Kind = Kind::Java("3.3.1");
const JAVA39: Kind = Kind::Java("3.9.2");

/// Fault of a broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Trouble {
    Killed,
    /// it stands still for longer than its session lasts
    Paused,
    /// its machine is unreachable
    CutOff,
    /// it is stopped and started in order
    Restarted,
}

const TROUBLES: [Trouble; 4] =
    [Trouble::Killed, Trouble::Paused, Trouble::CutOff, Trouble::Restarted];

/// Every cluster of three with one of ours at least. Their order does not matter: each has every role in turn.
fn compositions() -> Vec<[Kind; 3]> {
    let kinds = [OURS, JAVA27, JAVA33, JAVA39];
    let mut all = Vec::new();
    for (at, second) in kinds.iter().enumerate() {
        all.extend(kinds[at..].iter().map(|third| [OURS, *second, *third]));
    }
    all
}

/// Apache's brokers of several versions speak the protocol of the oldest.
fn protocol(kinds: &[Kind]) -> Option<&'static str> {
    let mut versions: Vec<&str> = Vec::new();
    for kind in kinds {
        if let Kind::Java(version) = kind {
            versions.push(version);
        }
    }
    versions.sort_unstable();
    versions.dedup();
    // With the whole protocol of 2.7, Apache's newer brokers make 2.7.0 lose records (KAFKA-13141) and keep a refused
    // change of its ISR pending.
    (versions.len() > 1).then(|| match versions[0] {
        "2.7.0" => "2.7-IV0",
        oldest => oldest,
    })
}

/// Brokers of these kinds, with load on them.
struct Run {
    cluster: Cluster,
    kinds: [Kind; 3],
    load: Load,
    rounds: usize,
}

impl Run {
    fn start(dir: &Path, java: Java, kinds: [Kind; 3]) -> Result<Self, String> {
        println!("{}, {} and {}", kinds[0], kinds[1], kinds[2]);
        let protocol = protocol(&kinds).map(|v| format!("inter.broker.protocol.version={v}"));
        let lines: Vec<&str> = protocol.iter().map(String::as_str).collect();
        // the hosts' network does not reach what Maven fetches on first use
        for kind in kinds {
            if let Kind::Java(version) = kind {
                java.class_path(&format!("kafka-{version}"));
            }
        }
        let mut cluster = Cluster::on_hosts(dir, &lines)?.java(java);
        cluster.start_all(kinds);
        cluster.create("kept", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
        cluster.create("repeated", &[&[2, 1, 3]]);
        cluster.create("moved", &[&[1, 2]]);
        let mut load = Load::start(&cluster.addrs(), "kept", 3);
        load.also_write("repeated", 0, false);
        load.also_write("moved", 0, true);
        Ok(Self { cluster, kinds, load, rounds: 0 })
    }

    /// One broker has trouble and comes back. Meanwhile a topic is deleted; then a partition moves.
    fn trouble(&mut self, id: i32, trouble: Trouble) {
        let Self { cluster, kinds, load, rounds } = self;
        let kind = kinds[id as usize - 1];
        println!("broker {id} ({kind}): {trouble:?}");
        *rounds += 1;
        let doomed = format!("doomed-{rounds}");
        cluster.create(&doomed, &[&[1, 2, 3]]);
        match trouble {
            Trouble::Killed => cluster.kill(id),
            Trouble::Paused => cluster.pause(id, true),
            Trouble::CutOff => cluster.cut(id, true),
            Trouble::Restarted => cluster.stop(id),
        }
        load.wait_for(5);
        cluster.delete(&doomed);
        match trouble {
            Trouble::Killed | Trouble::Restarted => cluster.start(id, kind),
            Trouble::Paused => cluster.pause(id, false),
            Trouble::CutOff => cluster.cut(id, false),
        }
        let controller = cluster.wait_in_sync();
        println!("all are in sync again; broker {controller} is the controller");
        cluster.wait_gone(&doomed);
        let places = [[2, 3], [3, 1], [1, 2]];
        cluster.reassign("moved", &places[(*rounds - 1) % 3]);
        cluster.elect_preferred();
        load.wait_for(5);
    }

    /// The broker that is the controller, or the next one.
    fn next(&mut self, left: &mut Vec<i32>) -> i32 {
        let controller = self.cluster.wait_in_sync();
        let at = left.iter().position(|id| *id == controller);
        left.remove(at.unwrap_or_default())
    }

    fn finish(mut self) {
        self.load.finish();
        for partition in 0..3 {
            self.cluster.check_files("kept", partition);
        }
        for topic in ["repeated", "moved"] {
            self.cluster.check_files(topic, 0);
        }
    }
}

#[test]
fn brokers_of_any_kind_fail_and_come_back() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    if is_full_run() {
        for kinds in compositions() {
            let dir = tempfile::tempdir().unwrap();
            let mut run = Run::start(dir.path(), java, kinds).unwrap();
            for trouble in TROUBLES {
                let mut left = run.cluster.ids();
                while !left.is_empty() {
                    let id = run.next(&mut left);
                    run.trouble(id, trouble);
                }
            }
            run.finish();
        }
        return;
    }
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut random = Rng::new(seed);
    let kinds = [OURS, OURS, JAVA39];
    let dir = tempfile::tempdir().unwrap();
    let mut run = Run::start(dir.path(), java, kinds).unwrap();
    let (mut left, mut troubles) = (run.cluster.ids(), TROUBLES.to_vec());
    while !left.is_empty() {
        let id = run.next(&mut left);
        let trouble = troubles.swap_remove(random.below(troubles.len()));
        run.trouble(id, trouble);
    }
    run.finish();
}

/// Controllers before 2.7 learn through ZooKeeper which replicas are in sync.
#[test]
fn ours_change_their_isr_under_a_controller_of_2_6() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    // no broker's session ends
    let lines = ["zookeeper.session.timeout.ms=60000", "replica.lag.time.max.ms=2000"];
    let mut cluster = Cluster::local(dir.path(), &lines).java(java);
    cluster.start(1, Kind::Java("2.6.3"));
    assert_eq!(cluster.wait_in_sync(), 1);
    cluster.start(2, OURS);
    cluster.start(3, OURS);
    assert_eq!(cluster.wait_in_sync(), 1);
    cluster.create("t", &[&[2, 3, 1]]);
    let mut leader = RawKafka::connect(cluster.addrs()[&2]).unwrap();
    let mut write = || {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(0, None, Some(b"x"), std::iter::empty());
        let written = leader.append("t", batch.build().unwrap());
        assert_eq!(written.error_code, ErrorCode::NONE);
    };
    write();
    cluster.pause(3, true);
    // answered once it has left
    write();
    for (asked, wanted) in [(1, [1, 2].into()), (2, [1, 2].into())] {
        wait_until("the one that stands still to leave", || cluster.in_sync(asked, "t") == wanted);
    }
    cluster.pause(3, false);
    assert_eq!(cluster.wait_in_sync(), 1);
    write();
    cluster.check_files("t", 0);
}

/// Our broker closes the connection for an epoch that it does not know yet, and Apache's controller has to send that request again.
#[test]
fn controller_of_3_9_reaches_each_new_registration_of_ours() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster =
        Cluster::local(dir.path(), &["zookeeper.session.timeout.ms=18000"]).java(java);
    cluster.start(1, JAVA39);
    cluster.wait_in_sync();
    cluster.start(2, OURS);
    cluster.start(3, OURS);
    cluster.wait_in_sync();
    cluster.create("kept", &[&[2, 3, 1], &[3, 2, 1]]);
    let load = Load::start(&cluster.addrs(), "kept", 2);

    cluster.kill(2);
    cluster.start(2, OURS);
    cluster.wait_in_sync();
    cluster.stop(3);
    cluster.start(3, OURS);
    cluster.wait_in_sync();

    cluster.pause(2, true);
    wait_until("the end of the session", || broker_count(cluster.addrs()[&1]) == Some(2));
    cluster.pause(2, false);
    assert_eq!(cluster.wait_in_sync(), 1);
    assert!(cluster.log(2).contains("has expired"));

    cluster.elect_preferred();
    load.wait_for(5);
    load.finish();
    cluster.check_files("kept", 0);
    cluster.check_files("kept", 1);
}
