//! The number of requests that a producer has in flight to one leader.
//!
//! Further requests help on a long link. On a narrow one they only fill its queue, until they time out and are stored twice. So
//! the window grows only while answers are quick. Java's producer always fills it.

use std::time::Duration;

#[derive(Debug, Default)]
pub(super) struct Window {
    /// requests besides the first
    further: usize,
}

impl Window {
    pub(super) fn size(&self) -> usize {
        self.further + 1
    }

    /// The window at most doubles in a round trip, so a quick answer is one within half of the timeout.
    pub(super) fn on_answer(&mut self, round_trip: Duration, timeout: Duration, max_size: usize) {
        if round_trip > timeout / 2 {
            self.further /= 2;
        } else if self.size() < max_size {
            self.further += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TIMEOUT: Duration = Duration::from_millis(1500);

    /// Returns the largest window on a link where each request in flight adds to the round trip.
    fn largest_size(distance_ms: u64, request_ms: u64) -> usize {
        let mut window = Window::default();
        let mut largest = 0;
        for _ in 0..50 {
            let round_trip = Duration::from_millis(distance_ms + request_ms * window.size() as u64);
            window.on_answer(round_trip, TIMEOUT, 5);
            largest = largest.max(window.size());
        }
        largest
    }

    #[test]
    fn window_fills_a_long_link_but_not_the_queue_of_a_narrow_one() {
        assert_eq!(largest_size(200, 1), 5);
        assert_eq!(largest_size(20, 400), 2);
        assert_eq!(largest_size(20, 1400), 1);
    }
}
