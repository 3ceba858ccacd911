//! Reasons for which a chain of certificates is refused, and their words.

use std::fmt;
use std::time::Duration;

use hyper::StatusCode;

use super::Usage;
use crate::SharedError;
use crate::tls::{FileError, NotCrl, format_date};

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
    #[error("is in a chain with too many possible paths: send the chain in order")]
    TooManyPaths,
    #[error("has too many names to compare with the nameConstraints of its authorities")]
    TooManyNames,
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
    Weak { what: Feature, key: &'static str },
    #[error("{0}, which is not safe: replace it")]
    Broken(Feature),
    #[error("{0}, which is not supported: replace it")]
    Unsupported(Feature),
    #[error("is self-signed, and the trust store does not have it")]
    SelfSigned,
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
    #[error("was revoked{}, according to {place}", format_revocation_date(*.since))]
    Revoked { since: i64, place: String },
    #[error("cannot be checked for revocation: {}", join(.0))]
    RevocationUnknown(Vec<Obstacle>),
    /// The caller fetches the list and asks again.
    #[error("cannot be checked for revocation: {url} was not fetched")]
    ListNotFetched { url: String },
}

/// An algorithm or a key for which a certificate is refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Feature {
    #[error("is signed with {0}")]
    Signature(&'static str),
    #[error("is signed with RSA-PSS with unusual hash functions")]
    UnusualPss,
    #[error("is signed with SHA-3 or another algorithm of NIST ({oid})")]
    NistSignature { oid: String },
    #[error("is signed with the algorithm {oid}")]
    OtherSignature { oid: String },
    #[error("has an RSA key of {bits} bits")]
    RsaKey { bits: usize },
    #[error("has a DSA key")]
    DsaKey,
    #[error("has a key on another curve than P-256, P-384 and P-521")]
    OtherCurve,
    #[error("has a key of the type {oid}")]
    OtherKey { oid: String },
}

/// A reason for which no list vouches for a certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error("its issuer is not known")]
    UnknownIssuer,
    #[error("the keyUsage of {signer} does not have cRLSign")]
    NoCrlSign { signer: String },
    #[error("{place} has no list of {issuer}")]
    NoList { place: String, issuer: String },
    #[error("it has no URL of a list in crlDistributionPoints")]
    NoUrl,
    #[error("the list in {place} {fault}")]
    List { place: String, fault: ListFault },
    #[error("{url} cannot be fetched: {error}")]
    Fetch { url: String, error: FetchError },
    #[error("the fetch of {url} was interrupted")]
    Interrupted { url: String },
    #[error("{0} other distribution points are in use")]
    TooManyUrls(usize),
}

fn join(obstacles: &[Obstacle]) -> String {
    let texts: Vec<String> = obstacles.iter().map(Obstacle::to_string).collect();
    texts.join(", and ")
}

/// The fault of a list of revoked certificates. Each text continues a sentence about that list.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ListFault {
    /// A rule for certificates applies to lists too.
    #[error(transparent)]
    Rule(#[from] Cause),
    #[error("is of another authority than {issuer}")]
    OtherIssuer { issuer: String },
    #[error("was not signed by {issuer}")]
    BadSignature { issuer: String },
    #[error("has no nextUpdate")]
    NoNextUpdate,
    #[error("is out of date since {}: renew it", format_date(*.next_update))]
    Expired { next_update: i64 },
    #[error("is not valid yet: compare the clocks")]
    NotYetValid,
    #[error("is for other certificates (issuingDistributionPoint)")]
    OtherScope,
    #[error("has only a part of the revoked certificates")]
    Partial,
    #[error("is a delta CRL")]
    Delta,
}

/// Failure of the fetch of a distribution point.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FetchError {
    #[error("only http: and file: are supported")]
    Scheme,
    #[error("the URL is malformed")]
    MalformedUrl,
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Request(SharedError),
    #[error(transparent)]
    Task(SharedError),
    #[error("no answer within {} s", .0.as_secs())]
    Timeout(Duration),
    #[error("the answer is {0}")]
    Status(StatusCode),
    #[error("it redirects to {url}, which is not an http: URL")]
    RedirectScheme { url: String },
    #[error("it redirects more than {0} times")]
    TooManyRedirects(usize),
    #[error("it {0}")]
    Content(NotCrl),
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

/// A list has the time 0 for a revocation that must hold with any clock.
fn format_revocation_date(since: i64) -> String {
    if since == 0 { String::new() } else { format!(" on {}", format_date(since)) }
}
