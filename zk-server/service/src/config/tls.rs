//! TLS for clients and between servers as the keys ask for it (Java: `X509Util`, `ClientX509Util`). The stores are read
//! at the start.

use std::path::PathBuf;

use proto::java::text::trim;
use proto_security::tls::{
    ClientAuth, HostRule, Password, Revocation, Setting, Settings as TlsSettings, StoreSettings,
    TlsError, WeakAlgorithms,
};
use proto_status::check::ProblemKind;

use super::error::ConfigError;
use super::resolve::Settings;
use super::settings::{ClientPort, read_port};

const CLIENT_PREFIX: &str = "ssl.";
pub(super) const QUORUM_PREFIX: &str = "ssl.quorum.";

/// Reason for which a port has no TLS. `place` is the line to change.
#[derive(Debug, thiserror::Error)]
pub enum PortTlsError {
    /// The start ends, so the text is a whole sentence.
    #[error("{place}: {error}.")]
    Required { place: String, error: Box<TlsError> },
    #[error("{place}: {error}")]
    Https { place: String, error: Box<TlsError> },
    #[error(
        "{place}: HTTPS needs this server's private key and certificate: set {prefix}keyStore.location"
    )]
    NoKeyStore { place: String, prefix: &'static str },
    #[error(
        "{place}: clients must show a certificate, and no authority is trusted: set {prefix}trustStore.location"
    )]
    NoTrustStore { place: String, prefix: &'static str },
}

/// The use of a pair of stores.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    /// `server.trustStore.*` replaces `trustStore.*`.
    Accepting,
    /// `client.keyStore.*` replaces `keyStore.*`.
    Dialling,
    /// The ports with HTTPS know neither replacement, as in Java.
    Https,
}

/// The keys of a side's stores, without `.location` and `.password`.
struct StoreKeys {
    key_store: String,
    trust_store: String,
}

impl StoreKeys {
    /// A replacement counts if it has a location. It never takes the password of the store that it replaces.
    fn find(set: &Settings, prefix: &str, side: Side) -> Self {
        let choose = |name: &str, of_side: Side, infix: &str| {
            let own = format!("{prefix}{infix}.{name}");
            let is_replaced = side == of_side && !set.text(&format!("{own}.location")).is_empty();
            if is_replaced { own } else { format!("{prefix}{name}") }
        };
        Self {
            key_store: choose("keyStore", Side::Dialling, "client"),
            trust_store: choose("trustStore", Side::Accepting, "server"),
        }
    }
}

/// Returns the settings with the stores of a side.
pub(super) fn with_stores_of(
    set: &Settings,
    prefix: &str,
    side: Side,
    settings: &TlsSettings,
) -> TlsSettings {
    let keys = StoreKeys::find(set, prefix, side);
    TlsSettings {
        key_store: read_store(set, &keys.key_store),
        trust_store: read_store(set, &keys.trust_store),
        ..settings.clone()
    }
}

/// Lines and names of the keys that give a port's stores, passwords, lists and cipher suites.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyPlaces(Vec<(Setting, String)>);

impl KeyPlaces {
    pub(super) fn read(set: &Settings, prefix: &str, side: Side) -> Self {
        let StoreKeys { key_store, trust_store } = StoreKeys::find(set, prefix, side);

        // A file with the password outranks the password.
        let keys = [
            (Setting::KeyStore, format!("{key_store}.location")),
            (Setting::KeyStorePassword, format!("{key_store}.passwordPath")),
            (Setting::KeyStorePassword, format!("{key_store}.password")),
            (Setting::TrustStore, format!("{trust_store}.location")),
            (Setting::TrustStorePassword, format!("{trust_store}.passwordPath")),
            (Setting::TrustStorePassword, format!("{trust_store}.password")),
            (Setting::CipherSuites, format!("{prefix}ciphersuites")),
            (Setting::CrlFile, format!("{prefix}crl.location")),
        ];

        let places = keys.into_iter().filter_map(|(setting, key)| {
            let value = set.value(&key).filter(|value| !value.text.is_empty())?;
            Some((setting, format!("{}: {key}", value.place)))
        });
        Self(places.collect())
    }

    /// The line of the key that has caused an error, or else `port_line`.
    pub(super) fn place_of(&self, error: &TlsError, port_line: &str) -> String {
        let find = |suspect: &Setting| self.0.iter().find(|(setting, _)| setting == suspect);
        let found = error.suspects().iter().find_map(find);
        found.map_or(port_line, |(_, place)| place).to_owned()
    }

    /// The error of a port without which the server does not start.
    pub fn start_error(&self, error: TlsError, port_line: &str) -> PortTlsError {
        PortTlsError::Required { place: self.place_of(&error, port_line), error: Box::new(error) }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ClientTls {
    /// `secureClientPort`
    pub port: Option<ClientPort>,
    /// `client.portUnification`: clientPort takes TLS and plain text
    pub on_client_port: bool,
    pub settings: TlsSettings,
    pub key_places: KeyPlaces,
    /// for the status page and `zkServer.sh status`, which are clients of such a port
    pub dialling: TlsSettings,
    /// `ssl.clientHostnameVerification`: the certificate of a client must be for its host
    pub host_rule: Option<HostRule>,
    /// `ssl.handshakeDetectionTimeoutMillis`
    pub silence_ms: u64,
    /// `netty.server.outstandingHandshake.limit`
    pub handshakes: Option<usize>,
    /// `X509AuthenticationProvider.superUser`
    pub super_user: Option<String>,
}

impl ClientTls {
    pub fn is_served(&self) -> bool {
        self.port.is_some() || self.on_client_port
    }

    /// The line that asks for TLS, for messages.
    pub fn config_line(&self) -> String {
        match &self.port {
            Some(port) => format!("{}: secureClientPort={}", port.place, port.port),
            None => "client.portUnification=true".to_owned(),
        }
    }
}

/// TLS between servers (Java: `QuorumX509Util`).
#[derive(Debug, Clone, PartialEq)]
pub struct QuorumTls {
    /// `sslQuorum`: connections to other servers have TLS
    pub is_dialled: bool,
    /// `portUnification`: others may come with TLS or without
    pub is_unified: bool,
    /// for the connections that this server accepts
    pub settings: TlsSettings,
    pub key_places: KeyPlaces,
    /// for those that it opens
    pub dialling: TlsSettings,
    pub dialling_places: KeyPlaces,
    /// counts for servers that are dialled if the settings check names
    pub host_rule: HostRule,
    /// for servers that connect; `None` with `ssl.quorum.clientHostnameVerification=false`
    pub incoming_rule: Option<HostRule>,
    /// `ssl.quorum.handshakeDetectionTimeoutMillis`
    pub silence_ms: u64,
    /// the line that asks for TLS, for messages
    pub place: String,
}

/// The settings of the keys that begin with `ssl.` or `ssl.quorum.`.
fn tls_settings(set: &mut Settings, prefix: &str) -> Result<TlsSettings, ConfigError> {
    let key = |name: &str| format!("{prefix}{name}");
    let client_auth = match set.text(&key("clientAuth")).to_lowercase().as_str() {
        "" | "need" => ClientAuth::Need,
        "want" => ClientAuth::Want,
        "none" => ClientAuth::None,
        _ => {
            return Err(ConfigError::invalid(format!(
                "{}: write need, want or none.",
                set.describe_key(&key("clientAuth"))
            )));
        }
    };
    read_tls_settings(set, prefix, client_auth)
}

/// The stores, protocols and cipher suites of the keys that begin with `prefix`.
pub(super) fn read_tls_settings(
    set: &mut Settings,
    prefix: &str,
    client_auth: ClientAuth,
) -> Result<TlsSettings, ConfigError> {
    let key = |name: &str| format!("{prefix}{name}");
    let (tls12, tls13) = read_protocols(set, &key("enabledProtocols"))?;
    let ciphers = set.text(&key("ciphersuites"));
    let ciphers = ciphers.split(',').map(|name| trim(name).to_owned());
    let key_store = read_store(set, &key("keyStore"));
    let revocation = read_revocation(set, prefix, key_store.is_some())?;
    Ok(TlsSettings {
        key_store,
        revocation,
        weak: WeakAlgorithms {
            are_allowed: set.bool(WeakAlgorithms::ZOOKEEPER_KEY),
            key: WeakAlgorithms::ZOOKEEPER_KEY,
        },
        trust_store: read_store(set, &key("trustStore")),
        client_auth,
        checks_names: false,
        tls12,
        tls13,
        ciphers: ciphers.filter(|name| !name.is_empty()).collect(),
        ..TlsSettings::default()
    })
}

/// Whether a port has keys for lists of revoked certificates. That of the metrics has none.
fn has_lists(prefix: &str) -> bool {
    prefix.starts_with("ssl.")
}

/// Java's options apply to all ports with TLS.
fn read_revocation(set: &Settings, prefix: &str, has_tls: bool) -> Result<Revocation, ConfigError> {
    let mut revocation = Revocation::default();
    if has_lists(prefix) {
        let file = set.text(&format!("{prefix}crl.location"));
        revocation.file = (!file.is_empty()).then(|| file.into());
        revocation.uses_distribution_points = set.bool(&format!("{prefix}crl"));
    }

    let property = |name: &str| {
        let of_flags =
            set.flags().get(name).map(|(value, variable)| (value.to_owned(), variable.to_owned()));
        let of_file = || set.value(name).map(|value| (value.text, value.place.to_string()));
        if has_tls { of_flags.or_else(of_file) } else { None }
    };
    let revocation = revocation.with_java_options(property);
    revocation.map_err(|why| ConfigError::security(format!("{why}.")))
}

fn silence_ms(set: &mut Settings, key: &str) -> u64 {
    let ms = u64::try_from(set.int(key)).ok();
    ms.filter(|&ms| ms > 0).unwrap_or(5000)
}

/// `is_member`: the server is one of several.
pub(super) fn read_quorum_tls(
    set: &mut Settings,
    is_member: bool,
) -> Result<QuorumTls, ConfigError> {
    let is_dialled = set.bool("sslQuorum");
    let asking = if is_dialled { "sslQuorum" } else { "portUnification" };

    // fips-mode does not count: it turns the check off in Apache's 3.9.1 to 3.9.5, which is CVE-2026-59969.
    let checks_names = set.bool("ssl.quorum.hostnameVerification");
    let incoming = "ssl.quorum.clientHostnameVerification";
    let rule = HostRule {
        allows_lookups: set.bool("ssl.quorum.allowReverseDnsLookup"),
        knows_script: set.value(incoming).is_none() || !set.bool(incoming),
    };

    // A file that asks for the check of dialled servers gets it without the exception for `secure.sh`.
    let asks_for_check = set.value("ssl.quorum.hostnameVerification").is_some()
        || set.value("fips-mode").is_some() && !set.bool("fips-mode");
    let shared = TlsSettings { checks_names, ..tls_settings(set, QUORUM_PREFIX)? };
    let tls = QuorumTls {
        is_dialled,
        is_unified: set.bool("portUnification"),
        settings: with_stores_of(set, QUORUM_PREFIX, Side::Accepting, &shared),
        key_places: KeyPlaces::read(set, QUORUM_PREFIX, Side::Accepting),
        dialling: with_stores_of(set, QUORUM_PREFIX, Side::Dialling, &shared),
        dialling_places: KeyPlaces::read(set, QUORUM_PREFIX, Side::Dialling),
        host_rule: HostRule { knows_script: rule.knows_script && !asks_for_check, ..rule },
        incoming_rule: (checks_names && set.bool(incoming)).then_some(rule),
        silence_ms: silence_ms(set, "ssl.quorum.handshakeDetectionTimeoutMillis"),
        place: set.describe_key(asking),
    };

    if !is_member || !(tls.is_dialled || tls.is_unified) {
        return Ok(tls);
    }

    for (store, key) in [
        (&tls.settings.key_store, "ssl.quorum.keyStore.location"),
        (&tls.dialling.trust_store, "ssl.quorum.trustStore.location"),
    ] {
        if store.is_none() {
            return Err(ConfigError::security(format!(
                "{}: servers show each other certificates and check them: set {key}.",
                tls.place
            )));
        }
    }
    Ok(tls)
}

pub(super) fn read_client_tls(set: &mut Settings) -> Result<ClientTls, ConfigError> {
    let shared = tls_settings(set, CLIENT_PREFIX)?;
    let super_user = set.text("X509AuthenticationProvider.superUser");
    let checks_hosts =
        set.bool("ssl.hostnameVerification") && set.bool("ssl.clientHostnameVerification");
    let tls = ClientTls {
        port: read_secure_port(set)?,
        on_client_port: set.bool("client.portUnification"),
        settings: with_stores_of(set, CLIENT_PREFIX, Side::Accepting, &shared),
        key_places: KeyPlaces::read(set, CLIENT_PREFIX, Side::Accepting),
        dialling: with_stores_of(set, CLIENT_PREFIX, Side::Dialling, &shared),
        host_rule: checks_hosts.then(|| HostRule::apache(set.bool("ssl.allowReverseDnsLookup"))),
        silence_ms: silence_ms(set, "ssl.handshakeDetectionTimeoutMillis"),
        handshakes: usize::try_from(set.int("netty.server.outstandingHandshake.limit"))
            .ok()
            .filter(|&limit| limit > 0),
        super_user: Some(super_user).filter(|name| !name.is_empty()),
    };
    if tls.is_served() {
        check_complete(set, &tls)?;
    }
    Ok(tls)
}

/// Errors that would stop a start, and those that would keep all clients out.
fn check_complete(set: &mut Settings, tls: &ClientTls) -> Result<(), ConfigError> {
    if tls.settings.key_store.is_none() {
        return Err(ConfigError::security(format!(
            "{}: TLS needs this server's private key and certificate: set ssl.keyStore.location.",
            tls.config_line()
        )));
    }

    let shown = match tls.settings.client_auth {
        ClientAuth::None => return Ok(()),
        ClientAuth::Want => "that show a certificate ",
        ClientAuth::Need => "",
    };
    if tls.settings.trust_store.is_none() {
        set.warn(ProblemKind::Security.on_machine(format!(
            "{}: ssl.trustStore.location is not set, so clients with TLS {shown}are refused: set it, or \
             ssl.clientAuth=none",
            tls.config_line()
        )));
    }
    Ok(())
}

fn read_secure_port(set: &mut Settings) -> Result<Option<ClientPort>, ConfigError> {
    let host = set.value("secureClientPortAddress");
    let Some(port) = set.value("secureClientPort") else {
        return match host {
            Some(_) => Err(ConfigError::invalid(format!(
                "{}: secureClientPortAddress is set but secureClientPort is not set: add a line \
                 secureClientPort=2281.",
                set.describe_key("secureClientPortAddress")
            ))),
            None => Ok(None),
        };
    };

    let backlog = u32::try_from(set.int("clientPortListenBacklog")).ok();
    Ok(Some(ClientPort {
        key: "secureClientPort",
        // To Java no name is the name of the loopback address.
        host: host
            .map(|value| if value.text.is_empty() { "localhost".to_owned() } else { value.text }),
        port: read_port(set, "secureClientPort")?,
        backlog: backlog.filter(|&backlog| backlog > 0),
        place: port.place,
        server: None,
    }))
}

fn read_store(set: &Settings, prefix: &str) -> Option<StoreSettings> {
    let text = |key: &str| Some(set.text(&format!("{prefix}.{key}"))).filter(|t| !t.is_empty());
    let password = match (text("passwordPath"), text("password")) {
        (Some(path), _) => Password::File(PathBuf::from(path)),
        (None, Some(password)) => Password::Text(password),
        (None, None) => Password::None,
    };
    text("location").map(|path| StoreSettings::file(path, password))
}

/// Whether TLS 1.2 and 1.3 are served. Java's default has changed twice; with both every client finds one.
fn read_protocols(set: &mut Settings, key: &str) -> Result<(bool, bool), ConfigError> {
    let text = set.text(key);
    if text.is_empty() {
        let context = key.replace("enabledProtocols", "protocol");
        let context = set.value(&context).map(|value| value.text);
        // Java's port for clients serves only that version. Its other ports serve the versions up to it.
        return Ok(match context.as_deref() {
            Some("TLSv1.2") => (true, false),
            Some("TLSv1.3") if key == "ssl.enabledProtocols" => (false, true),
            _ => (true, true),
        });
    }

    let names: Vec<&str> = text.split(',').map(trim).collect();
    let served = (names.contains(&"TLSv1.2"), names.contains(&"TLSv1.3"));
    let place = set.describe_key(key);
    if served == (false, false) {
        return Err(ConfigError::invalid(format!(
            "{place}: TLSv1.2 and TLSv1.3 are served: write one or both, with a comma."
        )));
    }

    let others = names.iter().filter(|name| !matches!(**name, "TLSv1.2" | "TLSv1.3"));
    let others: Vec<&str> = others.copied().collect();
    if !others.is_empty() {
        let others = others.join(", ");
        set.warn(format!("{place}: {others} is not served: TLSv1.2 and TLSv1.3 are"));
    }
    Ok(served)
}

#[cfg(test)]
mod tests {
    use super::{Password, StoreSettings};
    use crate::config::tests::with;

    #[test]
    fn protocol_key_limits_the_versions_of_tls() {
        let versions = |lines: &str| {
            let config = with(lines).unwrap();
            [config.tls.settings, config.quorum_tls.settings].map(|tls| (tls.tls12, tls.tls13))
        };
        let both = |value: &str| format!("ssl.protocol={value}\nssl.quorum.protocol={value}\n");
        assert_eq!(versions(&both("TLSv1.2")), [(true, false); 2]);
        assert_eq!(versions(&both("TLSv1.3")), [(false, true), (true, true)]);
        let listed = both("TLSv1.3") + "ssl.enabledProtocols=TLSv1.2,TLSv1.3";
        assert_eq!(versions(&listed), [(true, true); 2]);
    }

    #[test]
    fn each_side_has_its_own_stores_and_passwords() {
        let store = |path: &str, password| Some(StoreSettings::file(path, password));
        let text = |password: &str| Password::Text(password.to_owned());
        for prefix in ["ssl.", "ssl.quorum."] {
            let lines = "keyStore.location=k keyStore.password=1 trustStore.location=t trustStore.password=2 \
                client.keyStore.location=c client.keyStore.passwordPath=p server.trustStore.location=s";
            let lines = Vec::from_iter(lines.split(' ').map(|line| format!("{prefix}{line}")));
            let config = with(&lines.join("\n")).unwrap();
            let (accepting, dialling) = if prefix == "ssl." {
                (config.tls.settings, config.tls.dialling)
            } else {
                (config.quorum_tls.settings, config.quorum_tls.dialling)
            };

            assert_eq!(accepting.key_store, store("k", text("1")));
            assert_eq!(accepting.trust_store, store("s", Password::None));
            assert_eq!(dialling.key_store, store("c", Password::File("p".into())));
            assert_eq!(dialling.trust_store, store("t", text("2")));
        }
    }

    #[test]
    fn javas_check_of_revocations_needs_lists() {
        let lines = "ssl.keyStore.location=k\ncom.sun.net.ssl.checkRevocation=true\n";
        assert!(with(lines).unwrap_err().contains("zoo.cfg, line 4"));
        with(&format!("{lines}ssl.crl=true\n")).unwrap();
    }
}
