//! Reads what a folder in a log directory contains, without changing it. The broker decides by these facts whether a
//! folder is a log, whose log it is, and whether another folder has its records too.
//!
//! - A copy is removed only if it is empty, or if its source is usable and has the copy's last batch. Offsets alone prove
//!   nothing, because a partition that started empty may have grown past the copy. The same test decides about the old folder
//!   after a crash.
//! - The broker knows its folders by the names that it has listed or given, and not by asking whether a path exists. So a file
//!   system that ignores case cannot lead `Orders` to the folder of `orders`. A folder with a partition's name and only foreign
//!   files is not loaded.

use std::fs;
use std::io::{self, BufReader, Read, Seek, SeekFrom};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::checkpoint::parse_lines;
use broker_common::recover_orders::Extent;

use crate::log::{checkpoint, file, ops};

const EPOCHS_FILE: &str = "leader-epoch-checkpoint";
const TOPIC_ID_FILE: &str = "partition.metadata";

/// Facts about the log that this broker stores under a partition's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredLog {
    pub folder: PathBuf,
    /// `None` if no controller has given it an id, or if a power cut has damaged the file
    pub topic_id: Option<String>,
    pub latest_epoch: Option<LeaderEpoch>,
}

impl StoredLog {
    pub(in crate::shard) fn read(folder: PathBuf) -> io::Result<Self> {
        let epochs = file::read_if_exists(&folder.join(EPOCHS_FILE))?.unwrap_or_default();
        let epochs = parse_lines(&epochs, |fields| fields.first()?.parse().ok().map(LeaderEpoch));
        let latest_epoch = epochs.unwrap_or_default().into_iter().max();
        Ok(Self { topic_id: read_topic_id(&folder)?, folder, latest_epoch })
    }
}

fn read_topic_id(folder: &Path) -> io::Result<Option<String>> {
    Ok(checkpoint::read_partition_metadata(folder)?.unwrap_or_default())
}

/// Returns the offset that a deletion or a move has saved in a log's folder, or 0.
pub(in crate::shard) fn read_saved(folder: &Path, name: &str) -> io::Result<i64> {
    let offsets = checkpoint::read_offsets(folder, name)?.unwrap_or_default();
    Ok(offsets.into_values().next().unwrap_or(0))
}

/// Splits the name of a segment's file into its base offset and its extension.
fn parse_segment_name(name: &str) -> Option<(i64, &str)> {
    let (base, extension) = name.split_once('.')?;
    let is_padded = base.len() == 20 && base.bytes().all(|byte| byte.is_ascii_digit());
    if !is_padded {
        return None;
    }
    Some((base.parse().ok()?, extension))
}

/// Whether a folder with a partition's name is a log. A user's `photos-1` has such a name too, and loading it would
/// remove its `*.tmp` files. An empty segment proves nothing, as earlier versions created one in any such folder.
pub(in crate::shard) fn is_log(folder: &Path) -> io::Result<bool> {
    if folder.join(TOPIC_ID_FILE).exists() || folder.join(EPOCHS_FILE).exists() {
        return Ok(true);
    }

    let is_of_log = |name: &str| {
        parse_segment_name(name).is_some()
            || [TOPIC_ID_FILE, EPOCHS_FILE].iter().any(|file| name.starts_with(file))
    };
    for entry in ops::read_dir(folder)? {
        if !entry?.file_name().to_str().is_some_and(is_of_log) {
            return has_records(folder);
        }
    }
    Ok(true)
}

/// Lists the data files of a log with their base offsets, oldest first.
fn list_segments(folder: &Path) -> io::Result<Vec<(i64, PathBuf)>> {
    let names = file::list(folder, false)?;
    let segments = names.iter().filter_map(|name| match parse_segment_name(name)? {
        (base, "log") => Some((base, folder.join(name))),
        _ => None,
    });
    Ok(segments.collect())
}

pub(in crate::shard) fn has_records(folder: &Path) -> io::Result<bool> {
    for (_, path) in list_segments(folder)? {
        if fs::metadata(path)?.len() > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a log has never had a record, and its folder has nothing but the files of such a log.
pub(in crate::shard) fn is_unused(folder: &Path) -> io::Result<bool> {
    for entry in ops::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let is_blank = match parse_segment_name(&name) {
            Some((0, "index" | "timeindex")) => true,
            Some((0, _)) => entry.metadata()?.len() == 0,
            _ => [TOPIC_ID_FILE, EPOCHS_FILE].contains(&&*name),
        };
        if !is_blank {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Reads the offsets of a log that is not open.
pub(in crate::shard) fn read_extent(folder: &Path) -> io::Result<Extent> {
    let segments = list_segments(folder)?;
    let base_of = |segment: Option<&(i64, PathBuf)>| segment.map_or(0, |(base, _)| *base);
    let start = base_of(segments.first());
    let mut extent = Extent { start, end: base_of(segments.last()), epoch: -1 };

    for (base, path) in segments.iter().rev() {
        if let Some(last) = find_last_batch_by_index(path, *base)? {
            extent.end = extent.end.max(last.last_offset.saturating_add(1));
            extent.epoch = last.epoch();
            break;
        }
    }
    Ok(extent)
}

/// Returns the last batch of a segment. The index spares the read of the whole segment, unless a crash has left it wrong.
fn find_last_batch_by_index(segment: &Path, base: i64) -> io::Result<Option<BatchStart>> {
    let Some((offset, position)) = read_last_indexed(segment, base)? else {
        return find_last_batch_of(segment);
    };

    let mut last = None;
    let mut is_index_right = false;
    visit_batches_from(segment, position, |batch| {
        is_index_right |= batch.last_offset == offset;
        last = Some(batch);
        ControlFlow::Continue(())
    })?;

    if is_index_right { Ok(last) } else { find_last_batch_of(segment) }
}

/// Returns the offset and the position of the last entry in the index of a segment.
fn read_last_indexed(segment: &Path, base: i64) -> io::Result<Option<(i64, u64)>> {
    let index = file::read_if_exists(&segment.with_extension("index"))?.unwrap_or_default();
    let mut entries = index.as_chunks::<8>().0.iter().copied();
    let last = entries.rfind(|entry| *entry != [0; 8]).map(u64::from_be_bytes);
    Ok(last.map(|entry| (base.saturating_add((entry >> 32) as i64), entry & 0xffff_ffff)))
}

/// The start of a batch. In every format, `rest` includes the checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BatchStart {
    offset: i64,
    rest: [u8; 9],
    last_offset: i64,
}

impl BatchStart {
    /// Whether the batch has the format of Kafka 0.11 and later.
    fn is_v2(&self) -> bool {
        self.rest[4] >= 2
    }

    fn epoch(&self) -> i32 {
        let [a, b, c, d, ..] = self.rest;
        if self.is_v2() { i32::from_be_bytes([a, b, c, d]) } else { -1 }
    }
}

/// Visits the batches of a data file, up to the first one that is not complete.
fn visit_batches(path: &Path, visit: impl FnMut(BatchStart) -> ControlFlow<()>) -> io::Result<()> {
    visit_batches_from(path, 0, visit)
}

fn visit_batches_from(
    path: &Path,
    position: u64,
    mut visit: impl FnMut(BatchStart) -> ControlFlow<()>,
) -> io::Result<()> {
    const OFFSET_AND_LENGTH_BYTES: u64 = 12;
    const ATTRIBUTES_AND_DELTA_BYTES: i64 = 6;

    let mut file = ops::open(path)?;
    let mut left = file.metadata()?.len().saturating_sub(position);
    file.seek(SeekFrom::Start(position))?;
    let mut reader = BufReader::new(file);
    let mut offset = [0; 8];
    let mut length = [0; 4];
    let mut rest = [0; 9];

    while left >= OFFSET_AND_LENGTH_BYTES + rest.len() as u64 {
        reader.read_exact(&mut offset)?;
        reader.read_exact(&mut length)?;
        reader.read_exact(&mut rest)?;
        let length = u32::from_be_bytes(length);
        let mut unread = i64::from(length) - rest.len() as i64;
        if unread < 0 {
            break;
        }
        let Some(after) = left.checked_sub(OFFSET_AND_LENGTH_BYTES + u64::from(length)) else {
            break;
        };

        // In the older formats, the offset is that of the last record.
        let offset = i64::from_be_bytes(offset);
        let mut batch = BatchStart { offset, rest, last_offset: offset };
        if batch.is_v2() && unread >= ATTRIBUTES_AND_DELTA_BYTES {
            let mut fields = [0; ATTRIBUTES_AND_DELTA_BYTES as usize];
            reader.read_exact(&mut fields)?;
            let [_, _, delta @ ..] = fields;
            batch.last_offset = offset.saturating_add(i32::from_be_bytes(delta).into());
            unread -= ATTRIBUTES_AND_DELTA_BYTES;
        }

        if visit(batch).is_break() {
            break;
        }
        reader.seek_relative(unread)?;
        left = after;
    }
    Ok(())
}

fn find_last_batch_of(segment: &Path) -> io::Result<Option<BatchStart>> {
    let mut last = None;
    visit_batches(segment, |batch| {
        last = Some(batch);
        ControlFlow::Continue(())
    })?;
    Ok(last)
}

fn find_last_batch(folder: &Path) -> io::Result<Option<BatchStart>> {
    for (_, path) in list_segments(folder)?.iter().rev() {
        if let Some(last) = find_last_batch_of(path)? {
            return Ok(Some(last));
        }
    }
    Ok(None)
}

pub(in crate::shard) fn is_of_other_topic(log: &Path, copy: &Path) -> io::Result<bool> {
    Ok(read_topic_id(log)?.zip(read_topic_id(copy)?).is_some_and(|(one, other)| one != other))
}

/// Whether the log in `log` makes `copy` needless: it has the last batch of `copy`, or starts after it. A log that was
/// created again, or that comes from an older disk, has another batch at that offset or none. Reads up to two segments.
///
/// Records before the first segment of `log` count as deleted, even if their files were lost.
pub(in crate::shard) fn has_records_of(log: &Path, copy: &Path) -> io::Result<bool> {
    let Some(last) = find_last_batch(copy)? else {
        return Ok(!has_records(copy)?);
    };
    if is_of_other_topic(log, copy)? {
        return Ok(false);
    }

    let segments = list_segments(log)?;
    let Some((_, path)) = segments.iter().rfind(|(base, _)| *base <= last.offset) else {
        return Ok(!segments.is_empty());
    };

    let mut is_found = false;
    visit_batches(path, |batch| {
        is_found = batch == last;
        if batch.offset < last.offset { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(is_found)
}
