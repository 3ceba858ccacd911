//! Answers of Apache's programs that never change. They are recorded once, which saves each run the start of a Java machine.
#![allow(clippy::disallowed_methods, reason = "reads and writes golden files")]

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{Java, java};
use crate::proc::{repo_root, skipped};

#[derive(Serialize, Deserialize)]
struct Recording<T> {
    /// Checksum of the questions.
    questions: u32,
    answers: T,
}

/// Whether further versions, mixtures and seeds run, as in `scripts/test.sh all`.
pub fn is_full_run() -> bool {
    std::env::var("ENSEMBLES").as_deref() == Ok("all")
}

/// Returns the first of `choices`, or all of them in a full run.
pub fn first_or_all<T>(choices: impl IntoIterator<Item = T>) -> Vec<T> {
    leading_or_all(1, choices)
}

/// Returns the first `count` of `choices`, or all of them in a full run.
pub fn leading_or_all<T>(count: usize, choices: impl IntoIterator<Item = T>) -> Vec<T> {
    let count = if is_full_run() { usize::MAX } else { count };
    choices.into_iter().take(count).collect()
}

/// Returns the answers in `golden/recorded/NAME.json`. A full run calls `ask` instead, and `RECORD=1` also rewrites the file.
///
/// `questions` is all that the answers depend on. A recording of other questions fails the test.
#[track_caller]
pub fn recorded<T: Serialize + DeserializeOwned>(
    name: &str,
    questions: &str,
    ask: impl FnOnce(Java) -> T,
) -> T {
    let path = repo_root().join(format!("integration-tests/golden/recorded/{name}.json"));
    let questions = crc32c::crc32c(questions.as_bytes());
    if std::env::var_os("RECORD").is_some() {
        let answers = ask(java().unwrap_or_else(|reason| panic!("{reason}")));
        let recording = Recording { questions, answers };
        let text = serde_json::to_string_pretty(&recording).expect("answers as JSON");
        std::fs::write(&path, text + "\n").expect("golden/recorded can be written");
        return recording.answers;
    }
    match is_full_run().then(java) {
        Some(Ok(java)) => return ask(java),
        Some(Err(reason)) => skipped(&reason),
        None => {}
    }
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    match serde_json::from_str::<Recording<T>>(&text) {
        Ok(recording) if recording.questions == questions => recording.answers,
        _ => panic!(
            "{} has no answers to these questions: run this test once with RECORD=1",
            path.display()
        ),
    }
}
