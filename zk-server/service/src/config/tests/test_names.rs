//! Finds the names of tests, which the table of keys refers to.

use std::path::Path;

/// Names of all functions marked `#[test]` of this crate and of the integration tests.
pub(super) fn test_functions() -> Vec<String> {
    tests_in(&["..", "../../integration-tests/process/tests", "../../integration-tests/sim/tests"])
}

/// Names of the tests in these folders and files.
pub(super) fn tests_in(places: &[&str]) -> Vec<String> {
    fn walk(path: &Path, found: &mut Vec<String>) {
        if let Ok(entries) = std::fs::read_dir(path) {
            for entry in entries.flatten() {
                walk(&entry.path(), found);
            }
        } else if path.extension().is_some_and(|ext| ext == "rs") && !of_the_broker(path) {
            let text = std::fs::read_to_string(path).unwrap();
            let mut after_mark = false;
            for line in text.lines().map(str::trim) {
                if let Some(rest) = line.strip_prefix("fn ").filter(|_| after_mark) {
                    found.extend(rest.split('(').next().map(str::to_owned));
                }
                after_mark = line == "#[test]" || after_mark && line.starts_with("#[");
            }
        }
    }
    /// Whether the file belongs to the broker, whose tests may have equal names.
    fn of_the_broker(path: &Path) -> bool {
        let path = path.to_string_lossy();
        let inner = path.rsplit("/tests/").next().unwrap_or_default();
        let of_both =
            ["broker/node/", "broker/secured/", "broker/disk_errors", "broker/tls_stores"];
        let is_shared = of_both.iter().any(|start| inner.starts_with(start));
        (inner.contains("broker") || inner.contains("kafka")) && !is_shared
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    for place in places {
        walk(&root.join(place), &mut found);
    }
    found
}
