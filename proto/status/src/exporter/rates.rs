//! Moving averages of a counter (Java: `com.yammer.metrics.core.Meter`). They advance with each scrape, so they need no
//! timer and cost a request nothing.

use std::time::Duration;

/// Seconds over which the three averages decay.
const WINDOW_SECONDS: [f64; 3] = [60.0, 300.0, 900.0];
/// A rate over a shorter time means little.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// Events a second.
#[derive(Debug, Clone, Copy)]
pub struct Rates {
    pub mean: f64,
    /// over 1, 5 and 15 minutes
    pub moving: [f64; 3],
    age: Duration,
    count: u64,
    at: Duration,
}

impl Rates {
    /// Begins with a counter that has counted for `age`.
    pub(super) fn new(count: u64, age: Duration, now: Duration) -> Self {
        let mean = count as f64 / age.max(MIN_INTERVAL).as_secs_f64();
        Self { mean, moving: [mean; 3], age, count, at: now }
    }

    pub(super) fn advance(&mut self, count: u64, now: Duration) {
        let interval = now.saturating_sub(self.at);
        if interval < MIN_INTERVAL {
            return;
        }

        let previous = *self;
        *self = Self::new(count, self.age + interval, now);
        if previous.age >= MIN_INTERVAL {
            let seconds = interval.as_secs_f64();
            // The counter of a topic that was created again falls.
            let rate = count.saturating_sub(previous.count) as f64 / seconds;
            let decay = |at: usize| (-seconds / WINDOW_SECONDS[at]).exp();
            self.moving = std::array::from_fn(|at| rate + (previous.moving[at] - rate) * decay(at));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_decay_alike_with_any_interval_of_scrapes() {
        for step in [1, 15, 60] {
            let minute = Duration::from_mins(1);
            let mut rates = Rates::new(6000, minute, minute);
            (60..=120).step_by(step).for_each(|at| rates.advance(6000, Duration::from_secs(at)));
            assert_eq!(rates.mean, 50.0);
            assert_eq!(rates.moving.map(f64::round), [37.0, 82.0, 94.0]);
        }
    }
}
