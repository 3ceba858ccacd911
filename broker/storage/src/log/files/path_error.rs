//! Errors of the system, with the operation and the file that they concern.

use std::io;
use std::path::Path;

#[derive(Debug, thiserror::Error)]
#[error("{0}: {1}")]
struct PathError(String, io::Error);

pub(in crate::log) fn with_path_context(path: &Path, what: &str, error: io::Error) -> io::Error {
    io::Error::new(error.kind(), PathError(format!("{what} {}", path.display()), error))
}

/// Returns the system's number of an error, also if a path was added to it.
pub(crate) fn os_error_of(error: &io::Error) -> Option<i32> {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<PathError>()) {
        Some(PathError(_, cause)) => os_error_of(cause),
        None => error.raw_os_error(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_with_a_path_keeps_its_number() {
        let cause = || io::Error::from_raw_os_error(24);
        let error = with_path_context(Path::new("/a"), "open", cause());
        assert_eq!(error.to_string(), format!("open /a: {}", cause()));
        assert_eq!(os_error_of(&error), Some(24));
    }
}
