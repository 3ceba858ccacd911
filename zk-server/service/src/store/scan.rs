//! The records of all log files after a zxid, in order: what recovery replays and what a learner
//! is synced from (Java: `FileTxnIterator` over several files).

use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::disk::Disk;
use super::error::StoreError;
use super::names::{self, LOG, Named, SNAPSHOT};
use super::reader::{Damage, DamageKind, Entry, LogReader, Step, Tail};
use crate::ids::Zxid;

/// Where [`LogScan::advance`] has arrived.
#[derive(Debug)]
pub enum ScanStep {
    /// at a record: see [`LogScan::entry`]
    Entry,
    /// after the last record of the last file
    End,
    Damaged(DamagedFile),
}

/// A damaged place that no later file makes up for.
#[derive(Debug, Clone)]
pub struct DamagedFile {
    pub file: Named,
    pub damage: Damage,
    /// the last transaction before it
    pub last_good: Zxid,
    /// whether it is in the newest file, where a power cut may explain it
    pub newest: bool,
}

#[derive(Debug)]
pub struct LogScan<'d> {
    disk: &'d dyn Disk,
    files: Vec<Named>,
    /// the next file to open
    next: usize,
    reader: Option<LogReader>,
    last: Zxid,
    gaps: Vec<(Zxid, Zxid)>,
    skipped: u64,
    torn: Vec<PathBuf>,
    /// a longer record is damaged, and is not read into memory
    pub(super) max_record_bytes: usize,
}

impl<'d> LogScan<'d> {
    /// Everything after `after` that the folder holds.
    pub fn new(disk: &'d dyn Disk, dir: &Path, after: Zxid) -> Result<Self, StoreError> {
        let entries = disk.list(dir).map_err(StoreError::io("list", dir))?;
        Ok(Self::from_files(disk, &names::sorted_by_zxid(dir, &entries, LOG), after))
    }

    /// Everything after `after` in logs that are sorted by zxid.
    pub fn from_files(disk: &'d dyn Disk, logs: &[Named], after: Zxid) -> Self {
        Self {
            disk,
            files: names::logs_after(logs, after).to_vec(),
            next: 0,
            reader: None,
            last: after,
            gaps: Vec::new(),
            skipped: 0,
            torn: Vec::new(),
            max_record_bytes: usize::MAX,
        }
    }

    /// The last transaction seen so far.
    pub fn last(&self) -> Zxid {
        self.last
    }

    /// Number of files that the scan has begun to read.
    pub(super) fn opened_files(&self) -> usize {
        self.next
    }

    /// Pairs of neighbours between which transactions of one epoch are missing.
    pub fn gaps(&self) -> &[(Zxid, Zxid)] {
        &self.gaps
    }

    /// Records that repeated what an earlier file had.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Files whose torn ends were passed over.
    pub fn into_torn_files(self) -> Vec<PathBuf> {
        self.torn
    }

    /// The record that [`Self::advance`] has arrived at, and its file.
    pub fn entry(&self) -> Option<(&Path, Entry<'_>)> {
        self.reader.as_ref().map(|r| (r.path(), r.entry()))
    }

    pub fn advance(&mut self) -> Result<ScanStep, StoreError> {
        loop {
            let step = match &mut self.reader {
                Some(reader) => reader.advance()?,
                None => match self.files.get(self.next) {
                    None => return Ok(ScanStep::End),
                    Some(file) => {
                        self.next += 1;
                        match LogReader::open(self.disk, &file.path)? {
                            Ok(mut reader) => {
                                reader.max_record_bytes = self.max_record_bytes;
                                self.reader = Some(reader);
                                continue;
                            }
                            Err(damage) => Step::Damaged(damage),
                        }
                    }
                },
            };

            match step {
                Step::Entry => {
                    if self.accept_record() {
                        return Ok(ScanStep::Entry);
                    }
                }
                Step::End(_) => self.reader = None,
                Step::Damaged(damage) => {
                    let reader = self.reader.take();
                    if let Some(found) = self.classify_damage(damage, reader)? {
                        return Ok(ScanStep::Damaged(found));
                    }
                    self.torn.push(self.files[self.next - 1].path.clone());
                }
            }
        }
    }

    /// Opens the damaged file again after its repair. The scan continues behind the last transaction that it has seen.
    pub(super) fn read_damaged_file_again(&mut self) {
        debug_assert!(self.reader.is_none(), "the scan has not stopped at damage");
        self.next -= 1;
    }

    /// Takes note of the record; false when it is not new.
    fn accept_record(&mut self) -> bool {
        let Some(reader) = &self.reader else {
            return false;
        };

        let zxid = reader.entry().zxid();
        if zxid <= self.last {
            // before the place to start from, or written twice
            self.skipped += 1;
            return false;
        }

        if !is_successor(self.last, zxid) {
            self.gaps.push((self.last, zxid));
        }

        self.last = zxid;
        true
    }

    /// Returns the damage if it may have cost transactions, or `None` for a harmless torn end.
    ///
    /// A server that has crashed leaves a torn end, and continues in a new file. Nothing is missing if that file follows without
    /// a gap. If it begins a new epoch, the zxids prove nothing, and the damaged bytes decide.
    fn classify_damage(
        &self,
        damage: Damage,
        reader: Option<LogReader>,
    ) -> Result<Option<DamagedFile>, StoreError> {
        let file = self.files[self.next - 1].clone();
        let following = self.files.get(self.next).map(|f| f.zxid);
        let missing = match following {
            Some(next) if next <= self.last || next.0 == self.last.0 + 1 => false,
            Some(next) if is_successor(self.last, next) => {
                self.hides_records(&file, damage, reader)?
            }
            _ => true,
        };

        Ok(missing.then(|| DamagedFile {
            file,
            damage,
            last_good: self.last,
            newest: following.is_none(),
        }))
    }

    /// Whether whole records follow the damage, or the damaged record was once whole. `reader` is `None` for a damaged file header.
    fn hides_records(
        &self,
        file: &Named,
        damage: Damage,
        reader: Option<LogReader>,
    ) -> Result<bool, StoreError> {
        let Some(mut reader) = reader else {
            if damage.why == DamageKind::NotALog {
                return Ok(true);
            }
            let mut reader = LogReader::open_unchecked(self.disk, &file.path)?;
            // No server continues behind such a file: Java's refuses it, and ours removes it.
            return Ok(reader.inspect_tail(damage, self.last)?.records_after > 0);
        };

        let tail = reader.inspect_tail(damage, self.last)?;
        let had_whole_record =
            tail.records_after > 0 || reader.was_record_complete(damage, &tail)?;
        let is_from_power_cut = tail.hole && is_left_by_java(damage, &tail);
        Ok(had_whole_record && !is_from_power_cut)
    }
}

/// Whether Java's server may have continued behind this hole after a power cut. It takes the hole for the file's end unless a
/// checksum is wrong, and leaves the padding. Our start cuts a hole off.
fn is_left_by_java(damage: Damage, tail: &Tail) -> bool {
    damage.why != DamageKind::WrongChecksum && tail.is_padded && tail.fits_one_batch()
}

/// Whether nothing can be missing between the two: the next of the epoch, or a newer epoch.
fn is_successor(last: Zxid, next: Zxid) -> bool {
    next.0 == last.0 + 1 || next.epoch() > last.epoch()
}

/// The transactions after `after` up to `last`, beginning with the last one at or before `after`. Nothing
/// when the files do not reach back so far, when anything is missing or damaged between, or when it is more
/// than `limit` bytes: a learner that is sent a part would lose the rest.
///
/// Every snapshot is of a transaction that this server had. A snapshot whose transaction is not in the log came from the
/// leader. The log then has a gap there that its epochs may hide, or ends before it with records that no other server has
/// (ZOOKEEPER-2846). That goes for one of an epoch's first zxid too.
pub fn records_from(
    disk: &dyn Disk,
    dir: &Path,
    snap_dir: &Path,
    after: Zxid,
    last: Zxid,
    limit: u64,
) -> Result<Vec<(Zxid, Bytes)>, StoreError> {
    let mut scan = LogScan::new(disk, dir, after)?;
    let Some(first) = scan.files.first().filter(|f| f.zxid <= after) else {
        return Ok(Vec::new());
    };

    scan.last = Zxid(first.zxid.0 - 1);
    let mut records: Vec<(Zxid, Bytes)> = Vec::new();
    let mut bytes = 0;
    while scan.last < last {
        match scan.advance()? {
            ScanStep::Entry => {}
            ScanStep::End => break,
            ScanStep::Damaged(_) => return Ok(Vec::new()),
        }

        let Some((_, entry)) = scan.entry() else {
            break;
        };

        // Of the records up to `after`, only the last one is kept.
        if entry.zxid() <= after {
            records.clear();
            bytes = 0;
        }

        bytes += entry.bytes.len() as u64;
        if bytes > limit {
            return Ok(Vec::new());
        }
        records.push((entry.zxid(), Bytes::copy_from_slice(entry.bytes)));
    }

    let entries = disk.list(snap_dir).map_err(StoreError::io("list", snap_dir))?;
    let skipped = |zxid: Zxid| {
        zxid > after && zxid < scan.last && records.binary_search_by_key(&zxid, |r| r.0).is_err()
    };
    let mut snapshots = names::sorted_by_zxid(snap_dir, &entries, SNAPSHOT).into_iter();
    let missing = scan.gaps.iter().any(|&(_, next)| next > after);
    if missing || snapshots.any(|f| skipped(f.zxid)) {
        records.clear();
    }
    Ok(records)
}
