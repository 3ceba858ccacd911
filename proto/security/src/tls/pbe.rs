//! Decryption with a password, as key stores and PEM keys need it: the schemes of PKCS12 (RFC 7292), PBES1 and PBES2
//! (RFC 8018), and the one of JCEKS.

use aes::{Aes128, Aes192, Aes256};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipherDecrypt, BlockModeDecrypt, InnerIvInit, KeyInit, StreamCipher};
use des::{Des, TdesEde2, TdesEde3};
use rc2::Rc2;
use rc4::Rc4;

use super::der::{Der, INTEGER, OCTET_STRING, OID, SEQUENCE, format_oid};
use super::error::StoreError::{self, Damaged, WrongPassword};
use super::hash::{Hash, Purpose};

/// More rounds take minutes; programs write thousands.
pub(super) const MAX_ROUNDS: u32 = 10_000_000;
const PBKDF2: &str = "1.2.840.113549.1.5.12";
const PBES2: &str = "1.2.840.113549.1.5.13";

#[derive(Debug, Clone, Copy)]
enum Cipher {
    Aes128,
    Aes192,
    Aes256,
    Des,
    TwoKeyDes,
    TripleDes,
    /// with the bytes of its key
    Rc2(usize),
    Rc4Of40Bits,
    Rc4Of128Bits,
}

/// Source of the key and the initialization vector, in the schemes before PBES2.
#[derive(Debug, Clone, Copy)]
enum Derivation {
    Pkcs12,
    Pbkdf1(Hash),
    Jceks,
}

/// The PKCS8 key inside an `EncryptedPrivateKeyInfo`.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<Vec<u8>, StoreError> {
    let mut info = Der(der).read_sequence().ok_or(Damaged)?;
    let scheme = info.read_sequence().ok_or(Damaged)?;
    let data = info.read_octets().ok_or(Damaged)?;
    decrypt(scheme, &data, password)
}

/// Decrypts one sequence of DER. `scheme`: the content of its `AlgorithmIdentifier`.
pub(super) fn decrypt(
    mut scheme: Der<'_>,
    data: &[u8],
    password: &str,
) -> Result<Vec<u8>, StoreError> {
    let name = read_oid(&mut scheme)?;
    let mut parameters = scheme.read_sequence().ok_or(Damaged)?;
    if name == PBES2 {
        return decrypt_pbes2(parameters, data, password);
    }

    let (derivation, cipher) = match name.as_str() {
        "1.2.840.113549.1.12.1.1" => (Derivation::Pkcs12, Cipher::Rc4Of128Bits),
        "1.2.840.113549.1.12.1.2" => (Derivation::Pkcs12, Cipher::Rc4Of40Bits),
        "1.2.840.113549.1.12.1.3" => (Derivation::Pkcs12, Cipher::TripleDes),
        "1.2.840.113549.1.12.1.4" => (Derivation::Pkcs12, Cipher::TwoKeyDes),
        "1.2.840.113549.1.12.1.5" => (Derivation::Pkcs12, Cipher::Rc2(16)),
        "1.2.840.113549.1.12.1.6" => (Derivation::Pkcs12, Cipher::Rc2(5)),
        "1.2.840.113549.1.5.3" => (Derivation::Pbkdf1(Hash::Md5), Cipher::Des),
        "1.2.840.113549.1.5.6" => (Derivation::Pbkdf1(Hash::Md5), Cipher::Rc2(8)),
        "1.2.840.113549.1.5.10" => (Derivation::Pbkdf1(Hash::Sha1), Cipher::Des),
        "1.2.840.113549.1.5.11" => (Derivation::Pbkdf1(Hash::Sha1), Cipher::Rc2(8)),
        "1.3.6.1.4.1.42.2.19.1" => (Derivation::Jceks, Cipher::TripleDes),
        _ => return Err(unsupported_scheme(&name)),
    };

    let salt = parameters.read_octets().ok_or(Damaged)?;
    let rounds = read_rounds(&mut parameters)?;
    let secret = password.as_bytes();
    let split = |material: Vec<u8>| {
        let (key, rest) = material.split_at_checked(cipher.key_len())?;
        cipher.decrypt(key, rest.get(..8)?, data)
    };

    let plain = match derivation {
        Derivation::Pkcs12 => pkcs12_secrets(password).find_map(|secret| {
            let derive = |purpose, length| -> Vec<u8> {
                let blocks = Hash::Sha1.pkcs12_blocks(&secret, &salt, rounds, purpose);
                blocks.flatten().take(length).collect()
            };
            let key = derive(Purpose::Key, cipher.key_len());
            cipher.decrypt(&key, &derive(Purpose::Iv, 8), data)
        }),
        Derivation::Pbkdf1(hash) => split(hash.iterate(&[secret, &salt], rounds)),
        Derivation::Jceks => {
            let halves = salt.chunks(4).take(2).flat_map(|half| {
                (0..rounds).fold(half.to_vec(), |last, _| Hash::Md5.digest(&[&last, secret]))
            });
            split(halves.collect())
        }
    };
    plain.ok_or(WrongPassword)
}

fn decrypt_pbes2(
    mut parameters: Der<'_>,
    data: &[u8],
    password: &str,
) -> Result<Vec<u8>, StoreError> {
    let mut derivation = parameters.read_sequence().ok_or(Damaged)?;
    let name = read_oid(&mut derivation)?;
    if name != PBKDF2 {
        return Err(unsupported_scheme(&name));
    }

    let mut derivation = derivation.read_sequence().ok_or(Damaged)?;
    let salt = derivation.read_octets().ok_or(Damaged)?;
    let rounds = read_rounds(&mut derivation)?;
    derivation.read_optional(INTEGER);

    let hash = match derivation.read_sequence() {
        Some(mut function) => {
            let name = read_oid(&mut function)?;
            Hash::from_hmac_oid(&name).ok_or_else(|| unsupported_scheme(&name))?
        }
        None => Hash::Sha1,
    };

    let mut encryption = parameters.read_sequence().ok_or(Damaged)?;
    let cipher = match read_oid(&mut encryption)?.as_str() {
        "2.16.840.1.101.3.4.1.2" => Cipher::Aes128,
        "2.16.840.1.101.3.4.1.22" => Cipher::Aes192,
        "2.16.840.1.101.3.4.1.42" => Cipher::Aes256,
        "1.2.840.113549.3.7" => Cipher::TripleDes,
        "1.3.14.3.2.7" => Cipher::Des,
        other => return Err(unsupported_scheme(other)),
    };

    let iv = encryption.expect_tag(OCTET_STRING);
    let iv = iv.ok_or(Damaged)?;
    let key = hash.pbkdf2(password.as_bytes(), &salt, rounds, cipher.key_len());
    cipher.decrypt(&key, iv, data).ok_or(WrongPassword)
}

/// Checks the MAC of a PKCS12 file against its content and this password.
pub(super) fn check_mac(
    mut mac: Der<'_>,
    content: &[u8],
    password: &str,
) -> Result<(), StoreError> {
    let mut info = mac.read_sequence().ok_or(Damaged)?;
    let name = read_oid(&mut info.read_sequence().ok_or(Damaged)?)?;
    let hash = Hash::from_oid(&name).ok_or_else(|| unsupported_scheme(&name))?;
    let expected = info.read_octets().ok_or(Damaged)?;
    let salt = mac.read_octets().ok_or(Damaged)?;
    let rounds = if mac.0.is_empty() { 1 } else { read_rounds(&mut mac)? };
    let fits = |secret: Vec<u8>| {
        let mut blocks = hash.pkcs12_blocks(&secret, &salt, rounds, Purpose::Mac);
        blocks.next().is_some_and(|key| hash.hmac(&key)(content) == *expected)
    };
    if pkcs12_secrets(password).any(fits) { Ok(()) } else { Err(WrongPassword) }
}

/// The password as PKCS12 takes it: two bytes a letter, and two zeros. For an empty one some programs take no bytes.
fn pkcs12_secrets(password: &str) -> impl Iterator<Item = Vec<u8>> {
    let units = password.encode_utf16().chain([0]);
    let usual = units.flat_map(u16::to_be_bytes).collect();
    std::iter::once(usual).chain(password.is_empty().then(Vec::new))
}

fn read_oid(fields: &mut Der<'_>) -> Result<String, StoreError> {
    let oid = fields.expect_tag(OID);
    oid.map(format_oid).ok_or(Damaged)
}

fn read_rounds(fields: &mut Der<'_>) -> Result<u32, StoreError> {
    let rounds = fields.read_number().ok_or(Damaged)?;
    match rounds {
        1..=MAX_ROUNDS => Ok(rounds),
        _ => Err(StoreError::Rounds(rounds)),
    }
}

fn unsupported_scheme(name: &str) -> StoreError {
    StoreError::UnknownScheme { oid: name.to_owned() }
}

impl Cipher {
    fn key_len(self) -> usize {
        match self {
            Self::Rc4Of40Bits => 5,
            Self::Des => 8,
            Self::Aes128 | Self::TwoKeyDes | Self::Rc4Of128Bits => 16,
            Self::Aes192 | Self::TripleDes => 24,
            Self::Aes256 => 32,
            Self::Rc2(length) => length,
        }
    }

    /// `None` with a wrong key.
    fn decrypt(self, key: &[u8], iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
        let plain = match self {
            Self::Aes128 => decrypt_cbc(Aes128::new_from_slice(key).ok()?, iv, data),
            Self::Aes192 => decrypt_cbc(Aes192::new_from_slice(key).ok()?, iv, data),
            Self::Aes256 => decrypt_cbc(Aes256::new_from_slice(key).ok()?, iv, data),
            Self::Des => decrypt_cbc(Des::new_from_slice(key).ok()?, iv, data),
            Self::TwoKeyDes => decrypt_cbc(TdesEde2::new_from_slice(key).ok()?, iv, data),
            Self::TripleDes => decrypt_cbc(TdesEde3::new_from_slice(key).ok()?, iv, data),
            Self::Rc2(length) => decrypt_cbc(Rc2::new_with_eff_key_len(key, 8 * length), iv, data),
            Self::Rc4Of40Bits | Self::Rc4Of128Bits => {
                decrypt_stream(Rc4::new_from_slice(key).ok()?, data)
            }
        }?;

        // RC4 has no padding, and one in 256 wrong keys leaves a padding that looks right.
        let mut values = Der(&plain);
        let is_sequence = values.expect_tag(SEQUENCE).is_some() && values.0.is_empty();
        is_sequence.then_some(plain)
    }
}

fn decrypt_cbc<C: BlockCipherDecrypt>(cipher: C, iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    let decryptor = Decryptor::<C>::inner_iv_slice_init(cipher, iv).ok()?;
    decryptor.decrypt_padded_vec::<Pkcs7>(data).ok()
}

fn decrypt_stream(mut cipher: impl StreamCipher, data: &[u8]) -> Option<Vec<u8>> {
    let mut plain = data.to_vec();
    cipher.try_apply_keystream(&mut plain).ok()?;
    Some(plain)
}
