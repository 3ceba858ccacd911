//! Both sides of the exchange that begins a connection between two voters: preamble, login and greetings.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use proto_security::tls::Duplex;
use tokio::time::timeout;

use super::membership::RoleError;
use super::{Term, Voter};
use crate::extensions::greeting::{
    ANSWER, CORRELATION_ID, Channel, Greeting, Malformed, Mismatch, PREAMBLE,
};
use crate::ids::ServerId;
use crate::net::deferred_flush;
use crate::net::peer_auth::{self, OwnLoginError, PeerLoginError};

/// Reason for which a connection is not one between two voters. Each text continues a sentence that names the peer.
#[derive(Debug, thiserror::Error)]
pub(in crate::net) enum HandshakeError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("it closed the connection during the greeting: its log has the reason")]
    Closed,
    #[error("it has not answered in {} ms", .0.as_millis())]
    Timeout(Duration),
    #[error(
        "a Kafka server answers there, such as a controller of Apache Kafka, and it cannot be in one quorum with this node, \
         which does not speak KRaft"
    )]
    Kafka,
    #[error("the program that answers there is not a voter")]
    OtherProgram,
    #[error(
        "only one of the two nodes has a login on the controller's listener: give both the same security protocol"
    )]
    LoginOnOneSide,
    #[error(transparent)]
    OwnLogin(#[from] OwnLoginError),
    #[error(transparent)]
    PeerLogin(#[from] PeerLoginError),
    #[error(transparent)]
    Malformed(#[from] Malformed),
    #[error(transparent)]
    Mismatch(#[from] Mismatch),
    #[error("node {0} answers there: correct the list of voters")]
    OtherNode(i64),
    #[error("it does not lead yet")]
    NotLeading,
    #[error(transparent)]
    Role(#[from] RoleError),
}

impl HandshakeError {
    /// Whether the next attempt may succeed without a change by the operator.
    pub(super) fn is_transient(&self) -> bool {
        matches!(
            self,
            Self::Io(_)
                | Self::Closed
                | Self::Timeout(_)
                | Self::NotLeading
                | Self::Role(RoleError::Changing)
        )
    }
}

/// The channel of a voter that has connected.
#[derive(Debug)]
pub(crate) enum Greeted {
    Election,
    /// The voter follows this one's role of that number.
    Zab(Term),
}

impl Voter {
    /// Begins a connection that this voter has dialled for votes.
    pub(in crate::net) async fn open_election(
        &self,
        server: ServerId,
        stream: &mut Duplex,
        limit: Duration,
    ) -> Result<(), String> {
        let answer = self.greet(Channel::Election, server, stream, limit).await;
        answer.map(drop).map_err(|error| self.report_dial_failure(server, stream, &error))
    }

    /// Begins a connection to a leader, and joins its quorum. `is_current` says whether this voter still follows it.
    pub(in crate::net) async fn open_zab(
        &self,
        leader: ServerId,
        stream: &mut Duplex,
        limit: Duration,
        is_current: impl FnOnce() -> bool,
    ) -> Result<(), String> {
        let answer = self.greet(Channel::Zab, leader, stream, limit).await;
        let joined = answer.and_then(|answer| {
            let membership = answer.leads.ok_or(HandshakeError::NotLeading)?;
            Ok(deferred_flush::flush_and_block(|| self.follow(membership, is_current))?)
        });
        joined.map_err(|error| self.report_dial_failure(leader, stream, &error))
    }

    fn report_dial_failure(
        &self,
        server: ServerId,
        stream: &Duplex,
        error: &HandshakeError,
    ) -> String {
        let address = self.voters.get(&server.0).map_or("", String::as_str);
        let why = format!("{address}: {error}");
        if !error.is_transient() {
            let host = stream.socket().peer_addr().map_or(IpAddr::from([0; 4]), |at| at.ip());
            let line = format!("Node {server} does not count as a voter");
            self.warn(&self.outgoing_warnings, host, &line, &why);
        }
        why
    }

    async fn greet(
        &self,
        channel: Channel,
        server: ServerId,
        stream: &mut Duplex,
        limit: Duration,
    ) -> Result<Greeting, HandshakeError> {
        let exchange = async {
            stream.write_all(PREAMBLE).await?;
            let requires_login = read_answer(stream).await?;
            if requires_login != self.logins.is_some() {
                return Err(HandshakeError::LoginOnOneSide);
            }
            peer_auth::log_in(self.logins.as_deref(), "", stream, limit).await?;

            let own = self.own_greeting(channel)?;
            stream.write_all(&own.encode()).await?;
            let other = read_greeting(stream, BytesMut::new()).await?;
            self.check(&own, &other)?;
            if other.node != server.0 {
                return Err(HandshakeError::OtherNode(other.node));
            }
            Ok(other)
        };
        timeout(limit, exchange).await.unwrap_or(Err(HandshakeError::Timeout(limit)))
    }

    /// Answers a peer that has sent the preamble. `buffer` has the bytes after it. The caller limits the time.
    pub(super) async fn answer(
        &self,
        stream: &mut Duplex,
        mut buffer: BytesMut,
    ) -> Result<Greeted, HandshakeError> {
        let requires_login = u8::from(self.logins.is_some());
        stream.write_all(&[&ANSWER[..], &[requires_login]].concat()).await?;
        peer_auth::accept_login(self.logins.as_deref(), Vec::new(), stream, &mut buffer).await?;

        let other = read_greeting(stream, buffer).await?;
        let mut own = self.own_greeting(other.channel)?;
        let leading = if other.channel == Channel::Zab { self.leading() } else { None };
        own.leads = leading.map(|(_, membership)| membership);
        let checked = self.check(&own, &other);

        // A refused voter gets a greeting too, so that it logs the reason. It does not get the key.
        if checked.is_err() {
            own.data_of = own.leads.take().map(|membership| membership.quorum).or(own.data_of);
        }
        stream.write_all(&own.encode()).await?;
        checked?;

        match (other.channel, leading) {
            (Channel::Election, _) => Ok(Greeted::Election),
            (Channel::Zab, Some((term, _))) => Ok(Greeted::Zab(term)),
            (Channel::Zab, None) => Err(HandshakeError::NotLeading),
        }
    }

    fn own_greeting(&self, channel: Channel) -> Result<Greeting, RoleError> {
        let history = self.history()?;
        Ok(Greeting {
            channel,
            node: self.me.0,
            cluster_id: self.cluster_id.clone(),
            voters: self.voters.clone(),
            data_of: history.data_of,
            epoch: history.epoch.0,
            leads: None,
        })
    }

    /// Compares two greetings. The connection for votes may be older than a voter's data, so a refusal ends that one too.
    fn check(&self, own: &Greeting, other: &Greeting) -> Result<(), Mismatch> {
        let checked = own.check(other);
        if checked == Err(Mismatch::OtherQuorum)
            && let Some(core) = self.core()
        {
            core.disconnect_election(ServerId(other.node));
        }
        checked
    }
}

async fn read_more(stream: &mut Duplex, buffer: &mut BytesMut) -> Result<(), HandshakeError> {
    match stream.read_buf(buffer).await? {
        0 => Err(HandshakeError::Closed),
        _ => Ok(()),
    }
}

/// Reads the answer to the preamble, and returns whether the other voter requires a login.
async fn read_answer(stream: &mut Duplex) -> Result<bool, HandshakeError> {
    let mut buffer = BytesMut::new();
    while buffer.len() <= ANSWER.len() {
        read_more(stream, &mut buffer).await?;
    }
    if buffer[4..].starts_with(CORRELATION_ID) {
        return Err(HandshakeError::Kafka);
    }
    if !buffer.starts_with(ANSWER) {
        return Err(HandshakeError::OtherProgram);
    }

    buffer.advance(ANSWER.len());
    let requires_login = buffer.get_u8() != 0;
    stream.unread(&buffer);
    Ok(requires_login)
}

/// `buffer` has the bytes that were read already. Those after the greeting stay in the stream.
async fn read_greeting(
    stream: &mut Duplex,
    mut buffer: BytesMut,
) -> Result<Greeting, HandshakeError> {
    loop {
        if let Some(greeting) = Greeting::decode(&mut buffer)? {
            stream.unread(&buffer);
            return Ok(greeting);
        }
        read_more(stream, &mut buffer).await?;
    }
}
