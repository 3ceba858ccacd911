//! Looking up a server, connecting, and the question whether it is read-write.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use proto::zk::client::Server;
use proto_runtime::net::names::ipv4_first;
use proto_runtime::net::resolver;
use proto_security::tls::{Connector, Stream};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::handle::{random_seed, shuffle};
use crate::four_letter::{self, Limits};

/// Time after which a name counts as slow. The resolver gives a name's last address sooner.
const SLOW_NAME_WAIT: Duration = Duration::from_millis(300);

/// A server and where it is at the moment.
pub(super) struct Found {
    server: Server,
    addresses: Vec<SocketAddr>,
}

/// Looks up a server, for each connection, since servers move. A name may stand for several servers: their order is
/// random.
async fn look_up(server: Server) -> io::Result<Found> {
    let addresses = resolver::look_up(&server.host, server.port).await?;
    let addresses = shuffle_ipv4_first(addresses, random_seed());
    Ok(Found { server, addresses })
}

/// Looks up one of `all` servers, and gives up on a slow name if another server has an address. The lookup continues, so a
/// later turn of this server finds its answer.
pub(super) async fn look_up_among(server: Server, all: Vec<Server>) -> io::Result<Found> {
    let has_quicker_name = async {
        sleep(SLOW_NAME_WAIT).await;
        let others = all.iter().filter(|other| other.host != server.host);
        let mut lookups: JoinSet<_> = others.cloned().map(look_up).collect();
        while let Some(found) = lookups.join_next().await {
            if matches!(found, Ok(Ok(_))) {
                return true;
            }
        }
        false
    };

    tokio::select! {
        biased;
        found = look_up(server.clone()) => found,
        true = has_quicker_name => {
            Err(io::Error::new(io::ErrorKind::TimedOut, "the name server has not answered yet"))
        }
    }
}

/// Connects to the first address that answers. The caller limits the time.
pub(super) async fn dial(found: Found, tls: Option<Arc<Connector>>) -> io::Result<Stream> {
    let Found { server, addresses } = found;
    let mut last = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for address in addresses {
        match TcpStream::connect(address).await {
            Ok(stream) => {
                stream.set_nodelay(true)?;
                return match tls {
                    Some(tls) => tls.connect(&server.host, stream).await,
                    None => Ok(Stream::Plain(stream)),
                };
            }
            Err(error) => last = error,
        }
    }
    Err(last)
}

fn shuffle_ipv4_first(mut addresses: Vec<SocketAddr>, seed: u64) -> Vec<SocketAddr> {
    shuffle(&mut addresses, seed);
    ipv4_first(addresses.into_iter())
}

/// Whether the server answers `isro` with `rw`, within a second after the look-up.
pub(super) async fn is_read_write(server: Server, tls: Option<Arc<Connector>>) -> bool {
    let Ok(found) = look_up(server).await else {
        return false;
    };
    let limits = Limits { step: Duration::from_secs(1), answer_bytes: 16 };
    let ask = async { four_letter::exchange(dial(found, tls).await?, b"isro", limits).await };
    matches!(timeout(limits.step, ask).await, Ok(Ok(answer)) if answer.starts_with(b"rw"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_address_of_a_name_comes_first_at_times() {
        let all = ["10.0.0.1:1", "10.0.0.2:1", "10.0.0.3:1", "[::1]:1"];
        let all: Vec<SocketAddr> = all.map(|address| address.parse().unwrap()).to_vec();
        let seeds = (0..100u64).map(|n| n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let firsts: Vec<SocketAddr> =
            seeds.map(|seed| shuffle_ipv4_first(all.clone(), seed)[0]).collect();
        assert!(all[..3].iter().all(|address| firsts.contains(address)));
        assert!(!firsts.contains(&all[3]));
    }
}
