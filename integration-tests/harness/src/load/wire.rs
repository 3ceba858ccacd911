//! A load generator's blocking connection, with TLS or without.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use rustls::{ClientConfig, ClientConnection, StreamOwned};

/// Time for which a server may neither read nor answer.
const TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Debug)]
pub enum Wire {
    Plain(TcpStream),
    Tls(Box<StreamOwned<ClientConnection, TcpStream>>),
}

impl Wire {
    /// Connects. The first write does the handshake of TLS.
    pub fn connect(addr: SocketAddr, tls: Option<&Arc<ClientConfig>>) -> Result<Self> {
        let stream = TcpStream::connect(addr)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let Some(config) = tls else {
            return Ok(Self::Plain(stream));
        };
        let connection = ClientConnection::new(config.clone(), addr.ip().into())?;
        Ok(Self::Tls(Box::new(StreamOwned::new(connection, stream))))
    }

    /// The socket, for a load that writes and reads on two threads.
    pub fn plain(&self) -> Result<&TcpStream> {
        match self {
            Self::Plain(stream) => Ok(stream),
            Self::Tls(_) => bail!("a connection with TLS has one thread"),
        }
    }

    /// Ends the connection in order, so that the server has no error to log.
    pub fn close(self) {
        if let Self::Tls(mut stream) = self {
            stream.conn.send_close_notify();
            // The server may have closed first.
            let _ = stream.flush();
        }
    }
}

impl Read for Wire {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.read(buffer),
            Self::Tls(stream) => stream.read(buffer),
        }
    }
}

impl Write for Wire {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(stream) => stream.write(bytes),
            Self::Tls(stream) => stream.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Plain(stream) => stream.flush(),
            Self::Tls(stream) => stream.flush(),
        }
    }
}
