//! Limits the bytes of a connection's produce requests that are in progress together. Pure.
//!
//! Java begins a request only after the answer to the previous one. Without any limit, one bulk writer fills the followers'
//! fetches with megabytes, and on a narrow link all other producers wait behind them. So the window grows only while answers
//! are quick.

use std::time::{Duration, Instant};

const MIN_WINDOW_BYTES: u64 = 64 << 10;
const MAX_WINDOW_BYTES: u64 = 16 << 20;

/// An answer that takes longer halves the window.
const MAX_QUICK_ANSWER: Duration = Duration::from_millis(100);

/// The place of one request among the bytes that its connection has produced.
#[derive(Debug, Clone, Copy)]
pub(super) struct Span {
    start: u64,
    bytes: u64,
    pub(super) read_at: Instant,
}

#[derive(Debug)]
pub(super) struct ProduceWindow {
    bytes: u64,
    /// the end of the last request's span
    end: u64,
}

impl ProduceWindow {
    pub(super) fn new() -> Self {
        Self { bytes: MIN_WINDOW_BYTES, end: 0 }
    }

    pub(super) fn begin(&mut self, bytes: usize, read_at: Instant) -> Span {
        let span = Span { start: self.end, bytes: bytes as u64, read_at };
        self.end += span.bytes;
        span
    }

    /// Whether a further request may begin while `oldest` has no answer.
    pub(super) fn has_room(&self, oldest: Span) -> bool {
        self.bytes_from(oldest) < self.bytes
    }

    /// Returns the bytes of this request and of all later ones.
    pub(super) fn bytes_from(&self, oldest: Span) -> u64 {
        self.end - oldest.start
    }

    pub(super) fn on_answer(&mut self, request: Span, now: Instant) {
        self.bytes = if now.duration_since(request.read_at) <= MAX_QUICK_ANSWER {
            (self.bytes + request.bytes).min(MAX_WINDOW_BYTES)
        } else {
            (self.bytes / 2).max(MIN_WINDOW_BYTES)
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills the window with requests of one size, answers them after `delay_ms`, and returns their number.
    fn run_round(window: &mut ProduceWindow, bytes: usize, delay_ms: u64) -> usize {
        let now = tokio::time::Instant::now().into_std();
        let mut spans = vec![window.begin(bytes, now)];
        while window.has_room(spans[0]) {
            spans.push(window.begin(bytes, now));
        }
        for span in &spans {
            window.on_answer(*span, now + Duration::from_millis(delay_ms));
        }
        spans.len()
    }

    #[test]
    fn large_requests_overlap_only_while_answers_are_quick() {
        let mut window = ProduceWindow::new();
        let counts = [1, 1, 1, 500, 500].map(|delay_ms| run_round(&mut window, 100_000, delay_ms));
        assert_eq!(counts, [1, 2, 4, 8, 1]);
        assert_eq!(run_round(&mut window, 1024, 500), 64);
    }
}
