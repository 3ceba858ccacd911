//! Java's consumers of 4.4. The programs check owners and offsets themselves, and print each part that has passed.

use harness::broker::{BrokerConfig, Cluster};
use harness::java_or_skip;
use harness::peers::{Java, JavaBroker};
use harness::proc::{Process, run, wait_until};
use harness::zk::{Kind, ZkConfig};

use super::{SETTINGS, program};

/// A program, its argument, and its output.
type Scenario = [&'static str; 3];

const CONSUMERS: Scenario =
    ["Consumers", "features", "uniform\nrange\nstatic\npattern\ntransactions\n"];
const ROLL: Scenario = ["Consumers", "roll", "RangeAssignor\nCooperativeStickyAssignor\n"];
const WORKERS: Scenario = ["Workers", "features", "acknowledgements\nlocks\nlimit\ntransactions\n"];

fn play(java: Java, bootstrap: &str, [name, argument, output]: Scenario) {
    let mut command = program(java, name, bootstrap);
    command.arg(argument);
    assert_eq!(run(command, b"").success(), output);
}

fn play_with_our_broker(scenario: Scenario) {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    let config = BrokerConfig::new(&dir.path().join("broker"), 0, &connect, &SETTINGS);
    let _broker = config.start();
    play(java, &config.bootstrap(), scenario);
}

#[test]
fn consumers_use_assignors_instance_ids_patterns_and_transactions() {
    play_with_our_broker(CONSUMERS);
}

#[test]
fn group_changes_its_protocol_and_back_under_load() {
    play_with_our_broker(ROLL);
}

#[test]
fn share_consumers_accept_release_reject_and_renew() {
    play_with_our_broker(WORKERS);
}

#[test]
#[ignore = "shows that the programs expect what Apache's broker does"]
fn programs_pass_with_apaches_broker() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let broker = JavaBroker::start_kraft(java, dir.path(), &SETTINGS);
    for scenario in [CONSUMERS, ROLL, WORKERS] {
        play(java, &broker.bootstrap(), scenario);
    }
}

/// Each broker leads partitions of both topics, and one of them coordinates both groups.
#[test]
fn killed_coordinators_and_leaders_cause_no_second_owner_and_no_second_delivery() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), &SETTINGS[..6]);
    cluster.start_all([Kind::Ours; 3]);
    let replicas: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
    cluster.create("consumed", &[replicas, replicas].concat());
    cluster.create("queued", &replicas);
    let brokers: Vec<String> = cluster.addrs().values().map(ToString::to_string).collect();
    let enough = dir.path().join("enough");
    let mut programs = ["Consumers", "Workers"].map(|name| {
        let mut command = program(java, name, &brokers.join(","));
        command.arg("rounds").arg(&enough);
        Process::spawn(name, command, &dir.path().join(name))
    });
    let mut await_rounds = || {
        let rounds = |one: &Process| one.log().matches("round\n").count();
        let before = programs.each_ref().map(rounds);
        wait_until("two further rounds of each program", || {
            programs.iter_mut().for_each(Process::assert_running);
            let mut now = programs.iter().zip(before);
            now.all(|(one, before)| rounds(one) > before + 1)
        });
    };
    for id in cluster.ids() {
        await_rounds();
        cluster.kill(id);
        await_rounds();
        cluster.start(id, Kind::Ours);
        cluster.wait_in_sync();
        cluster.elect_preferred();
    }
    await_rounds();
    std::fs::write(enough, "").unwrap();
    for program in &mut programs {
        assert!(program.wait().success());
    }
}
