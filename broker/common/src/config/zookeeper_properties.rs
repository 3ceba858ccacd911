//! Java properties of ZooKeeper's client that stand in for keys of the broker. Mirrors
//! `ZkConfigs.ZK_SSL_CONFIG_TO_SYSTEM_PROPERTY_MAP`.

use proto::java::properties::Properties;
use proto::java::text::{decode, is_word, trim};
use proto_runtime::process::java_options::{
    UnreadableOptions, kafka_property, kafka_variables, read_file, refuse_unreadable_files,
};

use super::settings::Settings;

const ENABLE: &str = "zookeeper.ssl.client.enable";
const SWITCH: &str = "zookeeper.client.secure";
const SUPPLIER: &str = "zookeeper.ssl.context.supplier.class";

/// Properties and their keys, both without `zookeeper.ssl.`.
const KEYS: [(&str, &str); 12] = [
    ("ciphersuites", "cipher.suites"),
    ("crl", "crl.enable"),
    ("enabledProtocols", "enabled.protocols"),
    ("hostnameVerification", "endpoint.identification.algorithm"),
    ("keyStore.location", "keystore.location"),
    ("keyStore.password", "keystore.password"),
    ("keyStore.passwordPath", "keystore.password"),
    ("ocsp", "ocsp.enable"),
    ("protocol", "protocol"),
    ("trustStore.location", "truststore.location"),
    ("trustStore.password", "truststore.password"),
    ("trustStore.passwordPath", "truststore.password"),
];

/// Java options that give no TLS to ZooKeeper. `variable` has the option.
#[derive(Debug, thiserror::Error)]
pub enum PropertyError {
    #[error(transparent)]
    OptionsFile(#[from] UnreadableOptions),
    #[error("{variable}: -D{SWITCH}=true contradicts {ENABLE}=false: remove one of the two")]
    Contradiction { variable: &'static str },
    #[error(
        "{variable}: -D{SUPPLIER}: this Java class cannot be loaded: name the stores with \
         zookeeper.ssl.keystore.location and zookeeper.ssl.truststore.location"
    )]
    Supplier { variable: &'static str },
    #[error("{variable}: -D{property}: {path} cannot be read: {error}")]
    PasswordFile { variable: &'static str, property: String, path: String, error: std::io::Error },
}

/// The keys that the Java options set, each in a layer that names its property. A later layer outranks an earlier one.
/// `is_enabled` is the value of the key that turns TLS on, if a file has it.
pub fn read_layers(is_enabled: Option<bool>) -> Result<Vec<Properties>, PropertyError> {
    // Such a file may be the one that asks for TLS.
    refuse_unreadable_files(&kafka_variables())?;
    let layer = |property: &str, variable: &str, key: String, value: String| {
        let mut layer = Properties::new(&format!("-D{property} of {variable}"));
        layer.set(key, value, 0);
        layer
    };

    let mut layers = Vec::new();
    match kafka_property(SWITCH).filter(|(value, _)| is_word(value, "true")) {
        Some((_, variable)) if is_enabled == Some(false) => {
            return Err(PropertyError::Contradiction { variable });
        }
        Some((_, variable)) => layers.push(layer(SWITCH, variable, ENABLE.into(), "true".into())),
        None if is_enabled == Some(true) => {}
        None => return Ok(layers),
    }

    if let Some((_, variable)) = kafka_property(SUPPLIER) {
        return Err(PropertyError::Supplier { variable });
    }

    for (name, key) in KEYS {
        let property = format!("zookeeper.ssl.{name}");
        let Some((value, variable)) = kafka_property(&property) else {
            continue;
        };

        let value = match name {
            "crl" | "ocsp" => is_word(&value, "true").to_string(),
            "hostnameVerification" if is_word(&value, "true") => "HTTPS".to_owned(),
            "hostnameVerification" => String::new(),
            _ if name.ends_with("Path") => {
                let text = read_file(&value).map_err(|error| PropertyError::PasswordFile {
                    variable,
                    property: property.clone(),
                    path: value,
                    error,
                })?;
                decode(&text).lines().next().unwrap_or_default().to_owned()
            }
            _ => value,
        };
        layers.push(layer(&property, variable, format!("zookeeper.ssl.{key}"), value));
    }
    Ok(layers)
}

impl Settings {
    /// Adds the keys that Java properties set. The file outranks them.
    pub fn with_zookeeper_properties(mut self) -> Result<Self, PropertyError> {
        let is_enabled = self.text(ENABLE).map(|(text, _)| is_word(trim(text), "true"));
        self.of_java = read_layers(is_enabled)?;
        Ok(self)
    }
}
