//! Assertions for servers that were set up by the manual: the doctor finds nothing, and the logs have no warning.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test: reads logs")]

use std::path::Path;

use harness::proc::{Finished, target_dir};
use serde_json::Value;

/// Checks of the hardware and the load of the machine that runs the tests.
const HARDWARE_CHECKS: [&str; 8] =
    ["disk", "fs-errors", "power", "files", "swap", "oom", "fsync", "wear"];
/// Parts of the warnings about a machine with a slow disk, or with other work.
const LOAD_WARNINGS: [&str; 2] = ["fsync-ing the write ahead log", "stood still"];
/// The warning about a second election. The manual explains it for members that start at the same time.
const SECOND_ELECTION: &str = "a new election follows";

/// Returns the findings in the doctor's `--json` that concern the setup.
#[track_caller]
pub(crate) fn findings(doctor: &Finished) -> Vec<Value> {
    let report: Value = serde_json::from_str(&doctor.stdout).expect(&doctor.stderr);
    let mut findings = report["findings"].as_array().unwrap().clone();
    findings.retain(|finding| !HARDWARE_CHECKS.iter().any(|id| finding["id"] == *id));
    // The build's folder, which has the test's data, may lie below /tmp.
    let target = target_dir().display().to_string();
    let names_target = |finding: &Value| finding["sentence"].as_str().unwrap().contains(&target);
    findings.retain(|finding| !(finding["id"] == "volatile" && names_target(finding)));
    findings
}

/// A test that calls this belongs into the section `alone` of long-tests.txt, because a server on a busy machine can miss the
/// doctor's deadline.
#[track_caller]
pub(crate) fn assert_no_finding(doctor: &Finished) {
    let findings = findings(doctor);
    assert!(findings.is_empty(), "{findings:#?}");
}

/// Reads all files in a folder of logs.
#[track_caller]
pub(crate) fn assert_no_warning(logs: &Path) {
    let files = std::fs::read_dir(logs).unwrap();
    let text: String =
        files.map(|file| std::fs::read_to_string(file.unwrap().path()).unwrap()).collect();
    assert!(text.contains(" INFO "), "{logs:?} has no log");
    let warnings = text.lines().filter(|line| line.contains(" WARN ") || line.contains(" ERROR "));
    // The log and the console output each have the line.
    assert!(text.matches(SECOND_ELECTION).count() <= 2, "{logs:?}: the elections repeat");
    let is_of_target = |line: &str| {
        let names_target = line.contains(target_dir().to_str().unwrap());
        names_target && line.contains("a folder that lasts")
    };
    let warnings: Vec<&str> = warnings
        .filter(|line| !is_of_target(line) && !line.contains(SECOND_ELECTION))
        .filter(|line| !LOAD_WARNINGS.iter().any(|part| line.contains(part)))
        .collect();
    assert!(warnings.is_empty(), "{logs:?}: {warnings:#?}");
}
