//! Own private keys, and the signature schemes of handshakes. ring signs with the common keys, and RustCrypto's crates
//! with the others: P-521, Ed448, and RSA keys of unusual sizes.

use std::sync::Arc;

use p521::ecdsa::signature::Signer as _;
use rsa::BoxedUint;
use rsa::pkcs1::{EncodeRsaPublicKey, RsaPrivateKeyRef, UintRef, Version};
use rsa::pkcs8::PrivateKeyInfoRef;
use rsa::traits::PublicKeyParts;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs1KeyDer, SubjectPublicKeyInfoDer, alg_id};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};

use super::der::{BIT_STRING, CONTEXT, Der, OCTET_STRING, SEQUENCE, encode_value};
use super::error::StoreError;
use super::pkix::WeakAlgorithms;
use super::pkix::signature::{Algorithm, Hash, check_rsa_size};

/// `rsa_pss_pss_sha256` and its siblings, for keys of the type RSA-PSS. rustls has no names for them.
const PSS_KEY_SHA256: SignatureScheme = SignatureScheme::Unknown(0x0809);
const PSS_KEY_SHA384: SignatureScheme = SignatureScheme::Unknown(0x080a);
const PSS_KEY_SHA512: SignatureScheme = SignatureScheme::Unknown(0x080b);

/// The schemes of handshakes. A peer takes the first that fits its key, so those that ring verifies are in front.
#[rustfmt::skip]
pub(super) const SCHEMES: [(SignatureScheme, Algorithm); 16] = [
    (SignatureScheme::ECDSA_NISTP384_SHA384, Algorithm::Ecdsa(Hash::Sha384)),
    (SignatureScheme::ECDSA_NISTP256_SHA256, Algorithm::Ecdsa(Hash::Sha256)),
    (SignatureScheme::ECDSA_NISTP521_SHA512, Algorithm::Ecdsa(Hash::Sha512)),
    (SignatureScheme::ED25519, Algorithm::Ed25519),
    (SignatureScheme::ED448, Algorithm::Ed448),
    (SignatureScheme::RSA_PSS_SHA256, Algorithm::pss(Hash::Sha256)),
    (SignatureScheme::RSA_PSS_SHA384, Algorithm::pss(Hash::Sha384)),
    (SignatureScheme::RSA_PSS_SHA512, Algorithm::pss(Hash::Sha512)),
    (PSS_KEY_SHA256, Algorithm::pss(Hash::Sha256)),
    (PSS_KEY_SHA384, Algorithm::pss(Hash::Sha384)),
    (PSS_KEY_SHA512, Algorithm::pss(Hash::Sha512)),
    (SignatureScheme::RSA_PKCS1_SHA256, Algorithm::Pkcs1(Hash::Sha256)),
    (SignatureScheme::RSA_PKCS1_SHA384, Algorithm::Pkcs1(Hash::Sha384)),
    (SignatureScheme::RSA_PKCS1_SHA512, Algorithm::Pkcs1(Hash::Sha512)),
    (SignatureScheme::ECDSA_SHA1_Legacy, Algorithm::Ecdsa(Hash::Sha1)),
    (SignatureScheme::RSA_PKCS1_SHA1, Algorithm::Pkcs1(Hash::Sha1)),
];

const RSA_SCHEMES: [SignatureScheme; 6] = [
    SignatureScheme::RSA_PSS_SHA256,
    SignatureScheme::RSA_PSS_SHA384,
    SignatureScheme::RSA_PKCS1_SHA256,
    SignatureScheme::RSA_PKCS1_SHA384,
    SignatureScheme::RSA_PKCS1_SHA512,
    SignatureScheme::RSA_PSS_SHA512,
];

pub(super) fn algorithm_of(scheme: SignatureScheme) -> Option<Algorithm> {
    let mut schemes = SCHEMES.into_iter();
    schemes.find_map(|(known, algorithm)| (known == scheme).then_some(algorithm))
}

/// Loads a private key.
pub(super) fn load(
    key: &PrivateKeyDer<'_>,
    weak: WeakAlgorithms,
) -> Result<Arc<dyn SigningKey>, StoreError> {
    if let Ok(key) = any_supported_type(key) {
        return Ok(key);
    }

    let key = match key {
        PrivateKeyDer::Pkcs1(key) => read_rsa(key.secret_pkcs1_der(), None),
        PrivateKeyDer::Sec1(key) => read_p521(key.secret_sec1_der()),
        key => {
            let info = PrivateKeyInfoRef::try_from(key.secret_der())
                .map_err(|_| StoreError::DamagedKey)?;
            let secret = info.private_key.as_bytes();
            match info.algorithm.oid.to_string().as_str() {
                "1.2.840.113549.1.1.1" => read_rsa(secret, None),
                "1.2.840.113549.1.1.10" => read_rsa(secret, Some(key.secret_der())),
                "1.2.840.10045.2.1" => read_p521(secret),
                "1.3.101.113" => read_ed448(secret),
                "1.2.840.10040.4.1" => return Err(StoreError::DsaKey),
                other => {
                    return Err(StoreError::KeyType { oid: other.to_owned() });
                }
            }
        }
    };

    let key = key.ok_or(StoreError::DamagedKey)?;
    if let Secret::Rsa { key, .. } = &*key.secret {
        check_rsa_size(key.n().bit_width() as usize, weak).map_err(StoreError::KeySize)?;
    }
    Ok(Arc::new(key))
}

/// `pss_key` is the PKCS8 around a key of the type RSA-PSS, whose parameters may prescribe the hash.
fn read_rsa(der: &[u8], pss_key: Option<&[u8]>) -> Option<Key> {
    let key = read_rsa_numbers(der)?;
    let public = key.as_public_key().to_pkcs1_der().ok()?;
    let (identifier, schemes) = match pss_key {
        Some(pkcs8) => {
            let identifier = Der(pkcs8).read_sequence()?.nth(1)?.content;
            (identifier, pss_key_schemes(identifier))
        }
        None => (&*alg_id::RSA_ENCRYPTION, RSA_SCHEMES.to_vec()),
    };

    let bits = encode_value(BIT_STRING, &[&[0], public.as_bytes()].concat());
    let public = [encode_value(SEQUENCE, identifier), bits].concat();
    let in_ring = any_supported_type(&PrivatePkcs1KeyDer::from(der).into()).ok();
    Some(Key {
        secret: Arc::new(Secret::Rsa { key, in_ring }),
        public: encode_value(SEQUENCE, &public).into(),
        schemes,
    })
}

/// Reads an `RSAPrivateKey` with two primes.
fn read_rsa_numbers(der: &[u8]) -> Option<rsa::PrivateKey> {
    let parts = RsaPrivateKeyRef::try_from(der).ok()?;
    if parts.version() != Version::TwoPrime {
        return None;
    }

    let modulus = BoxedUint::from_be_slice_vartime(parts.modulus.as_bytes());
    let exponent = BoxedUint::from_be_slice_vartime(parts.public_exponent.as_bytes());
    let precision = modulus.bits_precision();
    let read_secret =
        |number: UintRef<'_>| BoxedUint::from_be_slice(number.as_bytes(), precision).ok();
    let private_exponent = read_secret(parts.private_exponent)?;
    let primes = vec![read_secret(parts.prime1)?, read_secret(parts.prime2)?];

    // Some generators choose primes of different lengths, which Java accepts. Such a key needs wider and slower
    // arithmetic, so the time of a signature reveals that the lengths differ.
    let half_bits = modulus.bit_width().div_ceil(2);
    let key = if primes.iter().all(|prime| prime.bit_width() <= half_bits) {
        rsa::PrivateKey::from_components(modulus, exponent, private_exponent, primes)
    } else {
        rsa::PrivateKey::from_components_with_wide_primes(
            modulus,
            exponent,
            private_exponent,
            primes,
        )
    };
    key.ok()
}

fn pss_key_schemes(identifier: &[u8]) -> Vec<SignatureScheme> {
    let prescribed = || {
        let parameters = Der(identifier).nth(1)?;
        let hash = Der(Der(parameters.content).read_optional(CONTEXT)?).read_sequence()?;
        hash.take(1).last()?.content.last().copied()
    };
    // The identifiers of SHA-256, SHA-384 and SHA-512 end in 1, 2 and 3.
    let schemes = (1..).zip([PSS_KEY_SHA256, PSS_KEY_SHA384, PSS_KEY_SHA512]);
    let allowed = schemes.filter(|(last, _)| prescribed().is_none_or(|wanted| wanted == *last));
    allowed.map(|(_, scheme)| scheme).collect()
}

/// Reads an `ECPrivateKey`. Old programs leave out a leading zero of the number.
fn read_p521(der: &[u8]) -> Option<Key> {
    let number = Der(der).read_sequence()?.nth(1)?.content;
    let number = Some(number).filter(|number| number.len() > 64)?;
    let key = p521::ecdsa::SigningKey::from_slice(number).ok()?;
    let point = key.verifying_key().to_sec1_point(false);
    Some(Key {
        secret: Arc::new(Secret::P521(key)),
        public: public_key_to_spki(&alg_id::ECDSA_P521, point),
        schemes: vec![SignatureScheme::ECDSA_NISTP521_SHA512],
    })
}

fn read_ed448(der: &[u8]) -> Option<Key> {
    let seed = Der(der).expect_tag(OCTET_STRING)?;
    let key = ed448_goldilocks_plus::SigningKey::try_from(seed).ok()?;
    Some(Key {
        public: public_key_to_spki(&alg_id::ED448, key.verifying_key().to_bytes()),
        secret: Arc::new(Secret::Ed448(Box::new(key))),
        schemes: vec![SignatureScheme::ED448],
    })
}

enum Secret {
    Rsa {
        key: rsa::PrivateKey,
        /// the same key in ring, which signs faster and in constant time
        in_ring: Option<Arc<dyn SigningKey>>,
    },
    P521(p521::ecdsa::SigningKey),
    Ed448(Box<ed448_goldilocks_plus::SigningKey>),
}

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("[hidden]")
    }
}

impl Secret {
    fn sign(&self, algorithm: Algorithm, message: &[u8]) -> Option<Vec<u8>> {
        match self {
            Self::Rsa { in_ring: Some(key), .. } => {
                let (scheme, _) = SCHEMES.into_iter().find(|(_, one)| *one == algorithm)?;
                key.choose_scheme(&[scheme])?.sign(message).ok()
            }
            Self::Rsa { key, .. } => match algorithm {
                Algorithm::Pss { hash, salt_bytes } => hash.sign_pss(key, salt_bytes, message).ok(),
                Algorithm::Pkcs1(hash) => key.sign(hash.pkcs1(), &hash.digest(message)).ok(),
                _ => None,
            },
            Self::P521(key) => {
                let signature: p521::ecdsa::Signature = key.try_sign(message).ok()?;
                Some(signature.to_der().as_bytes().to_vec())
            }
            Self::Ed448(key) => Some(key.sign_raw(message).to_bytes().to_vec()),
        }
    }
}

#[derive(Debug)]
struct Key {
    secret: Arc<Secret>,
    public: SubjectPublicKeyInfoDer<'static>,
    schemes: Vec<SignatureScheme>,
}

impl SigningKey for Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let scheme = *self.schemes.iter().find(|own| offered.contains(own))?;
        let secret = self.secret.clone();
        Some(Box::new(KeySigner { secret, scheme }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(self.public.clone())
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match *self.secret {
            Secret::Rsa { .. } => SignatureAlgorithm::RSA,
            Secret::P521(_) => SignatureAlgorithm::ECDSA,
            Secret::Ed448(_) => SignatureAlgorithm::ED448,
        }
    }
}

#[derive(Debug)]
struct KeySigner {
    secret: Arc<Secret>,
    scheme: SignatureScheme,
}

impl Signer for KeySigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature = algorithm_of(self.scheme).and_then(|how| self.secret.sign(how, message));
        signature.ok_or_else(|| Error::General("the private key cannot sign".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    use super::*;
    use crate::tls::pkix::signature::PublicKey;

    #[test]
    fn rsa_key_with_primes_of_different_lengths_signs() {
        let text =
            include_str!("../../../../integration-tests/golden/certificates/unequal-primes.txt");
        let der = STANDARD.decode(text.lines().last().unwrap()).unwrap();
        let key = load(&PrivatePkcs1KeyDer::from(der).into(), WeakAlgorithms::default()).unwrap();
        let public = key.public_key().unwrap();

        for scheme in RSA_SCHEMES {
            let signature = key.choose_scheme(&[scheme]).unwrap().sign(b"message").unwrap();
            let algorithm = algorithm_of(scheme).unwrap();
            assert!(PublicKey::read(&public).unwrap().verifies(algorithm, b"message", &signature));
        }
    }
}
