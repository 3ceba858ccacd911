//! The edits of `deploy.sh` in files as people save them, read back as the servers read them.

use std::fs;
use std::process::Command;

use harness::proc::{repo_root, run};
use proto::java::properties::Properties;

fn edit(text: &str, changes: &str) -> String {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("file"), text).unwrap();
    fs::write(dir.path().join("sample"), "factor=1\nhours=168\n").unwrap();
    let mut command = Command::new("bash");
    command.args(["-euc", ". \"$0\"; edit_properties file keep sample"]);
    command.arg(repo_root().join("scripts/deploy/machine/properties.sh"));
    command.current_dir(dir.path());
    run(command, changes.as_bytes()).success()
}

#[test]
fn edits_keep_each_line_of_the_user() {
    let text = "# mine \\\r\n id : 7\r\nconnect=a,\\\r\n  id=b\r\nfactor 1\nhours=5\nidle=$(x) & \\\\\nold=1\nid=8\nlast=\\";
    let changes = "id=1\nconnect=c:1/&\n?factor=3\n?hours=168\n?new=2\n-old\n-absent\n";
    let edited = edit(text, changes);
    let read = Properties::parse("file", edited.as_bytes()).unwrap();
    for (key, value) in [
        ("id", Some("1")),
        ("connect", Some("c:1/&")),
        ("factor", Some("3")),
        ("hours", Some("5")),
        ("idle", Some("$(x) & \\")),
        ("new", Some("2")),
        ("last", Some("")),
        ("old", None),
    ] {
        assert_eq!(read.value(key), value, "{key} in:\n{edited}");
    }
    for line in text.lines() {
        let is_kept = |own: &str| own == line || own.strip_prefix("# ") == Some(line);
        assert!(edited.lines().any(is_kept), "{line} in:\n{edited}");
    }
    assert_eq!(edit(&edited, changes), edited);
}
