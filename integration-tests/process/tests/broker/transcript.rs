//! The answers of a broker to many requests, in a form that is small enough to be recorded.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Each answer, with the questions that got it.
#[derive(Serialize, Deserialize)]
pub(crate) struct Transcript(BTreeMap<String, Vec<String>>);

impl Transcript {
    /// Takes questions and their answers. A repeated question gets a number.
    pub(crate) fn new(answers: &[(String, String)]) -> Self {
        let mut asked: BTreeMap<&str, usize> = BTreeMap::new();
        let mut questions: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for (question, answer) in answers {
            let times = asked.entry(question).or_default();
            *times += 1;
            let question = match *times {
                1 => question.clone(),
                _ => format!("{question} (#{times})"),
            };
            questions.entry(answer.clone()).or_default().push(question);
        }
        Self(questions)
    }

    /// Returns the answers by question.
    pub(crate) fn answers(&self) -> BTreeMap<&str, &str> {
        let pairs = self.0.iter().flat_map(|(answer, questions)| {
            questions.iter().map(|one| (one.as_str(), answer.as_str()))
        });
        pairs.collect()
    }

    /// Describes each question that Apache's broker has answered differently, or that only one of the two was asked.
    pub(crate) fn differences(&self, apaches: &Self) -> Vec<String> {
        let (ours, mut theirs) = (self.answers(), apaches.answers());
        let mut pairs = Vec::new();
        for (question, answer) in ours {
            pairs.push((question, Some(answer), theirs.remove(question)));
        }
        pairs.extend(theirs.into_iter().map(|(question, answer)| (question, None, Some(answer))));
        pairs.retain(|(_, ours, theirs)| ours != theirs);
        let describe = |(question, ours, theirs): (&str, Option<&str>, Option<&str>)| {
            let [ours, theirs] = [ours, theirs].map(|answer| answer.unwrap_or("is missing"));
            format!("{question}\n  ours   {ours}\n  Java's {theirs}")
        };
        pairs.into_iter().map(describe).collect()
    }
}
