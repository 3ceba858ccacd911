//! Decryption with a password, as PKCS12 files and PEM keys need it: the schemes of PKCS12 (RFC 7292) and PBES2
//! (RFC 8018).

use std::num::NonZeroU32;

use aes::{Aes128, Aes192, Aes256};
use cbc::Decryptor;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{BlockCipher, BlockDecryptMut, InnerIvInit, KeyInit};
use des::{TdesEde2, TdesEde3};
use rc2::Rc2;
use ring::digest::{self, Algorithm};
use ring::{hmac, pbkdf2};

use super::der::{Der, OCTET_STRING, OID, format_oid};
use super::store::{Reason, damaged_message, wrong_password};

/// More rounds take minutes; programs write thousands.
const MAX_ROUNDS: u32 = 10_000_000;

/// Purpose of a derived key.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

/// The PKCS8 key inside an `EncryptedPrivateKeyInfo`.
pub(super) fn decrypt_key(der: &[u8], password: &str) -> Result<Vec<u8>, Reason> {
    let mut info = Der(der).read_sequence().ok_or_else(damaged_message)?;
    let scheme = info.read_sequence().ok_or_else(damaged_message)?;
    let data = info.read_octets().ok_or_else(damaged_message)?;
    let key = decrypt(scheme, &data, password)?;
    // One in 256 wrong passwords leaves a padding that looks right.
    match Der(&key).read_sequence() {
        Some(_) => Ok(key),
        None => Err(wrong_password()),
    }
}

/// `scheme`: the content of its `AlgorithmIdentifier`.
pub(super) fn decrypt(scheme: Der<'_>, data: &[u8], password: &str) -> Result<Vec<u8>, Reason> {
    let mut scheme = scheme;
    let name = format_oid(scheme.expect_tag(OID).ok_or_else(damaged_message)?);
    let mut parameters = scheme.read_sequence().ok_or_else(damaged_message)?;
    if name == "1.2.840.113549.1.5.13" {
        return decrypt_pbes2(parameters, data, password);
    }
    let Some(kind) = name.strip_prefix("1.2.840.113549.1.12.1.") else {
        return Err(unsupported_scheme(&name));
    };
    let salt = parameters.read_octets().ok_or_else(damaged_message)?;
    let rounds = read_rounds(&mut parameters)?;
    let secret = encode_bmp(password);
    let derive = |purpose, length| {
        derive_key(
            &digest::SHA1_FOR_LEGACY_USE_ONLY,
            &secret,
            &salt,
            rounds,
            purpose,
            length,
        )
    };
    let iv = derive(Purpose::Iv, 8);
    let plain = match kind {
        "3" => decrypt_cbc::<TdesEde3>(&derive(Purpose::Key, 24), &iv, data),
        "4" => decrypt_cbc::<TdesEde2>(&derive(Purpose::Key, 16), &iv, data),
        "5" => decrypt_rc2(&derive(Purpose::Key, 16), 128, &iv, data),
        "6" => decrypt_rc2(&derive(Purpose::Key, 5), 40, &iv, data),
        _ => return Err(unsupported_scheme(&name)),
    };
    plain.ok_or_else(wrong_password)
}

fn unsupported_scheme(name: &str) -> Reason {
    format!(
        "is encrypted in a way that is not read ({name}): write it again with keytool or openssl, with \
         their defaults"
    )
}

fn read_rounds(fields: &mut Der<'_>) -> Result<u32, Reason> {
    let rounds = fields.read_number().ok_or_else(damaged_message)?;
    match rounds {
        1..=MAX_ROUNDS => Ok(rounds),
        _ => Err(format!(
            "asks for {rounds} rounds of its password: at most {MAX_ROUNDS} are done"
        )),
    }
}

fn decrypt_pbes2(mut parameters: Der<'_>, data: &[u8], password: &str) -> Result<Vec<u8>, Reason> {
    let mut derivation = parameters.read_sequence().ok_or_else(damaged_message)?;
    let name = format_oid(derivation.expect_tag(OID).ok_or_else(damaged_message)?);
    if name != "1.2.840.113549.1.5.12" {
        return Err(unsupported_scheme(&name));
    }
    let mut derivation = derivation.read_sequence().ok_or_else(damaged_message)?;
    let salt = derivation.read_octets().ok_or_else(damaged_message)?;
    let rounds = read_rounds(&mut derivation)?;
    derivation.read_optional(super::der::INTEGER);
    let function = derivation
        .read_sequence()
        .and_then(|mut f| f.expect_tag(OID));
    let function = match function.map(format_oid).as_deref() {
        None | Some("1.2.840.113549.2.7") => pbkdf2::PBKDF2_HMAC_SHA1,
        Some("1.2.840.113549.2.9") => pbkdf2::PBKDF2_HMAC_SHA256,
        Some("1.2.840.113549.2.10") => pbkdf2::PBKDF2_HMAC_SHA384,
        Some("1.2.840.113549.2.11") => pbkdf2::PBKDF2_HMAC_SHA512,
        Some(other) => return Err(unsupported_scheme(other)),
    };
    let mut cipher = parameters.read_sequence().ok_or_else(damaged_message)?;
    let cipher_name = format_oid(cipher.expect_tag(OID).ok_or_else(damaged_message)?);
    let iv = cipher
        .expect_tag(OCTET_STRING)
        .ok_or_else(damaged_message)?;
    let rounds = NonZeroU32::new(rounds).ok_or_else(damaged_message)?;
    let key = |length| {
        let mut key = vec![0; length];
        pbkdf2::derive(function, rounds, &salt, password.as_bytes(), &mut key);
        key
    };
    let plain = match cipher_name.as_str() {
        "2.16.840.1.101.3.4.1.2" => decrypt_cbc::<Aes128>(&key(16), iv, data),
        "2.16.840.1.101.3.4.1.22" => decrypt_cbc::<Aes192>(&key(24), iv, data),
        "2.16.840.1.101.3.4.1.42" => decrypt_cbc::<Aes256>(&key(32), iv, data),
        "1.2.840.113549.3.7" => decrypt_cbc::<TdesEde3>(&key(24), iv, data),
        _ => return Err(unsupported_scheme(&cipher_name)),
    };
    plain.ok_or_else(wrong_password)
}

fn decrypt_cbc<C: BlockCipher + BlockDecryptMut + KeyInit>(
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Option<Vec<u8>> {
    decrypt_and_unpad(C::new_from_slice(key).ok()?, iv, data)
}

fn decrypt_rc2(key: &[u8], bits: usize, iv: &[u8], data: &[u8]) -> Option<Vec<u8>> {
    decrypt_and_unpad(Rc2::new_with_eff_key_len(key, bits), iv, data)
}

fn decrypt_and_unpad<C: BlockCipher + BlockDecryptMut>(
    cipher: C,
    iv: &[u8],
    data: &[u8],
) -> Option<Vec<u8>> {
    let decryptor = Decryptor::<C>::inner_iv_slice_init(cipher, iv).ok()?;
    decryptor.decrypt_padded_vec_mut::<Pkcs7>(data).ok()
}

/// The password as PKCS12 takes it: two bytes a letter, and two zeros.
fn encode_bmp(password: &str) -> Vec<u8> {
    let units = password.encode_utf16().chain([0]);
    units.flat_map(u16::to_be_bytes).collect()
}

/// Key material of a password (RFC 7292, appendix B.2).
fn derive_key(
    hash: &'static Algorithm,
    secret: &[u8],
    salt: &[u8],
    rounds: u32,
    purpose: Purpose,
    length: usize,
) -> Vec<u8> {
    let block = hash.block_len();
    let filled = |bytes: &[u8]| -> Vec<u8> {
        let length = bytes.len().div_ceil(block) * block;
        bytes.iter().copied().cycle().take(length).collect()
    };
    let diversifier = vec![purpose as u8; block];
    let mut input = [filled(salt), filled(secret)].concat();
    let mut key = Vec::new();
    loop {
        let mut round = digest::digest(hash, &[&diversifier[..], &input].concat());
        for _ in 1..rounds {
            round = digest::digest(hash, round.as_ref());
        }
        key.extend_from_slice(round.as_ref());
        if key.len() >= length {
            key.truncate(length);
            return key;
        }
        // Each block of the input grows by this round's hash and one.
        let added: Vec<u8> = round.as_ref().iter().copied().cycle().take(block).collect();
        for piece in input.chunks_mut(block) {
            let mut carry = 1;
            for (byte, added) in piece.iter_mut().zip(&added).rev() {
                carry += u16::from(*byte) + u16::from(*added);
                *byte = carry as u8;
                carry >>= 8;
            }
        }
    }
}

/// Whether the checksum of a PKCS12 file is that of its content and this password. `None`: it is of a kind that is
/// not known here.
pub(super) fn is_authentic(
    mac: Der<'_>,
    content: &[u8],
    password: &str,
) -> Option<Result<bool, Reason>> {
    let mut mac = mac;
    let mut info = mac.read_sequence()?;
    let hash = format_oid(info.read_sequence()?.expect_tag(OID)?);
    let expected = info.read_octets()?;
    let (hash, hmac_kind) = match hash.as_str() {
        "1.3.14.3.2.26" => (
            &digest::SHA1_FOR_LEGACY_USE_ONLY,
            hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY,
        ),
        "2.16.840.1.101.3.4.2.1" => (&digest::SHA256, hmac::HMAC_SHA256),
        "2.16.840.1.101.3.4.2.2" => (&digest::SHA384, hmac::HMAC_SHA384),
        "2.16.840.1.101.3.4.2.3" => (&digest::SHA512, hmac::HMAC_SHA512),
        _ => return None,
    };
    let salt = mac.read_octets()?;
    let rounds = match mac.0.is_empty() {
        true => 1,
        false => match read_rounds(&mut mac) {
            Ok(rounds) => rounds,
            Err(reason) => return Some(Err(reason)),
        },
    };
    let fits = |secret: &[u8]| {
        let key = derive_key(hash, secret, &salt, rounds, Purpose::Mac, hash.output_len());
        let tag = hmac::sign(&hmac::Key::new(hmac_kind, &key), content);
        tag.as_ref() == &*expected
    };
    // Without a password some programs take no bytes, and others two zeros.
    Some(Ok(
        fits(&encode_bmp(password)) || password.is_empty() && fits(&[])
    ))
}
