//! Turns the answer to a fetch into the records that a page shows. Pure, and bounded in what it decompresses and keeps.

use std::collections::{HashSet, VecDeque};
use std::ops::Range;

use proto::kafka::messages::fetch::PartitionData;
use proto::records::{self, Batch, Batches, RecordsError};

use super::{Field, Record};

/// Bytes to which a batch may decompress.
pub(super) const MAX_BATCH_BYTES: usize = 16 << 20;

/// The part of a record that is kept.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cut {
    value_bytes: usize,
    /// of the key, and of the name and the value of each header
    field_bytes: usize,
    headers: usize,
}

impl Cut {
    pub(super) const IN_LIST: Self = Self { value_bytes: 2 << 10, field_bytes: 256, headers: 10 };
    pub(super) const SINGLE: Self =
        Self { value_bytes: 256 << 10, field_bytes: 4 << 10, headers: 100 };
}

#[derive(Debug, Clone)]
pub(super) struct Filter {
    pub(super) offsets: Range<i64>,
    /// the key, the value or a header must contain this text, in any case of its ASCII letters
    pub(super) text: Option<String>,
    pub(super) count: usize,
    /// of more than `count` records the last ones are kept, else the first ones
    pub(super) keeps_last: bool,
    pub(super) cut: Cut,
}

#[derive(Debug, Default)]
pub(super) struct Decoded {
    pub(super) records: VecDeque<Record>,
    /// records that match the filter, without those of aborted and undecided transactions
    pub(super) committed: usize,
    /// the offset where the next fetch begins
    pub(super) next: Option<i64>,
    /// bytes that were fetched or decompressed
    pub(super) bytes: usize,
    /// the last offset of a batch that cannot be read, and the reason
    pub(super) skipped: Option<(i64, RecordsError)>,
}

impl Filter {
    fn matches(&self, record: &records::Record<'_>) -> bool {
        let has_text = |text: &String| {
            let headers = record.headers.iter().flat_map(|header| [Some(header.key), header.value]);
            let mut fields = [record.key, record.value].into_iter().chain(headers).flatten();
            let is_text = |part: &[u8]| part.eq_ignore_ascii_case(text.as_bytes());
            fields.any(|field| field.windows(text.len().max(1)).any(is_text))
        };
        self.offsets.contains(&record.offset) && self.text.as_ref().is_none_or(has_text)
    }

    /// Adds a record to those of a page. Returns whether the page is complete.
    pub(super) fn keep<T>(&self, kept: &mut VecDeque<T>, record: T) -> bool {
        if self.keeps_last && kept.len() >= self.count {
            kept.pop_front();
        }
        if kept.len() < self.count {
            kept.push_back(record);
        }
        !self.keeps_last && kept.len() >= self.count
    }

    /// The records of a batch that the page may show, and the number of the matches that were read.
    fn select<'a>(
        &self,
        batch: &Batch<'a>,
        scratch: &'a mut Vec<u8>,
    ) -> Result<(VecDeque<records::Record<'a>>, usize), RecordsError> {
        batch.check_crc()?;
        let mut kept = VecDeque::new();
        let mut matches = 0;
        for record in batch.records(scratch, MAX_BATCH_BYTES)? {
            let record = record?;
            let is_match = self.matches(&record);
            matches += usize::from(is_match);
            if is_match && self.keep(&mut kept, record) {
                break;
            }
        }
        Ok((kept, matches))
    }
}

/// Decodes batches until the filter has its records, or more than `max_bytes` are decompressed.
pub(super) fn decode(data: &PartitionData, filter: &Filter, max_bytes: usize) -> Decoded {
    let bytes = data.records.bytes().map_or(&[][..], |bytes| &bytes[..]);
    let mut decoded = Decoded { bytes: bytes.len(), ..Decoded::default() };
    let mut aborts: Vec<_> = data.aborted_transactions.iter().flatten().collect();
    aborts.sort_by_key(|abort| std::cmp::Reverse(abort.first_offset));

    let mut aborting = HashSet::new();
    let mut scratch = Vec::new();
    for batch in Batches::new(bytes).map_while(Result::ok) {
        let header = batch.header;
        while let Some(abort) = aborts.last().filter(|one| one.first_offset <= header.last_offset())
        {
            aborting.insert(abort.producer_id);
            aborts.pop();
        }

        decoded.next = Some(header.next_offset());
        let transaction = if !header.is_transactional() {
            None
        } else if aborting.contains(&header.producer_id) {
            Some("aborted")
        } else {
            (header.offset >= data.last_stable_offset).then_some("undecided")
        };

        let mut is_complete = header.next_offset() >= filter.offsets.end;
        if header.is_control() {
            aborting.remove(&header.producer_id);
        } else {
            scratch.clear();
            match filter.select(&batch, &mut scratch) {
                Ok((selected, matches)) => {
                    decoded.committed += if transaction.is_none() { matches } else { 0 };
                    for record in selected {
                        let record = copy(&record, data.partition_index, transaction, filter.cut);
                        is_complete |= filter.keep(&mut decoded.records, record);
                    }
                }
                Err(error) => decoded.skipped = Some((header.last_offset(), error)),
            }
            decoded.bytes += scratch.len();
        }

        if is_complete || decoded.bytes > max_bytes + bytes.len() {
            break;
        }
    }
    decoded
}

fn copy(
    record: &records::Record<'_>,
    partition: i32,
    transaction: Option<&'static str>,
    cut: Cut,
) -> Record {
    let field = |bytes: &[u8]| Field::new(bytes, cut.field_bytes);
    let headers = record.headers.iter().take(cut.headers);
    Record {
        partition,
        offset: record.offset,
        timestamp: record.timestamp,
        key: record.key.map(field),
        value: record.value.map(|bytes| Field::new(bytes, cut.value_bytes)),
        headers: headers.map(|one| (field(one.key), one.value.map(field))).collect(),
        header_count: record.headers.len(),
        transaction,
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::fetch::AbortedTransaction;
    use proto::records::{BatchBuilder, BatchOptions};

    use super::*;

    #[test]
    fn records_have_the_state_of_their_transaction() {
        let mut bytes = Vec::new();
        for base_offset in 0..5 {
            let mut batch = BatchBuilder::new(BatchOptions {
                base_offset,
                producer_id: 7,
                producer_epoch: 0,
                transactional: true,
                control: base_offset % 2 == 1,
                ..BatchOptions::default()
            });
            batch.append(0, None, Some(b"x"), std::iter::empty());
            bytes.extend(batch.build().unwrap());
        }
        let abort = AbortedTransaction { producer_id: 7, ..AbortedTransaction::default() };
        let data = PartitionData {
            last_stable_offset: 4,
            aborted_transactions: Some(vec![abort]),
            records: bytes::Bytes::from(bytes).into(),
            ..PartitionData::default()
        };
        let filter =
            Filter { offsets: 0..5, text: None, count: 9, keeps_last: false, cut: Cut::IN_LIST };
        let Decoded { records, committed, .. } = decode(&data, &filter, MAX_BATCH_BYTES);
        assert_eq!(committed, 1);
        let states: Vec<_> = records.iter().map(|one| (one.offset, one.transaction)).collect();
        assert_eq!(states, [(0, Some("aborted")), (2, None), (4, Some("undecided"))]);
    }
}
