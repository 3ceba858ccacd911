//! Handshakes that the connections of a listener begin with: TLS, then SASL. Mirrors
//! org.apache.kafka.common.network.ChannelBuilders.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker_common::config::{EndPoint, KafkaConfig, SecurityError};
use broker_common::security::Principal;
use broker_service::handlers::Peer;
use broker_service::service::Broker;
use broker_storage::metrics::ListenerMeters;
use proto::sasl::Mechanism;
use proto_security::oauth::Validator;
use proto_status::check::{Problem, ProblemKind};
use tokio::net::TcpStream;

use super::buffers::ReadBuffer;
use super::login::{Logins, Wire};
use super::secure::{Secure, open_listener};
use super::session::Session;
use super::tls::Tls;

/// One listener that is not PLAINTEXT.
#[derive(Debug)]
pub(super) struct Entrance {
    secure: Option<Secure>,
    logins: Option<Arc<Logins>>,
}

/// Listeners with handshakes by their names.
pub(super) type Entrances = BTreeMap<String, Arc<Entrance>>;

/// A client that may send requests.
pub(super) struct AdmittedClient {
    pub(super) tls: Option<Tls>,
    /// bytes that it has sent behind the handshakes
    pub(super) received: ReadBuffer,
    pub(super) principal: Principal,
    pub(super) session: Option<Box<Session>>,
}

/// Reads key stores and users.
pub(super) fn load_entrances(config: &KafkaConfig) -> Result<Entrances, SecurityError> {
    config.check_listeners()?;
    let guarded = config
        .listeners
        .iter()
        .filter(|point| point.protocol.has_tls() || point.protocol.has_sasl());
    let entrance = |point: &EndPoint| {
        let secure = point.protocol.has_tls().then(|| Secure::new(config, point));
        let logins = point.protocol.has_sasl().then(|| Logins::new(config, point));
        let entrance =
            Entrance { secure: secure.transpose()?, logins: logins.transpose()?.map(Arc::new) };
        Ok((point.name.clone(), Arc::new(entrance)))
    };
    guarded.map(entrance).collect()
}

/// Result of reading key stores and users without a start.
#[derive(Debug, Default)]
pub struct Protection {
    pub warnings: Vec<Problem>,
    /// lines about the certificates and users of listeners
    pub users: Vec<String>,
}

/// Reads key stores and users as a start does.
pub fn check_protection(config: &KafkaConfig) -> Result<Protection, SecurityError> {
    let mut found = Protection::default();
    let entrances = load_entrances(config)?;
    // Open listeners are worth a line only if another listener is secured.
    if !entrances.is_empty() {
        let plain = config.listeners.iter().filter(|point| !entrances.contains_key(&point.name));
        found.users.extend(plain.map(|point| open_listener(&point.name)));
    }

    let mut warn = |kind: ProblemKind, lines: Vec<String>| {
        found.warnings.extend(lines.iter().map(|line| kind.on_machine(line)));
    };
    for (name, entrance) in entrances {
        warn(ProblemKind::Security, entrance.warnings(config));
        if let Some(secure) = &entrance.secure {
            warn(ProblemKind::Security, secure.store_notes());
            warn(ProblemKind::Expiry, secure.expiry_warnings());
            found.users.extend(secure.describe());
        }
        found.users.extend(entrance.describe_users(&name));
    }

    let security = config.read_peer_security()?;
    if let Some(login) = security.login {
        found.users.push(format!("user at other brokers: {login}"));
    }
    Ok(found)
}

impl Entrance {
    /// Reloads changed files and the keys of an identity provider, and warns of certificates that end soon.
    pub(super) fn watch_certificates(&self, broker: &Broker, meters: &ListenerMeters) {
        if let Some(secure) = &self.secure {
            secure.watch_certificates(broker, meters);
        }
        let logins = self.logins.as_ref();
        if let Some(validator) = logins.and_then(|logins| logins.settings().oauth.as_ref()) {
            validator.spawn_key_refresh();
        }
    }

    /// Does the handshakes. `None`: the client was turned away, and the log has the reason.
    pub(super) async fn run_handshakes(
        &self,
        stream: &TcpStream,
        peer: &Peer,
        broker: &Arc<Broker>,
    ) -> Option<AdmittedClient> {
        let mut entered = AdmittedClient {
            tls: None,
            received: ReadBuffer::default(),
            principal: Principal::anonymous(),
            session: None,
        };
        if let Some(secure) = &self.secure {
            let (accepted, of_certificate) = secure.accept(stream, peer.address).await?;
            peer.allow_token_requests(of_certificate != entered.principal);
            entered.principal = of_certificate;
            entered.received.make_room(accepted.first_bytes.len());
            entered.received.bytes.extend_from_slice(&accepted.first_bytes);
            entered.tls = Some(Tls::new(accepted.records));
        }

        if let Some(logins) = &self.logins {
            let mut wire =
                Wire { stream, tls: entered.tls.as_mut(), received: &mut entered.received };
            let granted = logins.accept(&mut wire, peer, broker, None).await?;
            entered.session = Session::begin(logins, &granted, peer);
            entered.principal = granted.identity.principal;
        }
        Some(entered)
    }

    /// A line for each thing that keeps clients out, or lets all in.
    pub(super) fn warnings(&self, config: &KafkaConfig) -> Vec<String> {
        let mut lines: Vec<String> = self
            .secure
            .iter()
            .flat_map(|one| [one.missing_name_warnings(config), one.certificate_warnings(config)])
            .flatten()
            .collect();
        lines.extend(self.logins.iter().flat_map(|logins| logins.warnings()));
        lines
    }

    fn describe_users(&self, listener: &str) -> Option<String> {
        let settings = self.logins.as_ref()?.settings();
        let mechanisms = settings.mechanisms.iter().map(|mechanism| {
            let users = match mechanism {
                Mechanism::Plain => settings.users().collect::<Vec<_>>().join(", "),
                Mechanism::Scram(_) => "those in ZooKeeper".to_owned(),
                Mechanism::Gssapi => {
                    let own = settings.kerberos.as_ref().and_then(|(keys, _)| keys.principal());
                    format!(
                        "those with a ticket for {}",
                        own.unwrap_or("a principal of the keytab")
                    )
                }
                Mechanism::OauthBearer => {
                    match settings.oauth.as_ref().and_then(Validator::key_source) {
                        Some(source) => {
                            format!("those with a token that is signed by a key of {source}")
                        }
                        None => "any, with an unsigned token".to_owned(),
                    }
                }
            };
            format!("{} ({users})", mechanism.name())
        });
        let mechanisms: Vec<String> = mechanisms.collect();
        Some(format!("users of listener {listener}: {}", mechanisms.join(", ")))
    }
}
