//! An accepted connection as hyper reads and writes it, with TLS or without (Java: `UnifiedConnectionFactory`).

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use proto_runtime::metrics::Counter;
use proto_security::tls::{Acceptor, Received, Refusal, Wire, finish, is_tls};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;

/// Sealed bytes that one call reads.
const READ_BYTES: usize = 16 << 10;

/// TLS on a port.
#[derive(Debug)]
pub struct Https {
    pub acceptor: Acceptor,
    /// `Some`: the port serves plain text too, and counts those connections here
    pub plain_connections: Option<Arc<Counter>>,
}

#[derive(Debug)]
pub(super) struct Socket {
    read: OwnedReadHalf,
    write: Wire,
    /// decrypted bytes that hyper has not read yet
    opened: BytesMut,
    /// subject of the client's certificate
    pub(super) subject: Option<String>,
}

impl Socket {
    /// Does the handshake, if the port and the client have TLS. Returns `None` for a client that is refused or silent.
    pub(super) async fn accept(
        stream: TcpStream,
        peer: SocketAddr,
        https: Option<&Https>,
        idle: Duration,
    ) -> Option<Self> {
        let Some(https) = https else {
            return Some(Self::plain(stream));
        };

        if let Some(plain_connections) = &https.plain_connections {
            let mut first = [0];
            let peeked = tokio::time::timeout(idle, stream.peek(&mut first)).await;
            if !matches!(peeked, Ok(Ok(1))) {
                return None;
            }
            if !is_tls(first[0]) {
                plain_connections.add(1);
                return Some(Self::plain(stream));
            }
        }

        let why = match https.acceptor.accept(&stream).await {
            Ok(accepted) => {
                // The handshake and the response are several small writes.
                let _ = stream.set_nodelay(true);
                let (read, write) = stream.into_split();
                return Some(Self {
                    read,
                    write: Wire::tls(write, accepted.records),
                    opened: accepted.first_bytes.as_slice().into(),
                    subject: accepted.subject,
                });
            }
            Err(Refusal::Silent) => return None,
            Err(refusal) => refusal.to_string(),
        };

        if https.acceptor.may_complain(peer, &why) {
            let port = stream.local_addr().map_or(0, |address| address.port());
            tracing::warn!("Closing the HTTPS connection of {peer} to port {port}: {why}");
        }

        finish(&stream).await;
        None
    }

    fn plain(stream: TcpStream) -> Self {
        let (read, write) = stream.into_split();
        Self { read, write: Wire::Plain(write), opened: BytesMut::new(), subject: None }
    }

    pub(super) fn is_tls(&self) -> bool {
        matches!(self.write, Wire::Tls(_))
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Wire::Tls(tls) = &this.write else {
            return Pin::new(&mut this.read).poll_read(cx, buffer);
        };

        while this.opened.is_empty() {
            ready!(this.read.as_ref().poll_read_ready(cx))?;
            let mut sealed = [0; READ_BYTES];
            let received = match this.read.try_read(&mut sealed) {
                Ok(0) => Received::End,
                Ok(count) => tls.receive(&mut sealed[..count], |plain| {
                    this.opened.extend_from_slice(plain);
                })?,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => Received::Nothing,
                Err(error) => return Poll::Ready(Err(error)),
            };
            if received == Received::End {
                return Poll::Ready(Ok(()));
            }
        }

        let count = this.opened.len().min(buffer.remaining());
        buffer.put_slice(&this.opened[..count]);
        this.opened.advance(count);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.read.as_ref().poll_write_ready(cx))?;
            match self.write.try_write(bytes) {
                // The last sealed byte counts only when the socket has taken it.
                Ok(0) if !bytes.is_empty() => {}
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.write.shut_down();
        Poll::Ready(Ok(()))
    }
}
