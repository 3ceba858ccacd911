//! Compacted replicas, which differ by right. A consumer must build the same table from each.

use super::super::compaction::{RETENTION, buffers, committed, compact, compacted, last_values};
use super::*;

impl History {
    /// Adds a value or a tombstone, in a transaction if there is a producer.
    pub(super) fn put(&mut self, producer: Option<i64>, key: &str, value: Option<&str>) {
        self.put_all(producer, &[(key, value)]);
    }

    fn put_all(&mut self, producer: Option<i64>, records: &[(&str, Option<&str>)]) {
        let mut options = BatchOptions::default();
        if let Some(producer_id) = producer {
            let sequence = self.sequences.entry(producer_id).or_default();
            options = BatchOptions {
                producer_id,
                producer_epoch: 0,
                base_sequence: *sequence,
                transactional: true,
                ..options
            };
            *sequence += records.len() as i32;
        }

        let mut builder = BatchBuilder::new(options);
        for (key, value) in records {
            builder.append(NOW, Some(key.as_bytes()), value.map(str::as_bytes), std::iter::empty());
        }
        self.add(builder.build().unwrap(), records.len() as i64);
    }

    pub(super) fn add_keys(&mut self, numbers: Range<usize>) {
        numbers.for_each(|number| self.put(None, &format!("key-{number}"), Some(&"v".repeat(100))));
    }

    /// Adds values of one key, which fill segments.
    pub(super) fn pad(&mut self, count: usize) {
        (0..count).for_each(|_| self.put(None, "padding", Some(&"p".repeat(100))));
    }
}

impl Replica {
    pub(super) fn table(&mut self) -> BTreeMap<Vec<u8>, Vec<u8>> {
        last_values(committed(&mut self.log).iter())
    }

    pub(super) fn compact(&mut self) {
        compact(&mut self.log, buffers(1000), self.now_ms).unwrap();
    }

    /// Lets the history grow, and compacts until its present tombstones and markers are gone.
    pub(super) fn remove_tombstones(&mut self, history: &mut History) {
        for _ in 0..4 {
            history.pad(15);
            self.catch_up(history);
            self.now_ms += RETENTION;
            self.compact();
        }
    }

    /// Leaves the folder as `cp -p` or Apache's broker would.
    pub(super) fn lose_attributes(&self) {
        for index in 0..self.log.segment_count() {
            for name in ["user.end", "user.txn"] {
                let _ = file::remove_attribute(&self.path(index, ".log"), name);
            }
            let _ = file::remove_attribute(&self.path(index, ".timeindex"), "user.sum");
        }
    }

    /// Fetches up to the leader's end, in a new role.
    pub(super) fn follow(&mut self, leader: &mut Self) {
        self.now_ms = leader.now_ms;
        self.log.retry_repairs();

        // A replica that has first fetched a compacted log starts after its removed records, also when it leads.
        let start =
            LeadersStart { offset: leader.log.log_start(), end_offset: leader.log.log_end() };
        if self.log.log_end() < start.offset {
            fall_behind_start(&mut self.log, start, true, NOW).unwrap();
        }

        while let PeerAnswer::Records(records) = leader.answer(self.log.log_end()) {
            let batches = valid_batch_prefix(&records.bytes).unwrap();
            let notes = leader.log.empty_plan(Isolation::LogEnd).deletions;
            self.log.note_deletions(BrokerId(0), &notes).unwrap();
            append_fetched(&mut self.log, &batches, NOW).unwrap();
            self.log.set_high_watermark(records.high_watermark);
            follow_start(&mut self.log, start, true, NOW).unwrap();
        }
    }

    fn count_cuts(&self) -> usize {
        set_aside::list(self.dir.path()).unwrap().len()
    }
}

pub(super) fn compacted_pair(history: &History) -> [Replica; 2] {
    [(); 2].map(|()| Replica::new(history, compacted()))
}

#[test]
fn older_copy_that_has_missed_a_tombstone_or_a_marker_is_copied_again() {
    for producer in [None, Some(7)] {
        let mut history = History::default();
        history.put(producer, "leaver", Some("address"));
        history.add_keys(0..20);
        let [mut replica, mut leader] = compacted_pair(&history);
        history.begin_epoch();
        match producer {
            Some(producer) => history.add_marker(producer, false),
            None => history.put(None, "leaver", None),
        }
        history.put(producer, "later", Some("value"));
        history.add_marker(7, true);
        leader.remove_tombstones(&mut history);

        leader.restart(|_| {});
        replica.follow(&mut leader);
        replica.restart(|_| {});
        assert!(replica.table().contains_key(&b"leaver"[..]), "the files have the fault");
        assert!(replica.log.check_nothing_missed(0, true).is_err());

        replica.heal(&mut [&mut leader]);
        assert_eq!(replica.table(), leader.table());
        assert!(!replica.log.has_damage());
    }
}

#[test]
fn older_copy_that_has_no_deleted_value_writes_nothing() {
    let mut history = History::default();
    history.add_keys(0..40);
    let [mut replica, mut leader] = compacted_pair(&history);
    history.add_keys(0..41);
    history.put(None, "key-40", None);
    leader.remove_tombstones(&mut history);

    replica.follow(&mut leader);
    assert!(replica.log.has_damage());
    replica.heal(&mut [&mut leader]);
    assert!(!replica.log.has_damage() && replica.count_cuts() == 0);

    let mut new_replica = Replica::new(&History::default(), compacted());
    new_replica.follow(&mut leader);
    assert!(!new_replica.log.has_damage());
}

#[test]
fn value_stays_deleted_if_the_hole_had_its_tombstone() {
    let mut history = History::default();
    history.add_keys(0..30);
    history.put(None, "key-3", None);
    let [mut replica, mut peer] = compacted_pair(&history);
    peer.remove_tombstones(&mut history);
    replica.catch_up(&history);
    replica.now_ms = peer.now_ms;

    replica.flip(30, 65);
    replica.scrub();
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.table(), peer.table());
}

#[test]
fn copy_drops_no_record_that_its_source_has_lost_in_silence() {
    // The damage lies before the lost segment, after it, or in a value that the source has compacted away.
    for damaged in [1, 50, 61] {
        let mut history = History::default();
        history.add_keys(0..60);
        history.pad(30);
        let [mut replica, mut peer] = compacted_pair(&history);
        let expected = replica.table();
        peer.compact();
        peer.restart(|peer| {
            peer.lose_attributes();
            peer.remove_segment(2);
        });
        assert_ne!(peer.table(), expected);

        replica.now_ms += 2 * RETENTION;
        replica.flip(damaged, 100);
        replica.scrub();
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.table(), expected, "{damaged}");

        // The scrub of the source compares its gap with the other replica.
        peer.scrub();
        peer.log.on_scrubbed();
        peer.heal(&mut [&mut replica]);
        assert_eq!(peer.table(), expected, "{damaged}");
    }
}

/// Returns a damaged replica that has removed a value and its tombstone, and a replica that has both.
fn damaged_and_uncompacted() -> [Replica; 2] {
    let mut history = History::default();
    history.add_keys(0..30);
    history.put(None, "key-3", None);
    let [mut replica, mut peer] = compacted_pair(&history);
    replica.remove_tombstones(&mut history);
    peer.catch_up(&history);

    replica.log.flush(NOW).unwrap();
    replica.flip(4, 100);
    replica.scrub();
    [replica, peer]
}

#[test]
fn crash_at_any_rename_of_a_copy_leaves_the_old_segments_or_the_new_ones() {
    for rename in 0.. {
        let [mut replica, mut peer] = damaged_and_uncompacted();
        let (repaired, _) = replica.fetch_repair(0, &mut [&mut peer]).unwrap();

        file::crash::at_rename(Some(rename));
        let _ = finish_repair(&mut replica.log, repaired, replica.now_ms);
        let has_crashed = file::crash::at_rename(None);

        replica.open_again(false, false);
        replica.scrub();
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.rows(), peer.rows(), "rename {rename}");
        if !has_crashed {
            assert!(
                replica
                    .log
                    .state()
                    .segments
                    .iter()
                    .all(|segment| segment.size() <= config().segment_bytes + 61)
            );
            break;
        }
    }
}

#[test]
fn copy_that_finds_no_room_writes_nothing() {
    let [mut replica, mut peer] = damaged_and_uncompacted();
    replica.log.take_files_to_delete().iter().for_each(FileToDelete::remove);
    let names = file::list(replica.dir.path(), false).unwrap();

    replica.spare_bytes = 0;
    replica.heal(&mut [&mut peer]);
    replica.spare_bytes = u64::MAX;
    assert_eq!(replica.damaged(), [(3..5, RepairState::WaitsForRoom)]);
    assert_eq!(file::list(replica.dir.path(), false).unwrap(), names);
}

#[test]
fn copy_that_waits_for_room_compares_only_once() {
    let [mut replica, mut peer] = damaged_and_uncompacted();
    replica.spare_bytes = 0;
    assert!(replica.heal(&mut [&mut peer]) > 0);
    assert_eq!(replica.heal(&mut [&mut peer]), 0);

    replica.spare_bytes = u64::MAX;
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

/// Returns a damaged replica that has purged a tombstone several segments after its value, and a replica that has both.
fn damaged_with_room_for_one_segment() -> [Replica; 2] {
    let mut history = History::default();
    history.add_keys(0..60);
    history.put(None, "key-3", None);
    let [mut replica, mut peer] = compacted_pair(&history);
    for first in [60, 80, 100] {
        history.add_keys(first..first + 20);
        replica.catch_up(&history);
        replica.now_ms += RETENTION;
        replica.compact();
    }
    peer.catch_up(&history);

    replica.flip(4, 100);
    replica.scrub();
    replica.spare_bytes = config().segment_bytes * 3 / 2;
    [replica, peer]
}

#[test]
fn copy_replaces_one_segment_at_a_time_if_only_one_fits() {
    let [mut replica, mut peer] = damaged_with_room_for_one_segment();
    let fetched = replica.heal(&mut [&mut peer]);

    assert!(replica.log.state().damage.copy_count > 2 && !replica.log.has_damage());
    assert_eq!(replica.rows(), peer.rows());
    assert!((fetched as u64) < 3 * peer.log.size(), "one comparison serves all segments");
}

#[test]
fn half_copied_log_shows_no_deleted_key_and_heals_after_a_restart() {
    for steps in 1..4 {
        let [mut replica, mut peer] = damaged_with_room_for_one_segment();
        for _ in 0..steps {
            let (repaired, _) = replica.fetch_repair(0, &mut [&mut peer]).unwrap();
            finish_repair(&mut replica.log, repaired, replica.now_ms).unwrap();
        }
        assert!(replica.table().contains_key(&b"key-3"[..]), "the files have the fault");
        assert_eq!(replica.count_cuts(), 0, "the next segment needs that space");

        replica.open_again(false, true);
        assert!(replica.log.check_nothing_missed(0, true).is_err());
        replica.heal(&mut [&mut peer]);
        assert!(replica.table() == peer.table() && !replica.log.has_damage());
    }
}

#[test]
fn damaged_replicas_are_combined_without_a_deleted_value() {
    let mut history = History::default();
    history.add_keys(0..30);
    history.put(None, "key-3", None);
    let [mut replica, mut peer] = compacted_pair(&history);
    replica.remove_tombstones(&mut history);
    peer.catch_up(&history);
    peer.now_ms = replica.now_ms;
    let expected = replica.table();

    // One replica has the value, and has lost its tombstone.
    peer.flip(30, 65);
    replica.flip(20, 100);
    replica.scrub();
    replica.heal(&mut [&mut peer]);
    peer.heal(&mut [&mut replica]);
    assert_eq!([replica.table(), peer.table()], [expected.clone(), expected]);
}

#[test]
fn offsets_that_no_compacted_replica_has_stay_missing_until_their_loss_is_accepted() {
    let mut history = History::default();
    history.add_keys(0..50);
    let [mut replica, mut peer] = compacted_pair(&history);
    let mut expected = replica.table();
    peer.flip(15, 100);
    replica.restart(|replica| replica.remove_segment(1));

    for _ in 0..2 {
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.damaged(), [(15..16, RepairState::Lost)]);
        replica.restart(|_| {});
    }
    replica.heal(&mut [&mut peer]);
    replica.log.accept_loss();
    replica.heal(&mut [&mut peer]);

    expected.remove(&b"key-15"[..]);
    assert_eq!(replica.table(), expected);
}

/// Returns two replicas with a tombstone of `key-3` at offset 60. Only the first has compacted its value away.
fn pair_with_deleted_key() -> (History, [Replica; 2]) {
    let mut history = History::default();
    history.add_keys(0..60);
    history.put(None, "key-3", None);
    history.add_keys(60..90);

    let mut replicas = compacted_pair(&history);
    replicas[0].compact();
    (history, replicas)
}

#[test]
fn copy_brings_back_no_key_if_a_crash_restores_the_cleaners_checkpoint() {
    let (mut history, [mut replica, mut peer]) = pair_with_deleted_key();
    let checkpoint = replica.log.cleaned_to();

    replica.flip(20, 100);
    replica.scrub();
    replica.heal(&mut [&mut peer]);
    replica.log.set_cleaned_to(checkpoint);

    // A follower that returns below this end compares its whole log.
    assert!(Some(replica.log.state().purged.end()) < checkpoint);

    replica.remove_tombstones(&mut history);
    assert!(!replica.table().contains_key(&b"key-3"[..]));
}

#[test]
fn combination_brings_back_no_key_if_a_crash_restores_the_cleaners_checkpoint() {
    let (mut history, [mut replica, mut peer]) = pair_with_deleted_key();
    let checkpoint = replica.log.cleaned_to();

    // The peer supplies the value, and the tombstone stays as this replica's cleaner has left it.
    peer.flip(60, 65);
    replica.restart(|replica| replica.remove_segment(0));
    replica.heal(&mut [&mut peer]);
    assert!(replica.rows().iter().any(|(offset, _)| *offset == 3));
    replica.log.flush(NOW).unwrap();
    replica.log.set_cleaned_to(checkpoint);
    replica.open_again(false, true);

    replica.remove_tombstones(&mut history);
    assert!(!replica.table().contains_key(&b"key-3"[..]));
}

#[test]
fn copy_takes_no_value_whose_tombstone_its_source_has_missed_in_silence() {
    let mut history = History::default();
    history.add_keys(0..60);
    let [mut replica, mut peer] = compacted_pair(&history);
    history.put(None, "key-3", None);
    replica.remove_tombstones(&mut history);
    peer.follow(&mut replica);
    peer.log.state_mut().damage.missed.clear(peer.dir.path());
    let expected = replica.table();
    assert_ne!(peer.table(), expected);

    replica.flip(40, 100);
    replica.scrub();
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.table(), expected);
}

#[test]
fn follower_whose_copy_waits_is_still_compacted() {
    let mut history = History::default();
    history.add_keys(0..20);
    let [mut replica, mut leader] = compacted_pair(&history);
    history.put(None, "key-3", None);
    leader.remove_tombstones(&mut history);
    replica.follow(&mut leader);
    assert!(!replica.log.state().allows(JobKind::Compaction));

    let room = Room::Simulated(u64::MAX);
    let mut repair = plan_repair(&mut replica.log, 0, &[BrokerId(0)], room, NOW).unwrap().unwrap();
    repair.on_answer(PeerAnswer::Unavailable);
    finish_repair(&mut replica.log, repair.finish(), NOW).unwrap();
    assert!(
        replica.log.state().allows(JobKind::Compaction)
            && !replica.log.damage_report().has_open_work
    );

    replica.spare_bytes = 0;
    replica.heal(&mut [&mut leader]);
    replica.spare_bytes = u64::MAX;
    assert!(replica.log.damage_report().has_open_work);
    assert!(replica.log.damage_report().is_copy_stalled);

    // A stop of its source has to wait for the next attempt that finds room.
    for (bytes, is_stalled) in [(0, true), (u64::MAX, false)] {
        plan_repair(&mut replica.log, 0, &[BrokerId(0)], Room::Simulated(bytes), NOW).unwrap();
        assert_eq!(replica.log.damage_report().is_copy_stalled, is_stalled);
    }

    // The cleaner voids the saved comparison, so the next attempt begins with a new one.
    replica.spare_bytes = 0;
    replica.heal(&mut [&mut leader]);
    replica.spare_bytes = u64::MAX;
    replica.remove_tombstones(&mut history);
    assert!(replica.log.damage_report().is_copy_stalled);
    for (bytes, is_stalled) in [(1, true), (u64::MAX, false)] {
        plan_repair(&mut replica.log, 0, &[BrokerId(0)], Room::Simulated(bytes), NOW).unwrap();
        assert_eq!(replica.log.damage_report().is_copy_stalled, is_stalled);
    }

    // A copy that has failed for another reason may fail in each attempt.
    replica.log.note_copy_obstacle(Some(RepairState::Failed));
    plan_repair(&mut replica.log, 0, &[BrokerId(0)], room, NOW).unwrap();
    assert!(replica.log.damage_report().is_copy_stalled);

    leader.catch_up(&history);
    replica.heal(&mut [&mut leader]);
    assert_eq!(replica.table(), leader.table());
}

#[test]
fn short_absence_drops_no_record_that_the_leader_has_lost_in_silence() {
    let mut history = History::default();
    history.add_keys(0..60);
    let [mut replica, mut leader] = compacted_pair(&history);
    history.pad(60);
    leader.catch_up(&history);
    leader.compact();
    let expected = leader.table();
    leader.restart(|leader| {
        leader.lose_attributes();
        leader.remove_segment(2);
    });

    replica.follow(&mut leader);
    replica.heal(&mut [&mut leader]);
    assert_eq!(replica.table(), expected);
}

#[test]
fn uncommitted_record_supersedes_no_value_that_the_leader_has_lost_in_silence() {
    let mut history = History::default();
    history.add_keys(0..60);
    let [mut replica, mut leader] = compacted_pair(&history);
    history.pad(60);
    leader.catch_up(&history);
    leader.compact();
    let expected = leader.table();
    leader.restart(|leader| {
        leader.lose_attributes();
        leader.remove_segment(2);
    });

    replica.follow(&mut leader);
    replica.log.state_mut().damage.missed.add(&(60..61), replica.dir.path()).unwrap();
    let committed_end = history.end;
    history.add_keys(0..60);
    replica.catch_up(&history);
    replica.log.set_high_watermark(committed_end);
    replica.heal(&mut [&mut leader]);

    truncate_to(&mut replica.log, committed_end, NOW).unwrap();
    assert!(replica.table() == expected);
}

#[test]
fn value_behind_an_open_transaction_hides_no_missed_tombstone() {
    let mut history = History::default();
    history.add_keys(0..30);
    let [mut replica, mut leader] = compacted_pair(&history);
    history.put(None, "key-1", None);
    leader.remove_tombstones(&mut history);

    history.put(Some(7), "open", Some("value"));
    history.put(None, "key-1", Some("not stable yet"));
    leader.catch_up(&history);

    replica.follow(&mut leader);
    replica.heal(&mut [&mut leader]);
    assert!(replica.table() == leader.table());
}

#[test]
fn zeros_that_end_in_the_offset_of_a_batch_hide_no_loss() {
    let mut history = History::default();
    history.add_keys(0..30);
    let [mut replica, mut peer] = compacted_pair(&history);
    let position =
        replica.log.state_mut().segments[0].locate(3, Disk::Wait).unwrap().unwrap().position;
    let path = replica.path(0, ".log");
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[..position as usize + 8].fill(0);
    std::fs::write(path, bytes).unwrap();

    replica.scrub();
    replica.heal(&mut [&mut peer]);
    assert_eq!(replica.rows(), peer.rows());
}

/// Adds values, tombstones, transactions and epochs. The transaction of producer 0 may stay open.
fn write_randomly(history: &mut History, steps: &[u16]) {
    for step in steps {
        let producer = i64::from(step % 2);
        let keys = [step / 20 % 25, step / 500 % 25].map(|number| format!("key-{number}"));
        let value = format!("{:080}", history.end);
        let records = [(&*keys[0], (step % 7 > 1).then_some(&*value)), (&*keys[1], Some(&*value))];
        let records = &records[..1 + usize::from(step % 3 == 0)];
        match step / 2 % 10 {
            0..=3 => history.put_all(None, records),
            4..=6 => history.put_all(Some(producer), records),
            7 => history.begin_epoch(),
            kind => history.add_marker(producer, kind == 8),
        }
    }
    history.add_marker(1, true);
}

/// In each round, one replica leads. Each other one is away, compacts, is damaged, or only follows.
fn check_rounds(rounds: &[(Vec<u16>, [u16; 3])]) {
    let mut history = History::default();
    let mut replicas = [1500, 2000, 5000]
        .map(|segment_bytes| Replica::new(&history, LogConfig { segment_bytes, ..compacted() }));
    let mut model = Replica::new(&history, config());

    for (steps, dice) in rounds {
        write_randomly(&mut history, steps);
        model.catch_up(&history);
        let [leader, second, third] = &mut replicas;
        leader.catch_up(&history);
        leader.now_ms += RETENTION;
        if dice[0] % 4 > 0 {
            leader.compact();
        }

        for die in &dice[1..] {
            std::mem::swap(second, third);
            if die % 2 == 0 {
                continue;
            }
            second.follow(leader);
            damage_randomly(second, die / 4);
            second.spare_bytes = 6000;
            second.heal(&mut [third, leader]);
            second.spare_bytes = u64::MAX;
            second.heal(&mut [third, leader]);
            assert!(!second.log.has_damage(), "{:?}", second.log.damage_report());
            if die % 4 == 1 {
                second.compact();
            }
            assert_eq!(second.log.last_stable(), model.log.last_stable());
            assert!(second.table() == model.table());
            assert_eq!(second.scrub(), 0);
        }

        if second.log.log_end() == history.end {
            std::mem::swap(leader, second);
        }
    }
}

fn damage_randomly(replica: &mut Replica, die: u16) {
    let closed = replica.log.segment_count() - 1;
    let Some(segment) = usize::from(die / 4).checked_rem(closed) else { return };
    match die % 4 {
        0 => replica.restart(|replica| replica.remove_segment(segment)),
        1 => flip_bit(
            &replica.path(segment, ".log"),
            replica.log.state().segments[segment].size() - 1,
            0,
        ),
        2 => replica.restart(|replica| flip_bit(&replica.path(segment, ".log"), 30, 0)),
        _ => {}
    }
    replica.scrub();
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 0, ..ProptestConfig::with_cases(ProptestConfig::default().cases / 16) })]

    #[test]
    fn compacted_replicas_give_the_same_table_after_absences_and_damage(
        rounds in prop::collection::vec((prop::collection::vec(any::<u16>(), 15..30), any::<[u16; 3]>()), 12),
    ) {
        check_rounds(&rounds);
    }
}

#[test]
fn segment_that_vanishes_under_a_reader_is_still_missing_after_a_kill() {
    for (index, is_inspected) in [(0, false), (0, true), (1, false), (1, true)] {
        let mut history = History::default();
        history.add_keys(0..60);
        history.pad(30);
        let [mut replica, mut peer] = compacted_pair(&history);
        replica.compact();
        replica.restart(|_| {});

        replica.log.state_mut().segments[index].close_handles();
        replica.remove_segment(index);
        assert!(replica.consume(0).1.is_some());
        if is_inspected {
            replica.scrub();
        }

        replica.open_again(false, true);
        replica.scrub();
        assert!(!replica.damaged().is_empty(), "segment {index}");
        replica.heal(&mut [&mut peer]);
        assert_eq!(replica.table(), peer.table(), "segment {index}");
    }
}
