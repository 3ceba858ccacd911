//! Builds and runs `integration-tests/checker`, and shows that it rejects wrong histories.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

use harness::proc::{defer_to_extended_run, repo_root, run, skipped, target_dir};

use crate::histories::history::Outcome::{Rejected, Unknown};
use crate::histories::history::{Event, Op, Outcome};

#[derive(Debug)]
pub(crate) struct Checker(PathBuf);

impl Checker {
    /// Builds the checker, or skips the test without Go. The first build downloads porcupine, so it must precede
    /// `Net::enter`.
    pub(crate) fn build() -> Option<&'static Self> {
        static BUILT: OnceLock<Checker> = OnceLock::new();
        defer_to_extended_run("it needs Go");

        if Command::new("go").arg("version").output().is_err() {
            skipped("no go here (scripts/test.sh extended installs it)");
            return None;
        }
        Some(BUILT.get_or_init(|| {
            let program = target_dir().join("histories/checker");
            let mut go = Command::new("go");
            go.current_dir(repo_root().join("integration-tests/checker"));
            go.args(["build", "-buildvcs=false", "-o"]).arg(&program);
            let built = harness::netns::outside(|| go.output()).unwrap();
            let errors = String::from_utf8_lossy(&built.stderr);
            assert!(built.status.success(), "{errors}");
            Self(program)
        }))
    }

    /// Writes the events to `dir/history.jsonl`. The error has a line for each key that is illegal or undecided.
    pub(crate) fn judge(&self, dir: &Path, events: &[Event]) -> Result<(), String> {
        self.judge_within("60s", dir, events)
    }

    fn judge_within(&self, timeout: &str, dir: &Path, events: &[Event]) -> Result<(), String> {
        let path = dir.join("history.jsonl");
        let line = |event| serde_json::to_string(event).unwrap() + "\n";
        std::fs::write(&path, events.iter().map(line).collect::<String>()).unwrap();
        let mut checker = Command::new(&self.0);
        checker.args(["-timeout", timeout]).arg(path);
        let verdict = run(checker, b"");
        if verdict.status.success() { Ok(()) } else { Err(verdict.stdout + &verdict.stderr) }
    }
}

/// An operation of a lock by the session `n`, or of a register with the value and version `n`.
type Step = (Op, i32, Outcome);

const OK: Outcome = Outcome::Ok;

/// Returns a history in which each step returns before the next is called.
fn sequence(steps: &[Step]) -> Vec<Event> {
    let event = |(at, &(op, n, outcome)): (u64, &Step)| Event {
        key: "k".to_owned(),
        op,
        outcome,
        call: 2 * at,
        returned: 2 * at + 1,
        session: n.into(),
        value: n.into(),
        version: n,
        expected: n - 1,
        ..Event::default()
    };
    (0..).zip(steps).map(event).collect()
}

/// Asserts that the checker accepts `steps`, and rejects them with `wrong` at their end.
#[track_caller]
fn assert_rejects(checker: &Checker, steps: &[Step], wrong: Step) {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(checker.judge(dir.path(), &sequence(steps)), Ok(()));
    let verdict = checker.judge(dir.path(), &sequence(&[steps, &[wrong]].concat()));
    let why = verdict.unwrap_err();
    assert!(why.starts_with("k: illegal: "), "{why}");
}

#[test]
fn checker_rejects_wrong_registers() {
    let Some(checker) = Checker::build() else {
        return;
    };
    let written = [(Op::Write, 1, OK), (Op::Cas, 2, OK), (Op::Cas, 2, Rejected)];
    assert_rejects(checker, &written, (Op::Read, 1, OK));
    assert_rejects(checker, &written, (Op::Read, 3, OK));
    assert_rejects(checker, &written, (Op::Write, 2, OK));
    assert_rejects(checker, &written, (Op::Cas, 2, OK));
    assert_rejects(checker, &written, (Op::Cas, 3, Rejected));
    // An unknown write takes effect late or never, and is not undone.
    let late =
        [(Op::Write, 1, Unknown), (Op::Write, 9, Unknown), (Op::Read, 0, OK), (Op::Read, 1, OK)];
    assert_rejects(checker, &late, (Op::Read, 0, OK));
}

#[test]
fn checker_rejects_wrong_locks() {
    let Some(checker) = Checker::build() else {
        return;
    };
    let held = [(Op::Acquire, 1, OK), (Op::Acquire, 2, Rejected)];
    assert_rejects(checker, &held, (Op::Acquire, 2, OK));
    assert_rejects(checker, &held, (Op::Hold, 1, Rejected));
    assert_rejects(checker, &held, (Op::Release, 1, Rejected));
    let released = [(Op::Acquire, 1, OK), (Op::Release, 1, OK)];
    assert_rejects(checker, &released, (Op::Acquire, 2, Rejected));
    let taken_over =
        [(Op::Acquire, 1, OK), (Op::End, 1, Unknown), (Op::Hold, 1, OK), (Op::Acquire, 2, OK)];
    assert_rejects(checker, &taken_over, (Op::Hold, 1, OK));
    assert_rejects(checker, &taken_over, (Op::Release, 1, OK));
}

#[test]
fn undecided_or_empty_history_is_no_pass() {
    let Some(checker) = Checker::build() else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    // The checker has to try every subset of the writes.
    let mut steps: Vec<Step> = (1..60).map(|n| (Op::Write, n, Unknown)).collect();
    steps.push((Op::Read, 99, OK));
    let verdict = checker.judge_within("20ms", dir.path(), &sequence(&steps));
    assert_eq!(verdict, Err("k: undecided after 20ms\n".to_owned()));
    let why = checker.judge(dir.path(), &[]).unwrap_err();
    assert!(why.contains("has no events"), "{why}");
}
