//! Recordings for tests that ask Apache's programs and ours in turns.

use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Java, recorded};

/// The answers to each question, in the order in which it was asked.
type Transcript = RefCell<BTreeMap<String, VecDeque<Value>>>;

/// One of Apache's programs, or the recording in its place.
#[derive(Debug)]
pub struct Apache<'a, T = Java> {
    transcript: &'a Transcript,
    live: Option<T>,
}

impl<'a, T> Apache<'a, T> {
    /// Returns the program, unless the recording answers.
    pub fn live(&self) -> Option<&T> {
        self.live.as_ref()
    }

    /// Starts a further program, unless the recording answers.
    pub fn start<U>(&self, start: impl FnOnce(&T) -> U) -> Apache<'a, U> {
        Apache { transcript: self.transcript, live: self.live().map(start) }
    }

    /// Returns the result of `ask`, or its recording. The question and the answer must be the same in each run.
    #[track_caller]
    pub fn answer<A: Serialize + DeserializeOwned>(
        &self,
        question: &str,
        ask: impl FnOnce(&T) -> A,
    ) -> A {
        let asked = self.live().map(ask);
        let mut transcript = self.transcript.borrow_mut();
        let answers = transcript.entry(question.to_owned()).or_default();
        if let Some(answer) = asked {
            answers.push_back(serde_json::to_value(&answer).expect("an answer as JSON"));
            return answer;
        }
        match answers.pop_front().map(serde_json::from_value) {
            Some(Ok(answer)) => answer,
            _ => panic!("no answer to {question:?} is recorded: run this test once with RECORD=1"),
        }
    }
}

/// Runs `test` with the answers in `golden/recorded/NAME.json`. Where [`recorded`] asks Apache's programs, the test runs with
/// them first.
#[track_caller]
pub fn with_apache(name: &str, test: impl Fn(&Apache<'_>)) {
    let run = |transcript: Transcript, live| {
        test(&Apache { transcript: &transcript, live });
        transcript
    };
    // The transcript has each question next to its answers.
    let transcript = recorded(name, "", |java| run(Transcript::default(), Some(java)));
    run(transcript, None);
}
