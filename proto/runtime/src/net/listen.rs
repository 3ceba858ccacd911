//! Listening sockets, as Java's servers open them: no host, `0.0.0.0` and `::` all mean every interface, with IPv4 and
//! IPv6 where the machine has both; a name means the first of its addresses.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::sync::atomic::{AtomicBool, Ordering};

use proto::java::text::is_word;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpListener;

use crate::net::names::ipv4_first;
use crate::net::resolver;

/// Property with which a Java machine has no sockets of IPv6. A firewall or an ACL may rely on that.
pub const IPV4_PROPERTY: &str = "java.net.preferIPv4Stack";

static IS_IPV4_ONLY: AtomicBool = AtomicBool::new(false);

/// Applies the value of [`IPV4_PROPERTY`] to the sockets for every interface that this process opens later.
pub fn apply_ipv4_property(value: &str) {
    IS_IPV4_ONLY.store(is_word(value, "true"), Ordering::Relaxed);
}

/// Options of a listening socket.
#[derive(Debug, Clone, Copy)]
pub struct Options {
    /// connections that wait to be accepted; the system may allow fewer
    pub backlog: i32,
    /// `None`: the system's
    pub receive_buffer: Option<usize>,
    pub send_buffer: Option<usize>,
}

impl Default for Options {
    fn default() -> Self {
        Self { backlog: 128, receive_buffer: None, send_buffer: None }
    }
}

/// Whether a configured host stands for every interface.
pub fn is_every_interface(host: &str) -> bool {
    host.is_empty() || host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified())
}

/// Every interface, by the addresses to try one after the other: a machine without IPv6 has the second.
pub fn every_interface(port: u16) -> Vec<SocketAddr> {
    let ipv4 = (Ipv4Addr::UNSPECIFIED, port).into();
    if IS_IPV4_ONLY.load(Ordering::Relaxed) {
        vec![ipv4]
    } else {
        vec![(Ipv6Addr::UNSPECIFIED, port).into(), ipv4]
    }
}

/// The addresses to try for a configured host. Waits for the name service.
pub fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if is_every_interface(host) {
        Ok(every_interface(port))
    } else {
        (host, port).to_socket_addrs().map(ipv4_first)
    }
}

/// Listens on the first address that can be had.
pub fn bind_first(addresses: &[SocketAddr], options: &Options) -> io::Result<TcpListener> {
    let mut last = io::Error::other("the name has no address");
    for address in addresses {
        match listen(*address, options) {
            Ok(listener) => return Ok(listener),
            Err(error) => last = error,
        }
    }
    Err(last)
}

/// Listens where a configuration says.
pub async fn bind_host(host: &str, port: u16) -> io::Result<TcpListener> {
    let addresses = if is_every_interface(host) {
        every_interface(port)
    } else {
        resolver::look_up(host, port).await?
    };
    bind_first(&addresses, &Options::default())
}

/// Listens on one address; `::` takes IPv4 too.
pub fn listen(address: SocketAddr, options: &Options) -> io::Result<TcpListener> {
    let domain = Domain::for_address(address);
    let socket = Socket::new(domain, Type::STREAM, Some(Protocol::TCP))?;
    if address.is_ipv6() {
        socket.set_only_v6(!address.ip().is_unspecified())?;
    }

    socket.set_reuse_address(true)?;
    if let Some(bytes) = options.receive_buffer {
        // before listen: the window scale is fixed when a connection is set up
        socket.set_recv_buffer_size(bytes)?;
    }
    if let Some(bytes) = options.send_buffer {
        socket.set_send_buffer_size(bytes)?;
    }

    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(options.backlog)?;
    TcpListener::from_std(socket.into())
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn no_host_and_0_0_0_0_take_ipv4_and_ipv6() {
        // a machine without IPv6 has nothing to be reached at
        let loopbacks: [IpAddr; 2] = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
        let has = |ip: &IpAddr| std::net::TcpListener::bind((*ip, 0)).is_ok();
        for host in ["", "0.0.0.0", "::"] {
            let listener = bind_host(host, 0).await.unwrap();
            let port = listener.local_addr().unwrap().port();
            for loopback in loopbacks.iter().filter(|ip| has(ip)) {
                let connected = TcpStream::connect((*loopback, port)).await;
                assert!(connected.is_ok(), "{host:?} at {loopback}: {connected:?}");
            }
        }
    }

    #[tokio::test]
    async fn a_name_is_the_first_of_its_addresses() {
        let listener = bind_host("localhost", 0).await.unwrap();
        assert_eq!(listener.local_addr().unwrap().ip(), Ipv4Addr::LOCALHOST);
        assert!(!is_every_interface("localhost") && !is_every_interface("127.0.0.1"));
    }
}
