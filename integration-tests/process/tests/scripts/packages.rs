//! The packages of `scripts/package.sh`: used on a Debian with a systemd of its own, and unpacked by hand. Those for other
//! machines are built and run by `scripts/test.sh packages`.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::proc::{binary, defer_to_extended_run, repo_root, run, skipped, target_dir};

/// Returns the output of a command that must succeed, and that takes minutes on a busy machine.
pub(crate) fn run_slow(mut command: Command) -> String {
    let output = command.output().unwrap();
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?} has failed:\n{out}\n{err}");
    out.into_owned()
}

/// Packs the programs under test, and gives the paths of the `.tar.gz` and of the `.deb`.
fn pack(folder: &Path) -> [PathBuf; 2] {
    let mut pack = Command::new(repo_root().join("scripts/package.sh"));
    pack.env("PACKAGE_BINARIES", binary("zk-server").parent().unwrap());
    pack.env("PACKAGE_DIR", folder);
    let packed = run_slow(pack);
    let path = |end: &str| packed.lines().find(|line| line.ends_with(end)).expect(end);
    [".tar.gz", ".deb"].map(|end| path(end).into())
}

/// Reason why the kernel or the machine cannot run a second systemd.
pub(crate) fn why_no_tree() -> Option<&'static str> {
    defer_to_extended_run("it needs root and systemd");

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
    let notice = fs::read_to_string(unpacked.join("NOTICE")).unwrap();
    assert!(notice.contains("Rust standard library"));
    let mut install = Command::new(unpacked.join("scripts/install.sh"));
    install.arg("--prefix").arg(dir.path().join("by-hand"));
    run(install, b"").success();
    let mut version = Command::new(dir.path().join("by-hand/zookeeper/bin/zkServer.sh"));
    version.arg("version");
    assert!(run(version, b"").success().starts_with("Apache ZooKeeper"));

    let mut field = Command::new("dpkg-deb");
    field.arg("--field").arg(&package).arg("Version");
    let version = run(field, b"").success();
    assert!(version.starts_with(env!("CARGO_PKG_VERSION")), "{version}");

    if let Some(reason) = why_no_tree() {
        return skipped(reason);
    }
    let tests = repo_root().join("integration-tests/packages");
    let tree = dir.path().join("tree");
    fs::create_dir(&tree).unwrap();
    let mut walk = Command::new(tests.join("tree"));
    walk.arg(&tree).arg(tests.join("walk"));
    walk.arg(tests.join("steps.sh")).arg(&package);
    let walked = run_slow(walk);
    assert!(walked.ends_with("walk passed\n"), "{walked}");
}

#[test]
fn scripts_units_and_files_of_the_user_outlast_the_package() {
    if let Some(reason) = why_no_tree() {
        return skipped(reason);
    }
    let dir = tempfile::tempdir_in(target_dir()).unwrap();
    let [tree, scripts] = ["tree", "scripts.tar"].map(|name| dir.path().join(name));
    fs::create_dir(&tree).unwrap();
    let mut pack = Command::new("tar");
    pack.arg("-cf").arg(&scripts).arg("-C").arg(repo_root()).arg("scripts");
    run(pack, b"").success();
    let tests = repo_root().join("integration-tests/packages");
    let mut walk = Command::new(tests.join("tree"));
    walk.arg(&tree).args(["walk-back", "steps.sh"].map(|name| tests.join(name))).arg(&scripts);
    walk.arg(harness::proc::binary("deploy-planner"));
    let walked = run_slow(walk);
    assert!(walked.ends_with("walk passed\n"), "{walked}");
}

#[test]
fn notice_has_each_licence_of_linked_code_once() {
    let mut print = Command::new(repo_root().join("scripts/package/notice.py"));
    print.arg(format!("{}-unknown-linux-gnu", std::env::consts::ARCH));
    let notice = run(print, b"").success();
    let separator = "#".repeat(79);
    let mut parts = notice.split(&separator);
    let list = parts.next().unwrap();
    let (users, texts): (Vec<&str>, Vec<&str>) =
        parts.map(|part| part.split_once(&"-".repeat(79)).unwrap()).unzip();

    for linked in ["tokio ", "ring ", "zstd-sys ", "Rust standard library:"] {
        assert!(list.contains(&format!("\n  {linked}")), "{linked}");
    }
    // Crates of tests, macros and build scripts are not linked.
    for other in ["proptest ", "serde_derive ", "cc "] {
        assert!(!list.contains(&format!("\n  {other}")), "{other}");
    }
    let users = users.concat();
    for line in list.lines().filter_map(|line| line.strip_prefix("  ")) {
        let (name, _) = line.rsplit_once(": ").unwrap();
        assert!(users.contains(&format!("\n{name}\n")), "no text: {name}");
    }
    // Holders of C code, and of a crate without a licence file.
    for holder in ["Brian Smith", "Meta Platforms", "Kevaundray Wedderburn"] {
        assert!(users.contains(holder), "{holder}");
    }
    assert_eq!(texts.iter().collect::<BTreeSet<_>>().len(), texts.len());
    assert_eq!(notice.matches("END OF TERMS AND CONDITIONS").count(), 1);
    assert!(!notice.contains("GNU GENERAL PUBLIC LICENSE"));
}

#[test]
fn release_refuses_a_dirty_tree() {
    let dir = tempfile::tempdir().unwrap();
    let mut copy = Command::new("cp");
    copy.arg("-r").arg(repo_root().join("scripts"));
    copy.arg(dir.path());
    run(copy, b"").success();
    let mut init = Command::new("git");
    init.arg("init").arg(dir.path());
    run(init, b"").success();

    let refused = run(Command::new(dir.path().join("scripts/release.sh")), b"");
    assert_eq!(refused.status.code(), Some(1));
    for text in ["not committed", "--allow-dirty", "scripts/"] {
        assert!(refused.stderr.contains(text), "{refused:?}");
    }
    assert!(!dir.path().join("target").exists());
}
