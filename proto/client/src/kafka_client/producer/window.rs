//! The requests that a producer has in flight to one leader.
//!
//! Further requests help on a long link. On a narrow one they only fill its queue, until they time out and are stored twice. So
//! the window grows only by what the link has carried quickly. Java's producer always fills it.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;

#[derive(Debug)]
struct Request {
    sent_at: Instant,
    bytes: usize,
    /// the bytes in flight when it was sent, with its own
    load: usize,
}

#[derive(Debug, Default)]
pub(super) struct Window {
    requests: VecDeque<Request>,
    /// A further request may follow while fewer bytes are in flight.
    limit: usize,
}

impl Window {
    pub(super) fn is_empty(&self) -> bool {
        self.requests.is_empty()
    }

    fn bytes(&self) -> usize {
        self.requests.iter().map(|request| request.bytes).sum()
    }

    pub(super) fn has_room(&self, max_requests: usize) -> bool {
        self.is_empty() || self.requests.len() < max_requests && self.bytes() < self.limit
    }

    pub(super) fn on_send(&mut self, bytes: usize, now: Instant) {
        let load = self.bytes() + bytes;
        self.requests.push_back(Request { sent_at: now, bytes, load });
    }

    /// Takes the answer to the oldest request. If it has taken at most half of the timeout, twice its load will be in time.
    pub(super) fn on_answer(&mut self, timeout: Duration, now: Instant) {
        let Some(Request { sent_at, load, .. }) = self.requests.pop_front() else { return };
        let is_quick = now - sent_at <= timeout / 2;
        self.limit = if is_quick { self.limit.max(2 * load) } else { self.limit.min(load / 2) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(1500);

    /// Fills the window with requests of this size for 20 round trips, and returns the most that were in flight.
    fn fill(window: &mut Window, bytes: usize, distance_ms: usize, bytes_per_ms: usize) -> usize {
        let start = Instant::now();
        let mut most = 0;
        for _ in 0..20 {
            while window.has_room(5) {
                window.on_send(bytes, start);
            }

            let count = window.requests.len();
            for place in 1..=count {
                let ms = distance_ms + place * bytes / bytes_per_ms;
                window.on_answer(TIMEOUT, start + Duration::from_millis(ms as u64));
            }
            most = most.max(count);
        }
        most
    }

    #[test]
    fn window_fills_a_long_link_but_not_the_queue_of_a_narrow_one() {
        assert_eq!(fill(&mut Window::default(), 32_000, 200, 10_000), 5);
        assert_eq!(fill(&mut Window::default(), 32_000, 20, 64), 2);
        assert_eq!(fill(&mut Window::default(), 32_000, 20, 20), 1);
    }

    #[test]
    fn small_requests_open_no_window_for_large_ones() {
        let mut window = Window::default();
        assert_eq!(fill(&mut window, 200, 20, 20), 5);
        assert_eq!(fill(&mut window, 32_000, 20, 20), 1);
    }
}
