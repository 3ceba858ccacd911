//! Small files that the batches can replace: checkpoints, leader epochs and producer snapshots.
//!
//! Apache's text files have no checksum, and a flipped bit mostly turns a digit into another one. So this broker stores a
//! checksum in an extended attribute. Any other broker replaces the file, and with it the attribute.

use std::io;
use std::path::Path;

use proto::checksum::crc32c;

use super::file;
use super::sectors::is_unreadable;

const CHECKSUM: &str = "user.crc";

/// Replaces a file durably, and notes its checksum.
pub(in crate::log) fn write(path: &Path, contents: &[u8]) -> io::Result<()> {
    file::write_atomically(path, contents)?;
    // Some file systems have no extended attributes.
    let _ = file::set_attribute(path, CHECKSUM, &crc32c(contents).to_be_bytes());
    Ok(())
}

/// Reads a file, if it exists. The inner error says why it is of no use, and is no failure of the disk.
pub(in crate::log) fn read(path: &Path) -> io::Result<Option<Result<Vec<u8>, String>>> {
    let contents = match file::read_if_exists(path) {
        Ok(Some(contents)) => contents,
        Ok(None) => return Ok(None),
        Err(error) if is_unreadable(&error) => return Ok(Some(Err("cannot be read".to_owned()))),
        Err(error) => return Err(error),
    };

    let noted = file::attribute(path, CHECKSUM).map(u32::from_be_bytes);
    if noted.is_some_and(|noted| noted != crc32c(&contents)) {
        return Ok(Some(Err("has changed since the broker wrote it".to_owned())));
    }
    Ok(Some(Ok(contents)))
}
