//! Extended attributes of files.

use std::io;
use std::path::Path;

/// The extended attribute of a segment that reaches up to the next one. Another format needs another name.
pub(in crate::log) const END_NOTE: &str = "user.end";

/// Sets an extended attribute, without waiting for the disk.
pub(in crate::log) fn set_attribute(path: &Path, name: &str, value: &[u8]) -> io::Result<()> {
    Ok(rustix::fs::setxattr(path, name, value, rustix::fs::XattrFlags::empty())?)
}

pub(in crate::log) fn remove_attribute(path: &Path, name: &str) -> io::Result<()> {
    Ok(rustix::fs::removexattr(path, name)?)
}

/// Returns an extended attribute, if it can be read and has `N` bytes.
pub(in crate::log) fn attribute<const N: usize>(path: &Path, name: &str) -> Option<[u8; N]> {
    let mut value = [0; N];
    (rustix::fs::getxattr(path, name, &mut value[..]) == Ok(N)).then_some(value)
}
