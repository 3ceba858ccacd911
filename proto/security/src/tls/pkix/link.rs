//! One certificate of a chain, and the rules that concern it alone.

use std::cell::OnceCell;

use x509_parser::prelude::{FromDer, ParsedExtension, X509Certificate};

use super::names::Name;
use super::signature::{Algorithm, PublicKey};
use super::{Cause, Usage, WeakAlgorithms};
use crate::tls::der::format_oid;
use crate::tls::name::format_name;

/// Extensions that may be critical, by the last number of 2.5.29.
const KNOWN_EXTENSIONS: [u8; 9] = [15, 17, 19, 30, 32, 33, 36, 37, 54];
const NETSCAPE_TYPE: &[u8] = &[0x60, 0x86, 0x48, 1, 0x86, 0xf8, 0x42, 1, 1];
/// Microsoft's and Netscape's "server gated cryptography", which Java takes for serverAuth.
const OLD_SERVER_USAGES: [&str; 2] = ["1.3.6.1.4.1.311.10.3.3", "2.16.840.1.113730.4.1"];

/// The content of a link's extension of this variant of `ParsedExtension`.
macro_rules! extension {
    ($link:expr, $variant:ident) => {
        $link.x509.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            x509_parser::prelude::ParsedExtension::$variant(content) => Some(content),
            _ => None,
        })
    };
}
pub(in crate::tls) use extension;

/// Characters of a name that a message shows.
const MAX_SHOWN_CHARS: usize = 400;

fn shorten(name: String) -> String {
    match name.char_indices().nth(MAX_SHOWN_CHARS) {
        Some((end, _)) => format!("{}...", &name[..end]),
        None => name,
    }
}

#[derive(Debug)]
pub(super) struct Link<'a> {
    pub(super) der: &'a [u8],
    pub(super) x509: X509Certificate<'a>,
    pub(super) subject: Name,
    pub(super) issuer: Name,
    /// Each path that fails asks for these two, and a stranger's long names cost time to format.
    subject_text: OnceCell<String>,
    issuer_text: OnceCell<String>,
}

impl<'a> Link<'a> {
    pub(super) fn read(der: &'a [u8]) -> Option<Self> {
        let (_, x509) = X509Certificate::from_der(der).ok()?;
        Some(Self {
            der,
            subject: Name::read(x509.subject())?,
            issuer: Name::read(x509.issuer())?,
            subject_text: OnceCell::new(),
            issuer_text: OnceCell::new(),
            x509,
        })
    }

    pub(super) fn subject_text(&self) -> String {
        self.subject_text.get_or_init(|| shorten(format_name(self.x509.subject().as_raw()))).clone()
    }

    pub(super) fn issuer_text(&self) -> String {
        self.issuer_text.get_or_init(|| shorten(format_name(self.x509.issuer().as_raw()))).clone()
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.subject == self.issuer
    }

    /// Whether both have the same subject and the same key.
    pub(super) fn is_twin_of(&self, other: &Link<'_>) -> bool {
        self.subject == other.subject && self.key_der() == other.key_der()
    }

    pub(super) fn is_version_3(&self) -> bool {
        self.x509.version().0 >= 2
    }

    pub(super) fn is_authority(&self) -> bool {
        extension!(self, BasicConstraints).is_some_and(|constraints| constraints.ca)
    }

    pub(super) fn is_critical(&self, oid: &[u8]) -> bool {
        let mut extensions = self.x509.extensions().iter();
        extensions.any(|one| one.critical && one.oid.as_bytes() == oid)
    }

    /// `SubjectPublicKeyInfo`
    pub(super) fn key_der(&self) -> &'a [u8] {
        self.x509.tbs_certificate.subject_pki.raw
    }

    pub(super) fn key(&self) -> Result<PublicKey<'a>, Cause> {
        PublicKey::read(self.key_der())
    }

    pub(super) fn algorithm(&self) -> Result<Algorithm, Cause> {
        if self.x509.signature_algorithm == self.x509.tbs_certificate.signature {
            Algorithm::read(&self.x509.signature_algorithm)
        } else {
            Err(Cause::Malformed)
        }
    }

    pub(super) fn is_signed_by(&self, key: PublicKey<'_>) -> Result<bool, Cause> {
        let signed = self.x509.tbs_certificate.as_ref();
        Ok(key.verifies(self.algorithm()?, signed, &self.x509.signature_value.data))
    }

    /// Whether the authorityKeyIdentifier fits this certificate of the issuer.
    pub(super) fn identifies(&self, issuer: &Link<'_>) -> bool {
        let Some(wanted) = extension!(self, AuthorityKeyIdentifier) else {
            return true;
        };
        let own = extension!(issuer, SubjectKeyIdentifier);
        let keys = wanted.key_identifier.as_ref().zip(own);
        let serial = wanted.authority_cert_serial;
        keys.is_none_or(|(wanted, own)| wanted == own)
            && (!issuer.is_version_3()
                || serial.is_none_or(|serial| serial == issuer.x509.raw_serial()))
    }

    pub(super) fn check_key(&self, weak: WeakAlgorithms) -> Result<(), Cause> {
        self.key()?.check_strength(weak)
    }

    /// First and last second, since 1970.
    pub(super) fn lifetime(&self) -> (i64, i64) {
        let validity = self.x509.validity();
        let first = validity.not_before;
        let last = validity.not_after;
        (first.timestamp(), last.timestamp())
    }

    pub(super) fn check_validity(&self, now: i64) -> Result<(), Cause> {
        match self.lifetime() {
            (_, not_after) if now > not_after => Err(Cause::Expired { not_after }),
            (not_before, _) if now < not_before => Err(Cause::NotYetValid { not_before }),
            _ => Ok(()),
        }
    }

    /// Refuses repeated and unknown critical extensions, and restrictions that cannot be read.
    pub(super) fn check_extensions(&self) -> Result<(), Cause> {
        self.x509.extensions_map().map_err(|_| Cause::Malformed)?;
        for extension in self.x509.extensions() {
            let oid = extension.oid.as_bytes();
            let is_known = matches!(oid, [0x55, 0x1d, last] if KNOWN_EXTENSIONS.contains(last));
            if extension.critical && !is_known {
                return Err(Cause::CriticalExtension(format_oid(oid)));
            }

            if let ParsedExtension::ParseError { .. } = extension.parsed_extension() {
                let name = match oid {
                    [0x55, 0x1d, 15] => "keyUsage",
                    [0x55, 0x1d, 17] => "subjectAltName",
                    [0x55, 0x1d, 19] => "basicConstraints",
                    [0x55, 0x1d, 30] => "nameConstraints",
                    [0x55, 0x1d, 32] if extension.critical => "certificatePolicies",
                    [0x55, 0x1d, 33] => "policyMappings",
                    [0x55, 0x1d, 36] => "policyConstraints",
                    [0x55, 0x1d, 37] => "extendedKeyUsage",
                    [0x55, 0x1d, 54] => "inhibitAnyPolicy",
                    NETSCAPE_TYPE => "nsCertType",
                    _ => continue,
                };
                return Err(Cause::MalformedExtension(name));
            }
        }
        Ok(())
    }

    pub(super) fn check_may_sign(&self) -> Result<(), Cause> {
        if !self.is_authority() {
            return Err(Cause::NotAuthority);
        }
        match self.x509.key_usage() {
            Ok(usage) if usage.as_ref().is_none_or(|u| u.value.key_cert_sign()) => Ok(()),
            _ => Err(Cause::NoKeyCertSign),
        }
    }

    /// The rules for the first certificate of a chain (JDK: `EndEntityChecker`).
    pub(super) fn check_usage(&self, usage: Usage) -> Result<(), Cause> {
        if extension!(self, KeyUsage).is_some_and(|bits| !bits.digital_signature()) {
            return Err(Cause::NoDigitalSignature);
        }

        if let Some(listed) = extension!(self, ExtendedKeyUsage) {
            let mut others = listed.other.iter().map(|oid| format_oid(oid.as_bytes()));
            let is_listed = match usage {
                Usage::Client => listed.client_auth,
                Usage::Server => {
                    listed.server_auth || others.any(|oid| OLD_SERVER_USAGES.contains(&&*oid))
                }
            };
            if !is_listed && !listed.any {
                return Err(Cause::ExtendedKeyUsage(usage));
            }
        }

        let fits = extension!(self, NSCertType).is_none_or(|bits| match usage {
            Usage::Client => bits.ssl_client(),
            Usage::Server => bits.ssl_server(),
        });
        fits.then_some(()).ok_or(Cause::NetscapeType(usage))
    }
}
