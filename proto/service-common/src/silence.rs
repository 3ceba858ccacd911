//! Machines that have gone dark: the system ends a connection whose other end confirms nothing. A machine confirms for a
//! process that is busy or stopped, so only the machine's own silence counts.

use std::io;
use std::time::Duration;

use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;

/// Silence of a machine after which a daemon that has to go on looks elsewhere. One lost packet may end a connection, which
/// is made again then.
pub const DARK_AFTER: Duration = Duration::from_millis(1900);

/// Makes the system end the connection when the other machine acknowledges nothing for `silence`, even while it is idle.
pub(crate) fn set_dead_peer_timeout(stream: &TcpStream, silence: Duration) -> io::Result<()> {
    // the system counts these in whole seconds
    let second = Duration::from_secs(1);
    let idle = (silence / 2).max(second);
    let keepalive = TcpKeepalive::new().with_time(idle).with_interval(second);
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&keepalive)?;
    socket.set_tcp_user_timeout(Some(silence))
}

/// Whether the system ends connections to silent machines with this error.
pub(crate) fn is_silence(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::TimedOut
            | io::ErrorKind::HostUnreachable
            | io::ErrorKind::NetworkUnreachable
    )
}
