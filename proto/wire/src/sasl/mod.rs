//! SASL mechanisms, the client's and the server's side of each.
//!
//! All are pure state machines. Nonces and the time are arguments. A server's side returns the user name that the
//! client claims, and continues with the credential that the caller has looked up.

pub mod digest_md5;
mod error;
pub mod jwt;
pub mod oauthbearer;
pub mod plain;
pub mod scram;
pub mod strimzi;
mod unsecured_jws;

use std::borrow::Cow;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq;

pub use error::{BearerError, DigestError, SaslError, ScramError, TokenRefusal, UnsecuredRefusal};
pub use unsecured_jws::{UnsecuredLogin, UnsecuredOptionError, UnsecuredValidator};

/// Mechanisms of Kafka's listeners.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mechanism {
    Plain,
    Scram(scram::Mechanism),
    OauthBearer,
    /// Kerberos. Its exchange needs a library, and is in `proto_security::kerberos`.
    Gssapi,
}

impl Mechanism {
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(scram::Mechanism::Sha256),
        Self::Scram(scram::Mechanism::Sha512),
        Self::OauthBearer,
        Self::Gssapi,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => plain::MECHANISM,
            Self::Scram(mechanism) => mechanism.name(),
            Self::OauthBearer => oauthbearer::MECHANISM,
            Self::Gssapi => "GSSAPI",
        }
    }

    pub fn by_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

/// A nonce that every mechanism here can send, from bytes that have to be random.
pub fn nonce(random: &[u8; 24]) -> String {
    STANDARD.encode(random)
}

/// Compares in constant time for slices of one length.
pub fn constant_time_eq(a: &[u8], b: &[u8]) -> bool {
    a.ct_eq(b).into()
}

/// The message as text, as Java reads it: what is no UTF-8 becomes U+FFFD.
fn lossy_text(message: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(message)
}

/// Checks that a client's name for the identity that it wants is the one that it has.
fn check_authzid(authzid: &str, user: &str) -> Result<(), SaslError> {
    if authzid.is_empty() || authzid == user {
        return Ok(());
    }
    Err(SaslError::OtherAuthzid)
}

#[cfg(test)]
mod tests;
