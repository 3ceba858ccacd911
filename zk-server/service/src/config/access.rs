//! Authentication and rate limits of clients: the connection throttle and the schemes of
//! authentication. Mirrors `BlueThrottle`'s settings, `AuthenticationHelper` and
//! `ProviderRegistry`.

use proto::java::text::trim;

use super::error::ConfigError;
use super::resolve::Settings;
use super::sasl::{JaasText, read_sasl_logins};
use crate::auth::kafka::KafkaRoots;
use crate::auth::sasl::SaslLogins;

const PACKAGE: &str = "org.apache.zookeeper.server.auth.";

/// The keys `connection_throttle_*`.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ThrottleSettings {
    /// `tokens`: size of the bucket; 0 for no throttle
    pub tokens: u32,
    /// `fill_time` in milliseconds
    pub fill_time_ms: u64,
    /// `fill_count`
    pub fill_count: u32,
    /// `freeze_time` in milliseconds; none for no dropping by chance
    pub freeze_time_ms: Option<u64>,
    pub drop_increase: f64,
    pub drop_decrease: f64,
    pub decrease_ratio: f64,
    /// `weight_enabled`: sessions cost by their kind
    pub weighted: bool,
    /// of a new session that all servers know
    pub new_weight: u32,
    /// of one that only this server knows
    pub local_weight: u32,
    pub renew_weight: u32,
}

impl Default for ThrottleSettings {
    fn default() -> Self {
        Self {
            tokens: 0,
            fill_time_ms: 1,
            fill_count: 1,
            freeze_time_ms: None,
            drop_increase: 0.02,
            drop_decrease: 0.002,
            decrease_ratio: 0.0,
            weighted: false,
            new_weight: 3,
            local_weight: 1,
            renew_weight: 2,
        }
    }
}

/// Authentication of clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Access {
    /// `enforce.auth.enabled`
    pub enforced: bool,
    /// `enforce.auth.schemes`
    pub schemes: Vec<String>,
    /// the scheme `ensemble` is there; its provider must be named
    pub ensemble: bool,
    /// `ensembleAuthName`
    pub ensemble_names: Option<Vec<String>>,
    /// `authProvider.*` names the provider of the digest scheme, which counts more than
    /// `DigestAuthenticationProvider.enabled`
    pub digest: bool,
    /// `authProvider.*` names the provider of the scheme x509, which the ports for TLS bring along
    pub x509: bool,
    /// `authProvider.*` names the provider of the scheme sasl
    pub sasl: bool,
    /// `letAnySaslUserDoX`
    pub any_sasl_user: Option<String>,
    pub logins: SaslLogins,
    /// `IPAuthenticationProvider.usexforwardedfor`
    pub forwarded_for: bool,
    /// `kafka.protectedRoots`
    pub kafka_roots: KafkaRoots,
}

pub(super) fn read_access(
    set: &mut Settings,
    jaas: Option<&JaasText>,
) -> Result<Access, ConfigError> {
    let logins = read_sasl_logins(set, jaas)?;
    let classes: Vec<String> = set.values_with_prefix("authProvider.");
    let named = |class: &str| classes.iter().any(|name| *name == format!("{PACKAGE}{class}"));
    let list =
        |text: String| -> Vec<String> { text.split(',').map(|s| trim(s).to_owned()).collect() };
    let is_sasl_required = set.bool("sessionRequireClientSASLAuth");
    let schemes = match set.value("enforce.auth.schemes") {
        _ if is_sasl_required => vec!["sasl".to_owned()],
        Some(value) => list(value.text),
        None => Vec::new(),
    };

    let access = Access {
        enforced: is_sasl_required || set.bool("enforce.auth.enabled"),
        schemes,
        ensemble: named("EnsembleAuthenticationProvider"),
        ensemble_names: set.value("ensembleAuthName").map(|value| list(value.text)),
        digest: named("DigestAuthenticationProvider"),
        x509: named("X509AuthenticationProvider"),
        sasl: named("SASLAuthenticationProvider"),
        any_sasl_user: set.value("letAnySaslUserDoX").map(|value| value.text),
        logins,
        forwarded_for: set.bool("IPAuthenticationProvider.usexforwardedfor"),
        kafka_roots: read_kafka_roots(set)?,
    };
    if access.enforced {
        check_schemes(set, &access)?;
    }
    Ok(access)
}

fn read_kafka_roots(set: &Settings) -> Result<KafkaRoots, ConfigError> {
    const KEY: &str = "kafka.protectedRoots";

    KafkaRoots::parse(&set.text(KEY)).map_err(|_| {
        ConfigError::invalid(format!(
            "{}: write the paths at the end of the brokers' zookeeper.connect with commas, like /kafka, or / \
             for a cluster without such a path.",
            set.describe_key(KEY)
        ))
    })
}

/// Rejects a required scheme that no client can authenticate with, because it would lock all clients out.
fn check_schemes(set: &Settings, access: &Access) -> Result<(), ConfigError> {
    if access.schemes.is_empty() {
        return Err(ConfigError::invalid(format!(
            "{}: enforce.auth.schemes is not set: name the schemes that count, like digest.",
            set.describe_key("enforce.auth.enabled")
        )));
    }

    if access.schemes.iter().any(|scheme| scheme == "sasl") {
        sasl_can_be_proved(set, access)?;
    }

    let digest = access.digest || set.bool("DigestAuthenticationProvider.enabled");
    let unknown = access.schemes.iter().find(|scheme| match scheme.as_str() {
        "ip" => false,
        "digest" => !digest,
        "ensemble" => !access.ensemble,
        "sasl" => !access.sasl,
        "x509" => !access.x509 && set.value("secureClientPort").is_none(),
        _ => true,
    });

    match unknown {
        Some(scheme) => Err(ConfigError::invalid(format!(
            "{}: Authentication scheme {scheme} is not available: digest and ip are, x509 with \
             secureClientPort, and sasl with a JAAS file.",
            set.describe_key("enforce.auth.schemes")
        ))),
        None => Ok(()),
    }
}

/// Clients can log in, and the scheme is known.
fn sasl_can_be_proved(set: &Settings, access: &Access) -> Result<(), ConfigError> {
    let missing = match (access.sasl, access.logins.is_enabled()) {
        (false, _) => format!("add the line authProvider.1={PACKAGE}SASLAuthenticationProvider"),
        (true, false) => {
            "name a JAAS file with the users by -Djava.security.auth.login.config=FILE in SERVER_JVMFLAGS"
                .to_owned()
        }
        (true, true) => return Ok(()),
    };

    let key = if set.bool("sessionRequireClientSASLAuth") {
        "sessionRequireClientSASLAuth"
    } else {
        "enforce.auth.schemes"
    };
    Err(ConfigError::security(format!(
        "{}: Authentication scheme sasl is not available: {missing}.",
        set.describe_key(key)
    )))
}

pub(super) fn read_connection_throttle(set: &mut Settings) -> ThrottleSettings {
    let number = |value: i32| u32::try_from(value).unwrap_or(0);
    let local = read_weight(set, "connection_throttle_local_session_weight", 1, 1);
    let new = read_weight(set, "connection_throttle_global_session_weight", 3, local);
    let renew = read_weight(set, "connection_throttle_renew_session_weight", 2, local);
    ThrottleSettings {
        tokens: number(set.int("connection_throttle_tokens")),
        fill_time_ms: u64::from(number(set.int("connection_throttle_fill_time"))).max(1),
        fill_count: number(set.int("connection_throttle_fill_count")),
        freeze_time_ms: u64::try_from(set.int("connection_throttle_freeze_time")).ok(),
        drop_increase: set.float("connection_throttle_drop_increase"),
        drop_decrease: set.float("connection_throttle_drop_decrease"),
        decrease_ratio: set.float("connection_throttle_decrease_ratio"),
        weighted: set.bool("connection_throttle_weight_enabled"),
        new_weight: new,
        local_weight: local,
        renew_weight: renew,
    }
}

/// A weight over 0, and at least that of a local session.
fn read_weight(set: &mut Settings, key: &str, fallback: u32, least: u32) -> u32 {
    match u32::try_from(set.int(key)) {
        Ok(weight) if weight > 0 && weight < least => {
            set.warn(format!(
                "{}: less than the weight of a local session, {least}, which applies.",
                set.describe_key(key)
            ));
            least
        }
        Ok(weight) if weight > 0 => weight,
        _ => {
            set.warn(format!(
                "{}: it should be larger than 0; {fallback} applies.",
                set.describe_key(key)
            ));
            fallback
        }
    }
}
