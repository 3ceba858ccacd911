//! Questions to the history, as URLs and tools put them, and the answers.

use std::collections::VecDeque;

use proto::escape;
use proto_runtime::format::text::format_name;
use serde::{Deserialize, Serialize};

use super::event::{Entry, Kind, Subjects};
use super::note::{Note, NoteKind};
use crate::http::encode;

/// Subject of a question.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// all events
    Recent,
    Session(i64),
    Znode(String),
    /// leader and quorum of the ensemble
    Leader,
    Controller,
    /// one partition of a topic, or all
    Topic(String, Option<i32>),
    Group(String),
}

impl Question {
    /// Reads the names and values of a URL's query, or of a tool's options. The error is a sentence for the user.
    pub fn parse(query: &[(String, String)]) -> Result<Self, String> {
        let mut question = Self::Recent;
        let mut partition = None;
        for (name, value) in query {
            let shown = format_name(value);
            let next = match name.as_str() {
                "session" => Self::Session(parse_session(value).ok_or_else(|| {
                    format!(
                        "'{shown}' is not a session id: write it as the logs do, 0x1000a4c3e2f0001"
                    )
                })?),
                "znode" if value.starts_with('/') => match value.trim_end_matches('/') {
                    "" => Self::Znode("/".to_owned()),
                    path => Self::Znode(path.to_owned()),
                },
                "znode" => return Err(format!("'{shown}' is not a path: it must begin with /")),
                "leader" => Self::Leader,
                "controller" => Self::Controller,
                "topic" => Self::Topic(value.trim().to_owned(), None),
                "group" => Self::Group(value.clone()),
                "partition" => {
                    let number = value.trim().parse().ok().filter(|number| *number >= 0);
                    let mistake = || format!("'{shown}' is not the number of a partition");
                    partition = Some(number.ok_or_else(mistake)?);
                    continue;
                }
                _ => {
                    return Err(format!(
                        "'{}' is not a question: ask for session, znode, leader, controller, topic or group",
                        format_name(name)
                    ));
                }
            };
            if std::mem::replace(&mut question, next) != Self::Recent {
                return Err("Ask one question at a time".to_owned());
            }
        }

        match question {
            Self::Topic(topic, _) => Ok(Self::Topic(topic, partition)),
            _ if partition.is_some() => Err("A partition needs its topic".to_owned()),
            question => Ok(question),
        }
    }

    /// Names and values that [`Self::parse`] reads as this question.
    pub fn to_pairs(&self) -> Vec<(&'static str, String)> {
        match self {
            Self::Recent => Vec::new(),
            Self::Session(id) => vec![("session", format!("0x{id:x}"))],
            Self::Znode(path) => vec![("znode", path.clone())],
            Self::Leader => vec![("leader", String::new())],
            Self::Controller => vec![("controller", String::new())],
            Self::Group(group) => vec![("group", group.clone())],
            Self::Topic(topic, partition) => {
                let partition = partition.map(|number| ("partition", number.to_string()));
                let topic = [("topic", topic.clone())];
                topic.into_iter().chain(partition).collect()
            }
        }
    }

    /// Query of a URL, without the `?`.
    pub fn to_query(&self) -> String {
        let pairs = self.to_pairs().into_iter();
        let pairs = pairs.map(|(name, value)| format!("{name}={}", encode(&value)));
        pairs.collect::<Vec<_>>().join("&")
    }

    pub(super) fn is_answered_by(&self, kind: Kind, subjects: &Subjects) -> bool {
        match self {
            Self::Recent => true,
            Self::Session(id) => subjects.session == Some(*id),
            // the transaction log has them
            Self::Znode(_) => false,
            Self::Leader => {
                matches!(kind, Kind::Ensemble | Kind::Start | Kind::Stop | Kind::Stall | Kind::Disk)
            }
            Self::Controller => matches!(kind, Kind::Controller | Kind::Start | Kind::Stop),
            Self::Group(group) => subjects.group.as_ref() == Some(group),
            Self::Topic(topic, partition) => {
                kind == Kind::Disk
                    || subjects.is_truncated
                    || subjects.partitions.contains(topic, *partition)
            }
        }
    }
}

/// Hexadecimal as in logs, or decimal as in `ephemeralOwner` of some clients.
fn parse_session(text: &str) -> Option<i64> {
    let text = text.trim();
    let hex = |digits: &str| u64::from_str_radix(digits, 16).ok().map(|id| id as i64);
    match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => hex(digits),
        None => text.parse().ok().or_else(|| hex(text)),
    }
}

/// Answer to a question. Its JSON is the body of `GET /why`, and the output of `--json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub version: u32,
    /// oldest first
    pub events: Vec<Entry>,
    /// sentences about the present state, and about other servers to ask
    pub notes: Vec<Note>,
}

impl Default for Answer {
    fn default() -> Self {
        Self::new(Vec::new())
    }
}

impl Answer {
    pub fn new(events: Vec<Entry>) -> Self {
        Self { version: 1, events, notes: Vec::new() }
    }

    /// Adds a note, without control characters, unless the answer has it.
    pub fn add_note(&mut self, sentence: &str) {
        self.add(Note::new(NoteKind::Other, sentence));
    }

    /// Adds a note of any kind, unless the answer has it.
    pub fn add(&mut self, note: Note) {
        if self.notes.iter().all(|known| known.text != note.text) {
            self.notes.push(note);
        }
    }

    /// Adds the events and notes of another answer. The events of each keep their order, also where a clock went back. The
    /// times decide only between the two answers.
    pub fn merge(&mut self, other: Self) {
        let mut own = std::mem::take(&mut self.events);
        let mut others = other.events;
        drop_outdated(&mut own, &others);
        drop_outdated(&mut others, &own);

        let mut own = VecDeque::from(own);
        let mut others = VecDeque::from(others);
        while let (Some(first), Some(second)) = (own.front(), others.front()) {
            // An event of both answers follows all that precede it in either.
            let shared = others.iter().position(|one| one.is_same_event(first));
            let is_own_next = match (shared, own.iter().any(|one| one.is_same_event(second))) {
                (None, false) => first.at_ms <= second.at_ms,
                (_, is_second_shared) => is_second_shared,
            };
            if is_own_next {
                self.events.extend(own.pop_front());
                shared.and_then(|index| others.remove(index));
            } else {
                self.events.extend(others.pop_front());
            }
        }

        self.events.extend(own.into_iter().chain(others));
        for note in other.notes {
            self.add(note);
        }
    }

    pub fn to_json(&self) -> String {
        escape::json(&serde_json::to_string(self).unwrap_or_default()).into_owned()
    }
}

/// Removes the entries of which `others` has counted further repeats.
fn drop_outdated(entries: &mut Vec<Entry>, others: &[Entry]) {
    entries.retain(|entry| {
        let is_later = |other: &Entry| other.count > entry.count && other.is_same_event(entry);
        !others.iter().any(is_later)
    });
}
