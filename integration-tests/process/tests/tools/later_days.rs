//! Findings that a cluster gets long after its first start.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka};
use harness::proc::{Port, binary, run, wait_until};
use harness::zk::ZkConfig;

use crate::doctor::{assert_contains, doctor};

#[test]
fn new_disk_is_named_with_its_lost_topic_and_its_other_retention() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = |disk: &str, id, line: &str| {
        BrokerConfig::new(&dir.path().join(disk), id, &zookeeper.connect_string(), &[line])
    };
    let (old, other) =
        (config("old", 1, "log.retention.hours=-1"), config("other", 2, "log.retention.ms=-1"));
    let mut broker = old.start();
    RawKafka::connect(old.addr()).unwrap().await_leaders("alone");
    let _other = other.start();
    RawKafka::connect(other.addr()).unwrap().await_leaders("alone");
    let look = || doctor(&["--bootstrap-server", &other.bootstrap()]).stdout;
    assert!(!look().contains("[differs]"));
    broker.stop();
    assert!(!look().contains("lost.partitions"));

    let new = config("new", 1, "");
    let mut broker = new.start();
    wait_until("the remedy", || look().contains("lost.partitions.start.empty=true"));
    assert_contains(
        &look(),
        &["alone-0. Broker 1 has the only", "is -1 for broker 2; 604800000 for broker 1"],
    );
    broker.stop();
    let cured = config("new", 1, "lost.partitions.start.empty=true");
    let _broker = cured.start();
    wait_until("a leader", || !look().contains("[leaderless]"));
}

#[test]
fn rights_of_the_service_count_and_not_those_of_the_doctor() {
    let dir = tempfile::tempdir_in("/tmp").unwrap();
    let [data, zoo, program] = ["data", "zoo.cfg", "zk-server"].map(|name| dir.path().join(name));
    fs::create_dir(&data).unwrap();
    if chown(&data, Some(60_001), None).is_err() {
        return harness::proc::skipped("only root can act as other users");
    }
    let port = Port::reserve();
    let text = format!(
        "dataDir={}\nclientPort={}\nadmin.enableServer=false\n",
        data.display(),
        port.number()
    );
    fs::write(&zoo, text).unwrap();
    // Other users may not reach the folder of the build.
    let mut copy = Command::new("install");
    copy.arg(binary("zk-server")).arg(&program);
    run(copy, b"").success();
    let set_mode =
        |path: &Path, mode| fs::set_permissions(path, PermissionsExt::from_mode(mode)).unwrap();
    let look = |user| {
        let mut command = Command::new(&program);
        command.arg0("zk-doctor").arg("--config").arg(&zoo).uid(user).gid(user).current_dir("/");
        run(command, b"").stdout
    };
    set_mode(dir.path(), 0o755);
    set_mode(&data, 0o700);
    set_mode(&zoo, 0o600);
    assert_contains(&look(0), &["zoo.cfg, which its next start needs [unreadable]"]);
    set_mode(&zoo, 0o644);
    let found = look(60_002);
    assert!(
        found.lines().any(|line| line.starts_with("warning") && line.ends_with("[rights]")),
        "{found}"
    );
    assert!(!found.contains("[config]") && !found.contains("[unreadable]"), "{found}");
}
