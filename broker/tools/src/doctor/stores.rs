//! The key stores and trust stores that a `server.properties` names.

use std::collections::BTreeSet;

use broker_common::config::providers::Providers;
use proto::java::properties::Properties;
use proto::java::text::is_word;
use proto::kafka::listener::protocol_of;
use proto_security::kafka::ssl;
use proto_security::tls::Usage;
use proto_status::doctor::certificates::Stores;

/// The stores of a `server.properties`: for all listeners, for single ones, and for ZooKeeper.
pub(super) fn broker_stores(file: &Properties) -> Vec<Stores> {
    let providers = Providers::new(|key| file.value(key)).unwrap_or_default();
    let value = |key: &str| {
        let value = file.value(key)?;
        let expanded = providers.expand(value).ok().flatten();
        Some(expanded.unwrap_or_else(|| value.to_owned()))
    };

    let keys = file.iter().map(|property| property.key.as_str());
    let prefixes: BTreeSet<&str> =
        keys.filter_map(|key| Some(&key[..key.rfind("ssl.")?])).collect();
    let for_brokers = inter_broker_prefix(file, &prefixes);
    let stores = prefixes.into_iter().filter_map(|prefix| {
        let inherits = prefix.starts_with("listener.name.");
        let text = |key: &str| {
            let own = value(&format!("{prefix}{key}"));
            own.or_else(|| value(key).filter(|_| inherits))
        };
        let settings = ssl::settings(text).ok()?;
        let usages = match prefix {
            "zookeeper." => &[Usage::Client],
            _ if Some(prefix) == for_brokers => settings.usages_among_peers(),
            _ => &[Usage::Server],
        };
        Some((settings, usages))
    });
    stores.collect()
}

/// The prefix of the keys with which brokers show their certificates to each other, if they do.
fn inter_broker_prefix<'a>(file: &Properties, prefixes: &BTreeSet<&'a str>) -> Option<&'a str> {
    let name = file.trimmed_value("inter.broker.listener.name");
    let name = name.or(file.trimmed_value("security.inter.broker.protocol"))?;
    let protocol = protocol_of(name, file.trimmed_value("listener.security.protocol.map"));
    let own = format!("listener.name.{}.", name.to_lowercase());
    // With SASL only the listener's own key asks for certificates.
    let asks_itself = file.value(&format!("{own}ssl.client.auth")).is_some();
    let has_certificates = is_word(protocol, "SSL") || is_word(protocol, "SASL_SSL") && asks_itself;
    has_certificates.then(|| prefixes.get(own.as_str()).copied().unwrap_or_default())
}
