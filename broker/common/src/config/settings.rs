//! The texts of one broker's configuration in layers: the file, `--override`, and what
//! ZooKeeper's /config/brokers adds while it runs. Never opens a file. Mirrors the layering of
//! kafka.server.DynamicBrokerConfig.

use std::collections::{BTreeMap, BTreeSet};

use proto::java::config_lint::{Shape, intended_key, invisible_key_warning, lint_value};
use proto::java::properties::{Properties, Property, nearest_key};
use proto::java::text::trim;
use proto_security::secrets::{self, is_secret};
use proto_status::check::{Effective, Problem, ProblemKind};

use super::authorizer;
use super::def::{Key, Kind, Status, Usage, Value};
use super::keys;
use super::node::InitialVoters;
use super::prefixes::prefix_warning;
use super::providers::{self, Providers};
use super::roles;
use super::stored::LISTENER_KEYS;

/// A configuration that cannot be used: its place in the file, and what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ConfigError {
    #[error("{place}: {key}={value}: {problem}")]
    Invalid { place: String, key: String, value: String, problem: String },
    #[error("{place}: {key} is missing: {problem}")]
    Missing { place: String, key: String, problem: String },
    #[error(
        "{key} is stored in ZooKeeper and cannot be used: {problem}. kafka-configs.sh --zookeeper changes or deletes it"
    )]
    Stored { key: String, problem: String },
    #[error("--override {0}: write it as key=value")]
    Override(String),
}

impl From<ConfigError> for Problem {
    fn from(error: ConfigError) -> Self {
        let problem = ProblemKind::Setting.in_file(&error);
        match &error {
            ConfigError::Invalid { key, .. }
            | ConfigError::Missing { key, .. }
            | ConfigError::Stored { key, .. } => problem.with_key(key),
            ConfigError::Override(_) => problem,
        }
    }
}

/// Where the value of a key comes from (DescribeConfigsResponse.ConfigSource).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Source {
    DynamicBroker,
    DynamicDefault,
    Static,
    Default,
}

/// Settings as written by operators, layer by layer.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    file: Properties,
    overrides: Properties,
    /// keys that Java properties set, below the file
    pub(super) of_java: Vec<Properties>,
    /// defaults that depend on this machine, below all other layers
    of_machine: Option<Properties>,
    /// keys from the controllers' files, above the file of a node that is only a broker
    of_controllers: Vec<Properties>,
    dynamic_default: BTreeMap<String, String>,
    dynamic_broker: BTreeMap<String, String>,
    /// keys of TLS, SASL and the authorizer that ZooKeeper had at the start, decrypted
    pub(super) stored: BTreeMap<String, String>,
    /// keys in force whose variables were replaced, with their texts as they were written
    pub(super) with_variables: BTreeMap<String, String>,
    /// from the format of a node's folders
    pub(super) initial_voters: Option<InitialVoters>,
}

impl Settings {
    /// The file's keys, and those of `--override key=value` above them.
    pub fn new(file: Properties, overrides: &[String]) -> Result<Self, ConfigError> {
        let mut above = Properties::new("--override");
        for text in overrides {
            let Some((key, value)) = text.split_once('=') else {
                let shown = secrets::shown_arguments(std::slice::from_ref(text));
                return Err(ConfigError::Override(shown));
            };
            above.set(trim(key).to_owned(), trim(value).to_owned(), 0);
        }
        Ok(Self { file, overrides: above, ..Self::default() })
    }

    /// Replaces variables by the values of their providers.
    pub fn expand_variables(mut self) -> Result<Self, ConfigError> {
        let found = Providers::new(|key| self.static_text(key));
        let providers = found.map_err(|(key, why)| self.invalid_value_error(&key, why))?;
        let expand = |entry: &Property| {
            let value = providers.expand(&entry.value);
            value.map_err(|why| (entry.key.clone(), why))
        };

        let mut file = self.file.clone();
        let mut overrides = self.overrides.clone();
        let done = file.replace_values(expand).and_then(|()| overrides.replace_values(expand));
        done.map_err(|(key, why)| self.invalid_value_error(&key, why))?;

        for entry in self.file.iter().chain(self.overrides.iter()) {
            self.with_variables.remove(&entry.key);
            if entry.value.contains("${") {
                self.with_variables.insert(entry.key.clone(), entry.value.clone());
            }
        }
        self.file = file;
        self.overrides = overrides;
        Ok(self)
    }

    /// Returns these settings with other dynamic layers.
    pub fn with_dynamic(
        &self,
        default: BTreeMap<String, String>,
        broker: BTreeMap<String, String>,
    ) -> Self {
        Self { dynamic_default: default, dynamic_broker: broker, ..self.clone() }
    }

    #[must_use]
    pub fn with_initial_voters(self, voters: InitialVoters) -> Self {
        Self { initial_voters: Some(voters), ..self }
    }

    /// Returns these settings below the keys of the controllers' files. The first file is the strongest.
    pub fn with_controllers(&self, files: Vec<Properties>) -> Self {
        Self { of_controllers: files, ..self.clone() }
    }

    /// Returns these settings with another default for one key.
    #[must_use]
    pub fn with_machine_default(mut self, name: &str, text: &str) -> Self {
        let defaults = self.of_machine.get_or_insert_with(|| Properties::new("this machine"));
        defaults.set(name.to_owned(), text.to_owned(), 0);
        self
    }

    /// The text in this node's own file or command line.
    pub fn own_text(&self, name: &str) -> Option<&str> {
        self.overrides.value(name).or_else(|| self.file.value(name)).map(trim)
    }

    pub fn dynamic_default(&self) -> &BTreeMap<String, String> {
        &self.dynamic_default
    }

    pub fn dynamic_broker(&self) -> &BTreeMap<String, String> {
        &self.dynamic_broker
    }

    /// The text in one layer.
    pub fn text_in(&self, source: Source, name: &str) -> Option<&str> {
        match source {
            Source::DynamicBroker => self.dynamic_broker.get(name).map(String::as_str),
            Source::DynamicDefault => self.dynamic_default.get(name).map(String::as_str),
            Source::Static => {
                self.static_text(name).or_else(|| self.static_text(synonym_of(name)?))
            }
            Source::Default => keys::broker_key(name).and_then(|key| key.default),
        }
    }

    fn static_text(&self, name: &str) -> Option<&str> {
        self.static_layers().find_map(|layer| layer.value(name))
    }

    /// The strongest one first.
    fn static_layers(&self) -> impl Iterator<Item = &Properties> {
        let own = [&self.overrides, &self.file];
        let below = self.of_java.iter().rev().chain(&self.of_machine);
        self.of_controllers.iter().chain(own).chain(below)
    }

    /// The text that counts, and its layer; defaults left out.
    pub fn text(&self, name: &str) -> Option<(&str, Source)> {
        [Source::DynamicBroker, Source::DynamicDefault, Source::Static]
            .into_iter()
            .find_map(|source| self.text_in(source, name).map(|text| (text, source)))
    }

    pub fn is_set(&self, name: &str) -> bool {
        self.text(name).is_some()
    }

    /// Where to change a key: file and line.
    pub fn location_of(&self, name: &str) -> String {
        let layers = [&self.stored, &self.dynamic_broker, &self.dynamic_default];
        if layers.iter().any(|layer| layer.contains_key(name)) {
            return "dynamic broker configuration (kafka-configs)".into();
        }
        let place = |name| self.static_layers().find_map(|layer| layer.location_of(name));
        let place = place(name).or_else(|| place(synonym_of(name)?));
        place.map_or_else(|| self.file.source().to_string(), |place| place.to_string())
    }

    /// Returns the path of the file, as the user has typed it.
    pub fn file_name(&self) -> String {
        self.file.source().to_string()
    }

    /// The value that counts: `None` where it is unset and the default is null.
    pub fn value(&self, key: &Key) -> Result<Option<Value>, ConfigError> {
        let text = match self.text(key.name) {
            Some((text, _)) => text,
            None => match key.default {
                // defaults are not validated by Java either (empty lists that must not be empty)
                Some("") => return Ok(None),
                Some(default) => default,
                None => return Ok(None),
            },
        };
        key.parse(text).map(Some).map_err(|problem| self.invalid_value_error(key.name, problem))
    }

    /// A number that is set for one listener: `listener.name.NAME.KEY`.
    pub fn listener_number(&self, listener: &str, key: &str) -> Option<i32> {
        let name = format!("listener.name.{}.{key}", listener.to_lowercase());
        trim(self.text(&name)?.0).parse().ok()
    }

    pub fn invalid_value_error(&self, name: &str, problem: impl Into<String>) -> ConfigError {
        let stored = self.stored.get(name).map(String::as_str);
        let value = match stored.or_else(|| Some(self.text(name)?.0)) {
            Some(text) => text,
            None => keys::broker_key(name).and_then(|key| key.default).unwrap_or(""),
        };
        let mut problem = problem.into();
        for what in self.lint_warnings(name) {
            problem.push_str("; ");
            problem.push_str(&what);
        }

        ConfigError::Invalid {
            place: self.location_of(name),
            key: name.to_owned(),
            value: secrets::shown_value(name, value),
            problem: self.hide_secrets(&problem),
        }
    }

    /// Returns a message without the secrets that are inside the values of other keys.
    pub fn hide_secrets(&self, message: &str) -> String {
        let files = [&self.file, &self.overrides];
        secrets::hide_embedded(message, files.into_iter().flat_map(secrets::harmless_values))
    }

    pub fn missing_key_error(&self, name: &str, problem: impl Into<String>) -> ConfigError {
        let mut problem = problem.into();
        let written = self.names().into_iter();
        let unknown = written.filter(|name| keys::broker_key(name).is_none());
        let hidden =
            self.file.iter().filter(|property| intended_key(property).as_deref() == Some(name));
        if let Some(property) = hidden.last() {
            let place = self.location_of(&property.key);
            problem = format!("{place}: {}", invisible_key_warning(property, name));
        } else if let Some(meant) = nearest_key(name, unknown) {
            let place = self.location_of(meant);
            problem = format!("{place} has {meant}, which is not a key of Kafka; {problem}");
        }

        ConfigError::Missing {
            place: self.file.source().to_string(),
            key: name.to_owned(),
            problem,
        }
    }

    /// Warnings about a value from the file or the command line that is read differently from how it looks;
    /// none for secrets.
    fn lint_warnings(&self, name: &str) -> Vec<String> {
        let key = keys::broker_key(strip_listener_prefix(name).unwrap_or(name));
        let is_dynamic = |layer: &BTreeMap<String, String>| layer.contains_key(name);
        let kind = key.map(|key| key.kind);
        if is_secret(name)
            || [&self.dynamic_default, &self.dynamic_broker].into_iter().any(is_dynamic)
        {
            return Vec::new();
        }

        let shape = match name {
            "log.dir" | "log.dirs" => Shape::Folders,
            name if kind == Some(Kind::List) || LISTS.contains(&name) => Shape::Words,
            _ => Shape::One,
        };
        let property = self.overrides.get(name).or_else(|| self.file.get(name));
        property.map_or_else(Vec::new, |property| lint_value(property, shape))
    }

    /// Every name that the operator set, in any layer.
    pub fn names(&self) -> BTreeSet<&str> {
        let written = self.file.iter().chain(self.overrides.iter()).map(|entry| &entry.key);
        let dynamic = self.dynamic_default.keys().chain(self.dynamic_broker.keys());
        written.chain(dynamic).map(String::as_str).collect()
    }

    /// A line for each key that a change of the dynamic layers does not put in force at once.
    pub fn deferred_change_notes(&self, before: &Self) -> Vec<String> {
        let text =
            |settings: &Self, name: &str| settings.text(name).map(|(text, _)| text.to_owned());
        let mut lines = Vec::new();
        for name in self.names().union(&before.names()) {
            if authorizer::STORED_KEYS.contains(name) && text(self, name) != text(before, name) {
                lines.push(format!("{name} is read only at a start"));
            }

            let Some(key) = keys::broker_key(strip_listener_prefix(name).unwrap_or(name)) else {
                continue;
            };

            let now = text(self, name);
            if now == text(before, name) {
                continue;
            }

            let now = now.as_deref().or(key.default).unwrap_or_default();
            if key.is_used(Usage::AtStart) || LISTENER_KEYS.contains(&key.name) {
                lines.push(format!("{name}={now} applies from the next start on"));
            } else if key.status == Status::Protection {
                lines.push(format!("{name} is read only at a start"));
            } else if let Some(note) = key.status.no_effect_reason() {
                lines.push(format!("{name} has no effect: it {note}"));
            }
        }
        lines
    }

    /// Warnings about the file, for the log at a start: unknown keys, keys without effect, repeated ones.
    pub fn warnings(&self) -> Vec<Problem> {
        let mut warnings = Vec::new();
        let repeated = self.file.repeated().iter();
        for repeated in repeated.filter(|one| !self.may_be_secret(&one.key)) {
            warnings.push(
                format!(
                    "{}, line {}: {} is given again in line {}, which is the one that applies",
                    self.file.source(),
                    repeated.ignored,
                    repeated.key,
                    repeated.used
                )
                .into(),
            );
        }

        for name in self.names() {
            let place = self.location_of(name);
            let mut kind = ProblemKind::Setting;
            let found = match keys::broker_key(strip_listener_prefix(name).unwrap_or(name)) {
                _ if authorizer::KEYS.contains(&name) => {
                    match self.warning_without_authorizer(name) {
                        Some(warning) => vec![warning],
                        None => authorizer::value_warnings(self, name),
                    }
                }
                Some(key) => self.warnings_of(name, key),
                None => {
                    let Some((own_kind, warning)) = self.warning_of_unknown(name) else {
                        continue;
                    };
                    kind = own_kind;
                    vec![warning]
                }
            };
            warnings.extend(found.into_iter().map(|what| kind.in_file(format!("{place}: {what}"))));
        }
        warnings
    }

    fn warnings_of(&self, name: &str, key: &Key) -> Vec<String> {
        let text = self.text(name).map_or("", |(text, _)| text);
        let mut found = Vec::new();
        // other kinds are refused
        if matches!(key.kind, Kind::Str | Kind::List) {
            found = self.lint_warnings(name);
            found.extend(providers::unresolved_variable_warning(text));
        }
        found.extend(prefix_warning(self, name, key));
        if roles::may_be_mistake(key, text) {
            let note = roles::no_effect_reason(self, key);
            found.extend(note.map(|note| format!("{name} has no effect: it {note}")));
        }
        found
    }

    fn is_in_force(&self, key: &Key) -> bool {
        roles::no_effect_reason(self, key).is_none()
    }

    fn has_authorizer(&self) -> bool {
        let class = self.text(authorizer::CLASS);
        class.is_some_and(|(text, _)| !trim(text).is_empty())
    }

    fn warning_without_authorizer(&self, name: &str) -> Option<String> {
        let why = "authorizer.class.name is not set, so all clients may do everything";
        (!self.has_authorizer()).then(|| format!("{name} has no effect: {why}"))
    }

    fn warning_of_unknown(&self, name: &str) -> Option<(ProblemKind, String)> {
        use ProblemKind::{Setting, Typo};

        if name.starts_with(providers::KEY) {
            return None;
        }
        if name.starts_with("authorizer.zookeeper.") {
            let why = "ACLs are read through zookeeper.connect";
            return Some((Setting, format!("{name} has no effect: {why}")));
        }
        if let Some(why) = keys::unbuilt_reason(strip_listener_prefix(name).unwrap_or(name)) {
            // Kafka 4 ships a file with the value 1, which asks for nothing that any topic does not have.
            let is_met = name.starts_with(SHARE_STATE_TOPIC) && self.own_text(name) == Some("1");
            return (!is_met).then(|| (Setting, format!("{name} has no effect: it {why}")));
        }

        let hidden = self.file.get(name).and_then(|property| {
            let key = intended_key(property)?;
            keys::broker_key(&key).map(|key| invisible_key_warning(property, key.name))
        });
        let known = keys::broker_keys().map(|key| key.name).chain(authorizer::KEYS);
        Some(match (hidden, nearest_key(strip_listener_prefix(name).unwrap_or(name), known)) {
            (Some(warning), _) => (Setting, warning),
            (_, Some(key)) => (
                Typo,
                format!("{name} is not a key of Kafka and has no effect: did you mean {key}?"),
            ),
            _ if self.may_be_secret(name) => (Setting, self.slipped_line_warning(name)),
            _ => (Setting, format!("{name} is not a key of Kafka; kept, and unused")),
        })
    }

    /// Whether a name is not a key, and may be a secret on a line of its own.
    pub(super) fn may_be_secret(&self, name: &str) -> bool {
        keys::broker_key(strip_listener_prefix(name).unwrap_or(name)).is_none()
            && !authorizer::KEYS.contains(&name)
            && secrets::may_be_slipped(&self.file, name)
    }

    /// Does not quote the line of the key `name`, which may be a secret.
    fn slipped_line_warning(&self, name: &str) -> String {
        let property = self.file.get(name);
        let secret = property.and_then(|property| secrets::preceding_secret(&self.file, property));
        match secret.filter(|secret| secret.value.is_empty()) {
            Some(Property { key, .. }) => format!(
                "this line has no key of Kafka, and {key} is empty: write its value on the same line"
            ),
            None => "this line has no key of Kafka, and is unused".to_owned(),
        }
    }

    /// The values that count and do something: those that are set, and defaults that operators ask for.
    pub fn effective_values(&self) -> Vec<Effective> {
        let effective = keys::broker_keys().filter(|key| self.is_in_force(key));
        let shown = effective.filter_map(|key| {
            let name = key.name;
            match self.text(name) {
                Some((text, _)) => Some(Effective::new(name, trim(text), self.location_of(name))),
                None if DEFAULTS.contains(&name) => {
                    Some(Effective::new(name, key.default.unwrap_or_default(), "default"))
                }
                None => None,
            }
        });

        // no version of Kafka has these two in its table
        let of_authorizer = authorizer::KEYS
            .iter()
            .filter(|name| self.has_authorizer() && keys::broker_key(name).is_none());
        let of_authorizer = of_authorizer.filter_map(|name| {
            let (text, _) = self.text(name)?;
            Some(Effective::new(name, trim(text), self.location_of(name)))
        });
        shown.chain(of_authorizer).collect()
    }
}

/// Prefix of the keys of Kafka 4 for the topic `__share_group_state`.
const SHARE_STATE_TOPIC: &str = "share.coordinator.state.topic.";

/// Keys of which operators want to know the default.
const DEFAULTS: &[&str] = &[
    "auto.create.topics.enable",
    "broker.id",
    "default.replication.factor",
    "log.retention.bytes",
    "log.retention.hours",
    "min.insync.replicas",
    "num.partitions",
    "offsets.topic.replication.factor",
];

/// Keys whose value is a list, though Kafka has it as one text.
const LISTS: &[&str] = &[
    "advertised.listeners",
    "listener.security.protocol.map",
    "listeners",
    "max.connections.per.ip.overrides",
    "zookeeper.connect",
];

/// Either gives the other's value where only one is written (KafkaConfig.populateSynonyms).
fn synonym_of(name: &str) -> Option<&'static str> {
    match name {
        "broker.id" => Some("node.id"),
        "node.id" => Some("broker.id"),
        _ => None,
    }
}

/// `max.connections` of `listener.name.external.max.connections`, and `sasl.jaas.config` of
/// `listener.name.external.plain.sasl.jaas.config`.
pub fn strip_listener_prefix(name: &str) -> Option<&str> {
    let (_, key) = name.strip_prefix("listener.name.")?.split_once('.')?;
    let of_mechanism = key.split_once('.').filter(|(mechanism, _)| MECHANISMS.contains(mechanism));
    Some(of_mechanism.map_or(key, |(_, key)| key))
}

/// SASL mechanisms, as keys have them.
const MECHANISMS: [&str; 5] = ["gssapi", "oauthbearer", "plain", "scram-sha-256", "scram-sha-512"];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_id_is_another_name_of_broker_id() {
        let value = |text: &str, name| {
            let settings = settings(text, &[]);
            (settings.text(name).map(|(t, _)| t.to_owned()), settings.location_of(name))
        };
        let place = "server.properties, line 1".to_owned();
        assert_eq!(value("node.id=4", "broker.id"), (Some("4".into()), place.clone()));
        assert_eq!(value("broker.id=5", "node.id"), (Some("5".into()), place.clone()));
        let both = "broker.id=5\nnode.id=4";
        assert_eq!(value(both, "broker.id"), (Some("5".into()), place));
    }

    fn messages(settings: &Settings) -> Vec<String> {
        settings.warnings().into_iter().map(|warning| warning.message).collect()
    }

    fn settings(text: &str, overrides: &[&str]) -> Settings {
        let file = Properties::parse("server.properties", text.as_bytes()).unwrap();
        let overrides: Vec<String> = overrides.iter().map(|s| (*s).to_owned()).collect();
        Settings::new(file, &overrides).unwrap()
    }

    #[test]
    fn a_change_that_does_nothing_at_once_gives_a_line() {
        let before = settings("num.io.threads=2\n", &[]);
        let layer = |pairs: &[(&str, &str)]| {
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            pairs.iter().map(owned).collect::<BTreeMap<_, _>>()
        };
        let changed = layer(&[
            ("num.io.threads", "4"),
            ("background.threads", "20"),
            ("log.preallocate", "true"),
        ]);
        let next = before.with_dynamic(changed, BTreeMap::new());
        let lines = [
            "background.threads=20 applies from the next start on",
            "log.preallocate has no effect: it gives new files their full size at once, which helps on Windows and does \
             nothing for the file systems of Linux",
        ];
        assert_eq!(next.deferred_change_notes(&before), lines);
        assert!(next.deferred_change_notes(&next).is_empty());
        let back = ["background.threads=10 applies from the next start on", lines[1]];
        assert_eq!(before.deferred_change_notes(&next), back);
    }

    #[test]
    fn overrides_stand_above_the_file_and_dynamic_values_above_both() {
        let settings = settings("num.partitions=3\nnum.io.threads=2\n", &["num.partitions=5"]);
        assert_eq!(settings.text("num.partitions"), Some(("5", Source::Static)));
        let dynamic = [("num.io.threads".to_owned(), "4".to_owned())].into();
        let settings = settings.with_dynamic(dynamic, BTreeMap::new());
        assert_eq!(settings.text("num.io.threads"), Some(("4", Source::DynamicDefault)));
    }

    #[test]
    fn errors_name_file_line_and_key() {
        let settings = settings("broker.id=0\n\nnum.io.threads=none\n", &[]);
        let error = settings.value(keys::broker_key("num.io.threads").unwrap()).unwrap_err();
        assert_eq!(
            error.to_string(),
            "server.properties, line 3: num.io.threads=none: Not a number of type INT"
        );
        let settings = self::settings("broker.id=1 # the first\n", &[]);
        let error = settings.value(keys::broker_key("broker.id").unwrap());
        let message = error.unwrap_err().to_string();
        assert!(message.ends_with("a comment needs a line of its own"), "{message}");
    }

    #[test]
    fn a_comment_behind_a_folder_gives_a_warning() {
        let settings = settings("log.dirs=/srv/kafka # fast disk\n", &[]);
        let warnings = messages(&settings);
        let expected =
            "server.properties, line 1: as in Java, what follows the # is part of log.dirs";
        assert!(warnings[0].starts_with(expected), "{warnings:?}");
    }

    #[test]
    fn ambiguous_value_gets_a_warning() {
        let lines = "log.dirs=/a;/b\nbroker.rack=\"r1\"\n\u{a0}broker.id=1\nlisteners=${env:X}\n";
        let settings = settings(lines, &[]);
        let warnings = messages(&settings);
        for part in [
            "line 1: /a;/b is one folder to log.dirs: separate several with commas",
            "line 2: as in Java, the quotes are part of broker.rack",
            "line 3: this line has a no-break space (U+00A0)",
            "line 4: there is no value for ${env:X}",
        ] {
            assert!(warnings.iter().any(|text| text.contains(part)), "{part}: {warnings:?}");
        }
        let missing = settings.missing_key_error("broker.id", "add it").to_string();
        assert!(missing.ends_with("with the key broker.id"), "{missing}");
        let error = settings.invalid_value_error("listeners", "no").to_string();
        assert!(error.ends_with("listeners=${env:X}: no"), "{error}");
    }

    #[test]
    fn providers_give_values_to_file_and_overrides() {
        let lines = "config.providers=env\n\
                     config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n\
                     log.dirs=${env:PATH}\n";
        let settings = settings(lines, &["broker.rack=${env:PATH}"]).expand_variables().unwrap();
        let path = std::env::var("PATH").unwrap();
        for name in ["log.dirs", "broker.rack"] {
            assert_eq!(settings.text(name), Some((path.as_str(), Source::Static)));
        }
        let warnings = messages(&settings);
        assert!(warnings.iter().all(|text| !text.contains("${")), "{warnings:?}");
        let settings = self::settings("config.providers=x\n", &[]);
        let error = settings.expand_variables().unwrap_err().to_string();
        assert!(error.starts_with("server.properties, line 1: config.providers=x: "), "{error}");
    }

    #[test]
    fn warns_about_unknown_keys_and_keys_without_effect() {
        let settings =
            settings("confluent.support.metrics.enable=true\nlog.preallocate=true\n", &[]);
        let warnings = messages(&settings);
        assert_eq!(warnings.len(), 2, "{warnings:?}");
        assert!(warnings[0].starts_with("server.properties, line 1: confluent."));
        assert!(warnings[1].contains("Windows"));
    }

    #[test]
    fn secrets_are_the_keys_that_kafka_hides() {
        for key in keys::broker_keys() {
            assert_eq!(is_secret(key.name), key.kind == Kind::Password, "{}", key.name);
        }
    }

    #[test]
    fn secret_on_a_line_of_its_own_is_not_printed() {
        let warnings = messages(&settings("ssl.key.password=\nhunter2\n", &[]));
        let warnings = warnings.join("\n");
        assert!(warnings.contains("ssl.key.password is empty"), "{warnings}");
        assert!(!warnings.contains("hunter2"), "{warnings}");
    }

    #[test]
    fn misspelt_keys_are_recognized() {
        let settings = settings("borker.id=1\nzookeeper.conect=a:1\n", &[]);
        let warnings = messages(&settings);
        for (warning, key) in warnings.iter().zip(["broker.id", "zookeeper.connect"]) {
            assert!(warning.ends_with(&format!("did you mean {key}?")), "{warning}");
        }
        let error = settings.missing_key_error("zookeeper.connect", "add it").to_string();
        assert!(error.contains("line 2 has zookeeper.conect"), "{error}");
    }
}
