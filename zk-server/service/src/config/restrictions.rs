//! Restrictions of Apache's server that a configuration asks for and that this server does not apply. Each ends the start.

use proto_security::java_security::Protection;

use super::error::ConfigError;
use super::resolve::Settings;
use super::settings::Config;

pub(super) fn check(set: &Settings, config: &Config) -> Result<(), ConfigError> {
    check_providers(set)?;
    let property = |name: &str| {
        let (value, variable) = set.flags().get(name)?;
        Some((value.to_owned(), variable.to_owned()))
    };
    let checked = protection(config).check(&property);
    checked.map_err(|why| ConfigError::security(format!("{why}.")))
}

/// A provider replaces the one that has the same scheme, and only its code says which scheme that is.
fn check_providers(set: &Settings) -> Result<(), ConfigError> {
    for (name, class) in set.system_properties() {
        let key = name.strip_prefix("zookeeper.").unwrap_or_default();
        let is_foreign = class.contains('.') && !class.contains("org.apache.zookeeper.");
        if key.starts_with("authProvider.") && is_foreign {
            return Err(ConfigError::invalid(format!(
                "{}: this Java class cannot be loaded, and it may replace a built-in scheme by a stricter one: remove \
                 the line, or keep Apache's server.",
                set.describe_key(key)
            )));
        }
    }
    Ok(())
}

fn protection(config: &Config) -> Protection {
    let clients = &config.tls;
    let quorum = &config.quorum_tls;
    let has_quorum_tls = config.members.distributed && (quorum.is_dialled || quorum.is_unified);
    let metrics = &config.metrics.ports;
    let ports = [
        (clients.is_served(), &clients.settings),
        (has_quorum_tls || config.admin.tls.is_some(), &quorum.settings),
        (metrics.secure.is_some(), &metrics.settings),
    ];
    let ports = ports.into_iter().filter(|(is_open, _)| *is_open);
    let logins = &config.access.logins;
    let members = config.quorum_auth.as_deref();
    let mut mechanisms = Vec::new();
    if logins.users.is_some() || members.is_some_and(|auth| auth.kerberos.is_none()) {
        mechanisms.push("DIGEST-MD5");
    }

    if logins.kerberos.is_some() || members.is_some_and(|auth| auth.kerberos.is_some()) {
        mechanisms.push("GSSAPI");
    }

    Protection {
        ports: ports.map(|(_, settings)| settings.clone()).collect(),
        connects_with_tls: has_quorum_tls,
        sets_protocols: false,
        mechanisms,
        keys: [
            "ssl.enabledProtocols and ssl.quorum.enabledProtocols",
            "ssl.ciphersuites and ssl.quorum.ciphersuites",
        ],
    }
}
