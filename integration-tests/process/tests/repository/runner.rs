//! `run_tests.py`, with scripts in the place of test programs.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use harness::proc::{Finished, repo_root, run};
use serde_json::json;

/// Lists two tests, of which `further` is ignored, and notes each start in the file `started`.
const PROGRAM: &str = r#"#!/bin/sh
case "$*" in
  --list*--ignored) echo 'further: test'; exit ;;
  --list*) echo 'usual: test'; echo 'further: test'; exit ;;
esac
echo "${0##*/} $4" >> "${0%/*}/started"
"#;
const PASSES: &str = "echo 'test result: ok. 1 passed; 0 failed; 0 ignored'";

/// Runs a test program that ends with `ending`, next to a server. Returns the result and what was started.
fn run_tests(ending: &str, options: &[&str]) -> (Finished, String) {
    let dir = tempfile::tempdir().unwrap();
    let mut messages = String::new();
    for (name, is_test) in [("server", false), ("tests", true)] {
        let path = dir.path().join(name);
        fs::write(&path, format!("{PROGRAM}{ending}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        let message = json!({
            "executable": path,
            "profile": { "test": is_test },
            "target": { "name": name, "test": true },
            "manifest_path": repo_root().join("integration-tests/process/Cargo.toml"),
        });
        messages += &format!("{message}\n");
    }
    fs::write(dir.path().join("messages"), messages).unwrap();
    let mut runner = Command::new("python3");
    runner.arg(repo_root().join("integration-tests/run_tests.py"));
    runner.arg(dir.path().join("messages")).arg(dir.path());
    runner.args(["integration", "--jobs", "1"]).args(options);
    let finished = run(runner, b"");
    let started = fs::read_to_string(dir.path().join("started"));
    (finished, started.unwrap_or_default())
}

/// cargo lists the servers among the test programs. Running them would start servers, and clean up data.
#[test]
fn only_test_programs_are_run() {
    let (finished, started) = run_tests(PASSES, &[]);
    finished.success();
    assert_eq!(started, "tests usual\n");
}

#[test]
fn all_adds_the_ignored_tests() {
    let (finished, started) = run_tests(PASSES, &["--all"]);
    finished.success();
    assert_eq!(started, "tests usual\ntests further\n");
}

#[test]
fn failed_test_fails_the_run_and_is_not_run_again() {
    // The last two report no result.
    for ending in [&format!("{PASSES}; exit 1"), "kill -9 $$", "true"] {
        let (finished, started) = run_tests(ending, &[]);
        assert!(!finished.status.success(), "{ending}");
        assert!(finished.stdout.contains("tests::usual failed"), "{ending}");
        assert_eq!(started, "tests usual\n");
    }
}
