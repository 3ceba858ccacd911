//! The parts of URLs that lists of revoked certificates and identity providers share.

use std::path::PathBuf;

/// The path in the text after `file:`.
pub(crate) fn path_of_file_url(rest: &str) -> PathBuf {
    let path = percent_encoding::percent_decode_str(rest).decode_utf8_lossy();
    let local = path.strip_prefix("//localhost").filter(|path| path.starts_with('/'));
    local.or(path.strip_prefix("//")).unwrap_or(&path).into()
}
