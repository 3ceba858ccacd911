//! Rate limit of the AdminServer's commands `snapshot` and `restore`, with their metrics (Java:
//! `RateLimiter`).

use std::time::{Duration, Instant};

use proto_runtime::metrics::Summary;
use proto_runtime::sync::{Mutex, MutexGuard};

/// Rate limit of the two commands, and their results.
#[derive(Debug)]
pub struct SnapshotRateLimit {
    pub(crate) snapshots: RateLimiter,
    pub(crate) restores: RateLimiter,
    metrics: Mutex<SnapshotCommandMetrics>,
}

/// For metrics.
#[derive(Debug, Clone, Default)]
pub struct SnapshotCommandMetrics {
    pub snapshots_limited: u64,
    pub snapshot_errors: u64,
    pub restores_limited: u64,
    pub restore_errors: u64,
    pub restore_ms: Summary,
}

impl SnapshotRateLimit {
    /// Java takes `admin.rateLimiterIntervalInMS` for microseconds where it limits snapshots.
    pub fn new(interval_ms: u64) -> Self {
        Self {
            snapshots: RateLimiter::new(Duration::from_millis(interval_ms / 1000)),
            restores: RateLimiter::new(Duration::from_millis(interval_ms)),
            metrics: Mutex::default(),
        }
    }

    pub fn metrics(&self) -> SnapshotCommandMetrics {
        self.lock().clone()
    }

    /// `srst`
    pub fn reset(&self) {
        *self.lock() = SnapshotCommandMetrics::default();
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, SnapshotCommandMetrics> {
        self.metrics.lock()
    }
}

/// One in each interval.
#[derive(Debug)]
pub struct RateLimiter {
    interval: Duration,
    /// when the interval began, and whether its one is left
    state: Mutex<(Instant, bool)>,
}

impl RateLimiter {
    fn new(interval: Duration) -> Self {
        Self { interval, state: Mutex::new((Instant::now(), true)) }
    }

    pub(crate) fn try_acquire(&self) -> bool {
        let mut state = self.state.lock();
        if state.0.elapsed() > self.interval {
            *state = (Instant::now(), true);
        }
        std::mem::replace(&mut state.1, false)
    }
}
