//! The table of all keys that Java 3.6.2, 3.9 or 3.10 reads, by subject, and of those that only this server has (since
//! `none`). `java_keys.txt` lists what was found in both source trees; a test compares.

mod connections;
mod ensemble;
mod files;
mod operations;
mod quorum_tls;
mod requests;
mod security;
mod tls;

use super::key::{Key, Status};

const TABLES: [&[Key]; 8] = [
    connections::KEYS,
    files::KEYS,
    requests::KEYS,
    operations::KEYS,
    security::KEYS,
    tls::KEYS,
    quorum_tls::KEYS,
    ensemble::KEYS,
];

/// Beginnings of the keys on TLS, logins and rights, in lower case.
const SECURITY_PREFIXES: &str = "admin. authprovider client. digestauthenticationprovider enforce.auth \
    ipauthenticationprovider kafka. kerberos. metricsprovider.ssl quorum.auth sasl secure security. ssl superuser \
    x509authenticationprovider";

/// Whether a name looks like that of a key on TLS, logins or rights.
pub fn is_about_security(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECURITY_PREFIXES.split(' ').any(|prefix| name.starts_with(prefix))
}

/// Every key, in the order of the documentation.
pub fn all() -> impl Iterator<Item = &'static Key> {
    TABLES.into_iter().flatten()
}

/// The row of a key as zoo.cfg spells it. Exact names win over families.
///
/// A family that has no effect covers no key on security, because it would hide those of a later release.
pub fn find(name: &str) -> Option<&'static Key> {
    let exact = all().find(|key| key.name == name && !key.name.ends_with('*'));
    let hides = |key: &Key| matches!(key.status, Status::Noted(_)) && is_about_security(name);
    exact.or_else(|| all().find(|key| key.matches(name) && !hides(key)))
}
