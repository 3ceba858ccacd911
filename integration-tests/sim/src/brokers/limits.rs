//! The limits that the simulated code reads. Some runs have the smallest legal value of some of them, or of all.

use harness::rng::Rng;

/// The largest batch of a run fits. A smaller segment refuses it, as in Java.
const MIN_SEGMENT_BYTES: u64 = 512;

/// Each field has the name of its key.
#[derive(Debug, Clone)]
pub struct Limits {
    pub segment_bytes: u64,
    pub segment_ms: i64,
    pub segment_index_bytes: u64,
    pub index_interval_bytes: u64,
    pub min_insync_replicas: usize,
    /// with few a follower catches up slowly
    pub replica_fetch_max_bytes: usize,
    pub replica_fetch_wait_max_ms: u64,
    pub replica_fetch_backoff_ms: u64,
    pub max_incremental_fetch_session_cache_slots: usize,
    pub group_max_size: usize,
    pub group_initial_rebalance_delay_ms: u64,
    pub offset_metadata_max_bytes: usize,
    pub transaction_abort_timed_out_transaction_cleanup_interval_ms: u64,
}

impl Limits {
    pub fn ordinary(rng: &mut Rng) -> Self {
        Self {
            segment_bytes: *rng.pick(&[2048, 8192, 1 << 20]),
            segment_ms: i64::MAX,
            segment_index_bytes: 10 << 20,
            index_interval_bytes: 512,
            min_insync_replicas: 2,
            replica_fetch_max_bytes: *rng.pick(&[1, 1 << 20, 1 << 20, 1 << 20]),
            replica_fetch_wait_max_ms: 500,
            replica_fetch_backoff_ms: 1000,
            max_incremental_fetch_session_cache_slots: 1000,
            group_max_size: usize::MAX,
            group_initial_rebalance_delay_ms: 100,
            offset_metadata_max_bytes: 4096,
            transaction_abort_timed_out_transaction_cleanup_interval_ms: 500,
        }
    }

    /// Gives each limit its smallest value, with a chance of `percent`.
    pub fn shrink(&mut self, rng: &mut Rng, percent: u64) {
        let setters: [fn(&mut Self); 13] = [
            |limits| limits.segment_bytes = MIN_SEGMENT_BYTES,
            |limits| limits.segment_ms = 1,
            |limits| limits.segment_index_bytes = 4,
            |limits| limits.index_interval_bytes = 0,
            |limits| limits.min_insync_replicas = 1,
            |limits| limits.replica_fetch_max_bytes = 0,
            |limits| limits.replica_fetch_wait_max_ms = 0,
            |limits| limits.replica_fetch_backoff_ms = 0,
            |limits| limits.max_incremental_fetch_session_cache_slots = 0,
            |limits| limits.group_max_size = 1,
            |limits| limits.group_initial_rebalance_delay_ms = 0,
            |limits| limits.offset_metadata_max_bytes = 0,
            |limits| limits.transaction_abort_timed_out_transaction_cleanup_interval_ms = 1,
        ];
        for set in setters {
            if rng.next_u64() % 100 < percent {
                set(self);
            }
        }
    }

    /// Whether each batch gets a segment of its own.
    pub(super) fn rolls_always(&self) -> bool {
        self.segment_ms == 1 || self.segment_index_bytes == 4
    }
}
