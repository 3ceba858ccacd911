//! The age of the last backup. `deploy.sh --backup` notes the time of each complete run on the machines.

use std::fs;

use proto_runtime::format::text::format_duration;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::proc;
use serde::{Deserialize, Serialize};

use super::{Finding, Level, Rule};
use crate::doctor::facts::Facts;

/// One line for each of the last runs, with its seconds since 1970.
const TIMES_FILE: &str = "/var/lib/zookeeper-kafka/backups";
const COMMAND: &str = "scripts/deploy.sh --backup DIR";
/// Runs that follow each other sooner are repetitions by hand, and show no schedule.
const MIN_INTERVAL_MS: i64 = 30 * 60_000;
/// Time by which a run may take longer than the earlier ones.
const MAX_DELAY_MS: i64 = 60 * 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastBackup {
    pub age_ms: i64,
    /// the usual time between two runs, if two runs in a row are missing
    pub missed_interval_ms: Option<i64>,
}

impl LastBackup {
    /// Returns `None` if no backup is noted on this machine.
    pub fn read() -> Option<Self> {
        let text = fs::read_to_string(TIMES_FILE).ok()?;
        let times_ms = Vec::from_iter(text.lines().filter_map(parse_seconds));

        let uptime_ms = proc::uptime().ok().and_then(|uptime| uptime.as_millis().try_into().ok());
        Self::assess(&times_ms, now_ms(), uptime_ms.unwrap_or(i64::MAX))
    }

    fn assess(times_ms: &[i64], now_ms: i64, uptime_ms: i64) -> Option<Self> {
        let age_ms = (now_ms - times_ms.last()?).max(0);

        let mut intervals = Vec::from_iter(times_ms.windows(2).map(|pair| pair[1] - pair[0]));
        intervals.retain(|interval| *interval >= MIN_INTERVAL_MS);
        intervals.sort_unstable();
        if intervals.len() < 2 {
            return Some(Self { age_ms, missed_interval_ms: None });
        }

        // A machine has no note of the runs during which it was off, so it waits for the next one.
        let usual = intervals[intervals.len() / 2];
        let has_stopped = age_ms > 2 * usual + MAX_DELAY_MS && uptime_ms > usual + MAX_DELAY_MS;
        Some(Self { age_ms, missed_interval_ms: has_stopped.then_some(usual) })
    }

    pub fn finding(self) -> Finding {
        let format = |ms: i64| format_duration(ms.unsigned_abs());
        let age = format!("The last complete backup is {} old.", format(self.age_ms));
        let Some(interval) = self.missed_interval_ms.map(format) else {
            return Rule::Backup.finding(Level::Note, age, COMMAND);
        };
        let sentence = format!("The regular backups, {interval} apart, have stopped. {age}");
        Rule::Backup.warning(sentence, COMMAND)
    }
}

/// Returns the milliseconds of a number of seconds.
fn parse_seconds(text: &str) -> Option<i64> {
    Some(i64::from(text.parse::<u32>().ok()?) * 1000)
}

pub(crate) fn check(facts: &Facts) -> Vec<Finding> {
    let known = facts.machines.iter().filter_map(|machine| machine.last_backup);
    Vec::from_iter(known.min_by_key(|last| last.age_ms).map(LastBackup::finding))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_regular_backups_can_stop() {
        const HOUR_MS: i64 = 3_600_000;
        for (hours, now, uptime, level) in [
            (&[][..], 999, 999, None),
            (&[0, 0, 0, 24], 999, 999, Some(Level::Note)),
            (&[0, 24, 48], 96, 999, Some(Level::Note)),
            (&[0, 24, 48], 98, 999, Some(Level::Warning)),
            (&[0, 24, 48], 98, 3, Some(Level::Note)),
            (&[0, 24, 48, 500], 550, 999, Some(Level::Warning)),
            (&[0, 168, 336], 550, 999, Some(Level::Note)),
        ] {
            let times_ms = Vec::from_iter(hours.iter().map(|hour| hour * HOUR_MS));
            let last = LastBackup::assess(&times_ms, now * HOUR_MS, uptime * HOUR_MS);
            assert_eq!(last.map(|last| last.finding().level), level, "{hours:?} at {now}");
        }
    }
}
