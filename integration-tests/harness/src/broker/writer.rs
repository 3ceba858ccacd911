//! A producer that repeats each batch until it is acknowledged by all replicas in sync, and knows what was.
#![allow(clippy::disallowed_methods, reason = "drives real brokers")]

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::messages::init_producer_id::InitProducerIdRequest;
use proto::records::{BatchBuilder, BatchOptions};

use super::client::{Client, TIMEOUT};
use super::produce;
use crate::proc::{TEST_TIMEOUT, pace_load, pause_before_retry};
use crate::progress::Progress;

/// Pause between two batches, and between two turns of a reader: the brokers share the machine with all other tests.
pub(super) const PAUSE: Duration = Duration::from_millis(25);

/// Records that one producer has written. Its records are numbered from 0 on.
#[derive(Debug)]
pub(super) struct Written {
    pub(super) topic: String,
    pub(super) partition: i32,
    /// with sequence numbers: nothing is written twice
    pub(super) idempotent: bool,
    /// numbers of records by the offsets that they were acknowledged with
    pub(super) acknowledged: BTreeMap<i64, u64>,
    /// the number of records, all of them acknowledged
    pub(super) count: u64,
}

pub(super) struct Writer {
    client: Client,
    leader: Option<i32>,
    /// id and epoch
    producer: Option<(i64, i16)>,
    written: Written,
}

/// The number of a record, from its value.
pub(super) fn number(value: &str) -> u64 {
    let number = value.split(' ').next().and_then(|text| text.parse().ok());
    number.unwrap_or_else(|| panic!("nobody wrote {value:?}"))
}

impl Writer {
    pub(super) fn new(client: Client, topic: &str, partition: i32, idempotent: bool) -> Self {
        Self {
            client,
            leader: None,
            producer: None,
            written: Written {
                topic: topic.to_owned(),
                partition,
                idempotent,
                acknowledged: BTreeMap::new(),
                count: 0,
            },
        }
    }

    pub(super) fn run(mut self, stop: &AtomicBool, progress: &Progress) -> Written {
        if self.written.idempotent {
            self.producer = Some(self.repeat(Self::producer_id));
        }
        while !stop.load(Ordering::Acquire) {
            let first = self.written.count;
            let numbers = first..first + 1 + first % 5;
            let batch = self.batch(numbers.clone());
            let offset = self.repeat(|writer| writer.send(&batch));
            if self.written.idempotent {
                let Written { topic, partition, .. } = &self.written;
                assert_eq!(
                    offset, first as i64,
                    "offset of record {first} of {topic}-{partition}: some were lost or written twice"
                );
            }
            self.written.count = numbers.end;
            self.written.acknowledged.extend((offset..).zip(numbers));
            progress.acknowledged();
            pace_load(PAUSE);
        }
        self.written
    }

    /// Until it is done.
    fn repeat<T>(&mut self, mut request: impl FnMut(&mut Self) -> Result<T, String>) -> T {
        let begun = Instant::now();
        loop {
            match request(self) {
                Ok(done) => return done,
                Err(why) => {
                    let Written { topic, partition, .. } = &self.written;
                    let took = begun.elapsed();
                    assert!(
                        took < TEST_TIMEOUT,
                        "{topic}-{partition} takes nothing for {took:?}: {why}"
                    );
                    self.leader = None;
                    pause_before_retry(Duration::from_millis(20));
                }
            }
        }
    }

    fn producer_id(&mut self) -> Result<(i64, i16), String> {
        let request = InitProducerIdRequest::default();
        let answer = self.client.ask(1, &request).map_err(|e| e.to_string())?;
        match answer.error_code {
            ErrorCode::NONE => Ok((answer.producer_id, answer.producer_epoch)),
            code => Err(code.to_string()),
        }
    }

    fn batch(&self, numbers: std::ops::Range<u64>) -> Bytes {
        let mut options = BatchOptions::default();
        if let Some((id, epoch)) = self.producer {
            (options.producer_id, options.producer_epoch) = (id, epoch);
            options.base_sequence = numbers.start as i32;
        }
        let mut batch = BatchBuilder::new(options);
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let now = now.expect("a clock").as_millis() as i64;
        for number in numbers {
            let value = format!("{number} {}", "x".repeat(number as usize % 300));
            batch.append(now, None, Some(value.as_bytes()), std::iter::empty());
        }
        batch.build().expect("a batch").into()
    }

    /// Gives the offset of the first record.
    fn send(&mut self, batch: &Bytes) -> Result<i64, String> {
        let (topic, partition) = (&self.written.topic, self.written.partition);
        let leader = match self.leader {
            Some(leader) => leader,
            None => {
                let found = self.client.leader(topic, partition);
                *self.leader.insert(found.map_err(|e| e.to_string())?)
            }
        };
        let mut request = produce(topic, -1, batch.clone());
        request.timeout_ms = TIMEOUT.as_millis() as i32;
        request.topic_data[0].partition_data[0].index = partition;
        // the answer to one that timed out comes a moment later
        let answer = self.client.call(leader, 8, &request, TIMEOUT * 2);
        let answer = answer.map_err(|e| format!("broker {leader}: {e}"))?;
        let answer = &answer.responses[0].partition_responses[0];
        match answer.error_code {
            ErrorCode::NONE => Ok(answer.base_offset),
            code => {
                // Kafka's producers would give up
                assert!(
                    code.is_retriable(),
                    "{topic}-{partition}: broker {leader} answers {answer:?}"
                );
                Err(format!("broker {leader}: {code}"))
            }
        }
    }
}
