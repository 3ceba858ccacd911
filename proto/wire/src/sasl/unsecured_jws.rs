//! Tokens without a signature, which Kafka accepts by default: for development only. Mirrors `OAuthBearerUnsecuredJws`,
//! `OAuthBearerUnsecuredValidatorCallbackHandler` and `OAuthBearerUnsecuredLoginCallbackHandler`.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use super::jwt::Jwt;
use super::oauthbearer::{TokenRefusal, ValidToken};
use crate::java::jaas::LoginModule;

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
    /// The error names the invalid option.
    pub fn new(module: &LoginModule) -> Result<Self, String> {
        let option = |name: &str| {
            let value = module.option(&format!("unsecuredValidator{name}"));
            value.map(str::trim).filter(|value| !value.is_empty())
        };
        let skew = option("AllowableClockSkewMs").unwrap_or("0");
        let clock_skew_ms = skew.parse().ok().filter(|skew| *skew >= 0);
        let scope = option("RequiredScope").unwrap_or_default();
        let is_scope = |b: u8| matches!(b, b'!' | b'#'..=b'[' | b']'..=b'~' | b' ');
        if !scope.bytes().all(is_scope) {
            return Err(
                "unsecuredValidatorRequiredScope takes words of visible ASCII without \" and \\, with blanks between them"
                    .to_owned(),
            );
        }
        Ok(Self {
            principal_claim: option("PrincipalClaimName").unwrap_or("sub").to_owned(),
            scope_claim: option("ScopeClaimName").unwrap_or("scope").to_owned(),
            required_scope: scope.split_whitespace().map(str::to_owned).collect(),
            clock_skew_ms: clock_skew_ms.ok_or(
                "unsecuredValidatorAllowableClockSkewMs takes a number of milliseconds, 0 or more",
            )?,
        })
    }

    pub fn check(&self, token: &str, now_ms: i64) -> Result<ValidToken, TokenRefusal> {
        let claims = decode_claims(token)?;
        let number = |name: &str| match claims.get(name) {
            None => Ok(None),
            Some(Value::Number(number)) => Ok(number.as_f64()),
            Some(_) => invalid_token(format!("The '{name}' claim is no number")),
        };
        let principal = match claims.get(&self.principal_claim) {
            None => {
                return invalid_token(format!("Required claim missing: {}", self.principal_claim));
            }
            Some(Value::Number(_) | Value::Array(_)) => {
                return invalid_token(format!("The {} claim is no text", self.principal_claim));
            }
            Some(value) => as_text(value),
        };
        if principal.trim().is_empty() {
            return invalid_token(format!(
                "No principal name in JWT claim: {}",
                self.principal_claim
            ));
        }
        let Some(expires) = number("exp")? else {
            return invalid_token("No expiration time in JWT".to_owned());
        };
        let issued = number("iat")?;
        let skew_ms = f64::from(self.clock_skew_ms);
        if issued.is_some_and(|issued| issued * 1000.0 > now_ms as f64 + skew_ms) {
            return invalid_token("The token is from the future".to_owned());
        }
        if now_ms as f64 - skew_ms >= expires * 1000.0 {
            return invalid_token("The token has expired".to_owned());
        }
        if issued.is_some_and(|issued| expires <= issued) {
            return invalid_token("The token expires before it was issued".to_owned());
        }
        self.check_scope(&claims)?;
        Ok(ValidToken {
            principal,
            expires_ms: (expires * 1000.0).round() as i64,
        })
    }

    fn check_scope(&self, claims: &Map<String, Value>) -> Result<(), TokenRefusal> {
        let scope: Vec<String> = match claims.get(&self.scope_claim) {
            None => Vec::new(),
            Some(Value::Array(all)) => all.iter().map(as_text).collect(),
            Some(Value::Number(_)) => {
                return invalid_token(format!("The {} claim is no text", self.scope_claim));
            }
            // one text is one element to Java, whatever blanks it has
            Some(one) => vec![as_text(one)],
        };
        let has = |wanted: &String| scope.iter().any(|one| one.trim() == wanted);
        if self.required_scope.iter().all(has) {
            return Ok(());
        }
        Err(TokenRefusal {
            status: "insufficient_scope",
            scope: Some(format!("[{}]", self.required_scope.join(", "))),
            reason: "A required scope is missing in the token".to_owned(),
        })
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

fn invalid_token<T>(reason: String) -> Result<T, TokenRefusal> {
    Err(TokenRefusal::invalid(reason))
}

/// `HEADER.CLAIMS.`, both JSON in base64.
fn decode_claims(token: &str) -> Result<Map<String, Value>, TokenRefusal> {
    let token = Jwt::read(token)?;
    if token.header("alg") != Some("none") || !token.signature.is_empty() {
        return invalid_token(
            "The token is signed, and only unsigned ones are accepted here".to_owned(),
        );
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
    /// Returns `None` if no option has the principal. The error names the invalid option.
    pub fn new(module: &LoginModule) -> Result<Option<Self>, String> {
        let mut claims = Map::new();
        for (option, text) in module.options() {
            let claim = option.strip_prefix("unsecuredLogin");
            let Some((kind, name)) = claim.and_then(|claim| claim.split_once("Claim_")) else {
                continue;
            };
            if ["iat", "exp"].contains(&name) {
                return Err(format!(
                    "the claim {name} cannot be set: use unsecuredLoginLifetimeSeconds"
                ));
            }
            let value = match kind {
                "String" => Value::from(text),
                "Number" => match text.trim().parse::<f64>() {
                    Ok(number) if number.is_finite() => Value::from(number),
                    _ => return Err("each unsecuredLoginNumberClaim_ takes a number".to_owned()),
                },
                "List" => Value::from(list(text)),
                _ => continue,
            };
            claims.insert(name.to_owned(), value);
        }
        let lifetime = module.option("unsecuredLoginLifetimeSeconds");
        let lifetime = lifetime.unwrap_or("3600").trim().parse();
        let lifetime_seconds =
            lifetime.map_err(|_| "unsecuredLoginLifetimeSeconds takes a whole number")?;
        let name = module.option("unsecuredLoginPrincipalClaimName");
        let name = name.map(str::trim).filter(|name| !name.is_empty());
        let principal = claims.get(name.unwrap_or("sub")).and_then(Value::as_str);
        let principal = principal.map(str::to_owned);
        Ok(principal.map(|principal| Self {
            principal,
            claims,
            lifetime_seconds,
        }))
    }

    pub fn principal(&self) -> &str {
        &self.principal
    }

    /// Writes a token that is issued at this time.
    pub fn issue_token(&self, now_ms: i64) -> String {
        let (mut claims, now) = (self.claims.clone(), now_ms as f64 / 1000.0);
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
