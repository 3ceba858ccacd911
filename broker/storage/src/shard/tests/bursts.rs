//! A follower's waiting fetch, the leader's sync, and the appends of a burst.

use std::pin::pin;
use std::task::{Context, Waker};

use super::*;
use crate::shard::shared::sync_queue::MAX_BURST_WAIT;

const FOR_EVER: Duration = Duration::from_hours(1);

/// Returns shards that lead two partitions with a follower.
async fn lead_two(manager: &LogManager) -> &Shards {
    for partition in 0..2 {
        lead(manager, partition).await;
        let role = assigned(1, 4, &[1, 2]);
        let done =
            manager.shards().run_on(tp(partition), move |hosted| hosted.become_leader(&role));
        done.await.unwrap().unwrap();
    }
    manager.shards()
}

/// Fetches both partitions as the follower, and returns the number of batches in each.
async fn fetch_both(shards: &Shards, max_wait: Duration) -> Vec<usize> {
    let follower = Some(FollowerFetch::new(BrokerId(2), BrokerEpoch::NONE, 0));
    let items =
        [0, 1].map(|index| ReadItem { follower, isolation: Isolation::LogEnd, ..read(index, 0) });
    let wait = ReadWait { min_bytes: 1, max_wait };
    let plans = shards.read(items.into(), Some(wait)).await.unwrap();
    plans.into_iter().map(|plan| plan.unwrap().len / records(b"a").len()).collect()
}

fn is_waiting(fetch: std::pin::Pin<&mut impl Future>) -> bool {
    fetch.poll(&mut Context::from_waker(Waker::noop())).is_pending()
}

/// Appends one batch, and waits until it is written.
async fn write(shards: &Shards, partition: i32, burst: Option<&Burst>) {
    drop(submit(shards, partition, None, burst).wait().await.unwrap());
}

fn submit(
    shards: &Shards,
    partition: i32,
    commit_within: Option<Duration>,
    burst: Option<&Burst>,
) -> PendingAppend {
    let item = AppendItem {
        partition: tp(partition),
        records: records(b"a"),
        checked: None,
        provided: AppendCondition::Nothing,
    };
    match shards.submit_append(
        vec![item],
        Origin::Client,
        commit_within,
        burst.cloned(),
        Urgency::Hurried,
    ) {
        Ok(Submitted::Queued(append)) => append,
        _ => panic!("no room"),
    }
}

#[test]
fn fetch_leaves_at_the_end_of_a_burst_with_all_its_writes() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        let shards = lead_two(&manager).await;
        let mut fetch = pin!(fetch_both(shards, FOR_EVER));
        let burst = Burst::default();
        for partition in [0, 1, 0, 0] {
            assert!(is_waiting(fetch.as_mut()));
            write(shards, partition, Some(&burst)).await;
        }

        // The fetch waits with its real waker before the burst ends.
        let (counts, ()) = tokio::join!(fetch, async {
            tokio::task::yield_now().await;
            drop(burst);
        });
        assert_eq!(counts, [3, 1]);
    });
}

#[test]
fn other_records_do_not_wait_for_a_burst() {
    for other in [None, Some(Burst::default())] {
        let dir = tempfile::tempdir().unwrap();
        let manager = start(dir.path());
        run(async {
            let shards = lead_two(&manager).await;
            let mut fetch = pin!(fetch_both(shards, FOR_EVER));
            assert!(is_waiting(fetch.as_mut()));

            let stalled = Burst::default();
            write(shards, 0, Some(&stalled)).await;
            write(shards, 1, other.as_ref()).await;
            assert_eq!(fetch.await, [1, 1]);
        });
    }
}

#[test]
fn burst_that_stalls_holds_a_fetch_only_for_its_time() {
    let dir = tempfile::tempdir().unwrap();
    let manager = start(dir.path());
    run(async {
        let shards = lead_two(&manager).await;
        let mut fetch = pin!(fetch_both(shards, Duration::from_millis(200)));
        assert!(is_waiting(fetch.as_mut()));

        let stalled = Burst::default();
        write(shards, 0, Some(&stalled)).await;
        assert_eq!(fetch.await, [1, 0]);
    });
}

#[test]
fn burst_that_stalls_holds_a_sync_only_for_its_time() {
    let dir = tempfile::tempdir().unwrap();
    let dirs = LogDirs::open(&[dir.path().to_owned()]).unwrap();
    let settings = LogManagerSettings { syncs_first: true, ..Default::default() };
    let manager = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    run(async {
        lead(&manager, 0).await;

        // A log's first sync is no tail, and is not held.
        let stalled = Burst::default();
        for burst in [None, Some(&stalled)] {
            let begun = std::time::Instant::now();
            let appended = submit(manager.shards(), 0, Some(FOR_EVER), burst).wait().await.unwrap();
            assert_eq!(appended[0].uncommitted, None);
            assert!(burst.is_none() || begun.elapsed() >= MAX_BURST_WAIT);
        }
    });
}
