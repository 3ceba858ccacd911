//! JSON Web Tokens (RFC 7519): their parts, and the rules for the claims of signed ones. The caller verifies the
//! signature. Mirrors `ValidatorAccessTokenValidator`, and the `JwtConsumer` of jose4j as Kafka configures it.

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use serde_json::{Map, Value};

use super::TokenRefusal;
use super::oauthbearer::ValidToken;

/// With padding or without.
const LENIENT: GeneralPurpose = GeneralPurpose::new(
    &alphabet::URL_SAFE,
    GeneralPurposeConfig::new()
        .with_decode_allow_trailing_bits(true)
        .with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Decodes base64 of either alphabet.
pub fn decode(text: &str) -> Option<Vec<u8>> {
    LENIENT.decode(text.replace('+', "-").replace('/', "_")).ok()
}

/// Fault of a token's signature.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SignatureError {
    #[error("The token has no signature")]
    Missing,
    #[error(
        "The token is not signed with one of RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 and EdDSA"
    )]
    Algorithm,
    /// A newer key set may have the key.
    #[error("The token is signed with a key that the identity provider does not publish")]
    UnknownKey,
    #[error("The signature of the token is wrong, or its RSA key has fewer than 2048 bits")]
    Wrong,
}

/// A token whose signature is not verified yet.
pub struct Jwt<'a> {
    header: Map<String, Value>,
    pub(super) claims: Map<String, Value>,
    /// the part that the signature covers
    pub signed: &'a str,
    pub signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    /// Reads `HEADER.CLAIMS.SIGNATURE`.
    pub fn read(token: &'a str) -> Result<Self, TokenRefusal> {
        let read = || {
            let (signed, signature) = token.rsplit_once('.')?;
            let (header, claims) = signed.split_once('.')?;
            Some(Self {
                header: serde_json::from_slice(&decode(header)?).ok()?,
                claims: serde_json::from_slice(&decode(claims)?).ok()?,
                signed,
                signature: decode(signature)?,
            })
        };
        read().ok_or(TokenRefusal::NotJwt)
    }

    /// A text of the header: `alg`, `kid`.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.header.get(name)?.as_str()
    }

    /// The claim `exp`, in milliseconds since 1970.
    pub fn expires_ms(&self) -> Option<i64> {
        self.time_ms("exp").ok().flatten()
    }

    pub(super) fn refuse_critical_headers(&self) -> Result<(), TokenRefusal> {
        if self.header.contains_key("crit") { Err(TokenRefusal::CriticalHeaders) } else { Ok(()) }
    }

    fn time_ms(&self, claim: &'static str) -> Result<Option<i64>, TokenRefusal> {
        let Some(value) = self.claims.get(claim) else {
            return Ok(None);
        };
        match value.as_f64() {
            Some(seconds) if seconds >= 0.0 => Ok(Some((seconds * 1000.0) as i64)),
            _ => Err(TokenRefusal::NotTime(claim)),
        }
    }

    /// Checks the claim `iss` against the value of `key`, if that is set.
    pub(super) fn check_issuer(
        &self,
        key: &'static str,
        expected: Option<&str>,
    ) -> Result<(), TokenRefusal> {
        let found = self.claims.get("iss").and_then(Value::as_str);
        match expected {
            Some(expected) if found != Some(expected) => Err(TokenRefusal::Issuer {
                found: found.unwrap_or_default().to_owned(),
                key,
                expected: expected.to_owned(),
            }),
            _ => Ok(()),
        }
    }

    /// The elements of a claim that is a text or a list of them.
    pub(super) fn claim_strings(&self, claim: &str) -> Vec<&str> {
        match self.claims.get(claim) {
            Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).collect(),
            one => Vec::from_iter(one.and_then(Value::as_str)),
        }
    }
}

/// Requirements for the claims of signed tokens: the keys `sasl.oauthbearer.*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimRules {
    /// A token needs one of these audiences. If the list is empty, a token must not have an audience.
    pub audiences: Vec<String>,
    /// If the list is empty, a token may have any audience.
    pub allows_unverified_audience: bool,
    pub issuer: Option<String>,
    pub clock_skew_ms: i64,
    pub principal_claim: String,
    pub scope_claim: String,
}

impl ClaimRules {
    /// Checks a token whose signature is verified. The reason of a refusal may quote its claims.
    pub fn check(&self, token: &Jwt<'_>, now_ms: i64) -> Result<ValidToken, TokenRefusal> {
        token.refuse_critical_headers()?;
        self.check_parties(token)?;
        self.check_scope(token)?;
        Ok(ValidToken {
            expires_ms: self.check_times(token, now_ms)?,
            principal: self.principal(token)?,
        })
    }

    fn check_parties(&self, token: &Jwt<'_>) -> Result<(), TokenRefusal> {
        let audiences = token.claim_strings("aud");
        let is_for_us = if self.audiences.is_empty() {
            self.allows_unverified_audience || token.claims.get("aud").is_none_or(Value::is_null)
        } else {
            self.audiences.iter().any(|one| audiences.contains(&&**one))
        };
        if !is_for_us {
            return Err(TokenRefusal::Audience {
                found: audiences.into_iter().map(str::to_owned).collect(),
                expected: self.audiences.clone(),
            });
        }
        token.check_issuer("sasl.oauthbearer.expected.issuer", self.issuer.as_deref())
    }

    fn check_scope(&self, token: &Jwt<'_>) -> Result<(), TokenRefusal> {
        let scope = token.claim_strings(&self.scope_claim).into_iter();
        let mut scope: Vec<&str> = scope.map(str::trim).collect();
        scope.sort_unstable();
        if scope.first() == Some(&"") || scope.windows(2).any(|pair| pair[0] == pair[1]) {
            let claim = self.scope_claim.clone();
            return Err(TokenRefusal::MalformedScope { claim });
        }
        Ok(())
    }

    /// Returns the end of the login.
    fn check_times(&self, token: &Jwt<'_>, now_ms: i64) -> Result<i64, TokenRefusal> {
        let required = |claim| token.time_ms(claim)?.ok_or(TokenRefusal::NoClaim(claim));
        let expires = required("exp")?;
        let issued = required("iat")?;
        let begins = token.time_ms("nbf")?.unwrap_or(0);
        let tolerated = expires.saturating_add(self.clock_skew_ms);
        if expires < issued.max(begins) {
            Err(TokenRefusal::NeverValid)
        } else if now_ms >= tolerated {
            Err(TokenRefusal::Expired)
        } else if now_ms.saturating_add(self.clock_skew_ms) < begins {
            Err(TokenRefusal::NotYetValid)
        } else {
            // a session that has ended already would serve no request
            Ok(if now_ms < expires { expires } else { tolerated })
        }
    }

    fn principal(&self, token: &Jwt<'_>) -> Result<String, TokenRefusal> {
        let name = token.claims.get(&self.principal_claim);
        match name.and_then(Value::as_str).map(crate::java::text::trim) {
            None | Some("") => Err(TokenRefusal::NoUser {
                claim: self.principal_claim.clone(),
                key: "sasl.oauthbearer.sub.claim.name",
            }),
            Some(name) => Ok(name.to_owned()),
        }
    }
}
