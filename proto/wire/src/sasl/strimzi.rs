//! The rules for the claims of a signed token as Strimzi's validator has them. The caller verifies the signature. Mirrors
//! `JWTSignatureValidator` and `PrincipalExtractor` of strimzi-kafka-oauth.

use serde_json::Value;

use super::TokenRefusal;
use super::jwt::Jwt;
use super::oauthbearer::ValidToken;
use crate::java::text::trim;

/// Requirements for claims. Unlike Kafka's they have no tolerance for clocks, and ignore `nbf`, `iat` and `scope`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StrimziRules {
    pub issuer: Option<String>,
    pub audience: Option<String>,
    /// `typ`, or else `token_type`, must be `Bearer`
    pub checks_type: bool,
    /// The first claim with a text names the user.
    pub user_claims: Vec<UserClaim>,
}

/// A claim with a user's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UserClaim {
    /// names of nested objects, the claim last
    path: Vec<String>,
    /// Strimzi trims the result of a JSONPath only.
    is_trimmed: bool,
    prefix: String,
}

impl UserClaim {
    /// Reads the name of a claim, or a JSONPath of the form `['a'].['b']`. Returns `None` for any other JSONPath.
    pub fn parse(text: &str, prefix: &str) -> Option<Self> {
        let mut rest = trim(text);
        let is_path = rest.starts_with('[');
        let mut path = Vec::from_iter((!is_path).then(|| rest.to_owned()));
        while is_path && !rest.is_empty() {
            let (name, next) = rest.strip_prefix("['")?.split_once("']")?;
            if name.contains(['\'', '\\']) {
                return None;
            }
            path.push(name.to_owned());
            rest = next.strip_prefix('.').unwrap_or(next);
        }
        Some(Self { path, is_trimmed: is_path, prefix: prefix.to_owned() })
    }

    fn user_in(&self, token: &Jwt<'_>) -> Result<Option<String>, TokenRefusal> {
        let mut names = self.path.iter();
        let outer = names.next().and_then(|name| token.claims.get(name));
        let name = match names.fold(outer, |value, name| value?.get(name)) {
            None | Some(Value::Array(_) | Value::Object(_)) => return Ok(None),
            Some(Value::String(text)) if self.is_trimmed => trim(text).to_owned(),
            Some(Value::String(text)) => text.clone(),
            Some(value) if value.is_i64() || value.is_boolean() => value.to_string(),
            // Strimzi makes all tokens with a null one user.
            Some(_) => {
                return Err(TokenRefusal::NotName { claim: self.path.join(".") });
            }
        };
        Ok((!name.is_empty()).then(|| format!("{}{name}", self.prefix)))
    }
}

impl StrimziRules {
    /// Checks a token whose signature is verified. The reason of a refusal may quote its claims.
    pub fn check(&self, token: &Jwt<'_>, now_ms: i64) -> Result<ValidToken, TokenRefusal> {
        token.refuse_critical_headers()?;
        let expires_ms = token.expires_ms().ok_or(TokenRefusal::NoClaim("exp"))?;
        // Strimzi drops the fraction of a second.
        let expires_ms = expires_ms - expires_ms % 1000;
        if now_ms >= expires_ms {
            return Err(TokenRefusal::Expired);
        }
        self.check_purpose(token)?;
        Ok(ValidToken { expires_ms, principal: self.principal(token)? })
    }

    fn check_purpose(&self, token: &Jwt<'_>) -> Result<(), TokenRefusal> {
        let claim = |name: &str| token.claims.get(name);
        token.check_issuer("oauth.valid.issuer.uri", self.issuer.as_deref())?;
        let kind = claim("typ").or_else(|| claim("token_type"));
        let kind = kind.and_then(Value::as_str).unwrap_or_default();
        if self.checks_type && kind != "Bearer" {
            return Err(TokenRefusal::Type { found: kind.to_owned() });
        }

        let audiences = match claim("aud") {
            Some(Value::String(text)) => text.split(' ').map(trim).collect(),
            _ => token.claim_strings("aud"),
        };
        match self.audience.as_deref() {
            Some(expected) if !audiences.contains(&expected) => {
                Err(TokenRefusal::StrimziAudience {
                    found: audiences.into_iter().map(str::to_owned).collect(),
                    expected: expected.to_owned(),
                })
            }
            _ => Ok(()),
        }
    }

    fn principal(&self, token: &Jwt<'_>) -> Result<String, TokenRefusal> {
        for claim in &self.user_claims {
            if let Some(user) = claim.user_in(token)? {
                return Ok(user);
            }
        }
        let claims = self.user_claims.iter().map(|claim| claim.path.join("."));
        Err(TokenRefusal::NoUser {
            claim: claims.collect::<Vec<_>>().join(" or "),
            key: "oauth.username.claim",
        })
    }
}
