//! The parts of pages that follow from the code or from the benchmark's rounds. `TEST_WRITE_PAGES=1` writes them again.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: reads the repository")]

use std::fs;

use bench::pages;
use bench::report::Report;
use broker_common::config::def::VersionSpan;
use broker_common::config::keys::broker_keys;
use harness::proc::repo_root;

const KEYS_PAGE: &str = "docs/reference/keys.md";
const KEYS_HEADER: &str = "| key | file | default | meaning |\n| --- | --- | --- | --- |\n";

/// Returns the table of the keys that Apache's servers do not have.
fn table_of_our_keys() -> String {
    let mut of_zookeeper = Vec::new();
    for key in zk_service::config::keys::all().filter(|key| key.since == "none") {
        of_zookeeper.push(key_row(key.name, "zoo.cfg", key.default, key.doc));
    }
    of_zookeeper.sort();

    let mut of_broker = Vec::new();
    for key in broker_keys().filter(|key| key.age == VersionSpan::Ours) {
        let default = key.default.unwrap_or_default();
        of_broker.push(key_row(key.name, "server.properties", default, key.doc));
    }
    of_broker.sort();

    let rows: String = of_zookeeper.into_iter().chain(of_broker).map(|(_, row)| row).collect();
    format!("{KEYS_HEADER}{rows}")
}

/// Returns the name by which a row is sorted, and the row.
fn key_row<'a>(name: &'a str, file: &str, default: &str, meaning: &str) -> (&'a str, String) {
    let default = if default.is_empty() { "not set".to_owned() } else { format!("`{default}`") };
    (name, format!("| `{name}` | `{file}` | {default} | {meaning} |\n"))
}

#[test]
fn pages_are_up_to_date() {
    let root = repo_root();
    let read = |path: &str| fs::read_to_string(root.join(path)).unwrap();

    let report = Report::from_csv(&read(pages::CSV)).unwrap();
    let mut files = pages::render(root, &report).unwrap().to_vec();
    let keys = pages::with_sections(root, KEYS_PAGE, &[("keys", table_of_our_keys())]).unwrap();
    files.push((KEYS_PAGE, keys));
    files.retain(|(path, text)| read(path) != *text);

    let may_write = std::env::var_os("TEST_WRITE_PAGES").is_some();
    for (path, text) in files {
        assert!(may_write, "run this test with TEST_WRITE_PAGES=1 to update {path}");
        fs::write(root.join(path), text).unwrap();
    }
}
