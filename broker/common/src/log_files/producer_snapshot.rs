//! `OFFSET.snapshot`: a partition's producers as bytes. A damaged file is refused as a whole. Mirrors
//! the file format of org.apache.kafka.storage.internals.log.ProducerStateManager.

use proto::records::NO_SEQUENCE;

const SNAPSHOT_VERSION: i16 = 1;
const SNAPSHOT_HEADER: usize = 10;
const SNAPSHOT_ENTRY: usize = 46;

/// One appended batch of a producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BatchMeta {
    pub last_sequence: i32,
    pub last_offset: i64,
    pub offset_delta: i32,
    pub timestamp: i64,
}

impl BatchMeta {
    pub fn first_offset(&self) -> i64 {
        self.last_offset - i64::from(self.offset_delta)
    }

    pub fn first_sequence(&self) -> i32 {
        (i64::from(self.last_sequence) - i64::from(self.offset_delta)).rem_euclid(1 << 31) as i32
    }
}

/// A producer as the snapshot has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerEntry {
    pub id: i64,
    pub epoch: i16,
    pub coordinator_epoch: i32,
    pub last_timestamp: i64,
    /// first offset of the open transaction
    pub txn_first_offset: Option<i64>,
    pub last_batch: Option<BatchMeta>,
}

impl ProducerEntry {
    /// The whole file: version, CRC32C of what follows, entries.
    pub fn format_all(entries: &[Self]) -> Vec<u8> {
        let mut out = Vec::with_capacity(SNAPSHOT_HEADER + entries.len() * SNAPSHOT_ENTRY);
        out.extend_from_slice(&SNAPSHOT_VERSION.to_be_bytes());
        out.extend_from_slice(&[0; 4]);
        out.extend_from_slice(&(entries.len() as i32).to_be_bytes());

        for p in entries {
            let last = p.last_batch;
            out.extend_from_slice(&p.id.to_be_bytes());
            out.extend_from_slice(&p.epoch.to_be_bytes());
            out.extend_from_slice(&last.map_or(NO_SEQUENCE, |b| b.last_sequence).to_be_bytes());
            out.extend_from_slice(&last.map_or(-1, |b| b.last_offset).to_be_bytes());
            out.extend_from_slice(&last.map_or(0, |b| b.offset_delta).to_be_bytes());
            out.extend_from_slice(&p.last_timestamp.to_be_bytes());
            out.extend_from_slice(&p.coordinator_epoch.to_be_bytes());
            out.extend_from_slice(&p.txn_first_offset.unwrap_or(-1).to_be_bytes());
        }

        let crc = proto::checksum::crc32c(&out[6..]);
        out[2..6].copy_from_slice(&crc.to_be_bytes());
        out
    }

    /// Parses the whole file.
    pub fn parse_all(bytes: &[u8]) -> Result<Vec<Self>, String> {
        let mut r = proto::buf::Reader::new(bytes);
        let damaged = |e: proto::buf::ReadError| e.to_string();
        let version = r.i16().map_err(damaged)?;
        if version != SNAPSHOT_VERSION {
            return Err(format!("unknown version {version}"));
        }

        let stored = r.u32().map_err(damaged)?;
        let computed = proto::checksum::crc32c(r.rest());
        if stored != computed {
            return Err(format!("stored CRC {stored} is not the computed {computed}"));
        }

        let count = r.i32().map_err(damaged)?;
        let mut producers = Vec::new();
        for _ in 0..count {
            let id = r.i64().map_err(damaged)?;
            let epoch = r.i16().map_err(damaged)?;
            let last_sequence = r.i32().map_err(damaged)?;
            let last_offset = r.i64().map_err(damaged)?;
            let offset_delta = r.i32().map_err(damaged)?;
            let last_timestamp = r.i64().map_err(damaged)?;
            let coordinator_epoch = r.i32().map_err(damaged)?;
            let txn = r.i64().map_err(damaged)?;
            let batch =
                BatchMeta { last_sequence, last_offset, offset_delta, timestamp: last_timestamp };

            producers.push(Self {
                id,
                epoch,
                coordinator_epoch,
                last_timestamp,
                txn_first_offset: (txn >= 0).then_some(txn),
                last_batch: (last_offset >= 0).then_some(batch),
            });
        }
        Ok(producers)
    }
}
