//! The libraries of `shims/`, which stand between a program and the system (LD_PRELOAD). Compiled by
//! the test that needs one.
#![allow(clippy::disallowed_methods, reason = "runs the compiler, writes rules")]

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{repo_root, run};

/// Compiles `shims/NAME.rs` into a folder.
#[track_caller]
pub fn shim(name: &str, dir: &Path) -> PathBuf {
    let (command, library) = compiler(name, dir);
    run(command, b"").success();
    library
}

/// Returns the command that compiles a shim, and the library that it writes.
pub(super) fn compiler(name: &str, dir: &Path) -> (Command, PathBuf) {
    let library = dir.join(format!("lib{name}.so"));
    let source = repo_root().join(format!("integration-tests/shims/{name}.rs"));
    let mut command = Command::new("rustc");
    command.args(["--edition", "2024", "--crate-type", "cdylib", "-O", "-o"]);
    command.arg(&library).arg(source);
    (command, library)
}

/// A disk that fails by rules (`shims/bad_disk.rs`).
#[derive(Debug)]
pub struct BadDisk {
    library: PathBuf,
    rules: PathBuf,
}

impl BadDisk {
    /// Everything of it lies in `dir`. It works until it has rules.
    #[track_caller]
    pub fn new(dir: &Path) -> Self {
        Self { library: shim("bad_disk", dir), rules: dir.join("rules") }
    }

    /// The variables of a program whose disk it is.
    pub fn variables(&self) -> [(&str, &Path); 2] {
        [("LD_PRELOAD", &self.library), ("RULES", &self.rules)]
    }

    /// The rules from now on, in place of those before: lines of CALL, ERRNO and a part of the file's path.
    pub fn fail(&self, rules: &[&str]) {
        let text: String = rules.iter().map(|rule| format!("{rule}\n")).collect();
        // as a whole: programs look at it all the time
        let new = self.rules.with_extension("new");
        std::fs::write(&new, text).expect("a file of rules");
        std::fs::rename(&new, &self.rules).expect("a file of rules");
    }

    /// Whether a call was refused by a rule that begins so.
    pub fn has_failed(&self, rule: &str) -> bool {
        let hits = std::fs::read_to_string(self.rules.with_extension("hits"));
        hits.is_ok_and(|hits| hits.lines().any(|line| line.starts_with(rule)))
    }
}
