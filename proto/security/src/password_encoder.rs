//! Encryption of the passwords that Kafka keeps in `/config/brokers`. A stored value lists its own parameters as
//! `name:value` pairs. Mirrors `EncryptingPasswordEncoder`.

use std::num::NonZeroU32;

use aes::{Aes128, Aes192, Aes256};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use cbc::cipher::block_padding::Pkcs7;
use cbc::cipher::{
    BlockCipherDecrypt, BlockCipherEncrypt, BlockModeDecrypt, BlockModeEncrypt, KeyInit, KeyIvInit,
};
use ring::rand::{SecureRandom, SystemRandom};
use ring::{aead, pbkdf2};

const CBC: &str = "AES/CBC/PKCS5Padding";
const GCM: &str = "AES/GCM/NoPadding";
const SALT_BYTES: usize = 256;
/// More rounds take minutes. The default is 4096.
const MAX_ITERATIONS: u32 = 10_000_000;

/// Algorithms and sizes, by Java's names.
#[derive(Debug, Clone, Copy)]
pub struct Parameters<'a> {
    pub cipher: &'a str,
    pub key_factory: &'a str,
    pub key_bits: u32,
    pub iterations: u32,
}

impl Default for Parameters<'_> {
    fn default() -> Self {
        Self { cipher: CBC, key_factory: "PBKDF2WithHmacSHA512", key_bits: 128, iterations: 4096 }
    }
}

/// Reason why a password cannot be encrypted or decrypted. No text has a part of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("the encrypted value is damaged")]
    Damaged,
    #[error("it was encrypted with another password.encoder.secret")]
    WrongSecret,
    #[error(
        "its encryption is not served: use {CBC} with 128, 192 or 256 bits or {GCM} with 128 or 256 bits, and \
         PBKDF2WithHmacSHA1, SHA256, SHA384 or SHA512 with 1 to {MAX_ITERATIONS} iterations"
    )]
    Unsupported,
    #[error("the system gives no random numbers")]
    NoRandomness,
}

impl Parameters<'_> {
    fn derive_key(&self, secret: &str, salt: &[u8]) -> Result<Vec<u8>, Error> {
        let function = match self.key_factory.to_ascii_uppercase().as_str() {
            "PBKDF2WITHHMACSHA1" => pbkdf2::PBKDF2_HMAC_SHA1,
            "PBKDF2WITHHMACSHA256" => pbkdf2::PBKDF2_HMAC_SHA256,
            "PBKDF2WITHHMACSHA384" => pbkdf2::PBKDF2_HMAC_SHA384,
            "PBKDF2WITHHMACSHA512" => pbkdf2::PBKDF2_HMAC_SHA512,
            _ => return Err(Error::Unsupported),
        };

        let rounds = NonZeroU32::new(self.iterations).filter(|n| n.get() <= MAX_ITERATIONS);
        let (Some(rounds), 128 | 192 | 256) = (rounds, self.key_bits) else {
            return Err(Error::Unsupported);
        };

        let mut key = vec![0; self.key_bits as usize / 8];
        pbkdf2::derive(function, rounds, salt, secret.as_bytes(), &mut key);
        Ok(key)
    }

    fn is_gcm(&self) -> Result<bool, Error> {
        match self.cipher {
            name if name.eq_ignore_ascii_case(CBC) => Ok(false),
            name if name.eq_ignore_ascii_case(GCM) => Ok(true),
            _ => Err(Error::Unsupported),
        }
    }
}

fn field<'a>(encoded: &'a str, name: &str) -> Option<&'a str> {
    let mut pairs = encoded.split(',').filter_map(|pair| pair.split_once(':'));
    let (_, value) = pairs.find(|(key, _)| key.trim() == name)?;
    Some(value.trim())
}

/// Whether a stored value has the form that [`encode`] gives.
pub fn is_encoded(text: &str) -> bool {
    field(text, "encryptedPassword").is_some()
}

/// Encrypts a password with a new salt.
pub fn encode(password: &str, secret: &str, parameters: &Parameters<'_>) -> Result<String, Error> {
    let is_gcm = parameters.is_gcm()?;
    let mut salt = [0; SALT_BYTES];
    let mut iv = vec![0; if is_gcm { aead::NONCE_LEN } else { 16 }];
    let random = SystemRandom::new();
    let filled = random.fill(&mut salt).and_then(|()| random.fill(&mut iv));
    filled.map_err(|_| Error::NoRandomness)?;

    let key = parameters.derive_key(secret, &salt)?;
    let plain = password.as_bytes();
    let encrypted = match key.len() {
        _ if is_gcm => {
            let (key, nonce) = gcm_key(&key, &iv)?;
            let mut data = plain.to_vec();
            let sealed = key.seal_in_place_append_tag(nonce, aead::Aad::empty(), &mut data);
            sealed.ok().map(|()| data)
        }
        16 => encrypt_cbc::<Aes128>(&key, &iv, plain),
        24 => encrypt_cbc::<Aes192>(&key, &iv, plain),
        _ => encrypt_cbc::<Aes256>(&key, &iv, plain),
    };

    Ok(format!(
        "initializationVector:{},keyLength:{},salt:{},keyFactoryAlgorithm:{},cipherAlgorithm:{},iterations:{},\
         passwordLength:{},encryptedPassword:{}{}",
        STANDARD.encode(&iv),
        parameters.key_bits,
        STANDARD.encode(salt),
        parameters.key_factory,
        parameters.cipher,
        parameters.iterations,
        password.encode_utf16().count(),
        STANDARD.encode(encrypted.ok_or(Error::Unsupported)?),
        if is_gcm { ",authenticationTagLength:128" } else { "" },
    ))
}

/// Decrypts a stored value.
pub fn decode(encoded: &str, secret: &str) -> Result<String, Error> {
    let text = |name: &str| field(encoded, name).ok_or(Error::Damaged);
    let number = |name: &str| text(name)?.parse::<u32>().map_err(|_| Error::Damaged);
    let bytes = |name: &str| STANDARD.decode(text(name)?).map_err(|_| Error::Damaged);
    let parameters = Parameters {
        cipher: text("cipherAlgorithm")?,
        key_factory: text("keyFactoryAlgorithm")?,
        key_bits: number("keyLength")?,
        iterations: number("iterations")?,
    };
    let is_gcm = parameters.is_gcm()?;
    let length = number("passwordLength")? as usize;
    let iv = bytes("initializationVector")?;
    let mut data = bytes("encryptedPassword")?;
    let key = parameters.derive_key(secret, &bytes("salt")?)?;

    let plain = match key.len() {
        _ if is_gcm => {
            let (key, nonce) = gcm_key(&key, &iv)?;
            let opened = key.open_in_place(nonce, aead::Aad::empty(), &mut data);
            opened.ok().map(|plain| plain.to_vec())
        }
        16 => decrypt_cbc::<Aes128>(&key, &iv, &data),
        24 => decrypt_cbc::<Aes192>(&key, &iv, &data),
        _ => decrypt_cbc::<Aes256>(&key, &iv, &data),
    };

    // One in 256 wrong secrets leaves a padding that looks right.
    let password = plain.and_then(|plain| String::from_utf8(plain).ok());
    let password = password.filter(|password| password.encode_utf16().count() == length);
    password.ok_or(Error::WrongSecret)
}

fn gcm_key(key: &[u8], iv: &[u8]) -> Result<(aead::LessSafeKey, aead::Nonce), Error> {
    let algorithm = match key.len() {
        16 => &aead::AES_128_GCM,
        _ => &aead::AES_256_GCM,
    };
    let key = aead::UnboundKey::new(algorithm, key).map_err(|_| Error::Unsupported)?;
    let nonce = aead::Nonce::try_assume_unique_for_key(iv).map_err(|_| Error::Unsupported)?;
    Ok((aead::LessSafeKey::new(key), nonce))
}

fn encrypt_cbc<C: BlockCipherEncrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    plain: &[u8],
) -> Option<Vec<u8>> {
    let encryptor = cbc::Encryptor::<C>::new_from_slices(key, iv).ok()?;
    Some(encryptor.encrypt_padded_vec::<Pkcs7>(plain))
}

fn decrypt_cbc<C: BlockCipherDecrypt + KeyInit>(
    key: &[u8],
    iv: &[u8],
    data: &[u8],
) -> Option<Vec<u8>> {
    let decryptor = cbc::Decryptor::<C>::new_from_slices(key, iv).ok()?;
    decryptor.decrypt_padded_vec::<Pkcs7>(data).ok()
}
