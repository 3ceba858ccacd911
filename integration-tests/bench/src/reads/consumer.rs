//! A consumer that moves through the partitions of a topic, as Apache's Java consumer does.

use std::net::SocketAddr;
use std::ops::Range;

use anyhow::{Result, ensure};
use harness::load::kafka_load::{FETCH, KafkaLoad};
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};
use proto::records::Batches;

/// The clients' defaults of `fetch.max.bytes` and `max.partition.fetch.bytes`.
const DEFAULT_MAX_BYTES: i32 = 50 << 20;
const PARTITION_MAX_BYTES: i32 = 1 << 20;

#[derive(Debug)]
pub(super) struct Consumer {
    connection: KafkaLoad,
    /// The next fetch. A partition leaves it at `end_offset`.
    request: FetchRequest,
    end_offset: i64,
}

impl Consumer {
    pub(super) fn connect(
        addr: SocketAddr,
        topic: &str,
        partitions: Range<i32>,
        offsets: Range<i64>,
    ) -> Result<Self> {
        let partitions = partitions.map(|partition| FetchPartition {
            partition,
            fetch_offset: offsets.start,
            partition_max_bytes: PARTITION_MAX_BYTES,
            ..Default::default()
        });
        let request = FetchRequest {
            max_wait_ms: 500,
            min_bytes: 1,
            max_bytes: DEFAULT_MAX_BYTES,
            topics: vec![FetchTopic {
                topic: topic.into(),
                partitions: partitions.collect(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let connection = KafkaLoad::connect(addr, topic, 1)?;
        Ok(Self { connection, request, end_offset: offsets.end })
    }

    pub(super) fn is_done(&self) -> bool {
        self.request.topics[0].partitions.is_empty()
    }

    /// Returns the bytes of an answer's records. The partitions that had a batch go to the end of the next fetch.
    pub(super) fn fetch(&mut self) -> Result<u64> {
        let response = self.connection.call(FETCH, &self.request)?;
        let asked = &mut self.request.topics[0].partitions;

        let mut bytes = 0;
        for result in response.responses.iter().flat_map(|topic| &topic.partitions) {
            ensure!(result.error_code == ErrorCode::NONE, "fetch failed: {:?}", result.error_code);
            let records = result.records.bytes().cloned().unwrap_or_default();
            bytes += records.len() as u64;

            let last = Batches::new(&records).last().transpose()?;
            let index = asked.iter().position(|one| one.partition == result.partition_index);
            if let Some((last, index)) = last.zip(index) {
                let moved = FetchPartition {
                    fetch_offset: last.header.next_offset(),
                    ..asked.remove(index)
                };
                asked.push(moved);
            }
        }

        asked.retain(|one| one.fetch_offset < self.end_offset);
        Ok(bytes)
    }
}
