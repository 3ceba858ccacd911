//! Answers ListOffsets for one partition.

use crate::log::{Disk, Isolation, LogError};
use crate::shard::partition::{Partition, Role};
use crate::shard::shared::requests::{OffsetQuery, OffsetsFound};

impl Partition {
    pub(in crate::shard) fn find_offsets(
        &mut self,
        query: OffsetQuery,
        now_ms: i64,
        scratch: &mut Vec<u8>,
        disk: Disk,
    ) -> Result<OffsetsFound, LogError> {
        let (found, isolation) = match query {
            OffsetQuery::Earliest => {
                return Ok(OffsetsFound::One(Some(self.log.earliest_offset())));
            }
            OffsetQuery::Latest(isolation) => {
                self.check_settled(isolation)?;
                let mut latest = self.log.latest_offset(isolation);
                if let Role::Follower { epoch, .. } = self.role() {
                    latest.leader_epoch = Some(*epoch);
                }
                return Ok(OffsetsFound::One(Some(latest)));
            }
            OffsetQuery::Before { timestamp, max, is_consumer } => {
                let mut found = self.log.offsets_before(timestamp, max, now_ms)?;
                if is_consumer {
                    found = self.cap_at_high_watermark(found, max);
                }
                return Ok(OffsetsFound::Many(found));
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
        let is_consumer = isolation != Isolation::LogEnd;
        if is_consumer && self.leader()?.epoch_start() > self.log.high_watermark() {
            return Err(LogError::OffsetNotAvailable { partition: self.name.to_string() });
        }
        Ok(())
    }
}
