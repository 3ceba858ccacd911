//! A client's side: connections to servers, with the certificates as they are now.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::BytesMut;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{AlertDescription, ClientConfig, Error};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::duplex::Duplex;
use super::error::TlsError;
use super::host::{HostError, HostRule, Remote};
use super::pkix::Usage;
use super::records::{Progress, Records};
use super::reload::Live;
use super::settings::Settings;
use super::verify::Untrusted;
use crate::SharedError;

/// Failure of a handshake. Callers get it inside an [`io::Error`], whose kind `InvalidData` means that a retry fails too.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
    #[error("{host} is no host name that TLS can check")]
    HostName { host: String },
    #[error("no TLS handshake in {} ms", .0.as_millis())]
    Timeout(Duration),
    #[error("the server is not trusted: {0}")]
    Untrusted(Untrusted),
    #[error("the server is not trusted: {0}")]
    OtherHost(HostError),
    #[error("the server does not speak TLS on this port: use the one that it has for TLS")]
    NotTls,
    #[error("the server refused the connection ({0:?}): its log has the reason")]
    Alert(AlertDescription),
    #[error(
        "the server closed the connection during the TLS handshake: it does not speak TLS on this port, or its log has \
         the reason"
    )]
    Closed,
}

#[derive(Debug)]
pub struct Connector {
    live: Arc<Live<ClientConfig>>,
    /// takes the place of the handshake's own comparison of names
    host_rule: Option<HostRule>,
}

impl Connector {
    /// Reads the stores. `name` begins log lines.
    pub fn new(name: impl Into<String>, settings: Settings) -> Result<Self, TlsError> {
        Ok(Self {
            live: Arc::new(Live::new(name, settings, Settings::client_config)?),
            host_rule: None,
        })
    }

    /// As [`Self::new`], for connections to ZooKeeper: if the settings check names, they do so by this rule.
    pub fn for_zookeeper(
        name: impl Into<String>,
        mut settings: Settings,
        rule: HostRule,
    ) -> Result<Self, TlsError> {
        let host_rule = std::mem::take(&mut settings.checks_names).then_some(rule);
        Ok(Self { host_rule, ..Self::new(name, settings)? })
    }

    /// The settings and certificates. [`Live::spawn_reloader`] keeps them up to date.
    pub fn live(&self) -> &Arc<Live<ClientConfig>> {
        &self.live
    }

    /// Does the handshake with a server that was called by the name `host`. The caller limits the time.
    pub async fn connect(&self, host: &str, stream: TcpStream) -> io::Result<Stream> {
        let name = server_name(host)?;
        let address = stream.peer_addr()?.ip();
        let connector = TlsConnector::from(self.live.config());
        let connected = connector.connect(name, stream).await;
        let stream = Box::new(connected.map_err(explain_error)?);
        let remote = Remote { address, dialled: Some(host), members: &[] };
        let chain = stream.get_ref().1.peer_certificates();
        self.verify_server(chain.unwrap_or_default(), remote).await?;
        Ok(Stream::Tls(stream))
    }

    /// Does the checks that may wait for the network: revocation, and the host.
    async fn verify_server(
        &self,
        chain: &[CertificateDer<'static>],
        remote: Remote<'_>,
    ) -> io::Result<()> {
        let checked = self.live.check_revocation(chain, Usage::Server).await;
        checked
            .map_err(|error| explain_error(io::Error::new(io::ErrorKind::InvalidData, error)))?;
        let verified = match (self.host_rule, chain.first()) {
            (None, _) => Ok(()),
            (Some(rule), Some(certificate)) => rule.verify(certificate, remote).await,
            (Some(_), None) => Err(HostError::NoCertificate),
        };
        verified
            .map_err(|why| io::Error::new(io::ErrorKind::InvalidData, ConnectError::OtherHost(why)))
    }

    /// Does the handshake as [`Self::connect`], for a connection that any thread may write. The server is a member of an
    /// ensemble. `limit` is the time for the handshake, without the lookups of names.
    pub async fn connect_member(
        &self,
        host: &str,
        stream: TcpStream,
        limit: Duration,
    ) -> io::Result<Duplex> {
        let remote = Remote {
            address: stream.peer_addr()?.ip(),
            dialled: Some(host),
            members: &[host.to_owned()],
        };
        let mut socket = Duplex::plain(stream);
        let Ok(done) = timeout(limit, self.handshake(host, &mut socket)).await else {
            return Err(io::Error::new(io::ErrorKind::TimedOut, ConnectError::Timeout(limit)));
        };

        let (records, first_bytes) = done?;
        self.verify_server(records.peer_certificates(), remote).await?;
        Ok(socket.with_records(records, &first_bytes))
    }

    /// Returns the open connection, and the bytes that arrived behind the handshake.
    async fn handshake(
        &self,
        host: &str,
        socket: &mut Duplex,
    ) -> io::Result<(Box<Records>, Vec<u8>)> {
        let broken = |error| explain_error(io::Error::new(io::ErrorKind::InvalidData, error));
        let records = Records::client(self.live.config(), server_name(host)?);
        let mut records = Box::new(records.map_err(broken)?);
        let mut received = BytesMut::new();
        loop {
            let mut plain = Vec::new();
            let mut out = Vec::new();
            let progress = records.receive(&mut received, &mut plain, &mut out);

            // After an error it is the reason for the other side.
            let sent = socket.write_all(&out).await;
            match progress.map_err(broken)? {
                Progress::Handshake => sent?,
                Progress::Open => {
                    sent?;
                    return Ok((records, plain));
                }
                Progress::Closed => return Err(explain_error(io::ErrorKind::UnexpectedEof.into())),
            }

            received.clear();
            if socket.read_buf(&mut received).await? == 0 {
                return Err(explain_error(io::ErrorKind::UnexpectedEof.into()));
            }
        }
    }
}

fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    ServerName::try_from(bare.to_owned())
        .map_err(|_| io::Error::other(ConnectError::HostName { host: host.to_owned() }))
}

fn explain_error(error: io::Error) -> io::Error {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<Error>());
    let why = match cause {
        Some(cause @ Error::InvalidCertificate(_)) => {
            Untrusted::find_in(cause).map(ConnectError::Untrusted)
        }
        Some(Error::InvalidMessage(_)) => Some(ConnectError::NotTls),
        Some(Error::AlertReceived(alert)) => Some(ConnectError::Alert(*alert)),
        _ => (error.kind() == io::ErrorKind::UnexpectedEof).then_some(ConnectError::Closed),
    };
    match why {
        Some(why) => io::Error::new(error.kind(), why),
        None => error,
    }
}

fn find_cause(error: &io::Error) -> Option<&ConnectError> {
    let inner = error.get_ref()?;
    match inner.downcast_ref::<SharedError>() {
        Some(shared) => find_cause(shared.as_io()?),
        None => inner.downcast_ref(),
    }
}

/// Whether the server has ended the handshake. The text of such an error refers to the server's log.
pub fn is_ended_by_server(error: &io::Error) -> bool {
    matches!(find_cause(error), Some(ConnectError::Alert(_) | ConnectError::Closed))
}

/// Whether one side of a connection has refused the certificate of the other.
pub fn is_certificate_error(error: &io::Error) -> bool {
    match find_cause(error) {
        Some(ConnectError::Untrusted(_) | ConnectError::OtherHost(_)) => true,
        Some(ConnectError::Alert(alert)) => matches!(
            alert,
            AlertDescription::BadCertificate
                | AlertDescription::UnsupportedCertificate
                | AlertDescription::CertificateRevoked
                | AlertDescription::CertificateExpired
                | AlertDescription::CertificateUnknown
                | AlertDescription::CertificateRequired
                | AlertDescription::UnknownCA
        ),
        _ => false,
    }
}

/// A connection to a server, with TLS or without.
#[derive(Debug)]
pub enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Stream {
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.socket().peer_addr()
    }

    pub fn socket(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Tls(stream) => match Pin::new(stream).poll_read(context, buffer) {
                Poll::Ready(Err(error)) => Poll::Ready(Err(explain_error(error))),
                ready => ready,
            },
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(context, bytes),
            Self::Tls(stream) => Pin::new(stream).poll_write(context, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(context),
            Self::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cause_of_a_failure_is_known_by_its_type() {
        let alert = |alert| explain_error(io::Error::other(Error::AlertReceived(alert)));
        let shared = io::Error::other(SharedError::new(alert(AlertDescription::UnknownCA)));
        assert!(is_certificate_error(&shared));
        let old = alert(AlertDescription::ProtocolVersion);
        assert!(is_ended_by_server(&old) && !is_certificate_error(&old));
        assert!(!is_certificate_error(&io::Error::other("certificate")));
    }
}
