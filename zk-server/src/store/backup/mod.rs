//! Reads the files of a running server, or a backup of them, without changing them: the work of `zkBackup.sh`.
//!
//! | module | what it is |
//! | --- | --- |
//! | `transactions` | the records of logs that may still grow |
//! | `copy` | an incremental backup |
//! | `past` | the znodes of a subtree at a moment |

mod copy;
mod past;
mod transactions;

use std::path::{Path, PathBuf};

use super::disk::Disk;
use super::error::StoreError;
use super::facade::VERSION_DIR;
use super::names::{self, LOG, Named, SNAPSHOT};
use super::real::RealDisk;

pub use copy::{Copied, back_up};
pub use past::{Moment, Past, Scope, Znode, format_time, is_within};
pub use transactions::{Transactions, operations};

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{0}")]
    Refused(String),
}

/// The `version-2` folders of a server or of a backup.
#[derive(Debug, Clone)]
pub struct Folders {
    pub snapshot_dir: PathBuf,
    pub log_dir: PathBuf,
}

impl Folders {
    /// Takes `dataDir` and `dataLogDir`, or the `version-2` in them.
    pub fn new(data_dir: &Path, log_dir: &Path) -> Self {
        let inner = |dir: &Path| {
            let below = dir.join(VERSION_DIR);
            if below.is_dir() {
                below
            } else {
                dir.to_owned()
            }
        };
        Self {
            snapshot_dir: inner(data_dir),
            log_dir: inner(log_dir),
        }
    }

    /// Lists the snapshots, oldest first.
    fn snapshots(&self) -> Result<Vec<Named>, StoreError> {
        list(&self.snapshot_dir, SNAPSHOT)
    }

    /// Lists the logs, oldest first.
    fn logs(&self) -> Result<Vec<Named>, StoreError> {
        list(&self.log_dir, LOG)
    }
}

fn list(dir: &Path, prefix: &str) -> Result<Vec<Named>, StoreError> {
    let entries = RealDisk.list(dir).map_err(StoreError::io("list", dir))?;
    Ok(names::sorted_by_zxid(dir, &entries, prefix))
}
