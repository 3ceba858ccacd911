//! Ports that stay ours: reserved by a bound socket that never listens, so that neither another
//! test nor an outgoing connection gets the number, while a server that sets `SO_REUSEADDR` (Java's
//! and tokio's do) can still listen on it, again and again.

use std::collections::VecDeque;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::net::TcpSocket;

/// The number of lasting ports that one process keeps. Each takes a descriptor.
const MAX_LASTING_PORTS: usize = 64;

static LASTING_PORTS: Mutex<VecDeque<Arc<Port>>> = Mutex::new(VecDeque::new());

/// A reserved port on 127.0.0.1 or another address of this machine, free again when dropped.
#[derive(Debug)]
pub struct Port {
    addr: SocketAddr,
    _held: TcpSocket,
}

impl Port {
    /// A port of 127.0.0.1 that is free on all addresses: a server may listen on all of them, and clients of other tests use
    /// thousands of ports on other loopback addresses.
    pub fn reserve() -> Self {
        let mut port = Self::reserve_on(Ipv4Addr::UNSPECIFIED.into());
        port.addr.set_ip(Ipv4Addr::LOCALHOST.into());
        port
    }

    /// Reserves a port that outlasts its owner. Others may still call a dead server there, and must not reach another test's.
    pub fn reserve_lasting() -> Arc<Self> {
        let port = Arc::new(Self::reserve());
        let mut lasting = LASTING_PORTS.lock().unwrap_or_else(PoisonError::into_inner);
        lasting.push_front(port.clone());
        lasting.truncate(MAX_LASTING_PORTS);
        port
    }

    pub fn reserve_on(host: IpAddr) -> Self {
        Self::hold(SocketAddr::new(host, 0)).expect("a free port")
    }

    /// One number that is free on all of these addresses.
    pub fn reserve_on_all(hosts: &[IpAddr]) -> Vec<Self> {
        loop {
            let number = Self::reserve_on(hosts[0]).number();
            let held = hosts.iter().map(|host| Self::hold((*host, number).into()));
            if let Ok(held) = held.collect() {
                return held;
            }
        }
    }

    fn hold(addr: SocketAddr) -> io::Result<Self> {
        let socket = match addr {
            SocketAddr::V4(_) => TcpSocket::new_v4()?,
            SocketAddr::V6(_) => TcpSocket::new_v6()?,
        };
        // Only after the bind: two reservations must not share a number.
        socket.set_reuseaddr(false)?;
        socket.bind(addr)?;
        socket.set_reuseaddr(true)?;
        Ok(Self { addr: socket.local_addr()?, _held: socket })
    }

    pub fn number(&self) -> u16 {
        self.addr.port()
    }

    pub fn addr(&self) -> SocketAddr {
        self.addr
    }
}

/// `name` for the port in a text, which then is the same wherever a server listens. The digits of a
/// longer number, such as a time, are not the port's.
pub fn name_port(text: &str, port: u16, name: &str) -> String {
    let port = port.to_string();
    let parts = text.split_inclusive(|c: char| !c.is_ascii_digit());
    let named = parts.map(|part| match part.strip_prefix(&port) {
        Some(after) if !after.starts_with(|c: char| c.is_ascii_digit()) => format!("{name}{after}"),
        _ => part.to_owned(),
    });
    named.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_port_is_named_where_it_stands_by_itself() {
        let text = "2181: localhost:2181,12181 21810 121819\n2181";
        let named = "P: localhost:P,12181 21810 121819\nP";
        assert_eq!(name_port(text, 2181, "P"), named);
    }

    #[test]
    fn a_reserved_port_can_be_listened_on_repeatedly() {
        let port = Port::reserve();
        for _ in 0..3 {
            // std sets SO_REUSEADDR on listeners, as the servers do.
            let listener = std::net::TcpListener::bind(port.addr()).expect("listens");
            let _client = std::net::TcpStream::connect(port.addr()).expect("connects");
            drop(listener.accept().expect("accepts"));
        }
        let others: Vec<Port> = (0..500).map(|_| Port::reserve()).collect();
        assert!(others.iter().all(|other| other.number() != port.number()));
    }
}
