//! TLS between servers, on the election and quorum ports (Java: `QuorumX509Util`, `UnifiedServerSocket`).

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use proto_runtime::net::resolver;
use proto_security::tls::{
    Acceptor, Audience, Connector, Duplex, HostError, HostRule, Refusal, Remote, Settings, Summary,
    TlsError, Usage, is_tls,
};
use tokio::net::TcpStream;

use crate::config::{Config, PortTlsError, QuorumTls};

/// Reason for which a connection is refused. Each text continues a sentence that begins with its address.
#[derive(Debug, thiserror::Error)]
pub(super) enum PeerRefusal {
    #[error("cannot read: {0}")]
    Read(io::Error),
    #[error(
        "it speaks without TLS: set sslQuorum=true on that server, or portUnification=true here"
    )]
    PlainText,
    #[error(transparent)]
    Handshake(Refusal),
    #[error("{0} (ssl.quorum.hostnameVerification)")]
    Host(HostError),
}

/// A connection that another server has opened.
#[derive(Debug)]
pub(crate) enum Incoming {
    Socket(TcpStream),
    /// A connection that has passed the TLS, the login and the greeting of a voter's port.
    Greeted(Box<Duplex>),
}

impl Incoming {
    pub(super) fn socket(&self) -> &TcpStream {
        match self {
            Self::Socket(stream) => stream,
            Self::Greeted(stream) => stream.socket(),
        }
    }
}

#[derive(Debug)]
pub struct PeerTls {
    acceptor: Acceptor,
    connector: Connector,
    /// for servers that connect
    host_rule: Option<HostRule>,
    /// `sslQuorum`
    dials_with_tls: bool,
    /// `portUnification`
    accepts_plain_text: bool,
}

impl PeerTls {
    /// Reads the stores that the configuration names, if its ensemble has TLS.
    pub fn new(config: &Config) -> Result<Option<Self>, PortTlsError> {
        let QuorumTls {
            is_dialled,
            is_unified,
            settings,
            key_places,
            dialling,
            dialling_places,
            host_rule,
            incoming_rule,
            silence_ms,
            place,
        } = &config.quorum_tls;

        if !config.members.distributed || !(*is_dialled || *is_unified) {
            return Ok(None);
        }

        // A certificate for one direction is not judged for the other one when it is renewed.
        let name = "TLS between servers";
        let mut dialling_name = name;
        let mut accepting = Settings { audience: Audience::Peers, ..settings.clone() };
        let mut dialling = Settings { audience: Audience::Peers, ..dialling.clone() };
        if accepting.key_store != dialling.key_store {
            dialling_name = "TLS to other servers";
            accepting.audience = Audience::Clients;
            dialling.audience = Audience::Servers;
        }

        let acceptor = Acceptor::new(name, accepting, Duration::from_millis(*silence_ms), None);
        let acceptor = acceptor.map_err(|error| key_places.start_error(error, place))?;
        let connector = Connector::for_zookeeper(dialling_name, dialling, *host_rule);
        Ok(Some(Self {
            acceptor,
            connector: connector.map_err(|error| dialling_places.start_error(error, place))?,
            host_rule: *incoming_rule,
            dials_with_tls: *is_dialled,
            accepts_plain_text: *is_unified,
        }))
    }

    /// Reads the stores of a voter. As in Kafka, only the side that dials compares host names.
    pub(super) fn for_voter(settings: Settings) -> Result<Self, TlsError> {
        const SILENCE: Duration = Duration::from_secs(5);
        let name = "the controller's listener";
        let settings = Settings { audience: Audience::Peers, ..settings };
        Ok(Self {
            acceptor: Acceptor::new(name, settings.clone(), SILENCE, None)?,
            connector: Connector::new(name, settings)?,
            host_rule: None,
            dials_with_tls: true,
            accepts_plain_text: false,
        })
    }

    pub(super) fn acceptor(&self) -> &Acceptor {
        &self.acceptor
    }

    /// A line for each fault that the other servers will find in this server's certificate. `config` is read at once,
    /// and the future waits for the name service.
    pub fn certificate_warnings(config: &Config) -> impl Future<Output = Vec<String>> + use<> {
        let tls = config.quorum_tls.clone();
        let mut lines = own_warnings(&tls);
        let certificate = tls.settings.own_certificate();
        let certificate = if tls.settings.checks_names { certificate } else { None };
        let own = config.server_id.and_then(|id| config.members.quorum.server(id));
        let own = own.into_iter().flat_map(|server| &server.addresses);
        let hosts: Vec<String> = own.map(|(host, ..)| host.clone()).collect();

        async move {
            if let Some(certificate) = certificate {
                for host in &hosts {
                    let Some(address) = address_for_others(host).await else {
                        continue;
                    };
                    let remote = Remote { address, dialled: Some(host), members: &hosts };
                    let refusal = tls.host_rule.verify(&certificate, remote).await.err();
                    lines.extend(
                        refusal.map(|why| format!("the other servers refuse this one: {why}")),
                    );
                }
            }

            let with_place = |line| format!("{}: {line}", tls.place);
            lines.into_iter().map(with_place).collect()
        }
    }

    /// Has changed files read again, for as long as this server runs.
    pub fn watch_certificates(&self) {
        self.acceptor.live().spawn_reloader();
        self.connector.live().spawn_reloader();
    }

    /// Whole days until the first of this server's certificates expires.
    pub fn days_left(&self) -> Option<i64> {
        let days = [self.acceptor.live().days_left(), self.connector.live().days_left()];
        days.into_iter().flatten().min()
    }

    /// Certificates of this server.
    pub fn certificates(&self) -> Vec<Summary> {
        let mut all = self.acceptor.live().certificates();
        let mut of_dialling = self.connector.live().certificates();
        of_dialling.retain(|certificate| !all.contains(certificate));
        all.append(&mut of_dialling);
        all
    }
}

/// Judges each certificate of this server with the trust store that the opposite side of a connection uses.
fn own_warnings(tls: &QuorumTls) -> Vec<String> {
    let mut lines = Vec::new();
    for usage in tls.settings.usages_among_peers() {
        let (own, opposite) = match usage {
            Usage::Server => (&tls.settings, &tls.dialling),
            Usage::Client => (&tls.dialling, &tls.settings),
        };
        let judged = Settings { trust_store: opposite.trust_store.clone(), ..own.clone() };
        let mut found = judged.own_warnings(&[*usage]);
        found.retain(|line| !lines.contains(line));
        lines.append(&mut found);
    }
    lines
}

/// The address at which other servers find this server's host. `None` if that is not known here: Debian gives a machine's
/// own name the address 127.0.1.1.
async fn address_for_others(host: &str) -> Option<IpAddr> {
    let address = resolver::look_up(host, 0).await.ok()?.first()?.ip();
    let is_local_alias =
        address.is_loopback() && host != "localhost" && host != address.to_string();
    (!is_local_alias && !address.is_unspecified()).then_some(address)
}

/// Makes a connection to a server of what was dialled.
pub(super) async fn secure_outgoing(
    tls: Option<&PeerTls>,
    host: &str,
    stream: TcpStream,
    limit: Duration,
) -> io::Result<Duplex> {
    let Some(tls) = tls.filter(|tls| tls.dials_with_tls) else {
        return Ok(Duplex::plain(stream));
    };
    tls.connector.connect_member(host, stream, limit).await
}

/// Makes a connection of what was accepted. None when it ends without a byte.
/// `members`: the hosts of the lines `server.N`. The caller limits the time.
pub(super) async fn secure_incoming(
    tls: Option<&PeerTls>,
    members: &[String],
    stream: Incoming,
) -> Result<Option<Duplex>, PeerRefusal> {
    let stream = match stream {
        Incoming::Socket(stream) => stream,
        Incoming::Greeted(stream) => return Ok(Some(*stream)),
    };
    let Some(tls) = tls else {
        return Ok(Some(Duplex::plain(stream)));
    };

    let mut first = [0];
    match stream.peek(&mut first).await {
        Ok(1) => {}
        Ok(_) => return Ok(None),
        Err(error) => return Err(PeerRefusal::Read(error)),
    }

    if !is_tls(first[0]) {
        return if tls.accepts_plain_text {
            Ok(Some(Duplex::plain(stream)))
        } else {
            Err(PeerRefusal::PlainText)
        };
    }

    match tls.acceptor.accept(&stream).await {
        Ok(accepted) => {
            if let (Some(rule), Some(certificate)) = (tls.host_rule, accepted.certificate()) {
                let peer = stream.peer_addr();
                let remote = Remote {
                    address: peer.map_err(PeerRefusal::Read)?.ip(),
                    dialled: None,
                    members,
                };
                let verified = rule.verify(certificate, remote).await;
                verified.map_err(PeerRefusal::Host)?;
            }

            let first = accepted.first_bytes;
            Ok(Some(Duplex::plain(stream).with_records(accepted.records, &first)))
        }
        Err(Refusal::Silent) => Ok(None),
        Err(refusal) => {
            if let Refusal::Failed(_) = refusal {
                proto_security::tls::finish(&stream).await;
            }
            Err(PeerRefusal::Handshake(refusal))
        }
    }
}
