//! The clocks of the handlers and drivers: machines get time as an argument, and this is where it is from.
#![allow(clippy::disallowed_methods, reason = "reads the clock")]

mod guard;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

pub use guard::{AgeClock, ClockChange, ClockGuard, STEP_DOUBT_MS};

#[derive(Debug, Clone)]
pub struct Clock(Source);

#[derive(Debug, Clone)]
enum Source {
    System(Instant),
    /// a simulator's milliseconds
    ByHand(Arc<AtomicU64>),
}

impl Clock {
    pub fn start() -> Self {
        Self(Source::System(Instant::now()))
    }

    /// A clock that the caller advances.
    pub fn manual(ms: Arc<AtomicU64>) -> Self {
        Self(Source::ByHand(ms))
    }

    /// Milliseconds since the start; never goes back.
    pub fn uptime_ms(&self) -> u64 {
        match &self.0 {
            Source::System(started) => started.elapsed().as_millis() as u64,
            Source::ByHand(ms) => ms.load(Ordering::Acquire),
        }
    }
}
