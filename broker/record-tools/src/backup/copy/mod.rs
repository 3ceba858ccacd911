//! One incremental backup: fetches the batches after those that the backup has, up to the high watermarks.
//!
//! The groups' offsets are read before the high watermarks of their topics, so no group is ahead of its topic.

mod topic;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;

use broker_common::clock::Clock;
use broker_common::names::{self, OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use proto::kafka::messages::metadata::MetadataResponseTopic;
use proto::kafka::{ErrorCode, Str};
use proto_client::kafka_client::offsets::{LATEST, TopicPartition};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::progress::{self, Unit};

use super::brokers::{Brokers, is_set_for_topic, is_stored_for_brokers};
use super::disks::DiskGuard;
use super::error::{BackupError, Consequence};
use super::intact::Replicas;
use super::manifest::{Backup, Partition, State, Topic};
use super::ranges::{self, Ranges};
use super::runs::{self, RunDetails};
use super::{Options, census, cut, group_offsets, prune, retention, segments, topic_list, verify};
use crate::shared::listing::is_stranded;
use crate::shared::options::TopicFilter;
use crate::shared::selection::Selection;

/// Time after which the copied records are written to the manifest. An interrupted run loses only the later ones.
const SAVE_INTERVAL_MS: u64 = 5_000;
/// Passes of one run. Each deletion of a topic can make another one necessary.
const MAX_PASSES: usize = 5;
/// Further rounds of a pass, each of which copies the records that have arrived during the one before.
const MAX_CATCH_UPS: usize = 3;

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
    /// The run treats all its records as deleted, so a restore gives an empty topic with the same end offsets.
    is_skipped: bool,
    /// `delete.retention.ms`
    tombstone_retention_ms: i64,
    replicas: Vec<Replicas>,
    /// first offset to high watermark; `None` for a partition that has failed
    ranges: Vec<Option<Range<i64>>>,
    /// partitions with records below the backup's end that the backup does not have
    with_missed: BTreeSet<usize>,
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
    has_all_groups: bool,
    /// The cluster has had a transactional producer.
    has_transactions: bool,
    /// the moment between two commits at which this round has read all ends
    cut_ms: Option<i64>,
    /// the ends of the partitions in which this round has copied offsets that compaction had passed
    thinned: BTreeMap<TopicPartition, i64>,
    /// An earlier round has copied all topics.
    is_catching_up: bool,
    details: &'a mut RunDetails,
    pauses: Pauses,
    accepts_missed: bool,
    skipped: Option<Selection>,
    failures: usize,
    /// ranges of offsets that the backup does not have, although their partitions have not failed
    misses: usize,
    topics: usize,
    bytes: u64,
}

/// The results that carry over from one pass of a run to the next.
#[derive(Default)]
struct Passes {
    seen: Vec<Topic>,
    /// A later pass does not find the records again that the brokers have deleted.
    misses: usize,
    has_found_damage: bool,
    details: RunDetails,
}

/// Begins again if a topic vanishes meanwhile. The census of the next pass decides whether it was deleted.
pub(super) async fn run(
    brokers: &mut Brokers,
    dir: &Path,
    options: &Options,
) -> Result<i32, BackupError> {
    let mut backup = Backup::open_to_write(dir)?;

    // A full disk gets its room first. The pruning after the run reports an error of this one.
    let mut removed = prune::Removed::default();
    if options.keep.is_some() {
        let metadata = brokers.fetch_metadata(None).await?;
        check_cluster(&mut backup, metadata.cluster_id.as_deref())?;
        removed = prune::remove(&mut backup, options).unwrap_or_default();
    }

    let mut passes = Passes::default();
    passes.details.time_ms = now_ms();

    let mut count = 0;
    let result = loop {
        count += 1;
        let result = run_pass(brokers, &mut backup, options, &mut passes).await;
        match result {
            Err(BackupError::PartsFailed(_))
                if count < MAX_PASSES && brokers.has_lost_topic().await => {}
            Ok(_) | Err(BackupError::PartsFailed(_) | BackupError::RecordsMissed) => break result,
            Err(error) => return Err(error),
        }
        println!("A topic has vanished during the backup, so the backup lists the topics again.");
    };

    let number = runs::save(&backup, passes.details, options.run)?;
    let state = if result.is_ok() { "complete" } else { "incomplete" };
    println!("Saved run {number}, which is {state}.");
    if options.keep.is_some() {
        prune::run(&mut backup, options, removed)?;
    }

    if result.is_ok() && passes.has_found_damage {
        return Err(BackupError::EarlierRunsDamaged);
    }
    result
}

/// Returns the name and the replicas of a topic.
fn outline_topic(topic: &MetadataResponseTopic) -> Topic {
    let replicas: BTreeMap<_, _> = topic
        .partitions
        .iter()
        .map(|one| (one.partition_index, one.replica_nodes.clone()))
        .collect();
    let partitions =
        replicas.into_values().map(|replicas| Partition { replicas, ..Partition::default() });
    Topic { name: name_of(topic).to_owned(), partitions: partitions.collect(), ..Topic::default() }
}

/// Verifies the backup, lists the topics, and copies them.
async fn run_pass(
    brokers: &mut Brokers,
    backup: &mut Backup,
    options: &Options,
    passes: &mut Passes,
) -> Result<i32, BackupError> {
    let Passes { seen, misses, has_found_damage, details } = passes;
    let list = options.topic.as_deref();
    let filter = list.map(TopicFilter::new).transpose()?;
    let filter = filter.as_ref();

    // Without a checksum, the damage may be that of the manifest.
    let mut findings = verify::scan(backup);
    if !backup.manifest.has_checksums() {
        findings = findings.refuse_damage(Consequence::NotContinued)?;
    }
    for damage in &findings.damage {
        eprintln!("{damage}");
        *has_found_damage = true;
    }

    let is_wanted = |name: &str| filter.is_none_or(|filter| filter.allows(name));
    let (metadata, doubts) =
        census::list_topics(brokers, &backup.manifest, seen, is_wanted).await?;
    check_cluster(backup, metadata.cluster_id.as_deref())?;

    runs::save_inherited(backup)?;
    backup.begin_run()?;
    repair_files(backup, findings)?;

    let known = backup.manifest.topics.iter().map(|topic| topic.name.as_str());
    let known: Vec<&str> = known.chain(metadata.topics.iter().map(name_of)).collect();
    let unmatched = list.map_or(Vec::new(), |list| topic_list::unmatched_parts(list, &known));
    let (warnings, failures): (Vec<_>, Vec<_>) =
        doubts.iter().partition(|(_, doubt)| census::is_warning(doubt, &metadata));
    let mut topics = metadata.topics;
    let has_transactions = topics.iter().any(|topic| name_of(topic) == TRANSACTIONS_TOPIC);
    topics.retain(|topic| is_wanted(name_of(topic)) && name_of(topic) != TRANSACTIONS_TOPIC);

    // A topic that may exist although the metadata leaves it out is neither copied nor marked as deleted.
    let doubted: BTreeSet<&str> = doubts.keys().map(Str::as_str).collect();
    topics.retain(|topic| !doubted.contains(name_of(topic)));
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    let listed: BTreeSet<&str> = topics.iter().map(name_of).chain(doubted).collect();
    mark_deleted(backup, |name| is_wanted(name) && !listed.contains(name));

    if let Some(broker) = metadata.brokers.first() {
        let key = group_offsets::RETENTION_KEY;
        let value = brokers.fetch_chosen_config(broker.node_id, key).await;
        details.defaults.extend(value.map(|value| (key.to_owned(), value.to_string())));
    }

    let disk = DiskGuard::new(brokers, backup.dir()).await;
    let mut run = Run {
        brokers,
        backup,
        groups: BTreeMap::new(),
        share_groups: BTreeSet::new(),
        has_all_groups: false,
        has_transactions,
        cut_ms: None,
        thinned: BTreeMap::new(),
        is_catching_up: false,
        details,
        pauses: Pauses { since_save: Clock::start(), disk },
        accepts_missed: options.accept_missed,
        skipped: options.skip_records.as_deref().map(Selection::parse).transpose()?,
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
    run.catch_up(&topics).await?;
    if let Some(cut_ms) = run.cut_ms {
        group_offsets::align_with_log(run.backup, cut_ms).await?;
    }
    *misses = run.misses;
    run.finish()
}

/// Removes the bytes of an interrupted run, and writes the partitions' derived files again.
fn repair_files(backup: &mut Backup, findings: verify::Findings) -> Result<(), BackupError> {
    for at in findings.to_reset {
        let topic = &backup.manifest.topics[at.topic];
        let dir = backup.partition_dir(topic, at.partition);
        let partition = &topic.partitions[at.partition];
        segments::reset(&dir, partition, topic.id.as_deref(), &mut backup.unsynced)?;
    }

    for path in findings.wrong_files {
        eprintln!("{} was damaged or missing, and is written again.", path.display());
    }
    Ok(())
}

/// Marks the topics that the cluster no longer has. Their records stay in the backup.
fn mark_deleted(backup: &mut Backup, is_deleted: impl Fn(&str) -> bool) {
    for topic in &mut backup.manifest.topics {
        let name = topic.name.as_str();
        if topic.state == State::Current && is_deleted(name) {
            println!("The cluster no longer has {name}. The backup keeps it.");
            topic.state = State::Deleted;
        }
    }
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

        // The commits are read before the ends of the other topics, so that no group is ahead of its topic.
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
        self.cut_ms = None;
        if self.has_transactions && self.failures == 0 {
            self.end_between_commits(sources.iter_mut().chain(&mut offsets_topic).collect()).await;
        }
        drop(step);

        let mut work = Work::default();
        for source in sources.iter().chain(&offsets_topic) {
            self.add_work(source, &mut work);
        }
        self.pauses.disk.check(work.bytes)?;

        // A compaction during the run may remove a value whose successor is beyond the run's end, so these topics are first.
        sources.sort_by_key(|source| !source.is_compacted);

        let _step = progress::begin("Backing up", Some(work.offsets), Unit::Items("records"));
        for source in sources {
            self.copy_topic(source).await?;
        }

        // The offsets topic may name any offset of the other topics, so it waits until the backup has them all.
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

    /// Copies the newest records too, as long as a compaction may have replaced a value by one beyond the run's end.
    async fn catch_up(&mut self, topics: &[MetadataResponseTopic]) -> Result<(), BackupError> {
        let mut rounds = 0;
        while self.failures == 0 && self.misses == 0 && self.may_miss_keys().await {
            if rounds == MAX_CATCH_UPS {
                eprintln!(
                    "The brokers compact faster than this run copies, so it may miss keys that were written during its last round."
                );
                break;
            }
            rounds += 1;
            self.is_catching_up = true;
            self.topics = 0;
            self.copy_all(topics, false).await?;
        }
        Ok(())
    }

    /// Whether a partition that had gaps in this round has grown beyond the round's end.
    async fn may_miss_keys(&mut self) -> bool {
        for (partition, copied) in std::mem::take(&mut self.thinned) {
            let end = self.brokers.fetch_offset(&partition, LATEST).await;
            if !end.is_ok_and(|end| end <= copied) {
                return true;
            }
        }
        false
    }

    /// Moves the ends of all sources to a moment at which they split no transaction, or warns.
    async fn end_between_commits(&mut self, sources: Vec<&mut Source>) {
        let mut partitions = BTreeSet::new();
        for source in sources.iter().filter(|source| !source.is_skipped) {
            let has_broker = |index: &usize| !is_stranded(false, &source.replicas[*index].all);
            let indexes = (0..source.ranges.len()).filter(has_broker);
            partitions.extend(indexes.map(|index| source.partition(index)));
        }
        if partitions.len() < 2 {
            return;
        }

        let Some(ends) = cut::find(self.brokers, &partitions).await else {
            return progress::suspend(|| {
                eprintln!(
                    "The brokers have shown no moment without a commit. So a restore of this run may have its last transactions \
                     in only some of their partitions."
                );
            });
        };
        let cut_ms = *self.cut_ms.insert(now_ms());
        for source in sources {
            source.time_ms = cut_ms;
            for (index, range) in (0..).zip(&mut source.ranges) {
                if let (Some(range), Some(end)) = (range, ends.get(&(source.name.clone(), index))) {
                    range.end = range.end.max(*end);
                }
            }
        }
    }

    /// Ends the run in the manifest. Fails afterwards if the run has not copied everything.
    fn finish(&mut self) -> Result<i32, BackupError> {
        self.backup.end_run(self.failures == 0 && self.misses == 0)?;

        let topics = self.topics;
        let bytes = self.bytes;
        let dir = self.backup.dir().display();
        println!("Added {bytes} bytes of {topics} topic(s) to {dir}.");
        if self.failures > 0 {
            return Err(BackupError::PartsFailed(self.failures));
        }
        if self.misses > 0 {
            return Err(BackupError::RecordsMissed);
        }
        Ok(0)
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
        let earlier_failures = self.failures;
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
        self.has_all_groups = self.failures == earlier_failures;
    }

    /// Reads the configs of a topic, and takes the offsets of its partitions out of `ranges`.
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
        let has_unlisted_partition =
            (0..).zip(&partitions).any(|(index, one)| one.partition_index != index);
        if has_unlisted_partition {
            return Err(BackupError::Code(ErrorCode::LEADER_NOT_AVAILABLE));
        }

        let is_skipped = name != OFFSETS_TOPIC
            && self.skipped.as_ref().is_some_and(|filter| filter.allows(name));
        if is_skipped && !self.is_catching_up {
            progress::suspend(|| println!("{name} is saved without its records."));
        }

        let mut source = Source {
            name: name.into(),
            id: id_of(topic),
            time_ms: now_ms(),
            configs: BTreeMap::new(),
            is_compacted: false,
            is_skipped,
            tombstone_retention_ms: i64::MAX,
            replicas: partitions
                .iter()
                .map(|one| Replicas {
                    all: one.replica_nodes.clone(),
                    in_sync: one.isr_nodes.clone(),
                })
                .collect(),
            ranges: Vec::new(),
            with_missed: BTreeSet::new(),
        };

        let mut min_in_sync = 1;
        for config in self.brokers.fetch_configs(name).await? {
            let is_set = is_set_for_topic(&config);
            let is_stored = is_stored_for_brokers(&config);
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
            } else if retention::DEFAULTS.iter().any(|(key, _)| config.name == *key) {
                if is_stored {
                    self.details.stored_keys.insert(config.name.to_string());
                }
                self.details.defaults.insert(config.name.into(), value.into());
            }
        }

        for (index, partition) in partitions.iter().enumerate() {
            if is_stranded(partition.leader_id >= 0, &partition.replica_nodes) {
                // An empty range would make the records of earlier runs look lost.
                let known = self.backup.newest_generation(name);
                let saved = known.and_then(|known| known.partitions.get(index));
                source.ranges.push(saved.is_none_or(|saved| saved.end_offset == 0).then_some(0..0));
                continue;
            }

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
            source
                .ranges
                .push(range.map(|range| if is_skipped { range.end..range.end } else { range }));
        }
        Ok(source)
    }
}
