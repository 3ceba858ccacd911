//! Clients that come with TLS: the handshake, and then the same connection as without (Java: `NettyServerCnxnFactory`).
//!
//! One thread does the arithmetic of all handshakes, so that many new clients do not delay the others.

use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto::host_port::{connectable_host, is_wildcard};
use proto_client::four_letter::{self, Limits};
use proto_runtime::metrics::Counter;
use proto_security::notes::KEPT_CERTIFICATES;
use proto_security::tls::{
    Accepted, Acceptor, Connector, HostError, HostRule, Password, Refusal, Remote, Settings,
    Source, StoreSettings, Summary, TlsError, Usage, describe_needed_name,
};
use tokio::net::TcpStream;

use crate::config::{Config, PortTlsError};

/// Protocols of a client port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortProtocols {
    PlainText,
    Tls,
    /// whichever the client's first byte is of (`client.portUnification`)
    Both,
}

/// Reason for which a client is turned away. Each text continues a sentence that begins with its address.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ClientRefusal {
    #[error("{0}; it may come again (netty.server.outstandingHandshake.limit)")]
    Crowded(Refusal),
    #[error(transparent)]
    Handshake(Refusal),
    #[error("{0} (ssl.clientHostnameVerification)")]
    Host(HostError),
}

/// Reason for which a four-letter word gets no answer.
#[derive(Debug, thiserror::Error)]
pub enum SecureWordError {
    #[error("secureClientPort is not set")]
    NoPort,
    #[error(transparent)]
    Tls(#[from] TlsError),
    #[error("{host}:{port}: {error}")]
    Exchange { host: String, port: u16, error: four_letter::Error },
}

#[derive(Debug)]
pub struct Secure {
    acceptor: Acceptor,
    host_rule: Option<HostRule>,
    pub failed: Counter,
    /// closed because too many handshakes were under way
    pub exceeded: Counter,
}

impl Secure {
    /// Reads the stores that the configuration names, if it asks for TLS.
    pub fn new(config: &Config) -> Result<Option<Self>, PortTlsError> {
        let tls = &config.tls;
        if !tls.is_served() {
            return Ok(None);
        }

        let name = match tls.port {
            Some(_) => "secureClientPort",
            None => "client.portUnification",
        };
        let silence = Duration::from_millis(tls.silence_ms);
        let acceptor = Acceptor::new(name, tls.settings.clone(), silence, tls.handshakes)
            .map_err(|error| tls.key_places.start_error(error, &tls.config_line()))?;
        Ok(Some(Self {
            acceptor,
            host_rule: tls.host_rule,
            failed: Counter::default(),
            exceeded: Counter::default(),
        }))
    }

    /// Has changed files read again, for as long as this server runs.
    pub fn watch_certificates(&self) {
        self.acceptor.live().spawn_reloader();
    }

    /// Whole days until this server's certificate ends.
    pub fn days_left(&self) -> Option<i64> {
        self.acceptor.live().days_left()
    }

    /// Whole days until the certificates of clients end, each with its subject.
    pub fn client_days_left(&self) -> Vec<(i64, String)> {
        self.acceptor.live().client_days_left()
    }

    /// Handshakes that are under way.
    pub fn handshakes(&self) -> usize {
        self.acceptor.pending_handshakes()
    }

    /// Certificates of this server.
    pub fn certificates(&self) -> Vec<Summary> {
        self.acceptor.live().certificates()
    }

    /// A line for each fault that clients will find in this server's certificate.
    pub fn certificate_warnings(&self, config: &Config) -> Vec<String> {
        let faults = config.tls.settings.own_warnings(&[Usage::Server]);
        let with_place = |line| format!("{}: {line}", config.tls.config_line());
        let faults = faults.into_iter().map(with_place);
        faults.chain(self.missing_name_warnings(config)).collect()
    }

    /// A line for each name of this server that none of its certificates has: clients that call it so refuse it.
    fn missing_name_warnings(&self, config: &Config) -> Vec<String> {
        let members = &config.members.quorum;
        let own = config.server_id.and_then(|id| members.server(id));
        let own = own.into_iter().flat_map(|server| &server.addresses);
        let mut names: Vec<&str> = own.map(|(host, ..)| host.as_str()).collect();
        names.extend(config.tls.port.as_ref().and_then(|port| port.host.as_deref()));

        let own = self.certificates();
        let is_missing =
            |name: &&str| !is_wildcard(name) && !own.iter().any(|own| own.matches_host(name));
        let names: Vec<&str> = names.into_iter().filter(is_missing).collect();
        let subjects: Vec<&str> = own.iter().map(|own| own.subject.as_str()).collect();

        let line = |name: &&str| {
            format!(
                "{}: the certificate {} is not for {name}: clients that call this server so refuse it, unless they set \
                 zookeeper.ssl.hostnameVerification=false; make one with {} in its subjectAltName",
                config.tls.config_line(),
                subjects.join(" or "),
                describe_needed_name(name)
            )
        };
        names.iter().map(line).collect()
    }

    /// Does the handshake, and verifies the client's host if the configuration asks for that.
    pub(crate) async fn accept(
        &self,
        stream: &TcpStream,
        peer: SocketAddr,
    ) -> Result<Accepted, ClientRefusal> {
        let accepted = self.acceptor.accept(stream).await.map_err(|refusal| match refusal {
            Refusal::Crowded => ClientRefusal::Crowded(refusal),
            _ => ClientRefusal::Handshake(refusal),
        })?;
        if let (Some(rule), Some(certificate)) = (self.host_rule, accepted.certificate()) {
            let remote = Remote { address: peer.ip(), dialled: None, members: &[] };
            let verified = rule.verify(certificate, remote).await;
            verified.map_err(ClientRefusal::Host)?;
        }
        Ok(accepted)
    }

    /// Counts a refused handshake, and logs it unless it repeats.
    pub(crate) fn record_refusal(&self, peer: SocketAddr, refusal: &ClientRefusal) {
        match refusal {
            ClientRefusal::Crowded(_) => self.exceeded.add(1),
            _ => self.failed.add(1),
        }
        let why = refusal.to_string();
        if self.acceptor.may_complain(peer, &why) {
            tracing::warn!("Closing the connection of {peer}: {why}");
        }
    }

    pub fn reset(&self) {
        self.failed.reset();
        self.exceeded.reset();
    }
}

/// The answer of the server with this configuration to a four-letter word, through its port for TLS. It is asked with
/// its own certificate, or that of `ssl.client.keyStore.location`. Only its own one is trusted, unless it keeps a former one.
pub async fn send_four_letter_word(config: &Config, word: &str) -> Result<String, SecureWordError> {
    let tls = &config.tls;
    let (Some(port), Some(own)) = (&tls.port, &tls.settings.key_store) else {
        return Err(SecureWordError::NoPort);
    };

    let store = own.read().map_err(TlsError::KeyStore)?;
    let mut trusted = Vec::from_iter(store.keys.into_iter().flat_map(|entry| entry.chain));
    // A kept certificate is no longer in the key store, so only its authority can vouch for it.
    if !KEPT_CERTIFICATES.read(&config.data_dir).is_empty()
        && let Some(Ok(authorities)) = tls.dialling.trust_store.as_ref().map(StoreSettings::read)
    {
        trusted.extend(authorities.trusted);
    }

    let mut pem = String::new();
    for certificate in &trusted {
        let text = STANDARD.encode(certificate);
        pem.push_str(&format!("-----BEGIN CERTIFICATE-----\n{text}\n-----END CERTIFICATE-----\n"));
    }

    let key = "ssl.keyStore.location".to_owned();
    let connector = Connector::new(
        "secureClientPort",
        Settings {
            trust_store: Some(StoreSettings {
                source: Source::Text { key, pem },
                password: Password::None,
                key_password: Password::None,
            }),
            checks_names: false,
            ..tls.dialling.clone()
        },
    )?;

    let host = connectable_host(port.host.as_deref().unwrap_or_default());
    let answer = four_letter::send(host, port.port, Some(&connector), word, Limits::ANY_WORD).await;
    let host = host.to_owned();
    let port = port.port;
    answer.map_err(|error| SecureWordError::Exchange { host, port, error })
}
