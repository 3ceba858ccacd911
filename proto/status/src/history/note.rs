//! Notes of an answer. Servers send only the sentence, so its form tells the receiver its kind.

use proto::escape;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoteKind {
    /// the leader and the replicas of a partition
    Leader,
    /// the reason why a replica keeps its segments
    Segments,
    /// the existence or the size of a topic
    Topic,
    Other,
}

/// A sentence about the present state, without control characters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Note {
    pub kind: NoteKind,
    pub text: String,
}

impl Note {
    pub(super) fn new(kind: NoteKind, sentence: &str) -> Self {
        Self { kind, text: escape::line(sentence).into_owned() }
    }

    pub fn leader(partition: &str, leader: &str, replicas: &[i32], isr: &[i32]) -> Self {
        let sentence =
            format!("{partition} is led by {leader}, with replicas {replicas:?} and ISR {isr:?}.");
        Self::new(NoteKind::Leader, &sentence)
    }

    pub fn segments(broker: i32, reason: &str) -> Self {
        Self::new(NoteKind::Segments, &format!("On broker {broker}, {reason}"))
    }

    pub fn topic(name: &str, state: &str) -> Self {
        Self::new(NoteKind::Topic, &format!("Topic {name} {state}."))
    }
}

impl From<String> for Note {
    fn from(sentence: String) -> Self {
        let words: Vec<&str> = sentence.split(' ').take(4).collect();
        let kind = match words[..] {
            ["Topic", ..] => NoteKind::Topic,
            ["On", "broker", ..] => NoteKind::Segments,
            [_, "is", "led", "by"] => NoteKind::Leader,
            _ => NoteKind::Other,
        };
        Self::new(kind, &sentence)
    }
}

impl From<Note> for String {
    fn from(note: Note) -> Self {
        note.text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn note_is_sent_as_its_sentence_and_keeps_its_kind() {
        for note in [
            Note::leader("t-0", "no broker", &[1, 2], &[1]),
            Note::segments(1, "t-0 has 1 segment."),
            Note::topic("t", "has only 1 partition"),
            Note::new(NoteKind::Other, "Group a is led by b has no coordinator."),
        ] {
            let json = serde_json::to_string(&note).unwrap();
            assert_eq!(json, format!("{:?}", note.text));
            assert_eq!(serde_json::from_str::<Note>(&json).unwrap(), note);
        }
    }
}
