//! `claim-folders FOLDER...` gives the data folders to the container's user.
//!
//! Docker creates a missing bind folder as root, and other images leave data of their own users. The images cannot start as
//! root for that: a container without capabilities could not change to the owner of its data. So this program has the
//! set-user-ID bit, and these limits:
//!
//! - It works once in each run of a container. The entry point uses that turn before it starts the server.
//! - It takes only from `FORMER_OWNERS`, and only on mounted volumes and in `DATA_FOLDERS`.
//! - It follows no link, enters no other volume, and passes no folder that the user cannot enter.
//! - It takes a folder only if that has the data of a server, or else only folders and `PLACEHOLDERS`. A folder that the
//!   user cannot read must have nothing but data. In the image's own files a folder without data must be empty.
//! - It takes no folder with the metadata log of KRaft.
//! - Below a folder it takes only the data of a server, and only what the user can read already.
#![allow(clippy::disallowed_methods, reason = "a driver: sets the process up")]

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path};
use std::process::ExitCode;

use proto_runtime::process::proc::ProcessDir;
use proto_runtime::process::runner::FIRST_PID;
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
const ZOOKEEPER_NAMES: &str = "version-2 myid conf initialize zookeeper_server.pid kept-certificates \
    failed-logins .why-history .why-history.1 .refused-data";
/// The folders in which the images keep data.
const DATA_FOLDERS: &str = "/data /datalog /var/lib/zookeeper /var/lib/kafka /bitnami /kafka /zookeeper/data /zookeeper/txns \
    /opt/zookeeper/data /opt/zookeeper-3.4.13/data";
/// Hidden entries that tools, file systems and a failed start leave in a folder without data.
const PLACEHOLDERS: &str = ".gitkeep .gitignore .keep .placeholder .DS_Store .snapshot .snapshots .zfs .lock .kafka_cleanshutdown .why-history";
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
                let folder = folder.display();
                let uid = claim.uid.as_raw();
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
    let started = ProcessDir::of(FIRST_PID).stat()?.starttime;
    File::create_new(format!("/dev/shm/.folders-claimed-{started}")).map(drop)
}

/// Whether a path may be a data folder.
fn is_allowed(folder: &Path, mounts: &Mounts) -> bool {
    let mut parts = folder.components();
    let (Some(Component::RootDir), Some(Component::Normal(top))) = (parts.next(), parts.next())
    else {
        return false;
    };
    let is_for_data = DATA_FOLDERS.split(' ').any(|data| folder.starts_with(data));
    // A new folder named `version-2` would make the one above it look like data.
    parts.all(|part| matches!(part, Component::Normal(name) if name != "version-2"))
        && !is_one_of(top, "dev proc sys version-2")
        && !folder.starts_with("/opt/container")
        && (is_for_data || mounts.covering(folder).is_some())
}

fn is_one_of(name: &OsStr, names: &str) -> bool {
    names.split(' ').any(|one| name == one)
}

/// Returns the entries that are a server's data, if their folder may change its owner. The new owner can reach and replace
/// all other entries.
fn select_data(entries: Entries, is_on_volume: bool, is_readable: bool) -> Result<Entries> {
    let has = |wanted: &str, kind| {
        entries.iter().any(|(name, found)| name == wanted && kind_of(found) == kind)
    };
    // No server of these images can use such data, and Apache's broker must still be able to write it.
    if has("__cluster_metadata-0", FileType::Directory) {
        return Err(Errno::NOTEMPTY);
    }

    let is_of_broker = has("meta.properties", FileType::RegularFile);
    let has_data =
        is_of_broker || has("version-2", FileType::Directory) || has("myid", FileType::RegularFile);
    let (data, others): (Entries, Entries) = entries
        .into_iter()
        .partition(|(name, _)| is_of_broker || has_data && is_one_of(name, ZOOKEEPER_NAMES));

    let may_stay = |(name, found): &(OsString, Stat)| {
        let is_harmless = if name.as_bytes().starts_with(b".") {
            is_one_of(name, PLACEHOLDERS)
        } else {
            // Docker also creates the bind folders of other services, which may be inside this one.
            kind_of(found) == FileType::Directory
        };
        (is_readable || name == "lost+found") && (has_data || is_on_volume && is_harmless)
    };
    others.iter().all(may_stay).then_some(data).ok_or(Errno::NOTEMPTY)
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

        let mut folder = open_folder(CWD, OsStr::new("/"))?;
        let mut is_new = false;
        for name in path.iter().skip(1) {
            if !self.owns_or_has_access(&fstat(&folder)?, ENTER) {
                return Err(Errno::ACCESS);
            }
            is_new = mkdirat(&folder, name, Mode::from_raw_mode(0o755)).is_ok();
            folder = open_folder(&folder, name)?;
        }

        let found = fstat(&folder)?;
        let is_on_volume = self.mounts.covering(path).is_some();
        let is_readable = self.owns_or_has_access(&found, READ | ENTER);
        // Premise: the folder whose owner changes holds this server's data, or nothing.
        let entries = select_data(list(&folder)?, is_on_volume, is_readable)?;
        let mut former = self.take_entries(&folder, path, entries, MAX_DEPTH)?;

        // The user may have the rights without being the owner, as in `/tmp` or on a volume of Kubernetes.
        if self.is_taken(&found) && !self.has_access(&found, READ | WRITE | ENTER) {
            fchown(&folder, Some(self.uid), Some(self.gid))?;
            former = former.or(Some(found.st_uid));
        }
        Ok(if is_new { None } else { former })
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
                let uid = Some(self.uid);
                let gid = Some(self.gid);
                chownat(folder, &*name, uid, gid, AtFlags::SYMLINK_NOFOLLOW)?;
                former = Some(found.st_uid);
            }
        }
        Ok(former)
    }

    fn is_taken(&self, found: &Stat) -> bool {
        found.st_uid != self.uid.as_raw() && FORMER_OWNERS.contains(&found.st_uid)
    }

    fn owns_or_has_access(&self, found: &Stat, rights: u32) -> bool {
        found.st_uid == self.uid.as_raw() || self.has_access(found, rights)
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
    use std::fs;

    use super::*;

    #[test]
    fn only_volumes_and_data_folders_are_allowed() {
        let mounts = Mounts::parse(
            "1 0 8:1 /a /usr/local/kafka rw - ext4 d rw\n2 0 0:1 / /proc rw - proc p rw",
        );
        let allowed = |path: &str| is_allowed(Path::new(path), &mounts);
        for path in ["/data", "/var/lib/kafka/x", "/opt/zookeeper/data", "/usr/local/kafka/x"] {
            assert!(allowed(path), "{path}");
        }
        for path in
            "/var/spool/x /var/lib/x /opt/kafka/x /database /data/version-2 / data /data/../etc /etc /usr/lib/x /proc/1 /opt/container/x /opt/version-2".split(' ')
        {
            assert!(!allowed(path), "{path}");
        }
    }

    #[test]
    fn folder_with_private_or_hidden_entries_is_not_taken() {
        // The verdicts for a folder that the user can read, and for one that it cannot.
        for (names, expected) in [
            ("", [true, true]),
            ("lost+found/", [true, true]),
            ("myid version-2/", [true, true]),
            ("meta.properties t-0/", [true, true]),
            ("meta.properties __cluster_metadata-0/", [false, false]),
            ("myid key", [true, false]),
            (".gitkeep other/", [true, false]),
            (".profile", [false, false]),
            (".ssh/", [false, false]),
            ("key", [false, false]),
        ] {
            let dir = tempfile::tempdir().unwrap();
            for name in names.split_whitespace() {
                if name.ends_with('/') {
                    fs::create_dir(dir.path().join(name)).unwrap()
                } else {
                    fs::write(dir.path().join(name), "").unwrap()
                }
            }
            let entries = list(&open_folder(CWD, dir.path().as_os_str()).unwrap()).unwrap();
            let is_taken = |is_readable| select_data(entries.clone(), true, is_readable).is_ok();
            assert_eq!([true, false].map(is_taken), expected, "{names}");
        }
    }

    #[test]
    fn nothing_is_created_in_a_private_folder() {
        let dir = tempfile::tempdir().unwrap();
        let volume = dir.path().canonicalize().unwrap();
        rustix::fs::chmod(&volume, Mode::RWXU).unwrap();
        let mounts = Mounts::parse(&format!("1 0 8:1 /a {} rw - ext4 d rw", volume.display()));
        let uid = Uid::from_raw(getuid().as_raw() + 1);
        let claim = Claim { uid, gid: getgid(), groups: Vec::new(), mounts };
        assert!(claim.take_folder(&volume.join("new")).is_err());
        assert!(!volume.join("new").exists());
    }
}
