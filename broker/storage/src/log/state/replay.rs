//! Reads the state of a log's producers from its snapshots and batches. Mirrors `rebuildProducerState` of Java's `UnifiedLog`.

use std::io;
use std::ops::Range;

use broker_common::log_files::AbortedTxn;

use super::LogState;
use super::producer::CompletedTxn;
use crate::log::files::error::LogError;
use crate::log::segment::batches::marker_of;
use crate::log::segment::header_walk::HeaderWalk;

/// Returns the entry of a transaction in the index of aborted ones.
pub(in crate::log) fn aborted_entry(txn: CompletedTxn) -> Option<AbortedTxn> {
    txn.aborted.then_some(AbortedTxn {
        producer_id: txn.producer_id,
        first_offset: txn.first_offset,
        last_offset: txn.last_offset,
        last_stable_offset: txn.last_stable_offset,
    })
}

impl LogState {
    /// Brings the producer state to `end`: from the newest snapshot, then from the log. Writes
    /// snapshots at the last two segments and at the end, where Java looks for them.
    pub(in crate::log) fn rebuild_producers(
        &mut self,
        start: i64,
        end: i64,
        clean: bool,
        now_ms: i64,
    ) -> Result<(), LogError> {
        let bases: Vec<i64> = self.segments.iter().rev().take(2).map(|s| s.base_offset).collect();
        if !self.producers.has_snapshot() && clean {
            // A clean log without snapshots and leader epochs has no idempotent producers.
            for offset in bases.into_iter().rev().chain([end]) {
                self.producers.set_map_end_offset(offset);
                self.producers.take_snapshot()?;
            }
            return Ok(());
        }

        if let Some(cleaned_to) = self.cleaned_to {
            self.producers.remove_outdated_snapshots(end, cleaned_to)?;
        }

        let was_empty = self.producers.is_empty() && self.producers.map_end_offset() >= end;
        self.producers.truncate_and_reload(start, end)?;
        if let Some(lost) = self.start.lost() {
            self.note_unread(self.producers.map_end_offset()..lost.offsets.end);
        }

        // the snapshot may have one that has expired since, with a transaction that has ended behind it
        let has_no_producer = was_empty && self.producers.is_empty();
        if end > self.producers.map_end_offset() && !has_no_producer {
            let from = self.segments.index_of(self.producers.map_end_offset()).unwrap_or(0);
            for index in from..self.segments.len() {
                let base = self.segments[index].base_offset;
                if base >= end {
                    break;
                }
                let at = base.max(self.producers.map_end_offset()).max(start);
                self.producers.set_map_end_offset(at);
                if bases.contains(&base) {
                    self.producers.take_snapshot()?;
                }
                let next_base = self.segments.get(index + 1).map_or(end, |next| next.base_offset);
                self.replay_segment(index, at..next_base.min(end), now_ms)?;
            }
        }

        let expiration_ms = self.config.producer_id_expiration_ms;
        self.producers.init_last_seen(now_ms, expiration_ms);
        self.producers.set_map_end_offset(end);
        self.producers.take_snapshot()?;
        Ok(())
    }

    /// Enters the batches of a segment into the producer state. `offsets` reach up to the segment's end. Returns the
    /// transactions that the batches abort.
    pub(in crate::log) fn replay_segment(
        &mut self,
        index: usize,
        offsets: Range<i64>,
        now_ms: i64,
    ) -> io::Result<Vec<AbortedTxn>> {
        let segment = &mut self.segments[index];
        let base = segment.base_offset;
        let mut walk = HeaderWalk::new(segment.scan_from_checked(offsets.start), base..offsets.end);
        let mut aborted = Vec::new();
        while let Some(judged) = walk.next_batch()? {
            let header = judged.header;
            if header.last_offset() < offsets.start || !header.has_producer_id() {
                continue;
            }

            let batch = if header.is_control() { walk.scanner.batch(&judged)? } else { None };
            let marker = batch.and_then(|batch| marker_of(&batch).ok()?);
            aborted.extend(self.producers.apply(&header, marker, now_ms).and_then(aborted_entry));
        }

        let rest = walk.rest();
        let mut hidden = walk.skipped;
        if self.is_end_lost(&self.segments[index], rest.clone())? {
            hidden.push(rest);
        }
        self.note_hidden(index, &hidden, offsets.start);
        Ok(aborted)
    }

    /// Records that a replay from the offset `from` on has not found these offsets of a segment.
    fn note_hidden(&mut self, index: usize, hidden: &[Range<i64>], from: i64) {
        let mut wanted = hidden.iter().filter(|offsets| offsets.end > offsets.start.max(from));
        let Some(first) = wanted.next() else {
            return;
        };
        let last = wanted.next_back().unwrap_or(first);
        self.note_unread(first.start.max(from)..last.end);

        if !self.segments[index].damage().is_present() {
            self.suspect(index);
        }
    }
}
