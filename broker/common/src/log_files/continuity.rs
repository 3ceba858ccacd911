//! Judges whether the batches of a log fit together. The start, a follower, a reader, the cleaner and the backup all ask here.
//!
//! A batch's checksum covers neither its first offset nor its leader epoch, so only its neighbours can confirm those. A gap
//! between two batches proves nothing, because compaction leaves gaps. But a batch whose offset has changed overlaps the
//! batch before it or the batch after it.

use proto::records::{Batch, BatchHeader, NO_LEADER_EPOCH};

use super::EpochEntry;

/// The reason why a part of a log is not intact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("the disk cannot read a sector")]
    Unreadable,
    #[error("the bytes there are not a batch")]
    NoBatch,
    #[error("a batch has a wrong checksum")]
    Checksum,
    #[error("the offsets of a batch do not fit between its neighbours")]
    Offset,
    /// The records and the offsets of the batch are intact.
    #[error("a batch has a wrong leader epoch")]
    Epoch,
    #[error("a segment file is missing or has lost its end")]
    Missing,
}

/// The state of a walk through consecutive batches.
#[derive(Debug, Clone, Copy)]
pub struct Continuity<'a> {
    next_offset: i64,
    end_offset: i64,
    epochs: &'a [EpochEntry],
    previous_epoch: Option<i32>,
    /// Set if the previous batch overlapped the next one, so that either may be wrong. It is the offset at which the previous
    /// batch would end without a gap before it.
    disputed_end: Option<i64>,
}

/// Returns the first offset of a batch. The header of an old format has only the last one.
#[inline]
pub fn first_offset(header: &BatchHeader) -> i64 {
    match header.magic {
        2.. => header.offset,
        _ => header.last_offset(),
    }
}

impl<'a> Continuity<'a> {
    /// Begins a walk. No batch may begin below `first_offset`, or reach `end_offset`.
    pub fn new(first_offset: i64, end_offset: i64) -> Self {
        Self {
            next_offset: first_offset,
            end_offset,
            epochs: &[],
            previous_epoch: None,
            disputed_end: None,
        }
    }

    /// Also compares each batch with the leader epochs that the log has recorded.
    pub fn with_epochs(self, epochs: &'a [EpochEntry]) -> Self {
        Self { epochs, ..self }
    }

    /// Returns the offset after the last batch with intact records.
    pub fn next_offset(&self) -> i64 {
        self.next_offset
    }

    /// Returns whether offsets are certainly absent before this batch.
    pub fn has_gap_before(&self, header: &BatchHeader) -> bool {
        let is_old_wrapper = header.magic < 2 && header.is_compressed();
        !is_old_wrapper && first_offset(header) > self.next_offset
    }

    /// Judges the next batch. `following` is the header after it, if there is one. The walk may continue after a flaw.
    pub fn judge(&mut self, batch: &Batch, following: Option<&BatchHeader>) -> Result<(), Flaw> {
        if batch.computed_crc() != batch.header.crc {
            self.disputed_end = None;
            return Err(Flaw::Checksum);
        }
        self.judge_header(&batch.header, following)
    }

    /// Passes the next batch if it is intact, and continues the offsets and the epoch of the previous one. Returns whether it did.
    #[inline]
    pub fn pass_continuous(&mut self, batch: &Batch) -> bool {
        let header = &batch.header;
        let is_continuous = first_offset(header) == self.next_offset
            && (self.next_offset..self.end_offset).contains(&header.last_offset())
            && self.previous_epoch == Some(header.leader_epoch)
            && batch.computed_crc() == header.crc;
        if is_continuous {
            self.disputed_end = None;
            self.next_offset = header.next_offset();
        }
        is_continuous
    }

    /// Judges the next batch without its checksum.
    pub fn judge_header(
        &mut self,
        header: &BatchHeader,
        following: Option<&BatchHeader>,
    ) -> Result<(), Flaw> {
        self.judge_offsets(header, following)?;
        self.next_offset = header.next_offset();
        self.judge_epoch(header, following)
    }

    fn judge_offsets(
        &mut self,
        header: &BatchHeader,
        following: Option<&BatchHeader>,
    ) -> Result<(), Flaw> {
        let disputed_end = self.disputed_end.take();
        let first = first_offset(header);
        let last = header.last_offset();
        if first < self.next_offset || last < first || last >= self.end_offset {
            return Err(Flaw::Offset);
        }

        // A batch that continues its predecessor is right, even if the following header contradicts it.
        if first == self.next_offset {
            return Ok(());
        }

        let following_offset = following.map_or(self.end_offset, first_offset);
        if last >= following_offset {
            self.disputed_end = self.next_offset.checked_add(last - first + 1);
            return Err(Flaw::Offset);
        }

        let is_continued = last + 1 == following_offset;
        let has_lost_dispute = disputed_end.is_some_and(|end| end != first && !is_continued);
        if has_lost_dispute {
            return Err(Flaw::Offset);
        }
        Ok(())
    }

    fn judge_epoch(
        &mut self,
        header: &BatchHeader,
        following: Option<&BatchHeader>,
    ) -> Result<(), Flaw> {
        // No single flipped bit turns an epoch into none.
        if header.leader_epoch == NO_LEADER_EPOCH {
            return Ok(());
        }

        // The recorded epochs may be wrong too, so a neighbour with the same epoch outweighs them.
        let epoch = header.leader_epoch;
        let is_confirmed = self.previous_epoch == Some(epoch)
            || following.is_some_and(|following| following.leader_epoch == epoch);
        if !is_confirmed && self.recorded_epoch(header.offset).is_some_and(|known| known != epoch) {
            return Err(Flaw::Epoch);
        }

        self.previous_epoch = Some(epoch);
        Ok(())
    }

    /// Returns the leader epoch that the log has recorded for an offset.
    pub fn recorded_epoch(&self, offset: i64) -> Option<i32> {
        let count = self.epochs.partition_point(|entry| entry.start_offset <= offset);
        Some(self.epochs[..count].last()?.epoch.get())
    }
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions, set_base_offset, set_leader_epoch};

    use super::*;
    use crate::ids::LeaderEpoch;

    const END: i64 = 1000;
    const EPOCHS: [EpochEntry; 1] = [EpochEntry { epoch: LeaderEpoch(3), start_offset: 0 }];

    /// Returns batches of ten records that begin at these offsets.
    fn batches(offsets: &[i64]) -> Vec<Vec<u8>> {
        let build = |offset: &i64| {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            for _ in 0..10 {
                builder.append(0, None, Some(b"value"), std::iter::empty());
            }
            let mut bytes = builder.build().unwrap();
            set_base_offset(&mut bytes, *offset);
            set_leader_epoch(&mut bytes, 3);
            bytes
        };
        offsets.iter().map(build).collect()
    }

    /// Returns the number and the flaw of each batch that is not intact.
    fn flaws(batches: &[Vec<u8>], end: i64) -> Vec<(usize, Flaw)> {
        let parsed: Vec<Batch> =
            batches.iter().map(|bytes| Batch::first(bytes).unwrap().unwrap()).collect();
        let mut continuity = Continuity::new(0, end).with_epochs(&EPOCHS);
        let mut found = Vec::new();
        for (number, batch) in parsed.iter().enumerate() {
            let following = parsed.get(number + 1).map(|next| &next.header);
            if let Err(flaw) = continuity.judge(batch, following) {
                found.push((number, flaw));
            }
        }
        found
    }

    #[test]
    fn gaps_of_compaction_are_lawful() {
        assert_eq!(flaws(&batches(&[40, 50, 200, 700]), END), []);
    }

    #[test]
    fn each_flipped_bit_of_an_offset_or_an_epoch_costs_only_its_batch() {
        for number in 0..4 {
            for (bytes, flaw) in [(0..8, Flaw::Offset), (12..16, Flaw::Epoch)] {
                for bit in bytes.start * 8..bytes.end * 8 {
                    let mut log = batches(&[0, 10, 20, 30]);
                    log[number][bit / 8] ^= 1 << (bit % 8);
                    assert_eq!(flaws(&log, 40), [(number, flaw)], "bit {bit}");
                }
            }
        }
    }

    #[test]
    fn overlap_between_gaps_rejects_both_batches() {
        let found = flaws(&batches(&[0, 100, 105, 300]), END);
        assert_eq!(found, [(1, Flaw::Offset), (2, Flaw::Offset)]);
    }

    #[test]
    fn flipped_bit_of_a_value_fails_the_checksum() {
        let mut log = batches(&[0, 10, 20]);
        *log[1].last_mut().unwrap() ^= 1;
        assert_eq!(flaws(&log, 30), [(1, Flaw::Checksum)]);
    }
}
