//! Finds the page of the other service on this machine. Each server binds an abstract Unix socket whose name has the port of
//! its page. The system lists these names for all users, and drops one with its process. Nothing connects to the socket.

use std::net::Shutdown;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

use proto_runtime::process::proc::ProcessDir;

const PREFIX: &str = "status-page/";
/// The name of a socket has up to 107 bytes.
const MAX_CLIENT_PORTS: usize = 10;

/// The page of a server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    /// `ZooKeeper` or `Kafka`
    pub service: String,
    pub port: u16,
    pub is_https: bool,
    /// ZooKeeper's client ports: those that the server has, or those that the broker uses
    pub client_ports: Vec<u16>,
}

impl Address {
    pub(super) fn scheme(&self) -> &'static str {
        if self.is_https { "https" } else { "http" }
    }

    fn socket_name(&self) -> String {
        let ports = self.client_ports.iter().take(MAX_CLIENT_PORTS);
        let ports: Vec<String> = ports.map(u16::to_string).collect();
        let service = &self.service;
        let scheme = self.scheme();
        let port = self.port;
        format!("{PREFIX}{service}/{scheme}/{port}/{}", ports.join(","))
    }

    /// Parses the name of a socket, as the system lists it.
    fn parse(listed: &str) -> Option<Self> {
        let name = listed.strip_prefix('@')?.strip_prefix(PREFIX)?;
        let mut parts = name.split('/');
        let is_service = |name: &&str| matches!(*name, "ZooKeeper" | "Kafka");
        Some(Self {
            service: parts.next().filter(is_service)?.to_owned(),
            is_https: parts.next()? == "https",
            port: parts.next()?.parse().ok()?,
            client_ports: parts.next()?.split(',').flat_map(str::parse).collect(),
        })
    }

    /// Announces this page for as long as the socket lives.
    pub(super) fn announce(&self) -> Option<UnixDatagram> {
        let name = SocketAddr::from_abstract_name(self.socket_name()).ok()?;
        let socket = UnixDatagram::bind_addr(&name).ok()?;
        socket.shutdown(Shutdown::Both).ok()?;
        Some(socket)
    }

    /// Returns the page of the other service that shares a client port with this one. Of several it has the lowest port.
    pub(super) fn find_neighbour(&self) -> Option<Self> {
        let names = ProcessDir::own().unix_socket_names();
        let pages = names.filter_map(|name| Self::parse(name.to_str()?));
        let is_neighbour = |other: &Self| {
            let mut ports = other.client_ports.iter();
            other.service != self.service && ports.any(|port| self.client_ports.contains(port))
        };
        pages.filter(is_neighbour).min_by_key(|other| other.port)
    }
}
