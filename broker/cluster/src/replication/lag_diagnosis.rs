//! Why replicas here stay behind their leader, for the operator: a fetcher's time goes into waiting for answers or into
//! writing. Pure; the texts are ours.

use std::time::Duration;

use broker_common::names::TopicPartition;
use tokio::time::Instant;

/// Each check visits all partitions.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Records that the replicas of one fetcher lack.
#[derive(Debug)]
pub(super) struct LagSummary {
    pub(super) partitions: usize,
    pub(super) worst_partition: TopicPartition,
    /// The lag of `worst_partition`, in records.
    pub(super) max_lag: i64,
    /// The broker's own replication quota delays at least one of the partitions.
    pub(super) is_held_back: bool,
}

/// A line of the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    Behind(String),
    CaughtUp(String),
}

#[derive(Debug, Default)]
pub(super) struct LagMonitor {
    since: Option<Instant>,
    checked_at: Option<Instant>,
    is_reported: bool,
    waiting: Duration,
    writing: Duration,
}

impl LagMonitor {
    /// Adds the times of one fetch: the wait for the answer, and the write.
    pub(super) fn record_fetch(&mut self, waiting: Duration, writing: Duration) {
        self.waiting += waiting;
        self.writing += writing;
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.checked_at.is_none_or(|checked_at| now >= checked_at + CHECK_INTERVAL)
    }

    /// Returns the lines to log for replicas that have lagged for `longest`
    /// (replica.lag.time.max.ms).
    pub(super) fn diagnose(
        &mut self,
        now: Instant,
        longest: Duration,
        lacking: Option<&LagSummary>,
    ) -> Option<Line> {
        self.checked_at = Some(now);
        let Some(lacking) = lacking else {
            let was = std::mem::take(self);
            self.checked_at = Some(now);
            if !was.is_reported {
                return None;
            }

            let since = was.since?;
            let seconds = now.duration_since(since).as_secs();
            return Some(Line::CaughtUp(format!("has caught up after {seconds} s")));
        };

        let passed = now.duration_since(*self.since.get_or_insert(now));
        if self.is_reported || passed < longest {
            return None;
        }

        self.is_reported = true;
        let partition = &lacking.worst_partition;
        let most = lacking.max_lag;
        let lacks = match lacking.partitions {
            1 => format!("{partition} lacks {most} records"),
            count => format!("{count} partitions lack up to {most} records ({partition})"),
        };

        let seconds = passed.as_secs();
        let why = self.describe_cause(lacking);
        Some(Line::Behind(format!("has been behind for {seconds} s: {lacks}. {why}")))
    }

    fn describe_cause(&self, lacking: &LagSummary) -> String {
        if lacking.is_held_back {
            return "follower.replication.throttled.rate holds it back".into();
        }

        let waiting = self.waiting.as_millis();
        let writing = self.writing.as_millis();
        let share = |part: u128| part * 100 / (waiting + writing).max(1);
        if writing > waiting {
            return format!(
                "{} % of this time it writes: this broker's disk is too slow",
                share(writing)
            );
        }

        format!(
            "{} % of this time it waits for the leader: the network or that broker is too slow, or \
             leader.replication.throttled.rate holds it back",
            share(waiting)
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_LAG_TIME: Duration = Duration::from_secs(30);

    fn lacking(partitions: usize, is_held_back: bool) -> LagSummary {
        LagSummary {
            partitions,
            worst_partition: TopicPartition::new("t", 3),
            max_lag: 700,
            is_held_back,
        }
    }

    /// The line that is logged 30 seconds later.
    fn said(waiting: u64, writing: u64, lacking: &LagSummary) -> String {
        let mut behind = LagMonitor::default();
        let begin = Instant::now();
        assert!(behind.is_due(begin));
        assert_eq!(behind.diagnose(begin, MAX_LAG_TIME, Some(lacking)), None);
        assert!(!behind.is_due(begin));
        behind.record_fetch(Duration::from_secs(waiting), Duration::from_secs(writing));
        let Some(Line::Behind(line)) =
            behind.diagnose(begin + MAX_LAG_TIME, MAX_LAG_TIME, Some(lacking))
        else {
            panic!("it is behind");
        };
        let later = begin + 2 * MAX_LAG_TIME;
        assert_eq!(behind.diagnose(later, MAX_LAG_TIME, Some(lacking)), None, "once");
        let caught_up = Line::CaughtUp("has caught up after 60 s".into());
        assert_eq!(behind.diagnose(later, MAX_LAG_TIME, None), Some(caught_up));
        assert_eq!(behind.diagnose(later, MAX_LAG_TIME, None), None);
        line
    }

    #[test]
    fn the_cause_is_where_the_time_goes() {
        let disk = said(6, 24, &lacking(1, false));
        let begin = "has been behind for 30 s: t-3 lacks 700 records. 80 % of this time it writes: this broker's disk";
        assert!(disk.starts_with(begin), "{disk}");
        let network = said(27, 3, &lacking(12, false));
        let begin = "has been behind for 30 s: 12 partitions lack up to 700 records (t-3). 90 % of this time it waits for";
        assert!(network.starts_with(begin), "{network}");
        let limit = said(27, 3, &lacking(12, true));
        let end = ". follower.replication.throttled.rate holds it back";
        assert!(limit.ends_with(end), "{limit}");
    }

    #[test]
    fn a_moment_behind_is_no_news() {
        let mut behind = LagMonitor::default();
        let begin = Instant::now();
        for second in 0..100 {
            let now = begin + Duration::from_secs(second);
            let lacking = (second % 20 != 0).then(|| lacking(1, false));
            assert_eq!(behind.diagnose(now, MAX_LAG_TIME, lacking.as_ref()), None);
        }
    }
}
