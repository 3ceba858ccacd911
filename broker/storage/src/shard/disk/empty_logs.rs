//! Remembers the logs that were set aside before they had any record. Most partitions of `__consumer_offsets` are such logs, and
//! a line costs less than a folder that the operator has to remove. If ZooKeeper gets the topic's id back, the line shows that
//! an empty log is the right one.
//!
//! The file `empty-strays` of a log directory has the line `version 1`, and then the name that each folder would have got.
//! The callers hold the lock for names. A lost line makes the broker refuse the replica, and loses no record.

use std::io;
use std::path::Path;

use crate::log::ops::{self, Op};
use crate::log::{checkpoint, file};

const FILE: &str = "empty-strays";
const HEADER: &str = "version 1\n";

/// A larger file loses the older half of its lines.
const MAX_FILE_BYTES: u64 = 256 << 10;

fn read_names(log_dir: &Path) -> io::Result<Vec<String>> {
    let bytes = file::read_if_exists(&log_dir.join(FILE))?.unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let lines = text.strip_prefix(HEADER).unwrap_or_default().lines();
    Ok(lines.map(str::to_owned).collect())
}

fn write_names(log_dir: &Path, names: &[String]) -> io::Result<()> {
    let lines: String = names.iter().map(|name| format!("{name}\n")).collect();
    file::write_atomically(&log_dir.join(FILE), format!("{HEADER}{lines}").as_bytes())
}

/// Records that the folder with this name would be empty.
pub(in crate::shard) fn add(log_dir: &Path, stray_name: &str) -> io::Result<()> {
    let path = log_dir.join(FILE);
    let bytes = path.metadata().map_or(0, |found| found.len());
    if bytes == 0 || bytes > MAX_FILE_BYTES {
        let names = read_names(log_dir)?;
        write_names(log_dir, &names[names.len() / 2..])?;
    }

    let file = ops::open_to_append(&path)?;
    Op::Write(&file, format!("{stray_name}\n").as_bytes()).run()
}

/// Turns the line with this name into its folder. Returns whether there was such a line.
pub(in crate::shard) fn recreate(
    log_dir: &Path,
    stray_name: &str,
    topic_id: &str,
) -> io::Result<bool> {
    let mut names = read_names(log_dir)?;
    if !names.iter().any(|name| name == stray_name) {
        return Ok(false);
    }

    // The line goes first: once the log has records, it would be false.
    names.retain(|name| name != stray_name);
    write_names(log_dir, &names)?;

    let folder = log_dir.join(stray_name);
    file::create_dir(&folder)?;
    checkpoint::write_partition_metadata(&folder, topic_id)?;
    Ok(true)
}
