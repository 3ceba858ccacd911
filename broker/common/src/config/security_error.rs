//! Reasons for which the settings of TLS and SASL cannot be used. Each text names the line or the file to change.

use proto::sasl::Mechanism;
use proto_client::kafka_client::{InvalidLogin, Login};
use proto_security::jaas::JaasFileError;
use proto_security::kafka::ssl;
use proto_security::kerberos::KerberosError;
use proto_security::oauth::Problem;
use proto_security::tls::{Setting, TlsError};
use proto_status::check::Scope;

use super::sasl::{BETWEEN_BROKERS, MECHANISMS};
use super::settings::{ConfigError, Settings};

/// Fault in the protection of a listener, or of connections to other brokers. No text has the value of a secret key.
#[derive(Debug, thiserror::Error)]
pub enum SecurityError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    TlsKey(#[from] TlsKeyError),
    /// No single key is at fault.
    #[error("{place}: listeners={end_point}: {error}")]
    ListenerTls { place: String, end_point: String, error: Box<TlsError> },
    #[error("listener {listener}, for connections to other brokers: {error}")]
    PeerTls { listener: String, error: Box<TlsError> },
    #[error(transparent)]
    JaasFile(#[from] JaasFileError),
    #[error(transparent)]
    Kerberos(#[from] KerberosError),
    #[error("{place}: {key}: {problem}")]
    SaslKey { place: String, key: String, problem: Box<SaslProblem> },
    #[error(
        "{place}: GSSAPI of listener {listener} needs a keytab: write {key}={} required {}; or give that to the section \
         KafkaServer of the JAAS file in KAFKA_OPTS. Without Kerberos write {MECHANISMS}= and the mechanisms that \
         clients use",
        Login::jaas_template(Mechanism::Gssapi).0,
        Login::jaas_template(Mechanism::Gssapi).1
    )]
    NoKeytab { place: String, listener: String, key: String },
    #[error("{BETWEEN_BROKERS} is missing: listener {listener} needs it")]
    NoPeerMechanism { listener: String },
}

impl SecurityError {
    pub fn scope(&self) -> Scope {
        match self {
            // A JAAS file may stand in for this key.
            Self::Config(ConfigError::Missing { key, .. }) if key.ends_with("sasl.jaas.config") => {
                Scope::Machine
            }
            Self::Config(_) | Self::NoPeerMechanism { .. } => Scope::File,
            Self::TlsKey(key) if key.error.suspects() == [Setting::CipherSuites] => Scope::File,
            _ => Scope::Machine,
        }
    }
}

/// Fault of a key of SASL. No text has its value: a URL may have a secret.
#[derive(Debug, thiserror::Error)]
pub enum SaslProblem {
    #[error("-D{property} of {variable} forbids {class}")]
    ForbiddenModule { property: &'static str, variable: &'static str, class: String },
    /// The text has no class: a word that has slipped there may be a password.
    #[error(
        "a login module of this listener is a Java class that cannot be loaded, and it may decide who logs in: write {}",
        Login::jaas_template(*.0).0
    )]
    ForeignModule(Mechanism),
    #[error("{0}")]
    PastedText(&'static str),
    #[error(transparent)]
    Validator(Problem),
    #[error(transparent)]
    Login(InvalidLogin),
}

/// A key whose store, password, list or cipher suites cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{place}: {key}: {error}")]
pub struct TlsKeyError {
    place: String,
    key: String,
    error: Box<TlsError>,
}

impl TlsKeyError {
    /// Finds the key that has caused an error, or returns the error. `written` gives the full name of an `ssl.` key that
    /// has a value.
    pub(crate) fn find(
        settings: &Settings,
        error: TlsError,
        written: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, Box<TlsError>> {
        let mut keys = error.suspects().iter().flat_map(|one| ssl::keys_of(*one));
        let error = Box::new(error);
        let Some(key) = keys.find_map(|key| written(key)) else {
            return Err(error);
        };
        let place = settings.location_of(&key);
        Ok(Self { place, key, error })
    }
}
