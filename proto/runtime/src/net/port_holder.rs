//! Process that listens on a port, as far as `/proc` shows it to this user.
#![allow(clippy::disallowed_methods, reason = "reads /proc")]

use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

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
    process_of(&listener_inode(port)?)
}

/// The part of a message that follows "the port is taken": the process that listens there, or whose connection uses the
/// port. Empty if neither is known.
pub fn describe(port: u16) -> String {
    if let Some(inode) = listener_inode(port) {
        return process_of(&inode).map_or_else(String::new, |who| format!(" ({who})"));
    }
    let connected = inode_in_tables(port, |state| state != LISTENS);
    let who = connected.and_then(|inode| process_of(&inode));
    who.map_or_else(String::new, |who| {
        format!(
            " (no program listens there, but a connection of {who} comes from it: keep the port out of \
             net.ipv4.ip_local_port_range)"
        )
    })
}

/// Whether a message may advise to stop the process that listens on the port. A container ends with its command.
pub fn may_be_stopped(port: u16) -> bool {
    let holder = listener_inode(port).and_then(|inode| pid_of(&inode));
    !holder.is_some_and(is_needed_by_container)
}

/// Whether any process listens on the port.
pub fn is_listened(port: u16) -> bool {
    listener_inode(port).is_some()
}

/// The state of a socket that listens, as the kernel's tables write it.
const LISTENS: &str = "0A";

fn listener_inode(port: u16) -> Option<String> {
    inode_in_tables(port, |state| state == LISTENS)
}

fn inode_in_tables(port: u16, state: impl Fn(&str) -> bool) -> Option<String> {
    ["/proc/net/tcp", "/proc/net/tcp6"]
        .into_iter()
        .find_map(|table| find_inode(&std::fs::read_to_string(table).ok()?, port, &state))
}

fn process_of(inode: &str) -> Option<Holder> {
    let pid = pid_of(inode)?;
    let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
    Some(Holder::Process { pid, name: name.trim().to_owned() })
}

fn pid_of(inode: &str) -> Option<u32> {
    let link = format!("socket:[{inode}]");
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    for pid in pids {
        let folder = Path::new("/proc").join(pid.to_string());
        let Ok(files) = std::fs::read_dir(folder.join("fd")) else {
            continue;
        };
        let links = files.flatten().filter_map(|f| std::fs::read_link(f.path()).ok());
        if links.into_iter().any(|to| to.as_os_str() == link.as_str()) {
            return Some(pid);
        }
    }
    None
}

/// The inode of a socket of the port in a wanted state. A socket that no process has open has no inode.
fn find_inode(table: &str, port: u16, wanted: impl Fn(&str) -> bool) -> Option<String> {
    table.lines().skip(1).find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let (_, local) = fields.get(1)?.rsplit_once(':')?;
        let inode = *fields.get(9)?;
        let found = u16::from_str_radix(local, 16) == Ok(port) && wanted(fields[3]) && inode != "0";
        found.then(|| inode.to_owned())
    })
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
