//! Syncs the tails of many logs together. `log/files/journal/` has the design and the rules.

use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Instant;

use crate::log::files::file;
use crate::log::files::journal::format::{Entry, Group};
use crate::log::files::journal::replay::remove_journal;
use crate::log::files::journal::ring::{Checkpoint, JournaledSegment, Ring};
use crate::log::partition_log::flush::FlushJob;
use crate::log::partition_log::tail::Tail;
use crate::mutants::{self, Mutant};

/// From this size on, a sync of the segment writes less than the journal does. Batches of nearly 64 KiB are above it.
const MAX_TAIL_BYTES: u64 = 48 << 10;

/// Several tails would need a sync each, so the journal takes larger ones, unless their batches are large themselves. From this
/// size on, the second write takes longer than the sync.
const MAX_SHARED_TAIL_BYTES: u64 = 256 << 10;

/// The journal of one log directory. Its file is created for the first tail.
#[derive(Debug)]
pub(crate) struct Journal {
    log_dir: PathBuf,
    /// The size of the ring on a disk with enough free space.
    max_bytes: u64,
    /// The ring's number of blocks, if it is not to follow the free space.
    capacity: Option<u64>,
    ring: Option<Ring>,
    /// The segments that the next checkpoint has to sync, by the tokens of their notes.
    segments: BTreeMap<u64, JournaledSegment>,
    /// The file has copies of deleted records. It takes no further tail, and is removed after a last checkpoint.
    is_draining: bool,
    /// The error of a write or a sync. The content of the disk is unknown after it, so each later tail fails too.
    failure: Option<String>,
}

/// The tails that go into one write.
#[derive(Default)]
struct Batch {
    group: Group,
    /// Their indexes among the jobs.
    members: Vec<usize>,
}

impl Journal {
    pub(crate) fn new(log_dir: &Path, max_bytes: u64) -> Self {
        Self {
            log_dir: log_dir.to_owned(),
            max_bytes,
            capacity: None,
            ring: None,
            segments: BTreeMap::new(),
            is_draining: false,
            failure: None,
        }
    }

    #[cfg(test)]
    pub(crate) fn with_capacity(log_dir: &Path, blocks: u64) -> Self {
        Self { capacity: Some(blocks), ..Self::new(log_dir, 0) }
    }

    /// Brings the records of these jobs to stable storage, and reports each result with the job's index. Small tails share a
    /// write of the journal, and come first. Each other job syncs its segment.
    pub(crate) fn sync(
        &mut self,
        jobs: &[FlushJob],
        report: &mut dyn FnMut(usize, io::Result<()>),
    ) {
        let has_company = jobs.len() > 1;
        let mut batch = Batch::default();
        let mut direct = Vec::new();
        for (index, job) in jobs.iter().enumerate() {
            if self.trim(job, has_company).is_some_and(|tail| !self.has_room(&batch.group, &tail)) {
                direct.extend(self.commit(std::mem::take(&mut batch), jobs, report));
            }

            // The tail is trimmed again, because that write may have found the disk full.
            if let Some(tail) = self.trim(job, has_company)
                && self.has_room(&batch.group, &tail)
                && self.add(&mut batch.group, job, &tail).is_ok()
            {
                batch.members.push(index);
            } else {
                direct.push(index);
            }
        }
        direct.extend(self.commit(batch, jobs, report));

        // Files that go to the disk together share one commit of the file system's journal.
        if direct.len() > 1 {
            direct.iter().for_each(|index| jobs[*index].start_write_back());
        }
        for index in direct {
            let result = self.check_usable().and_then(|()| jobs[index].run());
            // The folder of a deleted log may be gone. That is no failure of the disk.
            if let Err(error) = &result
                && error.kind() != io::ErrorKind::NotFound
            {
                self.failure.get_or_insert_with(|| error.to_string());
            }
            report(index, result);
        }
    }

    /// Returns the checkpoint that is due. Until it has run, the ring fills, and then each tail syncs its segment.
    pub(crate) fn begin_checkpoint(&mut self) -> Option<Checkpoint> {
        self.ring.as_mut()?.begin_checkpoint(&mut self.segments, self.is_draining)
    }

    /// Begins the end of the present file, because records were deleted and must not stay readable there.
    pub(crate) fn drain(&mut self) {
        self.is_draining = self.ring.is_some();
    }

    /// Removes the file if its last checkpoint has ended. The next tail creates another one.
    pub(crate) fn remove_if_drained(&mut self) -> io::Result<()> {
        let is_drained = self.ring.as_ref().is_some_and(Ring::is_drained)
            || mutants::is_active(Mutant::RemoveJournalUnsynced);
        if !(self.is_draining && is_drained && self.failure.is_none()) {
            return Ok(());
        }

        // Premise: the checkpoint has synced each segment with entries. A power cut may bring the file back, which does no harm.
        self.ring = None;
        self.is_draining = false;
        remove_journal(&self.log_dir)
    }

    /// Whether each sync and each checkpoint that has begun has also succeeded.
    pub(crate) fn is_sound(&self) -> bool {
        self.failure.is_none() && !self.ring.as_ref().is_some_and(Ring::has_unfinished_checkpoint)
    }

    fn check_usable(&self) -> io::Result<()> {
        self.failure.clone().map_or(Ok(()), |failure| Err(io::Error::other(failure)))
    }

    /// Returns the part of a job's tail that the journal does not have yet, if that part belongs there.
    fn trim(&mut self, job: &FlushJob, has_company: bool) -> Option<Tail> {
        let mut tail = job.tail.clone()?;
        if let Some(segment) = self.segments.get(&tail.token) {
            tail.bytes.start = tail.bytes.start.max(segment.end).min(tail.bytes.end);
        }

        let may_be_larger = has_company && tail.last_batch_bytes < MAX_TAIL_BYTES;
        let is_small =
            tail.len() < if may_be_larger { MAX_SHARED_TAIL_BYTES } else { MAX_TAIL_BYTES };
        (is_small && !self.is_draining && self.open().is_ok()).then_some(tail)
    }

    /// Creates the file, unless it exists. A full disk only postpones that.
    fn open(&mut self) -> io::Result<()> {
        self.check_usable()?;
        if self.ring.is_some() {
            return Ok(());
        }

        let by_free_space = || Ring::capacity_for(&self.log_dir, self.max_bytes);
        let capacity = self.capacity.map_or_else(by_free_space, Ok);
        let created = capacity.and_then(|capacity| Ring::create(&self.log_dir, capacity));
        self.ring = Some(created.inspect_err(|error| tracing::debug!("{error}"))?);
        Ok(())
    }

    fn has_room(&self, group: &Group, tail: &Tail) -> bool {
        let blocks = group.block_count() + Group::max_blocks_for(tail.len());
        self.ring.as_ref().is_some_and(|ring| blocks <= ring.free_blocks())
    }

    /// Copies a tail from its segment. That fails if the log was truncated or deleted meanwhile.
    fn add(&mut self, group: &mut Group, job: &FlushJob, tail: &Tail) -> io::Result<()> {
        let segment = job.active_segment();
        let mut bytes = vec![0; tail.len() as usize];
        segment.open()?.read_exact_at(&mut bytes, tail.bytes.start)?;
        group.add(Entry { token: tail.token, position: tail.bytes.start, bytes: &bytes });

        let new = || JournaledSegment { file: segment.clone(), end: 0, bytes: 0 };
        let journaled = self.segments.entry(tail.token).or_insert_with(new);
        journaled.end = journaled.end.max(tail.bytes.end);
        journaled.bytes += tail.len();
        Ok(())
    }

    /// Writes and syncs a batch. Returns the jobs that have to sync their segments instead.
    #[allow(clippy::disallowed_methods, reason = "measures the disk")]
    fn commit(
        &mut self,
        Batch { group, members }: Batch,
        jobs: &[FlushJob],
        report: &mut dyn FnMut(usize, io::Result<()>),
    ) -> Vec<usize> {
        if let Some(ring) = &mut self.ring
            && self.failure.is_none()
            && group.block_count() > 0
        {
            let begun = Instant::now();
            let written = ring.write(group);
            if written.as_ref().is_err_and(file::is_full) {
                // Later tails must not build on the entries of this batch.
                self.segments.values_mut().for_each(|segment| segment.end = 0);
                return members;
            }

            self.failure = written.and_then(|()| ring.sync()).err().map(|error| error.to_string());
            jobs[members[0]].record_time(begun.elapsed());
        }

        members.into_iter().for_each(|index| report(index, self.check_usable()));
        Vec::new()
    }
}
