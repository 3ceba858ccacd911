//! `zkBackup.sh`: backs up a running server, shows its znodes at a past moment, and restores them. Apache's has no
//! such tool.
//!
//! | file | what it is |
//! | --- | --- |
//! | `arguments` | the command line |
//! | `moment` | times as people type them |
//! | `show` | get, ls, diff, history, export |
//! | `restore` | the plan of a restore, and its execution |

mod arguments;
mod moment;
mod restore;
mod show;

use std::io;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use jiff::Zoned;
use nix::sys::stat::{Mode, umask};

use super::fail::Failure;
use crate::config;
use crate::store::backup::{BackupError, Folders, Moment, Past, Scope, back_up};
use crate::store::facade::VERSION_DIR;
use crate::store::{RealDisk, Store, StoreConfig};
use arguments::{Action, Options, USAGE};

const INVALID_INVOCATION: u8 = 2;

impl From<BackupError> for Failure {
    fn from(error: BackupError) -> Self {
        Self::new(error.to_string())
    }
}

pub fn run(args: &[String]) -> ExitCode {
    let (action, options) = match arguments::parse(args, &Zoned::now()) {
        Ok(parsed) => parsed,
        Err(why) => {
            err!("{why}\nzkBackup.sh --help lists the options.");
            return ExitCode::from(INVALID_INVOCATION);
        }
    };
    match execute(action, &options) {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            err!("{}", failure.message);
            ExitCode::from(u8::try_from(failure.code).unwrap_or(1))
        }
    }
}

fn execute(action: Action, options: &Options) -> Result<(), Failure> {
    match action {
        Action::Help => {
            out!("{USAGE}");
            Ok(())
        }
        Action::BackUp { to, keep } => copy(&source_folders(options)?, Path::new(&to), keep),
        Action::Show(view, path) => {
            let mut out = io::BufWriter::new(io::stdout().lock());
            show::print(&source_folders(options)?, options.at, view, &path, &mut out)
        }
        Action::Restore(path) => {
            let past = load_existing(&source_folders(options)?, options.at, &path, usize::MAX)?;
            restore::run(&past, &path, options)
        }
    }
}

/// Reads a key of the server's `zoo.cfg`.
fn configured_value(options: &Options, key: &str) -> Result<Option<String>, Failure> {
    let Some(file) = &options.zoo_cfg else {
        return Ok(None);
    };
    let value = config::read_value(Path::new(file), key);
    let value = value.map_err(|error| Failure::new(error.to_string()))?;
    Ok(value.filter(|value| !value.is_empty()))
}

fn source_folders(options: &Options) -> Result<Folders, Failure> {
    if let Some(dir) = &options.from {
        return Ok(Folders::new(Path::new(dir), Path::new(dir)));
    }
    let data_dir = configured_value(options, "dataDir")?;
    let data_dir = data_dir
        .ok_or_else(|| Failure::new("zoo.cfg has no dataDir. Name the folder with --from DIR"))?;
    let log_dir = configured_value(options, "dataLogDir")?;
    let log_dir = log_dir.as_ref().unwrap_or(&data_dir);
    Ok(Folders::new(Path::new(&data_dir), Path::new(log_dir)))
}

/// Loads `root` and `levels` levels below it. Fails if the znode did not exist at that moment.
fn load_existing(
    folders: &Folders,
    at: Option<Moment>,
    root: &str,
    levels: usize,
) -> Result<Past, Failure> {
    let past = Past::load(folders, at.unwrap_or(Moment::End), Scope { root, levels })?;
    if past.get(root).is_none() {
        return Err(Failure::new(format!(
            "{root} does not exist at {}. The command \"history {root}\" lists its changes, and --at chooses the moment",
            past.describe()
        )));
    }
    Ok(past)
}

fn copy(source: &Folders, to: &Path, keep: Option<usize>) -> Result<(), Failure> {
    // The files have the data of all znodes, whatever their ACLs are.
    umask(Mode::S_IRWXG | Mode::S_IRWXO);
    let to = match to.ends_with(VERSION_DIR) {
        true => crate::store::cut::folder_of(to),
        false => to,
    };
    let copied = back_up(source, to)?;
    for note in &copied.notes {
        err!("{note}");
    }
    out!(
        "Added {} snapshot(s) and {} transaction(s) to {}. The backup ends with zxid {:#x}.",
        copied.snapshots,
        copied.transactions,
        to.display(),
        copied.end.0
    );
    if let Some(count) = keep {
        let store = Store::open(Arc::new(RealDisk), StoreConfig::new(to));
        let purged = store.and_then(|store| {
            store.purge(count, &mut |file| out!("Removed {}", file.path.display()))
        });
        purged.map_err(BackupError::from)?;
    }
    Ok(())
}
