//! The aborted transactions for a compaction. With a wrong list it would delete committed values, and keep aborted ones.

use broker_common::log_files::{AbortedTxn, Flaw};

use super::clean::CleanError;
use crate::log::files::file::Disk;
use crate::log::partition_log::aborts::{MarkerSearch, Searched};
use crate::log::partition_log::compaction::LogSummary;
use crate::log::segment::Segment;

/// Returns the aborted transactions that begin below `end`. The marker of one may lie in any later segment.
pub(super) fn find_aborted(summary: &LogSummary, end: i64) -> Result<Vec<AbortedTxn>, CleanError> {
    read_indexes(summary, end).map_or_else(|| search_markers(summary, end), Ok)
}

fn base_offsets(summary: &LogSummary) -> impl Iterator<Item = i64> {
    summary.segments.iter().map(|segment| segment.base_offset).chain([summary.active])
}

/// Returns `None` unless each index has the right checksum.
fn read_indexes(summary: &LogSummary, end: i64) -> Option<Vec<AbortedTxn>> {
    let mut aborted = Vec::new();
    for (base, checksum) in base_offsets(summary).zip(summary.txn_checksums.as_ref()?) {
        let bytes = Segment::to_read(&summary.dir, base).ok()?.txns.read_bytes(Disk::Wait).ok()?;
        let entries = checksum.verify(&bytes)?;
        aborted.extend(entries.into_iter().filter(|txn| txn.first_offset < end));
    }
    Some(aborted)
}

fn search_markers(summary: &LogSummary, end: i64) -> Result<Vec<AbortedTxn>, CleanError> {
    let compacted = summary.segments.iter().take_while(|segment| segment.base_offset < end);
    let mut search = MarkerSearch::new(compacted.map(|segment| segment.size).sum(), None);

    for (at, base) in base_offsets(summary).enumerate() {
        let sealed = summary.segments.get(at);
        let end_offset = if sealed.is_some() { summary.end_of(at) } else { i64::MAX };
        let mut segment = Segment::to_read(&summary.dir, base)?;
        let is_short = sealed.is_some_and(|sealed| segment.size() < sealed.size);

        let flaw = match search.walk(segment.scan(0), base..end_offset)? {
            _ if is_short => Flaw::Missing,
            Searched::Done => break,
            Searched::End(_) => continue,
            Searched::Flawed(_) | Searched::GaveUp => Flaw::NoBatch,
        };
        return Err(CleanError::Damaged { segment: base, position: 0, why: flaw.to_string() });
    }
    Ok(search.aborted)
}
