//! Events of the history, and the sessions, groups and partitions that they concern.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use proto::escape;
use proto_runtime::format::text;
use proto_runtime::logging::without_hidden;
use serde::{Deserialize, Serialize};

use crate::cluster::is_internal;

/// Bytes of the partitions that one event lists. An event with more concerns every partition, as far as is known.
const MAX_LISTED_BYTES: usize = 256 << 10;
/// Partitions or topics that a sentence names.
const MAX_NAMED: usize = 3;
/// Characters of a sentence, before escaping.
const MAX_SENTENCE_CHARS: usize = 1500;

/// Kind of an event. The names in JSON stay the same in later versions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Start,
    Stop,
    /// the process stood still
    Stall,
    Session,
    Znode,
    /// leader, followers and quorum of the ensemble
    Ensemble,
    Controller,
    /// a broker joined or left the cluster
    Broker,
    /// the leader of a partition
    Leader,
    Isr,
    Group,
    Retention,
    /// deletion of a topic
    Deletion,
    /// a disk became full, or has room again
    Disk,
    /// committed records were cut from a log and kept, or their copy was removed
    SetAside,
    /// stored data was found damaged, was repaired, or is lost
    Damage,
    /// a pass of the background check ended
    Scrub,
    /// a kind of a later version
    #[serde(other)]
    Other,
}

/// Partitions by topic. A topic without partitions stands for all of its partitions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Partitions(BTreeMap<String, BTreeSet<i32>>);

impl Partitions {
    pub fn add(&mut self, topic: &str, partition: i32) {
        match self.0.get_mut(topic) {
            Some(partitions) => drop(partitions.insert(partition)),
            None => drop(self.0.insert(topic.to_owned(), [partition].into())),
        }
    }

    pub fn add_topic(&mut self, topic: &str) {
        self.0.entry(topic.to_owned()).or_default();
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Number of partitions; a whole topic counts once.
    pub fn len(&self) -> usize {
        self.0.values().map(|all| all.len().max(1)).sum()
    }

    pub(super) fn contains(&self, topic: &str, partition: Option<i32>) -> bool {
        let has =
            |all: &BTreeSet<i32>| all.is_empty() || partition.is_none_or(|p| all.contains(&p));
        self.0.get(topic).is_some_and(has)
    }

    /// Makes a sentence that lists these partitions name the one that a question is about, or those of its topic.
    pub(super) fn name_in(&self, sentence: &mut String, topic: &str, partition: Option<i32>) {
        if self.len() <= MAX_NAMED {
            return;
        }

        let of_topic = self.0.get(topic).into_iter().flatten();
        let asked = of_topic.filter(|index| partition.is_none_or(|wanted| wanted == **index));
        let mut names: Vec<String> =
            asked.take(MAX_NAMED).map(|index| format!("{topic}-{index}")).collect();
        let list = self.to_string();
        if sentence.contains(&list) {
            let mut others = self.first_names();
            others.retain(|name| !names.contains(name));
            names.extend(others);
            names.truncate(MAX_NAMED);
            *sentence = sentence.replace(&list, &text::format_list(&names, self.len()));
        } else if let Some(partition) = partition {
            sentence.push_str(&format!(" (This includes {topic}-{partition}.)"));
        }
    }

    fn first_names(&self) -> Vec<String> {
        // Internal topics sort first, and would hide those that the owner knows.
        let own = self.0.iter().filter(|(topic, _)| !is_internal(topic));
        let internal = self.0.iter().filter(|(topic, _)| is_internal(topic));
        let names = own.chain(internal).flat_map(|(topic, partitions)| {
            let whole = partitions.is_empty().then(|| topic.clone());
            let each = partitions.iter().map(move |p| format!("{topic}-{p}"));
            whole.into_iter().chain(each)
        });
        names.take(MAX_NAMED).collect()
    }

    /// Removes the topics beyond [`MAX_LISTED_BYTES`]. Returns whether there were any.
    fn truncate(&mut self) -> bool {
        let mut bytes = 0;
        self.0.retain(|topic, partitions| {
            bytes += topic.len() + 6 + 6 * partitions.len();
            bytes <= MAX_LISTED_BYTES
        });
        bytes > MAX_LISTED_BYTES
    }
}

/// `t-0, t-1, u-0 and 47 more`
impl fmt::Display for Partitions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&text::format_list(&self.first_names(), self.len()))
    }
}

/// Subjects of an event, by which questions find it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Subjects {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) session: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) group: Option<String>,
    #[serde(skip_serializing_if = "Partitions::is_empty")]
    pub(super) partitions: Partitions,
    /// there were more partitions than are listed
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_truncated: bool,
}

/// An event to record.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Event {
    pub(super) kind: Kind,
    pub(super) sentence: String,
    pub(super) ask: Option<String>,
    pub(super) subjects: Subjects,
}

impl Event {
    /// Escapes control characters in `sentence`, and limits its length.
    pub fn new(kind: Kind, sentence: &str) -> Self {
        Self {
            kind,
            sentence: text::shorten(&without_hidden(sentence), MAX_SENTENCE_CHARS),
            ask: None,
            subjects: Subjects::default(),
        }
    }

    pub fn sentence(&self) -> &str {
        &self.sentence
    }

    #[must_use]
    pub fn with_session(mut self, session: i64) -> Self {
        self.subjects.session = Some(session);
        self
    }

    #[must_use]
    pub fn with_group(mut self, group: &str) -> Self {
        self.subjects.group = Some(group.to_owned());
        self
    }

    #[must_use]
    pub fn with_partitions(mut self, mut partitions: Partitions) -> Self {
        self.subjects.is_truncated = partitions.truncate();
        self.subjects.partitions = partitions;
        self
    }

    /// Names the server that has recorded the reason, as it names itself: `broker 2`.
    #[must_use]
    pub fn with_server_to_ask(mut self, server: String) -> Self {
        self.ask = Some(server);
        self
    }

    #[must_use]
    pub fn with_broker_to_ask(self, id: i32) -> Self {
        self.with_server_to_ask(format!("broker {id}"))
    }
}

/// A recorded event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// milliseconds since 1970, of the last repeat
    pub at_ms: i64,
    /// time of the first occurrence
    pub first_ms: i64,
    /// occurrences, 1 without repeats
    pub count: u64,
    /// the server that recorded it
    pub server: String,
    pub kind: Kind,
    pub sentence: String,
    /// the server that has the reason, if that is another one
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ask: Option<String>,
}

impl Entry {
    pub fn new(at_ms: i64, server: &str, kind: Kind, sentence: &str) -> Self {
        Self {
            at_ms,
            first_ms: at_ms,
            count: 1,
            server: server.to_owned(),
            kind,
            sentence: text::shorten(&without_hidden(sentence), MAX_SENTENCE_CHARS),
            ask: None,
        }
    }

    /// Returns the id that [`Event::with_broker_to_ask`] has set.
    pub fn broker_to_ask(&self) -> Option<i32> {
        self.ask.as_ref()?.strip_prefix("broker ")?.parse().ok()
    }

    /// Local time: `2026-11-21 13:08:14`.
    pub fn time(&self) -> String {
        text::format_time(self.at_ms)
    }

    /// Sentence with the number of repeats, without control characters.
    pub fn text(&self) -> String {
        let sentence = escape::line(&self.sentence).into_owned();
        match self.count {
            0 | 1 => sentence,
            count => {
                format!("{sentence} ({count} times since {})", text::format_time(self.first_ms))
            }
        }
    }

    /// Whether both are the same event, or one counts further repeats of the other.
    pub fn is_same_event(&self, other: &Self) -> bool {
        (self.first_ms, &self.sentence, &self.server)
            == (other.first_ms, &other.sentence, &other.server)
    }
}
