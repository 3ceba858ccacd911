//! Public keys and signatures. ring verifies the common combinations, and RustCrypto's crates verify the others.

use p256::ecdsa::signature::hazmat::PrehashVerifier;
use ring::signature::{self as fast, UnparsedPublicKey, VerificationAlgorithm};
use rsa::{BoxedUint, Pkcs1v15Sign, Pss};
use sha1::Sha1;
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};
use x509_parser::prelude::{AlgorithmIdentifier, FromDer, SubjectPublicKeyInfo};
use x509_parser::public_key::RSAPublicKey;
use x509_parser::signature_algorithm::RsaSsaPssParams;

use super::{Cause, Feature, WeakAlgorithms};
use crate::tls::der::format_oid;

const MIN_RSA_BITS: usize = 2048;
/// Java's limits.
const MIN_WEAK_RSA_BITS: usize = 1024;
const MAX_RSA_BITS: usize = 16384;
const MAX_RING_RSA_BITS: usize = 8192;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::tls) enum Hash {
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::tls) enum Curve {
    P256,
    P384,
    P521,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::tls) enum Algorithm {
    Pkcs1(Hash),
    Pss { hash: Hash, salt_bytes: usize },
    Ecdsa(Hash),
    Ed25519,
    Ed448,
}

#[derive(Debug, Clone, Copy)]
pub(in crate::tls) enum PublicKey<'a> {
    Rsa {
        /// `RSAPublicKey`
        der: &'a [u8],
        modulus: &'a [u8],
        exponent: &'a [u8],
    },
    Ec(Curve, &'a [u8]),
    Ed25519(&'a [u8]),
    Ed448(&'a [u8]),
}

impl Hash {
    fn from_oid(oid: &[u8]) -> Option<Self> {
        Some(match format_oid(oid).as_str() {
            "1.3.14.3.2.26" => Self::Sha1,
            "2.16.840.1.101.3.4.2.4" => Self::Sha224,
            "2.16.840.1.101.3.4.2.1" => Self::Sha256,
            "2.16.840.1.101.3.4.2.2" => Self::Sha384,
            "2.16.840.1.101.3.4.2.3" => Self::Sha512,
            _ => return None,
        })
    }

    pub(in crate::tls) fn digest(self, message: &[u8]) -> Vec<u8> {
        match self {
            Self::Sha1 => Sha1::digest(message).to_vec(),
            Self::Sha224 => Sha224::digest(message).to_vec(),
            Self::Sha256 => Sha256::digest(message).to_vec(),
            Self::Sha384 => Sha384::digest(message).to_vec(),
            Self::Sha512 => Sha512::digest(message).to_vec(),
        }
    }

    const fn bytes(self) -> usize {
        match self {
            Self::Sha1 => 20,
            Self::Sha224 => 28,
            Self::Sha256 => 32,
            Self::Sha384 => 48,
            Self::Sha512 => 64,
        }
    }

    pub(in crate::tls) fn pkcs1(self) -> Pkcs1v15Sign {
        match self {
            Self::Sha1 => Pkcs1v15Sign::new::<Sha1>(),
            Self::Sha224 => Pkcs1v15Sign::new::<Sha224>(),
            Self::Sha256 => Pkcs1v15Sign::new::<Sha256>(),
            Self::Sha384 => Pkcs1v15Sign::new::<Sha384>(),
            Self::Sha512 => Pkcs1v15Sign::new::<Sha512>(),
        }
    }

    pub(in crate::tls) fn sign_pss(
        self,
        key: &rsa::PrivateKey,
        salt_bytes: usize,
        message: &[u8],
    ) -> rsa::Result<Vec<u8>> {
        let digest = self.digest(message);
        match self {
            Self::Sha1 => key.sign(Pss::<Sha1>::new_blinded_with_salt(salt_bytes), &digest),
            Self::Sha224 => key.sign(Pss::<Sha224>::new_blinded_with_salt(salt_bytes), &digest),
            Self::Sha256 => key.sign(Pss::<Sha256>::new_blinded_with_salt(salt_bytes), &digest),
            Self::Sha384 => key.sign(Pss::<Sha384>::new_blinded_with_salt(salt_bytes), &digest),
            Self::Sha512 => key.sign(Pss::<Sha512>::new_blinded_with_salt(salt_bytes), &digest),
        }
    }

    fn verify_pss(
        self,
        key: &rsa::PublicKey,
        salt_bytes: usize,
        message: &[u8],
        signature: &[u8],
    ) -> rsa::Result<()> {
        let digest = self.digest(message);
        match self {
            Self::Sha1 => key.verify(Pss::<Sha1>::new_with_salt(salt_bytes), &digest, signature),
            Self::Sha224 => {
                key.verify(Pss::<Sha224>::new_with_salt(salt_bytes), &digest, signature)
            }
            Self::Sha256 => {
                key.verify(Pss::<Sha256>::new_with_salt(salt_bytes), &digest, signature)
            }
            Self::Sha384 => {
                key.verify(Pss::<Sha384>::new_with_salt(salt_bytes), &digest, signature)
            }
            Self::Sha512 => {
                key.verify(Pss::<Sha512>::new_with_salt(salt_bytes), &digest, signature)
            }
        }
    }
}

impl Algorithm {
    /// PSS as TLS has it, with a salt of the hash's length.
    pub(in crate::tls) const fn pss(hash: Hash) -> Self {
        let salt_bytes = hash.bytes();
        Self::Pss { hash, salt_bytes }
    }

    pub(super) fn read(identifier: &AlgorithmIdentifier<'_>) -> Result<Self, Cause> {
        let broken = |name| Err(Cause::Broken(Feature::Signature(name)));
        Ok(match format_oid(identifier.algorithm.as_bytes()).as_str() {
            "1.2.840.113549.1.1.2" => return broken("MD2"),
            "1.2.840.113549.1.1.4" => return broken("MD5"),
            "1.2.840.10040.4.3" | "2.16.840.1.101.3.4.3.1" | "2.16.840.1.101.3.4.3.2" => {
                return broken("DSA");
            }
            "1.2.840.113549.1.1.5" | "1.3.14.3.2.29" => Self::Pkcs1(Hash::Sha1),
            "1.2.840.113549.1.1.14" => Self::Pkcs1(Hash::Sha224),
            "1.2.840.113549.1.1.11" => Self::Pkcs1(Hash::Sha256),
            "1.2.840.113549.1.1.12" => Self::Pkcs1(Hash::Sha384),
            "1.2.840.113549.1.1.13" => Self::Pkcs1(Hash::Sha512),
            "1.2.840.113549.1.1.10" => {
                Self::read_pss(identifier).ok_or(Cause::Unsupported(Feature::UnusualPss))?
            }
            "1.2.840.10045.4.1" => Self::Ecdsa(Hash::Sha1),
            "1.2.840.10045.4.3.1" => Self::Ecdsa(Hash::Sha224),
            "1.2.840.10045.4.3.2" => Self::Ecdsa(Hash::Sha256),
            "1.2.840.10045.4.3.3" => Self::Ecdsa(Hash::Sha384),
            "1.2.840.10045.4.3.4" => Self::Ecdsa(Hash::Sha512),
            "1.3.101.112" => Self::Ed25519,
            "1.3.101.113" => Self::Ed448,
            other if other.starts_with("2.16.840.1.101.3.4.3.") => {
                return Err(Cause::Unsupported(Feature::NistSignature { oid: other.to_owned() }));
            }
            other => {
                return Err(Cause::Unsupported(Feature::OtherSignature { oid: other.to_owned() }));
            }
        })
    }

    fn read_pss(identifier: &AlgorithmIdentifier<'_>) -> Option<Self> {
        let parameters = RsaSsaPssParams::try_from(identifier.parameters.as_ref()?).ok()?;
        let hash = Hash::from_oid(parameters.hash_algorithm_oid().as_bytes())?;
        let mask = parameters.mask_gen_algorithm().ok()?;
        let salt_bytes = usize::try_from(parameters.salt_length()).ok()?;
        let is_usual = Hash::from_oid(mask.hash.as_bytes()) == Some(hash)
            && parameters.trailer_field() == 1
            && salt_bytes <= MAX_RSA_BITS / 8;
        is_usual.then_some(Self::Pss { hash, salt_bytes })
    }

    pub(in crate::tls) fn check_strength(self, weak: WeakAlgorithms) -> Result<(), Cause> {
        match self {
            Self::Pkcs1(hash) | Self::Pss { hash, .. } | Self::Ecdsa(hash)
                if hash == Hash::Sha1 =>
            {
                weak.admit(Feature::Signature("SHA-1"))
            }
            _ => Ok(()),
        }
    }
}

impl<'a> PublicKey<'a> {
    /// Reads a `SubjectPublicKeyInfo`.
    pub(in crate::tls) fn read(der: &'a [u8]) -> Result<Self, Cause> {
        let (_, info) = SubjectPublicKeyInfo::from_der(der).map_err(|_| Cause::Malformed)?;
        let std::borrow::Cow::Borrowed(bits) = info.subject_public_key.data else {
            return Err(Cause::Malformed);
        };

        let unsupported = |what| Err(Cause::Unsupported(what));
        match format_oid(info.algorithm.algorithm.as_bytes()).as_str() {
            "1.2.840.113549.1.1.1" | "1.2.840.113549.1.1.10" => {
                let (_, key) = RSAPublicKey::from_der(bits).map_err(|_| Cause::Malformed)?;
                Ok(Self::Rsa { der: bits, modulus: key.modulus, exponent: key.exponent })
            }
            "1.2.840.10045.2.1" => {
                let curve = info.algorithm.parameters.and_then(|any| any.oid().ok());
                match curve.map(|oid| format_oid(oid.as_bytes())).as_deref() {
                    Some("1.2.840.10045.3.1.7") => Ok(Self::Ec(Curve::P256, bits)),
                    Some("1.3.132.0.34") => Ok(Self::Ec(Curve::P384, bits)),
                    Some("1.3.132.0.35") => Ok(Self::Ec(Curve::P521, bits)),
                    _ => unsupported(Feature::OtherCurve),
                }
            }
            "1.3.101.112" => Ok(Self::Ed25519(bits)),
            "1.3.101.113" => Ok(Self::Ed448(bits)),
            "1.2.840.10040.4.1" => Err(Cause::Broken(Feature::DsaKey)),
            other => unsupported(Feature::OtherKey { oid: other.to_owned() }),
        }
    }

    pub(in crate::tls) fn check_strength(self, weak: WeakAlgorithms) -> Result<(), Cause> {
        match self {
            Self::Rsa { modulus, .. } => check_rsa_size(count_bits(modulus), weak),
            _ => Ok(()),
        }
    }

    pub(in crate::tls) fn verifies(
        self,
        algorithm: Algorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        if let Some((algorithm, key)) = self.for_ring(algorithm) {
            let key = UnparsedPublicKey::new(algorithm, key);
            return key.verify(message, signature).is_ok();
        }

        let verified = match (self, algorithm) {
            (Self::Ec(curve, point), Algorithm::Ecdsa(hash)) => {
                verify_ecdsa(curve, point, &hash.digest(message), signature)
            }
            (Self::Ed448(point), Algorithm::Ed448) => verify_ed448(point, message, signature),
            (Self::Rsa { .. }, _) => self.verify_rsa(algorithm, message, signature),
            _ => None,
        };
        verified.is_some()
    }

    fn for_ring(
        self,
        algorithm: Algorithm,
    ) -> Option<(&'static dyn VerificationAlgorithm, &'a [u8])> {
        use Algorithm::{Ecdsa, Pkcs1};
        use Hash::{Sha256, Sha384, Sha512};

        let is_pss = |hash| algorithm == Algorithm::pss(hash);
        Some(match (self, algorithm) {
            (Self::Rsa { der, modulus, .. }, _)
                if (MIN_RSA_BITS..=MAX_RING_RSA_BITS).contains(&count_bits(modulus)) =>
            {
                let parameters = match algorithm {
                    Pkcs1(Sha256) => &fast::RSA_PKCS1_2048_8192_SHA256,
                    Pkcs1(Sha384) => &fast::RSA_PKCS1_2048_8192_SHA384,
                    Pkcs1(Sha512) => &fast::RSA_PKCS1_2048_8192_SHA512,
                    _ if is_pss(Sha256) => &fast::RSA_PSS_2048_8192_SHA256,
                    _ if is_pss(Sha384) => &fast::RSA_PSS_2048_8192_SHA384,
                    _ if is_pss(Sha512) => &fast::RSA_PSS_2048_8192_SHA512,
                    _ => return None,
                };
                (parameters, der)
            }
            (Self::Ec(curve, point), Ecdsa(hash)) => {
                let parameters = match (curve, hash) {
                    (Curve::P256, Sha256) => &fast::ECDSA_P256_SHA256_ASN1,
                    (Curve::P256, Sha384) => &fast::ECDSA_P256_SHA384_ASN1,
                    (Curve::P384, Sha256) => &fast::ECDSA_P384_SHA256_ASN1,
                    (Curve::P384, Sha384) => &fast::ECDSA_P384_SHA384_ASN1,
                    _ => return None,
                };
                (parameters, point)
            }
            (Self::Ed25519(point), Algorithm::Ed25519) => (&fast::ED25519, point),
            _ => return None,
        })
    }

    fn verify_rsa(self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> Option<()> {
        let Self::Rsa { modulus, exponent, .. } = self else {
            return None;
        };

        // `check_strength` refuses short keys, with a message that names their size.
        let [modulus, exponent] = [modulus, exponent].map(read_public_number);
        let key = rsa::PublicKey::new_with_size_limits(modulus, exponent, 1..=MAX_RSA_BITS).ok()?;
        let verified = match algorithm {
            Algorithm::Pkcs1(hash) => key.verify(hash.pkcs1(), &hash.digest(message), signature),
            Algorithm::Pss { hash, salt_bytes } => {
                hash.verify_pss(&key, salt_bytes, message, signature)
            }
            _ => return None,
        };
        verified.ok()
    }
}

pub(in crate::tls) fn check_rsa_size(bits: usize, weak: WeakAlgorithms) -> Result<(), Cause> {
    let what = Feature::RsaKey { bits };
    match bits {
        ..MIN_WEAK_RSA_BITS => Err(Cause::Broken(what)),
        MIN_WEAK_RSA_BITS..MIN_RSA_BITS => weak.admit(what),
        MIN_RSA_BITS..=MAX_RSA_BITS => Ok(()),
        _ => Err(Cause::Unsupported(what)),
    }
}

fn count_bits(number: &[u8]) -> usize {
    let first = number.iter().position(|byte| *byte != 0);
    first.map_or(0, |at| (number.len() - at) * 8 - number[at].leading_zeros() as usize)
}

/// Drops the zeros in front, because the cost of the arithmetic grows with the length of the encoding.
fn read_public_number(number: &[u8]) -> BoxedUint {
    match number.iter().position(|byte| *byte != 0) {
        Some(first) => BoxedUint::from_be_slice_vartime(&number[first..]),
        None => BoxedUint::zero(),
    }
}

fn verify_ecdsa(curve: Curve, point: &[u8], digest: &[u8], signature: &[u8]) -> Option<()> {
    match curve {
        Curve::P256 => {
            let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            let signature = p256::ecdsa::Signature::from_der(signature).ok()?;
            key.verify_prehash(digest, &signature).ok()
        }
        Curve::P384 => {
            let key = p384::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            let signature = p384::ecdsa::Signature::from_der(signature).ok()?;
            key.verify_prehash(digest, &signature).ok()
        }
        Curve::P521 => {
            let key = p521::ecdsa::VerifyingKey::from_sec1_bytes(point).ok()?;
            let signature = p521::ecdsa::Signature::from_der(signature).ok()?;
            key.verify_prehash(digest, &signature).ok()
        }
    }
}

fn verify_ed448(point: &[u8], message: &[u8], signature: &[u8]) -> Option<()> {
    let key = ed448_goldilocks_plus::VerifyingKey::from_bytes(point.try_into().ok()?).ok()?;
    let signature = ed448_goldilocks_plus::Signature::try_from(signature).ok()?;
    key.verify_raw(&signature, message).ok()
}

#[cfg(test)]
mod tests {
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;

    use super::*;

    const SIGNATURES: &str =
        include_str!("../../../../../integration-tests/golden/certificates/signatures.txt");

    /// The generated chains cannot show a fault that signing and verifying share, because the same crates do both.
    #[test]
    fn signatures_of_openssl_are_verified() {
        for line in SIGNATURES.lines().filter(|line| !line.starts_with('#')) {
            let [kind, scheme, hash, key, signature] = Vec::from_iter(line.split(' '))[..] else {
                panic!("a line has five fields: {line}");
            };
            let hash = match hash {
                "sha1" => Hash::Sha1,
                "sha224" => Hash::Sha224,
                "sha256" => Hash::Sha256,
                "sha384" => Hash::Sha384,
                _ => Hash::Sha512,
            };
            let algorithm = match scheme {
                "ecdsa" => Algorithm::Ecdsa(hash),
                "pkcs1" => Algorithm::Pkcs1(hash),
                _ => Algorithm::Pss { hash, salt_bytes: 11 },
            };

            let [key, signature] = [key, signature].map(|text| STANDARD.decode(text).unwrap());
            let key = PublicKey::read(&key).unwrap();
            assert!(key.verifies(algorithm, b"message", &signature), "{kind} {algorithm:?}");
            assert!(!key.verifies(algorithm, b"massage", &signature), "{kind} {algorithm:?}");
        }
    }

    #[test]
    fn degenerate_rsa_keys_verify_nothing() {
        let numbers: [&[u8]; 8] = [&[], &[0], &[1], &[2], &[3], &[0, 0, 5], &[1, 1], &[0xff; 40]];
        for (modulus, exponent) in numbers.iter().flat_map(|n| numbers.map(|e| (n, e))) {
            let key = PublicKey::Rsa { der: &[], modulus, exponent };
            let signature = vec![1; count_bits(modulus).div_ceil(8)];
            for algorithm in [Algorithm::Pkcs1(Hash::Sha256), Algorithm::pss(Hash::Sha256)] {
                assert!(!key.verifies(algorithm, b"message", &signature));
            }
        }
    }
}
