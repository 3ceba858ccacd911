//! The writing half of a connection, with TLS or without. Any thread may write; none waits for the socket.

use std::cell::RefCell;
use std::io::{self, IoSlice};

use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::net::tcp::OwnedWriteHalf;

use super::records::{Progress, Records};

/// Bytes sealed by one call.
const MAX_SEALED: usize = 64 << 10;

thread_local! {
    /// Plain bytes on their way, of all connections of a thread.
    static PLAIN: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

#[derive(Debug)]
pub enum Wire {
    Plain(OwnedWriteHalf),
    Tls(Box<TlsWire>),
}

#[derive(Debug)]
pub struct TlsWire {
    socket: OwnedWriteHalf,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    records: Box<Records>,
    /// sealed bytes that the socket has not taken
    sealed: Vec<u8>,
    /// of these
    written: usize,
    /// Bytes that were sealed and not counted as written: the caller gives them again, and so comes back until the
    /// socket has taken everything.
    uncounted: usize,
}

/// Type of received bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Received {
    Bytes,
    /// a part of a record, or one that is for TLS alone
    Nothing,
    End,
}

impl Wire {
    pub fn tls(socket: OwnedWriteHalf, records: Box<Records>) -> Self {
        Self::Tls(Box::new(TlsWire {
            socket,
            state: Mutex::new(State { records, sealed: Vec::new(), written: 0, uncounted: 0 }),
        }))
    }

    pub fn socket(&self) -> &OwnedWriteHalf {
        match self {
            Self::Plain(socket) => socket,
            Self::Tls(tls) => &tls.socket,
        }
    }

    pub async fn writable(&self) -> io::Result<()> {
        self.socket().writable().await
    }

    /// Writes what the socket takes now. Bytes that are not counted must be given again.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.try_write(bytes),
            Self::Tls(tls) => tls.try_write(bytes),
        }
    }

    pub fn try_write_vectored(&self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        match self {
            Self::Plain(socket) => socket.try_write_vectored(pieces),
            Self::Tls(tls) => PLAIN.with_borrow_mut(|plain| {
                plain.clear();
                for piece in pieces {
                    let room = MAX_SEALED - plain.len();
                    plain.extend_from_slice(&piece[..piece.len().min(room)]);
                }
                tls.try_write(plain)
            }),
        }
    }

    /// Ends the stream of this side: the other one sees that nothing was cut off.
    pub fn shut_down(&self) {
        if let Self::Tls(tls) = self {
            let mut state = tls.lock();
            let State { records, sealed, .. } = &mut *state;
            records.close(sealed);
            // A socket that is full or broken has more to lose than this.
            let _ = state.write_to(&tls.socket);
        }
        let _ = socket2::SockRef::from(self.socket().as_ref()).shutdown(std::net::Shutdown::Write);
    }
}

impl TlsWire {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Opens received bytes and gives what they say to `take`.
    pub fn receive(&self, received: &mut [u8], take: impl FnOnce(&[u8])) -> io::Result<Received> {
        PLAIN.with_borrow_mut(|plain| {
            plain.clear();
            let progress = {
                let mut state = self.lock();
                let State { records, sealed, .. } = &mut *state;
                let progress = records.receive(received, plain, sealed);
                // An answer of TLS itself, or the reason of an error.
                if !state.sealed.is_empty() {
                    let _ = state.write_to(&self.socket);
                }
                progress
            };

            match progress {
                Err(error) => return Err(io::Error::new(io::ErrorKind::InvalidData, error)),
                Ok(Progress::Closed) if plain.is_empty() => return Ok(Received::End),
                Ok(_) if plain.is_empty() => return Ok(Received::Nothing),
                Ok(_) => {}
            }

            take(plain);
            Ok(Received::Bytes)
        })
    }

    fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        let mut state = self.lock();
        if !state.write_to(&self.socket)? {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        if state.uncounted > 0 {
            return Ok(std::mem::take(&mut state.uncounted).min(bytes.len()));
        }

        let bytes = &bytes[..bytes.len().min(MAX_SEALED)];
        let State { records, sealed, .. } = &mut *state;
        records.encrypt(bytes, sealed).map_err(io::Error::other)?;
        if state.write_to(&self.socket)? {
            return Ok(bytes.len());
        }

        state.uncounted = 1;
        Ok(bytes.len() - 1)
    }
}

impl State {
    /// Whether the socket has taken everything that was sealed.
    fn write_to(&mut self, socket: &OwnedWriteHalf) -> io::Result<bool> {
        while self.written < self.sealed.len() {
            match socket.try_write(&self.sealed[self.written..]) {
                Ok(count) => self.written += count,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }

        // An idle connection holds no buffer.
        self.sealed = Vec::new();
        self.written = 0;
        Ok(true)
    }
}
