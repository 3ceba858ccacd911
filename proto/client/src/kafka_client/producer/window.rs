//! Decides whether a further request may join those that are in flight to a leader. It is pure: the caller brings the times.
//!
//! On a distant link, requests have to overlap to fill it. On a narrow one they would only fill its queue, until they time out
//! and are stored twice. So the producer measures how many bytes the link carries with quick answers. It sends a further request
//! only while the bytes in flight are within that amount.

use std::time::Duration;

use tokio::time::Instant;

use super::ProducerOptions;

/// An answer is quick if this many of its kind fit into `request.timeout.ms`.
const QUICK_ANSWERS_PER_TIMEOUT: u32 = 4;

/// The place of one request in the window.
pub(super) struct Slot {
    sent_at: Instant,
    bytes: usize,
    /// the bytes that the link has to carry before the answer comes: its own, and those ahead of it
    load: usize,
}

#[derive(Debug, Default)]
pub(super) struct Window {
    requests: usize,
    bytes: usize,
    /// the largest load since the last slow answer
    quick_load: usize,
}

impl Window {
    pub(super) fn is_empty(&self) -> bool {
        self.requests == 0
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn has_room(&self, options: &ProducerOptions) -> bool {
        self.requests < options.max_in_flight && self.bytes <= self.quick_load
    }

    pub(super) fn on_request(&mut self, bytes: usize, now: Instant) -> Slot {
        self.requests += 1;
        self.bytes += bytes;
        Slot { sent_at: now, bytes, load: self.bytes }
    }

    pub(super) fn on_answer(&mut self, slot: &Slot, request_timeout: Duration, now: Instant) {
        self.requests -= 1;
        self.bytes -= slot.bytes;

        let is_quick = now - slot.sent_at <= request_timeout / QUICK_ANSWERS_PER_TIMEOUT;
        self.quick_load = if is_quick { self.quick_load.max(slot.load) } else { 0 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fills the window with requests of this size, and answers all after the delay. Returns their number.
    fn run_round(window: &mut Window, bytes: usize, delay_s: u64) -> usize {
        let options = ProducerOptions::default();
        let now = Instant::now();
        let mut slots = Vec::new();
        while window.has_room(&options) {
            slots.push(window.on_request(bytes, now));
        }

        for slot in &slots {
            window.on_answer(slot, options.request_timeout, now + Duration::from_secs(delay_s));
        }
        assert!(window.is_empty());
        slots.len()
    }

    #[test]
    fn requests_overlap_only_while_answers_are_quick() {
        let mut window = Window::default();
        let counts =
            [1, 1, 1, 1, 1, 8, 8, 1, 1].map(|delay_s| run_round(&mut window, 1000, delay_s));
        assert_eq!(counts, [1, 2, 3, 4, 5, 5, 1, 1, 2]);
    }

    #[test]
    fn quick_answers_to_small_requests_let_no_large_ones_overlap() {
        let mut window = Window::default();
        let counts = [100, 100, 100, 1 << 20].map(|bytes| run_round(&mut window, bytes, 0));
        assert_eq!(counts, [1, 2, 3, 1]);
    }
}
