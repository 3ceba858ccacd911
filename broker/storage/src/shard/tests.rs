//! Shards with real threads and files: append, fetch that waits, restart, locks and ids.

use std::assert_matches;
use std::path::PathBuf;
use std::task::Poll;
use std::time::Duration;

use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions, Origin};

use super::*;
use crate::log::{Isolation, LogConfig, LogError, delete_old_segments};
use crate::partition::Assignment;

mod bursts;
mod commit_notes;
mod deletions;
mod folders;
mod moves;
mod read_costs;
mod recovery;
mod retention;
mod stops;
mod transactions;

fn tp(partition: i32) -> TopicPartition {
    TopicPartition::new("t", partition)
}

fn records(value: &[u8]) -> Bytes {
    let mut b = BatchBuilder::new(BatchOptions::default());
    b.append(1_700_000_000_000, None, Some(value), std::iter::empty());
    Bytes::from(b.build().unwrap())
}

fn start(dir: &std::path::Path) -> LogManager {
    start_with(&[PathBuf::from(dir)])
}

fn start_with(dirs: &[PathBuf]) -> LogManager {
    let dirs = LogDirs::open(dirs).unwrap();
    let settings = LogManagerSettings {
        io_threads: 2,
        file_delete_delay: Duration::ZERO,
        ..Default::default()
    };
    LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap()
}

/// All replicas are in sync.
fn assigned(leader: i32, leader_epoch: i32, replicas: &[i32]) -> Assignment {
    Assignment {
        leader: BrokerId(leader),
        leader_epoch: LeaderEpoch(leader_epoch),
        replicas: BrokerId::list(replicas),
        isr: BrokerId::list(replicas),
        ..Assignment::default()
    }
}

async fn lead(manager: &LogManager, partition: i32) {
    manager
        .create(tp(partition), Some("AAAAAAAAAAAAAAAAAAAAAQ"), true, LogConfig::default())
        .await
        .unwrap()
        .unwrap();
    manager
        .shards()
        .run_on(tp(partition), |h| h.become_leader(&assigned(1, 3, &[1])))
        .await
        .unwrap()
        .unwrap();
}

async fn append(shards: &Shards, partition: i32, value: &[u8]) -> i64 {
    let item = AppendItem {
        partition: tp(partition),
        records: records(value),
        checked: None,
        provided: AppendCondition::Nothing,
    };
    let done = shards.append(vec![item], Origin::Client).await.unwrap().pop().unwrap();
    done.result.unwrap().first_offset
}

/// Takes its place in the queues; the answers come later.
fn submit<const N: usize>(shards: &Shards, partitions: [i32; N], value: &[u8]) -> PendingAppend {
    let items = partitions.map(|p| AppendItem {
        partition: tp(p),
        records: records(value),
        checked: None,
        provided: AppendCondition::Nothing,
    });
    match shards.submit_append(items.into(), Origin::Client, None, None, Urgency::Hurried) {
        Ok(Submitted::Queued(append)) => append,
        _ => panic!("no room"),
    }
}

fn read(partition: i32, offset: i64) -> ReadItem {
    ReadItem {
        partition: tp(partition),
        offset,
        max_bytes: 1 << 20,
        isolation: Isolation::HighWatermark,
        leader_epoch: None,
        last_fetched_epoch: None,
        follower: None,
        any_replica: false,
        near: None,
        min_one_batch: true,
    }
}

fn run<T>(work: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(work)
}

/// Answers in order, each with the offset of its own records; a read between them sees those before it.
#[test]
fn appends_that_come_together_are_answered_one_by_one() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        for p in 0..3 {
            lead(&manager, p).await;
        }
        let shards = manager.shards();
        let value = vec![b'x'; 10_000];
        let mut pending = Vec::new();
        for n in 0..150 {
            pending.push(submit(shards, [n % 2, 2, 7], &value));
            if n == 75 {
                let seen = shards.read(vec![read(2, 75)], None).await.unwrap();
                assert!(seen[0].as_ref().is_ok_and(|plan| plan.len > 10_000));
            }
        }
        for (n, append) in (0..).zip(pending) {
            let done = append.wait().await.unwrap();
            let offset = |i: usize| done[i].result.as_ref().map(|info| info.first_offset);
            assert_eq!((offset(0).unwrap(), offset(1).unwrap()), (n / 2, n));
            assert_matches!(offset(2), Err(LogError::NotHere { .. }));
            assert!(done[1].offsets.high_watermark > n);
        }
    });
}

#[test]
fn a_write_that_fails_fails_every_append_in_it() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(lead(&manager, 0));
    manager.close(BrokerEpoch(7));
    let data = dir.path().join("t-0/00000000000000000000.log");
    std::fs::remove_file(&data).unwrap();
    std::os::unix::fs::symlink("/dev/full", data).unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        let shards = manager.shards();
        let pending = [(); 5].map(|()| submit(shards, [0], b"x"));
        for append in pending {
            let done = append.wait().await.unwrap();
            assert!(done[0].result.is_err());
            assert_eq!(done[0].offsets.high_watermark, 0);
        }
    });
}

/// As a power cut may leave it.
#[test]
fn an_empty_partition_metadata_does_not_keep_a_log_from_its_leader() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        assert_eq!(append(manager.shards(), 0, b"x").await, 0);
    });
    manager.close(BrokerEpoch(7));
    std::fs::write(dir.path().join("t-0/partition.metadata"), "").unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        assert_eq!(append(manager.shards(), 0, b"x").await, 1);
    });
    let id = manager.stored_topic_id(&tp(0));
    assert_eq!(id.as_deref(), Some("AAAAAAAAAAAAAAAAAAAAAQ"));
}

#[test]
fn records_survive_a_restart_and_a_deletion_does_too() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        for p in 0..4 {
            lead(&manager, p).await;
            for i in 0..10 {
                assert_eq!(append(manager.shards(), p, b"x").await, i);
            }
        }
        assert!(manager.delete(tp(3)).await.unwrap().unwrap());
        assert!(!manager.delete(tp(9)).await.unwrap().unwrap());
        let gone = manager.shards().read(vec![read(3, 0)], None).await.unwrap().pop().unwrap();
        assert_matches!(gone, Err(LogError::NotHere { .. }));
    });
    manager.close(BrokerEpoch(7));
    let text = std::fs::read_to_string(dir.path().join(".kafka_cleanshutdown")).unwrap();
    assert_eq!(text, r#"{"version":0,"brokerEpoch":7}"#);
    let text =
        std::fs::read_to_string(dir.path().join("recovery-point-offset-checkpoint")).unwrap();
    assert_eq!(text, "0\n3\nt 0 10\nt 1 10\nt 2 10\n");
    let manager = start(dir.path());
    assert!(!dir.path().join(".kafka_cleanshutdown").exists());
    run(async {
        let not_leader =
            manager.shards().read(vec![read(0, 0)], None).await.unwrap().pop().unwrap();
        assert_matches!(not_leader, Err(LogError::NotHere { .. }), "no leader is assigned yet");
        lead(&manager, 0).await;
        assert_eq!(append(manager.shards(), 0, b"y").await, 10);
        let plan =
            manager.shards().read(vec![read(0, 0)], None).await.unwrap().pop().unwrap().unwrap();
        assert_eq!((plan.offsets.high_watermark, plan.offsets.log_end), (11, 11));
        assert!(plan.len > 600);
        assert_eq!(manager.stored_topic_id(&tp(0)).as_deref(), Some("AAAAAAAAAAAAAAAAAAAAAQ"));
    });
    manager.close(BrokerEpoch(8));
}

#[test]
fn a_fetch_waits_for_data_in_one_shard_or_in_two() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        for p in 0..4 {
            lead(&manager, p).await;
        }
        let wait = Some(ReadWait { min_bytes: 1, max_wait: Duration::from_mins(1) });
        for partitions in [vec![0], vec![0, 1, 2, 3]] {
            let start =
                manager.shards().run_on(tp(0), |h| Ok(h.log.log_end())).await.unwrap().unwrap();
            let items: Vec<_> =
                partitions.iter().map(|p| read(*p, if *p == 0 { start } else { 0 })).collect();
            let mut waits = std::pin::pin!(manager.shards().read(items, wait));
            park(&manager, waits.as_mut()).await;
            append(manager.shards(), 0, b"new").await;
            let got = waits.await.unwrap();
            assert!(got[0].as_ref().unwrap().len > 0);
            assert!(got[1..].iter().all(|r| r.as_ref().unwrap().len == 0));
        }
        // Time over: an empty answer.
        let wait = Some(ReadWait { min_bytes: 1, max_wait: Duration::from_millis(20) });
        for partitions in [vec![1], vec![1, 2, 3]] {
            let items: Vec<_> = partitions.iter().map(|p| read(*p, 0)).collect();
            let got = manager.shards().read(items, wait).await.unwrap();
            assert!(got.iter().all(|r| r.as_ref().unwrap().file.is_none()));
        }
        // A leader that steps down sends its waiters away at once.
        let wait = Some(ReadWait { min_bytes: 1, max_wait: Duration::from_mins(1) });
        let mut waits = std::pin::pin!(manager.shards().read(vec![read(1, 0)], wait));
        park(&manager, waits.as_mut()).await;
        let steps_down = manager.shards().run_on(tp(1), |h| {
            h.become_follower(&assigned(2, 4, &[1, 2]));
            Ok(())
        });
        steps_down.await.unwrap().unwrap();
        assert_matches!(waits.await.unwrap()[0], Err(LogError::NotHere { .. }));
    });
    manager.close(BrokerEpoch::NONE);
}

/// Brings a read of partitions 0 to 3 to where only something new ends it: it looks at each, and then waits at each.
async fn park<T>(manager: &LogManager, mut read: std::pin::Pin<&mut impl Future<Output = T>>) {
    for _ in 0..3 {
        assert!(polled(read.as_mut()).await.is_pending());
        for partition in 0..4 {
            let behind = manager.shards().run_on(tp(partition), |_| Ok(()));
            behind.await.unwrap().unwrap();
        }
    }
}

async fn polled<T>(mut future: std::pin::Pin<&mut impl Future<Output = T>>) -> Poll<T> {
    std::future::poll_fn(|cx| Poll::Ready(future.as_mut().poll(cx))).await
}

/// A client may ask for a wait of weeks and go, again and again.
#[test]
fn dropped_requests_leave_the_waiters() {
    const TIMES: usize = 4 * super::serve::commit_wait::MIN_WAITERS_TO_SWEEP;
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        for p in 0..4 {
            lead(&manager, p).await;
        }
        let shards = manager.shards();
        let wait = Some(ReadWait { min_bytes: 1, max_wait: Duration::from_secs(1_000_000) });
        let stays = shards.read(vec![read(0, 0)], wait);
        let mut stays = std::pin::pin!(stays);
        assert!(polled(stays.as_mut()).await.is_pending());
        for n in 0..TIMES {
            let goes = shards.read(vec![read(0, 0)], wait);
            assert!(polled(std::pin::pin!(goes)).await.is_pending());
            if n % 100 == 0 {
                // the queues have room again
                for p in 0..4 {
                    shards.run_on(tp(p), |_| Ok(())).await.unwrap().unwrap();
                }
            }
        }
        for p in 0..4 {
            let waiting = shards.run_on(tp(p), |h| Ok(h.reads.len())).await;
            let waiting = waiting.unwrap().unwrap();
            assert!(
                waiting < 2 * super::serve::commit_wait::MIN_WAITERS_TO_SWEEP,
                "{waiting} wait"
            );
        }
        append(shards, 0, b"x").await;
        assert!(stays.await.unwrap()[0].as_ref().unwrap().len > 0);
    });
    manager.close(BrokerEpoch::NONE);
}

/// The controller's connection may end at any moment; it asks again on the next one.
#[test]
fn cancelled_deletion_completes_when_it_is_repeated() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        // the shard waits, so that it cannot answer before the deletion is cancelled
        let (release, held) = std::sync::mpsc::channel::<()>();
        let hold = manager.shards().run_on(tp(0), move |_| Ok(held.recv()));
        assert!(polled(std::pin::pin!(hold)).await.is_pending());
        let deletion = polled(std::pin::pin!(manager.delete(tp(0)))).await;
        assert!(deletion.is_pending());
        drop(release);
        let asked = manager.shards().run_on(tp(0), |_| Ok(())).await.unwrap();
        assert_matches!(asked, Err(LogError::NotHere { .. }));
        assert!(manager.delete(tp(0)).await.unwrap().unwrap());
        assert!(!dir.path().join("t-0").exists());
        assert!(!manager.delete(tp(0)).await.unwrap().unwrap());
    });
    manager.close(BrokerEpoch::NONE);
}

/// As a killed process leaves them.
fn copy(from: &std::path::Path, to: &std::path::Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let (path, to) = entry.map(|e| (e.path(), to.join(e.file_name()))).unwrap();
        if path.is_dir() {
            copy(&path, &to);
        } else if let Err(error) = std::fs::copy(&path, &to) {
            // A running broker may have renamed a temporary file since it was listed.
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{}", path.display());
        }
    }
}

/// The checkpoints know logs by their names.
#[test]
fn recreated_partition_inherits_no_checkpoints() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        for _ in 0..10 {
            append(manager.shards(), 0, b"old").await;
        }
        let work = |h: &mut Partition| h.log.advance_log_start(7);
        let deleted = manager.shards().run_on(tp(0), work).await;
        assert!(deleted.unwrap().unwrap());
    });
    manager.close(BrokerEpoch::NONE);
    let marks = dir.path().join("replication-offset-checkpoint");
    let noted = || std::fs::read_to_string(&marks).unwrap();
    let manager = start(dir.path());
    run(async {
        assert!(manager.delete(tp(0)).await.unwrap().unwrap());
        assert!(noted().contains("t 0 10"));
        manager.forget_deleted().await;
        assert!(!noted().contains("t 0 "));
        lead(&manager, 0).await;
        append(manager.shards(), 0, b"new").await;
    });
    let killed = tempfile::tempdir().unwrap();
    copy(dir.path(), killed.path());
    let after = start(killed.path());
    run(async {
        let offsets = after.shards().run_on(tp(0), |h| Ok(h.log.offsets())).await;
        let offsets = offsets.unwrap().unwrap();
        assert_eq!((offsets.log_start, offsets.log_end), (0, 1));
    });
    after.close(BrokerEpoch::NONE);
    manager.close(BrokerEpoch::NONE);
}

#[test]
fn partition_is_not_recreated_while_a_full_disk_keeps_its_checkpoints() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = LogDirs::open(&[dir.path().to_owned()]).unwrap();
    let settings = LogManagerSettings {
        broker_id: Some(BrokerId(1)),
        min_free_bytes: Some(1),
        ..Default::default()
    };
    let manager = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    let starts = dir.path().join("log-start-offset-checkpoint");
    let is_named = || std::fs::read_to_string(&starts).unwrap().contains("t 0 ");
    run(async {
        lead(&manager, 0).await;
        append(manager.shards(), 0, b"old").await;
        let work = |hosted: &mut Partition| hosted.log.advance_log_start(1);
        manager.shards().run_on(tp(0), work).await.unwrap().unwrap();
        manager.forget_deleted().await;

        // Each write of this checkpoint now fails with ENOSPC.
        let temporary = starts.with_extension("tmp");
        std::os::unix::fs::symlink("/dev/full", &temporary).unwrap();
        assert!(manager.delete(tp(0)).await.unwrap().unwrap());
        manager.forget_deleted().await;
        assert!(is_named());

        let create = |partition| manager.create(tp(partition), None, true, LogConfig::default());
        let refused = create(0).await.unwrap();
        assert_matches!(refused, Err(LogError::Io(error)) if crate::log::file::is_full(&error));
        create(1).await.unwrap().unwrap();

        std::fs::remove_file(&temporary).unwrap();
        create(0).await.unwrap().unwrap();
        assert!(!is_named());
    });
    manager.close(BrokerEpoch::NONE);
}

#[test]
fn epochs_of_readers_are_checked() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        for (epoch, want) in [(2, Some(74)), (3, None), (4, Some(75))] {
            let item = ReadItem { leader_epoch: Some(LeaderEpoch(epoch)), ..read(0, 0) };
            let got = manager.shards().read(vec![item], None).await.unwrap().pop().unwrap();
            assert_eq!(got.err().map(|e| e.code().0), want);
        }
        let far = manager.shards().read(vec![read(0, 5)], None).await.unwrap().pop().unwrap();
        assert_eq!(far.unwrap_err().code().0, 1);
        let queries = vec![(tp(0), OffsetQuery::Latest(Isolation::HighWatermark), None)];
        let found =
            manager.shards().list_offsets(queries, false).await.unwrap().pop().unwrap().unwrap();
        assert_matches!(found, OffsetsFound::One(Some(t)) if t.offset == 0);
    });
    manager.close(BrokerEpoch::NONE);
}

#[test]
fn ids_of_cluster_and_broker_must_fit() {
    let dir = tempfile::tempdir().unwrap();
    let paths = [dir.path().join("a"), dir.path().join("b")];
    let dirs = LogDirs::open(&paths).unwrap();
    assert_eq!(dirs.check_broker_id(5, -1).unwrap(), Some(5));
    dirs.ids_to_store("c1", 5).write().unwrap();
    drop(dirs);
    let text = std::fs::read_to_string(paths[0].join("meta.properties")).unwrap();
    assert_eq!(text, "#\nbroker.id=5\ncluster.id=c1\nversion=0\n");
    let dirs = LogDirs::open(&paths).unwrap();
    assert_eq!(dirs.check_broker_id(-1, -1).unwrap(), Some(5));
    // a start that was refused has left the id, and no partition
    assert_eq!(dirs.check_broker_id(6, -1).unwrap(), Some(6));
    assert!(!dirs.has_partitions_of(5));
    std::fs::create_dir(paths[1].join("t-0")).unwrap();
    assert!(dirs.has_partitions_of(5));
    assert_eq!(dirs.check_broker_id(6, 5).unwrap(), Some(6));
    let wrong = dirs.check_broker_id(6, -1).unwrap_err().to_string();
    assert!(wrong.contains("Configured broker.id 6 doesn't match stored broker.id 5"), "{wrong}");
    dirs.check_cluster_id("c1", 0).unwrap();
    let wrong = dirs.check_cluster_id("c2", i64::MAX).unwrap_err().to_string();
    assert!(wrong.contains("The Cluster ID c2 doesn't match stored clusterId Some(c1)"), "{wrong}");
    assert!(wrong.contains("The new side is ZooKeeper"), "{wrong}");
    let wrong = dirs.check_cluster_id("c2", 0).unwrap_err().to_string();
    assert!(wrong.contains("The new side are the log directories"), "{wrong}");
}

#[test]
fn names_of_directories() {
    use super::shared::dirs::{DirKind, delete_name, parse_dir};
    assert_eq!(parse_dir("a-b-12"), Some(DirKind::Partition(TopicPartition::new("a-b", 12))));
    assert_eq!(parse_dir("lost+found"), None);
    for other in ["t-00", "t-012", "t-+0", "t-0-stray", "t-0.f9a1-delete", "do-not-delete", "a b-1"]
    {
        assert_eq!(parse_dir(other), Some(DirKind::Other), "{other}");
    }
    let id = "0123456789abcdef".repeat(2);
    assert_eq!(parse_dir(&format!("t-0.{id}-delete")), Some(DirKind::Deleted));
    assert_eq!(parse_dir(&format!("t-0.{id}-stray")), Some(DirKind::Stray));
    assert_eq!(parse_dir(&format!("t.{id}-delete")), Some(DirKind::Other));
    let future = Some(DirKind::Future(TopicPartition::new("t.u", 0)));
    assert_eq!(parse_dir(&format!("t.u-0.{id}-future")), future);
    let long = TopicPartition::new(&"x".repeat(249), 0);
    assert_eq!(delete_name(&long).len(), 255);
    assert_eq!(parse_dir(&delete_name(&long)), Some(DirKind::Deleted));
}

#[test]
fn files_of_deleted_segments_go_in_the_background() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    // The first to go stays for an hour.
    let delete_all_but_the_last = |delay| {
        run(async {
            let shards = manager.shards();
            let config = LogConfig {
                segment_bytes: 100,
                retention_ms: -1,
                file_delete_delay_ms: delay,
                ..LogConfig::default()
            };
            let work = |h: &mut Partition| {
                h.log.set_config(config);
                Ok(())
            };
            shards.run_on(tp(0), work).await.unwrap().unwrap();
            append(shards, 0, b"x").await;
            let work = |h: &mut Partition| {
                let end = h.log.high_watermark();
                h.log.advance_log_start(end)?;
                delete_old_segments(&mut h.log, proto_runtime::process::clock::now_ms())
            };
            assert_eq!(shards.run_on(tp(0), work).await.unwrap().unwrap(), 1);
        });
    };
    run(async {
        lead(&manager, 0).await;
        append(manager.shards(), 0, b"y").await;
    });
    delete_all_but_the_last(3_600_000);
    delete_all_but_the_last(0);
    let there = |base: i64, suffix: &str| {
        let name = format!("{base:020}{suffix}");
        dir.path().join("t-0").join(name).exists()
    };
    assert!(!there(0, ".log") && !there(1, ".log") && there(2, ".log"));
    let begun = std::time::Instant::now();
    while there(1, ".log.deleted") || there(1, ".index.deleted") {
        assert!(begun.elapsed() < Duration::from_mins(1));
        std::thread::sleep(Duration::from_millis(5));
    }
    assert!(there(0, ".log.deleted") && there(0, ".timeindex.deleted"));
    manager.close(BrokerEpoch::NONE);
}

/// The partitions of a disk that is missing at the start are unavailable, and are not recreated elsewhere.
#[test]
fn a_directory_that_cannot_be_used_is_left_out() {
    let dir = tempfile::tempdir().unwrap();
    let paths = [dir.path().join("a"), dir.path().join("b")];
    std::fs::write(&paths[0], "a file is in the way").unwrap();
    assert!(LogDirs::open(&paths[..1]).is_err());
    let dirs = LogDirs::open(&paths).unwrap();
    let settings = LogManagerSettings::default();
    let manager = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    assert_eq!(manager.paths().len(), 2);
    assert_eq!(manager.watch_failed_dirs().borrow().len(), 1);
    run(async {
        let make = |number, is_new| manager.create(tp(number), None, is_new, LogConfig::default());
        let refused = make(0, false).await.unwrap().unwrap_err();
        assert_eq!(refused.code(), ErrorCode::KAFKA_STORAGE_ERROR);
        assert!(!paths[1].join("t-0").exists());
        let deleted = manager.delete(tp(0)).await.unwrap();
        assert_matches!(deleted, Err(LogError::Offline { .. }));
        make(1, true).await.unwrap().unwrap();
        make(1, false).await.unwrap().unwrap();
        assert!(paths[1].join("t-1").exists());
        // no directory left
        std::fs::remove_dir_all(&paths[1]).unwrap();
        std::fs::write(&paths[1], "").unwrap();
        assert!(make(2, true).await.unwrap().is_err());
    });
    manager.close(BrokerEpoch::NONE);
}

#[test]
fn a_file_in_the_place_of_a_partition_takes_no_other_with_it() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("t-1"), "notes").unwrap();
    let manager = start(dir.path());
    run(async {
        lead(&manager, 0).await;
        let made = manager.create(tp(1), None, true, LogConfig::default());
        let refused = made.await.unwrap().unwrap_err();
        assert!(refused.to_string().contains("t-1 is in the way"));
        lead(&manager, 2).await;
        assert_eq!(append(manager.shards(), 0, b"x").await, 0);
        assert!(manager.watch_failed_dirs().borrow().is_empty());
    });
    manager.close(BrokerEpoch::NONE);
}

#[test]
fn a_partition_that_is_there_twice_is_named_with_what_each_has() {
    let home = tempfile::tempdir().unwrap();
    let [one, two] = ["one", "two"].map(|name| home.path().join(name));
    let manager = start(&one);
    run(async {
        for partition in 0..3 {
            lead(&manager, partition).await;
        }
        append(manager.shards(), 0, b"x").await;
    });
    manager.close(BrokerEpoch::NONE);
    for partition in ["t-0", "t-1"] {
        std::fs::create_dir_all(two.join(partition)).unwrap();
    }
    let dirs = LogDirs::open(&[one, two]).unwrap();
    let started = LogManager::start(dirs, &Default::default(), |_| LogConfig::default());
    let message = started.err().unwrap().to_string();
    for part in ["one/t-0 (69 bytes of records)", "two/t-0 (0 bytes of records)", "1 more"] {
        assert!(message.contains(part), "{message}");
    }
}
