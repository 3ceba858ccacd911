//! Estimates the present records that a broker deletes with changed settings, and keeps with its former ones.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use broker_common::config::{DiskLimit, LimitSize, keys};
use broker_common::names::is_internal;
use proto_runtime::format::text::{format_first_names, format_size, format_thousands};

use super::new_files::DISK_LIMIT_KEY;
use crate::holdings::{LogDir, PartitionLog, StoredSettings};
use crate::settings::Settings;

const MINUTE_MS: i64 = 60_000;
/// With a shorter retention, all records are gone before their owner can notice a slip.
const HOUR_MS: i64 = 60 * MINUTE_MS;
/// With a smaller limit, all present records are gone after the next roll.
const TINY_BYTES: u64 = 1000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Amount {
    lost_records: i64,
    lost_bytes: u64,
    all_records: i64,
}

/// The amounts by topic and partition. The replica that loses most counts.
#[derive(Debug, Default)]
pub(super) struct Losses<'a>(BTreeMap<(&'a str, i32), Amount>);

impl<'a> Losses<'a> {
    pub(super) fn add(
        &mut self,
        dir: &'a LogDir,
        stored: &StoredSettings,
        former: &Settings,
        changed: &Settings,
    ) {
        let max_age_ms = |broker| Policy::read("", stored, broker).max_age_ms.unwrap_or(i64::MAX);
        let is_fleeting = max_age_ms(changed) < max_age_ms(former).min(HOUR_MS);
        let before = count_deleted(dir, stored, former);
        let after = count_deleted(dir, stored, changed);
        for (at, log) in dir.logs.iter().enumerate().filter(|(_, log)| !is_internal(&log.topic)) {
            // A compaction that begins may remove any record but the last of its key.
            let is_compacted = |broker| Policy::read(&log.topic, stored, broker).compacts;
            let begins_compaction = is_compacted(changed) && !is_compacted(former);
            let policy = Policy::read(&log.topic, stored, changed);
            let former_bytes =
                Policy::read(&log.topic, stored, former).max_bytes.unwrap_or(u64::MAX);
            let is_tiny = policy.max_bytes.is_some_and(|max| max < former_bytes.min(TINY_BYTES));
            let expires_soon = policy.deletes && (is_tiny || (is_fleeting && !policy.has_own_age));
            let end =
                if begins_compaction || expires_soon { log.segments.len() } else { after[at] };

            let lost = log.segments.get(before[at]..end).unwrap_or_default();
            let amount = Amount {
                lost_records: lost.iter().map(|segment| segment.records).sum(),
                lost_bytes: lost.iter().map(|segment| segment.bytes).sum(),
                all_records: log.segments.iter().map(|segment| segment.records).sum(),
            };
            let known = self.0.entry((&log.topic, log.index)).or_default();
            *known = amount.max(*known);
        }
    }

    /// Whether a topic loses more than half of its records.
    pub(super) fn is_large(&self) -> bool {
        let mut surplus = BTreeMap::<&str, i64>::new();
        for ((topic, _), amount) in &self.0 {
            *surplus.entry(topic).or_default() += 2 * amount.lost_records - amount.all_records;
        }
        surplus.values().any(|records| *records > 0)
    }

    /// Returns `None` if no record is lost.
    pub(super) fn describe(&self) -> Option<String> {
        let affected = self.0.iter().filter(|(_, amount)| amount.lost_records > 0);
        let topics = BTreeSet::from_iter(affected.map(|((topic, _), _)| topic.to_string()));
        if topics.is_empty() {
            return None;
        }

        Some(format!(
            "This change lets the brokers delete about {} of {} records ({}), in {}.",
            format_thousands(self.0.values().map(|amount| amount.lost_records).sum()),
            format_thousands(self.0.values().map(|amount| amount.all_records).sum()),
            format_size(self.0.values().map(|amount| amount.lost_bytes).sum()),
            format_first_names(topics.into_iter())
        ))
    }
}

/// The settings of one topic. A limit of `None` keeps all records.
struct Policy {
    deletes: bool,
    compacts: bool,
    has_own_age: bool,
    max_age_ms: Option<i64>,
    max_bytes: Option<u64>,
}

impl Policy {
    fn read(topic: &str, stored: &StoredSettings, broker: &Settings) -> Self {
        let own = |key| stored.topics.get(topic)?.get(key);
        let common = |key| broker.get(key).or(keys::broker_key(key)?.default);
        let cleanup = own("cleanup.policy").or(common("log.cleanup.policy")).unwrap_or_default();
        let bytes = own("retention.bytes").or(common("log.retention.bytes"));

        let ages = [
            (own("retention.ms"), 1),
            (common("log.retention.ms"), 1),
            (common("log.retention.minutes"), MINUTE_MS),
            (common("log.retention.hours"), HOUR_MS),
        ];
        let age_ms = ages
            .into_iter()
            .find_map(|(text, unit_ms)| Some(text?.parse::<i64>().ok()?.saturating_mul(unit_ms)));
        Self {
            deletes: cleanup.contains("delete"),
            compacts: cleanup.contains("compact"),
            has_own_age: own("retention.ms").is_some(),
            max_age_ms: age_ms.filter(|ms| *ms >= 0),
            max_bytes: bytes.and_then(|text| text.parse().ok()),
        }
    }

    fn count_expired(&self, log: &PartitionLog) -> usize {
        let mut rest: u64 = log.segments.iter().map(|segment| segment.bytes).sum();
        let expired = log.segments.iter().take_while(|segment| {
            rest -= segment.bytes;
            let is_old = self.max_age_ms.is_some_and(|ms| segment.age_ms > ms);
            let is_surplus = self.max_bytes.is_some_and(|bytes| rest >= bytes);
            self.deletes && (is_old || is_surplus)
        });
        expired.count()
    }
}

/// Returns for each log the number of segments that the retention and the disk's limit delete.
fn count_deleted(dir: &LogDir, stored: &StoredSettings, broker: &Settings) -> Vec<usize> {
    let exempt = broker.get("log.dir.limit.exempt.topics").unwrap_or_default();
    let min_age_ms = broker.get("log.dir.limit.min.age.ms").and_then(|text| text.parse().ok());
    let limit = DiskLimit {
        size: broker.get(DISK_LIMIT_KEY).and_then(LimitSize::parse).unwrap_or_default(),
        min_age_ms: min_age_ms.unwrap_or(0),
        exempt_topics: exempt.split(',').map(|name| name.trim().to_owned()).collect(),
        unknown_key: None,
    };

    let mut counts = Vec::new();
    let mut candidates = Vec::new();
    let mut used_bytes = 0;
    for (at, log) in dir.logs.iter().enumerate() {
        let policy = Policy::read(&log.topic, stored, broker);
        let count = policy.count_expired(log);
        let kept = &log.segments[count..];
        counts.push(count);
        used_bytes += kept.iter().map(|segment| segment.bytes).sum::<u64>();
        if policy.deletes && !limit.exempts(&log.topic) {
            let old = kept.iter().take_while(|segment| segment.age_ms.max(0) >= limit.min_age_ms);
            candidates.extend(old.map(|segment| (at, segment)));
        }
    }

    let max_bytes = limit.size.bytes_of(dir.disk_bytes).unwrap_or(u64::MAX);
    candidates.sort_by_key(|(_, segment)| Reverse(segment.age_ms));
    for (at, segment) in candidates {
        if used_bytes > max_bytes {
            used_bytes -= segment.bytes;
            counts[at] += 1;
        }
    }
    counts
}
