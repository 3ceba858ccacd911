//! Folders in a log directory that are not the broker's to change.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use super::moves::until;
use super::*;

const UNIQUE_ID: &str = "0123456789abcdef0123456789abcdef";

fn names_in(folder: &Path) -> Vec<String> {
    crate::log::file::list(folder, false).unwrap()
}

#[test]
fn folders_of_users_stay_unchanged() {
    let dir = tempfile::tempdir().unwrap();
    let folders = ["do-not-delete", "t-0.old-delete", "t-0.old-future", "backup-2024", "t-1"];
    // an earlier version has left an empty segment
    let files = ["00000000000000000000.log", "1.index", "2024.log", "draft.tmp", "mail.deleted"];
    for folder in folders.map(|name| dir.path().join(name)) {
        fs::create_dir(&folder).unwrap();
        for name in files {
            fs::write(folder.join(name), if name == files[0] { "" } else { "mine" }).unwrap();
        }
    }
    let deleted = dir.path().join(format!("z-0.{UNIQUE_ID}-delete"));
    fs::create_dir(&deleted).unwrap();
    let manager = start(dir.path());
    run(async {
        let refused = manager.create(tp(1), None, true, LogConfig::default()).await.unwrap();
        assert!(refused.unwrap_err().to_string().contains("t-1 is in the way"));
        assert!(!manager.delete(tp(1)).await.unwrap().unwrap());
        // removals run in the order of the names
        until("the deleted log to go", async || !deleted.exists()).await;
    });
    manager.close(BrokerEpoch(1));
    for folder in folders {
        assert_eq!(names_in(&dir.path().join(folder)), files, "{folder}");
    }
}

#[test]
fn removal_does_not_follow_links() {
    let (dir, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    fs::write(outside.path().join("thesis"), "mine").unwrap();
    let [link, folder] = [0, 1].map(|n| dir.path().join(format!("t-{n}.{UNIQUE_ID}-delete")));
    symlink(outside.path(), &link).unwrap();
    fs::create_dir(&folder).unwrap();
    symlink(outside.path(), folder.join("link")).unwrap();
    let manager = start(dir.path());
    run(until("both to go", async || !link.exists() && !folder.exists()));
    manager.close(BrokerEpoch(1));
    assert_eq!(names_in(outside.path()), ["thesis"]);
}

/// A link that appears after the start acts as a file system that ignores case: `T-0` was never listed, but leads to `t-0`.
#[test]
fn topic_in_other_case_never_touches_the_folder() {
    for topic_id in [None, Some("AAAAAAAAAAAAAAAAAAAAAg")] {
        let dir = tempfile::tempdir().unwrap();
        let manager = start(dir.path());
        run(async {
            lead(&manager, 0).await;
            append(manager.shards(), 0, b"kept").await;
            let (twin, alias) = (TopicPartition::new("T", 0), dir.path().join("T-0"));
            symlink("t-0", &alias).unwrap();
            let refused = manager.create(twin.clone(), topic_id, true, LogConfig::default()).await;
            assert!(refused.unwrap().unwrap_err().to_string().contains("ignores case"));
            assert_eq!(manager.read_stored_log(&twin).await.unwrap().unwrap(), None);
            assert_eq!(manager.set_aside(&twin).await.unwrap().unwrap(), None);
            assert!(!manager.delete(twin).await.unwrap().unwrap());
            assert!(alias.is_dir() && manager.watch_failed_dirs().borrow().is_empty());
            assert_eq!(append(manager.shards(), 0, b"next").await, 1);
        });
        manager.close(BrokerEpoch(1));
    }
}
