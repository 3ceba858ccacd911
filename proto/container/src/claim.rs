//! `claim-folders FOLDER...` gives the data folders to the container's user.
//!
//! Docker creates a missing bind folder as root, and other images leave data of their own users. The images cannot start as
//! root for that: a container without capabilities could not change to the owner of its data. So this program has the
//! set-user-ID bit, and these limits:
//!
//! - It works once in each run of a container. The entry point uses that turn before it starts the server.
//! - It takes only from [`FORMER_OWNERS`], and nothing in the image's system folders.
//! - It follows no link, and enters no other volume.
//! - It takes a folder only if that has the data of a server, or else no visible file. In the image's own files a folder
//!   without data must be empty.
//! - Below a folder it takes only the data of a server, and only what the user can read already.
#![allow(clippy::disallowed_methods, reason = "a driver: sets the process up")]

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};
use std::process::ExitCode;

use rustix::fs::{
    AtFlags, CWD, Dir, FileType, Mode, OFlags, Stat, chownat, fchown, fstat, mkdirat, openat,
    statat,
};
use rustix::io::{Errno, Result};
use rustix::process::{Gid, Uid, geteuid, getgid, getgroups, getuid};

use crate::mounts::Mounts;

/// Path of this program in the images.
pub const PROGRAM: &str = "/opt/container/claim-folders";

/// Root, and the user of Bitnami's and Debezium's images.
const FORMER_OWNERS: [u32; 2] = [0, 1001];
/// The entries that ZooKeeper has in a folder, which other programs may share. A broker shares its folder with none.
const ZOOKEEPER_NAMES: &str =
    "version-2 myid conf initialize zookeeper_server.pid .why-history .why-history.1";
const READ: u32 = 4;
const WRITE: u32 = 2;
const ENTER: u32 = 1;
/// Depth of the deepest file of a server below its folder, with a margin.
const MAX_DEPTH: usize = 8;

pub fn main() -> ExitCode {
    if !geteuid().is_root() || getuid().is_root() || use_up_turn().is_err() {
        return ExitCode::FAILURE;
    }
    let claim = Claim {
        uid: getuid(),
        gid: getgid(),
        groups: getgroups().unwrap_or_default(),
        mounts: Mounts::read(),
    };
    let mut code = ExitCode::SUCCESS;
    for folder in std::env::args_os().skip(1) {
        let folder = Path::new(&folder);
        match claim.take_folder(folder) {
            Ok(None) => {}
            Ok(Some(former)) => {
                let (folder, uid) = (folder.display(), claim.uid.as_raw());
                let note =
                    format!("The user {uid} has taken over {folder} from the user {former}.");
                let _ = writeln!(io::stdout(), "{note}");
            }
            Err(_) => code = ExitCode::FAILURE,
        }
    }
    code
}

/// Fails if the program has run since process 1 started. Only root can remove the file that records a run.
fn use_up_turn() -> io::Result<()> {
    let status = fs::read("/proc/1/stat")?;
    let status = String::from_utf8_lossy(&status);
    let after_name = status.rsplit(')').next().unwrap_or_default();
    let started = after_name.split_whitespace().nth(19);
    let started = started.ok_or(io::ErrorKind::InvalidData)?;
    File::create_new(format!("/dev/shm/.folders-claimed-{started}")).map(drop)
}

/// Whether a path may be a data folder.
fn is_allowed(folder: &Path, mounts: &Mounts) -> bool {
    let mut parts = folder.components();
    let (Some(Component::RootDir), Some(Component::Normal(top))) = (parts.next(), parts.next())
    else {
        return false;
    };
    let is_one_of = |names: &str| names.split(' ').any(|name| top == name);
    // A new folder named `version-2` would make the one above it look like data.
    parts.all(|part| matches!(part, Component::Normal(name) if name != "version-2"))
        && !is_one_of("dev proc sys version-2")
        && !folder.starts_with("/opt/container")
        && (!is_one_of("bin etc lib lib64 root run sbin usr") || mounts.covering(folder).is_some())
}

struct Claim {
    uid: Uid,
    gid: Gid,
    groups: Vec<Gid>,
    mounts: Mounts,
}

impl Claim {
    /// Creates a missing folder. Returns the former owner, if the folder was there and anything has changed its owner.
    fn take_folder(&self, path: &Path) -> Result<Option<u32>> {
        if !is_allowed(path, &self.mounts) {
            return Err(Errno::PERM);
        }
        let (mut folder, mut is_new) = (open_folder(CWD, OsStr::new("/"))?, false);
        for name in path.iter().skip(1) {
            is_new = mkdirat(&folder, name, Mode::from_raw_mode(0o755)).is_ok();
            folder = open_folder(&folder, name)?;
        }
        let mut entries = list(&folder)?;
        let has = |wanted: &str, kind| {
            entries.iter().any(|(name, found)| name == wanted && kind_of(found) == kind)
        };
        let is_of_broker = has("meta.properties", FileType::RegularFile);
        let has_data = is_of_broker
            || has("version-2", FileType::Directory)
            || has("myid", FileType::RegularFile);
        // Docker also creates the bind folders of other services, which may be inside this one.
        let is_on_volume = self.mounts.covering(path).is_some();
        let is_unused = entries.iter().all(|(name, found)| {
            is_on_volume
                && (kind_of(found) == FileType::Directory || name.as_bytes().starts_with(b"."))
        });
        // Premise: the folder whose owner changes holds this server's data, or nothing.
        if !has_data && !is_unused {
            return Err(Errno::NOTEMPTY);
        }
        entries.retain(|(name, _)| {
            is_of_broker || has_data && ZOOKEEPER_NAMES.split(' ').any(|own| name == own)
        });
        let mut former = self.take_entries(&folder, path, entries, MAX_DEPTH)?;
        let found = fstat(&folder)?;
        // The user may have the rights without being the owner, as in `/tmp` or on a volume of Kubernetes.
        if self.is_taken(&found) && !self.has_access(&found, READ | WRITE | ENTER) {
            fchown(&folder, Some(self.uid), Some(self.gid))?;
            former = former.or(Some(found.st_uid));
        }
        Ok(former.filter(|_| !is_new))
    }

    /// Also enters the user's own folders, in which another image may have written meanwhile.
    fn take_entries(
        &self,
        folder: &OwnedFd,
        path: &Path,
        entries: Entries,
        depth: usize,
    ) -> Result<Option<u32>> {
        let mut former = None;
        for (name, found) in entries {
            let path = path.join(&name);
            let is_taken = self.is_taken(&found) && self.has_access(&found, READ);
            if !is_taken && found.st_uid != self.uid.as_raw() || self.mounts.is_point(&path) {
                continue;
            }
            match kind_of(&found) {
                FileType::Directory if depth > 0 => {
                    let inner = open_folder(folder, &name)?;
                    former =
                        former.or(self.take_entries(&inner, &path, list(&inner)?, depth - 1)?);
                }
                // A file with a second name may be any file of the volume.
                FileType::RegularFile if found.st_nlink == 1 => {}
                _ => continue,
            }
            if is_taken {
                let (uid, gid) = (Some(self.uid), Some(self.gid));
                chownat(folder, &*name, uid, gid, AtFlags::SYMLINK_NOFOLLOW)?;
                former = Some(found.st_uid);
            }
        }
        Ok(former)
    }

    fn is_taken(&self, found: &Stat) -> bool {
        found.st_uid != self.uid.as_raw() && FORMER_OWNERS.contains(&found.st_uid)
    }

    /// Whether the user has these rights to a file of another user.
    fn has_access(&self, found: &Stat, rights: u32) -> bool {
        let is_member =
            self.groups.iter().chain([&self.gid]).any(|group| group.as_raw() == found.st_gid);
        let granted = found.st_mode >> if is_member { 3 } else { 0 };
        granted & rights == rights
    }
}

type Entries = Vec<(OsString, Stat)>;

fn kind_of(found: &Stat) -> FileType {
    FileType::from_raw_mode(found.st_mode)
}

fn open_folder(parent: impl AsFd, name: &OsStr) -> Result<OwnedFd> {
    let flags = OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    openat(parent, name, flags, Mode::empty())
}

fn list(folder: &OwnedFd) -> Result<Entries> {
    let mut entries = Vec::new();
    for entry in Dir::read_from(folder)? {
        let name = OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned();
        if name != "." && name != ".." {
            let found = statat(folder, &*name, AtFlags::SYMLINK_NOFOLLOW)?;
            entries.push((name, found));
        }
    }
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_folders_are_allowed_only_on_a_volume() {
        let mounts = Mounts::parse(
            "1 0 8:1 /a /usr/local/kafka rw - ext4 d rw\n2 0 0:1 / /proc rw - proc p rw",
        );
        let allowed = |path: &str| is_allowed(Path::new(path), &mounts);
        for path in ["/data", "/var/lib/x", "/opt/kafka/x", "/usr/local/kafka/x"] {
            assert!(allowed(path), "{path}");
        }
        for path in
            "/ data /data/../etc /etc /usr/lib/x /proc/1 /opt/container/x /opt/version-2".split(' ')
        {
            assert!(!allowed(path), "{path}");
        }
    }
}
