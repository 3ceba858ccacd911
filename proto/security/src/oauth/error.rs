//! Reasons for which the settings of OAuth cannot be used, or an identity provider gives no answer.

use std::time::Duration;

use hyper::StatusCode;
use proto::sasl::UnsecuredOptionError;

use super::endpoint::{ALLOWED_URLS, MAX_BODY_BYTES, MAX_REDIRECTS};
use super::{Handler, token_source};
use crate::SharedError;
use crate::kafka::ssl::SslError;
use crate::tls::TlsError;

/// A key, and the fault of its value.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {problem}")]
pub struct InvalidKey {
    pub key: &'static str,
    pub problem: Problem,
}

/// Fault of a key or of an option. No text has the value, which may be a secret.
#[derive(Debug, thiserror::Error)]
pub enum Problem {
    #[error("write a number, 0 or more")]
    NotNumber,
    #[error("write a number, 1 or more")]
    Zero,
    #[error("{class} is a Java class that cannot be loaded: {} is built in", Handler::provider_class(.side))]
    UnknownClass { class: String, side: &'static str },
    #[error("{} counts only with {}", token_source::URL, Handler::provider_class("Login"))]
    UrlWithoutHandler,
    /// The text is the key or the option that asks for signed tokens.
    #[error(
        "{0} is set, but without this key the listener would accept unsigned tokens from any client: write {signed}, or \
         {unsigned} if you want that",
        signed = Handler::provider_class("Validator"),
        unsigned = Handler::unsecured_class("Validator")
    )]
    ChecksWithoutHandler(&'static str),
    #[error("it is missing, and {0}=false demands it")]
    Unverified(&'static str),
    #[error(
        "it needs clientId=\"ID\" and clientSecret=\"SECRET\", unless you set {} and {}",
        token_source::CLIENT_ID,
        token_source::CLIENT_SECRET
    )]
    NoClientCredentials,
    #[error("it is empty")]
    Empty,
    #[error(
        "only Kafka's DefaultJwtRetriever, its ClientCredentialsJwtRetriever for a server, and its FileJwtRetriever for a \
         file are built in"
    )]
    Retriever,
    #[error("a login with an assertion is not served: use a client secret, or a file with a token")]
    Assertion,
    #[error("each {prefix}NAME needs letters as NAME, not auth, and a value of ASCII")]
    Extension { prefix: &'static str },
    #[error(transparent)]
    Unsecured(UnsecuredOptionError),

    #[error("the URL of the identity provider is missing")]
    NoUrl,
    #[error("-D{ALLOWED_URLS} of {variable} does not list this URL")]
    UrlNotAllowed { variable: &'static str },
    #[error("write a URL that begins with https:, http: or file:")]
    Scheme,
    #[error("the URL is malformed")]
    MalformedUrl,
    #[error("remove user and password from the URL")]
    UserInUrl,
    #[error("https needs certificates to trust, and the system has none: add the option {option}")]
    NoTrustStore { option: &'static str },
    #[error("option {}: {}", .0.key(), .0)]
    SslOption(SslError),
    #[error(transparent)]
    Tls(Box<TlsError>),
    #[error(transparent)]
    KeyFile(KeysError),

    /// `place` is the option of Strimzi, with the variable that has it.
    #[error("{place}: {problem}")]
    StrimziOption { place: String, problem: Box<Self> },
    #[error("the option {name} is missing: {problem}")]
    MissingStrimziOption { name: String, problem: Box<Self> },
    #[error("oauth.{}: {}", .0.key(), .0)]
    StrimziSslOption(SslError),
    #[error("this option of Strimzi is not served: keep Apache's programs if you need it")]
    NotServed,
    #[error("only {0} is served")]
    FixedSwitch(bool),
    #[error("write true or false")]
    NotSwitch,
    #[error("write a whole number of seconds")]
    NotSeconds,
    #[error("write the URL of the identity provider")]
    NeedsUrl,
    #[error("write the issuer of the tokens, or oauth.check.issuer=\"false\"")]
    NeedsIssuer,
    #[error("oauth.check.audience needs it")]
    NeededForAudience,
    #[error("the identity provider issues tokens for it")]
    NeededForGrant,
    #[error("it needs {0}")]
    NeedsOption(&'static str),
    #[error("of JSONPath only the form ['a'].['b'] is served")]
    JsonPath,
    #[error("it must be 60 more than {0}")]
    ExpiresBefore(&'static str),
}

impl Problem {
    pub(super) fn of_key(self, key: &'static str) -> InvalidKey {
        InvalidKey { key, problem: self }
    }
}

/// Reason for which a provider's keys cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeysError {
    #[error(transparent)]
    Request(#[from] RequestError),
    #[error("{url} is not a JSON Web Key Set")]
    NotKeySet { url: String },
}

/// A request without a result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{url}: {cause}")]
pub struct RequestError {
    /// without its query, which may have a secret
    pub(super) url: String,
    pub(super) cause: RequestCause,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum RequestCause {
    #[error("the file has more than {MAX_BODY_BYTES} bytes")]
    LongFile,
    #[error("the file cannot be read: {0}")]
    UnreadableFile(SharedError),
    #[error(transparent)]
    Task(SharedError),
    #[error("cannot connect: {0}")]
    Unreachable(SharedError),
    #[error("cannot connect: {0}")]
    Untrusted(SharedError),
    #[error("the proxy {host}:{port}: {error}")]
    Proxy { host: String, port: u16, error: SharedError },
    /// `target` is without its query, which may have a secret.
    #[error("the redirect to {target:?} is not followed: {why}")]
    Redirect { target: String, why: RedirectRefusal },
    #[error("no answer within {} ms", .0.as_millis())]
    Timeout(Duration),
    #[error(transparent)]
    Http(SharedError),
    #[error("the answer cannot be read: {0}")]
    Body(SharedError),
    /// `details` are the error of RFC 6749, section 5.2.
    #[error("the answer is {status}{}", quote_each(.details))]
    Status { status: StatusCode, details: Vec<String> },
    #[error("the answer has no access_token")]
    NoAccessToken,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(super) enum RedirectRefusal {
    #[error("it is not a plain URL of the same scheme")]
    Target,
    #[error("the client's secret goes only to the configured host and port")]
    Secret,
    #[error("-D{ALLOWED_URLS} does not list this URL")]
    NotAllowed,
    #[error("{MAX_REDIRECTS} redirects have preceded it")]
    Count,
}

fn quote_each(texts: &[String]) -> String {
    texts.iter().map(|text| format!(", {text:?}")).collect()
}

impl RequestError {
    /// Whether another attempt has the same result.
    pub(super) fn is_final(&self) -> bool {
        use RequestCause::*;
        match &self.cause {
            LongFile | UnreadableFile(_) | Task(_) | Untrusted(_) | NoAccessToken => true,
            Redirect { .. } => true,
            Unreachable(_) | Proxy { .. } | Timeout(_) | Http(_) | Body(_) => false,
            Status { status, .. } => {
                let is_busy =
                    [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(status);
                !status.is_server_error() && !is_busy
            }
        }
    }
}

/// Reason for which a client has no token. `key` has the provider's URL.
#[derive(Debug, thiserror::Error)]
#[error("{key}: {error}")]
pub(super) struct NoToken {
    pub(super) key: &'static str,
    pub(super) error: RequestError,
}
