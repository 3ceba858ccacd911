//! Lists of addresses, and the choice among the addresses of a list or of a name.

use std::net::SocketAddr;
use std::time::Duration;

use proto::host_port::HostPort;
use proto::kafka::listener;
use proto_runtime::net::resolver;
use tokio::task::JoinSet;
use tokio::time::sleep;

use crate::kafka_client::{CallError, Connection, Options};

/// Time after which the next address is tried while one is still silent.
pub(super) const HEAD_START: Duration = Duration::from_secs(1);

/// Why an address list can't be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Invalid url in bootstrap.servers: {0}: write host:port, such as localhost:9092")]
pub struct AddressError(pub String);

/// Reads `host:port,host:port`; `[v6]:port` too, and a scheme in front as in `listeners`.
pub fn parse_addresses(list: &str) -> Result<Vec<(String, u16)>, AddressError> {
    let mut addresses = Vec::new();
    for item in list.split(',').map(str::trim).filter(|s| !s.is_empty()) {
        let address = HostPort::parse(listener::address_of(item));
        let port = address.port_number().ok_or_else(|| AddressError(item.to_owned()))?;

        // Java accepts either bracket without the other. To it no name is the name of the loopback address.
        let host = match address.host.trim_start_matches('[').trim_end_matches(']') {
            "" => "localhost",
            host => host,
        };
        addresses.push((host.to_owned(), port));
    }

    if addresses.is_empty() {
        return Err(AddressError(list.to_owned()));
    }
    Ok(addresses)
}

/// Connects to the first address of a name at which a broker answers.
pub(super) async fn connect_name(
    host: String,
    port: u16,
    options: Options,
) -> Result<Connection, CallError> {
    let unknown = |error| CallError::Connect { address: format!("{host}:{port}"), error };
    let addresses = resolver::look_up(&host, port).await.map_err(unknown)?;
    let connect = |address| {
        let host = host.clone();
        let options = Options { address: Some(address), ..options.clone() };
        async move { Connection::connect(&host, port, options).await }
    };

    // ACLs go by the client's address, so a slow answer must not decide between the two families.
    let (v4, v6): (Vec<_>, Vec<_>) = addresses.into_iter().partition(SocketAddr::is_ipv4);
    let [v4, v6] = [v4, v6].map(|family| Vec::from_iter(family.into_iter().map(connect)));
    if v4.is_empty() {
        return first_of(v6).await;
    }
    match first_of(v4).await {
        Err(error @ CallError::Connect { .. }) if !error.is_final() && !v6.is_empty() => {
            first_of(v6).await.map_err(|other| more_telling(error, other))
        }
        tried => tried,
    }
}

/// Begins the attempts in their order, and returns the first connection.
pub(super) async fn first_of(
    attempts: Vec<impl Future<Output = Result<Connection, CallError>> + Send + 'static>,
) -> Result<Connection, CallError> {
    let mut attempts = attempts.into_iter();
    let mut running = JoinSet::new();
    let mut errors = Vec::new();
    loop {
        if let Some(attempt) = attempts.next() {
            running.spawn(attempt);
        }
        tokio::select! {
            Some(Ok(tried)) = running.join_next() => match tried {
                Ok(connection) => return Ok(connection),
                Err(error) => errors.push(error),
            },
            () = sleep(HEAD_START), if attempts.len() > 0 => {}
            else => break,
        }
    }

    let error = errors.into_iter().reduce(more_telling);
    Err(error.unwrap_or_else(|| CallError::Closed("no bootstrap address".to_owned())))
}

fn more_telling(earlier: CallError, later: CallError) -> CallError {
    if later.is_refused() { earlier } else { later }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_address_lists() {
        let read = |s| parse_addresses(s).map_err(|e| e.0);
        assert_eq!(
            read(" a:1, [::1]:2,PLAINTEXT://c:3,"),
            Ok(vec![("a".into(), 1), ("::1".into(), 2), ("c".into(), 3)])
        );
        assert_eq!(read(":9092"), Ok(vec![("localhost".into(), 9092)]));
        assert_eq!(read("a"), Err("a".into()));
        assert_eq!(read("a:x"), Err("a:x".into()));
        assert_eq!(read(""), Err(String::new()));
    }
}
