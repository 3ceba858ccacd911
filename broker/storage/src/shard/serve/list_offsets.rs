//! Answers ListOffsets for one partition.

use broker_common::ids::LeaderEpoch;

use crate::log::{Disk, Isolation, LogError};
use crate::shard::partition::Partition;
use crate::shard::shared::requests::{OffsetQuery, OffsetsFound};

impl Partition {
    pub(in crate::shard) fn find_offsets(
        &mut self,
        query: OffsetQuery,
        reader_epoch: Option<LeaderEpoch>,
        now_ms: i64,
        scratch: &mut Vec<u8>,
        disk: Disk,
    ) -> Result<OffsetsFound, LogError> {
        self.check_leader(reader_epoch)?;
        let (found, isolation) = match query {
            OffsetQuery::Earliest => {
                return Ok(OffsetsFound::One(Some(self.log.earliest_offset())));
            }
            OffsetQuery::Latest(isolation) => {
                self.check_settled(isolation)?;
                return Ok(OffsetsFound::One(Some(self.log.latest_offset(isolation))));
            }
            OffsetQuery::Before { timestamp, max } => {
                let found = self.log.offsets_before(timestamp, max, now_ms)?;
                return Ok(OffsetsFound::Many(self.cap_at_high_watermark(found, max)));
            }
            OffsetQuery::MaxTimestamp(isolation) => {
                (self.log.max_timestamp(scratch, disk), isolation)
            }
            OffsetQuery::At(timestamp, isolation) => {
                let found = self.log.offset_for_timestamp(timestamp, scratch, disk);
                (found, isolation)
            }
        };

        let bound = self.visible_end(isolation);
        // a deferred search cannot check this afterwards
        if matches!(found, Err(LogError::DeferredSearch(_))) {
            self.check_settled(isolation)?;
        }

        let found = found.map_err(|e| e.with_search_bound(bound))?;
        let found = found.filter(|found| found.offset < bound);
        if found.is_none() {
            self.check_settled(isolation)?;
        }
        Ok(OffsetsFound::One(found))
    }

    /// Consumers must not be sent past what they may read.
    fn cap_at_high_watermark(&self, mut found: Vec<i64>, max: usize) -> Vec<i64> {
        let high_watermark = self.log.high_watermark();
        if found.iter().any(|o| *o > high_watermark) {
            found.retain(|o| *o < high_watermark);
            found.insert(0, high_watermark);
            found.truncate(max);
        }
        found
    }

    /// A new leader does not know yet how much the one before had committed: a consumer that asks for the end would
    /// be sent back.
    fn check_settled(&self, isolation: Isolation) -> Result<(), LogError> {
        let is_behind = self.leader()?.epoch_start() > self.log.high_watermark();
        if is_behind && isolation != Isolation::LogEnd {
            return Err(LogError::OffsetNotAvailable { partition: self.name.to_string() });
        }
        Ok(())
    }
}
