//! A listener's check of tokens. The provider's keys are read at intervals, and when a token names an unknown one. Mirrors
//! `OAuthBearerValidatorCallbackHandler` and `RefreshingHttpsJwks`.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use proto::java::jaas::LoginModule;
use proto::java::text::trim;
use proto::sasl::jwt::{ClaimRules, Jwt, SignatureError};
use proto::sasl::oauthbearer::ValidToken;
use proto::sasl::strimzi::StrimziRules;
use proto::sasl::{TokenRefusal, UnsecuredValidator};
use proto_runtime::process::clock::now_ms;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, sleep_until};
use tracing::{info, warn};

use super::endpoint::{Endpoint, read_file};
use super::error::{InvalidKey, KeysError, Problem};
use super::key_set::{KeySet, Selection};
use super::strimzi::{self, Options};
use super::{Handler, JAAS, Keys, PACKAGE};

const HANDLER: &str = "sasl.server.callback.handler.class";
const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const REFRESH: &str = "sasl.oauthbearer.jwks.endpoint.refresh.ms";
const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";

/// Kafka's classes with which its handler for providers checks a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValidatorClass {
    /// A listener uses it like `Broker`.
    Default,
    Broker,
    /// It verifies neither the signature nor the expiry.
    Client,
}

impl ValidatorClass {
    pub const KEY: &str = "sasl.oauthbearer.jwt.validator.class";

    pub fn from_class(class: &str) -> Option<Self> {
        match class.strip_prefix(PACKAGE)? {
            "DefaultJwtValidator" => Some(Self::Default),
            "BrokerJwtValidator" => Some(Self::Broker),
            "ClientJwtValidator" => Some(Self::Client),
            _ => None,
        }
    }
}

pub struct Validator(Kind);

enum Kind {
    Unsecured(UnsecuredValidator),
    Signed(Rules, Arc<ProviderKeys>),
}

enum Rules {
    Kafka(ClaimRules),
    Strimzi(StrimziRules),
}

/// Reason for which a token gives no login.
#[derive(Debug)]
pub enum Rejection {
    Refused(TokenRefusal),
    /// The keys cannot be read, so the token may be valid.
    Unready(KeysError),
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
    ) -> Result<Self, InvalidKey> {
        let mut keys = Keys(get);
        let handler = keys.handler(HANDLER, "Validator")?;
        if handler.is_none()
            && let Some(key) = find_key_for_signed_tokens(&mut keys, module)
        {
            return Err(Problem::ChecksWithoutHandler(key).of_key(HANDLER));
        }

        let (rules, settings) = match handler.unwrap_or(Handler::Unsecured) {
            Handler::Unsecured => {
                let validator = module.map(UnsecuredValidator::new).transpose();
                let validator = validator.map_err(|why| Problem::Unsecured(why).of_key(JAAS))?;
                return Ok(Self(Kind::Unsecured(validator.unwrap_or_default())));
            }
            Handler::Provider => {
                (Rules::Kafka(read_rules(&mut keys)?), KeySettings::read(&mut keys, module)?)
            }
            Handler::Strimzi => {
                let (rules, settings) = Options(module).validator()?;
                (Rules::Strimzi(rules), settings)
            }
        };
        let provider = ProviderKeys::new(settings)?;
        Ok(Self(Kind::Signed(rules, Arc::new(provider))))
    }

    /// The key or option for the issuer, if signed tokens may have any.
    pub fn missing_issuer_key(&self) -> Option<&'static str> {
        match &self.0 {
            Kind::Signed(Rules::Kafka(rules), _) if rules.issuer.is_none() => Some(ISSUER),
            Kind::Signed(Rules::Strimzi(rules), _) if rules.issuer.is_none() => {
                Some(strimzi::ISSUER)
            }
            _ => None,
        }
    }

    /// The place of the keys. `None`: tokens have no signature.
    pub fn key_source(&self) -> Option<String> {
        self.provider().map(|keys| keys.settings.endpoint.to_string())
    }

    /// Whether the keys arrive without TLS.
    pub fn has_unprotected_keys(&self) -> bool {
        self.provider().is_some_and(|keys| keys.settings.endpoint.is_unprotected())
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
            let read = keys.read(arrived, keys.settings.pause).await;
            read.map_err(Rejection::Unready)?;
            verified = keys.verify(&Jwt::read(token)?);
        }

        verified.map_err(TokenRefusal::Signature)?;
        let token = Jwt::read(token)?;
        Ok(match rules {
            Rules::Kafka(rules) => rules.check(&token, now_ms())?,
            Rules::Strimzi(rules) => rules.check(&token, now_ms())?,
        })
    }
}

/// Finds a key or an option of Strimzi that shows that the operator expects tokens of a provider.
fn find_key_for_signed_tokens(
    keys: &mut Keys<'_>,
    module: Option<&LoginModule>,
) -> Option<&'static str> {
    const OPTIONS: [&str; 3] =
        [strimzi::KEYS_URL, strimzi::ISSUER, "oauth.introspection.endpoint.uri"];

    let class = keys.text(ValidatorClass::KEY).and_then(|class| ValidatorClass::from_class(&class));
    let of_class = (class == Some(ValidatorClass::Broker)).then_some(ValidatorClass::KEY);
    let of_kafka = [URL, ISSUER, AUDIENCE].into_iter().find(|key| keys.text(key).is_some());
    let of_strimzi = OPTIONS.into_iter().find(|name| Options(module).text(name).is_some());
    of_kafka.or(of_class).or(of_strimzi)
}

/// Reads a switch that lets a claim go unverified. Files for Kafka 3 lack both keys, so only a written `false` demands the
/// `expected` one.
fn allows_unverified(
    keys: &mut Keys<'_>,
    switch: &'static str,
    expected: &'static str,
) -> Result<bool, InvalidKey> {
    match keys.switch(switch)? {
        Some(false) if keys.text(expected).is_none() => {
            Err(Problem::Unverified(switch).of_key(expected))
        }
        written => Ok(written == Some(true)),
    }
}

fn read_rules(keys: &mut Keys<'_>) -> Result<ClaimRules, InvalidKey> {
    allows_unverified(keys, "sasl.oauthbearer.allow.unverified.issuer", ISSUER)?;
    let allows_unverified_audience =
        allows_unverified(keys, "sasl.oauthbearer.allow.unverified.audience", AUDIENCE)?;

    let audiences = keys.text(AUDIENCE);
    let audiences = audiences.iter().flat_map(|list| list.split(','));
    let skew = keys.number("sasl.oauthbearer.clock.skew.seconds", 30.0)?;
    let mut claim = |key: &str, default: &str| keys.text(key).unwrap_or_else(|| default.to_owned());
    let principal_claim = claim("sasl.oauthbearer.sub.claim.name", "sub");
    let scope_claim = claim("sasl.oauthbearer.scope.claim.name", "scope");
    Ok(ClaimRules {
        audiences: audiences.map(|one| trim(one).to_owned()).collect(),
        allows_unverified_audience,
        issuer: keys.text(ISSUER),
        clock_skew_ms: (skew * 1000.0) as i64,
        principal_claim,
        scope_claim,
    })
}

/// The place of a provider's keys, and the times at which they are read.
pub(super) struct KeySettings {
    /// names the URL in messages
    pub(super) key: &'static str,
    pub(super) endpoint: Endpoint,
    pub(super) authorization: Option<String>,
    pub(super) selection: Selection,
    pub(super) interval: Duration,
    /// time between two reads that tokens cause
    pub(super) pause: Duration,
    pub(super) backoff: (Duration, Duration),
    /// time after the last read at which the keys no longer count
    pub(super) max_age: Option<Duration>,
}

impl KeySettings {
    /// The shortest pause. Any client can send a token with an unknown key.
    pub(super) const MIN_READ_INTERVAL: Duration = Duration::from_secs(1);

    fn read(keys: &mut Keys<'_>, module: Option<&LoginModule>) -> Result<Self, InvalidKey> {
        let endpoint = Endpoint::new(URL, keys, module)?;
        let interval = keys.millis(REFRESH, 3_600_000.0)?;
        if interval.is_zero() {
            return Err(Problem::Zero.of_key(REFRESH));
        }

        Ok(Self {
            key: URL,
            endpoint,
            authorization: None,
            selection: Selection::Kafka,
            interval,
            pause: Self::MIN_READ_INTERVAL,
            backoff: keys.backoff(
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms",
                "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms",
            )?,
            max_age: None,
        })
    }

    fn parse_key_set(&self, json: &[u8]) -> Result<KeySet, KeysError> {
        let keys = KeySet::select(json, self.selection);
        keys.ok_or_else(|| KeysError::NotKeySet { url: self.endpoint.to_string() })
    }
}

struct ProviderKeys {
    settings: KeySettings,
    /// with the time of their last read
    current: ArcSwapOption<(KeySet, Instant)>,
    /// Beginning and result of the last read. The lock is held during a read.
    last_read: Mutex<Option<(Instant, Result<(), KeysError>)>>,
}

impl ProviderKeys {
    fn new(settings: KeySettings) -> Result<Self, InvalidKey> {
        let mut current = None;
        if let Endpoint::File(path) = &settings.endpoint {
            let json = read_file(path).map_err(|cause| settings.endpoint.error(cause).into());
            let keys = json.and_then(|json| settings.parse_key_set(&json));
            current = Some((
                keys.map_err(|why| Problem::KeyFile(why).of_key(settings.key))?,
                Instant::now(),
            ));
        }

        Ok(Self {
            settings,
            current: ArcSwapOption::from_pointee(current),
            last_read: Mutex::new(None),
        })
    }

    fn verify(&self, token: &Jwt<'_>) -> Result<(), SignatureError> {
        let max_age = self.settings.max_age.unwrap_or(Duration::MAX);
        match self.current.load().as_deref() {
            Some((keys, read_at)) if read_at.elapsed() < max_age => keys.verify(token),
            _ => Err(SignatureError::UnknownKey),
        }
    }

    async fn refresh(self: Arc<Self>) {
        let (first, max) = self.settings.backoff;
        let mut backoff = first;
        loop {
            if self.read(Instant::now(), Duration::ZERO).await.is_ok() {
                backoff = first;
                sleep(self.settings.interval).await;
            } else {
                sleep(backoff).await;
                backoff = backoff.saturating_mul(2).min(max);
            }
        }
    }

    /// Returns the result of a read that began after `since`. Callers that wait together share one read.
    async fn read(&self, since: Instant, distance: Duration) -> Result<(), KeysError> {
        let mut last = self.last_read.lock().await;
        if let Some((begun, result)) = &*last {
            if *begun > since {
                return result.clone();
            }
            sleep_until(*begun + distance).await;
        }

        let begun = Instant::now();
        let result = self.reload_keys().await;
        if let Err(why) = &result
            && last.as_ref().is_none_or(|(_, previous)| *previous != result)
        {
            warn!(
                "{}: {why}; retrying. Only tokens with keys that were read before are accepted",
                self.settings.key
            );
        }

        *last = Some((begun, result.clone()));
        result
    }

    async fn reload_keys(&self) -> Result<(), KeysError> {
        let endpoint = &self.settings.endpoint;
        let authorization = &self.settings.authorization;
        let json = endpoint.read(authorization.as_deref(), None).await;
        let keys = self.settings.parse_key_set(&json?)?;
        if self.current.load().as_deref().map(|(known, _)| known) != Some(&keys) {
            info!("{endpoint} has the signing keys {:?}", keys.ids());
        }
        self.current.store(Some(Arc::new((keys, Instant::now()))));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_strimzi_expire_without_a_read() {
        let options =
            "M required oauth.check.issuer=false oauth.jwks.endpoint.uri=\"http://localhost/\";";
        let module = proto::java::jaas::parse_value("test", options).unwrap();
        let (_, mut settings) = Options(Some(&module)).validator().unwrap();
        assert_eq!(settings.max_age, Some(Duration::from_mins(6)));
        settings.max_age = Some(Duration::from_secs(1));
        let keys = ProviderKeys::new(settings).unwrap();
        // {"alg":"RS256","kid":"k"} and {}
        let token = Jwt::read("eyJhbGciOiJSUzI1NiIsImtpZCI6ImsifQ.e30.AA").unwrap();
        let json = br#"{"keys":[{"kty":"RSA","use":"sig","kid":"k","n":"AAEC","e":"AQAB"}]}"#;
        let verify_with_keys_of = |time| {
            let set = keys.settings.parse_key_set(json).unwrap();
            keys.current.store(Some(Arc::new((set, time))));
            keys.verify(&token).unwrap_err()
        };
        let now = Instant::now();
        let hour = Duration::from_hours(1);
        assert_eq!(verify_with_keys_of(now + hour), SignatureError::Wrong);
        let earlier = now - Duration::from_secs(2);
        assert_eq!(verify_with_keys_of(earlier), SignatureError::UnknownKey);
    }
}
