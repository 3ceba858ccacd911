//! Key stores and trust stores: bytes to keys and certificates. The first bytes decide the format, not the name of
//! the file (Java: `FileKeyStoreLoader`, `PemReader`, `KeyStore`).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};

use super::certificate::Fields;
use super::der::{Der, SEQUENCE};
use super::{jks, pbe, pkcs12};

/// Contents of a store.
#[derive(Debug, Default)]
pub struct Store {
    pub keys: Vec<KeyEntry>,
    /// certificates that are trusted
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

/// Why a store cannot be used; the end of a sentence that begins with its name.
pub(super) type Reason = String;

const WRONG_PASSWORD: &str = "was written with another password, or is damaged";

pub(super) const OTHER_KEY_PASSWORD: &str = "has a key with another password than the store's";

pub(super) fn wrong_password() -> Reason {
    WRONG_PASSWORD.to_owned()
}

pub(super) fn damaged_message() -> Reason {
    "is damaged: it ends early, or its parts do not fit together".to_owned()
}

impl Store {
    /// Reads the bytes of a store whose keys have its own password.
    pub fn from_bytes(bytes: &[u8], password: Option<&str>) -> Result<Self, String> {
        read(bytes, password, None)
    }
}

/// Reads a store. Keys may have a password of their own; without one that of the store counts.
pub(super) fn read(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Store, Reason> {
    let has_password = password.or(key_password).is_some();
    let key_password = key_password.or(password).unwrap_or_default();
    let store = match bytes {
        [0xfe, 0xed, 0xfe, 0xed, ..] => jks::read(bytes, password, key_password),
        [0xce, 0xce, 0xce, 0xce, ..] => {
            Err("is a JCEKS store, which is not read: convert it with \
             keytool -importkeystore -srcstoretype JCEKS -deststoretype PKCS12"
                .to_owned())
        }
        [SEQUENCE, ..] if Fields::read(bytes).is_some() => Ok(Store {
            trusted: vec![CertificateDer::from(bytes.to_vec())],
            ..Store::default()
        }),
        [SEQUENCE, ..] => pkcs12::read(bytes, password.unwrap_or_default(), key_password),
        _ => parse_pem(bytes, key_password),
    };
    store.map_err(|why| match why.as_str() {
        WRONG_PASSWORD | OTHER_KEY_PASSWORD if !has_password => {
            "needs a password, and none is set".to_owned()
        }
        _ => why,
    })
}

fn parse_pem(bytes: &[u8], password: &str) -> Result<Store, Reason> {
    let text = String::from_utf8_lossy(bytes);
    let (mut certificates, mut keys) = (Vec::new(), Vec::new());
    let mut rest = &*text;
    while let Some((_, after)) = rest.split_once("-----BEGIN ") {
        let (label, after) = after.split_once("-----").ok_or_else(damaged_message)?;
        let end = format!("-----END {label}-----");
        let (body, after) = after.split_once(&end).ok_or_else(damaged_message)?;
        rest = after;
        if label.ends_with("CERTIFICATE") {
            let der = decode(body)?;
            Fields::read(&der).ok_or("has a certificate that cannot be read")?;
            certificates.push(CertificateDer::from(der));
        } else if label.ends_with("PRIVATE KEY") {
            keys.push(parse_pem_key(label, body, password)?);
        }
    }
    if certificates.is_empty() && keys.is_empty() {
        return Err(
            "is neither JKS, PKCS12 nor PEM (BCFKS is not read: convert it to PKCS12 with keytool \
             -importkeystore)"
                .to_owned(),
        );
    }
    let mut entries = Vec::new();
    for key in keys {
        let chain = certificates.clone();
        entries.push(KeyEntry { key, chain });
    }
    Ok(Store {
        keys: entries,
        trusted: certificates,
        unmarked: Vec::new(),
    })
}

fn decode(body: &str) -> Result<Vec<u8>, Reason> {
    let text: String = body.split_whitespace().collect();
    STANDARD.decode(text).map_err(|_| damaged_message())
}

fn parse_pem_key(
    label: &str,
    body: &str,
    password: &str,
) -> Result<PrivateKeyDer<'static>, Reason> {
    if body.contains("Proc-Type:") {
        return Err(
            "has a key that is encrypted in an old form: convert it with openssl pkcs8 -topk8 -in FILE"
                .to_owned(),
        );
    }
    let der = decode(body)?;
    Ok(match label {
        "ENCRYPTED PRIVATE KEY" => {
            PrivatePkcs8KeyDer::from(pbe::decrypt_key(&der, password)?).into()
        }
        "RSA PRIVATE KEY" => PrivatePkcs1KeyDer::from(der).into(),
        "EC PRIVATE KEY" => PrivateSec1KeyDer::from(der).into(),
        "PRIVATE KEY" => PrivatePkcs8KeyDer::from(der).into(),
        other => return Err(format!("has a key of a kind that is not read: {other}")),
    })
}

/// The certificates that lead from the first one to a root, in order, out of `all` (Java: `PKCS12KeyStore`).
pub(super) fn build_chain(
    first: CertificateDer<'static>,
    all: &[CertificateDer<'static>],
) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![first];
    while let Some(last) = chain.last().and_then(|last| Fields::read(last)) {
        let issuer = all.iter().find(|candidate| {
            Fields::read(candidate).is_some_and(|fields| fields.subject == last.issuer)
        });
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
    use super::der::{BIT_STRING, CONTEXT, INTEGER, OCTET_STRING, OID, encode_value};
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
    let (_, point) = Fields::read(certificate)?.key()?;
    let public = encode_value(BIT_STRING, &[&[0], point].concat());
    let public = encode_value(CONTEXT | 1, &public);
    let private = [inner_version.whole, secret.whole, &public].concat();
    let private = encode_value(OCTET_STRING, &encode_value(SEQUENCE, &private));
    let all = [version.whole, algorithm.whole, &private].concat();
    Some(encode_value(SEQUENCE, &all))
}
