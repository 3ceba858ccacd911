//! Idle share of threads: those of the network, and those of the log shards. Mirrors `IdlePercent`
//! of kafka.network.Processor and kafka.server.KafkaRequestHandlerPool.
#![allow(clippy::disallowed_methods, reason = "measures how busy threads are")]

use std::time::{Duration, Instant};

use proto_runtime::sync::Mutex;
use tokio::runtime::RuntimeMetrics;

/// Over a shorter time a share means little.
const MIN_SAMPLE_TIME: Duration = Duration::from_secs(1);

/// The threads of some runtimes, which may become others.
#[derive(Debug, Default)]
pub struct ThreadMeters(Mutex<Option<Watched>>);

#[derive(Debug)]
struct Watched {
    /// when the first threads began
    began: Instant,
    since: Instant,
    runtimes: Vec<RuntimeMetrics>,
    /// how long the threads before these have idled, on average
    before: Duration,
    last: BusySample,
}

/// Sample of the threads' busy time.
#[derive(Debug)]
struct BusySample {
    at: Instant,
    busy: Vec<Duration>,
    /// since the look before
    idle: Vec<f64>,
}

impl ThreadMeters {
    /// Watches these from now on.
    pub fn set_runtimes(&self, runtimes: Vec<RuntimeMetrics>) {
        let now = Instant::now();
        let busy = busy_times(&runtimes);
        let mut watched = self.0.lock();
        *watched = Some(Watched {
            began: watched.as_ref().map_or(now, |watched| watched.began),
            since: now,
            before: watched.as_ref().map_or(Duration::ZERO, Watched::idle_time),
            last: BusySample { at: now, idle: vec![1.0; busy.len()], busy },
            runtimes,
        });
    }

    /// Average idle time of a thread since its start.
    pub fn idle_time(&self) -> Option<Duration> {
        self.0.lock().as_ref().map(Watched::idle_time)
    }

    /// Time over which [`Self::idle_time`] has counted.
    pub fn age(&self) -> Option<Duration> {
        self.0.lock().as_ref().map(|watched| watched.began.elapsed())
    }

    /// The idle share of each thread since it was last asked.
    pub fn idle_ratios(&self) -> Vec<f64> {
        self.0.lock().as_mut().map_or_else(Vec::new, Watched::idle_ratios)
    }
}

impl Watched {
    fn idle_time(&self) -> Duration {
        let busy = busy_times(&self.runtimes);
        let threads = u32::try_from(busy.len()).unwrap_or(1).max(1);
        let busy: Duration = busy.iter().sum();
        self.before + self.since.elapsed().saturating_sub(busy / threads)
    }

    fn idle_ratios(&mut self) -> Vec<f64> {
        let now = Instant::now();
        let time = now - self.last.at;
        if time >= MIN_SAMPLE_TIME {
            let busy = busy_times(&self.runtimes);
            self.last = BusySample {
                at: now,
                idle: idle_ratios_between(time, &self.last.busy, &busy),
                busy,
            };
        }
        self.last.idle.clone()
    }
}

/// Busy time of each thread.
fn busy_times(runtimes: &[RuntimeMetrics]) -> Vec<Duration> {
    let of = |runtime: &RuntimeMetrics| {
        let runtime = runtime.clone();
        (0..runtime.num_workers()).map(move |at| runtime.worker_total_busy_duration(at))
    };
    runtimes.iter().flat_map(of).collect()
}

fn idle_ratios_between(time: Duration, before: &[Duration], now: &[Duration]) -> Vec<f64> {
    let share = |(before, now): (&Duration, &Duration)| {
        let busy = now.saturating_sub(*before).as_secs_f64() / time.as_secs_f64();
        (1.0 - busy).clamp(0.0, 1.0)
    };
    before.iter().zip(now).map(share).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_is_what_is_not_busy() {
        let s = Duration::from_secs;
        let idle = idle_ratios_between(s(10), &[s(5), s(0), s(3)], &[s(10), s(0), s(30)]);
        assert_eq!(idle, [0.5, 1.0, 0.0]);
    }
}
