//! PKCS12 files (RFC 7292), as keytool and openssl write them, today's and those of old.

use std::borrow::Cow;

use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

use super::der::{CONTEXT, Der, OCTET_STRING, OID, SEQUENCE, SET, format_oid};
use super::pbe;
use super::store::{KeyEntry, Reason, Store, build_chain, damaged_message, wrong_password};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const NESTED_BAG: &str = "1.2.840.113549.1.12.10.1.6";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// Java marks certificates with it that are trusted.
const TRUSTED_KEY_USAGE: &str = "2.16.840.1.113894.746875.1.1";
const MAX_DEPTH: usize = 8;

#[derive(Default)]
struct Bags {
    keys: Vec<(Vec<u8>, Option<Vec<u8>>)>,
    certificates: Vec<Certificate>,
}

struct Certificate {
    der: CertificateDer<'static>,
    key_id: Option<Vec<u8>>,
    is_trusted: bool,
}

pub(super) fn read(bytes: &[u8], password: &str, key_password: &str) -> Result<Store, Reason> {
    let not_read = || {
        "is no PKCS12 store (BCFKS is not read: convert it to PKCS12 with keytool -importkeystore)"
            .to_owned()
    };
    let mut file = Der(bytes).read_sequence().ok_or_else(not_read)?;
    if file.read_number() != Some(3) {
        return Err(not_read());
    }
    let content = read_content(file.read_sequence().ok_or_else(damaged_message)?, DATA)
        .ok_or_else(damaged_message)?;
    if let Some(mac) = file.read_sequence() {
        if let Some(is_authentic) = pbe::is_authentic(mac, &content, password) {
            if !is_authentic? {
                return Err(wrong_password());
            }
        }
    }
    let mut bags = Bags::default();
    for part in Der(&content).read_sequence().ok_or_else(damaged_message)? {
        let mut kind = Der(part.content);
        let kind = format_oid(kind.expect_tag(OID).ok_or_else(damaged_message)?);
        let safe = match kind.as_str() {
            DATA => self::read_content(Der(part.content), DATA).ok_or_else(damaged_message)?,
            ENCRYPTED_DATA => Cow::Owned(decrypt_content(part.content, password)?),
            _ => return Err("is encrypted for a certificate, which is not read".to_owned()),
        };
        bags.read(&safe, key_password, 0)?;
    }
    Ok(bags.into_store())
}

/// The octets of a `ContentInfo` of this kind.
fn read_content<'a>(mut info: Der<'a>, kind: &str) -> Option<Cow<'a, [u8]>> {
    if format_oid(info.expect_tag(OID)?) != kind {
        return None;
    }
    Der(info.expect_tag(CONTEXT)?).read_octets()
}

fn decrypt_content(info: &[u8], password: &str) -> Result<Vec<u8>, Reason> {
    let encrypted = || {
        let mut info = Der(info);
        info.expect_tag(OID)?;
        let mut data = Der(info.expect_tag(CONTEXT)?).read_sequence()?;
        data.read_number()?;
        let mut content = data.read_sequence()?;
        content.expect_tag(OID)?;
        let scheme = content.read_sequence()?;
        // Implicitly tagged: the tag stands in the place of an octet string's.
        let bytes = content.next()?.octets(0x80)?;
        Some((scheme, bytes))
    };
    let (scheme, bytes) = encrypted().ok_or_else(damaged_message)?;
    pbe::decrypt(scheme, &bytes, password)
}

impl Bags {
    fn read(&mut self, safe: &[u8], key_password: &str, depth: usize) -> Result<(), Reason> {
        if depth > MAX_DEPTH {
            return Err(damaged_message());
        }
        for bag in Der(safe).read_sequence().ok_or_else(damaged_message)? {
            let mut fields = Der(bag.content);
            let kind = format_oid(fields.expect_tag(OID).ok_or_else(damaged_message)?);
            let value = fields.expect_tag(CONTEXT).ok_or_else(damaged_message)?;
            let attributes = fields.read_optional(SET).unwrap_or_default();
            let key_id = find_attribute(attributes, LOCAL_KEY_ID);
            let key_id = key_id.and_then(|mut value| value.expect_tag(OCTET_STRING));
            let key_id = key_id.map(<[u8]>::to_vec);
            match kind.as_str() {
                KEY_BAG => self.keys.push((value.to_vec(), key_id)),
                SHROUDED_KEY_BAG => {
                    self.keys
                        .push((pbe::decrypt_key(value, key_password)?, key_id));
                }
                CERTIFICATE_BAG => {
                    let der = read_certificate(value).ok_or_else(damaged_message)?;
                    self.certificates.push(Certificate {
                        der,
                        key_id,
                        is_trusted: find_attribute(attributes, TRUSTED_KEY_USAGE).is_some(),
                    });
                }
                NESTED_BAG => self.read(value, key_password, depth + 1)?,
                // Secret keys and lists of revoked certificates serve no connection.
                _ => {}
            }
        }
        Ok(())
    }

    fn into_store(self) -> Store {
        let all: Vec<_> = self.certificates.iter().map(|c| c.der.clone()).collect();
        let mut store = Store::default();
        for (key, id) in self.keys {
            let same = |c: &&Certificate| id.is_some() && c.key_id == id;
            let own = self.certificates.iter().find(same);
            let own = own.or_else(|| self.certificates.iter().find(|c| !c.is_trusted));
            store.keys.push(KeyEntry {
                key: PrivatePkcs8KeyDer::from(key).into(),
                chain: own.map_or_else(Vec::new, |own| build_chain(own.der.clone(), &all)),
            });
        }
        for certificate in self.certificates {
            match certificate.is_trusted {
                true => store.trusted.push(certificate.der),
                false if certificate.key_id.is_none() => store.unmarked.push(certificate.der),
                false => {}
            }
        }
        store
    }
}

/// The values of an attribute of a bag.
fn find_attribute<'a>(attributes: &'a [u8], wanted: &str) -> Option<Der<'a>> {
    Der(attributes).find_map(|attribute| {
        let mut fields = Der(attribute.content);
        (format_oid(fields.expect_tag(OID)?) == wanted).then(|| fields.expect_tag(SET).map(Der))?
    })
}

fn read_certificate(bag: &[u8]) -> Option<CertificateDer<'static>> {
    let mut fields = Der(bag).read_sequence()?;
    fields.expect_tag(OID)?;
    let der = Der(fields.expect_tag(CONTEXT)?).read_octets()?;
    (der.first() == Some(&SEQUENCE)).then(|| CertificateDer::from(der.into_owned()))
}
