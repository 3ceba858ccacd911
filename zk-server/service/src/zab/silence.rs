//! Detects a peer whose machine has gone dark, before `syncLimit`. A silent peer's machine is probed. A process that stands
//! still has a machine that answers, and gets the whole `syncLimit` unless clients lose their leases.
//!
//! - The probe goes to the election port. On the quorum port, a full receive buffer would count as silence.
//! - A learner leaves a paused leader after half of its shortest session timeout, but not before `failureDetectionMs`.

use crate::ids::Now;
use crate::mutants::{self, Mutant};

use super::settings::Settings;

/// Time by which a ping or its answer may be late before the peer counts as silent.
const PING_SLACK_US: u64 = 250_000;
/// Time between two probes. The result of one comes within it.
const PROBE_INTERVAL_US: u64 = 1_000_000;

/// The silence of one peer. Times are on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Silence {
    since_us: u64,
    probed_us: u64,
    /// its machine has not answered a probe during this silence
    is_dark: bool,
    /// when this silence is a failure whatever the machine answers
    overdue_us: Option<u64>,
}

impl Silence {
    pub(super) fn new(now: Now) -> Self {
        Self { since_us: now.mono_us, ..Self::default() }
    }

    /// The peer has sent something, or its turn begins.
    pub(super) fn reset(&mut self, now: Now) {
        self.since_us = now.mono_us;
        self.is_dark = false;
        self.overdue_us = None;
    }

    /// Makes this silence a failure after `limit_us`, but not before `failureDetectionMs`.
    pub(super) fn limit_to(&mut self, limit_us: u64, settings: &Settings, now: Now) {
        let least_us = longest_pause_us(settings).max(settings.failure_detection_ms * 1000);
        // This process may have stood still itself, with the peer's packets still unread.
        let at = (self.since_us + limit_us.max(least_us)).max(now.mono_us + PING_SLACK_US);
        self.overdue_us = Some(self.overdue_us.map_or(at, |earlier| earlier.min(at)));
    }

    pub(super) fn since_us(&self) -> u64 {
        self.since_us
    }

    pub(super) fn elapsed_ms(&self, now: Now) -> u64 {
        now.mono_us.saturating_sub(self.since_us) / 1000
    }

    /// Whether nothing has come for longer than the pause between two pings.
    pub(super) fn is_silent(&self, settings: &Settings, now: Now) -> bool {
        self.since_us + longest_pause_us(settings) <= now.mono_us
    }

    /// Records whether the peer's machine is out of reach.
    pub(super) fn set_unreachable(&mut self, gone: bool, settings: &Settings, now: Now) {
        self.is_dark = gone && self.is_silent(settings, now);
    }

    /// When the next probe is due, or the peer has failed.
    pub(super) fn next_deadline(&self, settings: &Settings) -> Option<u64> {
        let limit_us = settings.failure_detection_ms * 1000;
        if limit_us == 0 || mutants::is_active(Mutant::WaitForSyncLimit) {
            return None;
        }
        let first_us = longest_pause_us(settings).max(limit_us.saturating_sub(PROBE_INTERVAL_US));
        let at = if self.is_dark {
            self.since_us + limit_us
        } else {
            (self.since_us + first_us).max(self.probed_us + PROBE_INTERVAL_US)
        };
        Some(self.overdue_us.map_or(at, |overdue| overdue.min(at)))
    }

    /// Returns what is due at this time.
    pub(super) fn tick(&mut self, settings: &Settings, now: Now) -> Option<Due> {
        self.next_deadline(settings).filter(|&at| at <= now.mono_us)?;
        if self.is_dark {
            return Some(Due::Failed);
        }
        if self.overdue_us.is_some_and(|at| at <= now.mono_us) {
            return Some(Due::Overdue);
        }
        self.probed_us = now.mono_us;
        Some(Due::Probe)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Due {
    Probe,
    /// The peer has been silent for `failureDetectionMs`, and its machine does not answer.
    Failed,
    /// The peer has been silent for longer than a client can wait.
    Overdue,
}

fn longest_pause_us(settings: &Settings) -> u64 {
    settings.ticks_us(1) / 2 + PING_SLACK_US
}
