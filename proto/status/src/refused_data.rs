//! The note in which a ZooKeeper server tells the doctor why it does not use its data. A server that has ended cannot be asked, and
//! its log may be anywhere. The log has the same text, so a note that cannot be written is no error.
#![allow(clippy::disallowed_methods, reason = "the driver of one small file")]

use std::fs::{self, File};
use std::io::{Read, Write};
use std::path::Path;

const FILE: &str = ".refused-data";
const MAX_BYTES: u64 = 16 << 10;

pub fn write(data_dir: &Path, message: &str) {
    // The former note may be another user's.
    clear(data_dir);
    let message = proto_runtime::logging::without_hidden(message);
    let _ = File::create_new(data_dir.join(FILE)).and_then(|mut file| writeln!(file, "{message}"));
}

pub fn clear(data_dir: &Path) {
    let _ = fs::remove_file(data_dir.join(FILE));
}

pub(crate) fn read(data_dir: &Path) -> Option<String> {
    // The doctor may run as root, and must not print the target of a link.
    let path = data_dir.join(FILE);
    if !path.symlink_metadata().ok()?.is_file() {
        return None;
    }

    let mut text = String::new();
    File::open(path).ok()?.take(MAX_BYTES).read_to_string(&mut text).ok()?;
    text.lines().next().map(str::to_owned)
}
