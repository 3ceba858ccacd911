//! ZooKeeper's and Kafka's ports are easily taken for each other, and neither server says so to the other's
//! clients: it hangs up. Asks which of them answers at an address.

use std::time::Duration;

use proto::kafka::frame;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::zk::client::ConnectString;
use proto_security::tls::Connector;
use tokio::time::timeout;

use crate::four_letter::{self, Limits, Srvr};

/// Advice for a broker's address in the place of ZooKeeper's.
pub const ZOOKEEPERS_PORT: &str =
    "name ZooKeeper's servers, which listen at port 2181 unless told otherwise";

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Time for all steps of one question.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether a ZooKeeper server answers there.
pub async fn is_zookeeper(host: &str, port: u16) -> bool {
    speaks_zookeeper(host, port, None).await
}

async fn speaks_zookeeper(host: &str, port: u16, tls: Option<&Connector>) -> bool {
    let answer = timeout(PROBE_TIMEOUT, Srvr::query(host, port, tls, ANSWER_TIMEOUT)).await;
    matches!(answer, Ok(Ok(srvr)) if srvr.is_zookeeper)
}

/// Whether a Kafka broker answers there, one that can be asked for its versions (since 0.10).
pub async fn is_kafka(host: &str, port: u16) -> bool {
    speaks_kafka(host, port, None).await
}

async fn speaks_kafka(host: &str, port: u16, tls: Option<&Connector>) -> bool {
    const ID: i32 = 0x6b61_666b;

    let Ok(request) = frame::encode_request(0, ID, None, &ApiVersionsRequest::default()) else {
        return false;
    };

    let request = request.into_bytes().unwrap_or_default();
    // The answer begins with its length and the number of the request.
    let limits = Limits { step: ANSWER_TIMEOUT, answer_bytes: 8 };
    let probe = async {
        let stream = four_letter::connect(host, port, tls, limits.step).await.ok()?;
        four_letter::exchange(stream, &request, limits).await.ok()
    };
    let answer = timeout(PROBE_TIMEOUT, probe).await.ok().flatten();
    answer.is_some_and(|answer| answer.get(4..) == Some(&ID.to_be_bytes()))
}

/// The servers of a ZooKeeper connect string at which a Kafka server answers, as `HOST:PORT`.
pub async fn find_kafka_servers(connect: &str, tls: Option<&Connector>) -> Vec<String> {
    let servers = ConnectString::parse(connect).map_or_else(|_| Vec::new(), |all| all.servers);
    let mut found = Vec::new();
    for server in servers {
        // ZooKeeper logs a warning about a Kafka request, so it gets none.
        let host = &server.host;
        let port = server.port;
        if !speaks_zookeeper(host, port, tls).await && speaks_kafka(host, port, tls).await {
            found.push(server.to_string());
        }
    }
    found
}

/// The sentence for a ZooKeeper connect string that names nothing but Kafka brokers.
pub async fn kafka_port_hint(connect: &str) -> Option<String> {
    let servers = ConnectString::parse(connect).ok()?.servers;
    for server in &servers {
        // ZooKeeper logs a warning about a Kafka request, and this client may only be waiting for its quorum.
        let host = &server.host;
        let port = server.port;
        if is_zookeeper(host, port).await || !is_kafka(host, port).await {
            return None;
        }
    }

    let names: Vec<_> = servers.iter().map(ToString::to_string).collect();
    Some(format!(
        "a Kafka broker answers at {}, not ZooKeeper: {ZOOKEEPERS_PORT}",
        names.join(" and ")
    ))
}
