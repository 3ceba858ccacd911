//! The machines of labs: a limit of processes for each user, and data in an image.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::broker::{BrokerConfig, RawKafka};
use harness::peers::broker_count;
use harness::proc::{Process, binary, let_time_pass, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;

use crate::full_disk::{is_root, record};

/// Starts the broker of `dir` behind another program.
fn spawn_behind(mut wrapper: Command, dir: &Path) -> Process {
    wrapper.arg(binary("broker")).arg("server.properties").current_dir(dir).env_remove("LOG_DIR");
    Process::spawn("broker", wrapper, &dir.join("wrapped.out"))
}

fn connect(config: &BrokerConfig, process: &mut Process) -> RawKafka {
    wait_until("the broker to serve", || {
        process.assert_running();
        broker_count(config.addr()).is_some_and(|count| count > 0)
    });
    RawKafka::connect(config.addr()).unwrap()
}

/// Returns `prlimit` for an ordinary user, because root has no limit of processes.
fn limit_processes(count: u32) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--reuid=61235", "--regid=61235", "--clear-groups"]);
    command.args(["--inh-caps=+dac_override", "--ambient-caps=+dac_override"]);
    command.args(["prlimit", &format!("--nproc={count}:")]);
    command
}

#[test]
fn broker_waits_or_serves_while_no_thread_can_start() {
    if !is_root() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &[]);
    std::os::unix::fs::chown(dir.path(), Some(61235), None).unwrap();
    let mut process = spawn_behind(limit_processes(1), dir.path());
    let pid = format!("--pid={}", process.pid());
    let set_limit = |count| {
        let mut command = limit_processes(count);
        command.arg(&pid);
        run(command, b"").success();
    };

    wait_until("the warning", || process.log().contains("further threads"));
    set_limit(500);
    let mut broker = connect(&config, &mut process);

    // By default, tokio ends a thread that is idle for 10 s.
    set_limit(1);
    let_time_pass(Duration::from_secs(11));
    broker.await_leaders("lesson");
    assert_eq!(broker.append("lesson", record(10).to_vec()).error_code, ErrorCode::NONE);
    assert!(process.stop().success());
}

#[test]
fn topic_in_a_lower_layer_is_deleted_or_kept() {
    if !is_root() {
        return;
    }
    for retention_ms in [0, 600_000] {
        let dir = tempfile::tempdir().unwrap();
        let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
        let lines = [&format!("deleted.topic.retention.ms={retention_ms}"), "log.retention.ms=-1"];
        let config = BrokerConfig::new(dir.path(), 0, &zookeeper.connect_string(), &lines);
        let mut process = config.start();
        let mut broker = connect(&config, &mut process);
        broker.await_leaders("lesson");
        broker.append("lesson", record(10).to_vec());
        assert!(process.stop().success());

        fs::rename(config.log_dir(), dir.path().join("image")).unwrap();
        let script = "mkdir logs top && mount -t tmpfs none top && mkdir top/upper top/work && mount -t overlay none \
            -o lowerdir=image,upperdir=top/upper,workdir=top/work,redirect_dir=off logs && exec \"$@\"";
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", script, "sh"]);
        let mut process = spawn_behind(unshare, dir.path());
        let mut broker = connect(&config, &mut process);
        broker.await_leaders("lesson");

        let topic_names = vec!["lesson".into()];
        let request = DeleteTopicsRequest { topic_names, timeout_ms: 30_000, ..Default::default() };
        assert_eq!(broker.call(4, &request).unwrap().responses[0].error_code, ErrorCode::NONE);
        broker.await_leaders("lesson");
        assert_eq!(broker.append("lesson", record(10).to_vec()).base_offset, 0);

        let entries = fs::read_dir(process.path(&config.log_dir())).unwrap();
        let logs = entries
            .filter(|entry| entry.as_ref().unwrap().path().join(format!("{:020}.log", 0)).exists());
        assert_eq!(logs.count(), if retention_ms > 0 { 2 } else { 1 });
    }
}
