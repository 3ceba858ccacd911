//! Records that a broker has cut from a log and has kept. The broker writes them, and the doctor and `kafka-backup` read them.
//!
//! A cut is a folder `set-aside/NUMBER` in the folder of its partition. Apache's brokers ignore folders there. It has a note,
//! and data files in the format of segments. A file that recovery has left (`*.damaged`) counts as a cut too.
#![allow(clippy::disallowed_methods, reason = "reads the folders of partitions")]

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use proto::records::{Batch, BatchHeader, V2_OVERHEAD};

use crate::names::TopicPartition;

/// Name of the folder that has the cuts of a partition.
pub const FOLDER: &str = "set-aside";
/// Name of a cut's [`Note`].
pub const NOTE_FILE: &str = "note";
/// Name of the file with [`Cut::kept_ms`].
pub const KEPT_FILE: &str = "kept-ms";
/// End of the names of the files that recovery leaves.
pub const DAMAGED: &str = ".damaged";
/// [`Cut::reason`] of the files that a repair has replaced.
pub const REPAIR_REASON: &str = "a repair has replaced their damaged file";
/// The [`Cut::reason`] of records that a user may have deleted on purpose.
pub const LEADERS_START_REASON: &str = "the leader had deleted them";

const READ_BYTES: usize = 64 << 10;
/// A larger size in a header is damage.
const MAX_BATCH_BYTES: usize = 512 << 20;

/// The reason why records have left their log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Cause {
    /// The leader's log ended before them, or had other records.
    #[default]
    Truncation,
    /// The leader's log started after them, and this replica's retention would have kept them.
    LeadersStart,
    /// A repair has replaced their damaged file.
    Repair,
}

impl Cause {
    /// Returns its line in a note. Earlier versions ignore that line.
    fn line(self) -> &'static str {
        match self {
            Self::Truncation => "",
            Self::LeadersStart => "cause=leaders-start\n",
            Self::Repair => "cause=repair\n",
        }
    }
}

/// Description of a cut, written before the log changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Note {
    /// the files may also have earlier records, which were not cut
    pub first_offset: i64,
    pub end_offset: i64,
    /// as this replica knew it; it may have been higher. It includes the records that the replica has acknowledged alone
    pub high_watermark: i64,
    pub time_ms: i64,
    pub cause: Cause,
}

impl Note {
    pub fn is_committed(&self) -> bool {
        self.first_offset < self.high_watermark
    }

    pub fn to_text(&self) -> String {
        let Self { first_offset, end_offset, high_watermark, time_ms, cause } = self;
        let cause = cause.line();
        format!(
            "version=1\nfirst.offset={first_offset}\nend.offset={end_offset}\nhigh.watermark={high_watermark}\ntime.ms={time_ms}\n{cause}"
        )
    }

    fn parse(text: &str) -> Option<Self> {
        let value = |key: &str| {
            let mut lines = text.lines().filter_map(|line| line.split_once('='));
            lines.find(|(name, _)| *name == key)?.1.parse::<i64>().ok()
        };
        if value("version")? != 1 || !text.ends_with('\n') {
            return None;
        }

        let causes = [Cause::LeadersStart, Cause::Repair];
        let cause = causes.into_iter().find(|cause| text.contains(cause.line()));
        Some(Self {
            cause: cause.unwrap_or_default(),
            first_offset: value("first.offset")?,
            end_offset: value("end.offset")?,
            high_watermark: value("high.watermark")?,
            time_ms: value("time.ms")?,
        })
    }
}

/// Records that were removed from a log together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// its folder, or the file that recovery has left
    pub path: PathBuf,
    /// grows with each cut of a partition; `None` for a file that recovery has left
    pub number: Option<u64>,
    /// `None` if there is none, or it cannot be read
    pub note: Option<Note>,
    pub time_ms: i64,
    /// time that a broker has run with it, as last written
    pub kept_ms: u64,
    /// data files, in the order of their offsets
    pub files: Vec<PathBuf>,
    pub bytes: u64,
}

impl Cut {
    /// Whether it may have committed records. A cut without a note may.
    pub fn is_committed(&self) -> bool {
        self.note.is_none_or(|note| note.is_committed())
    }

    /// Returns why the records were cut, as a clause.
    pub fn reason(&self) -> &'static str {
        if self.number.is_none() {
            return "a start found the log damaged";
        }
        match self.cause() {
            Cause::Truncation => "the leader did not have them",
            Cause::LeadersStart => LEADERS_START_REASON,
            Cause::Repair => REPAIR_REASON,
        }
    }

    pub fn cause(&self) -> Cause {
        self.note.map(|note| note.cause).unwrap_or_default()
    }

    /// Returns `offsets 5 to 9`.
    pub fn describe_offsets(&self) -> String {
        match self.note {
            Some(note) => format!("offsets {} to {}", note.first_offset, note.end_offset - 1),
            None => "unknown offsets".to_owned(),
        }
    }

    pub fn batches(&self) -> CutReader {
        CutReader {
            files: self.files.iter().rev().cloned().collect(),
            first_offset: self.note.map_or(0, |note| note.first_offset),
            ..CutReader::default()
        }
    }
}

/// Returns the entries of a folder, sorted. A folder that does not exist has none.
fn entries(dir: &Path) -> io::Result<Vec<(String, PathBuf)>> {
    let in_dir = |e: io::Error| io::Error::new(e.kind(), format!("list {}: {e}", dir.display()));
    let listed = match fs::read_dir(dir) {
        Err(e) if matches!(e.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        listed => listed.map_err(in_dir)?,
    };

    let mut found = Vec::new();
    for entry in listed {
        let entry = entry.map_err(in_dir)?;
        found.extend(entry.file_name().into_string().ok().map(|name| (name, entry.path())));
    }

    found.sort();
    Ok(found)
}

fn modified_ms(path: &Path) -> i64 {
    path.metadata().map_or(0, |found| found.mtime().saturating_mul(1000))
}

/// Returns the numbers and folders of a partition's cuts, the oldest first.
pub fn numbered_folders(partition_dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let all = entries(&partition_dir.join(FOLDER))?.into_iter();
    let mut found: Vec<_> = all.filter_map(|(name, at)| Some((name.parse().ok()?, at))).collect();
    found.sort();
    Ok(found)
}

/// Describes the cut that is this folder, or this file of recovery.
pub fn read_cut(path: &Path) -> io::Result<Cut> {
    let (number, files) = if path.is_file() {
        (None, vec![path.to_owned()])
    } else {
        let number = path.file_name().and_then(|name| name.to_str()?.parse().ok());
        let data = entries(path)?.into_iter().filter(|(name, _)| name.ends_with(".log"));
        (number.or(Some(0)), data.map(|(_, file)| file).collect())
    };

    let text = |name| fs::read_to_string(path.join(name)).unwrap_or_default();
    let note = Note::parse(&text(NOTE_FILE));
    Ok(Cut {
        path: path.to_owned(),
        number,
        note,
        time_ms: note.map_or_else(|| modified_ms(path), |note| note.time_ms),
        kept_ms: text(KEPT_FILE).trim_end().parse().unwrap_or(0),
        bytes: files.iter().filter_map(|file| Some(file.metadata().ok()?.len())).sum(),
        files,
    })
}

/// Returns the cuts that truncations have left in the folder of a partition, the oldest first.
pub fn list_truncations(partition_dir: &Path) -> io::Result<Vec<Cut>> {
    numbered_folders(partition_dir)?.iter().map(|(_, path)| read_cut(path)).collect()
}

/// Returns all that the folder of a partition has set aside: by truncations, and then by recovery.
pub fn list(partition_dir: &Path) -> io::Result<Vec<Cut>> {
    let mut cuts = list_truncations(partition_dir)?;
    for (name, path) in entries(partition_dir)? {
        if name.ends_with(DAMAGED) {
            cuts.extend(Some(read_cut(&path)?).filter(|cut| cut.bytes > 0));
        }
    }
    Ok(cuts)
}

/// Returns the partition that has a folder of this name. Deleted logs and copies have other names.
pub fn partition_of(folder_name: &str) -> Option<TopicPartition> {
    let (topic, index) = folder_name.rsplit_once('-')?;
    Some(TopicPartition::new(topic, index.parse().ok()?))
        .filter(TopicPartition::is_valid_folder_name)
}

/// Returns the partitions of a log directory with their folders.
pub fn partition_folders(log_dir: &Path) -> io::Result<Vec<(TopicPartition, PathBuf)>> {
    let all = entries(log_dir)?.into_iter();
    Ok(all.filter_map(|(name, path)| Some((partition_of(&name)?, path))).collect())
}

/// Reads the sound batches of a cut in their order, and skips damage.
#[derive(Debug, Default)]
pub struct CutReader {
    /// the next one last
    files: Vec<PathBuf>,
    first_offset: i64,
    /// with its size
    file: Option<(File, u64)>,
    position: u64,
    /// bytes of the file from `buffer_at` on
    buffer: Vec<u8>,
    buffer_at: u64,
    skipped_bytes: u64,
}

impl CutReader {
    /// Bytes so far that were not part of a sound batch.
    pub fn skipped_bytes(&self) -> u64 {
        self.skipped_bytes
    }

    pub fn next_batch(&mut self) -> io::Result<Option<Batch<'_>>> {
        loop {
            let size = self.file.as_ref().map_or(0, |(_, size)| *size);
            if self.position >= size {
                let Some(path) = self.files.pop() else {
                    return Ok(None);
                };
                let file = File::open(path)?;
                let size = file.metadata()?.len();
                self.file = Some((file, size));
                self.position = 0;
                self.buffer_at = 0;
                self.buffer.clear();
                continue;
            }

            let Some(header) = self.read_sound_header(size - self.position)? else {
                self.position += 1;
                self.skipped_bytes += 1;
                continue;
            };

            let start = (self.position - self.buffer_at) as usize;
            self.position += header.size as u64;
            if header.last_offset() >= self.first_offset {
                return Ok(Some(Batch { header, bytes: &self.buffer[start..start + header.size] }));
            }
        }
    }

    /// Returns the header at the position if a sound batch begins there. The batch is then in the buffer.
    fn read_sound_header(&mut self, left: u64) -> io::Result<Option<BatchHeader>> {
        let Ok(Some(header)) = BatchHeader::parse(self.fill(V2_OVERHEAD, left)?) else {
            return Ok(None);
        };

        // This is asked at each byte of damage, so the header rules out most before a checksum is computed.
        let is_plausible = (0..1 << 48).contains(&header.offset)
            && header.size <= MAX_BATCH_BYTES
            && header.size as u64 <= left
            && header.compression().is_ok();
        if !is_plausible {
            return Ok(None);
        }

        let bytes = &self.fill(header.size, left)?[..header.size];
        Ok((Batch { header, bytes }.computed_crc() == header.crc).then_some(header))
    }

    /// Returns at least `need` bytes from the position on, or all that are `left`.
    fn fill(&mut self, need: usize, left: u64) -> io::Result<&[u8]> {
        let buffer_end = self.buffer_at + self.buffer.len() as u64;
        let is_missing = self.position + left.min(need as u64) > buffer_end;
        if let (true, Some((file, _))) = (is_missing, &self.file) {
            self.buffer.resize(left.min(need.max(READ_BYTES) as u64) as usize, 0);
            self.buffer_at = self.position;
            file.read_exact_at(&mut self.buffer, self.position)?;
        }
        Ok(&self.buffer[(self.position - self.buffer_at) as usize..])
    }
}
