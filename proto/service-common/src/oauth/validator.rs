//! A listener's check of tokens. The provider's keys are read at intervals, and when a token names an unknown one. Mirrors
//! `OAuthBearerValidatorCallbackHandler` and `RefreshingHttpsJwks`.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use proto::jaas::LoginModule;
use proto::sasl::UnsecuredValidator;
use proto::sasl::jwt::{ClaimRules, Jwt};
use proto::sasl::oauthbearer::{TokenRefusal, ValidToken};
use proto::text::trim;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};

use super::endpoint::{Endpoint, read_file};
use super::key_set::{KeySet, SignatureError};
use super::{Handler, JAAS, Keys, now_ms};
use crate::kafka_client::ssl::Invalid;

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const REFRESH: &str = "sasl.oauthbearer.jwks.endpoint.refresh.ms";
/// Time between two reads that tokens cause. Any client can send a token with an unknown key.
const MIN_READ_INTERVAL: Duration = Duration::from_secs(1);

pub struct Validator(Kind);

enum Kind {
    Unsecured(UnsecuredValidator),
    Signed(ClaimRules, Arc<ProviderKeys>),
}

/// Reason for which a token gives no login.
#[derive(Debug)]
pub enum Rejection {
    Refused(TokenRefusal),
    /// The keys cannot be read, so the token may be valid.
    Unready(String),
}

impl From<TokenRefusal> for Rejection {
    fn from(refusal: TokenRefusal) -> Self {
        Self::Refused(refusal)
    }
}

impl Validator {
    /// Reads the listener's keys through `get`, and the files that they name. Opens no connection.
    pub fn new(
        module: Option<&LoginModule>,
        get: &mut dyn FnMut(&str) -> Option<String>,
    ) -> Result<Self, Invalid> {
        let mut keys = Keys(get);
        if keys.handler("sasl.server.callback.handler.class", "Validator")? == Handler::Unsecured {
            let validator = module.map(UnsecuredValidator::new).transpose();
            let validator = validator.map_err(|why| (JAAS, why))?;
            return Ok(Self(Kind::Unsecured(validator.unwrap_or_default())));
        }
        let audiences = keys.text("sasl.oauthbearer.expected.audience");
        let audiences = audiences.iter().flat_map(|list| list.split(','));
        let skew = keys.number("sasl.oauthbearer.clock.skew.seconds", 30.0)?;
        let mut claim =
            |key: &str, default: &str| keys.text(key).unwrap_or_else(|| default.to_owned());
        let principal_claim = claim("sasl.oauthbearer.sub.claim.name", "sub");
        let scope_claim = claim("sasl.oauthbearer.scope.claim.name", "scope");
        let rules = ClaimRules {
            audiences: audiences.map(|one| trim(one).to_owned()).collect(),
            issuer: keys.text("sasl.oauthbearer.expected.issuer"),
            clock_skew_ms: (skew * 1000.0) as i64,
            principal_claim,
            scope_claim,
        };
        let provider = ProviderKeys::new(&mut keys, module)?;
        Ok(Self(Kind::Signed(rules, Arc::new(provider))))
    }

    /// The place of the keys. `None`: tokens have no signature.
    pub fn key_source(&self) -> Option<String> {
        self.provider().map(|keys| keys.endpoint.to_string())
    }

    /// Whether the keys arrive without TLS.
    pub fn has_unprotected_keys(&self) -> bool {
        self.provider()
            .is_some_and(|keys| keys.endpoint.is_unprotected())
    }

    fn provider(&self) -> Option<&Arc<ProviderKeys>> {
        match &self.0 {
            Kind::Unsecured(_) => None,
            Kind::Signed(_, keys) => Some(keys),
        }
    }

    /// Starts the task that keeps the keys current.
    pub fn spawn_key_refresh(&self) {
        if let Some(keys) = self.provider() {
            tokio::spawn(keys.clone().refresh());
        }
    }

    pub async fn check(&self, token: &str) -> Result<ValidToken, Rejection> {
        let (rules, keys) = match &self.0 {
            Kind::Unsecured(validator) => return Ok(validator.check(token, now_ms())?),
            Kind::Signed(rules, keys) => (rules, keys),
        };
        let arrived = Instant::now();
        // Parsed again after the wait: the values take many times the memory of their text.
        let mut verified = keys.verify(&Jwt::read(token)?);
        if verified == Err(SignatureError::UnknownKey) {
            let read = keys.read(arrived, MIN_READ_INTERVAL).await;
            read.map_err(Rejection::Unready)?;
            verified = keys.verify(&Jwt::read(token)?);
        }
        verified.map_err(|error| TokenRefusal::invalid(error.to_string()))?;
        Ok(rules.check(&Jwt::read(token)?, now_ms())?)
    }
}

struct ProviderKeys {
    endpoint: Endpoint,
    interval: Duration,
    backoff: (Duration, Duration),
    current: ArcSwapOption<KeySet>,
    /// Beginning and result of the last read. The lock is held during a read.
    last_read: Mutex<Option<(Instant, Result<(), String>)>>,
}

fn parse_key_set(endpoint: &Endpoint, json: &[u8]) -> Result<KeySet, String> {
    KeySet::read(json).ok_or_else(|| format!("{endpoint} is not a JSON Web Key Set"))
}

impl ProviderKeys {
    fn new(keys: &mut Keys<'_>, module: Option<&LoginModule>) -> Result<Self, Invalid> {
        let endpoint = Endpoint::new(URL, keys, module)?;
        let mut current = None;
        if let Endpoint::File(path) = &endpoint {
            let json = read_file(path).map_err(|why| (URL, format!("{endpoint}: {why}")))?;
            current = Some(parse_key_set(&endpoint, &json).map_err(|why| (URL, why))?);
        }
        let interval = keys.millis(REFRESH, 3_600_000.0)?;
        if interval.is_zero() {
            return Err((REFRESH, "write a number, 1 or more".to_owned()));
        }
        Ok(Self {
            endpoint,
            interval,
            backoff: keys.backoff(
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
            )?,
            current: ArcSwapOption::from_pointee(current),
            last_read: Mutex::new(None),
        })
    }

    fn verify(&self, token: &Jwt<'_>) -> Result<(), SignatureError> {
        let keys = self.current.load();
        keys.as_ref()
            .ok_or(SignatureError::UnknownKey)?
            .verify(token)
    }

    async fn refresh(self: Arc<Self>) {
        let (first, max) = self.backoff;
        let mut backoff = first;
        loop {
            if self.read(Instant::now(), Duration::ZERO).await.is_ok() {
                backoff = first;
                sleep(self.interval).await;
            } else {
                sleep(backoff).await;
                backoff = backoff.saturating_mul(2).min(max);
            }
        }
    }

    /// Returns the result of a read that began after `since`. Callers that wait together share one read.
    async fn read(&self, since: Instant, distance: Duration) -> Result<(), String> {
        let mut last = self.last_read.lock().await;
        if let Some((begun, result)) = &*last {
            if *begun > since {
                return result.clone();
            }
            sleep_until(*begun + distance).await;
        }
        let begun = Instant::now();
        let result = self.reload_keys().await;
        if let Err(why) = &result {
            if last
                .as_ref()
                .is_none_or(|(_, previous)| *previous != result)
            {
                warn!(
                    "{URL}: {why}; retrying. Only tokens with keys that were read before are accepted"
                );
            }
        }
        *last = Some((begun, result.clone()));
        result
    }

    async fn reload_keys(&self) -> Result<(), String> {
        let json = self.endpoint.read(None).await.map_err(|error| error.why)?;
        let keys = parse_key_set(&self.endpoint, &json)?;
        if self.current.load().as_deref() != Some(&keys) {
            info!("{} has the signing keys {:?}", self.endpoint, keys.ids());
            self.current.store(Some(Arc::new(keys)));
        }
        Ok(())
    }
}
