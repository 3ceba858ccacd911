//! Ranges of offsets that a replica cannot serve, as errors and reports name them.

use std::ops::Range;

use broker_common::log_files::{EpochEntry, Flaw};

/// The progress of the repair of a range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RepairState {
    /// The other replicas have not been asked yet.
    Pending,
    /// A replica that may have the records does not answer.
    WaitsForReplica,
    /// The disk has no room for the repair.
    WaitsForRoom,
    /// The repair could not write its segment, for another reason than a full disk. It is retried.
    Failed,
    /// Every replica has answered, and none has the records.
    Lost,
    /// The operator has given the records up. The next repair removes the range.
    Accepted,
}

/// Offsets that a replica cannot serve.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedRange {
    pub offsets: Range<i64>,
    pub flaw: Flaw,
    pub state: RepairState,
}

/// The reason why a read has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingRecords {
    /// Empty until the segment is inspected.
    pub offsets: Range<i64>,
    pub state: RepairState,
    /// Set if a follower may continue after the range. It has the leader epochs of the range.
    pub epochs_to_skip: Option<Vec<EpochEntry>>,
}

pub(in crate::log) fn overlap(a: &Range<i64>, b: &Range<i64>) -> bool {
    a.start < b.end && b.start < a.end
}

/// Returns the smallest range that has the offsets of both.
pub(in crate::log) fn span_of(known: Option<Range<i64>>, more: &Range<i64>) -> Range<i64> {
    known.map_or(more.clone(), |known| known.start.min(more.start)..known.end.max(more.end))
}

/// Returns `offsets 5 to 9` or `offset 5`.
pub fn describe_offsets(offsets: &Range<i64>) -> String {
    if offsets.end - offsets.start == 1 {
        return format!("offset {}", offsets.start);
    }
    format!("offsets {} to {}", offsets.start, offsets.end - 1)
}

/// Returns the first few of these ranges as text.
pub(in crate::log) fn describe_ranges(ranges: &[Range<i64>]) -> String {
    const MAX_NAMED_RANGES: usize = 5;
    let named: Vec<String> = ranges.iter().take(MAX_NAMED_RANGES).map(describe_offsets).collect();
    match ranges.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more ranges", named.join(", ")),
    }
}
