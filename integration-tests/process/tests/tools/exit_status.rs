//! A tool ends with 0 only if it has done all that was asked for. Each command that changes something fails here wholly, and in
//! part if it takes several things.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use harness::proc::{Finished, Process, binary, run, wait_until};
use harness::zk::ZkConfig;
use nix::sys::signal::Signal;

use crate::long_runs::{Running, Scene, full_disk};

/// The files that the commands name.
const FILES: [(&str, &str); 11] = [
    ("broken.csv", "t,0\n"),
    ("one-group.csv", "idle,t,0,0\n"),
    ("none.json", r#"{"partitions":[{"topic":"compacted","partition":0,"offset":-1}]}"#),
    (
        "some.json",
        r#"{"partitions":[{"topic":"t","partition":0,"offset":0},{"topic":"t","partition":1,"offset":99}]}"#,
    ),
    (
        "elect.json",
        r#"{"partitions":[{"topic":"t","partition":0},{"topic":"typo","partition":0}]}"#,
    ),
    ("away.json", r#"{"partitions":[{"topic":"t","partition":0,"replicas":[7]}]}"#),
    (
        "half.json",
        r#"{"partitions":[{"topic":"t","partition":0,"replicas":[0]},{"topic":"t","partition":9,"replicas":[0]}]}"#,
    ),
    (
        "dir.json",
        r#"{"partitions":[{"topic":"t","partition":0,"replicas":[0],"log_dirs":["/none"]}]}"#,
    ),
    ("twice.json", "{\"partitions\":[]}\nProposed\n{\"partitions\":[]}\n"),
    ("topics.json", r#"{"topics":[{"topic":"t"}]}"#),
    ("notes.txt", ""),
];

/// A command that has to end with 1, and a part of what it prints. `ZK` is the address of ZooKeeper.
const FAILURES: &[(&str, &str)] = &[
    ("topics --create --topic t", "already exists"),
    ("topics --alter --topic typo --partitions 3", "does not exist"),
    ("topics --alter --topic grows,typo --partitions 3", "[typo]' does not exist"),
    ("topics --alter --topic t --replication-factor 2", "broker"),
    ("topics --delete --topic typo", "does not exist"),
    ("topics --delete --topic doomed,typo", "[typo]' does not exist"),
    ("topics --zookeeper ZK --delete --topic marked,typo", "'typo' does not exist"),
    ("configs --alter --topic t --add-config retention.ms=1000000,typo=1", "typo"),
    ("configs --alter --topic t --delete-config retention.ms", "Invalid config"),
    ("configs --alter --user ann --add-config typo=1", "typo"),
    ("acls --add --allow-principal User:ann --topic t", "No Authorizer"),
    ("acls --authorizer-properties zookeeper.connect=ZK --remove --topic t", "add --force"),
    ("consumer-groups --reset-offsets --execute --group busy --topic t --to-earliest", "inactive"),
    (
        "consumer-groups --reset-offsets --execute --group busy --group idle --topic t --to-earliest",
        "\nidle ",
    ),
    (
        "consumer-groups --reset-offsets --execute --group idle --topic typo --to-earliest",
        "UnknownTopic",
    ),
    (
        "consumer-groups --reset-offsets --execute --group typo --all-topics --to-earliest",
        "does not exist",
    ),
    ("consumer-groups --reset-offsets --execute --group idle --from-file broken.csv", "line 1"),
    (
        "consumer-groups --reset-offsets --execute --group idle --group new --from-file one-group.csv",
        "No reset plan",
    ),
    ("consumer-groups --delete --group busy", "GroupNotEmptyException"),
    ("consumer-groups --delete --group busy --group doomed", "deleted successfully"),
    ("consumer-groups --delete-offsets --group busy --topic t", "GroupSubscribedToTopicException"),
    ("consumer-groups --delete-offsets --group idle --topic t:1 --topic typo", "Successful"),
    ("consumer-groups --delete-offsets --group idle --group busy --topic t", "only one"),
    ("consumer-groups --describe --group absent --group idle", "\nidle "),
    ("consumer-groups --zookeeper ZK --delete --group typo", "does not exist"),
    (
        "share-groups --reset-offsets --execute --group typo --all-topics --to-earliest",
        "does not exist",
    ),
    ("share-groups --reset-offsets --execute --group idle --topic t --to-earliest", "Error: "),
    ("share-groups --delete --group typo --group jobs", "successfully: 'jobs'"),
    ("share-groups --delete-offsets --group typo --topic t", "Error: "),
    ("streams-application-reset --application-id busy", "still active"),
    (
        "streams-application-reset --application-id app --input-topics t,typo",
        "Topic: t Partition: 0",
    ),
    ("delete-records --offset-json-file none.json", "PolicyViolationException"),
    ("delete-records --offset-json-file some.json", "low_watermark: 0"),
    (
        "leader-election --election-type preferred --topic typo --partition 0",
        "could not be elected",
    ),
    ("leader-election --election-type preferred --path-to-json-file elect.json", "already elected"),
    ("preferred-replica-election --path-to-json-file elect.json", "could not be elected"),
    ("preferred-replica-election --zookeeper ZK --path-to-json-file elect.json", "Skipping"),
    ("reassign-partitions --execute --reassignment-json-file away.json", "Unknown broker id 7"),
    ("reassign-partitions --execute --reassignment-json-file half.json", "t-9"),
    ("reassign-partitions --execute --reassignment-json-file dir.json", "Failed to alter dir"),
    ("reassign-partitions --cancel --reassignment-json-file twice.json", "second document"),
    ("reassign-partitions --drain 0 --execute", "broker"),
    (
        "reassign-partitions --verify --preserve-throttles --reassignment-json-file away.json",
        "rather than 7",
    ),
    (
        "reassign-partitions --zookeeper ZK --verify --reassignment-json-file away.json",
        "rather than 7",
    ),
    ("reassign-partitions --verify --reassignment-json-file dir.json", "is not being moved"),
    ("transactions abort --topic t --partition 0 --start-offset 0", "Could not find"),
    (
        "delegation-tokens --expire --hmac AAAA --expiry-time-period -1 --command-config notes.txt",
        "oken",
    ),
    (
        "delegation-tokens --create --max-life-time-period -1 --command-config notes.txt",
        "NOT_ALLOWED",
    ),
    (
        "delegation-tokens --renew --hmac AAAA --renew-time-period -1 --command-config notes.txt",
        "NOT_ALLOWED",
    ),
    ("transactions abort --topic typo --partition 0 --start-offset 0", "does not host"),
    (
        "transactions abort --topic t --partition 0 --producer-id 77 --producer-epoch 0 --coordinator-epoch 0",
        "Could not find producer 77",
    ),
    ("cluster unregister --id 7", "does not support"),
    ("consumer-groups --validate-regex (", "is invalid: "),
    ("consumer-groups --validate-regex (?!t).*", "is invalid: "),
    ("get-offsets --topic t --partitions 0,9", "matches 9"),
    ("transactions find-hanging --topic typo", "nothing is searched"),
    ("features upgrade --feature group.version=1 --feature share.version=0", "1 out of 2"),
    ("features disable --feature group.version", "Could not disable"),
    ("log-dirs --accept-loss --topic-list t,typo --execute", "has a replica of typo"),
    ("log-dirs --scrub --broker-list 0,7", "do not exist"),
    ("log-dirs --describe --topic-list t,typo", "a log of typo"),
    ("topics --describe --topic t,typo", "[typo]' does not exist"),
    ("get-offsets --topic-partitions t:0,typo:0", "matches typo:0"),
    (
        "reassign-partitions --generate --topics-to-move-json-file topics.json --broker-list 0,7",
        "Broker 7",
    ),
    ("recover --topic typo --accept-loss --execute", "no such topic"),
    ("recover --topic t --restore --execute", "stays as it is"),
    ("recover --topic t --remove-copies --path /none --execute", "stays as it is"),
    ("backup --to part --topic t,typo", "no topic matches typo"),
    ("backup --from saved --restore t --execute", "already exists"),
    ("backup --from saved --restore typo --execute", "has no topic typo"),
    (
        "producer-perf-test --topic t --num-records 1 --record-size 1048570 --throughput -1",
        "max.request.size",
    ),
    ("console-producer --topic compacted", "Error when sending"),
    ("verifiable-producer --topic compacted --max-messages 1", "producer_send_error"),
    (
        "console-consumer --topic t --group fresh --consumer-property auto.offset.reset=none",
        "no reset policy",
    ),
    ("verifiable-consumer --topic t --group-id other --reset-policy none", "no reset policy"),
];

/// Commands that end with 0 although they have a remark.
const REMARKS: &[(&str, &str)] = &[
    ("topics --delete --if-exists --topic spare,typo", ""),
    ("consumer-groups --describe --group idle", "has no active members"),
    ("leader-election --election-type preferred --topic t --partition 0", "already elected"),
    ("console-consumer --topic t --partition 0 --timeout-ms 100", "TimeoutException"),
];

fn run_tool(scene: &Scene, line: &str) -> Finished {
    let mut command = scene.command(&format!("kafka-{line}"));
    if line.contains("ZK") {
        let line = format!("kafka-{line}").replace("ZK", &scene.zookeeper.connect_string());
        command = Command::new(binary("kafka-tools"));
        command.args(line.split(' '));
    }
    if line.contains("-groups") && !line.contains("ZK") {
        command.args(["--timeout", "600000"]);
    }

    command.current_dir(scene.dir.path());
    run(command, b"line\n")
}

#[test]
fn status_of_kafkas_tools_is_0_only_if_all_was_done() {
    let scene = Scene::new(2);
    for (name, text) in FILES {
        fs::write(scene.dir.path().join(name), text).unwrap();
    }
    for topic in ["grows", "doomed", "marked", "spare", "compacted --config cleanup.policy=compact"]
    {
        run_tool(&scene, &format!("topics --create --topic {topic}")).success();
    }
    for group in ["consumer-groups --group idle --group doomed", "share-groups --group jobs"] {
        run_tool(&scene, &format!("{group} --reset-offsets --topic t --to-latest --execute"))
            .success();
    }
    run_tool(&scene, "backup --to saved --topic t").success();
    let _member = scene.spawn("kafka-console-consumer --topic t --group busy", Stdio::null());
    wait_until("the member", || scene.shares("busy") == [2]);

    let mut wrong = Vec::new();
    for (code, rows) in [(1, FAILURES), (0, REMARKS)] {
        for (line, part) in rows {
            let finished = run_tool(&scene, line);
            let has_part = finished.stdout.contains(part) || finished.stderr.contains(part);
            if finished.status.code() != Some(code) || !has_part {
                wrong.push(format!("{line}: {finished:?}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn status_of_the_tools_for_files_and_znodes_is_0_only_if_all_was_done() {
    let scene = Scene::new(1);
    fs::write(scene.dir.path().join("notes.txt"), "").unwrap();
    for (program, line, part) in [
        ("kafka-tools", "kafka-storage format -c b/server.properties -t abc", "legacy cluster"),
        (
            "kafka-tools",
            "kafka-storage convert -c b/server.properties --to new --execute",
            "no process.roles",
        ),
        (
            "kafka-tools",
            "zookeeper-security-migration --zookeeper.acl secure --zookeeper.connect ZK",
            "does not know this tool",
        ),
        (
            "kafka-tools",
            "zookeeper-security-migration --zookeeper.acl unsecure --zookeeper.connect ZK/typo",
            "no /brokers",
        ),
        ("zk-server", "--from zk/data --to notes.txt", "notes.txt"),
        ("zk-server", "--restore /typo --server ZK --from notes.txt --execute", "notes.txt"),
    ] {
        let mut command = Command::new(binary(program));
        command.args(line.replace("ZK", &scene.zookeeper.connect_string()).split(' '));
        if program == "zk-server" {
            command.arg0("zk-backup");
        }
        command.current_dir(scene.dir.path());
        let finished = run(command, b"");
        let has_part = finished.stdout.contains(part) || finished.stderr.contains(part);
        assert!(!finished.status.success() && has_part, "{line}: {finished:?}");
    }
}

#[test]
fn status_of_zkcli_is_0_only_if_all_was_done() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(dir.path()).start_ours();
    let shell = |line: &str| {
        let mut command = Command::new(binary("zk-cli"));
        command.args(["-server", &zookeeper.connect_string()]).args(line.split_whitespace());
        command
    };
    let tree = "addauth digest a:b\ncreate /a\n  \n# remark\ncreate /a/sealed x world:anyone:cr\ncreate /a/sealed/leaf\ncreate /b\nlistquota /b\n";
    run(shell(""), tree.as_bytes()).success();

    for (line, input, part) in [
        ("create /a", "", "already exists"),
        ("create /c x world:anyone:r,typo", "", "Created /c"),
        ("set /a/sealed y", "", "Insufficient permission"),
        ("set /a two words", "", "too many"),
        ("setAcl /a world:anyone:r /b", "", "too many"),
        ("delete /a", "", "not empty"),
        ("deleteall /a", "", "Failed to delete some"),
        ("deleteall -b 1 /a", "", "Failed to delete some"),
        ("deleteall /b /c", "", "nothing was deleted"),
        ("setAcl /b world:anyone:cdrwaz", "", "Unknown perm type"),
        ("setAcl -R /a world:anyone:cdrwa", "", "NoAuth for /a/sealed"),
        ("setquota -n 0 /b", "", "greater than zero"),
        ("setquota -n 1 /zookeeper/quota", "", "cannot set a quota"),
        ("delquota /b", "", "does not exist"),
        ("reconfig -remove 1", "", "KeeperErrorCode"),
        ("addauth nosuch x", "", "AuthFailed"),
        ("", "addauth nosuch x\n", "AuthFailed"),
        ("", "create /a\ncreate /d\n", "Created /d"),
        ("", "create /a\nquit\n", "already exists"),
        ("", "close\ncreate /e\n", "Not connected"),
    ] {
        let finished = run(shell(line), input.as_bytes());
        let has_part = finished.stdout.contains(part) || finished.stderr.contains(part);
        assert!(finished.status.code() == Some(1) && has_part, "{line}{input}: {finished:?}");
    }

    let mut lost =
        Running(shell("get /b").stdout(full_disk()).stderr(Stdio::null()).spawn().unwrap());
    assert_eq!(lost.wait_for_status(), Some(1));
}

#[test]
fn export_has_only_data_and_is_read_back() {
    let scene = Scene::new(2);
    run_tool(&scene, "console-producer --topic t").success();
    let _member = scene.spawn("kafka-console-consumer --topic t --group busy", Stdio::null());
    wait_until("the member", || scene.shares("busy") == [2]);

    // One partition is empty, and gets a warning.
    let export =
        "--reset-offsets --topic t --to-datetime 2020-01-01T00:00:00.000 --dry-run --export";
    for (tool, groups, code) in [
        ("consumer-groups --group idle", "--group busy", 1),
        ("consumer-groups --group idle", "", 0),
        ("share-groups --group jobs", "", 0),
    ] {
        let exported = run_tool(&scene, &format!("{tool} {groups} {export}"));
        assert_eq!(exported.status.code(), Some(code), "{exported:?}");
        assert!(exported.stderr.contains("Warn: "), "{exported:?}");

        fs::write(scene.dir.path().join("plan.csv"), exported.stdout).unwrap();
        let line = format!("{tool} --reset-offsets --from-file plan.csv --execute --export");
        assert_eq!(run_tool(&scene, &line).success(), "t,0,0\nt,1,0\n\n");
    }
}

#[test]
fn output_of_a_reassignment_is_the_file_for_its_rollback() {
    let scene = Scene::new(1);
    let file = scene.dir.path().join("plan.json");
    fs::write(&file, r#"{"partitions":[{"topic":"t","partition":0,"replicas":[0]}]}"#).unwrap();
    let execute = "reassign-partitions --execute --additional --reassignment-json-file plan.json";
    let printed = run_tool(&scene, execute).success();

    fs::write(&file, printed.split_once('\n').unwrap().1).unwrap();
    assert_eq!(run_tool(&scene, execute).success(), printed);
}

#[test]
fn deleted_topic_in_an_assignment_hides_no_group() {
    let scene = Scene::new(1);
    run_tool(&scene, "topics --create --topic trial").success();
    run_tool(
        &scene,
        "consumer-groups --group later --reset-offsets --topic t --to-latest --execute",
    )
    .success();
    let line = "kafka-console-consumer --include t|trial --group first --consumer-property session.timeout.ms=600000";
    let member = Process::spawn("member", scene.command(line), &scene.dir.path().join("log"));
    wait_until("the member", || scene.shares("first") == [2]);

    member.signal(Signal::SIGSTOP);
    run_tool(&scene, "topics --delete --topic trial").success();
    wait_until("the deletion", || !scene.ask("kafka-topics --list").contains("trial"));

    let table = run_tool(&scene, "consumer-groups --describe --all-groups").success();
    let words = Vec::from_iter(table.split_whitespace()).join(" ");
    assert!(words.contains("first trial 0 - - - ") && words.contains("later t 0 0 0 0"), "{table}");
    let members = run_tool(&scene, "consumer-groups --describe --group first --members --verbose");
    assert!(members.success().contains("t(0), trial(0)"));
}
