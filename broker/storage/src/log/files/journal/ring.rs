//! Writes a journal's blocks in a ring, and frees them by checkpoints.
//!
//! The file grows to its full size during the first lap, in steps that are written in advance. So a broker that writes little
//! keeps a small file, and the sync of a block seldom changes metadata.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::JOURNAL_FILE;
use super::format::{BLOCK_BYTES, Group, encode_header};
use super::note::random_number;
use crate::log::files::file::{self, UnsyncedFile};
use crate::log::files::ops::{self, Existing, Op};
use crate::log::files::path_error::with_path_context;
use crate::mutants::{self, Mutant};

const MIN_RING_BLOCKS: u64 = 128;

/// The ring takes at most one part in this many of the free space.
const FREE_SPACE_PARTS: u64 = 32;

/// The most blocks of one write, and of one step by which the file grows.
const MAX_WRITE_BLOCKS: u64 = 256;
const MIN_GROWTH_BLOCKS: u64 = 16;

/// A checkpoint gives the disk about this many bytes at a time, because the journal's next write waits behind them.
const CHECKPOINT_STEP_BYTES: u64 = 512 << 10;

#[derive(Debug)]
pub(in crate::log) struct Ring {
    path: PathBuf,
    file: File,
    salt: u64,
    /// The number of blocks after the header, when the file has its full size.
    capacity: u64,
    /// The number of those blocks that the file has.
    prepared: u64,
    /// The sequence number of the next block.
    next: u64,
    /// The first block that a replay needs. A checkpoint raises it.
    live_from: Arc<AtomicU64>,
    /// The value that the last checkpoint gives to `live_from` at its end.
    checkpoint_end: u64,
}

/// A segment with entries in the journal.
#[derive(Debug)]
pub(in crate::log) struct JournaledSegment {
    pub(in crate::log) file: UnsyncedFile,
    /// The end of its last entry. A tail begins where its log has last seen a sync, so tails overlap.
    pub(in crate::log) end: u64,
    /// The bytes of its entries.
    pub(in crate::log) bytes: u64,
}

/// The syncs after which the ring can use its oldest blocks again.
#[derive(Debug)]
pub(crate) struct Checkpoint {
    segments: Vec<JournaledSegment>,
    end: u64,
    live_from: Arc<AtomicU64>,
}

impl Checkpoint {
    /// Blocks until the segments are synced. After a failure the blocks stay in use, and no further checkpoint begins.
    pub(crate) fn run(&self) -> io::Result<()> {
        if !mutants::is_active(Mutant::CheckpointWithoutSync) {
            self.sync_in_steps()?;
        }
        self.live_from.store(self.end, Ordering::Release);
        Ok(())
    }

    fn sync_in_steps(&self) -> io::Result<()> {
        let mut rest = &self.segments[..];
        while !rest.is_empty() {
            let mut bytes = 0;
            let fills_step = |segment: &JournaledSegment| {
                bytes += segment.bytes;
                bytes >= CHECKPOINT_STEP_BYTES
            };
            let count = rest.iter().position(fills_step).map_or(rest.len(), |last| last + 1);
            let (step, later) = rest.split_at(count);

            // Files that go to the disk together share one commit of the file system's journal.
            step.iter().for_each(|segment| segment.file.start_write_back());
            step.iter().try_for_each(|segment| segment.file.sync_unless_folder_is_gone())?;
            rest = later;
        }
        Ok(())
    }
}

impl Ring {
    /// Returns the number of blocks that suits the disk of a log directory.
    pub(in crate::log) fn capacity_for(log_dir: &Path, max_bytes: u64) -> io::Result<u64> {
        let (_, free_bytes) = file::volume_space(log_dir)?;
        let bytes = max_bytes.min(free_bytes / FREE_SPACE_PARTS);
        Ok(MIN_RING_BLOCKS.max(bytes / BLOCK_BYTES as u64))
    }

    /// Creates an empty journal. The former one was replayed or drained, and removed.
    pub(in crate::log) fn create(log_dir: &Path, capacity: u64) -> io::Result<Self> {
        let path = log_dir.join(JOURNAL_FILE);
        let salt = random_number();
        file::write_atomically(&path, &encode_header(salt))?;
        let file =
            ops::create(&path, Existing::Keep).map_err(|e| with_path_context(&path, "open", e))?;

        Ok(Self {
            path,
            file,
            salt,
            capacity,
            prepared: 0,
            next: 0,
            live_from: Arc::default(),
            checkpoint_end: 0,
        })
    }

    /// Returns the most blocks that the next write may have.
    pub(in crate::log) fn free_blocks(&self) -> u64 {
        // The room for one more write stays free. So a torn write destroys no block that the last synced one counts as live.
        let max_write = MAX_WRITE_BLOCKS.min(self.capacity / 4);
        let used = self.next - self.live_from.load(Ordering::Acquire);
        max_write.min((self.capacity - max_write).saturating_sub(used))
    }

    /// Writes blocks without a sync. After an error the ring is as it was before.
    pub(in crate::log) fn write(&mut self, group: Group) -> io::Result<()> {
        let count = group.block_count();
        debug_assert!(count <= self.free_blocks(), "{count} blocks do not fit into {self:?}");
        self.prepare(self.next + count)?;

        let bytes = group.seal(self.salt, self.next, self.live_from.load(Ordering::Acquire));
        let slot = self.next % self.capacity;
        let until_wrap = count.min(self.capacity - slot);
        let (first, wrapped) = bytes.split_at(until_wrap as usize * BLOCK_BYTES);
        self.write_at(slot, first)?;
        if !wrapped.is_empty() {
            self.write_at(0, wrapped)?;
        }

        self.next += count;
        Ok(())
    }

    /// Waits until the written blocks are on stable storage. Never to be retried when it failed.
    pub(in crate::log) fn sync(&self) -> io::Result<()> {
        file::sync(&self.file)
    }

    /// Lets the file grow, if the first lap needs more blocks than it has.
    fn prepare(&mut self, needed: u64) -> io::Result<()> {
        if needed.min(self.capacity) <= self.prepared {
            return Ok(());
        }

        let step = self.prepared.clamp(MIN_GROWTH_BLOCKS, MAX_WRITE_BLOCKS);
        let end = needed.max(self.prepared + step).min(self.capacity);
        self.write_at(self.prepared, &vec![0; (end - self.prepared) as usize * BLOCK_BYTES])?;
        self.prepared = end;
        Ok(())
    }

    fn write_at(&self, slot: u64, bytes: &[u8]) -> io::Result<()> {
        let position = (1 + slot) * BLOCK_BYTES as u64;
        let written = Op::WriteAt(&self.file, &mut [IoSlice::new(bytes)], position).run();
        written.map_err(|e| with_path_context(&self.path, "write", e))
    }

    pub(in crate::log) fn has_unfinished_checkpoint(&self) -> bool {
        self.live_from.load(Ordering::Acquire) != self.checkpoint_end
    }

    /// Whether the synced segments have all that a replay would write.
    pub(in crate::log) fn is_drained(&self) -> bool {
        self.live_from.load(Ordering::Acquire) == self.next
    }

    /// Begins a checkpoint if no other one runs, and half of the ring is used or it is to be drained. It takes all of `segments`,
    /// which are those with entries since the last checkpoint began.
    pub(in crate::log) fn begin_checkpoint(
        &mut self,
        segments: &mut BTreeMap<u64, JournaledSegment>,
        is_draining: bool,
    ) -> Option<Checkpoint> {
        let min_blocks = if is_draining { 1 } else { self.capacity / 2 };
        if self.has_unfinished_checkpoint() || self.next - self.checkpoint_end < min_blocks {
            return None;
        }

        self.checkpoint_end = self.next;
        let segments = std::mem::take(segments).into_values().collect();
        Some(Checkpoint { segments, end: self.next, live_from: self.live_from.clone() })
    }
}
