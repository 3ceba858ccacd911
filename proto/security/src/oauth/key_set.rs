//! The public keys of an identity provider (JWKS, RFC 7517), and the signatures of its tokens (RFC 7518). Pure. Mirrors
//! jose4j's `JsonWebKeySet` and `VerificationJwkSelector`.

use proto::sasl::jwt::{Jwt, SignatureError, decode};
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

/// Keys that verify signatures. Others in the document are left out.
#[derive(Debug, PartialEq, Eq)]
pub struct KeySet(Vec<Key>, Selection);

/// The rules for the keys that may verify a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Selection {
    /// Any key that is not for another use. A token without `kid` may have any of them.
    Kafka,
    /// RSA and EC keys with `"use": "sig"`. A token without `kid` needs a key without one.
    Strimzi { ignores_use: bool },
}

#[derive(Debug, PartialEq, Eq)]
struct Key {
    id: Option<String>,
    material: Material,
}

#[derive(Debug, PartialEq, Eq)]
enum Material {
    Rsa {
        n: Vec<u8>,
        e: Vec<u8>,
    },
    /// the curve's name, and the point as ring reads it
    Point(&'static str, Vec<u8>),
}

enum Algorithm {
    Rsa(&'static RsaParameters),
    Curve(&'static str, &'static dyn signature::VerificationAlgorithm),
}

impl KeySet {
    /// Returns `None` if the bytes are not a key set.
    pub fn read(json: &[u8]) -> Option<Self> {
        Self::select(json, Selection::Kafka)
    }

    pub(super) fn select(json: &[u8], selection: Selection) -> Option<Self> {
        let json: Value = serde_json::from_slice(json).ok()?;
        let keys = json.get("keys")?.as_array()?;
        let keys = keys.iter().filter(|key| selection.includes(key));
        Some(Self(keys.filter_map(Key::read).collect(), selection))
    }

    /// The `kid` of each key.
    pub fn ids(&self) -> Vec<&str> {
        let ids = self.0.iter().map(|key| key.id.as_deref());
        ids.map(Option::unwrap_or_default).collect()
    }

    /// Verifies the signature with the key that the token names, or else with each key.
    pub fn verify(&self, token: &Jwt<'_>) -> Result<(), SignatureError> {
        let algorithm = Algorithm::by_name(token.header("alg").unwrap_or_default())?;
        let id = token.header("kid");
        let takes_any = id.is_none() && self.1 == Selection::Kafka;
        let is_meant = |key: &&Key| takes_any || key.id.as_deref() == id;
        let mut keys = self.0.iter().filter(is_meant).peekable();
        let is_known = id.is_some() && keys.peek().is_some();
        if keys.any(|key| key.verifies(&algorithm, token)) {
            Ok(())
        } else if is_known {
            Err(SignatureError::Wrong)
        } else {
            Err(SignatureError::UnknownKey)
        }
    }
}

impl Selection {
    fn includes(self, key: &Value) -> bool {
        let purpose = key["use"].as_str();
        match self {
            Self::Kafka => {
                let operations = key["key_ops"].as_array();
                purpose.is_none_or(|purpose| purpose == "sig")
                    && operations.is_none_or(|all| all.iter().any(|one| one == "verify"))
            }
            Self::Strimzi { ignores_use } => {
                key["kty"] != "OKP" && (ignores_use || purpose == Some("sig"))
            }
        }
    }
}

impl Algorithm {
    fn by_name(name: &str) -> Result<Self, SignatureError> {
        Ok(match name {
            "RS256" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Curve("P-256", &signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Curve("P-384", &signature::ECDSA_P384_SHA384_FIXED),
            "EdDSA" => Self::Curve("Ed25519", &signature::ED25519),
            "none" => return Err(SignatureError::Missing),
            _ => return Err(SignatureError::Algorithm),
        })
    }
}

impl Key {
    fn read(json: &Value) -> Option<Self> {
        let text = |name: &str| json.get(name)?.as_str();
        // providers write numbers with zeros in front, and without
        let number = |name: &str| {
            let bytes = decode(text(name)?)?.into_iter();
            Some(bytes.skip_while(|byte| *byte == 0).collect::<Vec<u8>>())
        };
        let point = |curve: &'static str, size: usize| {
            // uncompressed
            let mut point = vec![4];
            for coordinate in [number("x")?, number("y")?] {
                point.resize(point.len() + size.checked_sub(coordinate.len())?, 0);
                point.extend(coordinate);
            }
            Some(Material::Point(curve, point))
        };

        let material = match (text("kty")?, text("crv")) {
            ("RSA", _) => Material::Rsa { n: number("n")?, e: number("e")? },
            ("EC", Some("P-256")) => point("P-256", 32)?,
            ("EC", Some("P-384")) => point("P-384", 48)?,
            ("OKP", Some("Ed25519")) => Material::Point("Ed25519", decode(text("x")?)?),
            _ => return None,
        };
        let id = text("kid").map(str::to_owned);
        Some(Self { id, material })
    }

    fn verifies(&self, algorithm: &Algorithm, token: &Jwt<'_>) -> bool {
        let message = token.signed.as_bytes();
        let signature = &token.signature[..];
        match (&self.material, algorithm) {
            (Material::Rsa { n, e }, Algorithm::Rsa(parameters)) => {
                let key = RsaPublicKeyComponents { n, e };
                key.verify(parameters, message, signature).is_ok()
            }
            (Material::Point(own, point), Algorithm::Curve(curve, algorithm)) if own == curve => {
                let key = UnparsedPublicKey::new(*algorithm, point);
                key.verify(message, signature).is_ok()
            }
            _ => false,
        }
    }
}
