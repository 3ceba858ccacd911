//! Brokers that stop together, and brokers whose folders end with their containers.

use std::fs;
use std::process::Command;

use harness::broker::node::{COMBINED, NodeConfig, await_started};
use harness::broker::{RawKafka, metadata};
use harness::proc::{Process, binary, wait_until};
use nix::sys::signal::Signal;

use super::quorum::{await_line, format_cluster, start_all};
use super::{TOPIC, count_records, write_first_record};

const SEPARATE: [(i32, &str); 4] = [(1, "broker"), (2, "broker"), (3, "broker"), (9, "controller")];

/// Creates partitions for which each broker needs another one.
fn create_ring(node: &NodeConfig, topic: &str) {
    let mut client = RawKafka::connect(node.addr()).unwrap();
    wait_until("three brokers", || {
        client.call(9, &metadata(topic, false)).unwrap().brokers.len() == 3
    });

    let line = format!(
        "kafka-topics --bootstrap-server {} --create --topic {topic} --replica-assignment 1:2,2:3,3:1",
        node.addr()
    );
    super::tool(&line, "").success();
    client.await_leaders(topic);
}

#[track_caller]
fn stop_together(processes: &mut [Process]) {
    for process in processes.iter_mut() {
        process.signal(Signal::SIGTERM);
    }
    for process in processes {
        assert!(process.wait().success(), "{}", process.log());
    }
}

#[test]
fn brokers_that_stop_together_do_not_wait_for_each_other() {
    for members in [&SEPARATE[..], &[(1, COMBINED), (2, COMBINED), (3, COMBINED)]] {
        let dir = tempfile::tempdir().unwrap();
        // A broker that waits for its next try outlasts the test.
        let nodes =
            format_cluster(dir.path(), members, &["controlled.shutdown.retry.backoff.ms=3600000"]);
        let mut processes = start_all(&nodes);
        create_ring(&nodes[0], TOPIC);

        stop_together(&mut processes[..3]);
        for node in &nodes[..3] {
            assert!(node.log_dir().join(".kafka_cleanshutdown").exists());
        }
    }
}

#[test]
fn stop_gives_up_on_a_silent_controller() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["request.timeout.ms=3600000", "zookeeper.session.timeout.ms=600000"];
    let nodes = format_cluster(dir.path(), &[(1, COMBINED), (2, "broker")], &lines);
    let controller = nodes[0].start();
    let mut broker = nodes[1].start();

    controller.signal(Signal::SIGSTOP);
    assert!(broker.stop().success());
    assert!(nodes[1].log_dir().join(".kafka_cleanshutdown").exists());
}

#[test]
fn stop_waits_for_a_follower_that_runs() {
    let dir = tempfile::tempdir().unwrap();
    let lines =
        ["controlled.shutdown.max.retries=1000", "controlled.shutdown.retry.backoff.ms=500"];
    let nodes = format_cluster(dir.path(), &[(1, COMBINED), (2, "broker")], &lines);
    let mut leader = nodes[0].start();
    let _follower = nodes[1].start();
    write_first_record(nodes[0].addr(), 1);
    let mut client = RawKafka::connect(nodes[0].addr()).unwrap();
    for _ in 0..4 {
        client.append(TOPIC, harness::load::kafka_load::batch(900_000).unwrap());
    }

    // The throttle keeps the new replica out of the ISR.
    let plan = dir.path().join("plan.json");
    let partition = format!(r#"{{"topic":"{TOPIC}","partition":0,"replicas":[1,2]}}"#);
    fs::write(&plan, format!(r#"{{"version":1,"partitions":[{partition}]}}"#)).unwrap();
    let throttle = |rate: u32| {
        let options = format!(
            "--bootstrap-server {} --reassignment-json-file {}",
            nodes[0].addr(),
            plan.display()
        );
        let line =
            format!("kafka-reassign-partitions {options} --execute --additional --throttle {rate}");
        super::tool(&line, "").success();
    };
    throttle(1);

    leader.signal(Signal::SIGTERM);
    wait_until("tries after the deadline for silent servers", || {
        leader.assert_running();
        leader.log().matches("Remaining partitions to move").count() > 12
    });
    throttle(1_000_000_000);
    await_line(&leader, &["Controlled shutdown request returned successfully"]);
}

/// Starts a broker on a new folder, as the image's entry point does in a container without a volume.
fn start_without_volume(node: &NodeConfig) -> Process {
    let _ = fs::remove_dir_all(node.log_dir());
    node.format();
    let log = node.file().with_file_name("container.out");
    fs::write(&log, "").unwrap();

    let mut command = Command::new(binary("broker"));
    command.arg(node.file()).env_remove("LOG_DIR").env("LOG_DIRS_WITHOUT_VOLUME", node.log_dir());
    let mut process = Process::spawn("container", command, &log);
    await_started(&mut process);
    process
}

#[test]
fn brokers_without_volumes_lead_again_in_new_containers() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &SEPARATE, &[]);
    let _controller = nodes[3].start();
    let start = || Vec::from_iter(nodes[..3].iter().map(start_without_volume));

    let mut brokers = start();
    write_first_record(nodes[0].addr(), 1);
    create_ring(&nodes[0], "ring");
    for _ in 0..2 {
        stop_together(&mut brokers);
        brokers = start();
        RawKafka::connect(nodes[0].addr()).unwrap().await_leaders("ring");
        assert_eq!(count_records(nodes[0].addr()), 0);
    }
}

#[test]
fn forgotten_volume_is_awaited_by_each_new_container() {
    let dir = tempfile::tempdir().unwrap();
    let nodes = format_cluster(dir.path(), &SEPARATE, &[]);
    let _controller = nodes[3].start();
    let mut broker = nodes[0].start();
    let _other = nodes[1].start();
    write_first_record(nodes[0].addr(), 1);
    assert!(broker.stop().success());

    let volume = dir.path().join("volume");
    fs::rename(nodes[0].log_dir(), &volume).unwrap();
    for _ in 0..3 {
        let mut broker = start_without_volume(&nodes[0]);
        await_line(&broker, &["This broker does not lead them"]);
        assert!(broker.stop().success());
    }

    fs::remove_dir_all(nodes[0].log_dir()).unwrap();
    fs::rename(&volume, nodes[0].log_dir()).unwrap();
    let _broker = nodes[0].start();
    assert_eq!(count_records(nodes[0].addr()), 1);
}
