//! The mounts that a machine is set up to have. Data that is created below a bare mount point vanishes when its disk is mounted.
#![allow(clippy::disallowed_methods, reason = "reads the tables of mounts")]

use std::path::{Path, PathBuf};

use super::proc::ProcessDir;

fn unescape(point: &str) -> PathBuf {
    point.replace("\\040", " ").into()
}

/// Resolves the links in the part of a path that exists.
fn resolve(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    path.ancestors()
        .find_map(|top| Some(top.canonicalize().ok()?.join(path.strip_prefix(top).ok()?)))
}

/// Returns a point above `folder` that `/etc/fstab` lists, and at which nothing is mounted.
pub fn find_absent_mount(folder: &Path) -> Option<PathBuf> {
    let fstab = std::fs::read_to_string("/etc/fstab").ok()?;
    let mounts = ProcessDir::own().mounts().ok()?;
    let mounted = mounts.iter().map(|mount| unescape(&mount.mount_point.to_string_lossy()));
    find_absent(&fstab, &Vec::from_iter(mounted), &resolve(folder)?)
}

fn find_absent(fstab: &str, mounted: &[PathBuf], folder: &Path) -> Option<PathBuf> {
    let lines = fstab.lines().filter(|line| !line.trim_start().starts_with('#'));
    let points = lines.filter_map(|line| line.split_whitespace().nth(1)).map(unescape);
    let below_root = points.filter(|point| point.is_absolute() && point.parent().is_some());
    let mut above =
        below_root.filter_map(|point| resolve(&point)).filter(|point| folder.starts_with(point));

    // A mount further down has the folder, whatever is absent above it.
    let is_covered =
        |point: &Path| mounted.iter().any(|at| at.starts_with(point) && folder.starts_with(at));
    above.find(|point| !is_covered(point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_listed_mount_above_the_folder_is_missed() {
        let fstab = "/dev/a / ext4\n/swap none swap\n# /dev/b /none/old ext4\nUUID=c /none/my\\040ssd/ ext4 nofail\n";
        for (folder, mounted, absent) in [
            ("/none/my ssd/zk", "/", Some("/none/my ssd")),
            ("/none/my ssd/zk", "/none/my ssd", None),
            ("/none/my ssd/zk", "/none/my ssd/zk", None),
            ("/none/my ssd2/zk", "/", None),
            ("/none/old/zk", "/", None),
        ] {
            let found = find_absent(fstab, &[mounted.into()], Path::new(folder));
            assert_eq!(found.as_deref(), absent.map(Path::new), "{folder} {mounted}");
        }
    }
}
