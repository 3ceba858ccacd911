//! Listeners with TLS: their certificates, handshakes, and the principals of clients. Mirrors
//! org.apache.kafka.common.network.SslChannelBuilder.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use broker_common::config::{EndPoint, KafkaConfig, SecurityError, SecurityProtocol};
use broker_common::security::{Principal, PrincipalRules};
use broker_service::service::Broker;
use broker_storage::metrics::ListenerMeters;
use proto_runtime::net::names::canonical_host_name;
use proto_security::tls::{
    Accepted, Acceptor, ClientAuth, Refusal, Summary, Usage, describe_needed_name, expiry_warnings,
    finish, format_date,
};
use tokio::net::TcpStream;
use tracing::{debug, warn};

/// Time after which a client that sends nothing during its handshake is disconnected.
const HANDSHAKE_SILENCE: Duration = Duration::from_secs(10);

/// One listener with TLS.
#[derive(Debug)]
pub(super) struct Secure {
    listener: String,
    protocol: SecurityProtocol,
    acceptor: Arc<Acceptor>,
    /// `None`: a login names the client, and its certificate does not
    rules: Option<PrincipalRules>,
}

/// The line of a check about a listener that trusts all clients.
pub(super) fn open_listener(name: &str) -> String {
    format!("listener {name} accepts any client, as User:ANONYMOUS")
}

impl Secure {
    /// Reads the key stores.
    pub(super) fn new(config: &KafkaConfig, point: &EndPoint) -> Result<Self, SecurityError> {
        let (settings, rules) = config.read_tls_settings(point)?;
        let name = format!("listener {}", point.name);
        let acceptor = Acceptor::new(name, settings, HANDSHAKE_SILENCE, None)
            .map_err(|error| config.listener_tls_error(point, error))?;
        Ok(Self {
            listener: point.name.clone(),
            protocol: point.protocol,
            acceptor: Arc::new(acceptor),
            rules: (!point.protocol.has_sasl()).then_some(rules),
        })
    }

    /// Has changed files read again, and certificates that end soon warned about and measured.
    pub(super) fn watch_certificates(&self, broker: &Broker, meters: &ListenerMeters) {
        broker.access.add_acceptor(&self.listener, self.acceptor.clone());
        meters.set_tls(self.acceptor.clone());
        self.acceptor.live().spawn_reloader();
    }

    /// Does the handshake. `None`: the client was turned away, and the log has the reason.
    pub(super) async fn accept(
        &self,
        stream: &TcpStream,
        client: SocketAddr,
    ) -> Option<(Accepted, Principal)> {
        let why = match self.acceptor.accept(stream).await {
            Ok(accepted) => {
                let (Some(name), Some(rules)) = (&accepted.subject, &self.rules) else {
                    return Some((accepted, Principal::anonymous()));
                };
                if let Some(user) = rules.apply(name) {
                    let principal = Principal::user(&user);
                    debug!("connection of {client}: the certificate {name} is {principal}");
                    return Some((accepted, principal));
                }
                format!("no rule of ssl.principal.mapping.rules matches its certificate {name}")
            }
            Err(Refusal::Silent) => return None,
            Err(refusal) => refusal.to_string(),
        };

        if self.acceptor.may_complain(client, &why) {
            warn!(
                "connection of {client} closed: {why} (listener {}, for clients with security.protocol={})",
                self.listener, self.protocol
            );
        }

        finish(stream).await;
        None
    }

    /// A line for each advertised name of this listener that none of its certificates has.
    pub(super) fn missing_name_warnings(&self, config: &KafkaConfig) -> Vec<String> {
        let own = self.acceptor.live().certificates();
        let subjects: Vec<&str> = own.iter().map(|own| own.subject.as_str()).collect();
        let points = config.advertised_listeners.iter().filter(|point| point.name == self.listener);
        let hosts = points.filter_map(|point| match point.host.as_str() {
            "" => canonical_host_name().ok(),
            host => Some(host.to_owned()),
        });

        let is_missing = |host: &String| !own.iter().any(|own: &Summary| own.matches_host(host));
        let line = |host: String| {
            format!(
                "listener {}: clients connect to {host} (advertised.listeners), and the certificate {} is not for that \
                 name, so they refuse it: make one with {} in its subjectAltName",
                self.listener,
                subjects.join(" or "),
                describe_needed_name(&host)
            )
        };
        hosts.filter(is_missing).map(line).collect()
    }

    /// A line for each fault that clients or other brokers will find in the certificate.
    pub(super) fn certificate_warnings(&self, config: &KafkaConfig) -> Vec<String> {
        let settings = self.acceptor.live().settings();
        let usages = if self.listener == config.inter_broker_listener {
            settings.usages_among_peers()
        } else {
            &[Usage::Server]
        };
        self.name_listener(settings.own_warnings(usages))
    }

    /// The lines that a start logs when it reads the stores.
    pub(super) fn store_notes(&self) -> Vec<String> {
        self.name_listener(self.acceptor.live().settings().store_notes())
    }

    fn name_listener(&self, lines: Vec<String>) -> Vec<String> {
        let with_name = |line| format!("listener {}: {line}", self.listener);
        lines.into_iter().map(with_name).collect()
    }

    /// A line for each certificate, and one if clients need neither a certificate nor a login.
    pub(super) fn describe(&self) -> Vec<String> {
        let live = self.acceptor.live();
        let line = |own: &Summary| {
            format!(
                "certificate of listener {}: {}, for {}, issued by {}, last day {}",
                self.listener,
                own.subject,
                own.names.join(" "),
                own.issuer,
                format_date(own.not_after)
            )
        };

        let mut lines: Vec<String> = live.certificates().iter().map(line).collect();
        if !self.protocol.has_sasl() && live.settings().client_auth != ClientAuth::Need {
            lines.push(open_listener(&self.listener));
        }
        lines
    }

    /// A line for each certificate that ends soon.
    pub(super) fn expiry_warnings(&self) -> Vec<String> {
        self.name_listener(expiry_warnings(&self.acceptor.live().certificates()))
    }
}
