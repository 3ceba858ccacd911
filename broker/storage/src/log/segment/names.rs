//! Reads the names of segments, and names new ones so that they can replace others. Mirrors `replaceSegments` of Java's `LocalLog`.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use super::{CLEANED, SWAP, Segment, file_name};
use crate::log::files::file;

/// The end of the name of an empty file. While it exists, a start of either broker discards the `.swap` files from its offset on.
pub(in crate::log) const SWAP_GUARD: &str = ".guard.cleaned";

/// Gives new segments the suffix `.swap`. After a crash, a start takes either all of them or none.
pub(in crate::log) fn name_as_swaps(dir: &Path, segments: &mut [Segment]) -> io::Result<()> {
    // The files of a compacted segment guard each other, until the last one has its new name.
    if segments.len() == 1 && segments[0].has_suffix(CLEANED) {
        return segments[0].rename(SWAP);
    }

    let guard = dir.join(file_name(segments[0].base_offset, SWAP_GUARD));
    file::write_plain(&guard, b"")?;
    file::sync_dir(dir)?;
    segments.iter_mut().try_for_each(|segment| segment.rename(SWAP))?;
    file::sync_dir(dir)?;

    file::remove_if_exists(&guard)?;
    file::sync_dir(dir)
}

/// Base offset in a segment file's name.
pub(in crate::log) fn base_offset_of(name: &str) -> Option<i64> {
    name.split_once('.')?.0.parse().ok()
}

/// Returns the base offsets of the data files among `names`.
pub(in crate::log) fn segment_bases(names: &[String]) -> BTreeSet<i64> {
    let data_files = names.iter().filter(|name| name.ends_with(".log"));
    data_files.filter_map(|name| base_offset_of(name)).collect()
}
