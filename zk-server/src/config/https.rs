//! TLS on the AdminServer and on the port of the metrics, as the keys ask for it (Java: `JettyAdminServer`,
//! `PrometheusMetricsProvider`).

use std::time::Duration;

use proto_security::tls::{Acceptor, ClientAuth, Settings as TlsSettings};

use super::error::ConfigError;
use super::resolve::Settings;
use super::settings::read_port;
use super::tls::read_tls_settings;

/// Time that a client may be silent during its handshake. A browser asks its user for a certificate meanwhile.
const HANDSHAKE_SILENCE: Duration = Duration::from_secs(30);

/// TLS on the AdminServer, with the stores of `ssl.quorum.*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminTls {
    /// plain text is served too
    pub is_unified: bool,
    settings: TlsSettings,
    /// the line that asks for TLS, for messages
    place: String,
}

/// The ports of the metrics. One number in both serves TLS and plain text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricsPorts {
    /// `metricsProvider.httpPort`
    pub plain: Option<u16>,
    /// `metricsProvider.httpsPort`
    pub secure: Option<u16>,
    pub(super) settings: TlsSettings,
    place: String,
}

impl AdminTls {
    /// Reads the stores. The error is a sentence without its full stop.
    pub fn acceptor(&self) -> Result<Acceptor, String> {
        acceptor("AdminServer", &self.settings, "ssl.quorum.")
            .map_err(|why| format!("{}: {why}", self.place))
    }
}

impl MetricsPorts {
    /// Reads the stores. The error is a sentence without its full stop.
    pub fn acceptor(&self) -> Result<Acceptor, String> {
        acceptor(
            "metricsProvider.httpsPort",
            &self.settings,
            "metricsProvider.ssl.",
        )
        .map_err(|why| format!("{}: {why}", self.place))
    }
}

fn acceptor(name: &str, settings: &TlsSettings, prefix: &str) -> Result<Acceptor, String> {
    if settings.key_store.is_none() {
        return Err(format!(
            "HTTPS needs this server's private key and certificate: set {prefix}keyStore.location"
        ));
    }
    if settings.client_auth == ClientAuth::Need && settings.trust_store.is_none() {
        return Err(format!(
            "clients must show a certificate, and no authority is trusted: set {prefix}trustStore.location"
        ));
    }
    Acceptor::new(name, settings.clone(), HANDSHAKE_SILENCE, None)
}

/// `quorum` has the settings of `ssl.quorum.*`.
pub(super) fn read_admin_tls(set: &mut Settings, quorum: &TlsSettings) -> Option<AdminTls> {
    let is_forced = set.bool("admin.forceHttps");
    let needs_certificate = set.bool("admin.needClientAuth");
    if needs_certificate && !is_forced {
        set.warn(format!(
            "{}: clients without TLS still need no certificate: set admin.forceHttps=true",
            set.describe_key("admin.needClientAuth")
        ));
    }
    let key = ["admin.forceHttps", "admin.portUnification"]
        .into_iter()
        .find(|key| set.bool(key))?;
    let client_auth = match needs_certificate {
        true => ClientAuth::Need,
        false => ClientAuth::None,
    };
    Some(AdminTls {
        is_unified: !is_forced,
        settings: TlsSettings {
            client_auth,
            ..quorum.clone()
        },
        place: set.describe_key(key),
    })
}

pub(super) fn read_metrics_ports(set: &mut Settings) -> Result<MetricsPorts, ConfigError> {
    const PLAIN: &str = "metricsProvider.httpPort";
    const SECURE: &str = "metricsProvider.httpsPort";
    let secure = match set.int(SECURE) {
        -1 => None,
        _ => Some(read_port(set, SECURE)?),
    };
    // The default of the plain port applies only without TLS.
    let plain = match secure.is_some() && (set.value(PLAIN).is_none() || set.int(PLAIN) == -1) {
        true => None,
        false => Some(read_port(set, PLAIN)?),
    };
    let mut settings = read_tls_settings(set, "metricsProvider.ssl.", ClientAuth::Need)?;
    if !set.bool("metricsProvider.ssl.need.client.auth") {
        let is_wanted = set.bool("metricsProvider.ssl.want.client.auth");
        settings.client_auth = match is_wanted && settings.trust_store.is_some() {
            true => ClientAuth::Want,
            false => ClientAuth::None,
        };
    }
    Ok(MetricsPorts {
        plain,
        secure,
        settings,
        place: set.describe_key(SECURE),
    })
}
