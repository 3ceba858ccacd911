//! TLS of `zkCli.sh`, by the properties that Java's client reads (Java: `ZKClientConfig`, `ClientX509Util`).

use std::path::PathBuf;

use proto::java::text::{is_word, trim};
use proto_runtime::process::java_options;
use proto_security::tls::{
    Connector, HostRule, Password, Revocation, Settings, StoreSettings, WeakAlgorithms,
};

/// The properties `zookeeper.client.secure` and `zookeeper.ssl.*`.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TlsProperties {
    pub(super) is_secure: bool,
    key_store: Store,
    /// It replaces `key_store` if it has a location.
    client_key_store: Store,
    trust_store: Store,
    is_any_name_right: bool,
    forbids_lookups: bool,
    protocols: Vec<String>,
    ciphers: Vec<String>,
    allows_weak: bool,
    revocation: Revocation,
}

#[derive(Debug, Default, PartialEq, Eq)]
struct Store {
    location: String,
    password: String,
    password_path: String,
}

impl Store {
    fn settings(&self) -> Option<StoreSettings> {
        let password = match (self.password_path.as_str(), self.password.as_str()) {
            ("", "") => Password::None,
            ("", password) => Password::Text(password.to_owned()),
            (path, _) => Password::File(PathBuf::from(path)),
        };
        (!self.location.is_empty()).then(|| StoreSettings::file(&self.location, password))
    }
}

impl TlsProperties {
    /// Takes a property if it is about TLS. `place` is where it was set.
    pub(super) fn set_property(
        &mut self,
        key: &str,
        value: &str,
        place: &str,
    ) -> Result<(), String> {
        let list = || value.split(',').map(|name| trim(name).to_owned()).collect();
        if key == "zookeeper.client.secure" {
            self.is_secure = is_word(value, "true");
            return Ok(());
        }
        let Some(key) = key.strip_prefix("zookeeper.ssl.") else {
            return Ok(());
        };

        match key {
            "keyStore.location" => self.key_store.location = value.to_owned(),
            "keyStore.password" => self.key_store.password = value.to_owned(),
            "keyStore.passwordPath" => self.key_store.password_path = value.to_owned(),
            "client.keyStore.location" => self.client_key_store.location = value.to_owned(),
            "client.keyStore.password" => self.client_key_store.password = value.to_owned(),
            "client.keyStore.passwordPath" => {
                self.client_key_store.password_path = value.to_owned()
            }
            "trustStore.location" => self.trust_store.location = value.to_owned(),
            "trustStore.password" => self.trust_store.password = value.to_owned(),
            "trustStore.passwordPath" => self.trust_store.password_path = value.to_owned(),
            "hostnameVerification" => self.is_any_name_right = !is_word(value, "true"),
            "allowReverseDnsLookup" => self.forbids_lookups = !is_word(value, "true"),
            "enabledProtocols" => self.protocols = list(),
            "ciphersuites" => self.ciphers = list(),
            "allowWeakCertificates" => self.allows_weak = is_word(value, "true"),
            "crl" => self.revocation.uses_distribution_points = is_word(value, "true"),
            "crl.location" => self.revocation.file = (!value.is_empty()).then(|| value.into()),
            "ocsp" if is_word(value, "true") => {
                return Err(format!(
                    "{place}: zookeeper.ssl.ocsp=true: OCSP is not supported: set zookeeper.ssl.crl=true instead"
                ));
            }
            _ => {}
        }
        Ok(())
    }

    /// Connector for TLS, if it is configured.
    pub(super) fn connector(&self) -> Result<Option<Connector>, String> {
        if !self.is_secure {
            return Ok(None);
        }

        let speaks = |protocol: &str| {
            self.protocols.is_empty() || self.protocols.iter().any(|name| name == protocol)
        };
        let mut settings = Settings {
            key_store: self.client_key_store.settings().or_else(|| self.key_store.settings()),
            trust_store: self.trust_store.settings(),
            checks_names: !self.is_any_name_right,
            tls12: speaks("TLSv1.2"),
            tls13: speaks("TLSv1.3"),
            ciphers: self.ciphers.clone(),
            weak: WeakAlgorithms {
                are_allowed: self.allows_weak,
                key: "zookeeper.ssl.allowWeakCertificates",
            },
            revocation: self.revocation.clone(),
            ..Settings::default()
        };

        let [tool, launcher] = java_options::BEFORE_COMMAND_LINE;
        let variables =
            [tool, launcher, "CLIENT_JVMFLAGS", "JVMFLAGS", java_options::AFTER_COMMAND_LINE];
        let options: Vec<String> =
            variables.into_iter().filter_map(java_options::variable).collect();
        settings.trust_defaults(&options.join(" "));

        if settings.trust_store.is_none() {
            return Err(
                "zookeeper.client.secure=true: set zookeeper.ssl.trustStore.location to a file with the certificate \
                 of the server or of who signed it"
                    .to_owned(),
            );
        }

        let rule = HostRule::apache(!self.forbids_lookups);
        Connector::for_zookeeper("zkCli.sh", settings, rule)
            .map(Some)
            .map_err(|error| error.to_string())
    }
}
