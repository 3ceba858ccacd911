//! Ends at a start what a crash has interrupted. Mirrors the handling of `.swap` files in Java's `LogLoader`.

use std::io;
use std::path::{Path, PathBuf};

use broker_common::set_aside::DAMAGED;

use crate::log::files::checkpoint::PARTITION_METADATA;
use crate::log::files::file::{self, Disk};
use crate::log::files::markers::is_sync_note;
use crate::log::segment::damaged_path;
use crate::log::segment::names::base_offset_of;
use crate::log::segment::scan::{ScanError, Scanner};
use crate::log::state::epoch;

fn with_suffix_removed(path: &Path, suffix: &str) -> PathBuf {
    let name = path.to_string_lossy();
    PathBuf::from(name.strip_suffix(suffix).unwrap_or(&name))
}

/// Whether a broker gives this name to a file of a segment, or to a temporary file in the folder of a log.
fn is_own(name: &str) -> bool {
    let whole_files = [epoch::FILE, PARTITION_METADATA];
    name.find('.') == Some(20) && base_offset_of(name).is_some() && !is_sync_note(name)
        || name.strip_suffix(".tmp").is_some_and(|stem| whole_files.contains(&stem))
}

/// Cleans up the deletions (`.deleted`), compactions (`.cleaned`) and swaps (`.swap`) that a crash has interrupted. Returns the
/// names of the remaining files.
pub(in crate::log) fn finish_swaps(dir: &Path) -> io::Result<Vec<String>> {
    let names = file::list(dir, false)?;
    let interrupted = [".deleted", ".cleaned", ".swap", ".tmp"];
    let is_left = |name: &String| is_own(name) && interrupted.iter().any(|end| name.ends_with(end));
    if !names.iter().any(is_left) {
        return Ok(names);
    }

    remove_leftovers(dir, &names)?;

    // The remaining `.swap` files replace their old segments. They are renamed last, so that a start can repeat these steps.
    let names = file::list(dir, false)?;
    let swaps: Vec<&String> = names.iter().filter(|n| is_own(n) && n.ends_with(".swap")).collect();
    let swap_bases: Vec<i64> = swaps
        .iter()
        .filter(|n| n.ends_with(".log.swap"))
        .filter_map(|n| base_offset_of(n))
        .collect();
    remove_replaced_segments(dir, &names, &swap_bases)?;

    for name in swaps {
        let path = dir.join(name);
        file::rename_if_exists(&path, &with_suffix_removed(&path, ".swap"))?;
    }
    file::list(dir, false)
}

/// Removes the files of deleted segments, temporary files, and the output of unfinished compactions.
fn remove_leftovers(dir: &Path, names: &[String]) -> io::Result<()> {
    let first_cleaned =
        names.iter().filter(|n| n.ends_with(".cleaned")).filter_map(|n| base_offset_of(n)).min();

    // The `.cleaned` files go last, because they show a repeated start which swaps are unfinished.
    let mut own: Vec<&String> = names.iter().filter(|name| is_own(name)).collect();
    own.sort_by_key(|name| name.ends_with(".cleaned"));
    for name in own {
        // Premise: a broker gave the file this name. It was deleted before, or its records are still in the segments that it was
        // made of.
        // A swap that follows an unfinished cleaning was never complete (KAFKA-6264).
        let unfinished = name.ends_with(".swap")
            && first_cleaned.is_some_and(|c| base_offset_of(name).is_some_and(|o| o >= c));
        if name.ends_with(".deleted")
            || name.ends_with(".cleaned")
            || unfinished
            || name.ends_with(".tmp")
        {
            file::remove_if_exists(&dir.join(name))?;
        }
    }
    Ok(())
}

/// Removes the segments that the `.swap` segments with these base offsets replace. If a `.swap` file is damaged, the old
/// data files are kept as `.damaged`.
fn remove_replaced_segments(dir: &Path, names: &[String], swap_bases: &[i64]) -> io::Result<()> {
    let (Some(first), Some(last)) = (swap_bases.iter().min(), swap_bases.iter().max()) else {
        return Ok(());
    };

    // Premise: the new segments have all that compaction keeps of the old ones, so each ends in a whole batch.
    let mut end = *last;
    let mut are_whole = true;
    for base in swap_bases {
        let SwapEnd { next_offset, is_whole } = read_swap_end(dir, *base)?;
        end = if is_whole { next_offset } else { next_offset.max(base + 1) };
        are_whole &= is_whole;
    }

    let stays =
        |name: &str| name.ends_with(".swap") || name.ends_with(DAMAGED) || is_sync_note(name);
    for name in names.iter().filter(|name| !stays(name)) {
        let Some(base) = base_offset_of(name).filter(|base| (*first..end).contains(base)) else {
            continue;
        };

        if !are_whole && name.ends_with(".log") {
            let path = dir.join(name);
            let kept = damaged_path(&path, base, 0);
            tracing::error!(
                "The segment that compaction has made of {} is damaged; the former records are kept in {}",
                path.display(),
                kept.display()
            );
            file::rename_if_exists(&path, &kept)?;
        } else {
            tracing::info!("Removing {}, which compaction has replaced", dir.join(name).display());
            file::remove_if_exists(&dir.join(name))?;
        }
    }
    Ok(())
}

/// The end of a `.log.swap` file.
struct SwapEnd {
    /// The offset after the last complete batch.
    next_offset: i64,
    /// No bytes follow that batch.
    is_whole: bool,
}

fn read_swap_end(dir: &Path, base: i64) -> io::Result<SwapEnd> {
    let mut data = file::DataFile::at_path(dir.join(format!("{base:020}.log.swap")))?;
    let mut scanner = Scanner::new(&mut data, 0, Disk::Wait);
    let mut end = base;
    loop {
        match scanner.next_header() {
            Ok(Some((_, header))) => end = header.next_offset(),
            Ok(None) | Err(ScanError::Records(_)) => break,
            Err(ScanError::Io(error)) => return Err(error),
        }
    }

    let position = scanner.position();
    Ok(SwapEnd { next_offset: end, is_whole: position == data.len() })
}
