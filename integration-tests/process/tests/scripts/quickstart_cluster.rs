//! `scripts/quickstart.sh cluster`, on a machine of namespaces with the usual ports.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: runs scripts")]

use harness::machine::Machine;
use harness::netns::{Net, unavailable};
use harness::proc::{binary, repo_root, run, skipped, target_dir, wait_until};

/// Makes a checkout whose build is the programs under test.
const CHECKOUT: &str = r#"
cp -r "$repository/scripts" "$repository/Cargo.toml" .
mkdir -p target/debug .cargo/bin
for name in zk-server zk-cli broker kafka-tools; do ln "$programs/$name" target/debug || cp "$programs/$name" target/debug; done
for name in cargo rustc; do printf '#!/bin/sh\necho rustc 1.999.0\n' > .cargo/bin/$name; done
chmod +x .cargo/bin/*
"#;

#[test]
fn each_server_of_the_cluster_stops_and_returns() {
    if let Some(why) = unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let net = Net::new(1).unwrap();
    let machine = Machine::boot(&net, 1, "laptop", &[], &dir.path().join("log"));
    let shell = |line: &str| {
        let mut command = machine.shell(&format!("set -e; cd \"$HOME\"; {line}"));
        command.env("HOME", dir.path()).env_remove("CARGO_HOME").env("repository", repo_root());
        command.env("programs", binary("broker").parent().unwrap());
        run(command, b"")
    };
    let cluster = |words: &str| shell(&format!("scripts/quickstart.sh cluster {words}"));
    let wait_for_replicas = |count: usize| {
        wait_until(&format!("{count} replicas of each partition"), || {
            let status = cluster("status").success();
            let lists = status.split("Isr: ").skip(1);
            let lists = lists.map(|rest| rest.split_whitespace().next().unwrap());
            lists.map(|list| list.split(',').count()).eq([count; 3])
        });
    };
    let brokers =
        "--bootstrap-server 127.0.0.1:9092,127.0.0.1:9093,127.0.0.1:9094 --topic quickstart";
    shell(CHECKOUT).success();
    assert!(cluster("status").stderr.contains("has no cluster"));

    let started = cluster("").success();
    assert!(started.contains("  leader\n"), "{started}");
    wait_for_replicas(3);
    assert_eq!(cluster("stop broker 4").status.code(), Some(2));
    let single = shell("scripts/quickstart.sh");
    assert!(single.stderr.contains("quickstart.sh stop"), "{single:?}");

    cluster("stop broker 1").success();
    cluster("start broker 1").success();
    wait_for_replicas(3);
    cluster("stop zookeeper 2").success();
    cluster("kill broker 2").success();
    wait_for_replicas(2);
    let status = cluster("status").success();
    assert_eq!(status.matches("  stopped\n").count(), 2, "{status}");
    shell(&format!("echo kept | scripts/kafka-console-producer.sh {brokers}")).success();
    cluster("start 2").success();
    wait_for_replicas(3);
    let why = started.lines().find_map(|line| line.strip_prefix("Ask for the reason:"));
    let reasons = shell(why.unwrap()).success();
    assert!(reasons.contains("took the leadership of quickstart-"), "{reasons}");
    let consume =
        format!("scripts/kafka-console-consumer.sh {brokers} --from-beginning --max-messages 1");
    assert_eq!(shell(&consume).success(), "kept\n");

    let stopped = shell("scripts/quickstart.sh stop").success();
    assert_eq!(stopped.matches("has ended.").count(), 6, "{stopped}");
    assert_eq!(shell("ss -Hltn").success(), "");
}
