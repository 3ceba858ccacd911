//! Version of this build. `build.rs` supplies the commit.

/// Full hash of the commit. It is the version number if the sources name no commit.
pub const COMMIT: &str = env!("BUILD_COMMIT");
/// Time of the commit: `2026-12-24 14:30 UTC`.
pub const DATE: &str = env!("BUILD_DATE");

/// Returns the version with its commit, as all programs print it: `1.0.0 (commit 0123456789ab)`.
pub const fn line() -> &'static str {
    env!("BUILD_VERSION")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_has_the_version_and_the_commit() {
        let version = env!("CARGO_PKG_VERSION");
        let expected = if COMMIT == version {
            format!("{version} (unknown commit)")
        } else {
            format!("{version} (commit {})", &COMMIT[..12])
        };
        assert_eq!(line(), expected);
    }
}
