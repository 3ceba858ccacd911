//! The keys of the limit for a log directory. All are keys of brokers: Apache's brokers refuse every change of a topic that has
//! a key which they do not know, but accept unknown keys of brokers.

use proto::java::text::trim;

use super::broker::KafkaConfig;
use super::keys::broker_key;
use crate::names::is_legal_in_topics;

/// A smaller size is a mistake, such as `80` for `80%`.
const MIN_LIMIT_BYTES: u64 = 1_000_000;
const UNITS: [(&str, u64); 7] = [
    ("", 1),
    ("MB", 1_000_000),
    ("GB", 1_000_000_000),
    ("TB", 1_000_000_000_000),
    ("MiB", 1 << 20),
    ("GiB", 1 << 30),
    ("TiB", 1 << 40),
];

/// The value of `log.dir.limit`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LimitSize {
    #[default]
    Off,
    Bytes(u64),
    Percent(u64),
}

impl LimitSize {
    pub fn parse(text: &str) -> Option<Self> {
        if text == "-1" {
            return Some(Self::Off);
        }
        let (number, unit) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
        let number = number.parse::<u64>().ok()?;
        let unit = trim(unit);
        if unit == "%" {
            return (1..=100).contains(&number).then_some(Self::Percent(number));
        }
        let (_, factor) = UNITS.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
        number.checked_mul(*factor).filter(|bytes| *bytes >= MIN_LIMIT_BYTES).map(Self::Bytes)
    }

    /// Returns the limit on a disk of this size. Some file systems report no size.
    pub fn bytes_of(self, total_bytes: u64) -> Option<u64> {
        match self {
            _ if total_bytes == 0 => None,
            Self::Off => None,
            Self::Bytes(bytes) => Some(bytes.min(total_bytes)),
            Self::Percent(percent) => Some(total_bytes / 100 * percent),
        }
    }
}

/// Whether this is a topic's name, or the beginning of one with `*`. Anything else would protect no topic.
pub(super) fn is_topic_pattern(text: &str) -> bool {
    text.strip_suffix('*').unwrap_or(text).bytes().all(is_legal_in_topics)
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DiskLimit {
    pub size: LimitSize,
    /// 0: no age is guaranteed
    pub min_age_ms: i64,
    pub exempt_topics: Vec<String>,
    /// a key that may be a mistyped exemption, so all topics are exempt
    pub unknown_key: Option<String>,
}

impl DiskLimit {
    pub fn from_config(config: &KafkaConfig) -> Self {
        let is_unknown =
            |name: &&str| name.starts_with("log.dir.limit.") && broker_key(name).is_none();
        Self {
            unknown_key: config.settings.names().into_iter().find(is_unknown).map(str::to_owned),
            size: LimitSize::parse(&config.log_dir_limit).unwrap_or_default(),
            min_age_ms: config.log_dir_limit_min_age_ms,
            exempt_topics: config.log_dir_limit_exempt_topics.clone(),
        }
    }

    pub fn is_on(&self) -> bool {
        self.size != LimitSize::Off
    }

    /// Returns the age that a topic's records need before the limit deletes them, or 0 if the limit deletes none of them.
    pub fn min_age_for(&self, topic: &str) -> i64 {
        if self.is_on() && !self.exempts(topic) { self.min_age_ms } else { 0 }
    }

    /// Whether the topic is internal or listed.
    pub fn exempts(&self, topic: &str) -> bool {
        topic.starts_with("__")
            || self.unknown_key.is_some()
            || self.exempt_topics.iter().any(|entry| Self::matches(entry, topic))
    }

    /// Whether an entry of the exempt topics names this topic. The end `.*` has the meaning that it has in the tools.
    pub fn matches(entry: &str, topic: &str) -> bool {
        match entry.strip_suffix(".*").or(entry.strip_suffix('*')) {
            Some(prefix) => topic.starts_with(prefix),
            None => topic == entry,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_a_size_or_a_share() {
        for (text, bytes) in [
            ("-1", None),
            ("80%", Some(8_000_000_000)),
            ("5000000", Some(5_000_000)),
            ("2 gb", Some(2_000_000_000)),
            ("3MiB", Some(3 << 20)),
            ("1TB", Some(10_000_000_000)),
        ] {
            assert_eq!(LimitSize::parse(text).unwrap().bytes_of(10_000_000_000), bytes, "{text}");
        }
        for text in ["", "0", "80", "0.8", "0%", "101%", "-2", "1.5GB", "GB", "99999999999TB"] {
            assert_eq!(LimitSize::parse(text), None, "{text}");
        }
    }

    #[test]
    fn internal_and_listed_topics_are_exempt() {
        let limit =
            DiskLimit { exempt_topics: vec!["a".into(), "b-*".into()], ..Default::default() };
        assert!(["a", "b-", "b-1", "__consumer_offsets"].iter().all(|topic| limit.exempts(topic)));
        assert!(!["ab", "b", "_c"].iter().any(|topic| limit.exempts(topic)));
        assert!(DiskLimit::matches("audit-.*", "audit-1"));
        assert!(DiskLimit { unknown_key: Some(String::new()), ..limit }.exempts("ab"));
        assert!(!["a b", "*a", "\"a\"", "a;b"].into_iter().any(is_topic_pattern));
    }
}
