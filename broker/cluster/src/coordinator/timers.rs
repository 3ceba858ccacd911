//! Every deadline of a coordinator, in one ordered set.
//!
//! An obsolete deadline need not be removed: its owner checks whether it still applies when it is due.

use std::collections::BTreeMap;

/// The handle of a timer. Timers with equal deadlines fire in the order in which they were set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Entry {
    deadline_ms: u64,
    sequence: u64,
}

#[derive(Debug)]
pub(crate) struct Timers<T> {
    due: BTreeMap<Entry, T>,
    sequence: u64,
}

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Self { due: BTreeMap::new(), sequence: 0 }
    }
}

impl<T> Timers<T> {
    pub(crate) fn set(&mut self, deadline_ms: u64, timer: T) {
        self.insert(deadline_ms, timer);
    }

    fn insert(&mut self, deadline_ms: u64, timer: T) -> Entry {
        self.sequence += 1;
        let entry = Entry { deadline_ms, sequence: self.sequence };
        self.due.insert(entry, timer);
        entry
    }

    /// Cancels the timer `last` unless it has fired, sets a new one, and stores its handle in `last`.
    pub(crate) fn replace(&mut self, last: &mut Option<Entry>, deadline_ms: u64, timer: T) {
        self.remove(last);
        *last = Some(self.insert(deadline_ms, timer));
    }

    pub(crate) fn remove(&mut self, entry: &mut Option<Entry>) {
        if let Some(entry) = entry.take() {
            self.due.remove(&entry);
        }
    }

    #[cfg(test)]
    pub(crate) fn len(&self) -> usize {
        self.due.len()
    }

    pub(crate) fn next_deadline(&self) -> Option<u64> {
        self.due.keys().next().map(|entry| entry.deadline_ms)
    }

    pub(crate) fn pop_due(&mut self, now_ms: u64) -> Option<T> {
        let first = self.due.first_entry()?;
        (first.key().deadline_ms <= now_ms).then(|| first.remove())
    }
}
