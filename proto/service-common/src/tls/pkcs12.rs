//! PKCS12 files (RFC 7292), as keytool and openssl write them, today's and those of old.

use std::borrow::Cow;

use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

use super::der::{CONTEXT, Der, OCTET_STRING, OID, SEQUENCE, SET, dotted};
use super::pbe;
use super::store::{KeyEntry, Reason, Store, chain_of, damaged, wrong_password};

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
    let mut file = Der(bytes).sequence().ok_or_else(not_read)?;
    if file.number() != Some(3) {
        return Err(not_read());
    }
    let content = content(file.sequence().ok_or_else(damaged)?, DATA).ok_or_else(damaged)?;
    if let Some(mac) = file.sequence() {
        if let Some(is_authentic) = pbe::is_authentic(mac, &content, password) {
            if !is_authentic? {
                return Err(wrong_password());
            }
        }
    }
    let mut bags = Bags::default();
    for part in Der(&content).sequence().ok_or_else(damaged)? {
        let mut kind = Der(part.content);
        let kind = dotted(kind.expect(OID).ok_or_else(damaged)?);
        let safe = match kind.as_str() {
            DATA => self::content(Der(part.content), DATA).ok_or_else(damaged)?,
            ENCRYPTED_DATA => Cow::Owned(decrypted(part.content, password)?),
            _ => return Err("is encrypted for a certificate, which is not read".to_owned()),
        };
        bags.read(&safe, key_password, 0)?;
    }
    Ok(bags.into_store())
}

/// The octets of a `ContentInfo` of this kind.
fn content<'a>(mut info: Der<'a>, kind: &str) -> Option<Cow<'a, [u8]>> {
    if dotted(info.expect(OID)?) != kind {
        return None;
    }
    Der(info.expect(CONTEXT)?).octets()
}

fn decrypted(info: &[u8], password: &str) -> Result<Vec<u8>, Reason> {
    let encrypted = || {
        let mut info = Der(info);
        info.expect(OID)?;
        let mut data = Der(info.expect(CONTEXT)?).sequence()?;
        data.number()?;
        let mut content = data.sequence()?;
        content.expect(OID)?;
        let scheme = content.sequence()?;
        // Implicitly tagged: the tag stands in the place of an octet string's.
        let bytes = content.next()?.octets(0x80)?;
        Some((scheme, bytes))
    };
    let (scheme, bytes) = encrypted().ok_or_else(damaged)?;
    pbe::decrypt(scheme, &bytes, password)
}

impl Bags {
    fn read(&mut self, safe: &[u8], key_password: &str, depth: usize) -> Result<(), Reason> {
        if depth > MAX_DEPTH {
            return Err(damaged());
        }
        for bag in Der(safe).sequence().ok_or_else(damaged)? {
            let mut fields = Der(bag.content);
            let kind = dotted(fields.expect(OID).ok_or_else(damaged)?);
            let value = fields.expect(CONTEXT).ok_or_else(damaged)?;
            let attributes = fields.optional(SET).unwrap_or_default();
            let key_id = attribute(attributes, LOCAL_KEY_ID);
            let key_id = key_id.and_then(|mut value| value.expect(OCTET_STRING));
            let key_id = key_id.map(<[u8]>::to_vec);
            match kind.as_str() {
                KEY_BAG => self.keys.push((value.to_vec(), key_id)),
                SHROUDED_KEY_BAG => {
                    self.keys
                        .push((pbe::decrypt_key(value, key_password)?, key_id));
                }
                CERTIFICATE_BAG => {
                    let der = certificate(value).ok_or_else(damaged)?;
                    self.certificates.push(Certificate {
                        der,
                        key_id,
                        is_trusted: attribute(attributes, TRUSTED_KEY_USAGE).is_some(),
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
                chain: own.map_or_else(Vec::new, |own| chain_of(own.der.clone(), &all)),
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
fn attribute<'a>(attributes: &'a [u8], wanted: &str) -> Option<Der<'a>> {
    Der(attributes).find_map(|attribute| {
        let mut fields = Der(attribute.content);
        (dotted(fields.expect(OID)?) == wanted).then(|| fields.expect(SET).map(Der))?
    })
}

fn certificate(bag: &[u8]) -> Option<CertificateDer<'static>> {
    let mut fields = Der(bag).sequence()?;
    fields.expect(OID)?;
    let der = Der(fields.expect(CONTEXT)?).octets()?;
    (der.first() == Some(&SEQUENCE)).then(|| CertificateDer::from(der.into_owned()))
}
