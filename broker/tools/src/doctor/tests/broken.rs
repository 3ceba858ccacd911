//! For each check a damage to the sound cluster that only this check finds.

use proto_runtime::process::clock::now_ms;
use proto_status::findings::backups::LastBackup;
use proto_status::findings::damage::{DirStatus, Range, RangeState};
use proto_status::findings::problems::Problem;

use super::*;

fn scrub(facts: &mut Facts) -> &mut DirStatus {
    kafka(facts).log_dirs[0].scrub.get_or_insert_default()
}

pub(super) type Break = fn(&mut Facts);

/// For each check what breaks it, and a part of the sentence.
pub(super) const BROKEN: &[(&str, Break, &str)] = &[
    (
        "config",
        |f| f.machines[0].files[2].refusal = Some("log.dirs is missing".into()),
        "log.dirs is missing",
    ),
    (
        "typo",
        |f| f.machines[0].files[0].typos = vec![(Some(3), "did you mean tickTime?".into())],
        "did you mean tickTime?",
    ),
    (
        "setting",
        |f| {
            let file = &mut f.machines[0].files[2];
            file.warnings = vec![(Some(3), "write the chroot once".into())];
            file.warning_kinds = vec![proto_status::check::ProblemKind::Setting];
        },
        "write the chroot once",
    ),
    (
        "backup",
        |f| {
            f.machines[0].last_backup =
                Some(LastBackup { age_ms: 3 << 26, missed_interval_ms: Some(1 << 26) })
        },
        "have stopped",
    ),
    (
        "authorizer",
        |f| kafka(f).problems = [(2, vec![Problem::MissingAuthorizer])].into(),
        "broker 2 does not",
    ),
    (
        "acl-network",
        |f| {
            let (znode, host) = ("/kafka-acl/Topic/t".into(), "10.0.0.0/8".into());
            kafka(f).problems = [(2, vec![Problem::DeniedNetwork { znode, host, count: 1 }])].into()
        },
        "denies nothing",
    ),
    (
        "unreadable-znode",
        |f| {
            kafka(f).problems =
                [(2, vec![Problem::UnreadableZnode("/config/users/a".into())])].into()
        },
        "refuses the logins",
    ),
    ("client-cert", |f| kafka(f).ending_clients = vec![(-1, "CN=a".into())], "CN=a has expired"),
    (
        "partitions",
        |f| {
            let partitions = &mut kafka(f).topics[0].partitions;
            let before = partitions.len().to_string();
            partitions.push(partitions[0].clone());
            let settings = kafka(f).settings.entry(1).or_default();
            settings.insert("offsets.topic.num.partitions".into(), before);
        },
        "groups lose the offsets",
    ),
    ("no-sync", |f| line(f, Kind::ZooKeeper, "forceSync", "no"), "a power cut loses them"),
    (
        "unsynced-acks",
        |f| line(f, Kind::Broker, "log.flush.before.ack", "False"),
        "before they are on disk",
    ),
    (
        "unsynced-acks",
        |f| kafka(f).syncs_before_ack = [(2, Some(false))].into(),
        "before they are on disk",
    ),
    ("apache-replica", |f| kafka(f).syncs_before_ack = [(2, None)].into(), "is Apache's"),
    ("port-twice", |f| line(f, Kind::ZooKeeper, "clientPort", "2888"), "port 2888 is also"),
    (
        "port-twice",
        |f| {
            lines(f, Kind::ZooKeeper, "server.2", "pi2:2888:3888;3888");
            f.machines[1].files[1].path = "/opt/zookeeper_data/myid".into();
        },
        "port 3888 is also",
    ),
    (
        "one-server",
        |f| line(f, Kind::Broker, "zookeeper.connect", "localhost:2181"),
        "while localhost:2181 is down",
    ),
    (
        "differs",
        |f| line(f, Kind::Broker, "log.retention.hours", "-1"),
        "retention.ms is -1 for server.properties of pi2; 604800000 for",
    ),
    ("differs", |f| line(f, Kind::Broker, "log.cleanup.policy", "compact"), "can delete"),
    (
        "differs",
        |f| {
            lines(f, Kind::Broker, "log.dir.limit", "80%");
            line(f, Kind::Broker, "log.dir.limit", "20GB");
            line(f, Kind::Broker, "log.dir.limit.exempt.topics", "b, a");
        },
        "log.dir.limit.exempt.topics is a,b for server.properties of pi2; not set for",
    ),
    ("differs", |f| line(f, Kind::Broker, "message.max.bytes", "9000"), "can refuse"),
    (
        "unreadable",
        |f| {
            let (path, user) = ("/a".into(), "kafka".into());
            f.machines[0].unreadable.push(Unreadable { path, is_folder: false, user });
        },
        "user kafka cannot read /a",
    ),
    (
        "rights",
        |f| {
            f.machines[0].is_unprivileged = true;
            f.kafka = Some(Err(Unanswered::NoKeys("pi1:9093".into())));
        },
        "not asked",
    ),
    ("tiny-size", |f| lines(f, Kind::Broker, "message.max.bytes", "10"), "refuses most writes"),
    ("retention", |f| lines(f, Kind::Broker, "log.retention.bytes", "20"), "is 20 bytes"),
    ("retention", |f| lines(f, Kind::Broker, "log.retention.ms", "168"), "is 168 milliseconds"),
    (
        "retention",
        |f| kafka(f).log_dirs[0].forecast.get_or_insert_default().overgrown.push("test-0".into()),
        "does not limit test-0",
    ),
    (
        "retention",
        |f| settings(f).retention_ms = Some(168),
        "test keeps its records for 168 milliseconds",
    ),
    (
        "factor",
        |f| line(f, Kind::Broker, "offsets.topic.replication.factor", "5"),
        "have fewer replicas",
    ),
    (
        "factor",
        |f| {
            kafka(f).settings =
                [(2, [("transaction.state.log.min.isr".into(), "4".into())].into())].into()
        },
        "the transaction log has fewer replicas in sync",
    ),
    (
        "advertised",
        |f| line(f, Kind::Broker, "broker.id", "9"),
        "pi2:9092 is advertised here and by broker 2",
    ),
    (
        "advertised",
        |f| {
            lines(f, Kind::Broker, "advertised.listeners", "SSL://pi1:9093");
            f.kafka = None;
        },
        "pi1:9093 is advertised here and by server.properties of pi1",
    ),
    ("brokers", |f| f.kafka = Some(Err(Unanswered::Open("closed".into()))), "accepts connections"),
    (
        "data",
        |f| f.machines[0].files[2].stored_ids = vec![("/data".into(), 7)],
        "broker.id is 1, and /data has the data of broker 7",
    ),
    ("data", |f| f.machines[0].files[2].omitted_dirs = vec!["/old".into()], "has its data in /old"),
    (
        "group-protocol",
        |f| {
            if let Some(Ok(kafka)) = &mut f.kafka {
                (kafka.classic_brokers, kafka.new_protocol_groups) = (vec![2], vec!["app".into()]);
            }
        },
        "Broker 2 does not serve group.protocol=consumer",
    ),
    (
        "factor",
        |f| line(f, Kind::Broker, "default.replication.factor", "4"),
        "is 4, and the cluster has 3 brokers",
    ),
    ("clock", |f| f.machines[1].clock_ahead_ms = Some(4300), "3 s ahead of that of pi3"),
    (
        "name",
        |f| f.machines[0].unknown_hosts.push("pi3".into()),
        "pi3, which the configuration names",
    ),
    (
        "port-taken",
        |f| {
            f.machines[0].taken_ports.push(TakenPort {
                port: 8080,
                key: "admin.serverPort".into(),
                file: "zoo.cfg".into(),
                holder: "process 812 (java)".to_owned().into(),
            });
        },
        "process 812 (java) has port 8080",
    ),
    (
        "disk",
        |f| f.machines[0].folders[1].free_bytes = 3 << 30,
        "3.0 GiB of 32 GiB are free for /opt/kafka_data",
    ),
    (
        "disk",
        |f| {
            kafka(f).log_dirs.push(LogDir {
                scrub: None,
                broker: 9,
                path: "/opt/kafka_data".into(),
                has_failed: false,
                space: Some((32 << 30, 2000 << 20)),
                shortage: None,
                forecast: None,
                partitions: BTreeMap::new(),
            })
        },
        "1.9 GiB of 32 GiB are free for /opt/kafka_data of broker 9",
    ),
    ("volatile", |f| f.machines[0].folders[1].is_volatile = true, "empties /opt/kafka_data"),
    (
        "fs-errors",
        |f| f.machines[0].disk_errors.push(("mmcblk0p2".into(), 3)),
        "mmcblk0p2 has had 3 errors",
    ),
    ("power", |f| f.machines[0].low_voltage = true, "power supply"),
    (
        "files",
        |f| f.machines[0].servers[1].open_file_limit = 1024,
        "may open 1024 files, and can need 4276 or more",
    ),
    ("swap", |f| f.machines[0].servers[1].swapped_kb = 80 << 10, "80 MiB of broker"),
    ("notify", |f| f.machines[0].failed_post = Some("HTTP status 404".into()), "do not reach you"),
    (
        "client-limit",
        |f| f.machines[0].limited_clients = vec![([10, 0, 0, 7].into(), 60)],
        "from 10.0.0.7",
    ),
    ("oom", |f| f.machines[0].oom_kills = 1, "memory ran out"),
    (
        "owner",
        |f| f.machines[0].folders[1].foreign = Some((3, "/opt/kafka_data/test-0".into())),
        "3 files in /opt/kafka_data",
    ),
    (
        "myid",
        |f| line(f, Kind::MyId, "myid", "4"),
        "myid is 4, and zoo.cfg lists the servers 1, 2, 3",
    ),
    (
        "myid",
        |f| f.machines[0].files.retain(|file| file.kind != Kind::MyId),
        "/opt/zookeeper_data/myid is missing",
    ),
    ("myid-twice", |f| line(f, Kind::MyId, "myid", "1"), "myid is 1, as in myid of pi1"),
    (
        "members",
        |f| line(f, Kind::ZooKeeper, "server.3", "pi3:2888:3999"),
        "server.3 is not the same",
    ),
    ("standalone", |f| run_standalone(f, 0), "pi1:2181 runs standalone, apart from the other"),
    ("ticks", |f| line(f, Kind::ZooKeeper, "syncLimit", "10"), "syncLimit is 10, and 5 in"),
    (
        "even",
        |f| lines(f, Kind::ZooKeeper, "server.4", "pi4:2888:3888"),
        "4 servers vote, and 1 may fail: as many as with 3",
    ),
    (
        "one-host",
        |f| lines(f, Kind::ZooKeeper, "server.2", "pi1:2889:3889"),
        "most servers run on pi1",
    ),
    ("purge", |f| line(f, Kind::ZooKeeper, "autopurge.purgeInterval", "0"), "never deleted"),
    ("quorum", |f| stop_members(f, 1), "pi1:2181 does not answer; 2 others serve"),
    ("quorum", |f| stop_members(f, 3), "there is no majority"),
    (
        "session",
        |f| line(f, Kind::Broker, "zookeeper.session.timeout.ms", "60000"),
        "60000 ms become 40000 ms",
    ),
    (
        "session",
        |f| lines(f, Kind::ZooKeeper, "minSessionTimeout", "50000"),
        "18000 ms become 40000 ms",
    ),
    (
        "id-twice",
        |f| line(f, Kind::Broker, "broker.id", "1"),
        "broker.id is 1, as in server.properties of pi1",
    ),
    (
        "advertised",
        |f| line(f, Kind::Broker, "listeners", "PLAINTEXT://localhost:9092"),
        "are sent to localhost",
    ),
    (
        "connect",
        |f| line(f, Kind::Broker, "zookeeper.connect", "pi1:2181,pi2:2181/kafka"),
        "joins another cluster",
    ),
    (
        "unclean",
        |f| line(f, Kind::Broker, "unclean.leader.election.enable", "true"),
        "acknowledged records are lost",
    ),
    ("unclean", |f| settings(f).is_unclean = true, "test: a replica that is behind"),
    (
        "brokers",
        |f| f.kafka = Some(Err(Unanswered::Silent("refused".into()))),
        "no broker answers: refused; brokers at other addresses may still serve",
    ),
    (
        "brokers",
        |f| drop(kafka(f).brokers.remove(&3)),
        "Broker 3 is stopped, or has no connection to ZooKeeper",
    ),
    (
        "log-dir",
        |f| kafka(f).log_dirs[1].has_failed = true,
        "/opt/kafka_data of broker 2 (pi2) has failed",
    ),
    (
        "offsets",
        |f| {
            let alone = &mut kafka(f).topics[0].partitions[0];
            (alone.replicas, alone.in_sync) = (vec![1], vec![1]);
        },
        "consumer groups stop",
    ),
    (
        "one-copy",
        |f| {
            let alone = &mut test_topic(f).partitions[0];
            (alone.replicas, alone.in_sync) = (vec![1], vec![1]);
        },
        "test has one replica",
    ),
    (
        "empty-broker",
        |f| drop(kafka(f).brokers.insert(4, "pi4:9092".into())),
        "Broker 4 has no replicas",
    ),
    ("min-all", |f| settings(f).min_in_sync = 3, "all 3 replicas"),
    ("min-one", |f| settings(f).min_in_sync = 1, "one disk alone"),
    ("leaderless", |f| test_topic(f).partitions[0].leader = -1, "without a leader: test-0"),
    (
        "leaderless",
        |f| {
            let partition = &mut test_topic(f).partitions[0];
            (partition.leader, partition.in_sync) = (-1, Vec::new());
        },
        "the election waits for a broker or its disk",
    ),
    (
        "isr",
        |f| test_topic(f).partitions[0].in_sync = vec![1, 2],
        "with replicas out of sync: test-0",
    ),
    (
        "isr",
        |f| {
            settings(f).is_compacted = true;
            test_topic(f).partitions[0].in_sync = vec![1, 2];
        },
        "keeps the tombstones of test for broker 3",
    ),
    ("name-differs", |f| resolve(f, 2, "pi3", [127, 0, 1, 1]), "pi3 is 127.0.1.1 here"),
    (
        "name-differs",
        |f| resolve(f, 1, "pi3", [10, 0, 0, 9]),
        "pi3 is 10.0.0.9 here, and 10.0.0.3 on pi1",
    ),
    (
        "port",
        |f| f.machines[0].ensemble.members[2].closed.push("pi3:3888".into()),
        "pi3:3888 cannot be reached from here",
    ),
    (
        "port",
        |f| {
            let member = &mut f.machines[0].ensemble.members[1];
            (member.mode, member.closed) = (None, vec!["pi2:2181".into()]);
        },
        "pi2:2181 cannot be reached from here",
    ),
    (
        "broker-silent",
        |f| kafka(f).silent = [(2, None)].into(),
        "Broker 2 (pi2) is registered, but does not answer",
    ),
    ("port", |f| kafka(f).unreachable = [2].into(), "pi2:9092 cannot be reached from here"),
    (
        "fsync",
        |f| f.machines[0].folders[0].sync_ms = Some(180),
        "/opt/zookeeper_data takes up to 180 ms",
    ),
    (
        "disk-plan",
        |f| test_topic(f).partitions[0].recent_share = 1.0,
        "needs 30 GiB more, most for test, and 20 GiB are free",
    ),
    (
        "disk-outlook",
        |f| {
            let forecast = kafka(f).log_dirs[0].forecast.get_or_insert_default();
            (forecast.reach_ms, forecast.full_in_ms) = (Some(259_200_000), Some(864_000_000));
        },
        "reach back 3 days, and at their rates the disk is full in 10 days",
    ),
    ("disk-plan", |f| settings(f).retention_ms = None, "needs 30 GiB more"),
    (
        "refused-data",
        |f| f.machines[0].folders[0].refusal = Some("log.1 is damaged".into()),
        "log.1 is damaged",
    ),
    (
        "dropped-znodes",
        |f| f.machines[0].folders[0].dropped_znodes = vec!["/zk/version-2/dropped.tree.5".into()],
        "dropped.tree.5 has a copy of them",
    ),
    (
        "wear",
        |f| f.machines[0].folders[1].card = Some(("mmcblk0p2".into(), 31 << 30)),
        "mmcblk0p2 takes 31 GiB a day",
    ),
    ("version", |f| f.machines[1].version = "0.1.0".into(), "the version is 0.1.0 here, and 1.0.0"),
    ("version", |f| f.machines[0].servers[1].is_replaced = true, "broker runs an older program"),
    (
        "cert",
        |f| f.machines[0].certificates = [certificate(29)].into(),
        "CN=pi1 in server.pem expires in 29 days",
    ),
    ("cert", |f| f.machines[0].certificates = [certificate(-1)].into(), "expired on 2030-01-04"),
    ("login", |f| f.machines[0].failed_logins = ["no KDC answers".into()].into(), "no KDC answers"),
    (
        "rights",
        |f| (kafka(f).is_cluster_forbidden, kafka(f).topics) = (true, Vec::new()),
        "to describe the cluster",
    ),
    (
        "rights",
        |f| (kafka(f).forbidden_topics, test_topic(f).settings) = (["test".into()].into(), None),
        "to describe test",
    ),
    (
        "rights",
        |f| f.machines[0].ensemble.refusal = Some("NoAuth for /".into()),
        "may not read ZooKeeper: NoAuth for /",
    ),
    (
        "lag",
        |f| f.machines[0].ensemble.members[1].lag = 5000,
        "pi2:2181 is 5,000 transactions behind",
    ),
    (
        "init",
        |f| f.machines[0].link_mbits = None,
        "200 MiB takes 16 s at 100 Mbit/s, and initLimit allows 20 s",
    ),
    ("znode", |f| tree(f).largest[0].data_bytes = 900 << 10, "/a has 900 KiB of data"),
    (
        "znode",
        |f| tree(f).largest[0].children_bytes = 900 << 10,
        "/a has 900 KiB of names of children",
    ),
    ("znode", |f| line(f, Kind::ZooKeeper, MAX_BUFFER_OPTION, "0x80000"), "allows 512 KiB"),
    (
        "admin",
        |f| line(f, Kind::ZooKeeper, "admin.serverAddress", ""),
        "port 8080 may copy or replace all znodes",
    ),
    (
        "open-znodes",
        |f| {
            lines(f, Kind::ZooKeeper, "secureClientPort", "2281");
            lines(f, Kind::Broker, "zookeeper.connect", "pi1:2281,pi2:2281,pi3:2281");
            lines(f, Kind::Broker, "zookeeper.ssl.client.enable", "true");
        },
        "a client without a certificate can change Kafka's topics",
    ),
    (
        "brokers",
        |f| f.kafka = Some(Err(Unanswered::NoKeys("pi1:9093".into()))),
        "not asked: pi1:9093 has listeners for TLS",
    ),
    (
        "brokers",
        |f| f.kafka = Some(Err(Unanswered::Refused("wrong password".into()))),
        "not asked: wrong password",
    ),
    (
        "future",
        |f| test_topic(f).partitions[0].has_future_record = true,
        "test has a record whose time",
    ),
    (
        "deletion",
        |f| f.machines[0].deletions = vec![deletion(6, vec![3])],
        "old has waited 6 minutes for broker 3",
    ),
    (
        "set-aside",
        |f| {
            f.machines[0].set_aside = vec![proto_status::doctor::facts::SetAside {
                path: "/data/old-0/set-aside/1".into(),
                topic: "old".into(),
                offsets: "offsets 5 to 9".into(),
                is_committed: true,
                ..Default::default()
            }]
        },
        "offsets 5 to 9 of old-0",
    ),
    (
        "damage",
        |f| {
            scrub(f).ranges.push(Range {
                topic: "test".into(),
                partition: 0,
                first_offset: 5,
                last_offset: 9,
                reason: "a batch has a wrong checksum".into(),
                state: RangeState::Lost,
            });
        },
        "Broker 1 cannot serve offsets 5 to 9 of test-0",
    ),
    (
        "failing-disk",
        |f| {
            scrub(f).report.add_repair("offset 5 of test-0", now_ms());
            scrub(f).report.add_repair("offset 9 of test-0", now_ms());
        },
        "of broker 1 needed 2 repairs",
    ),
    ("scrub", |f| scrub(f).report.last_pass_ms = Some(0), "of broker 1 ended at"),
    (
        "stray",
        |f| {
            let path = "/data/old-0.1f-stray".into();
            f.machines[0].strays = vec![proto_status::doctor::facts::Stray { path, bytes: None }];
        },
        "old-0.1f-stray is a log (unknown size)",
    ),
    (
        "restart",
        |f| (f.restart, test_topic(f).partitions[0].in_sync) = (Some(2), vec![1, 2]),
        "stopping broker 2 now stops acks=all on test-0",
    ),
    (
        "restart",
        |f| (f.restart, settings(f).min_in_sync) = (Some(2), 3),
        "each stop of broker 2 stops acks=all on test-0",
    ),
    (
        "restart",
        |f| (f.restart, kafka(f).unreachable) = (Some(2), [3].into()),
        "stopping broker 2 now stops acks=all on __consumer_offsets-0, test-0",
    ),
    (
        "restart",
        |f| {
            f.restart = Some(2);
            let members = f.machines.iter_mut().filter_map(|one| one.ensemble.members.last_mut());
            members.for_each(|third| (third.mode, third.is_waiting) = (None, true));
        },
        "may now leave ZooKeeper without a quorum",
    ),
    ("restart", |f| f.restart = Some(9), "broker 9 is not registered"),
    ("restart", |f| (f.restart, kafka(f).is_cluster_forbidden) = (Some(2), true), "not checked"),
];
