//! Reasons for which a client's login ends without a principal. The texts are for the log: a client gets at most the
//! text of a public [`SaslError`].

use std::time::Duration;

use broker_common::security::Principal;
use proto::buf::ReadError;
use proto::kafka::{ApiKey, Str};
use proto::sasl::{SaslError, TokenRefusal, scram};
use proto_security::SharedError;
use proto_security::kerberos::{KerberosError, NameError};
use proto_security::oauth::KeysError;

#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    #[error("it did not send its next message within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("it reads no answers")]
    NotReading,
    #[error("a message of {size} bytes, more than sasl.server.max.receive.size={max}")]
    LongMessage { size: usize, max: usize },
    #[error(
        "a TLS hello: this listener has no TLS (set security.protocol=SASL_PLAINTEXT in the client)"
    )]
    TlsHello,
    /// The frame or the header of a message cannot be read.
    #[error(transparent)]
    Framing(SharedError),
    #[error(
        "its first message is not a request of Kafka's: clients of 0.9 begin so, which have only Kerberos (GSSAPI)"
    )]
    NotRequest,
    #[error("{key} v{version} is not served")]
    Version { key: ApiKey, version: i16 },
    #[error("{key} v{version}: {error}")]
    MalformedRequest { key: ApiKey, version: i16, error: ReadError },
    #[error("a request of ApiVersions that only brokers send")]
    RequestOfBroker,
    #[error(
        "it sent {0} without a login: set security.protocol, sasl.mechanism and sasl.jaas.config in the client"
    )]
    NoLogin(ApiKey),
    #[error("it sent {0} before its login was done")]
    EarlyRequest(ApiKey),
    #[error("no answer")]
    UnencodableAnswer,
    /// `holder` is the listener, or the session that the login renews.
    #[error(
        "it wants {}, and {holder} has {}: set sasl.mechanism in the client",
        quote_for_log(.wanted),
        .served.join(", ")
    )]
    Mechanism { wanted: Str, holder: &'static str, served: Vec<Str> },
    #[error("its session is that of {}", quote_for_log(.0.as_str()))]
    OtherPrincipal(Principal),

    #[error(transparent)]
    Exchange(SaslError),
    #[error("invalid credentials")]
    NoVerifier,
    #[error("sasl.jaas.config has no such user")]
    UnknownUser,
    #[error("wrong password")]
    WrongPassword,
    #[error("ZooKeeper has no {} credential of this user", .0.name())]
    NoCredential(scram::Mechanism),
    #[error("user or password is unknown, and may be new: there is no connection to ZooKeeper")]
    NoZooKeeper,
    #[error("delegation tokens need delegation.token.secret.key")]
    NoTokenSecret,
    #[error("there is no such delegation token")]
    UnknownToken,
    #[error("the delegation token has expired")]
    ExpiredToken,
    #[error("wrong HMAC, or brokers differ in delegation.token.secret.key")]
    WrongHmac,
    #[error(transparent)]
    Bearer(TokenRefusal),
    #[error("the key of its token is unknown, and may be new: {0}")]
    NoSigningKeys(KeysError),
    #[error(transparent)]
    Kerberos(KerberosError),
    #[error("{0}: see sasl.kerberos.principal.to.local.rules")]
    KerberosName(NameError),
    #[error("the system has no random numbers")]
    NoRandomness,
    #[error("the broker is stopping")]
    Stopping,
}

/// A stranger's text for the log.
pub(super) fn quote_for_log(text: &str) -> String {
    const MAX_CHARS: usize = 100;
    format!("{:?}", text.chars().take(MAX_CHARS).collect::<String>())
}
