//! Reads the records of one partition from its leader, as a consumer without a group does.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use proto::records::RecordsError;
use proto_client::kafka_client::Connection;
use proto_client::kafka_client::offsets::TopicPartition;
use tokio::sync::OwnedMutexGuard;
use tokio::time::timeout;

use super::Record;
use super::decode::{Filter, MAX_BATCH_BYTES, decode};

/// The last version of Fetch that names the topic, and gets no other replica in place of the records.
const FETCH_VERSION: i16 = 10;
/// Bytes of one fetch. A larger batch arrives whole.
const FETCH_BYTES: i32 = 64 << 10;
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
/// Isolation levels. Only the second one names the aborted transactions.
const READ_UNCOMMITTED: i8 = 0;
const READ_COMMITTED: i8 = 1;
/// Factor by which a backward read grows its steps, until one step has [`MAX_STEP_BYTES`].
const STEP_GROWTH: i64 = 4;
const MAX_STEP_BYTES: usize = 1 << 20;

/// The right to read records. One page has it at a time, which bounds the memory.
pub(super) type Turn = Arc<OwnedMutexGuard<()>>;

pub(super) struct Reader {
    pub(super) connection: Connection,
    pub(super) partition: TopicPartition,
    pub(super) turn: Turn,
    /// bytes after which no further step begins
    pub(super) budget: usize,
    pub(super) spent: usize,
    /// matching records that were read, without those of aborted and undecided transactions
    pub(super) committed: usize,
    /// the last offset of a batch that cannot be read, and the reason
    pub(super) skipped: Option<(i64, RecordsError)>,
}

/// Records in the order of their offsets, and the offsets that were searched for them.
pub(super) type Found = (VecDeque<Record>, Range<i64>);

impl Reader {
    async fn fetch(&self, fetch_offset: i64, isolation_level: i8) -> Result<PartitionData, String> {
        let partition = FetchPartition {
            partition: self.partition.1,
            fetch_offset,
            partition_max_bytes: FETCH_BYTES,
            ..FetchPartition::default()
        };
        let request = FetchRequest {
            max_bytes: FETCH_BYTES,
            isolation_level,
            topics: vec![FetchTopic {
                topic: self.partition.0.clone(),
                partitions: vec![partition],
                ..FetchTopic::default()
            }],
            ..FetchRequest::default()
        };

        let version = self.connection.version_of::<FetchRequest>();
        let version = version.map_err(|error| error.to_string())?.min(FETCH_VERSION);
        let call = timeout(FETCH_TIMEOUT, self.connection.call_with_version(version, &request));
        let response = call.await.map_err(|_| "its leader does not answer")?;
        let topics = response.map_err(|error| error.to_string())?.responses;
        match topics.into_iter().flat_map(|topic| topic.partitions).next() {
            Some(data) if data.error_code == ErrorCode::NONE => Ok(data),
            Some(data) if data.error_code == ErrorCode::TOPIC_AUTHORIZATION_FAILED => {
                Err("no ACL lets this login read the topic".to_owned())
            }
            Some(data) => Err(format!("its leader answers {:?}", data.error_code)),
            None => Err("a quota delays the answer".to_owned()),
        }
    }

    /// Reads the offsets of a filter until it has its records, or `max_spent` bytes are spent.
    async fn scan(&mut self, mut filter: Filter, max_spent: usize) -> Result<Found, String> {
        let mut kept = VecDeque::new();
        let first = filter.offsets.start;
        while !filter.offsets.is_empty() && self.spent < max_spent {
            let offset = filter.offsets.start;
            let mut data = self.fetch(offset, READ_COMMITTED).await?;
            let stable = data.last_stable_offset;
            if data.records.is_empty() && stable < filter.offsets.end {
                data = self.fetch(offset, READ_UNCOMMITTED).await?;
                data.last_stable_offset = stable;
            }

            let asked = filter.clone();
            let turn = self.turn.clone();
            let room = max_spent - self.spent;
            let decoded = tokio::task::spawn_blocking(move || {
                let _turn = turn;
                decode(&data, &asked, room)
            });
            let decoded = decoded.await.map_err(|error| error.to_string())?;
            self.spent += decoded.bytes;
            self.committed += decoded.committed;
            self.skipped = decoded.skipped.or(self.skipped.take());

            // Compaction may have removed all further records.
            let next = decoded.next.filter(|next| *next > offset);
            filter.offsets.start = next.unwrap_or(i64::MAX).min(filter.offsets.end);

            for record in decoded.records {
                let next = record.offset.saturating_add(1);
                if filter.keep(&mut kept, record) {
                    return Ok((kept, first..next));
                }
            }
        }
        Ok((kept, first..filter.offsets.start))
    }

    /// Reads the first records of the filter's offsets, or the last ones. A filter that keeps no record only counts.
    pub(super) async fn read(&mut self, filter: &Filter) -> Result<Found, String> {
        if !filter.keeps_last || filter.count == 0 {
            return self.scan(filter.clone(), self.budget).await;
        }

        // A log can only be read forwards, and its records have any size: the steps back begin small.
        let mut kept = VecDeque::new();
        let mut searched = filter.offsets.end..filter.offsets.end;
        let mut step: i64 = 1;
        while searched.start > filter.offsets.start && self.spent < self.budget {
            let start = searched.start.saturating_sub(step).max(filter.offsets.start);
            let part = Filter {
                offsets: start..searched.start,
                count: filter.count - kept.len(),
                ..filter.clone()
            };

            let spent = self.spent;
            let (records, read) = self.scan(part, self.budget + MAX_BATCH_BYTES).await?;
            // An incomplete step would leave a gap.
            if read.end < searched.start {
                break;
            }

            kept = records.into_iter().chain(kept).collect();
            searched.start = start;
            if kept.len() >= filter.count {
                searched.start = kept[0].offset;
                break;
            }

            if self.spent - spent < MAX_STEP_BYTES {
                step = step.saturating_mul(STEP_GROWTH);
            }
        }
        Ok((kept, searched))
    }
}
