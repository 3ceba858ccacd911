//! Lets a follower on a memory card sync once for each tick of `log.flush.gather.ms`. Pure.
//!
//! A follower that fetched at once and then waited for its tick would double the latency, and could not fetch a hurried record
//! meanwhile. So its fetch waits at the leader until just before the tick. The leader answers earlier for hurried records.
//!
//! Only a leader that has called records unhurried does that. So no fetch is parked at Apache's broker or at an earlier release.

use std::time::Duration;

use broker_storage::shard::until_tick;
use tokio::time::Instant;

/// A fetch ends one part in this many of the interval before the tick. The answers of all leaders then arrive in time for it.
const LEAD_PARTS: u32 = 10;

/// Fetches are parked for this many intervals after the last unhurried record. An idle follower waits as Apache's does.
const PARKED_INTERVALS: u32 = 5;

/// The state of one connection to a leader.
#[derive(Debug)]
pub(super) struct Parking {
    /// It is zero if this broker does not gather.
    interval: Duration,
    /// The arrival of the last unhurried records.
    unhurried_at: Option<Instant>,
}

impl Parking {
    pub(super) fn new(interval: Duration) -> Self {
        Self { interval, unhurried_at: None }
    }

    fn lead(&self) -> Duration {
        self.interval / LEAD_PARTS
    }

    /// Returns the time for which the next fetch is to gather records, if it is to be parked.
    pub(super) fn fetch_wait(&self, now: Instant, wall_ms: i64) -> Option<Duration> {
        let is_busy = now - self.unhurried_at? < self.interval * PARKED_INTERVALS;
        is_busy.then(|| until_tick(self.interval, wall_ms + self.lead().as_millis() as i64))
    }

    /// Takes the notes of an answer's partitions that have records. Returns the time for which their sync may wait.
    pub(super) fn on_answer(
        &mut self,
        are_unhurried: impl Iterator<Item = bool>,
        now: Instant,
        wall_ms: i64,
    ) -> Duration {
        if self.interval.is_zero() {
            return Duration::ZERO;
        }

        let mut is_hurried = false;
        for is_unhurried in are_unhurried {
            if is_unhurried {
                self.unhurried_at = Some(now);
            }
            is_hurried |= !is_unhurried;
        }

        // No fetch is at the leader during this wait, so it has to be short.
        let left = until_tick(self.interval, wall_ms);
        if is_hurried || left > self.lead() { Duration::ZERO } else { left }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn fetch_is_parked_only_while_a_leader_sends_unhurried_records() {
        let now = Instant::now();
        let mut parking = Parking::new(ms(200));
        assert_eq!(parking.on_answer([false].into_iter(), now, 1185), ms(0));
        assert_eq!(parking.fetch_wait(now, 1190), None, "the leader may be Apache's");

        assert_eq!(parking.on_answer([true].into_iter(), now, 1050), ms(0), "the tick is far");
        assert_eq!(parking.fetch_wait(now, 1060), Some(ms(120)));
        assert_eq!(parking.on_answer([true, true].into_iter(), now, 1182), ms(18));
        assert_eq!(parking.on_answer([true, false].into_iter(), now, 1182), ms(0));
        assert_eq!(parking.fetch_wait(now, 1182), Some(ms(198)));
        assert_eq!(parking.fetch_wait(now + ms(1000), 2182), None, "the leader is idle");

        let mut on_other_disk = Parking::new(ms(0));
        assert_eq!(on_other_disk.on_answer([true].into_iter(), now, 1182), ms(0));
        assert_eq!(on_other_disk.fetch_wait(now, 1182), None);
    }
}
