//! Logs for which a start does not wait, and the limit of what it reads.

use super::*;
use crate::log::checkpoint;

/// Three partitions with ten records each and the first three deleted, as a crash leaves them.
fn crashed(dir: &std::path::Path) {
    let manager = start(dir);
    run(async {
        for partition in 0..3 {
            lead(&manager, partition).await;
            for _ in 0..10 {
                append(manager.shards(), partition, b"x").await;
            }
            let cut =
                manager.shards().run_on(tp(partition), |hosted| hosted.log.advance_log_start(3));
            cut.await.unwrap().unwrap();
        }
    });
    manager.close(BrokerEpoch(7));
    assert!(checkpoint::take_clean_shutdown(dir).unwrap());
}

/// Waits for no log that is to be checked.
fn start_at_once(dir: &std::path::Path) -> LogManager {
    let dirs = LogDirs::open(&[PathBuf::from(dir)]).unwrap();
    let settings = LogManagerSettings {
        checked_before: 0,
        file_delete_delay: Duration::ZERO,
        ..Default::default()
    };
    LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap()
}

#[test]
fn a_stop_forgets_nothing_of_logs_that_are_not_ready() {
    let dir = tempfile::tempdir().unwrap();
    crashed(dir.path());
    let checkpoints = || {
        let names = [checkpoint::RECOVERY_POINT, checkpoint::LOG_START, checkpoint::HIGH_WATERMARK];
        names.map(|name| checkpoint::read_offsets(dir.path(), name).unwrap().unwrap())
    };
    let before = checkpoints();
    assert!(before.iter().all(|offsets| offsets.len() == 3));
    for _ in 0..5 {
        // some are ready by then, or none
        start_at_once(dir.path()).close(BrokerEpoch(7));
        assert_eq!(checkpoints(), before);
    }
    let manager = start_at_once(dir.path());
    run(async {
        manager.shards().recovery().finish().await;
        for partition in 0..3 {
            lead(&manager, partition).await;
            assert_eq!(append(manager.shards(), partition, b"y").await, 10);
            let start = manager.shards().run_on(tp(partition), |hosted| Ok(hosted.log.log_start()));
            assert_eq!(start.await.unwrap().unwrap(), 3);
        }
    });
    manager.close(BrokerEpoch(7));
    assert!(checkpoint::was_clean_shutdown(dir.path()));
}

#[test]
fn partition_can_be_deleted_and_recreated_before_its_log_is_ready() {
    let dir = tempfile::tempdir().unwrap();
    crashed(dir.path());
    let manager = start_at_once(dir.path());
    run(async {
        for partition in [2, 0, 1] {
            assert!(manager.delete(tp(partition)).await.unwrap().unwrap());
            lead(&manager, partition).await;
            assert_eq!(append(manager.shards(), partition, b"y").await, 0);
        }
    });
    manager.close(BrokerEpoch(7));
}

#[test]
fn directory_that_exceeds_its_budget_gets_resume_points() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    let to_check = |partition| {
        crate::log::bytes_to_check(&dir.path().join(tp(partition).to_string()), 0).unwrap()
    };

    run(async {
        for partition in 0..4 {
            lead(&manager, partition).await;
            for _ in 0..45 {
                append(manager.shards(), partition, &vec![0; 1_000_000]).await;
            }
        }
        let is_within_budget = async {
            while (0..4).map(to_check).sum::<u64>() > 150_000_000 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(2), is_within_budget).await.unwrap();
    });
    manager.close(BrokerEpoch(7));
}
