//! Records of `__transaction_state` and their bytes, as a broker in ZooKeeper mode writes them (Java: `TransactionLog`).

use std::sync::Arc;

use broker_common::names::TopicPartition;
use bytes::{BufMut, Bytes};
use proto::buf::ReadError;
use proto::kafka::Str;
use proto::kafka::encode::EncodeError;
use proto::kafka::internal::transactions::{TransactionLogKey, TransactionLogValue};
use proto::kafka::internal::{StoredError, from_versioned, to_versioned, version_of};

use super::state::{Record, State, Status};
use crate::coordinator::{KeyValue, Producer};

const KEY_VERSION: i16 = 0;
/// Version 1 needs the feature `transaction.version`, which KRaft has.
const VALUE_VERSION: i16 = 0;
/// The length of an array that is null.
const NULL_COUNT: i32 = -1;

pub(super) fn encode(record: &Record) -> Result<KeyValue, EncodeError> {
    let key = TransactionLogKey {
        transactional_id: Str::from(&*record.transactional_id),
        ..TransactionLogKey::default()
    };
    let value = record.state.as_ref().map(encode_state).transpose()?;
    Ok((to_versioned(&key, KEY_VERSION)?, value))
}

/// `None` for keys of kinds that a later Kafka added.
pub(super) fn decode(key: &Bytes, value: Option<&Bytes>) -> Result<Option<Record>, StoredError> {
    if version_of(key).is_ok_and(|version| version > KEY_VERSION) {
        return Ok(None);
    }
    let key: TransactionLogKey = from_versioned(key)?;
    Ok(Some(Record {
        // a copy, so that what is kept does not hold the log's read buffer
        transactional_id: Arc::from(key.transactional_id.as_str()),
        state: value.map(decode_state).transpose()?,
    }))
}

/// Writes a [`TransactionLogValue`] without building one. Each added partition writes all partitions of its transaction
/// again, and the value would allocate twice for each topic.
fn encode_state(state: &State) -> Result<Bytes, EncodeError> {
    let partitions: Vec<&TopicPartition> = state.partitions.iter().collect();
    let topics: Vec<_> = partitions.chunk_by(|first, second| first.topic == second.topic).collect();
    let count = |len: usize| i32::try_from(len).map_err(|_| EncodeError::TooLong(len));

    let mut out = Vec::new();
    out.put_i16(VALUE_VERSION);
    out.put_i64(state.producer.id);
    out.put_i16(state.producer.epoch);
    out.put_i32(state.timeout_ms);
    out.put_i8(state.status.id());

    if state.status == Status::Empty {
        out.put_i32(NULL_COUNT);
    } else {
        out.put_i32(count(topics.len())?);
        for of_topic in topics {
            let name = of_topic[0].topic.as_bytes();
            let len = name.len();
            out.put_i16(i16::try_from(len).map_err(|_| EncodeError::TextTooLong(len))?);
            out.put_slice(name);
            out.put_i32(count(of_topic.len())?);
            for at in of_topic {
                out.put_i32(at.partition);
            }
        }
    }

    out.put_i64(state.updated_ms);
    out.put_i64(state.started_ms);
    Ok(out.into())
}

fn decode_state(bytes: &Bytes) -> Result<State, StoredError> {
    let value: TransactionLogValue = from_versioned(bytes)?;
    let id = value.transaction_status;
    let status = Status::ALL.into_iter().find(|status| status.id() == id);
    let status = status.ok_or(StoredError::Read {
        message: "TransactionLogValue",
        error: ReadError::Invalid("transaction status"),
    })?;

    let mut state = State::new(
        value.producer_id,
        value.transaction_timeout_ms,
        value.transaction_last_update_timestamp_ms,
    );
    state.producer = Producer { id: value.producer_id, epoch: value.producer_epoch };
    state.status = status;
    state.started_ms = value.transaction_start_timestamp_ms;

    for topic in value.transaction_partitions.into_iter().flatten() {
        let name: Arc<str> = topic.topic.as_str().into();
        Arc::make_mut(&mut state.partitions).extend(
            topic
                .partition_ids
                .into_iter()
                .map(|partition| TopicPartition { topic: name.clone(), partition }),
        );
    }
    Ok(state)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_records_are_read_back() {
        let partitions = [("a", 0), ("a", 3), ("b", 1)];
        let partitions = partitions.map(|(topic, partition)| TopicPartition::new(topic, partition));
        let mut states = Status::ALL.map(|status| State {
            producer: Producer { id: 7, epoch: 2 },
            timeout_ms: 60_000,
            status,
            partitions: Arc::new(partitions.clone().into()),
            updated_ms: 99,
            started_ms: 88,
        });
        // an empty one has none
        states[0].partitions = Arc::default();
        for state in states.map(Some).into_iter().chain([None]) {
            let record = Record { transactional_id: "t".into(), state };
            let (key, value) = encode(&record).unwrap();
            assert_eq!(decode(&key, value.as_ref()).unwrap(), Some(record));

            let Some(value) = value else { continue };
            let by_schema: TransactionLogValue = from_versioned(&value).unwrap();
            assert_eq!(to_versioned(&by_schema, VALUE_VERSION).unwrap(), value);
            assert_eq!(
                by_schema.transaction_partitions.is_none(),
                by_schema.transaction_status == 0
            );
        }
    }

    #[test]
    fn record_allocates_nothing_for_each_topic() {
        let partitions = (0..1000).map(|n| TopicPartition::new(&format!("t{n}"), 0)).collect();
        let state = State::new(1, 1, 1).with_partitions(partitions, 1);
        let measured = allocation_counter::measure(|| {
            encode(&Record { transactional_id: "t".into(), state: Some(state.clone()) }).unwrap();
        });
        assert!(measured.count_total < 50, "{measured:?}");
    }

    #[test]
    fn foreign_txn_records_are_refused_or_skipped() {
        let later = Bytes::from_static(&[0, 1, 0, 1, b't']);
        assert_eq!(decode(&later, None).unwrap(), None);
        let record = Record { transactional_id: "t".into(), state: Some(State::new(1, 1, 1)) };
        let (key, value) = encode(&record).unwrap();
        let mut value = value.unwrap().to_vec();
        value[2 + 8 + 2 + 4] = 7;
        decode(&key, Some(&value.into())).unwrap_err();
    }
}
