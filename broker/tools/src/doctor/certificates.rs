//! Opens the key stores and trust stores that a configuration names. Their passwords stay in this module.

use std::collections::BTreeSet;

use broker_common::clock::now_ms;
use broker_common::config::providers::Providers;
use proto::properties::Properties;
use service_common::kafka_client::ssl;
use service_common::tls::{self, Password, Settings, StoreSettings, Summary};

use super::facts::{Certificate, Kind};

/// The stores of a `zoo.cfg` whose keys begin with `prefix`: `ssl.` or `ssl.quorum.`.
pub(super) fn zookeeper_stores(file: &Properties, prefix: &str) -> Settings {
    let store = |name: &str| {
        let value = |end: &str| {
            let value = file.trimmed_value(&format!("{prefix}{name}.{end}"));
            value.filter(|value| !value.is_empty()).map(str::to_owned)
        };
        let in_file = value("passwordPath").map(|path| Password::File(path.into()));
        let password = in_file.or_else(|| value("password").map(Password::Text));
        let location = value("location")?;
        Some(StoreSettings::file(location, password.unwrap_or_default()))
    };
    Settings {
        key_store: store("keyStore"),
        trust_store: store("trustStore"),
        ..Settings::default()
    }
}

/// The stores of a `server.properties`: for all listeners, for single ones, and for ZooKeeper.
fn broker_stores(file: &Properties) -> Vec<Settings> {
    let providers = Providers::new(|key| file.value(key)).unwrap_or_default();
    let value = |key: &str| {
        let value = file.value(key)?;
        let expanded = providers.expand(value).ok().flatten();
        Some(expanded.unwrap_or_else(|| value.to_owned()))
    };
    let keys = file.iter().map(|property| property.key.as_str());
    let prefixes: BTreeSet<&str> = keys
        .filter_map(|key| Some(&key[..key.rfind("ssl.")?]))
        .collect();
    let stores = prefixes.into_iter().filter_map(|prefix| {
        let inherits = prefix.starts_with("listener.name.");
        let text = |key: &str| {
            let own = value(&format!("{prefix}{key}"));
            own.or_else(|| value(key).filter(|_| inherits))
        };
        ssl::settings(text).ok()
    });
    stores.collect()
}

/// The server's own certificates, and the trusted ones that signed them. The check `config` reports unreadable stores.
pub(super) fn read(kind: Kind, file: &Properties) -> BTreeSet<Certificate> {
    let all: Vec<Settings> = match kind {
        Kind::ZooKeeper => ["ssl.", "ssl.quorum."]
            .map(|prefix| zookeeper_stores(file, prefix))
            .into(),
        Kind::Broker => broker_stores(file),
        Kind::MyId => Vec::new(),
    };
    let now = now_ms() / 1000;
    let certificate = |store: &StoreSettings, summary: &Summary| Certificate {
        store: store.source.name(),
        subject: summary.subject.clone(),
        days_left: summary.days_left(now),
        last_day: tls::format_date(summary.not_after),
    };
    let mut found = BTreeSet::new();
    for settings in &all {
        let Some(keys) = &settings.key_store else {
            continue;
        };
        let entries = keys.read().unwrap_or_default().keys;
        let chains = entries.iter().flat_map(|entry| &entry.chain);
        let own: Vec<Summary> = chains.filter_map(Summary::parse).collect();
        found.extend(own.iter().map(|summary| certificate(keys, summary)));
        let Some(trust) = &settings.trust_store else {
            continue;
        };
        let store = trust.read().unwrap_or_default();
        let trusted = store.trusted.iter().chain(&store.unmarked);
        let trusted: Vec<Summary> = trusted.filter_map(Summary::parse).collect();
        for summary in &own {
            // a renewed authority is in the store next to its former certificate
            let issuers = trusted.iter().filter(|one| one.subject == summary.issuer);
            let latest = issuers.max_by_key(|one| one.not_after);
            found.extend(latest.map(|issuer| certificate(trust, issuer)));
        }
    }
    found
}
