//! Every key of server.properties and of topics that Kafka 2.7 or 3.9 knows, the further broker keys of 4.4, and the keys of
//! groups. One file an area.

mod group;
mod kraft;
mod log;
mod net;
mod remote;
mod replication;
mod security;
mod server;
mod topic;
mod unbuilt;
mod zookeeper;

use std::collections::HashMap;
use std::sync::LazyLock;

use super::def::{Data, Key, Status, Usage};

/// A key of topics and the broker keys that give its default, the strongest first
/// (ServerTopicConfigSynonyms).
#[derive(Debug, Clone, Copy)]
pub struct TopicKey {
    pub key: Key,
    pub synonyms: &'static [&'static str],
}

const BROKER: &[&[Key]] = &[
    server::KEYS,
    net::KEYS,
    log::KEYS,
    replication::KEYS,
    group::KEYS,
    zookeeper::KEYS,
    security::KEYS,
    kraft::KEYS,
    remote::KEYS,
];

static BROKER_BY_NAME: LazyLock<HashMap<&'static str, &'static Key>> =
    LazyLock::new(|| broker_keys().map(|key| (key.name, key)).collect());

static TOPIC_BY_NAME: LazyLock<HashMap<&'static str, &'static TopicKey>> =
    LazyLock::new(|| topic::KEYS.iter().map(|topic| (topic.key.name, topic)).collect());

/// Every broker key, area by area.
pub fn broker_keys() -> impl Iterator<Item = &'static Key> {
    BROKER.iter().flat_map(|keys| keys.iter())
}

/// Whether a broker key is about TLS, logins or rights.
pub(super) fn is_of_security(key: &Key) -> bool {
    key.status == Status::Protection || security::KEYS.iter().any(|row| row.name == key.name)
}

/// Whether a broker key of this name has this usage.
pub fn is_used(name: &str, usage: Usage) -> bool {
    broker_key(name).is_some_and(|key| key.is_used(usage))
}

/// Returns the broker keys whose change can delete this data.
pub fn deleting(data: Data) -> impl Iterator<Item = &'static Key> {
    broker_keys().filter(move |key| key.deletes.contains(&data))
}

/// Every topic key, by name.
pub fn topic_keys() -> impl Iterator<Item = &'static TopicKey> {
    topic::KEYS.iter()
}

/// Every key that a group may set, by name.
pub fn group_keys() -> impl Iterator<Item = &'static Key> {
    group::OF_GROUPS.iter()
}

/// The group key of this name.
pub fn group_key(name: &str) -> Option<&'static Key> {
    group_keys().find(|key| key.name == name)
}

/// The broker key of this name.
pub fn broker_key(name: &str) -> Option<&'static Key> {
    BROKER_BY_NAME.get(name).copied()
}

/// Returns the reason why a key of Kafka 4 is not among [`broker_keys`].
pub fn unbuilt_reason(name: &str) -> Option<&'static str> {
    unbuilt_keys().find(|(unbuilt, _)| *unbuilt == name).map(|(_, reason)| reason)
}

/// Returns each key of Kafka 4 that is not among [`broker_keys`], with the reason.
pub fn unbuilt_keys() -> impl Iterator<Item = (&'static str, &'static str)> {
    unbuilt::KEYS.iter().flat_map(|(reason, names)| names.iter().map(|name| (*name, *reason)))
}

/// The topic key of this name.
pub fn topic_key(name: &str) -> Option<&'static TopicKey> {
    TOPIC_BY_NAME.get(name).copied()
}

/// Returns each group of broker keys that state one setting in different units. The first key that is set applies.
pub fn unit_synonyms() -> impl Iterator<Item = &'static [&'static str]> {
    let without_unit = |name: &'static str| name.rsplit_once('.').map(|(setting, _)| setting);
    topic_keys().map(|topic| topic.synonyms).filter(move |names| {
        names.len() > 1 && names.iter().all(|name| without_unit(name) == without_unit(names[0]))
    })
}

/// Returns the names that give a broker key's value, the strongest first (DynamicBrokerConfig.brokerConfigSynonyms).
pub fn synonyms_of(name: &str) -> Vec<&str> {
    let with_fallbacks =
        topic_keys().map(|topic| topic.synonyms).find(|names| names.first() == Some(&name));
    let names = with_fallbacks.or_else(|| unit_synonyms().find(|names| names.contains(&name)));
    names.map_or_else(|| vec![name], |names| names.to_vec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::def::{Kind, VersionSpan};

    #[test]
    fn names_are_unique_and_defaults_pass_their_own_validator() {
        assert_eq!(BROKER_BY_NAME.len(), broker_keys().count());
        assert_eq!(TOPIC_BY_NAME.len(), topic_keys().count());
        for key in broker_keys().chain(topic_keys().map(|topic| &topic.key)) {
            if let Some(default) = key.default {
                // Java's own defaults for lists that must not be empty are empty: unset, that is
                if !default.is_empty() {
                    key.parse(default).unwrap_or_else(|e| panic!("{}: {e}", key.name));
                }
            }
        }
    }

    #[test]
    fn each_retention_names_the_data_that_it_deletes() {
        for key in broker_keys().filter(|key| key.status == Status::Effective) {
            let is_limit =
                ["retention", "set.aside", "dir.limit"].iter().any(|part| key.name.contains(part));
            if is_limit && !key.name.contains("check.interval") {
                assert!(!key.deletes.is_empty(), "{}", key.name);
            }
        }
    }

    #[test]
    fn units_are_synonyms_in_both_directions_and_a_fallback_in_one() {
        assert_eq!(synonyms_of("log.roll.hours"), ["log.roll.ms", "log.roll.hours"]);
        assert_eq!(unit_synonyms().count(), 3);

        let fallback = "log.flush.scheduler.interval.ms";
        assert_eq!(synonyms_of("log.flush.interval.ms"), ["log.flush.interval.ms", fallback]);
        assert_eq!(synonyms_of(fallback), [fallback]);
    }

    #[test]
    fn every_synonym_of_a_topic_key_is_a_broker_key() {
        for topic in topic_keys() {
            for synonym in topic.synonyms {
                assert!(broker_key(synonym).is_some(), "{synonym}");
            }
        }
    }
    const KAFKA_2_7: &str =
        include_str!("../../../../../integration-tests/golden/kafka-config/keys-2.7.0.txt");
    const KAFKA_3_9: &str =
        include_str!("../../../../../integration-tests/golden/kafka-config/keys-3.9.2.txt");

    fn find(what: &str, name: &str) -> Option<&'static Key> {
        match what {
            "broker" => broker_key(name),
            _ => topic_key(name).map(|topic| &topic.key),
        }
    }

    /// Name, type, default and visibility as that release has them.
    fn compare(line: &str, newest: bool, wrong: &mut Vec<String>) {
        let part: Vec<&str> = line.split('\t').collect();
        let Some(key) = find(part[0], part[1]) else {
            wrong.push(format!("missing: {line}"));
            return;
        };
        if key.age == VersionSpan::Kafka4 {
            return;
        }
        let default = match key.default {
            None => "~".to_owned(),
            Some("") => String::new(),
            Some(text) => key.parse(text).unwrap().to_string(),
        };
        let kind = match key.kind {
            Kind::Bool => "BOOLEAN".to_owned(),
            Kind::Str => "STRING".to_owned(),
            other => format!("{other:?}").to_uppercase(),
        };
        let internal = part.get(4).is_some();
        let same = kind == part[2] && (!newest || default == part[3] && key.internal == internal);
        let age = match key.age {
            VersionSpan::Both => true,
            VersionSpan::Until27 => !newest,
            VersionSpan::Since28 => newest,
            VersionSpan::Kafka4 | VersionSpan::Ours => false,
        };
        if !same || !age {
            let what = format!("{kind} {default} {:?} internal: {}", key.age, key.internal);
            wrong.push(format!("ours is {what}: {line}"));
        }
    }

    /// The keys as Kafka's own classes have them (`integration-tests/golden/kafka-config/DumpConfig.java`).
    #[test]
    fn every_key_of_2_7_and_3_9_is_here_as_java_has_it() {
        let mut wrong = Vec::new();
        let mut seen = std::collections::HashSet::new();
        for (golden, newest) in [(KAFKA_2_7, false), (KAFKA_3_9, true)] {
            for line in golden.lines() {
                compare(line, newest, &mut wrong);
                let part: Vec<&str> = line.splitn(3, '\t').collect();
                seen.insert((part[0], part[1]));
            }
        }
        let ours = broker_keys().map(|key| ("broker", key));
        let ours = ours.chain(topic_keys().map(|topic| ("topic", &topic.key)));
        for (what, key) in
            ours.filter(|(_, key)| !matches!(key.age, VersionSpan::Kafka4 | VersionSpan::Ours))
        {
            if !seen.contains(&(what, key.name)) {
                wrong.push(format!("no release has {what} {}", key.name));
            }
        }
        assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    }
}
