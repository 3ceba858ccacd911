//! The record of the partitions that this broker has had, and of the disk that each is on. It tells a log that is missing from
//! one that never was here, and a disk that is current from an older copy of it. Apache's broker has no such record.
//!
//! Each log directory has the text file `partition-inventory`. Changes are appended, and a later line overrides an earlier one:
//!
//! ```text
//! version 1
//! broker 2
//! cluster WpTVgrJ9TNiQLc9Vh6jpqw
//! run 7              ZooKeeper has had this run number (`RunRecord`)
//! next 8             ZooKeeper may have got this one since
//! has orders 0       the log of orders-0 was created here
//! missing orders 1   this broker has had orders-1, and no disk has it now
//! gone orders 0      the log was deleted on the controller's order
//! older orders 2     the log is not whole until the broker is in its ISR again. Also `unsynced` and `begun`: see [`Mark`]
//! whole orders 2     the broker has been in that ISR since
//! ```
//!
//! # Invariants
//!
//! - A log is in the file before it gets a role. So a partition that no current disk lists never had a record here.
//! - A run number is on every disk before ZooKeeper gets it. So a disk with a lower number is an older copy, and a `run` above
//!   ZooKeeper's number shows that ZooKeeper is an older copy.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use broker_common::ids::BrokerId;
use broker_common::names::{INVENTORY, TopicPartition};
use broker_common::zk::log_reports::{Condition, RunRecord};
use proto_runtime::sync::{Mutex, MutexGuard};

use super::cuts::lower_to_cuts;
use crate::log::ops::{self, Op};
use crate::log::{checkpoint, file};
use crate::mutants::{self, Mutant};
use crate::shard::shared::dirs::{DirKind, parse_dir};

/// A file with this many lines more than it needs is written again.
const MAX_SPARE_LINES: usize = 1000;

/// The facts that a start knows of a log directory, apart from its inventory.
#[derive(Debug, Clone)]
pub struct DirFacts {
    pub path: PathBuf,
    /// The file `meta.properties` has the id of this broker, or its former id.
    pub is_own: bool,
    /// The machine has lost power, or the disk was unplugged.
    pub may_lack_records: bool,
}

/// The reason why a log is not whole. It outlasts restarts, which add no record to the log. The order is that of
/// severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mark {
    /// The machine has lost power, so the records that were not synced may be gone.
    Unsynced,
    /// The log is an older copy, and may have lost any number of records.
    Older,
    /// The log is missing and has to be recreated, or has been recreated. The disk with the original may still return.
    Recreated,
}

impl Mark {
    const WORDS: [(Self, &str); 3] =
        [(Self::Unsynced, "unsynced"), (Self::Older, "older"), (Self::Recreated, "begun")];

    pub fn condition(self) -> Condition {
        match self {
            Self::Unsynced => Condition::Unsynced,
            Self::Older | Self::Recreated => Condition::Older,
        }
    }
}

/// The content of one file.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Listing {
    broker: Option<BrokerId>,
    cluster: Option<String>,
    run: u64,
    next: u64,
    is_restored: bool,
    has: BTreeSet<TopicPartition>,
    missing: BTreeSet<TopicPartition>,
    marks: BTreeMap<TopicPartition, Mark>,
}

impl Listing {
    /// Reads up to the first line that is torn or damaged. Also returns the number of lines, if all of them were read.
    fn parse(text: &str) -> (Self, Option<usize>) {
        let mut listing = Self::default();
        let Some(text) = text.strip_prefix("version 1\n") else {
            return (listing, None);
        };

        let mut count = 0;
        for line in text.split_inclusive('\n') {
            if line.strip_suffix('\n').and_then(|line| listing.apply(line)).is_none() {
                return (listing, None);
            }
            count += 1;
        }
        (listing, Some(count))
    }

    fn apply(&mut self, line: &str) -> Option<()> {
        match line.split(' ').collect::<Vec<_>>()[..] {
            ["broker", id] => self.broker = Some(id.parse().ok()?),
            ["cluster", id] => self.cluster = Some(id.to_owned()),
            ["run", number] => self.run = number.parse().ok()?,
            ["next", number] => self.next = number.parse().ok()?,
            ["restored"] => self.is_restored = true,
            [word @ ("has" | "missing" | "gone"), topic, index] => {
                let partition = TopicPartition::new(topic, index.parse().ok()?);
                self.has.remove(&partition);
                self.missing.remove(&partition);
                if word == "has" {
                    self.has.insert(partition);
                } else if word == "missing" {
                    self.missing.insert(partition);
                } else {
                    self.marks.remove(&partition);
                }
            }
            ["whole", topic, index] => {
                self.marks.remove(&TopicPartition::new(topic, index.parse().ok()?));
            }
            [word, topic, index] => {
                let (mark, _) = Mark::WORDS.iter().find(|(_, one)| *one == word)?;
                self.marks.insert(TopicPartition::new(topic, index.parse().ok()?), *mark);
            }
            _ => return None,
        }
        Some(())
    }

    fn to_text(&self) -> String {
        let mut text = "version 1\n".to_owned();
        if let Some(broker) = self.broker {
            let _ = writeln!(text, "broker {broker}");
        }
        if let Some(cluster) = &self.cluster {
            let _ = writeln!(text, "cluster {cluster}");
        }

        let _ = writeln!(text, "run {}\nnext {}", self.run, self.next);
        text.extend(self.has.iter().map(|partition| line_for("has", partition)));
        text.extend(self.missing.iter().map(|partition| line_for("missing", partition)));
        for (mark, word) in Mark::WORDS {
            let marked = self.marks.iter().filter(|(_, one)| **one == mark);
            text.extend(marked.map(|(partition, _)| line_for(word, partition)));
        }
        text
    }

    fn lists(&self, partition: &TopicPartition) -> bool {
        self.has.contains(partition) || self.missing.contains(partition)
    }
}

fn line_for(word: &str, partition: &TopicPartition) -> String {
    format!("{word} {} {}\n", partition.topic, partition.partition)
}

/// One log directory.
#[derive(Debug, Clone)]
struct Disk {
    facts: DirFacts,
    listing: Listing,
    /// The lines of the file. `None`: the file differs from `listing`, and has to be written as a whole.
    lines: Option<usize>,
    /// The partitions whose folders are there.
    folders: BTreeSet<TopicPartition>,
    /// The recovery points at the start, until [`Inventory::settle`].
    synced: BTreeMap<TopicPartition, i64>,
}

impl Disk {
    fn open(mut facts: DirFacts, owners: [BrokerId; 2]) -> Self {
        let bytes = file::read_if_exists(&facts.path.join(INVENTORY)).ok().flatten();
        let (mut listing, mut lines) =
            Listing::parse(&String::from_utf8_lossy(&bytes.unwrap_or_default()));
        // Another broker's inventory says nothing about the logs of this one.
        if listing.broker.is_some_and(|broker| !owners.contains(&broker)) {
            listing = Listing::default();
            lines = None;
        }

        // Apache's broker leaves the note of a restore where it is.
        listing.is_restored &= !facts.is_own;
        facts.is_own |= listing.broker.is_some();

        let names = file::list(&facts.path, true).unwrap_or_default();
        let folders = names.iter().filter_map(|name| match parse_dir(name) {
            Some(DirKind::Partition(partition)) => Some(partition),
            _ => None,
        });
        let folders = folders.collect();
        let read = |name| checkpoint::read_offsets(&facts.path, name).ok()?.ok();
        let mut synced = read(checkpoint::RECOVERY_POINT).unwrap_or_default();
        if !checkpoint::was_clean_shutdown(&facts.path) {
            for (partition, offset) in &mut synced {
                let folder = facts.path.join(partition.to_string());
                *offset = lower_to_cuts(&folder, checkpoint::RECOVERY_POINT, *offset);
            }
        }

        // Apache's broker and earlier releases list their partitions only in the checkpoints.
        let committed = read(checkpoint::HIGH_WATERMARK).unwrap_or_default();
        for partition in synced.keys().chain(committed.keys()) {
            if facts.is_own && !listing.lists(partition) {
                listing.has.insert(partition.clone());
                lines = None;
            }
        }
        Self { facts, listing, lines, folders, synced }
    }

    fn has_reached(&self, run: u64) -> bool {
        let own = self.listing.run.max(self.listing.next);
        self.facts.is_own && (own >= run || mutants::is_active(Mutant::TrustOlderDisk))
    }

    /// Whether no broker has run with this directory, and no restore has written it.
    fn is_new(&self) -> bool {
        self.listing.run.max(self.listing.next) == 0 && !self.listing.is_restored
    }

    /// Applies these lines, appends them to the file and syncs it. Rewrites a file that is outdated or too long.
    fn append(&mut self, text: &str) -> io::Result<()> {
        for line in text.lines() {
            self.listing.apply(line);
        }

        // `self.lines` stays `None` if the write fails, so the next change rewrites the file.
        let needed = self.listing.has.len() + self.listing.missing.len() + self.listing.marks.len();
        let lines = self.lines.take().map(|lines| lines + text.lines().count());
        let Some(lines) = lines.filter(|lines| *lines <= needed + MAX_SPARE_LINES) else {
            return self.rewrite();
        };

        let file = ops::open_to_append(&self.path())?;
        Op::Write(&file, text.as_bytes()).run()?;
        Op::SyncData(&file).run()?;
        self.lines = Some(lines);
        Ok(())
    }

    fn rewrite(&mut self) -> io::Result<()> {
        self.lines = None;
        let text = self.listing.to_text();
        file::write_atomically(&self.path(), text.as_bytes())?;
        self.lines = Some(text.lines().count());
        Ok(())
    }

    fn path(&self) -> PathBuf {
        self.facts.path.join(INVENTORY)
    }

    /// A full disk must not stop the broker. The next change writes the whole file again.
    fn warn_if_failed(&self, result: io::Result<()>) {
        if let Err(error) = result {
            tracing::warn!(
                "{} cannot be written: {error}. Until it is, a start may not notice that a log of this disk is missing",
                self.path().display()
            );
        }
    }
}

/// The inventories of all log directories. Methods that say so wait for the disk.
#[derive(Debug)]
pub struct Inventory {
    id: BrokerId,
    /// The id under which ZooKeeper has the run number of these disks.
    owner: BrokerId,
    has_offline_dir: bool,
    disks: Mutex<Vec<Disk>>,
    /// Unlike `disks`, this and `run` can be read while a disk stalls.
    missing: Mutex<BTreeSet<TopicPartition>>,
    run: AtomicU64,
}

impl Inventory {
    /// Reads the inventories. To be called before the logs are loaded, since that rewrites the checkpoints. `former` is
    /// `broker.id.former`. A file that cannot be read counts as absent, so its disk is not trusted.
    pub fn open(
        dirs: Vec<DirFacts>,
        has_offline_dir: bool,
        id: BrokerId,
        former: BrokerId,
    ) -> Self {
        let disks: Vec<Disk> = dirs.into_iter().map(|dir| Disk::open(dir, [id, former])).collect();
        let is_renumbered = disks.iter().any(|disk| disk.listing.broker == Some(former));
        let run = disks.iter().map(|disk| disk.listing.run).max().unwrap_or(0);
        Self {
            id,
            owner: if is_renumbered { former } else { id },
            has_offline_dir,
            disks: Mutex::new(disks),
            missing: Mutex::default(),
            run: AtomicU64::new(run),
        }
    }

    fn disks(&self) -> MutexGuard<'_, Vec<Disk>> {
        self.disks.lock()
    }

    /// Forgets run numbers that another cluster's ZooKeeper has counted, so those disks are not current. To be called before
    /// the first survey.
    pub fn join_cluster(&self, id: &str) {
        let id: String = id.chars().filter(|one| one.is_ascii_graphic()).collect();
        let mut disks = self.disks();
        for disk in disks.iter_mut().filter(|disk| disk.listing.cluster.as_ref() != Some(&id)) {
            if disk.listing.cluster.replace(id.clone()).is_some() {
                disk.listing.run = 0;
                disk.listing.next = 0;
            }
            disk.lines = None;
        }
        self.run
            .store(disks.iter().map(|disk| disk.listing.run).max().unwrap_or(0), Ordering::Release);
    }

    /// The id under which ZooKeeper had the run number when this broker started.
    pub fn owner(&self) -> BrokerId {
        self.owner
    }

    /// The highest run number that ZooKeeper is known to have had.
    pub fn run(&self) -> u64 {
        self.run.load(Ordering::Acquire)
    }

    pub fn has_offline_dir(&self) -> bool {
        self.has_offline_dir
    }

    pub fn is_missing(&self, partition: &TopicPartition) -> bool {
        self.missing.lock().contains(partition)
    }

    /// Whether logs are missing although all directories work. One of those may then be a bare mount point.
    pub fn may_await_disk(&self) -> bool {
        let has_missing = !self.missing.lock().is_empty();
        has_missing && !self.has_offline_dir()
    }

    /// Returns the log directories that may have lost records, until [`Self::settle`] has recorded that. Waits for the disk.
    pub fn unsettled_dirs(&self) -> Vec<PathBuf> {
        let disks = self.disks();
        let unsettled = disks.iter().filter(|disk| disk.facts.may_lack_records);
        unsettled.map(|disk| disk.facts.path.clone()).collect()
    }

    /// Compares the disks with ZooKeeper's record of them. Waits for the disk.
    pub fn survey(&self, record: Option<&RunRecord>) -> Survey {
        let disks = self.disks().clone();
        let run = record.map_or(0, |record| record.run);
        let is_zookeeper_older = disks.iter().any(|disk| disk.listing.run > run)
            && !mutants::is_active(Mutant::TrustOlderZooKeeper);
        let current = disks.iter().filter(|disk| disk.has_reached(run)).count();
        let expected = record.map_or(disks.len(), |record| record.log_dirs.len());
        let is_complete = current >= expected && !self.has_offline_dir && !is_zookeeper_older;
        let is_complete = is_complete && !mutants::is_active(Mutant::SuspectNewPartition);
        let former_disks = self.read_former_disks(&disks, record);
        Survey { disks, former_disks, run, is_zookeeper_older, is_complete }
    }

    /// Reads the directories of the last run that `log.dirs` no longer has, if their folders may have moved to a new one.
    fn read_former_disks(&self, disks: &[Disk], record: Option<&RunRecord>) -> Vec<Disk> {
        if !disks.iter().any(|disk| disk.is_new() && !disk.folders.is_empty()) {
            return Vec::new();
        }
        let paths = record.into_iter().flat_map(|record| &record.log_dirs).map(PathBuf::from);
        let former = paths.filter(|path| disks.iter().all(|disk| disk.facts.path != *path));
        let read = |path: PathBuf| {
            let may_lack_records = !checkpoint::was_clean_shutdown(&path);
            Disk::open(DirFacts { path, is_own: false, may_lack_records }, [self.id, self.owner])
        };
        former.map(read).collect()
    }

    /// Records the result of a survey: the folders that are there, the partitions that are `missing`, and the `marks` of the
    /// others. To be called once the cluster knows which logs are not whole. Waits for the disk.
    pub fn settle(&self, missing: BTreeSet<TopicPartition>, marks: BTreeMap<TopicPartition, Mark>) {
        let mut disks = self.disks();
        let missing_by_disk = group_missing_by_disk(&disks, &missing);
        let marks_by_disk = group_marks_by_disk(&disks, marks);

        for ((disk, missing), marks) in disks.iter_mut().zip(missing_by_disk).zip(marks_by_disk) {
            let broker = Some(self.id);
            let has = disk.folders.clone();
            let settled =
                Listing { broker, is_restored: false, has, missing, marks, ..disk.listing.clone() };
            disk.facts.is_own = true;
            disk.facts.may_lack_records = false;
            disk.synced.clear();

            if disk.listing != settled || disk.lines.is_none() {
                disk.listing = settled;
                let result = disk.rewrite();
                disk.warn_if_failed(result);
            }
        }
        *self.missing.lock() = missing;
    }

    /// Records the logs that were created for these partitions. To be called before they get a role. Waits for the disk.
    pub fn add(&self, partitions: &[TopicPartition]) {
        let mut disks = self.disks();
        let mut lines = vec![String::new(); disks.len()];
        for partition in partitions {
            if disks.iter().any(|disk| disk.folders.contains(partition)) {
                continue;
            }

            let is_in = |disk: &Disk| disk.facts.path.join(partition.to_string()).is_dir();
            let Some(home) = disks.iter().position(is_in) else { continue };
            let was_missing = self.missing.lock().remove(partition);
            for (at, disk) in disks.iter_mut().enumerate() {
                if at == home {
                    disk.folders.insert(partition.clone());
                    if was_missing {
                        lines[at] += &line_for("begun", partition);
                    }
                    lines[at] += &line_for("has", partition);
                } else if disk.listing.lists(partition) {
                    lines[at] += &line_for("gone", partition);
                }
            }
        }
        append_to_each(&mut disks, &lines);
    }

    /// Forgets partitions that the controller has taken from this broker. Waits for the disk.
    pub fn remove(&self, partitions: &[TopicPartition]) {
        let mut disks = self.disks();
        let mut lines = vec![String::new(); disks.len()];
        for partition in partitions {
            self.missing.lock().remove(partition);
            for (disk, lines) in disks.iter_mut().zip(&mut lines) {
                disk.folders.remove(partition);
                if disk.listing.lists(partition) || disk.listing.marks.contains_key(partition) {
                    *lines += &line_for("gone", partition);
                }
            }
        }
        append_to_each(&mut disks, &lines);
    }

    /// Removes the marks of partitions in whose ISR this broker is again. Waits for the disk.
    pub fn unmark(&self, partitions: &[TopicPartition]) {
        let mut disks = self.disks();
        let lines_for = |disk: &Disk| {
            let marked = partitions.iter().filter(|one| disk.listing.marks.contains_key(one));
            marked.map(|partition| line_for("whole", partition)).collect()
        };
        let lines: Vec<String> = disks.iter().map(lines_for).collect();
        append_to_each(&mut disks, &lines);
    }

    /// Whether a log directory has a folder of this partition. Waits for the disk.
    pub fn has_folder(&self, partition: &TopicPartition) -> bool {
        self.disks().iter().any(|disk| disk.folders.contains(partition))
    }

    /// Whether an inventory lists this partition. Waits for the disk.
    pub fn lists(&self, partition: &TopicPartition) -> bool {
        self.disks().iter().any(|disk| disk.listing.lists(partition))
    }

    /// Writes a run number above `known` and above all earlier ones to each disk. Returns the record for ZooKeeper. Waits for
    /// the disk.
    pub fn begin_run(&self, known: u64) -> io::Result<RunRecord> {
        let mut disks = self.disks();
        let used = disks.iter().map(|disk| disk.listing.run.max(disk.listing.next));
        let run = used.fold(known, u64::max).saturating_add(1);
        disks.iter_mut().try_for_each(|disk| disk.append(&format!("next {run}\n")))?;
        let log_dirs = disks.iter().map(|disk| disk.facts.path.display().to_string()).collect();
        Ok(RunRecord { run, log_dirs, ..RunRecord::default() })
    }

    /// Notes that ZooKeeper has this run number. Waits for the disk.
    pub fn confirm_run(&self, run: u64) {
        self.run.store(run, Ordering::Release);
        let mut disks = self.disks();
        let lines = vec![format!("run {run}\n"); disks.len()];
        append_to_each(&mut disks, &lines);
    }
}

/// Lists a log that has lost synced records as missing, before the next checkpoint hides that. If this start ends before its
/// survey, the next one still suspects the log. Waits for the disk.
pub(in crate::shard) fn note_shrunk_log(log_dir: &Path, partition: &TopicPartition) {
    let append = |file: std::fs::File| {
        Op::Write(&file, line_for("missing", partition).as_bytes()).run()?;
        Op::SyncData(&file).run()
    };
    let opened = ops::open_to_append(&log_dir.join(INVENTORY));
    if let Ok(Err(error)) = opened.map(append) {
        tracing::warn!("The inventory cannot record that {partition} has lost records: {error}");
    }
}

/// Assigns each missing log to the disk that lists it, or else to the first one.
fn group_missing_by_disk(
    disks: &[Disk],
    missing: &BTreeSet<TopicPartition>,
) -> Vec<BTreeSet<TopicPartition>> {
    let mut by_disk = vec![BTreeSet::new(); disks.len()];
    if mutants::is_active(Mutant::ForgetMissingLog) {
        return by_disk;
    }

    for partition in missing {
        let at = disks.iter().position(|disk| disk.listing.lists(partition)).unwrap_or(0);
        if let Some(listed) = by_disk.get_mut(at) {
            listed.insert(partition.clone());
        }
    }
    by_disk
}

/// Assigns each mark to the disk that has the log's folder, or else to the first one.
fn group_marks_by_disk(
    disks: &[Disk],
    marks: BTreeMap<TopicPartition, Mark>,
) -> Vec<BTreeMap<TopicPartition, Mark>> {
    let mut by_disk = vec![BTreeMap::new(); disks.len()];
    for (partition, mark) in marks {
        let at = disks.iter().position(|disk| disk.folders.contains(&partition)).unwrap_or(0);
        if let Some(marks) = by_disk.get_mut(at) {
            marks.insert(partition, mark);
        }
    }
    by_disk
}

fn append_to_each(disks: &mut [Disk], lines: &[String]) {
    for (disk, lines) in disks.iter_mut().zip(lines).filter(|(_, lines)| !lines.is_empty()) {
        let result = disk.append(lines);
        disk.warn_if_failed(result);
    }
}

/// The disks at one moment, next to ZooKeeper's record of them. Pure.
#[derive(Debug)]
pub struct Survey {
    disks: Vec<Disk>,
    /// Directories of the last run that are not in `log.dirs`.
    former_disks: Vec<Disk>,
    /// ZooKeeper's run number, or 0 if it has none.
    pub run: u64,
    pub is_zookeeper_older: bool,
    /// Every disk of the last run is there and is current, so their inventories list all that this broker has had.
    is_complete: bool,
}

impl Survey {
    /// Returns the mark that the disks call for, or `None` if the partition has lost nothing here. `missed_in` is the run that
    /// last had its log, if an earlier start has reported it as missing. `end` is the end of its log, if that is known.
    pub fn judge(
        &self,
        partition: &TopicPartition,
        missed_in: Option<u64>,
        end: Option<i64>,
    ) -> Option<Mark> {
        let Some(disk) = self.disks.iter().find(|disk| disk.folders.contains(partition)) else {
            return self.judge_absent_log(partition);
        };

        // A folder that an operator has moved to a new disk is judged by the disk that it comes from.
        let run = missed_in.unwrap_or(self.run);
        let origin = if disk.is_new() { self.find_origin(partition, run) } else { None };
        let is_unchecked_move = origin.is_some() && end.is_none();
        let disk = origin.unwrap_or(disk);

        // The files of this log were removed or replaced, and the rest of its disk was not.
        let has_shrunk = end.zip(disk.synced.get(partition)).is_some_and(|(end, was)| end < *was);
        // An operator has put this folder here, from an unknown time.
        let was_put_back = disk.listing.missing.contains(partition);
        let is_current = disk.has_reached(run);
        if has_shrunk || was_put_back || !is_current || self.is_zookeeper_older {
            Some(Mark::Older)
        } else if disk.facts.may_lack_records || is_unchecked_move {
            Some(Mark::Unsynced)
        } else {
            None
        }
    }

    /// Judges a partition that has no folder. `None`: this broker never had its log.
    fn judge_absent_log(&self, partition: &TopicPartition) -> Option<Mark> {
        if self.home_of(partition).is_some() {
            return Some(Mark::Recreated);
        }

        // The backup that this broker was restored from has no such log, so no disk with it will return.
        if self.disks.iter().any(|disk| disk.listing.is_restored) {
            return Some(Mark::Older);
        }

        // The inventory that lists the log may be on a disk that is absent or was replaced.
        if !self.is_complete {
            return Some(Mark::Recreated);
        }

        // The run number follows a change with a delay. So a copy of a disk from the seconds before the log was created
        // looks like a current disk after a power cut.
        let has_lost_power = self.disks.iter().any(|disk| disk.facts.may_lack_records);
        has_lost_power.then_some(Mark::Unsynced)
    }

    pub fn has_folder(&self, partition: &TopicPartition) -> bool {
        self.disks.iter().any(|disk| disk.folders.contains(partition))
    }

    /// Returns the disk that had this log in that run, and knows how long it was.
    fn find_origin(&self, partition: &TopicPartition, run: u64) -> Option<&Disk> {
        self.disks.iter().chain(&self.former_disks).find(|disk| {
            !disk.is_new() && disk.has_reached(run) && disk.synced.contains_key(partition)
        })
    }

    /// The mark that an earlier run has left for this partition.
    pub fn mark_of(&self, partition: &TopicPartition) -> Option<Mark> {
        let disks = self.disks.iter().chain(&self.former_disks);
        disks.filter_map(|disk| disk.listing.marks.get(partition).copied()).max()
    }

    /// Whether the disks show that their logs may be newer than ZooKeeper's states.
    pub fn may_be_ahead(&self) -> bool {
        self.is_zookeeper_older || self.disks.iter().any(|disk| disk.listing.is_restored)
    }

    /// The log directory whose inventory lists this partition.
    pub fn home_of(&self, partition: &TopicPartition) -> Option<&Path> {
        let disk = self.disks.iter().find(|disk| disk.listing.lists(partition))?;
        Some(&disk.facts.path)
    }

    /// The partitions that an inventory lists and no disk has.
    pub fn listed_without_folder(&self) -> impl Iterator<Item = &TopicPartition> {
        let listed =
            self.disks.iter().flat_map(|disk| disk.listing.has.union(&disk.listing.missing));
        listed.filter(|partition| self.disks.iter().all(|disk| !disk.folders.contains(partition)))
    }
}
