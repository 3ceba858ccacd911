//! The programs that the manual's `cargo install` selects, in a folder without scripts or sample files.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::process::Command;

use harness::proc::{Port, TEST_TIMEOUT, binary, repo_root, run};
use serde_json::Value;

/// Returns the commands of the manual's section on cargo.
fn read_commands() -> Vec<String> {
    let page = fs::read_to_string(repo_root().join("docs/reference/install.md")).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("With cargo")).unwrap();
    section.lines().filter_map(|line| line.strip_prefix("    ")).map(str::to_owned).collect()
}

/// Returns the sorted programs of the crates that a command names.
fn list_programs(install: &str) -> Vec<String> {
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(repo_root()).args(["metadata", "--no-deps", "--format-version=1"]);
    let metadata: Value = serde_json::from_str(&run(cargo, b"").success()).unwrap();

    let packages = metadata["packages"].as_array().unwrap().iter();
    let named = packages.filter(|package| install.split(' ').any(|word| package["name"] == word));
    let targets = named.flat_map(|package| package["targets"].as_array().unwrap());
    let programs = targets.filter(|target| target["kind"][0] == "bin");

    let mut names: Vec<String> =
        programs.map(|program| program["name"].as_str().unwrap().to_owned()).collect();
    names.sort();
    names
}

#[test]
fn programs_of_cargo_install_pass_a_record_outside_the_checkout() {
    let commands = read_commands();
    let (install, steps) = commands.split_first().unwrap();
    let programs = list_programs(install);
    let public = "broker kafka-tools zk-cleanup zk-cli zk-server zk-snapshot zk-txnlog";
    assert_eq!(programs.join(" "), public);

    let dir = tempfile::tempdir().unwrap();
    let mut copy = Command::new("install");
    copy.arg("-Dt").arg(dir.path().join("bin")).args(programs.iter().map(|name| binary(name)));
    run(copy, b"").success();

    let zookeeper = Port::reserve();
    let kafka = Port::reserve();
    let steps = steps.join("\n").replace("2181", "$ZOOKEEPER").replace("9092", "$KAFKA");

    // If a step hangs, `timeout` kills the servers too.
    let mut shell = Command::new("timeout");
    shell.args(["--signal=KILL", &(TEST_TIMEOUT.as_secs() - 1).to_string(), "bash", "-c"]);
    shell.arg(format!("PATH=$PWD/bin:$PATH\n{steps}\nwait")).current_dir(&dir);
    shell.env("ZOOKEEPER", zookeeper.number().to_string());
    shell.env("KAFKA", kafka.number().to_string());
    let output = run(shell, b"").success();

    for text in ["Created topic test.", "hello\n", "test]"] {
        assert!(output.contains(text), "{text} is not in: {output}");
    }
}
