//! `zkBackup.sh`: backs up a running server, shows its znodes at a past moment, and restores them. Apache's has no
//! such tool.
//!
//! | file | what it is |
//! | --- | --- |
//! | `arguments` | the command line |
//! | `error` | the errors of a run |
//! | `moment` | times as people type them |
//! | `server` | the server of a `zoo.cfg`, or the voter of a Kafka node |
//! | `show` | get, ls, diff, history, export |
//! | `restore` | the connection and the messages of a subtree's restore |
//! | `plan` | the differences between the past and the ensemble |
//! | `execute` | the writes of a plan |
//! | `kafka` | the znodes that Kafka's brokers own, and their notifications |

mod arguments;
mod error;
mod execute;
pub mod files;
mod kafka;
mod moment;
mod plan;
mod restore;
mod server;
mod show;

use std::io;
use std::path::Path;
use std::process::ExitCode;

use jiff::Timestamp;
use nix::sys::stat::{Mode, umask};
use proto_runtime::format::local_time::system_zone;
use proto_runtime::process::progress;

use crate::backup::files::{
    DataDirRestore, Folders, Moment, Past, Scope, Verified, back_up, check_source, format_time,
    verify,
};
use arguments::{Action, Options, UsageError};
use error::{DATA_DIR_ADVICE, ToolError};
use server::Server;
use zk_service::net::environment::own_version;
use zk_service::store::facade::VERSION_DIR;

pub use arguments::command;

const INVALID_INVOCATION: u8 = 2;

pub fn run(args: &[String]) -> ExitCode {
    let now = Timestamp::now().to_zoned_datetime(system_zone().clone());
    let (action, options) = match arguments::parse(args, &now) {
        Ok(parsed) => parsed,
        Err(UsageError::Clap(error)) => {
            // The reader may be gone.
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { INVALID_INVOCATION } else { 0 });
        }
        Err(error) => {
            err!("{error}\nzkBackup.sh --help lists the options.");
            return ExitCode::from(INVALID_INVOCATION);
        }
    };

    match execute(action, &options) {
        Ok(()) => ExitCode::from(proto_runtime::process::console::exit_status(0)),
        Err(error) => {
            err!("{error}");
            ExitCode::from(error.exit_code())
        }
    }
}

fn execute(action: Action, options: &Options) -> Result<(), ToolError> {
    let advice = match &action {
        Action::Version => {
            out!("{}", own_version());
            return Ok(());
        }
        Action::BackUp { .. } => {
            "The backup keeps what earlier runs have written. Run the same command again to complete this run."
        }
        _ => "Nothing was changed. Run the same command to begin again.",
    };

    progress::start(advice).map_err(ToolError::Signals)?;
    let source = source_folders(options)?;
    if source.set_aside_snapshot().is_some() {
        if !matches!(action, Action::Show(..) | Action::Restore(_)) {
            return Err(ToolError::SetAsideIsNoBackup);
        }
    } else if options.from.is_some() && !matches!(action, Action::Verify | Action::RestoreDataDir) {
        print_notes(&check_source(&source)?);
    }

    match action {
        Action::Version => Ok(()),
        Action::BackUp { to, keep } => copy(&source, &to, keep),
        Action::Show(view, path) => {
            let mut out = io::BufWriter::new(io::stdout().lock());
            show::print(&source, options.at, view, &path, &mut out)
        }
        Action::Restore(path) => {
            let past = load_existing(&source, options.at, &path, usize::MAX)?;
            restore::run(&source, &past, &path, options)
        }
        Action::Verify => verify_and_report(&source).map(drop),
        Action::RestoreDataDir => restore_data_dir(&source, options),
    }
}

fn print_notes(notes: &[String]) {
    for note in notes {
        err!("{note}");
    }
}

fn source_folders(options: &Options) -> Result<Folders, ToolError> {
    if let Some(dir) = &options.from {
        return Ok(Folders::new(dir, dir));
    }
    let config = Server::find(options)?.folders("Name the folder with --from DIR")?;
    Ok(Folders::new(&config.data_dir, &config.log_dir))
}

/// Loads `root` and `levels` levels below it. Fails if the znode did not exist at that moment.
fn load_existing(
    folders: &Folders,
    at: Option<Moment>,
    root: &str,
    levels: usize,
) -> Result<Past, ToolError> {
    let past = Past::load(folders, at.unwrap_or(Moment::End), Scope { root, levels })?;
    if past.get(root).is_none() {
        return Err(ToolError::NoZnode { root: root.to_owned(), moment: past.describe() });
    }
    Ok(past)
}

fn copy(source: &Folders, to: &Path, keep: Option<usize>) -> Result<(), ToolError> {
    // The files have the data of all znodes, whatever their ACLs are.
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
    let to = if to.ends_with(VERSION_DIR) { zk_service::store::cut::folder_of(to) } else { to };
    let copied = back_up(source, to, keep)?;
    print_notes(&copied.notes);
    out!(
        "Added {} snapshot(s) and {} transaction(s) to {}. The backup ends with zxid {:#x}.",
        copied.snapshots,
        copied.transactions,
        to.display(),
        copied.end.0
    );
    // The files of a member that is down look like those of a running one.
    if let Some(time_ms) = copied.end_time_ms {
        out!("The last transaction is of {}.", format_time(time_ms));
    }
    for path in &copied.removed {
        out!("Removed {}", path.display());
    }
    Ok(())
}

fn verify_and_report(backup: &Folders) -> Result<Verified, ToolError> {
    let verified = verify(backup)?;
    print_notes(&verified.notes);
    out!(
        "Verified {} snapshot(s) and {} transaction(s) in {}. The backup ends with zxid {:#x}.",
        verified.snapshots,
        verified.transactions,
        backup.log_dir.display(),
        verified.end.0
    );
    Ok(verified)
}

fn restore_data_dir(backup: &Folders, options: &Options) -> Result<(), ToolError> {
    let config =
        Server::find(options)?.folders("Name the server's configuration with --config DIR")?;
    let verified = verify_and_report(backup)?;
    if let Some(time_ms) = verified.end_time_ms {
        out!(
            "The last transaction is of {}, and the backup itself may be much newer. For a Kafka cluster, this backup must \
             have been made after that of the topics.",
            format_time(time_ms)
        );
    }

    let restore = DataDirRestore::new(backup, &verified, config);
    let files = restore.plan()?.len();
    out!("copy the snapshots to {}", restore.target.snapshot_dir.display());
    out!("copy the logs to {}", restore.target.log_dir.display());
    if !options.is_executing {
        out!("Nothing was changed. Add --execute to copy {files} file(s).");
        return Ok(());
    }

    progress::set_advice(DATA_DIR_ADVICE);
    restore.execute().map_err(ToolError::DataDirIncomplete)?;
    out!("Restored {files} file(s). The server starts with zxid {:#x}.", verified.end.0);
    Ok(())
}
