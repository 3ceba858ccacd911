//! The events that clients record, in the format of `integration-tests/checker`.

use std::time::Instant;

use proto_runtime::sync::{Mutex, MutexGuard};
use serde::Serialize;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Op {
    /// `sync`, then `getData`
    #[default]
    Read,
    Write,
    /// `setData` with a version
    Cas,
    Acquire,
    /// Any answer to the holder of a lock. Rejected if it shows that the znode is gone.
    Hold,
    Release,
    /// The end of a session that may own the lock. Its time is always unknown.
    End,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Outcome {
    #[default]
    Ok,
    Rejected,
    Unknown,
}

/// One operation. Times are microseconds since the start of the run.
#[derive(Debug, Clone, Default, Serialize)]
pub(crate) struct Event {
    /// name of the znode
    pub(crate) key: String,
    pub(crate) client: String,
    pub(crate) session: i64,
    pub(crate) server: usize,
    pub(crate) op: Op,
    pub(crate) outcome: Outcome,
    pub(crate) call: u64,
    #[serde(rename = "return")]
    pub(crate) returned: u64,
    pub(crate) value: i64,
    pub(crate) version: i32,
    pub(crate) expected: i32,
    /// epoch of the newest zxid that the session has seen
    #[serde(skip)]
    pub(crate) epoch: i64,
    #[serde(skip)]
    pub(crate) session_timeout_ms: i32,
    /// call of the session's latest acknowledged write, or of its creation
    #[serde(skip)]
    pub(crate) last_write: u64,
}

impl Event {
    pub(crate) fn is(&self, op: Op, outcome: Outcome) -> bool {
        (self.op, self.outcome) == (op, outcome)
    }
}

/// The events of all clients, and their clock.
#[derive(Debug)]
pub(crate) struct History {
    start: Instant,
    events: Mutex<Vec<Event>>,
}

impl History {
    pub(crate) fn new() -> Self {
        Self { start: Instant::now(), events: Mutex::default() }
    }

    pub(crate) fn now(&self) -> u64 {
        self.start.elapsed().as_micros() as u64
    }

    pub(crate) fn events(&self) -> MutexGuard<'_, Vec<Event>> {
        self.events.lock()
    }

    pub(crate) fn record(&self, event: Event) {
        self.events().push(event);
    }

    /// Counts the wanted operations that were called at `since` or later.
    pub(crate) fn count(&self, since: u64, wanted: impl Fn(&Event) -> bool) -> usize {
        let events = self.events();
        let matching = events.iter().filter(|e| e.call >= since && wanted(e));
        matching.count()
    }
}
