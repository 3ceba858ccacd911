//! Moves the data of a node's voter out of its log directory. The target may be on another disk, so the data is copied, compared,
//! and only then removed.
#![allow(clippy::disallowed_methods, reason = "a driver: copies and removes files")]

use std::fmt;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use broker_common::config::node::Node;
use broker_common::node::{self, quorum_dir};
use kafka_record_tools::errors::Failure;
use proto_runtime::process::folders;

use super::taken_error;
use crate::storage::to_failure;

/// The folder of the snapshots and transaction logs.
const TRANSACTIONS: &str = "version-2";
const MYID: &str = "myid";
/// The files that only a voter reads. They stay behind, because some have its secrets.
const VOTER_FILES: [&str; 7] = [
    ".lock",
    "initial-users.json",
    "membership",
    MYID,
    "security.properties",
    "voter-ids",
    "zoo.cfg",
];

/// Returns ZooKeeper's `dataDir` in the folder of `--to`.
pub(super) fn data_dir(target: &Path) -> PathBuf {
    target.join("zookeeper")
}

pub(super) struct QuorumData {
    source: PathBuf,
    /// the copy until it is complete
    partial: PathBuf,
    copy: PathBuf,
}

impl QuorumData {
    pub(super) fn new(node: &Node, target: &Path) -> Self {
        let copy = data_dir(target);
        Self { source: quorum_dir(node), partial: copy.with_extension("partial"), copy }
    }

    /// Checks that the data exists, and that its new place is free.
    pub(super) fn check(&self, has_begun: bool) -> Result<(), Failure> {
        let taken =
            [&self.copy, &self.partial].into_iter().find(|path| path.is_symlink() || path.exists());
        if let (Some(path), false) = (taken, has_begun) {
            return Err(taken_error(path));
        }

        let holder = if self.copy.exists() { &self.copy } else { &self.source };
        if !holder.join(TRANSACTIONS).is_dir() {
            return Err(Failure(format!(
                "{} has no data, so ZooKeeper would begin empty: mount its disk, or start a new node once before you convert it.",
                holder.display()
            )));
        }
        Ok(())
    }

    pub(super) fn move_out(&self, server_id: usize) -> Result<(), Failure> {
        let failed = |error: io::Error| {
            let source = self.source.display();
            Failure(format!("{source} cannot be moved to {}: {error}", self.copy.display()))
        };

        if !self.copy.exists() {
            self.copy_to_partial().map_err(failed)?;
            let myid = format!("{server_id}\n");
            node::write_public(&self.partial.join(MYID), &myid).map_err(to_failure)?;
            fs::rename(&self.partial, &self.copy).map_err(failed)?;
        }
        sync_parent(&self.copy).map_err(failed)?;

        if self.source.try_exists().map_err(failed)? {
            self.remove_source().map_err(failed)?;
        }
        sync_parent(&self.source).map_err(failed)
    }

    /// Returns the folders and files to keep, relative to the source. A folder is listed before its content.
    fn list_source(&self) -> io::Result<Vec<PathBuf>> {
        let mut found = Vec::new();
        let mut folders = vec![PathBuf::new()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(self.source.join(&folder))? {
                let name = folder.join(entry?.file_name());
                if VOTER_FILES.iter().any(|own| name == Path::new(own)) {
                    continue;
                }
                if self.source.join(&name).is_dir() {
                    folders.push(name.clone());
                }
                found.push(name);
            }
        }
        Ok(found)
    }

    fn copy_to_partial(&self) -> io::Result<()> {
        // The data includes the credentials of SCRAM.
        DirBuilder::new().recursive(true).mode(0o700).create(&self.partial)?;

        let names = self.list_source()?;
        for name in &names {
            let from = self.source.join(name);
            if from.is_dir() {
                fs::create_dir_all(self.partial.join(name))?;
            } else {
                // Premise: this folder did not exist when the conversion began, so it has only unfinished copies.
                fs::copy(from, self.partial.join(name)).map_err(|error| about(name, &error))?;
            }
        }
        for name in &names {
            File::open(self.partial.join(name))?.sync_all()?;
        }
        folders::sync(&self.partial)
    }

    fn remove_source(&self) -> io::Result<()> {
        // Premise: the copy has each file that is left, byte for byte.
        for name in self.list_source()? {
            let own = self.source.join(&name);
            let is_kept = own.is_dir()
                || has_same_bytes(&own, &self.copy.join(&name))
                    .map_err(|error| about(&name, &error))?;
            if !is_kept {
                return Err(about(&name, &"the copy differs, so both are kept"));
            }
        }
        fs::remove_dir_all(&self.source)
    }
}

impl fmt::Display for QuorumData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "Move the quorum's data from {} to {}.",
            self.source.display(),
            self.copy.display()
        )
    }
}

fn about(name: &Path, why: &dyn fmt::Display) -> io::Error {
    io::Error::other(format!("{}: {why}", name.display()))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), folders::sync)
}

fn has_same_bytes(one: &Path, other: &Path) -> io::Result<bool> {
    if one.metadata()?.len() != other.metadata()?.len() {
        return Ok(false);
    }

    let mut one = BufReader::new(File::open(one)?);
    let mut other = File::open(other)?;
    let mut piece = Vec::new();
    loop {
        let expected = one.fill_buf()?;
        if expected.is_empty() {
            return Ok(true);
        }

        piece.resize(expected.len(), 0);
        other.read_exact(&mut piece)?;
        if piece != expected {
            return Ok(false);
        }
        one.consume(piece.len());
    }
}
