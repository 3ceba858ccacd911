//! `run_tests.py`, with scripts in the place of test programs.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;
use std::time::{Duration, SystemTime};

use harness::proc::{Finished, repo_root, run};
use serde_json::json;
use tempfile::TempDir;

/// Lists two tests, of which `further` is ignored, and notes each start in the file `started`.
const PROGRAM: &str = r#"#!/bin/sh
case "$*" in
  --list*--ignored) echo 'further: test'; exit ;;
  --list*) echo 'usual: test'; echo 'further: test'; exit ;;
esac
echo "${0##*/} $4" >> "${0%/*}/started"
"#;
const PASSES: &str = "echo 'test result: ok. 1 passed; 0 failed; 0 ignored'";
/// Does what the harness does for a test that needs a JVM.
const NEEDS_JVM: &str = r#"[ -z "$TEST_BASIC" ] || { echo 'DEFERRED: it needs a JVM'; exit 101; }"#;

/// A folder with a test program, a server, and cargo's messages about both.
struct Build(TempDir);

impl Build {
    /// Creates a test program whose tests end with the commands of `ending`.
    fn new(ending: &str) -> Self {
        let build = Self(tempfile::tempdir().unwrap());
        let script = format!("{PROGRAM}{ending}\n");
        build.add_program("process", "server", &script);
        build.add_program("process", "tests", &script);
        build
    }

    /// Adds a program of the crate in `folder`. Each is a test program, except the one with the name `server`.
    fn add_program(&self, folder: &str, name: &str, script: &str) {
        let path = self.0.path().join(name);
        fs::write(&path, script).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();

        let message = json!({
            "executable": path,
            "profile": { "test": name != "server" },
            "target": { "name": name, "test": true },
            "manifest_path": repo_root().join(format!("integration-tests/{folder}/Cargo.toml")),
        });
        let messages = self.0.path().join("messages");
        let earlier = fs::read_to_string(&messages).unwrap_or_default();
        fs::write(messages, format!("{earlier}{message}\n")).unwrap();
    }

    /// Runs the script. Returns its result, and the tests that it has started.
    fn run(&self, options: &[&str]) -> (Finished, String) {
        let dir = self.0.path();
        fs::write(dir.join("started"), "").unwrap();

        let mut runner = Command::new("python3");
        runner.arg(repo_root().join("integration-tests/run_tests.py"));
        runner.arg(dir.join("messages")).arg(dir);
        runner.args(["integration", "simulation", "--jobs", "1"]).args(options);
        let finished = run(runner, b"");

        (finished, fs::read_to_string(dir.join("started")).unwrap())
    }

    /// Runs one part with both tests, and returns those that have passed in it.
    fn passed_in(&self, part: &str) -> Vec<String> {
        let (finished, _) = self.run(&["--all", "--part", part]);
        let output = finished.success();
        let lines = output.lines().filter(|line| line.contains(" ok "));
        lines.map(|line| line.rsplit("::").next().unwrap().to_owned()).collect()
    }
}

fn run_tests(ending: &str, options: &[&str]) -> (Finished, String) {
    Build::new(ending).run(options)
}

/// cargo lists the servers among the test programs. Running them would start servers, and clean up data.
#[test]
fn only_test_programs_are_run() {
    let (finished, started) = run_tests(PASSES, &[]);
    finished.success();
    assert_eq!(started, "tests usual\n");
}

#[test]
fn costliest_job_is_listed_first() {
    let work = "[ $4 = usual ] || python3 -c 'import time\nwhile time.process_time() < 0.3: pass'";
    let (finished, _) = run_tests(&format!("{work}\n{PASSES}"), &["--all"]);
    let output = finished.success();

    let (_, list) = output.split_once("costliest jobs").unwrap();
    let names = list.split_whitespace().filter(|word| word.starts_with("tests::"));
    assert_eq!(Vec::from_iter(names), ["tests::further", "tests::usual"]);
}

#[test]
fn idle_cores_are_counted() {
    let (finished, _) = run_tests(PASSES, &[]);
    let output = finished.success();

    let line = output.lines().find_map(|line| line.strip_suffix(" core-minutes were idle."));
    let (idle, total) = line.unwrap().split_once(" of ").unwrap();
    assert!(idle.parse::<f64>().is_ok() && total.parse::<f64>().is_ok(), "{output}");
}

#[test]
fn only_simulations_get_the_lowest_priority() {
    let note = r#"echo "nice $(nice)" >> "${0%/*}/started""#;
    let build = Build::new(&format!("{note}\n{PASSES}"));
    build.add_program("sim", "simulations", &format!("{PROGRAM}{note}\n{PASSES}\n"));
    let own = run(Command::new("nice"), b"").success();

    let (finished, started) = build.run(&[]);
    finished.success();
    assert_eq!(started, format!("tests usual\nnice {own}simulations usual\nnice 19\n"));
}

#[test]
fn failed_lint_fails_the_run() {
    let (finished, started) = run_tests(PASSES, &["--lint", "unknown"]);
    assert!(!finished.status.success());
    assert!(finished.stdout.contains("lints::unknown failed"), "{finished:?}");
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

#[test]
fn only_a_simulation_runs_next_to_a_timed_test() {
    // The timed test lasts until the simulation has run, and the simulation is the last job in the queue.
    let timed = r#"#!/bin/sh
case "$*" in
  --list*--ignored) exit ;;
  --list*) echo 'deploy::guide::status: test'; exit ;;
esac
until grep -q ^simulations "${0%/*}/started"; do sleep 0.05; done
echo 'end of the timed test' >> "${0%/*}/started"
"#;
    let build = Build::new(PASSES);
    build.add_program("process", "scripts", &format!("{timed}{PASSES}\n"));
    build.add_program("sim", "simulations", &format!("{PROGRAM}{PASSES}\n"));

    let (finished, started) = build.run(&["--jobs", "2"]);
    finished.success();
    assert_eq!(started, "simulations usual\nend of the timed test\ntests usual\n");
}

#[test]
fn each_test_runs_in_exactly_one_part() {
    let build = Build::new(&format!("[ $4 = usual ] || {NEEDS_JVM}\n{PASSES}"));
    assert_eq!(build.passed_in("basic"), ["usual"]);
    assert_eq!(build.passed_in("extended"), ["further"]);
}

#[test]
fn extended_part_runs_all_tests_without_a_basic_run_of_the_same_build() {
    let build = Build::new(PASSES);
    assert_eq!(build.passed_in("extended"), ["usual", "further"]);

    assert_eq!(build.passed_in("basic"), ["usual", "further"]);
    let server = fs::File::open(build.0.path().join("server")).unwrap();
    server.set_modified(SystemTime::now() + Duration::from_secs(1)).unwrap();
    assert_eq!(build.passed_in("extended"), ["usual", "further"]);
}

#[test]
fn extended_part_defers_nothing() {
    let (finished, _) =
        run_tests("echo 'DEFERRED: it needs a JVM'; exit 101", &["--part", "extended"]);
    assert!(!finished.status.success());
    assert!(finished.stdout.contains("tests::usual failed"), "{finished:?}");
}
