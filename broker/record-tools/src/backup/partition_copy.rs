//! Copies the new batches of one partition into the backup.

use std::ops::Range;

use proto::kafka::ErrorCode;
use proto::records::Batches;
use proto_client::kafka_client::offsets::TopicPartition;
use proto_runtime::process::progress;

use super::brokers::Brokers;
use super::error::{BackupError, Damage, Offsets};
use super::intact::{IntactReader, Read, Replicas, Wanted};
use super::lost_markers::{self, Markers};
use super::ranges;
use super::segments::Writer;

pub(super) const MAX_FETCH_BYTES: i32 = 4 << 20;

pub(super) struct PartitionCopy<'a> {
    pub(super) name: TopicPartition,
    pub(super) replicas: &'a Replicas,
    /// the offsets that the cluster has, and that this run copies
    pub(super) range: Range<i64>,
    pub(super) is_compacted: bool,
    /// The previous run is older than `delete.retention.ms`, and this one has not compared the earlier records.
    pub(super) may_miss_tombstones: bool,
    /// offsets that the brokers have deleted before the backup had them
    pub(super) deleted: Vec<Range<i64>>,
    /// Some of the copied offsets had no record.
    pub(super) is_thinned: bool,
    /// an error of the brokers that has ended the copy; the batches before it stay
    pub(super) failure: Option<BackupError>,
}

impl PartitionCopy<'_> {
    /// Copies up to the end of the range, or until `must_pause` holds. After an error, the caller rolls the log back.
    pub(super) async fn run(
        &mut self,
        brokers: &mut Brokers,
        writer: &mut Writer<'_>,
        must_pause: impl Fn() -> bool,
    ) -> Result<(), BackupError> {
        // Records that were deleted before the partition's first backup began are not missed.
        let known = &writer.partition;
        if known.has_failed && known.tail.is_none() && known.end_offset < self.range.start {
            writer.skip_deleted(self.range.start)?;
        }

        let mut reader = IntactReader::new(self.name.clone(), self.replicas, self.is_compacted);
        loop {
            writer.partition.deleted_below = self.range.start;
            let position = writer.partition.end_offset;
            if position < self.range.start {
                self.deleted.push(position..self.range.start);
                writer.skip_deleted(self.range.start)?;
                continue;
            }
            if position >= self.range.end {
                break;
            }

            let tail = writer.partition.tail;
            let wanted = Wanted {
                offsets: position..self.range.end,
                floor: tail.map_or(0, |tail| tail.next_offset),
                previous_epoch: tail.map(|tail| tail.leader_epoch),
                max_bytes: MAX_FETCH_BYTES,
            };
            match reader.read(brokers, &wanted).await {
                Ok(Read::Batches(bytes)) => self.append(brokers, writer, &bytes).await?,
                Ok(Read::MissedUntil(next)) => writer.skip_missed(next)?,
                Ok(Read::OutOfRange) => self.follow_start(brokers, position).await?,
                Err(error) => {
                    self.failure = Some(error);
                    break;
                }
            }
            progress::advance((writer.partition.end_offset - position) as u64);

            // A pause would forget that damage follows, or leave deleted offsets unreported.
            let can_pause =
                !reader.is_before_damage() && writer.partition.end_offset >= self.range.start;
            if can_pause && must_pause() {
                break;
            }
        }

        if let Some(gap) = reader.unexplained_gap {
            self.warn(&format!(
                "no replica has the offsets {}, although the topic is not compacted. Unless it was compacted earlier, the \
                 brokers have lost them",
                Offsets(gap)
            ));
        }
        writer.partition.deleted_below = self.range.start;
        Ok(())
    }

    /// Learns the new start of a log whose first records were deleted during the run.
    async fn follow_start(
        &mut self,
        brokers: &mut Brokers,
        position: i64,
    ) -> Result<(), BackupError> {
        self.range.start = ranges::fetch_start(brokers, &self.name, &self.replicas.in_sync).await?;
        if self.range.start <= position {
            return Err(BackupError::Code(ErrorCode::OFFSET_OUT_OF_RANGE));
        }
        Ok(())
    }

    async fn append(
        &mut self,
        brokers: &mut Brokers,
        writer: &mut Writer<'_>,
        bytes: &[u8],
    ) -> Result<(), BackupError> {
        let position = writer.partition.end_offset;
        let markers =
            lost_markers::find(brokers, &self.name, &writer.partition, bytes, &self.range).await?;
        let records = append_batches(writer, bytes, self.range.end, markers)?;
        let offsets = writer.partition.end_offset - position;
        if offsets == 0 {
            return Err(BackupError::NoWholeBatch);
        }

        // The old formats do not count the records of a compressed message.
        let has_counts = || Batches::new(bytes).flatten().all(|one| one.header.magic >= 2);
        let is_thinned = records < offsets && has_counts();
        self.is_thinned |= is_thinned;
        if is_thinned && std::mem::take(&mut self.may_miss_tombstones) {
            self.warn(
                "the previous run is older than delete.retention.ms, so the backup may miss tombstones, and a restore may \
                 revive deleted keys. Keep it, and begin a new folder",
            );
        }
        Ok(())
    }

    fn warn(&self, warning: &str) {
        let (topic, index) = &self.name;
        progress::suspend(|| eprintln!("{topic}-{index}: {warning}"));
    }
}

/// Appends the fetched batches below `end`, and the markers between them or in their place. Returns the number of their records.
fn append_batches(
    writer: &mut Writer<'_>,
    bytes: &[u8],
    end: i64,
    mut markers: Markers,
) -> Result<i64, BackupError> {
    let mut records = 0;
    for batch in Batches::new(bytes) {
        let position = writer.partition.end_offset;
        let damaged = |damage| BackupError::BadBatch { offset: position, damage };
        let batch = batch.map_err(|why| damaged(why.into()))?;
        let header = &batch.header;
        if header.next_offset() <= position {
            continue;
        }

        let later = markers.split_off(&header.next_offset());
        let due = std::mem::replace(&mut markers, later);
        for (offset, marker) in due {
            writer.append_abort(offset, marker)?;
        }

        // One of these markers has replaced the batch.
        if header.next_offset() <= writer.partition.end_offset {
            continue;
        }

        if header.offset >= end {
            // Compaction has removed the rest.
            writer.partition.end_offset = position.max(end);
            break;
        }

        let tail = writer.partition.tail;
        if tail.is_some_and(|tail| header.offset < tail.next_offset) {
            return Err(damaged(Damage::Overlap));
        }

        writer.append(&batch)?;
        records += i64::from(header.count);
    }
    Ok(records)
}
