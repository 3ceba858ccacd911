//! Both halves of a connection, with TLS or without, as one task reads and writes them.

use std::cell::RefCell;
use std::io;

use bytes::BytesMut;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;

use super::records::Records;
use super::wire::{Received, Wire};

/// Bytes read by one call.
const READ: usize = 64 << 10;

thread_local! {
    /// Sealed bytes, of all connections of a thread.
    static SEALED: RefCell<Vec<u8>> = RefCell::new(vec![0; READ]);
}

/// A connection that is not shared yet.
#[derive(Debug)]
pub struct Duplex {
    read: OwnedReadHalf,
    write: Wire,
    /// what came with the handshake
    first: BytesMut,
}

impl Duplex {
    pub fn plain(stream: TcpStream) -> Self {
        let (read, write) = stream.into_split();
        Self { read, write: Wire::Plain(write), first: BytesMut::new() }
    }

    /// Turns TLS on, whose handshake is done. `first` came behind it.
    pub fn with_records(self, records: Box<Records>, first: &[u8]) -> Self {
        let write = match self.write {
            Wire::Plain(socket) => Wire::tls(socket, records),
            tls @ Wire::Tls(_) => tls,
        };
        Self { write, first: first.into(), ..self }
    }

    pub fn socket(&self) -> &TcpStream {
        self.write.socket().as_ref()
    }

    /// Adds what comes next to `buffer`, and gives its length: 0 at the end.
    pub async fn read_buf(&mut self, buffer: &mut BytesMut) -> io::Result<usize> {
        if !self.first.is_empty() {
            buffer.extend_from_slice(&self.first);
            return Ok(std::mem::take(&mut self.first).len());
        }
        read_buf(&mut self.read, &self.write, buffer).await
    }

    /// Gives bytes back, which are read again next.
    pub fn unread(&mut self, bytes: &[u8]) {
        let rest = std::mem::replace(&mut self.first, bytes.into());
        self.first.extend_from_slice(&rest);
    }

    pub async fn write_all(&self, bytes: &[u8]) -> io::Result<()> {
        write_all(&self.write, bytes).await
    }

    /// The halves, after all that came with the handshake was added to `buffer`.
    pub fn into_halves(self, buffer: &mut BytesMut) -> (OwnedReadHalf, Wire) {
        buffer.extend_from_slice(&self.first);
        (self.read, self.write)
    }
}

/// Adds what comes next to `buffer`, and gives its length: 0 at the end. Nothing is lost when the wait is given up.
pub async fn read_buf(
    read: &mut OwnedReadHalf,
    write: &Wire,
    buffer: &mut BytesMut,
) -> io::Result<usize> {
    let Wire::Tls(tls) = write else {
        return read.read_buf(buffer).await;
    };

    loop {
        read.readable().await?;
        let before = buffer.len();
        let received = SEALED.with_borrow_mut(|sealed| match read.try_read(sealed) {
            Ok(0) => Ok(Received::End),
            Ok(count) => tls.receive(&mut sealed[..count], |plain| {
                buffer.extend_from_slice(plain);
            }),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(Received::Nothing),
            Err(error) => Err(error),
        });

        match received? {
            Received::Nothing => {}
            Received::End => return Ok(0),
            Received::Bytes => return Ok(buffer.len() - before),
        }
    }
}

/// Writes everything, however long the socket takes.
pub async fn write_all(write: &Wire, mut bytes: &[u8]) -> io::Result<()> {
    while !bytes.is_empty() {
        match write.try_write(bytes) {
            Ok(count) => bytes = &bytes[count..],
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => write.writable().await?,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
