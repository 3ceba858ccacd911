//! The bytes that fetches read from the files, as the system counts them for the test's thread.

use std::sync::Arc;
use std::task::{Context, Waker};

use broker_common::clock::Clock;

use super::*;
use crate::log::{LoadOptions, open_log};

const VALUE: [u8; 1000] = [7; 1000];

fn bytes_read() -> usize {
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    let count = counters.lines().find_map(|line| line.strip_prefix("rchar: "));
    count.unwrap().parse().unwrap()
}

/// Returns a shard that leads these partitions, each with `batches` that no read has checked.
fn shard_with(dir: &std::path::Path, partitions: i32, batches: usize) -> SimShard {
    let mut shard = SimShard::new(Duration::from_secs(10), false, Clock::manual(Arc::default()));
    for partition in 0..partitions {
        let name = tp(partition);
        let folder = dir.join(name.to_string());
        std::fs::create_dir(&folder).unwrap();
        let options = LoadOptions {
            name: name.to_string(),
            config: LogConfig::default(),
            log_start: 0,
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: 0,
        };
        shard.add_partition(name.clone(), open_log(&folder, options).unwrap(), 0);
        shard.run_on(&name, |hosted| hosted.become_leader(&assigned(1, 3, &[1]))).unwrap();

        append_batches(&mut shard, partition, batches);
        shard.log_mut(&name).unwrap().forget_checks();
    }
    shard
}

fn append_batches(shard: &mut SimShard, partition: i32, count: usize) {
    let item = AppendItem {
        partition: tp(partition),
        records: records(&VALUE),
        checked: None,
        provided: AppendCondition::Nothing,
    };
    for _ in 0..count {
        shard.append(item.clone(), Origin::Client, false, Box::new(drop));
    }
}

/// Returns the bytes of a round's answer, or `None` if it still waits.
fn answer(shard: &mut SimShard, round: &Round, max_bytes: usize) -> Option<usize> {
    let Poll::Ready(found) = round.poll(&mut Context::from_waker(Waker::noop())) else {
        return None;
    };
    let mut found = found.unwrap();
    shard.load_offers(&mut found, max_bytes);
    assert!(found.iter().all(|(_, found)| !found.result.as_ref().unwrap().is_offer()));
    Some(found.iter().map(|(_, found)| found.bytes()).sum())
}

#[test]
fn fetch_of_many_partitions_reads_only_its_answer() {
    const MAX_BYTES: usize = 1_000_000;
    let dir = tempfile::tempdir().unwrap();
    let mut shard = shard_with(dir.path(), 20, 200);

    let before = bytes_read();
    let round = Round::first();
    shard.subscribe(&round, (0..20).map(|partition| read(partition, 0)).enumerate().collect(), 1);
    assert_eq!(answer(&mut shard, &round, MAX_BYTES), Some(MAX_BYTES));

    let cost = bytes_read() - before;
    assert!((MAX_BYTES..MAX_BYTES * 6 / 5).contains(&cost), "{cost}");
}

#[test]
fn waiting_fetches_read_their_records_once() {
    let dir = tempfile::tempdir().unwrap();
    let mut shard = shard_with(dir.path(), 1, 0);
    let min_bytes = 900 * records(&VALUE).len();
    let rounds = [(); 5].map(|()| Round::first());
    for round in &rounds {
        shard.subscribe(round, vec![(0, read(0, 0))], min_bytes);
    }

    let before = bytes_read();
    append_batches(&mut shard, 0, 899);
    assert_eq!(answer(&mut shard, &rounds[0], usize::MAX), None);
    append_batches(&mut shard, 0, 1);
    for round in &rounds {
        assert_eq!(answer(&mut shard, round, usize::MAX), Some(min_bytes));
    }

    let cost = bytes_read() - before;
    assert!(cost < min_bytes * 6 / 5, "{cost}");
}

#[test]
fn readers_at_two_places_of_a_segment_keep_their_checks() {
    let dir = tempfile::tempdir().unwrap();
    let mut shard = shard_with(dir.path(), 1, 3000);
    let mut items = [read(0, 0), read(0, 1500)];
    shard.read(&mut items);

    let before = bytes_read();
    let plans = shard.read(&mut items);
    assert!(plans.iter().all(|plan| plan.as_ref().unwrap().len == 1 << 20));
    let cost = bytes_read() - before;
    assert!(cost < 100_000, "{cost}");
}
