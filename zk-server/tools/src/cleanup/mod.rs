//! `zkCleanup.sh`: removes old snapshots and logs (Java: `PurgeTxnLog`).

use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;

use proto_runtime::process::console::exit_status;
use proto_runtime::{eprintln, println};
use zk_service::store::purge::LEAST_RETAINED;
use zk_service::store::{RealDisk, Store, StoreConfig};

use crate::options::answer_version;
use crate::txnlog::txn_text::medium_date;

const USAGE: &str = "\
Usage:
PurgeTxnLog dataLogDir [snapDir] -n count
\tdataLogDir -- path to the txn log directory
\tsnapDir -- path to the snapshot directory
\tcount -- the number of old snaps/logs you want to keep, value should be greater than or equal to 3";

pub fn main() -> ExitCode {
    let args = proto_runtime::process::console::arguments();
    if answer_version(&args) {
        return ExitCode::SUCCESS;
    }

    let (config, retain) = match read(&args) {
        Ok(asked) => asked,
        Err(message) => {
            if !message.is_empty() {
                eprintln!("{message}");
            }
            println!("{USAGE}");
            return ExitCode::from(1);
        }
    };

    let purged = Store::open(Arc::new(RealDisk), config).and_then(|store| {
        store.purge(retain, &mut |file| {
            let date = medium_date(file.modified_ms);
            println!("Removing file: {date}\t{}", file.path.display());
        })
    });
    match purged {
        Ok(_) => ExitCode::from(exit_status(0)),
        Err(e) => {
            eprintln!("{e}");
            ExitCode::from(1)
        }
    }
}

/// Returns the folders and the number of snapshots to keep. The error is Java's message, which may be empty.
///
/// Arguments are read by position, not by clap: the script puts the folders first, and a word after `-n count` must not
/// become a folder to delete in.
fn read(args: &[String]) -> Result<(StoreConfig, usize), String> {
    let (log_dir, snap_dir, flag, count) = match args {
        [dir, flag, count] => (dir, dir, flag, count),
        [log_dir, snap_dir, flag, count] => (log_dir, snap_dir, flag, count),
        _ => return Err(String::new()),
    };
    for dir in [log_dir, snap_dir] {
        if !Path::new(dir).exists() {
            let shown = std::path::absolute(dir).unwrap_or_else(|_| dir.into());
            return Err(format!("Path '{}' does not exist. ", shown.display()));
        }
    }

    let retain: i32 =
        count.parse().map_err(|_| format!("'{count}' can not be parsed to integer."))?;
    let retain = usize::try_from(retain)
        .ok()
        .filter(|n| *n >= LEAST_RETAINED)
        .ok_or("count should be greater than or equal to 3")?;

    if flag != "-n" {
        return Err(String::new());
    }

    let config = StoreConfig { log_dir: log_dir.into(), ..StoreConfig::new(snap_dir) };
    Ok((config, retain))
}
