//! A log whose topic id was replaced. It may be that of a deleted topic, so an empty file marks it until it is compared.

use std::io;
use std::path::Path;

use super::Log;
use crate::log::files::error::LogError;
use crate::log::files::file;

const MARKER: &str = "adopted";

impl Log {
    /// Marks the folder of a log. That log may be open, closed or in recovery, so it reads the mark with its next role.
    pub fn mark_adopted(dir: &Path) -> io::Result<()> {
        file::write_plain(&dir.join(MARKER), b"")?;
        file::sync_dir(dir)
    }

    /// Reads the mark for a new role. The log of a member of the ISR is the partition's history, and needs no comparison.
    pub fn load_adoption(&mut self, is_in_isr: bool) -> Result<(), LogError> {
        self.is_adopted = self.state.dir.join(MARKER).try_exists()?;
        if is_in_isr { self.end_adoption() } else { Ok(()) }
    }

    pub fn is_adopted(&self) -> bool {
        self.is_adopted
    }

    /// Removes the mark. If a power cut brings it back, the follower only compares again.
    pub fn end_adoption(&mut self) -> Result<(), LogError> {
        if std::mem::take(&mut self.is_adopted) {
            file::remove_if_exists(&self.state.dir.join(MARKER))?;
        }
        Ok(())
    }
}
