//! Compacted replicas without damage: followers that return or are new, and the batches that consumers get.

use super::super::compaction::{RETENTION, compact_held, compacted, give_up_hold};
use super::copies::compacted_pair;
use super::*;

#[test]
fn follower_that_returns_fetches_the_held_deletions_and_is_not_compared() {
    for producer in [None, Some(7)] {
        let mut history = History::default();
        history.put(producer, "leaver", Some("address"));
        history.add_keys(0..20);
        let [mut replica, mut leader] = compacted_pair(&history);
        match producer {
            Some(producer) => history.add_marker(producer, false),
            None => history.put(None, "leaver", None),
        }
        history.put(Some(7), "later", Some("value"));
        history.add_marker(7, true);

        for _ in 0..4 {
            history.pad(15);
            leader.catch_up(&history);
            leader.now_ms += RETENTION;
            compact_held(&mut leader.log, leader.now_ms);
        }
        assert_eq!(compact_held(&mut leader.log, leader.now_ms).read, 0, "nothing is due");

        replica.follow(&mut leader);
        assert!(!replica.log.has_damage());
        assert_eq!(replica.table(), leader.table());

        // The deletion has expired already, but a reader of its value must still get it.
        replica.compact();
        assert_eq!(replica.log.state().purged.end(), 0);
        replica.remove_tombstones(&mut history);
        assert_eq!(replica.log.state().purged.end(), 22);
    }
}

#[test]
fn follower_is_copied_after_its_hold_was_given_up() {
    let mut history = History::default();
    history.put(None, "leaver", Some("address"));
    history.add_keys(0..20);
    let [mut replica, mut leader] = compacted_pair(&history);
    history.put(None, "leaver", None);

    let kept = [compact_held, compact_held, give_up_hold].map(|compact| {
        history.pad(15);
        leader.catch_up(&history);
        leader.now_ms += RETENTION;
        compact(&mut leader.log, leader.now_ms).deletion_bytes > 0
    });
    assert_eq!(kept, [true, true, false]);

    leader.open_again(false, false);
    replica.now_ms = leader.now_ms;
    replica.follow(&mut leader);
    assert!(replica.log.has_damage());
    replica.heal(&mut [&mut leader]);
    assert_eq!(replica.table(), leader.table());
}

#[test]
fn held_segment_is_written_again_only_if_it_changes() {
    let mut history = History::default();
    history.put(None, "rare", Some("old"));
    (0..300).for_each(|key| history.put(None, &format!("{key:01000}"), None));
    let mut replica = Replica::new(&history, LogConfig { segment_bytes: 1 << 20, ..compacted() });

    let rewritten = ["sensor", "sensor", "sensor", "rare", "sensor"].map(|key| {
        history.put(None, key, Some("new"));
        replica.catch_up(&history);
        replica.log.roll(history.end, NOW).unwrap();
        let stats = compact_held(&mut replica.log, NOW);
        assert!(stats.deletion_bytes > 300_000);
        replica.restart(|_| {});
        stats.written > 1000
    });
    assert_eq!(rewritten, [true, true, false, true, false]);
    assert_eq!(replica.rows().len(), 302);
}

#[test]
fn new_replica_has_missed_deletions_only_if_its_source_changes() {
    let notes = |end| DeletionNotes { purged_end: Some(end), ..DeletionNotes::default() };
    for (leader, end, missed) in
        [(1, 30, None), (2, 30, Some(10..30)), (1, 40, Some(10..40)), (2, 10, None)]
    {
        let mut replica = Replica::new(&History::default(), compacted());
        replica.log.note_deletions(BrokerId(1), &notes(30)).unwrap();
        replica.catch_up(&History::plain(5));

        replica.log.note_deletions(BrokerId(leader), &notes(end)).unwrap();
        assert_eq!(replica.log.state().damage.missed.offsets(), missed);
    }
}

/// Returns the number of records in the first batch that a reader gets.
fn first_count(log: &mut Log, offset: i64, max_bytes: usize, isolation: Isolation) -> i32 {
    let plan = log.read(offset, max_bytes, isolation, true, Disk::Wait).unwrap();
    Batches::new(&send(&plan)).next().unwrap().unwrap().header.count
}

#[test]
fn consumer_skips_the_empty_batches_of_superseded_segments() {
    let mut history = History::default();
    history.pad(100);
    let mut replica = Replica::new(&history, compacted());
    replica.compact();

    let log = &mut replica.log;
    assert_eq!(first_count(log, 0, 1000, Isolation::HighWatermark), 1);
    assert_eq!(first_count(log, 0, 1000, Isolation::TxnCommitted), 1);
    assert_eq!(first_count(log, 0, 1000, Isolation::LogEnd), 0);
    assert_eq!(first_count(log, 0, 1, Isolation::HighWatermark), 0);

    // If no record is visible after them, the last one takes the consumer to the end.
    log.set_high_watermark(log.state().segments[2].base_offset);
    assert_eq!(first_count(log, 0, 1000, Isolation::HighWatermark), 0);
}

#[test]
fn replica_that_has_caught_up_serves_no_row_of_empty_batches() {
    let mut history = History::default();
    history.put(None, "first", Some("value"));
    history.pad(100);
    let mut leader = Replica::new(&history, compacted());
    leader.compact();
    let mut replica = Replica::new(&History::default(), compacted());
    replica.follow(&mut leader);

    let has_row = |log: &mut Log, offset, isolation| {
        let plan = log.read(offset, 1000, isolation, true, Disk::Wait).unwrap();
        let bytes = send(&plan);
        let counts = Vec::from_iter(Batches::new(&bytes).map(|batch| batch.unwrap().header.count));
        // The fetch removes the rows that its plan announces.
        !plan.has_empty_row && counts.windows(2).any(|pair| pair == [0, 0])
    };
    assert!(has_row(&mut replica.log, 0, Isolation::LogEnd));
    assert_eq!(replica.table(), leader.table());

    // With the second high watermark, no record is visible after the row.
    for end in [history.end, leader.base_of(3)] {
        replica.log.set_high_watermark(end);
        for offset in 0..end {
            assert!(!has_row(&mut replica.log, offset, Isolation::HighWatermark), "{offset}");
            assert!(!has_row(&mut replica.log, offset, Isolation::TxnCommitted), "{offset}");
        }
        replica.log.forget_checks();
    }
}

#[test]
fn consumer_skips_an_accepted_loss() {
    let mut replica = Replica::new(&History::plain(30), config());
    let lost = replica.base_of(1);
    replica.restart(|replica| replica.remove_segment(1));
    replica.heal(&mut []);
    replica.log.accept_loss();
    replica.heal(&mut []);

    assert_eq!(first_count(&mut replica.log, lost, 1000, Isolation::HighWatermark), 2);
}
