//! Starts `zk-server`, which lies next to this program, under this program's name. So the tools share one large program: it
//! is built once, and takes its place on a memory card once.
#![allow(clippy::print_stderr, reason = "a command line tool")]

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, ExitCode};

/// Returns only if the program cannot be started.
pub(crate) fn run() -> ExitCode {
    let own = std::env::current_exe().unwrap_or_default();
    let server = own.with_file_name("zk-server");
    let mut command = Command::new(&server);
    if let Some(name) = own.file_name() {
        command.arg0(Path::new(name));
    }
    let error = command.args(std::env::args_os().skip(1)).exec();
    eprintln!("{}: {error}. Install it again next to {}", server.display(), own.display());
    ExitCode::FAILURE
}
