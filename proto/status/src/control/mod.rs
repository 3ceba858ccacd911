//! The decisions of the start and stop scripts, which call a server's program with `--control`.
//!
//! | file | content |
//! | --- | --- |
//! | `process` | the running servers, and the installation of each |
//! | `selection` | the servers that the arguments of a stop script name |
//! | `stop` | `kafka-server-stop.sh` and `zookeeper-server-stop.sh` |
//! | `unit` | the units of systemd |
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a command line tool that reads /proc"
)]

mod process;
mod selection;
mod stop;
mod unit;

use std::path::Path;
use std::process::ExitCode;

use proto_runtime::process::runner::Service;

use crate::tool::deployment;

pub use process::{RunningServer, is_same_file, owner_of};
pub use unit::{DeployedUnit, unit_of_main_process};

/// The first argument of a script's call. Scripts and programs are installed together, so the other arguments may change.
pub const OPTION: &str = "--control";
/// The action that waits for the addresses of a server. The server's own arguments follow it.
pub const AWAIT_ADDRESSES: &str = "await-addresses";

/// Runs an action of Kafka's scripts. The arguments are the action, the folder of the installation, and the script's own.
pub fn run(service: Service, arguments: &[String]) -> ExitCode {
    let is_done = match arguments {
        [action, home] if action == "print-file" => {
            let unit = DeployedUnit::find(service, Path::new(home));
            unit.inspect(|unit| println!("{}", unit.config.display())).is_some()
        }
        [action, home, file] if action == "check-file" => {
            check_file(service, Path::new(home), Path::new(file))
        }
        [action, home, words @ ..] if action == "stop-servers" => {
            stop::stop_servers(service, Path::new(home), words)
        }
        [action, home, file] if action == "start-unit" => {
            let unit = DeployedUnit::with_file(service, Path::new(home), Path::new(file));
            unit.is_some_and(|unit| unit.start())
        }
        _ => {
            eprintln!("{OPTION} is only for the scripts that were installed with this program.");
            false
        }
    };

    if is_done { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Refuses a sample that the machine's server does not use. It would start an empty server on that server's ports.
fn check_file(service: Service, home: &Path, file: &Path) -> bool {
    let Some(unit) = DeployedUnit::find(service, home) else { return true };
    let mut samples = deployment::samples(service).iter();
    let is_sample = samples.any(|sample| is_same_file(file, Path::new(sample)));
    if !is_sample || is_same_file(file, &unit.config) {
        return true;
    }

    eprintln!(
        "Not started: {} is an unused sample. The server of this machine has the file {}",
        file.display(),
        unit.config.display()
    );
    false
}
