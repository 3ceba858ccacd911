//! Copies the intact batches of a damaged log of the backup into a new log.
#![allow(clippy::disallowed_methods, reason = "reads the folder that the user names")]

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::ops::Range;
use std::path::{Path, PathBuf};

use proto::records::{Batch, NO_LEADER_EPOCH, set_leader_epoch};
use proto_runtime::process::progress;

use super::brokers::Producer;
use super::error::{BackupError, Offsets};
use super::manifest::{Partition, error_at};
use super::segments::{Abort, Writer, base_offsets, segment_path};
use super::unsynced::Unsynced;

/// A private temporary folder for salvaged logs.
pub(super) struct ScratchDir(pub(super) PathBuf);

impl ScratchDir {
    pub(super) fn create() -> Result<Self, BackupError> {
        let parent = PathBuf::from(std::env::var_os("TMPDIR").unwrap_or_else(|| "/var/tmp".into()));
        let created = nix::unistd::mkdtemp(&parent.join("kafka-backup.XXXXXX"));
        created.map(Self).map_err(|errno| error_at(&parent)(errno.into()))
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// A batch with a right CRC.
struct Candidate<'a> {
    batch: Batch<'a>,
    /// Batches before it may be lost. That holds for the first of a segment too, because a file may be missing or cut.
    may_follow_loss: bool,
}

/// Writes the batches from `start` on into the folder `to`, and names the lost offsets. Returns the entry of the new log.
pub(super) fn copy_intact(
    from: &Path,
    partition: &Partition,
    start: i64,
    to: &Path,
) -> Result<Partition, BackupError> {
    let mut writer = Writer::open(to, Partition::starting_at(start), None)?;
    if let Some(tail) = partition.tail {
        let counted = partition.omitted.next_segment..=tail.segment;
        let bases = base_offsets(from).unwrap_or_default();
        let mut doubted = BTreeSet::new();
        for (at, &base) in bases.iter().enumerate().filter(|(_, base)| counted.contains(base)) {
            // The bytes after an error of the disk count as lost.
            let mut bytes = Vec::new();
            let limit = if base == tail.segment { tail.segment_bytes } else { u64::MAX };
            let file = File::open(segment_path(from, base));
            let _ = file.and_then(|file| file.take(limit).read_to_end(&mut bytes));

            let end =
                bases.get(at + 1).map_or(tail.next_offset, |next| tail.next_offset.min(*next));
            let candidates = find_candidates(&bytes, base..end);
            append_in_sequence(&mut writer, &candidates, base, tail.leader_epoch, &mut doubted)?;
        }
        if writer.partition.end_offset < tail.next_offset {
            skip_lost(&mut writer, tail.next_offset)?;
        }
    }
    writer.partition.end_offset = partition.end_offset;

    let name = to.file_name().unwrap_or_default().to_string_lossy();
    for offsets in writer.partition.missed.iter().cloned().map(Offsets) {
        progress::suspend(|| eprintln!("{name}: the backup has lost the offsets {offsets}"));
    }
    writer.finish(&mut Unsynced::default())
}

fn skip_lost(writer: &mut Writer<'_>, offset: i64) -> Result<(), BackupError> {
    for producer in writer.partition.open_transactions.keys() {
        progress::suspend(|| {
            eprintln!(
                "The transaction of producer {producer} that is open at the damage before offset {offset} counts as aborted."
            );
        });
    }
    writer.skip_missed(offset)
}

fn find_candidates(mut bytes: &[u8], offsets: Range<i64>) -> Vec<Candidate<'_>> {
    let is_intact = |batch: &Batch<'_>| {
        offsets.contains(&batch.header.offset)
            && batch.header.next_offset() <= offsets.end
            && batch.check_crc().is_ok()
    };

    let mut candidates = Vec::new();
    let mut may_follow_loss = true;
    let mut is_at_boundary = true;
    while !bytes.is_empty() {
        let parsed = Batch::first(bytes).ok().flatten();
        let size = parsed.as_ref().map_or(1, |batch| batch.bytes.len());
        if let Some(batch) = parsed.filter(is_intact) {
            candidates.push(Candidate { batch, may_follow_loss });
            may_follow_loss = false;
            is_at_boundary = true;
            bytes = &bytes[size..];
            continue;
        }

        // A record's value may look like a batch, so the search enters a damaged batch only if its length is wrong.
        let rest = &bytes[size..];
        is_at_boundary = is_at_boundary
            && (rest.is_empty()
                || Batch::first(rest).ok().flatten().as_ref().is_some_and(is_intact));
        bytes = if is_at_boundary { rest } else { &bytes[1..] };
        may_follow_loss = true;
    }
    candidates
}

/// No CRC covers the offset and the epoch of a batch, so its neighbours must confirm them. `doubted` has the producers whose
/// markers may be lost.
fn append_in_sequence(
    writer: &mut Writer<'_>,
    candidates: &[Candidate<'_>],
    base: i64,
    last_epoch: i32,
    doubted: &mut BTreeSet<i64>,
) -> Result<(), BackupError> {
    let mut floor = writer.partition.tail.map_or(base, |tail| tail.next_offset.max(base));
    let mut has_loss = false;
    for (at, Candidate { batch, may_follow_loss }) in candidates.iter().enumerate() {
        let header = &batch.header;
        let following = candidates.get(at + 1).map(|next| next.batch.header);
        let is_raised = header.offset > floor
            && following.is_some_and(|next| (floor..header.next_offset()).contains(&next.offset));
        if header.offset < floor || is_raised {
            has_loss = true;
            continue;
        }

        floor = header.next_offset();
        let follows_loss = std::mem::take(&mut has_loss) || *may_follow_loss;
        if header.next_offset() <= writer.partition.start_offset {
            continue;
        }
        // A compressed message of the old formats does not show its first offset.
        let has_first_offset = header.magic >= 2 || !header.is_compressed();
        if follows_loss && has_first_offset && header.offset > writer.partition.end_offset {
            skip_lost(writer, header.offset)?;
            // A short gap has no room for the aborts of all open transactions.
            doubted.extend(writer.partition.open_transactions.keys());
        }

        if header.is_control() && doubted.remove(&header.producer_id) {
            let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
            let leader_epoch =
                writer.partition.tail.map_or(NO_LEADER_EPOCH, |tail| tail.leader_epoch);
            writer.append_abort(
                header.offset,
                Abort { producer, leader_epoch, timestamp: header.max_timestamp },
            )?;
            continue;
        }

        let mut bytes = batch.bytes.to_vec();
        if header.magic >= 2 {
            let lowest = writer.partition.tail.map_or(NO_LEADER_EPOCH, |tail| tail.leader_epoch);
            let highest = following.map_or(last_epoch, |next| next.leader_epoch.min(last_epoch));
            set_leader_epoch(&mut bytes, header.leader_epoch.min(highest).max(lowest));
        }
        writer.append(&Batch::first(&bytes)?.ok_or(BackupError::NoWholeBatch)?)?;
    }
    Ok(())
}
