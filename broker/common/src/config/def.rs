//! Definition of a configuration key: its type, default, validator and status, and how its text is
//! read. Never reads a file. Mirrors org.apache.kafka.common.config.ConfigDef.

use std::fmt;

use proto::java::config_lint::{Unit, intended_number};
use proto::java::text::{is_word, trim};

use super::disk_limit::{LimitSize, is_topic_pattern};
use super::group::ShareOffsetReset;

/// The type of a value (ConfigDef.Type).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Bool,
    Str,
    Int,
    Short,
    Long,
    Double,
    List,
    Class,
    Password,
}

impl Kind {
    /// The number of this type in DescribeConfigs responses (DescribeConfigsResponse.ConfigType).
    pub fn wire_code(self) -> i8 {
        match self {
            Self::Bool => 1,
            Self::Str => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }
}

/// Importance of a key (ConfigDef.Importance).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Importance {
    High,
    Medium,
    Low,
}

/// Scope in which a key may change while the broker runs (DynamicBrokerConfig).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Update {
    ReadOnly,
    PerBroker,
    ClusterWide,
    Topic,
}

/// Which Kafka versions know the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VersionSpan {
    Both,
    /// removed after 2.7
    Until27,
    /// added after 2.7
    Since28,
    /// added in Kafka 4, or with the type and default that it has there
    Kafka4,
    /// no version: a key of this broker alone
    Ours,
}

/// Effect of a key in this broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    Effective,
    /// of TLS or SASL: in force from the start on, and not changed by requests
    Protection,
    Tuning,
    JavaClass,
    /// in force in a file with `process.roles`
    Node,
    KRaft,
    TieredStorage,
    TicketRenewal,
    FileWatch,
    Replication,
    NewGroups,
    FormatFixed,
    FastLz4,
    Windows,
}

impl Status {
    /// Why a key that is set has no effect; `None` where it has one.
    pub fn no_effect_reason(self) -> Option<&'static str> {
        Some(match self {
            Self::Effective | Self::Protection => return None,
            Self::Tuning => "tunes Java threads or queues that this broker does not have",
            Self::JavaClass => "names or tunes Java classes, which this broker cannot load",
            Self::KRaft => "belongs to KRaft mode; this broker keeps its metadata in ZooKeeper",
            Self::Node => "counts only in a file with process.roles",
            Self::TieredStorage => "belongs to tiered storage, which this broker does not have",
            Self::TicketRenewal => {
                "is not needed: the broker gets a new ticket from the keytab before the old one expires"
            }
            Self::FileWatch => {
                "guards changes of certificates by requests; this broker reads changed files itself"
            }
            Self::Replication => "belongs to a part of replication that this version does not have",
            Self::NewGroups => {
                "belongs to Apache's coordinator in KRaft mode; this broker serves the new group protocols \
                 unless new.group.protocols.enable is false"
            }
            Self::FormatFixed => {
                "names a format, and records are stored in format version 2, as Kafka does from 3.0 on"
            }
            Self::FastLz4 => {
                "chooses among lz4's slow compressors; this broker has the fast one, as Kafka has at \
                 the default level"
            }
            Self::Windows => {
                "gives new files their full size at once, which helps on Windows and does nothing \
                 for the file systems of Linux"
            }
        })
    }
}

/// Validation rule of a key (ConfigDef.Validator).
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ValueRule {
    Any,
    AtLeast(i64),
    Between(i64, i64),
    BetweenOrMinusOne(i64, i64),
    AtLeastOneOrMinusOne,
    Ratio(f64, f64),
    OneOf(&'static [&'static str]),
    OneOfIgnoreCase(&'static [&'static str]),
    NonEmpty,
    Version,
    ThrottledReplicas,
    ShareOffsetReset,
    SizeOrShare,
    TopicPatterns,
}

/// Present data that a broker may delete after a change of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Data {
    Records,
    DeletedTopics,
    CutRecords,
    GroupOffsets,
}

/// A use of a key that sets it apart from the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    /// Apache's controller decides with it for the whole cluster (ControllerServer, ControllerApis).
    ForCluster,
    /// A controller also reads it for itself.
    ForVoter,
    /// A server finds its data or the other servers by it.
    Locating,
    /// The key may change while a broker runs, and is read at the start.
    AtStart,
}

/// The variants above by their short names, for the tables in `keys/`.
pub mod words {
    pub use super::Data::*;
    pub use super::Importance::*;
    pub use super::Kind::*;
    pub use super::Status::*;
    pub use super::Update::*;
    pub use super::Usage::*;
    pub use super::ValueRule::*;
    pub use super::VersionSpan::*;
}

/// One configuration key.
#[derive(Debug, Clone, Copy)]
pub struct Key {
    pub name: &'static str,
    pub kind: Kind,
    /// as text; `None` is Java's null
    pub default: Option<&'static str>,
    pub valid: ValueRule,
    pub importance: Importance,
    pub update: Update,
    pub age: VersionSpan,
    pub status: Status,
    pub doc: &'static str,
    /// hidden from documentation and DescribeConfigs (ConfigDef.defineInternal)
    pub internal: bool,
    pub deletes: &'static [Data],
    pub usages: &'static [Usage],
}

#[allow(clippy::too_many_arguments, reason = "a row of a table, written nowhere else")]
pub const fn key(
    name: &'static str,
    kind: Kind,
    default: Option<&'static str>,
    valid: ValueRule,
    importance: Importance,
    update: Update,
    age: VersionSpan,
    status: Status,
    doc: &'static str,
) -> Key {
    Key {
        name,
        kind,
        default,
        valid,
        importance,
        update,
        age,
        status,
        doc,
        internal: false,
        deletes: &[],
        usages: &[],
    }
}

/// A value that has been read and found valid.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Bool(bool),
    Number(i64),
    Double(f64),
    Text(String),
    List(Vec<String>),
}

impl fmt::Display for Value {
    /// As Java prints the parsed value (ConfigDef.convertToString).
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bool(value) => value.fmt(f),
            Self::Number(value) => value.fmt(f),
            Self::Double(value) => f.write_str(&format_java_double(*value)),
            Self::Text(value) => f.write_str(value),
            Self::List(values) => f.write_str(&values.join(",")),
        }
    }
}

/// `Double.toString` for the doubles that occur in configurations.
fn format_java_double(value: f64) -> String {
    let size = value.abs();
    if value == 0.0 || (1e-3..1e7).contains(&size) {
        return format!("{value:?}");
    }
    let text = format!("{value:e}");
    match text.split_once('e') {
        Some((digits, exponent)) if digits.contains('.') => format!("{digits}E{exponent}"),
        Some((digits, exponent)) => format!("{digits}.0E{exponent}"),
        None => text,
    }
}

impl Key {
    /// Whether the key is a number that keeps nothing safe. The lifetime of a session does.
    pub fn is_tuning_number(&self) -> bool {
        self.name != "connections.max.reauth.ms"
            && matches!(self.kind, Kind::Short | Kind::Int | Kind::Long | Kind::Double)
    }

    pub const fn deleting(mut self, data: &'static [Data]) -> Self {
        self.deletes = data;
        self
    }

    pub const fn used(mut self, usages: &'static [Usage]) -> Self {
        self.usages = usages;
        self
    }

    pub fn is_used(&self, usage: Usage) -> bool {
        self.usages.contains(&usage)
    }

    pub const fn internal(mut self) -> Self {
        self.internal = true;
        self
    }

    /// Reads a value, or gives a short reason why it is wrong (as ConfigDef.parseType and the validators do).
    pub fn parse(&self, text: &str) -> Result<Value, String> {
        let value = self.read(text)?;
        self.validate(&value)?;
        Ok(value)
    }

    /// Java's sentence about a value that is wrong: it shows the text where that cannot be read, else
    /// what was read.
    pub fn invalid_value_message(&self, text: &str) -> Option<String> {
        let problem = self.parse(text).err()?;
        let shown = match self.read(text) {
            Ok(Value::List(items)) => items
                .into_iter()
                .find(|item| self.validate(&Value::List(vec![item.clone()])).is_err())
                .unwrap_or_default(),
            Ok(value) => value.to_string(),
            Err(_) => text.to_owned(),
        };
        let name = self.name;
        Some(format!("Invalid value {shown} for configuration {name}: {problem}"))
    }

    fn read(&self, text: &str) -> Result<Value, String> {
        let text = trim(text);
        let number = |min: i64, max: i64, name: &str| {
            let number = text.parse::<i64>().ok().filter(|n| (min..=max).contains(n));
            number.map(Value::Number).ok_or_else(|| {
                let meant = intended_number(text, Unit::from_key(self.name));
                match meant.filter(|n| (min..=max).contains(n)) {
                    Some(meant) => format!("Not a number of type {name}: write {meant}"),
                    None => format!("Not a number of type {name}"),
                }
            })
        };

        let value = match self.kind {
            Kind::Bool if is_word(text, "true") => Value::Bool(true),
            Kind::Bool if is_word(text, "false") => Value::Bool(false),
            Kind::Bool => return Err("Expected value to be either true or false".into()),
            Kind::Int => number(i32::MIN.into(), i32::MAX.into(), "INT")?,
            Kind::Short => number(i16::MIN.into(), i16::MAX.into(), "SHORT")?,
            Kind::Long => number(i64::MIN, i64::MAX, "LONG")?,
            Kind::Double => match text.parse() {
                Ok(value) => Value::Double(value),
                Err(_) => return Err("Not a number of type DOUBLE".into()),
            },
            Kind::Str | Kind::Class | Kind::Password => Value::Text(text.to_owned()),
            Kind::List if text.is_empty() => Value::List(Vec::new()),
            Kind::List => Value::List(text.split(',').map(|part| trim(part).to_owned()).collect()),
        };
        Ok(value)
    }

    fn validate(&self, value: &Value) -> Result<(), String> {
        let at_least = |value: i64, min: i64| {
            if value < min { Err(format!("Value must be at least {min}")) } else { Ok(()) }
        };
        let at_most = |value: i64, max: i64| {
            if value > max { Err(format!("Value must be no more than {max}")) } else { Ok(()) }
        };
        match (self.valid, value) {
            (ValueRule::AtLeast(min), Value::Number(n)) => at_least(*n, min),
            (ValueRule::Between(min, max), Value::Number(n)) => at_least(*n, min).and(at_most(*n, max)),
            (ValueRule::BetweenOrMinusOne(min, max), Value::Number(n)) if *n != -1 => {
                at_least(*n, min).and(at_most(*n, max))
            }
            (ValueRule::AtLeastOneOrMinusOne, Value::Number(n)) if *n != -1 => at_least(*n, 1),
            (ValueRule::Ratio(min, _), Value::Double(value)) if *value < min => {
                Err(format!("Value must be at least {min}"))
            }
            (ValueRule::Ratio(_, max), Value::Double(value)) if *value > max || value.is_nan() => {
                Err(format!("Value must be no more than {max}"))
            }
            (ValueRule::OneOf(allowed), Value::Text(text)) => check_one_of(allowed, text, false),
            (ValueRule::OneOfIgnoreCase(allowed), Value::Text(text)) => check_one_of(allowed, text, true),
            (ValueRule::OneOf(allowed), Value::List(list)) => list
                .iter()
                .try_for_each(|text| check_one_of(allowed, text, false)),
            (ValueRule::NonEmpty, Value::Text(text)) if text.is_empty() => {
                Err("String must be non-empty".into())
            }
            (ValueRule::Version, Value::Text(text)) if !is_version(text) => {
                Err(format!("Version {text} is not a valid version"))
            }
            (ValueRule::ThrottledReplicas, Value::List(list)) if !is_throttled_replica_list(list) => Err(
                "Each entry must be [partition]:[broker], or the list must be the single word *"
                    .into(),
            ),
            (ValueRule::ShareOffsetReset, Value::Text(text)) if ShareOffsetReset::from_name(text).is_none() => Err(
                "The value must be either 'earliest', 'latest' or of the format 'by_duration:<PnDTnHnMn.nS>'."
                    .into(),
            ),
            (ValueRule::SizeOrShare, Value::Text(text)) if LimitSize::parse(text).is_none() => {
                Err("Value must be a whole number of MB, GB, MiB or GiB such as 1500MB, a whole share of the disk such as 80%, or -1".into())
            }
            (ValueRule::TopicPatterns, Value::List(list)) if !list.iter().all(|text| is_topic_pattern(text)) => {
                Err("Each entry must be a topic's name, or its beginning followed by *".into())
            }
            _ => Ok(()),
        }
    }
}

fn check_one_of(allowed: &[&str], text: &str, ignore_case: bool) -> Result<(), String> {
    let found = allowed.iter().any(|value| *value == text || (ignore_case && is_word(text, value)));
    if found { Ok(()) } else { Err(format!("String must be one of: {}", allowed.join(", "))) }
}

/// Version names of Kafka as inter.broker.protocol.version takes them: 0.8.0 to 4.0-IV1, patch
/// releases and missing IVs included (MetadataVersion.fromVersionString).
fn is_version(text: &str) -> bool {
    let (numbers, iv) = match text.split_once("-IV") {
        Some((numbers, iv)) => (numbers, Some(iv)),
        None => (text, None),
    };
    if iv.is_some_and(|iv| iv.parse::<u8>().is_err()) {
        return false;
    }

    let parts: Option<Vec<u16>> = numbers.split('.').map(|part| part.parse().ok()).collect();
    match parts.as_deref() {
        Some([0, minor, ..]) => (8..=11).contains(minor),
        Some([major @ 1..=4, minor, ..]) => *major < 4 || *minor == 0,
        _ => false,
    }
}

fn is_throttled_replica_list(list: &[String]) -> bool {
    let numbers = |text: &str| text.bytes().all(|b| b.is_ascii_digit()) && !text.is_empty();
    matches!(list, [one] if one == "*" || one.is_empty())
        || list.iter().all(|entry| {
            entry.split_once(':').is_some_and(|(partition, broker)| {
                numbers(trim(partition)) && numbers(trim(broker))
            })
        })
}

#[cfg(test)]
mod tests {
    use super::words::*;
    use super::*;

    fn named(kind: Kind, valid: ValueRule) -> Key {
        key("k", kind, None, valid, High, ReadOnly, Both, Effective, "")
    }

    #[test]
    fn reads_values_as_java_does() {
        assert_eq!(named(Int, Any).parse(" 12 "), Ok(Value::Number(12)));
        assert!(named(Int, Any).parse("3000000000").is_err());
        assert!(named(Bool, Any).parse("yes").is_err());
        assert_eq!(named(Bool, Any).parse("TRUE"), Ok(Value::Bool(true)));
        assert_eq!(named(List, Any).parse("a , b"), Ok(Value::List(vec!["a".into(), "b".into()])));
        assert_eq!(named(Int, AtLeast(1)).parse("0"), Err("Value must be at least 1".into()));
        assert!(named(Str, OneOf(&["a"])).parse("A").is_err());
        assert!(named(Str, OneOfIgnoreCase(&["a"])).parse("A").is_ok());
        assert!(named(List, ThrottledReplicas).parse("0:1,1:2").is_ok());
        assert!(named(List, ThrottledReplicas).parse("0:x").is_err());
    }

    #[test]
    fn a_number_with_a_unit_is_refused_with_the_one_to_write() {
        let key = Key { name: "retention.ms", ..named(Long, Any) };
        assert_eq!(key.parse("7d"), Err("Not a number of type LONG: write 604800000".into()));
        let key = Key { kind: Int, ..key };
        assert_eq!(key.parse("99d"), Err("Not a number of type INT".into()));
    }

    #[test]
    fn prints_doubles_as_java_does() {
        assert_eq!(Value::Double(f64::MAX).to_string(), "1.7976931348623157E308");
        assert_eq!(Value::Double(0.9).to_string(), "0.9");
        assert_eq!(Value::Double(1e7).to_string(), "1.0E7");
    }

    #[test]
    fn knows_version_names() {
        for good in ["0.8.2", "0.10.0-IV1", "2.7", "2.7.0", "3.9-IV0", "4.0-IV1"] {
            assert!(is_version(good), "{good}");
        }
        for bad in ["", "0.7", "2", "5.0", "2.7-IVx", "x"] {
            assert!(!is_version(bad), "{bad}");
        }
    }
}
