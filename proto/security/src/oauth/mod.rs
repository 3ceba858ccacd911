//! OAuth 2.0 for the mechanism OAUTHBEARER: the parts that talk to an identity provider.
//!
//! | file | what it has | in Java |
//! | --- | --- | --- |
//! | `endpoint` | a `file:`, `http:` or `https:` URL, and requests to it | `HttpURLConnection` |
//! | `error` | faults of settings and of requests | |
//! | `key_set` | a provider's public keys, and signatures. Pure | `JsonWebKeySet` |
//! | `route` | the proxy for a URL, and the target of a redirect. Pure | `DefaultProxySelector` |
//! | `validator` | a listener's check of tokens, with keys that are kept current | `OAuthBearerValidatorCallbackHandler` |
//! | `token_source` | a client's tokens | `OAuthBearerLoginCallbackHandler` |
//! | `strimzi` | the options `oauth.*` as settings of those two | the handlers of strimzi-kafka-oauth |
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: it reads files and clocks, and starts its task"
)]

mod endpoint;
mod error;
mod key_set;
mod route;
mod strimzi;
mod token_source;
mod validator;

use std::time::Duration;

use proto::java::text::{is_word, trim};

pub use error::{InvalidKey, KeysError, Problem};
pub use key_set::KeySet;
pub use token_source::{TokenLogin, TokenSource};
pub use validator::{Rejection, Validator, ValidatorClass};

/// Package of Kafka's callback handlers.
const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";
const JAAS: &str = "sasl.jaas.config";

/// The callback handlers of each side: two of Kafka, and Strimzi's.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Handler {
    Unsecured,
    Provider,
    Strimzi,
}

impl Handler {
    /// Recognizes a class. `side` is `Login` or `Validator`. Kafka 3.1 to 3.3 have the providers' in `secured`.
    pub fn from_class(class: &str, side: &str) -> Option<Self> {
        if let (strimzi::VALIDATOR_CLASS, "Validator") | (strimzi::LOGIN_CLASS, "Login") =
            (class, side)
        {
            return Some(Self::Strimzi);
        }
        let name = class.strip_prefix(PACKAGE)?.strip_suffix("CallbackHandler")?;
        match name.strip_suffix(side)? {
            "OAuthBearer" | "secured.OAuthBearer" => Some(Self::Provider),
            "internals.unsecured.OAuthBearerUnsecured" => Some(Self::Unsecured),
            _ => None,
        }
    }

    /// The class for tokens without a signature.
    pub fn unsecured_class(side: &str) -> String {
        format!("{PACKAGE}internals.unsecured.OAuthBearerUnsecured{side}CallbackHandler")
    }

    /// The class that uses a provider.
    pub fn provider_class(side: &str) -> String {
        format!("{PACKAGE}OAuthBearer{side}CallbackHandler")
    }
}

/// Typed access to the keys of a client or a listener.
struct Keys<'a>(&'a mut dyn FnMut(&str) -> Option<String>);

impl Keys<'_> {
    fn text(&mut self, key: &str) -> Option<String> {
        let text = (self.0)(key)?;
        Some(trim(&text).to_owned()).filter(|text| !text.is_empty())
    }

    /// Whether a key is set, even to an empty text.
    fn is_written(&mut self, key: &str) -> bool {
        (self.0)(key).is_some()
    }

    fn number(&mut self, key: &'static str, default: f64) -> Result<f64, InvalidKey> {
        let number = self.text(key).map_or(Ok(default), |text| text.parse());
        let number = number.ok().filter(|n| n.is_finite() && *n >= 0.0);
        number.ok_or(Problem::NotNumber.of_key(key))
    }

    fn switch(&mut self, key: &'static str) -> Result<Option<bool>, InvalidKey> {
        match self.text(key) {
            None => Ok(None),
            Some(word) if is_word(&word, "true") => Ok(Some(true)),
            Some(word) if is_word(&word, "false") => Ok(Some(false)),
            Some(_) => Err(Problem::NotSwitch.of_key(key)),
        }
    }

    fn millis(&mut self, key: &'static str, default: f64) -> Result<Duration, InvalidKey> {
        Ok(Duration::from_millis(self.number(key, default)? as u64))
    }

    /// The first and the longest wait between two attempts.
    fn backoff(
        &mut self,
        first: &'static str,
        max: &'static str,
    ) -> Result<(Duration, Duration), InvalidKey> {
        let first = self.millis(first, 100.0)?.max(Duration::from_millis(1));
        Ok((first, self.millis(max, 10_000.0)?.max(first)))
    }

    /// Returns `None` if the key names no class.
    fn handler(
        &mut self,
        key: &'static str,
        side: &'static str,
    ) -> Result<Option<Handler>, InvalidKey> {
        let Some(class) = self.text(key) else {
            return Ok(None);
        };
        let handler = Handler::from_class(&class, side);
        handler.map(Some).ok_or_else(|| Problem::UnknownClass { class, side }.of_key(key))
    }
}

#[cfg(test)]
mod tests;
