//! Opens the key stores and trust stores that a configuration names. Their passwords stay in this module.

use std::collections::BTreeSet;

use proto::java::properties::Properties;
use proto::java::text::is_word;
use proto_runtime::process::clock::now_ms;
use proto_security::tls::{
    self, Cause, ClientAuth, Password, Settings, StoreSettings, Summary, Usage, WeakAlgorithms,
};

use super::facts::{Certificate, CertificateFault};

/// Stores, and the usages for which peers check the own certificate in them.
pub type Stores = (Settings, &'static [Usage]);

/// The key store that a server shows for a usage, and the trust store for the same connections. The keys begin with `prefix`:
/// `ssl.` or `ssl.quorum.`.
pub(super) fn zookeeper_stores(file: &Properties, prefix: &str, usage: Usage) -> Settings {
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

    let is_set_to =
        |key: &str, word| file.trimmed_value(key).is_some_and(|text| is_word(text, word));
    let weak_key = WeakAlgorithms::ZOOKEEPER_KEY;
    let mut settings = Settings {
        client_auth: if is_set_to(&format!("{prefix}clientAuth"), "none") {
            ClientAuth::None
        } else {
            ClientAuth::Need
        },
        weak: WeakAlgorithms { are_allowed: is_set_to(weak_key, "true"), key: weak_key },
        key_store: store("keyStore"),
        trust_store: store("trustStore"),
        ..Settings::default()
    };

    match usage {
        Usage::Client => settings.key_store = store("client.keyStore").or(settings.key_store),
        Usage::Server => settings.trust_store = store("server.trustStore").or(settings.trust_store),
    }
    settings
}

/// Returns the stores of a `zoo.cfg`: for clients, and for the other servers.
pub(super) fn all_zookeeper_stores(file: &Properties) -> Vec<Stores> {
    ["ssl.", "ssl.quorum."].into_iter().flat_map(|prefix| zookeeper_usages(file, prefix)).collect()
}

/// Pairs each key store with the trust store that the opposite side of a connection uses.
fn zookeeper_usages(file: &Properties, prefix: &str) -> Vec<Stores> {
    let mut as_server = zookeeper_stores(file, prefix, Usage::Server);
    let mut as_client = zookeeper_stores(file, prefix, Usage::Client);
    std::mem::swap(&mut as_server.trust_store, &mut as_client.trust_store);
    let has_one_pair = as_server == as_client;
    let has_client_keys = as_server.key_store != as_client.key_store;

    let lists = file.trimmed_value(&format!("{prefix}crl.location"));
    as_server.revocation.file = lists.map(Into::into);
    let dials = prefix == "ssl.quorum."
        && file.trimmed_value("sslQuorum").is_some_and(|text| is_word(text, "true"));
    let usages = if dials { as_server.usages_among_peers() } else { &[Usage::Server] };
    if has_one_pair {
        return vec![(as_server, usages)];
    }

    let mut all: Vec<Stores> = vec![(as_server, &[Usage::Server])];
    if has_client_keys || usages.contains(&Usage::Client) {
        all.push((as_client, &[Usage::Client]));
    }
    all
}

/// The faults of the own certificate with this subject. Its end has a finding of its own.
fn faults_of(subject: &str, store: &str, all: &[tls::Rejection]) -> Vec<CertificateFault> {
    let own = all.iter().filter(|fault| fault.subject == subject);
    own.filter(|fault| !matches!(fault.cause, Cause::Expired { .. }))
        .map(|fault| CertificateFault {
            sentence: tls::describe_own_fault(store, fault),
            is_early: matches!(fault.cause, Cause::NotYetValid { .. }),
        })
        .collect()
}

/// The server's own certificates, and the trusted ones that signed them. The check `config` reports unreadable stores.
pub(super) fn read(all: &[Stores]) -> BTreeSet<Certificate> {
    let now = now_ms() / 1000;
    let faults: Vec<(String, Vec<tls::Rejection>)> = all
        .iter()
        .filter_map(|(settings, usages)| {
            let store = settings.key_store.as_ref()?.source.name();
            Some((store, settings.own_faults(usages)))
        })
        .collect();

    let lists = all.iter().flat_map(|(settings, _)| settings.list_warnings());
    let lists: Vec<CertificateFault> =
        lists.map(|sentence| CertificateFault { sentence, is_early: false }).collect();
    let certificate = |store: &StoreSettings, summary: &Summary| Certificate {
        store: store.source.name(),
        subject: summary.subject.clone(),
        days_left: summary.days_left(now),
        last_day: tls::format_date(summary.not_after),
        // A store may serve several purposes, and is still one entry.
        faults: (faults.iter().filter(|(name, _)| *name == store.source.name()))
            .flat_map(|(name, all)| faults_of(&summary.subject, name, all))
            .chain(lists.iter().cloned())
            .collect(),
    };

    let mut found = BTreeSet::new();
    for (settings, _) in all {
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
