//! Bodies of requests and responses. Long content is never in memory as a whole. A peer loses its connection if it does not
//! read for the idle time, or sends too slowly.

use std::io::{self, Read};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use tokio::sync::mpsc;

use super::connection_slots::{Presence, Visit};

/// Bytes that are read from a source at a time.
const CHUNK_BYTES: usize = 64 << 10;
/// Pieces that wait for the socket.
const PIECES: usize = 2;

/// Minimum average rate of a request's body, in bytes a second, after the idle time.
const MIN_BYTES_PER_SECOND: u64 = 1024;

/// The body of a request, which has yet to be read.
#[derive(Debug)]
pub struct RequestBody {
    incoming: Incoming,
    idle: Duration,
    from: Presence,
    began: Instant,
    bytes: u64,
}

impl RequestBody {
    pub(super) fn new(incoming: Incoming, idle: Duration, from: &Presence) -> Self {
        Self { incoming, idle, from: from.clone(), began: Instant::now(), bytes: 0 }
    }

    /// The length that its headers announce.
    pub fn length(&self) -> Option<u64> {
        self.incoming.size_hint().exact()
    }

    /// The next piece; `None` behind the last one.
    pub async fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        loop {
            let waits = self.from.idle_guard();
            let frame = tokio::time::timeout(self.idle, self.incoming.frame()).await;
            drop(waits);
            let Some(frame) = frame.map_err(|_| io::ErrorKind::TimedOut)? else {
                return Ok(None);
            };

            // Trailers are ignored.
            if let Ok(data) = frame.map_err(io::Error::other)?.into_data() {
                self.bytes += data.len() as u64;
                self.check_min_rate()?;
                return Ok(Some(data));
            }
        }
    }
}

impl RequestBody {
    fn check_min_rate(&self) -> io::Result<()> {
        let took = self.began.elapsed();
        if took > self.idle && self.bytes < took.as_secs().max(1) * MIN_BYTES_PER_SECOND {
            let why = format!("it comes slower than {MIN_BYTES_PER_SECOND} bytes a second");
            return Err(io::Error::new(io::ErrorKind::TimedOut, why));
        }
        Ok(())
    }
}

/// The body of a response.
pub enum Content {
    Bytes(Bytes),
    /// Read on a thread of its own as fast as the other side takes it.
    Stream {
        length: u64,
        source: Box<dyn Read + Send>,
    },
}

impl std::fmt::Debug for Content {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Bytes(bytes) => write!(f, "{} bytes", bytes.len()),
            Self::Stream { length, .. } => write!(f, "a stream of {length} bytes"),
        }
    }
}

/// A response's body on its way, as hyper takes it.
#[derive(Debug)]
pub(super) struct Outgoing {
    left: u64,
    whole: Option<Bytes>,
    pieces: Option<mpsc::Receiver<io::Result<Bytes>>>,
    /// of content that lies here; that of a stream is with its reader
    _visit: Option<Visit>,
}

impl Outgoing {
    pub(super) fn new(content: Content, visit: Visit, idle: Duration) -> Self {
        match content {
            Content::Bytes(bytes) => Self {
                left: bytes.len() as u64,
                whole: Some(bytes).filter(|bytes| !bytes.is_empty()),
                pieces: None,
                _visit: Some(visit),
            },
            Content::Stream { length, source } => {
                let (give, pieces) = mpsc::channel(PIECES);
                let runtime = tokio::runtime::Handle::current();
                tokio::task::spawn_blocking(move || {
                    send_chunks(source, length, &visit, &runtime, &give, idle);
                });
                Self { left: length, whole: None, pieces: Some(pieces), _visit: None }
            }
        }
    }
}

fn send_chunks(
    source: Box<dyn Read + Send>,
    length: u64,
    visit: &Visit,
    runtime: &tokio::runtime::Handle,
    give: &mpsc::Sender<io::Result<Bytes>>,
    idle: Duration,
) {
    let mut source = source.take(length);
    loop {
        let mut piece = vec![0; CHUNK_BYTES];
        let piece = match source.read(&mut piece) {
            Ok(0) => return,
            Ok(n) => {
                piece.truncate(n);
                Ok(piece.into())
            }
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Err(error) => Err(error),
        };

        let failed = piece.is_err();
        let waits = visit.presence().idle_guard();
        let given = runtime.block_on(tokio::time::timeout(idle, give.send(piece)));
        drop(waits);

        match given {
            Ok(Ok(())) if !failed => {}
            // the connection is gone, or the source is
            Ok(_) => return,
            Err(_) => return visit.end_connection(),
        }
    }
}

impl Body for Outgoing {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        let piece = match &mut self.pieces {
            None => self.whole.take().map(Ok),
            Some(pieces) => match pieces.poll_recv(cx) {
                Poll::Pending => return Poll::Pending,
                Poll::Ready(None) if self.left > 0 => {
                    Some(Err(io::ErrorKind::UnexpectedEof.into()))
                }
                Poll::Ready(piece) => piece,
            },
        };
        if let Some(Ok(bytes)) = &piece {
            self.left = self.left.saturating_sub(bytes.len() as u64);
        }
        Poll::Ready(piece.map(|piece| piece.map(Frame::data)))
    }

    fn is_end_stream(&self) -> bool {
        self.left == 0
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.left)
    }
}
