//! Reads what a folder in a log directory contains, without changing it. The broker decides by these facts whether a
//! folder is a log, whose log it is, and whether another folder has its records too.

use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};

use broker_common::ids::LeaderEpoch;
use broker_common::log_files::checkpoint::parse_lines;

use crate::log::{checkpoint, file};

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
    pub(super) fn read(folder: PathBuf) -> io::Result<Self> {
        let epochs = file::read_if_exists(&folder.join(EPOCHS_FILE))?.unwrap_or_default();
        let epochs = parse_lines(&epochs, |fields| fields.first()?.parse().ok().map(LeaderEpoch));
        let latest_epoch = epochs.unwrap_or_default().into_iter().max();
        Ok(Self { topic_id: read_topic_id(&folder)?, folder, latest_epoch })
    }
}

fn read_topic_id(folder: &Path) -> io::Result<Option<String>> {
    Ok(checkpoint::read_partition_metadata(folder)?.unwrap_or_default())
}

/// Splits the name of a segment's file into its base offset and its extension.
fn parse_segment_name(name: &str) -> Option<(i64, &str)> {
    let (base, extension) = name.split_once('.')?;
    let is_padded = base.len() == 20 && base.bytes().all(|byte| byte.is_ascii_digit());
    Some((base.parse().ok().filter(|_| is_padded)?, extension))
}

/// Whether a folder with a partition's name is a log. A user's `photos-1` has such a name too, and loading it would
/// remove its `*.tmp` files. An empty segment proves nothing, as earlier versions created one in any such folder.
pub(super) fn is_log(folder: &Path) -> io::Result<bool> {
    if folder.join(TOPIC_ID_FILE).exists() || folder.join(EPOCHS_FILE).exists() {
        return Ok(true);
    }
    let is_of_log = |name: &str| {
        parse_segment_name(name).is_some()
            || [TOPIC_ID_FILE, EPOCHS_FILE].iter().any(|file| name.starts_with(file))
    };
    for entry in fs::read_dir(folder)? {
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

pub(super) fn has_records(folder: &Path) -> io::Result<bool> {
    for (_, path) in list_segments(folder)? {
        if fs::metadata(path)?.len() > 0 {
            return Ok(true);
        }
    }
    Ok(false)
}

/// The start of a batch. In every format, `rest` includes the checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BatchStart {
    offset: i64,
    rest: [u8; 9],
}

/// Visits the batches of a data file, up to the first one that is not complete.
fn visit_batches(
    path: &Path,
    mut visit: impl FnMut(BatchStart) -> ControlFlow<()>,
) -> io::Result<()> {
    const OFFSET_AND_LENGTH_BYTES: u64 = 12;
    let file = File::open(path)?;
    let mut left = file.metadata()?.len();
    let mut reader = BufReader::new(file);
    let (mut offset, mut length, mut rest) = ([0; 8], [0; 4], [0; 9]);
    while left >= OFFSET_AND_LENGTH_BYTES + rest.len() as u64 {
        reader.read_exact(&mut offset)?;
        reader.read_exact(&mut length)?;
        reader.read_exact(&mut rest)?;
        let length = u32::from_be_bytes(length);
        let unread = i64::from(length) - rest.len() as i64;
        let after = left.checked_sub(OFFSET_AND_LENGTH_BYTES + u64::from(length));
        let Some(after) = after.filter(|_| unread >= 0) else { break };
        if visit(BatchStart { offset: i64::from_be_bytes(offset), rest }).is_break() {
            break;
        }
        reader.seek_relative(unread)?;
        left = after;
    }
    Ok(())
}

fn find_last_batch(folder: &Path) -> io::Result<Option<BatchStart>> {
    let mut last = None;
    for (_, path) in list_segments(folder)?.iter().rev() {
        visit_batches(path, |batch| {
            last = Some(batch);
            ControlFlow::Continue(())
        })?;
        if last.is_some() {
            break;
        }
    }
    Ok(last)
}

/// Whether the log in `log` makes `copy` needless: it has the last batch of `copy`, or starts after it. A log that was
/// created again, or that comes from an older disk, has another batch at that offset or none. Reads up to two segments.
pub(super) fn has_records_of(log: &Path, copy: &Path) -> io::Result<bool> {
    let Some(last) = find_last_batch(copy)? else {
        return Ok(!has_records(copy)?);
    };
    if read_topic_id(log)?.zip(read_topic_id(copy)?).is_some_and(|(one, other)| one != other) {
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
