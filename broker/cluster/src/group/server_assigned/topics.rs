//! Subscribed topics, kept once: equal sets in memory, and each name in the log.

use std::collections::HashSet;
use std::sync::Arc;

use indexmap::IndexSet;
use proto::kafka::Str;

use super::requests::TopicNames;

/// The different sets of topics that the members of a group have.
#[derive(Debug, Default)]
pub(super) struct TopicSets(HashSet<Arc<TopicNames>>);

impl TopicSets {
    /// Returns the group's copy of the set.
    pub(super) fn share(&mut self, topics: &TopicNames) -> Arc<TopicNames> {
        if let Some(known) = self.0.get(topics) {
            return known.clone();
        }
        self.remove_unused();
        let shared = Arc::new(topics.clone());
        self.0.insert(shared.clone());
        shared
    }

    pub(super) fn remove_unused(&mut self) {
        self.0.retain(|set| Arc::strong_count(set) > 1);
    }

    /// The names of each set.
    pub(super) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.iter().flat_map(|set| set.iter())
    }
}

/// The numbers of the names in a group's record and in its changes.
#[derive(Debug, Default)]
pub(super) struct NameTable(IndexSet<Arc<str>>);

impl NameTable {
    pub(super) fn add(&mut self, names: &[Str]) {
        self.0.extend(names.iter().map(|name| Arc::from(name.as_str())));
    }

    /// Returns the ranges of the topics' numbers. Names without a number get one, and are appended to `added`.
    pub(super) fn encode(&mut self, topics: &TopicNames, added: &mut Vec<Str>) -> Vec<i32> {
        let number = |name: &Arc<str>| {
            let (number, is_new) = self.0.insert_full(name.clone());
            added.extend(is_new.then(|| Str::from(&**name)));
            number as i32
        };
        let mut numbers: Vec<i32> = topics.iter().map(number).collect();
        numbers.sort_unstable();
        let runs = numbers.chunk_by(|first, second| first + 1 == *second);
        runs.flat_map(|run| [run[0], run[run.len() - 1] + 1]).collect()
    }

    /// `None` for ranges that [`Self::encode`] cannot have returned.
    pub(super) fn decode(&self, ranges: &[i32]) -> Option<TopicNames> {
        if !ranges.is_sorted() {
            return None;
        }
        let numbers = ranges.as_chunks::<2>().0.iter().flat_map(|range| range[0]..range[1]);
        numbers.map(|number| self.0.get_index(usize::try_from(number).ok()?).cloned()).collect()
    }
}
