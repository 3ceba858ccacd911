//! Brokers of ours fetch from leaders, ours and Apache's: what acks=all has acknowledged survives the leader, a broker
//! that was away or has lost its disk catches up, and the files of all replicas are equal.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use bytes::Bytes;
use harness::broker::{BrokerConfig, RawKafka, create_on, fetch, metadata, produce};
use harness::java_or_skip;
use harness::peers::{JavaBroker, first_or_all};
use harness::proc::{Process, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::fetch::FetchRequest;
use proto::kafka::messages::produce::ProduceRequest;
use proto::records::{BatchBuilder, BatchOptions};

const TOPIC: &str = "kept";
const LINES: [&str; 4] = [
    "zookeeper.session.timeout.ms=4000",
    "replica.lag.time.max.ms=5000",
    "controlled.shutdown.retry.backoff.ms=200",
    // the records are old
    "log.retention.ms=-1",
];

fn batch(values: &[String]) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in values {
        let value = Some(value.as_bytes());
        builder.append(1_700_000_000_000, None, value, std::iter::empty());
    }
    builder.build().unwrap().into()
}

/// Leader and in-sync replicas of partition 0, as a broker knows them.
fn state(addr: SocketAddr, topic: &str) -> Option<(i32, Vec<i32>)> {
    let mut broker = RawKafka::connect(addr).ok()?;
    let known = broker.call(5, &metadata(topic, false)).ok()?;
    let partition = known.topics.first()?.partitions.first()?;
    let mut isr = partition.isr_nodes.clone();
    isr.sort_unstable();
    Some((partition.leader_id, isr))
}

fn await_isr(addr: SocketAddr, topic: &str, wanted: &[i32]) {
    wait_until(&format!("replicas {wanted:?} of {topic} to be in sync"), || {
        state(addr, topic).is_some_and(|(leader, isr)| leader >= 0 && isr == wanted)
    });
}

/// Makes a topic with one partition that needs two replicas for acks=all.
fn create(addr: SocketAddr, topic: &str, replicas: Vec<i32>) {
    let mut request = create_on(topic, [replicas]);
    request.topics[0].configs.push(CreatableTopicConfig {
        name: "min.insync.replicas".into(),
        value: Some("2".into()),
        ..Default::default()
    });
    let made = RawKafka::connect(addr).unwrap().call(4, &request).unwrap();
    assert_eq!(made.topics[0].error_code, ErrorCode::NONE, "{made:?}");
}

/// The data files of a partition by their names.
fn segments(log_dir: &Path, topic: &str) -> BTreeMap<String, Vec<u8>> {
    let files = fs::read_dir(log_dir.join(format!("{topic}-0"))).unwrap();
    let files = files.map(|entry| entry.unwrap().path());
    let logs = files.filter(|path| path.extension().is_some_and(|e| e == "log"));
    logs.map(|path| {
        let name = path.file_name().unwrap().to_string_lossy().into_owned();
        (name, fs::read(path).unwrap())
    })
    .collect()
}

struct Ours {
    configs: Vec<BrokerConfig>,
    running: BTreeMap<usize, Process>,
}

impl Ours {
    fn addr(&self, id: i32) -> SocketAddr {
        self.configs[usize::try_from(id).unwrap()].addr()
    }

    fn start(&mut self, id: usize) {
        self.running.insert(id, self.configs[id].start());
    }

    /// A new leader shows what was committed once a follower has fetched beyond that.
    fn has_all(&self, leader: i32, acknowledged: &BTreeMap<i64, String>) {
        let mut broker = RawKafka::connect(self.addr(leader)).unwrap();
        let mut found = BTreeMap::new();
        wait_until("all records to be there", || {
            found = broker.read_to_end(TOPIC, 0).into_iter().collect();
            found.len() >= acknowledged.len()
        });
        for (offset, value) in acknowledged {
            assert_eq!(found.get(offset), Some(value), "offset {offset}");
        }
        assert_eq!(found.len(), acknowledged.len());
    }

    /// Writes with acks=all, several requests at a time; acknowledged are those that are returned.
    fn write(&self, leader: i32, from: usize, count: usize) -> BTreeMap<i64, String> {
        wait_until("the leader to know that it leads", || {
            state(self.addr(leader), TOPIC).is_some_and(|(known, _)| known == leader)
        });
        let mut broker = RawKafka::connect(self.addr(leader)).unwrap();
        let mut acknowledged = BTreeMap::new();
        let batches: Vec<Vec<String>> = (from..from + count)
            .map(|n| (0..3).map(|i| format!("{n}.{i} {}", "x".repeat(n % 500))).collect())
            .collect();
        for some in batches.chunks(16) {
            for values in some {
                broker.send(8, &produce(TOPIC, -1, batch(values))).unwrap();
            }
            for values in some {
                let answer = broker.receive::<ProduceRequest>(8).unwrap();
                let answer = &answer.responses[0].partition_responses[0];
                assert_eq!(answer.error_code, ErrorCode::NONE, "{answer:?}");
                acknowledged.extend((answer.base_offset..).zip(values.iter().cloned()));
            }
        }
        acknowledged
    }
}

#[test]
fn acknowledged_records_survive_loss_of_any_broker() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let mut lines = LINES.to_vec();
    lines.push("log.segment.bytes=100000");
    let configs = (0..3).map(|id| {
        let dir = dir.path().join(id.to_string());
        BrokerConfig::new(&dir, id, &connect, &lines)
    });
    let mut ours = Ours { configs: configs.collect(), running: BTreeMap::new() };
    (0..3).for_each(|id| ours.start(id));
    let all = [0, 1, 2];
    wait_until("three brokers to be known", || {
        let mut broker = RawKafka::connect(ours.addr(0)).unwrap();
        broker.call(5, &metadata("none", false)).unwrap().brokers.len() == 3
    });
    create(ours.addr(0), TOPIC, vec![2, 1, 0]);
    await_isr(ours.addr(0), TOPIC, &all);
    let mut acknowledged = ours.write(2, 0, 300);

    // the leader dies at once, another one has everything
    ours.running.remove(&2).unwrap().kill();
    let mut leader = -1;
    wait_until("another leader", || {
        leader = state(ours.addr(0), TOPIC).map_or(-1, |(leader, _)| leader);
        leader == 0 || leader == 1
    });
    await_isr(ours.addr(0), TOPIC, &[0, 1]);
    ours.has_all(leader, &acknowledged);
    acknowledged.extend(ours.write(leader, 300, 300));

    // a broker that was away catches up, and so does one that returns with an empty disk
    ours.start(2);
    await_isr(ours.addr(0), TOPIC, &all);
    let empty = usize::try_from(1 - leader).unwrap();
    assert!(ours.running.remove(&empty).unwrap().stop().success());
    fs::remove_dir_all(ours.configs[empty].log_dir()).unwrap();
    ours.start(empty);
    await_isr(ours.addr(0), TOPIC, &all);
    let leader = state(ours.addr(0), TOPIC).unwrap().0;
    acknowledged.extend(ours.write(leader, 600, 20));
    ours.has_all(leader, &acknowledged);

    for (_, mut process) in std::mem::take(&mut ours.running) {
        assert!(process.stop().success());
    }
    let of = |id: usize| segments(&ours.configs[id].log_dir(), TOPIC);
    let first = of(0);
    assert!(first.len() > 1, "more than one segment");
    let bytes =
        |all: &BTreeMap<String, Vec<u8>>| all.values().flatten().copied().collect::<Vec<_>>();
    for id in 1..3 {
        assert!(bytes(&of(id)) == bytes(&first), "the files of brokers 0 and {id} differ");
    }
}

/// Two brokers with a topic that the second one leads.
fn two(dir: &Path, connect: &str) -> Ours {
    let mut lines = LINES.to_vec();
    lines.push("replica.high.watermark.checkpoint.interval.ms=100");
    let configs = (0..2).map(|id| {
        let dir = dir.join(id.to_string());
        BrokerConfig::new(&dir, id, connect, &lines)
    });
    let mut ours = Ours { configs: configs.collect(), running: BTreeMap::new() };
    (0..2).for_each(|id| ours.start(id));
    wait_until("both brokers to be known", || {
        let mut broker = RawKafka::connect(ours.addr(0)).unwrap();
        let known = broker.call(5, &metadata("none", false)).unwrap();
        known.brokers.len() == 2
    });
    create(ours.addr(0), TOPIC, vec![1, 0]);
    await_isr(ours.addr(0), TOPIC, &[0, 1]);
    ours
}

/// The logs there are those of a machine that has ended since.
fn is_another_boot(logs: &Path) {
    assert!(logs.join(".boot-id").exists());
    fs::write(logs.join(".boot-id"), "the boot before").unwrap();
}

/// Both die, and one machine has lost power with its process: its log is shorter, and the boot that it knows is over.
#[test]
fn leader_that_lost_power_waits_for_a_complete_replica() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let mut ours = two(dir.path(), &zookeeper.connect_string());
    let acknowledged = ours.write(1, 0, 50);
    for (_, mut process) in std::mem::take(&mut ours.running) {
        process.kill();
    }
    let logs = ours.configs[1].log_dir();
    let log = logs.join(format!("{TOPIC}-0/00000000000000000000.log"));
    let log = fs::OpenOptions::new().write(true).open(log).unwrap();
    log.set_len(log.metadata().unwrap().len() / 2).unwrap();
    // The journal would bring the records back.
    fs::write(logs.join("sync-journal"), "damaged").unwrap();
    is_another_boot(&logs);

    ours.start(1);
    wait_until("nobody to lead", || {
        state(ours.addr(1), TOPIC).is_some_and(|(leader, _)| leader == -1)
    });
    ours.start(0);
    await_isr(ours.addr(0), TOPIC, &[0, 1]);
    let leader = state(ours.addr(0), TOPIC).unwrap().0;
    ours.has_all(leader, &acknowledged);
    assert_eq!(segments(&logs, TOPIC), segments(&ours.configs[0].log_dir(), TOPIC));
}

/// One broker is gone for good, writes stop, and later the other broker's machine loses power. No replica has more than that
/// broker.
#[test]
fn sole_isr_member_leads_again_after_power_cut() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let mut ours = two(dir.path(), &zookeeper.connect_string());
    let acknowledged = ours.write(1, 0, 50);
    ours.running.remove(&0).unwrap().kill();
    await_isr(ours.addr(1), TOPIC, &[1]);
    let logs = ours.configs[1].log_dir();
    wait_until("the broker to note that it is alone", || {
        let noted = fs::read_to_string(logs.join("alone-in-sync-checkpoint"));
        noted.is_ok_and(|text| text.contains(TOPIC))
    });
    ours.running.remove(&1).unwrap().kill();
    is_another_boot(&logs);
    ours.start(1);
    wait_until("the topic to be led", || {
        state(ours.addr(1), TOPIC).is_some_and(|(leader, _)| leader == 1)
    });
    ours.has_all(1, &acknowledged);
}

#[test]
fn ours_follows_apaches_leaders() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let mut lines = LINES.to_vec();
    lines.push("inter.broker.protocol.version=2.7");
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &lines);
    let mut running = ours.start();
    for (id, version) in first_or_all([(1, "2.7.0"), (2, "3.9.2")]) {
        let their_dir = dir.path().join(version);
        let mut theirs = JavaBroker::start(java, version, &their_dir, id, &connect, &lines);
        wait_until("both brokers to be known", || {
            let mut broker = RawKafka::connect(ours.addr()).unwrap();
            let known = broker.call(5, &metadata("none", false)).unwrap();
            known.brokers.len() == 2
        });
        let topic = format!("of-{id}");
        // with min.insync.replicas=2 a lone leader would not raise its high watermark
        let request = create_on(&topic, [vec![id, 0]]);
        let made = RawKafka::connect(ours.addr()).unwrap().call(4, &request).unwrap();
        assert_eq!(made.topics[0].error_code, ErrorCode::NONE, "{made:?}");
        await_isr(ours.addr(), &topic, &[0, id]);
        let mut leader = RawKafka::connect(theirs.addr()).unwrap();
        // all are in sync from the beginning, and it may not know yet that it leads
        leader.await_leaders(&topic);
        for n in 0..50 {
            let values: Vec<String> = (0..5).map(|i| format!("{n} {i}")).collect();
            let answer = leader.append(&topic, batch(&values));
            assert_eq!(answer.error_code, ErrorCode::NONE, "{answer:?}");
        }
        theirs.process.stop();
        wait_until("our broker to lead", || {
            state(ours.addr(), &topic).is_some_and(|(leader, _)| leader == 0)
        });
        // the metadata may name the leader before its high watermark has risen
        let mut reader = RawKafka::connect(ours.addr()).unwrap();
        let mut found = Vec::new();
        wait_until("all acknowledged records", || {
            found = reader.read_to_end(&topic, 0);
            found.len() >= 250
        });
        assert_eq!(found.len(), 250);
        assert_eq!(found[249], (249, "49 4".to_owned()));
        let their_files = segments(&their_dir.join("kafka-logs"), &topic);
        assert!(segments(&ours.log_dir(), &topic) == their_files, "{version}");
    }
    assert!(running.stop().success());
}

/// The leader's `replica.selector.class` sends consumers to ours, which has none itself: a selector is rolled out broker by
/// broker.
#[test]
fn follower_serves_consumers_that_apaches_leader_sends() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let lines = |own: &[&'static str]| [&LINES[..], own].concat();
    let ours = BrokerConfig::new(&dir.path().join("ours"), 0, &connect, &lines(&["broker.rack=b"]));
    let _running = ours.start();
    let selector =
        "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let theirs = dir.path().join("theirs");
    let lines = lines(&["broker.rack=a", selector]);
    let theirs = JavaBroker::start(java, "3.9.2", &theirs, 1, &connect, &lines);
    wait_until("both brokers to be known", || {
        let mut broker = RawKafka::connect(ours.addr()).unwrap();
        let known = broker.call(5, &metadata("none", false)).unwrap();
        known.brokers.len() == 2
    });
    create(ours.addr(), TOPIC, vec![1, 0]);
    await_isr(ours.addr(), TOPIC, &[0, 1]);
    let mut leader = RawKafka::connect(theirs.addr()).unwrap();
    leader.await_leaders(TOPIC);
    let answer = leader.append(TOPIC, batch(&["near".to_owned()]));
    assert_eq!(answer.error_code, ErrorCode::NONE, "{answer:?}");
    let request = FetchRequest { rack_id: "b".into(), ..fetch(TOPIC, 0) };
    wait_until("the leader to send the consumer to ours", || {
        let answer = leader.call(11, &request).unwrap();
        answer.responses[0].partitions[0].preferred_read_replica == 0
    });
    let mut follower = RawKafka::connect(ours.addr()).unwrap();
    wait_until("ours to know that the record is committed", || {
        follower.read_to_end(TOPIC, 0) == [(0, "near".to_owned())]
    });
}
