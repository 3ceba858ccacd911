//! Two measures of usage: a rate over a sliding window of seconds, and a token bucket.
//! The formulas are Java's, since operators know what a limit does there. Mirrors SampledStat, Rate, Avg and
//! TokenBucket of org.apache.kafka.common.metrics.stats, and kafka.utils.QuotaUtils.

/// The measured period: `samples` samples of `length_ms` each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Window {
    pub samples: u64,
    pub length_ms: u64,
}

impl Window {
    /// From the configuration, which has at least 1 of each.
    pub fn new(samples: i32, seconds: i32) -> Self {
        let least_1 = |value: i32| u64::try_from(value).unwrap_or(1).max(1);
        Self { samples: least_1(samples), length_ms: least_1(seconds) * 1000 }
    }

    pub fn all_ms(self) -> u64 {
        self.samples.saturating_mul(self.length_ms)
    }
}

#[derive(Debug, Clone, Copy)]
struct Sample {
    begun_ms: u64,
    last_ms: u64,
    sum: f64,
}

impl Sample {
    fn new(now_ms: u64) -> Self {
        Self { begun_ms: now_ms, last_ms: now_ms, sum: 0.0 }
    }
}

/// Sums by the time at which they came. A sample that began before the window stays until its last value is as old.
#[derive(Debug, Default)]
pub struct Rate {
    /// a ring, one longer than the window: the oldest overlaps it
    samples: Vec<Sample>,
    current: usize,
}

impl Rate {
    /// Takes a value, or with a negative one takes it back.
    pub fn record(&mut self, window: Window, value: f64, now_ms: u64) {
        if self.samples.is_empty() {
            self.samples.push(Sample::new(now_ms));
        }

        if now_ms.saturating_sub(self.samples[self.current].begun_ms) >= window.length_ms {
            let places = usize::try_from(window.samples).unwrap_or(usize::MAX - 1) + 1;
            self.current = (self.current + 1) % places;
            match self.samples.get_mut(self.current) {
                Some(oldest) => *oldest = Sample::new(now_ms),
                None => self.samples.push(Sample::new(now_ms)),
            }
        }

        let sample = &mut self.samples[self.current];
        sample.sum += value;
        sample.last_ms = now_ms;
    }

    fn forget_old(&mut self, window: Window, now_ms: u64) {
        for sample in &mut self.samples {
            if now_ms.saturating_sub(sample.last_ms) >= window.all_ms() {
                *sample = Sample::new(now_ms);
            }
        }
    }

    /// All that counts now.
    pub fn sum(&mut self, window: Window, now_ms: u64) -> f64 {
        self.forget_old(window, now_ms);
        self.samples.iter().map(|sample| sample.sum).sum()
    }

    /// The time that the sum is of: since the oldest sample began, and as if all samples but the last were complete.
    fn time_ms(&mut self, window: Window, now_ms: u64) -> u64 {
        self.forget_old(window, now_ms);
        let oldest = self.samples.iter().map(|sample| sample.begun_ms).min();
        let passed = now_ms.saturating_sub(oldest.unwrap_or(now_ms));
        let missing = (window.samples - 1).saturating_sub(passed / window.length_ms);
        (passed + missing * window.length_ms).max(1)
    }

    /// Rate per second.
    pub fn per_second(&mut self, window: Window, now_ms: u64) -> f64 {
        self.sum(window, now_ms) / (self.time_ms(window, now_ms) as f64 / 1000.0)
    }

    /// For how long nothing may come until the rate is down at its limit; 0 where it does not exceed it.
    pub fn excess_ms(&mut self, window: Window, limit: f64, now_ms: u64) -> u64 {
        let rate = self.per_second(window, now_ms);
        if rate <= limit {
            return 0;
        }
        let time_ms = self.time_ms(window, now_ms) as f64;
        if limit > 0.0 {
            round_half_up((rate - limit) / limit * time_ms)
        } else {
            // It never is: one look each window. (Java's number overflows here, and the client does not wait.)
            window.all_ms()
        }
    }
}

/// `Math.round`
fn round_half_up(ms: f64) -> u64 {
    (ms + 0.5).floor() as u64
}

/// Fills at the limit's rate up to what a whole window brings, and may be overdrawn once.
#[derive(Debug, Default)]
pub struct Bucket {
    tokens: f64,
    /// `None`: full
    filled_ms: Option<u64>,
}

impl Bucket {
    pub fn tokens(&mut self, window: Window, limit: f64, now_ms: u64) -> f64 {
        let most = window.all_ms() as f64 / 1000.0 * limit;
        self.tokens = match self.filled_ms {
            None => most,
            Some(then) => {
                let passed = now_ms.saturating_sub(then) as f64 / 1000.0;
                most.min(self.tokens + limit * passed)
            }
        };
        self.filled_ms = Some(now_ms);
        self.tokens
    }

    pub fn take_tokens(&mut self, window: Window, limit: f64, count: f64, now_ms: u64) {
        self.tokens = self.tokens(window, limit, now_ms) - count;
    }

    /// Time until the rate is within the limit again.
    pub fn excess_ms(&mut self, window: Window, limit: f64, now_ms: u64) -> u64 {
        let tokens = self.tokens(window, limit, now_ms);
        if tokens >= 0.0 {
            0
        } else if limit > 0.0 {
            round_half_up(-tokens / limit * 1000.0).max(1)
        } else {
            window.all_ms()
        }
    }
}

/// The mean of what was recorded in the last half minute to minute.
#[derive(Debug, Default)]
pub struct Mean {
    sum: Rate,
    count: Rate,
}

impl Mean {
    /// Java's where a metric sets none.
    const WINDOW: Window = Window { samples: 2, length_ms: 30_000 };

    pub fn record(&mut self, value: f64, now_ms: u64) {
        self.sum.record(Self::WINDOW, value, now_ms);
        self.count.record(Self::WINDOW, 1.0, now_ms);
    }

    /// `NaN` where there was nothing, as in Java.
    pub fn mean(&mut self, now_ms: u64) -> f64 {
        self.sum.sum(Self::WINDOW, now_ms) / self.count.sum(Self::WINDOW, now_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Window = Window { samples: 11, length_ms: 1000 };

    /// Worked out by hand from Rate.windowSize and QuotaUtils.throttleTime.
    #[test]
    fn a_rate_is_over_ten_whole_samples_and_a_part() {
        let mut rate = Rate::default();
        assert_eq!(rate.per_second(WINDOW, 0), 0.0);
        // at its very beginning the window has 10 s
        rate.record(WINDOW, 5000.0, 0);
        assert_eq!(rate.per_second(WINDOW, 0), 500.0);
        assert_eq!(rate.excess_ms(WINDOW, 500.0, 0), 0);
        assert_eq!(rate.excess_ms(WINDOW, 400.0, 0), 2500);
        // half a second later it has 10.5 s: (10000 / 10.5 - 500) / 500 * 10500
        rate.record(WINDOW, 5000.0, 500);
        assert!((rate.per_second(WINDOW, 500) - 10_000.0 / 10.5).abs() < 1e-9);
        assert_eq!(rate.excess_ms(WINDOW, 500.0, 500), 9500);
        // a sample goes 11 s after its last value, not after its beginning
        assert_eq!(rate.sum(WINDOW, 11_499), 10_000.0);
        assert!((rate.per_second(WINDOW, 11_499) - 10_000.0 / 11.499).abs() < 1e-9);
        assert_eq!(rate.sum(WINDOW, 11_500), 0.0);
    }

    #[test]
    fn a_steady_rate_is_what_it_is() {
        let mut rate = Rate::default();
        for now in (0..60_000).step_by(100) {
            rate.record(WINDOW, 100.0, now);
        }
        let measured = rate.per_second(WINDOW, 60_000);
        assert!((990.0..1010.0).contains(&measured), "{measured}");
        assert_eq!(rate.samples.len(), 12);
        // what was taken back never came
        let before = rate.sum(WINDOW, 60_000);
        rate.record(WINDOW, 1e9, 60_000);
        rate.record(WINDOW, -1e9, 60_000);
        assert!((rate.sum(WINDOW, 60_000) - before).abs() < 1e-3);
    }

    #[test]
    fn a_limit_of_nothing_holds_for_a_window() {
        let mut rate = Rate::default();
        rate.record(WINDOW, 1.0, 0);
        assert_eq!(rate.excess_ms(WINDOW, 0.0, 0), 11_000);
        let mut bucket = Bucket::default();
        assert_eq!(bucket.excess_ms(WINDOW, 0.0, 0), 0);
        bucket.take_tokens(WINDOW, 0.0, 1.0, 0);
        assert_eq!(bucket.excess_ms(WINDOW, 0.0, 5), 11_000);
    }

    /// The example in TokenBucket's own documentation: 5 a second, 100 samples of a second, a burst of 560.
    #[test]
    fn a_bucket_is_overdrawn_once_and_fills_again() {
        let window = Window::new(100, 1);
        let mut bucket = Bucket::default();
        assert_eq!(bucket.tokens(window, 5.0, 7), 500.0);
        bucket.take_tokens(window, 5.0, 560.0, 7);
        assert_eq!(bucket.excess_ms(window, 5.0, 7), 12_000);
        assert_eq!(bucket.excess_ms(window, 5.0, 10_007), 2000);
        assert_eq!(bucket.excess_ms(window, 5.0, 12_007), 0);
        assert_eq!(bucket.tokens(window, 5.0, 1_000_000), 500.0);
    }

    #[test]
    fn a_mean_is_of_the_last_minute() {
        let mut mean = Mean::default();
        assert!(mean.mean(0).is_nan());
        mean.record(100.0, 0);
        mean.record(300.0, 10);
        assert_eq!(mean.mean(59_000), 200.0);
        assert!(mean.mean(60_010).is_nan());
    }
}
