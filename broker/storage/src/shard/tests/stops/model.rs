//! The records that a start has to find after a stop, and those that it may find.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::Stop;
use crate::log::EpochEntry;

/// A record, which has a batch of its own. Its sequence number is its offset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    pub(super) offset: i64,
    pub(super) epoch: i32,
    /// A capital letter stands for the tombstone of the small one.
    pub(super) letter: u8,
}

impl std::fmt::Debug for Row {
    fn fmt(&self, out: &mut std::fmt::Formatter) -> std::fmt::Result {
        write!(out, "{}{}{}", self.offset, char::from(self.letter), self.epoch)
    }
}

/// A log as a start has found it. Its rows are read after any repair.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct FoundLog {
    pub(super) offsets: Range<i64>,
    pub(super) rows: Vec<Row>,
    pub(super) missing: Vec<Range<i64>>,
    /// The log belongs to a deleted topic that can return.
    pub(super) is_kept: bool,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Outcome {
    pub(super) log: FoundLog,
    pub(super) epochs: Vec<EpochEntry>,
    pub(super) last_sequence: Option<i32>,
    pub(super) set_aside: Vec<Row>,
    /// The ways in which the broker has reported damage.
    pub(super) alarms: Vec<&'static str>,
    pub(super) error: Option<String>,
}

#[derive(Clone, Default)]
pub(super) struct Promise {
    pub(super) required: BTreeSet<Row>,
    pub(super) allowed: BTreeSet<Row>,
    /// The rows that are in the log or in a cut.
    pub(super) recoverable: BTreeSet<Row>,
}

#[derive(Clone, Default)]
pub(super) struct Model {
    pub(super) kill: Promise,
    pub(super) power_cut: Promise,
    /// The offsets that the story has damaged or skipped.
    pub(super) holes: Vec<Range<i64>>,
    pub(super) is_compacted: bool,
}

/// Returns the last row of each key that is not deleted.
pub(super) fn live_rows<'a>(rows: impl IntoIterator<Item = &'a Row>) -> Vec<Row> {
    let mut last = BTreeMap::new();
    for row in rows {
        last.insert(row.letter.to_ascii_lowercase(), *row);
    }
    last.into_values().filter(|row| row.letter.is_ascii_lowercase()).collect()
}

impl Model {
    pub(super) fn promises(&mut self) -> [&mut Promise; 2] {
        [&mut self.kill, &mut self.power_cut]
    }

    pub(super) fn check(&self, outcome: &Outcome, stop: Stop) -> Result<(), &'static str> {
        let require = |holds: bool, fault| if holds { Ok(()) } else { Err(fault) };
        let promise = if stop == Stop::Kill { &self.kill } else { &self.power_cut };
        let FoundLog { offsets, rows, missing, is_kept } = &outcome.log;
        require(outcome.error.is_none(), "the log is of no use")?;

        let is_served = |row: &Row| *is_kept || rows.contains(row);
        let is_recoverable = |row: &Row| is_served(row) || outcome.set_aside.contains(row);
        require(promise.required.iter().all(is_served), "a record is lost")?;
        require(promise.recoverable.iter().all(is_recoverable), "a record is not set aside")?;
        require(rows.iter().all(|row| promise.allowed.contains(row)), "a record has returned")?;

        if self.is_compacted {
            let written = promise.allowed.iter().filter(|row| row.offset < offsets.end);
            require(live_rows(rows) == live_rows(written), "a key has a wrong value")?;
        } else {
            require(rows.iter().map(|row| row.offset).eq(offsets.clone()), "the log has a gap")?;
        }

        for row in rows {
            let entry = outcome.epochs.iter().rfind(|entry| entry.start_offset <= row.offset);
            require(entry.is_some_and(|one| one.epoch.get() == row.epoch), "an epoch is wrong")?;
        }
        let knows_producer = outcome.last_sequence == Some(offsets.end as i32 - 1);
        require(rows.is_empty() || knows_producer, "the producer's state is wrong")?;

        require(missing.iter().all(|one| self.holes.contains(one)), "offsets are missing")?;
        require(outcome.alarms.is_empty() || !self.holes.is_empty(), "damage is reported")
    }
}
