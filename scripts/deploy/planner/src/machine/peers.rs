//! Finds out whether a machine can reach the ports of the others, and whether an ensemble misses it.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{IpAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};
use std::{fs, thread};

use super::{POLL_INTERVAL, read_text};
use crate::Failure;

/// The ports for clients and brokers, without and with TLS.
pub(super) const CLIENT_PORTS: [u16; 4] = [2181, 2281, 9092, 9093];
pub(super) const MEMBER_PORTS: [u16; 2] = [2888, 3888];

const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);
/// Our servers dial a member that has missed a vote every two seconds.
const LISTEN_TIME: Duration = Duration::from_secs(3);
/// A server may stop dialling after its first success, so this file keeps its address until the next boot.
const CALLER_FILE: &str = "/run/zookeeper-kafka-deploy.caller";

/// A port without a server refuses the connection. A firewall usually drops it.
/// A firewall that answers like a closed port is not found here, and shows only when a later wait times out.
pub(super) fn find_blocked_ports(
    addresses: &BTreeMap<String, String>,
    ports: &[u16],
) -> Vec<(String, u16)> {
    let ports = addresses.iter().flat_map(|machine| ports.iter().map(move |port| (machine, *port)));
    thread::scope(|scope| {
        let probes = Vec::from_iter(ports.map(|((name, address), port)| {
            scope.spawn(move || {
                let address = (address.parse::<IpAddr>().ok()?, port).into();
                let error = TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).err()?;
                (error.kind() != io::ErrorKind::ConnectionRefused).then(|| (name.clone(), port))
            })
        }));
        probes.into_iter().filter_map(|probe| probe.join().ok()?).collect()
    })
}

/// Returns the address of a server that dials the election port. `None` proves nothing, because a server dials only after an election.
pub(super) fn find_caller() -> Result<Option<String>, Failure> {
    let listener = TcpListener::bind("[::]:3888").or_else(|_| TcpListener::bind("0.0.0.0:3888"));
    let known = read_text(CALLER_FILE)?;
    let start = Instant::now();
    let (None, Ok(listener)) = (&known, listener) else { return Ok(known) };
    listener.set_nonblocking(true)?;

    while start.elapsed() < LISTEN_TIME {
        thread::sleep(POLL_INTERVAL);
        let Ok((mut stream, peer)) = listener.accept() else { continue };
        stream.set_read_timeout(Some(LISTEN_TIME))?;
        // A mere check of the port sends nothing.
        if stream.read_exact(&mut [0]).is_ok() {
            let address = peer.ip().to_canonical().to_string();
            fs::write(CALLER_FILE, &address)?;
            return Ok(Some(address));
        }
    }
    Ok(None)
}
