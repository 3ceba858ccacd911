//! Options of the sockets of a process that runs.
#![allow(clippy::disallowed_methods, reason = "reads what the system knows")]

use std::net::TcpStream;

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::child::Process;

/// One end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Socket {
    pub port: u16,
    pub peer_port: u16,
    pub nodelay: bool,
}

impl Process {
    /// TCP connections of the process, or the reason why the system does not show them.
    pub fn sockets(&self) -> Result<Vec<Socket>, String> {
        let pid = Pid::from_raw(self.pid() as i32).expect("a process");
        let message = |error: Errno| format!("no look at the sockets of a process: {error}");
        let process = pidfd_open(pid, PidfdFlags::empty()).map_err(message)?;
        let mut sockets = Vec::new();
        for entry in std::fs::read_dir(format!("/proc/{}/fd", self.pid())).expect("our own child") {
            let name = entry.expect("a file descriptor").file_name();
            let fd = name.to_string_lossy().parse().expect("a number");
            let file = match pidfd_getfd(&process, fd, PidfdGetfdFlags::empty()) {
                // closed meanwhile
                Err(Errno::BADF) => continue,
                file => file.map_err(message)?,
            };
            // Of what is no socket or has no other end, one of these fails.
            let stream = TcpStream::from(file);
            if let (Ok(own), Ok(peer), Ok(nodelay)) =
                (stream.local_addr(), stream.peer_addr(), stream.nodelay())
            {
                sockets.push(Socket { port: own.port(), peer_port: peer.port(), nodelay });
            }
        }
        Ok(sockets)
    }
}
