//! The log of one partition in a backup: the leader's batches, unchanged, in segments without indexes. A broker builds
//! the indexes when it opens the folder.
//!
//! A closing segment may follow those that the manifest counts. It aborts the open transactions and sets the end
//! offset for a broker. The next backup removes it.
#![allow(
    clippy::disallowed_methods,
    reason = "owns the folder that the user names"
)]

use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, BufWriter, Read, Take, Write};
use std::path::{Path, PathBuf};

use proto::records::{
    Batch, BatchHeader, EndTxnMarker, HEADER_PREFIX_V2, control_batch, set_base_offset,
    set_leader_epoch,
};
use service_common::folders;

use super::manifest::{Partition, Tail, error_at};
use crate::Failure;

const MAX_SEGMENT_BYTES: u64 = 128 << 20;
const BUFFER_BYTES: usize = 1 << 18;

fn segment_path(dir: &Path, base_offset: i64) -> PathBuf {
    dir.join(format!("{base_offset:020}.log"))
}

/// Lists the base offsets of the segments, sorted.
fn base_offsets(dir: &Path) -> io::Result<Vec<i64>> {
    let mut bases = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let base = name.to_str().and_then(|name| name.strip_suffix(".log"));
        bases.extend(base.and_then(|base| base.parse::<i64>().ok()));
    }
    bases.sort_unstable();
    Ok(bases)
}

/// Returns the segments that the manifest counts, with their sizes. Fails if bytes are missing.
fn counted_segments(dir: &Path, partition: &Partition) -> io::Result<Vec<(PathBuf, u64)>> {
    let Some(tail) = partition.tail else {
        return Ok(Vec::new());
    };
    let mut segments = Vec::new();
    for base in base_offsets(dir)? {
        let path = segment_path(dir, base);
        let size = fs::metadata(&path)?.len();
        if base < tail.segment {
            segments.push((path, size));
        } else if base == tail.segment {
            segments.push((path, size.min(tail.segment_bytes)));
        }
    }
    let found: u64 = segments.iter().map(|(_, size)| size).sum();
    if found != partition.bytes {
        return Err(io::Error::other(format!(
            "the backup is damaged: the segments have {found} bytes, and manifest.json counts {}",
            partition.bytes
        )));
    }
    Ok(segments)
}

pub(super) struct Writer<'a> {
    dir: &'a Path,
    pub(super) partition: Partition,
    file: Option<BufWriter<File>>,
    has_new_files: bool,
}

impl<'a> Writer<'a> {
    /// Opens the folder, and removes the bytes that `partition` does not count.
    pub(super) fn open(
        dir: &'a Path,
        partition: Partition,
        topic_id: Option<&str>,
    ) -> Result<Self, Failure> {
        let mut writer = Self {
            dir,
            partition,
            file: None,
            has_new_files: false,
        };
        writer.roll_back(topic_id).map_err(error_at(dir))?;
        Ok(writer)
    }

    fn roll_back(&mut self, topic_id: Option<&str>) -> io::Result<()> {
        let (dir, tail) = (self.dir, self.partition.tail);
        if !dir.exists() {
            fs::create_dir_all(dir)?;
            folders::sync(dir.parent().unwrap_or(dir))?;
        }
        if let Some((path, size)) = counted_segments(dir, &self.partition)?.last() {
            if fs::metadata(path)?.len() > *size {
                OpenOptions::new().write(true).open(path)?.set_len(*size)?;
            }
        }
        for base in base_offsets(dir)? {
            if tail.is_none_or(|tail| base > tail.segment) {
                fs::remove_file(segment_path(dir, base))?;
                self.has_new_files = true;
            }
        }
        if let Some(id) = topic_id {
            let path = dir.join("partition.metadata");
            let text = format!("version: 0\ntopic_id: {id}");
            if !fs::read(&path).is_ok_and(|found| found == text.as_bytes()) {
                self.create(&path, text.as_bytes())?;
            }
        }
        Ok(())
    }

    fn create(&mut self, path: &Path, bytes: &[u8]) -> io::Result<()> {
        self.has_new_files = true;
        let mut file = File::create(path)?;
        file.write_all(bytes)?;
        file.sync_all()
    }

    pub(super) fn append(&mut self, batch: &Batch<'_>) -> Result<(), Failure> {
        self.write(batch).map_err(error_at(self.dir))
    }

    fn write(&mut self, batch: &Batch<'_>) -> io::Result<()> {
        let header = &batch.header;
        let has_room = |tail: &Tail| {
            tail.segment_bytes < MAX_SEGMENT_BYTES
                && header.last_offset() - tail.segment <= i64::from(i32::MAX)
        };
        let (segment, segment_bytes) = match self.partition.tail.filter(has_room) {
            Some(tail) => (tail.segment, tail.segment_bytes),
            None => {
                self.sync()?;
                self.has_new_files = true;
                // A compressed message of the old formats has the offset of its last record.
                match header.magic < 2 && header.is_compressed() {
                    true => (self.partition.end_offset, 0),
                    false => (header.offset, 0),
                }
            }
        };
        let file = match &mut self.file {
            Some(file) => file,
            empty => {
                let path = segment_path(self.dir, segment);
                let file = OpenOptions::new().append(true).create(true).open(path)?;
                empty.insert(BufWriter::with_capacity(BUFFER_BYTES, file))
            }
        };
        file.write_all(batch.bytes)?;
        let partition = &mut self.partition;
        partition.bytes += batch.bytes.len() as u64;
        partition.end_offset = header.next_offset();
        partition.tail = Some(Tail {
            segment,
            segment_bytes: segment_bytes + batch.bytes.len() as u64,
            next_offset: header.next_offset(),
            leader_epoch: header.leader_epoch,
            timestamp: header.max_timestamp,
            crc: header.crc,
        });
        let open = &mut partition.open_transactions;
        if header.is_control() {
            open.remove(&header.producer_id);
        } else if header.is_transactional() {
            open.insert(header.producer_id, header.producer_epoch);
        }
        Ok(())
    }

    /// Continues at `offset`, as the leader has deleted the records before it.
    pub(super) fn skip_to(&mut self, offset: i64) -> Result<(), Failure> {
        // The markers of open transactions may be among those records. A later one must not commit them.
        for marker in self.abort_markers().map_err(error_at(self.dir))? {
            match Batch::first(&marker) {
                Ok(Some(batch)) if batch.header.offset < offset => self.append(&batch)?,
                _ => break,
            }
        }
        if self.partition.tail.is_none() {
            self.partition.start_offset = offset;
        }
        self.partition.end_offset = offset;
        Ok(())
    }

    fn abort_markers(&self) -> io::Result<Vec<Vec<u8>>> {
        let Some(tail) = self.partition.tail else {
            return Ok(Vec::new());
        };
        let abort = EndTxnMarker {
            commit: false,
            coordinator_epoch: 0,
        };
        let mut markers = Vec::new();
        let offsets = self.partition.end_offset..;
        for ((id, epoch), offset) in self.partition.open_transactions.iter().zip(offsets) {
            let marker = control_batch(abort, tail.timestamp, *id, *epoch);
            let mut marker = marker.map_err(io::Error::other)?;
            set_base_offset(&mut marker, offset);
            set_leader_epoch(&mut marker, tail.leader_epoch);
            markers.push(marker);
        }
        Ok(markers)
    }

    fn sync(&mut self) -> io::Result<()> {
        match self.file.take() {
            Some(file) => file.into_inner()?.sync_data(),
            None => Ok(()),
        }
    }

    /// Syncs, writes the closing segment, and returns the entry for the manifest.
    pub(super) fn finish(mut self) -> Result<Partition, Failure> {
        self.close().map_err(error_at(self.dir))?;
        Ok(self.partition)
    }

    fn close(&mut self) -> io::Result<()> {
        self.sync()?;
        let markers = self.abort_markers()?.concat();
        let end = self.partition.end_offset;
        if !markers.is_empty() || end > self.partition.tail.map_or(0, |tail| tail.next_offset) {
            self.create(&segment_path(self.dir, end), &markers)?;
        }
        match self.has_new_files {
            true => folders::sync(self.dir),
            false => Ok(()),
        }
    }
}

/// Reads the batches that the manifest counts, one at a time, and checks their checksums.
pub(super) struct Reader {
    /// the next one last
    segments: Vec<(PathBuf, u64)>,
    path: PathBuf,
    file: Option<Take<BufReader<File>>>,
    buffer: Vec<u8>,
}

impl Reader {
    pub(super) fn open(dir: &Path, partition: &Partition) -> Result<Self, Failure> {
        let mut segments = counted_segments(dir, partition).map_err(error_at(dir))?;
        segments.reverse();
        Ok(Self {
            segments,
            path: dir.to_owned(),
            file: None,
            buffer: Vec::new(),
        })
    }

    pub(super) fn next_batch(&mut self) -> Result<Option<Batch<'_>>, Failure> {
        let filled = self.read_batch_bytes();
        if !filled.map_err(error_at(&self.path))? {
            return Ok(None);
        }
        let path = self.path.display();
        let damaged = |why: String| Failure(format!("{path} is damaged: {why}"));
        let batch = Batch::first(&self.buffer).map_err(|why| damaged(why.to_string()))?;
        let batch = batch.ok_or_else(|| damaged("a batch is cut off".to_owned()))?;
        batch.check_crc().map_err(|why| damaged(why.to_string()))?;
        Ok(Some(batch))
    }

    /// Reads the bytes of the next batch. Returns false after the last one.
    fn read_batch_bytes(&mut self) -> io::Result<bool> {
        loop {
            if let Some(file) = self.file.as_mut().filter(|file| file.limit() > 0) {
                self.buffer.clear();
                let prefix = HEADER_PREFIX_V2 as u64;
                file.take(prefix).read_to_end(&mut self.buffer)?;
                if let Ok(Some(size)) = BatchHeader::peek_size(&self.buffer) {
                    let rest = size as u64 - prefix;
                    file.take(rest).read_to_end(&mut self.buffer)?;
                }
                return Ok(true);
            }
            let Some((path, size)) = self.segments.pop() else {
                return Ok(false);
            };
            self.path = path;
            let file = BufReader::with_capacity(BUFFER_BYTES, File::open(&self.path)?);
            self.file = Some(file.take(size));
        }
    }
}
