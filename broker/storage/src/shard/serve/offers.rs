//! Cuts the offers of a fetch's partitions to its budget, and has the shards load and check only those bytes.
//!
//! An offer is an estimate. So the partitions are read in waves, in the order of the answer, and each wave knows the exact bytes
//! that the earlier ones have left.

use std::time::Duration;

use tokio::sync::oneshot;

use super::budget::Budget;
use super::command::Command;
use super::shards::{Shards, collect_in_order};
use super::state::MAX_CHECKED_BYTES;
use crate::shard::shared::requests::{ReadItem, ReadResults, ShardGone, Tries};
use crate::shard::shared::subscription::Found;

/// The wait of a fetch whose offers had no records after all, as in a gap of compaction. Its client would ask again at once.
const EMPTY_OFFER_WAIT: Duration = Duration::from_millis(100);

/// The results of a fetch in the order of its answer, each with its partition's limit.
pub(in crate::shard) struct Waves<'a> {
    results: Vec<(usize, &'a mut Found)>,
    /// The results before this index have got their share of the budget.
    granted: usize,
    budget: Budget,
    /// A batch was larger than the rest of the budget. To find a smaller one, all other partitions would have to be read.
    is_full: bool,
    /// The indexes of the results that are being read.
    reading: Vec<usize>,
}

impl<'a> Waves<'a> {
    pub(in crate::shard) fn new(results: Vec<(usize, &'a mut Found)>, budget: Budget) -> Self {
        Self { results, granted: 0, budget, is_full: false, reading: Vec::new() }
    }

    /// Returns the next reads. After `None`, no result is an offer.
    pub(in crate::shard) fn next_reads(&mut self) -> Option<Vec<ReadItem>> {
        self.grant_loaded();
        let Some(left) = self.budget.left().filter(|_| !self.is_full) else {
            self.decline_offers();
            return None;
        };

        let mut reads = Vec::new();
        let mut expected_bytes = 0usize;
        for (index, (_, found)) in self.results.iter_mut().enumerate().skip(self.granted) {
            expected_bytes = expected_bytes.saturating_add(found.bytes());
            if !reads.is_empty() && expected_bytes > left.min(MAX_CHECKED_BYTES) {
                break;
            }
            if let Some(item) = found.offered.take() {
                reads.push(ReadItem { max_bytes: item.max_bytes.min(left), ..*item });
                self.reading.push(index);
            }
        }
        (!reads.is_empty()).then_some(reads)
    }

    pub(in crate::shard) fn on_read(&mut self, results: ReadResults) {
        debug_assert_eq!(results.len(), self.reading.len());
        for (index, result) in self.reading.drain(..).zip(results) {
            self.results[index].1.result = result;
        }
    }

    /// Subtracts the results before the next offer from the budget.
    fn grant_loaded(&mut self) {
        let rest = self.results[self.granted..].iter();
        for (max_bytes, found) in rest.take_while(|(_, found)| found.offered.is_none()) {
            self.granted += 1;
            let Ok(plan) = &found.result else { continue };
            self.is_full |= self.budget.left().is_some_and(|left| left < plan.first_batch_len);
            self.budget.grant_bytes(plan.len, plan.first_batch_len, *max_bytes);
        }
    }

    fn decline_offers(&mut self) {
        for (_, found) in &mut self.results {
            if let (Some(_), Ok(plan)) = (found.offered.take(), &mut found.result) {
                plan.len = 0;
            }
        }
    }

    fn has_nothing_to_send(&self) -> bool {
        self.results.iter().all(|(_, found)| found.bytes() == 0 && !found.is_urgent())
    }
}

impl Shards {
    /// Replaces the offers among the results of [`Self::fetch`] with records, as far as the budget reaches. The results are in the
    /// order of the answer, and `max_bytes` gives the limit of each one's partition.
    pub async fn load_offers<T>(
        &self,
        results: &mut [(T, Found)],
        max_bytes: fn(&T) -> usize,
        budget: Budget,
        max_wait: Duration,
    ) -> Result<(), ShardGone> {
        if results.iter().all(|(_, found)| found.offered.is_none()) {
            return Ok(());
        }

        let limited = results.iter_mut().map(|(one, found)| (max_bytes(one), found)).collect();
        // Most fetches have no offer, and need no room for this future.
        Box::pin(self.read_waves(Waves::new(limited, budget), max_wait)).await
    }

    async fn read_waves(&self, mut waves: Waves<'_>, max_wait: Duration) -> Result<(), ShardGone> {
        while let Some(reads) = waves.next_reads() {
            let count = reads.len();
            let mut parts = Vec::new();
            for (shard, places, items) in self.split_by_shard(reads, |item| &item.partition) {
                let (reply, answer) = oneshot::channel();
                self.send(shard, Command::Read { items, reply, tries: Tries::default() }).await?;
                parts.push((places, answer));
            }
            waves.on_read(collect_in_order(count, parts).await?);
        }

        if waves.has_nothing_to_send() && !max_wait.is_zero() {
            tokio::time::sleep(max_wait.min(EMPTY_OFFER_WAIT)).await;
        }
        Ok(())
    }
}
