//! Fetches records for a repair from any other replica, Apache's included.
//!
//! The request is that of Kafka's debugging consumer. Followers serve it too, it gets only committed records, and it does not
//! change what a leader knows about its followers. Our brokers apply no quota to it. Apache's apply that of a consumer.
#![allow(clippy::disallowed_methods, reason = "a driver: waits between tries")]

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::log::{PeerAnswer, PeerRecords};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::{
    FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData,
};
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic,
};
use proto_client::kafka_client::{CallError, Connection};
use tokio::time::{Instant, sleep};
use tracing::{debug, warn};

use super::fetch_notes::FetchNotes;
use super::fetcher::{Peers, dial_peer};
use crate::dial::Timeouts;

/// The replica id of Kafka's debugging consumer.
pub const REPAIR_REPLICA_ID: i32 = -2;

/// The last version of Fetch that names topics. A topic of Kafka 2.7 has no id.
const MAX_FETCH_VERSION: i16 = 12;
const EARLIEST_TIMESTAMP: i64 = -2;
const FETCH_BYTES: i32 = 1 << 20;
const TIMEOUT: Duration = Duration::from_secs(15);

/// A replica that is inspecting its own segment, or has just got its role, can answer a moment later.
const MAX_TRIES: u32 = 4;
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A long repair waits this long for the broker from which it has been fetching. That covers a restart.
const MAX_INTERRUPTION: Duration = Duration::from_mins(1);

/// A quota of the other broker withholds the records for this time.
#[derive(Debug, Clone, Copy)]
pub struct Throttled(Duration);

/// Interprets the answer of a replica to a repair's fetch. `None`: the offset is out of its range, and it has not said more.
pub fn read_answer(data: &PartitionData, offset: i64) -> Option<PeerAnswer> {
    let FetchNotes { missing_until, deletions, .. } = FetchNotes::from_tags(&data.unknown_tags);
    let missed = deletions.missed;
    let high_watermark = data.high_watermark;
    if let Some(until) = missing_until {
        return Some(PeerAnswer::Lacks { until });
    }

    let records = data.records.bytes().filter(|bytes| !bytes.is_empty());
    match (data.error_code, records) {
        (ErrorCode::NONE, Some(bytes)) => {
            Some(PeerAnswer::Records(PeerRecords { bytes: bytes.clone(), high_watermark, missed }))
        }
        (ErrorCode::NONE, None) if (0..=offset).contains(&high_watermark) => {
            Some(PeerAnswer::Uncommitted)
        }
        (ErrorCode::OFFSET_NOT_AVAILABLE, _) => Some(PeerAnswer::Uncommitted),
        (ErrorCode::CORRUPT_MESSAGE, _) => Some(PeerAnswer::Damaged),
        (ErrorCode::OFFSET_OUT_OF_RANGE, _) => None,
        _ => Some(PeerAnswer::Unavailable),
    }
}

/// The connections of one round of repairs.
pub struct RepairSources {
    own_id: BrokerId,
    peers: Arc<dyn Peers>,
    /// `None`: the broker has not answered in this round.
    connections: BTreeMap<BrokerId, Option<Connection>>,
    /// The broker that has answered the last question of a long repair with records.
    source: Option<BrokerId>,
}

impl RepairSources {
    pub fn new(own_id: BrokerId, peers: Arc<dyn Peers>) -> Self {
        Self { own_id, peers, connections: BTreeMap::new(), source: None }
    }

    /// Asks a replica for the records at the start of a range.
    pub async fn ask(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> Result<PeerAnswer, Throttled> {
        let Some(connection) = self.connection_to(broker).await else {
            return Ok(PeerAnswer::Unavailable);
        };

        for _ in 0..MAX_TRIES {
            match ask_once(&connection, broker, partition, wanted).await {
                Ok(Ok(PeerAnswer::Unavailable)) => sleep(RETRY_PAUSE).await,
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(throttled)) => {
                    // The broker does not read this connection meanwhile, so a further request would time out.
                    self.connections.remove(&broker);
                    return Err(throttled);
                }
                Err(error) => {
                    debug!("Broker {broker} does not answer a repair of {partition}: {error}");
                    self.connections.insert(broker, None);
                    break;
                }
            }
        }
        Ok(PeerAnswer::Unavailable)
    }

    /// Asks for a repair that has a task of its own. It waits for a quota, and for a source that is interrupted.
    pub async fn ask_and_wait(
        &mut self,
        broker: BrokerId,
        partition: &TopicPartition,
        wanted: &Range<i64>,
    ) -> PeerAnswer {
        let mut answered_at = Instant::now();
        loop {
            let may_wait = self.source == Some(broker) && answered_at.elapsed() < MAX_INTERRUPTION;
            match self.ask(broker, partition, wanted).await {
                Err(Throttled(pause)) => {
                    sleep(pause.max(RETRY_PAUSE)).await;
                    answered_at = Instant::now();
                }
                Ok(PeerAnswer::Unavailable) if may_wait => {
                    self.connections.remove(&broker);
                    sleep(RETRY_PAUSE).await;
                }
                Ok(answer) => {
                    self.source = matches!(answer, PeerAnswer::Records(_)).then_some(broker);
                    return answer;
                }
            }
        }
    }

    async fn connection_to(&mut self, broker: BrokerId) -> Option<Connection> {
        if let Some(known) = self.connections.get(&broker) {
            return known.clone();
        }

        // A broker that is not registered yet is tried again.
        self.peers.address_of(broker)?;
        let client_id = format!("broker-{}-repair", self.own_id);
        let connected = dial_peer(&*self.peers, broker, &client_id, Timeouts::of(TIMEOUT)).await;
        if let Err(error) = &connected {
            debug!("A repair cannot reach broker {broker}: {error}");
        }
        self.connections.entry(broker).or_insert(connected.ok()).clone()
    }
}

async fn ask_once(
    connection: &Connection,
    broker: BrokerId,
    partition: &TopicPartition,
    wanted: &Range<i64>,
) -> Result<Result<PeerAnswer, Throttled>, CallError> {
    let response = fetch(connection, partition, wanted.start).await?;
    let Some(data) = response.responses.into_iter().flat_map(|topic| topic.partitions).next()
    else {
        return Ok(match u64::try_from(response.throttle_time_ms.0) {
            Ok(ms @ 1..) => Err(Throttled(Duration::from_millis(ms))),
            _ => Ok(PeerAnswer::Unavailable),
        });
    };

    if data.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED {
        warn!(
            "Broker {broker} refuses the records of {partition} to a repair: give the brokers' user the right to read that topic"
        );
    }
    if let Some(answer) = read_answer(&data, wanted.start) {
        return Ok(Ok(answer));
    }

    // The offset lies before the replica's start, or after its end. Apache's broker does not say which.
    Ok(Ok(match log_start(connection, partition).await? {
        Some(start) if start > wanted.start => PeerAnswer::Lacks { until: start },
        Some(_) => PeerAnswer::Lacks { until: wanted.end },
        None => PeerAnswer::Unavailable,
    }))
}

/// Returns the start of a replica's log, if its broker names it.
async fn log_start(
    connection: &Connection,
    partition: &TopicPartition,
) -> Result<Option<i64>, CallError> {
    let wanted = ListOffsetsPartition {
        partition_index: partition.partition,
        timestamp: EARLIEST_TIMESTAMP,
        ..ListOffsetsPartition::default()
    };
    let topic = ListOffsetsTopic {
        name: (*partition.topic).into(),
        partitions: vec![wanted],
        ..ListOffsetsTopic::default()
    };
    let request = ListOffsetsRequest {
        replica_id: REPAIR_REPLICA_ID,
        topics: vec![topic],
        ..ListOffsetsRequest::default()
    };

    let response = connection.call(&request).await?;
    let answer = response.topics.into_iter().flat_map(|topic| topic.partitions).next();
    Ok(answer
        .filter(|one| one.error_code == ErrorCode::NONE && one.offset >= 0)
        .map(|one| one.offset))
}

async fn fetch(
    connection: &Connection,
    partition: &TopicPartition,
    offset: i64,
) -> Result<FetchResponse, CallError> {
    let wanted = FetchPartition {
        partition: partition.partition,
        fetch_offset: offset,
        partition_max_bytes: FETCH_BYTES,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic: (*partition.topic).into(),
        partitions: vec![wanted],
        ..FetchTopic::default()
    };
    let request = FetchRequest {
        replica_id: REPAIR_REPLICA_ID,
        max_bytes: FETCH_BYTES,
        topics: vec![topic],
        ..FetchRequest::default()
    };

    let version = connection.version_of::<FetchRequest>()?.min(MAX_FETCH_VERSION);
    connection.call_with_version(version, &request).await
}
