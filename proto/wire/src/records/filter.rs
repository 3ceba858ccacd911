//! Batch after compaction: the records that stay, in a batch with the same offsets. Mirrors
//! `MemoryRecords.filterTo` of Java.
//!
//! Records of format v2 are copied as they are, since the offsets and times in them count from the batch's first ones.

use std::ops::Range;

use super::batch::{Batch, BatchHeader, DELETE_HORIZON_MASK, V2_OVERHEAD, attributes};
use super::compress::{Compression, compress_within, decompress};
use super::iter::{Record, next_body, read_body, record};
use super::legacy::MessageSetBuilder;
use super::{NO_TIMESTAMP, RecordsError, TimestampType, varint};

/// Options for filtering a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filter {
    /// the time from which on tombstones may go, for a batch that keeps some and has no such time yet
    pub delete_horizon: i64,
    /// it gets that time for its marker too, whose transaction has no records left
    pub marker_may_go: bool,
    /// a batch without records stays, for its offsets and its producer's sequence number
    pub keep_empty: bool,
    /// bytes that it may decompress to
    pub limit: usize,
}

/// Result of filtering a batch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Filtered {
    Same,
    /// a batch in its place
    Other(Vec<u8>),
    Nothing,
}

/// The records of a batch that were passed over and kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Counts {
    pub read: usize,
    pub kept: usize,
}

impl Batch<'_> {
    /// Leaves out the records that `keep` does not want.
    pub fn filter(
        &self,
        filter: Filter,
        scratch: &mut Vec<u8>,
        keep: impl FnMut(&Record<'_>) -> bool,
    ) -> Result<(Filtered, Counts), RecordsError> {
        match self.header.magic {
            2.. => self.filter_v2(filter, scratch, keep),
            _ => self.filter_legacy(filter, scratch, keep),
        }
    }

    fn filter_v2(
        &self,
        filter: Filter,
        scratch: &mut Vec<u8>,
        mut keep: impl FnMut(&Record<'_>) -> bool,
    ) -> Result<(Filtered, Counts), RecordsError> {
        let header = &self.header;
        let codec = header.compression()?;
        let records = match codec {
            Compression::None => self.payload(),
            _ => {
                scratch.clear();
                decompress(codec, 2, self.payload(), filter.limit, scratch)?;
                &scratch[..]
            }
        };

        let mut counts = Counts::default();
        let mut runs: Vec<Range<usize>> = Vec::new();
        let mut newest = NO_TIMESTAMP;
        let mut has_tombstones = false;
        let mut at = 0;
        while counts.read < header.count.max(0) as usize {
            let begin = at;
            let found = record(header, read_body(next_body(records, &mut at)?)?);
            counts.read += 1;
            if !keep(&found) {
                continue;
            }

            counts.kept += 1;
            has_tombstones |= found.value.is_none();
            newest = newest.max(found.timestamp);
            match runs.last_mut() {
                Some(run) if run.end == begin => run.end = at,
                _ => runs.push(begin..at),
            }
        }

        if at != records.len() {
            return Err(RecordsError::invalid(
                "Incorrect declared batch size, records still remaining in file",
            ));
        }

        if counts.kept == 0 {
            return Ok((self.without_records(filter.keep_empty), counts));
        }

        let may_go = has_tombstones || filter.marker_may_go;
        let horizon = (may_go && !header.has_delete_horizon()).then_some(filter.delete_horizon);
        if counts.kept == counts.read && horizon.is_none() {
            return Ok((Filtered::Same, counts));
        }

        let mut kept = Vec::with_capacity(runs.iter().map(Range::len).sum::<usize>() + V2_OVERHEAD);
        kept.resize(V2_OVERHEAD, 0);
        for run in runs {
            match horizon {
                None => kept.extend_from_slice(&records[run]),
                Some(horizon) => rebase_timestamps(header, &records[run], horizon, &mut kept)?,
            }
        }

        let mut out = kept;
        if codec != Compression::None {
            let mut packed = vec![0; V2_OVERHEAD];
            let kept = &out[V2_OVERHEAD..];
            compress_within(codec, None, 2, kept, usize::MAX, &mut packed)?;
            out = packed;
        }

        let mut head = BatchHeader { size: out.len(), count: counts.kept as i32, ..*header };
        if header.timestamp_type() == TimestampType::CreateTime {
            head.max_timestamp = newest;
        }
        if let Some(horizon) = horizon {
            head.base_timestamp = horizon;
            head.attributes |= DELETE_HORIZON_MASK;
        }

        let head = head.encode_v2(&out[V2_OVERHEAD..]);
        out[..V2_OVERHEAD].copy_from_slice(&head);
        Ok((Filtered::Other(out), counts))
    }

    /// The old formats have no message without records: that is one of format v2.
    fn without_records(&self, keep: bool) -> Filtered {
        let header = &self.header;
        if !keep {
            return Filtered::Nothing;
        }
        if header.count == 0 && header.size == V2_OVERHEAD && !header.has_delete_horizon() {
            return Filtered::Same;
        }

        let head = BatchHeader {
            size: V2_OVERHEAD,
            count: 0,
            base_timestamp: NO_TIMESTAMP,
            attributes: attributes(
                Compression::None,
                header.timestamp_type(),
                header.is_transactional(),
                header.is_control(),
            ),
            ..*header
        };
        Filtered::Other(head.encode_v2(&[]).to_vec())
    }

    fn filter_legacy(
        &self,
        filter: Filter,
        scratch: &mut Vec<u8>,
        mut keep: impl FnMut(&Record<'_>) -> bool,
    ) -> Result<(Filtered, Counts), RecordsError> {
        let header = &self.header;
        let log_append_time = match header.timestamp_type() {
            TimestampType::LogAppendTime => Some(header.max_timestamp),
            TimestampType::CreateTime => None,
        };
        let mut kept = MessageSetBuilder::new(header.magic, header.compression()?, log_append_time);
        let mut counts = Counts::default();

        for record in self.records(scratch, filter.limit)? {
            let record = record?;
            counts.read += 1;
            if keep(&record) {
                counts.kept += 1;
                kept.append(record.offset, record.timestamp, record.key, record.value);
            }
        }

        if counts.kept == 0 {
            return Ok((self.without_records(filter.keep_empty), counts));
        }
        if counts.kept == counts.read {
            return Ok((Filtered::Same, counts));
        }

        let mut out = Vec::new();
        kept.finish_into(&mut out)?;
        Ok((Filtered::Other(out), counts))
    }
}

/// Copies records so that their times count from `base`.
fn rebase_timestamps(
    header: &BatchHeader,
    records: &[u8],
    base: i64,
    out: &mut Vec<u8>,
) -> Result<(), RecordsError> {
    let mut at = 0;
    while at < records.len() {
        let body = next_body(records, &mut at)?;
        let time = record(header, read_body(body)?).timestamp;
        let mut rest = 1;
        varint::read_i64(body, &mut rest)?;
        let delta = time.wrapping_sub(base);
        let size = 1 + varint::size_i64(delta) + body.len() - rest;
        varint::write_i32(out, size as i32);
        out.push(body[0]);
        varint::write_i64(out, delta);
        out.extend_from_slice(&body[rest..]);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::{BatchBuilder, BatchOptions, Batches};
    use super::*;

    const FILTER: Filter =
        Filter { delete_horizon: 9000, marker_may_go: false, keep_empty: false, limit: 1 << 20 };

    type Row = (i64, i64, Option<Vec<u8>>, Option<Vec<u8>>);

    fn rows(bytes: &[u8]) -> Vec<Row> {
        let mut scratch = Vec::new();
        let mut rows = Vec::new();
        for batch in Batches::new(bytes) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            for r in batch.records(&mut scratch, 1 << 20).unwrap() {
                let r = r.unwrap();
                let owned = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
                rows.push((r.offset, r.timestamp, owned(r.key), owned(r.value)));
            }
        }
        rows
    }

    /// Six records from offset 40 on, the last of them a tombstone.
    fn batch(magic: u8, codec: Compression) -> Vec<u8> {
        let row = |n: i64| {
            let value = (n < 5).then(|| vec![n as u8; 40]);
            (40 + n, 1000 + 7 * n % 5, Some(vec![n as u8]), value)
        };
        if magic < 2 {
            let mut set = MessageSetBuilder::new(magic, codec, None);
            for (offset, time, key, value) in (0..6).map(row) {
                set.append(offset, time, key.as_deref(), value.as_deref());
            }
            let mut out = Vec::new();
            set.finish_into(&mut out).unwrap();
            return out;
        }
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset: 40,
            compression: codec,
            producer_id: 7,
            producer_epoch: 1,
            base_sequence: 3,
            leader_epoch: 5,
            ..Default::default()
        });
        for (_, time, key, value) in (0..6).map(row) {
            builder.append(time, key.as_deref(), value.as_deref(), std::iter::empty());
        }
        builder.build().unwrap()
    }

    #[test]
    fn retained_record_keeps_offset_time_key_and_value() {
        for magic in 0..=2 {
            for codec in (0..=4).map(|id| Compression::from_id(id).unwrap()) {
                if magic < 2 && [Compression::None, Compression::Zstd].contains(&codec) {
                    continue;
                }
                let bytes = batch(magic, codec);
                let whole = Batch::first(&bytes).unwrap().unwrap();
                for wanted in 1u8..64 {
                    let keep = |offset: i64| wanted & 1 << (offset - 40) != 0;
                    let filter = |batch: &Batch<'_>| {
                        batch.filter(FILTER, &mut Vec::new(), |r| keep(r.offset)).unwrap()
                    };
                    let (left, counts) = filter(&whole);
                    assert_eq!((counts.read, counts.kept), (6, wanted.count_ones() as usize));
                    let out = match left {
                        Filtered::Same => bytes.clone(),
                        Filtered::Other(out) => out,
                        Filtered::Nothing => panic!("{wanted} left nothing"),
                    };
                    let mut want = rows(&bytes);
                    want.retain(|row| keep(row.0));
                    assert_eq!(rows(&out), want, "v{magic} {} {wanted:b}", codec.name());
                    let again = Batch::first(&out).unwrap().unwrap();
                    assert_eq!(filter(&again).0, Filtered::Same);
                    if magic == 2 {
                        let old = whole.header;
                        let new = again.header;
                        let newest = want.iter().map(|row| row.1).max();
                        assert_eq!(Some(new.max_timestamp), newest);
                        assert_eq!(new.last_offset(), old.last_offset());
                        assert_eq!(new.last_sequence(), old.last_sequence());
                        let horizon = new.has_delete_horizon().then_some(new.base_timestamp);
                        assert_eq!(horizon, keep(45).then_some(9000));
                    }
                }
            }
        }
    }

    #[test]
    fn a_message_of_an_old_format_leaves_its_offset() {
        let keep_empty = Filter { keep_empty: true, ..FILTER };
        for magic in 0..2 {
            let bytes = batch(magic, Compression::Gzip);
            let whole = Batch::first(&bytes).unwrap().unwrap();
            let left = whole.filter(keep_empty, &mut Vec::new(), |_| false);
            let Filtered::Other(empty) = left.unwrap().0 else {
                panic!("nothing is left");
            };
            let empty = Batch::first(&empty).unwrap().unwrap();
            empty.check_crc().unwrap();
            let header = empty.header;
            assert_eq!((header.magic, header.count), (2, 0));
            assert_eq!((header.offset, header.last_offset()), (45, 45));
            assert!(!header.has_producer_id() && header.leader_epoch == -1);
        }
    }

    #[test]
    fn a_batch_without_records_keeps_its_offsets_and_its_sequence() {
        let keep_empty = Filter { keep_empty: true, ..FILTER };
        let bytes = batch(2, Compression::Lz4);
        let whole = Batch::first(&bytes).unwrap().unwrap();
        let filter = |of: Filter| whole.filter(of, &mut Vec::new(), |_| false).unwrap().0;
        assert_eq!(filter(FILTER), Filtered::Nothing);
        let Filtered::Other(empty) = filter(keep_empty) else {
            panic!("no batch is left");
        };
        let empty = Batch::first(&empty).unwrap().unwrap();
        empty.check_crc().unwrap();
        let header = empty.header;
        assert_eq!((header.size, header.count), (V2_OVERHEAD, 0));
        assert_eq!((header.offset, header.last_offset()), (40, 45));
        assert_eq!((header.producer_id, header.last_sequence()), (7, 8));
        assert_eq!(header.max_timestamp, whole.header.max_timestamp);
        let again = empty.filter(keep_empty, &mut Vec::new(), |_| true).unwrap();
        assert_eq!(again.0, Filtered::Same);
        assert_eq!(empty.records(&mut Vec::new(), 1).unwrap().count(), 0);
    }
}
