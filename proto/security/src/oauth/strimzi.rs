//! The options `oauth.*` of Strimzi's callback handlers, as settings of our validator and token source. Mirrors `Config`,
//! `JaasServerOauthValidatorCallbackHandler` and `JaasClientOauthLoginCallbackHandler` of strimzi-kafka-oauth.

use std::time::Duration;

use proto::java::jaas::LoginModule;
use proto::java::text::trim;
use proto::sasl::strimzi::{StrimziRules, UserClaim};
use proto_runtime::process::console::env_var;
use proto_runtime::process::java_options::kafka_property;

use super::JAAS;
use super::endpoint::{Endpoint, basic_authorization, connector, form_encode};
use super::error::{InvalidKey, Problem};
use super::key_set::Selection;
use super::token_source::Grant;
use super::validator::KeySettings;
use crate::kafka::ssl;

pub(super) const VALIDATOR_CLASS: &str =
    "io.strimzi.kafka.oauth.server.JaasServerOauthValidatorCallbackHandler";
pub(super) const LOGIN_CLASS: &str =
    "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler";

pub(super) const KEYS_URL: &str = "oauth.jwks.endpoint.uri";
pub(super) const TOKEN_URL: &str = "oauth.token.endpoint.uri";
pub(super) const ISSUER: &str = "oauth.valid.issuer.uri";
pub(super) const EXTENSION_PREFIX: &str = "oauth.sasl.extension.";
const CLIENT_ID: &str = "oauth.client.id";
const CLIENT_SECRET: &str = "oauth.client.secret";
const USER_CLAIM: &str = "oauth.username.claim";

/// Options that this file reads, without `oauth.`.
const SERVED: &str = "access.token access.token.is.jwt access.token.location audience check.access.token.type \
    check.audience check.issuer client.credentials.grant.type client.id client.secret connect.timeout.seconds \
    fallback.username.claim fallback.username.prefix force.jsonpath.username.extraction jwks.endpoint.uri \
    jwks.expiry.seconds jwks.ignore.key.use jwks.refresh.min.pause.seconds jwks.refresh.seconds read.timeout.seconds \
    scope server.bearer.token ssl.endpoint.identification.algorithm ssl.truststore.certificates ssl.truststore.location \
    ssl.truststore.password token.endpoint.uri username.claim username.prefix valid.issuer.uri validation.skip.type.check";
/// Options that change neither the tokens that count nor their users. Only Strimzi's authorizers use groups.
const HARMLESS: &str = "config.id crypto.provider.bouncycastle crypto.provider.bouncycastle.position enable.metrics \
    fail.fast groups.claim groups.claim.delimiter http.retries http.retry.pause.millis include.accept.header \
    max.token.expiry.seconds ssl.secure.random.implementation ssl.truststore.type";
/// Options that end the start of a validator.
const REFUSED_BY_VALIDATOR: &str = "custom.claim.check introspection.endpoint.uri introspection.token.param.name \
    server.bearer.token.location tokens.not.jwt userinfo.endpoint.uri valid.token.type";
/// Options that end the start of a login.
const REFUSED_BY_LOGIN: &str = "client.assertion client.assertion.location client.assertion.type password.grant.password \
    password.grant.username refresh.token refresh.token.location";

/// Options of a login module. A Java property and a variable outrank them.
pub(super) struct Options<'a>(pub(super) Option<&'a LoginModule>);

impl Options<'_> {
    /// The value of an option, and its name with the place that has it.
    fn find(&self, name: &str) -> Option<(String, String)> {
        let of_java = kafka_property(name);
        let of_java = of_java.map(|(value, variable)| (value, format!("-D{name} of {variable}")));
        let variables = [name.to_uppercase().replace(['.', '-'], "_"), name.into()];
        let of_environment = || {
            let mut variables = variables.iter();
            variables.find_map(|one| Some((env_var(one)?, format!("{name} (the variable {one})"))))
        };
        let of_module = || Some((self.0?.option(name)?.into(), format!("the option {name}")));
        of_java.or_else(of_environment).or_else(of_module)
    }

    pub(super) fn text(&self, name: &str) -> Option<String> {
        self.find(name).map(|(value, _)| value)
    }

    /// An error without the option's value, which may be a secret.
    fn error(&self, name: &str, problem: Problem) -> InvalidKey {
        let problem = Box::new(problem);
        let problem = match self.find(name) {
            Some((_, place)) => Problem::StrimziOption { place, problem },
            None => Problem::MissingStrimziOption { name: name.to_owned(), problem },
        };
        problem.of_key(JAAS)
    }

    fn required(&self, name: &str, need: Problem) -> Result<String, InvalidKey> {
        self.text(name).ok_or_else(|| self.error(name, need))
    }

    fn switch(&self, name: &str, default: bool) -> Result<bool, InvalidKey> {
        match self.text(name).map(|text| text.to_lowercase()).as_deref() {
            None => Ok(default),
            Some("true" | "yes" | "y" | "1") => Ok(true),
            Some("false" | "no" | "n" | "0") => Ok(false),
            Some(_) => Err(self.error(name, Problem::NotSwitch)),
        }
    }

    /// A negative number counts as 0.
    fn seconds(&self, name: &str, default: i32) -> Result<Duration, InvalidKey> {
        let number = self.text(name).map_or(Ok(default), |text| text.parse());
        let number = number.map_err(|_| self.error(name, Problem::NotSeconds))?;
        Ok(Duration::from_secs(u64::try_from(number).unwrap_or(0)))
    }

    /// Refuses the options in `refused`, and those of the login module that no list has.
    fn refuse_unserved(&self, refused: &str) -> Result<(), InvalidKey> {
        let is_known = |name: &str| {
            let lists = [SERVED, HARMLESS, REFUSED_BY_VALIDATOR, REFUSED_BY_LOGIN];
            let mut known = lists.into_iter().flat_map(str::split_whitespace);
            let short = name.strip_prefix("oauth.");
            name.starts_with(EXTENSION_PREFIX) || short.is_none_or(|it| known.any(|one| one == it))
        };

        let written = self.0.into_iter().flat_map(LoginModule::options);
        let unknown = written.map(|(name, _)| name).filter(|name| !is_known(name));
        let refused = refused.split_whitespace();
        let refused = refused.map(|name| format!("oauth.{name}"));
        let mut names = refused.chain(unknown.map(str::to_owned));
        match names.find(|name| self.find(name).is_some()) {
            Some(name) => Err(self.error(&name, Problem::NotServed)),
            None => Ok(()),
        }
    }

    fn endpoint(&self, name: &'static str) -> Result<Endpoint, InvalidKey> {
        let url = self.required(name, Problem::NeedsUrl)?;
        let timeout = |name: &str| {
            let time = Some(self.seconds(name, 0)?).filter(|time| !time.is_zero());
            Ok::<_, InvalidKey>(time.unwrap_or(Duration::from_mins(1)))
        };
        let timeouts =
            [timeout("oauth.connect.timeout.seconds")?, timeout("oauth.read.timeout.seconds")?];

        let tls = || {
            let settings = ssl::settings(|key| self.text(&format!("oauth.{key}")));
            let settings = settings.map_err(Problem::StrimziSslOption)?;
            connector(name, settings, "oauth.ssl.truststore.location")
        };
        Endpoint::parse(trim(&url), timeouts, tls).map_err(|why| self.error(name, why))
    }

    /// Reads the settings of a listener.
    pub(super) fn validator(&self) -> Result<(StrimziRules, KeySettings), InvalidKey> {
        self.refuse_unserved(REFUSED_BY_VALIDATOR)?;
        for (name, usual) in [
            ("oauth.access.token.is.jwt", true),
            ("oauth.force.jsonpath.username.extraction", false),
        ] {
            if self.switch(name, usual)? != usual {
                return Err(self.error(name, Problem::FixedSwitch(usual)));
            }
        }

        let keys = self.key_settings()?;
        if self.switch("oauth.check.issuer", true)? {
            self.required(ISSUER, Problem::NeedsIssuer)?;
        }

        let audience = self.switch("oauth.check.audience", false)?;
        let audience = audience.then(|| self.required(CLIENT_ID, Problem::NeededForAudience));
        let skips_type = self.switch("oauth.validation.skip.type.check", false)?;
        let rules = StrimziRules {
            // counts also with oauth.check.issuer=false
            issuer: self.text(ISSUER),
            audience: audience.transpose()?,
            checks_type: self.switch("oauth.check.access.token.type", !skips_type)?,
            user_claims: self.user_claims()?,
        };
        Ok((rules, keys))
    }

    fn user_claims(&self) -> Result<Vec<UserClaim>, InvalidKey> {
        const FALLBACK: &str = "oauth.fallback.username.claim";

        let text = |name: &str| self.text(name).filter(|text| !trim(text).is_empty());
        let mut claims = Vec::new();
        for (name, prefix) in
            [(USER_CLAIM, "oauth.username.prefix"), (FALLBACK, "oauth.fallback.username.prefix")]
        {
            let Some(claim) = text(name) else {
                if self.text(prefix).is_some() {
                    return Err(self.error(prefix, Problem::NeedsOption(name)));
                }
                continue;
            };
            if name == FALLBACK && claims.is_empty() {
                return Err(self.error(name, Problem::NeedsOption(USER_CLAIM)));
            }
            let claim = UserClaim::parse(&claim, &self.text(prefix).unwrap_or_default());
            claims.push(claim.ok_or_else(|| self.error(name, Problem::JsonPath))?);
        }

        if claims.is_empty() {
            claims.extend(UserClaim::parse("sub", ""));
        }
        Ok(claims)
    }

    fn key_settings(&self) -> Result<KeySettings, InvalidKey> {
        const REFRESH: &str = "oauth.jwks.refresh.seconds";
        const EXPIRY: &str = "oauth.jwks.expiry.seconds";

        let interval = self.seconds(REFRESH, 300)?;
        let max_age = self.seconds(EXPIRY, 360)?;
        if interval.is_zero() {
            return Err(self.error(REFRESH, Problem::Zero));
        }
        if max_age < interval + Duration::from_mins(1) {
            return Err(self.error(EXPIRY, Problem::ExpiresBefore(REFRESH)));
        }

        let pause = self.seconds("oauth.jwks.refresh.min.pause.seconds", 1)?;
        let pause = pause.max(KeySettings::MIN_READ_INTERVAL);
        let credentials = self.text(CLIENT_ID).zip(self.text(CLIENT_SECRET));
        let token = self.text("oauth.server.bearer.token");
        let authorization = token.map(|token| format!("Bearer {token}"));
        Ok(KeySettings {
            key: KEYS_URL,
            endpoint: self.endpoint(KEYS_URL)?,
            authorization: authorization
                .or(credentials.map(|(id, secret)| basic_authorization(&id, &secret))),
            selection: Selection::Strimzi {
                ignores_use: self.switch("oauth.jwks.ignore.key.use", false)?,
            },
            interval,
            pause,
            backoff: (pause, interval.max(pause)),
            max_age: Some(max_age),
        })
    }

    /// Reads the settings of a login.
    pub(super) fn grant(&self) -> Result<Grant, InvalidKey> {
        self.refuse_unserved(REFUSED_BY_LOGIN)?;
        if let Some(path) = self.text("oauth.access.token.location") {
            return Ok(Grant::File(Endpoint::File(path.into())));
        }
        if let Some(token) = self.text("oauth.access.token") {
            return Ok(Grant::Token(token));
        }

        let endpoint = self.endpoint(TOKEN_URL)?;
        let id = self.required(CLIENT_ID, Problem::NeededForGrant)?;
        let secret = self.required(CLIENT_SECRET, Problem::NeededForGrant)?;
        let kind = self.text("oauth.client.credentials.grant.type");
        let kind = kind.as_deref().unwrap_or("client_credentials");
        let mut form = format!("grant_type={}", form_encode(kind));
        for field in ["scope", "audience"] {
            let value = self.text(&format!("oauth.{field}"));
            form.extend(value.map(|value| format!("&{field}={}", form_encode(&value))));
        }
        Ok(Grant::Credentials { endpoint, authorization: basic_authorization(&id, &secret), form })
    }
}
