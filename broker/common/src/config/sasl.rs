//! SASL of a listener, the user of this broker at others, and the rules of delegation tokens. The keys count as
//! they are at the start, stored ones first: `listener.name.NAME.MECHANISM.KEY`, else `listener.name.NAME.KEY`, else `KEY`.
//! `sasl.jaas.config` has only the first form. Mirrors SaslChannelBuilder and JaasContext.loadServerContext.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use proto::java::jaas::{LoginModule, parse_value};
use proto::java::text::trim;
use proto::sasl::{Mechanism, scram};
use proto_client::kafka_client::{Login, LoginError, Security};
use proto_runtime::process::java_options::kafka_property;
use proto_security::kafka::jaas;
use proto_security::kerberos::{Account, Rules};
use proto_security::oauth::{Handler, InvalidKey, Validator, ValidatorClass};

use super::broker::KafkaConfig;
use super::listeners::EndPoint;
use super::security_error::{SaslProblem, SecurityError};
use super::settings::{ConfigError, Settings, Source};
use super::tls::{CANNOT_LOAD, effective_key_name};
use crate::security::TokenRules;

pub(super) const MECHANISMS: &str = "sasl.enabled.mechanisms";
pub(super) const BETWEEN_BROKERS: &str = "sasl.mechanism.inter.broker.protocol";
pub(super) const JAAS: &str = "sasl.jaas.config";
const MAX_SESSION: &str = "connections.max.reauth.ms";
const SERVER_HANDLER: &str = "sasl.server.callback.handler.class";
const LOGIN_HANDLER: &str = "sasl.login.callback.handler.class";
const KERBEROS_RULES: &str = "sasl.kerberos.principal.to.local.rules";
const ALLOWED_MODULES: &str = "org.apache.kafka.allowed.login.modules";
const DISALLOWED_MODULES: &str = "org.apache.kafka.disallowed.login.modules";
/// The only login module whose options are users of a server.
const PLAIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Mechanisms of a listener, and the users that its configuration has.
pub struct SaslSettings {
    pub mechanisms: Vec<Mechanism>,
    /// passwords of PLAIN by user
    plain_users: BTreeMap<String, String>,
    /// of OAUTHBEARER
    pub oauth: Option<Validator>,
    /// of GSSAPI: the keys that check tickets, and the rules for user names
    pub kerberos: Option<(Account, Rules)>,
    /// of the mechanisms that have a limit
    max_sessions: Vec<(Mechanism, Duration)>,
    /// lines for the start, without the listener's name
    pub warnings: Vec<String>,
}

impl fmt::Debug for SaslSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslSettings").field("mechanisms", &self.mechanisms).finish_non_exhaustive()
    }
}

impl SaslSettings {
    /// Time after which a client has to log in again.
    pub fn max_session(&self, mechanism: Mechanism) -> Option<Duration> {
        let found = self.max_sessions.iter().find(|(one, _)| *one == mechanism);
        found.map(|(_, limit)| *limit)
    }

    pub fn password_of(&self, user: &str) -> Option<&str> {
        self.plain_users.get(user).map(String::as_str)
    }

    /// Users of PLAIN.
    pub fn users(&self) -> impl Iterator<Item = &str> {
        self.plain_users.keys().map(String::as_str)
    }
}

fn key_of_listener(listener: &str, key: &str) -> String {
    format!("listener.name.{}.{key}", listener.to_lowercase())
}

pub(super) fn key_of_mechanism(listener: &str, mechanism: Mechanism, key: &str) -> String {
    let mechanism = mechanism.name().to_lowercase();
    key_of_listener(listener, &format!("{mechanism}.{key}"))
}

/// The form of a key that counts for a mechanism of a listener, with its text if it is set.
fn lookup<'a>(
    settings: &'a Settings,
    listener: &str,
    mechanism: Mechanism,
    key: &str,
) -> Option<(String, &'a str)> {
    let forms = [
        key_of_mechanism(listener, mechanism, key),
        key_of_listener(listener, key),
        key.to_owned(),
    ];
    forms.into_iter().find_map(|name| {
        let text = settings.protection_text(&name)?;
        Some((name, trim(text)))
    })
}

fn max_session(
    settings: &Settings,
    listener: &str,
    mechanism: Mechanism,
) -> Result<Option<Duration>, ConfigError> {
    let Some((key, text)) = lookup(settings, listener, mechanism, MAX_SESSION) else {
        return Ok(None);
    };
    match text.parse::<i64>() {
        Ok(ms) => Ok((ms > 0).then(|| Duration::from_millis(ms.unsigned_abs()))),
        Err(_) => Err(settings.invalid_value_error(&key, "write milliseconds, or 0 for no limit")),
    }
}

fn join_names(mechanisms: &[Mechanism]) -> String {
    let names: Vec<&str> = mechanisms.iter().map(|one| one.name()).collect();
    names.join(", ")
}

/// Returns the key that lists the mechanisms of a listener, and its words. `None` stands for a word that is not served.
fn listed_mechanisms(settings: &Settings, listener: &str) -> (String, Vec<Option<Mechanism>>) {
    let own = key_of_listener(listener, MECHANISMS);
    let key = if settings.protection_text(&own).is_some() { own } else { MECHANISMS.to_owned() };
    let text = settings.protection_text(&key).or_else(|| settings.text_in(Source::Default, &key));
    let words = text.unwrap_or_default().split(',').map(trim).filter(|word| !word.is_empty());
    let listed = words.map(Mechanism::by_name).collect();
    (key, listed)
}

/// Returns at least one mechanism. A word that is not served admits no client, so it is only left out.
pub(super) fn mechanisms(
    settings: &Settings,
    listener: &str,
) -> Result<Vec<Mechanism>, ConfigError> {
    let (key, listed) = listed_mechanisms(settings, listener);
    let served: Vec<Mechanism> = listed.into_iter().flatten().collect();
    if served.is_empty() {
        let problem = format!(
            "listener {listener} needs mechanisms that this version serves: write {MECHANISMS}= and those of {} that \
             clients use",
            join_names(&Mechanism::ALL)
        );
        return Err(settings.invalid_value_error(&key, problem));
    }
    Ok(served)
}

/// Refuses what this version does not serve, where ignoring it would let in other clients than the operator wants.
pub(super) fn check(
    settings: &Settings,
    listener: &EndPoint,
    is_for_brokers: bool,
) -> Result<(), ConfigError> {
    if !listener.protocol.has_sasl() {
        return Ok(());
    }

    let name = &listener.name;
    let served = mechanisms(settings, name)?;
    for mechanism in served.iter().copied() {
        max_session(settings, name, mechanism)?;
        let Some((key, class)) = lookup(settings, name, mechanism, SERVER_HANDLER) else {
            continue;
        };

        // without a mechanism in the key, a class of OAUTHBEARER is not meant for the others
        let may_be_of_oauth = mechanism == Mechanism::OauthBearer
            || key != key_of_mechanism(name, mechanism, SERVER_HANDLER);
        let is_built_in = may_be_of_oauth && Handler::from_class(class, "Validator").is_some();
        if !class.is_empty() && !is_built_in {
            let problem = format!(
                "a Java class decides who may log in, and this broker cannot load it. For OAUTHBEARER {} is built in",
                Handler::provider_class("Validator")
            );
            return Err(settings.invalid_value_error(&key, problem));
        }
    }

    if served.contains(&Mechanism::OauthBearer) {
        check_validator_class(settings, name)?;
        check_prefix_of_oauth(settings, name)?;
    }

    if is_for_brokers {
        let mechanism = inter_broker_mechanism(settings);
        if !mechanism.is_some_and(|mechanism| served.contains(&mechanism)) {
            let problem = format!(
                "brokers log in at listener {name} with it: write one of its mechanisms, {}",
                join_names(&served)
            );
            return Err(settings.invalid_value_error(BETWEEN_BROKERS, problem));
        }
    }
    Ok(())
}

/// Refuses a class with which Apache's broker would accept other tokens than this one.
fn check_validator_class(settings: &Settings, listener: &str) -> Result<(), ConfigError> {
    let mechanism = Mechanism::OauthBearer;
    let handler = lookup(settings, listener, mechanism, SERVER_HANDLER);
    let handler = handler.and_then(|(_, class)| Handler::from_class(class, "Validator"));

    // Apache's broker skips the form with the mechanism, so that form does not outrank the others here.
    for key in [
        key_of_mechanism(listener, mechanism, ValidatorClass::KEY),
        effective_key_name(settings, listener, ValidatorClass::KEY),
    ] {
        let class = settings.protection_text(&key).map_or("", trim);
        let problem = match ValidatorClass::from_class(class) {
            None if !class.is_empty() => CANNOT_LOAD,
            Some(ValidatorClass::Client) if handler == Some(Handler::Provider) => {
                "this class verifies no signature, so any client could log in as any user: remove the line"
            }
            _ => continue,
        };
        return Err(settings.invalid_value_error(&key, problem));
    }
    Ok(())
}

/// Refuses the URL of a provider's keys if its prefix keeps it from all listeners, and this one would accept unsigned tokens.
fn check_prefix_of_oauth(settings: &Settings, listener: &str) -> Result<(), ConfigError> {
    const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

    let mechanism = Mechanism::OauthBearer;
    let handler = lookup(settings, listener, mechanism, SERVER_HANDLER);
    if handler.is_some_and(|(_, class)| !class.is_empty()) {
        return Ok(());
    }

    let listeners = settings.text("listeners").map_or("", |(text, _)| text);
    let names = listeners.split(',').filter_map(|entry| entry.split(':').next()).map(trim);
    let effective: Vec<_> = names
        .flat_map(|name| [key_of_listener(name, URL), key_of_mechanism(name, mechanism, URL)])
        .collect();
    let is_miswritten = |name: &&str| {
        let has_effect = *name == URL || effective.iter().any(|key| key == name);
        !has_effect && name.to_lowercase().ends_with(URL)
    };
    let Some(name) = settings.names().into_iter().find(is_miswritten) else {
        return Ok(());
    };

    let prefix = key_of_mechanism(listener, mechanism, "");
    let problem = format!(
        "no listener reads this key, so {listener} would accept unsigned tokens: write each of its keys in small letters, \
         and begin it with {prefix}"
    );
    Err(settings.invalid_value_error(name, problem))
}

/// Finds a login module that the Java options forbid. A list of allowed modules outranks a list of forbidden ones.
fn find_forbidden_module(modules: &[LoginModule]) -> Option<SaslProblem> {
    let mut properties = [ALLOWED_MODULES, DISALLOWED_MODULES].into_iter();
    let (property, (list, variable)) =
        properties.find_map(|property| Some((property, kafka_property(property)?)))?;

    let is_forbidden = |module: &&LoginModule| {
        let is_listed = list.split(',').any(|class| class == module.class);
        is_listed == (property == DISALLOWED_MODULES)
    };
    let class = modules.iter().find(is_forbidden)?.class.clone();
    Some(SaslProblem::ForbiddenModule { property, variable, class })
}

fn inter_broker_mechanism(settings: &Settings) -> Option<Mechanism> {
    let default = settings.text_in(Source::Default, BETWEEN_BROKERS);
    Mechanism::by_name(trim(settings.protection_text(BETWEEN_BROKERS).or(default)?))
}

/// A line if clients can choose their user.
fn oauth_warning(listener: &str, validator: &Validator) -> Option<String> {
    match validator.key_source() {
        None => Some(format!(
            "OAUTHBEARER accepts unsigned tokens, so any client can log in as any user. For signed tokens write {}={} and \
             sasl.oauthbearer.jwks.endpoint.url",
            key_of_mechanism(listener, Mechanism::OauthBearer, SERVER_HANDLER),
            Handler::provider_class("Validator")
        )),
        Some(url) => validator.has_unprotected_keys().then(|| {
            format!(
                "any machine on the way to {url} can replace the keys of OAUTHBEARER: use https"
            )
        }),
    }
}

impl KafkaConfig {
    /// The login modules for a mechanism of a listener. They have users, and the one that this broker is at others.
    pub(super) fn login_modules(
        &self,
        listener: &str,
        mechanism: Mechanism,
    ) -> Result<Vec<LoginModule>, SecurityError> {
        let key = key_of_mechanism(listener, mechanism, JAAS);
        if let Some(text) = self.settings.protection_text(&key) {
            let module = parse_value(&key, text)
                .map_err(|error| self.settings.invalid_value_error(&key, error.cause.to_string()));
            return Ok(vec![module?]);
        }
        let own = format!("{}.KafkaServer", listener.to_lowercase());
        let found = jaas::read_login_modules(&[&own, "KafkaServer"])?;
        Ok(found.unwrap_or_default())
    }

    /// SASL of a listener. Reads the JAAS file.
    pub fn read_sasl_settings(&self, listener: &EndPoint) -> Result<SaslSettings, SecurityError> {
        let name = &listener.name;
        let mechanisms = mechanisms(&self.settings, name)?;
        let mut users = BTreeMap::new();
        if mechanisms.contains(&Mechanism::Plain) {
            let modules = self.login_modules(name, Mechanism::Plain)?;
            let of_plain = modules.iter().filter(|module| module.class == PLAIN_MODULE);
            for (user, password) in of_plain.flat_map(LoginModule::users) {
                // the first one counts
                let known = users.entry(user.to_owned());
                known.or_insert_with(|| password.to_owned());
            }
        }

        for mechanism in mechanisms.iter().copied() {
            self.refuse_foreign_module(name, mechanism)?;
        }

        let has_oauth = mechanisms.contains(&Mechanism::OauthBearer);
        let oauth = has_oauth.then(|| self.oauth_validator(name)).transpose()?;
        let mut warnings = Vec::from_iter(oauth.as_ref().and_then(|one| oauth_warning(name, one)));
        if let Some(key) = oauth.as_ref().and_then(Validator::missing_issuer_key) {
            warnings.push(format!(
                "OAUTHBEARER accepts tokens of every issuer that has the same keys, such as another tenant of the provider: \
                 set {key}"
            ));
        }

        let (key, listed) = listed_mechanisms(&self.settings, name);
        if listed.contains(&None) {
            warnings.push(format!(
                "{key} has a word that is not one of {}: clients can log in only with {}",
                join_names(&Mechanism::ALL),
                join_names(&mechanisms)
            ));
        }

        let has_kerberos = mechanisms.contains(&Mechanism::Gssapi);
        let kerberos = has_kerberos.then(|| self.read_kerberos(name)).transpose()?;
        let mut max_sessions = Vec::new();
        for mechanism in mechanisms.iter().copied() {
            let modules = self.login_modules(name, mechanism)?;
            let pasted = modules.iter().find_map(LoginModule::pasted_text_warning);
            warnings.extend(pasted.map(str::to_owned));
            let limit = max_session(&self.settings, name, mechanism)?;
            max_sessions.extend(limit.map(|limit| (mechanism, limit)));
            let class = lookup(&self.settings, name, mechanism, LOGIN_HANDLER);
            let is_unknown =
                |class: &str| !class.is_empty() && Handler::from_class(class, "Login").is_none();
            if let Some((key, _)) = class.filter(|(_, class)| is_unknown(class)) {
                warnings.push(format!("{key} has no effect: this broker cannot load Java classes"));
            }
        }

        warnings.dedup();
        Ok(SaslSettings { mechanisms, plain_users: users, oauth, kerberos, max_sessions, warnings })
    }

    /// Refuses a login module that is forbidden, or that may install its own server for a mechanism.
    fn refuse_foreign_module(
        &self,
        listener: &str,
        mechanism: Mechanism,
    ) -> Result<(), SecurityError> {
        const PACKAGES: [&str; 4] =
            ["org.apache.kafka.", "org.apache.zookeeper.", "com.sun.", "com.ibm."];
        let is_known = |class: &str| PACKAGES.iter().any(|package| class.starts_with(package));
        let modules = self.login_modules(listener, mechanism)?;
        if modules.iter().all(|module| is_known(&module.class)) {
            let Some(problem) = find_forbidden_module(&modules) else {
                return Ok(());
            };
            return Err(self.sasl_error(listener, mechanism, JAAS, problem));
        }

        let mut garbled = modules.iter().filter(|module| !module.class.is_ascii());
        let pasted = garbled.find_map(LoginModule::pasted_text_warning);
        let problem = pasted.map_or(SaslProblem::ForeignModule(mechanism), SaslProblem::PastedText);
        Err(self.sasl_error(listener, mechanism, JAAS, problem))
    }

    fn read_kerberos(&self, listener: &str) -> Result<(Account, Rules), SecurityError> {
        let rules = self.kerberos_rules(listener)?;
        let modules = self.login_modules(listener, Mechanism::Gssapi)?;
        let module = modules.iter().find(|module| Account::is_module(module));
        let Some(Ok(account)) = module.map(Account::for_server) else {
            return Err(SecurityError::NoKeytab {
                place: self.settings.location_of(MECHANISMS),
                listener: listener.to_owned(),
                key: key_of_mechanism(listener, Mechanism::Gssapi, JAAS),
            });
        };

        account.check()?;
        Ok((account, rules))
    }

    /// The rules that make user names of the Kerberos principals of a listener.
    pub(super) fn kerberos_rules(&self, listener: &str) -> Result<Rules, ConfigError> {
        let Some((key, text)) = lookup(&self.settings, listener, Mechanism::Gssapi, KERBEROS_RULES)
        else {
            return Ok(Rules::default());
        };
        let items = text.split(',').map(trim).filter(|item| !item.is_empty());
        let items: Vec<String> = items.map(str::to_owned).collect();
        Rules::parse_kafka(&items)
            .map_err(|why| self.settings.invalid_value_error(&key, why.to_string()))
    }

    fn oauth_validator(&self, listener: &str) -> Result<Validator, SecurityError> {
        let mechanism = Mechanism::OauthBearer;
        let modules = self.login_modules(listener, mechanism)?;
        let mut get = |key: &str| self.sasl_text(listener, mechanism, key);
        Validator::new(Login::oauth_module(&modules), &mut get).map_err(
            |InvalidKey { key, problem }| {
                self.sasl_error(listener, mechanism, key, SaslProblem::Validator(problem))
            },
        )
    }

    fn sasl_text(&self, listener: &str, mechanism: Mechanism, key: &str) -> Option<String> {
        lookup(&self.settings, listener, mechanism, key).map(|(_, text)| text.to_owned())
    }

    /// Names the form of a key that is written, or else the most specific one.
    fn sasl_error(
        &self,
        listener: &str,
        mechanism: Mechanism,
        key: &str,
        problem: SaslProblem,
    ) -> SecurityError {
        let written = lookup(&self.settings, listener, mechanism, key);
        let key =
            written.map_or_else(|| key_of_mechanism(listener, mechanism, key), |(key, _)| key);
        SecurityError::SaslKey {
            place: self.settings.location_of(&key),
            key,
            problem: Box::new(problem),
        }
    }

    /// The rules of delegation tokens. `None`: there is no secret, and so there are no tokens.
    pub fn token_rules(&self) -> Option<TokenRules> {
        let text = |source, key: &str| self.settings.text_in(source, key).map(trim);
        let secret = text(Source::Static, "delegation.token.secret.key")
            .or_else(|| text(Source::Static, "delegation.token.master.key"));
        let millis = |key: &str| {
            let written = text(Source::Static, key).or_else(|| text(Source::Default, key));
            written?.parse::<i64>().ok()
        };
        Some(TokenRules {
            secret: secret.filter(|secret| !secret.is_empty())?.to_owned(),
            max_lifetime_ms: millis("delegation.token.max.lifetime.ms")?,
            expiry_time_ms: millis("delegation.token.expiry.time.ms")?,
            check_interval_ms: millis("delegation.token.expiry.check.interval.ms")?,
        })
    }

    /// A line to write for users of PLAIN.
    pub fn plain_users_line(listener: &str) -> String {
        let key = key_of_mechanism(listener, Mechanism::Plain, JAAS);
        format!("{key}={PLAIN_MODULE} required user_NAME=\"PASSWORD\";")
    }

    fn peer_login(&self, listener: &EndPoint) -> Result<Login, SecurityError> {
        let name = &listener.name;
        let mechanism = inter_broker_mechanism(&self.settings)
            .ok_or_else(|| SecurityError::NoPeerMechanism { listener: name.clone() })?;
        let modules = self.login_modules(name, mechanism)?;
        let mut get = |key: &str| self.sasl_text(name, mechanism, key);
        Login::new(mechanism, &modules, &mut get).map_err(|error| {
            match error {
                LoginError::Invalid(why) => {
                    return self.sasl_error(name, mechanism, why.key(), SaslProblem::Login(why));
                }
                LoginError::Unusable(why) => return why.into(),
                LoginError::NoUser => {}
            }

            let (module, options) = Login::jaas_template(mechanism);
            let key = key_of_mechanism(name, mechanism, JAAS);
            let why = format!(
                "it has the user that this broker is at the others' listener {name}: write \
                 {key}={module} required {options}; or give that to the section KafkaServer of \
                 the JAAS file in KAFKA_OPTS"
            );
            if self.settings.is_set(&key) {
                let why = format!("it needs {options}");
                return self.settings.invalid_value_error(&key, why).into();
            }
            self.settings.missing_key_error(&key, why).into()
        })
    }

    /// Reads the user for connections to other brokers, if it logs in with SCRAM. Opens no key store and no keytab.
    pub fn read_peer_scram_user(&self) -> Option<(String, scram::Mechanism)> {
        let Mechanism::Scram(mechanism) = inter_broker_mechanism(&self.settings)? else {
            return None;
        };

        let point = self.listeners.iter().find(|point| point.name == self.inter_broker_listener)?;
        let login = point.protocol.has_sasl().then(|| self.peer_login(point))?.ok()?;
        let (user, _) = login.user_and_password()?;
        Some((user.to_owned(), mechanism))
    }

    /// Reads key stores and the user for connections to other brokers.
    pub fn read_peer_security(&self) -> Result<Security, SecurityError> {
        let name = &self.inter_broker_listener;
        let Some(point) = self.listeners.iter().find(|point| point.name == *name) else {
            return Ok(Security::default());
        };
        let login = point.protocol.has_sasl().then(|| self.peer_login(point));
        Ok(Security { tls: self.peer_connector(point)?, login: login.transpose()?.map(Into::into) })
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    fn config(lines: &str) -> Result<KafkaConfig, String> {
        let text = format!(
            "zookeeper.connect=a:1\nlisteners=SASL_PLAINTEXT://h:1\nsecurity.inter.broker.protocol=SASL_PLAINTEXT\n{lines}"
        );
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let config = KafkaConfig::new(Settings::new(file, &[]).unwrap());
        let checked = config.and_then(|config| config.check_listeners().map(|()| config));
        checked.map_err(|error| error.to_string())
    }

    #[test]
    fn unserved_sasl_names_the_line_to_write() {
        for (lines, part) in [
            ("sasl.enabled.mechanisms=NTLM", "line 4: sasl.enabled.mechanisms=NTLM"),
            (
                "sasl.enabled.mechanisms=PLAIN",
                "sasl.mechanism.inter.broker.protocol=GSSAPI: brokers log in",
            ),
            (
                "sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_plaintext.plain.sasl.server.callback.handler.class=X",
                "a Java class decides",
            ),
            (
                "sasl.enabled.mechanisms=PLAIN\nlistener.name.sasl_plaintext.connections.max.reauth.ms=1h",
                "write 3600000",
            ),
        ] {
            let error = config(lines).unwrap_err();
            assert!(error.contains(part), "{lines}: {error}");
        }
    }

    #[test]
    fn listener_has_users_and_the_broker_its_own() {
        let lines = "listener.name.sasl_plaintext.sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
                     listener.name.sasl_plaintext.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule \
                     required username=\"me\" password=\"hush\" user_me=\"hush\" user_a=\"b\";";
        let config = config(lines).unwrap();
        let sasl = config.read_sasl_settings(&config.listeners[0]).unwrap();
        assert_eq!(sasl.users().collect::<Vec<_>>(), ["a", "me"]);
        assert_eq!(sasl.password_of("me"), Some("hush"));
        let security = config.read_peer_security().unwrap();
        assert_eq!(security.login.unwrap().user(), Some("me"));
    }

    #[test]
    fn most_specific_form_of_a_key_counts() {
        let lines = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,OAUTHBEARER\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
                     connections.max.reauth.ms=1\nlistener.name.sasl_plaintext.connections.max.reauth.ms=2\n\
                     listener.name.sasl_plaintext.plain.connections.max.reauth.ms=3\n\
                     listener.name.sasl_plaintext.oauthbearer.connections.max.reauth.ms=0\n\
                     delegation.token.master.key=hush \nsuper.user=User:a";
        let config = config(lines).unwrap();
        let sasl = config.read_sasl_settings(&config.listeners[0]).unwrap();
        let limits: Vec<_> = sasl.mechanisms.iter().map(|one| sasl.max_session(*one)).collect();
        assert_eq!(limits, [Some(3), Some(2), None].map(|ms| ms.map(Duration::from_millis)));
        assert!(sasl.warnings[0].contains("unsigned tokens"));
        let rules = config.token_rules().unwrap();
        assert_eq!((&*rules.secret, rules.expiry_time_ms), ("hush", 86_400_000));
        let warnings = config.settings.warnings();
        assert!(warnings[0].message.ends_with("did you mean super.users?"), "{warnings:?}");
    }

    #[test]
    fn login_without_a_password_is_named() {
        let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        let lines = format!(
            "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN\n\
             {jaas}=org.apache.kafka.common.security.plain.PlainLoginModule required username=\"me\";"
        );
        let error = config(&lines).unwrap().read_peer_security().unwrap_err().to_string();
        assert!(error.contains("it needs username"), "{error}");
        assert!(!error.contains("is missing"), "{error}");
    }

    #[test]
    fn no_error_has_a_password() {
        let jaas = "listener.name.sasl_plaintext.plain.sasl.jaas.config";
        let lines = "sasl.enabled.mechanisms=PLAIN\nsasl.mechanism.inter.broker.protocol=PLAIN";
        let config =
            config(&format!("{lines}\n{jaas}=X required password=\"hush\" hush hush;")).unwrap();
        let error = config.read_peer_security().unwrap_err().to_string();
        assert!(error.starts_with(&format!("f, line 6: {jaas}=[hidden]: ")), "{error}");
        assert!(!error.contains("hush"), "{error}");
        let shown =
            format!("{:?}", (config.settings.warnings(), config.settings.effective_values()));
        assert!(!shown.contains("hush"), "{shown}");
    }

    #[test]
    fn unknown_mechanism_next_to_a_served_one_gets_a_warning() {
        let lines =
            "sasl.enabled.mechanisms=PLAIN,SASL_SSL,\nsasl.mechanism.inter.broker.protocol=PLAIN";
        let config = config(lines).unwrap();
        let sasl = config.read_sasl_settings(&config.listeners[0]).unwrap();
        assert_eq!(sasl.mechanisms, [Mechanism::Plain]);
        assert!(sasl.warnings[0].ends_with("only with PLAIN"), "{:?}", sasl.warnings);
    }
}
