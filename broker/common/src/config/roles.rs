//! The role of a node in which a key counts. Each key of a file takes effect, or [`no_effect_reason`] says why it does not.
//!
//! A broker does the work of Apache's controller here. So the controllers publish [`cluster_keys`] in the quorum, and a node
//! that is only a broker puts them above its own file.

use proto::java::text::trim;

use super::broker::KafkaConfig;
use super::def::{Key, Status, Usage, VersionSpan};
use super::keys;
use super::node::{has_role, is_node};
use super::quorum_security::TLS_KEYS;
use super::settings::{Settings, Source, strip_listener_prefix};

pub const SESSION_TIMEOUT: &str = "broker.session.timeout.ms";
pub const ZOOKEEPER_TIMEOUT: &str = "zookeeper.session.timeout.ms";
const FETCH_TIMEOUT: &str = "controller.quorum.fetch.timeout.ms";
const REGISTRATION_TIMEOUT: &str = "initial.broker.registration.timeout.ms";
const PARTITIONS: &str = "num.partitions";
const REPLICATION_FACTOR: &str = "default.replication.factor";

/// A shorter timeout would end with each lost packet.
const MIN_TIMEOUT_MS: i32 = 1000;

/// Returns the keys with which a controller decides for the whole cluster, sorted.
pub fn cluster_keys() -> Vec<&'static str> {
    let keys = super::keys::broker_keys().filter(|key| key.is_used(Usage::ForCluster));
    let mut names = Vec::from_iter(keys.map(|key| key.name));
    names.sort_unstable();
    names
}

/// Returns the reason why a key has no effect with these settings. It continues "KEY has no effect: it".
pub fn no_effect_reason(settings: &Settings, key: &Key) -> Option<&'static str> {
    let is_built = matches!(key.status, Status::Effective | Status::Protection | Status::Node);
    if !is_built || !is_node(settings) {
        return key.status.no_effect_reason();
    }

    let has_broker = has_role(settings, "broker");
    let has_controller = has_role(settings, "controller");
    match key.name {
        SESSION_TIMEOUT if has_broker && settings.is_set(ZOOKEEPER_TIMEOUT) => {
            Some("is outranked by zookeeper.session.timeout.ms")
        }
        FETCH_TIMEOUT if !has_controller => Some("counts only on a node with the role controller"),
        REGISTRATION_TIMEOUT if has_controller => {
            Some("does not apply to a controller, which waits for the quorum without a limit")
        }
        // The container image writes keys of ours into the file of each role.
        _ if has_broker || key.age == VersionSpan::Ours || is_read_by_controller(key) => None,
        _ => Some("counts only on a node with the role broker"),
    }
}

/// Whether a line without effect also concerns `--check` and the doctor. Sound files repeat defaults, and all roles often share
/// their lines.
pub(super) fn may_be_mistake(key: &Key, text: &str) -> bool {
    key.default != Some(text) && key.status.no_effect_reason().is_some()
}

/// Returns a line for each key without effect that [`Settings::warnings`] leaves out. Only a node's start logs them.
pub fn idle_key_notes(settings: &Settings) -> Vec<String> {
    let describe = |name: &str| {
        let key = keys::broker_key(strip_listener_prefix(name).unwrap_or(name))?;
        let (text, _) = settings.text(name)?;
        if may_be_mistake(key, text) {
            return None;
        }
        let reason = no_effect_reason(settings, key)?;
        Some(format!("{}: {name} has no effect: it {reason}", settings.location_of(name)))
    };
    settings.names().into_iter().filter_map(describe).collect()
}

/// Returns a number that grows with the protection that a value gives to records. Only three keys have one.
fn rank_safety(name: &str, text: &str) -> Option<i32> {
    match name {
        "min.insync.replicas" => trim(text).parse().ok(),
        "delete.topic.enable" | "unclean.leader.election.enable" => {
            Some(trim(text).eq_ignore_ascii_case("false").into())
        }
        _ => None,
    }
}

/// Whether one of the `others` is a safer value of this key. A forgotten line of one controller must not weaken all brokers.
pub(crate) fn has_safer_value<'a>(
    name: &str,
    text: &str,
    mut others: impl Iterator<Item = &'a str>,
) -> bool {
    others.any(|other| rank_safety(name, other) > rank_safety(name, text))
}

fn is_read_by_controller(key: &Key) -> bool {
    key.status == Status::Node
        || key.is_used(Usage::ForCluster)
        || key.is_used(Usage::ForVoter)
        || TLS_KEYS.contains(&key.name)
}

impl KafkaConfig {
    /// Returns the partitions and the replicas of a topic that is created on its first use. Only there does the broker's file
    /// outrank the controller's (DefaultAutoTopicCreationManager).
    pub fn auto_creation_defaults(&self) -> (i32, i32) {
        let own = |name: &str| self.settings.own_text(name)?.parse().ok();
        let or_in_force = |name: &str, in_force: i32| match self.settings.text(name) {
            Some((_, Source::Static)) => own(name).unwrap_or(in_force),
            _ => in_force,
        };
        let partitions = or_in_force(PARTITIONS, self.num_partitions);
        (partitions, or_in_force(REPLICATION_FACTOR, self.default_replication_factor))
    }

    /// Returns the text that the files give each of [`cluster_keys`].
    pub fn cluster_texts(&self) -> Vec<Option<&str>> {
        let names = cluster_keys().into_iter();
        names.map(|name| self.settings.text_in(Source::Static, name).map(trim)).collect()
    }

    /// Returns a line for each value of this broker's file that a controller's file outranks, and the other way round.
    pub fn outranked_key_notes(&self) -> Vec<String> {
        let settings = &self.settings;
        let describe = |(name, text): (&str, Option<&str>)| {
            let text = text?;
            let place = settings.location_of(name);
            if name == SESSION_TIMEOUT && settings.is_set(ZOOKEEPER_TIMEOUT) {
                return Some(format!("{place}: this broker's {ZOOKEEPER_TIMEOUT} outranks {name}"));
            }

            let own = settings.own_text(name).filter(|own| *own != text)?;
            let exception = match name {
                PARTITIONS | REPLICATION_FACTOR => {
                    ", except for topics that are created on first use"
                }
                _ => "",
            };
            Some(format!("{place}: {name}={text} outranks this broker's {own}{exception}"))
        };
        cluster_keys().into_iter().zip(self.cluster_texts()).filter_map(describe).collect()
    }

    /// Returns `broker.session.timeout.ms` if it sets the length of this node's session.
    pub(super) fn node_session_timeout_ms(&self) -> Option<i32> {
        let settings = &self.settings;
        let applies = self.node.is_some()
            && settings.is_set(SESSION_TIMEOUT)
            && !settings.is_set(ZOOKEEPER_TIMEOUT);
        applies.then(|| self.broker_session_timeout_ms.max(MIN_TIMEOUT_MS))
    }

    /// Returns the silence after which the voters replace their leader, if the file asks for a time. No session ends before
    /// that, so a session timeout asks for it too.
    pub(crate) fn voter_silence_ms(&self) -> Option<i32> {
        let is_wanted =
            self.settings.is_set(FETCH_TIMEOUT) || self.settings.is_set(SESSION_TIMEOUT);
        is_wanted.then(|| self.controller_quorum_fetch_timeout_ms.max(MIN_TIMEOUT_MS))
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::super::providers;
    use super::*;

    const KAFKA_4_4: &str =
        include_str!("../../../../integration-tests/golden/kafka-config/keys-4.4.0.txt");
    const BROKER: &str = "process.roles=broker\nnode.id=2\ncontroller.listener.names=CONTROLLER\n\
        controller.quorum.voters=1@a:9093\n";

    fn parse(text: &str) -> Properties {
        Properties::parse("f", text.as_bytes()).unwrap()
    }

    /// Returns the name and the default of each broker key.
    fn keys_of_kafka_4() -> impl Iterator<Item = (&'static str, &'static str)> {
        let rows = KAFKA_4_4.lines().map(|line| line.split('\t').collect::<Vec<_>>());
        let rows = rows.filter(|row| row[0] == "broker" && row[1] != providers::KEY);
        rows.map(|row| (row[1], row[3]))
    }

    #[test]
    fn each_key_of_4_4_is_in_force_or_named_in_each_role() {
        for roles in ["broker", "controller", "broker,controller"] {
            let with_other_values = keys_of_kafka_4().map(|(name, _)| (name, "77"));
            for (name, text) in keys_of_kafka_4().chain(with_other_values) {
                let file = parse(&format!("{name}={text}\nprocess.roles={roles}"));
                let settings = Settings::new(file, &[]).unwrap();
                let warnings = format!("{:?} {:?}", settings.warnings(), idle_key_notes(&settings));
                assert!(!warnings.contains("key of Kafka"), "{warnings}");

                let is_named = warnings.contains(&format!("{name} has no effect: it "));
                let is_in_force = settings.effective_values().iter().any(|one| one.key == name);
                assert_ne!(is_named, is_in_force, "{roles}: {name}");
            }
        }
    }

    #[test]
    fn defaults_of_4_4_are_accepted() {
        let defaults = keys_of_kafka_4().filter(|(_, text)| !["~", "required"].contains(text));
        let lines: Vec<_> = defaults.map(|(name, text)| format!("{name}={text}\n")).collect();
        let map = "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT";
        let file = parse(&format!("{}{BROKER}broker.id=2\n{map}", lines.concat()));

        let config = KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap();
        let notes = config.group_warnings();
        assert!(notes.len() == 1 && notes[0].contains("streams is not served"), "{notes:?}");
    }

    #[test]
    fn controller_reads_only_keys_that_are_built() {
        let settings = Settings::new(parse("process.roles=controller"), &[]).unwrap();
        let reason = |name| no_effect_reason(&settings, keys::broker_key(name).unwrap());
        for name in cluster_keys().into_iter().chain(["listeners", "log.dirs", "ssl.client.auth"]) {
            assert_eq!(reason(name), None, "{name}");
        }
        assert!(reason("log.retention.ms").unwrap().contains("role broker"));
    }

    #[test]
    fn only_keys_that_protect_records_have_safer_values() {
        let yields = |name, text, other| has_safer_value(name, text, [other].into_iter());
        assert!(yields("min.insync.replicas", "1", "2"));
        assert!(yields("unclean.leader.election.enable", "true", "False"));
        assert!(!yields("delete.topic.enable", "false", "true"));
        assert!(!yields(PARTITIONS, "1", "2"));
    }

    #[test]
    fn controllers_file_outranks_the_brokers_except_on_first_use() {
        let own = parse(&format!("{BROKER}num.partitions=2\ndelete.topic.enable=false"));
        let of_controller =
            parse("num.partitions=4\ndefault.replication.factor=3\nbroker.session.timeout.ms=4000");
        let settings = Settings::new(own, &[]).unwrap().with_controllers(vec![of_controller]);
        let config = KafkaConfig::new(settings).unwrap();

        assert_eq!((config.num_partitions, config.default_replication_factor), (4, 3));
        assert_eq!(config.auto_creation_defaults(), (2, 3));
        assert_eq!(config.zookeeper_session_timeout().as_millis(), 4000);
        assert!(!config.delete_topic_enable);
        assert_eq!(config.outranked_key_notes().len(), 1);
    }
}
