//! The file `membership` of a Kafka node's voter: the quorum that its data belongs to, and the key of the sessions' passwords.

use std::path::Path;
use std::{fs, io};

use proto_runtime::process::files::{self, Access};

use super::error::StoreError;
use super::names::WRITING;
use crate::ids::Membership;

pub const NAME: &str = "membership";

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
    let replace =
        || files::replace(&path, &unfinished, &serde_json::to_vec(membership)?, Access::Owner);
    replace().map_err(StoreError::io("write to", &path))
}
