//! Verification of certificates by Java's rules (JDK: `PKIXValidator`, `EndEntityChecker`): a certificate that lies in the trust
//! store itself is trusted as it is; any other needs a chain to an authority there.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    CertificateDer, ServerName, SubjectPublicKeyInfoDer, TrustAnchor, UnixTime,
};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, PeerMisbehaved,
    SignatureScheme,
};
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity};

use super::certificate::{Fields, Summary};
use super::name;

/// Why a certificate was refused, for the log; the end of a sentence that begins with the peer.
#[derive(Debug)]
pub(super) struct Untrusted(pub(super) String);

impl fmt::Display for Untrusted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Untrusted {}

fn untrusted_error(why: String) -> Error {
    Error::InvalidCertificate(CertificateError::Other(OtherError(Arc::new(Untrusted(
        why,
    )))))
}

/// The content of a trust store.
#[derive(Debug)]
pub(super) struct Trust {
    /// where it was read, for messages
    place: String,
    certificates: HashSet<CertificateDer<'static>>,
    authorities: Vec<CertificateDer<'static>>,
    anchors: Vec<TrustAnchor<'static>>,
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    pub(super) fn new(
        place: String,
        certificates: Vec<CertificateDer<'static>>,
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Self {
        // Otherwise the owner of a trusted certificate that is not an authority's could issue further certificates.
        let is_authority = |der: &&CertificateDer<'static>| {
            Fields::read(der).is_some_and(|fields| fields.is_authority())
        };
        let authorities: Vec<_> = certificates.iter().filter(is_authority).cloned().collect();
        let anchor = |der| {
            webpki::anchor_from_trusted_cert(der)
                .ok()
                .map(|a| a.to_owned())
        };
        let subject = |der| Some(DistinguishedName::from(Fields::read(der)?.subject.to_vec()));
        Self {
            place,
            anchors: authorities.iter().filter_map(anchor).collect(),
            subjects: certificates.iter().filter_map(|der| subject(der)).collect(),
            authorities,
            certificates: certificates.into_iter().collect(),
            algorithms,
        }
    }

    fn check(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        usage: KeyUsage,
    ) -> Result<(), Error> {
        if self.certificates.contains(leaf) {
            return Ok(());
        }
        let Some(fields) = Fields::read(leaf) else {
            return Err(CertificateError::BadEncoding.into());
        };
        let checked = match EndEntityCert::try_from(leaf) {
            Ok(certificate) => certificate
                .verify_for_usage(
                    self.algorithms.all,
                    &self.anchors,
                    intermediates,
                    now,
                    usage,
                    None,
                    None,
                )
                .map(drop),
            Err(webpki::Error::UnsupportedCertVersion) => self.check_old(&fields, now),
            Err(error) => Err(error),
        };
        checked.map_err(|error| untrusted_error(self.explain_error(leaf, &error)))
    }

    /// A certificate of version 1, which openssl makes where no extensions are asked for. An authority of the store
    /// must have signed it.
    fn check_old(&self, leaf: &Fields<'_>, now: UnixTime) -> Result<(), webpki::Error> {
        let now_seconds = i64::try_from(now.as_secs()).unwrap_or(i64::MAX);
        if leaf.version != 0 {
            return Err(webpki::Error::UnsupportedCertVersion);
        }
        if now_seconds < leaf.not_before || now_seconds > leaf.not_after {
            let time = |seconds| {
                let seconds = u64::try_from(seconds).unwrap_or(0);
                UnixTime::since_unix_epoch(std::time::Duration::from_secs(seconds))
            };
            return Err(webpki::Error::CertExpired {
                time: now,
                not_after: time(leaf.not_after),
            });
        }
        let issuers = self.authorities.iter().filter_map(|der| Fields::read(der));
        for issuer in issuers.filter(|issuer| issuer.subject == leaf.issuer) {
            let key = SubjectPublicKeyInfoDer::from(issuer.public_key);
            let key = RawPublicKeyEntity::try_from(&key)?;
            let algorithms = self.algorithms.all.iter();
            let mut fitting =
                algorithms.filter(|one| one.signature_alg_id().as_ref() == leaf.algorithm);
            if fitting.any(|one| {
                key.verify_signature(*one, leaf.signed, leaf.signature)
                    .is_ok()
            }) {
                return Ok(());
            }
        }
        Err(webpki::Error::UnknownIssuer)
    }

    fn explain_error(&self, leaf: &CertificateDer<'_>, error: &webpki::Error) -> String {
        let Some(summary) = Summary::parse(leaf) else {
            return format!("its certificate cannot be read: {error}");
        };
        let Summary {
            subject,
            issuer,
            not_after,
            ..
        } = summary;
        let why = match error {
            webpki::Error::CertExpired { .. } => {
                format!("is out of date: its last day was {}", super::format_date(not_after))
            }
            webpki::Error::CertNotValidYet { .. } => {
                "is not valid yet: compare the clocks of both machines".to_owned()
            }
            webpki::Error::UnknownIssuer => {
                let place = &self.place;
                format!(
                    "was signed by {issuer}, which is not in {place}: if you trust that authority, add its certificate, else \
                     this is not a machine of yours"
                )
            }
            webpki::Error::InvalidSignatureForPublicKey => format!(
                "was signed by another {issuer} than the one in {}: if you trust that one, add its certificate",
                self.place
            ),
            webpki::Error::CaUsedAsEndEntity => {
                "is one of an authority (CA:TRUE): make one for a client or server".to_owned()
            }
            webpki::Error::RequiredEkuNotFoundContext(_) => {
                "is not for this use: its extendedKeyUsage needs clientAuth for clients and serverAuth \
                 for servers"
                    .to_owned()
            }
            error => format!("was refused: {error}"),
        };
        format!("its certificate {subject} {why}")
    }

    /// Whether the peer has the private key of its certificate, of whatever version that is.
    fn check_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
        is_tls13: bool,
    ) -> Result<HandshakeSignatureValid, Error> {
        let fields = Fields::read(certificate).ok_or(CertificateError::BadEncoding)?;
        let key = SubjectPublicKeyInfoDer::from(fields.public_key);
        if is_tls13 {
            let algorithms = &self.algorithms;
            return rustls::crypto::verify_tls13_signature_with_raw_key(
                message, &key, signed, algorithms,
            );
        }
        let key = RawPublicKeyEntity::try_from(&key).map_err(|_| CertificateError::BadEncoding)?;
        let mut schemes = self.algorithms.mapping.iter();
        let Some((_, algorithms)) = schemes.find(|(scheme, _)| *scheme == signed.scheme) else {
            return Err(PeerMisbehaved::SignedHandshakeWithUnadvertisedSigScheme.into());
        };
        let signature = signed.signature();
        let mut algorithms = algorithms.iter();
        match algorithms.any(|one| key.verify_signature(*one, message, signature).is_ok()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }
}

/// Checks the certificates of clients.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trust: Trust,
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
        let usage = KeyUsage::client_auth();
        let checked = self.trust.check(leaf, intermediates, now, usage);
        checked.map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust
            .check_signature(message, certificate, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust
            .check_signature(message, certificate, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Checks the certificates of servers.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) trust: Trust,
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
        let usage = KeyUsage::server_auth();
        self.trust.check(leaf, intermediates, now, usage)?;
        let host = host.to_str();
        let fields = Fields::read(leaf).ok_or(CertificateError::BadEncoding)?;
        if self.checks_names && !fields.matches_host(&host) {
            let names = Summary::parse(leaf).map_or_else(Vec::new, |summary| summary.names);
            let names = match names.is_empty() {
                true => "nobody".to_owned(),
                false => names.join(", "),
            };
            return Err(untrusted_error(format!(
                "its certificate {} is not for {host}, but for {names}: use one of these, or make a certificate \
                 with {host} in its subjectAltName",
                name::format_name(fields.subject)
            )));
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust
            .check_signature(message, certificate, signed, false)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust
            .check_signature(message, certificate, signed, true)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}
