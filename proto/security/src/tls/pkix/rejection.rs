//! Reasons for which a chain of certificates is refused, and their words.

use std::fmt;

use super::Usage;
use crate::tls::format_date;

/// A refused chain. The text begins with `certificate CN=...`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rejection {
    /// subject of the chain's first certificate; empty if that cannot be read
    pub subject: String,
    /// subject of the authority that has the fault, unless the first certificate has it
    pub authority: Option<String>,
    pub cause: Cause,
}

/// The fault of one certificate. Each text continues a sentence about that certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error("is malformed and cannot be read")]
    Malformed,
    #[error("has a malformed extension {0}: replace it")]
    MalformedExtension(&'static str),
    #[error("comes with {count} certificates, and a chain may have up to {limit}")]
    TooManyLinks { count: usize, limit: usize },
    #[error("is out of date: its last day was {}", format_date(*.not_after))]
    Expired { not_after: i64 },
    #[error(
        "is not valid yet: it begins at {}, so compare the clocks of this machine and of the issuer",
        format_time(*.not_before)
    )]
    NotYetValid { not_before: i64 },
    #[error(
        "was signed by {issuer}, which is not in {place}: if you trust that authority, add its certificate, else this \
         is not a machine of yours"
    )]
    UnknownIssuer { issuer: String, place: String },
    #[error(
        "was signed by another {issuer} than the one in {place}: if you trust that one, add its certificate"
    )]
    BadSignature { issuer: String, place: String },
    #[error(
        "names another certificate of {issuer} in its authorityKeyIdentifier than the one in {place}: add that one"
    )]
    OtherIssuerCertificate { issuer: String, place: String },
    #[error(
        "has version 1 and does not span the dates of the certificate below it: send the chain in order"
    )]
    OutlivedOldRoot,
    #[error(
        "{what}, which is too weak: replace it, or set {key}=true on each program that checks it, until it is replaced"
    )]
    Weak { what: String, key: &'static str },
    #[error("{0}, which is not safe: replace it")]
    Broken(String),
    #[error("{0}, which is not supported: replace it")]
    Unsupported(String),
    #[error("may not sign certificates: its basicConstraints do not have CA:TRUE")]
    NotAuthority,
    #[error("may not sign certificates: its keyUsage does not have keyCertSign")]
    NoKeyCertSign,
    #[error("has more authorities below it than the pathlen of its basicConstraints allows")]
    PathTooLong,
    #[error("may not sign a handshake: its keyUsage does not have digitalSignature")]
    NoDigitalSignature,
    #[error("is not for this use: its extendedKeyUsage does not have {0}Auth")]
    ExtendedKeyUsage(Usage),
    #[error("is not for this use: its nsCertType does not have {0}")]
    NetscapeType(Usage),
    #[error("has the critical extension {0}, which is not supported")]
    CriticalExtension(String),
    #[error("has the name {name}, which the nameConstraints of {authority} do not allow")]
    NameNotAllowed { name: String, authority: String },
    #[error(
        "has no certificate policy that its authorities allow, and policyConstraints require one"
    )]
    NoPolicy,
    #[error("has critical certificatePolicies with a qualifier, which Java refuses too")]
    PolicyQualifier,
    #[error("maps anyPolicy in its policyMappings, which RFC 5280 forbids")]
    AnyPolicyMapped,
    #[error("was revoked on {}, according to {place}", format_date(*.since))]
    Revoked { since: i64, place: String },
    #[error("cannot be checked for revocation: {0}")]
    RevocationUnknown(String),
    /// The caller fetches the list and asks again.
    #[error("cannot be checked for revocation: {url} was not fetched")]
    ListNotFetched { url: String },
}

impl std::error::Error for Rejection {}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("certificate ")?;
        if !self.subject.is_empty() {
            write!(f, "{} ", self.subject)?;
        }
        if let Some(authority) = &self.authority {
            write!(f, "depends on the certificate {authority}, which ")?;
        }
        self.cause.fmt(f)
    }
}

fn format_time(seconds: i64) -> String {
    jiff::Timestamp::from_second(seconds).map_or_else(
        |_| format_date(seconds),
        |time| time.strftime("%Y-%m-%d %H:%M:%S UTC").to_string(),
    )
}
