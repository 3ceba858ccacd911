//! Batches of a coordinator's topic: its records as bytes, and back. Pure.

use std::ops::Range;

use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::{
    Batch, BatchBuilder, BatchOptions, Batches, Compression, EndTxnMarker, RecordsError,
    control_batch,
};
use tracing::{error, warn};

use super::machine::{Content, Machine, Stored};

/// Bytes that one stored batch may decompress to.
const DECOMPRESSED_MAX: usize = 256 << 20;

/// Bytes of records in one batch, before they are compressed. Each record of a commit repeats the
/// group's name, which may be long, so a small request could make gigabytes.
pub(crate) const BATCH_MAX: usize = 64 << 20;

/// Logs that a load skips damaged records. Java stops loading at the damage.
pub(super) fn warn_of_damage(
    topic: &str,
    partition: i32,
    offset: i64,
    what: &dyn std::fmt::Display,
) {
    warn!(
        "{topic}-{partition} is damaged at offset {offset}: {what}. What was written there is left out, and what was \
         written before it applies"
    );
}

/// Returns the records of the whole batches within `offsets`, and the offset after them. Skips damaged batches.
pub fn decode<M: Machine>(
    bytes: &[u8],
    partition: i32,
    offsets: Range<i64>,
) -> (Vec<Stored<M::Record>>, i64) {
    let mut stored = Vec::new();
    let mut scratch = Vec::new();
    let mut end = offsets.start;
    // an invalid header ends this piece, and the next piece begins there
    for batch in Batches::new(bytes).map_while(Result::ok) {
        let last = batch.header.last_offset();
        // the checksum does not cover a batch's own offset
        let is_in_range = (end..offsets.end).contains(&last);
        let checked = if is_in_range {
            batch.check_crc()
        } else {
            let why = format!("a batch cannot end at offset {last}");
            Err(RecordsError::Corrupt(why))
        };
        let read = checked.and_then(|()| decode_batch::<M>(&batch, offsets.start, &mut scratch));
        match read {
            Ok(found) => stored.extend(found),
            Err(e) => warn_of_damage(M::TOPIC, partition, end, &e),
        }

        if is_in_range {
            end = last + 1;
        }
    }
    (stored, end)
}

/// Decodes the records and transaction markers of a batch, from offset `from` on.
fn decode_batch<M: Machine>(
    batch: &Batch<'_>,
    from: i64,
    scratch: &mut Vec<u8>,
) -> Result<Vec<Stored<M::Record>>, RecordsError> {
    let mut stored = Vec::new();
    let header = &batch.header;
    let producer = header.is_transactional().then_some(header.producer_id);
    for record in batch.records(scratch, DECOMPRESSED_MAX)? {
        let record = record?;
        if record.offset < from {
            continue;
        }

        if header.is_control() {
            if let Some(marker) = EndTxnMarker::from_record(&record)? {
                stored.push(Stored::Marker {
                    producer_id: header.producer_id,
                    is_commit: marker.commit,
                });
            }
            continue;
        }

        let Some(key) = record.key.map(Bytes::copy_from_slice) else {
            continue;
        };

        let value = record.value.map(Bytes::copy_from_slice);
        match M::decode(&key, value.as_ref()) {
            Ok(Some(decoded)) => stored.push(Stored::Record {
                record: decoded,
                offset: record.offset,
                producer_id: producer,
            }),
            Ok(None) => {} // of a later version
            Err(e) => {
                warn!("{}: the record at offset {} is left out: {e}", M::TOPIC, record.offset)
            }
        }
    }
    Ok(stored)
}

/// Encodes the content of an append as one batch.
pub fn encode<M: Machine>(
    content: &Content<M::Record>,
    timestamp: i64,
    compression: Compression,
) -> Result<Bytes, ErrorCode> {
    let plain = BatchOptions { compression, ..BatchOptions::default() };
    let (options, records) = match content {
        Content::Records(records) => (plain, records),
        Content::InTransaction(producer, records) => {
            let options = BatchOptions {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                // as Java's coordinator writes it, each time
                base_sequence: 0,
                transactional: true,
                ..plain
            };
            (options, records)
        }
        Content::Marker(producer, marker) => {
            return bytes_or_error_code::<M>(control_batch(
                *marker,
                timestamp,
                producer.id,
                producer.epoch,
            ));
        }
    };

    let mut builder = BatchBuilder::new(options);
    let mut size = 0;
    for record in records {
        match M::encode(record) {
            Ok((key, value)) => {
                size += key.len() + value.as_ref().map_or(0, Bytes::len);
                if size > BATCH_MAX {
                    return Err(ErrorCode::MESSAGE_TOO_LARGE);
                }
                builder.append(timestamp, Some(&key), value.as_deref(), std::iter::empty());
            }
            Err(e) => {
                error!("a record of {} can't be written: {e}: {record:?}", M::TOPIC);
                return Err(ErrorCode::UNKNOWN_SERVER_ERROR);
            }
        }
    }
    bytes_or_error_code::<M>(builder.build())
}

fn bytes_or_error_code<M: Machine>(
    batch: Result<Vec<u8>, RecordsError>,
) -> Result<Bytes, ErrorCode> {
    batch.map(Bytes::from).map_err(|e| {
        error!("a batch of {} can't be written: {e}", M::TOPIC);
        ErrorCode::UNKNOWN_SERVER_ERROR
    })
}
