//! `kafka-why` on real servers: each test causes events, and compares the sentences. In a pattern, `*` stands for any text.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use harness::broker::{BrokerConfig, Cluster, RawKafka, create_on, produce};
use harness::proc::{
    BadDisk, Finished, Port, TEST_TIMEOUT, binary, pause_before_retry, run, wait_until,
};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig};
use proto::jute::Jute;
use proto::kafka::ErrorCode;
use proto::kafka::messages::create_topics::CreatableTopicConfig;
use proto::kafka::messages::join_group::{JoinGroupRequest, JoinGroupRequestProtocol};
use proto::kafka::messages::leave_group::{LeaveGroupRequest, MemberIdentity};
use proto::records::{BatchBuilder, BatchOptions};
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::multi::MultiHeader;
use proto::zk::request::{CreateRequest, DeleteRequest};
use proto_status::history::{self, Answer};

const EPHEMERAL: i32 = 1;
const CONTAINER: i32 = 4;
const SHORT_SESSION_MS: i32 = 3000;
const DIED: &str = "died (it refused connections or was silent, and its lease ended)";

fn why(config: &Path, question: &[&str]) -> Finished {
    let mut command = Command::new(binary("kafka-tools"));
    command.arg("kafka-why").args(question).arg("--config").arg(config);
    run(command, b"")
}

fn has_line(text: &str, pattern: &str) -> bool {
    text.lines().any(|line| {
        let mut parts = pattern.split('*');
        let rest = parts.try_fold(line, |rest, part| Some(rest.split_once(part)?.1));
        rest.is_some()
    })
}

/// Waits until the answer has a line with this pattern, and returns the answer.
#[track_caller]
fn expect(config: &Path, question: &[&str], pattern: &str) -> String {
    let begun = Instant::now();
    loop {
        let Finished { stdout, stderr, .. } = why(config, question);
        if has_line(&stdout, pattern) {
            return stdout;
        }
        assert!(
            begun.elapsed() < TEST_TIMEOUT,
            "{question:?}: no\n{pattern}\nin\n{stdout}{stderr}"
        );
        pause_before_retry(Duration::from_millis(200));
    }
}

fn session_of(client: &ZkClient) -> String {
    format!("0x{:x}", client.ticket().session)
}

fn owner_of(addr: std::net::SocketAddr, path: &str) -> (ZkClient, String) {
    let mut client = ZkClient::connect(addr, SHORT_SESSION_MS).unwrap();
    assert_eq!(client.create(path, EPHEMERAL), Ok(0));
    let session = session_of(&client);
    (client, session)
}

fn batch(timestamp: i64) -> Vec<u8> {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(timestamp, None, Some(&b"value"[..]), std::iter::empty());
    batch.build().unwrap()
}

#[test]
fn sessions_and_znodes_are_explained_also_by_a_dead_server() {
    let dir = tempfile::tempdir().unwrap();
    let zoo = ZkConfig::new(dir.path())
        .line("tickTime=500")
        .line("maxSessionTimeout=600000")
        .property("znode.container.checkIntervalMs", "200");
    let mut server = zoo.start_ours();
    let config = &dir.path().join("zoo.cfg");
    let (_silent, silent) = owner_of(zoo.addr(), "/silent");
    let (_, killed) = owner_of(zoo.addr(), "/killed");
    let (client, closed) = owner_of(zoo.addr(), "/closed");
    client.close();
    let mut client = ZkClient::connect(zoo.addr(), 600_000).unwrap();
    let container =
        CreateRequest { path: "/container", data: None, acl: vec![Acl::OPEN], flags: CONTAINER };
    client.must(OpCode::CreateContainer, &container);
    for path in ["/container/a", "/multi"] {
        assert_eq!(client.create(path, 0), Ok(0));
    }
    let delete = |path| DeleteRequest { path, version: -1 };
    client.must(OpCode::Delete, &delete("/container/a"));
    let header = MultiHeader { op: OpCode::Delete.code(), done: false, err: -1 };
    let multi = [header.to_vec(), delete("/multi").to_vec(), MultiHeader::END.to_vec()];
    assert_eq!(client.call(OpCode::Multi, &multi.concat()).unwrap().0, 0);

    let was_silent = format!(
        "zk-server: Session {silent} of 127.0.0.1:* expired: its client was silent for * while its connection was open, and \
         the timeout is 3 s. Was the client paused, or its machine or network down? Deleted with it: /silent."
    );
    expect(config, &["--session", &silent], &was_silent);
    let was_killed =
        format!("Session {killed} of * expired: its connection had ended * Was the client killed");
    expect(config, &["--session", &killed], &was_killed);
    expect(
        config,
        &["--znode", "/container"],
        "/container was deleted by the server: it was a container",
    );
    // The history may have an expiry before the transaction log has it.
    assert_eq!(client.synced("/silent"), Ok(None));
    server.process.kill();

    let deleter = session_of(&client);
    for path in ["/container/a", "/multi"] {
        expect(
            config,
            &["--znode", path],
            &format!("{path} was deleted by a request of session {deleter} (zxid 0x"),
        );
    }
    let answer = expect(config, &["--znode", "/silent"], &was_silent);
    let expired = format!("/silent was deleted because its owner, session {silent}, expired");
    assert!(has_line(&answer, &expired), "{answer}");
    expect(
        config,
        &["--znode", "/closed"],
        &format!("its owner, session {closed}, was closed by its client"),
    );
    expect(config, &["--session", &closed], &format!("Session {closed} was closed by its client"));
    expect(
        config,
        &["--znode", "/never"],
        "The transaction log has no beginning and no end of /never since 2",
    );

    // The end of a session without a list of its ephemerals, as Apache's 3.4 writes it.
    let zoo = zoo.property("zookeeper.closeSessionTxn.enabled", "false");
    let mut server = zoo.start_ours();
    let (client, closed) = owner_of(zoo.addr(), "/unlisted");
    client.close();
    expect(
        config,
        &["--znode", "/unlisted"],
        &format!("its owner, session {closed}, was closed by its client"),
    );
    // An idle server has no thread for its history.
    expect(config, &[], "The process started. The previous one recorded no stop");
    wait_until("the writer to end", || {
        let threads = fs::read_dir(format!("/proc/{}/task", server.process.pid())).unwrap();
        let mut names =
            threads.map(|thread| fs::read_to_string(thread.unwrap().path().join("comm")));
        names.all(|name| name.is_ok_and(|name| name != "history\n"))
    });
    server.process.stop();
    let answer: Answer = serde_json::from_str(&why(config, &["--json"]).success()).unwrap();
    assert_eq!(answer.events.last().unwrap().kind, history::Kind::Stop);
    assert!(answer.events.iter().any(|one| one.sentence.contains(&silent)));

    for (mistake, message) in [
        (&["--session", "zz"][..], "'zz' is not a session id"),
        (&["/a"], "'/a' belongs to no option"),
        (&["--group", "g"], "No server.properties"),
    ] {
        let refused = why(config, mistake);
        assert_eq!(refused.status.code(), Some(3));
        assert!(refused.stderr.contains(message), "{}", refused.stderr);
    }
    for script in ["zkWhy.sh", "kafka-why.sh"] {
        let home = tempfile::tempdir().unwrap();
        let mut command = Command::new(harness::proc::script(script, home.path()));
        command.arg("--help");
        assert!(run(command, b"").success().contains("--znode <path>"));
    }
}

/// An `ssh` that runs the tool here, with the `zoo.cfg` in the folder that has the host's name.
const SSH: &str = r#"#!/bin/sh
while [ "$1" != -- ]; do shift; done
[ -d "$MACHINES/$2" ] || { echo "no route to $2" >&2; exit 255; }
exec sh -c "'$TOOLS' kafka-why --config '$MACHINES/$2/zoo.cfg' ${3##*\"\$tool\" }"
"#;

#[test]
fn members_explain_their_leader_and_refer_to_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    let leader = ensemble.start_all(&[Kind::Ours; 3]);
    let follower = leader % 3 + 1;
    let config = |id: usize| dir.path().join(format!("zk{id}/zoo.cfg"));
    let (_silent, session) = owner_of(ensemble.addr(follower), "/it's");
    let reason = format!("server {follower}: Session {session} of * its client was silent for");
    expect(&config(follower), &["--session", &session], &reason);
    let referral =
        format!("Session {session} expired: * ask server {follower}, which opened the session.");
    expect(&config(leader), &["--session", &session], &referral);
    // A quorum has the deletion, and the third member may get it later.
    for id in ensemble.ids() {
        expect(&config(id), &["--znode", "/it's"], "/it's was deleted");
    }

    let ssh = dir.path().join("ssh");
    fs::write(&ssh, SSH).unwrap();
    fs::set_permissions(&ssh, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap());
    let mut command = Command::new(binary("kafka-tools"));
    command.args(["kafka-why", "--ssh", "zk1,zk2, zk3,zk9", "--znode", "/it's"]);
    command.env("PATH", path).env("MACHINES", dir.path()).env("TOOLS", binary("kafka-tools"));
    let merged = run(command, b"");
    assert!(merged.stderr.contains("no route to zk9"), "{}", merged.stderr);
    assert_eq!(merged.status.code(), Some(1));
    // created, deleted, and the follower's reason: each once
    assert_eq!(merged.stdout.lines().count(), 3, "{}", merged.stdout);
    assert!(has_line(&merged.stdout, &reason), "{}", merged.stdout);

    ensemble.kill(leader);
    let next = ensemble.wait_serving();
    let changed = format!(
        "The leader of the ensemble is server {next} (*), in epoch 0x*, instead of server {leader}. Server {follower} lost \
         its leader, server {leader}: *. Its clients waited "
    );
    expect(&config(follower), &["--leader"], &changed);
    ensemble.kill(6 - leader - next);
    expect(&config(next), &["--leader"], &format!("Server {next} gave up the leadership: "));
    expect(&config(next), &["--leader"], "No quorum for * 1 of 3 servers heard");
}

#[test]
fn wait_of_clients_includes_the_silence_of_a_leader() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0).line("syncLimit=10");
    let leader = ensemble.start_all(&[Kind::Ours; 3]);
    ensemble.pause(leader);
    // The first follower that gives up does so because of the silence. The other one may follow its vote.
    let mut times = None;
    wait_until("a follower's reason", || {
        let mut answers = ensemble.ids().filter(|id| *id != leader);
        times = answers.find_map(|id| {
            let answer = why(&dir.path().join(format!("zk{id}")), &["--leader"]).stdout;
            let line = answer
                .lines()
                .find(|line| line.contains("silent for ") && line.contains("waited "))?;
            let words_after =
                |mark| line.rsplit_once(mark).unwrap().1.split(' ').collect::<Vec<_>>();
            let (silent, waited) = (words_after("silent for "), words_after("waited "));
            let unit_ms = match waited[1] {
                "ms." => 1.0,
                "s." => 1000.0,
                _ => 60_000.0,
            };
            Some((
                silent[0].parse::<f64>().unwrap(),
                (waited[0].parse::<f64>().unwrap() + 1.0) * unit_ms,
            ))
        });
        times.is_some()
    });
    let (silent_ms, rounded_up_ms) = times.unwrap();
    assert!(rounded_up_ms >= silent_ms, "{times:?}");
}

#[test]
fn brokers_explain_leaders_isrs_deletions_and_the_controller() {
    let dir = tempfile::tempdir().unwrap();
    let lines = [
        "auto.leader.rebalance.enable=false",
        "replica.lag.time.max.ms=3000",
        "zookeeper.session.timeout.ms=60000",
    ];
    let mut cluster = Cluster::local(dir.path(), &lines);
    cluster.start_all([Kind::Ours; 3]);
    let c = cluster.wait_in_sync();
    let (a, b) = (c % 3 + 1, (c + 1) % 3 + 1);
    let config = |id: i32| -> PathBuf { dir.path().join(format!("broker{id}/server.properties")) };
    let of_t = |id: i32, pattern: String| {
        expect(&config(id), &["--topic", "t", "--partition", "0"], &pattern)
    };
    cluster.create("t", &[&[a, b, c], &[a, b, c]]);
    cluster.create("old", &[&[b, a, c]]);
    let moved = format!("Broker {b} took the leadership of t-0 and t-1 from broker {a}");

    cluster.kill(a);
    of_t(c, format!("broker {c}: {moved}: broker {a} {DIED}."));
    of_t(c, format!("Broker {a} left the ISR of old-0, t-0 and t-1: broker {a} {DIED}."));
    of_t(b, format!("{moved}. Ask broker {c} (127.0.0.1) for the reason."));
    cluster.delete("old");
    let waits = format!("The deletion of topic old waits for broker {a}, which is not registered.");
    expect(&config(c), &["--topic", "old"], &waits);
    cluster.start(a, Kind::Ours);
    expect(&config(c), &["--topic", "old"], "The deletion of topic old is complete.");
    of_t(b, format!("Broker {a} caught up and joined the ISR of t-0"));
    cluster.elect_preferred();
    of_t(
        c,
        format!(
            "Broker {a} took the leadership of t-0* from broker {b}: a client requested the election"
        ),
    );

    cluster.wait_in_sync();
    cluster.pause(b, true);
    let mut leader = RawKafka::connect(cluster.addrs()[&a]).unwrap();
    wait_until("a record that the paused follower misses", || {
        let answer = leader.call(8, &produce("t", 1, batch(1))).unwrap();
        answer.responses[0].partition_responses[0].error_code == ErrorCode::NONE
    });
    of_t(
        a,
        format!(
            "Broker {b} left the ISR of t-0*: it had not fetched *. Was it stopped, paused, or cut off"
        ),
    );
    of_t(c, format!("Broker {b} left the ISR of t-0*. Ask broker {a} (127.0.0.1) for the reason."));
    cluster.pause(b, false);
    cluster.wait_in_sync();

    cluster.reassign("t", &[b, c]);
    of_t(
        c,
        format!(
            "Broker {b} took the leadership of t-0 from broker {a}: a reassignment took the replica from broker {a}."
        ),
    );
    cluster.wait_in_sync();
    cluster.stop(b);
    of_t(
        c,
        format!(
            "Broker {c} took the leadership of t-0 from broker {b}: broker {b} was shutting down."
        ),
    );
    cluster.start(b, Kind::Ours);
    cluster.wait_in_sync();

    cluster.kill(c);
    let mut next = 0;
    let elected =
        format!("became the controller in epoch *: the previous one, broker {c}, {DIED}.");
    wait_until("the next controller's reason", || {
        next = if next == a { b } else { a };
        has_line(&why(&config(next), &["--controller"]).stdout, &elected)
    });
    let referral = format!(
        "Broker {next} is the controller in epoch *, instead of broker {c}. Ask broker {next}"
    );
    expect(&config(a + b - next), &["--controller"], &referral);
    of_t(
        next,
        format!("Broker {b} took the leadership of t-0 from broker {c}: broker {c} {DIED}."),
    );
    // The dead controller's files still answer.
    of_t(c, format!("{moved}: broker {a} {DIED}."));
}

/// Joins a group as its only member, and returns the member's id.
fn join(broker: &mut RawKafka, group: &str, session_timeout_ms: i32) -> proto::kafka::Str {
    let mut request = JoinGroupRequest {
        group_id: group.into(),
        session_timeout_ms,
        rebalance_timeout_ms: 600_000,
        protocol_type: "test".into(),
        protocols: vec![JoinGroupRequestProtocol { name: "all".into(), ..Default::default() }],
        reason: Some("\u{1b}[2Jdeploy\nforged".into()),
        ..Default::default()
    };
    wait_until("the group's coordinator", || {
        let joined = broker.call(8, &request).unwrap();
        request.member_id = joined.member_id;
        joined.error_code == ErrorCode::NONE
    });
    request.member_id
}

#[test]
fn broker_explains_groups_and_segments_also_while_its_history_cannot_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let (port, disk) = (Port::reserve(), BadDisk::new(dir.path()));
    let metrics = format!("metrics.http.port={}", port.number());
    let lines = [
        &metrics,
        "metrics.http.host=127.0.0.1",
        "group.min.session.timeout.ms=500",
        harness::broker::RETENTION_BY_TIMESTAMPS,
        "log.retention.check.interval.ms=200",
        "log.initial.task.delay.ms=0",
    ];
    let broker = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &lines);
    let config = &dir.path().join("b/server.properties");
    disk.fail(&[&format!("write ENOSPC {}", history::FILE)]);
    let mut process = broker.start_with(&disk.variables());
    let mut client = RawKafka::connect(broker.addr()).unwrap();

    client.await_leaders("__consumer_offsets");
    let group = "<g\u{202e} &'>";
    let leave = LeaveGroupRequest {
        group_id: group.into(),
        members: vec![MemberIdentity {
            member_id: join(&mut client, group, 600_000),
            reason: Some("poll timeout".into()),
            ..Default::default()
        }],
        ..Default::default()
    };
    assert_eq!(client.call(5, &leave).unwrap().error_code, ErrorCode::NONE);
    join(&mut client, group, 500);
    let began = r"broker 0: Group <g\u{202e} &'> began a rebalance: member * at 127.0.0.1";
    let silent = format!("{began} sent no heartbeat for its session timeout of 500 ms.");
    let answer = expect(config, &["--group", group], &silent);
    for pattern in [
        &format!(r#"{began} joined (its reason: "\u{{1b}}[2Jdeploy\u{{a}}forged")."#),
        &format!(r#"{began} left (its reason: "poll timeout")."#),
        "has 1 member in generation 1.",
        "The coordinator of group * is broker 0 (127.0.0.1).",
    ] {
        assert!(has_line(&answer, pattern), "{pattern}\n{answer}");
    }

    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let hour = 3_600_000;
    for (topic, key, value, timestamp, pattern) in [
        (
            "old",
            "retention.ms",
            "60000",
            now - hour,
            "Retention deleted 1 segment (* bytes) of old-0: all their records were older than retention.ms=60000 (60 s). The log starts at offset 1.",
        ),
        (
            "large",
            "retention.bytes",
            "0",
            now,
            "Retention deleted 1 segment (*) of large-0: the log was larger than retention.bytes=0.",
        ),
        (
            "ahead",
            "retention.ms",
            "1",
            now + 48 * hour,
            "On broker 0, ahead-0 has 1 segment * keeps the oldest: * That timestamp is in the future",
        ),
    ] {
        let mut request = create_on(topic, [vec![0]]);
        request.topics[0].configs.push(CreatableTopicConfig {
            name: key.into(),
            value: Some(value.into()),
            ..Default::default()
        });
        assert_eq!(client.call(4, &request).unwrap().topics[0].error_code, ErrorCode::NONE);
        wait_until("a record", || {
            client.append(topic, batch(timestamp)).error_code == ErrorCode::NONE
        });
        expect(config, &["--topic", topic], pattern);
    }

    expect(&dir.path().join("b"), &["--topic", "old-0"], "ask with --topic old --partition 0.");

    // All of that came from memory. It reaches the file once the disk works.
    assert!(disk.has_failed("write ENOSPC"));
    assert_eq!(fs::read(broker.log_dir().join(history::FILE)).unwrap(), b"");
    disk.fail(&[]);
    assert!(process.stop().success());
    expect(config, &["--group", group], &silent);
    expect(
        config,
        &["--topic", "ahead"],
        "Only a running broker knows why it keeps segments, and 127.0.0.1:* does not answer",
    );
}
