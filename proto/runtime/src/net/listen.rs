//! Listening sockets, as Java's servers open them: no host, `0.0.0.0` and `::` all mean every interface, with IPv4 and
//! IPv6 where the machine has both; a name means the first of its addresses.
//!
//! Names and addresses may arrive after the server, and DHCP may change them. So a start begins with [`wait_for_hosts`], and each
//! port of both servers is a [`Listener`], which follows its name.

use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use proto::host_port::is_wildcard;
use proto::java::text::is_word;
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::logging::without_hidden;
use crate::net::names::ipv4_first;
use crate::net::resolver;

/// Property with which a Java machine has no sockets of IPv6. A firewall or an ACL may rely on that.
pub const IPV4_PROPERTY: &str = "java.net.preferIPv4Stack";

/// Time between two tries to bind, and between two lookups of a bound name.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);
/// Time for which a start waits for its addresses. A name that is late looks like a typing mistake.
const START_TIMEOUT: Duration = Duration::from_mins(1);
/// Time after which a lookup counts as late. It continues, and a later try gets its answer.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

static IS_IPV4_ONLY: AtomicBool = AtomicBool::new(false);

/// Applies the value of [`IPV4_PROPERTY`] to the sockets for every interface that this process opens later.
pub fn apply_ipv4_property(value: &str) {
    IS_IPV4_ONLY.store(is_word(value, "true"), Ordering::Release);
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

/// Every interface, by the addresses to try one after the other: a machine without IPv6 has the second.
fn every_interface(port: u16) -> Vec<SocketAddr> {
    let ipv4 = (Ipv4Addr::UNSPECIFIED, port).into();
    if IS_IPV4_ONLY.load(Ordering::Acquire) {
        vec![ipv4]
    } else {
        vec![(Ipv6Addr::UNSPECIFIED, port).into(), ipv4]
    }
}

/// The addresses to try for a configured host. Waits for the name service.
pub fn addresses(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if is_wildcard(host) {
        Ok(every_interface(port))
    } else {
        (host, port).to_socket_addrs().map(ipv4_first)
    }
}

/// Listens on the first address that can be had.
fn bind_first(addresses: &[SocketAddr], options: &Options) -> io::Result<TcpListener> {
    let mut last = io::Error::other("the name has no address");
    for address in addresses {
        match listen(*address, options) {
            Ok(listener) => return Ok(listener),
            // Clients of this name would reach the program that has the port.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            Err(error) => last = error,
        }
    }
    Err(last)
}

async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    if is_wildcard(host) { Ok(every_interface(port)) } else { resolver::look_up(host, port).await }
}

/// Whether an address belongs to a local network that this machine has not joined yet. Any other address that the machine does
/// not have is another machine's.
fn is_network_absent(address: &SocketAddr) -> bool {
    let (is_local, any): (bool, IpAddr) = match address.ip() {
        IpAddr::V4(ip) => (ip.is_private() || ip.is_link_local(), Ipv4Addr::UNSPECIFIED.into()),
        IpAddr::V6(ip) => (ip.is_unique_local(), Ipv6Addr::UNSPECIFIED.into()),
    };
    // This only looks for a route, and sends nothing.
    is_local && UdpSocket::bind((any, 0)).is_ok_and(|socket| socket.connect(address).is_err())
}

fn has_address(address: &SocketAddr) -> bool {
    let mut any_port = *address;
    any_port.set_port(0);
    UdpSocket::bind(any_port).is_ok()
}

/// The hosts of a port that a server needs. One of them is enough.
#[derive(Debug)]
pub struct OwnHosts {
    /// the file and the line of the port
    pub place: String,
    pub hosts: Vec<String>,
}

/// Describes a host whose name or network may still arrive. Returns `None` if any host can be bound, or if no wait would help.
async fn find_late_host(hosts: &[String], has_waited: bool) -> Option<String> {
    let mut late = None;
    for host in hosts {
        let reason = match timeout(LOOKUP_TIMEOUT, look_up(host, 0)).await {
            Ok(Ok(found)) if found.iter().any(has_address) => return None,
            Ok(Ok(found)) if found.iter().any(is_network_absent) => {
                "its network is absent".to_owned()
            }
            // The route arrives first, while the kernel still checks that no other machine has the address.
            Ok(Ok(found)) if has_waited && found.iter().all(SocketAddr::is_ipv6) => {
                "no interface has it".to_owned()
            }
            Ok(Ok(_)) => continue,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the name service does not answer".to_owned(),
        };
        late = Some(format!("{host} is not an address of this machine ({reason})"));
    }
    late
}

/// Waits for late names and networks, and fails after a minute. The caller must not own a lock, a port or a pid file yet,
/// because a corrected start needs them.
pub async fn wait_for_hosts(ports: &[OwnHosts], warn: impl Fn(&str)) -> Result<(), String> {
    let deadline = Instant::now() + START_TIMEOUT;
    let seconds = START_TIMEOUT.as_secs();
    for OwnHosts { place, hosts } in ports {
        let Some(late) = find_late_host(hosts, false).await else { continue };
        warn(&format!("{place}: {late}. The start waits up to {seconds} s for it."));

        while let Some(late) = find_late_host(hosts, true).await {
            if Instant::now() >= deadline {
                return Err(format!(
                    "{place}: after {seconds} s, {late}: correct that host, or start again when the network is up."
                ));
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
    Ok(())
}

/// Waits on the terminal of a script that is about to detach a server. Returns false after it has printed the failure.
pub fn wait_in_script(ports: &[OwnHosts]) -> bool {
    let print = |line: &str| drop(writeln!(io::stderr(), "{}", without_hidden(line)));
    // Without a runtime, the server's own wait is left.
    let Ok(runtime) = tokio::runtime::Builder::new_current_thread().enable_time().build() else {
        return true;
    };
    runtime.block_on(wait_for_hosts(ports, print)).inspect_err(|error| print(error)).is_ok()
}

/// Opens a port without which a server can run. With a late name or network, it is bound later.
pub async fn bind_host(host: &str, port: u16) -> io::Result<Listener> {
    let found = look_up(host, port).await;
    let may_be_late = found.as_ref().map_or(true, |all| all.iter().any(is_network_absent));
    let listener = Listener::open_at(found, host, port, Options::default());
    if let (Some(error), true) = (listener.obstacle(), may_be_late) {
        tracing::warn!("Port {port} opens when this machine has the address {host}: {error}");
        return Ok(listener);
    }
    listener.require_bound()
}

/// A port at a configured host, which may not be bound yet.
#[derive(Debug)]
pub struct Listener {
    host: String,
    port: u16,
    options: Options,
    socket: io::Result<TcpListener>,
    /// the first socket of a name that got its IPv4 address later
    early_ipv6: Option<TcpListener>,
    looked_up_at: Instant,
}

impl Listener {
    /// Tries to bind once.
    pub async fn open(host: &str, port: u16, options: Options) -> Self {
        Self::open_at(look_up(host, port).await, host, port, options)
    }

    /// As [`Self::open`], with the result of the caller's own lookup.
    pub fn open_at(
        found: io::Result<Vec<SocketAddr>>,
        host: &str,
        port: u16,
        options: Options,
    ) -> Self {
        let socket = found.and_then(|addresses| bind_first(&addresses, &options));
        Self {
            host: host.to_owned(),
            port,
            options,
            socket,
            early_ipv6: None,
            looked_up_at: Instant::now(),
        }
    }

    /// Returns the reason why the port is not bound.
    pub fn obstacle(&self) -> Option<&io::Error> {
        self.socket.as_ref().err()
    }

    /// Fails with the obstacle, if there is one.
    pub fn require_bound(self) -> io::Result<Self> {
        Ok(Self { socket: Ok(self.socket?), ..self })
    }

    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.as_ref().map_err(io::Error::kind)?.local_addr()
    }

    /// Waits for a connection, at the address that the host has by then. It can be cancelled.
    pub async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            let is_fixed =
                matches!(&*self.host, "" | "localhost") || self.host.parse::<IpAddr>().is_ok();
            let found = match &self.socket {
                Ok(socket) if is_fixed => return socket.accept().await,
                Ok(socket) => tokio::select! {
                    accepted = socket.accept() => return accepted,
                    Some(accepted) = self.accept_early_ipv6() => return accepted,
                    found = self.look_up_after(LOOKUP_INTERVAL) => found,
                },
                Err(_) => self.look_up_after(RETRY_INTERVAL).await,
            };
            self.looked_up_at = Instant::now();
            self.move_to(found);
        }
    }

    async fn accept_early_ipv6(&self) -> Option<io::Result<(TcpStream, SocketAddr)>> {
        Some(self.early_ipv6.as_ref()?.accept().await)
    }

    async fn look_up_after(&self, interval: Duration) -> Vec<SocketAddr> {
        sleep_until(self.looked_up_at + interval).await;
        let port = self.local_addr().map_or(self.port, |bound| bound.port());
        look_up(&self.host, port).await.unwrap_or_default()
    }

    /// Keeps the present socket if its address is still valid, or if none of these addresses can be bound. A valid socket of
    /// IPv6 gets one of IPv4 next to it, which a later start would have chosen.
    fn move_to(&mut self, mut addresses: Vec<SocketAddr>) {
        let mut is_valid = false;
        if let Ok(bound) = self.local_addr() {
            // Clients may know the present address by its number, so it stays open while the machine has it.
            let is_reachable = !bound.ip().is_loopback() && has_address(&bound);
            is_valid = is_reachable || addresses.contains(&bound);
            if is_valid {
                addresses.retain(|address| bound.is_ipv6() && address.is_ipv4());
            }
            // Some systems give their own name a loopback address while the network is down.
            addresses.retain(|address| bound.ip().is_loopback() || !address.ip().is_loopback());
        }

        let Ok(socket) = bind_first(&addresses, &self.options) else { return };
        if let Ok(address) = socket.local_addr() {
            tracing::info!("Listening at {address}, which is now the address of {}", self.host);
        }
        let former = std::mem::replace(&mut self.socket, Ok(socket));
        if is_valid {
            self.early_ipv6 = former.ok();
        }
    }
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
    async fn one_of_several_hosts_is_enough() {
        // The C library asks no name server for a name with an empty label.
        let hosts = ["no..name", "127.0.0.1"].map(str::to_owned);
        assert!(find_late_host(&hosts[..1], false).await.is_some());
        assert_eq!(find_late_host(&hosts, false).await, None);
    }

    #[tokio::test]
    async fn listener_adds_an_ipv4_address_that_arrives_later() {
        let early = Ok(vec![(Ipv6Addr::LOCALHOST, 0).into()]);
        let mut listener = Listener::open_at(early, "127.1", 0, Options::default());
        // The machine may have no IPv6.
        let Ok(ipv6) = listener.local_addr() else { return };

        listener.move_to(vec![(Ipv4Addr::LOCALHOST, 0).into(), ipv6]);
        let ipv4 = listener.local_addr().unwrap();
        assert!(ipv4.is_ipv4());
        for address in [ipv4, ipv6] {
            let client = TcpStream::connect(address).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1, client.local_addr().unwrap());
        }
    }

    #[tokio::test]
    async fn name_without_an_address_is_late_and_a_taken_port_is_a_mistake() {
        assert!(bind_host("no..name", 0).await.unwrap().obstacle().is_some());

        let bound = bind_host("localhost", 0).await.unwrap();
        let taken = bind_host("localhost", bound.local_addr().unwrap().port()).await;
        assert_eq!(taken.unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn taken_port_is_a_mistake_although_the_name_has_another_address() {
        let other = bind_host("127.0.0.1", 0).await.unwrap();
        let taken = other.local_addr().unwrap();
        let addresses = [taken, ([127, 0, 0, 2], taken.port()).into()];

        let error = bind_first(&addresses, &Options::default()).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AddrInUse);
    }

    #[tokio::test]
    async fn listener_follows_its_name() {
        let former = Ok(vec![([127, 0, 0, 2], 0).into()]);
        // The C library resolves this name to 127.0.0.1.
        let mut listener = Listener::open_at(former, "127.1", 0, Options::default());
        listener.looked_up_at -= LOOKUP_INTERVAL;
        let moved = async {
            while listener.local_addr().unwrap().ip() != Ipv4Addr::LOCALHOST {
                let _ = tokio::time::timeout(RETRY_INTERVAL, listener.accept()).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(2), moved).await.unwrap();
    }

    #[tokio::test]
    async fn a_name_is_the_first_of_its_addresses() {
        let listener = bind_host("localhost", 0).await.unwrap();
        assert_eq!(listener.local_addr().unwrap().ip(), Ipv4Addr::LOCALHOST);
        assert!(!is_wildcard("localhost") && !is_wildcard("127.0.0.1"));
    }
}
