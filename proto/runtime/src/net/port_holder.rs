//! Process that listens on a port, as far as `/proc` shows it to this user.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::process::proc::{self, ProcessDir, TcpState};
use crate::process::runner::is_needed_by_container;

/// The process that has a port. Doctors send it to each other as its text: `process 123 (java)`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub enum Holder {
    Process {
        pid: u32,
        name: String,
    },
    /// with the words that stand for it
    Unknown(String),
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process { pid, name } => write!(f, "process {pid} ({name})"),
            Self::Unknown(text) => f.write_str(text),
        }
    }
}

impl From<Holder> for String {
    fn from(holder: Holder) -> Self {
        holder.to_string()
    }
}

impl From<String> for Holder {
    fn from(text: String) -> Self {
        let process = text.strip_prefix("process ").and_then(|rest| {
            let (pid, name) = rest.strip_suffix(')')?.split_once(" (")?;
            Some(Self::Process { pid: pid.parse().ok()?, name: name.to_owned() })
        });
        process.unwrap_or(Self::Unknown(text))
    }
}

/// Returns the process that listens on the port.
pub fn find_holder(port: u16) -> Option<Holder> {
    process_of(listener_inode(port)?)
}

/// The part of a message that follows "the port is taken": the process that listens there, or whose connection uses the
/// port. Empty if neither is known.
pub fn describe(port: u16) -> String {
    if let Some(inode) = listener_inode(port) {
        return process_of(inode).map_or_else(String::new, |who| format!(" ({who})"));
    }
    let connected = find_inode(port, |state| *state != TcpState::Listen);
    let who = connected.and_then(process_of);
    who.map_or_else(String::new, |who| {
        format!(
            " (no program listens there, but a connection of {who} comes from it: keep the port out of \
             net.ipv4.ip_local_port_range)"
        )
    })
}

/// Whether a message may advise to stop the process that listens on the port. A container ends with its command.
pub fn may_be_stopped(port: u16) -> bool {
    let holder = listener_inode(port).and_then(pid_of);
    !holder.is_some_and(is_needed_by_container)
}

/// Whether any process listens on the port.
pub fn is_listened(port: u16) -> bool {
    listener_inode(port).is_some()
}

fn listener_inode(port: u16) -> Option<u64> {
    find_inode(port, |state| *state == TcpState::Listen)
}

/// Returns the inode of a socket of the port in a wanted state. A socket that no process has open has no inode.
fn find_inode(port: u16, is_wanted: impl Fn(&TcpState) -> bool) -> Option<u64> {
    let mut sockets = ProcessDir::own().tcp_sockets().filter(|socket| socket.inode != 0);
    let found =
        sockets.find(|socket| socket.local_address.port() == port && is_wanted(&socket.state));
    found.map(|socket| socket.inode)
}

fn process_of(inode: u64) -> Option<Holder> {
    let pid = pid_of(inode)?;
    let name = ProcessDir::of(pid).name().unwrap_or_default();
    Some(Holder::Process { pid, name })
}

fn pid_of(inode: u64) -> Option<u32> {
    let link = format!("socket:[{inode}]");
    let has_socket = |pid: &u32| {
        let mut files = ProcessDir::of(*pid).open_files().into_iter().flatten();
        files.any(|target| target.as_os_str() == link.as_str())
    };
    proc::list_pids().ok()?.find(has_socket)
}

#[cfg(test)]
mod tests {
    use super::Holder;

    #[test]
    fn holder_is_read_back_from_its_text() {
        for holder in [
            Holder::Process { pid: 7, name: "a (b)".into() },
            Holder::Unknown("a process of another user".into()),
        ] {
            assert_eq!(Holder::from(String::from(holder.clone())), holder);
        }
    }

    #[test]
    fn the_holder_of_a_port_is_found() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let holder = super::find_holder(port).unwrap().to_string();
        assert!(holder.starts_with(&format!("process {} (", std::process::id())), "{holder}");
    }

    #[test]
    fn a_connection_from_a_port_is_named() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stream = std::net::TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let port = stream.local_addr().unwrap().port();
        assert!(!super::is_listened(port));
        let text = super::describe(port);
        let part = format!("a connection of process {} (", std::process::id());
        assert!(text.contains(&part), "{text}");
        let text = super::describe(listener.local_addr().unwrap().port());
        assert!(text.starts_with(" (process "), "{text}");
    }
}
