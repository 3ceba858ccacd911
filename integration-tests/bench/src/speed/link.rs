//! A proxy that gives each connection to a broker the round trip of a network.

#![allow(clippy::disallowed_methods, reason = "delays bytes in threads of its own")]

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use nix::poll::{PollFd, PollFlags, ppoll};
use proto_runtime::sync::Mutex;

use crate::measure::sleep_until;

const READ_BYTES: usize = 256 << 10;
/// A sender has to wait while this many reads are on their way.
const MAX_DELAYED_READS: usize = 256;

/// The round trip of all links of one cluster.
#[derive(Debug, Clone, Default)]
pub(super) struct RoundTrip(Arc<Mutex<Duration>>);

impl RoundTrip {
    pub(super) fn set(&self, time: Duration) {
        *self.0.lock() = time;
    }

    fn one_way(&self) -> Duration {
        *self.0.lock() / 2
    }
}

/// Returns an address whose connections lead to `server`. The proxy serves until the program ends.
pub(super) fn start(server: SocketAddr, round_trip: &RoundTrip) -> Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let addr = listener.local_addr()?;

    let round_trip = round_trip.clone();
    std::thread::spawn(move || {
        for client in listener.incoming().flatten() {
            // The client sees a closed connection while its server does not listen.
            let _ = connect(&client, server, &round_trip);
        }
    });
    Ok(addr)
}

fn connect(client: &TcpStream, server: SocketAddr, round_trip: &RoundTrip) -> Result<()> {
    let server = TcpStream::connect(server)?;
    for (from, to) in [(client, &server), (&server, client)] {
        to.set_nodelay(true)?;
        let (from, to) = (from.try_clone()?, to.try_clone()?);
        let round_trip = round_trip.clone();
        std::thread::spawn(move || {
            // Any error ends the connection, and both of its ends notice that.
            let _ = forward(&from, &to, &round_trip);
            let _ = to.shutdown(Shutdown::Both);
        });
    }
    Ok(())
}

/// Passes each read on when its time has come, until the sender has closed the connection.
fn forward(mut from: &TcpStream, mut to: &TcpStream, round_trip: &RoundTrip) -> Result<()> {
    let mut buffer = vec![0; READ_BYTES];
    let mut delayed: VecDeque<(Instant, Vec<u8>)> = VecDeque::new();
    let mut is_open = true;
    while is_open || !delayed.is_empty() {
        if let Some((due, bytes)) = delayed.front() {
            let may_read = is_open && delayed.len() < MAX_DELAYED_READS;
            if !may_read || !is_readable_before(from, *due)? {
                sleep_until(*due);
                to.write_all(bytes)?;
                delayed.pop_front();
                continue;
            }
        }

        let size = from.read(&mut buffer)?;
        is_open = size > 0;
        delayed.push_back((Instant::now() + round_trip.one_way(), buffer[..size].to_vec()));
    }
    Ok(())
}

fn is_readable_before(stream: &TcpStream, deadline: Instant) -> Result<bool> {
    let Some(left) = deadline.checked_duration_since(Instant::now()) else {
        return Ok(false);
    };
    let mut streams = [PollFd::new(stream.as_fd(), PollFlags::POLLIN)];
    Ok(ppoll(&mut streams, Some(left.into()), None)? > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn echo_arrives_whole_and_no_sooner_than_the_round_trip() {
        const TIME: Duration = Duration::from_millis(20);
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let round_trip = RoundTrip::default();
        round_trip.set(TIME);
        let addr = start(server.local_addr().unwrap(), &round_trip).unwrap();

        let begun = Instant::now();
        let mut client = TcpStream::connect(addr).unwrap();
        client.write_all(b"one ").unwrap();
        client.write_all(b"two").unwrap();

        let (mut accepted, _) = server.accept().unwrap();
        let mut request = [0; 7];
        accepted.read_exact(&mut request).unwrap();
        accepted.write_all(&request).unwrap();
        drop(accepted);

        let mut answer = String::new();
        client.read_to_string(&mut answer).unwrap();
        assert_eq!(answer, "one two");
        assert!(begun.elapsed() >= TIME);
    }
}
