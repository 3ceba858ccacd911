//! The settings of a topic that would refuse or delete its own records, and their values during a restore.

use std::collections::BTreeMap;

use super::committed::Demands;

const UNLIMITED: &str = "9223372036854775807";
/// Values with which a topic accepts records with their original timestamps.
const TIMESTAMP_KEYS: [(&str, &str); 4] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.after.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
];
/// Limits of the size of a batch, with the defaults for brokers before 2.4, which do not name them in advance.
const SIZE_KEYS: [(&str, usize); 2] =
    [("max.message.bytes", 1_000_000), ("segment.bytes", 1 << 30)];
const RETENTION_KEYS: [&str; 2] = ["retention.ms", "retention.bytes"];
const POLICY: &str = "cleanup.policy";
const MIN_ISR: &str = "min.insync.replicas";
const FORMAT: &str = "message.format.version";
/// Bytes of a produced batch before compression, unless one record is larger.
const MAX_BATCH_BYTES: usize = 512 << 10;
/// Bytes of the header of a batch and of the frame of a codec.
const BATCH_OVERHEAD_BYTES: usize = 256;

/// Returns all keys that a restore may suspend.
pub(super) fn keys() -> impl Iterator<Item = &'static str> {
    let timestamps = TIMESTAMP_KEYS.into_iter().map(|(key, _)| key);
    let sizes = SIZE_KEYS.into_iter().map(|(key, _)| key);
    timestamps.chain(sizes).chain(RETENTION_KEYS).chain([POLICY, MIN_ISR, FORMAT])
}

/// Only the keys that are in the way are suspended: setting them back needs `AlterConfigs`, and brokers of 2.3.
#[derive(Debug, Default)]
pub(super) struct Suspended {
    pub(super) values: BTreeMap<&'static str, String>,
    /// consequences of the topic's own values, once they are back
    pub(super) warnings: Vec<String>,
    pub(super) max_batch_bytes: usize,
}

impl Suspended {
    /// `effective` has the topic's configs with the brokers' defaults, and `partitions` one entry for each.
    pub(super) fn new(
        effective: &BTreeMap<String, String>,
        partitions: &[Demands],
        replicas: i16,
        now_ms: i64,
    ) -> Self {
        let text = |key: &str| effective.get(key).map(|value| value.trim());
        let number = |key: &str| text(key)?.parse::<i64>().ok();
        let mut values = BTreeMap::new();
        let mut warnings = Vec::new();
        for (key, value) in TIMESTAMP_KEYS {
            if text(key).is_some_and(|set| set != value) {
                values.insert(key, value.to_owned());
            }
        }
        // These formats have neither headers nor idempotent producers.
        let is_old = |set: &str| ["0.8", "0.9", "0.10"].iter().any(|old| set.starts_with(old));
        if text(FORMAT).is_some_and(is_old) {
            values.insert(FORMAT, "0.11.0".to_owned());
        }

        // Compression makes a record up to a sixth larger.
        let largest = partitions.iter().map(|one| one.max_record_bytes).max().unwrap_or(0);
        let needed = largest + largest / 5 + BATCH_OVERHEAD_BYTES;
        let mut max_batch_bytes = MAX_BATCH_BYTES;
        for (key, default) in SIZE_KEYS {
            let limit = number(key).map_or(default, |limit| limit.max(0) as usize);
            if limit < needed && largest > 0 {
                let raised = needed.clamp(2 * MAX_BATCH_BYTES, i32::MAX as usize);
                values.insert(key, raised.to_string());
            } else {
                max_batch_bytes = max_batch_bytes.min(limit / 2);
            }
        }

        if let Some(min) = number(MIN_ISR).filter(|min| replicas > 0 && *min > replicas.into()) {
            values.insert(MIN_ISR, replicas.to_string());
            warnings.push(format!(
                "{replicas} replica(s) will accept no further records of acks=all with {MIN_ISR}={min}. Add --config \
                 {MIN_ISR}={replicas} to change it."
            ));
        }

        let policy = text(POLICY).unwrap_or("delete");
        if policy.contains("compact") && partitions.iter().any(|one| one.has_keyless_record) {
            values.insert(POLICY, "delete".to_owned());
            warnings.push(format!(
                "compaction will delete the restored records that have no key. Add --config {POLICY}=delete to keep them."
            ));
        }

        // The age and the size that the records have reached, in the order of `RETENTION_KEYS`.
        let oldest = partitions.iter().filter_map(|one| one.oldest_timestamp).min();
        let stored = partitions.iter().map(|one| one.stored_bytes as i64).max();
        let reached = [oldest.map(|time| now_ms - time), stored];
        for (key, reached) in RETENTION_KEYS.into_iter().zip(reached) {
            let limit = number(key).filter(|limit| *limit >= 0 && reached > Some(*limit));
            let exceeded = if policy.contains("delete") { limit } else { None };
            // A suspended compaction turns retention on.
            if exceeded.is_some() || values.contains_key(POLICY) {
                values.insert(key, "-1".to_owned());
            }

            let is_soon = |limit: &i64| {
                key != "retention.ms" || *limit < super::retention::SHORT_RETENTION_MS as i64
            };
            if let Some(limit) = exceeded.filter(is_soon) {
                warnings.push(format!(
                    "the brokers will delete the restored records beyond {key}={limit}. Add --config {key}=-1 to keep them."
                ));
            }
        }
        Self { values, warnings, max_batch_bytes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEMANDS: Demands = Demands {
        max_record_bytes: 50_000,
        has_keyless_record: true,
        oldest_timestamp: Some(1_000),
        stored_bytes: 60_000,
    };

    fn suspend(configs: &[(&str, &str)]) -> Suspended {
        let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
        Suspended::new(&configs.iter().map(owned).collect(), &[DEMANDS], 2, 5_000)
    }

    #[test]
    fn settings_that_accept_the_records_stay() {
        let suspended = suspend(&[
            ("max.message.bytes", "100000"),
            ("message.format.version", "3.0-IV1"),
            ("min.insync.replicas", "2"),
            ("retention.ms", "4000"),
            ("retention.bytes", "-1"),
        ]);
        assert!(suspended.values.is_empty() && suspended.warnings.is_empty());
        assert_eq!(suspended.max_batch_bytes, 50_000);
    }

    #[test]
    fn each_refusing_setting_is_suspended() {
        for (key, own, during) in [
            ("max.message.bytes", "20000", "1048576"),
            ("segment.bytes", "1024", "1048576"),
            ("message.timestamp.after.max.ms", "1", UNLIMITED),
            ("message.format.version", "0.10.2", "0.11.0"),
            ("min.insync.replicas", "3", "2"),
            ("cleanup.policy", "compact", "delete"),
            ("retention.ms", "3999", "-1"),
            ("retention.bytes", "100", "-1"),
        ] {
            assert_eq!(suspend(&[(key, own)]).values[key], during);
            assert!(keys().any(|known| known == key));
        }
    }

    #[test]
    fn old_records_get_no_warning_under_a_long_retention() {
        let configs = [("retention.ms".to_owned(), "604800000".to_owned())].into_iter().collect();
        assert!(Suspended::new(&configs, &[DEMANDS], 2, 1 << 40).warnings.is_empty());
    }

    #[test]
    fn suspended_compaction_does_not_enable_retention() {
        let suspended = suspend(&[("cleanup.policy", "compact"), ("retention.ms", "1")]);
        assert_eq!(suspended.values["retention.ms"], "-1");
        assert_eq!(suspended.warnings.len(), 1);
    }
}
