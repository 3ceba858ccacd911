//! The user of a service, and the files that it cannot read. The server's check has the rights of the doctor's user instead.
#![allow(clippy::disallowed_methods, reason = "reads modes of files, and groups of a user")]

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use proto_runtime::process::proc::ProcessDir;

use super::certificates::Stores;
use super::facts::{ConfigFile, Unreadable};
use crate::tool::process::ServerProcess;

const READ: u32 = 0o4;
const ENTER: u32 = 0o1;

pub(super) struct ServiceUser {
    id: u32,
    groups: Vec<u32>,
}

impl ServiceUser {
    /// Returns the user of the running server, or else the owner of its data.
    pub(super) fn find(file: &ConfigFile, server: Option<&ServerProcess>) -> Option<Self> {
        let owner = || Some(Path::new(&file.data_folders().first()?.1).metadata().ok()?.uid());
        let id = server.map(|server| server.user).or_else(owner)?;
        let of_user = describe_user("-G", id).unwrap_or_default();
        let mut groups: Vec<u32> = of_user.split_whitespace().flat_map(str::parse).collect();

        // A unit may add groups to those of the user.
        if let Some(server) = server
            && let Ok(status) = ProcessDir::of(server.pid).status()
        {
            groups.extend([status.rgid, status.egid, status.sgid, status.fgid]);
            groups.extend(status.groups);
        }
        Some(Self { id, groups })
    }

    /// Whether this user may have files and variables that the doctor cannot read.
    pub(super) fn is_other(&self) -> bool {
        ![0, self.id].contains(&rustix::process::geteuid().as_raw())
    }

    /// Returns the settings and the stores that this user cannot read, or the folders that hide them.
    pub(super) fn find_unreadable(&self, file: &ConfigFile, stores: &[Stores]) -> Vec<Unreadable> {
        let own = Path::new(&file.path);
        let next_to =
            ["logging.yaml", "java.env", "zookeeper-env.sh"].map(|name| own.with_file_name(name));
        let named = stores.iter().flat_map(|(settings, _)| settings.files().cloned());
        let named = named.chain(file.value("dynamicConfigFile").map(PathBuf::from));
        let paths = named.filter(|path| path.is_absolute()).chain(next_to).chain([own.to_owned()]);
        let closed = paths.filter_map(|path| {
            let path = path.canonicalize().ok()?;
            let folder = path.ancestors().skip(1).find(|folder| self.is_denied(folder, ENTER));
            folder.or(self.is_denied(&path, READ).then_some(&*path)).map(Path::to_owned)
        });

        let describe = |path: PathBuf| Unreadable {
            path: path.display().to_string(),
            is_folder: path.is_dir(),
            user: describe_user("-nu", self.id).unwrap_or_else(|| self.id.to_string()),
        };
        closed.collect::<BTreeSet<_>>().into_iter().map(describe).collect()
    }

    /// A file with an access control list is not judged.
    fn is_denied(&self, path: &Path, right: u32) -> bool {
        let Ok(found) = path.metadata() else {
            return false;
        };
        let shift = match (found.uid() == self.id, self.groups.contains(&found.gid())) {
            (true, _) => 6,
            (_, true) => 3,
            _ => 0,
        };
        let has_list =
            || rustix::fs::getxattr(path, "system.posix_acl_access", &mut [0_u8; 0]).is_ok();
        self.id != 0 && found.mode() >> shift & right == 0 && !has_list()
    }
}

fn describe_user(option: &str, id: u32) -> Option<String> {
    let output = Command::new("id").args([option, &id.to_string()]).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
