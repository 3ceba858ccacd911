//! Keys and certificates in PEM (Java: ZooKeeper's `PemReader`, Kafka's `DefaultSslEngineFactory.PemParser`). As there,
//! the content of a block decides how a key is read, and its label does not.

use base64::Engine;
use base64::alphabet::STANDARD;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use rustls::pki_types::{
    CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer,
};

use super::certificate;
use super::der::{Der, INTEGER, OCTET_STRING, SEQUENCE};
use super::error::StoreError::{self, Damaged};
use super::pbe;
use super::store::{KeyEntry, Store};

const BEGIN: &str = "-BEGIN";
const END: &str = "-END";
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

pub(super) fn read(bytes: &[u8], password: &str) -> Result<Store, StoreError> {
    let text = String::from_utf8_lossy(bytes);
    // Has the same offsets as the text.
    let upper = text.to_ascii_uppercase();
    let find = |from: usize, wanted: &str| Some(from + upper[from..].find(wanted)?);
    let mut store = Store::default();
    let mut keys = Vec::new();
    let mut position = 0;

    while let Some(begin) = find(position, BEGIN) {
        position = begin + BEGIN.len();
        let label_end = find(position, "-").unwrap_or(upper.len());
        let label = upper[position..label_end].lines().next();
        let label = label.unwrap_or_default().trim_end();
        let is_certificate = label.ends_with("CERTIFICATE");
        if !is_certificate && !label.ends_with("PRIVATE KEY") {
            continue;
        }

        position = find(label_end, END).ok_or(Damaged)?;
        let body = text[label_end..position].trim_matches('-');
        // Apache's readers skip a block that is commented out.
        if body.lines().any(|line| line.trim_start().starts_with('#')) {
            continue;
        }

        if is_certificate {
            store.trusted.push(parse_certificate(body)?)
        } else {
            keys.push(parse_key(label, body, password))
        }
    }

    if store.trusted.is_empty() && keys.is_empty() {
        return Err(StoreError::UnknownFormat);
    }

    for key in keys {
        match key {
            Ok(key) => store.keys.push(KeyEntry { key, chain: store.trusted.clone() }),
            Err(why) => store.unreadable_keys.push(why),
        }
    }
    Ok(store)
}

/// The bytes of a block, without its lines of the form `name: value`.
fn decode(body: &str) -> Result<Vec<u8>, StoreError> {
    let lines = body.lines().filter(|line| !line.contains(':'));
    let text: String = lines.flat_map(str::split_whitespace).collect();
    BASE64.decode(text).map_err(|_| Damaged)
}

fn parse_certificate(body: &str) -> Result<CertificateDer<'static>, StoreError> {
    let bytes = decode(body)?;
    // In a TRUSTED CERTIFICATE, settings of openssl follow the certificate.
    let der = Der(&bytes).next().map(|value| value.whole);
    let der = der.filter(|der| certificate::is_certificate(der));
    let der = der.ok_or(StoreError::MalformedCertificate)?;
    Ok(CertificateDer::from(der.to_vec()))
}

fn parse_key(
    label: &str,
    body: &str,
    password: &str,
) -> Result<PrivateKeyDer<'static>, StoreError> {
    if body.contains("DEK-Info:") {
        return Err(StoreError::OldKeyEncryption);
    }

    let der = decode(body)?;
    let fields = Der(&der).read_sequence().into_iter().flatten();
    let tags: Vec<u8> = fields.map(|field| field.tag).take(10).collect();
    Ok(match tags[..] {
        [SEQUENCE, ..] => PrivatePkcs8KeyDer::from(pbe::decrypt_key(&der, password)?).into(),
        [INTEGER, SEQUENCE, ..] => PrivatePkcs8KeyDer::from(der).into(),
        [INTEGER, OCTET_STRING, ..] => PrivateSec1KeyDer::from(der).into(),
        // RSA has nine numbers, and DSA six.
        [INTEGER, INTEGER, ..] if tags.len() >= 9 => PrivatePkcs1KeyDer::from(der).into(),
        _ => {
            let kind = ["DSA", "OPENSSH"].into_iter().find(|k| label.contains(k));
            return Err(kind.map_or(Damaged, StoreError::KeyLabel));
        }
    })
}
