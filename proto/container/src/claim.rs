//! `claim-folders FOLDER...` gives the data folders to the container's user.
//!
//! Docker creates a missing bind folder as root, and other images leave data of their own users. The images cannot start as
//! root for that: a container without capabilities could not change to the owner of its data. So this program has the
//! set-user-ID bit, and these limits:
//!
//! - It works once in each run of a container. The entry point calls it before the server starts.
//! - It takes only from [`FORMER_OWNERS`], and nothing in the image's system folders.
//! - It follows no link, and enters no other volume.
//! - Below a folder it takes only the data of a server.
#![allow(clippy::disallowed_methods, reason = "a driver: sets the process up")]

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};
use std::process::ExitCode;

use nix::dir::Dir;
use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, AtFlags, OFlag, openat};
use nix::sys::stat::{FileStat, Mode, SFlag, fstat, fstatat, mkdirat};
use nix::unistd::{Gid, Uid, fchown, fchownat};

use crate::mounts::Mounts;

/// Path of this program in the images.
pub const PROGRAM: &str = "/opt/container/claim-folders";

/// Root, and the user of Bitnami's and Debezium's images.
const FORMER_OWNERS: [u32; 2] = [0, 1001];
/// A folder with one of these entries has the data of a server.
const DATA_NAMES: [&str; 3] = ["meta.properties", "version-2", "myid"];
/// Depth of the deepest file of a server below its folder, with a margin.
const MAX_DEPTH: usize = 8;

pub fn main() -> ExitCode {
    if !Uid::effective().is_root() || Uid::current().is_root() || use_up_turn().is_err() {
        return ExitCode::FAILURE;
    }
    let claim = Claim {
        uid: Uid::current(),
        gid: Gid::current(),
        mounts: Mounts::read(),
    };
    let mut code = ExitCode::SUCCESS;
    for folder in std::env::args_os().skip(1) {
        let folder = Path::new(&folder);
        match claim.take_folder(folder) {
            Ok(None) => {}
            Ok(Some(former)) => {
                let (folder, uid) = (folder.display(), claim.uid);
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
    parts.all(|part| matches!(part, Component::Normal(_)))
        && !is_one_of("dev proc sys")
        && !folder.starts_with("/opt/container")
        && folder != Path::new("/opt")
        && (!is_one_of("bin etc lib lib64 root run sbin usr") || mounts.covering(folder).is_some())
}

struct Claim {
    uid: Uid,
    gid: Gid,
    mounts: Mounts,
}

impl Claim {
    /// Creates a missing folder. Returns the former owner, if the folder was there and anything has changed its owner.
    fn take_folder(&self, path: &Path) -> nix::Result<Option<u32>> {
        if !is_allowed(path, &self.mounts) {
            return Err(Errno::EPERM);
        }
        let (mut folder, mut is_new) = (open_folder(AT_FDCWD, OsStr::new("/"))?, false);
        for name in path.iter().skip(1) {
            is_new = mkdirat(&folder, name, Mode::from_bits_truncate(0o755)).is_ok();
            folder = open_folder(&folder, name)?;
        }
        let entries = list(&folder)?;
        let has_data = (entries.iter()).any(|(name, _)| DATA_NAMES.iter().any(|it| name == it));
        let mut former = None;
        if has_data {
            former = self.take_entries(&folder, path, MAX_DEPTH)?;
        }
        let found = fstat(&folder)?;
        if self.is_taken(&found) && !self.can_write(&found) {
            fchown(&folder, Some(self.uid), Some(self.gid))?;
            former = former.or(Some(found.st_uid));
        }
        Ok(former.filter(|_| !is_new))
    }

    /// Takes a folder after its content, so that the next start completes an interrupted one.
    fn take_entries(
        &self,
        folder: &OwnedFd,
        path: &Path,
        depth: usize,
    ) -> nix::Result<Option<u32>> {
        let mut former = None;
        for (name, found) in list(folder)? {
            let path = path.join(&name);
            if !self.is_taken(&found) || self.mounts.is_point(&path) || name == "lost+found" {
                continue;
            }
            match SFlag::from_bits_truncate(found.st_mode) & SFlag::S_IFMT {
                SFlag::S_IFDIR if depth > 0 => {
                    self.take_entries(&open_folder(folder, &name)?, &path, depth - 1)?;
                }
                // A file with a second name may be any file of the volume.
                SFlag::S_IFREG if found.st_nlink == 1 => {}
                _ => continue,
            }
            let (uid, gid) = (Some(self.uid), Some(self.gid));
            fchownat(folder, &*name, uid, gid, AtFlags::AT_SYMLINK_NOFOLLOW)?;
            former = Some(found.st_uid);
        }
        Ok(former)
    }

    fn is_taken(&self, found: &FileStat) -> bool {
        found.st_uid != self.uid.as_raw() && FORMER_OWNERS.contains(&found.st_uid)
    }

    /// Whether the user can create files in a folder of another user, such as `/tmp` or a volume of Kubernetes.
    fn can_write(&self, folder: &FileStat) -> bool {
        let group = Gid::from_raw(folder.st_gid);
        let is_member =
            group == self.gid || nix::unistd::getgroups().is_ok_and(|all| all.contains(&group));
        let bits = if is_member { 0o070 } else { 0o007 };
        folder.st_mode & bits == bits
    }
}

fn open_folder(parent: impl AsFd, name: &OsStr) -> nix::Result<OwnedFd> {
    let flags = OFlag::O_DIRECTORY | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
    openat(parent, name, flags, Mode::empty())
}

fn list(folder: &OwnedFd) -> nix::Result<Vec<(OsString, FileStat)>> {
    let mut entries = Vec::new();
    for entry in Dir::from_fd(open_folder(folder, OsStr::new("."))?)?.iter() {
        let name = OsStr::from_bytes(entry?.file_name().to_bytes()).to_owned();
        if name != "." && name != ".." {
            let found = fstatat(folder, &*name, AtFlags::AT_SYMLINK_NOFOLLOW)?;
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
        for path in "/ data /data/../etc /etc /usr/lib/x /proc/1 /opt /opt/container/x".split(' ') {
            assert!(!allowed(path), "{path}");
        }
    }
}
