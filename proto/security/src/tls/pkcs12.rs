//! PKCS12 files (RFC 7292), as keytool and openssl write them, today's and those of old.

use std::borrow::Cow;

use rustls::pki_types::CertificateDer;

use super::der::{CONTEXT, Der, OID, SEQUENCE, SET, format_oid};
use super::error::StoreError::{self, Damaged};
use super::pbe;
use super::store::{Store, build_chain};

const DATA: &str = "1.2.840.113549.1.7.1";
const ENCRYPTED_DATA: &str = "1.2.840.113549.1.7.6";
const KEY_BAG: &str = "1.2.840.113549.1.12.10.1.1";
const SHROUDED_KEY_BAG: &str = "1.2.840.113549.1.12.10.1.2";
const CERTIFICATE_BAG: &str = "1.2.840.113549.1.12.10.1.3";
const NESTED_BAG: &str = "1.2.840.113549.1.12.10.1.6";
const FRIENDLY_NAME: &str = "1.2.840.113549.1.9.20";
const LOCAL_KEY_ID: &str = "1.2.840.113549.1.9.21";
/// Java marks certificates with it that are trusted.
const TRUSTED_KEY_USAGE: &str = "2.16.840.1.113894.746875.1.1";
const MAX_DEPTH: usize = 8;

#[derive(Default)]
struct Bags {
    keys: Vec<(Result<Vec<u8>, StoreError>, Labels)>,
    certificates: Vec<Certificate>,
}

struct Certificate {
    der: CertificateDer<'static>,
    labels: Labels,
    is_trusted: bool,
}

/// The attributes by which a key finds its certificate.
struct Labels {
    key_id: Option<Vec<u8>>,
    alias: Option<Vec<u8>>,
}

/// Without a password the MAC is not checked, as in Java.
pub(super) fn read(
    bytes: &[u8],
    password: Option<&str>,
    key_password: &str,
) -> Result<Store, StoreError> {
    let mut file = Der(bytes).read_sequence().ok_or(StoreError::NotPkcs12)?;
    if file.read_number() != Some(3) {
        return Err(StoreError::NotPkcs12);
    }

    let content = read_content(file.read_sequence().ok_or(Damaged)?, DATA).ok_or(Damaged)?;
    if let (Some(mac), Some(password)) = (file.read_sequence(), password) {
        pbe::check_mac(mac, &content, password)?;
    }

    let password = password.unwrap_or_default();
    let mut bags = Bags::default();
    for part in Der(&content).read_sequence().ok_or(Damaged)? {
        let mut kind = Der(part.content);
        let kind = format_oid(kind.expect_tag(OID).ok_or(Damaged)?);
        let safe = match kind.as_str() {
            DATA => self::read_content(Der(part.content), DATA).ok_or(Damaged)?,
            ENCRYPTED_DATA => Cow::Owned(decrypt_content(part.content, password)?),
            _ => return Err(StoreError::EncryptedForCertificate),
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

fn decrypt_content(info: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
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
    let (scheme, bytes) = encrypted().ok_or(Damaged)?;
    pbe::decrypt(scheme, &bytes, password)
}

impl Bags {
    fn read(&mut self, safe: &[u8], key_password: &str, depth: usize) -> Result<(), StoreError> {
        if depth > MAX_DEPTH {
            return Err(Damaged);
        }

        for bag in Der(safe).read_sequence().ok_or(Damaged)? {
            let mut fields = Der(bag.content);
            let kind = format_oid(fields.expect_tag(OID).ok_or(Damaged)?);
            let value = fields.expect_tag(CONTEXT).ok_or(Damaged)?;
            let attributes = fields.read_optional(SET).unwrap_or_default();
            let label = |oid| Some(find_attribute(attributes, oid)?.next()?.content.to_vec());
            let labels = Labels { key_id: label(LOCAL_KEY_ID), alias: label(FRIENDLY_NAME) };
            match kind.as_str() {
                KEY_BAG => self.keys.push((Ok(value.to_vec()), labels)),
                SHROUDED_KEY_BAG => {
                    let key = pbe::decrypt_key(value, key_password);
                    self.keys.push((key, labels));
                }
                CERTIFICATE_BAG => {
                    let der = read_certificate(value).ok_or(Damaged)?;
                    self.certificates.push(Certificate {
                        der,
                        labels,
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
        for (key, Labels { key_id, alias }) in self.keys {
            let find = |fits: &dyn Fn(&Certificate) -> bool| {
                self.certificates.iter().find(|candidate| fits(candidate))
            };
            let has_id = |c: &Certificate| key_id.is_some() && c.labels.key_id == key_id;
            let has_alias = |c: &Certificate| alias.is_some() && c.labels.alias == alias;

            // Java's id is a time in milliseconds, which two keys may share.
            let own = find(&|c| has_id(c) && has_alias(c))
                .or_else(|| find(&has_id))
                .or_else(|| find(&has_alias))
                .or_else(|| find(&|c| !c.is_trusted));
            let chain = own.map_or_else(Vec::new, |own| build_chain(own.der.clone(), &all));
            store.add_key(key, chain);
        }

        for certificate in self.certificates {
            if certificate.is_trusted {
                store.trusted.push(certificate.der);
            } else if !store.trusted.contains(&certificate.der) {
                store.unmarked.push(certificate.der);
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
