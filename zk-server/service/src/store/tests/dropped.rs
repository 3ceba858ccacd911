//! Copies of the znodes that another history replaces.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use proto::zk::stat::StatPersisted;

use super::super::dropped::Replacement;
use super::super::testing::{Model, record};
use super::super::*;
use crate::ids::Zxid;
use crate::image::Image;

/// Returns a state at `zxid` with znodes of these paths, each with the zxids of its creation and of its last change.
fn state(zxid: i64, znodes: &[(&str, i64, i64)]) -> Image {
    let node = |&(path, czxid, mzxid): &(&str, i64, i64)| {
        (path.to_owned(), None, -1, StatPersisted { czxid, mzxid, ..StatPersisted::default() })
    };
    let nodes = [("", 0, 0)].iter().chain(znodes).map(node).collect();
    Image(Arc::new(Model { zxid, nodes, ..Model::default() }))
}

fn open(dir: &Path) -> Store {
    let config = StoreConfig { pre_alloc: 0, ..StoreConfig::new(dir) };
    let mut store = Store::open(Arc::new(RealDisk), config).unwrap();
    store.recover(&mut Model::default()).unwrap();
    store
}

#[test]
fn copy_has_each_znode_that_the_new_state_does_not_have() {
    let shared = [("/a", 1, 1), ("/b", 2, 2), ("/c", 3, 3)];
    let with = |zxid, more: &[(&str, i64, i64)]| state(zxid, &[&shared[..], more].concat());
    let ours = with(5, &[("/c/d", 4, 5)]);
    let snapshot = Replacement::Snapshot;
    for (replacement, expected) in [
        (snapshot(with(9, &[("/c/d", 4, 5), ("/new", 9, 9)])), ""),
        (snapshot(with(9, &[("/c/d", 4, 9)])), "dropped.outdated.5: /c /c/d"),
        (snapshot(with(9, &[])), "dropped.outdated.5: /c /c/d"),
        (snapshot(with(9, &[("/c/d", 4, 4)])), "dropped.znodes.5: /c /c/d"),
        (snapshot(with(3, &[])), "dropped.znodes.5: /c /c/d"),
        (snapshot(state(9, &[("/a", 7, 7)])), "dropped.tree.5: /a /b /c /c/d"),
        (snapshot(state(9, &[("/c", 3, 3)])), "dropped.outdated.5: /a /b /c /c/d"),
        (Replacement::Truncation(Zxid(5)), ""),
        (Replacement::Truncation(Zxid(4)), "dropped.znodes.5: /c /c/d"),
        (Replacement::Truncation(Zxid(0)), "dropped.tree.5: /a /b /c /c/d"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let dropped = open(dir.path()).set_aside(&ours, &replacement).unwrap();
        let found = dropped.map(|dropped| {
            let mut copy = Model::default();
            snapshot::load(&RealDisk, &dropped.path, &mut copy).unwrap();
            let paths: Vec<String> = copy.nodes.into_iter().map(|node| node.0).collect();
            format!("{}:{}", dropped.path.file_name().unwrap().to_str().unwrap(), paths.join(" "))
        });
        assert_eq!(found.unwrap_or_default(), expected, "{replacement:?}");
    }
}

#[test]
fn copy_replaces_no_earlier_copy_and_outlives_a_purge() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    let copy =
        |path| store.set_aside(&state(5, &[(path, 1, 1)]), &Replacement::Truncation(Zxid(0)));
    let paths = ["/first", "/second"].map(|path| copy(path).unwrap().unwrap().path);
    assert_ne!(paths[0], paths[1]);
    for zxid in 6..10 {
        store.snapshots().write(&Model::at(zxid, 1)).unwrap();
    }
    assert_eq!(store.purge(3, &mut |_| {}).unwrap().len(), 2);
    assert!(paths.iter().all(|path| path.exists()));
}

#[test]
fn files_of_another_history_do_not_become_the_past_of_a_snapshot() {
    for is_same in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let mut store = open(dir.path());
        store.append(Zxid(1), &record(1, 0)).unwrap();
        store.sync().unwrap();
        store.install_snapshot(&Image(Arc::new(Model::at(5, 1)))).unwrap();
        let mut theirs = Model::at(5, 1);
        theirs.digest.as_mut().unwrap().digest += i64::from(!is_same);
        store.install_snapshot(&Image(Arc::new(theirs))).unwrap();
        let exists = |name: &str| fs::exists(store.snap_dir().join(name)).unwrap();
        let found = ["snapshot.5", "log.1", "dropped.snapshot.5", "dropped.log.1"].map(exists);
        assert_eq!(found, [true, is_same, !is_same, !is_same]);
    }
}

#[test]
fn start_removes_no_log_that_has_records() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = open(dir.path());
    store.append(Zxid(1), &record(1, 0)).unwrap();
    store.close().unwrap();
    // The name claims a later transaction than the start finds.
    let renamed = store.log_dir().join("log.9");
    fs::rename(store.log_dir().join("log.1"), &renamed).unwrap();
    assert_eq!(open(dir.path()).last_zxid(), Some(Zxid(1)));
    assert!(renamed.exists());
}

#[test]
fn znode_that_the_leader_never_had_is_not_taken_for_deleted() {
    let tree = |zxid, cversion, last: &str| {
        let node = |(path, czxid, cversion): (&str, i64, i32)| {
            (
                path.to_owned(),
                None,
                -1,
                StatPersisted { czxid, mzxid: czxid, cversion, ..StatPersisted::default() },
            )
        };
        let nodes =
            [("", 0, cversion), ("/a", 1, 0), ("/b", 2, 0), (last, zxid, 0)].map(node).into();
        Image(Arc::new(Model { zxid, nodes, ..Model::default() }))
    };

    for (creations, is_outdated) in [(4, true), (3, false)] {
        let dir = tempfile::tempdir().unwrap();
        let theirs = Replacement::Snapshot(tree(9, creations, "/new"));
        let dropped = open(dir.path()).set_aside(&tree(3, 3, "/old"), &theirs).unwrap().unwrap();
        assert_eq!(dropped.is_outdated, is_outdated);
    }
}
