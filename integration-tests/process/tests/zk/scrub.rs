//! Files that are damaged while the server runs: the scrub finds them, and a new snapshot replaces them.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: damages files")]

use std::fs::{self, OpenOptions};
use std::os::unix::fs::FileExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use harness::java_or_skip;
use harness::proc::{BadDisk, Finished, binary, run, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig, ZkServer};
use proto_status::scrub::Report;

fn create(server: &ZkServer, path: &str) {
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    assert_eq!(client.create(path, 0).unwrap(), 0);
    client.close();
}

fn has(server: &ZkServer, path: &str) -> bool {
    ZkClient::connect(server.addr(), 30_000).unwrap().synced(path).unwrap().is_some()
}

/// Returns the sorted names in `version-2` that begin with `prefix`.
fn names(data_dir: &Path, prefix: &str) -> Vec<String> {
    let entries = fs::read_dir(data_dir.join("version-2")).unwrap();
    let all = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<String> = all.filter(|name| name.starts_with(prefix)).collect();
    names.sort();
    names
}

fn flip_bit(data_dir: &Path, name: &str) {
    let path = data_dir.join("version-2").join(name);
    let file = OpenOptions::new().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, 40).unwrap();
    file.write_all_at(&[byte[0] ^ 0x10], 40).unwrap();
}

fn scrub(data_dir: &Path) -> Finished {
    let mut command = Command::new(binary("zk-server"));
    command.arg("--scrub").arg(data_dir);
    run(command, b"")
}

#[test]
fn repeated_repairs_keep_all_znodes_and_ask_for_a_new_card() {
    let dir = tempfile::tempdir().unwrap();
    let usb = dir.path().join("usb");
    let config = ZkConfig::new(dir.path()).line(&format!("dataLogDir={}", usb.display()));
    let data = config.data_dir();
    let mut server = config.start_ours();
    create(&server, "/first");

    flip_bit(&usb, "log.1");
    let first = scrub(&data);
    assert!(!first.stderr.contains("replace this card"), "{first:?}");
    assert!(first.success().contains("Repaired with a new snapshot: "));
    assert_eq!(names(&usb, "damaged."), ["damaged.log.1"]);
    server.process.kill();

    let mut server = config.start_ours();
    create(&server, "/second");
    flip_bit(&data, &names(&data, "snapshot.")[0]);
    let second = scrub(&data);
    assert!(second.stderr.contains("replace this card"), "{second:?}");
    second.success();

    let mntr = server.four_letter("mntr");
    assert!(mntr.contains("zk_scrub_recent_repairs\t2\n"), "{mntr}");
    assert!(!mntr.contains("zk_scrub_last_pass_seconds\t0\n"), "{mntr}");
    wait_until("the events in the history", || {
        let history = fs::read_to_string(data.join(proto_status::history::FILE)).unwrap();
        history.contains(" is damaged: ") && history.contains("replace this card")
    });
    server.process.kill();

    let server = config.start_ours();
    assert!(has(&server, "/first") && has(&server, "/second"));
}

fn run_in(dir: &Path, line: &str) {
    let mut command = Command::new("sh");
    command.args(["-ec", line]).current_dir(dir);
    run(command, b"").success();
}

/// Starts a server for the second time, and waits for the snapshot of that start.
fn start_and_await_snapshot(config: &ZkConfig) -> ZkServer {
    let server = config.start_ours();
    wait_until("the snapshot of the start", || names(&config.data_dir(), "snapshot.").len() == 2);
    server
}

/// Damages a running server with an older and an open log in each way, and restarts it after a scrub.
fn check_lost_files(has_log_disk: bool, writes_after_scrub: bool) {
    for accident in [
        "rm */version-2/log.*",
        "rm */version-2/log.1 */version-2/snapshot.3",
        "rm */version-2/log.4",
        "truncate -s 0 */version-2/log.4",
        "truncate -s 16 */version-2/log.1; rm */version-2/snapshot.3",
        "cp */version-2/log.4 copy; mv copy */version-2/log.4",
        "rm */version-2/snapshot.*",
        "rm -r */version-2",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut config = ZkConfig::new(dir.path());
        if has_log_disk {
            config = config.line(&format!("dataLogDir={}/usb", dir.path().display()));
        }
        create(&config.start_ours(), "/older");
        let mut server = start_and_await_snapshot(&config);
        create(&server, "/before");

        run_in(dir.path(), accident);
        scrub(&config.data_dir()).success();
        if writes_after_scrub {
            create(&server, "/after");
        }
        server.process.kill();

        let server = config.start_ours();
        assert!(has(&server, "/older") && has(&server, "/before"), "{accident}");
        assert_eq!(has(&server, "/after"), writes_after_scrub, "{accident}");
    }
}

#[test]
fn writes_before_and_after_a_scrub_survive_lost_files() {
    check_lost_files(false, true);
}

#[test]
fn paired_folders_start_after_a_scrub_has_replaced_lost_files() {
    check_lost_files(true, false);
}

#[test]
fn members_restore_their_folders_and_only_report_their_epochs() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.start_all(&[Kind::Ours; 3]);
    ensemble.through(1, |client| client.create("/before", 0));
    ensemble.wait_level();

    for (id, accident) in
        [(1, "rm -r *"), (2, "cd version-2; rm log.* currentEpoch"), (3, "rm -r version-2")]
    {
        let data = ensemble.member_dir(id).join("data");
        assert!(!scrub(&data).success().contains("Repaired"));

        run_in(&data, accident);
        let done = scrub(&data);
        assert!(done.stdout.contains("Repaired") && !done.status.success(), "{done:?}");
        assert!(done.stderr.contains("currentEpoch is damaged"), "{done:?}");
        assert!(data.join("myid").exists() && !data.join("version-2/currentEpoch").exists());
    }

    ensemble.through(1, |client| client.create("/after", 0));
    (1..=3).for_each(|id| ensemble.kill(id));
    ensemble.start_all(&[Kind::Ours; 3]);
    for id in 1..=3 {
        scrub(&ensemble.member_dir(id).join("data")).success();
        for path in ["/before", "/after"] {
            assert!(ensemble.through(id, |client| client.synced(path)).is_some(), "{id}: {path}");
        }
    }

    let data = ensemble.member_dir(1).join("data");
    for name in ["acceptedEpoch", "currentEpoch"] {
        run_in(&data, &format!("echo 0 > version-2/{name}"));
        assert!(scrub(&data).stderr.contains(&format!("{name} is damaged")));

        ensemble.kill(1);
        run_in(&data, &format!("rm version-2/{name}"));
        ensemble.start(1, Kind::Ours);
        ensemble.through(1, |client| client.create(&format!("/{name}"), 0));
        wait_until("the end of the finding", || {
            !fs::read_to_string(data.join("scrub.json")).unwrap().contains("another epoch")
        });
    }
}

#[test]
fn unreadable_file_is_damage_and_stays_while_no_snapshot_can_be_written() {
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config = ZkConfig::new(dir.path());
    let data = config.data_dir();
    let server = config.start_ours_with(&disk.variables());
    create(&server, "/first");

    disk.fail(&["read EIO version-2/log.1", "write EIO writing.snapshot"]);
    let failed = scrub(&data);
    assert!(!failed.status.success());
    assert!(failed.stderr.contains("log.1 is damaged: Input/output error"), "{failed:?}");
    assert!(server.four_letter("mntr").contains("zk_scrub_damaged_files\t1\n"));
    assert!(names(&data, "damaged.").is_empty());

    disk.fail(&["read EIO version-2/log.1"]);
    scrub(&data).success();
    assert_eq!(names(&data, "damaged."), ["damaged.log.1", "damaged.snapshot.0"]);
}

#[test]
fn background_scrub_continues_at_its_place_and_repairs() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path()).line("scrub.interval.ms=1000");
    let data = config.data_dir();
    let mut server = config.start_ours();
    create(&server, "/first");
    server.process.stop();
    start_and_await_snapshot(&config).process.stop();

    let interrupted = Report { place: Some("1".to_owned()), ..Report::default() };
    interrupted.write(&data).unwrap();
    let server = config.start_ours();
    wait_until("a pass without snapshot.0", || server.process.log().contains("has read 2 files "));

    flip_bit(&data, "snapshot.0");
    wait_until("the repair", || names(&data, "damaged.") == ["damaged.snapshot.0"]);
}

#[test]
fn slow_scrub_shows_its_progress() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path()).line("scrub.bytes.per.second=200");
    let _server = config.start_ours();

    let output = scrub(&config.data_dir()).success();
    assert!(output.lines().count() >= 2, "{output}");
    assert!(output.ends_with("The snapshots and logs are intact.\n"), "{output}");
}

#[test]
fn follower_gets_the_transactions_of_a_log_that_its_leader_has_set_aside() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0).line("commitLogCount=1");
    assert_eq!(ensemble.start_all_led_by_highest(&[Kind::Ours; 3]), 3);
    ensemble.through(1, |client| client.create("/before", 0));
    ensemble.wait_level();
    ensemble.stop(1);
    ensemble.through(3, |client| client.create("/meanwhile", 0));

    let data = ensemble.member_dir(3).join("data");
    flip_bit(&data, names(&data, "log.").last().unwrap());
    assert!(scrub(&data).success().contains("Repaired"));

    ensemble.start(1, Kind::Ours);
    ensemble.kill(3);
    ensemble.start(3, Kind::Ours);
    ensemble.wait_serving();
    for id in [1, 3] {
        for path in ["/before", "/meanwhile"] {
            assert!(ensemble.through(id, |client| client.synced(path)).is_some(), "{id}: {path}");
        }
    }
}

#[test]
fn member_without_the_end_of_an_epoch_does_not_spread_its_loss() {
    for accident in ["rm", "truncate -s 16"] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0);
        for path in ["/first", "/second"] {
            ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
            ensemble.through(3, |client| client.create(path, 0));
            ensemble.wait_level();
            (1..=3).for_each(|id| ensemble.kill(id));
        }

        let data = ensemble.member_dir(3).join("data");
        // The snapshot of the second start would make the first log needless.
        run_in(&data, "rm -f version-2/snapshot.[1-9]*");
        run_in(&data, &format!("{accident} version-2/{}", names(&data, "log.")[0]));
        ensemble.start(3, Kind::Ours);
        ensemble.wait_log(3, "its epoch began with other znodes");
        assert!(scrub(&data).stderr.contains("could not be checked"));

        (1..=2).for_each(|id| ensemble.start(id, Kind::Ours));
        ensemble.wait_serving();
        for id in 1..=3 {
            assert!(ensemble.through(id, |client| client.synced("/first")).is_some(), "{accident}");
        }
    }
}

#[test]
fn apaches_server_starts_from_repaired_files() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let mut server = config.start_ours();
    create(&server, "/before");
    flip_bit(&config.data_dir(), "log.1");
    assert!(scrub(&config.data_dir()).success().contains("Repaired"));
    create(&server, "/after");
    server.process.kill();

    let server = config.start_java(java, "3.9.5");
    assert!(has(&server, "/before") && has(&server, "/after"));
}

const LOSS: &str = "a restart from that folder may lose";

fn doctor_reports_loss(file: &Path) -> bool {
    let mut doctor = Command::new(binary("zk-server"));
    doctor.arg0("zk-doctor").arg("--config").arg(file);
    run(doctor, b"").stdout.contains(LOSS)
}

#[test]
fn moved_data_folder_is_reported_and_gets_the_later_writes() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let file = config.write();
    let mut server = config.start_ours();
    create(&server, "/first");

    run_in(dir.path(), "mv data moved");
    wait_until("the warning", || server.process.log().contains(LOSS));
    assert!(doctor_reports_loss(&file));
    create(&server, "/second");
    server.process.stop();
    assert!(!config.data_dir().exists());

    run_in(dir.path(), "mv moved data");
    let server = config.start_ours();
    assert!(has(&server, "/first") && has(&server, "/second"));
}

#[test]
fn removed_files_are_stored_again_only_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path()).line("scrub.interval.ms=1");
    let (file, data) = (config.write(), config.data_dir());
    let server = config.start_ours();
    create(&server, "/first");

    // A pass is due at each poll, and the warning needs two polls.
    run_in(&data, "rm version-2/*");
    wait_until("the finding", || server.process.log().contains(LOSS) && doctor_reports_loss(&file));
    assert!(names(&data, "").is_empty());
    assert_eq!(server.process.log().matches(LOSS).count(), 1);

    scrub(&data).success();
    assert!(!names(&data, "snapshot.").is_empty() && !doctor_reports_loss(&file));
}

#[test]
fn backup_that_is_restored_before_the_stop_starts_without_a_finding() {
    let dir = tempfile::tempdir().unwrap();
    let config =
        ZkConfig::new(dir.path()).line(&format!("dataLogDir={}/usb", dir.path().display()));
    let file = config.write();
    create(&config.start_ours(), "/saved");
    run_in(dir.path(), "mkdir backup && cp -a data usb backup");
    let mut server = config.start_ours();
    create(&server, "/later");

    run_in(dir.path(), "mkdir former && mv data usb former && mv backup/* .");
    wait_until("the finding", || doctor_reports_loss(&file));
    server.process.stop();

    let server = config.start_ours();
    assert!(has(&server, "/saved") && !has(&server, "/later"));
    wait_until("the end of the finding", || !doctor_reports_loss(&file));
}

#[test]
fn idle_server_leaves_a_restored_backup_as_it_is() {
    let dir = tempfile::tempdir().unwrap();
    let config =
        ZkConfig::new(dir.path()).line(&format!("dataLogDir={}/usb", dir.path().display()));
    create(&config.start_ours(), "/saved");
    run_in(dir.path(), "mkdir backup && cp -a data usb backup");
    create(&config.start_ours(), "/later");
    let mut server = config.start_ours();

    run_in(dir.path(), "mkdir former && mv data usb former && mv backup/* .");
    server.process.stop();

    let server = config.start_ours();
    assert!(has(&server, "/saved") && !has(&server, "/later"));
}

#[test]
fn data_folder_that_is_configured_for_the_next_start_is_not_lost() {
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path());
    let file = config.write();
    let server = config.start_ours();
    create(&server, "/first");

    let edit = "sed -i 's/^dataDir=.*/&-new/' $file; touch -d '2 seconds' $file";
    run_in(dir.path(), &format!("file={}; {edit}", file.display()));
    assert!(!doctor_reports_loss(&file));
}
