//! Checks that a topic is the beginning of a restore, so that `--resume` never appends to another topic.

use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::ControlFlow;

use proto::records::{Batches, Record};
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};

use super::brokers::{Brokers, Producer};
use super::committed::{Survey, records};
use super::error::{BackupError, Difference};

const MAX_FETCH_BYTES: i32 = 1 << 20;

/// Compares the records of a partition with the first ones of the backup. Returns its end offset, and sets `producer` to
/// the id and epoch that wrote them.
pub(super) async fn count_restored(
    brokers: &mut Brokers,
    partition: &TopicPartition,
    survey: &Survey,
    producer: &mut Option<Producer>,
) -> Result<i64, BackupError> {
    let differs = |difference| BackupError::NotResumable {
        name: partition.0.clone(),
        index: partition.1,
        difference,
    };
    let end = brokers.fetch_offset(partition, LATEST).await?;
    if end as u64 > survey.records {
        return Err(differs(Difference::MoreRecords));
    }
    if brokers.fetch_offset(partition, EARLIEST).await? > 0 {
        return Err(differs(Difference::StartDeleted));
    }

    // offsets and digests of the fetched records. Compaction may have left gaps.
    let mut fetched = VecDeque::new();
    // the offset that the backup's next record has in the restored partition
    let mut offset = 0;
    let mut fetch_offset = 0;
    let mut scratch = Vec::new();
    let compare = async |record: &Record<'_>, _| {
        if offset >= end {
            return Ok(ControlFlow::Break(()));
        }

        while fetch_offset <= offset {
            let bytes = brokers.fetch(partition, fetch_offset, MAX_FETCH_BYTES).await?;
            let bytes = bytes.unwrap_or_default();
            let start = fetch_offset;
            for batch in Batches::new(&bytes) {
                let batch = batch?;
                let header = &batch.header;
                let writer = Producer { id: header.producer_id, epoch: header.producer_epoch };
                // A restore has one producer, whose sequence numbers follow from the offsets.
                let first_writer = *producer.get_or_insert(writer);
                if writer != first_writer || header.base_sequence != sequence_of(header.offset) {
                    return Err(differs(Difference::OtherWriter));
                }

                for found in records(&batch, start, &mut scratch)? {
                    let found = found?;
                    fetched.push_back((found.offset, digest(&found)));
                }
                fetch_offset = batch.header.next_offset();
            }

            if fetch_offset <= start {
                return Err(BackupError::NoWholeBatch);
            }
        }

        if let Some((_, found)) = fetched.front().copied().filter(|(at, _)| *at == offset) {
            if found != digest(record) {
                return Err(differs(Difference::Record(offset)));
            }
            fetched.pop_front();
        }

        offset += 1;
        Ok(ControlFlow::Continue(()))
    };
    survey.for_each_record(compare).await?;
    Ok(end)
}

/// Returns the sequence number of a restored record. A resumed restore has the same producer and the same numbers, so a
/// broker drops a batch of the interrupted one that arrives late.
pub(super) fn sequence_of(offset: i64) -> i32 {
    (offset & i64::from(i32::MAX)) as i32
}

fn digest(record: &Record<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (record.timestamp, record.key, record.value).hash(&mut hasher);
    for header in record.headers.iter() {
        (header.key, header.value).hash(&mut hasher);
    }
    hasher.finish()
}
