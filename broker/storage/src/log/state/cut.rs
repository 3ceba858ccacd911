//! The folder into which segments move when their records are set aside.

use std::io;
use std::path::{Path, PathBuf};

use broker_common::set_aside::Note;

use crate::log::files::file;
use crate::log::segment::Segment;

/// The durable folder of a cut, which waits for the log's segments.
#[derive(Debug)]
pub(in crate::log) struct Prepared {
    pub(in crate::log) dir: PathBuf,
    pub(in crate::log) note: Note,
    /// copy of the part of a segment that stays; it is to be exchanged with that segment
    pub(in crate::log) head: Option<PathBuf>,
    /// base offsets of the segments that move
    pub(in crate::log) whole: Vec<i64>,
    pub(in crate::log) bytes: u64,
}

impl Prepared {
    pub(in crate::log) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(in crate::log) fn head(&self) -> Option<&Path> {
        self.head.as_deref()
    }

    /// Moves the data of a segment into the cut, if it has records of the cut.
    pub(in crate::log) fn take(&self, segment: &Segment) -> io::Result<()> {
        match self.whole.binary_search(&segment.base_offset) {
            Ok(_) => segment.move_data_to(&self.dir),
            Err(_) => Ok(()),
        }
    }

    /// Makes the renames between the log and the cut durable.
    pub(in crate::log) fn sync_renames(&self, log_dir: &Path) -> io::Result<()> {
        if self.whole.is_empty() && self.head.is_none() {
            return Ok(());
        }
        // the limits may have removed the cut already
        file::sync_dir_if_exists(&self.dir)?;
        file::sync_dir(log_dir)
    }
}
