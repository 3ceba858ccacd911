//! Compares what replicas have answered, batch by batch, up to their high watermarks. Pure. Mirrors
//! `ReplicaBuffer.verifyCheckSum`.

use std::collections::BTreeMap;

use broker_common::names::TopicPartition;
use proto::kafka::messages::fetch::PartitionData;
use proto::records::Batches;

/// Answers of a partition's replicas, by broker.
pub(super) type Fetched = Vec<(i32, PartitionData)>;

/// The partition that has most to compare still.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) partition: TopicPartition,
    /// from here to the highest of the high watermarks
    pub(super) lag: i64,
    pub(super) at: i64,
}

#[derive(Debug, Default)]
pub(super) struct Comparison {
    pub(super) progress: Option<Progress>,
    /// what differs
    pub(super) lines: Vec<String>,
    /// batches end at different offsets: there is nothing to compare any more
    pub(super) have_parted: bool,
}

/// A batch as one replica has it.
struct Seen {
    broker: i32,
    last_offset: i64,
    crc: u32,
}

/// Moves the offsets behind what is equal.
pub(super) fn compare(
    offsets: &mut BTreeMap<TopicPartition, i64>,
    fetched: &BTreeMap<TopicPartition, Fetched>,
) -> Comparison {
    let mut comparison = Comparison::default();
    for (partition, replicas) in fetched {
        let Some(offset) = offsets.get_mut(partition) else {
            continue;
        };

        let batches =
            replicas.iter().map(|(broker, data)| committed_batches(*broker, data, *offset));
        let batches: Vec<Vec<Seen>> = batches.collect();
        let all_have = batches.iter().map(Vec::len).min().unwrap_or(0);
        for number in 0..all_have {
            let same = batches.iter().map(|of_one| &of_one[number]);
            let Some(end) = compare_batch(partition, same, &mut comparison) else {
                break;
            };
            *offset = end;
        }

        let highest = replicas.iter().map(|(_, data)| data.high_watermark).max();
        let lag = highest.unwrap_or(-1) - *offset;
        if comparison.progress.as_ref().is_none_or(|most| lag > most.lag) {
            comparison.progress = Some(Progress { partition: partition.clone(), lag, at: *offset });
        }
    }
    comparison
}

/// Compares one batch of all replicas. Gives the offset behind it, if they end there in all.
fn compare_batch<'a>(
    partition: &TopicPartition,
    mut replicas: impl Iterator<Item = &'a Seen>,
    comparison: &mut Comparison,
) -> Option<i64> {
    let first = replicas.next()?;
    for seen in replicas {
        let one = first.broker;
        let other = seen.broker;
        if first.last_offset != seen.last_offset {
            comparison.lines.push(format!(
                "partition {partition}: replica {one}'s offset {} doesn't match replica {other}'s offset {}",
                first.last_offset, seen.last_offset
            ));
            comparison.have_parted = true;
            return None;
        }

        if first.crc != seen.crc {
            comparison.lines.push(format!(
                "partition {partition} has unmatched checksum at offset {}; replica {one}'s checksum {}; replica \
                 {other}'s checksum {}",
                seen.last_offset, first.crc, seen.crc
            ));
        }
    }
    Some(first.last_offset + 1)
}

/// Committed batches of a replica from `offset` on.
fn committed_batches(broker: i32, data: &PartitionData, offset: i64) -> Vec<Seen> {
    let Some(bytes) = data.records.bytes() else {
        return Vec::new();
    };
    let headers = Batches::new(bytes).map_while(|batch| batch.ok().map(|batch| batch.header));
    headers
        .map(|header| Seen { broker, last_offset: header.last_offset(), crc: header.crc })
        .skip_while(|seen| seen.last_offset < offset)
        .take_while(|seen| seen.last_offset < data.high_watermark)
        .collect()
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proto::kafka::Records;
    use proto::records::{BatchBuilder, BatchOptions, set_base_offset};

    use super::*;

    /// A batch for each text, with a record for each letter.
    fn answer(high_watermark: i64, texts: &[&str]) -> PartitionData {
        let mut bytes = Vec::new();
        let mut offset = 0;
        for text in texts {
            let mut batch = BatchBuilder::new(BatchOptions::default());
            for letter in text.bytes() {
                batch.append(0, None, Some(&[letter]), std::iter::empty());
            }
            let mut batch = batch.build().unwrap();
            set_base_offset(&mut batch, offset);
            offset += text.len() as i64;
            bytes.extend(batch);
        }
        PartitionData {
            high_watermark,
            records: Records::Bytes(Bytes::from(bytes)),
            ..PartitionData::default()
        }
    }

    fn compared(replicas: [PartitionData; 2]) -> (i64, Comparison) {
        let partition = TopicPartition::new("t", 0);
        let mut offsets = BTreeMap::from([(partition.clone(), 0)]);
        let replicas = [1, 2].into_iter().zip(replicas).collect();
        let fetched = BTreeMap::from([(partition.clone(), replicas)]);
        let comparison = compare(&mut offsets, &fetched);
        (offsets[&partition], comparison)
    }

    #[test]
    fn equal_replicas_are_compared_up_to_what_both_have() {
        let (at, comparison) = compared([answer(5, &["ab", "c", "de"]), answer(3, &["ab", "c"])]);
        assert!(comparison.lines.is_empty(), "{comparison:?}");
        let progress = comparison.progress.unwrap();
        assert_eq!((at, progress.at, progress.lag), (3, 3, 2));
    }

    #[test]
    fn replica_differences_are_named() {
        let (at, comparison) = compared([answer(3, &["ab", "c"]), answer(3, &["ax", "c"])]);
        assert_eq!(at, 3, "other batches are compared too");
        let line = &comparison.lines[0];
        let begin = "partition t-0 has unmatched checksum at offset 1; replica 1's checksum ";
        assert!(line.starts_with(begin), "{line}");
        let (_, comparison) = compared([answer(3, &["ab"]), answer(3, &["a", "b"])]);
        assert!(comparison.have_parted);
        assert_eq!(
            comparison.lines,
            ["partition t-0: replica 1's offset 1 doesn't match replica 2's offset 0"]
        );
    }
}
