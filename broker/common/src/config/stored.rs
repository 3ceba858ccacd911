//! Settings of TLS, SASL and the authorizer that `kafka-configs` has stored in `/config/brokers`. They are read once, at
//! the start, and outrank `server.properties`. Mirrors DynamicBrokerConfig.initialize and fromPersistentProps.

use std::collections::BTreeMap;

use proto::java::text::{is_word, trim};
use proto_security::password_encoder::{self, Parameters};

use super::authorizer::{self, AccessRules};
use super::broker::KafkaConfig;
use super::def::{Key, Kind, Status, Update};
use super::keys;
use super::providers::Providers;
use super::settings::{ConfigError, Settings, Source, strip_listener_prefix};

type Configs = BTreeMap<String, String>;

pub const SECRET: &str = "password.encoder.secret";
const PROVIDERS: &str = "config.providers";
const OLD_SECRET: &str = "password.encoder.old.secret";

/// Keys that say which listeners a broker has. They apply only in the znode of one broker.
pub const LISTENER_KEYS: [&str; 3] =
    ["listeners", "advertised.listeners", "listener.security.protocol.map"];

/// Reason for which a password cannot be stored. `name` is its key.
#[derive(Debug, thiserror::Error)]
pub enum EncryptError {
    #[error("{SECRET} must be specified to update {name}")]
    NoSecret { name: String },
    #[error("{0} is not a number")]
    NotNumber(&'static str),
    #[error("{name} cannot be encrypted: {error}")]
    Encoder { name: String, error: password_encoder::Error },
}

#[derive(Debug, thiserror::Error)]
enum DecryptError {
    #[error("it is encrypted, and {0} is not set")]
    NoSecret(&'static str),
    #[error(transparent)]
    Encoder(#[from] password_encoder::Error),
}

/// A change of an address, or of a key of TLS or SASL, that a running broker cannot put in force.
#[derive(Debug, thiserror::Error)]
#[error(
    "{name} cannot be changed while this broker runs: {}{}",
    if *.is_stored { CHANGE_STORED } else { CHANGE_IN_FILE },
    if .name.contains("ssl.") { ". Changed key stores are read without that" } else { "" }
)]
pub struct NeedsRestart {
    pub name: String,
    pub is_stored: bool,
}

const CHANGE_STORED: &str = "stop the broker, and change it with kafka-configs.sh --zookeeper";
const CHANGE_IN_FILE: &str = "write it to server.properties and start the broker again";

/// Whether a stored key counts only with a listener in front (SslConfigs.RECONFIGURABLE_CONFIGS).
pub fn needs_listener(name: &str) -> bool {
    let of_stores = ["ssl.keystore.", "ssl.truststore.", "ssl.key.password"];
    of_stores.iter().any(|begin| name.starts_with(begin)) && keys::broker_key(name).is_some()
}

fn is_of_store(name: &str) -> bool {
    needs_listener(strip_listener_prefix(name).unwrap_or(name))
}

/// Whether the value of a key is stored encrypted.
pub fn is_password(name: &str) -> bool {
    keys::broker_keys().any(|key| key.kind == Kind::Password && name.ends_with(key.name))
}

/// Whether a stored key is about TLS or SASL and has no effect on Apache's broker either.
pub fn is_ignored(name: &str) -> bool {
    let is_fixed = |key: &Key| key.status == Status::Protection && key.update == Update::ReadOnly;
    needs_listener(name) || keys::broker_key(name).is_some_and(is_fixed)
}

/// Whether a stored key can change which clients a listener admits.
pub fn is_protection(name: &str) -> bool {
    let protects = |key: &Key| match key.status {
        Status::Protection => true,
        Status::JavaClass => key.update == Update::PerBroker,
        _ => false,
    };
    let key = keys::broker_key(strip_listener_prefix(name).unwrap_or(name));
    key.is_some_and(protects) && !is_ignored(name)
}

/// Encrypts a password. `get` gives the keys `password.encoder.*`.
pub fn encrypt<'a>(
    name: &str,
    password: &str,
    get: impl Fn(&str) -> Option<&'a str>,
) -> Result<String, EncryptError> {
    let text = |key: &str| get(key).map(trim).filter(|text| !text.is_empty());
    let secret = text(SECRET).ok_or_else(|| EncryptError::NoSecret { name: name.to_owned() })?;
    let number = |key: &'static str, default: u32| match text(key) {
        Some(text) => text.parse().map_err(|_| EncryptError::NotNumber(key)),
        None => Ok(default),
    };

    let default = Parameters::default();
    let parameters = Parameters {
        cipher: text("password.encoder.cipher.algorithm").unwrap_or(default.cipher),
        key_factory: text("password.encoder.keyfactory.algorithm").unwrap_or(default.key_factory),
        key_bits: number("password.encoder.key.length", default.key_bits)?,
        iterations: number("password.encoder.iterations", default.iterations)?,
    };
    password_encoder::encode(password, secret, &parameters)
        .map_err(|error| EncryptError::Encoder { name: name.to_owned(), error })
}

/// The name of a key, then its less specific forms: without the mechanism, and without the listener.
fn forms_of(name: &str) -> Vec<String> {
    let mut forms = vec![name.to_owned()];
    if let (Some(listener), Some(key)) = (listener_of(name), strip_listener_prefix(name)) {
        forms.extend([format!("listener.name.{listener}.{key}"), key.to_owned()]);
    }
    forms.dedup();
    forms
}

fn listener_of(name: &str) -> Option<&str> {
    Some(name.strip_prefix("listener.name.")?.split_once('.')?.0)
}

impl Settings {
    /// The text of a key of TLS or SASL that is in force: the one that was stored at the start, or else the file's.
    pub(super) fn protection_text(&self, name: &str) -> Option<&str> {
        let stored = self.stored.get(name).map(String::as_str);
        stored.or_else(|| self.text_in(Source::Static, name))
    }

    /// Returns these settings with the key stores and trust stores that their providers supply now.
    pub(super) fn with_fresh_stores(&self) -> Result<Self, ConfigError> {
        let providers = Providers::new(|key| self.text_in(Source::Static, key));
        let providers = providers.map_err(|(key, why)| self.invalid_value_error(&key, why))?;

        let mut fresh = self.clone();
        for (name, text) in self.with_variables.iter().filter(|(name, _)| is_of_store(name)) {
            let expanded =
                providers.expand(text).map_err(|why| self.invalid_value_error(name, why))?;
            fresh.stored.insert(name.clone(), expanded.unwrap_or_else(|| text.clone()));
        }
        Ok(fresh)
    }

    /// Names of the stored keys of TLS and SASL that are in force.
    pub fn stored_names(&self) -> Vec<&str> {
        self.stored.keys().map(String::as_str).collect()
    }

    /// Encrypts a password with the secret of this broker.
    pub fn encrypt(&self, name: &str, password: &str) -> Result<String, EncryptError> {
        encrypt(name, password, |key| self.text_in(Source::Static, key))
    }

    fn decrypt(&self, encoded: &str, secret: &'static str) -> Result<String, DecryptError> {
        let text = self.text_in(Source::Static, secret);
        let text = text.ok_or(DecryptError::NoSecret(secret))?;
        Ok(password_encoder::decode(encoded, trim(text))?)
    }

    /// Encrypts those passwords with the current secret that have the old one. Returns whether there were any.
    pub fn replace_old_secret(&self, configs: &mut Configs) -> Result<bool, EncryptError> {
        let mut is_changed = false;
        for (name, text) in configs.iter_mut().filter(|(name, _)| is_password(name)) {
            if let Ok(password) = self.decrypt(text, OLD_SECRET) {
                *text = self.encrypt(name, &password)?;
                is_changed = true;
            }
        }
        Ok(is_changed)
    }

    /// Whether this is `ssl.client.auth` of a listener with logins, which does not inherit the general value.
    fn is_client_auth_of_sasl(&self, name: &str) -> bool {
        if !name.ends_with(".ssl.client.auth") {
            return false;
        }

        listener_of(name).is_some_and(|listener| {
            let map = self.text("listener.security.protocol.map");
            let pairs = map.into_iter().flat_map(|(map, _)| map.split(','));
            let mut pairs = pairs.filter_map(|pair| pair.split_once(':'));
            let mapped = pairs.find(|(name, _)| is_word(trim(name), listener));
            is_word(mapped.map_or(listener, |(_, protocol)| trim(protocol)), "SASL_SSL")
        })
    }

    /// Refuses to store (`Some`) or to delete (`None`) a key of TLS or SASL if the listeners would have to change. The
    /// request would report a protection that is not in force.
    pub fn check_protection_change(
        &self,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), NeedsRestart> {
        let forms = forms_of(name);

        // A request repeats the variable of a store in order to have it read again.
        let in_force = forms.iter().find(|form| self.protection_text(form).is_some());
        let written = in_force.and_then(|form| self.with_variables.get(form));
        if is_of_store(name) && written.is_some_and(|text| value.map(trim) == Some(trim(text))) {
            return Ok(());
        }

        let general = if self.is_client_auth_of_sasl(name) {
            None
        } else {
            forms[1..].iter().find_map(|form| self.protection_text(form))
        };
        let default = self.text_in(Source::Default, strip_listener_prefix(name).unwrap_or(name));
        let inherited = general.or(default);
        let now = self.protection_text(name).or(inherited);
        let next = value.or(self.text_in(Source::Static, name)).or(inherited);
        if now.map_or("", trim) == next.map_or("", trim) {
            return Ok(());
        }
        Err(NeedsRestart { name: name.to_owned(), is_stored: self.stored.contains_key(name) })
    }
}

impl KafkaConfig {
    /// Puts the stored keys of TLS, SASL and the authorizer in force, after [`Self::with_dynamic`] has added the others.
    /// `default` is the znode of all brokers, and `configs` is this broker's. Returns a warning for each one that Apache's broker ignores too.
    pub fn adopt_stored(
        &mut self,
        default: &Configs,
        configs: &Configs,
    ) -> Result<Vec<String>, ConfigError> {
        let settings = &self.settings;
        let refuse = |name: &str, why: &str| ConfigError::Stored {
            key: name.to_owned(),
            problem: why.to_owned(),
        };

        // `with_dynamic` leaves out what is invalid, and the file's listeners may admit more clients
        for name in LISTENER_KEYS {
            if configs.get(name) != settings.dynamic_broker().get(name) {
                return Err(refuse(name, "this broker cannot serve these listeners"));
            }
        }

        let providers = Providers::new(|key| settings.text_in(Source::Static, key));
        let providers = providers.map_err(|(key, why)| settings.invalid_value_error(&key, why))?;
        let mut stored = Configs::new();
        let mut with_variables = settings.with_variables.clone();
        let mut warnings = Vec::new();
        for (name, text) in configs {
            let is_in_clear = is_password(name) && !password_encoder::is_encoded(text);
            if is_in_clear || is_ignored(name) {
                let why = if is_in_clear {
                    "it is not encrypted, so delete it and choose a new password"
                } else if needs_listener(name) {
                    "it needs listener.name.NAME. in front"
                } else {
                    "it applies only in server.properties"
                };
                warnings.push(format!("the stored {name} has no effect: {why}"));
                continue;
            }

            let is_served = |listener: &str| {
                let mut points = self.listeners.iter();
                points.any(|point| point.name.to_lowercase() == listener)
            };
            if !is_protection(name) || !listener_of(name).is_none_or(is_served) {
                continue;
            }

            let text = if is_password(name) {
                settings.decrypt(text, SECRET).map_err(|why| refuse(name, &why.to_string()))?
            } else {
                text.clone()
            };
            let expanded = providers.expand(&text).map_err(|why| refuse(name, &why))?;
            with_variables.remove(name);
            if expanded.is_some() {
                with_variables.insert(name.clone(), text.clone());
            }
            stored.insert(name.clone(), expanded.unwrap_or(text));
        }

        for name in authorizer::STORED_KEYS {
            if let Some(text) = configs.get(name).or(default.get(name)) {
                let expanded = providers.expand(text).map_err(|why| refuse(name, &why))?;
                stored.insert(name.to_owned(), expanded.unwrap_or_else(|| text.clone()));
            }
        }

        self.settings.stored = stored;
        self.settings.with_variables = with_variables;
        // Stored providers would let a request choose the files that the broker reads. Without them, a variable would
        // become a password or a user as it is written.
        let settings = &self.settings;
        let has_variable =
            |name| settings.protection_text(name).is_some_and(|text| text.contains("${"));
        let has_providers = [default, configs].iter().any(|layer| layer.contains_key(PROVIDERS));
        if has_providers && settings.names().into_iter().any(has_variable) {
            return Err(refuse(
                PROVIDERS,
                "providers apply only in server.properties, so write their keys there",
            ));
        }

        self.access = AccessRules::read(settings)?;
        Ok(warnings)
    }
}
