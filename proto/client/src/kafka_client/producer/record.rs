//! A record to produce, and its encoding in a batch or in a message set of the old formats.

use bytes::Bytes;
use proto::records::{BatchBuilder, BatchOptions, Compression, Header, MessageSetBuilder};

/// One record on its way.
#[derive(Debug, Clone, Default)]
pub struct ProducerRecord {
    pub timestamp: i64,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<(Bytes, Option<Bytes>)>,
}

impl ProducerRecord {
    /// The bytes that it takes of `buffer.memory`.
    pub fn memory(&self) -> usize {
        self.size() + size_of::<Self>()
    }

    pub(super) fn size(&self) -> usize {
        let fields = [&self.key, &self.value];
        let headers: usize = self.headers.iter().map(|(k, v)| k.len() + len(v)).sum();
        fields.into_iter().map(len).sum::<usize>() + headers + 24
    }
}

fn len(field: &Option<Bytes>) -> usize {
    field.as_ref().map_or(0, Bytes::len)
}

pub(super) fn build_record_batch(
    records: &[ProducerRecord],
    options: BatchOptions,
    size: usize,
) -> Result<Vec<u8>, proto::records::RecordsError> {
    let mut builder = BatchBuilder::with_capacity(options, size + 64);
    for record in records {
        let headers =
            record.headers.iter().map(|(key, value)| Header { key, value: value.as_deref() });
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        builder.append(record.timestamp, key, value, headers);
    }
    builder.build()
}

pub(super) fn build_message_set(
    records: &[ProducerRecord],
    magic: u8,
    compression: Compression,
) -> Result<Vec<u8>, proto::records::RecordsError> {
    let mut builder = MessageSetBuilder::new(magic, compression, None);
    for (offset, record) in records.iter().enumerate() {
        let key = record.key.as_deref();
        let value = record.value.as_deref();
        builder.append(offset as i64, record.timestamp, key, value);
    }
    let mut out = Vec::new();
    builder.finish_into(&mut out)?;
    Ok(out)
}

/// Returns the first sequence number behind a batch. Sequence numbers wrap around after the highest.
pub(super) fn sequence_after(first: i32, record_count: usize) -> i32 {
    let next = first.unsigned_abs() + record_count as u32;
    (next & i32::MAX.unsigned_abs()) as i32
}
