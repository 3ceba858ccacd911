//! Restores a topic of the backup as a new topic: produces its records again, and commits its groups' offsets.
//!
//! The new topic has no gaps, so a record's new offset is the number of restored records before it.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::clock::now_ms;
use broker_common::names::is_internal;
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreatableTopicResult,
};
use proto::kafka::{ErrorCode, Str};
use proto::records::{BatchBuilder, BatchOptions, Compression, Record};
use service_common::kafka_client::offsets::{LATEST, TopicPartition};

use super::brokers::Brokers;
use super::committed::{Survey, records};
use super::manifest::{Backup, Topic};
use super::segments::Reader;
use super::{Options, connect, describe};
use crate::Failure;
use crate::settings::parse_key_values;

/// Bytes of a produced batch before compression, unless one record is larger.
const MAX_BATCH_BYTES: usize = 512 << 10;
/// Bytes of a record apart from its key, value and headers.
const RECORD_OVERHEAD_BYTES: usize = 32;
const UNLIMITED: &str = "9223372036854775807";
/// Values with which a topic accepts records with their original timestamps.
const WHILE_RESTORING: [(&str, &str); 4] = [
    ("message.timestamp.type", "CreateTime"),
    ("message.timestamp.before.max.ms", UNLIMITED),
    ("message.timestamp.after.max.ms", UNLIMITED),
    ("message.timestamp.difference.max.ms", UNLIMITED),
];

struct Plan<'a> {
    backup: &'a Backup,
    topic: &'a Topic,
    /// of the new topic
    name: Str,
    replication_factor: i16,
    configs: BTreeMap<String, String>,
    /// `configs` with the brokers' defaults
    effective: BTreeMap<String, String>,
    /// one for each partition
    surveys: Vec<Survey>,
}

pub(super) async fn run(backup: &Backup, name: &str, options: &Options) -> Result<i32, Failure> {
    let topic = choose_topic(backup, name, options.generation)?;
    let name = options.new_name.as_deref().unwrap_or(name);
    if is_internal(name) {
        return Err(Failure(format!(
            "{name} belongs to the brokers. The offsets of groups are restored with their topics"
        )));
    }
    // A partition has further replicas while it is reassigned.
    let replicas = topic.partitions.iter().map(|one| one.replicas.len()).min();
    let replicas = i16::try_from(replicas.unwrap_or(1)).unwrap_or(i16::MAX);
    let mut plan = Plan {
        backup,
        topic,
        name: name.into(),
        replication_factor: options.replication_factor.unwrap_or(replicas),
        configs: topic.configs.clone(),
        effective: BTreeMap::new(),
        surveys: Vec::new(),
    };
    plan.configs.extend(parse_key_values(&options.config)?);
    let mut brokers = connect(options).await?;
    plan.validate(&mut brokers).await?;
    for (index, partition) in topic.partitions.iter().enumerate() {
        let dir = backup.partition_dir(topic, index);
        plan.surveys.push(Survey::scan(&dir, partition)?);
    }
    plan.print();
    if !options.execute {
        println!("Nothing was changed. Add --execute to restore.");
        return Ok(0);
    }
    plan.execute(&mut brokers).await
}

fn choose_topic<'a>(
    backup: &'a Backup,
    name: &str,
    generation: Option<u32>,
) -> Result<&'a Topic, Failure> {
    let topics = backup.manifest.topics.iter();
    let named: Vec<&Topic> = topics.filter(|topic| topic.name == name).collect();
    let chosen = match (&named[..], generation) {
        ([], _) => {
            let dir = backup.dir().display();
            return Err(Failure(format!(
                "{dir} has no topic {name}. --list prints its topics"
            )));
        }
        ([only], None) => Some(only),
        _ => named.iter().find(|one| Some(one.generation) == generation),
    };
    chosen.copied().ok_or_else(|| {
        let lines: Vec<String> = named.iter().map(|topic| describe(topic)).collect();
        Failure(format!(
            "Choose one of these with --generation:\n{}",
            lines.join("\n")
        ))
    })
}

impl Plan<'_> {
    fn config_number(&self, key: &str) -> Option<i64> {
        self.effective.get(key)?.trim().parse().ok()
    }

    /// Returns the keys that have another value during the restore.
    fn suspended_keys(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let differs =
            |(key, value): &(&str, &str)| self.effective.get(*key).is_some_and(|set| set != *value);
        WHILE_RESTORING.into_iter().filter(differs)
    }

    async fn create(
        &self,
        brokers: &mut Brokers,
        configs: &BTreeMap<String, String>,
        validate_only: bool,
    ) -> Result<CreatableTopicResult, Failure> {
        let config = |(name, value): (&String, &String)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
            ..Default::default()
        };
        let topic = CreatableTopic {
            name: self.name.clone(),
            num_partitions: self.topic.partitions.len() as i32,
            replication_factor: self.replication_factor,
            configs: configs.iter().map(config).collect(),
            ..Default::default()
        };
        let result = brokers.create(topic, validate_only).await?;
        let advice = match result.error_code {
            ErrorCode::NONE => return Ok(result),
            ErrorCode::TOPIC_ALREADY_EXISTS => {
                " A restore writes only into a new topic: name one with --as."
            }
            ErrorCode::INVALID_REPLICATION_FACTOR => " Set another with --replication-factor.",
            _ => "",
        };
        let why = Failure::from_code(result.error_code, result.error_message.as_ref());
        Err(Failure(format!(
            "Cannot create {}: {}.{advice}",
            self.name,
            why.0.trim_end_matches('.')
        )))
    }

    /// Has the controller check the topic, and learns its effective configuration.
    async fn validate(&mut self, brokers: &mut Brokers) -> Result<(), Failure> {
        let result = self.create(brokers, &self.configs, true).await?;
        for config in result.configs.unwrap_or_default() {
            if let Some(value) = config.value {
                self.effective.insert(config.name.into(), value.into());
            }
        }
        self.effective.extend(self.configs.clone());
        let replicas = i64::from(self.replication_factor);
        match self.config_number("min.insync.replicas") {
            Some(needed) if needed > replicas && replicas > 0 => Err(Failure(format!(
                "{replicas} replica(s) accept no records with min.insync.replicas={needed}. Add --config \
                 min.insync.replicas={replicas}"
            ))),
            _ => Ok(()),
        }
    }

    fn print(&self) {
        let name = &self.name;
        println!("Restore of {}", describe(self.topic));
        let (partitions, replicas) = (self.surveys.len(), self.replication_factor);
        println!("create {name} with {partitions} partition(s) and {replicas} replica(s)");
        for (key, value) in &self.configs {
            println!("set {key}={value}");
        }
        for (key, value) in self.suspended_keys() {
            println!("set {key}={value} until the records are restored");
        }
        for (index, survey) in self.surveys.iter().enumerate() {
            println!("produce {} record(s) to {name}-{index}", survey.records);
        }
        let left_out: u64 = self.surveys.iter().map(|survey| survey.left_out).sum();
        if left_out > 0 {
            println!("leave out {left_out} record(s) of aborted or unfinished transactions");
        }
        for group in self.topic.groups.keys() {
            println!("commit the offsets of the group {group:?}, which must have no members");
        }
        let policy = self.effective.get("cleanup.policy");
        if policy.is_some_and(|policy| !policy.contains("delete")) {
            return;
        }
        let limit = |key| self.config_number(key).filter(|limit| *limit >= 0);
        let oldest = self.surveys.iter().filter_map(|s| s.oldest_timestamp).min();
        let largest = self.topic.partitions.iter().map(|p| p.bytes as i64).max();
        for (key, reached) in [
            ("retention.ms", oldest.map(|time| now_ms() - time)),
            ("retention.bytes", largest),
        ] {
            if let Some(limit) = limit(key).filter(|limit| reached > Some(*limit)) {
                println!(
                    "Warning: the brokers will delete the restored records beyond {key}={limit}. Add --config {key}=-1 \
                     to keep them."
                );
            }
        }
    }

    async fn execute(&self, brokers: &mut Brokers) -> Result<i32, Failure> {
        let producer = brokers.producer_id().await?;
        let mut configs = self.configs.clone();
        for (key, value) in self.suspended_keys() {
            configs.insert(key.to_owned(), value.to_owned());
        }
        self.create(brokers, &configs, false).await?;
        let name = &self.name;
        let mut translated = Vec::new();
        for index in 0..self.surveys.len() {
            let produced = self.produce(brokers, producer, index).await;
            translated.push(produced.map_err(|why| {
                Failure(format!(
                    "{name}-{index}: {why}\nThe topic {name} is incomplete, and the backup is unchanged. Restore again \
                     under another name with --as."
                ))
            })?);
        }
        let total: u64 = self.surveys.iter().map(|survey| survey.records).sum();
        println!("Restored {total} record(s) to {name}.");
        let mut code = self.commit_groups(brokers, &translated).await;
        let original = |(key, _): (&'static str, _)| (key, self.configs.get(key).cloned());
        let changes: Vec<_> = self.suspended_keys().map(original).collect();
        if !changes.is_empty() {
            if let Err(why) = brokers.alter_configs(name, changes).await {
                eprintln!("{name} still has the timestamp keys of the restore: {why}");
                code = 1;
            }
        }
        Ok(code)
    }

    /// Produces the records of a partition. Returns the new offset for each committed one.
    async fn produce(
        &self,
        brokers: &mut Brokers,
        producer: (i64, i16),
        index: usize,
    ) -> Result<BTreeMap<i64, i64>, Failure> {
        let partition = &self.topic.partitions[index];
        let groups = self.topic.groups.values();
        let committed = groups.filter_map(|offsets| offsets.get(&index));
        let mut committed: BTreeSet<i64> = committed.copied().collect();
        let mut translated = BTreeMap::new();
        // Half of the limits leaves room for records that grow by compression.
        let limits = ["max.message.bytes", "segment.bytes"].into_iter();
        let limits = limits.filter_map(|key| usize::try_from(self.config_number(key)? / 2).ok());
        let mut sender = Sender {
            brokers,
            partition: (self.name.clone(), index as i32),
            producer,
            max_bytes: limits.fold(MAX_BATCH_BYTES, usize::min),
            batch: None,
            next_offset: 0,
        };
        let mut filter = self.surveys[index].filter();
        let mut reader = Reader::open(&self.backup.partition_dir(self.topic, index), partition)?;
        let mut scratch = Vec::new();
        while let Some(batch) = reader.next_batch()? {
            if !filter.is_restored(&batch) {
                continue;
            }
            let compression = batch.header.compression()?;
            for record in records(&batch, partition.start_offset, &mut scratch)? {
                let record = record?;
                while let Some(offset) = committed.first().filter(|at| **at <= record.offset) {
                    translated.insert(*offset, sender.next_offset);
                    committed.pop_first();
                }
                sender.push(&record, compression).await?;
            }
        }
        sender.flush().await?;
        let end = sender.next_offset;
        if sender
            .brokers
            .fetch_offset(&sender.partition, LATEST)
            .await?
            > end
        {
            return Err(other_writer_error());
        }
        translated.extend(committed.into_iter().map(|offset| (offset, end)));
        Ok(translated)
    }

    /// Commits the translated offsets. Returns the exit code.
    async fn commit_groups(&self, brokers: &mut Brokers, translated: &[BTreeMap<i64, i64>]) -> i32 {
        let mut code = 0;
        for (group, offsets) in &self.topic.groups {
            let translate = |(index, offset): (&usize, &i64)| {
                let new = translated.get(*index)?.get(offset)?;
                Some(((self.name.clone(), *index as i32), *new))
            };
            let offsets = offsets.iter().filter_map(translate).collect();
            match brokers.commit(group, &offsets).await {
                Ok(()) => println!("Committed the offsets of the group {group:?}."),
                Err(why) => {
                    eprintln!(
                        "The group {group:?} does not have its offsets: {why}\nStop its consumers, save these lines \
                         as FILE, and run kafka-consumer-groups.sh with --group, --reset-offsets --from-file FILE \
                         and --execute:"
                    );
                    for ((topic, partition), offset) in offsets {
                        eprintln!("{topic},{partition},{offset}");
                    }
                    code = 1;
                }
            }
        }
        code
    }
}

fn other_writer_error() -> Failure {
    Failure::new("another client has written to the partition. Stop the topic's producers")
}

/// Gathers the records of a partition into batches, and produces them as an idempotent producer.
struct Sender<'a> {
    brokers: &'a mut Brokers,
    partition: TopicPartition,
    /// id and epoch
    producer: (i64, i16),
    max_bytes: usize,
    batch: Option<(BatchBuilder, Compression)>,
    /// offset of the next record that is pushed
    next_offset: i64,
}

impl Sender<'_> {
    async fn push(&mut self, record: &Record<'_>, compression: Compression) -> Result<(), Failure> {
        let len = |field: Option<&[u8]>| field.map_or(0, <[u8]>::len);
        let headers = record.headers.iter();
        let headers = headers.map(|one| one.key.len() + len(one.value) + RECORD_OVERHEAD_BYTES);
        let size =
            len(record.key) + len(record.value) + headers.sum::<usize>() + RECORD_OVERHEAD_BYTES;
        let is_full = |(builder, codec): &(BatchBuilder, Compression)| {
            *codec != compression || builder.size() + size > self.max_bytes
        };
        if self.batch.as_ref().is_some_and(is_full) {
            self.flush().await?;
        }
        let (builder, _) = self.batch.get_or_insert_with(|| {
            let options = BatchOptions {
                compression,
                producer_id: self.producer.0,
                producer_epoch: self.producer.1,
                base_sequence: (self.next_offset & i64::from(i32::MAX)) as i32,
                ..BatchOptions::default()
            };
            (BatchBuilder::new(options), compression)
        });
        let headers = record.headers.iter();
        builder.append(record.timestamp, record.key, record.value, headers);
        self.next_offset += 1;
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Failure> {
        let Some((builder, _)) = self.batch.take() else {
            return Ok(());
        };
        let expected = self.next_offset - i64::from(builder.count());
        let batch = builder.build()?.into();
        match self.brokers.produce(&self.partition, batch).await? {
            Some(offset) if offset != expected => Err(other_writer_error()),
            _ => Ok(()),
        }
    }
}
