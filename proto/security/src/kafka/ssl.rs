//! Kafka's `ssl.` keys, of a client or of a broker's listener, to settings of TLS (Java: `SslConfigs`,
//! `DefaultSslEngineFactory`). Reads no file.

use proto::java::text::{is_word, trim};
use proto_runtime::process::java_options::kafka_property;

use crate::tls::{
    Audience, ClientAuth, NoLists, Password, Revocation, Setting, Settings, Source, StoreSettings,
    WeakAlgorithms,
};

/// A value that cannot be used. The text continues a sentence that begins with [`Self::key`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SslError {
    #[error("ssl.keystore.certificate.chain is missing")]
    KeyWithoutChain,
    #[error("ssl.keystore.key is missing")]
    ChainWithoutKey,
    #[error("write required, requested or none")]
    ClientAuth,
    #[error("TLSv1.2 and TLSv1.3 are spoken: write one or both")]
    Protocols,
    #[error("write true or false")]
    WeakCertificates,
    #[error("write https, or nothing to accept certificates for other hosts")]
    HostCheck,
    #[error(transparent)]
    Revocation(#[from] NoLists),
}

impl SslError {
    /// The key that has the value.
    pub fn key(&self) -> &'static str {
        match self {
            Self::KeyWithoutChain => "ssl.keystore.key",
            Self::ChainWithoutKey => "ssl.keystore.certificate.chain",
            Self::ClientAuth => "ssl.client.auth",
            Self::Protocols => "ssl.enabled.protocols",
            Self::WeakCertificates => WeakAlgorithms::KAFKA_KEY,
            Self::HostCheck => "ssl.endpoint.identification.algorithm",
            Self::Revocation(_) => "ssl.crl.location",
        }
    }
}

/// The keys that can give a setting. An earlier one outranks a later one.
pub fn keys_of(setting: Setting) -> &'static [&'static str] {
    match setting {
        Setting::KeyStore => &["ssl.keystore.key", "ssl.keystore.location"],
        Setting::KeyStorePassword => &["ssl.keystore.password"],
        Setting::KeyPassword => &["ssl.key.password"],
        Setting::TrustStore => &["ssl.truststore.certificates", "ssl.truststore.location"],
        Setting::TrustStorePassword => &["ssl.truststore.password"],
        Setting::CrlFile => &["ssl.crl.location"],
        Setting::CipherSuites => &["ssl.cipher.suites"],
    }
}

/// Reads the keys through `get`, which gives the text of a key that is set. Java's options for revoked certificates
/// count too.
pub fn settings(get: impl FnMut(&str) -> Option<String>) -> Result<Settings, SslError> {
    let mut settings = settings_without_java_options(get)?;
    settings.revocation = settings.revocation.with_java_options(kafka_property)?;
    Ok(settings)
}

/// Reads the keys alone, as ZooKeeper's client in Java does.
pub fn settings_without_java_options(
    mut get: impl FnMut(&str) -> Option<String>,
) -> Result<Settings, SslError> {
    let mut text = |key: &str| get(key).filter(|text| !trim(text).is_empty());
    let key_pem = text("ssl.keystore.key");
    let chain = text("ssl.keystore.certificate.chain");
    let key_pem = match (key_pem, chain) {
        (Some(key), Some(chain)) => Some(format!("{key}\n{chain}\n")),
        (None, None) => None,
        (Some(_), None) => return Err(SslError::KeyWithoutChain),
        (None, Some(_)) => return Err(SslError::ChainWithoutKey),
    };

    let trusted_pem = text("ssl.truststore.certificates");
    let key_password = password(text("ssl.key.password"));
    let key_store = store_settings(
        "ssl.keystore.key",
        key_pem,
        text("ssl.keystore.location"),
        password(text("ssl.keystore.password")),
        key_password,
    );

    let trust_store = store_settings(
        "ssl.truststore.certificates",
        trusted_pem,
        text("ssl.truststore.location"),
        password(text("ssl.truststore.password")),
        Password::None,
    );

    let client_auth = match text("ssl.client.auth").as_deref().map(trim) {
        None => ClientAuth::None,
        Some(word) if word.eq_ignore_ascii_case("none") => ClientAuth::None,
        Some(word) if word.eq_ignore_ascii_case("requested") => ClientAuth::Want,
        Some(word) if word.eq_ignore_ascii_case("required") => ClientAuth::Need,
        Some(_) => return Err(SslError::ClientAuth),
    };

    let (tls12, tls13) = match text("ssl.enabled.protocols") {
        None => (true, true),
        Some(list) => (list_contains(&list, "TLSv1.2"), list_contains(&list, "TLSv1.3")),
    };
    if !tls12 && !tls13 {
        return Err(SslError::Protocols);
    }

    let are_allowed = match text(WeakAlgorithms::KAFKA_KEY).as_deref().map(trim) {
        None => false,
        Some(word) if is_word(word, "true") || is_word(word, "false") => is_word(word, "true"),
        Some(_) => return Err(SslError::WeakCertificates),
    };
    let weak = WeakAlgorithms { are_allowed, ..WeakAlgorithms::default() };
    let revocation = Revocation {
        file: text("ssl.crl.location").map(|path| trim(&path).into()),
        uses_distribution_points: false,
    };

    // An empty text turns the check off, and is no unset key.
    let algorithm = get("ssl.endpoint.identification.algorithm");
    let checks_names = match algorithm.as_deref().map(trim) {
        None => true,
        Some("") => false,
        Some(word) if word.eq_ignore_ascii_case("https") => true,
        Some(_) => return Err(SslError::HostCheck),
    };

    let ciphers = get("ssl.cipher.suites").unwrap_or_default();
    let ciphers = ciphers.split(',').map(|name| trim(name).to_owned());
    Ok(Settings {
        audience: Audience::Clients,
        key_store,
        trust_store,
        client_auth,
        checks_names,
        tls12,
        tls13,
        ciphers: ciphers.filter(|name| !name.is_empty()).collect(),
        weak,
        revocation,
    })
}

fn list_contains(list: &str, name: &str) -> bool {
    list.split(',').any(|one| trim(one) == name)
}

/// Kafka trims passwords like all other values.
fn password(text: Option<String>) -> Password {
    text.map_or(Password::None, |text| Password::Text(trim(&text).to_owned()))
}

/// PEM in the configuration counts more than a file.
fn store_settings(
    key: &str,
    pem: Option<String>,
    location: Option<String>,
    password: Password,
    key_password: Password,
) -> Option<StoreSettings> {
    let source = match (pem, location) {
        (Some(pem), _) => Source::Text { key: key.to_owned(), pem },
        (None, Some(path)) => Source::File(trim(&path).into()),
        (None, None) => return None,
    };
    Some(StoreSettings { source, password, key_password })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Result<Settings, SslError> {
        settings(|key| {
            let mut pairs = lines.lines().filter_map(|line| line.split_once('='));
            pairs.find(|(name, _)| *name == key).map(|(_, value)| value.to_owned())
        })
    }

    #[test]
    fn keys_have_the_defaults_of_java() {
        let unset = read("").unwrap();
        assert_eq!((unset.key_store, unset.trust_store), (None, None));
        assert_eq!(unset.client_auth, ClientAuth::None);
        assert!(unset.checks_names && unset.tls12 && unset.tls13);
        let set = read(
            "ssl.keystore.location=/k\nssl.keystore.password=a\nssl.key.password=b\nssl.client.auth=required\n\
             ssl.endpoint.identification.algorithm=\nssl.enabled.protocols=TLSv1.1, TLSv1.2",
        );
        let set = set.unwrap();
        let store = set.key_store.unwrap();
        assert_eq!(store.source, Source::File("/k".into()));
        assert_eq!(store.password, Password::Text("a".to_owned()));
        assert_eq!(store.key_password, Password::Text("b".to_owned()));
        assert_eq!(set.client_auth, ClientAuth::Need);
        assert!(!set.checks_names && set.tls12 && !set.tls13);
    }

    #[test]
    fn values_without_effect_are_refused_with_their_key() {
        for (line, key) in [
            ("ssl.client.auth=maybe", "ssl.client.auth"),
            ("ssl.enabled.protocols=SSLv3", "ssl.enabled.protocols"),
            ("ssl.keystore.key=pem", "ssl.keystore.key"),
            (
                "ssl.endpoint.identification.algorithm=LDAPS",
                "ssl.endpoint.identification.algorithm",
            ),
        ] {
            assert_eq!(read(line).unwrap_err().key(), key);
        }
    }
}
