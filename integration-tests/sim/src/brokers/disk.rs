//! The files of simulated brokers. They are real ones, below a folder in memory where there is such: what a process has
//! written is there when it was killed, and of what was not synced a power cut leaves any part.
#![allow(clippy::disallowed_methods, reason = "files of simulated brokers")]

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::log_files::checkpoint::format_lines;
use broker_common::names::TopicPartition;
use broker_storage::log::{
    Checkpointed, Disk, FlushJob, Isolation, LoadOptions, Log, LogConfig, open_log,
    open_log_observed,
};
use broker_storage::shard::{DirFacts, Inventory, LogDirs, Partition};
use proto::records::Batches;

use super::compaction::DAY;
use super::facts::Entry;
use super::groups::OFFSETS;
use super::plan::{MS, SECOND};
use super::replication::bytes_of;
use super::rot::{Rotten, batches_before_damage, next_damage, segments_in};
use super::world::{Event, World, id_of};

pub(super) const META: &str = "meta.properties";

/// The cleaner's checkpoint is written less often than the others.
const CLEANER_CHECKPOINT_SECONDS: u64 = 6;

/// Entries of one log in the checkpoint files.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Checkpoint {
    pub(super) recovery_point: i64,
    pub(super) high_watermark: i64,
    pub(super) cleaned_to: Option<i64>,
    log_start: i64,
    sole_isr_epoch: Option<LeaderEpoch>,
}

/// One disk: a log directory, and the content of the small files in it that only the broker's drivers write.
#[derive(Debug, Clone, Default)]
pub(super) struct Volume {
    pub(super) dir: PathBuf,
    /// what its checkpoint files have
    pub(super) checkpoints: BTreeMap<TopicPartition, Checkpoint>,
    /// up to where its last process had each log on the disk, which no file says
    pub(super) synced: BTreeMap<TopicPartition, i64>,
    pub(super) was_clean: bool,
    /// since the last survey of its logs: its note is of another boot
    pub(super) has_lost_power: bool,
    /// its session file counts
    pub(super) has_session: bool,
    /// that file proves the end of its run in another boot too: it names a Raspberry Pi, or a stop has marked it
    pub(super) is_end_proved: bool,
    /// the run number in its inventory when its last process ended
    pub(super) run: u64,
    pub(super) clock_note: String,
    /// the time of day of the last checkpoint
    pub(super) written_ms: Option<i64>,
}

impl Volume {
    pub(super) fn new(dir: PathBuf) -> Self {
        Self { dir, has_lost_power: true, ..Self::default() }
    }

    pub(super) fn folder(&self, partition: &TopicPartition) -> PathBuf {
        self.dir.join(partition.to_string())
    }

    pub(super) fn has_folder(&self, partition: &TopicPartition) -> bool {
        self.folder(partition).is_dir()
    }

    /// Returns the offset below which the checkpoints show a log to be committed and on the disk.
    pub(super) fn durable_end(&self, partition: &TopicPartition) -> i64 {
        let checkpoint = self.checkpoints.get(partition);
        checkpoint.map_or(0, |one| one.recovery_point.min(one.high_watermark))
    }

    /// Takes the logs without a folder out of the checkpoints.
    pub(super) fn forget_absent_logs(&mut self) {
        let mut checkpoints = std::mem::take(&mut self.checkpoints);
        checkpoints.retain(|partition, _| self.has_folder(partition));
        self.synced.retain(|partition, _| checkpoints.contains_key(partition));
        self.checkpoints = checkpoints;
    }

    /// Notes that the disk is next used in another boot.
    pub(super) fn reboot(&mut self) {
        self.has_lost_power = true;
        self.has_session &= self.is_end_proved;
    }

    /// Makes this empty disk an image of another.
    pub(super) fn copy_from(&mut self, other: &Self) {
        *self = Self { dir: self.dir.clone(), ..other.clone() };
        self.reboot();
        let copied = copy_folder(&other.dir, &self.dir);
        assert!(copied.is_ok() || !other.dir.exists(), "{copied:?}");
    }

    /// Writes the checkpoint files that the inventory reads.
    fn write_checkpoints(&self) {
        let write = |name: &str, offset: fn(&Checkpoint) -> i64| {
            let lines = self.checkpoints.iter();
            let lines =
                lines.map(|(of, one)| format!("{} {} {}", of.topic, of.partition, offset(one)));
            let _ = fs::write(self.dir.join(name), format_lines(lines));
        };
        write("recovery-point-offset-checkpoint", |one| one.recovery_point);
        write("replication-offset-checkpoint", |one| one.high_watermark);
    }
}

fn copy_folder(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        match from.is_dir() {
            true => copy_folder(&from, &to)?,
            false => drop(fs::copy(&from, &to)?),
        }
    }
    Ok(())
}

/// Where the files of a run are.
pub(super) fn place() -> PathBuf {
    let memory = Path::new("/dev/shm");
    match memory.is_dir() {
        true => memory.to_owned(),
        false => std::env::temp_dir(),
    }
}

/// Returns the batches from an offset to the end of its segment, without the help of an index.
fn scan_segment(folder: &Path, offset: i64) -> Vec<u8> {
    let segment = segments_in(folder).into_iter().rfind(|(base, _)| *base <= offset);
    let bytes = segment.and_then(|(_, path)| fs::read(path).ok()).unwrap_or_default();
    let batches = Batches::new(&bytes).map_while(Result::ok);
    let wanted = batches.skip_while(|batch| batch.header.last_offset() < offset);
    wanted.flat_map(|batch| batch.bytes).copied().collect()
}

/// The batches between two offsets that retention has left. Those of `rotten` are as they were before their damage.
fn read_batches(
    log: &mut Log,
    rotten: &[Rotten],
    has_wrong_hints: bool,
    from: i64,
    to: i64,
) -> Vec<u8> {
    let mut next = from.max(log.first_offset());
    let mut bytes = Vec::new();
    while next < to.min(log.log_end()) {
        let (read, end) = match batches_before_damage(rotten, next) {
            Some(batches) => (batches.to_vec(), i64::MAX),
            None => {
                let plan = log.read(next, 1 << 20, Isolation::LogEnd, true, Disk::Wait);
                let read = match plan {
                    Ok(plan) => bytes_of(&plan),
                    Err(_) if has_wrong_hints => scan_segment(log.dir(), next),
                    Err(_) => Vec::new(),
                };
                (read, next_damage(rotten, next))
            }
        };

        let before = next;
        for batch in
            Batches::new(&read).map_while(Result::ok).take_while(|batch| batch.header.offset < end)
        {
            bytes.extend_from_slice(batch.bytes);
            next = batch.header.next_offset();
        }
        if next == before {
            break;
        }
    }
    bytes
}

/// Offsets and records of batches.
pub(super) fn entries(bytes: &[u8], from: i64, to: i64) -> Vec<(i64, Entry)> {
    let (mut found, mut scratch) = (Vec::new(), Vec::new());
    for batch in Batches::new(bytes).map_while(Result::ok) {
        if batch.header.offset >= to {
            break;
        }
        let epoch = batch.header.leader_epoch;
        let Ok(records) = batch.records(&mut scratch, 1 << 24) else {
            break;
        };
        for record in records.map_while(Result::ok) {
            if (from..to).contains(&record.offset) {
                let value = Entry::hash(record.key, record.value);
                found.push((record.offset, Entry { epoch, value }));
            }
        }
    }
    found
}

impl World {
    /// Returns the batches of a replica between two offsets.
    pub(super) fn read_log(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        from: i64,
        to: i64,
    ) -> Vec<u8> {
        // Compacted replicas differ by right. The model judges that part.
        let from = from.max(self.facts.compacted_end(partition));
        let rotten = self.rotten.get(partition).map_or(&[][..], Vec::as_slice);
        let log = self.nodes[node].process.as_mut().and_then(|one| one.shard.log_mut(partition));
        let has_wrong_hints = !self.plan.wrong_hints.is_empty();
        log.map(|log| read_batches(log, rotten, has_wrong_hints, from, to)).unwrap_or_default()
    }

    pub(super) fn log_config(&self, partition: &TopicPartition) -> LogConfig {
        let limits = &self.plan.limits;
        let is_data = &*partition.topic == self.plan.topic;
        let retention_ms = self.plan.retention_ms.filter(|_| is_data);

        // A consumer group's changes are tombstones, which have to last for a real minute until its next whole record.
        let has_group_changes = &*partition.topic == OFFSETS && self.plan.subscribers > 0;
        let delete_retention_ms = match has_group_changes {
            true => LogConfig::default().delete_retention_ms,
            false => (DAY / MS) as i64,
        };

        LogConfig {
            segment_bytes: limits.segment_bytes,
            segment_ms: limits.segment_ms,
            segment_index_bytes: limits.segment_index_bytes,
            index_interval_bytes: limits.index_interval_bytes,
            retention_ms: retention_ms.map_or(-1, |ms| ms as i64),
            flush_messages: match self.plan.flushes && !self.plan.syncs_first() {
                true => 1,
                false => i64::MAX,
            },
            min_insync_replicas: limits.min_insync_replicas.min(self.replicas_of(partition)),
            compact: self.plan.is_compacted(partition),
            delete: !self.plan.is_compacted(partition),
            delete_retention_ms,
            min_cleanable_ratio: 0.01,
            ..LogConfig::default()
        }
    }

    fn load_options(&self, node: usize, partition: &TopicPartition) -> LoadOptions {
        LoadOptions {
            name: partition.to_string(),
            config: self.log_config(partition),
            log_start: 0,
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: self.clock_ms(node),
        }
    }

    /// Opens a machine's disk, as a start does before it loads the logs. `None`: the start is refused.
    pub(super) fn open_volume(&mut self, index: usize) -> Option<(LogDirs, Inventory)> {
        let (volume, id) = (&self.nodes[index].volume, id_of(index));
        let dirs = match LogDirs::open(std::slice::from_ref(&volume.dir)) {
            Ok(dirs) => dirs,
            Err(e) => {
                self.fail("LogsLoad", format!("broker {id}: {e}"));
                return None;
            }
        };
        if let Err(e) = dirs.check_broker_id(id.get(), BrokerId::NONE.get()) {
            self.log(|| format!("broker {id} refuses to start: {e}"));
            self.coverage.happened("start refused for another broker's disk");
            return None;
        }
        volume.write_checkpoints();
        let facts = dirs.paths().map(|path| DirFacts {
            path: path.to_owned(),
            is_own: dirs.broker_id_in(path) == Some(id.get()),
            may_lack_records: volume.has_lost_power && !volume.was_clean,
        });
        let inventory = Inventory::open(facts.collect(), false, id, BrokerId::NONE);
        Some((dirs, inventory))
    }

    /// The run number in the inventory of a machine's disk.
    pub(super) fn run_on_disk(&self, index: usize) -> u64 {
        let node = &self.nodes[index];
        node.process.as_ref().map_or(node.volume.run, |process| process.logs.inventory.run())
    }

    /// As a start does.
    pub(super) fn load_logs(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let clean = std::mem::take(&mut node.volume.was_clean);
        let whole = !node.volume.has_lost_power;
        node.volume.forget_absent_logs();
        for (partition, checkpoint) in node.volume.checkpoints.clone() {
            let dir = self.nodes[index].volume.folder(&partition);
            let options = LoadOptions {
                log_start: checkpoint.log_start,
                recovery_point: checkpoint.recovery_point,
                clean,
                whole,
                ..self.load_options(index, &partition)
            };
            let stored = Checkpointed {
                cleaned_to: checkpoint.cleaned_to,
                high_watermark: checkpoint.high_watermark,
            };
            match open_log_observed(&dir, options, stored, &|_| true) {
                Ok(mut log) => {
                    log.set_sole_isr_epoch(checkpoint.sole_isr_epoch);
                    if let Some(process) = self.at(index) {
                        process.shard.add_partition(partition, log, checkpoint.high_watermark);
                    }
                }
                Err(e) => self.fail("LogsLoad", format!("broker {}: {e}", index + 1)),
            }
        }
        // What has outlasted a power cut, or was synced as it was written, is on the disk: no checkpoint says so.
        let flushes = self.plan.flushes && !self.plan.syncs_first();
        let is_synced = flushes || self.nodes[index].volume.has_lost_power;
        let now_ms = self.clock_ms(index);
        let Some(process) = self.at(index) else {
            return;
        };
        let partitions: Vec<TopicPartition> = process.shard.offsets().into_keys().collect();
        for partition in partitions.iter().filter(|_| is_synced) {
            let sync = move |hosted: &mut Partition| hosted.log.flush(now_ms);
            let _ = process.shard.run_on(partition, sync);
        }
    }

    pub(super) fn open_log(&mut self, index: usize, partition: &TopicPartition, config: LogConfig) {
        let dir = self.nodes[index].volume.folder(partition);
        let options = LoadOptions { config, ..self.load_options(index, partition) };
        let opened =
            fs::create_dir_all(&dir).map_err(Into::into).and_then(|()| open_log(&dir, options));
        match opened {
            Ok(log) => {
                let node = &mut self.nodes[index];
                node.volume.checkpoints.entry(partition.clone()).or_default();
                node.accidents.has_had.insert(partition.clone());
                node.accidents.given_up.remove(partition);
                if let Some(process) = &mut node.process {
                    process.shard.add_partition(partition.clone(), log, 0);
                }
            }
            Err(e) => self.fail("LogsLoad", format!("broker {}: {e}", index + 1)),
        }
    }

    pub(super) fn delete_log(&mut self, index: usize, partition: &TopicPartition) {
        let node = &mut self.nodes[index];
        if let Some(process) = &mut node.process {
            process.shard.remove(partition);
            process.looked.remove(partition);
        }
        node.accidents.has_had.remove(partition);
        let _ = fs::remove_dir_all(node.volume.folder(partition));
    }

    /// Writes the checkpoints, as the control thread does every few seconds, after the syncs of
    /// rolled segments.
    pub(super) fn checkpoint(&mut self, index: usize) {
        let wall_ms = self.clock_ms(index);
        let node = &mut self.nodes[index];
        let Some(process) = &mut node.process else {
            return;
        };
        node.volume.clock_note = process.shard.clock().note();
        node.volume.written_ms = Some(wall_ms);
        for (partition, job) in process.shard.take_flushes() {
            let result = job.run();
            process.shard.on_flush_done(&partition, job.ticket(), result);
        }
        for (partition, offsets) in process.shard.offsets() {
            let sole_isr_epoch = |hosted: &mut Partition| Ok(hosted.log.sole_isr_epoch());
            // As in Kafka, the file has only a start that lies inside the first segment.
            let first_segment = process.shard.log_mut(&partition).map(|log| log.first_segment());
            let is_inside = first_segment.is_some_and(|base| offsets.log_start > base);
            let cleaned_to = if process.is_stopping
                || (self.now / SECOND).is_multiple_of(CLEANER_CHECKPOINT_SECONDS)
            {
                process.shard.log_mut(&partition).and_then(|log| log.cleaned_to())
            } else {
                node.volume.checkpoints.get(&partition).and_then(|last| last.cleaned_to)
            };
            let checkpoint = Checkpoint {
                cleaned_to,
                sole_isr_epoch: process.shard.run_on(&partition, sole_isr_epoch).ok().flatten(),
                recovery_point: offsets.recovery_point,
                high_watermark: offsets.high_watermark,
                log_start: if is_inside { offsets.log_start } else { 0 },
            };
            node.volume.checkpoints.insert(partition, checkpoint);
        }

        // Simulated logs are far below the budget of a directory. So a third of the plans add resume points by the clock, and
        // faults can strike before their flushes end.
        if self.plan.seed % 3 == 2 && (self.now / SECOND).is_multiple_of(3) && !process.is_stopping
        {
            for partition in process.shard.offsets().into_keys() {
                let _ = process.shard.run_on(&partition, |hosted| hosted.log.add_resume_point());
            }
        }
    }

    /// Producers wait for these, and the power may fail meanwhile.
    pub(super) fn begin_syncs(&mut self, node: usize) {
        if !self.plan.flushes && !self.plan.adds_key_after_power_cut {
            return;
        }
        let Some(process) = self.at(node) else {
            return;
        };
        let life = process.life;
        for (partition, job) in process.shard.take_flushes() {
            let synced = Event::Synced { node, life, partition, job: Box::new(job) };
            let at = self.end_of_sync(node);
            self.schedule(at, synced);
        }
        self.begin_syncs_of_fetchers(node);
    }

    pub(super) fn disk_has_synced(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        job: &FlushJob,
    ) {
        let result = job.run();
        if let Some(process) = self.at(node) {
            process.shard.on_flush_done(partition, job.ticket(), result);
        }
    }

    /// A log was cut: recovery must not trust what the checkpoint still has.
    pub(super) fn lower_checkpoints(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        let Some(process) = &mut node.process else {
            return;
        };
        if !process.shard.take_was_truncated() {
            return;
        }
        for (partition, offsets) in process.shard.offsets() {
            if let Some(synced) = node.volume.synced.get_mut(&partition) {
                *synced = offsets.log_end.min(*synced);
            }
            if let Some(checkpoint) = node.volume.checkpoints.get_mut(&partition) {
                checkpoint.recovery_point = checkpoint.recovery_point.min(offsets.recovery_point);
            }
        }
    }

    /// Of what was not synced any part is there afterwards, the last batch perhaps torn.
    pub(super) fn lose_unsynced(&mut self, index: usize) {
        let node = &self.nodes[index];
        // A killed broker has left its unsynced records in the page cache. Only `log.flush.before.ack` promises anything then.
        let is_cached = !node.volume.was_clean && !node.volume.has_lost_power;
        let partitions: Vec<TopicPartition> = match &node.process {
            Some(process) => process.shard.offsets().into_keys().collect(),
            None if is_cached && self.plan.syncs_first() => {
                node.volume.synced.keys().cloned().collect()
            }
            None => return,
        };

        for partition in partitions {
            let dir = self.nodes[index].volume.folder(&partition);
            let synced = self.synced_end(index, &partition);
            let lost = self.tear(&dir, synced);
            if lost {
                self.torn.push(partition.clone());
                self.nodes[index].damaged.insert(partition, false);
                self.coverage.happened("power cut took records");
            }
        }
    }

    /// Whether anything is gone.
    fn tear(&mut self, dir: &Path, synced: i64) -> bool {
        let Ok(files) = fs::read_dir(dir) else {
            return false;
        };
        let mut files: Vec<PathBuf> = files.flatten().map(|file| file.path()).collect();
        files.sort();
        let has = |path: &PathBuf, end| path.extension().is_some_and(|found| found == end);
        let mut is_lost = false;
        let segments: Vec<&PathBuf> = files.iter().filter(|path| has(path, "log")).collect();
        let base_of = |path: &PathBuf| path.file_stem()?.to_str()?.parse::<i64>().ok();
        for (index, path) in segments.iter().enumerate() {
            let end = segments.get(index + 1).and_then(|next| base_of(next));
            if end.is_some_and(|end| end <= synced) {
                continue;
            }
            let Ok(bytes) = fs::read(path) else { continue };
            let batches = Batches::new(&bytes).map_while(Result::ok);
            let durable: usize = batches
                .take_while(|batch| batch.header.last_offset() < synced)
                .map(|batch| batch.bytes.len())
                .sum();
            let rest = bytes.len() - durable;
            // Files reach a card in any order: a later one may be whole, and an earlier one may have no new byte.
            let is_reordered = !self.plan.rots.is_empty() && self.rng.chance(60);
            let kept = match is_lost {
                _ if is_reordered && self.rng.chance(50) => durable,
                _ if is_reordered => bytes.len(),
                // the names of new files need not be there either
                true if durable == 0 => {
                    let _ = fs::remove_file(path);
                    continue;
                }
                _ => durable + self.rng.below(rest + 1),
            };
            if is_lost && is_reordered {
                self.coverage.happened("later segment outlasted an earlier one");
            }
            if kept < bytes.len() {
                is_lost = true;
                let cut = fs::OpenOptions::new().write(true).open(path);
                let _ = cut.and_then(|file| file.set_len(kept as u64));
            }
        }
        // indexes and producer snapshots are rebuilt
        for path in files.iter().filter(|path| has(path, "index") || has(path, "snapshot")) {
            if self.rng.chance(50) {
                let _ = fs::remove_file(path);
            }
        }
        is_lost
    }
}
