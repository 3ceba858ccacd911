//! The TLS side of one connection: opens what its socket has received, and seals what is to be written. An idle
//! connection holds no buffer.

use std::cell::RefCell;
use std::io;

use proto_security::tls::{Progress, Records};
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::buffers::ReadBuffer;

/// Bytes that one call reads from a socket.
const MAX_READ_BYTES: usize = 64 << 10;

thread_local! {
    /// Received bytes on their way, and opened ones, of all connections of a thread.
    static BUFFERS: RefCell<(Vec<u8>, Vec<u8>)> = const { RefCell::new((Vec::new(), Vec::new())) };
}

pub(super) struct Tls {
    records: Box<Records>,
    /// for the socket
    sealed: Vec<u8>,
    /// bytes of these that the socket has taken
    written: usize,
    /// the client sends nothing more
    has_ended: bool,
}

impl Tls {
    pub(super) fn new(records: Box<Records>) -> Self {
        Self { records, sealed: Vec::new(), written: 0, has_ended: false }
    }

    /// Reads once, and puts what the bytes say into `buffer`. Returns the number of received bytes, 0 at the end of the
    /// stream. All that was received is opened: nothing waits here for a next call.
    pub(super) fn read(
        &mut self,
        stream: &TcpStream,
        buffer: &mut ReadBuffer,
    ) -> io::Result<usize> {
        if self.has_ended {
            return Ok(0);
        }

        BUFFERS.with_borrow_mut(|(received, plain)| {
            received.resize(MAX_READ_BYTES, 0);
            plain.clear();
            let mut got = 0;
            let read = stream.try_io(Interest::READABLE, || {
                got = stream.try_read(received)?;
                // a short read has emptied the socket
                if (1..MAX_READ_BYTES).contains(&got) {
                    Err(io::ErrorKind::WouldBlock.into())
                } else {
                    Ok(())
                }
            });

            if got == 0 {
                return read.map(|()| 0);
            }

            let progress = self.records.receive(&mut received[..got], plain, &mut self.sealed);
            // an answer of TLS itself, or the reason of an error
            self.flush(stream)?;
            let progress = progress.map_err(|e| io::Error::new(io::ErrorKind::InvalidData, e))?;
            self.has_ended = progress == Progress::Closed;
            if self.has_ended && plain.is_empty() {
                return Ok(0);
            }

            buffer.make_room(plain.len());
            buffer.bytes.extend_from_slice(plain);
            Ok(got)
        })
    }

    /// Adds the records of these bytes to what the socket is to take.
    pub(super) fn encrypt(&mut self, plain: &[u8]) -> io::Result<()> {
        let sealed = self.records.encrypt(plain, &mut self.sealed);
        sealed.map_err(io::Error::other)
    }

    /// Writes what the socket takes. Whether it has taken everything.
    pub(super) fn flush(&mut self, stream: &TcpStream) -> io::Result<bool> {
        while !self.is_flushed() {
            match stream.try_write(&self.sealed[self.written..]) {
                Ok(written) => self.written += written,
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(false),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        self.sealed = Vec::new();
        self.written = 0;
        Ok(true)
    }

    pub(super) fn is_flushed(&self) -> bool {
        self.written == self.sealed.len()
    }

    /// Ends the stream: the client sees that nothing was cut off.
    pub(super) fn close(&mut self, stream: &TcpStream) {
        self.records.close(&mut self.sealed);
        // a socket that is full or broken has more to lose
        let _ = self.flush(stream);
    }
}
