//! Tokens without a signature, which Kafka accepts by default: for development only. Mirrors `OAuthBearerUnsecuredJws`,
//! `OAuthBearerUnsecuredValidatorCallbackHandler` and `OAuthBearerUnsecuredLoginCallbackHandler`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use super::jwt::Jwt;
use super::oauthbearer::ValidToken;
use super::{TokenRefusal, UnsecuredRefusal};
use crate::java::jaas::LoginModule;

/// An invalid option of a login module.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsecuredOptionError {
    #[error(
        "unsecuredValidatorRequiredScope takes words of visible ASCII without \" and \\, with blanks between them"
    )]
    Scope,
    #[error("unsecuredValidatorAllowableClockSkewMs takes a number of milliseconds, 0 or more")]
    ClockSkew,
    #[error("the claim {claim} cannot be set: use unsecuredLoginLifetimeSeconds")]
    ReservedClaim { claim: String },
    #[error("each unsecuredLoginNumberClaim_ takes a number")]
    NumberClaim,
    #[error("unsecuredLoginLifetimeSeconds takes a whole number")]
    Lifetime,
}

/// Requirements for tokens, from the options of the login module.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnsecuredValidator {
    principal_claim: String,
    scope_claim: String,
    required_scope: Vec<String>,
    clock_skew_ms: i32,
}

impl Default for UnsecuredValidator {
    fn default() -> Self {
        Self {
            principal_claim: "sub".to_owned(),
            scope_claim: "scope".to_owned(),
            required_scope: Vec::new(),
            clock_skew_ms: 0,
        }
    }
}

impl UnsecuredValidator {
    pub fn new(module: &LoginModule) -> Result<Self, UnsecuredOptionError> {
        let option = |name: &str| {
            let value = module.option(&format!("unsecuredValidator{name}"));
            value.map(str::trim).filter(|value| !value.is_empty())
        };
        let skew = option("AllowableClockSkewMs").unwrap_or("0");
        let clock_skew_ms = skew.parse().ok().filter(|skew| *skew >= 0);
        let scope = option("RequiredScope").unwrap_or_default();
        let is_scope = |b: u8| matches!(b, b'!' | b'#'..=b'[' | b']'..=b'~' | b' ');
        if !scope.bytes().all(is_scope) {
            return Err(UnsecuredOptionError::Scope);
        }

        Ok(Self {
            principal_claim: option("PrincipalClaimName").unwrap_or("sub").to_owned(),
            scope_claim: option("ScopeClaimName").unwrap_or("scope").to_owned(),
            required_scope: scope.split_whitespace().map(str::to_owned).collect(),
            clock_skew_ms: clock_skew_ms.ok_or(UnsecuredOptionError::ClockSkew)?,
        })
    }

    pub fn check(&self, token: &str, now_ms: i64) -> Result<ValidToken, TokenRefusal> {
        let claims = decode_claims(token)?;
        let claim = || self.principal_claim.clone();
        let number = |name: &'static str| match claims.get(name) {
            None => Ok(None),
            Some(Value::Number(number)) => Ok(number.as_f64()),
            Some(_) => Err(UnsecuredRefusal::NotNumber(name)),
        };

        let principal = match claims.get(&self.principal_claim) {
            None => {
                return Err(UnsecuredRefusal::NoClaim { claim: claim() }.into());
            }
            Some(Value::Number(_) | Value::Array(_)) => {
                return Err(UnsecuredRefusal::NotText { claim: claim() }.into());
            }
            Some(value) => as_text(value),
        };

        if principal.trim().is_empty() {
            return Err(UnsecuredRefusal::NoUser { claim: claim() }.into());
        }
        let Some(expires) = number("exp")? else {
            return Err(UnsecuredRefusal::NoExpiry.into());
        };

        let issued = number("iat")?;
        let skew_ms = f64::from(self.clock_skew_ms);
        if issued.is_some_and(|issued| issued * 1000.0 > now_ms as f64 + skew_ms) {
            return Err(UnsecuredRefusal::NotYetValid.into());
        }
        if now_ms as f64 - skew_ms >= expires * 1000.0 {
            return Err(UnsecuredRefusal::Expired.into());
        }
        if issued.is_some_and(|issued| expires <= issued) {
            return Err(UnsecuredRefusal::NeverValid.into());
        }

        self.check_scope(&claims)?;
        Ok(ValidToken { principal, expires_ms: (expires * 1000.0).round() as i64 })
    }

    fn check_scope(&self, claims: &Map<String, Value>) -> Result<(), TokenRefusal> {
        let scope: Vec<String> = match claims.get(&self.scope_claim) {
            None => Vec::new(),
            Some(Value::Array(all)) => all.iter().map(as_text).collect(),
            Some(Value::Number(_)) => {
                let claim = self.scope_claim.clone();
                return Err(UnsecuredRefusal::NotText { claim }.into());
            }
            // one text is one element to Java, whatever blanks it has
            Some(one) => vec![as_text(one)],
        };

        let has = |wanted: &String| scope.iter().any(|one| one.trim() == wanted);
        if self.required_scope.iter().all(has) {
            return Ok(());
        }
        Err(TokenRefusal::InsufficientScope { required: self.required_scope.clone() })
    }
}

/// `JsonNode.asText`
fn as_text(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(_) | Value::Object(_) => String::new(),
        other => other.to_string(),
    }
}

/// `HEADER.CLAIMS.`, both JSON in base64.
fn decode_claims(token: &str) -> Result<Map<String, Value>, TokenRefusal> {
    let token = Jwt::read(token)?;
    if token.header("alg") != Some("none") || !token.signature.is_empty() {
        return Err(UnsecuredRefusal::Signed.into());
    }
    Ok(token.claims)
}

/// The tokens that a client writes for itself, from the options of its login module.
#[derive(Debug, Clone)]
pub struct UnsecuredLogin {
    principal: String,
    claims: Map<String, Value>,
    lifetime_seconds: i32,
}

impl UnsecuredLogin {
    /// Returns `None` if no option has the principal.
    pub fn new(module: &LoginModule) -> Result<Option<Self>, UnsecuredOptionError> {
        let mut claims = Map::new();
        for (option, text) in module.options() {
            let claim = option.strip_prefix("unsecuredLogin");
            let Some((kind, name)) = claim.and_then(|claim| claim.split_once("Claim_")) else {
                continue;
            };
            if ["iat", "exp"].contains(&name) {
                let claim = name.to_owned();
                return Err(UnsecuredOptionError::ReservedClaim { claim });
            }

            let value = match kind {
                "String" => Value::from(text),
                "Number" => match text.trim().parse::<f64>() {
                    Ok(number) if number.is_finite() => Value::from(number),
                    _ => return Err(UnsecuredOptionError::NumberClaim),
                },
                "List" => Value::from(list(text)),
                _ => continue,
            };
            claims.insert(name.to_owned(), value);
        }

        let lifetime = module.option("unsecuredLoginLifetimeSeconds");
        let lifetime = lifetime.unwrap_or("3600").trim().parse();
        let lifetime_seconds = lifetime.map_err(|_| UnsecuredOptionError::Lifetime)?;
        let name = module.option("unsecuredLoginPrincipalClaimName");
        let name = name.map(str::trim).filter(|name| !name.is_empty());
        let principal = claims.get(name.unwrap_or("sub")).and_then(Value::as_str);
        let principal = principal.map(str::to_owned);
        Ok(principal.map(|principal| Self { principal, claims, lifetime_seconds }))
    }

    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// Writes a token that is issued at this time.
    pub fn issue_token(&self, now_ms: i64) -> String {
        let mut claims = self.claims.clone();
        let now = now_ms as f64 / 1000.0;
        let expires = now + f64::from(self.lifetime_seconds);
        claims.insert("exp".to_owned(), expires.into());
        claims.insert("iat".to_owned(), now.into());
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        let claims = URL_SAFE_NO_PAD.encode(Value::Object(claims).to_string());
        format!("{header}.{claims}.")
    }
}

/// Splits `|a|b` at its first character.
fn list(text: &str) -> Vec<&str> {
    let mut characters = text.chars();
    match (characters.next(), characters.as_str()) {
        (None, _) | (_, "") => Vec::new(),
        (Some(separator), rest) => rest.split(separator).collect(),
    }
}
