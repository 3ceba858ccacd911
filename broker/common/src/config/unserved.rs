//! Settings whose meaning this broker does not implement.
//!
//! One rule decides: a setting stops the start or its partitions if ignoring it could lose records, or admit what it should
//! keep out. Any other one only gives a warning. The test below has the decision for each key.
//!
//! A topic that gets such a key while the broker runs is not served. Its leader keeps the ISR, so that another replica can take
//! over.

use proto::java::text::{is_word, trim};

use super::settings::{ConfigError, Settings};
use super::tls::{BUILDERS, CANNOT_LOAD, PRINCIPAL_BUILDER};
use super::topic::TopicOverrides;

/// Switches of a broker that stop its start, with the advice for each.
const BROKER_SWITCHES: [(&str, &str); 2] = [
    (
        "zookeeper.metadata.migration.enable",
        "moving to KRaft is not served by this version: set it to false, or start Apache's 3.9 with this file, as \
         docs/reference/migration.md describes",
    ),
    (
        "remote.log.storage.system.enable",
        "tiered storage is not served by this version: keep Apache's broker if a topic has remote.storage.enable=true, and \
         otherwise set it to false",
    ),
];

/// Java classes that stop a start, unless they are among those that this broker replaces. Listeners have more, in `tls`.
const BROKER_CLASSES: [(&str, &[&str]); 4] = [
    ("create.topic.policy.class.name", &[]),
    ("alter.config.policy.class.name", &[]),
    ("client.quota.callback.class", &[]),
    (PRINCIPAL_BUILDER, &BUILDERS),
];

/// Switches of a topic that move its old records to a remote store: Apache's, and that of Confluent's broker. A leader without
/// that store would report its local start, and the other replicas would then delete the remote records.
const TOPIC_SWITCHES: [&str; 2] = ["remote.storage.enable", "confluent.tier.enable"];

/// Keys that stop the start of a broker with a TLS listener, or a topic's partitions. The test below keeps this list true.
pub const STOPPING_KEYS: &[&str] = &[
    "alter.config.policy.class.name",
    "client.quota.callback.class",
    "create.topic.policy.class.name",
    "principal.builder.class",
    "remote.log.storage.system.enable",
    "remote.storage.enable",
    "security.providers",
    "ssl.engine.factory.class",
    "ssl.provider",
    "ssl.trustmanager.algorithm",
    "zookeeper.metadata.migration.enable",
];

/// Refuses the keys of a broker that it must not ignore.
pub(super) fn check_broker(settings: &Settings) -> Result<(), ConfigError> {
    let text = |key: &str| settings.text(key).map_or("", |(text, _)| trim(text));
    let refuse = |key: &str, problem: &str| Err(settings.invalid_value_error(key, problem));

    for (key, problem) in BROKER_SWITCHES {
        if is_word(text(key), "true") {
            return refuse(key, problem);
        }
    }
    for (key, harmless) in BROKER_CLASSES {
        if !text(key).is_empty() && !harmless.contains(&text(key)) {
            return refuse(key, CANNOT_LOAD);
        }
    }
    Ok(())
}

/// Returns the key for which this broker must not serve a topic, if the topic has one.
pub fn unserved_topic_key(overrides: &TopicOverrides) -> Option<&'static str> {
    let is_on = |key: &&str| overrides.get(*key).is_some_and(|text| is_word(trim(text), "true"));
    TOPIC_SWITCHES.into_iter().find(is_on)
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::super::def::{Key, Kind, Status};
    use super::super::{KafkaConfig, keys, tls};
    use super::*;

    /// Keys that are safe to ignore, although others of their status are not.
    const HARMLESS: &[&str] = &[
        // These only report metrics.
        "auto.include.jmx.reporter",
        "kafka.metrics.polling.interval.secs",
        "kafka.metrics.reporters",
        "metric.reporters",
        // This one only tunes a class that stops the start.
        "alter.config.policy.kraft.compatibility.enable",
        // These choose the broker's own credentials, so a peer refuses the wrong ones.
        "sasl.client.callback.handler.class",
        "sasl.login.class",
        "ssl.keymanager.algorithm",
        // `ssl.enabled.protocols` decides the versions, and the system supplies the random numbers.
        "ssl.protocol",
        "ssl.secure.random.implementation",
        // The controller uses the listener between brokers.
        "control.plane.listener.name",
        // A commit always waits for the whole ISR.
        "offsets.commit.required.acks",
    ];

    fn is_safe_to_ignore(key: &Key) -> bool {
        match key.status {
            Status::Effective | Status::Protection => false,
            // These change only speed, or ask for something that this broker does in another way.
            Status::Tuning
            | Status::TicketRenewal
            | Status::FileWatch
            | Status::NewGroups
            | Status::FormatFixed
            | Status::FastLz4
            | Status::Windows => true,
            // Apache's broker reads these only if one of the stopping keys switches the feature on.
            Status::Node | Status::KRaft | Status::TieredStorage => {
                !STOPPING_KEYS.contains(&key.name)
            }
            Status::JavaClass | Status::Replication => HARMLESS.contains(&key.name),
        }
    }

    fn unusual_value(key: &Key) -> &'static str {
        match key.kind {
            Kind::Bool => "true",
            Kind::List => "broker",
            _ => "com.example.Other",
        }
    }

    fn stops_broker(key: &Key) -> bool {
        let read = |lines: String| {
            Settings::new(Properties::parse("f", lines.as_bytes()).unwrap(), &[]).unwrap()
        };
        let config = KafkaConfig::new(read(
            "zookeeper.connect=z:1\nlisteners=SSL://h:1\ninter.broker.listener.name=SSL".into(),
        ));
        let listener = &config.unwrap().listeners[0];

        let settings = read(format!("{}={}", key.name, unusual_value(key)));
        check_broker(&settings).is_err() || tls::check_classes(&settings, listener).is_err()
    }

    fn stops_topic(key: &Key) -> bool {
        let overrides = [(key.name.to_owned(), unusual_value(key).to_owned())].into();
        unserved_topic_key(&overrides).is_some()
    }

    #[test]
    fn every_key_is_implemented_or_safe_to_ignore_or_stops() {
        let of_brokers = keys::broker_keys().map(|key| (key, stops_broker(key)));
        let of_topics = keys::topic_keys().map(|topic| (&topic.key, stops_topic(&topic.key)));
        let of_groups = keys::group_keys().map(|key| (key, false));

        for (key, stops) in of_brokers.chain(of_topics).chain(of_groups) {
            assert_eq!(stops, STOPPING_KEYS.contains(&key.name), "{}", key.name);

            let is_implemented = key.status.no_effect_reason().is_none();
            let decisions = [is_implemented, is_safe_to_ignore(key), stops];
            assert_eq!(decisions.iter().filter(|is| **is).count(), 1, "{}", key.name);
        }
    }
}
