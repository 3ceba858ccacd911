//! Restores a topic of the backup as a new topic: produces its records again, and commits its groups' offsets.
//!
//! The new topic has no gaps, so a record's new offset is the number of restored records before it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use broker_common::names::is_internal;
use proto::escape;
use proto::kafka::messages::create_topics::{
    CreatableTopic, CreatableTopicConfig, CreatableTopicResult,
};
use proto::kafka::{ErrorCode, Str};
use proto::records::{BatchBuilder, BatchOptions, Compression, Record};
use proto_client::kafka_client::offsets::{LATEST, TopicPartition};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::progress::{self, Unit};

use super::brokers::{Brokers, Producer, is_set_for_topic};
use super::committed::{Survey, record_bytes};
use super::error::{BackupError, Consequence, IncompleteRun};
use super::manifest::{Backup, Topic};
use super::salvage::{self, ScratchDir};
use super::suspended::{self, Suspended};
use super::{Options, connect, describe, disks, resume};
use crate::shared::settings::parse_key_values;

/// Remedies for a group that has refused its offsets. A line for each partition follows.
const GROUP_ADVICE: &str = "Stop its consumers, save these lines as FILE, and run kafka-consumer-groups.sh with --group, \
    --reset-offsets --from-file FILE and --execute:";
const SHARE_GROUP_ADVICE: &str = "Stop its consumers, and run kafka-share-groups.sh with --group, --topic, --reset-offsets \
    --to-earliest and --execute. It then gets all records again, also those before its start offsets in the backup:";

struct Plan<'a> {
    topic: &'a Topic,
    /// of the new topic
    name: Str,
    replication_factor: i16,
    configs: BTreeMap<String, String>,
    suspended: Suspended,
    /// one for each partition
    surveys: Vec<Survey>,
    /// the topic that `--resume` continues
    partial: Option<PartialTopic>,
    /// one error for each damaged partition
    damage: Vec<BackupError>,
    /// the intact batches of these partitions
    salvaged: Vec<ScratchDir>,
}

/// The topic that an interrupted restore has left.
#[derive(Default)]
struct PartialTopic {
    /// the keys that are set for the topic itself
    configs: BTreeMap<String, String>,
    /// one for each partition
    end_offsets: Vec<i64>,
    /// the producer of its records
    producer: Option<Producer>,
}

pub(super) async fn run(
    backup: &Backup,
    name: &str,
    options: &Options,
) -> Result<i32, BackupError> {
    let topic = choose_topic(backup, name, options.generation)?;
    let name = options.new_name.as_deref().unwrap_or(name);
    if is_internal(name) {
        return Err(BackupError::InternalTopic(name.to_owned()));
    }

    // A partition has further replicas while it is reassigned.
    let replicas = topic.partitions.iter().map(|one| one.replicas.len()).min();
    let replicas = i16::try_from(replicas.unwrap_or(1)).unwrap_or(i16::MAX);
    let mut plan = Plan {
        topic,
        name: name.into(),
        replication_factor: options.replication_factor.unwrap_or(replicas),
        configs: topic.configs.clone(),
        suspended: Suspended::default(),
        surveys: Vec::new(),
        partial: None,
        damage: Vec::new(),
        salvaged: Vec::new(),
    };

    if !options.new_offset.is_empty() {
        plan.scan_backup(backup, options.include_deleted)?;
        for position in &options.new_offset {
            println!("{}", plan.translate(position).await?);
        }
        return Ok(0);
    }

    plan.configs.extend(parse_key_values(&options.config)?);
    let mut brokers = connect(options).await?;
    let mut effective = BTreeMap::new();
    if options.resume {
        plan.find_partial(&mut brokers, &mut effective).await?;
    }
    if plan.partial.is_none() {
        plan.validate(&mut brokers, &mut effective).await?;
    }

    effective.extend(plan.configs.clone());
    plan.scan_backup(backup, options.include_deleted)?;
    plan.compare_restored(&mut brokers).await?;

    let demands: Vec<_> = plan.surveys.iter().map(|one| one.demands).collect();
    plan.suspended = Suspended::new(&effective, &demands, plan.replication_factor, now_ms());

    // The limit deletes nothing from a topic that is only compacted.
    if effective.get("cleanup.policy").is_none_or(|policy| policy.contains("delete")) {
        plan.suspended.warnings.extend(disks::limit_warning(&mut brokers, name).await);
    }

    plan.print();
    if !options.execute {
        println!("Nothing was changed. Add --execute to restore.");
        return plan.refuse_damage().map(|()| 0);
    }

    let code = plan.execute(&mut brokers).await?;
    plan.refuse_damage()?;

    // a failure of the groups' offsets, or of a topic's metadata, marks no partition
    let why = match topic.failed_partitions() {
        0 => backup.manifest.incomplete_reason(),
        failed => topic.first_miss().or(Some(IncompleteRun::Partitions(failed))),
    };
    let Some(why) = why else { return Ok(code) };
    eprintln!("The backup is incomplete: {why}. {name} has only what the backup has.");
    Ok(1)
}

fn choose_topic<'a>(
    backup: &'a Backup,
    name: &str,
    generation: Option<u32>,
) -> Result<&'a Topic, BackupError> {
    let named: Vec<&Topic> =
        backup.manifest.topics.iter().filter(|topic| topic.name == name).collect();
    let chosen = match (&named[..], generation) {
        ([], _) => {
            let dir = backup.dir().to_owned();
            return Err(BackupError::UnknownTopic { dir, name: name.to_owned() });
        }
        ([only], None) => Some(only),
        _ => named.iter().find(|one| Some(one.generation) == generation),
    };
    chosen.copied().ok_or_else(|| {
        let lines: Vec<String> = named.iter().map(|topic| describe(topic)).collect();
        BackupError::NoGeneration(lines)
    })
}

impl Plan<'_> {
    /// Returns the number of records that the partition has from an interrupted restore.
    fn restored_before(&self, index: usize) -> i64 {
        self.partial.as_ref().map_or(0, |partial| partial.end_offsets[index])
    }

    async fn create(
        &self,
        brokers: &mut Brokers,
        configs: &BTreeMap<String, String>,
        validate_only: bool,
    ) -> Result<CreatableTopicResult, BackupError> {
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
        match result.error_code {
            ErrorCode::NONE => Ok(result),
            code => Err(BackupError::NotCreated {
                name: self.name.clone(),
                code,
                message: result.error_message,
            }),
        }
    }

    /// Has the controller check the topic, and learns its effective configuration.
    async fn validate(
        &mut self,
        brokers: &mut Brokers,
        effective: &mut BTreeMap<String, String>,
    ) -> Result<(), BackupError> {
        let result = self.create(brokers, &self.configs, true).await?;
        for config in result.configs.unwrap_or_default() {
            if let Some(value) = config.value {
                effective.insert(config.name.into(), value.into());
            }
        }
        if result.replication_factor > 0 {
            self.replication_factor = result.replication_factor;
        }
        Ok(())
    }

    /// Looks for the topic of an interrupted restore, and learns its effective configuration.
    async fn find_partial(
        &mut self,
        brokers: &mut Brokers,
        effective: &mut BTreeMap<String, String>,
    ) -> Result<(), BackupError> {
        // A request that names the topic makes old brokers create it.
        let topics = brokers.fetch_metadata(None).await?.topics;
        let Some(found) = topics.iter().find(|one| one.name.as_ref() == Some(&self.name)) else {
            return Ok(());
        };

        let partitions = found.partitions.len();
        let expected = self.topic.partitions.len();
        if partitions != expected {
            return Err(BackupError::PartitionCountDiffers {
                name: self.name.clone(),
                found: partitions,
                expected,
            });
        }

        let replicas = found.partitions.iter().map(|one| one.replica_nodes.len());
        self.replication_factor = i16::try_from(replicas.min().unwrap_or(1)).unwrap_or(i16::MAX);
        let mut partial = PartialTopic::default();
        for config in brokers.fetch_configs(&self.name).await? {
            let is_set = is_set_for_topic(&config);
            let Some(value) = config.value else { continue };
            if is_set {
                partial.configs.insert(config.name.to_string(), value.to_string());
            }
            effective.insert(config.name.into(), value.into());
        }

        self.partial = Some(partial);
        Ok(())
    }

    /// Reads all partitions, so that damage is known before anything is written.
    fn scan_backup(&mut self, backup: &Backup, includes_deleted: bool) -> Result<(), BackupError> {
        let _step = progress::begin("Verifying the backup", Some(self.topic.bytes()), Unit::Bytes);
        for (index, partition) in self.topic.partitions.iter().enumerate() {
            let dir = backup.partition_dir(self.topic, index);
            let start = partition.first_restored_offset(includes_deleted);
            let survey = match Survey::scan(dir.clone(), partition, start) {
                Err(error) if error.is_damage() => {
                    let scratch = ScratchDir::create()?;
                    let copy = scratch.0.join(format!("{}-{index}", self.topic.name));
                    let intact = salvage::copy_intact(&dir, partition, start, &copy)?;
                    self.damage.push(error);
                    self.salvaged.push(scratch);
                    Survey::scan(copy, &intact, start)?
                }
                survey => survey?,
            };
            self.surveys.push(survey);
        }
        Ok(())
    }

    fn refuse_damage(self) -> Result<(), BackupError> {
        if self.damage.is_empty() {
            return Ok(());
        }
        Err(BackupError::DamagedPartitions {
            errors: self.damage,
            consequence: Consequence::PartlyRestored,
        })
    }

    /// Checks that the topic of an interrupted restore has only the backup's first records, and learns where they end.
    async fn compare_restored(&mut self, brokers: &mut Brokers) -> Result<(), BackupError> {
        let Some(partial) = &mut self.partial else { return Ok(()) };

        let _step = progress::begin("Comparing the restored records", None, Unit::Bytes);
        for (index, survey) in self.surveys.iter().enumerate() {
            let partition = (self.name.clone(), index as i32);
            let end =
                resume::count_restored(brokers, &partition, survey, &mut partial.producer).await?;
            partial.end_offsets.push(end);
        }
        Ok(())
    }

    /// Returns the new offset for a former `PARTITION:OFFSET`.
    async fn translate(&self, position: &str) -> Result<i64, BackupError> {
        let parsed = position.split_once(':').and_then(|(index, offset)| {
            Some((self.surveys.get(index.parse::<usize>().ok()?)?, offset.parse::<i64>().ok()?))
        });
        let (survey, offset) =
            parsed.ok_or_else(|| BackupError::NoPosition(position.to_owned()))?;

        let mut earlier = 0;
        let count = async |record: &Record<'_>, _| {
            if record.offset >= offset {
                return Ok(ControlFlow::Break(()));
            }
            earlier += 1;
            Ok(ControlFlow::Continue(()))
        };
        survey.for_each_record(count).await?;
        Ok(earlier)
    }

    fn print(&self) {
        let name = &self.name;
        println!("Restore of {}", describe(self.topic));
        let partitions = self.surveys.len();
        let replicas = self.replication_factor;
        let verb = self.partial.as_ref().map_or("create", |_| "continue");
        println!("{verb} {name} with {partitions} partition(s) and {replicas} replica(s)");
        for (key, value) in &self.configs {
            println!("set {}", escape::line(&format!("{key}={value}")));
        }

        for (key, value) in &self.suspended.values {
            println!("set {key}={value} until the records are restored");
        }

        for (index, survey) in self.surveys.iter().enumerate() {
            let records = survey.records - self.restored_before(index) as u64;
            println!("produce {records} record(s) to {name}-{index}");
        }

        let deleted: u64 = self.surveys.iter().map(|survey| survey.deleted).sum();
        if deleted > 0 {
            println!(
                "leave out {deleted} record(s) that the brokers had deleted. Add --include-deleted to restore them"
            );
        }

        let left_out: u64 = self.surveys.iter().map(|survey| survey.left_out).sum();
        if left_out > 0 {
            println!("leave out {left_out} record(s) of aborted or unfinished transactions");
        }

        for group in self.topic.groups.keys() {
            println!("commit the offsets of the group {group:?}, which must have no members");
        }

        let mut partitions = self.surveys.iter().zip(&self.topic.partitions);
        if partitions.any(|(survey, saved)| survey.records as i64 != saved.end_offset) {
            println!(
                "Note: The records get new offsets, so a group that keeps its offsets in ZooKeeper would skip some. \
                 `zkCli.sh ls /consumers` lists those groups. This command with --new-offset PARTITION:OFFSET prints the value for \
                 `zkCli.sh set /consumers/GROUP/offsets/{name}/PARTITION VALUE`."
            );
        }

        for warning in &self.suspended.warnings {
            println!("Warning: {}", escape::line(warning));
        }
    }

    async fn execute(&self, brokers: &mut Brokers) -> Result<i32, BackupError> {
        let producer = match self.partial.as_ref().and_then(|partial| partial.producer) {
            Some(producer) => producer,
            None => brokers.producer_id().await?,
        };
        let name = &self.name;
        let advice = format!(
            "The restore of {name} is incomplete. Run the same command again with --resume to continue."
        );
        progress::set_advice(&advice);
        self.prepare_topic(brokers).await?;

        let step = progress::begin("Restoring", Some(self.topic.bytes()), Unit::Bytes);
        let mut translated = Vec::new();
        for index in 0..self.surveys.len() {
            let produced = self.produce(brokers, producer, index).await;
            translated.push(produced.map_err(|error| {
                let is_resumable = !matches!(error, BackupError::OtherWriter);
                let error =
                    BackupError::InPartition { name: name.clone(), index, error: Box::new(error) };
                if is_resumable {
                    BackupError::Interrupted { error: Box::new(error), advice: advice.clone() }
                } else {
                    error
                }
            })?);
        }

        drop(step);
        let total: u64 = self.surveys.iter().map(|survey| survey.records).sum();
        println!("Restored {total} record(s) to {name}.");
        let mut code = self.commit_groups(brokers, &translated).await;
        if let Err(why) = self.set_own_configs(brokers).await {
            eprintln!("{name} still has the configs of the restore: {why}\n{advice}");
            code = 1;
        }
        Ok(code)
    }

    /// Creates the topic with the suspended configs, or gives them to the topic of an interrupted restore.
    async fn prepare_topic(&self, brokers: &mut Brokers) -> Result<(), BackupError> {
        let suspended = &self.suspended.values;
        let Some(partial) = &self.partial else {
            let mut configs = self.configs.clone();
            configs.extend(suspended.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
            return self.create(brokers, &configs, false).await.map(drop);
        };
        let missing =
            suspended.iter().filter(|(key, value)| partial.configs.get(**key) != Some(value));
        let changes = missing.map(|(key, value)| (*key, Some(value.clone())));
        brokers.alter_configs(&self.name, changes.collect()).await
    }

    /// Ends the suspension: gives each key the topic's own value, or deletes the key if the topic has none.
    async fn set_own_configs(&self, brokers: &mut Brokers) -> Result<(), BackupError> {
        let mut keys: BTreeSet<&str> = self.suspended.values.keys().copied().collect();
        if let Some(partial) = &self.partial {
            // The interrupted restore may have set or suspended other keys than this one.
            let own_keys = self.configs.keys().map(String::as_str);
            let suspendable_keys = suspended::keys().map(|key| -> &str { key });
            for key in own_keys.chain(suspendable_keys) {
                if partial.configs.get(key) != self.configs.get(key) {
                    keys.insert(key);
                }
            }
        }

        let own = keys.into_iter().map(|key| (key, self.configs.get(key).cloned()));
        brokers.alter_configs(&self.name, own.collect()).await
    }

    /// Produces the records of a partition. Returns the new offset for each offset that a group has committed.
    async fn produce(
        &self,
        brokers: &mut Brokers,
        producer: Producer,
        index: usize,
    ) -> Result<BTreeMap<i64, i64>, BackupError> {
        let committed = self.topic.groups.values().filter_map(|offsets| offsets.get(&index));
        let mut committed: BTreeSet<i64> = committed.copied().collect();
        let mut translated = BTreeMap::new();
        let mut sender = Sender {
            brokers,
            partition: (self.name.clone(), index as i32),
            producer,
            max_bytes: self.suspended.max_batch_bytes,
            batch: None,
            first_offset: self.restored_before(index),
            next_offset: 0,
        };

        let send = async |record: &Record<'_>, compression| {
            // A group continues with the first restored record at or after its committed offset.
            while let Some(offset) = committed.first().filter(|at| **at <= record.offset) {
                translated.insert(*offset, sender.next_offset);
                committed.pop_first();
            }
            sender.push(record, compression).await?;
            Ok(ControlFlow::Continue(()))
        };

        self.surveys[index].for_each_record(send).await?;
        sender.flush().await?;
        let end = sender.next_offset;
        if sender.brokers.fetch_offset(&sender.partition, LATEST).await? > end {
            return Err(BackupError::OtherWriter);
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
            let mut offsets: BTreeMap<_, _> = offsets.iter().filter_map(translate).collect();
            let is_share_group = self.topic.share_groups.contains(group);
            let advice = if is_share_group { SHARE_GROUP_ADVICE } else { GROUP_ADVICE };

            let commit = async {
                if self.partial.is_some() {
                    // The group may have read on since the interrupted restore committed its offsets.
                    let present = brokers.fetch_committed(group).await?;
                    for (partition, offset) in &mut offsets {
                        *offset = present.get(partition).map_or(*offset, |at| *at.max(offset));
                    }
                }

                if is_share_group {
                    brokers.set_start_offsets(group, &offsets).await
                } else {
                    brokers.commit(group, &offsets).await
                }
            };

            let result = commit.await;
            match result {
                Ok(()) => println!("Committed the offsets of the group {group:?}."),
                Err(why) => {
                    eprintln!("The group {group:?} does not have its offsets: {why}\n{advice}");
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

/// Gathers the records of a partition into batches, and produces them as an idempotent producer.
struct Sender<'a> {
    brokers: &'a mut Brokers,
    partition: TopicPartition,
    producer: Producer,
    max_bytes: usize,
    batch: Option<(BatchBuilder, Compression)>,
    /// offset of the first record that the partition does not have yet
    first_offset: i64,
    /// offset of the next record that is pushed
    next_offset: i64,
}

impl Sender<'_> {
    async fn push(
        &mut self,
        record: &Record<'_>,
        compression: Compression,
    ) -> Result<(), BackupError> {
        // An interrupted restore has already produced this record.
        if self.next_offset < self.first_offset {
            self.next_offset += 1;
            return Ok(());
        }

        let size = record_bytes(record);
        let is_full = |(builder, codec): &(BatchBuilder, Compression)| {
            *codec != compression || builder.size() + size > self.max_bytes
        };
        if self.batch.as_ref().is_some_and(is_full) {
            self.flush().await?;
        }

        let (builder, _) = self.batch.get_or_insert_with(|| {
            let options = BatchOptions {
                compression,
                producer_id: self.producer.id,
                producer_epoch: self.producer.epoch,
                base_sequence: resume::sequence_of(self.next_offset),
                ..BatchOptions::default()
            };
            (BatchBuilder::new(options), compression)
        });

        builder.append(record.timestamp, record.key, record.value, record.headers.iter());
        self.next_offset += 1;
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), BackupError> {
        let Some((builder, _)) = self.batch.take() else {
            return Ok(());
        };
        let expected = self.next_offset - i64::from(builder.count());
        let batch = builder.build()?.into();
        match self.brokers.produce(&self.partition, batch).await? {
            Some(offset) if offset != expected => Err(BackupError::OtherWriter),
            _ => Ok(()),
        }
    }
}
