//! The prefixes `listener.name.NAME.` and `listener.name.NAME.MECHANISM.` of keys on TLS, logins and rights. A key with a
//! prefix under which nothing reads it protects nothing, so it gets a warning.

use proto::java::text::{is_word, trim};

use super::def::Key;
use super::keys;
use super::sasl::{JAAS, MECHANISMS};
use super::settings::{Settings, Source};

/// Beginnings of the keys that count for the whole broker.
const OF_BROKER: [&str; 5] = [
    "authorizer.",
    "delegation.token.",
    "password.encoder.",
    "sasl.mechanism.",
    "sasl.server.max.receive.size",
];

/// Beginnings of the keys that count for all mechanisms of a listener.
const OF_LISTENER: [&str; 4] =
    ["principal.builder.class", MECHANISMS, "security.providers", "ssl."];

/// Returns a warning if `name` is `key` with a prefix that has no effect.
pub(super) fn prefix_warning(settings: &Settings, name: &str, key: &Key) -> Option<String> {
    let (listener, rest) = name.strip_prefix("listener.name.")?.split_once('.')?;
    if !keys::is_of_security(key) {
        return None;
    }

    let has_mechanism = rest != key.name;
    let is_among = |beginnings: &[&str]| beginnings.iter().any(|begin| key.name.starts_with(begin));
    let reason = if is_among(&OF_BROKER) {
        "it cannot be set for one listener"
    } else if listener != listener.to_lowercase() {
        "write the listener's name in small letters"
    } else if !is_declared(settings, listener) {
        "no listener has that name"
    } else if has_mechanism && is_among(&OF_LISTENER) {
        "it cannot be set for one mechanism"
    } else if !has_mechanism && key.name == JAAS {
        "write the mechanism behind the listener's name"
    } else {
        return None;
    };
    Some(format!("{name} has no effect: {reason}"))
}

/// Whether a listener may have this name. The roles of a cluster often share lines, so this server need not open it.
fn is_declared(settings: &Settings, listener: &str) -> bool {
    let lists = ["listener.security.protocol.map", "controller.listener.names"].map(|key| {
        let written = settings.text(key).map(|(text, _)| text);
        written.or_else(|| settings.text_in(Source::Default, key))
    });
    let entries = lists.into_iter().flatten().flat_map(|list| list.split(','));
    let mut names = entries.filter_map(|entry| entry.split(':').next());
    names.any(|name| is_word(trim(name), listener))
}
