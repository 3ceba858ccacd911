//! Settings of Kafka 4's consumer groups and share groups: those of a broker, and those that a group sets itself.
//! Mirrors GroupCoordinatorConfig, ShareGroupConfig and GroupConfig.
//!
//! Kafka 4 refuses to start with keys that contradict each other. Kafka 3.9 on ZooKeeper and released versions of this
//! broker start with such a file, so here each contradiction is a warning.

use std::collections::BTreeMap;
use std::fmt;

use proto::java::text::is_word;

use super::broker::{KafkaConfig, value_in_force};
use super::def::{Value, VersionSpan};
use super::duration::parse_duration;
use super::keys;
use super::settings::Settings;

/// The keys that a group sets itself, as ZooKeeper has them.
pub type GroupOverrides = BTreeMap<String, String>;

/// A group protocol that Kafka 4 added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GroupProtocol {
    /// KIP-848
    Consumer,
    /// KIP-932
    Share,
}

impl GroupProtocol {
    pub const ALL: [Self; 2] = [Self::Consumer, Self::Share];

    /// The name in a broker's registration, and the group's type in ListGroups.
    pub fn name(self) -> &'static str {
        match self {
            Self::Consumer => "consumer",
            Self::Share => "share",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|one| is_word(name, one.name()))
    }
}

impl fmt::Display for GroupProtocol {
    /// The protocol as users know it, for messages.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Consumer => "group.protocol=consumer",
            Self::Share => "share groups",
        })
    }
}

/// An assignor that the coordinator runs for a consumer group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Assignor {
    Uniform,
    Range,
}

impl Assignor {
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Accepts the short name, and the name of Apache's class.
    pub fn from_name(name: &str) -> Option<Self> {
        match name {
            "uniform" | "org.apache.kafka.coordinator.group.assignor.UniformAssignor" => {
                Some(Self::Uniform)
            }
            "range" | "org.apache.kafka.coordinator.group.assignor.RangeAssignor" => {
                Some(Self::Range)
            }
            _ => None,
        }
    }
}

/// The directions in which a running group may change its protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MigrationPolicy {
    Bidirectional,
    Upgrade,
    Downgrade,
    Disabled,
}

impl MigrationPolicy {
    /// Whether a classic group with members may become a consumer group.
    pub fn allows_upgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Upgrade)
    }

    /// Whether a consumer group with members may become a classic group.
    pub fn allows_downgrade(self) -> bool {
        matches!(self, Self::Bidirectional | Self::Downgrade)
    }
}

/// The start of a share group in a partition for which it has no state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareOffsetReset {
    Latest,
    Earliest,
    /// the first record that is at most this many milliseconds old; never negative
    ByDuration(i64),
}

impl ShareOffsetReset {
    pub fn from_name(text: &str) -> Option<Self> {
        match text {
            "latest" => Some(Self::Latest),
            "earliest" => Some(Self::Earliest),
            _ => {
                let ms = parse_duration(text.strip_prefix("by_duration:")?)?;
                (ms >= 0).then_some(Self::ByDuration(ms))
            }
        }
    }
}

/// The records of transactions that a share group gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ShareIsolationLevel {
    ReadUncommitted,
    ReadCommitted,
}

/// The settings in force for one group. Each number is positive, and a session is longer than its heartbeat interval
/// unless it lasts 1 ms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupSettings {
    pub consumer_session_timeout_ms: i32,
    pub consumer_heartbeat_interval_ms: i32,
    pub share_session_timeout_ms: i32,
    pub share_heartbeat_interval_ms: i32,
    pub share_record_lock_duration_ms: i32,
    /// 25 at most
    pub share_delivery_count_limit: i32,
    /// 10,000 at most
    pub share_partition_max_record_locks: i32,
    pub share_renew_acknowledge_enable: bool,
    pub share_auto_offset_reset: ShareOffsetReset,
    pub share_isolation_level: ShareIsolationLevel,
}

/// A number that a group may set, with the broker's keys for its default and its bounds.
struct Bounded {
    default: &'static str,
    min: &'static str,
    max: &'static str,
}

const CONSUMER_SESSION: Bounded = Bounded {
    default: "group.consumer.session.timeout.ms",
    min: "group.consumer.min.session.timeout.ms",
    max: "group.consumer.max.session.timeout.ms",
};
const CONSUMER_HEARTBEAT: Bounded = Bounded {
    default: "group.consumer.heartbeat.interval.ms",
    min: "group.consumer.min.heartbeat.interval.ms",
    max: "group.consumer.max.heartbeat.interval.ms",
};
const SHARE_SESSION: Bounded = Bounded {
    default: "group.share.session.timeout.ms",
    min: "group.share.min.session.timeout.ms",
    max: "group.share.max.session.timeout.ms",
};
const SHARE_HEARTBEAT: Bounded = Bounded {
    default: "group.share.heartbeat.interval.ms",
    min: "group.share.min.heartbeat.interval.ms",
    max: "group.share.max.heartbeat.interval.ms",
};
const LOCK_DURATION: Bounded = Bounded {
    default: "group.share.record.lock.duration.ms",
    min: "group.share.min.record.lock.duration.ms",
    max: "group.share.max.record.lock.duration.ms",
};
const DELIVERY_COUNT: Bounded = Bounded {
    default: "group.share.delivery.count.limit",
    min: "group.share.min.delivery.count.limit",
    max: "group.share.max.delivery.count.limit",
};
const RECORD_LOCKS: Bounded = Bounded {
    default: "group.share.partition.max.record.locks",
    min: "group.share.min.partition.max.record.locks",
    max: "group.share.max.partition.max.record.locks",
};

const NUMBERS: [Bounded; 7] = [
    CONSUMER_SESSION,
    CONSUMER_HEARTBEAT,
    SHARE_SESSION,
    SHARE_HEARTBEAT,
    LOCK_DURATION,
    DELIVERY_COUNT,
    RECORD_LOCKS,
];

/// Each session timeout with its heartbeat interval.
const SESSIONS: [(Bounded, Bounded); 2] =
    [(CONSUMER_SESSION, CONSUMER_HEARTBEAT), (SHARE_SESSION, SHARE_HEARTBEAT)];

const ASSIGNORS: &str = "group.consumer.assignors";

impl Bounded {
    /// The group's key.
    fn name(&self) -> &'static str {
        self.default.trim_start_matches("group.")
    }

    /// The group's own value, moved into the broker's bounds, or else the broker's value.
    fn value(&self, settings: &Settings, overrides: &GroupOverrides) -> i32 {
        match own_value(overrides, self.name()).and_then(to_number) {
            Some(own) => {
                own.max(broker_number(settings, self.min)).min(broker_number(settings, self.max))
            }
            None => broker_number(settings, self.default),
        }
    }

    /// The rule that `value` breaks, as the end of a sentence.
    fn broken_bound(&self, settings: &Settings, value: i32) -> Option<String> {
        let min = broker_number(settings, self.min);
        let max = broker_number(settings, self.max);
        if value < min {
            Some(format!("greater than or equal to {}, which is {min}", self.min))
        } else {
            (value > max).then(|| format!("less than or equal to {}, which is {max}", self.max))
        }
    }
}

fn broker_value(settings: &Settings, name: &str) -> Option<Value> {
    value_in_force(settings, keys::broker_key(name)?).ok()?
}

fn broker_number(settings: &Settings, name: &str) -> i32 {
    broker_value(settings, name).and_then(to_number).unwrap_or(1)
}

fn broker_list(settings: &Settings, name: &str) -> Vec<String> {
    match broker_value(settings, name) {
        Some(Value::List(items)) => items,
        _ => Vec::new(),
    }
}

/// `None`: the group does not set the key, or its value cannot be read.
fn own_value(overrides: &GroupOverrides, name: &str) -> Option<Value> {
    keys::group_key(name)?.parse(overrides.get(name)?).ok()
}

fn to_number(value: Value) -> Option<i32> {
    match value {
        Value::Number(number) => number.try_into().ok(),
        _ => None,
    }
}

/// An interval with which members keep their sessions.
fn usable_interval(heartbeat_ms: i32, session_ms: i32) -> i32 {
    if heartbeat_ms < session_ms { heartbeat_ms } else { (session_ms / 3).max(1) }
}

impl Default for GroupSettings {
    /// The defaults of Kafka 4.
    fn default() -> Self {
        Self::new(&Settings::default(), &GroupOverrides::new())
    }
}

impl GroupSettings {
    /// The settings of a group with these overrides. An override that cannot be read is ignored.
    pub fn new(settings: &Settings, overrides: &GroupOverrides) -> Self {
        let number = |key: Bounded| key.value(settings, overrides);
        let text = |name: &str| own_value(overrides, name).map(|value| value.to_string());
        let consumer_session = number(CONSUMER_SESSION);
        let share_session = number(SHARE_SESSION);
        let reset =
            text("share.auto.offset.reset").and_then(|text| ShareOffsetReset::from_name(&text));
        Self {
            consumer_session_timeout_ms: consumer_session,
            consumer_heartbeat_interval_ms: usable_interval(
                number(CONSUMER_HEARTBEAT),
                consumer_session,
            ),
            share_session_timeout_ms: share_session,
            share_heartbeat_interval_ms: usable_interval(number(SHARE_HEARTBEAT), share_session),
            share_record_lock_duration_ms: number(LOCK_DURATION),
            share_delivery_count_limit: number(DELIVERY_COUNT),
            share_partition_max_record_locks: number(RECORD_LOCKS),
            share_renew_acknowledge_enable: text("share.renew.acknowledge.enable").as_deref()
                != Some("false"),
            share_auto_offset_reset: reset.unwrap_or(ShareOffsetReset::Latest),
            share_isolation_level: match text("share.isolation.level").as_deref() {
                Some("read_committed") => ShareIsolationLevel::ReadCommitted,
                _ => ShareIsolationLevel::ReadUncommitted,
            },
        }
    }

    /// The value of a group's key that is a number.
    pub(super) fn number(&self, name: &str) -> Option<i32> {
        Some(match name {
            "consumer.session.timeout.ms" => self.consumer_session_timeout_ms,
            "consumer.heartbeat.interval.ms" => self.consumer_heartbeat_interval_ms,
            "share.session.timeout.ms" => self.share_session_timeout_ms,
            "share.heartbeat.interval.ms" => self.share_heartbeat_interval_ms,
            "share.record.lock.duration.ms" => self.share_record_lock_duration_ms,
            "share.delivery.count.limit" => self.share_delivery_count_limit,
            "share.partition.max.record.locks" => self.share_partition_max_record_locks,
            _ => return None,
        })
    }

    /// Checks the overrides of a group. The error is a sentence about the first one that is wrong.
    pub fn validate(settings: &Settings, overrides: &GroupOverrides) -> Result<(), String> {
        for (name, text) in overrides {
            let key = keys::group_key(name)
                .ok_or_else(|| format!("Unknown group config name: {name}"))?;
            key.invalid_value_message(text).map_or(Ok(()), Err)?;
        }

        for key in &NUMBERS {
            let own = own_value(overrides, key.name()).and_then(to_number);
            if let Some(rule) = own.and_then(|own| key.broken_bound(settings, own)) {
                return Err(format!("{} must be {rule}", key.name()));
            }
        }

        for (session, heartbeat) in &SESSIONS {
            let is_set =
                overrides.contains_key(session.name()) || overrides.contains_key(heartbeat.name());
            if is_set && session.value(settings, overrides) <= heartbeat.value(settings, overrides)
            {
                return Err(format!(
                    "{} must be greater than {}",
                    session.name(),
                    heartbeat.name()
                ));
            }
        }
        Ok(())
    }
}

impl KafkaConfig {
    /// The new protocols that this broker serves.
    pub fn group_protocols(&self) -> Vec<GroupProtocol> {
        if self.new_group_protocols_enable { GroupProtocol::ALL.to_vec() } else { Vec::new() }
    }

    /// The assignors that members may choose. There is at least one, and the first one is the default.
    pub fn consumer_assignors(&self) -> Vec<Assignor> {
        let mut assignors = Vec::new();
        for name in broker_list(&self.settings, ASSIGNORS) {
            let assignor = Assignor::from_name(&name).filter(|one| !assignors.contains(one));
            assignors.extend(assignor);
        }
        if assignors.is_empty() { vec![Assignor::Uniform, Assignor::Range] } else { assignors }
    }

    pub fn migration_policy(&self) -> MigrationPolicy {
        let policy = broker_value(&self.settings, "group.consumer.migration.policy");
        match policy.map(|value| value.to_string().to_ascii_lowercase()).as_deref() {
            Some("upgrade") => MigrationPolicy::Upgrade,
            Some("downgrade") => MigrationPolicy::Downgrade,
            Some("disabled") => MigrationPolicy::Disabled,
            _ => MigrationPolicy::Bidirectional,
        }
    }

    /// A line for each key of groups that Apache's broker refuses, or that does not apply as it is written.
    pub fn group_warnings(&self) -> Vec<String> {
        const PROTOCOLS: &str = "group.coordinator.rebalance.protocols";

        let settings = &self.settings;
        let mut lines = Vec::new();
        let mut warn = |name: &str, problem: String| {
            lines.push(settings.invalid_value_error(name, problem).to_string());
        };
        let protocols = broker_list(settings, PROTOCOLS);
        if protocols.iter().any(|name| name == "streams") {
            let note =
                "streams is not served, so Kafka Streams needs its default, group.protocol=classic";
            warn(PROTOCOLS, note.into());
        }
        if self.node.is_none() && protocols.iter().any(|name| name != "classic") {
            let problem = "Apache's 3.9 on ZooKeeper may refuse to start with this line, and this broker does not need \
                           it: remove it";
            warn(PROTOCOLS, problem.into());
        }

        for key in keys::broker_keys().filter(|key| key.age == VersionSpan::Kafka4) {
            if let Some(Err(problem)) = settings.text(key.name).map(|(text, _)| key.parse(text)) {
                let default = key.default.unwrap_or("not set");
                warn(key.name, format!("{problem}; the default applies, which is {default}"));
            }
        }

        for name in broker_list(settings, ASSIGNORS) {
            if Assignor::from_name(&name).is_none() {
                warn(
                    ASSIGNORS,
                    format!("{name} is left out: this broker has the assignors uniform and range"),
                );
            }
        }

        for key in &NUMBERS {
            if let Some(rule) = key.broken_bound(settings, broker_number(settings, key.default)) {
                warn(
                    key.default,
                    format!("the value applies, but Kafka 4 requires one that is {rule}"),
                );
            }
        }

        for (session, heartbeat) in &SESSIONS {
            let session_ms = broker_number(settings, session.default);
            let heartbeat_ms = broker_number(settings, heartbeat.default);
            let used_ms = usable_interval(heartbeat_ms, session_ms);
            if used_ms != heartbeat_ms {
                let limit = session.default;
                warn(
                    heartbeat.default,
                    format!("it must be less than {limit}, so {used_ms} applies"),
                );
            }
        }

        let sessions = self.group_share_max_share_sessions;
        if sessions < self.group_share_max_size {
            let problem = format!(
                "only {sessions} members can fetch from this broker (group.share.max.share.sessions)"
            );
            warn("group.share.max.size", problem);
        }
        lines
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    fn config(lines: &str) -> KafkaConfig {
        let text = format!("zookeeper.connect=a:1\n{lines}");
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap()
    }

    fn overrides(pairs: &[(&str, &str)]) -> GroupOverrides {
        pairs.iter().map(|&(k, v)| (k.into(), v.into())).collect()
    }

    #[test]
    fn defaults_are_those_of_kafka_4() {
        let config = config("");
        assert_eq!(config.group_warnings(), [""; 0]);
        assert_eq!(config.consumer_assignors(), [Assignor::Uniform, Assignor::Range]);
        assert_eq!(config.migration_policy(), MigrationPolicy::Bidirectional);
        assert_eq!(config.group_protocols(), GroupProtocol::ALL);
        let settings = GroupSettings::default();
        for key in NUMBERS.map(|key| keys::group_key(key.name()).unwrap()) {
            assert_eq!(settings.number(key.name).map(|n| n.to_string()).as_deref(), key.default);
        }
        assert_eq!(settings.share_auto_offset_reset, ShareOffsetReset::Latest);
        assert!(settings.share_renew_acknowledge_enable);
    }

    #[test]
    fn file_that_kafka_4_refuses_gives_warnings() {
        for (line, warning) in [
            ("group.consumer.assignors=my.Assignor", "my.Assignor is left out"),
            (
                "group.consumer.session.timeout.ms=9000",
                "group.consumer.min.session.timeout.ms, which is 45000",
            ),
            ("group.share.heartbeat.interval.ms=45000", "so 15000 applies"),
            ("group.share.max.share.sessions=many", "the default applies, which is 2000"),
            ("group.share.max.share.sessions=3", "only 3 members can fetch"),
            ("group.coordinator.rebalance.protocols=classic,consumer", "remove it"),
        ] {
            let config = config(line);
            let warnings = config.group_warnings().join("\n");
            assert!(warnings.contains(warning), "{line}: {warnings}");
            assert!(!config.consumer_assignors().is_empty());
        }
    }

    #[test]
    fn assignors_and_policy_are_read_as_in_kafka() {
        let config = config(
            "group.consumer.assignors=org.apache.kafka.coordinator.group.assignor.RangeAssignor, range\n\
             group.consumer.migration.policy=UPGRADE",
        );
        assert_eq!(config.consumer_assignors(), [Assignor::Range]);
        let policy = config.migration_policy();
        assert!(policy.allows_upgrade() && !policy.allows_downgrade());
    }

    #[test]
    fn overrides_stay_within_the_brokers_bounds() {
        for (key, default, min, max, low) in [
            (
                "consumer.session.timeout.ms",
                "group.consumer.session.timeout.ms",
                "group.consumer.min.session.timeout.ms",
                "group.consumer.max.session.timeout.ms",
                20_000,
            ),
            (
                "consumer.heartbeat.interval.ms",
                "group.consumer.heartbeat.interval.ms",
                "group.consumer.min.heartbeat.interval.ms",
                "group.consumer.max.heartbeat.interval.ms",
                100,
            ),
            (
                "share.session.timeout.ms",
                "group.share.session.timeout.ms",
                "group.share.min.session.timeout.ms",
                "group.share.max.session.timeout.ms",
                20_000,
            ),
            (
                "share.heartbeat.interval.ms",
                "group.share.heartbeat.interval.ms",
                "group.share.min.heartbeat.interval.ms",
                "group.share.max.heartbeat.interval.ms",
                100,
            ),
            (
                "share.record.lock.duration.ms",
                "group.share.record.lock.duration.ms",
                "group.share.min.record.lock.duration.ms",
                "group.share.max.record.lock.duration.ms",
                29_999,
            ),
            (
                "share.delivery.count.limit",
                "group.share.delivery.count.limit",
                "group.share.min.delivery.count.limit",
                "group.share.max.delivery.count.limit",
                5,
            ),
            (
                "share.partition.max.record.locks",
                "group.share.partition.max.record.locks",
                "group.share.min.partition.max.record.locks",
                "group.share.max.partition.max.record.locks",
                1999,
            ),
        ] {
            let high = low + 2;
            let config = config(&format!("{min}={low}\n{default}={}\n{max}={high}", low + 1));
            assert_eq!(config.group_warnings(), [""; 0]);
            let in_force =
                |own: &GroupOverrides| GroupSettings::new(&config.settings, own).number(key);
            assert_eq!(in_force(&GroupOverrides::new()), Some(low + 1));
            for (value, applied, bound) in
                [(low - 1, low, Some(min)), (high, high, None), (high + 1, high, Some(max))]
            {
                let own = overrides(&[(key, &value.to_string())]);
                assert_eq!(in_force(&own), Some(applied), "{key}={value}");
                let refusal = GroupSettings::validate(&config.settings, &own).err();
                assert_eq!(refusal.is_some(), bound.is_some(), "{key}={value}");
                assert!(refusal.unwrap_or_default().contains(bound.unwrap_or_default()));
            }
        }
    }

    #[test]
    fn words_of_share_groups_are_checked() {
        let settings = Settings::default();
        let own = overrides(&[
            ("share.auto.offset.reset", "by_duration:PT1H"),
            ("share.isolation.level", "read_committed"),
            ("share.renew.acknowledge.enable", "FALSE"),
        ]);
        assert_eq!(GroupSettings::validate(&settings, &own), Ok(()));
        let read = GroupSettings::new(&settings, &own);
        assert_eq!(read.share_auto_offset_reset, ShareOffsetReset::ByDuration(3_600_000));
        assert_eq!(read.share_isolation_level, ShareIsolationLevel::ReadCommitted);
        assert!(!read.share_renew_acknowledge_enable);
        for wrong in [
            ("share.auto.offset.reset", "none"),
            ("share.auto.offset.reset", "by_duration:-PT1H"),
            ("share.isolation.level", "committed"),
            ("retention.ms", "1"),
        ] {
            let own = overrides(&[wrong]);
            assert!(GroupSettings::validate(&settings, &own).is_err(), "{wrong:?}");
            assert_eq!(GroupSettings::new(&settings, &own), GroupSettings::default());
        }
    }
}
