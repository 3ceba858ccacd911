//! Java's own formats of key stores, JKS and JCEKS (JDK: `JavaKeyStore`, `JceKeyStore`, `KeyProtector`).

use rustls::pki_types::CertificateDer;

use super::der::{Der, OCTET_STRING, OID, format_oid};
use super::error::StoreError::{self, Damaged, WrongPassword};
use super::hash::Hash;
use super::pbe;
use super::store::Store;

/// The encryption of keys in JKS.
const KEY_PROTECTOR: &str = "1.3.6.1.4.1.42.2.17.1.1";
/// Java puts this behind the password for the checksum of the file.
const WHITENER: &[u8] = b"Mighty Aphrodite";
const CHECKSUM: usize = 20;
const KEY: u32 = 1;
const TRUSTED: u32 = 2;
/// An entry of JCEKS that is a serialized Java object, whose length is not written.
const SECRET: u32 = 3;

pub(super) fn read(
    bytes: &[u8],
    password: Option<&str>,
    key_password: &str,
) -> Result<Store, StoreError> {
    let at = bytes.len().checked_sub(CHECKSUM).ok_or(Damaged)?;
    let (content, checksum) = bytes.split_at(at);
    if let Some(password) = password
        && Hash::Sha1.digest(&[&utf16(password), WHITENER, content]) != checksum
    {
        return Err(WrongPassword);
    }
    let mut input = Input(content.get(4..).ok_or(Damaged)?);
    read_entries(&mut input, key_password).unwrap_or(Err(Damaged))
}

/// `None` where the bytes end early.
fn read_entries(input: &mut Input<'_>, key_password: &str) -> Option<Result<Store, StoreError>> {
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
                store.add_key(decrypt_key(encrypted, key_password), chain);
            }
            TRUSTED => store.trusted.push(input.read_certificate(version)?),
            SECRET => return Some(Err(StoreError::SecretKey)),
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

fn decrypt_key(encrypted: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let mut info = Der(encrypted).read_sequence().ok_or(Damaged)?;
    let scheme = info.read_sequence().and_then(|mut id| id.expect_tag(OID));
    if scheme.map(format_oid).as_deref() != Some(KEY_PROTECTOR) {
        return pbe::decrypt_key(encrypted, password);
    }
    let data = info.expect_tag(OCTET_STRING).ok_or(Damaged)?;
    unprotect(data, password).ok_or(WrongPassword)
}

/// The key that this password opens: bytes mixed with a chain of hashes that begins with a salt.
fn unprotect(data: &[u8], password: &str) -> Option<Vec<u8>> {
    let (salt, rest) = data.split_at_checked(CHECKSUM)?;
    let (mixed, checksum) = rest.split_at_checked(rest.len().checked_sub(CHECKSUM)?)?;
    let password = utf16(password);
    let mut key = Vec::with_capacity(mixed.len());
    let mut pad = salt.to_vec();
    for piece in mixed.chunks(CHECKSUM) {
        pad = Hash::Sha1.digest(&[&password, &pad]);
        key.extend(piece.iter().zip(&pad).map(|(byte, pad)| byte ^ pad));
    }
    (Hash::Sha1.digest(&[&password, &key]) == checksum).then_some(key)
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_be_bytes).collect()
}
