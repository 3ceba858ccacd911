//! Predicts which restored records the brokers' retention deletes.

use std::collections::BTreeMap;

use proto::records::BatchHeader;

use super::manifest::Topic;
use super::runs::RunDetails;

const TIME_KEY: &str = "retention.ms";
const SIZE_KEY: &str = "retention.bytes";
const POLICY_KEY: &str = "cleanup.policy";
/// The keys of a topic that decide, with Kafka's defaults.
pub(super) const DEFAULTS: [(&str, &str); 3] =
    [(TIME_KEY, "604800000"), (SIZE_KEY, "-1"), (POLICY_KEY, "delete")];

/// The brokers' values for topics that have none of their own.
pub(super) struct Defaults(BTreeMap<String, String>);

impl Defaults {
    /// `given` has the values of the files with which the brokers will start.
    pub(super) fn new(run: Option<&RunDetails>, mut given: BTreeMap<String, String>) -> Self {
        let mut values = BTreeMap::from(DEFAULTS.map(|(key, value)| (key.into(), value.into())));
        if let Some(run) = run {
            values.extend(run.defaults.clone());
            given.retain(|key, _| !run.stored_keys.contains(key));
        }
        values.extend(given);
        Self(values)
    }

    pub(super) fn retention_of(&self, topic: &Topic, now_ms: i64) -> Retention {
        let text = |key: &str| topic.configs.get(key).or(self.0.get(key));
        let is_deleting = text(POLICY_KEY).is_some_and(|policy| policy.contains("delete"));
        let limit = |key| if is_deleting { text(key)?.trim().parse().ok() } else { None };
        Retention { max_age_ms: limit(TIME_KEY), max_bytes: limit(SIZE_KEY), now_ms }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Retention {
    max_age_ms: Option<u64>,
    max_bytes: Option<u64>,
    now_ms: i64,
}

impl Retention {
    /// Whether a batch may be deleted, if the log has `later_bytes` after it.
    pub(super) fn is_expired(self, header: &BatchHeader, later_bytes: u64) -> bool {
        let age_ms = u64::try_from(self.now_ms.saturating_sub(header.max_timestamp)).unwrap_or(0);
        let is_old = header.max_timestamp >= 0 && self.max_age_ms.is_some_and(|max| age_ms > max);
        is_old || self.max_bytes.is_some_and(|max| later_bytes >= max)
    }

    /// Names the limits, and their sources.
    pub(super) fn describe(self, topic: &Topic) -> String {
        let mut parts = Vec::new();
        for (key, limit) in [(TIME_KEY, self.max_age_ms), (SIZE_KEY, self.max_bytes)] {
            let source =
                if topic.configs.contains_key(key) { "its own " } else { "the brokers' log." };
            parts.extend(limit.map(|limit| format!("{source}{key}={limit}")));
        }
        parts.join(" and ")
    }
}
