//! Pages of older records from several partitions. Producers choose the timestamps, so a time cannot separate two pages.

use std::collections::{BTreeMap, VecDeque};

use super::Record;

/// The offset in each partition below which no record was shown yet. A partition without such records has no entry.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Cursor(pub(super) BTreeMap<i32, i64>);

impl Cursor {
    /// Reads `0-120.1-98`: offset 120 of partition 0, and offset 98 of partition 1.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let entry = |entry: &str| {
            let (partition, offset) = entry.split_once('-')?;
            Some((partition.parse().ok()?, offset.parse().ok()?))
        };
        text.split('.').map(entry).collect::<Option<_>>().map(Self)
    }

    /// Returns `None` if no partition has older records.
    pub(crate) fn format(&self) -> Option<String> {
        let entries = self.0.iter().map(|(partition, offset)| format!("{partition}-{offset}"));
        Some(entries.collect::<Vec<_>>().join(".")).filter(|text| !text.is_empty())
    }

    /// Returns the `count` newest records of two lists, and leaves the others to the next page. All lists begin with their
    /// oldest record. The records of a partition keep their order, so a page has no gaps.
    pub(super) fn merge(&mut self, mut lists: [VecDeque<Record>; 2], count: usize) -> Vec<Record> {
        let newest =
            |list: &VecDeque<Record>| list.back().map(|one| (one.timestamp, one.partition));
        let next = || lists[usize::from(newest(&lists[1]) > newest(&lists[0]))].pop_back();
        let mut merged: Vec<Record> = std::iter::from_fn(next).take(count).collect();
        merged.reverse();
        for record in lists.iter().flatten() {
            let end = self.0.entry(record.partition).or_default();
            *end = record.offset.saturating_add(1).max(*end);
        }
        merged
    }
}
