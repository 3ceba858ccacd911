//! ZooKeeper's and Kafka's ports are easily taken for each other, and neither server says so to the other's
//! clients: it hangs up. Asks which of them answers at an address.

use std::io;
use std::time::Duration;

use proto::kafka::frame;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::zk::client::ConnectString;
use proto_runtime::net::resolver;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// Advice for a broker's address in the place of ZooKeeper's.
pub const ZOOKEEPERS_PORT: &str =
    "name ZooKeeper's servers, which listen at port 2181 unless told otherwise";

const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// First words of ZooKeeper's answers to `srvr`: with a version, without a quorum, and where the word is not
/// allowed.
const OF_ZOOKEEPER: [&str; 3] = [
    "Zookeeper version",
    "This ZooKeeper instance is not currently serving",
    "srvr is not executed",
];

/// Whether a ZooKeeper server answers there.
pub async fn is_zookeeper(host: &str, port: u16) -> bool {
    let answer = probe(host, port, b"srvr", 128).await;
    let text = String::from_utf8_lossy(&answer);
    OF_ZOOKEEPER.iter().any(|begin| text.starts_with(begin))
}

/// Whether a Kafka broker answers there, one that can be asked for its versions (since 0.10).
pub async fn is_kafka(host: &str, port: u16) -> bool {
    const ID: i32 = 0x6b61_666b;
    let Ok(request) = frame::encode_request(0, ID, None, &ApiVersionsRequest::default()) else {
        return false;
    };
    let request = request.into_bytes().unwrap_or_default();
    // its length, and the number of the request
    let answer = probe(host, port, &request, 8).await;
    answer.get(4..) == Some(&ID.to_be_bytes())
}

/// The sentence for a ZooKeeper connect string that names nothing but Kafka brokers.
pub async fn kafka_port_hint(connect: &str) -> Option<String> {
    let servers = ConnectString::parse(connect).ok()?.servers;
    for server in &servers {
        if !is_kafka(&server.host, server.port).await {
            return None;
        }
    }
    let names: Vec<_> = servers.iter().map(ToString::to_string).collect();
    Some(format!(
        "a Kafka broker answers at {}, not ZooKeeper: {ZOOKEEPERS_PORT}",
        names.join(" and ")
    ))
}

/// The beginning of the answer.
async fn probe(host: &str, port: u16, question: &[u8], most: u64) -> Vec<u8> {
    let mut answer = Vec::new();
    let Ok(addresses) = resolver::look_up(host, port).await else {
        return answer;
    };
    let asked = async {
        let mut stream = TcpStream::connect(&addresses[..]).await?;
        stream.write_all(question).await?;
        stream.take(most).read_to_end(&mut answer).await?;
        io::Result::Ok(())
    };
    // what has come by then says enough
    let _ = timeout(ANSWER_TIMEOUT, asked).await;
    answer
}
