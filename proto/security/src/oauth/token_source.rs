//! A client's tokens: written by itself, read from a file, or issued for its client credentials (RFC 6749, section 4.4).
//! Mirrors `OAuthBearerLoginCallbackHandler` and `HttpAccessTokenRetriever`.

use std::io;
use std::time::Duration;

use proto::java::jaas::LoginModule;
use proto::java::text::{is_word, trim};
use proto::sasl::UnsecuredLogin;
use proto::sasl::jwt::Jwt;
use proto::sasl::oauthbearer::OauthClient;
use proto_runtime::process::clock::now_ms;
use serde_json::Value;

use super::endpoint::{Endpoint, basic_authorization, form_encode};
use super::error::{InvalidKey, NoToken, Problem, RequestCause, RequestError};
use super::strimzi::{self, Options};
use super::{Handler, JAAS, Keys, PACKAGE};
use crate::SharedError;
use crate::credential::{Failure, Issued, Lease, Owner, Policy, SecretHash, Source, random_share};

const CLASS: &str = "sasl.login.callback.handler.class";
pub(super) const URL: &str = "sasl.oauthbearer.token.endpoint.url";
pub(super) const CLIENT_ID: &str = "sasl.oauthbearer.client.credentials.client.id";
pub(super) const CLIENT_SECRET: &str = "sasl.oauthbearer.client.credentials.client.secret";
const SCOPE: &str = "sasl.oauthbearer.scope";
const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";
/// With one of these keys, Java's client sends an assertion instead of its secret.
const ASSERTIONS: [&str; 2] =
    ["sasl.oauthbearer.assertion.file", "sasl.oauthbearer.assertion.claim.iss"];
/// Lifetime of a token that names none, or that has already expired by this machine's clock.
const ASSUMED_LIFETIME_MS: f64 = 60_000.0;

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
    Provider(Owner<Provider>),
}

struct Provider {
    endpoint: Endpoint,
    authorization: String,
    form: String,
    schedule: Schedule,
}

/// One login with a token.
pub struct TokenLogin {
    client: OauthClient,
    /// Only a token from a provider has one.
    lease: Option<Lease<Provider>>,
}

impl TokenLogin {
    /// Takes the broker's answer. If that is a refusal, it asks for a new token and returns the confirmation for the broker.
    pub fn answer(self, answer: &[u8]) -> Option<Vec<u8>> {
        let confirmation = self.client.answer(answer)?;
        if let Some(lease) = &self.lease {
            lease.report_refusal();
        }
        Some(confirmation)
    }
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
        let handler = match keys.handler(CLASS, "Login")? {
            Some(handler) => handler,
            None => default_handler(module, &mut keys),
        };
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
                (Origin::new(grant, &mut keys)?, "extension_")
            }
            Handler::Strimzi => {
                let origin = Origin::new(Options(Some(module)).grant()?, &mut keys)?;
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
            Origin::Provider(provider) => Some(provider.source().endpoint.to_string()),
        }
    }

    /// Takes a token, and returns the first message of a login. An error of the kind `InvalidData` is final.
    pub async fn begin_login(&self) -> io::Result<(TokenLogin, Vec<u8>)> {
        let fail = |error: RequestError, has_expired: bool| {
            let is_final = error.is_final() && !has_expired;
            let kind = if is_final { io::ErrorKind::InvalidData } else { io::ErrorKind::Other };
            io::Error::new(kind, NoToken { key: self.key, error })
        };

        let (token, lease) = match &self.origin {
            Origin::Unsecured(login) => (login.issue_token(now_ms()), None),
            Origin::Fixed(token) => (token.clone(), None),
            Origin::File(file) => {
                let text = file.read(None, None).await.map_err(|error| fail(error, false))?;
                (trim(&String::from_utf8_lossy(&text)).to_owned(), None)
            }
            Origin::Provider(owner) => {
                let taken = owner.take().await;
                let lease = taken.map_err(|missing| fail(missing.error, missing.has_expired))?;
                (lease.value.clone(), Some(lease))
            }
        };

        let (client, first) = self.first_message(&token)?;
        Ok((TokenLogin { client, lease }, first))
    }

    fn first_message(&self, token: &str) -> io::Result<(OauthClient, Vec<u8>)> {
        let extensions: Vec<(&str, &str)> =
            self.extensions.iter().map(|(a, b)| (&**a, &**b)).collect();
        OauthClient::new(token, &extensions)
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }
}

/// Returns the handler of a file that names none. The example for client credentials in Apache's manual is such a file.
fn default_handler(module: &LoginModule, keys: &mut Keys<'_>) -> Handler {
    let has_no_principal = matches!(UnsecuredLogin::new(module), Ok(None));
    if has_no_principal && keys.text(CLIENT_ID).is_some() {
        Handler::Provider
    } else {
        Handler::Unsecured
    }
}

/// Refuses a class that would get its token in another way than the URL implies.
fn check_retriever(endpoint: &Endpoint, keys: &mut Keys<'_>) -> Result<(), InvalidKey> {
    let Some(class) = keys.text(RETRIEVER) else {
        return Ok(());
    };
    let is_file = matches!(endpoint, Endpoint::File(_));
    match class.strip_prefix(PACKAGE) {
        Some("DefaultJwtRetriever") => Ok(()),
        Some("FileJwtRetriever") if is_file => Ok(()),
        Some("ClientCredentialsJwtRetriever") if !is_file => Ok(()),
        _ => Err(Problem::Retriever.of_key(RETRIEVER)),
    }
}

/// Reads the keys and options of Kafka's handler.
fn read_grant(module: &LoginModule, keys: &mut Keys<'_>) -> Result<Grant, InvalidKey> {
    let endpoint = Endpoint::new(URL, keys, Some(module))?;
    check_retriever(&endpoint, keys)?;
    if matches!(endpoint, Endpoint::File(_)) {
        return Ok(Grant::File(endpoint));
    }
    if let Some(key) = ASSERTIONS.into_iter().find(|key| keys.text(key).is_some()) {
        return Err(Problem::Assertion.of_key(key));
    }

    let id = read_credential(module, keys, CLIENT_ID, "clientId")?;
    let secret = read_credential(module, keys, CLIENT_SECRET, "clientSecret")?;

    let authorization = match keys.text("sasl.oauthbearer.header.urlencode") {
        Some(word) if is_word(&word, "true") => {
            basic_authorization(&form_encode(&id), &form_encode(&secret))
        }
        _ => basic_authorization(&id, &secret),
    };

    let scope = read_key_or_option(module, keys, SCOPE, "scope");
    let scope = scope.map(|scope| format!("&scope={}", form_encode(&scope)));
    Ok(Grant::Credentials {
        endpoint,
        authorization,
        form: format!("grant_type=client_credentials{}", scope.unwrap_or_default()),
    })
}

/// Reads a key of Kafka 4, or else the option that it replaces. An empty key outranks the option too.
fn read_key_or_option(
    module: &LoginModule,
    keys: &mut Keys<'_>,
    key: &str,
    option: &str,
) -> Option<String> {
    if keys.is_written(key) {
        return keys.text(key);
    }
    module.option(option).map(trim).filter(|text| !text.is_empty()).map(str::to_owned)
}

fn read_credential(
    module: &LoginModule,
    keys: &mut Keys<'_>,
    key: &'static str,
    option: &str,
) -> Result<String, InvalidKey> {
    match read_key_or_option(module, keys, key, option) {
        Some(text) => Ok(text),
        None if keys.is_written(key) => Err(Problem::Empty.of_key(key)),
        None => Err(Problem::NoClientCredentials.of_key(JAAS)),
    }
}

impl Origin {
    fn new(grant: Grant, keys: &mut Keys<'_>) -> Result<Self, InvalidKey> {
        let (endpoint, authorization, form) = match grant {
            Grant::Token(token) => return Ok(Self::Fixed(token)),
            Grant::File(file) => return Ok(Self::File(file)),
            Grant::Credentials { endpoint, authorization, form } => (endpoint, authorization, form),
        };
        let backoff =
            keys.backoff("sasl.login.retry.backoff.ms", "sasl.login.retry.backoff.max.ms")?;
        let provider = Provider {
            endpoint,
            authorization,
            form,
            schedule: Schedule {
                factor: keys.number("sasl.login.refresh.window.factor", 0.8)?,
                jitter: keys.number("sasl.login.refresh.window.jitter", 0.05)?,
                min_period_ms: keys.number("sasl.login.refresh.min.period.seconds", 60.0)? * 1000.0,
                buffer_ms: keys.number("sasl.login.refresh.buffer.seconds", 300.0)? * 1000.0,
            },
        };
        Ok(Self::Provider(Owner::new(provider, Policy::for_tokens(backoff))))
    }
}

impl Provider {
    fn request_token(&self) -> Result<Issued<String>, RequestError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| self.thread_error(SharedError::new(error)))?;
        let body =
            runtime.block_on(self.endpoint.read(Some(&self.authorization), Some(&self.form)))?;

        let json: Value = serde_json::from_slice(&body).unwrap_or_default();
        let token = json["access_token"]
            .as_str()
            .map(trim)
            .ok_or_else(|| self.endpoint.error(RequestCause::NoAccessToken))?;

        let claimed = Jwt::read(token).ok().and_then(|token| token.expires_ms());
        let claimed = claimed.map(|expires| expires.saturating_sub(now_ms()) as f64);
        let announced = json["expires_in"].as_f64().map(|seconds| seconds * 1000.0);
        let lifetimes = claimed.into_iter().chain(announced).filter(|ms| *ms > 0.0);
        let lifetime_ms = lifetimes.reduce(f64::min).unwrap_or(ASSUMED_LIFETIME_MS);
        let refresh_after_ms = self.schedule.refresh_after_ms(lifetime_ms, random_share());
        Ok(Issued {
            value: token.to_owned(),
            lifetime: Duration::from_millis(lifetime_ms as u64),
            refresh_after: Duration::from_millis(refresh_after_ms as u64),
            // The schedule has added its own, within Java's buffer before the expiry.
            jitter: Duration::ZERO,
        })
    }
}

impl Source for Provider {
    type Value = String;
    type Error = RequestError;

    const AFTER_REFUSAL: &'static str =
        "check the provider's URL and certificate, and this client's secret";

    fn name(&self) -> String {
        "an OAuth token".to_owned()
    }

    /// The secret is a setting, which is read only at the start.
    fn hash_secret(&self) -> SecretHash {
        SecretHash::default()
    }

    fn request(&self, _: Option<String>) -> Result<Issued<String>, Failure<RequestError>> {
        self.request_token().map_err(|error| {
            if error.is_final() { Failure::Refused(error) } else { Failure::Unavailable(error) }
        })
    }

    fn thread_error(&self, error: SharedError) -> RequestError {
        self.endpoint.error(RequestCause::Task(error))
    }
}
