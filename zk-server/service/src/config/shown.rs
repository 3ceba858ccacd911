//! The configuration as the AdminServer shows it to any client: only the values of known keys that are not secret. Java shows
//! everything.

use proto::java::properties::Properties;
use proto_security::secrets::{is_secret, may_be_slipped, shown_value};

use super::keys;

const HIDDEN: &str = "(hidden)";

/// Beginnings of harmless properties that the scripts set, and that are not keys.
const OF_SCRIPTS: [&str; 4] = [
    "zookeeper.log.",
    "zookeeper.root.logger",
    "zookeeper.jmx.",
    "java.security.auth.login.config",
];

fn is_harmless(key: &str) -> bool {
    keys::find(key).is_some() && !is_secret(key)
}

/// Returns the value of a system property.
pub fn property_value(name: &str, value: &str) -> String {
    let key = name.strip_prefix("zookeeper.").unwrap_or(name);
    let is_of_scripts = OF_SCRIPTS.iter().any(|start| name.starts_with(start));
    if is_harmless(key) || is_of_scripts { shown_value(key, value) } else { HIDDEN.to_owned() }
}

/// Returns the settings of a `zoo.cfg`, one a line. Comments may have former passwords, so they are left out.
pub fn file_text(text: &str) -> String {
    let file = Properties::parse_text("", text).unwrap_or_default();
    let mut shown = String::new();
    for property in file.iter() {
        let key = &property.key;
        if is_harmless(key) {
            shown += &format!("{key}={}\n", shown_value(key, &property.value));
        } else if keys::find(key).is_some() || !may_be_slipped(&file, key) {
            shown += &format!("{key}={HIDDEN}\n");
        }
    }
    shown
}
