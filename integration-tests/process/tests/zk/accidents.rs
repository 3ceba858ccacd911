//! Disks that are not mounted, and members that have lost their data: no intact copy is destroyed, and the commands in the
//! messages work.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: moves folders")]

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use harness::java_or_skip;
use harness::proc::{binary, let_time_pass, run, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig, ZkServer};
use proto::zk::OpCode;
use proto::zk::request::DeleteRequest;

const JAVA: Kind = Kind::Java("3.9.5");

fn create(server: &ZkServer, path: &str) {
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    assert_eq!(client.create(path, 0).unwrap(), 0);
    client.close();
}

fn has(server: &ZkServer, path: &str) -> bool {
    ZkClient::connect(server.addr(), 30_000).unwrap().synced(path).unwrap().is_some()
}

/// Starts a server that has to refuse, and returns its output.
fn refusal(config: &ZkConfig) -> String {
    let mut command = Command::new(binary("zk-server"));
    command.arg(config.write());
    let finished = run(command, b"");
    assert!(!finished.status.success());
    finished.stdout + &finished.stderr
}

#[test]
fn server_refuses_to_start_without_its_log_disk() {
    let dir = tempfile::tempdir().unwrap();
    let (usb, shelf) = (dir.path().join("usb"), dir.path().join("shelf"));
    let config = ZkConfig::new(dir.path()).line(&format!("dataLogDir={}", usb.display()));
    create(&config.start_ours(), "/old");
    fs::rename(&usb, &shelf).unwrap();
    refusal(&config);
    let message = refusal(&config);
    assert!(message.contains("mount the disk that has them"), "{message}");
    fs::remove_dir_all(&usb).unwrap();
    fs::rename(&shelf, &usb).unwrap();
    assert!(has(&config.start_ours(), "/old"));

    // The remedy for a lost disk, although this one returns.
    fs::rename(&usb, &shelf).unwrap();
    let message = refusal(&config);
    let pairing = config.data_dir().join("version-2/pairing");
    assert!(message.contains(&format!("rm {}", pairing.display())), "{message}");
    fs::remove_file(&pairing).unwrap();
    create(&config.start_ours(), "/new");
    fs::remove_dir_all(&usb).unwrap();
    fs::rename(&shelf, &usb).unwrap();
    assert!(refusal(&config).contains("do not belong to the snapshots"));
    fs::remove_file(&pairing).unwrap();
    assert!(has(&config.start_ours(), "/old"));
}

#[test]
fn apaches_server_runs_on_paired_folders_in_between() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let usb = dir.path().join("usb");
    let config = ZkConfig::new(dir.path()).line(&format!("dataLogDir={}", usb.display()));
    create(&config.start_ours(), "/ours");
    create(&config.start_java(java, "3.9.5"), "/apache");
    let server = config.start_ours();
    assert!(has(&server, "/ours") && has(&server, "/apache"));
}

fn create_all(ensemble: &Ensemble, id: usize, prefix: &str, count: usize) {
    for n in 0..count {
        ensemble.through(id, |client| client.create(&format!("/{prefix}-{n}"), 0));
    }
}

/// Returns the files of a member that begin with `prefix`.
fn files(ensemble: &Ensemble, id: usize, prefix: &str) -> Vec<PathBuf> {
    let files =
        fs::read_dir(ensemble.member_dir(id).join("data/version-2")).unwrap().map(Result::unwrap);
    files
        .filter(|file| file.file_name().to_str().unwrap().starts_with(prefix))
        .map(|file| file.path())
        .collect()
}

fn zk_backup(from: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(binary("zk-server"));
    command.arg0("zk-backup").arg("--from").arg(from).args(args);
    command
}

/// Creates `old` znodes, empties the members 2 and 3, and creates `new` znodes on them alone.
fn begin_another_history(ensemble: &mut Ensemble, kind: Kind, old: usize, new: usize) {
    let ids: Vec<usize> = ensemble.ids().collect();
    ensemble.start_all(&vec![Kind::Ours; ids.len()]);
    create_all(ensemble, 1, "old", old);
    ensemble.wait_level();
    // A paused member starts no election, which would raise its epoch above that of the emptied ones.
    ids.iter().for_each(|&id| ensemble.pause(id));
    ids.iter().for_each(|&id| ensemble.kill(id));
    for id in [2, 3] {
        fs::remove_dir_all(ensemble.member_dir(id).join("data/version-2")).unwrap();
        ensemble.start(id, kind);
    }
    ensemble.wait_serving();
    create_all(ensemble, 2, "new", new);
}

/// Lets the other members return after [`begin_another_history`].
fn replace_history(ensemble: &mut Ensemble, kind: Kind, old: usize, new: usize) {
    begin_another_history(ensemble, kind, old, new);
    let ids: Vec<usize> = ensemble.ids().collect();
    for id in ids.into_iter().filter(|id| ![2, 3].contains(id)) {
        ensemble.start(id, Kind::Ours);
    }
    ensemble.wait_serving();
}

/// Checks that a member has the new history, and that the command in its log brings the old znodes back.
fn check_replaced(ensemble: &Ensemble, id: usize, old: usize) {
    wait_until("the member to have the leader's tree", || {
        ensemble.through(id, |client| client.synced("/new-0")).is_some()
    });
    let copies = files(ensemble, id, "dropped.tree.");
    let [copy] = &copies[..] else { panic!("{copies:?}\n{}", ensemble.log(id)) };
    ensemble.wait_log(id, &format!("zkBackup.sh --from {} export /", copy.display()));
    let exported = run(zk_backup(copy, &["export", "/"]), b"").success();
    assert_eq!(exported.matches("/old-").count(), old, "{exported}");
    assert!(!run(zk_backup(copy, &["--verify"]), b"").status.success());
}

fn restore_old_znodes(ensemble: &Ensemble, old: usize) {
    assert!(ensemble.through(1, |client| client.synced("/old-0")).is_none());
    let copy = files(ensemble, 1, "dropped.tree.").remove(0);
    let server = ensemble.addr(2).to_string();
    run(zk_backup(&copy, &["--restore", "/", "--execute", "--server", &server]), b"").success();
    for path in [format!("/old-{}", old - 1), "/new-0".to_owned()] {
        assert!(ensemble.through(1, |client| client.synced(&path)).is_some(), "{path}");
    }
}

/// By their zxids alone, the follower and the observer would get a DIFF, an empty DIFF and a TRUNC.
#[test]
fn history_that_emptied_members_replace_is_set_aside() {
    for (old, new) in [(3, 6), (3, 3), (6, 2)] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 1);
        replace_history(&mut ensemble, Kind::Ours, old, new);
        for id in [1, 4] {
            check_replaced(&ensemble, id, old);
        }
        restore_old_znodes(&ensemble, old);
    }
}

#[test]
fn member_that_kept_running_does_not_serve_its_old_tree() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.start_all(&[Kind::Ours; 3]);
    create_all(&ensemble, 1, "old", 3);
    ensemble.ids().for_each(|id| ensemble.pause(id));
    for id in [2, 3] {
        ensemble.kill(id);
        fs::remove_dir_all(ensemble.member_dir(id).join("data/version-2")).unwrap();
    }
    for id in [2, 3] {
        ensemble.start(id, Kind::Ours);
    }
    create_all(&ensemble, 2, "new", 6);
    ensemble.unpause(1);
    // Either history may win, depending on the epoch that the first ensemble had reached.
    let tree = |id| {
        ["/old-0", "/new-0"]
            .map(|path| ensemble.through(id, |client| client.synced(path)).is_some())
    };
    wait_until("all members to have one tree", || tree(1) == tree(2) && tree(2) == tree(3));
    wait_until("the other history to be set aside", || {
        ensemble.ids().any(|id| !files(&ensemble, id, "dropped.tree.").is_empty())
    });
}

#[test]
fn digests_of_apaches_leader_show_another_history() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
    replace_history(&mut ensemble, JAVA, 3, 6);
    check_replaced(&ensemble, 1, 3);
    restore_old_znodes(&ensemble, 3);
}

#[test]
fn member_with_another_history_that_apaches_leader_needs_stops_no_client() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
    begin_another_history(&mut ensemble, JAVA, 3, 6);
    ensemble.kill(2);
    ensemble.start(1, Kind::Ours);
    wait_until("the member to give in", || ensemble.log(1).contains("has no quorum without it"));
    create_all(&ensemble, 3, "later", 1);
    ensemble.start(2, JAVA);
    ensemble.wait_serving();
    ensemble.kill(1);
    ensemble.start(1, Kind::Ours);
    wait_until("the member to take the leader's tree", || {
        ensemble.through(3, |client| client.create("/probe-", 2));
        !files(&ensemble, 1, "dropped.").is_empty()
    });
}

#[test]
fn member_without_its_log_disk_has_no_vote_until_a_quorum_refills_it() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    let usb = dir.path().join("usb");
    let shelf = dir.path().join("shelf");
    ensemble.own_line(1, &format!("dataLogDir={}", usb.display()));
    ensemble.start_all(&[Kind::Ours; 3]);

    // Only the members 1 and 3 have this znode, so 1 and 2 must not form a quorum.
    ensemble.stop(2);
    ensemble.wait_serving();
    create_all(&ensemble, 1, "old", 1);
    ensemble.stop(1);
    ensemble.stop(3);
    fs::rename(&usb, &shelf).unwrap();
    ensemble.start(1, Kind::Ours);
    ensemble.start(2, Kind::Ours);
    ensemble.wait_log(1, "Until then it has no vote");
    let_time_pass(Duration::from_secs(2));
    assert_eq!(ensemble.leader(), None);

    ensemble.start(3, Kind::Ours);
    assert!(ensemble.through(1, |client| client.synced("/old-0")).is_some());
    create_all(&ensemble, 1, "new", 1);

    // The disk returns, and is older now.
    ensemble.stop(1);
    fs::remove_dir_all(&usb).unwrap();
    fs::rename(&shelf, &usb).unwrap();
    ensemble.start(1, Kind::Ours);
    assert!(ensemble.through(1, |client| client.synced("/new-0")).is_some());
}

/// Writes the znodes `/old-N` to member 1 while it runs standalone, and stops it.
fn write_standalone(ensemble: &mut Ensemble, count: usize) {
    let file = ensemble.write(1);
    let text = fs::read_to_string(&file).unwrap();
    let is_of_other = |line: &str| line.starts_with("server.") && !line.starts_with("server.1=");
    let lines = Vec::from_iter(text.lines().filter(|line| !is_of_other(line)));
    fs::write(&file, lines.join("\n")).unwrap();

    ensemble.start_again(1, Kind::Ours);
    ensemble.wait_mode(1, Some("standalone"));
    create_all(ensemble, 1, "old", count);
    ensemble.stop(1);
}

#[test]
fn former_standalone_server_refuses_a_leader_that_lacks_its_znodes() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    write_standalone(&mut ensemble, 3);
    for id in [2, 3] {
        ensemble.start(id, Kind::Ours);
    }
    ensemble.wait_serving();
    create_all(&ensemble, 2, "new", 5);

    ensemble.start(1, Kind::Ours);
    ensemble.wait_log(1, "the leader lacks 3 znode(s)");
    assert_eq!(ensemble.mode(1), None);

    // The owner takes the message's steps for this server's tree.
    for id in [2, 3] {
        ensemble.stop(id);
        let data = ensemble.member_dir(id).join("data");
        fs::rename(data.join("version-2"), data.join("former")).unwrap();
    }
    for id in [2, 3] {
        ensemble.start(id, Kind::Ours);
        ensemble.wait_mode(id, Some("follower"));
    }
    assert!(ensemble.through(3, |client| client.synced("/old-2")).is_some());
}

#[test]
fn former_standalone_server_follows_a_leader_that_has_continued_its_tree() {
    let dir = tempfile::tempdir().unwrap();
    let ensemble = Ensemble::local(dir.path(), 3, 0);
    let mut ensemble = ensemble.property("zookeeper.forceSnapshotSync", "true");
    write_standalone(&mut ensemble, 3);
    let data = |id| ensemble.member_dir(id).join("data");
    ensemble.write(2);
    let mut copy = Command::new("cp");
    copy.arg("-a").arg(data(1).join("version-2")).arg(data(2));
    run(copy, b"").success();

    for id in [2, 3] {
        ensemble.start(id, Kind::Ours);
    }
    ensemble.wait_serving();
    let request = DeleteRequest { path: "/old-0", version: -1 };
    ensemble.connect(2, 30_000).must(OpCode::Delete, &request);

    ensemble.start(1, Kind::Ours);
    ensemble.wait_mode(1, Some("follower"));
    assert_eq!(files(&ensemble, 1, "dropped.outdated.").len(), 1);
}
