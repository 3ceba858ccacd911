//! The copy of one topic: chooses its generation, copies its partitions, and stores its groups' offsets.

use std::collections::BTreeMap;
use std::ops::Range;

use proto_runtime::process::clock::now_ms;
use proto_runtime::process::progress;

use super::{Run, Source, id_of};
use crate::backup::error::{BackupError, Offsets};
use crate::backup::generation::{self, Continuation};
use crate::backup::intact::IntactReader;
use crate::backup::manifest::{Partition, State, Topic};
use crate::backup::partition_copy::PartitionCopy;
use crate::backup::reader::Reader;
use crate::backup::segments::{self, Writer};

/// Partitions of a topic whose first batches are fetched together.
const PREFETCHED_PARTITIONS: usize = 256;

impl Run<'_> {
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

        let mut topic = Topic {
            name: source.name.to_string(),
            generation,
            time_ms: source.time_ms,
            configs: source.configs.clone(),
            ..Topic::default()
        };
        while self.backup.has_moved_logs(&topic) {
            topic.generation += 1;
        }
        Ok(topic)
    }

    /// Begins a new edition of each log that is damaged or incomplete, or that has records which compaction has removed since.
    async fn renew_logs(
        &mut self,
        source: &mut Source,
        topic: &mut Topic,
    ) -> Result<(), BackupError> {
        // The previous round has done this, and no tombstone that has arrived since can be purged yet.
        let is_recent = now_ms() - topic.time_ms < source.tombstone_retention_ms;
        if self.is_catching_up && is_recent {
            return Ok(());
        }

        for index in 0..topic.partitions.len() {
            if source.is_compacted {
                self.prefetch(source, &topic.partitions, index, |known| known.tail.map(|_| 0))
                    .await;
            }

            let is_outdated = self.is_outdated(source, topic, index).await;
            match self.ok_or_report(&format!("{}-{index}", topic.name), is_outdated) {
                Some(true) => self.backup.begin_edition(topic, index)?,
                Some(false) => {}
                None => source.ranges[index] = None,
            }
        }
        Ok(())
    }

    async fn is_outdated(
        &mut self,
        source: &Source,
        topic: &Topic,
        index: usize,
    ) -> Result<bool, BackupError> {
        let Some(range) = &source.ranges[index] else { return Ok(false) };
        let known = &topic.partitions[index];

        if source.with_missed.contains(&index) {
            return Ok(true);
        }

        // An interrupted run may have moved the log already.
        if known.is_damaged || self.backup.former_dir(topic, index).exists() {
            return Ok(true);
        }
        if !source.is_compacted || known.tail.is_none() {
            return Ok(false);
        }

        let dir = self.backup.partition_dir(topic, index);
        let saved = Reader::open(&dir, known)?;
        let reader = IntactReader::new(source.partition(index), &source.replicas[index], true);
        generation::is_rewritten(self.brokers, reader, saved, range.start..known.end_offset).await
    }

    /// Fetches the batches at `offset_of` for a chunk of [`PREFETCHED_PARTITIONS`], if `first` begins such a chunk.
    async fn prefetch(
        &mut self,
        source: &Source,
        known: &[Partition],
        first: usize,
        offset_of: impl Fn(&Partition) -> Option<i64>,
    ) {
        if !first.is_multiple_of(PREFETCHED_PARTITIONS) {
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
                    let name = &known.name;
                    progress::suspend(|| {
                        println!(
                            "{name} has records of partition {index} that earlier runs could not read, so it is copied again."
                        )
                    });
                    source.with_missed.insert(index);
                }
                None => source.ranges[index] = None,
            }
        }
        None
    }

    pub(super) async fn copy_topic(&mut self, mut source: Source) -> Result<(), BackupError> {
        let distinct = self.backup.check_name_is_distinct(&source.name);
        if self.ok_or_report(&source.name, distinct).is_none() {
            return Ok(());
        }

        // `saved` is the state to which a failed copy returns. A new partition counts as failed until its copy has ended.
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

        // A manifest that is saved halfway has partitions of both runs.
        let mut topic = saved.clone();
        topic.set_skipped(saved.is_skipped() || source.is_skipped);
        self.renew_logs(&mut source, &mut topic).await?;

        let bytes_before = topic.bytes();
        let mut index = 0;
        while index < count {
            self.prefetch(&source, &topic.partitions, index, |known| Some(known.end_offset)).await;
            let is_finished = self.copy_piece(&mut source, &mut topic, index).await;
            if is_finished {
                index += 1;
            }

            if index < count && self.pauses.is_due() {
                if !self.confirm_or_roll_back(&source, &saved).await {
                    return Ok(());
                }
                saved = topic.clone();
                self.backup.put_topic(saved.clone());
                self.save()?;
            }
        }

        if !self.confirm_or_roll_back(&source, &saved).await {
            return Ok(());
        }

        self.store_group_offsets(&source, &mut topic);
        topic.set_skipped(source.is_skipped);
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

    /// Adds the groups' offsets to `topic`, each at most the end of its partition in the backup.
    fn store_group_offsets(&mut self, source: &Source, topic: &mut Topic) {
        // While a coordinator is offline, the groups that the cluster does not list stay.
        if self.has_all_groups {
            topic.groups.clear();
            topic.share_groups.clear();
        }

        for (group, mut offsets) in self.groups.remove(&source.name).unwrap_or_default() {
            offsets.retain(|index, _| *index < source.ranges.len());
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
    async fn confirm_or_roll_back(&mut self, source: &Source, saved: &Topic) -> bool {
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
            may_miss_tombstones: writer.partition.tail.is_some()
                && is_previous_run_old
                && !source.is_compacted,
            deleted: Vec::new(),
            is_thinned: false,
            failure: None,
        };
        copy.run(self.brokers, &mut writer, || self.pauses.is_due()).await?;
        let mut copied = writer.finish(&mut self.backup.unsynced)?;
        if source.is_compacted && copy.is_thinned {
            self.thinned.insert(source.partition(index), copy.range.end);
        }

        let part = format!("{}-{index}", topic.name);
        if !source.is_skipped {
            for offsets in copy.deleted {
                self.report_miss(&part, &BackupError::DeletedFirst(Offsets(offsets)));
            }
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
