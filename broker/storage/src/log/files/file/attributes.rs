//! Extended attributes of files.

use std::io;
use std::path::Path;

use crate::log::files::ops::Op;

/// The extended attribute of a segment that reaches up to the next one. Another format needs another name.
pub(in crate::log) const END_NOTE: &str = "user.end";

/// Sets an extended attribute, without waiting for the disk.
pub(in crate::log) fn set_attribute(path: &Path, name: &str, value: &[u8]) -> io::Result<()> {
    Op::SetAttribute(path, name, value).run()
}

pub(in crate::log) fn remove_attribute(path: &Path, name: &str) -> io::Result<()> {
    Op::RemoveAttribute(path, name).run()
}

/// Returns an extended attribute, if it can be read and has `N` bytes.
pub(in crate::log) fn attribute<const N: usize>(path: &Path, name: &str) -> Option<[u8; N]> {
    let mut value = [0; N];
    (rustix::fs::getxattr(path, name, &mut value[..]) == Ok(N)).then_some(value)
}

/// Stores numbers as an extended attribute, if the file system has such attributes.
pub(in crate::log) fn set_numbers<const N: usize>(path: &Path, name: &str, numbers: [i64; N]) {
    let _ = set_attribute(path, name, numbers.map(i64::to_be_bytes).as_flattened());
}

/// Returns the numbers of an extended attribute, if it can be read and has `N` of them.
pub(in crate::log) fn numbers<const N: usize>(path: &Path, name: &str) -> Option<[i64; N]> {
    let mut value = [[0; 8]; N];
    let read = rustix::fs::getxattr(path, name, value.as_flattened_mut());
    (read == Ok(8 * N)).then(|| value.map(i64::from_be_bytes))
}
