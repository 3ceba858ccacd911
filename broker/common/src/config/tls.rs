//! TLS of a listener, and of connections to other brokers: `ssl.KEY`, or `listener.name.NAME.ssl.KEY` for one listener.
//! Values count as they are at the start, stored ones first. Mirrors ChannelBuilders.channelBuilderConfigs.

use std::sync::Arc;

use proto::java::text::{is_word, trim};
use proto_security::java_security::TRUST_MANAGERS;
use proto_security::kafka::ssl;
use proto_security::tls::{Audience, ClientAuth, Connector, Settings as TlsSettings, TlsError};

use super::broker::KafkaConfig;
use super::listeners::EndPoint;
use super::security_error::{SecurityError, TlsKeyError};
use super::settings::{ConfigError, Settings};
use crate::security::PrincipalRules;

pub(super) const RULES: &str = "ssl.principal.mapping.rules";
const CLIENT_AUTH: &str = "ssl.client.auth";
pub(super) const PRINCIPAL_BUILDER: &str = "principal.builder.class";
/// Kafka's default before 1.0, which applies no mapping rules.
const FORMER_BUILDER: &str = "org.apache.kafka.common.security.auth.DefaultPrincipalBuilder";
/// Classes that name users as this broker does.
pub(super) const BUILDERS: [&str; 4] = [
    "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
    FORMER_BUILDER,
    "io.strimzi.kafka.oauth.server.OAuthKafkaPrincipalBuilder",
    "io.strimzi.kafka.oauth.server.authorizer.JwtKafkaPrincipalBuilder",
];
const ENGINE_FACTORY: &str = "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory";
pub(super) const CANNOT_LOAD: &str = "this Java class cannot be loaded and running without it would let through what it should stop: remove the line";

/// The key that is set for this listener, or else the one for all.
pub(super) fn effective_key_name(settings: &Settings, listener: &str, key: &str) -> String {
    let own = format!("listener.name.{}.{key}", listener.to_lowercase());
    match settings.protection_text(&own) {
        Some(_) => own,
        None => key.to_owned(),
    }
}

fn read(
    settings: &Settings,
    listener: &EndPoint,
) -> Result<(TlsSettings, PrincipalRules), ConfigError> {
    let text = |key: &str| {
        let name = effective_key_name(settings, &listener.name, key);
        // clients with a login need no certificate, unless the listener itself asks for one
        let is_for_others = listener.protocol.has_sasl() && key == CLIENT_AUTH && name == key;
        if is_for_others {
            return None;
        }
        settings.protection_text(&name).map(str::to_owned)
    };

    let invalid = |key: &str, why: String| {
        settings.invalid_value_error(&effective_key_name(settings, &listener.name, key), why)
    };
    let mut tls = ssl::settings(text).map_err(|why| invalid(why.key(), why.to_string()))?;

    // In Apache's broker the client of ZooKeeper turns the check on for the whole Java machine.
    let is_on = |key| (settings.text(key)).is_some_and(|(text, _)| is_word(trim(text), "true"));
    tls.revocation.uses_distribution_points |=
        is_on("zookeeper.ssl.client.enable") && is_on("zookeeper.ssl.crl.enable");

    let rules = text(RULES).unwrap_or_else(|| "DEFAULT".to_owned());
    let rules = PrincipalRules::parse(&rules).map_err(|why| invalid(RULES, why.to_string()))?;
    Ok((tls, rules))
}

/// Refuses Java classes that name the clients of a listener, or decide which ones it trusts.
pub(super) fn check_classes(settings: &Settings, listener: &EndPoint) -> Result<(), ConfigError> {
    let find = |key: &str| {
        let name = effective_key_name(settings, &listener.name, key);
        let text = trim(settings.protection_text(&name)?);
        (!text.is_empty()).then_some((name, text))
    };
    let mut classes = vec![(PRINCIPAL_BUILDER, &BUILDERS[..])];
    if listener.protocol.has_tls() {
        classes.push(("ssl.engine.factory.class", &[ENGINE_FACTORY]));
        classes.push(("ssl.trustmanager.algorithm", &TRUST_MANAGERS));
        classes.push(("ssl.provider", &["SunJSSE"]));
    }

    if listener.protocol.has_tls() || listener.protocol.has_sasl() {
        classes.push(("security.providers", &[]));
    }

    for (key, harmless) in classes {
        let is_harmless = |text: &str| harmless.iter().any(|one| one.eq_ignore_ascii_case(text));
        if let Some((name, _)) = find(key).filter(|(_, text)| !is_harmless(text)) {
            return Err(settings.invalid_value_error(&name, CANNOT_LOAD));
        }
    }

    let has_rules = find(RULES).is_some_and(|(_, rules)| rules != "DEFAULT");
    match find(PRINCIPAL_BUILDER) {
        Some((name, FORMER_BUILDER)) if has_rules && listener.protocol.has_tls() => {
            let why = format!(
                "this class ignores {RULES}, and this broker applies them: remove one of the two"
            );
            Err(settings.invalid_value_error(&name, why))
        }
        _ => Ok(()),
    }
}

/// Refuses a listener that could serve no client.
pub(super) fn check(
    settings: &Settings,
    listener: &EndPoint,
    is_for_brokers: bool,
) -> Result<(), ConfigError> {
    if !listener.protocol.has_tls() {
        return Ok(());
    }

    let (tls, _) = read(settings, listener)?;
    let name = &listener.name;
    if tls.key_store.is_none() {
        let why = format!("listener {name} needs the private key and certificate of this broker");
        return Err(settings.missing_key_error("ssl.keystore.location", why));
    }

    let wanted_for = match tls.client_auth {
        _ if is_for_brokers => "brokers check each other's certificates with it",
        ClientAuth::None => return Ok(()),
        _ => "certificates of clients are checked with it (ssl.client.auth)",
    };
    if tls.trust_store.is_none() {
        let why = format!("listener {name} needs the certificates to trust: {wanted_for}");
        return Err(settings.missing_key_error("ssl.truststore.location", why));
    }
    Ok(())
}

impl KafkaConfig {
    /// The TLS of a listener, and its rules for principals.
    pub fn read_tls_settings(
        &self,
        listener: &EndPoint,
    ) -> Result<(TlsSettings, PrincipalRules), ConfigError> {
        let (mut tls, rules) = read(&self.settings, listener)?;
        let is_of_quorum =
            self.node.as_ref().is_some_and(|node| node.listener_name == listener.name);
        if is_of_quorum || listener.name == self.inter_broker_listener {
            tls.audience = Audience::Peers;
        }
        Ok((tls, rules))
    }

    /// The TLS of a listener, with the texts that the providers supply now.
    pub fn read_fresh_tls_settings(&self, listener: &EndPoint) -> Result<TlsSettings, ConfigError> {
        Ok(read(&self.settings.with_fresh_stores()?, listener)?.0)
    }

    fn find_tls_key(
        &self,
        listener: &EndPoint,
        error: TlsError,
    ) -> Result<TlsKeyError, Box<TlsError>> {
        TlsKeyError::find(&self.settings, error, |key| {
            let name = effective_key_name(&self.settings, &listener.name, key);
            let text = self.settings.protection_text(&name)?;
            (!trim(text).is_empty()).then_some(name)
        })
    }

    /// Adds the line to change to an error in the TLS of a listener.
    pub fn listener_tls_error(&self, listener: &EndPoint, error: TlsError) -> SecurityError {
        match self.find_tls_key(listener, error) {
            Ok(of_key) => of_key.into(),
            Err(error) => SecurityError::ListenerTls {
                place: self.settings.location_of("listeners"),
                end_point: listener.to_string(),
                error,
            },
        }
    }

    /// Reads the key stores for connections to other brokers. `None`: these are without TLS.
    pub fn peer_connector(
        &self,
        listener: &EndPoint,
    ) -> Result<Option<Arc<Connector>>, SecurityError> {
        if !listener.protocol.has_tls() {
            return Ok(None);
        }
        let (settings, _) = self.read_tls_settings(listener)?;
        let connector = Connector::new("connections to other brokers", settings);
        let connector = connector.map_err(|error| match self.find_tls_key(listener, error) {
            Ok(of_key) => of_key.into(),
            Err(error) => SecurityError::PeerTls { listener: listener.name.clone(), error },
        })?;
        Ok(Some(Arc::new(connector)))
    }
}
