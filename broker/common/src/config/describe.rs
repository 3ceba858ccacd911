//! Answers to DescribeConfigs about topics, groups and brokers: value, source, synonyms. Pure. Mirrors
//! kafka.server.ConfigHelper and the descriptions of DynamicBrokerConfig.

use proto_security::secrets::hide_embedded;

use super::broker::REPLICATION_RATES;
use super::def::{Key, Kind, Update, VersionSpan};
use super::group::{GroupOverrides, GroupSettings};
use super::keys::{self, TopicKey};
use super::settings::{Settings, Source, strip_listener_prefix};
use super::topic::{TopicOverrides, broker_default};

/// Numbers of DescribeConfigsResponse.ConfigSource.
const TOPIC_CONFIG: i8 = 1;
pub const GROUP_CONFIG: i8 = 8;

impl Source {
    pub fn wire_code(self) -> i8 {
        match self {
            Self::DynamicBroker => 2,
            Self::DynamicDefault => 3,
            Self::Static => 4,
            Self::Default => 5,
        }
    }
}

/// A name that also gives the value, and what it gives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Synonym {
    pub name: String,
    /// `None` where it is secret or null
    pub value: Option<String>,
    pub source: i8,
}

/// One entry of a description.
#[derive(Debug, Clone)]
pub struct DescribedKey {
    pub name: String,
    pub value: Option<String>,
    pub source: i8,
    pub is_sensitive: bool,
    pub read_only: bool,
    pub kind: i8,
    pub documentation: &'static str,
    pub synonyms: Vec<Synonym>,
}

/// Everything in force for a topic.
pub fn describe_topic(settings: &Settings, overrides: &TopicOverrides) -> Vec<DescribedKey> {
    let known = keys::topic_keys().map(|topic| describe_topic_key(settings, overrides, topic));
    known.collect()
}

fn describe_topic_key(
    settings: &Settings,
    overrides: &TopicOverrides,
    topic: &TopicKey,
) -> DescribedKey {
    let mut synonyms = Vec::new();
    if let Some(text) = overrides.get(topic.key.name) {
        let value = Some(normalize_value(&topic.key, text));
        synonyms.push(Synonym { name: topic.key.name.into(), value, source: TOPIC_CONFIG });
    }
    if let Some(name) = topic.synonyms.first() {
        synonyms.extend(broker_synonyms(settings, name));
    }

    let value = match overrides.get(topic.key.name) {
        Some(text) => Some(normalize_value(&topic.key, text)),
        None => broker_default(settings, topic).ok().flatten().map(|value| value.to_string()),
    };
    DescribedKey {
        name: topic.key.name.into(),
        value,
        source: source_of(&synonyms),
        is_sensitive: false,
        read_only: false,
        kind: topic.key.kind.wire_code(),
        documentation: topic.key.doc,
        synonyms,
    }
}

/// Everything in force for a group.
pub fn describe_group(settings: &Settings, overrides: &GroupOverrides) -> Vec<DescribedKey> {
    let in_force = GroupSettings::new(settings, overrides);
    let describe = |key: &Key| {
        let own = overrides.get(key.name).map(|text| Synonym {
            name: key.name.into(),
            value: Some(normalize_value(key, text)),
            source: GROUP_CONFIG,
        });
        let mut synonyms = Vec::from_iter(own);
        let of_broker = format!("group.{}", key.name);
        synonyms.extend(broker_synonyms(settings, &of_broker));

        if keys::broker_key(&of_broker).is_none() {
            synonyms.push(Synonym {
                name: key.name.into(),
                value: key.default.map(str::to_owned),
                source: Source::Default.wire_code(),
            });
        }

        let number = in_force.number(key.name).map(|number| number.to_string());
        let text = overrides.get(key.name).and_then(|text| key.parse(text).ok());
        let text = text.map(|value| value.to_string());
        DescribedKey {
            name: key.name.into(),
            value: number.or(text).or(key.default.map(str::to_owned)),
            source: source_of(&synonyms),
            is_sensitive: false,
            read_only: false,
            kind: key.kind.wire_code(),
            documentation: key.doc,
            synonyms,
        }
    };
    keys::group_keys().map(describe).collect()
}

/// Everything in force for a broker: internal keys only where they are set, unknown ones included.
pub fn describe_broker(settings: &Settings) -> Vec<DescribedKey> {
    let known = keys::broker_keys().filter(|key| !key.internal || settings.is_set(key.name));
    let mut described: Vec<_> = known.map(|key| describe_key(settings, key)).collect();
    for name in settings.names() {
        if keys::broker_key(name).is_none() && !settings.may_be_secret(name) {
            described.push(describe_unknown(settings, name));
        }
    }
    described.iter_mut().for_each(hide_embedded_secrets);
    described
}

/// Describes a key that only this broker has, for a client that asks for it by name. The list of all keys lacks it unless it is set.
pub fn describe_own_default(settings: &Settings, name: &str) -> Option<DescribedKey> {
    let key = keys::broker_key(name).filter(|key| key.internal && key.age == VersionSpan::Ours)?;
    (!settings.is_set(name)).then(|| describe_key(settings, key))
}

/// Hides the secrets in values of the file. A backslash joins the next line to a value, and that line may have a password.
fn hide_embedded_secrets(key: &mut DescribedKey) {
    let own = [(key.source, &mut key.value)];
    let synonyms = key.synonyms.iter_mut().map(|one| (one.source, &mut one.value));
    for (source, value) in own.into_iter().chain(synonyms) {
        if let (true, Some(value)) = (source == Source::Static.wire_code(), value) {
            *value = hide_embedded(value, [value.as_str()]);
        }
    }
}

/// Describes the defaults of all brokers in ZooKeeper (the broker resource with an empty name).
pub fn describe_cluster_default(settings: &Settings) -> Vec<DescribedKey> {
    let names = settings.dynamic_default().keys();
    names
        .map(|name| match keys::broker_key(name) {
            Some(key) => describe_key(settings, key),
            None => describe_unknown(settings, name),
        })
        .map(|mut described| {
            let text = settings.text_in(Source::DynamicDefault, &described.name);
            if !described.is_sensitive {
                described.value = text.map(str::to_owned);
            }
            described.source = Source::DynamicDefault.wire_code();
            described
                .synonyms
                .retain(|synonym| synonym.source == Source::DynamicDefault.wire_code());
            described
        })
        .collect()
}

fn describe_key(settings: &Settings, key: &Key) -> DescribedKey {
    let is_sensitive = key.kind == Kind::Password;
    let synonyms = broker_synonyms(settings, key.name);
    let value = settings.value(key).ok().flatten().map(|value| value.to_string());
    let value = value.or_else(|| key.default.map(str::to_owned));
    DescribedKey {
        name: key.name.into(),
        value: if is_sensitive { None } else { value },
        source: source_of(&synonyms),
        is_sensitive,
        read_only: key.update == Update::ReadOnly,
        kind: key.kind.wire_code(),
        documentation: key.doc,
        synonyms,
    }
}

/// A key that is in no file, or that no version knows: of that one Java does not know whether it is secret, so it hides the
/// value. A key with a listener in front is as secret as the key itself.
fn describe_unknown(settings: &Settings, name: &str) -> DescribedKey {
    let is_rate = REPLICATION_RATES.contains(&name);
    let of_listener = strip_listener_prefix(name).and_then(keys::broker_key);
    let kind = of_listener.map(|key| key.kind).or(is_rate.then_some(Kind::Long));
    let is_sensitive = kind.is_none_or(|kind| kind == Kind::Password);
    let text = |source| if is_sensitive { None } else { settings.text_in(source, name) };
    let layers = [Source::DynamicBroker, Source::DynamicDefault, Source::Static];
    let set = layers.into_iter().filter(|source| settings.text_in(*source, name).is_some());
    let synonyms: Vec<Synonym> = set
        .map(|source| Synonym {
            name: name.into(),
            value: text(source).map(str::to_owned),
            source: source.wire_code(),
        })
        .collect();

    DescribedKey {
        name: name.into(),
        value: synonyms.first().and_then(|strongest| strongest.value.clone()),
        source: source_of(&synonyms),
        is_sensitive,
        read_only: true,
        kind: kind.map_or(0, Kind::wire_code),
        documentation: "",
        synonyms,
    }
}

/// The strongest layer. As in Java, a value that comes from another name alone is a default's.
fn source_of(synonyms: &[Synonym]) -> i8 {
    synonyms.first().map_or(Source::Default.wire_code(), |synonym| synonym.source)
}

/// The layers in which a broker key has a value under any of its names, the strongest first. As in
/// Java, names above its own first are left out (ConfigHelper.configSynonyms).
fn broker_synonyms(settings: &Settings, own: &str) -> Vec<Synonym> {
    let names = keys::synonyms_of(own);
    let layers = [Source::DynamicBroker, Source::DynamicDefault, Source::Static, Source::Default];
    let found = layers.into_iter().flat_map(|source| {
        names.iter().filter_map(move |name| {
            let key = keys::broker_key(name)?;
            let text = settings.text_in(source, name)?;
            let value = (key.kind != Kind::Password).then(|| normalize_value(key, text));
            Some(Synonym { name: (*name).into(), value, source: source.wire_code() })
        })
    });
    found.skip_while(|synonym| synonym.name != own).collect()
}

/// The text as Java prints it after parsing.
fn normalize_value(key: &Key, text: &str) -> String {
    key.parse(text).map_or_else(|_| text.to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proto::java::properties::Properties;

    use super::*;

    fn settings(text: &str) -> Settings {
        Settings::new(Properties::parse("f", text.as_bytes()).unwrap(), &[]).unwrap()
    }

    #[test]
    fn group_key_without_a_key_of_the_broker_shows_its_default() {
        let name = "share.auto.offset.reset";
        let overrides = [(name.to_owned(), "earliest".to_owned())].into();
        let all = describe_group(&settings(""), &overrides);
        let entry = all.iter().find(|entry| entry.name == name).unwrap();
        let shown: Vec<_> = entry.synonyms.iter().map(|s| (s.value.as_deref(), s.source)).collect();
        assert_eq!(shown, [(Some("earliest"), 8), (Some("latest"), 5)]);
    }

    #[test]
    fn a_topic_shows_its_own_value_above_the_brokers() {
        let overrides = [("retention.ms".to_owned(), "7".to_owned())].into();
        let all =
            describe_topic(&settings("log.retention.hours=2\nlog.retention.ms=5"), &overrides);
        let entry = all.iter().find(|entry| entry.name == "retention.ms").unwrap();
        assert_eq!((entry.value.as_deref(), entry.source), (Some("7"), 1));
        let shown: Vec<_> = entry
            .synonyms
            .iter()
            .map(|s| (s.name.as_str(), s.value.as_deref().unwrap_or(""), s.source))
            .collect();
        assert_eq!(
            shown,
            [
                ("retention.ms", "7", 1),
                ("log.retention.ms", "5", 4),
                ("log.retention.hours", "2", 4),
                ("log.retention.hours", "168", 5)
            ]
        );
    }

    #[test]
    fn secrets_and_unknown_keys_show_no_value() {
        let all = describe_broker(&settings("ssl.key.password=x\nmy.key=y\nnum.partitions=4"));
        let entry = |name: &str| all.iter().find(|entry| entry.name == name).unwrap();
        assert_eq!(entry("ssl.key.password").value, None);
        assert_eq!(entry("my.key").value, None);
        assert_eq!(entry("num.partitions").value.as_deref(), Some("4"));
        assert_eq!(entry("num.partitions").source, 4);
        assert!(all.iter().all(|entry| entry.name != "group.share.enable"));
    }

    #[test]
    fn secret_that_a_backslash_joins_to_another_value_is_hidden() {
        let lines = "broker.rack=r1\\\nssl.key.password=plum\n\
                     listener.name.ssl.ssl.keystore.location=/k\\\n  ssl.keystore.password=plum";
        let all = describe_broker(&settings(lines));
        assert!(!format!("{all:?}").contains("plum"));
        let rack = all.iter().find(|entry| entry.name == "broker.rack");
        assert_eq!(rack.unwrap().value.as_deref(), Some("r1ssl.key.password=[hidden]"));
    }

    #[test]
    fn harmless_key_of_a_listener_keeps_its_value() {
        let name = "listener.name.user_tls.ssl.client.auth";
        let mut key = describe_broker(&settings("broker.rack=required"));
        key.retain(|entry| entry.name == "broker.rack");
        key[0].name = name.into();
        hide_embedded_secrets(&mut key[0]);
        assert_eq!(key[0].value.as_deref(), Some("required"));
    }

    #[test]
    fn rates_of_replication_are_no_secret() {
        let rate = (REPLICATION_RATES[0].to_owned(), "1000".to_owned());
        let settings = settings("").with_dynamic(BTreeMap::new(), [rate].into());
        let all = describe_broker(&settings);
        let found = all.iter().find(|entry| entry.name == REPLICATION_RATES[0]);
        let found = found.unwrap();
        assert_eq!((found.value.as_deref(), found.is_sensitive), (Some("1000"), false));
        assert_eq!((found.source, found.kind), (2, 5));
    }
}
