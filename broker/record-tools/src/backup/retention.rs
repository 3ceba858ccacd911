//! Predicts which restored records the brokers' retention deletes.

use std::collections::BTreeMap;

use super::manifest::Topic;
use super::runs::RunDetails;

const TIME_KEY: &str = "retention.ms";
const SIZE_KEY: &str = "retention.bytes";
const POLICY_KEY: &str = "cleanup.policy";
/// Restored records stay for one more retention time. One below this ends before a user has looked at them.
pub(super) const SHORT_RETENTION_MS: u64 = 3_600_000;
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

    pub(super) fn retention_of(&self, topic: &Topic) -> Retention {
        let text = |key: &str| topic.configs.get(key).or(self.0.get(key));
        let is_deleting = text(POLICY_KEY).is_some_and(|policy| policy.contains("delete"));
        let limit = |key| if is_deleting { text(key)?.trim().parse().ok() } else { None };
        let max_age_ms = limit(TIME_KEY).filter(|ms| *ms < SHORT_RETENTION_MS);
        Retention { max_age_ms, max_bytes: limit(SIZE_KEY) }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Retention {
    /// set if it is short
    max_age_ms: Option<u64>,
    max_bytes: Option<u64>,
}

impl Retention {
    /// Whether a batch may soon be deleted, if the log has `later_bytes` after it.
    pub(super) fn is_expired(self, later_bytes: u64) -> bool {
        self.max_age_ms.is_some() || self.max_bytes.is_some_and(|max| later_bytes >= max)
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
