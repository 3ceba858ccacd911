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
use proto::records::{Batch, Batches};
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, TopicPartition};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::progress::{self, Unit};

use super::brokers::{Brokers, is_set_for_topic};
use super::error::{BackupError, Consequence, Damage};
use super::lost_markers::{self, Markers};
use super::manifest::{Backup, Partition, State, Topic};
use super::segments::{self, Writer};
use super::{census, topic_list, verify};
use crate::shared::options::TopicFilter;

const MAX_FETCH_BYTES: i32 = 4 << 20;
/// Time after which the copied records are written to the manifest. An interrupted run loses only the later ones.
const SAVE_INTERVAL_MS: u64 = 5_000;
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
    replicas: Vec<Vec<i32>>,
    /// log start offset to high watermark; `None` for a partition that has failed
    ranges: Vec<Option<Range<i64>>>,
}

impl Source {
    fn partition(&self, index: usize) -> TopicPartition {
        (self.name.clone(), index as i32)
    }
}

struct Run<'a> {
    brokers: &'a mut Brokers,
    backup: &'a mut Backup,
    /// by topic
    groups: BTreeMap<Str, GroupOffsets>,
    share_groups: BTreeSet<String>,
    since_save: Clock,
    failures: usize,
    topics: usize,
    bytes: u64,
}

/// Begins again if a topic vanishes meanwhile. The census of the next pass decides whether it was deleted.
pub(super) async fn run(
    brokers: &mut Brokers,
    dir: &Path,
    list: Option<&str>,
) -> Result<i32, BackupError> {
    let (mut seen, mut passes) = (Vec::new(), 0);
    loop {
        passes += 1;
        let mut backup = Backup::open_to_write(dir)?;
        let result = run_pass(brokers, &mut backup, list, &mut seen).await;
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
    list: Option<&str>,
    seen: &mut Vec<Topic>,
) -> Result<i32, BackupError> {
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
        segments::reset(&dir, &topic.partitions[index], topic.id.as_deref())?;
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
    let mut run = Run {
        brokers,
        backup,
        groups: BTreeMap::new(),
        share_groups: BTreeSet::new(),
        since_save: Clock::start(),
        failures: 0,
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
        match topic_list::is_name(part) || topics.is_empty() {
            true => run.report_failure("--topic", &failure),
            false => eprintln!("--topic: {failure}"),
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
    run.backup.end_run(run.failures == 0)?;
    let (topics, bytes, dir) = (run.topics, run.bytes, run.backup.dir().display());
    println!("Added {bytes} bytes of {topics} topic(s) to {dir}.");
    if run.failures > 0 {
        return Err(BackupError::PartsFailed(run.failures));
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
            let source = self.inspect(topic).await;
            offsets_topic = self.ok_or_report(OFFSETS_TOPIC, source);
        }
        self.read_groups().await;
        let earlier_failures = self.failures;
        let mut sources = Vec::new();
        for topic in topics.iter().filter(|one| name_of(one) != OFFSETS_TOPIC) {
            let source = self.inspect(topic).await;
            sources.extend(self.ok_or_report(name_of(topic), source));
            progress::advance(1);
        }
        drop(step);
        let all = sources.iter().chain(&offsets_topic);
        let total = all.map(|source| self.count_new_offsets(source)).sum();
        let _step = progress::begin("Backing up", Some(total), Unit::Items("records"));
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

    fn is_save_due(&self) -> bool {
        self.since_save.uptime_ms() >= SAVE_INTERVAL_MS
    }

    fn save(&mut self) -> Result<(), BackupError> {
        self.backup.save()?;
        self.since_save = Clock::start();
        Ok(())
    }

    /// Estimates the offsets that this run adds to a topic.
    fn count_new_offsets(&self, source: &Source) -> u64 {
        let known = self.backup.newest_generation(&source.name);
        let known = known.filter(|known| known.id == source.id);
        let count = |(index, range): (usize, &Option<Range<i64>>)| {
            let (range, known) = (range.as_ref()?, known.and_then(|one| one.partitions.get(index)));
            let position = known.map_or(0, |partition| partition.end_offset);
            u64::try_from(range.end - range.start.max(position)).ok()
        };
        source.ranges.iter().enumerate().filter_map(count).sum()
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

    async fn inspect(&mut self, topic: &MetadataResponseTopic) -> Result<Source, BackupError> {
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
            replicas: partitions.iter().map(|p| p.replica_nodes.clone()).collect(),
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
            let range = self.offset_range(&source.partition(index)).await;
            let range = self.ok_or_report(&format!("{name}-{index}"), range);
            source.ranges.push(range);
        }
        Ok(source)
    }

    async fn offset_range(
        &mut self,
        partition: &TopicPartition,
    ) -> Result<Range<i64>, BackupError> {
        let start = self.brokers.fetch_offset(partition, EARLIEST).await?;
        Ok(start..self.brokers.fetch_offset(partition, LATEST).await?)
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

    /// Returns why `source` does not continue the logs of `known`.
    async fn mismatch_reason(&mut self, known: &Topic, source: &mut Source) -> Option<String> {
        let has_other_id = known.id.is_some() && source.id.is_some() && known.id != source.id;
        if has_other_id || source.ranges.len() < known.partitions.len() {
            return Some("was deleted and created again".to_owned());
        }
        for (index, partition) in known.partitions.iter().enumerate() {
            let continues = self.has_last_batch(source, index, partition).await;
            match self.ok_or_report(&format!("{}-{index}", known.name), continues) {
                Some(true) => {}
                Some(false) => {
                    return Some(format!(
                        "has lost records of partition {index} that the backup has"
                    ));
                }
                None => source.ranges[index] = None,
            }
        }
        None
    }

    /// Whether the leader still has the backup's last batch, as far as retention and compaction have left it.
    async fn has_last_batch(
        &mut self,
        source: &Source,
        index: usize,
        known: &Partition,
    ) -> Result<bool, BackupError> {
        let Some(range) = &source.ranges[index] else {
            return Ok(true);
        };
        if range.end < known.end_offset {
            return Ok(false);
        }
        let Some(tail) = known.tail.filter(|tail| tail.next_offset > range.start) else {
            return Ok(true);
        };
        let partition = source.partition(index);
        let fetched = self.brokers.fetch(&partition, tail.next_offset - 1, 1);
        let Some(bytes) = fetched.await? else {
            return Ok(true);
        };
        let batch = Batch::first(&bytes)?;
        let header = batch.ok_or(BackupError::NoWholeBatch)?.header;
        Ok(tail.is_confirmed_by(&header, source.is_compacted))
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
                replicas: replicas.clone(),
                has_failed: true,
                ..Partition::default()
            });
        }
        let (mut topic, bytes_before) = (saved.clone(), saved.bytes());
        let mut index = 0;
        while index < count {
            index += usize::from(self.copy_piece(&mut source, &mut topic, index).await);
            if index < count && self.is_save_due() {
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
            match self.share_groups.contains(&group) {
                true => topic.share_groups.insert(group.clone()),
                false => topic.share_groups.remove(&group),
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
        match self.is_save_due() {
            true => self.save(),
            false => Ok(()),
        }
    }

    /// Copies records of a partition into `topic` until a save is due. Returns whether the partition is finished.
    async fn copy_piece(&mut self, source: &mut Source, topic: &mut Topic, index: usize) -> bool {
        topic.partitions[index].replicas.clone_from(&source.replicas[index]);
        if let Some(range) = source.ranges[index].clone() {
            let result = self.copy_partition(source, topic, index, range.clone()).await;
            if let Some(mut copied) = self.ok_or_report(&format!("{}-{index}", source.name), result)
            {
                let is_finished = copied.end_offset >= range.end;
                copied.has_failed &= !is_finished;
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
        match topics.any(|topic| !topic.partitions.is_empty() && id_of(topic) == source.id) {
            true => Ok(()),
            false => Err(BackupError::TopicDeleted),
        }
    }

    /// Removes the records of this run. If that fails too, the manifest does not count them.
    fn roll_back(&self, topic: &Topic, index: usize) {
        let dir = self.backup.partition_dir(topic, index);
        let _ = segments::reset(&dir, &topic.partitions[index], topic.id.as_deref());
    }

    async fn copy_partition(
        &mut self,
        source: &Source,
        topic: &Topic,
        index: usize,
        mut range: Range<i64>,
    ) -> Result<Partition, BackupError> {
        let partition = source.partition(index);
        let dir = self.backup.partition_dir(topic, index);
        let mut writer = Writer::open(&dir, topic.partitions[index].clone(), topic.id.as_deref())?;
        let mut has_fetched = false;
        let mut may_miss_tombstones = writer.partition.tail.is_some()
            && now_ms() - topic.time_ms > source.tombstone_retention_ms;
        loop {
            let position = writer.partition.end_offset;
            if position < range.start {
                if writer.partition.tail.is_some() {
                    progress::suspend(|| {
                        eprintln!(
                            "{}-{index}: the offsets {position} to {} were deleted before a backup had them",
                            topic.name,
                            range.start - 1
                        );
                    });
                }
                writer.skip_to(range.start)?;
                continue;
            }
            if position >= range.end || has_fetched && self.is_save_due() {
                writer.partition.deleted_below = range.start;
                return writer.finish();
            }
            let fetched = self.brokers.fetch(&partition, position, MAX_FETCH_BYTES);
            let Some(bytes) = fetched.await? else {
                range.start = self.brokers.fetch_offset(&partition, EARLIEST).await?;
                if range.start <= position {
                    return Err(BackupError::Code(ErrorCode::OFFSET_OUT_OF_RANGE));
                }
                continue;
            };
            let markers =
                lost_markers::find(self.brokers, &partition, &writer.partition, &bytes, &range)
                    .await?;
            let records = append(&mut writer, &bytes, range.end, markers)?;
            let offsets = writer.partition.end_offset - position;
            if offsets == 0 {
                return Err(BackupError::NoWholeBatch);
            }
            progress::advance(offsets as u64);
            has_fetched = true;
            // The old formats do not count the records of a compressed message.
            let has_counts = || Batches::new(&bytes).flatten().all(|one| one.header.magic >= 2);
            let is_thinned = records < offsets && (source.is_compacted || has_counts());
            if is_thinned && std::mem::take(&mut may_miss_tombstones) {
                progress::suspend(|| {
                    eprintln!(
                        "{}-{index}: the previous run is older than delete.retention.ms, so the backup may miss \
                         tombstones, and a restore may revive deleted keys. Keep it, and begin a new folder",
                        topic.name
                    );
                });
            }
        }
    }
}

/// Appends the fetched batches below `end`, and the markers between them or in their place. Returns the number of their records.
fn append(
    writer: &mut Writer<'_>,
    bytes: &[u8],
    end: i64,
    mut markers: Markers,
) -> Result<i64, BackupError> {
    let mut records = 0;
    for batch in Batches::new(bytes) {
        let position = writer.partition.end_offset;
        let damaged = |damage| BackupError::BadBatch { offset: position, damage };
        let batch = batch.map_err(|why| damaged(why.into()))?;
        batch.check_crc().map_err(|why| damaged(why.into()))?;
        let header = &batch.header;
        if header.next_offset() <= position {
            continue;
        }
        let later = markers.split_off(&header.next_offset());
        for (offset, marker) in std::mem::replace(&mut markers, later) {
            writer.append_abort(offset, marker)?;
        }
        if header.next_offset() <= writer.partition.end_offset {
            continue;
        }
        if header.offset >= end {
            // Compaction has removed the rest.
            writer.partition.end_offset = position.max(end);
            break;
        }
        let tail = writer.partition.tail;
        if tail.is_some_and(|tail| header.offset < tail.next_offset) {
            return Err(damaged(Damage::Overlap));
        }
        writer.append(&batch)?;
        records += i64::from(header.count);
    }
    Ok(records)
}
