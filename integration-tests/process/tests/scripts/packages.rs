//! The packages of `scripts/package.sh`: used on a Debian with a systemd of its own, and unpacked by hand. Those for other
//! machines are built and run by `scripts/test.sh packages`.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::proc::{binary, repo_root, run, skipped, target_dir};

/// Packs the programs under test, and gives the paths of the `.tar.gz` and of the `.deb`.
fn pack(folder: &Path) -> [PathBuf; 2] {
    let mut pack = Command::new(repo_root().join("scripts/package.sh"));
    pack.env("PACKAGE_BINARIES", binary("zk-server").parent().unwrap());
    pack.env("PACKAGE_DIR", folder);
    let packed = run(pack, b"").success();
    let path = |end: &str| packed.lines().find(|line| line.ends_with(end)).expect(end);
    [".tar.gz", ".deb"].map(|end| path(end).into())
}

/// Reason why the kernel or the machine cannot run a second systemd.
fn why_no_tree() -> Option<&'static str> {
    if !nix::unistd::geteuid().is_root() {
        return Some("a tree of Debian needs root");
    }
    let systemd = Path::new("/lib/systemd/systemd").exists();
    let overlay = fs::read_to_string("/proc/filesystems").unwrap();
    let both = systemd && overlay.contains("\toverlay\n");
    (!both).then_some("a tree of Debian needs its systemd, and a kernel with overlays")
}

#[test]
fn a_package_is_used_upgraded_and_removed() {
    // An overlay's changes cannot lie on another overlay, which /tmp may be.
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let [archive, package] = pack(&dir.path().join("packages"));

    let unpacked = dir.path().join("unpacked");
    fs::create_dir(&unpacked).unwrap();
    let mut unpack = Command::new("tar");
    unpack.arg("-C").arg(&unpacked).arg("-xzf").arg(&archive);
    unpack.arg("--strip-components=1");
    run(unpack, b"").success();
    let mut install = Command::new(unpacked.join("scripts/install.sh"));
    install.arg("--prefix").arg(dir.path().join("by-hand"));
    run(install, b"").success();
    let mut version = Command::new(dir.path().join("by-hand/zookeeper/bin/zkServer.sh"));
    version.arg("version");
    assert!(run(version, b"").success().starts_with("Apache ZooKeeper"));

    if let Some(reason) = why_no_tree() {
        return skipped(reason);
    }
    let tests = repo_root().join("integration-tests/packages");
    let tree = dir.path().join("tree");
    fs::create_dir(&tree).unwrap();
    let mut walk = Command::new(tests.join("tree"));
    walk.arg(&tree).arg(tests.join("walk")).arg(&package);
    let walked = run(walk, b"").success();
    assert!(walked.ends_with("went well\n"), "{walked}");
}
