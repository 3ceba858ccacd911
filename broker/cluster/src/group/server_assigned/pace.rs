//! The average rate of a group's costly steps. A group that has been quiet may take several steps at once.

/// A quiet group may use this much of its future time at once.
const BURST_MS: u64 = 1000;

#[derive(Debug, Default)]
pub(super) struct Pace {
    /// the time until which the rate is used up
    used_until_ms: u64,
    pub(super) paused_until_ms: u64,
}

impl Pace {
    /// Counts a step that uses up the rate for `duration_ms`.
    pub(super) fn count_step(&mut self, now_ms: u64, duration_ms: u64) {
        self.used_until_ms = self.used_until_ms.max(now_ms) + duration_ms;
        self.paused_until_ms = self.used_until_ms.saturating_sub(BURST_MS);
    }
}
