//! One incremental backup: fetches the batches after those that the backup has, up to the high watermarks.
//!
//! The groups' offsets are read before the high watermarks of their topics, so no group is ahead of its topic.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use broker_common::clock::Clock;
use broker_common::names::{self, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use proto::kafka::messages::metadata::MetadataResponseTopic;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::offsets::TopicPartition;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::progress::{self, Unit};

use super::brokers::{Brokers, is_set_for_topic};
use super::disks::DiskGuard;
use super::error::{BackupError, Consequence, Offsets};
use super::generation::{self, Continuation};
use super::intact::{IntactReader, Replicas};
use super::manifest::{Backup, Partition, State, Topic};
use super::partition_copy::PartitionCopy;
use super::ranges::{self, Ranges};
use super::segments::{self, Writer};
use super::{Options, census, topic_list, verify};
use crate::shared::options::TopicFilter;

/// Time after which the copied records are written to the manifest. An interrupted run loses only the later ones.
const SAVE_INTERVAL_MS: u64 = 5_000;
/// Partitions of a topic whose first batches are fetched together.
const PREFETCHED_PARTITIONS: usize = 256;
/// Passes of one run. Each deletion of a topic can make another one necessary.
const MAX_PASSES: usize = 5;

/// Committed offsets by group and partition.
type GroupOffsets = BTreeMap<String, BTreeMap<usize, i64>>;

/// A topic of the cluster, with the offsets to copy.
struct Source {
    name: Str,
    id: Option<String>,
    time_ms: i64,
    configs: BTreeMap<String, String>,
    /// now, or at the previous run
    is_compacted: bool,
    /// `delete.retention.ms`
    tombstone_retention_ms: i64,
    replicas: Vec<Replicas>,
    /// first offset to high watermark; `None` for a partition that has failed
    ranges: Vec<Option<Range<i64>>>,
}

impl Source {
    fn partition(&self, index: usize) -> TopicPartition {
        (self.name.clone(), index as i32)
    }
}

/// Estimate of what a run adds to the backup.
#[derive(Default)]
struct Work {
    offsets: u64,
    bytes: u64,
}

/// The reasons to interrupt a copy and to save the manifest.
struct Pauses {
    since_save: Clock,
    disk: DiskGuard,
}

impl Pauses {
    fn is_due(&self) -> bool {
        self.since_save.uptime_ms() >= SAVE_INTERVAL_MS || self.disk.check(0).is_err()
    }
}

struct Run<'a> {
    brokers: &'a mut Brokers,
    backup: &'a mut Backup,
    /// by topic
    groups: BTreeMap<Str, GroupOffsets>,
    share_groups: BTreeSet<String>,
    pauses: Pauses,
    accepts_missed: bool,
    failures: usize,
    /// ranges of offsets that the backup does not have, although their partitions have not failed
    misses: usize,
    topics: usize,
    bytes: u64,
}

/// Begins again if a topic vanishes meanwhile. The census of the next pass decides whether it was deleted.
pub(super) async fn run(
    brokers: &mut Brokers,
    dir: &Path,
    options: &Options,
) -> Result<i32, BackupError> {
    let mut seen = Vec::new();
    let mut passes = 0;

    // A later pass does not find the records again that the brokers have deleted.
    let mut misses = 0;
    loop {
        passes += 1;
        let mut backup = Backup::open_to_write(dir)?;
        let result = run_pass(brokers, &mut backup, options, &mut seen, &mut misses).await;
        let is_incomplete = matches!(result, Err(BackupError::PartsFailed(_)));
        if !is_incomplete || passes == MAX_PASSES || !brokers.has_lost_topic().await {
            return result;
        }
        println!("A topic has vanished during the backup, so the backup lists the topics again.");
    }
}

/// Returns the name and the replicas of a topic.
fn outline_topic(topic: &MetadataResponseTopic) -> Topic {
    let partitions = topic.partitions.iter();
    let replicas: BTreeMap<_, _> =
        partitions.map(|one| (one.partition_index, one.replica_nodes.clone())).collect();
    let partitions =
        replicas.into_values().map(|replicas| Partition { replicas, ..Partition::default() });
    Topic { name: name_of(topic).to_owned(), partitions: partitions.collect(), ..Topic::default() }
}

async fn run_pass(
    brokers: &mut Brokers,
    backup: &mut Backup,
    options: &Options,
    seen: &mut Vec<Topic>,
    misses: &mut usize,
) -> Result<i32, BackupError> {
    let list = options.topic.as_deref();
    let filter = list.map(TopicFilter::new).transpose()?;
    let filter = filter.as_ref();
    let findings = verify::scan(backup, |_| true).refuse_damage(Consequence::NotContinued)?;
    let is_wanted = |name: &str| filter.is_none_or(|filter| filter.allows(name));
    let (metadata, doubts) =
        census::list_topics(brokers, &backup.manifest, seen, is_wanted).await?;
    check_cluster(backup, metadata.cluster_id.as_deref())?;
    backup.begin_run()?;

    for (at, index) in findings.untidy {
        let topic = &backup.manifest.topics[at];
        let dir = backup.partition_dir(topic, index);
        segments::reset(&dir, &topic.partitions[index], topic.id.as_deref(), &mut backup.unsynced)?;
    }

    for path in findings.wrong_files {
        eprintln!("{} was damaged or missing, and is written again.", path.display());
    }

    let known = backup.manifest.topics.iter().map(|topic| topic.name.as_str());
    let known: Vec<&str> = known.chain(metadata.topics.iter().map(name_of)).collect();
    let unmatched = list.map_or(Vec::new(), |list| topic_list::unmatched_parts(list, &known));
    let (warnings, failures): (Vec<_>, Vec<_>) =
        doubts.iter().partition(|(_, doubt)| census::is_warning(doubt, &metadata));
    let mut topics = metadata.topics;
    topics.retain(|topic| is_wanted(name_of(topic)) && name_of(topic) != TRANSACTIONS_TOPIC);

    let doubted: BTreeSet<&str> = doubts.keys().map(Str::as_str).collect();
    topics.retain(|topic| !doubted.contains(name_of(topic)));
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    let listed: BTreeSet<&str> = topics.iter().map(name_of).chain(doubted).collect();
    for topic in &mut backup.manifest.topics {
        let name = topic.name.as_str();
        if topic.state == State::Current && is_wanted(name) && !listed.contains(name) {
            println!("The cluster no longer has {name}. The backup keeps it.");
            topic.state = State::Deleted;
        }
    }

    let disk = DiskGuard::new(brokers, backup.dir()).await;
    let mut run = Run {
        brokers,
        backup,
        groups: BTreeMap::new(),
        share_groups: BTreeSet::new(),
        pauses: Pauses { since_save: Clock::start(), disk },
        accepts_missed: options.accept_missed,
        failures: 0,
        misses: *misses,
        topics: 0,
        bytes: 0,
    };

    for (name, doubt) in warnings {
        eprintln!("{name}: {doubt}");
    }

    for (name, doubt) in &failures {
        run.report_failure(name, doubt);
    }

    for part in &unmatched {
        let failure = BackupError::NoMatch(part.clone());
        if topic_list::is_name(part) || topics.is_empty() {
            run.report_failure("--topic", &failure)
        } else {
            eprintln!("--topic: {failure}")
        }
    }

    if topics.is_empty() && filter.is_some() && unmatched.is_empty() && failures.is_empty() {
        run.report_failure("--topic", &BackupError::NoTopics);
    }

    seen.extend(topics.iter().map(outline_topic));
    run.brokers.expect_topics(&topics);

    // A hidden topic may never return.
    let are_topics_missing =
        failures.iter().any(|(_, doubt)| !matches!(doubt, BackupError::Hidden));
    run.copy_all(&topics, are_topics_missing).await?;
    *misses = run.misses;
    run.backup.end_run(run.failures == 0 && run.misses == 0)?;

    let topics = run.topics;
    let bytes = run.bytes;
    let dir = run.backup.dir().display();
    println!("Added {bytes} bytes of {topics} topic(s) to {dir}.");
    if run.failures > 0 {
        return Err(BackupError::PartsFailed(run.failures));
    }
    if run.misses > 0 {
        return Err(BackupError::RecordsMissed);
    }
    Ok(0)
}

fn name_of(topic: &MetadataResponseTopic) -> &str {
    topic.name.as_deref().unwrap_or_default()
}

fn id_of(topic: &MetadataResponseTopic) -> Option<String> {
    (!topic.topic_id.is_zero()).then(|| topic.topic_id.to_string())
}

fn check_cluster(backup: &mut Backup, id: Option<&str>) -> Result<(), BackupError> {
    match (&backup.manifest.cluster_id, id) {
        (Some(known), Some(id)) if known != id => Err(BackupError::OtherCluster {
            dir: backup.dir().to_owned(),
            known: known.clone(),
            found: id.to_owned(),
        }),
        (None, Some(id)) => {
            backup.manifest.cluster_id = Some(id.to_owned());
            Ok(())
        }
        _ => Ok(()),
    }
}

impl Run<'_> {
    fn report_failure(&mut self, part: &str, failure: &BackupError) {
        progress::suspend(|| eprintln!("{part}: {failure}"));
        self.failures += 1;
    }

    fn report_miss(&mut self, part: &str, miss: &BackupError) {
        progress::suspend(|| eprintln!("{part}: {miss}"));
        self.misses += 1;
    }

    /// Reports the failure of a part of the backup. The other parts continue.
    fn ok_or_report<T>(&mut self, part: &str, result: Result<T, BackupError>) -> Option<T> {
        result.map_err(|failure| self.report_failure(part, &failure)).ok()
    }

    async fn copy_all(
        &mut self,
        topics: &[MetadataResponseTopic],
        are_topics_missing: bool,
    ) -> Result<(), BackupError> {
        let total = Some(topics.len() as u64);
        let step = progress::begin("Reading the offsets", total, Unit::Items("topics"));
        let mut offsets_topic = None;
        if let Some(topic) = topics.iter().find(|topic| name_of(topic) == OFFSETS_TOPIC) {
            let mut ranges = ranges::fetch(self.brokers, &[topic]).await;
            let source = self.inspect(topic, &mut ranges).await;
            offsets_topic = self.ok_or_report(OFFSETS_TOPIC, source);
        }
        self.read_groups().await;
        let earlier_failures = self.failures;
        let mut sources = Vec::new();
        let others: Vec<_> = topics.iter().filter(|one| name_of(one) != OFFSETS_TOPIC).collect();
        let mut ranges = ranges::fetch(self.brokers, &others).await;
        for topic in others {
            let source = self.inspect(topic, &mut ranges).await;
            sources.extend(self.ok_or_report(name_of(topic), source));
            progress::advance(1);
        }
        drop(step);

        let mut work = Work::default();
        for source in sources.iter().chain(&offsets_topic) {
            self.add_work(source, &mut work);
        }
        self.pauses.disk.check(work.bytes)?;

        let _step = progress::begin("Backing up", Some(work.offsets), Unit::Items("records"));
        for source in sources {
            self.copy_topic(source).await?;
        }
        // Its commits may name any offset of the other topics, so it waits until the backup has them all.
        match offsets_topic {
            Some(_) if are_topics_missing || self.failures > earlier_failures => {
                self.report_failure(OFFSETS_TOPIC, &BackupError::OffsetsLeftOut);
            }
            Some(source) => {
                self.save()?;
                self.copy_topic(source).await?;
            }
            None => {}
        }
        Ok(())
    }

    /// Writes the manifest. Fails afterwards if the backup has come too close to a broker's logs.
    fn save(&mut self) -> Result<(), BackupError> {
        self.backup.save()?;
        self.pauses.since_save = Clock::start();
        self.pauses.disk.check(0)
    }

    fn add_work(&self, source: &Source, work: &mut Work) {
        let known = self.backup.newest_generation(&source.name);
        let known = known.filter(|known| known.id == source.id);
        for (index, range) in source.ranges.iter().enumerate() {
            let Some(range) = range else { continue };
            let partition = known.and_then(|known| known.partitions.get(index));
            let position = partition.map_or(0, |partition| partition.end_offset);
            let count = |start: i64| u64::try_from(range.end - start).unwrap_or(0);

            let offsets = count(range.start.max(position));
            work.offsets += offsets;
            work.bytes +=
                self.pauses.disk.estimate(&source.partition(index), offsets, count(range.start));
        }
    }

    async fn read_groups(&mut self) {
        let coordinators = self.brokers.wait_for_coordinators().await;
        self.ok_or_report("The list of groups", coordinators);
        let groups = self.brokers.list_groups().await;
        for (group, is_share_group) in
            self.ok_or_report("The list of groups", groups).unwrap_or_default()
        {
            if is_share_group {
                self.share_groups.insert(group.to_string());
            }
            let offsets = self.brokers.fetch_committed(&group).await;
            let offsets = self.ok_or_report(&format!("Group {group:?}"), offsets);
            for ((topic, partition), offset) in offsets.unwrap_or_default() {
                let of_topic = self.groups.entry(topic).or_default();
                let of_group = of_topic.entry(group.to_string()).or_default();
                of_group.insert(partition as usize, offset);
            }
        }
    }

    async fn inspect(
        &mut self,
        topic: &MetadataResponseTopic,
        ranges: &mut Ranges,
    ) -> Result<Source, BackupError> {
        let name = name_of(topic);
        if !names::TopicPartition::new(name, 0).is_valid_folder_name() {
            return Err(BackupError::Code(ErrorCode::INVALID_TOPIC_EXCEPTION));
        }
        if topic.partitions.is_empty() {
            return Err(BackupError::Code(topic.error_code));
        }

        let mut partitions: Vec<_> = topic.partitions.iter().collect();
        partitions.sort_by_key(|partition| partition.partition_index);
        if (0..).zip(&partitions).any(|(index, one)| one.partition_index != index) {
            return Err(BackupError::Code(ErrorCode::LEADER_NOT_AVAILABLE));
        }

        let mut source = Source {
            name: name.into(),
            id: id_of(topic),
            time_ms: now_ms(),
            configs: BTreeMap::new(),
            is_compacted: false,
            tombstone_retention_ms: i64::MAX,
            replicas: partitions
                .iter()
                .map(|one| Replicas {
                    all: one.replica_nodes.clone(),
                    in_sync: one.isr_nodes.clone(),
                })
                .collect(),
            ranges: Vec::new(),
        };

        let mut min_in_sync = 1;
        for config in self.brokers.fetch_configs(name).await? {
            let is_set = is_set_for_topic(&config);
            let Some(value) = config.value else { continue };
            source.is_compacted |= config.name == "cleanup.policy" && value.contains("compact");
            if config.name == "delete.retention.ms" {
                source.tombstone_retention_ms = value.parse().unwrap_or(i64::MAX);
            }
            if config.name == "min.insync.replicas" {
                min_in_sync = value.parse().unwrap_or(1);
            }
            if is_set {
                source.configs.insert(config.name.into(), value.into());
            }
        }

        for (index, partition) in partitions.iter().enumerate() {
            if partition.isr_nodes.len() < partition.replica_nodes.len().min(min_in_sync) {
                progress::suspend(|| {
                    eprintln!(
                        "{name}-{index} has fewer replicas in sync than min.insync.replicas. Records that were written \
                         with acks=1 since then are not committed, and this run cannot read them"
                    );
                });
            }

            let range = ranges.remove(&source.partition(index));
            let range = range.unwrap_or(Err(BackupError::Code(ErrorCode::LEADER_NOT_AVAILABLE)));
            let range = self.ok_or_report(&format!("{name}-{index}"), range);
            source.ranges.push(range);
        }
        Ok(source)
    }

    /// Returns the generation that `source` continues, or a new one.
    async fn generation_of(&mut self, source: &mut Source) -> Result<Topic, BackupError> {
        let mut generation = 1;
        if let Some(known) = self.backup.newest_generation(&source.name).cloned() {
            generation = known.generation + 1;
            let policy = known.configs.get("cleanup.policy");
            source.is_compacted |= policy.is_some_and(|policy| policy.contains("compact"));

            if known.state != State::Replaced {
                let Some(why) = self.mismatch_reason(&known, source).await else {
                    return Ok(known);
                };
                progress::suspend(|| {
                    println!(
                        "{} {why}. The backup keeps its former records as generation {}.",
                        known.name, known.generation
                    );
                });
                self.backup.retire_topic(known)?;
            }
        }

        Ok(Topic {
            name: source.name.to_string(),
            generation,
            time_ms: source.time_ms,
            configs: source.configs.clone(),
            ..Topic::default()
        })
    }

    /// At the first partition of each group, fetches the batches at `offset_of` for the whole group.
    async fn prefetch(
        &mut self,
        source: &Source,
        known: &[Partition],
        first: usize,
        offset_of: impl Fn(&Partition) -> Option<i64>,
    ) {
        if first % PREFETCHED_PARTITIONS != 0 {
            return;
        }

        let mut offsets = BTreeMap::new();
        for (index, partition) in known.iter().enumerate().skip(first).take(PREFETCHED_PARTITIONS) {
            let (Some(range), Some(offset)) = (&source.ranges[index], offset_of(partition)) else {
                continue;
            };
            let offset = offset.max(range.start);
            if offset < range.end {
                offsets.insert(index as i32, offset);
            }
        }
        self.brokers.prefetch(&source.name, &offsets).await;
    }

    /// Returns why `source` does not continue the logs of `known`.
    async fn mismatch_reason(&mut self, known: &Topic, source: &mut Source) -> Option<String> {
        let has_other_id = known.id.is_some() && source.id.is_some() && known.id != source.id;
        if has_other_id || source.ranges.len() < known.partitions.len() {
            return Some("was deleted and created again".to_owned());
        }

        for (index, partition) in known.partitions.iter().enumerate() {
            let last_offset = |known: &Partition| Some(known.tail?.next_offset - 1);
            self.prefetch(source, &known.partitions, index, last_offset).await;

            let Some(range) = &source.ranges[index] else { continue };
            let replicas = &source.replicas[index];
            let reader = IntactReader::new(source.partition(index), replicas, source.is_compacted);
            let compared =
                generation::compare(self.brokers, reader, partition, range, source.is_compacted)
                    .await;

            match self.ok_or_report(&format!("{}-{index}", known.name), compared) {
                Some(Continuation::Continues) => {}
                Some(Continuation::LostRecords) => {
                    return Some(format!(
                        "has lost records of partition {index} that the backup has"
                    ));
                }
                Some(Continuation::HasMissedRecords) => {
                    return Some(format!(
                        "has records of partition {index} that earlier runs could not read, so it is copied again"
                    ));
                }
                None => source.ranges[index] = None,
            }
        }
        None
    }

    async fn copy_topic(&mut self, mut source: Source) -> Result<(), BackupError> {
        let distinct = self.backup.check_name_is_distinct(&source.name);
        if self.ok_or_report(&source.name, distinct).is_none() {
            return Ok(());
        }

        let mut saved = self.generation_of(&mut source).await?;
        saved.id.clone_from(&source.id);
        let count = source.ranges.len();
        for replicas in &source.replicas[saved.partitions.len()..] {
            saved.partitions.push(Partition {
                replicas: replicas.all.clone(),
                has_failed: true,
                ..Partition::default()
            });
        }

        let mut topic = saved.clone();
        let bytes_before = saved.bytes();
        let mut index = 0;
        while index < count {
            self.prefetch(&source, &topic.partitions, index, |known| Some(known.end_offset)).await;
            index += usize::from(self.copy_piece(&mut source, &mut topic, index).await);
            if index < count && self.pauses.is_due() {
                if !self.is_unchanged(&source, &saved).await {
                    return Ok(());
                }
                saved = topic.clone();
                self.backup.put_topic(saved.clone());
                self.save()?;
            }
        }

        if !self.is_unchanged(&source, &saved).await {
            return Ok(());
        }

        // Groups that the cluster no longer lists stay: their coordinator may be offline.
        for (group, mut offsets) in self.groups.remove(&source.name).unwrap_or_default() {
            offsets.retain(|index, _| *index < count);
            for (index, offset) in &mut offsets {
                *offset = topic.partitions[*index].end_offset.min(*offset);
            }
            if self.share_groups.contains(&group) {
                topic.share_groups.insert(group.clone());
            } else {
                topic.share_groups.remove(&group);
            };
            topic.groups.insert(group, offsets);
        }

        self.topics += 1;
        self.bytes += topic.bytes() - bytes_before;
        self.backup.put_topic(Topic {
            state: State::Current,
            time_ms: source.time_ms,
            configs: source.configs,
            ..topic
        });
        if self.pauses.is_due() {
            self.save()?;
        }
        Ok(())
    }

    /// Copies records of a partition into `topic` until the run must pause. Returns whether the partition is finished.
    async fn copy_piece(&mut self, source: &mut Source, topic: &mut Topic, index: usize) -> bool {
        topic.partitions[index].replicas.clone_from(&source.replicas[index].all);
        if let Some(range) = source.ranges[index].clone() {
            let result = self.copy_partition(source, topic, index, range.clone()).await;
            let part = format!("{}-{index}", source.name);
            if let Some((mut copied, is_finished)) = self.ok_or_report(&part, result) {
                if is_finished {
                    self.report_unreadable(&topic.name, index, &mut copied);
                }
                source.ranges[index] = Some(copied.deleted_below..range.end);
                topic.partitions[index] = copied;
                return is_finished;
            }
        }

        self.roll_back(topic, index);
        topic.partitions[index].has_failed = true;
        true
    }

    /// Whether the name still means the same topic: fetches name it, so they may have reached a new one. If not, the logs
    /// return to `saved`.
    async fn is_unchanged(&mut self, source: &Source, saved: &Topic) -> bool {
        let result = self.check_unchanged(source).await;
        let is_unchanged = self.ok_or_report(&source.name, result).is_some();
        if !is_unchanged {
            (0..saved.partitions.len()).for_each(|index| self.roll_back(saved, index));
        }
        is_unchanged
    }

    async fn check_unchanged(&mut self, source: &Source) -> Result<(), BackupError> {
        let metadata = self.brokers.fetch_metadata(Some(&source.name)).await?;
        let mut topics = metadata.topics.iter();
        if topics.any(|topic| !topic.partitions.is_empty() && id_of(topic) == source.id) {
            Ok(())
        } else {
            Err(BackupError::TopicDeleted)
        }
    }

    /// Removes the records of this run. If that fails too, the manifest does not count them.
    fn roll_back(&mut self, topic: &Topic, index: usize) {
        let dir = self.backup.partition_dir(topic, index);
        let _ = segments::reset(
            &dir,
            &topic.partitions[index],
            topic.id.as_deref(),
            &mut self.backup.unsynced,
        );
    }

    /// Copies records of a partition until the run must pause. Returns its entry, and whether its copy has ended.
    async fn copy_partition(
        &mut self,
        source: &Source,
        topic: &Topic,
        index: usize,
        range: Range<i64>,
    ) -> Result<(Partition, bool), BackupError> {
        let dir = self.backup.partition_dir(topic, index);
        let mut writer = Writer::open(&dir, topic.partitions[index].clone(), topic.id.as_deref())?;
        let is_previous_run_old = now_ms() - topic.time_ms > source.tombstone_retention_ms;
        let mut copy = PartitionCopy {
            name: source.partition(index),
            replicas: &source.replicas[index],
            range,
            is_compacted: source.is_compacted,
            may_miss_tombstones: writer.partition.tail.is_some() && is_previous_run_old,
            deleted: Vec::new(),
            failure: None,
        };
        copy.run(self.brokers, &mut writer, || self.pauses.is_due()).await?;
        let mut copied = writer.finish(&mut self.backup.unsynced)?;

        let part = format!("{}-{index}", topic.name);
        for offsets in copy.deleted {
            self.report_miss(&part, &BackupError::DeletedFirst(Offsets(offsets)));
        }
        if let Some(failure) = &copy.failure {
            self.report_failure(&part, failure);
            copied.has_failed = true;
            return Ok((copied, true));
        }

        let is_finished = copied.end_offset >= copy.range.end;
        copied.has_failed &= !is_finished;
        Ok((copied, is_finished))
    }

    /// Names the offsets that the partition's backup does not have, and that a restore would need.
    fn report_unreadable(&mut self, name: &str, index: usize, partition: &mut Partition) {
        let part = format!("{name}-{index}");
        let start = partition.deleted_below;
        partition.missed.retain(|offsets| offsets.end > start);

        if self.accepts_missed {
            for offsets in std::mem::take(&mut partition.missed) {
                progress::suspend(|| {
                    println!("{part}: the offsets {} are given up.", Offsets(offsets))
                });
            }
        }
        for offsets in &partition.missed {
            self.report_miss(&part, &BackupError::Unreadable(Offsets(offsets.clone())));
        }
    }
}
