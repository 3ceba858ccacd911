//! A client's tokens: written by itself, read from a file, or issued for its client credentials (RFC 6749, section 4.4).
//! A login asks for a new one when it is due. Mirrors `OAuthBearerLoginCallbackHandler`,
//! `HttpAccessTokenRetriever` and `ExpiringCredentialRefreshingLogin`.

use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use proto::java::jaas::LoginModule;
use proto::java::text::{is_word, trim};
use proto::sasl::UnsecuredLogin;
use proto::sasl::jwt::Jwt;
use proto::sasl::oauthbearer::OauthClient;
use proto_runtime::process::clock::now_ms;
use serde_json::Value;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use super::endpoint::{Endpoint, basic_authorization, form_encode};
use super::error::{InvalidKey, NoToken, Problem, RequestCause, RequestError};
use super::strimzi::{self, Options};
use super::{Handler, JAAS, Keys};

const CLASS: &str = "sasl.login.callback.handler.class";
pub(super) const URL: &str = "sasl.oauthbearer.token.endpoint.url";
/// Time that a login with a valid token waits for the next one.
const REFRESH_WAIT: Duration = Duration::from_secs(1);

pub struct TokenSource {
    origin: Origin,
    /// names the origin in messages
    key: &'static str,
    extensions: Vec<(String, String)>,
}

/// The source of a login's tokens, as a handler's options name it.
pub(super) enum Grant {
    Token(String),
    File(Endpoint),
    Credentials { endpoint: Endpoint, authorization: String, form: String },
}

enum Origin {
    Unsecured(UnsecuredLogin),
    Fixed(String),
    /// read for each login: another program replaces it
    File(Endpoint),
    Provider(Arc<Provider>),
}

struct Provider {
    key: &'static str,
    endpoint: Endpoint,
    authorization: String,
    form: String,
    backoff: (Duration, Duration),
    schedule: Schedule,
    /// The lock is held during a request only while there is no valid token.
    issued: Mutex<Option<Issued>>,
}

/// A token, with times in milliseconds since 1970.
struct Issued {
    token: String,
    refresh_ms: i64,
    expires_ms: i64,
}

/// The keys `sasl.login.refresh.*`.
pub(super) struct Schedule {
    pub(super) factor: f64,
    pub(super) jitter: f64,
    pub(super) min_period_ms: f64,
    pub(super) buffer_ms: f64,
}

impl Schedule {
    /// The age at which a token is replaced. `random` is between 0 and 1.
    pub(super) fn refresh_after_ms(&self, lifetime_ms: f64, random: f64) -> f64 {
        let share = lifetime_ms * (self.factor + self.jitter * random).min(1.0);
        if self.min_period_ms + self.buffer_ms > lifetime_ms {
            return share;
        }
        share.max(self.min_period_ms).min(lifetime_ms - self.buffer_ms)
    }
}

impl TokenSource {
    /// Reads the client's keys through `get`. Returns `None` if an unsecured login has no principal.
    pub fn new(
        module: &LoginModule,
        get: &mut dyn FnMut(&str) -> Option<String>,
    ) -> Result<Option<Self>, InvalidKey> {
        let mut keys = Keys(get);
        let handler = keys.handler(CLASS, "Login")?;
        let key = match handler {
            Handler::Strimzi => strimzi::TOKEN_URL,
            _ => URL,
        };
        let (origin, prefix) = match handler {
            Handler::Unsecured => match UnsecuredLogin::new(module)
                .map_err(|why| Problem::Unsecured(why).of_key(JAAS))?
            {
                Some(login) => (Origin::Unsecured(login), "unsecuredLoginExtension_"),
                None if keys.text(URL).is_some() => {
                    return Err(Problem::UrlWithoutHandler.of_key(CLASS));
                }
                None => return Ok(None),
            },
            Handler::Provider => {
                let grant = read_grant(module, &mut keys)?;
                (Origin::new(key, grant, &mut keys)?, "extension_")
            }
            Handler::Strimzi => {
                let origin = Origin::new(key, Options(Some(module)).grant()?, &mut keys)?;
                (origin, strimzi::EXTENSION_PREFIX)
            }
        };

        let extension = |(option, value): (&str, &str)| {
            Some((option.strip_prefix(prefix)?.to_owned(), value.to_owned()))
        };
        let extensions = module.options().filter_map(extension).collect();
        let this = Self { origin, key, extensions };
        if this.first_message("token").is_err() {
            return Err(Problem::Extension { prefix }.of_key(JAAS));
        }
        Ok(Some(this))
    }

    /// The user, if the configuration names it.
    pub fn principal(&self) -> Option<&str> {
        match &self.origin {
            Origin::Unsecured(login) => Some(login.principal()),
            Origin::Fixed(_) | Origin::File(_) | Origin::Provider(_) => None,
        }
    }

    /// The place that tokens are from. `None`: the client writes them.
    pub fn issuer(&self) -> Option<String> {
        match &self.origin {
            Origin::Unsecured(_) => None,
            Origin::Fixed(_) => Some("oauth.access.token".to_owned()),
            Origin::File(file) => Some(file.to_string()),
            Origin::Provider(provider) => Some(provider.endpoint.to_string()),
        }
    }

    /// Gets a token, and returns the first message of a login. An error of the kind `InvalidData` is final.
    pub async fn begin_login(&self) -> io::Result<(OauthClient, Vec<u8>)> {
        let token = match &self.origin {
            Origin::Unsecured(login) => Ok(login.issue_token(now_ms())),
            Origin::Fixed(token) => Ok(token.clone()),
            Origin::File(file) => {
                let text = file.read(None, None).await;
                text.map(|text| trim(&String::from_utf8_lossy(&text)).to_owned())
            }
            Origin::Provider(provider) => provider.token().await,
        };

        self.first_message(&token.map_err(|error| {
            let kind =
                if error.is_final() { io::ErrorKind::InvalidData } else { io::ErrorKind::Other };
            io::Error::new(kind, NoToken { key: self.key, error })
        })?)
    }

    /// Drops the token after a broker has refused it: its key may be withdrawn.
    pub async fn discard_token(&self) {
        if let Origin::Provider(provider) = &self.origin {
            *provider.issued.lock().await = None;
        }
    }

    fn first_message(&self, token: &str) -> io::Result<(OauthClient, Vec<u8>)> {
        let extensions: Vec<(&str, &str)> =
            self.extensions.iter().map(|(a, b)| (&**a, &**b)).collect();
        OauthClient::new(token, &extensions)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

/// Reads the keys and options of Kafka's handler.
fn read_grant(module: &LoginModule, keys: &mut Keys<'_>) -> Result<Grant, InvalidKey> {
    let endpoint = match Endpoint::new(URL, keys, Some(module))? {
        file @ Endpoint::File(_) => return Ok(Grant::File(file)),
        server => server,
    };
    let option = |name: &str| module.option(name).map(trim).filter(|text| !text.is_empty());
    let (Some(id), Some(secret)) = (option("clientId"), option("clientSecret")) else {
        return Err(Problem::NoClientCredentials.of_key(JAAS));
    };

    let authorization = match keys.text("sasl.oauthbearer.header.urlencode") {
        Some(word) if is_word(&word, "true") => {
            basic_authorization(&form_encode(id), &form_encode(secret))
        }
        _ => basic_authorization(id, secret),
    };

    let scope = option("scope").map(|scope| format!("&scope={}", form_encode(scope)));
    Ok(Grant::Credentials {
        endpoint,
        authorization,
        form: format!("grant_type=client_credentials{}", scope.unwrap_or_default()),
    })
}

impl Origin {
    fn new(key: &'static str, grant: Grant, keys: &mut Keys<'_>) -> Result<Self, InvalidKey> {
        let (endpoint, authorization, form) = match grant {
            Grant::Token(token) => return Ok(Self::Fixed(token)),
            Grant::File(file) => return Ok(Self::File(file)),
            Grant::Credentials { endpoint, authorization, form } => (endpoint, authorization, form),
        };
        let provider = Provider {
            key,
            endpoint,
            authorization,
            form,
            backoff: keys
                .backoff("sasl.login.retry.backoff.ms", "sasl.login.retry.backoff.max.ms")?,
            schedule: Schedule {
                factor: keys.number("sasl.login.refresh.window.factor", 0.8)?,
                jitter: keys.number("sasl.login.refresh.window.jitter", 0.05)?,
                min_period_ms: keys.number("sasl.login.refresh.min.period.seconds", 60.0)? * 1000.0,
                buffer_ms: keys.number("sasl.login.refresh.buffer.seconds", 300.0)? * 1000.0,
            },
            issued: Mutex::new(None),
        };
        Ok(Self::Provider(Arc::new(provider)))
    }
}

impl Provider {
    async fn token(self: &Arc<Self>) -> Result<String, RequestError> {
        let mut issued = self.issued.lock().await;
        let now = now_ms();
        let Some(valid) = issued.as_mut().filter(|issued| now < issued.expires_ms) else {
            let new = self.request_with_retries().await?;
            return Ok(issued.insert(new).token.clone());
        };

        let previous = valid.token.clone();
        if now < valid.refresh_ms {
            return Ok(previous);
        }

        // the time of the next attempt, if this one fails
        let pause = i64::try_from(self.backoff.1.as_millis()).unwrap_or(i64::MAX);
        valid.refresh_ms = now.saturating_add(pause);
        drop(issued);
        let refreshed = timeout(REFRESH_WAIT, tokio::spawn(self.clone().refresh())).await;
        Ok(refreshed.ok().and_then(Result::ok).flatten().unwrap_or(previous))
    }

    /// Replaces a token that is still valid, and returns the new one.
    async fn refresh(self: Arc<Self>) -> Option<String> {
        match self.request_token().await {
            Ok(new) => Some(self.issued.lock().await.insert(new).token.clone()),
            Err(error) => {
                warn!("{}: {error}; the previous token is used until it expires", self.key);
                None
            }
        }
    }

    /// Retries for as long as the longest backoff.
    async fn request_with_retries(&self) -> Result<Issued, RequestError> {
        let begun = Instant::now();
        let (mut backoff, limit) = self.backoff;
        loop {
            match self.request_token().await {
                Err(error) if !error.is_final() && begun.elapsed() + backoff < limit => {}
                result => return result,
            }
            sleep(backoff).await;
            backoff = backoff.saturating_mul(2);
        }
    }

    async fn request_token(&self) -> Result<Issued, RequestError> {
        let now = now_ms();
        let body = self.endpoint.read(Some(&self.authorization), Some(&self.form)).await?;
        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let token = json["access_token"]
            .as_str()
            .map(trim)
            .ok_or_else(|| self.endpoint.error(RequestCause::NoAccessToken))?;
        let claimed = Jwt::read(token).ok().and_then(|token| token.expires_ms());
        let claimed = claimed.map(|expires| expires.saturating_sub(now) as f64);
        let announced = json["expires_in"].as_f64().map(|seconds| seconds * 1000.0);
        let lifetime = claimed.into_iter().chain(announced).reduce(f64::min).unwrap_or(0.0);
        let random = RandomState::new().hash_one(now) as f64 / u64::MAX as f64;
        let refresh_after = self.schedule.refresh_after_ms(lifetime, random);
        Ok(Issued {
            token: token.to_owned(),
            refresh_ms: now.saturating_add(refresh_after as i64),
            expires_ms: now.saturating_add(lifetime as i64),
        })
    }
}
