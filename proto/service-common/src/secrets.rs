//! Names whose values are secret: no log, report or page shows them.

const PARTS: [&str; 8] = [
    "password",
    "passwd",
    "secret",
    "jaas",
    "credential",
    "keystore.key",
    "master.key",
    "superdigest",
];

/// Whether a key, or a text that may quote one, names a secret.
pub fn is_secret(name: &str) -> bool {
    let name = name.to_lowercase();
    PARTS.iter().any(|part| name.contains(part))
}
