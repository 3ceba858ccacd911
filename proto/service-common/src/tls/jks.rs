//! Java's own format of key stores, JKS (JDK: `JavaKeyStore`, `KeyProtector`).

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};

use super::der::{Der, OCTET_STRING, SEQUENCE};
use super::store::{KeyEntry, OTHER_KEY_PASSWORD, Reason, Store, damaged_message, wrong_password};

/// Java puts this behind the password for the checksum of the file.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const CHECKSUM: usize = 20;
const KEY: u32 = 1;
const TRUSTED: u32 = 2;

pub(super) fn read(
    bytes: &[u8],
    password: Option<&str>,
    key_password: &str,
) -> Result<Store, Reason> {
    let at = bytes
        .len()
        .checked_sub(CHECKSUM)
        .ok_or_else(damaged_message)?;
    let (content, checksum) = bytes.split_at(at);
    if let Some(password) = password {
        if sha1(&[&utf16(password), WHITENER, content]) != checksum {
            return Err(wrong_password());
        }
    }
    let mut input = Input(content.get(4..).ok_or_else(damaged_message)?);
    read_entries(&mut input, key_password).unwrap_or_else(|| Err(damaged_message()))
}

/// `None` where the bytes end early.
fn read_entries(input: &mut Input<'_>, key_password: &str) -> Option<Result<Store, Reason>> {
    let mut store = Store::default();
    let version = input.read_u32()?;
    for _ in 0..input.read_u32()? {
        let kind = input.read_u32()?;
        let _alias = input.read_utf()?;
        let _created = input.take(8)?;
        match kind {
            KEY => {
                let encrypted = input.read_block()?;
                let mut chain = Vec::new();
                for _ in 0..input.read_u32()? {
                    chain.push(input.read_certificate(version)?);
                }
                match decrypt(encrypted, key_password) {
                    Some(key) => store.keys.push(KeyEntry {
                        key: PrivatePkcs8KeyDer::from(key).into(),
                        chain,
                    }),
                    None => {
                        return Some(Err(OTHER_KEY_PASSWORD.to_owned()));
                    }
                }
            }
            TRUSTED => store.trusted.push(input.read_certificate(version)?),
            _ => return None,
        }
    }
    Some(Ok(store))
}

struct Input<'a>(&'a [u8]);

impl<'a> Input<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn read_u32(&mut self) -> Option<u32> {
        Some(u32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn read_utf(&mut self) -> Option<&'a [u8]> {
        let length = u16::from_be_bytes(self.take(2)?.try_into().ok()?);
        self.take(usize::from(length))
    }

    fn read_block(&mut self) -> Option<&'a [u8]> {
        let length = self.read_u32()?;
        self.take(usize::try_from(length).ok()?)
    }

    fn read_certificate(&mut self, version: u32) -> Option<CertificateDer<'static>> {
        if version > 1 {
            self.read_utf()?;
        }
        Some(CertificateDer::from(self.read_block()?.to_vec()))
    }
}

/// The key that this password opens: bytes mixed with a chain of hashes that begins with a salt.
fn decrypt(encrypted: &[u8], password: &str) -> Option<Vec<u8>> {
    let mut info = Der(encrypted).read_sequence()?;
    info.expect_tag(SEQUENCE)?;
    let data = info.expect_tag(OCTET_STRING)?;
    let (salt, rest) = data.split_at_checked(CHECKSUM)?;
    let (mixed, checksum) = rest.split_at_checked(rest.len().checked_sub(CHECKSUM)?)?;
    let password = utf16(password);
    let mut key = Vec::with_capacity(mixed.len());
    let mut pad = salt.to_vec();
    for piece in mixed.chunks(CHECKSUM) {
        pad = sha1(&[&password, &pad]);
        key.extend(piece.iter().zip(&pad).map(|(byte, pad)| byte ^ pad));
    }
    (sha1(&[&password, &key]) == checksum).then_some(key)
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}

fn sha1(parts: &[&[u8]]) -> Vec<u8> {
    let mut context = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
    for part in parts {
        context.update(part);
    }
    context.finish().as_ref().to_vec()
}
