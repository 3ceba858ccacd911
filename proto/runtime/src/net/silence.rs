//! Detects a machine that has gone dark: it acknowledges nothing on a connection. A machine acknowledges for a process that
//! is busy or stopped, so only the machine's own silence counts.
//!
//! `TCP_USER_TIMEOUT` does not serve for that. It also ends the connection of a live peer whose receive buffer stays full.
#![allow(clippy::disallowed_methods, reason = "a driver: it has a timer")]

use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::libc;
use socket2::{SockRef, Socket, TcpKeepalive};
use tokio::net::TcpStream;

/// Interval of keepalive probes, and of the checks. The system counts it in whole seconds.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Retransmissions or probes in a row that have to stay unanswered. The last one may still be under way.
const MIN_UNANSWERED: u8 = 3;

/// Watches one connection, and keeps its socket open until it is dropped.
#[derive(Debug)]
pub struct SilenceWatch {
    socket: Socket,
    limit: Duration,
}

impl SilenceWatch {
    /// Turns keepalive probes on, so that an idle connection is watched too.
    pub fn new(stream: &TcpStream, limit: Duration) -> io::Result<Self> {
        let socket = SockRef::from(stream).try_clone()?;
        let keepalive = TcpKeepalive::new()
            .with_time((limit / 2).max(PROBE_INTERVAL))
            .with_interval(PROBE_INTERVAL);
        socket.set_tcp_keepalive(&keepalive)?;
        Ok(Self { socket, limit })
    }

    /// Resolves when the other machine has acknowledged nothing for the limit, although it was asked to.
    pub async fn wait(&self) {
        let mut wait = self.limit;
        loop {
            tokio::time::sleep(wait).await;
            let Ok(info) = tcp_info(&self.socket) else {
                return std::future::pending().await;
            };
            let silence = Duration::from_millis(info.tcpi_last_ack_recv.into());
            // The probes of a full receive buffer become rare, but each is answered.
            let unanswered = info.tcpi_retransmits.max(info.tcpi_probes);
            if silence >= self.limit && unanswered >= MIN_UNANSWERED {
                return;
            }
            wait = self.limit.saturating_sub(silence).max(PROBE_INTERVAL / 4);
        }
    }
}

#[allow(unsafe_code, reason = "neither nix nor socket2 has TCP_INFO")]
fn tcp_info(socket: &Socket) -> io::Result<libc::tcp_info> {
    let mut len = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: the struct has integers only, so zeros are a valid value. The call writes at most `len` bytes into it.
    unsafe {
        let mut info: libc::tcp_info = std::mem::zeroed();
        let fd = socket.as_raw_fd();
        let into = (&raw mut info).cast();
        match libc::getsockopt(fd, libc::IPPROTO_TCP, libc::TCP_INFO, into, &raw mut len) {
            0 => Ok(info),
            _ => Err(io::Error::last_os_error()),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn peer_that_does_not_read_is_not_silent() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut stream = TcpStream::connect(address).await.unwrap();
        let _peer = listener.accept().await.unwrap();
        let limit = Duration::from_millis(200);
        let watch = SilenceWatch::new(&stream, limit).unwrap();
        let fill = async { while stream.write_all(&[0; 1 << 16]).await.is_ok() {} };
        // the system probes the full buffer at growing intervals, which soon exceed the limit
        let has_long_gap = async {
            while tcp_info(&watch.socket).unwrap().tcpi_last_ack_recv < 1000 {
                tokio::time::sleep(limit / 4).await;
            }
        };
        tokio::select! {
            () = fill => panic!("the connection has ended"),
            () = watch.wait() => panic!("a live peer is taken for silent"),
            () = has_long_gap => {}
        }
    }
}
