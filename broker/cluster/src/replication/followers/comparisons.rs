//! Reads the leader's answers for offsets that a follower's log has already.

use broker_common::names::TopicPartition;
use broker_storage::log::valid_batch_prefix;
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::PartitionData;
use proto::records::BatchHeader;
use tokio::time::Instant;

use super::partition::Failures;
use super::{Followers, failures_until_report};
use crate::replication::apply::Work;
use crate::replication::fetch_notes::FetchNotes;
use crate::replication::fork_search::Comparison;

/// Number of answers without a batch after which a search takes it for removed. Earlier answers may have been full or throttled.
pub(super) const MAX_EMPTY_ANSWERS: u32 = 30;

impl Followers {
    /// Applies an answer to the search for a fork.
    pub(super) fn read_for_search(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        data: &PartitionData,
        now: Instant,
    ) -> Option<Work> {
        let followed = self.partitions.get_mut(partition)?;
        let search = followed.search.as_mut()?;
        let header = data.records.bytes().and_then(|bytes| BatchHeader::parse(bytes).ok()?);
        match (data.error_code, header) {
            (ErrorCode::NONE, Some(header)) => {
                return Some(Work::Compare(offset, Box::new(header)));
            }
            (ErrorCode::NONE, None) if followed.failures.count >= MAX_EMPTY_ANSWERS => {
                search.on_compared(offset, Comparison::NO_BATCH);
                followed.failures = Failures::default();
            }
            (ErrorCode::OFFSET_OUT_OF_RANGE, _) => search.on_deleted(offset),
            (code, _) => {
                self.on_no_batch(partition, offset, code, now);
                return None;
            }
        }

        followed.drop_finished_search();
        // A session would leave out a second answer without records.
        self.delay_until(partition, now);
        None
    }

    /// Returns the work that follows from an answer for the unconfirmed part of a restored log.
    pub(super) fn read_for_restored(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        data: &PartitionData,
        now: Instant,
    ) -> Option<Work> {
        let followed = self.partitions.get_mut(partition)?;
        let notes = FetchNotes::from_tags(&data.unknown_tags);
        if let (Some(end), Some(_)) = (notes.missing_until, notes.epochs_to_skip) {
            return Some(Work::ConfirmBelow(end));
        }

        let fetched = data.records.bytes().cloned().unwrap_or_default();
        let records = valid_batch_prefix(&fetched).unwrap_or_default();
        match data.error_code {
            ErrorCode::NONE if !records.is_empty() => {
                followed.failures = Failures::default();
                // After a cut, the next fetch may have the same offset.
                self.remove_from_session(partition);
                return Some(Work::CompareRestored(offset, records));
            }
            ErrorCode::NONE
                if fetched.is_empty() && followed.failures.count >= MAX_EMPTY_ANSWERS =>
            {
                // The partition stays in the session, where it gets its turn if the answers are full.
                return Some(Work::ConfirmEmptyEnd(offset));
            }
            ErrorCode::OFFSET_OUT_OF_RANGE => followed.follower.as_mut()?.on_out_of_range(),
            _ => {}
        }

        self.on_no_batch(partition, offset, data.error_code, now);
        None
    }

    fn on_no_batch(
        &mut self,
        partition: &TopicPartition,
        offset: i64,
        code: ErrorCode,
        now: Instant,
    ) {
        let why = format!("the leader has not sent offset {offset} for a comparison ({code:?})");
        self.count_failure(partition, &why, failures_until_report(code), now);
    }
}
