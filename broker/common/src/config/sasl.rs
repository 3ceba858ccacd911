//! SASL of a listener, and the user of this broker at others. The keys count as `server.properties` has them at the start:
//! `KEY`, `listener.name.NAME.KEY`, and for `sasl.jaas.config` only `listener.name.NAME.MECHANISM.KEY`. Mirrors
//! SaslChannelBuilder and JaasContext.loadServerContext.

use std::collections::BTreeMap;
use std::fmt;

use proto::jaas::{LoginModule, parse_value};
use proto::sasl::Mechanism;
use proto::text::trim;
use service_common::kafka_client::{Login, Security, jaas};

use super::broker::KafkaConfig;
use super::listeners::EndPoint;
use super::settings::{ConfigError, Settings, Source};

const MECHANISMS: &str = "sasl.enabled.mechanisms";
const BETWEEN_BROKERS: &str = "sasl.mechanism.inter.broker.protocol";
const JAAS: &str = "sasl.jaas.config";
/// The only login module whose options are users of a server.
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Mechanisms of a listener, and the users that its configuration has.
pub struct SaslSettings {
    pub mechanisms: Vec<Mechanism>,
    /// passwords of PLAIN by user
    plain_users: BTreeMap<String, String>,
}

impl fmt::Debug for SaslSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslSettings")
            .field("mechanisms", &self.mechanisms)
            .finish_non_exhaustive()
    }
}

impl SaslSettings {
    pub fn new(mechanisms: Vec<Mechanism>, plain_users: BTreeMap<String, String>) -> Self {
        Self {
            mechanisms,
            plain_users,
        }
    }

    pub fn password_of(&self, user: &str) -> Option<&str> {
        self.plain_users.get(user).map(String::as_str)
    }

    /// Users of PLAIN.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        self.plain_users.keys().map(String::as_str)
    }
}

fn key_of_listener(listener: &str, key: &str) -> String {
    format!("listener.name.{}.{key}", listener.to_lowercase())
}

fn key_of_mechanism(listener: &str, mechanism: Mechanism, key: &str) -> String {
    let mechanism = mechanism.name().to_lowercase();
    key_of_listener(listener, &format!("{mechanism}.{key}"))
}

fn names(mechanisms: &[Mechanism]) -> String {
    let names: Vec<&str> = mechanisms.iter().map(|one| one.name()).collect();
    names.join(", ")
}

fn mechanisms(settings: &Settings, listener: &str) -> Result<Vec<Mechanism>, ConfigError> {
    let own = key_of_listener(listener, MECHANISMS);
    let set = |name: &str| settings.text_in(Source::Static, name).is_some();
    let name = if set(&own) { &*own } else { MECHANISMS };
    let text = settings.text_in(Source::Static, name);
    let text = text.or_else(|| settings.text_in(Source::Default, name));
    let words = text.unwrap_or_default().split(',').map(trim);
    let read = |word: &str| {
        Mechanism::by_name(word).ok_or_else(|| {
            let problem = format!(
                "listener {listener} needs mechanisms that this version serves: write {MECHANISMS}= and those of {} that \
                 clients use",
                names(&Mechanism::ALL)
            );
            settings.invalid(name, problem)
        })
    };
    words.map(read).collect()
}

/// Refuses what this version does not serve, where ignoring it would let in other clients than the operator wants.
pub(super) fn check(
    settings: &Settings,
    listener: &EndPoint,
    is_for_brokers: bool,
) -> Result<(), ConfigError> {
    if !listener.protocol.has_sasl() {
        return Ok(());
    }
    let name = &listener.name;
    let served = mechanisms(settings, name)?;
    for (key, unset, problem) in [
        (
            "sasl.server.callback.handler.class",
            "",
            "a Java class decides who may log in, and this broker cannot load it",
        ),
        (
            "connections.max.reauth.ms",
            "0",
            "this version does not ask clients to log in again: write 0",
        ),
    ] {
        let of_mechanisms = served.iter().map(|one| key_of_mechanism(name, *one, key));
        let all = of_mechanisms.chain([key_of_listener(name, key), key.to_owned()]);
        for key in all {
            let text = settings.text_in(Source::Static, &key).map(trim);
            if text.is_some_and(|text| text != unset) {
                return Err(settings.invalid(&key, problem));
            }
        }
    }
    if is_for_brokers {
        let mechanism = between_brokers(settings);
        if !mechanism.is_some_and(|mechanism| served.contains(&mechanism)) {
            let problem = format!(
                "brokers log in at listener {name} with it: write one of its mechanisms, {}",
                names(&served)
            );
            return Err(settings.invalid(BETWEEN_BROKERS, problem));
        }
    }
    Ok(())
}

fn between_brokers(settings: &Settings) -> Option<Mechanism> {
    Mechanism::by_name(trim(settings.text_in(Source::Static, BETWEEN_BROKERS)?))
}

impl KafkaConfig {
    /// The login modules for a mechanism of a listener. They have users, and the one that this broker is at others.
    fn login_modules(
        &self,
        listener: &str,
        mechanism: Mechanism,
    ) -> Result<Vec<LoginModule>, String> {
        let key = key_of_mechanism(listener, mechanism, JAAS);
        if let Some(text) = self.settings.text_in(Source::Static, &key) {
            let module = parse_value(&key, text).map_err(|error| {
                let invalid = self.settings.invalid(&key, error.cause.to_string());
                invalid.to_string()
            });
            return Ok(vec![module?]);
        }
        let own = format!("{}.KafkaServer", listener.to_lowercase());
        let found = jaas::modules_of(&[&own, "KafkaServer"])?;
        Ok(found.unwrap_or_default())
    }

    /// SASL of a listener. Reads the JAAS file.
    pub fn sasl_of(&self, listener: &EndPoint) -> Result<SaslSettings, String> {
        let name = &listener.name;
        let mechanisms = mechanisms(&self.settings, name).map_err(|error| error.to_string())?;
        let mut users = BTreeMap::new();
        if mechanisms.contains(&Mechanism::Plain) {
            let modules = self.login_modules(name, Mechanism::Plain)?;
            let of_plain = modules.iter().filter(|module| module.class == PLAIN_MODULE);
            for (user, password) in of_plain.flat_map(LoginModule::users) {
                // the first one counts
                let known = users.entry(user.to_owned());
                known.or_insert_with(|| password.to_owned());
            }
        }
        Ok(SaslSettings::new(mechanisms, users))
    }

    /// A line to write for users of PLAIN.
    pub fn plain_users_line(listener: &str) -> String {
        let key = key_of_mechanism(listener, Mechanism::Plain, JAAS);
        format!("{key}={PLAIN_MODULE} required user_NAME=\"PASSWORD\";")
    }

    fn peer_login(&self, listener: &EndPoint) -> Result<Login, String> {
        let name = &listener.name;
        let mechanism = between_brokers(&self.settings)
            .ok_or_else(|| format!("{BETWEEN_BROKERS} is missing: listener {name} needs it"))?;
        let modules = self.login_modules(name, mechanism)?;
        Login::new(mechanism, &modules).ok_or_else(|| {
            let module = match mechanism {
                Mechanism::Plain => PLAIN_MODULE,
                Mechanism::Scram(_) => "org.apache.kafka.common.security.scram.ScramLoginModule",
            };
            let key = key_of_mechanism(name, mechanism, JAAS);
            let why = format!(
                "it has the user that this broker is at the others' listener {name}: write \
                 {key}={module} required username=\"NAME\" password=\"PASSWORD\"; or give both to the section KafkaServer of \
                 the JAAS file in KAFKA_OPTS"
            );
            if self.settings.is_set(&key) {
                let why = "it needs username=\"NAME\" and password=\"PASSWORD\"";
                return self.settings.invalid(&key, why).to_string();
            }
            self.settings.missing(&key, why).to_string()
        })
    }

    /// Reads key stores and the user for connections to other brokers.
    pub fn read_peer_security(&self) -> Result<Security, String> {
        let name = &self.inter_broker_listener;
        let Some(point) = self.listeners.iter().find(|point| point.name == *name) else {
            return Ok(Security::default());
        };
        let login = point.protocol.has_sasl().then(|| self.peer_login(point));
        Ok(Security {
            tls: self.peer_connector(point)?,
            login: login.transpose()?.map(Into::into),
        })
    }
}

#[cfg(test)]
mod tests {
    use proto::properties::Properties;

    use super::*;

    fn config(lines: &str) -> Result<KafkaConfig, String> {
        let text = format!(
            "zookeeper.connect=a:1\nlisteners=SASL_PLAINTEXT://h:1\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\n{lines}"
        );
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        KafkaConfig::new(Settings::new(file, &[]).unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn unserved_sasl_names_the_line_to_write() {
        for (lines, part) in [
            (
                "",
                "f: sasl.enabled.mechanisms=GSSAPI: listener SASL_PLAINTEXT needs",
            ),
            (
                "sasl.enabled.mechanisms=PLAIN,GSSAPI",
                "line 4: sasl.enabled.mechanisms=PLAIN,GSSAPI",
            ),
            (
                "sasl.enabled.mechanisms=PLAIN",
                "sasl.mechanism.inter.broker.protocol=GSSAPI: brokers log in",
            ),
            (
                "sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_plaintext.plain.sasl.server.callback.handler.class=X",
                "a Java class decides",
            ),
            (
                "sasl.enabled.mechanisms=PLAIN\nconnections.max.reauth.ms=1000",
                "does not ask clients to log in again",
            ),
        ] {
            let error = config(lines).unwrap_err();
            assert!(error.contains(part), "{lines}: {error}");
        }
    }

    #[test]
    fn listener_has_users_and_the_broker_its_own() {
        let lines = "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
                     listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                     required username=\"me\" password=\"hush\" user_me=\"hush\" user_a=\"b\";";
        let config = config(lines).unwrap();
        let sasl = config.sasl_of(&config.listeners[0]).unwrap();
        assert_eq!(sasl.users().collect::<Vec<_>>(), ["a", "me"]);
        assert_eq!(sasl.password_of("me"), Some("hush"));
        let security = config.read_peer_security().unwrap();
        assert_eq!(security.login.unwrap().user(), "me");
    }

    #[test]
    fn login_without_a_password_is_named() {
        let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        let lines = format!(
            "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
             {jaas}=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"me\";"
        );
        let error = config(&lines).unwrap().read_peer_security().unwrap_err();
        assert!(error.contains("it needs username"), "{error}");
        assert!(!error.contains("is missing"), "{error}");
    }

    #[test]
    fn no_error_has_a_password() {
        let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        let lines = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN";
        let config = config(&format!(
            "{lines}\n{jaas}=X required password=\"hush\" hush hush;"
        ))
        .unwrap();
        let error = config.read_peer_security().unwrap_err();
        assert!(
            error.starts_with(&format!("f, line 6: {jaas}=[hidden]: ")),
            "{error}"
        );
        assert!(!error.contains("hush"), "{error}");
        let shown = config.settings.warnings().join("\n") + &config.settings.in_force().join("\n");
        assert!(!shown.contains("hush"), "{shown}");
    }
}
