//! The checks of a peer that rustls asks for: its chain, by the rules of `pkix`, and its signature of the handshake.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    SignatureScheme,
};

use super::certificate::{Fields, Summary, describe_hosts, describe_needed_name};
use super::error::FileError;
use super::pkix::signature::{Algorithm, Curve, Hash, PublicKey};
use super::pkix::{Cause, Fetched, Points, Rejection, Trust, Usage, WeakAlgorithms};
use super::revocation::{Fetcher, Revocation};
use super::{keys, name};

/// Reason for which a peer's certificate is refused. Each text continues a sentence that begins with the peer.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Untrusted {
    #[error("its {0}")]
    Chain(Box<Rejection>),
    #[error("its handshake was not signed with the key of its certificate {subject}")]
    Signature { subject: String },
    #[error(
        "its certificate {subject} is not for {host}, but for {}: use one of these, or make a certificate with {} \
         in its subjectAltName",
        describe_hosts(.names),
        describe_needed_name(.host)
    )]
    OtherHost { subject: String, host: String, names: Vec<String> },
}

impl Untrusted {
    /// The reason inside an error of rustls.
    pub(super) fn find_in(error: &Error) -> Option<Self> {
        match error {
            Error::InvalidCertificate(CertificateError::Other(other)) => {
                other.0.downcast_ref().cloned()
            }
            _ => None,
        }
    }
}

impl From<Untrusted> for Error {
    fn from(reason: Untrusted) -> Self {
        CertificateError::Other(OtherError(Arc::new(reason))).into()
    }
}

/// Lists that one chain may need: its links may each name several distribution points.
const MAX_FETCHES: usize = 16;

/// Bytes of the names in a request for a certificate. Java reads handshake messages of up to 32 KB.
const MAX_AUTHORITIES_BYTES: usize = (32 << 10) - 256;

/// Returns the names that a server sends when it asks for a certificate, or none if they do not fit. A client may then
/// show any certificate, while a part of the list would exclude the clients of the other authorities.
fn list_authorities(trusted: &[CertificateDer<'_>]) -> Vec<DistinguishedName> {
    let mut seen = HashSet::new();
    let subjects = trusted.iter().filter_map(|der| Some(Fields::read(der)?.subject));
    let subjects: Vec<&[u8]> = subjects.filter(|subject| seen.insert(*subject)).collect();
    if subjects.iter().map(|subject| 2 + subject.len()).sum::<usize>() > MAX_AUTHORITIES_BYTES {
        return Vec::new();
    }
    subjects.into_iter().map(|subject| subject.to_vec().into()).collect()
}

/// Judges peers by a trust store and the lists of revoked certificates.
#[derive(Debug)]
pub(super) struct PeerCheck {
    trust: Trust,
    /// names of the trusted certificates, by which a client chooses its key
    subjects: Vec<DistinguishedName>,
    /// `None` where distribution points are not used
    fetcher: Option<Fetcher>,
}

impl PeerCheck {
    pub(super) fn new(
        place: String,
        trusted: Vec<CertificateDer<'static>>,
        weak: WeakAlgorithms,
        revocation: &Revocation,
    ) -> Result<Self, FileError> {
        Ok(Self {
            subjects: list_authorities(&trusted),
            trust: Trust::new(place, trusted, weak).with_crls(revocation.read_file()?),
            fetcher: revocation.uses_distribution_points.then(Fetcher::default),
        })
    }

    /// A sentence for each list of the file that ends soon, or has ended.
    pub(super) fn list_warnings(&self, now: i64) -> Vec<String> {
        let lists = self.trust.crls().iter();
        lists.filter_map(|list| list.expiry_warning(now)).collect()
    }

    /// The check inside a handshake, which cannot wait. A chain whose lists are not at hand passes here, and
    /// [`Self::finish`] decides.
    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: Usage,
    ) -> Result<(), Error> {
        let chain = [std::slice::from_ref(leaf), intermediates].concat();
        let verdict = self.verify_without_fetch(&chain, usage, seconds(now));
        verdict.map_err(|rejection| Untrusted::Chain(Box::new(rejection)).into())
    }

    /// Judges a chain by the lists that are at hand.
    pub(super) fn verify_without_fetch(
        &self,
        chain: &[CertificateDer<'_>],
        usage: Usage,
        now: i64,
    ) -> Result<(), Rejection> {
        let cached = |url: &str| self.fetcher.as_ref()?.cached(url);
        let points = self.fetcher.is_some().then_some(&cached as Points<'_>);
        match self.trust.verify_with_points(chain, usage, now, points) {
            Err(rejection) if !matches!(rejection.cause, Cause::ListNotFetched { .. }) => {
                Err(rejection)
            }
            _ => Ok(()),
        }
    }

    /// Completes the check after the handshake, before any content is read or written. By then the peer has proved
    /// that it has the key, so a copied certificate causes no fetch.
    pub(super) async fn finish(
        self: Arc<Self>,
        chain: &[CertificateDer<'static>],
        usage: Usage,
    ) -> Result<(), Error> {
        if chain.is_empty() {
            return Ok(());
        }
        let Some(fetcher) = &self.fetcher else {
            return Ok(());
        };

        let mut fetched: HashMap<String, Fetched> = HashMap::new();
        loop {
            let check = self.clone();
            let chain = chain.to_vec();
            let known = fetched.clone();
            // The first use of a long list takes a while.
            let verdict = tokio::task::spawn_blocking(move || {
                let cached = |url: &str| check.fetcher.as_ref()?.cached(url);
                let points = |url: &str| known.get(url).cloned().or_else(|| cached(url));
                let now = seconds(UnixTime::now());
                (check.trust).verify_with_points(&chain, usage, now, Some(&points))
            });
            let verdict = verdict.await.map_err(|e| Error::General(e.to_string()))?;
            let Err(rejection) = verdict else {
                return Ok(());
            };

            match rejection.cause {
                Cause::ListNotFetched { url } if fetched.len() < MAX_FETCHES => {
                    let list = fetcher.fetch(&url).await;
                    fetched.insert(url, list);
                }
                _ => return Err(Untrusted::Chain(Box::new(rejection)).into()),
            }
        }
    }

    /// Whether the peer has the private key of its certificate.
    fn check_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
        is_tls13: bool,
    ) -> Result<HandshakeSignatureValid, Error> {
        let fields = Fields::read(certificate).ok_or(CertificateError::BadEncoding)?;
        let key = PublicKey::read(fields.public_key).map_err(|_| CertificateError::BadEncoding)?;
        let algorithm = keys::algorithm_of(signed.scheme)
            .filter(|algorithm| algorithm.check_strength(self.trust.weak()).is_ok())
            .filter(|algorithm| !is_tls13 || is_allowed_in_tls13(key, *algorithm))
            .ok_or(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme)?;
        if key.verifies(algorithm, message, signed.signature()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(Untrusted::Signature { subject: name::format_name(fields.subject) }.into())
        }
    }

    /// Peers also read the list as the algorithms that their certificates may have.
    fn schemes(&self) -> Vec<SignatureScheme> {
        let schemes = keys::SCHEMES.into_iter();
        let allowed = schemes.filter(|(_, how)| how.check_strength(self.trust.weak()).is_ok());
        allowed.map(|(scheme, _)| scheme).collect()
    }
}

/// RFC 8446, 4.4.3: no PKCS1, and one hash for each curve.
fn is_allowed_in_tls13(key: PublicKey<'_>, algorithm: Algorithm) -> bool {
    match (key, algorithm) {
        (PublicKey::Ec(curve, _), Algorithm::Ecdsa(hash)) => matches!(
            (curve, hash),
            (Curve::P256, Hash::Sha256) | (Curve::P384, Hash::Sha384) | (Curve::P521, Hash::Sha512)
        ),
        (_, algorithm) => !matches!(algorithm, Algorithm::Pkcs1(_)),
    }
}

fn seconds(time: UnixTime) -> i64 {
    i64::try_from(time.as_secs()).unwrap_or(i64::MAX)
}

/// Checks the certificates of clients.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trust: Arc<PeerCheck>,
    /// clients without a certificate are served too
    pub(super) is_optional: bool,
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        !self.is_optional
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.trust.subjects
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let usage = Usage::Client;
        let checked = self.trust.check(leaf, intermediates, now, usage);
        checked.map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_signature(message, certificate, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_signature(message, certificate, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.schemes()
    }
}

/// Checks the certificates of servers.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) trust: Arc<PeerCheck>,
    pub(super) checks_names: bool,
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let usage = Usage::Server;
        self.trust.check(leaf, intermediates, now, usage)?;
        let host = host.to_str();
        let fields = Fields::read(leaf).ok_or(CertificateError::BadEncoding)?;
        if self.checks_names && !fields.matches_host(&host) {
            return Err(Untrusted::OtherHost {
                subject: name::format_name(fields.subject),
                host: host.into_owned(),
                names: Summary::parse(leaf).map_or_else(Vec::new, |summary| summary.names),
            }
            .into());
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_signature(message, certificate, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.check_signature(message, certificate, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.schemes()
    }
}
