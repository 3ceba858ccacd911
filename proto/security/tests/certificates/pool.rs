//! The recorded keys, and signatures with them.

use std::sync::LazyLock;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use p256::ecdsa::signature::hazmat::PrehashSigner;
use ring::rand::SystemRandom;
use ring::signature as fast;
use rsa::pkcs1::DecodeRsaPrivateKey;
use rsa::pkcs8::PrivateKeyInfoRef;
use rsa::{Pkcs1v15Sign, Pss};
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use crate::encode::{integer, oid, sequence, value};

#[derive(Debug, PartialEq)]
pub(crate) struct Key {
    pub(crate) kind: String,
    pub(crate) pkcs8: Vec<u8>,
    pub(crate) public: Vec<u8>,
}

/// The hash of a signature. Keys that are not RSA keys take SHA-256 for the variants of RSA.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Hash {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    /// for which TLS has no signature scheme
    Sha512_256,
    /// SHA-256 with a salt of this length
    Pss(usize),
}

pub(crate) static KEYS: LazyLock<Vec<Key>> = LazyLock::new(|| {
    let text = std::fs::read_to_string(crate::golden("keys.txt")).unwrap();
    let keys = text.lines().skip(1).map(|line| {
        let fields: Vec<_> = line.split(' ').collect();
        Key {
            kind: fields[0].to_owned(),
            pkcs8: STANDARD.decode(fields[1]).unwrap_or_default(),
            public: STANDARD.decode(fields[2]).unwrap(),
        }
    });
    keys.collect()
});

/// The key number `n` of a kind.
pub(crate) fn key(kind: &str, n: usize) -> &'static Key {
    KEYS.iter().filter(|key| key.kind == kind).nth(n).unwrap()
}

impl Hash {
    fn digest(self, message: &[u8]) -> Vec<u8> {
        match self {
            Self::Md5 => md5::Md5::digest(message).to_vec(),
            Self::Sha1 => sha1::Sha1::digest(message).to_vec(),
            Self::Sha224 => Sha224::digest(message).to_vec(),
            Self::Sha256 | Self::Pss(_) => Sha256::digest(message).to_vec(),
            Self::Sha384 => Sha384::digest(message).to_vec(),
            Self::Sha512 => Sha512::digest(message).to_vec(),
            Self::Sha512_256 => sha2::Sha512_256::digest(message).to_vec(),
        }
    }
}

impl Key {
    pub(crate) fn is_rsa(&self) -> bool {
        self.kind.starts_with("rsa") || self.kind == "pss"
    }

    fn fit(&self, hash: Hash) -> Hash {
        match (self.kind.as_str(), hash) {
            ("pss", Hash::Pss(_)) => hash,
            ("pss", _) => Hash::Pss(32),
            ("rsa512", _) => Hash::Sha256,
            ("rsa1024", Hash::Pss(_)) => Hash::Pss(32),
            (_, Hash::Md5 | Hash::Sha512_256 | Hash::Pss(_)) if !self.is_rsa() => Hash::Sha256,
            _ => hash,
        }
    }

    /// The `AlgorithmIdentifier` of a signature.
    pub(crate) fn algorithm(&self, hash: Hash) -> Vec<u8> {
        let null = value(5, &[]);
        let (rsa, ecdsa) = match self.fit(hash) {
            _ if self.kind == "ed25519" => return sequence(&[oid("1.3.101.112")]),
            _ if self.kind == "ed448" => return sequence(&[oid("1.3.101.113")]),
            Hash::Pss(salt) => {
                let hash = sequence(&[oid("2.16.840.1.101.3.4.2.1"), null]);
                let mask = sequence(&[oid("1.2.840.113549.1.1.8"), hash.clone()]);
                let salt = value(0xa2, &integer(salt as u32));
                let parameters = sequence(&[value(0xa0, &hash), value(0xa1, &mask), salt]);
                return sequence(&[oid("1.2.840.113549.1.1.10"), parameters]);
            }
            Hash::Md5 => (4, ""),
            Hash::Sha512_256 => (16, ""),
            Hash::Sha1 => (5, "1"),
            Hash::Sha224 => (14, "3.1"),
            Hash::Sha256 => (11, "3.2"),
            Hash::Sha384 => (12, "3.3"),
            Hash::Sha512 => (13, "3.4"),
        };
        if self.is_rsa() {
            sequence(&[oid(&format!("1.2.840.113549.1.1.{rsa}")), null])
        } else {
            sequence(&[oid(&format!("1.2.840.10045.4.{ecdsa}"))])
        }
    }

    pub(crate) fn sign(&self, hash: Hash, message: &[u8]) -> Vec<u8> {
        let hash = self.fit(hash);
        let secret = PrivateKeyInfoRef::try_from(&self.pkcs8[..]).unwrap().private_key.as_bytes();
        let random = SystemRandom::new();
        let with_ring = |algorithm| {
            let key = fast::EcdsaKeyPair::from_pkcs8(algorithm, &self.pkcs8, &random).unwrap();
            key.sign(&random, message).unwrap().as_ref().to_vec()
        };
        macro_rules! with_curve {
            ($curve:ident, $bytes:literal, $offset:literal) => {{
                let number = &secret[$offset..$offset + $bytes];
                let key = $curve::ecdsa::SigningKey::from_slice(number).unwrap();
                let digest = hash.digest(message);
                let signature: $curve::ecdsa::Signature = key.sign_prehash(&digest).unwrap();
                signature.to_der().as_bytes().to_vec()
            }};
        }
        match (self.kind.as_str(), hash) {
            ("p256", Hash::Sha256) => with_ring(&fast::ECDSA_P256_SHA256_ASN1_SIGNING),
            ("p384", Hash::Sha384) => with_ring(&fast::ECDSA_P384_SHA384_ASN1_SIGNING),
            ("p256", _) => with_curve!(p256, 32, 7),
            ("p384", _) => with_curve!(p384, 48, 8),
            ("p521", _) => with_curve!(p521, 66, 8),
            ("ed25519", _) => {
                let key = fast::Ed25519KeyPair::from_seed_unchecked(&secret[2..]).unwrap();
                key.sign(message).as_ref().to_vec()
            }
            ("ed448", _) => {
                let key = ed448_goldilocks_plus::SigningKey::try_from(&secret[2..]).unwrap();
                key.sign_raw(message).to_bytes().to_vec()
            }
            _ => sign_rsa(secret, hash, message),
        }
    }
}

fn sign_rsa(secret: &[u8], hash: Hash, message: &[u8]) -> Vec<u8> {
    let padding: Option<&dyn fast::RsaEncoding> = match hash {
        Hash::Sha256 => Some(&fast::RSA_PKCS1_SHA256),
        Hash::Sha384 => Some(&fast::RSA_PKCS1_SHA384),
        Hash::Sha512 => Some(&fast::RSA_PKCS1_SHA512),
        Hash::Pss(32) => Some(&fast::RSA_PSS_SHA256),
        _ => None,
    };
    if let (Some(padding), Ok(key)) = (padding, fast::RsaKeyPair::from_der(secret)) {
        let mut signature = vec![0; key.public().modulus_len()];
        let signed = key.sign(padding, &SystemRandom::new(), message, &mut signature);
        return signed.map(|()| signature).unwrap();
    }
    let (key, digest) = (rsa::PrivateKey::from_pkcs1_der(secret).unwrap(), hash.digest(message));
    let name = match hash {
        Hash::Pss(salt) => {
            let padding = Pss::<Sha256>::new_with_salt(salt);
            return key.sign(padding, &digest).unwrap();
        }
        Hash::Sha512_256 => "2.16.840.1.101.3.4.2.6",
        Hash::Md5 => "1.2.840.113549.2.5",
        Hash::Sha1 => "1.3.14.3.2.26",
        Hash::Sha224 => "2.16.840.1.101.3.4.2.4",
        Hash::Sha256 => "2.16.840.1.101.3.4.2.1",
        Hash::Sha384 => "2.16.840.1.101.3.4.2.2",
        Hash::Sha512 => "2.16.840.1.101.3.4.2.3",
    };
    let info = sequence(&[sequence(&[oid(name), value(5, &[])]), value(4, &digest)]);
    key.sign(Pkcs1v15Sign::new_unprefixed(), &info).unwrap()
}
