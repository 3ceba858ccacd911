//! A sound cluster has no findings, and each check finds the one thing that is broken for it.

mod advice;
mod broken;
mod commands;

use std::collections::BTreeMap;

use proto::java::properties::Properties;
use proto_runtime::process::disk_space::Shortage;
use proto_status::doctor::facts::{
    Certificate, ConfigFile, DAY_MS, Deletion, Ensemble, Facts, Folder, Kafka, Kind, LogDir,
    MAX_BUFFER_OPTION, Machine, Member, Partition, Server, TakenPort, Topic, TopicSettings, Tree,
    Unanswered, Unreadable, Znode,
};
use proto_status::doctor::{checks, read_config_file};
use proto_status::findings::{Finding, Level, Rule};

use super::Brokers;
use broken::{BROKEN, Break};

const ZOO: &str = "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir=/opt/zookeeper_data\nclientPort=2181\n\
    autopurge.purgeInterval=24\nadmin.serverAddress=127.0.0.1\n\
    server.1=pi1:2888:3888\nserver.2=pi2:2888:3888\nserver.3=pi3:2888:3888\n";

fn run(facts: &Facts) -> Vec<Finding> {
    checks::run(facts, Some(&Brokers))
}

fn file(kind: Kind, path: &str, text: &str) -> ConfigFile {
    let properties = Properties::parse(path, text.as_bytes()).unwrap();
    ConfigFile::new(kind, path, &properties)
}

fn server(name: &str) -> Server {
    Server {
        name: name.into(),
        pid: 7,
        swapped_kb: 100,
        open_file_limit: 65_536,
        is_replaced: false,
        unit: None,
        is_container: false,
    }
}

fn certificate(days_left: i64) -> Certificate {
    Certificate {
        store: "server.pem".into(),
        subject: "CN=pi1".into(),
        days_left,
        last_day: "2030-01-04".into(),
        faults: Vec::new(),
    }
}

fn ensemble() -> Ensemble {
    let member = |id: i32| Member {
        is_electing: false,
        is_port_unknown: false,
        is_of_node: false,
        id: Some(id.into()),
        address: format!("pi{id}:2181"),
        is_waiting: false,
        mode: Some(if id == 3 { "leader" } else { "follower" }.into()),
        lag: 10,
        closed: Vec::new(),
    };
    let znode = Znode { path: "/a".into(), data_bytes: 500 << 10, children_bytes: 100 };
    Ensemble {
        members: (1..=3).map(member).collect(),
        tree: Some(Tree {
            is_root_open: true,
            largest: vec![znode],
            state_times: BTreeMap::new(),
            has_kafka: Some(true),
            changed_ahead_ms: Some(-1000),
        }),
        refusal: None,
        is_certificate_refused: false,
    }
}

fn deletion(minutes: i64, absent_brokers: Vec<i64>) -> Deletion {
    Deletion { topic: "old".into(), waited_ms: minutes * 60_000, absent_brokers }
}

fn machine(id: i32) -> Machine {
    let broker = format!(
        "broker.id={id}\nlog.dirs=/opt/kafka_data\nzookeeper.connect=pi1:2181,pi2:2181,pi3:2181\n\
         zookeeper.session.timeout.ms=18000\nlisteners=PLAINTEXT://pi{id}:9092\n"
    );
    let folder = |path: &str| Folder {
        path: path.into(),
        total_bytes: 32 << 30,
        free_bytes: 20 << 30,
        free_inodes: Some(1 << 20),
        is_volatile: false,
        dropped_znodes: Vec::new(),
        refusal: None,
        has_voter: false,
        has_no_partitions: false,
        scrub: None,
        foreign: None,
        sync_ms: Some(20),
        card: Some(("mmcblk0p2".into(), 2 << 30)),
        snapshot_bytes: Some(200 << 20),
        changed_ahead_ms: Some(-1000),
    };
    let address = |host: u8| (format!("pi{host}"), vec![[10, 0, 0, host].into()]);
    Machine {
        name: format!("pi{id}"),
        clock_ahead_ms: Some(i64::from(id) * 200),
        clock_error_ms: 10,
        files: vec![
            file(Kind::ZooKeeper, "zoo.cfg", ZOO),
            file(Kind::MyId, "myid", &format!("myid={id}")),
            file(Kind::Broker, "server.properties", &broker),
        ],
        folders: vec![folder("/opt/zookeeper_data"), folder("/opt/kafka_data")],
        servers: vec![server("zk-server"), server("broker")],
        addresses: (1..=3).map(address).collect(),
        link_mbits: Some(1000),
        version: "1.0.0 (commit 0123456789ab)".into(),
        installed_ms_ago: 2 * DAY_MS,
        certificates: [certificate(30)].into(),
        ensemble: ensemble(),
        deletions: vec![deletion(1, vec![])],
        ..Machine::default()
    }
}

fn topic(name: &str) -> Topic {
    Topic {
        name: name.into(),
        partitions: vec![Partition {
            index: 0,
            leader: 1,
            replicas: vec![1, 2, 3],
            in_sync: vec![1, 2, 3],
            has_future_record: false,
            recent_share: 0.2,
        }],
        settings: Some(TopicSettings {
            min_in_sync: 2,
            retention_ms: Some(7 * DAY_MS as u64),
            ..TopicSettings::default()
        }),
    }
}

fn sound() -> Facts {
    let partitions = || (0..60).map(|index| (("test".to_owned(), index), 5 << 30));
    let log_dir = |broker| LogDir {
        shortage: None,
        forecast: None,
        scrub: None,
        broker,
        path: "/opt/kafka_data".into(),
        has_failed: false,
        space: Some((32 << 30, 20 << 30)),
        partitions: partitions().collect(),
    };
    let brokers = (1..=3).map(|id| (id, format!("pi{id}:9092")));
    Facts {
        command_config: None,
        machines: (1..=3).map(machine).collect(),
        restart: None,
        is_kafka_missing: false,
        kafka: Some(Ok(Kafka {
            brokers: brokers.collect::<BTreeMap<_, _>>(),
            topics: vec![topic("__consumer_offsets"), topic("test")],
            log_dirs: (1..=3).map(log_dir).collect(),
            syncs_before_ack: (1..=3).map(|id| (id, Some(true))).collect(),
            ..Kafka::default()
        })),
    }
}

/// Writes a line into one file of the second machine, in the place of one with its key.
fn line(facts: &mut Facts, kind: Kind, key: &str, value: &str) {
    let files = &mut facts.machines[1].files;
    let file = files.iter_mut().find(|file| file.kind == kind).unwrap();
    file.entries.retain(|(name, ..)| name != key);
    if !value.is_empty() {
        file.entries.push((key.into(), value.into(), 9));
    }
}

/// Writes it into the files of all machines.
fn lines(facts: &mut Facts, kind: Kind, key: &str, value: &str) {
    for _ in 0..3 {
        line(facts, kind, key, value);
        facts.machines.rotate_left(1);
    }
}

fn kafka(facts: &mut Facts) -> &mut Kafka {
    facts.kafka.as_mut().unwrap().as_mut().unwrap()
}

fn test_topic(facts: &mut Facts) -> &mut Topic {
    &mut kafka(facts).topics[1]
}

fn settings(facts: &mut Facts) -> &mut TopicSettings {
    test_topic(facts).settings.as_mut().unwrap()
}

fn tree(facts: &mut Facts) -> &mut Tree {
    facts.machines[0].ensemble.tree.as_mut().unwrap()
}

fn resolve(facts: &mut Facts, machine: usize, host: &str, address: [u8; 4]) {
    let addresses = &mut facts.machines[machine].addresses;
    addresses.insert(host.into(), vec![address.into()]);
}

/// The first members answer none of the machines.
fn stop_members(facts: &mut Facts, count: usize) {
    for machine in &mut facts.machines {
        for member in &mut machine.ensemble.members[..count] {
            member.mode = None;
            member.closed.push(member.address.clone());
        }
    }
}

fn run_standalone(facts: &mut Facts, index: usize) {
    for machine in &mut facts.machines {
        machine.ensemble.members[index].mode = Some("standalone".into());
    }
}

#[test]
fn sound_cluster_has_no_findings() {
    assert_eq!(run(&sound()), []);
}

#[test]
fn purge_interval_with_a_unit_is_no_finding() {
    let mut facts = sound();
    lines(&mut facts, Kind::ZooKeeper, "autopurge.purgeInterval", "30m");
    assert!(run(&facts).is_empty());
}

#[test]
fn advice_for_a_third_replica_names_the_third_broker() {
    let mut facts = sound();
    kafka(&mut facts).brokers.remove(&3);
    test_topic(&mut facts).partitions.iter_mut().for_each(|one| one.replicas = vec![1, 2]);

    let found = run(&facts);
    let finding = found.iter().find(|one| one.sentence.contains("one loss stops")).unwrap();
    assert!(finding.command.starts_with("once three brokers run: "), "{finding:?}");
}

#[test]
fn each_broker_that_can_lose_acknowledged_records_gets_one_note() {
    let mut facts = sound();
    line(&mut facts, Kind::Broker, "log.flush.before.ack", "false");
    // Broker 2 has that file, and broker 4 has no replica.
    kafka(&mut facts).syncs_before_ack =
        [(1, Some(false)), (2, Some(false)), (3, None), (4, None)].into();

    let found = run(&facts);
    assert!(found.iter().all(|finding| finding.level == Level::Note), "{found:?}");
    let places: Vec<_> = found.iter().map(|finding| (finding.rule, &*finding.about)).collect();
    let expected = [
        (Rule::UnsyncedAcks, "pi2"),
        (Rule::UnsyncedAcks, "broker 1"),
        (Rule::ApacheReplica, "broker 3"),
    ];
    assert_eq!(places, expected);
}

#[test]
fn harmless_differences_are_no_findings() {
    let harmless: [Break; 9] = [
        // the default, in another unit
        |f| line(f, Kind::Broker, "log.retention.minutes", "10080"),
        |f| {
            f.machines[1].files[2].stored_ids = vec![("/data".into(), 7)];
            line(f, Kind::Broker, "broker.id.former", "7");
        },
        // a topic of a kilobyte
        |f| {
            test_topic(f).partitions[0].recent_share = 1.0;
            let dir = &mut kafka(f).log_dirs[0];
            dir.partitions = [(("test".to_owned(), 0), 1024)].into();
            dir.space = Some((32 << 30, 0));
            kafka(f).log_dirs.truncate(1);
        },
        // an upgrade that began today
        |f| (f.machines[1].servers[0].is_replaced, f.machines[1].installed_ms_ago) = (true, 1000),
        |f| {
            resolve(f, 1, "pi2", [127, 0, 1, 1]);
            line(f, Kind::ZooKeeper, "quorumListenOnAllIPs", "true");
            line(f, Kind::Broker, "listeners", "PLAINTEXT://:9092");
        },
        |f| {
            line(f, Kind::ZooKeeper, "admin.serverAddress", "");
            tree(f).is_root_open = false;
        },
        |f| {
            test_topic(f).partitions[0].recent_share = 1.0;
            settings(f).retention_bytes = Some(10 << 30);
        },
        |f| f.restart = Some(2),
        // the replica that is out of sync may stop
        |f| (f.restart, test_topic(f).partitions[0].in_sync) = (Some(3), vec![1, 2]),
    ];
    for (number, change) in harmless.iter().enumerate() {
        let mut facts = sound();
        change(&mut facts);
        assert_eq!(run(&facts), [], "change {number}");
    }
}

#[test]
fn full_disk_is_an_error_with_the_command_of_its_server() {
    for (folder, megabytes, start, command) in [
        (0, 30, "error   pi1: 31.4 MB are free", "zkCleanup.sh"),
        (0, 400, "warning pi1: 400 MiB of 32 GiB", "zkCleanup.sh"),
        (1, 30, "error   pi1: 31.4 MB", "32 MB must be free for 10 s"),
        (1, 400, "warning pi1: 400 MiB of 32 GiB", "kafka-log-dirs.sh --bootstrap-server "),
        (1, 30, "error", "du -x -d 1 \"$(stat -c %m /opt/kafka_data)\""),
    ] {
        let mut facts = sound();
        facts.machines[0].folders[folder].free_bytes = megabytes << 20;
        let text = run(&facts)[0].text();
        assert!(text.starts_with(start) && text.contains(command), "{text}");
    }
}

#[test]
fn advice_for_a_replica_out_of_sync_fits_its_broker() {
    let advice = |facts: &Facts| {
        let mut findings = run(facts).into_iter();
        findings.find(|one| one.rule == Rule::UnderReplicated).unwrap().command
    };
    let mut facts = sound();
    test_topic(&mut facts).partitions[0].in_sync = vec![1, 2];
    assert!(advice(&facts).ends_with(": read the log of broker 3 if it does not catch up"));
    for dir in &mut kafka(&mut facts).log_dirs {
        dir.shortage = Some(Shortage::Bytes(32_000_000));
    }
    assert!(advice(&facts).ends_with(": make room on the full disk of broker 3"));
    kafka(&mut facts).brokers.remove(&3);
    assert!(advice(&facts).ends_with(": start broker 3, or read its log if it runs"));
    facts.command_config = Some("my keys".to_owned());
    assert!(advice(&facts).contains(" --command-config 'my keys' --describe"));
}

#[test]
fn disk_without_inodes_is_an_error_that_names_them() {
    let mut facts = sound();
    facts.machines[0].folders[1].free_inodes = Some(3);
    let text = run(&facts)[0].text();
    assert!(text.starts_with("error"), "{text}");
    assert!(text.contains("16 inodes must be free"), "{text}");
}

#[test]
fn each_machine_with_another_build_is_reported_at_once() {
    let mut facts = sound();
    let versions = ["0.1.0", "1.0.0 (commit 0123456789ab)", "1.0.0 (commit ffffffffffff)"];
    for (machine, version) in facts.machines.iter_mut().zip(versions) {
        machine.version = version.into();
    }
    facts.machines[1].installed_ms_ago = 1000;
    let found = run(&facts);
    let lines: Vec<String> =
        found.iter().map(|one| format!("{}: {}", one.about, one.sentence)).collect();
    let rest = "here, and 1.0.0 (commit 0123456789ab) on pi2, which was installed last";
    let expected = [
        format!("pi1: the version is 0.1.0 {rest}"),
        format!("pi3: the version is 1.0.0 (commit ffffffffffff) {rest}"),
    ];
    assert_eq!(lines, expected);
}

#[test]
fn unknown_host_has_its_file_and_line() {
    let mut facts = sound();
    lines(&mut facts, Kind::ZooKeeper, "server.3", "pi51:2888:3888");
    facts.machines[0].unknown_hosts.push("pi51".into());
    let found = &run(&facts)[0];
    assert!(found.text().contains("zoo.cfg, line 9: pi51"), "{found:?}");
    assert!(found.command.starts_with("correct the name"), "{found:?}");
}

#[test]
fn each_check_finds_what_is_broken_and_no_other_does() {
    for (id, damage, sentence) in BROKEN {
        let mut facts = sound();
        damage(&mut facts);
        let found = run(&facts);
        assert!(!found.is_empty(), "{id}");
        for finding in &found {
            assert_eq!(finding.rule.doctor_id(), Some(*id), "{finding:?}");
            assert!(finding.sentence.contains(sentence), "{finding:?}");
            assert!(finding.text().ends_with(&finding.command), "{finding:?}");
            assert!(!finding.command.is_empty(), "{finding:?}");
        }
    }
    for id in Rule::ALL.iter().filter_map(|rule| rule.doctor_id()) {
        let is_tested = BROKEN.iter().any(|(broken, ..)| *broken == id);
        assert!(is_tested, "no test breaks {id}");
    }
}

#[test]
fn shipped_files_for_three_machines_are_sound_together() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../conf/cluster");
    let mut paths = vec![format!("{folder}/zoo.cfg")];
    for host in ["pi-node13", "pi-node14", "pi-node15"] {
        paths.extend(["myid", "server.properties"].map(|name| format!("{folder}/{host}/{name}")));
    }
    let files = paths.iter().map(|path| read_config_file(path, Some(&Brokers)));
    let machine = Machine { files: files.collect::<Result<_, _>>().unwrap(), ..Machine::default() };
    let facts = Facts { machines: vec![machine], ..Facts::default() };
    assert_eq!(run(&facts), []);
}
