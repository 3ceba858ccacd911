//! Reads back the records that a broker has cut from a log and has set aside: lists the cuts, prints the records of one, or
//! produces them to a topic.

use std::collections::{HashMap, HashSet};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use broker_common::names::{TopicPartition, is_internal};
use broker_common::set_aside::{self, Cut, DAMAGED, FOLDER, NOTE_FILE};
use proto::escape;
use proto::kafka::Str;
use proto::kafka::messages::create_topics::{CreatableTopic, CreatableTopicConfig};
use proto::records::{BatchBuilder, BatchOptions, ControlType, Record};
use proto_runtime::format::text::{format_size, format_time};
use proto_runtime::process::progress;

use super::brokers::{Brokers, Producer};
use super::committed::{OpenTransaction, record_bytes, records};
use super::error::BackupError;
use super::manifest::error_at;
use super::{Options, connect, resume};

/// A batch ends at this size, or at the limit of its topic. A larger record gets a batch of its own.
const MAX_BATCH_BYTES: usize = 256 << 10;
/// Keys of a new topic: the records have old timestamps, and were accepted at their size.
const NEW_TOPIC_CONFIGS: [(&str, &str); 6] = [
    ("cleanup.policy", "delete"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("message.timestamp.type", "CreateTime"),
    ("max.message.bytes", "1073741824"),
    ("segment.bytes", "1073741824"),
];

pub(super) async fn run(path: &Path, options: &Options) -> Result<i32, BackupError> {
    let path = path.canonicalize().map_err(error_at(path))?;
    let is_in_cuts = path.parent().is_some_and(|parent| parent.ends_with(FOLDER));
    let is_cut =
        is_in_cuts || path.join(NOTE_FILE).exists() || path.to_string_lossy().ends_with(DAMAGED);
    let cut = is_cut.then(|| set_aside::read_cut(&path)).transpose().map_err(error_at(&path))?;
    if options.list {
        let cuts = cut.map_or_else(|| find_cuts(&path), |cut| Ok(vec![cut]));
        cuts.map_err(error_at(&path))?.iter().for_each(print_cut);
        return Ok(0);
    }

    let cut = cut.ok_or_else(|| BackupError::NotACut(path.clone()))?;
    let survey = Survey::scan(cut)?;
    survey.print_remarks();
    match &options.new_name {
        Some(topic) => produce(&survey, topic, options).await?,
        None => print_values(&survey).await?,
    }
    Ok(0)
}

/// Returns the cuts in the folder of a partition, or in a log directory.
fn find_cuts(dir: &Path) -> io::Result<Vec<Cut>> {
    let mut cuts = set_aside::list(dir)?;
    for (_, folder) in set_aside::partition_folders(dir)? {
        cuts.extend(set_aside::list(&folder)?);
    }
    Ok(cuts)
}

fn print_cut(cut: &Cut) {
    let kind = match (cut.is_committed(), cut.cause()) {
        (true, _) => "possibly acknowledged",
        (false, set_aside::Cause::Repair) => "which the log has again",
        (false, _) => "uncommitted",
    };
    let line = format!(
        "{}: {}, {kind}, {}, cut at {} because {}",
        cut.path.display(),
        cut.describe_offsets(),
        format_size(cut.bytes),
        format_time(cut.time_ms),
        cut.reason()
    );
    println!("{}", escape::line(&line));
}

/// Returns the folder of a cut's partition.
fn partition_dir(cut: &Cut) -> Option<&Path> {
    cut.path.ancestors().nth(if cut.number.is_some() { 2 } else { 1 })
}

/// Returns the cuts that had followed `cut` in the log, in the order of their offsets. They may end its transactions.
fn continuations(cut: &Cut) -> Vec<Cut> {
    let all = partition_dir(cut).and_then(|dir| set_aside::list_truncations(dir).ok());
    // Each truncation cuts the end of the log, so an earlier cut has the later offsets.
    let earlier = all.unwrap_or_default().into_iter().rev().filter(|one| one.number < cut.number);
    let mut end = cut.note.map(|note| note.end_offset);
    let adjoins = |one: &Cut| {
        let expected = std::mem::replace(&mut end, one.note.map(|note| note.end_offset));
        expected.is_some() && expected == one.note.map(|note| note.first_offset)
    };
    earlier.take_while(adjoins).collect()
}

/// Result of the first pass over a cut.
struct Survey {
    cut: Cut,
    /// offsets of the first batches of aborted transactions
    aborted: HashSet<i64>,
    /// without those of aborted transactions
    records: u64,
    aborted_records: u64,
    /// records of transactions whose end is not known
    undecided_records: u64,
    damaged_bytes: u64,
}

impl Survey {
    fn scan(cut: Cut) -> Result<Self, BackupError> {
        let mut total = 0;
        let mut aborted_records = 0;
        let mut damaged_bytes = 0;
        let mut aborted = HashSet::new();
        let mut scratch = Vec::new();

        // by producer id
        let mut open: HashMap<i64, OpenTransaction> = HashMap::new();
        for part in [cut.clone()].into_iter().chain(continuations(&cut)) {
            // The other cuts are read only for the markers of this cut's transactions.
            let is_own = part.path == cut.path;
            if !is_own && open.is_empty() {
                break;
            }

            let mut reader = part.batches();
            while let Some(batch) = reader.next_batch().map_err(error_at(&part.path))? {
                let header = batch.header;
                if header.is_control() {
                    let marker = records(&batch, 0, &mut scratch)?.next().transpose()?;
                    let kind = marker.as_ref().map(ControlType::from_record).transpose()?;
                    let ended = open.remove(&header.producer_id);
                    if let (Some(ended), Some(ControlType::Abort)) = (ended, kind) {
                        aborted.insert(ended.first_offset);
                        aborted_records += ended.records;
                    }
                } else if is_own {
                    let mut all = records(&batch, first_offset(&cut, header.magic), &mut scratch)?;
                    let count = all.try_fold(0, |count, one| one.map(|_| count + 1))?;
                    total += count;
                    if header.is_transactional() {
                        let new = OpenTransaction::new(header.offset);
                        open.entry(header.producer_id).or_insert(new).records += count;
                    }
                }
            }
            damaged_bytes += if is_own { reader.skipped_bytes() } else { 0 };
        }

        Ok(Self {
            cut,
            aborted,
            records: total - aborted_records,
            aborted_records,
            undecided_records: open.values().map(|transaction| transaction.records).sum(),
            damaged_bytes,
        })
    }

    fn print_remarks(&self) {
        for (count, remark) in [
            (self.aborted_records, "record(s) of aborted transactions are left out"),
            (self.undecided_records, "record(s) of transactions with an unknown end are included"),
            (self.damaged_bytes, "damaged byte(s) are left out"),
        ] {
            if count > 0 {
                eprintln!("{count} {remark}.");
            }
        }
    }

    /// Makes the second pass: gives `visit` each record but those of aborted transactions.
    async fn for_each_record(
        &self,
        mut visit: impl AsyncFnMut(&Record<'_>) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        let mut aborting = HashSet::new();
        let mut scratch = Vec::new();
        let mut reader = self.cut.batches();
        while let Some(batch) = reader.next_batch().map_err(error_at(&self.cut.path))? {
            let header = batch.header;
            if header.is_control() {
                aborting.remove(&header.producer_id);
                continue;
            }

            if self.aborted.contains(&header.offset) {
                aborting.insert(header.producer_id);
            }

            if header.is_transactional() && aborting.contains(&header.producer_id) {
                continue;
            }

            for record in records(&batch, first_offset(&self.cut, header.magic), &mut scratch)? {
                visit(&record?).await?;
            }
        }
        Ok(())
    }
}

/// Returns the offset below which records of a batch were not cut. A batch of an old format does not tell where it begins.
fn first_offset(cut: &Cut, magic: u8) -> i64 {
    match cut.note {
        Some(note) if magic >= 2 => note.first_offset,
        _ => 0,
    }
}

async fn print_values(survey: &Survey) -> Result<(), BackupError> {
    let mut out = BufWriter::new(io::stdout());
    let mut inexact = 0;
    let print = async |record: &Record<'_>| {
        let is_line = record.value.is_some_and(|value| !value.iter().any(|b| b"\r\n".contains(b)));
        let has_more = record.key.is_some() || record.headers.iter().next().is_some();
        inexact += u64::from(has_more || !is_line);
        let written = out.write_all(record.value.unwrap_or_default());
        written.and_then(|()| out.write_all(b"\n")).map_err(BackupError::Output)
    };

    survey.for_each_record(print).await?;
    out.flush().map_err(BackupError::Output)?;
    if inexact > 0 {
        eprintln!(
            "{inexact} record(s) have a key, headers, a line break or no value, which these lines do not show. --as TOPIC \
             copies the records exactly."
        );
    }
    Ok(())
}

async fn create_topic(
    brokers: &mut Brokers,
    name: &Str,
    partitions: usize,
    replicas: usize,
) -> Result<(), BackupError> {
    let config = |(name, value): (&str, &str)| CreatableTopicConfig {
        name: name.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    let topic = CreatableTopic {
        name: name.clone(),
        num_partitions: partitions as i32,
        replication_factor: i16::try_from(replicas).unwrap_or(1),
        configs: NEW_TOPIC_CONFIGS.map(config).into(),
        ..Default::default()
    };
    let result = brokers.create(topic, false).await?;
    result.error_code.check(result.error_message).map_err(BackupError::Refused)
}

/// Appends the records to the partition of `topic` that has the number of their own, and creates the topic if necessary.
async fn produce(survey: &Survey, topic: &str, options: &Options) -> Result<(), BackupError> {
    if is_internal(topic) {
        return Err(BackupError::InternalTopic(topic.to_owned()));
    }
    if options.bootstrap_server.is_none() {
        let option = "bootstrap-server".to_owned();
        return Err(BackupError::MissingOption { action: "as", option });
    }

    let folder = partition_dir(&survey.cut).and_then(|dir| dir.file_name()?.to_str());
    let origin = folder.and_then(set_aside::partition_of).unwrap_or(TopicPartition::new("", 0));
    let mut brokers = connect(options).await?;
    // A request that names the topic makes old brokers create it.
    let metadata = brokers.fetch_metadata(None).await?;
    let partitions_of = |name: &str| {
        let mut topics = metadata.topics.iter();
        let found = topics.find(|one| one.name.as_deref() == Some(name));
        found.map(|one| &one.partitions[..]).filter(|all| !all.is_empty())
    };

    // A new topic gets the layout of the topic from which the records were cut.
    let original = partitions_of(&origin.topic).unwrap_or_default();
    let replicas = original.iter().map(|one| one.replica_nodes.len()).min().unwrap_or(1);
    let replicas = replicas.clamp(1, metadata.brokers.len());
    let partitions = original.len().max(1);
    let existing = partitions_of(topic).map(<[_]>::len);
    let name = Str::from(topic);
    let index = origin.partition % existing.unwrap_or(partitions) as i32;

    if existing.is_none() {
        println!(
            "create {name} with {} partition(s) and {} replica(s), without retention",
            partitions, replicas
        );
    }

    println!("produce {} record(s) to {name}-{index}", survey.records);
    if !options.execute {
        println!("Nothing was changed. Add --execute to copy the records.");
        return Ok(());
    }

    let advice = format!(
        "{name} may have a part of the records. The same command adds all of them again, and leaves the cut as it is."
    );
    progress::set_advice(&advice);

    let producer = brokers.producer_id().await?;
    let mut max_bytes = MAX_BATCH_BYTES;
    if existing.is_none() {
        create_topic(&mut brokers, &name, partitions, replicas).await?;
    } else {
        // a client may be allowed to produce, and not to describe the configs
        let configs = brokers.fetch_configs(topic).await.unwrap_or_default().into_iter();
        let limits =
            configs.filter(|one| matches!(&*one.name, "max.message.bytes" | "segment.bytes"));
        max_bytes = limits.filter_map(|one| one.value?.parse().ok()).fold(max_bytes, usize::min);
    }

    let partition = (name.clone(), index);
    let mut sender = Sender { brokers, partition, producer, max_bytes, batch: None, count: 0 };
    let pushed =
        survey.for_each_record(async |record: &Record<'_>| sender.push(record).await).await;
    let sent = match pushed {
        Ok(()) => sender.flush().await,
        failed => failed,
    };
    sent.map_err(|error| BackupError::Interrupted { error: Box::new(error), advice })?;

    let path = survey.cut.path.display().to_string();
    println!(
        "Copied {} record(s) to {name}-{index}. When you no longer need the cut, remove it: rm -r {}",
        sender.count,
        escape::line(&escape::shell_word(&path))
    );
    Ok(())
}

/// Gathers records into batches, and produces them as an idempotent producer.
struct Sender {
    brokers: Brokers,
    partition: (Str, i32),
    producer: Producer,
    max_bytes: usize,
    batch: Option<BatchBuilder>,
    count: i64,
}

impl Sender {
    async fn push(&mut self, record: &Record<'_>) -> Result<(), BackupError> {
        let size = record_bytes(record);
        if self.batch.as_ref().is_some_and(|batch| batch.size() + size > self.max_bytes) {
            self.flush().await?;
        }

        let batch = self.batch.get_or_insert_with(|| {
            BatchBuilder::new(BatchOptions {
                producer_id: self.producer.id,
                producer_epoch: self.producer.epoch,
                base_sequence: resume::sequence_of(self.count),
                ..BatchOptions::default()
            })
        });
        batch.append(record.timestamp, record.key, record.value, record.headers.iter());
        self.count += 1;
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), BackupError> {
        let Some(batch) = self.batch.take() else {
            return Ok(());
        };
        self.brokers.produce(&self.partition, batch.build()?.into()).await.map(drop)
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "writes cuts")]
mod tests {
    use broker_common::set_aside::Note;
    use proto::records::{EndTxnMarker, control_batch, set_base_offset};

    use super::*;

    fn data(producer_id: i64) -> Vec<u8> {
        let options = BatchOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence: 0,
            transactional: true,
            ..BatchOptions::default()
        };
        let mut batch = BatchBuilder::new(options);
        batch.append(0, None, Some(b"a"), std::iter::empty());
        batch.build().unwrap()
    }

    fn marker(producer_id: i64, commit: bool) -> Vec<u8> {
        control_batch(EndTxnMarker { commit, coordinator_epoch: 0 }, 0, producer_id, 0).unwrap()
    }

    fn write_cut(dir: &Path, number: u64, first_offset: i64, mut batches: Vec<Vec<u8>>) -> Cut {
        let folder = dir.join(FOLDER).join(number.to_string());
        std::fs::create_dir_all(&folder).unwrap();
        batches.iter_mut().zip(first_offset..).for_each(|(one, at)| set_base_offset(one, at));
        let end_offset = first_offset + batches.len() as i64;
        let note = Note {
            first_offset,
            end_offset,
            high_watermark: end_offset,
            time_ms: 0,
            cause: Default::default(),
        };
        std::fs::write(folder.join(NOTE_FILE), note.to_text()).unwrap();
        std::fs::write(folder.join("0.log"), batches.concat()).unwrap();
        set_aside::read_cut(&folder).unwrap()
    }

    #[tokio::test]
    async fn markers_and_aborted_transactions_are_left_out() {
        let dir = tempfile::tempdir().unwrap();
        // an earlier truncation has removed the marker of producer 2, and producer 3 has none
        write_cut(dir.path(), 1, 6, vec![data(2), marker(2, false)]);
        let batches = vec![data(1), data(2), marker(1, false), data(1), data(3), marker(1, true)];
        let survey = Survey::scan(write_cut(dir.path(), 2, 0, batches)).unwrap();
        assert_eq!((survey.records, survey.aborted_records, survey.undecided_records), (2, 2, 1));
        let mut offsets = Vec::new();
        let collect = async |record: &Record<'_>| {
            offsets.push(record.offset);
            Ok(())
        };
        survey.for_each_record(collect).await.unwrap();
        assert_eq!(offsets, [3, 4]);
    }
}
