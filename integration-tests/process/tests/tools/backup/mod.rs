//! `zkBackup.sh` and `kafka-backup.sh` against running servers, and Apache's servers on what they write.
#![allow(
    clippy::disallowed_methods,
    clippy::unwrap_used,
    reason = "a test with real processes and files"
)]

mod busy;
mod consumers;
mod nights;
mod share_groups;
mod source_damage;
mod topic_faults;
mod topics;
mod znode_damage;
mod znode_files;
mod znode_kafka;
mod znode_restores;
mod znodes;

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use harness::proc::{Finished, binary, run};

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// Runs the program of `zkBackup.sh` on a folder.
fn zk_backup(from: &Path, args: &[&str]) -> Finished {
    let mut command = Command::new(binary("zk-server"));
    command.arg0("zk-backup").arg("--from").arg(from).args(args);
    run(command, b"")
}

#[track_caller]
fn assert_refused(finished: Finished, message: &str) {
    assert!(!finished.status.success() && finished.stderr.contains(message), "{finished:?}");
}

#[track_caller]
fn assert_lines(output: &str, lines: &[&str]) {
    for line in lines {
        assert!(output.contains(line), "no {line:?} in:\n{output}");
    }
}

/// Copies the content of a folder.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    let mut command = Command::new("cp");
    command.arg("-a").arg(from.join(".")).arg(to);
    run(command, b"").success();
}

#[track_caller]
fn assert_private(path: &Path) {
    let mode = fs::metadata(path).unwrap().permissions().mode();
    assert_eq!(mode & 0o077, 0, "{}", path.display());
    for entry in fs::read_dir(path).into_iter().flatten() {
        assert_private(&entry.unwrap().path());
    }
}
