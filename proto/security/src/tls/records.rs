//! One TLS connection, without a socket: bytes in, bytes out. An idle connection holds no buffer.

use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::unbuffered::{
    ConnectionState, EncodeError, EncryptError, InsufficientSizeError, UnbufferedStatus,
};
use rustls::{ClientConfig, Error, ProtocolVersion, ServerConfig};
use std::sync::Arc;

/// Size of a record without its content.
const RECORD_OVERHEAD: usize = 64;
/// The longest content of a record.
const RECORD: usize = 16 << 10;

/// A connection as either side has it.
trait Connection {
    type Data;

    /// Received bytes that may wait for the end of a message. Messages that share a record wait together.
    const MAX_PENDING_BYTES: usize;

    fn process<'c, 'i>(
        &'c mut self,
        received: &'i mut [u8],
    ) -> UnbufferedStatus<'c, 'i, Self::Data>;

    /// Whether records wait to be encoded.
    fn has_output(&self) -> bool;
}

impl Connection for UnbufferedServerConnection {
    type Data = ServerConnectionData;

    /// A client's chain of up to 32 KB, as in Java, with its signature and the heads of the records.
    const MAX_PENDING_BYTES: usize = 36 << 10;

    fn process<'c, 'i>(
        &'c mut self,
        received: &'i mut [u8],
    ) -> UnbufferedStatus<'c, 'i, Self::Data> {
        self.process_tls_records(received)
    }

    fn has_output(&self) -> bool {
        self.wants_write()
    }
}

impl Connection for UnbufferedClientConnection {
    type Data = ClientConnectionData;

    /// A server's chain and the names of its authorities, each of up to 64 KB as in rustls.
    const MAX_PENDING_BYTES: usize = 132 << 10;

    fn process<'c, 'i>(
        &'c mut self,
        received: &'i mut [u8],
    ) -> UnbufferedStatus<'c, 'i, Self::Data> {
        self.process_tls_records(received)
    }

    fn has_output(&self) -> bool {
        self.wants_write()
    }
}

#[allow(clippy::large_enum_variant, reason = "nearly all connections are those of clients")]
enum Side {
    Server(UnbufferedServerConnection),
    /// few: those to other servers
    Client(Box<UnbufferedClientConnection>),
}

/// Content of a record to write.
#[derive(Clone, Copy)]
enum Content<'a> {
    Bytes(&'a [u8]),
    /// the end of the stream
    Close,
}

pub struct Records {
    side: Side,
    /// received bytes that are no whole record or handshake message yet
    pending: Vec<u8>,
    /// rustls gets no further bytes after an error: it would fail on the same ones again
    has_failed: bool,
}

impl std::fmt::Debug for Records {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Records").finish_non_exhaustive()
    }
}

/// Next step of a connection after it received bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Progress {
    /// the handshake needs more bytes
    Handshake,
    Open,
    /// the other side sends nothing more
    Closed,
}

impl Records {
    pub fn new(config: Arc<ServerConfig>) -> Result<Self, Error> {
        Ok(Self {
            side: Side::Server(UnbufferedServerConnection::new(config)?),
            pending: Vec::new(),
            has_failed: false,
        })
    }

    /// The side that begins, at the server with this name.
    pub(super) fn client(
        config: Arc<ClientConfig>,
        name: ServerName<'static>,
    ) -> Result<Self, Error> {
        let connection = UnbufferedClientConnection::new(config, name)?;
        Ok(Self {
            side: Side::Client(Box::new(connection)),
            pending: Vec::new(),
            has_failed: false,
        })
    }

    /// The certificates of the other side, its own first. None where it has shown none.
    pub fn peer_certificates(&self) -> &[CertificateDer<'static>] {
        let certificates = match &self.side {
            Side::Server(connection) => connection.peer_certificates(),
            Side::Client(connection) => connection.peer_certificates(),
        };
        certificates.unwrap_or_default()
    }

    pub fn protocol(&self) -> Option<ProtocolVersion> {
        match &self.side {
            Side::Server(connection) => connection.protocol_version(),
            Side::Client(connection) => connection.protocol_version(),
        }
    }

    /// Takes received bytes. What they say is added to `plain`, and what must be sent to `out`, even after an error:
    /// then it is the reason for the other side.
    pub fn receive(
        &mut self,
        received: &mut [u8],
        plain: &mut Vec<u8>,
        out: &mut Vec<u8>,
    ) -> Result<Progress, Error> {
        self.check_usable()?;
        if self.pending.is_empty() {
            let (taken, progress) = self.side.process(received, plain, out);
            self.pending = received[taken..].to_vec();
            self.has_failed = progress.is_err();
            return progress;
        }

        let mut all = std::mem::take(&mut self.pending);
        all.extend_from_slice(received);
        let (taken, progress) = self.side.process(&mut all, plain, out);
        all.drain(..taken);
        if all.is_empty() {
            // An idle connection gives its memory back.
            all = Vec::new();
        }

        self.pending = all;
        self.has_failed = progress.is_err();
        progress
    }

    fn check_usable(&self) -> Result<(), Error> {
        if self.has_failed {
            Err(Error::General("the connection has failed".to_owned()))
        } else {
            Ok(())
        }
    }

    /// Seals bytes for the other side, and adds them to `out`.
    pub fn encrypt(&mut self, content: &[u8], out: &mut Vec<u8>) -> Result<(), Error> {
        self.check_usable()?;
        self.side.write(&mut self.pending, Content::Bytes(content), out)
    }

    /// Adds the record that ends the stream to `out`.
    pub fn close(&mut self, out: &mut Vec<u8>) {
        if self.has_failed {
            return;
        }
        // A peer that is gone needs no closing record.
        let _ = self.side.write(&mut self.pending, Content::Close, out);
    }
}

impl Side {
    fn process(
        &mut self,
        bytes: &mut [u8],
        plain: &mut Vec<u8>,
        out: &mut Vec<u8>,
    ) -> (usize, Result<Progress, Error>) {
        match self {
            Self::Server(connection) => process(connection, bytes, plain, out),
            Self::Client(connection) => process(&mut **connection, bytes, plain, out),
        }
    }

    fn write(
        &mut self,
        pending: &mut [u8],
        content: Content<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        match self {
            Self::Server(connection) => write(connection, pending, content, out),
            Self::Client(connection) => write(&mut **connection, pending, content, out),
        }
    }
}

fn write(
    connection: &mut impl Connection,
    pending: &mut [u8],
    content: Content<'_>,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    loop {
        match connection.process(pending).state {
            Ok(ConnectionState::WriteTraffic(mut state)) => {
                let length = match content {
                    Content::Bytes(bytes) => bytes.len(),
                    Content::Close => 0,
                };
                let room = length + RECORD_OVERHEAD * (length / RECORD + 2);
                return append(out, room, |room| {
                    let sealed = match content {
                        Content::Bytes(bytes) => state.encrypt(bytes, room),
                        Content::Close => state.queue_close_notify(room),
                    };
                    match sealed {
                        Ok(written) => Ok(Ok(written)),
                        Err(EncryptError::InsufficientSize(size)) => Err(size),
                        Err(EncryptError::EncryptExhausted) => Ok(Err(Error::EncryptError)),
                    }
                });
            }
            Ok(ConnectionState::EncodeTlsData(mut state)) => {
                encode(out, |room| state.encode(room))?;
            }
            Ok(ConnectionState::TransmitTlsData(state)) => state.done(),
            Ok(ConnectionState::PeerClosed) => {}
            Ok(_) => return Err(Error::HandshakeNotComplete),
            Err(error) => return Err(error),
        }
    }
}

/// Number of used bytes, and the result.
fn process<C: Connection>(
    connection: &mut C,
    bytes: &mut [u8],
    plain: &mut Vec<u8>,
    out: &mut Vec<u8>,
) -> (usize, Result<Progress, Error>) {
    let mut taken = 0;
    let mut failure = None;
    loop {
        if let Some(error) = failure.take_if(|_| !connection.has_output()) {
            return (taken, Err(error));
        }

        let UnbufferedStatus { mut discard, state } = connection.process(&mut bytes[taken..]);
        let mut progress = None;
        match state {
            Ok(ConnectionState::ReadTraffic(mut state)) => {
                while let Some(record) = state.next_record() {
                    match record {
                        Ok(record) => {
                            discard += record.discard;
                            plain.extend_from_slice(record.payload);
                        }
                        Err(error) => progress = Some(Err(error)),
                    }
                }
            }
            Ok(ConnectionState::EncodeTlsData(mut state)) => {
                progress = encode(out, |room| state.encode(room)).err().map(Err);
            }
            Ok(ConnectionState::TransmitTlsData(state)) => state.done(),
            Ok(ConnectionState::WriteTraffic(_)) => progress = Some(Ok(Progress::Open)),
            Ok(ConnectionState::PeerClosed | ConnectionState::Closed) => {
                progress = Some(Ok(Progress::Closed));
            }
            Ok(_) => progress = Some(Ok(Progress::Handshake)),
            // The alert for it is encoded by the next rounds.
            Err(error) if failure.is_none() => failure = Some(error),
            Err(error) => progress = Some(Err(error)),
        }

        taken += discard;
        if let Some(progress) = progress {
            let progress = match failure {
                Some(error) => Err(error),
                None if bytes.len() - taken > C::MAX_PENDING_BYTES
                    && progress != Ok(Progress::Closed) =>
                {
                    Err(Error::General("too many bytes without a whole message".to_owned()))
                }
                None => progress,
            };
            return (taken, progress);
        }
    }
}

fn encode(
    out: &mut Vec<u8>,
    mut encode: impl FnMut(&mut [u8]) -> Result<usize, EncodeError>,
) -> Result<(), Error> {
    append(out, 1024, |room| match encode(room) {
        Ok(written) => Ok(Ok(written)),
        Err(EncodeError::InsufficientSize(size)) => Err(size),
        Err(EncodeError::AlreadyEncoded) => Ok(Ok(0)),
    })
}

/// Appends to `out`, and grows it if necessary.
fn append(
    out: &mut Vec<u8>,
    mut room: usize,
    mut write: impl FnMut(&mut [u8]) -> Result<Result<usize, Error>, InsufficientSizeError>,
) -> Result<(), Error> {
    let begin = out.len();
    loop {
        out.resize(begin + room, 0);
        match write(&mut out[begin..]) {
            Ok(written) => {
                out.truncate(begin + *written.as_ref().unwrap_or(&0));
                return written.map(drop);
            }
            Err(InsufficientSizeError { required_size }) if required_size > room => {
                room = required_size;
            }
            Err(_) => {
                out.truncate(begin);
                return Err(Error::EncryptError);
            }
        }
    }
}
