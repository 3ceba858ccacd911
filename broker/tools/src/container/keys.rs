//! The keys of `server.properties` that variables set.

use proto::java::jaas::parse_value;
use proto::java::properties::{Properties, natural_lines};
use proto_container::{Settings, Variables};

/// Names behind `KAFKA_` that are not keys. The broker or another function reads them. `*` stands for any text.
const NOT_KEYS: &str = "OPTS HEAP_OPTS JMX_OPTS JVM_PERFORMANCE_OPTS GC_LOG_OPTS LOG4J_OPTS CFG_* VERSION HOME *_LOGLEVEL
    *KRAFT* MOUNTED_CONF_DIR VOLUME_DIR DATA DATA_DIRS BROKER CUB_* EXTRA_FLAGS SSL_*_FILENAME SSL_*_CREDENTIALS TLS_*
    CERTIFICATE_PASSWORD CLIENT_USERS CLIENT_PASSWORDS CLIENT_LISTENER_NAME CONTROLLER_USER CONTROLLER_PASSWORD
    INTER_BROKER_USER INTER_BROKER_PASSWORD ZOOKEEPER_USER ZOOKEEPER_PASSWORD ZOOKEEPER_PROTOCOL ZOOKEEPER_TLS_*
    ZOOKEEPER_BOOTSTRAP_SCRAM_USERS CREATE_TOPICS CREATE_TOPICS_SEPARATOR CLUSTER_ID INITIAL_CONTROLLERS";

const WITHOUT_EFFECT: &str = "KAFKA_JMX_* KAFKA_REST_* KAFKA_LOG4J_LOGGERS CUSTOM_INIT_SCRIPT";

const PEM_KEYS: &str =
    "*ssl.keystore.key *ssl.keystore.certificate.chain *ssl.truststore.certificates";

fn matches_one(patterns: &str, name: &str) -> bool {
    patterns.split_whitespace().any(|pattern| match pattern.split('*').collect::<Vec<_>>()[..] {
        [begin, end] => name.strip_prefix(begin).is_some_and(|rest| rest.ends_with(end)),
        ["", middle, ""] => name.contains(middle),
        _ => pattern == name,
    })
}

pub(super) fn read(variables: &Variables, notes: &mut Vec<String>) -> Settings {
    let mut settings = Settings::default();
    let mut set = |key: String, value: &str| {
        if !key.is_empty() {
            let value = read_value(&key, value);
            settings.set(key, value);
        }
    };

    for (name, value) in variables.iter() {
        match name.strip_prefix("KAFKA_") {
            Some(rest) if matches_one(NOT_KEYS, rest) => {}
            _ if matches_one(WITHOUT_EFFECT, name) => {
                notes.push(format!("{name} has no effect in this image."));
            }
            Some(rest) => set(key_of(rest), value),
            None => {}
        }
    }

    for (name, value) in variables.iter() {
        if let Some(rest) = name.strip_prefix("KAFKA_CFG_") {
            set(key_of(rest), value);
        }
    }
    settings
}

/// A name has `_` for a dot, `__` for an underscore and `___` for a hyphen.
fn key_of(name: &str) -> String {
    let key = name.to_ascii_lowercase().replace('_', ".");
    let key = key.replace("...", "-").replace("..", "_");
    if key.replace('.', "") == "zookeeperclientcnxnsocket" {
        return "zookeeper.clientCnxnSocket".to_owned();
    }

    // Bitnami's names have one underscore in the names of the listeners SASL_SSL and SASL_PLAINTEXT.
    match key.strip_prefix("listener.name.sasl.") {
        Some(rest) if rest.starts_with("plaintext.") || is_key_of_sasl_ssl(rest) => {
            format!("listener.name.sasl_{rest}")
        }
        _ => key,
    }
}

/// `ssl.keystore.location` is a key of a listener named SASL, and `ssl.ssl.keystore.location` one of SASL_SSL.
fn is_key_of_sasl_ssl(rest: &str) -> bool {
    rest.starts_with("ssl.") && broker_common::config::keys::broker_key(rest).is_none()
}

/// The other images copy a value into a properties file, so users write that file's escapes. They are read where a
/// backslash can mean nothing else.
fn read_value(key: &str, value: &str) -> String {
    if key.ends_with("password") || key.ends_with("secret") || !value.contains('\\') {
        return value.to_owned();
    }

    let joined = join_continued_lines(value);
    let is_entry = |text: &String| parse_value(key, text).is_ok();
    let unescaped = if key.ends_with("sasl.jaas.config") && !is_entry(&joined) {
        unescape(&joined).filter(is_entry)
    } else if matches_one(PEM_KEYS, key) {
        unescape(&joined)
    } else {
        None
    };
    unescaped.unwrap_or(joined)
}

fn join_continued_lines(value: &str) -> String {
    let mut joined = String::new();
    let mut is_continued = false;
    for line in value.split_inclusive('\n') {
        let line = if is_continued { line.trim_start_matches([' ', '\t']) } else { line };
        let text = line.trim_end_matches(['\r', '\n']);
        let backslashes = text.len() - text.trim_end_matches('\\').len();
        is_continued = text != line && backslashes % 2 == 1;
        joined += if is_continued { &text[..text.len() - 1] } else { line };
    }
    joined
}

fn unescape(value: &str) -> Option<String> {
    let lines = natural_lines(value.as_bytes()).map(String::from_utf8_lossy);
    let text = format!("key={}", lines.collect::<Vec<_>>().join("\\n"));
    Some(Properties::parse_text("", &text).ok()?.value("key")?.to_owned())
}
