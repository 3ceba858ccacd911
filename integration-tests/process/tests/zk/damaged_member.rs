//! A member whose files are damaged: it starts, is given everything by the leader, and its vote counts again.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: damages files")]

use std::path::{Path, PathBuf};

use harness::zk::{Ensemble, Kind};

/// The newest file of that kind, by the zxid in its name.
fn newest(dir: &Path, prefix: &str) -> PathBuf {
    let names = std::fs::read_dir(dir).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let zxid = |name: &str| i64::from_str_radix(name.strip_prefix(prefix)?, 16).ok();
    let newest = names.filter(|name| zxid(name).is_some());
    dir.join(newest.max_by_key(|name| zxid(name)).unwrap())
}

fn damage(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    bytes[1] ^= 0x10;
    std::fs::write(path, bytes).unwrap();
}

#[test]
fn a_damaged_member_is_given_everything_and_votes_again() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    let leader = ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
    assert_eq!(leader, 3);
    ensemble.through(1, |client| client.create("/before", 0));
    ensemble.wait_level();
    ensemble.stop(1);
    let files = ensemble.member_dir(1).join("data/version-2");
    for prefix in ["snapshot.", "log."] {
        damage(&newest(&files, prefix));
    }
    ensemble.through(2, |client| client.create("/meanwhile", 0));

    ensemble.start(1, Kind::Ours);
    ensemble.wait_mode(1, Some("follower"));
    let log = ensemble.log(1);
    assert!(log.contains("it waits until the servers 2, 3 have a leader"), "{log}");
    assert!(log.contains("From here on it votes again"), "{log}");
    let kept = std::fs::read_dir(&files).unwrap();
    let kept = kept.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert_eq!(kept.filter(|name| name.starts_with("damaged.")).count(), 2);

    // Without the leader it is one of the two that are needed.
    ensemble.kill(3);
    ensemble.wait_serving();
    ensemble.through(1, |client| client.create("/after", 0));
    for path in ["/before", "/meanwhile", "/after"] {
        let there = ensemble.through(1, |client| client.synced(path));
        assert!(there.is_some(), "{path}");
    }
}
