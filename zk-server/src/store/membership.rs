//! The file `membership` of a Kafka node's voter: the quorum that its data belongs to, and the key of the sessions' passwords.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use super::error::StoreError;
use super::names::WRITING;
use crate::ids::Membership;

const NAME: &str = "membership";

/// `None` if the file is missing.
pub fn read(data_dir: &Path) -> Result<Option<Membership>, StoreError> {
    let path = data_dir.join(NAME);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(StoreError::io("read", &path))?,
    };
    // The parser's message could quote the key.
    let damaged = |_| io::Error::new(io::ErrorKind::InvalidData, "the file is damaged");
    serde_json::from_slice(&bytes).map_err(damaged).map_err(StoreError::io("read", &path))
}

/// Replaces the file. After a power cut it has the old content or the new one.
pub fn write(data_dir: &Path, membership: &Membership) -> Result<(), StoreError> {
    let path = data_dir.join(NAME);
    let unfinished = data_dir.join(format!("{WRITING}{NAME}"));
    let replace = || {
        let mut options = OpenOptions::new();
        let mut file =
            options.write(true).create(true).truncate(true).mode(0o600).open(&unfinished)?;
        file.write_all(&serde_json::to_vec(membership)?)?;
        file.sync_all()?;
        fs::rename(&unfinished, &path)?;
        File::open(data_dir)?.sync_all()
    };
    replace().map_err(StoreError::io("write to", &path))
}
