//! One broker asks another whether it reaches a third, whose machine it gets no answer from. The question is a tagged field
//! of ApiVersions, which Java's brokers pass over: they have no opinion, and the ZooKeeper session decides.

use std::time::Duration;

use bytes::Bytes;
use proto::kafka::Str;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto::kafka::types::{TaggedField, Tags};
use service_common::kafka_client::{CallError, Connection, Options, Security};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::replication::fetcher::Peers;

/// Far from what Kafka numbers.
const OPINION_TAG: u32 = 77_000;

/// From this version on ApiVersions has tagged fields.
const WITH_TAGS: i16 = 3;

/// A machine that is there takes a connection at once.
const DIAL_TIMEOUT: Duration = Duration::from_millis(400);

/// Question and answer together.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1000);

/// Clients may ask too, and each question takes a socket.
static DIAL_PERMITS: Semaphore = Semaphore::const_new(16);

fn opinion_tags(data: impl Into<Bytes>) -> Tags {
    let mut tags = Tags::default();
    let data = data.into();
    tags.insert(TaggedField {
        tag: OPINION_TAG,
        data,
    });
    tags
}

fn read(tags: &Tags) -> Option<&Bytes> {
    let all = tags.as_slice().iter();
    all.filter(|field| field.tag == OPINION_TAG)
        .map(|field| &field.data)
        .next()
}

/// Whether the broker there reaches the one with this id. `None`: it does not say.
pub(super) async fn ask_reachability(
    host: String,
    port: u16,
    id: i32,
    security: Security,
) -> Option<bool> {
    let asked = async {
        let options = Options {
            client_id: Str::from_static("second-opinion"),
            security,
            ..Options::default()
        };
        let connection = Connection::connect(&host, port, options).await?;
        let request = ApiVersionsRequest {
            client_software_name: Str::from_static("broker"),
            client_software_version: Str::from_static(env!("CARGO_PKG_VERSION")),
            unknown_tags: opinion_tags(id.to_be_bytes().to_vec()),
        };
        connection.call_with_version(WITH_TAGS, &request).await
    };
    let answer: Result<_, CallError> = timeout(ANSWER_TIMEOUT, asked).await.ok()?;
    let tags = answer.ok()?.unknown_tags;
    read(&tags).map(|data| **data == [1])
}

/// The broker that a request for ApiVersions asks about.
pub(crate) fn queried_broker(request: &ApiVersionsRequest) -> Option<i32> {
    let data = read(&request.unknown_tags)?;
    Some(i32::from_be_bytes(data.as_ref().try_into().ok()?))
}

/// The fields of the answer: none where this broker cannot say.
pub(crate) async fn answer_query(peers: &impl Peers, id: i32) -> Tags {
    match probe_broker(peers, id).await {
        Some(reaches) => opinion_tags(vec![u8::from(reaches)]),
        None => Tags::default(),
    }
}

async fn probe_broker(peers: &impl Peers, id: i32) -> Option<bool> {
    let _dial = DIAL_PERMITS.try_acquire().ok()?;
    let (host, port) = peers.address_of(id)?;
    let addresses = service_common::resolver::look_up(&host, port).await.ok()?;
    let dialled = timeout(DIAL_TIMEOUT, TcpStream::connect(&addresses[..])).await;
    Some(match dialled {
        Ok(Ok(_)) => true,
        // the machine refuses the connection
        Ok(Err(error)) => error.kind() == std::io::ErrorKind::ConnectionRefused,
        Err(_) => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn question_is_read_as_it_was_written() {
        let request = |data: Vec<u8>| ApiVersionsRequest {
            unknown_tags: opinion_tags(data),
            ..Default::default()
        };
        assert_eq!(
            queried_broker(&request(7i32.to_be_bytes().to_vec())),
            Some(7)
        );
        assert_eq!(queried_broker(&request(vec![7])), None);
        assert_eq!(queried_broker(&ApiVersionsRequest::default()), None);
    }
}
