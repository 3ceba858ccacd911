//! Starts of all servers at once: their snapshots, a doubt that they share, and the doctor's advice if all refuse their files.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: changes files")]

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::java_or_skip;
use harness::proc::{binary, run, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig};

fn list(dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let files = fs::read_dir(dir.join("version-2")).unwrap().map(Result::unwrap);
    let named = files.filter(|file| file.file_name().to_str().unwrap().starts_with(prefix));
    named.map(|file| file.path()).collect()
}

/// Returns the snapshots and the logs of a member of [`found_with_log_disks`].
fn history(ensemble: &Ensemble, id: usize) -> Vec<PathBuf> {
    let dir = ensemble.member_dir(id);
    [list(&dir.join("data"), "snapshot."), list(&dir.join("usb"), "log.")].concat()
}

/// Creates `/orders` on a new ensemble, and stops it.
fn found_with_log_disks(ensemble: &mut Ensemble) {
    for id in ensemble.ids() {
        let usb = ensemble.member_dir(id).join("usb");
        ensemble.own_line(id, &format!("dataLogDir={}", usb.display()));
    }
    run_and_create(ensemble, "/orders");
}

fn run_and_create(ensemble: &mut Ensemble, path: &str) {
    ensemble.ids().for_each(|id| ensemble.start(id, Kind::Ours));
    ensemble.wait_serving();
    ensemble.through(1, |client| client.create(path, 0));
    ensemble.wait_level();
    ensemble.ids().for_each(|id| ensemble.stop(id));
}

/// Creates `/later`, and then restores the earlier files of the first `count` members.
fn roll_back(ensemble: &mut Ensemble, count: usize) {
    found_with_log_disks(ensemble);
    let files = (1..=count).flat_map(|id| history(ensemble, id));
    let backup = Vec::from_iter(files.map(|path| (fs::read(&path).unwrap(), path)));
    run_and_create(ensemble, "/later");

    (1..=count)
        .flat_map(|id| history(ensemble, id))
        .for_each(|path| fs::remove_file(path).unwrap());
    backup.into_iter().for_each(|(bytes, path)| fs::write(path, bytes).unwrap());
}

fn has(ensemble: &Ensemble, id: usize, path: &str) -> bool {
    ensemble.through(id, |client| client.synced(path)).is_some()
}

fn doctor(ensemble: &Ensemble, id: usize) -> String {
    let mut command = Command::new(binary("zk-server"));
    command.arg0("zk-doctor").arg("--config").arg(ensemble.member_dir(id).join("zoo.cfg"));
    run(command, b"").stdout
}

#[test]
fn snapshot_of_a_start_makes_the_earlier_logs_needless() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let server = config.start_ours();
    assert_eq!(ZkClient::connect(server.addr(), 30_000).unwrap().create("/first", 0).unwrap(), 0);
    drop(server);

    let logs = list(&config.data_dir(), "log.");
    let server = config.start_ours();
    wait_until("a second snapshot", || list(&config.data_dir(), "snapshot.").len() == 2);
    drop(server);
    logs.iter().for_each(|log| fs::remove_file(log).unwrap());

    let server = config.start_ours();
    assert!(ZkClient::connect(server.addr(), 30_000).unwrap().synced("/first").unwrap().is_some());
}

#[test]
fn election_writes_a_snapshot_but_not_into_an_emptied_folder() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
    ensemble.through(1, |client| client.create("/first", 0));
    ensemble.wait_level();
    let [emptied, whole] = [1, 2].map(|id| ensemble.member_dir(id).join("data"));
    list(&emptied, "").iter().for_each(|path| fs::remove_file(path).unwrap());

    ensemble.kill(3);
    wait_until("a snapshot of the first epoch", || !list(&whole, "snapshot.1").is_empty());
    ensemble.through(1, |client| client.create("/second", 0));
    assert!(list(&emptied, "snapshot.").is_empty(), "{}", ensemble.log(1));
}

#[test]
fn returning_learner_writes_a_snapshot_only_after_three_logs() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 1);
    (2..=3).for_each(|id| ensemble.start(id, Kind::Ours));
    ensemble.wait_serving();

    for learner in [1, 4] {
        let data = ensemble.member_dir(learner).join("data");
        ensemble.start(learner, Kind::Ours);
        ensemble.wait_serving();
        let first = list(&data, "snapshot.").len();
        for restarts in 1..=7 {
            ensemble.through(learner, |client| client.create(&format!("/{learner}-{restarts}"), 0));
            ensemble.wait_level();
            ensemble.stop(learner);
            ensemble.start(learner, Kind::Ours);
            ensemble.wait_serving();

            let due = first + restarts / 3;
            wait_until("the snapshot that is due", || list(&data, "snapshot.").len() >= due);
            assert_eq!(list(&data, "snapshot.").len(), due, "after {restarts} restarts");
        }
    }
}

#[test]
fn ensemble_serves_after_a_rollback_of_all_members() {
    for count in [2, 3] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), count, 0);
        roll_back(&mut ensemble, count);
        let restored = Vec::from_iter(ensemble.ids().flat_map(|id| history(&ensemble, id)));
        let leader = ensemble.start_all(&vec![Kind::Ours; count]);
        ensemble.wait_log(leader, "votes with its files");
        for id in ensemble.ids() {
            assert!(has(&ensemble, id, "/orders") && !has(&ensemble, id, "/later"));
            wait_until("the doctor's note to go", || {
                !ensemble.member_dir(id).join("data/.refused-data").exists()
            });
        }

        for id in ensemble.ids() {
            let data = ensemble.member_dir(id).join("data");
            wait_until("a snapshot of the settled history", || {
                list(&data, "snapshot.").iter().any(|path| !restored.contains(path))
            });
        }

        // The doubt is over, so a quorum is enough again.
        ensemble.ids().for_each(|id| ensemble.kill(id));
        (1..=2).for_each(|id| ensemble.start(id, Kind::Ours));
        assert!(has(&ensemble, 1, "/orders"));
    }
}

#[test]
fn members_in_doubt_wait_for_apaches_whole_member() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
    roll_back(&mut ensemble, 2);
    assert_eq!(ensemble.start_all(&[Kind::Ours, Kind::Ours, Kind::Java("3.9.5")]), 3);
    assert!(has(&ensemble, 1, "/later") && has(&ensemble, 2, "/later"));
}

#[test]
fn doctor_names_a_command_that_works_when_all_members_refuse_their_files() {
    let lose_logs: fn(&Path) = |dir| fs::remove_dir_all(dir.join("usb")).unwrap();
    let empty_epoch: fn(&Path) =
        |dir| fs::write(dir.join("data/version-2/currentEpoch"), "").unwrap();
    for (accident, file) in [(lose_logs, "pairing"), (empty_epoch, "currentEpoch")] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0);
        found_with_log_disks(&mut ensemble);
        let paths = [1, 2, 3].map(|id| ensemble.member_dir(id).join("data/version-2").join(file));
        let command = |id: usize| format!("rm {}", paths[id - 1].display());
        for id in ensemble.ids() {
            accident(&ensemble.member_dir(id));
            ensemble.start(id, Kind::Ours);
            ensemble.wait_log(id, &command(id));
        }

        wait_until("the doctor to name the command alone", || {
            let report = doctor(&ensemble, 1);
            report.contains(&command(1)) && !report.contains("Start the servers that do not answer")
        });

        ensemble.ids().for_each(|id| ensemble.kill(id));
        paths.iter().for_each(|path| fs::remove_file(path).unwrap());
        ensemble.start_all(&[Kind::Ours; 3]);
        assert!(!doctor(&ensemble, 1).contains("refused-data"));
    }
}
