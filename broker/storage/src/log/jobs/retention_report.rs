//! Sentences about retention: the segments that one pass has deleted, and the reason why a log keeps its oldest one.

use std::cell::RefCell;
use std::collections::BTreeMap;

use broker_common::clock::AgeClock;
use proto_runtime::format::text::{self, format_duration};
use proto_status::history::{self, Event, Kind, Partitions};

use super::retention::{Kept, Limit, delete_beyond, retention_limits, retention_reason};
use crate::log::files::error::LogError;
use crate::log::partition_log::Log;

/// A timestamp that is ahead by more than this comes from a wrong clock.
const MAX_CLOCK_SKEW_MS: i64 = 3_600_000;

/// Deletions of one pass over many logs: one event for each limit.
#[derive(Debug, Default)]
pub struct RetentionReport(RefCell<BTreeMap<Limit, Deleted>>);

#[derive(Debug, Default)]
struct Deleted {
    partitions: Partitions,
    segments: usize,
    bytes: u64,
    /// of the last of these logs
    log_start: i64,
}

impl RetentionReport {
    /// Applies retention to a log. `retention.bytes` counts only with `by_size`.
    pub fn apply(&self, log: &mut Log, by_size: bool, clock: &AgeClock) -> Result<(), LogError> {
        let applies = |limit: &Limit| by_size || !matches!(limit, Limit::Bytes(_));
        for limit in retention_limits(log).into_iter().filter(applies) {
            let size = log.size();
            let segments = delete_beyond(log, limit, clock)?;
            if segments == 0 {
                continue;
            }

            let name = log.name().rsplit_once('-');
            if let Some((topic, Ok(partition))) = name.map(|(topic, n)| (topic, n.parse())) {
                let mut all = self.0.borrow_mut();
                let deleted = all.entry(limit).or_default();
                deleted.partitions.add(topic, partition);
                deleted.segments += segments;
                deleted.bytes += size.saturating_sub(log.size());
                deleted.log_start = log.log_start();
            }
        }
        Ok(())
    }

    /// Adds the deletions to the history.
    pub fn record(self) {
        for (limit, deleted) in self.0.into_inner() {
            let why = match limit {
                Limit::LogStart => {
                    "all their records were below the log start offset, which DeleteRecords or the leader had raised".to_owned()
                }
                Limit::Bytes(bytes) => format!("the log was larger than retention.bytes={bytes}"),
                Limit::Age(ms) => format!("all their records were older than {}", retention_ms(ms)),
            };

            let mut sentence = format!(
                "Retention deleted {} ({} bytes) of {}: {why}.",
                text::format_count(deleted.segments, "segment"),
                deleted.bytes,
                deleted.partitions
            );
            if deleted.partitions.len() == 1 {
                sentence += &format!(" The log starts at offset {}.", deleted.log_start);
            }

            history::record(
                Event::new(Kind::Retention, &sentence).with_partitions(deleted.partitions),
            );
        }
    }
}

fn retention_ms(ms: i64) -> String {
    format!("retention.ms={ms} ({})", format_duration(ms.unsigned_abs()))
}

/// Explains why the oldest segment is not deleted.
pub fn explain_kept(log: &mut Log, clock: &AgeClock) -> Result<String, LogError> {
    let kept = retention_reason(log, clock)?;
    let now_ms = clock.wall_ms();
    let name = log.name();
    let config = log.config();
    let by_size = match config.retention_bytes {
        ..0 => "retention.bytes sets no limit".to_owned(),
        bytes => format!("the log would be smaller than retention.bytes={bytes} without it"),
    };

    let why = match kept {
        Kept::Empty => return Ok(format!("{name} has no records.")),
        Kept::Due => "it is due, and the next check deletes it (log.retention.check.interval.ms)".to_owned(),
        Kept::Unreplicated => format!(
            "it is due, but not all replicas in the ISR have its records from offset {} on",
            log.high_watermark()
        ),
        Kept::Policy => "cleanup.policy does not contain delete, so retention.ms and retention.bytes do not apply".to_owned(),
        Kept::Unlimited => format!("retention.ms sets no limit, and {by_size}"),
        Kept::Arrived { arrival_ms } => {
            let arrival = text::format_time(arrival_ms);
            let limit = retention_ms(config.retention_ms);
            let due = clock.correct(arrival_ms).saturating_add(config.retention_ms);
            match clock.describe_doubt().filter(|_| due < now_ms) {
                Some(doubt) => format!("its last record arrived at {arrival}, which is older than {limit}, but {doubt}"),
                None => format!(
                    "{by_size}, and its last record arrived at {arrival}, so {limit} keeps it until {}",
                    text::format_time(due)
                ),
            }
        }
        Kept::Young { newest_ms } => {
            let limit = retention_ms(config.retention_ms);
            let corrected_ms = clock.correct(newest_ms);
            let newest = text::format_time(newest_ms);
            let due = corrected_ms.saturating_add(config.retention_ms);
            let doubt = if due < now_ms { clock.describe_doubt() } else { None };
            if let Some(doubt) = doubt {
                return Ok(describe_kept(log, &format!(
                    "its newest record is from {newest}, which is older than {limit}, but {doubt}"
                )));
            }

            let remark = if corrected_ms > newest_ms {
                ". The clock of this machine has jumped forward since that record, and the jump does not count"
            } else if newest_ms > now_ms.saturating_add(MAX_CLOCK_SKEW_MS) {
                ". That timestamp is in the future: check the producer's clock, or set message.timestamp.type=LogAppendTime"
            } else if log.state().segments.len() == 1 {
                ". Each new record postpones that, until segment.bytes or segment.ms begins another segment"
            } else {
                ""
            };
            format!(
                "{by_size}, and its newest record is from {newest}, so {limit} keeps it until {}{remark}",
                text::format_time(due)
            )
        }
    };
    Ok(describe_kept(log, &why))
}

/// Describes the log, with a reason why it keeps its oldest segment.
pub(crate) fn describe_kept(log: &Log, why: &str) -> String {
    format!(
        "{} has {} ({} bytes) from offset {}, and keeps the oldest: {why}.",
        log.name(),
        text::format_count(log.state().segments.len(), "segment"),
        log.size(),
        log.log_start()
    )
}
