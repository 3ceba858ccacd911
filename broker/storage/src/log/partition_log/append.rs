//! Appending, as leader (offsets are given here) and as follower (offsets come with the batches).
//! Mirrors Java's `UnifiedLog.append`.

use std::io;

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::{BatchMeta, Continuity, EpochEntry, first_offset};
use bytes::Bytes;
use proto::records::{
    Batch, BatchHeader, Batches, EndTxnMarker, NO_TIMESTAMP, Origin, RecordsError, TimestampType,
    Validated,
};

use super::Log;
use crate::log::files::decompression_memory::validate_within_memory;
use crate::log::files::error::LogError;
use crate::log::segment::Content;
use crate::log::segment::batches::marker_of;
use crate::log::segment::views::LastWrite;
use crate::log::state::replay::aborted_entry;
use crate::log::state::retries::Original;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendInfo {
    /// -1 if there was nothing to append
    pub first_offset: i64,
    pub last_offset: i64,
    /// -1 unless the topic has LogAppendTime
    pub log_append_time: i64,
    pub log_start: i64,
    /// the batch was there already; first and last offset are where it lies
    pub duplicate: bool,
    /// bytes of records that were rewritten in another format or codec
    pub converted: Option<usize>,
}

/// Returns the intact batches at the beginning of what a leader has sent. It fails if the first one is damaged.
pub fn valid_batch_prefix(records: &Bytes) -> Result<Bytes, RecordsError> {
    let mut continuity = Continuity::new(0, i64::MAX);
    let mut batches = Batches::new(records);
    let mut end = 0;
    while let Some(batch) = batches.next() {
        let following = BatchHeader::parse(&records[batches.position()..]).ok().flatten();
        let has_gap = batch.as_ref().is_ok_and(|batch| continuity.has_gap_before(&batch.header));
        let judged = batch.and_then(|batch| {
            let verdict = continuity.judge(&batch, following.as_ref());
            verdict.map_err(|flaw| RecordsError::Corrupt(flaw.to_string()))
        });
        if end == 0 {
            judged?;
        } else if judged.is_err() || (has_gap && following.is_none()) {
            // The next answer begins with that batch, and has the following one to confirm its offset.
            break;
        }
        end = batches.position();
    }
    Ok(records.slice(..end))
}

impl Log {
    /// Checks, numbers and appends what a client or a coordinator sent.
    pub fn append_as_leader(
        &mut self,
        records: &Bytes,
        origin: Origin,
        leader_epoch: LeaderEpoch,
        now_ms: i64,
        scratch: &mut Vec<u8>,
    ) -> Result<AppendInfo, LogError> {
        let info = self.stage_as_leader(records, origin, leader_epoch, now_ms, scratch)?;
        self.write_staged(now_ms)?;
        Ok(info)
    }

    /// Stages a batch as the leader, without writing it: what was taken is in the log when [`Self::write_staged`] has
    /// succeeded. Until then no client may get an answer or read the batch.
    pub fn stage_as_leader(
        &mut self,
        records: &Bytes,
        origin: Origin,
        leader_epoch: LeaderEpoch,
        now_ms: i64,
        scratch: &mut Vec<u8>,
    ) -> Result<AppendInfo, LogError> {
        self.check_usable()?;
        let rules = self.state.config.validator(&self.state.name, origin, leader_epoch, now_ms);
        let checked = validate_within_memory(rules, records, self.state.log_end, scratch)?;
        self.stage_validated(checked, origin, leader_epoch, now_ms)
    }

    /// Stages a batch that was validated before; `None`: there was nothing whole.
    pub fn stage_validated(
        &mut self,
        batch: Option<Validated>,
        origin: Origin,
        leader_epoch: LeaderEpoch,
        now_ms: i64,
    ) -> Result<AppendInfo, LogError> {
        self.check_usable()?;
        self.check_room()?;
        let log_start = self.log_start();
        let Some(mut batch) = batch else {
            return Ok(AppendInfo {
                first_offset: -1,
                last_offset: -1,
                log_append_time: -1,
                log_start,
                duplicate: false,
                converted: None,
            });
        };

        batch.assign_offset(self.state.log_end, leader_epoch.get());
        let log_append_time = match self.state.config.timestamp_type {
            TimestampType::LogAppendTime => batch.header.max_timestamp,
            TimestampType::CreateTime => NO_TIMESTAMP,
        };
        let converted = batch.converted.then_some(batch.records.len());
        let header = batch.header;
        self.check_fits(header.size)?;

        let marker = if header.is_control() {
            let whole = [&batch.head[..], &batch.records].concat();
            marker_of(&Batch { header, bytes: &whole })?
        } else {
            None
        };

        // A producer's retry is answered with the offsets of the original batch.
        if let Some(first) = self.check_producer(&header, marker.map(|m| m.0), origin, now_ms)? {
            return Ok(AppendInfo {
                first_offset: first.first_offset(),
                last_offset: first.last_offset,
                log_append_time: first.timestamp,
                log_start,
                duplicate: true,
                converted,
            });
        }

        let content = Content::Parts(batch.head, batch.records);
        let taken = self.append_batch(&header, content, marker, now_ms);
        self.check_append_result(taken, now_ms)?;
        let first_offset = header.offset;
        let last_offset = header.last_offset();
        Ok(AppendInfo {
            first_offset,
            last_offset,
            log_append_time,
            log_start,
            duplicate: false,
            converted,
        })
    }

    /// Returns the error for records whose transaction has ended since it was verified. After a timeout the marker has a later
    /// epoch. A client recovers from that error, and stops at the other one.
    pub(crate) fn ended_txn_error(&self, producer_id: i64, records: &[u8]) -> LogError {
        let message = format!(
            "Record of producer {producer_id} was not part of an ongoing transaction in {}",
            self.state.name
        );
        let batch = BatchHeader::parse(records).ok().flatten();
        match (batch, self.state.producers.producers().get(&producer_id)) {
            (Some(batch), Some(known)) if batch.producer_epoch < known.epoch => {
                LogError::InvalidProducerEpoch(message)
            }
            _ => LogError::InvalidTxnState(message),
        }
    }

    /// Copies the staged batches, if they are few enough to be sent from memory.
    pub fn copy_staged(&mut self) -> Option<LastWrite> {
        self.state.segments.active_mut().copy_unwritten()
    }

    /// Writes the staged batches with one call. After an error nothing of it is in the log.
    pub fn write_staged(&mut self, now_ms: i64) -> Result<(), LogError> {
        self.check_usable()?;
        self.check_room()?;
        let written = self.state.segments.active_mut().write_buffered();
        self.check_append_result(written, now_ms)?;
        self.free_space.written_end = self.state.log_end;
        self.assert_offsets();
        Ok(())
    }

    /// Appends what was fetched from the leader, bytes as they are: whole batches, whose checksums
    /// [`valid_batch_prefix`] has compared. All that goes into one segment is written with one call. Returns
    /// the new log end. A batch that overlaps the end is refused, so a shard calls the job `append_fetched`.
    pub fn append_as_follower(&mut self, records: &Bytes, now_ms: i64) -> Result<i64, LogError> {
        self.check_usable()?;
        self.check_room()?;
        self.check_fetched(records)?;

        let mut batches = Batches::new(records);
        let mut at = 0;
        while let Some(batch) = batches.next() {
            let batch = batch?;
            let content = Content::Piece(records, at..batches.position());
            at = batches.position();
            let marker = marker_of(&batch)?;
            let taken = self.append_batch(&batch.header, content, marker, now_ms);
            self.check_append_result(taken, now_ms)?;
        }

        self.write_staged(now_ms)?;
        Ok(self.state.log_end)
    }

    /// Continues a follower's log after offsets that its leader is missing. They become a hole of this log too.
    pub fn skip_missing(
        &mut self,
        end_offset: i64,
        epochs: &[EpochEntry],
        now_ms: i64,
    ) -> Result<(), LogError> {
        self.check_usable()?;
        self.check_room()?;
        let offsets = self.state.log_end..end_offset;
        if offsets.is_empty() {
            return Ok(());
        }

        // The note shows a later start that the gap is not due to compaction.
        let index = self.state.segments.active_index();
        self.state.segments[index].write_end_note();

        // Recovery keeps what follows a known gap, so a power cut must not take the records before it.
        self.flush(now_ms)?;

        for entry in epochs {
            self.state.epochs.assign(entry.epoch, entry.start_offset.max(offsets.start));
        }
        self.state.note_unread(offsets.clone());

        // No batch shows the epochs of the gap to the recovery after a crash, so they are stored before the gap exists.
        let stored = self.state.epoch_file.write(&self.state.epochs);
        let rolled = stored.and_then(|()| self.roll(end_offset, now_ms));
        if self.state.segments.active_index() > index {
            self.state.log_end = end_offset;
            self.free_space.written_end = end_offset;
            self.state.add_gap(index, offsets);
        }
        self.state.cut_unread(self.state.log_end);
        self.assert_layout();
        self.check_append_result(rolled, now_ms)
    }

    /// Checks that the offsets of fetched batches rise from the log's end on. Their sizes have no limit, because the leader
    /// may have accepted them under other settings.
    fn check_fetched(&self, records: &Bytes) -> Result<(), LogError> {
        let mut next = self.state.log_end;
        for batch in Batches::new(records) {
            let header = batch?.header;
            let first = first_offset(&header);
            if first < next || header.last_offset() < first {
                return Err(LogError::UnexpectedOffset {
                    partition: self.state.name.clone(),
                    offset: first,
                    next,
                });
            }
            next = header.next_offset();
        }
        Ok(())
    }

    fn check_fits(&self, size: usize) -> Result<(), LogError> {
        let max = self.state.config.segment_bytes;
        if size as u64 > max {
            return Err(LogError::LargerThanSegment {
                partition: self.state.name.clone(),
                size,
                max,
            });
        }
        Ok(())
    }

    /// Appends one batch and enters it into the log's state; an error leaves the log's end unknown.
    fn append_batch(
        &mut self,
        header: &BatchHeader,
        content: Content<'_>,
        marker: Option<(EndTxnMarker, i64)>,
        now_ms: i64,
    ) -> io::Result<()> {
        if header.magic < 2 {
            // Where older batches come in, their epochs are of no use: followers truncate to the high watermark.
            if self.state.epochs.latest().is_some() {
                tracing::warn!(
                    "[{}] Clearing leader epochs after an append in format v{}",
                    self.state.name,
                    header.magic
                );
                self.state.epochs.clear();
            }
        } else if let Some(epoch) = LeaderEpoch(header.leader_epoch).known() {
            self.state.epochs.assign(epoch, header.offset);
        }

        // A new segment begins where the log ends, also before a gap. So a gap between two segments shows that one was lost.
        let roll_at = header.last_offset() - i64::from(i32::MAX);
        self.maybe_roll(header.size, roll_at, header.last_offset(), header.max_timestamp, now_ms)?;
        let interval = self.state.config.index_interval_bytes;
        self.state.segments.active_mut().append(header, content, interval)?;
        self.resume.later_bytes += header.size as u64;
        self.state.log_end = header.next_offset();
        if let Some(aborted) =
            self.state.producers.apply(header, marker, now_ms).and_then(aborted_entry)
        {
            self.state.segments.active_mut().append_aborted(aborted)?;
        }
        Ok(())
    }

    /// Returns whether `flush.messages` asks for a sync before the records below `end` are acknowledged. The owner runs it.
    pub fn needs_sync_before(&self, end: i64) -> bool {
        end - self.durable_end() >= self.state.config.flush_messages
    }

    pub(crate) fn knows_producer(&self, id: i64) -> bool {
        self.state.producers.producers().contains_key(&id)
    }

    /// Checks a leader's batch against its producer's state. Returns the original if the batch is a retry.
    pub(super) fn check_producer(
        &mut self,
        batch: &BatchHeader,
        marker: Option<EndTxnMarker>,
        origin: Origin,
        now_ms: i64,
    ) -> Result<Option<BatchMeta>, LogError> {
        let checked = self.state.producers.check(batch, marker, origin);
        if !matches!(checked, Err(LogError::OutOfOrderSequence(_))) {
            return checked;
        }

        // A read first writes the staged batches, so it can fail like an append.
        let searched = self.state.find_original(batch);
        let is_uncertain = match self.check_append_result(searched, now_ms)? {
            Original::Found(original) => return Ok(Some(original)),
            Original::Absent => self.state.may_have_missed_batch(batch),
            Original::MayBeDamaged => true,
        };

        // Damage may hide the original, or the batches before this one. The producer retries until the repair shows that.
        if is_uncertain && self.state.expects_repair() {
            return Err(LogError::Damaged(format!(
                "This replica of {} is damaged, and can check the sequence number of producer {} only after its repair",
                self.state.name, batch.producer_id
            )));
        }
        checked
    }
}
