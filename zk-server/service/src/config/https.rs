//! TLS on the AdminServer and on the port of the metrics, as the keys ask for it (Java: `JettyAdminServer`,
//! `PrometheusMetricsProvider`).

use std::time::Duration;

use proto_security::tls::{Acceptor, ClientAuth, Settings as TlsSettings};

use super::error::ConfigError;
use super::resolve::Settings;
use super::settings::read_port;
use super::tls::{KeyPlaces, PortTlsError, QUORUM_PREFIX, Side, read_tls_settings, with_stores_of};

/// Time that a client may be silent during its handshake. A browser asks its user for a certificate meanwhile.
const HANDSHAKE_SILENCE: Duration = Duration::from_secs(30);

/// Beginnings of the keys of the two ports.
const ADMIN_PREFIX: &str = QUORUM_PREFIX;
const METRICS_PREFIX: &str = "metricsProvider.ssl.";

/// TLS on the AdminServer, with the stores of `ssl.quorum.*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminTls {
    /// plain text is served too
    pub is_unified: bool,
    settings: TlsSettings,
    key_places: KeyPlaces,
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
    key_places: KeyPlaces,
    place: String,
}

impl AdminTls {
    /// Reads the stores.
    pub fn acceptor(&self) -> Result<Acceptor, PortTlsError> {
        acceptor("AdminServer", &self.settings, ADMIN_PREFIX, &self.key_places, &self.place)
    }
}

impl MetricsPorts {
    /// Reads the stores.
    pub fn acceptor(&self) -> Result<Acceptor, PortTlsError> {
        acceptor(
            "metricsProvider.httpsPort",
            &self.settings,
            METRICS_PREFIX,
            &self.key_places,
            &self.place,
        )
    }
}

fn acceptor(
    name: &str,
    settings: &TlsSettings,
    prefix: &'static str,
    key_places: &KeyPlaces,
    port_line: &str,
) -> Result<Acceptor, PortTlsError> {
    let place = port_line.to_owned();
    if settings.key_store.is_none() {
        return Err(PortTlsError::NoKeyStore { place, prefix });
    }
    if settings.client_auth == ClientAuth::Need && settings.trust_store.is_none() {
        return Err(PortTlsError::NoTrustStore { place, prefix });
    }

    Acceptor::new(name, settings.clone(), HANDSHAKE_SILENCE, None).map_err(|error| {
        PortTlsError::Https {
            place: key_places.place_of(&error, port_line),
            error: Box::new(error),
        }
    })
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

    let key =
        ["admin.forceHttps", "admin.portUnification"].into_iter().find(|key| set.bool(key))?;
    let client_auth = if needs_certificate { ClientAuth::Need } else { ClientAuth::None };
    Some(AdminTls {
        is_unified: !is_forced,
        settings: TlsSettings {
            client_auth,
            ..with_stores_of(set, ADMIN_PREFIX, Side::Https, quorum)
        },
        key_places: KeyPlaces::read(set, ADMIN_PREFIX, Side::Https),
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
    let plain = if secure.is_some() && (set.value(PLAIN).is_none() || set.int(PLAIN) == -1) {
        None
    } else {
        Some(read_port(set, PLAIN)?)
    };

    let mut settings = read_tls_settings(set, METRICS_PREFIX, ClientAuth::Need)?;
    if !set.bool("metricsProvider.ssl.need.client.auth") {
        let is_wanted = set.bool("metricsProvider.ssl.want.client.auth");
        settings.client_auth = if is_wanted && settings.trust_store.is_some() {
            ClientAuth::Want
        } else {
            ClientAuth::None
        };
    }

    Ok(MetricsPorts {
        plain,
        secure,
        settings,
        key_places: KeyPlaces::read(set, METRICS_PREFIX, Side::Https),
        place: set.describe_key(SECURE),
    })
}
