//! The log of one partition in a backup: the leader's batches, unchanged, in segments without indexes. A broker builds
//! the indexes when it opens the folder.
//!
//! A closing segment may follow those that the manifest counts. It aborts the open transactions and sets the end
//! offset for a broker. The next backup removes it.
#![allow(clippy::disallowed_methods, reason = "owns the folder that the user names")]

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use proto::records::{
    Batch, BatchHeader, EndTxnMarker, control_batch, set_base_offset, set_leader_epoch,
};

use super::brokers::Producer;
use super::error::BackupError;
use super::manifest::{Partition, Tail, error_at};
use super::unsynced::Unsynced;

const MAX_SEGMENT_BYTES: u64 = 128 << 20;
/// Ranges of missed offsets that the manifest lists for a partition. Further ones are merged into the last.
const MAX_MISSED_RANGES: usize = 100;
pub(super) const BUFFER_BYTES: usize = 1 << 18;
pub(super) const PARTITION_METADATA: &str = "partition.metadata";

pub(super) fn segment_path(dir: &Path, base_offset: i64) -> PathBuf {
    dir.join(format!("{base_offset:020}.log"))
}

/// Lists the base offsets of the segments, sorted.
pub(super) fn base_offsets(dir: &Path) -> io::Result<Vec<i64>> {
    let mut bases = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let base = name.to_str().and_then(|name| name.strip_suffix(".log"));
        bases.extend(base.and_then(|base| base.parse::<i64>().ok()));
    }
    bases.sort_unstable();
    Ok(bases)
}

/// Returns the base offsets and sizes of the segments that the manifest counts. Fails if bytes are missing.
pub(super) fn counted_segments(dir: &Path, partition: &Partition) -> io::Result<Vec<(i64, u64)>> {
    let mut segments = Vec::new();
    if let Some(tail) = partition.tail {
        for base in base_offsets(dir)? {
            if base < partition.omitted.next_segment {
                continue;
            }
            let size = fs::metadata(segment_path(dir, base))?.len();
            if base < tail.segment {
                segments.push((base, size));
            }
            if base == tail.segment {
                segments.push((base, size.min(tail.segment_bytes)));
            }
        }
    }

    let found: u64 = segments.iter().map(|(_, size)| size).sum();
    if found != partition.stored_bytes() {
        return Err(io::Error::other(format!(
            "the segments have {found} bytes, and manifest.json counts {}",
            partition.stored_bytes()
        )));
    }
    Ok(segments)
}

/// Whether the folder has segments or bytes after those that the manifest counts, apart from the closing segment.
pub(super) fn has_uncounted_bytes(dir: &Path, partition: &Partition) -> io::Result<bool> {
    let closing = closing_segment(partition)?.map(|_| partition.end_offset);
    for base in base_offsets(dir)? {
        let is_uncounted = match partition.tail {
            Some(tail) if base < tail.segment => false,
            Some(tail) if base == tail.segment => {
                fs::metadata(segment_path(dir, base))?.len() > tail.segment_bytes
            }
            _ => Some(base) != closing,
        };
        if is_uncounted {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns the files of a partition that follow from the manifest, with their content.
pub(super) fn derived_files(
    dir: &Path,
    partition: &Partition,
    topic_id: Option<&str>,
) -> io::Result<Vec<(PathBuf, Vec<u8>)>> {
    let metadata = topic_id.map(|id| {
        let text = format!("version: 0\ntopic_id: {id}");
        (dir.join(PARTITION_METADATA), text.into_bytes())
    });
    let closing = closing_segment(partition)?;
    let closing = closing.map(|bytes| (segment_path(dir, partition.end_offset), bytes));
    Ok(metadata.into_iter().chain(closing).collect())
}

pub(super) fn has_content(path: &Path, bytes: &[u8]) -> bool {
    fs::metadata(path).is_ok_and(|found| found.len() == bytes.len() as u64)
        && fs::read(path).is_ok_and(|found| found == bytes)
}

fn closing_segment(partition: &Partition) -> io::Result<Option<Vec<u8>>> {
    let markers = abort_markers(partition)?.concat();
    let has_gap = partition.end_offset > partition.tail.map_or(0, |tail| tail.next_offset);
    Ok((has_gap || !markers.is_empty()).then_some(markers))
}

/// A marker that the backup writes itself.
#[derive(Debug, Clone, Copy)]
pub(super) struct Abort {
    pub(super) producer: Producer,
    pub(super) leader_epoch: i32,
    pub(super) timestamp: i64,
}

impl Abort {
    fn encode(self, offset: i64) -> io::Result<Vec<u8>> {
        let abort = EndTxnMarker { commit: false, coordinator_epoch: 0 };
        let marker = control_batch(abort, self.timestamp, self.producer.id, self.producer.epoch);
        let mut marker = marker.map_err(io::Error::other)?;
        set_base_offset(&mut marker, offset);
        set_leader_epoch(&mut marker, self.leader_epoch);
        Ok(marker)
    }
}

/// Whether a batch has the bytes of a marker that the backup would write. A coordinator's marker may have them too.
pub(super) fn may_be_own_marker(batch: &Batch<'_>) -> bool {
    let header = &batch.header;
    let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
    let own =
        Abort { producer, leader_epoch: header.leader_epoch, timestamp: header.max_timestamp };
    header.is_control() && own.encode(header.offset).is_ok_and(|bytes| bytes == batch.bytes)
}

fn abort_markers(partition: &Partition) -> io::Result<Vec<Vec<u8>>> {
    let Some(Tail { leader_epoch, timestamp, .. }) = partition.tail else {
        return Ok(Vec::new());
    };
    let markers = partition.open_transactions.iter().map(|(id, epoch)| Abort {
        producer: Producer { id: *id, epoch: *epoch },
        leader_epoch,
        timestamp,
    });
    markers.zip(partition.end_offset..i64::MAX).map(|(marker, at)| marker.encode(at)).collect()
}

/// Makes a folder agree with the manifest: removes the bytes that it does not count, and writes the derived files.
pub(super) fn reset(
    dir: &Path,
    partition: &Partition,
    topic_id: Option<&str>,
    unsynced: &mut Unsynced,
) -> Result<(), BackupError> {
    Writer::open(dir, partition.clone(), topic_id)?.finish(unsynced).map(drop)
}

/// Returns the base offset of the segment that gets the next batch.
pub(super) fn choose_segment(partition: &Partition, header: &BatchHeader) -> i64 {
    // A broker's index stores offsets relative to the segment's base, in 31 bits.
    let fits = |base: i64| header.last_offset() - base <= i64::from(i32::MAX);

    if let Some(tail) = partition.tail {
        let has_room = tail.segment_bytes < MAX_SEGMENT_BYTES && fits(tail.segment);
        // Pruning removes whole segments, so new records must not hold deleted ones back.
        let has_deleted = tail.segment.max(partition.start_offset) < partition.deleted_below;
        if has_room && !has_deleted {
            return tail.segment;
        }
    } else if partition.is_restored && fits(partition.start_offset) {
        return partition.start_offset.min(header.offset);
    }

    // A compressed message of the old formats has the offset of its last record.
    if header.magic < 2 && header.is_compressed() { partition.end_offset } else { header.offset }
}

pub(super) struct Writer<'a> {
    dir: &'a Path,
    pub(super) partition: Partition,
    topic_id: Option<&'a str>,
    file: Option<BufWriter<File>>,
    unsynced: Unsynced,
}

impl<'a> Writer<'a> {
    /// Opens the folder, and removes the bytes that `partition` does not count.
    pub(super) fn open(
        dir: &'a Path,
        partition: Partition,
        topic_id: Option<&'a str>,
    ) -> Result<Self, BackupError> {
        let mut writer =
            Self { dir, partition, topic_id, file: None, unsynced: Unsynced::default() };
        writer.roll_back().map_err(error_at(dir))?;
        Ok(writer)
    }

    fn roll_back(&mut self) -> io::Result<()> {
        let dir = self.dir;
        let tail = self.partition.tail;
        // An earlier attempt may have created the folder, and failed before its name was synced.
        if tail.is_none() {
            fs::create_dir_all(dir)?;
            self.unsynced.add(dir.parent().unwrap_or(dir));
        }

        // Premise: the bytes that the manifest counts are all there, so the others are those of an interrupted run.
        if let Some((base, size)) = counted_segments(dir, &self.partition)?.last() {
            let path = &segment_path(dir, *base);
            if fs::metadata(path)?.len() > *size {
                OpenOptions::new().write(true).open(path)?.set_len(*size)?;
            }
        }

        for base in base_offsets(dir)? {
            if tail.is_none_or(|tail| base > tail.segment) {
                fs::remove_file(segment_path(dir, base))?;
                self.unsynced.add(dir);
            }
        }
        Ok(())
    }

    pub(super) fn append(&mut self, batch: &Batch<'_>) -> Result<(), BackupError> {
        self.write(batch).map_err(error_at(self.dir))
    }

    pub(super) fn append_abort(&mut self, offset: i64, marker: Abort) -> Result<(), BackupError> {
        let bytes = marker.encode(offset).map_err(error_at(self.dir))?;
        self.append(&Batch::first(&bytes)?.ok_or(BackupError::NoWholeBatch)?)
    }

    fn write(&mut self, batch: &Batch<'_>) -> io::Result<()> {
        let segment = choose_segment(&self.partition, &batch.header);
        if self.partition.tail.is_none_or(|tail| tail.segment != segment) {
            self.flush()?;
            self.unsynced.add(self.dir);
        }

        let file = match &mut self.file {
            Some(file) => file,
            empty => {
                let path = segment_path(self.dir, segment);
                let file = OpenOptions::new().append(true).create(true).open(&path)?;
                self.unsynced.add(&path);
                empty.insert(BufWriter::with_capacity(BUFFER_BYTES, file))
            }
        };
        file.write_all(batch.bytes)?;
        self.partition.count(batch, segment);
        Ok(())
    }

    /// Continues at `offset`, as the brokers have deleted the records before it.
    pub(super) fn skip_deleted(&mut self, offset: i64) -> Result<(), BackupError> {
        if self.partition.tail.is_none() {
            self.partition.start_offset = offset;
        }
        self.skip_to(offset)
    }

    /// Continues at `offset`, as no replica has an intact copy of the records before it.
    pub(super) fn skip_missed(&mut self, offset: i64) -> Result<(), BackupError> {
        let start = self.partition.end_offset;
        let is_list_full = self.partition.missed.len() >= MAX_MISSED_RANGES;
        match self.partition.missed.last_mut() {
            Some(last) if last.end == start || is_list_full => last.end = offset,
            _ => self.partition.missed.push(start..offset),
        }
        self.skip_to(offset)
    }

    fn skip_to(&mut self, offset: i64) -> Result<(), BackupError> {
        // The markers of open transactions may be among those records. A later one must not commit them.
        for marker in abort_markers(&self.partition).map_err(error_at(self.dir))? {
            match Batch::first(&marker) {
                Ok(Some(batch)) if batch.header.offset < offset => self.append(&batch)?,
                _ => break,
            }
        }
        self.partition.end_offset = offset;
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.take().map_or(Ok(()), |mut file| file.flush())
    }

    /// Writes the derived files, and returns the entry for the manifest. That may count it once `unsynced` is synced.
    pub(super) fn finish(mut self, unsynced: &mut Unsynced) -> Result<Partition, BackupError> {
        self.close().map_err(error_at(self.dir))?;
        unsynced.append(self.unsynced);
        Ok(self.partition)
    }

    fn close(&mut self) -> io::Result<()> {
        self.flush()?;
        for (path, bytes) in derived_files(self.dir, &self.partition, self.topic_id)? {
            if !has_content(&path, &bytes) {
                fs::write(&path, &bytes)?;
                self.unsynced.add(&path);
                self.unsynced.add(self.dir);
            }
        }
        Ok(())
    }
}
