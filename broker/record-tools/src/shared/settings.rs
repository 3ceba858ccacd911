//! Client settings of a tool: a property file, `key=value` flags over it, and typed reading. A key that the tool does
//! not use gives a warning, it is never silently dropped.
#![allow(clippy::disallowed_methods, reason = "reads the property files that the user names")]

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use broker_common::config::providers::{self, Providers};
use proto::java::config_lint::{Shape, Stray, lint_value};
use proto::java::jaas::{LoginModule, parse_value};
use proto::java::properties::Properties;
use proto::java::text::{is_word, trim};
use proto::sasl::Mechanism;
use proto_client::kafka_client::{Login, LoginError, Security};
use proto_security::kafka::{jaas, ssl};
use proto_security::secrets;
use proto_security::tls::Connector;

use crate::errors::Failure;

/// Keys of Java's clients that cannot matter to a tool. `client-keys.txt` in the tests lists the treatment of all keys.
const WITHOUT_MEANING: [&str; 11] = [
    // Java's tools replace these classes too.
    "key.serializer",
    "value.serializer",
    "key.deserializer",
    "value.deserializer",
    // A tool publishes no metrics.
    "auto.include.jmx.reporter",
    "enable.metrics.push",
    "metric.reporters",
    "metrics.num.samples",
    "metrics.recording.level",
    "metrics.sample.window.ms",
    // It is an upper limit, and a record waits for no timer.
    "linger.ms",
];

const JAAS: &str = "sasl.jaas.config";

#[derive(Debug, Default)]
pub struct Settings {
    /// value, and where it was set
    values: BTreeMap<String, (String, String)>,
    used: BTreeSet<String>,
    /// about values that are not as they look
    warnings: Vec<String>,
    /// keys that no message names, because they may be secrets
    unnamed: BTreeSet<String>,
}

impl Settings {
    /// A client's settings: the file's keys, and over them those of `pairs`, which the flag `flag` gave. Blanks around
    /// values go, and variables are filled in, as Java's `AbstractConfig` does it.
    pub fn load(file: Option<&str>, flag: &str, pairs: &[String]) -> Result<Self, Failure> {
        let mut settings = Self::load_as_written(file, flag, pairs)?;
        let values = &settings.values;
        let get = |key: &str| values.get(key).map(|(value, _)| value.as_str());
        let providers = Providers::new(get).map_err(|(key, why)| {
            Failure::new(format!("{key}={}: {why}", get(&key).unwrap_or_default()))
        })?;
        for (key, (value, place)) in &mut settings.values {
            let filled_in = providers.expand(value);
            let filled_in =
                filled_in.map_err(|why| Failure::new(format!("{place}: {key}={value}: {why}")))?;
            *value = trim(filled_in.as_ref().unwrap_or(value)).to_owned();
            if key.starts_with(providers::KEY) {
                settings.used.insert(key.clone());
            }
        }
        Ok(settings)
    }

    /// Loads settings without trimming values, for tools where a blank may be a separator.
    pub fn load_as_written(
        file: Option<&str>,
        flag: &str,
        pairs: &[String],
    ) -> Result<Self, Failure> {
        let mut settings = Self::default();
        if let Some(path) = file {
            let text = std::fs::read(path).map_err(|e| Failure::new(format!("{path}: {e}")))?;
            let read = Properties::parse(path, &text);
            let read = read.map_err(|e| Failure::new(e.to_string()))?;
            for property in read.iter() {
                let place = format!("{path}, line {}", property.line);
                let may_be_secret = secrets::may_be_slipped(&read, &property.key);
                if may_be_secret {
                    settings.unnamed.insert(property.key.clone());
                } else if !secrets::is_secret(&property.key) {
                    let found = lint_value(property, Shape::One).into_iter();
                    let found = found.map(|what| secrets::hide_embedded(&what, [&*property.value]));
                    settings.warnings.extend(found.map(|what| format!("{place}: {what}")));
                }
                let value = property.value.clone();
                settings.values.insert(property.key.clone(), (value, place));
            }
        }

        for (key, value) in parse_key_values(pairs)? {
            if value.is_empty() && secrets::mentions_secret(&key) {
                settings.unnamed.insert(key.clone());
            }
            settings.values.insert(key, (value, format!("--{flag}")));
        }
        Ok(settings)
    }

    /// Sets a key over the file: a flag was given.
    pub fn override_with_flag(&mut self, key: &str, flag: &str, value: Option<impl ToString>) {
        if let Some(value) = value {
            let value = (value.to_string(), format!("--{flag}"));
            self.values.insert(key.to_owned(), value);
        }
    }

    /// The value where neither the file nor a flag has one.
    pub fn set_default(&mut self, key: &str, value: impl ToString) {
        let value = || (value.to_string(), "default".to_owned());
        self.values.entry(key.to_owned()).or_insert_with(value);
    }

    pub fn get(&mut self, key: &str) -> Option<&str> {
        self.used.insert(key.to_owned());
        self.values.get(key).map(|(value, _)| value.as_str())
    }

    /// The value of a flag where it was given, else of the key (Java: `maybeMergeOptions`).
    pub fn flag_or_key<T: FromStr>(
        &mut self,
        key: &str,
        flag: Option<T>,
    ) -> Result<Option<T>, Failure> {
        let set = self.parse_value(key)?;
        Ok(flag.or(set))
    }

    pub fn parse_value<T: FromStr>(&mut self, key: &str) -> Result<Option<T>, Failure> {
        self.used.insert(key.to_owned());
        let Some((value, place)) = self.values.get(key) else {
            return Ok(None);
        };

        let text = trim(value);
        // `parse` knows them in small letters alone
        let word = ["true", "false"].into_iter().find(|word| is_word(text, word));
        word.unwrap_or(text).parse().map(Some).map_err(|_| {
            let place_of_file = format!("{place}: ");
            let mut known = self.warnings.iter();
            let known = known.find_map(|warning| warning.strip_prefix(&place_of_file));
            let why = match (known, Stray::find(text)) {
                (Some(what), _) => format!(": {what}"),
                (None, Some(stray)) => format!(": it has {stray}"),
                (None, None) => String::new(),
            };
            let value = secrets::shown_value(key, value);
            Failure(format!("Invalid value {value} for configuration {key} ({place}){why}"))
        })
    }

    pub fn flag_or_key_duration(
        &mut self,
        key: &str,
        flag: Option<u64>,
    ) -> Result<Option<Duration>, Failure> {
        Ok(self.flag_or_key(key, flag)?.map(Duration::from_millis))
    }

    /// Names the keys that nothing has asked for. Returns the protection of connections (`security.protocol`).
    pub fn finish(mut self) -> Result<Security, Failure> {
        const PROTOCOLS: [(&str, bool, bool); 4] = [
            ("PLAINTEXT", false, false),
            ("SSL", true, false),
            ("SASL_PLAINTEXT", false, true),
            ("SASL_SSL", true, true),
        ];

        let protocol = self.get("security.protocol").unwrap_or(PROTOCOLS[0].0);
        let mut known = PROTOCOLS.into_iter();
        let Some((_, has_tls, has_login)) = known.find(|(name, ..)| is_word(protocol, name)) else {
            let protocol = secrets::shown_value("security.protocol", protocol);
            return Err(Failure::new(format!(
                "security.protocol={protocol} is not one of PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL"
            )));
        };

        let security = Security {
            tls: has_tls.then(|| self.tls_connector()).transpose()?,
            login: has_login.then(|| self.read_login()).transpose()?,
        };
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }

        for (key, (_, place)) in &self.values {
            if !self.used.contains(key) && !WITHOUT_MEANING.contains(&key.as_str()) {
                let key = if self.unnamed.contains(key) { secrets::HIDDEN } else { key };
                tracing::warn!("The configuration '{key}' ({place}) is not used by this tool.");
            }
        }
        Ok(security)
    }

    /// The module of `sasl.jaas.config`, or else those of the section `KafkaClient` in the JAAS file.
    pub(super) fn read_login_modules(&mut self) -> Result<Vec<LoginModule>, Failure> {
        if let Some(text) = self.get(JAAS) {
            return Ok(vec![parse_value(JAAS, text).map_err(|error| Failure(error.to_string()))?]);
        }
        let modules = jaas::read_login_modules(&["KafkaClient"]);
        Ok(modules.map_err(|error| Failure(error.to_string()))?.unwrap_or_default())
    }

    fn read_login(&mut self) -> Result<Arc<Login>, Failure> {
        let is_default = self.get("sasl.mechanism").is_none();
        let name = self.get("sasl.mechanism").unwrap_or("GSSAPI");
        let mechanism = Mechanism::by_name(name).ok_or_else(|| {
            let known = Mechanism::ALL.map(Mechanism::name).join(", ");
            let name = secrets::shown_value("sasl.mechanism", name);
            Failure(format!(
                "sasl.mechanism={name} is not supported by this tool: set it to one of {known}"
            ))
        })?;

        let modules = self.read_login_modules()?;
        let mut get = |key: &str| self.get(key).map(str::to_owned);
        let login = Login::new(mechanism, &modules, &mut get);
        login.map(Arc::new).map_err(|error| match error {
            LoginError::Invalid(why) => {
let key = why.key();
                Failure(format!("Invalid value for configuration {key}: {why}"))
            }
            LoginError::Unusable(why) => Failure(why.to_string()),
            LoginError::NoUser if is_default => Failure(format!(
                "sasl.mechanism is not set, and its default GSSAPI has no user: set it to one of {}, and write {JAAS}",
                Mechanism::ALL.map(Mechanism::name).join(", ")
            )),
            LoginError::NoUser => {
                let (class, options) = Login::jaas_template(mechanism);
                Failure(format!(
                    "the user is missing: write {JAAS}={class} required {options};"
                ))
            }
        })
    }

    /// Reads the key stores that the `ssl.` keys name.
    fn tls_connector(&mut self) -> Result<Arc<Connector>, Failure> {
        // the type of a store is seen in its bytes
        for key in ["ssl.keystore.type", "ssl.truststore.type"] {
            self.get(key);
        }

        let settings = ssl::settings(|key| self.get(key).map(str::to_owned));
        let mut settings = settings.map_err(|why| {
            let key = why.key();
            Failure(format!("Invalid value for configuration {key}: {why}"))
        })?;
        settings.trust_defaults(&proto_runtime::process::java_options::kafka_options());

        if settings.trust_store.is_none() {
            return Err(Failure::new(
                "TLS needs the certificates to trust, and the system has none: set ssl.truststore.location",
            ));
        }

        let connector = Connector::new("security.protocol=SSL", settings);
        connector.map(Arc::new).map_err(|error| Failure(error.to_string()))
    }
}

/// Java: `CommandLineUtils.parseKeyValueArgs`, with an empty value for a key alone.
pub fn parse_key_values(pairs: &[String]) -> Result<Vec<(String, String)>, Failure> {
    let split = |pair: &String| {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        if key.is_empty() {
            return Err(Failure::new(format!("Invalid command line properties: {pair}")));
        }
        Ok((key.to_owned(), value.to_owned()))
    };
    pairs.iter().map(split).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_stand_over_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("client.properties");
        std::fs::write(&path, "acks=1\nlinger.ms=x\n").unwrap();
        let mut settings =
            Settings::load(path.to_str(), "producer-property", &["acks=all".to_owned()]).unwrap();
        assert_eq!(settings.get("acks"), Some("all"));
        let error = settings.parse_value::<u64>("linger.ms").unwrap_err().0;
        assert!(error.ends_with("client.properties, line 2)"), "{error}");
        assert_eq!(settings.flag_or_key("linger.ms", Some(5)).ok(), None);
        settings.finish().unwrap();
        let pairs = ["enable.idempotence=TRUE", "security.protocol=plaintext"];
        let mut settings = Settings::load(None, "property", &pairs.map(str::to_owned)).unwrap();
        assert_eq!(settings.parse_value::<bool>("enable.idempotence").unwrap(), Some(true));
        settings.finish().unwrap();
        let pairs = ["security.protocol=SSL", "ssl.truststore.location=/no/such/file"];
        let tls = Settings::load(None, "property", &pairs.map(str::to_owned)).unwrap();
        assert!(tls.finish().is_err());
    }

    #[test]
    fn a_clients_values_have_no_blanks_around_them_and_separators_keep_theirs() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("client.properties");
        std::fs::write(&path, "group.id=team  \nclient.id=\"me\"\nkey.separator=\\ : \n").unwrap();
        let mut settings = Settings::load(path.to_str(), "consumer-property", &[]).unwrap();
        assert_eq!(settings.get("group.id"), Some("team"));
        assert_eq!(settings.warnings.len(), 1, "{:?}", settings.warnings);
        assert!(settings.warnings[0].contains("line 2: as in Java, the quotes are part"));
        let mut settings = Settings::load_as_written(path.to_str(), "property", &[]).unwrap();
        assert_eq!(settings.get("key.separator"), Some(" : "));
    }
}
