//! Dynamic keys that a broker accepts as Apache's does, although they change nothing while it runs.

use super::def::{Key, Status, Usage};
use super::{REPLICATION_RATES, authorizer, keys, strip_listener_prefix};

/// Keys that a listener may have for itself, apart from those of TLS and SASL.
const OF_LISTENERS: [&str; 2] = ["max.connections", "max.connection.creation.rate"];

/// Whether a stored key of a broker waits for the next start.
pub fn is_read_at_start(name: &str) -> bool {
    let bare = strip_listener_prefix(name).unwrap_or(name);
    let is_timing = |key: &Key| key.status == Status::Protection && key.is_tuning_number();
    keys::is_used(name, Usage::AtStart)
        || authorizer::STORED_KEYS.contains(&name)
        || keys::broker_key(bare).is_some_and(is_timing)
}

/// Returns a sentence if a stored key of a broker never has an effect.
pub fn describe_idle_broker_key(name: &str) -> Option<String> {
    let bare = strip_listener_prefix(name).unwrap_or(name);
    let reason = match keys::broker_key(bare).map(|key| key.status) {
        None if REPLICATION_RATES.contains(&name) => return None,
        None => keys::unbuilt_reason(bare).unwrap_or("is not a key of this broker"),
        Some(Status::Effective) if bare != name && !OF_LISTENERS.contains(&bare) => {
            "cannot be set for one listener"
        }
        Some(status) => status.no_effect_reason()?,
    };
    Some(format!("{name} has no effect: it {reason}"))
}

/// Returns a sentence if a key of a topic never has an effect.
pub fn describe_idle_topic_key(name: &str) -> Option<String> {
    let reason = keys::topic_key(name)?.key.status.no_effect_reason()?;
    Some(format!("{name} has no effect: it {reason}"))
}
