//! Cards that lose or change old records, and the rule that replicas keep in spite of that: a replica serves only what was
//! committed, skips nothing, and has every committed record again in the end.
//!
//! Only closed segments that all replicas have on their disks are damaged, and no offset on all replicas. So each record keeps
//! an intact copy. A compacted log keeps one whole replica.
#![allow(clippy::disallowed_methods, reason = "files of simulated brokers")]

use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::log::{Disk, Isolation, ReadPlan, simulated_sectors};
use harness::rng::Rng;
use proto::records::Batches;

use super::disk::entries;
use super::plan::{MS, Plan, SECOND};
use super::replication::bytes_of;
use super::scenarios::UNCLEAN;
use super::world::{Event, World, node_of};

/// The name of the rule, as a failure has it.
pub const RULE: &str = "DamageIsKnownAndHeals";

/// The bytes of a batch's header, with each of its fields.
const HEADER_BYTES: usize = 61;

/// The place of the leader epoch in that header.
const EPOCH_BYTES: Range<usize> = 12..16;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RotKind {
    FlippedField,
    FlippedRecord,
    ZeroedSector,
    UnreadableSector,
    LostSegment,
    LostFirstSegment,
    LostEnd,
}

impl RotKind {
    pub const ALL: &'static [Self] = &[
        Self::FlippedField,
        Self::FlippedRecord,
        Self::ZeroedSector,
        Self::UnreadableSector,
        Self::LostSegment,
        Self::LostFirstSegment,
        Self::LostEnd,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::FlippedField => "bit flipped in a batch's header",
            Self::FlippedRecord => "bit flipped in a record",
            Self::ZeroedSector => "sector zeroed",
            Self::UnreadableSector => "sector unreadable",
            Self::LostSegment => "segment lost",
            Self::LostFirstSegment => "oldest segment lost",
            Self::LostEnd => "end of a segment lost",
        }
    }
}

/// One planned damage.
#[derive(Debug, Clone, Copy)]
pub struct Rot {
    pub at: u64,
    pub kind: RotKind,
    /// Chooses the broker, the partition, the segment and the place.
    pub seed: u64,
}

impl Plan {
    /// Adds damage to old segments, at most `gap` apart.
    pub fn with_rot(mut self, gap: u64) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x207);
        self.limits.segment_bytes = self.limits.segment_bytes.min(2048);

        let mut at = 5 * SECOND;
        while at < self.heal_at {
            self.rots.push(Rot { at, kind: *rng.pick(RotKind::ALL), seed: rng.next_u64() });
            at += 10 * MS + rng.next_u64() % gap;
        }
        self
    }
}

/// A segment as it was before its damage.
#[derive(Debug)]
pub(super) struct Rotten {
    node: usize,
    offsets: Range<i64>,
    batches: Vec<u8>,
}

pub(super) type RottenSegments = BTreeMap<TopicPartition, Vec<Rotten>>;

/// Returns the committed batches from an offset up to the end of its segment, if that was damaged on any replica. The checks
/// of other invariants take them from here, so that they neither stumble over the damage nor discover it for the broker.
pub(super) fn batches_before_damage(rotten: &[Rotten], offset: i64) -> Option<&[u8]> {
    let segment = rotten.iter().find(|segment| segment.offsets.contains(&offset))?;
    let batches = Batches::new(&segment.batches).map_while(Result::ok);
    let passed = batches.take_while(|batch| batch.header.last_offset() < offset);
    let position: usize = passed.map(|batch| batch.bytes.len()).sum();
    Some(&segment.batches[position..])
}

/// Returns the first offset above this one that was damaged on any replica.
pub(super) fn next_damage(rotten: &[Rotten], offset: i64) -> i64 {
    let starts = rotten.iter().map(|segment| segment.offsets.start);
    starts.filter(|start| *start > offset).min().unwrap_or(i64::MAX)
}

/// Returns the data files of a log with their base offsets, the oldest first.
pub(super) fn segments_in(folder: &Path) -> Vec<(i64, PathBuf)> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let base_of = |path: &Path| path.file_name()?.to_str()?.strip_suffix(".log")?.parse().ok();
    let mut segments: Vec<(i64, PathBuf)> =
        paths.filter_map(|path| Some((base_of(&path)?, path))).collect();
    segments.sort();
    segments
}

/// Returns whether flipping a bit of this byte in a batch's header gives that batch the leader epoch of a neighbour.
fn forges_epoch(bytes: &[u8], number: usize, byte: usize, bit: usize) -> bool {
    if !EPOCH_BYTES.contains(&byte) {
        return false;
    }

    let batches = Batches::new(bytes).map_while(Result::ok);
    let epochs: Vec<i32> = batches.map(|batch| batch.header.leader_epoch).collect();
    let flipped = epochs[number] ^ (1 << (8 * (EPOCH_BYTES.end - 1 - byte) + bit));
    epochs[..number].last() == Some(&flipped) || epochs.get(number + 1) == Some(&flipped)
}

fn damage(
    path: &Path,
    bytes: &[u8],
    kind: RotKind,
    is_compacted: bool,
    forges_epochs: bool,
    rng: &mut Rng,
) -> std::io::Result<()> {
    let sizes: Vec<usize> =
        Batches::new(bytes).map_while(Result::ok).map(|batch| batch.bytes.len()).collect();
    let number = rng.below(sizes.len());
    let start: usize = sizes[..number].iter().sum();
    let anywhere = rng.below(bytes.len());

    let file = OpenOptions::new().write(true).open(path)?;
    // A medium that rots leaves the time of the file as it is.
    let modified = file.metadata()?.modified()?;
    let overwrite = |bytes: &[u8], position: usize| {
        file.write_all_at(bytes, position as u64)?;
        file.set_modified(modified)
    };
    let flip = |position: usize, bit: usize| {
        // No reader can notice an offset that moves within a gap of a compacted log, or an epoch that a neighbour confirms.
        // The promises name both limits.
        let is_small_move = is_compacted && (6..8).contains(&(position - start));
        let is_forgery = !forges_epochs && forges_epoch(bytes, number, position - start, bit);
        let position = if is_small_move || is_forgery { start } else { position };
        overwrite(&[bytes[position] ^ (1 << bit)], position)
    };
    match kind {
        // Half of them hit the fields that no checksum covers.
        RotKind::FlippedField if rng.chance(50) => flip(start + rng.below(17), rng.below(8)),
        RotKind::FlippedField => flip(start + rng.below(HEADER_BYTES), rng.below(8)),
        RotKind::FlippedRecord => flip(start + sizes[number] - 1, rng.below(8)),
        RotKind::ZeroedSector => {
            let sector = anywhere - anywhere % 512;
            overwrite(&vec![0; 512.min(bytes.len() - sector)], sector)
        }
        RotKind::UnreadableSector => simulated_sectors::set_unreadable(path, anywhere as u64),
        RotKind::LostEnd => file.set_len(if rng.chance(50) { start } else { anywhere } as u64),
        RotKind::LostSegment | RotKind::LostFirstSegment => {
            for extension in ["index", "timeindex", "txnindex", "snapshot"] {
                let _ = fs::remove_file(path.with_extension(extension));
            }
            fs::remove_file(path)
        }
    }
}

impl World {
    pub(super) fn plan_rot(&mut self) {
        simulated_sectors::clear();
        for rot in self.plan.rots.clone() {
            self.schedule(rot.at, Event::Rot(rot));
        }
    }

    pub(super) fn rot(&mut self, rot: Rot) {
        let mut rng = Rng::new(rot.seed);
        let partitions: Vec<TopicPartition> = self.facts.states.keys().cloned().collect();
        if partitions.is_empty() {
            return;
        }

        // A broker in the middle of a repair is the most interesting victim.
        let is_repairing = |node: &usize| {
            self.nodes[*node].process.as_ref().is_some_and(|one| one.workshop.is_repairing.get())
        };
        let repairing = (0..self.nodes.len()).find(is_repairing);
        let any_node = rng.below(self.nodes.len());
        let node = if rng.chance(50) { repairing.unwrap_or(any_node) } else { any_node };
        let partition = rng.pick(&partitions).clone();
        if self.replicas_of(&partition) < 3 || &*partition.topic == UNCLEAN {
            return;
        }

        let is_compacted = self.plan.is_compacted(&partition);
        if is_compacted && !self.can_spare(node, &partition) {
            return;
        }

        let mut candidates = self.rot_candidates(node, &partition);
        if rot.kind == RotKind::LostFirstSegment {
            candidates.truncate(1);
        }
        if candidates.is_empty() {
            return;
        }
        let (offsets, path) = rng.pick(&candidates).clone();
        let Ok(batches) = fs::read(&path) else {
            return;
        };
        let forges_epochs = self.plan.forges_epochs;
        if batches.is_empty()
            || damage(&path, &batches, rot.kind, is_compacted, forges_epochs, &mut rng).is_err()
        {
            return;
        }

        self.log(|| {
            format!("broker {}: {} in {partition}, offsets {offsets:?}", node + 1, rot.kind.name())
        });
        self.coverage.fault(rot.kind.name());
        if repairing == Some(node) {
            self.coverage.happened("damage during a repair");
        }
        self.disturbed_at = self.now;
        if let Some(log) = self.at(node).and_then(|process| process.shard.log_mut(&partition)) {
            log.forget_checks();
        }
        self.rotten.entry(partition).or_default().push(Rotten { node, offsets, batches });
    }

    /// Returns whether a compacted log has a whole replica without this one. A replica outside the ISR may have missed deletions.
    fn can_spare(&self, node: usize, partition: &TopicPartition) -> bool {
        let rotten = self.rotten.get(partition).map_or(&[][..], Vec::as_slice);
        let is_whole = |other| other != node && rotten.iter().all(|one| one.node != other);
        let mut in_sync = self.facts.states[partition].isr.iter().map(|id| node_of(BrokerId(*id)));
        node != self.plan.sound_node() && in_sync.any(is_whole)
    }

    /// Sets the times of a broker's damaged logs back to its clock. A segment without a readable timestamp ages from the time of
    /// its file, and the real file system writes a time that is years after the simulated one.
    pub(super) fn date_damaged_logs(&self, node: usize) {
        let now = UNIX_EPOCH + Duration::from_millis(self.clock_ms(node) as u64);
        for partition in self.rotten.keys() {
            for (_, path) in segments_in(&self.nodes[node].volume.folder(partition)) {
                let Ok(file) = OpenOptions::new().write(true).open(path) else { continue };
                let modified = file.metadata().and_then(|metadata| metadata.modified());
                if modified.is_ok_and(|modified| modified > now) {
                    let _ = file.set_modified(now);
                }
            }
        }
    }

    /// Returns the offsets and the files of a replica's segments that may be damaged.
    fn rot_candidates(
        &self,
        node: usize,
        partition: &TopicPartition,
    ) -> Vec<(Range<i64>, PathBuf)> {
        let durable =
            self.nodes.iter().map(|node| node.volume.durable_end(partition)).min().unwrap_or(0);
        let rotten = self.rotten.get(partition).map_or(&[][..], Vec::as_slice);

        let segments = segments_in(&self.nodes[node].volume.folder(partition));
        let mut candidates = Vec::new();
        for pair in segments.windows(2) {
            let offsets = pair[0].0..pair[1].0;
            let overlaps =
                |one: &&Rotten| one.offsets.start < offsets.end && offsets.start < one.offsets.end;
            let mut victims: Vec<usize> =
                rotten.iter().filter(overlaps).map(|one| one.node).collect();
            victims.sort_unstable();
            victims.dedup();
            if offsets.end <= durable && !victims.contains(&node) && victims.len() < 2 {
                candidates.push((offsets, pair[0].1.clone()));
            }
        }
        candidates
    }

    /// Judges the batches that a replica serves from an offset on.
    pub(super) fn judge_served(
        &mut self,
        node: usize,
        partition: &TopicPartition,
        offset: i64,
        plan: &ReadPlan,
    ) {
        if !self.rotten.contains_key(partition) || plan.len == 0 {
            return;
        }
        self.coverage.check(RULE);

        let bytes = bytes_of(plan);
        let committed = self.facts.committed.get(partition).map_or(&[][..], Vec::as_slice);
        let end = committed.len() as i64;
        let is_intact =
            Batches::new(&bytes).all(|batch| batch.is_ok_and(|batch| batch.check_crc().is_ok()));
        let served = entries(&bytes, offset, end);
        let is_committed =
            served.iter().all(|(offset, entry)| committed[*offset as usize] == *entry);

        // Only compaction may leave gaps.
        let dense_from = offset.max(self.facts.compacted_end(partition));
        let dense = served.iter().map(|(offset, _)| *offset).filter(|offset| *offset >= dense_from);
        let has_gap = dense.zip(dense_from..).any(|(served, expected)| served != expected);
        let is_empty = served.is_empty() && (dense_from..end).contains(&offset);
        if !is_intact || !is_committed || has_gap || is_empty {
            let what = format!(
                "broker {} serves other records of {partition} than those from offset {offset} on",
                node + 1
            );
            self.fail(RULE, what);
        }
    }

    /// Requires that each replica of a damaged partition has all committed records again.
    pub(super) fn judge_healed(&mut self) {
        let partitions: Vec<TopicPartition> = self.rotten.keys().cloned().collect();
        for partition in &partitions {
            for node in 0..self.nodes.len() {
                self.judge_whole(node, partition);
            }
        }
    }

    fn judge_whole(&mut self, node: usize, partition: &TopicPartition) {
        let expires = self.plan.retention_ms.is_some() && *partition.topic == *self.plan.topic;
        let Some(log) = self.at(node).and_then(|process| process.shard.log_mut(partition)) else {
            return;
        };
        log.forget_checks();
        let report = log.damage_report();
        let mut next = if expires { log.log_start() } else { 0 };
        let end = log.high_watermark();
        if log.has_damage() {
            return self.fail(
                RULE,
                format!("broker {} has not repaired {partition}: {report:?}", node + 1),
            );
        }

        while next < end {
            let Some(log) = self.at(node).and_then(|process| process.shard.log_mut(partition))
            else {
                return;
            };
            let plan = match log.read(next, 1 << 20, Isolation::HighWatermark, true, Disk::Wait) {
                Ok(plan) => plan,
                Err(error) => {
                    return self.fail(RULE, format!("broker {} is not whole: {error}", node + 1));
                }
            };
            self.judge_served(node, partition, next, &plan);

            let bytes = bytes_of(&plan);
            let last = Batches::new(&bytes).map_while(Result::ok).last();
            let Some(last) = last else {
                return self.fail(
                    RULE,
                    format!("broker {} serves nothing at {next} of {partition}", node + 1),
                );
            };
            next = last.header.next_offset();
        }
    }
}
