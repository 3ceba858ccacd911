//! Applies the rule of [`crate::partition::refused`] to appends. A batch of a known producer takes no lock.

use broker_common::names::TopicPartition;
use proto::records::BatchHeader;
use proto_runtime::sync::MutexGuard;

use super::Partition;
use crate::log::LogError;
use crate::partition::refused::RefusedBatches;
use crate::shard::shared::context::ShardContext;

/// Returns the header of a batch that has sequence numbers.
fn parse_idempotent(records: &[u8]) -> Option<BatchHeader> {
    let header = BatchHeader::parse(records).ok()??;
    (header.has_producer_id() && header.base_sequence >= 0).then_some(header)
}

impl ShardContext {
    fn lock_refused(&self) -> MutexGuard<'_, RefusedBatches> {
        self.refused.lock()
    }

    pub(in crate::shard) fn record_refusal(&self, partition: &TopicPartition, records: &[u8]) {
        if let Some(batch) = parse_idempotent(records) {
            self.lock_refused().record(partition, &batch, self.now_ms());
        }
    }
}

impl Partition {
    /// Refuses a batch that may overtake an earlier one.
    pub(in crate::shard) fn check_order(&self, records: &[u8]) -> Result<(), LogError> {
        let Some(batch) = parse_idempotent(records) else { return Ok(()) };
        if self.log.knows_producer(batch.producer_id) {
            return Ok(());
        }

        let is_new_leader = self.leader()?.has_just_taken_over(self.context.now_ms());
        if self.context.lock_refused().may_overtake(&self.name, &batch, is_new_leader) {
            // Every client retries after this error. OUT_OF_ORDER_SEQUENCE_NUMBER can be fatal if there is no earlier batch.
            return Err(LogError::NotHere { partition: self.name.to_string() });
        }
        Ok(())
    }
}
