//! Sets the speed of a pass, and publishes its progress.

use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use proto_runtime::sync::Mutex;

use super::POLL_INTERVAL;
use super::Parts;
use crate::store::scrub::Meter;

/// Time for which one read gives way to syncs of the log. A busy server is scrubbed too, only more slowly.
const MAX_YIELD: Duration = Duration::from_millis(100);
const YIELD_STEP: Duration = Duration::from_millis(2);

#[derive(Debug)]
pub(super) struct Pace {
    parts: Arc<Parts>,
    last_poll: Mutex<Instant>,
    /// the total of the progress does not include these reads yet
    is_unplanned: bool,
}

impl Pace {
    pub(super) fn new(parts: Arc<Parts>) -> Self {
        Self { parts, last_poll: Mutex::new(Instant::now()), is_unplanned: false }
    }

    /// Returns the pace of reads that follow the files of a pass.
    pub(super) fn unplanned(parts: Arc<Parts>) -> Self {
        Self { is_unplanned: true, ..Self::new(parts) }
    }

    /// Takes an operator's request, and writes the progress for a waiting operator.
    fn poll(&self) {
        let mut last_poll = self.last_poll.lock();
        if last_poll.elapsed() < POLL_INTERVAL {
            return;
        }
        *last_poll = Instant::now();

        let state = &self.parts.state;
        state.take_request();
        if state.has_request() {
            state.save();
        }
    }
}

impl Meter for Pace {
    fn on_read(&self, bytes: usize) {
        self.parts.state.update(|report| {
            let progress = &mut report.progress;
            if self.is_unplanned {
                progress.total_bytes += bytes as u64;
            }
            progress.checked_bytes =
                progress.total_bytes.min(progress.checked_bytes + bytes as u64);
        });

        let speed = self.parts.config.files.scrub_bytes_per_second;
        let micros = speed.map_or(0, |speed| bytes as u64 * 1_000_000 / speed);
        let mut pause = Duration::from_micros(micros);
        loop {
            self.poll();
            if pause.is_zero() {
                break;
            }
            let step = pause.min(POLL_INTERVAL);
            sleep(step);
            pause -= step;
        }

        let begun = Instant::now();
        while self.parts.log.waiting.since().is_some() && begun.elapsed() < MAX_YIELD {
            sleep(YIELD_STEP);
        }
    }
}
