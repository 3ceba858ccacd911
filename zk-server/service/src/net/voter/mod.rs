//! The voter of a Kafka node (`voter.clusterId`). Clients, elections and ZAB share its one port, with one TLS and one set of
//! users. After a greeting, each connection goes to the code that serves its channel on any other server.
//!
//! | module | what it is |
//! | --- | --- |
//! | [`port`] | finds the channel of each connection |
//! | `handshake` | both sides of the exchange in `crate::extensions::greeting` |
//! | `membership` | the quorum that this voter's data belongs to |
//!
//! - The preamble of a voter is a valid Kafka request. Apache's controller answers it, so one exchange identifies it, also behind
//!   TLS.
//! - The login comes before the greeting that names the channel. So elections and ZAB cannot differ in their protection.
//! - The limits of clients apply only to identified connections, so clients cannot keep voters apart.
//! - Server ids are node ids. A session id has one byte for its server, which is the voter's position in the list.
//! - A client resumes a session before it logs in, and Java's session passwords follow from the ids. So voters compute them with
//!   a secret key, which learners take from their leader.

mod handshake;
mod membership;
pub mod port;

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};

use proto::quorum::{Address, QuorumServer};
use proto_runtime::sync::Mutex;
use proto_security::kafka::principal_rules::{MappingRuleError, PrincipalRules};
use proto_security::tls::TlsError;

use crate::config::{Config, QuorumAuth, VoterConfig};
use crate::ids::{Membership, ServerId};
use crate::net::Member;
use crate::net::peer_tls::PeerTls;
use crate::net::pending_handshakes::HostWarnings;
use crate::store::{self, StoreError};

pub(crate) use handshake::Greeted;
pub(crate) use membership::Term;

/// Reason for which a voter does not start.
#[derive(Debug, thiserror::Error)]
pub enum VoterError {
    #[error("TLS of the controller's listener: {0}.")]
    Tls(#[from] TlsError),
    #[error("ssl.principal.mapping.rules: {0}.")]
    Rules(#[from] MappingRuleError),
    #[error("{0}.")]
    Store(#[from] StoreError),
    #[error("the system gives no random bytes: {0}.")]
    NoRandomness(getrandom::Error),
}

#[derive(Debug)]
pub struct Voter {
    me: ServerId,
    cluster_id: String,
    /// `HOST:PORT` by node id
    voters: BTreeMap<i64, String>,
    tls: Option<Arc<PeerTls>>,
    /// `None`: a certificate does not name a user
    rules: Option<PrincipalRules>,
    /// users of certificates that may use the port; `None`: any
    allowed_users: Option<Vec<String>>,
    logins: Option<Arc<QuorumAuth>>,
    data_dir: PathBuf,
    /// the content of the file. It is locked before the core, and during a write
    stored: Mutex<Option<Membership>>,
    /// No other lock is taken while this one is held.
    leadership: Mutex<membership::Leadership>,
    core: OnceLock<Weak<dyn Member>>,
    incoming_warnings: HostWarnings,
    outgoing_warnings: HostWarnings,
}

impl Voter {
    /// Reads the key stores and the file `membership`.
    pub fn new(config: &Config, voter: &VoterConfig) -> Result<Self, VoterError> {
        let address_of = |server: &QuorumServer| {
            let (host, port, _) = server.addresses.first()?;
            Some((server.id, Address { host: host.clone(), port: *port }.to_string()))
        };
        let tls = voter.tls.clone().map(PeerTls::for_voter).transpose()?;
        let users = voter.certificate_users.as_ref();
        Ok(Self {
            me: ServerId(config.server_id.unwrap_or_default()),
            cluster_id: voter.cluster_id.clone(),
            voters: config.members.quorum.servers.iter().filter_map(address_of).collect(),
            tls: tls.map(Arc::new),
            rules: users.map(|users| PrincipalRules::parse(&users.rules)).transpose()?,
            allowed_users: users.and_then(|users| users.allowed.clone()),
            logins: voter.logins.clone(),
            data_dir: config.data_dir.clone(),
            stored: Mutex::new(store::membership::read(&config.data_dir)?),
            leadership: Mutex::default(),
            core: OnceLock::new(),
            incoming_warnings: HostWarnings::default(),
            outgoing_warnings: HostWarnings::default(),
        })
    }

    pub fn attach_core(&self, core: Weak<dyn Member>) {
        let _ = self.core.set(core);
    }

    /// The TLS of the port, and of connections to other voters.
    pub fn tls(&self) -> Option<&Arc<PeerTls>> {
        self.tls.as_ref()
    }

    fn core(&self) -> Option<Arc<dyn Member>> {
        self.core.get().and_then(Weak::upgrade)
    }

    /// Logs why a peer's connection is closed, at most once a minute for a host and a reason.
    pub(crate) fn warn_of_peer(&self, peer: SocketAddr, why: &str) {
        let line = format!("Closing the connection of {peer} on the controller's port");
        self.warn(&self.incoming_warnings, peer.ip(), &line, why);
    }

    fn warn(&self, warnings: &HostWarnings, host: IpAddr, line: &str, why: &str) {
        if let Some(core) = self.core() {
            warnings.warn(host, core.now().mono_us, line, why);
        }
    }
}
