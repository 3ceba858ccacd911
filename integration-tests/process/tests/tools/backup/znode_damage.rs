//! `zkBackup.sh` on backups that are cut, changed or incomplete, with and without a manifest.
#![allow(clippy::print_stdout, reason = "prints the seed")]

use std::fs;
use std::path::{Path, PathBuf};

use harness::rng::{Rng, seed};
use zk_tools::backup::files::{Folders, back_up, check_source, verify};

use super::znode_files::{EPOCH, log, write_snapshot};
use super::{assert_lines, assert_private, assert_refused, copy, text, zk_backup};

const LAST: &str = "0x200000002\n";

/// Writes the files of a member with two snapshots and three logs. Calls `step` after each log.
fn write_history(dir: &Path, mut step: impl FnMut()) {
    fs::create_dir_all(dir).unwrap();
    write_snapshot(dir, EPOCH);
    for first in [EPOCH + 1, EPOCH + 3, 2 * EPOCH + 1] {
        let bytes = log(&[first, first + 1], 1);
        fs::write(dir.join(format!("log.{first:x}")), bytes).unwrap();
        for name in ["currentEpoch", "acceptedEpoch"] {
            fs::write(dir.join(name), (first / EPOCH).to_string()).unwrap();
        }
        if first == EPOCH + 3 {
            write_snapshot(dir, first);
        }
        step();
    }
}

/// Returns the `version-2` of a server, and of its backup in three runs.
fn make_backup(dir: &Path) -> (PathBuf, PathBuf) {
    let (source, backup) = (dir.join("server"), dir.join("backup/version-2"));
    write_history(&source, || {
        zk_backup(&source, &["--to", text(&backup)]).success();
    });
    (source, backup)
}

fn files(dir: &Path) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
    let mut files: Vec<_> = paths.map(|it| (it.clone(), fs::read(it).unwrap())).collect();
    files.sort();
    files
}

/// Returns a file cut at each byte, and with one wrong bit in each byte.
fn damaged_versions(whole: &[u8], random: &mut Rng) -> Vec<Vec<u8>> {
    let mut versions = Vec::new();
    for at in 0..whole.len() {
        let mut flipped = whole.to_vec();
        flipped[at] ^= 1 << random.below(8);
        versions.extend([whole[..at].to_vec(), flipped]);
    }
    versions
}

fn seeded() -> Rng {
    let seed = seed();
    println!("TEST_SEED={seed}");
    Rng::new(seed)
}

#[test]
fn damaged_backup_is_refused_by_every_command() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), seeded());
    let (source, backup) = make_backup(dir.path());
    let verified = zk_backup(&backup, &["--verify"]);
    assert_eq!(verified.stderr, "");
    assert_lines(&verified.success(), &["2 snapshot(s) and 6 transaction(s)"]);
    let (zoo_cfg, data_dir) = (dir.path().join("zoo.cfg"), dir.path().join("data"));
    fs::write(&zoo_cfg, format!("dataDir={}", text(&data_dir))).unwrap();
    let assert_commands_refuse = || {
        let before = files(&backup);
        for args in [
            &["--verify"][..],
            &["get", "/"],
            &["history", "/"],
            &["--restore", "/"],
            &["--to", text(&data_dir)],
            &["--zoo-cfg", text(&zoo_cfg), "--restore-data-dir", "--execute"],
        ] {
            assert_refused(zk_backup(&backup, args), "is damaged");
        }
        assert_refused(zk_backup(&source, &["--to", text(&backup)]), "is damaged");
        assert_eq!(files(&backup), before);
        assert!(!data_dir.exists());
    };

    let (folders, source_folders) =
        (Folders::new(&backup, &backup), Folders::new(&source, &source));
    assert_eq!(files(&backup).len(), 8);
    for (path, whole) in files(&backup) {
        let versions = damaged_versions(&whole, &mut random);
        for version in &versions {
            fs::write(&path, version).unwrap();
            let is_refused = verify(&folders).is_err() && check_source(&folders).is_err();
            assert!(is_refused, "{}: {version:?}", path.display());
        }
        for _ in 0..10 {
            fs::write(&path, random.pick(&versions)).unwrap();
            back_up(&source_folders, backup.parent().unwrap(), None).unwrap_err();
        }
        assert_commands_refuse();
        fs::remove_file(&path).unwrap();
        assert_commands_refuse();
        fs::write(&path, whole).unwrap();
    }
    assert_eq!(zk_backup(&backup, &["get", "/"]).success(), LAST);
}

#[test]
fn backup_without_manifest_is_checked_by_its_content() {
    let (dir, mut random) = (tempfile::tempdir().unwrap(), seeded());
    let (source, backup) = (dir.path().join("server"), dir.path().join("version-2"));
    write_history(&source, || ());
    copy(&source, &backup);
    let verified = zk_backup(&backup, &["--verify"]);
    assert_lines(&verified.stderr, &["no backup.json", "cannot be detected"]);
    verified.success();

    let folders = Folders::new(&backup, &backup);
    let (header, one_record) = (log(&[], 1).len(), log(&[EPOCH + 1], 1).len());
    for name in ["log.100000001", "log.100000003", "log.200000001"] {
        let path = backup.join(name);
        let whole = fs::read(&path).unwrap();
        for version in damaged_versions(&whole, &mut random) {
            // No checksum covers the header. Nothing shows where the last log of an epoch ended.
            let is_in_header = version.len() == whole.len() && version[header..] == whole[header..];
            let is_undetectable = version.len() == one_record && name != "log.100000001";
            fs::write(&path, &version).unwrap();
            let is_refused = check_source(&folders).is_err();
            assert!(is_refused || is_in_header || is_undetectable, "{name}: {version:?}");
        }
        fs::write(&path, whole).unwrap();
    }
    let middle_log = backup.join("log.100000003");
    fs::write(&middle_log, log(&[EPOCH + 4], 1)).unwrap();
    fs::remove_file(backup.join("snapshot.100000003.gz")).unwrap();
    assert_refused(zk_backup(&source, &["--to", text(&backup)]), "are missing");
    copy(&source, &backup);

    zk_backup(&source, &["--to", text(&backup)]).success();
    assert_eq!(zk_backup(&backup, &["--verify"]).stderr, "");
    fs::remove_file(backup.join("log.200000001")).unwrap();
    assert_refused(zk_backup(&backup, &["get", "/"]), "log.200000001 is missing");
}

#[test]
fn damage_in_open_log_is_no_torn_tail() {
    let dir = tempfile::tempdir().unwrap();
    write_history(dir.path(), || ());
    let path = dir.path().join("log.200000001");
    let whole = fs::read(&path).unwrap();
    // The length of the first record, and the data of the last one.
    for at in [25, whole.len() - 8] {
        let mut bytes = [&whole[..], &[0; 4096]].concat();
        bytes[at] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert_refused(zk_backup(dir.path(), &["get", "/"]), "is damaged");
    }
}

#[test]
fn run_that_ended_before_its_manifest_is_continued() {
    let dir = tempfile::tempdir().unwrap();
    let (source, backup) = (dir.path().join("server"), dir.path().join("version-2"));
    let back_up = || zk_backup(&source, &["--to", text(&backup)]);
    fs::create_dir(&source).unwrap();
    let manifest = backup.join("backup.json");
    let folders = Folders::new(&source, &source);
    zk_tools::backup::files::back_up(&folders, dir.path(), None).unwrap_err();
    let empty = fs::read(&manifest).unwrap();

    write_snapshot(&source, EPOCH);
    back_up().success();
    fs::write(&manifest, empty).unwrap();
    assert_refused(zk_backup(&backup, &["get", "/"]), "has not finished");
    back_up().success();
    let first = fs::read(&manifest).unwrap();

    fs::write(source.join("log.100000001"), log(&[EPOCH + 1], 1)).unwrap();
    back_up().success();
    fs::write(&manifest, first).unwrap();
    let got = zk_backup(&backup, &["get", "/"]);
    assert_lines(&got.stderr, &["does not list"]);
    assert_eq!(got.success(), "0x100000001\n");
    back_up().success();
    assert_eq!(zk_backup(&backup, &["--verify"]).stderr, "");
}

#[test]
fn server_without_its_log_disk_is_not_backed_up() {
    let dir = tempfile::tempdir().unwrap();
    let [data, logs, backup] = ["data", "logs", "backup"].map(|name| dir.path().join(name));
    fs::create_dir_all(data.join("version-2")).unwrap();
    fs::create_dir(&logs).unwrap();
    write_snapshot(&data.join("version-2"), EPOCH);
    let run = || back_up(&Folders::new(&data, &logs), &backup, None);
    assert_lines(&run().unwrap_err().to_string(), &["Mount the disk of dataLogDir"]);

    // A refused start has created the folder on the mount point.
    fs::create_dir(logs.join("version-2")).unwrap();
    fs::write(data.join("version-2/pairing"), "").unwrap();
    assert_lines(&run().unwrap_err().to_string(), &["Mount the disk of dataLogDir"]);
    assert!(!backup.exists());

    // The disk of a new member has no log yet.
    fs::write(logs.join("version-2/pairing"), "").unwrap();
    assert_eq!(run().unwrap().snapshots, 1);
}

#[test]
fn data_dir_restore_overwrites_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let (_, backup) = make_backup(dir.path());
    let [zoo_cfg, data, logs] = ["zoo.cfg", "data", "logs"].map(|name| dir.path().join(name));
    let lines = format!("dataDir={}\ndataLogDir={}", text(&data), text(&logs));
    fs::write(&zoo_cfg, lines).unwrap();
    let args = ["--zoo-cfg", text(&zoo_cfg), "--restore-data-dir", "--execute"];
    assert_lines(&zk_backup(&backup, &args[..3]).success(), &["copy 7 file(s)"]);
    assert!(!data.exists());
    assert_lines(&zk_backup(&backup, &args).success(), &["Restored 7 file(s)"]);
    let (data, logs) = (data.join("version-2"), logs.join("version-2"));
    assert_private(&data);
    let restored = (files(&data), files(&logs));
    assert_eq!((restored.0.len(), restored.1.len()), (4, 3));

    // An interrupted restore has not renamed its oldest snapshot.
    let oldest = &restored.0[2].0;
    fs::rename(oldest, data.join("writing.snapshot.100000000.gz")).unwrap();
    assert_lines(&zk_backup(&backup, &args).success(), &["Restored 1 file(s)"]);
    assert_eq!((files(&data), files(&logs)), restored);

    for name in ["log.200000003", "log.200000001"] {
        fs::write(logs.join(name), "of a server").unwrap();
        assert_refused(zk_backup(&backup, &args), "has other data");
        assert_eq!(fs::read(logs.join(name)).unwrap(), b"of a server");
        fs::remove_file(logs.join(name)).unwrap();
    }
}

#[test]
fn remote_and_unexpanded_folders_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    for option in
        ["--to=~/backup", "--to=nas:/backup", "--from=~/backup", "--zoo-cfg=~/conf/zoo.cfg"]
    {
        assert_refused(zk_backup(dir.path(), &[option]), "begin with ./");
    }
}
