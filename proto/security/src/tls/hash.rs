//! The hash functions of key stores, and the key derivations that are built on them.

use md5::Md5;
use ring::digest::{self, Algorithm, Context};
use sha2::{Digest, Sha224, Sha512_224};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Hash {
    Md5,
    Sha1,
    Sha224,
    Sha256,
    Sha384,
    Sha512,
    Sha512To224,
    Sha512To256,
}

/// Purpose of the key material that PKCS12 derives.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    Key = 1,
    Iv = 2,
    Mac = 3,
}

/// Each function with its identifier, and that of its HMAC.
const IDENTIFIERS: [(Hash, &str, &str); 8] = [
    (Hash::Md5, "1.2.840.113549.2.5", "1.2.840.113549.2.6"),
    (Hash::Sha1, "1.3.14.3.2.26", "1.2.840.113549.2.7"),
    (Hash::Sha224, "2.16.840.1.101.3.4.2.4", "1.2.840.113549.2.8"),
    (Hash::Sha256, "2.16.840.1.101.3.4.2.1", "1.2.840.113549.2.9"),
    (Hash::Sha384, "2.16.840.1.101.3.4.2.2", "1.2.840.113549.2.10"),
    (Hash::Sha512, "2.16.840.1.101.3.4.2.3", "1.2.840.113549.2.11"),
    (Hash::Sha512To224, "2.16.840.1.101.3.4.2.5", "1.2.840.113549.2.12"),
    (Hash::Sha512To256, "2.16.840.1.101.3.4.2.6", "1.2.840.113549.2.13"),
];

impl Hash {
    pub(super) fn from_oid(oid: &str) -> Option<Self> {
        let found = IDENTIFIERS.iter().find(|(_, own, _)| *own == oid);
        found.map(|(hash, ..)| *hash)
    }

    pub(super) fn from_hmac_oid(oid: &str) -> Option<Self> {
        let found = IDENTIFIERS.iter().find(|(.., of_hmac)| *of_hmac == oid);
        found.map(|(hash, ..)| *hash)
    }

    fn block_len(self) -> usize {
        match self {
            Self::Md5 | Self::Sha1 | Self::Sha224 | Self::Sha256 => 64,
            _ => 128,
        }
    }

    /// The hash of the parts, one after the other.
    pub(super) fn digest(self, parts: &[&[u8]]) -> Vec<u8> {
        let common = |algorithm: &'static Algorithm| {
            let mut context = Context::new(algorithm);
            for part in parts {
                context.update(part);
            }
            context.finish().as_ref().to_vec()
        };

        match self {
            Self::Sha1 => common(&digest::SHA1_FOR_LEGACY_USE_ONLY),
            Self::Sha256 => common(&digest::SHA256),
            Self::Sha384 => common(&digest::SHA384),
            Self::Sha512 => common(&digest::SHA512),
            Self::Sha512To256 => common(&digest::SHA512_256),
            Self::Md5 => Md5::digest(parts.concat()).to_vec(),
            Self::Sha224 => Sha224::digest(parts.concat()).to_vec(),
            Self::Sha512To224 => Sha512_224::digest(parts.concat()).to_vec(),
        }
    }

    /// The hash of the parts, hashed again until `rounds` are done.
    pub(super) fn iterate(self, parts: &[&[u8]], rounds: u32) -> Vec<u8> {
        (1..rounds).fold(self.digest(parts), |last, _| self.digest(&[&last]))
    }

    /// HMAC with this key (RFC 2104).
    pub(super) fn hmac(self, key: &[u8]) -> impl Fn(&[u8]) -> Vec<u8> + use<> {
        let mut key = if key.len() > self.block_len() { self.digest(&[key]) } else { key.to_vec() };
        key.resize(self.block_len(), 0);
        let [inner, outer] =
            [0x36, 0x5c].map(|pad| key.iter().map(|byte| byte ^ pad).collect::<Vec<u8>>());
        move |message| self.digest(&[&outer, &self.digest(&[&inner, message])])
    }

    /// Key material of PBKDF2 (RFC 8018, section 5.2).
    pub(super) fn pbkdf2(self, secret: &[u8], salt: &[u8], rounds: u32, length: usize) -> Vec<u8> {
        let hmac = self.hmac(secret);
        let blocks = (1u32..).flat_map(|number| {
            let mut round = hmac(&[salt, &number.to_be_bytes()].concat());
            let mut block = round.clone();
            for _ in 1..rounds {
                round = hmac(&round);
                for (byte, next) in block.iter_mut().zip(&round) {
                    *byte ^= next;
                }
            }
            block
        });
        blocks.take(length).collect()
    }

    /// Endless key material of PKCS12 (RFC 7292, appendix B.2), in blocks of the hash's length.
    pub(super) fn pkcs12_blocks(
        self,
        secret: &[u8],
        salt: &[u8],
        rounds: u32,
        purpose: Purpose,
    ) -> impl Iterator<Item = Vec<u8>> + use<> {
        let block = self.block_len();
        let fill = move |bytes: &[u8]| -> Vec<u8> {
            let length = bytes.len().div_ceil(block) * block;
            bytes.iter().copied().cycle().take(length).collect()
        };
        let diversifier = vec![purpose as u8; block];
        let mut input = [fill(salt), fill(secret)].concat();

        std::iter::repeat_with(move || {
            let round = self.iterate(&[&diversifier, &input], rounds);
            // Each block of the input grows by this round's hash and one.
            let added = fill(&round);
            for piece in input.chunks_mut(block) {
                let mut carry = 1;
                for (byte, added) in piece.iter_mut().zip(&added).rev() {
                    carry += u16::from(*byte) + u16::from(*added);
                    *byte = carry as u8;
                    carry >>= 8;
                }
            }
            round
        })
    }
}
