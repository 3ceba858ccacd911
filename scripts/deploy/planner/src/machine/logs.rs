//! Measures the broker's logs while it runs. Only the headers after a segment's last index entry are read.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;

use broker_common::recover_orders::deleted_topics::NOTE_PREFIX;
use broker_common::set_aside;
use proto_runtime::process::clock::now_ms;

use super::Host;
use crate::holdings::{Holdings, LogDir, PartitionLog, SegmentSummary};

const INDEX_ENTRY_BYTES: u64 = 8;
/// The positions of fields in a batch. Its length counts from `BODY_AT`.
const LENGTH_AT: u64 = 8;
const BODY_AT: u64 = 12;
const MAGIC_AT: u64 = 16;
const LAST_DELTA_AT: u64 = 23;
const MAX_TIMESTAMP_AT: u64 = 35;

impl Host {
    pub(crate) fn read_holdings(&self) -> Holdings {
        let log_dirs = self.kafka.folders.iter().map(|folder| measure_dir(Path::new(folder)).ok());
        Holdings { stored: self.read_stored_settings(), log_dirs: log_dirs.collect() }
    }
}

/// Returns `None` for a file that the broker has deleted since it was listed.
fn skip_deleted<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

fn measure_dir(folder: &Path) -> io::Result<LogDir> {
    let space = nix::sys::statvfs::statvfs(folder)?;
    let disk_bytes = u128::from(space.blocks()) * u128::from(space.fragment_size());

    let mut has_cut_records = false;
    let mut has_deleted_topics = false;
    let mut logs = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        has_deleted_topics |= name.starts_with(NOTE_PREFIX);
        let Some((topic, index)) = name.rsplit_once('-') else { continue };
        let Ok(index) = index.parse() else { continue };
        if entry.path().is_dir() {
            let cuts = skip_deleted(fs::read_dir(entry.path().join(set_aside::FOLDER)))?;
            has_cut_records |= cuts.is_some_and(|mut entries| entries.next().is_some());

            let segments = skip_deleted(measure_log(&entry.path()))?.unwrap_or_default();
            logs.push(PartitionLog { topic: topic.into(), index, segments });
        }
    }
    Ok(LogDir {
        disk_bytes: u64::try_from(disk_bytes).unwrap_or(u64::MAX),
        logs,
        has_deleted_topics,
        has_cut_records,
    })
}

fn measure_log(folder: &Path) -> io::Result<Vec<SegmentSummary>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let base_offset = name.strip_suffix(".log").and_then(|stem| stem.parse::<i64>().ok());
        files.extend(base_offset.map(|offset| (offset, entry.path())));
    }
    files.sort();

    let mut segments = Vec::new();
    for (base_offset, path) in files {
        segments.extend(skip_deleted(measure_segment(&path, base_offset))?);
    }
    Ok(segments)
}

/// The broker's user may have put a pipe in the place of a file.
fn open(path: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path)
}

fn read_field<const N: usize>(file: &File, position: u64) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact_at(&mut bytes, position)?;
    Ok(bytes)
}

/// Returns the last position in an index that lies in its segment. The index of an active segment may end with zeros.
fn find_last_position(index: &Path, segment_bytes: u64) -> io::Result<u64> {
    let file = open(index)?;
    let mut entries = 0..file.metadata()?.len() / INDEX_ENTRY_BYTES;
    let mut last = 0;
    while !entries.is_empty() {
        let middle = entries.start.midpoint(entries.end);
        let field = read_field(&file, middle * INDEX_ENTRY_BYTES + 4)?;
        let position = u64::from(u32::from_be_bytes(field));
        if (1..segment_bytes).contains(&position) {
            last = position;
            entries.start = middle + 1;
        } else {
            entries.end = middle;
        }
    }
    Ok(last)
}

fn measure_segment(path: &Path, base_offset: i64) -> io::Result<SegmentSummary> {
    let file = open(path)?;
    let metadata = file.metadata()?;
    let mut position =
        find_last_position(&path.with_extension("index"), metadata.len()).unwrap_or(0);

    let mut records = 0;
    let mut newest_ms = 0;
    while position + MAGIC_AT < metadata.len() {
        let length = u32::from_be_bytes(read_field(&file, position + LENGTH_AT)?);
        let end = position + BODY_AT + u64::from(length);
        if length == 0 || end > metadata.len() {
            break;
        }

        // An entry of the older formats begins with its last offset.
        let mut last_offset = i64::from_be_bytes(read_field(&file, position)?);
        if read_field(&file, position + MAGIC_AT)? == [2] {
            let delta = i32::from_be_bytes(read_field(&file, position + LAST_DELTA_AT)?);
            let timestamp = i64::from_be_bytes(read_field(&file, position + MAX_TIMESTAMP_AT)?);
            last_offset = last_offset.saturating_add(delta.into());
            newest_ms = newest_ms.max(timestamp);
        }
        records = last_offset.saturating_sub(base_offset).clamp(0, i32::MAX.into()) + 1;
        position = end;
    }

    if newest_ms == 0 {
        newest_ms = metadata.mtime().saturating_mul(1000);
    }
    Ok(SegmentSummary { bytes: position, records, age_ms: now_ms().saturating_sub(newest_ms) })
}
