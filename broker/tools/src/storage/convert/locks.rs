//! The locks of a node's two processes. A conversion holds them, so it refuses a running node.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::Path;

use broker_common::config::node::Node;
use broker_common::node::quorum_dir;
use kafka_record_tools::errors::Failure;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, Flock, FlockArg, fcntl};
use nix::libc;

const LOCK_FILE: &str = ".lock";

/// The locks end when this value is dropped.
pub(super) struct Locks {
    _of_voter: Option<Flock<File>>,
    _of_broker: Vec<File>,
}

/// Creates no file, because a folder without one has no running server.
pub(super) fn take<'a>(
    node: &Node,
    folders: impl Iterator<Item = &'a Path>,
) -> Result<Locks, Failure> {
    let quorum_dir = quorum_dir(node);
    let of_voter =
        open(&quorum_dir)?.map(|file| Flock::lock(file, FlockArg::LockExclusiveNonblock));
    let of_voter = of_voter.transpose().map_err(|(_, errno)| lock_error(&quorum_dir, errno))?;

    // A broker takes the kind of lock that Java takes.
    let whole = libc::flock {
        l_type: libc::F_WRLCK as _,
        l_whence: libc::SEEK_SET as _,
        l_start: 0,
        l_len: 0,
        l_pid: 0,
    };
    let mut of_broker = Vec::new();
    for folder in folders {
        let Some(file) = open(folder)? else { continue };
        fcntl(&file, FcntlArg::F_SETLK(&whole)).map_err(|errno| lock_error(folder, errno))?;
        of_broker.push(file);
    }
    Ok(Locks { _of_voter: of_voter, _of_broker: of_broker })
}

fn open(folder: &Path) -> Result<Option<File>, Failure> {
    let path = folder.join(LOCK_FILE);
    match OpenOptions::new().write(true).open(&path) {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure(format!("{} cannot be opened: {error}", path.display()))),
    }
}

fn lock_error(folder: &Path, errno: Errno) -> Failure {
    let folder = folder.display();
    Failure(match errno {
        Errno::EACCES | Errno::EAGAIN => {
            format!(
                "A running process is using {folder}: stop the node, and wait until it has ended."
            )
        }
        other => format!("{folder} cannot be locked: {other}"),
    })
}
