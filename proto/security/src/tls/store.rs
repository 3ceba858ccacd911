//! Key stores and trust stores: bytes to keys and certificates. The first bytes decide the format, not the name of
//! the file (Java: `FileKeyStoreLoader`, `PemReader`, `KeyStore`).

use rustls::pki_types::{CertificateDer, PrivateKeyDer};

use super::certificate::{Fields, is_certificate};
use super::der::{Der, INTEGER, SEQUENCE};
use super::error::StoreError;
use super::pkix::may_have_signed;
use super::{jks, pem, pkcs12};

/// Contents of a store.
#[derive(Debug, Default)]
pub struct Store {
    pub keys: Vec<KeyEntry>,
    /// A reason for each private key that cannot be read. A trust store needs no key, and a key store only one.
    pub unreadable_keys: Vec<StoreError>,
    /// Certificates that a trust store trusts. As in Java, that of each private key is among them.
    pub trusted: Vec<CertificateDer<'static>>,
    /// Certificates of a PKCS12 file that are not marked as trusted: Java ignores them.
    pub unmarked: Vec<CertificateDer<'static>>,
}

/// A private key with its certificate, and those that lead from that to a root.
#[derive(Debug)]
pub struct KeyEntry {
    pub key: PrivateKeyDer<'static>,
    pub chain: Vec<CertificateDer<'static>>,
}

impl Store {
    /// Reads the bytes of a store whose keys have its own password.
    pub fn from_bytes(bytes: &[u8], password: Option<&str>) -> Result<Self, StoreError> {
        read(bytes, password, None)
    }

    /// Adds a key entry of JKS, JCEKS or PKCS12.
    pub(super) fn add_key(
        &mut self,
        key: Result<Vec<u8>, StoreError>,
        chain: Vec<CertificateDer<'static>>,
    ) {
        self.trusted.extend(chain.first().cloned());
        match key {
            Ok(key) => self.keys.push(KeyEntry { key: PrivateKeyDer::Pkcs8(key.into()), chain }),
            Err(StoreError::WrongPassword) => {
                self.unreadable_keys.push(StoreError::WrongKeyPassword)
            }
            Err(why) => self.unreadable_keys.push(why),
        }
    }
}

/// Reads a store. Keys may have a password of their own; without one that of the store counts.
pub(super) fn read(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Store, StoreError> {
    let has_password = password.or(key_password).is_some();
    let key_password = key_password.or(password).unwrap_or_default();
    let store = match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => {
            jks::read(bytes, password, key_password)
        }
        [SEQUENCE, ..] if is_certificate(bytes) => {
            Ok(Store { trusted: vec![CertificateDer::from(bytes.to_vec())], ..Store::default() })
        }
        // The tag of a sequence is also the digit 0, with which a text may begin.
        [SEQUENCE, second, ..] if !matches!(second, b'\n' | b'\r' | b' '..=b'~') => {
            pkcs12::read(bytes, password, key_password)
        }
        [SEQUENCE, _, INTEGER, ..] => pkcs12::read(bytes, password, key_password),
        _ => pem::read(bytes, key_password),
    };

    let explain = |why: StoreError| {
        if why.is_wrong_password() && !has_password { StoreError::NoPassword } else { why }
    };
    let mut store = store.map_err(explain)?;
    store.unreadable_keys = store.unreadable_keys.into_iter().map(explain).collect();
    Ok(store)
}

/// The certificates that lead from the first one to a root, in order, out of `all` (Java: `PKCS12KeyStore`).
pub(super) fn build_chain(
    first: CertificateDer<'static>,
    all: &[CertificateDer<'static>],
) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![first];
    while let Some(last) = chain.last() {
        // An authority that was renewed keeps its name, and may keep its key.
        let issuers = all.iter().filter(|candidate| may_have_signed(candidate, last));
        let has_expired = |der: &&CertificateDer<'_>| {
            Fields::read(der).is_some_and(|fields| fields.not_after() < super::reload::now())
        };
        let issuer = issuers.min_by_key(has_expired);
        match issuer {
            Some(issuer) if !chain.contains(issuer) => chain.push(issuer.clone()),
            _ => break,
        }
    }
    chain
}

/// A PKCS8 key of an elliptic curve with its public half, which Java leaves out and our cryptography asks for.
/// All other keys stay as they are.
pub(super) fn add_public_key(key: &[u8], certificate: &CertificateDer<'_>) -> Option<Vec<u8>> {
    use super::der::{BIT_STRING, CONTEXT, OCTET_STRING, OID, encode_value};
    const EC_PUBLIC_KEY: [u8; 7] = [0x2a, 0x86, 0x48, 0xce, 0x3d, 2, 1];

    let mut fields = Der(key).read_sequence()?;
    let version = fields.next()?;
    let algorithm = fields.next()?;
    if Der(algorithm.content).expect_tag(OID)? != EC_PUBLIC_KEY {
        return None;
    }

    let mut private = Der(fields.expect_tag(OCTET_STRING)?).read_sequence()?;
    let inner_version = private.next().filter(|value| value.tag == INTEGER)?;
    let secret = private.next()?;
    if private.any(|value| value.tag == CONTEXT | 1) {
        return None;
    }

    let certificate = Fields::read(certificate)?;
    let public = encode_value(BIT_STRING, &[&[0], certificate.key_bits()].concat());
    let public = encode_value(CONTEXT | 1, &public);
    let private = [inner_version.whole, secret.whole, &public].concat();
    let private = encode_value(OCTET_STRING, &encode_value(SEQUENCE, &private));
    let all = [version.whole, algorithm.whole, &private].concat();
    Some(encode_value(SEQUENCE, &all))
}
