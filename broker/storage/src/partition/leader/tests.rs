//! Decisions of a leader about its high watermark and its ISR.

use broker_common::ids::PartitionEpoch;

use super::*;

const LIVE: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];

fn at(now_ms: i64) -> LagInputs<'static> {
    LagInputs { now_ms, max_lag_ms: 100, live: &LIVE }
}

fn assigned(leader_epoch: i32, isr: &[i32]) -> Assignment {
    Assignment {
        leader: BrokerId(1),
        leader_epoch: LeaderEpoch(leader_epoch),
        partition_epoch: PartitionEpoch(leader_epoch * 10),
        replicas: LIVE.to_vec(),
        isr: BrokerId::list(isr),
        ..Assignment::default()
    }
}

fn position(replica: i32, offset: i64) -> Position {
    Position {
        replica: BrokerId(replica),
        broker_epoch: BrokerEpoch(7),
        offset,
        log_start: 0,
        has_room: true,
    }
}

fn full_at(replica: i32, offset: i64) -> Position {
    Position { has_room: false, ..position(replica, offset) }
}

fn room(has_room: bool, min_isr: usize, log_end: i64) -> RoomInputs {
    RoomInputs { has_room, min_isr, log_end }
}

#[test]
fn full_follower_leaves_isr_if_it_is_behind_or_not_needed() {
    for (room, isr) in [
        (room(true, 2, 5), Some(BrokerId::list(&[1, 3]))),
        (room(true, 3, 5), None),
        (room(false, 2, 5), None),
        (room(true, 3, 6), Some(BrokerId::list(&[1, 3]))),
        (room(false, 2, 6), Some(BrokerId::list(&[1, 3]))),
    ] {
        let mut leader = Leader::new(&assigned(1, &[1, 2, 3]), 5, 0);
        leader.record_fetch(&full_at(2, 5), 5, 1).unwrap();
        assert_eq!(leader.is_barred(BrokerId(2), &room), isr.is_some(), "{room:?}");
        let proposal = leader.propose_full_shrink(&room, 1);
        assert_eq!(proposal.map(|proposal| proposal.isr), isr, "{room:?}");
    }
}

#[test]
fn full_follower_outside_isr_does_not_hold_the_high_watermark() {
    let mut leader = Leader::new(&assigned(1, &[1]), 5, 0);
    leader.record_fetch(&full_at(2, 5), 5, 1).unwrap();
    assert_eq!(leader.high_watermark(9, &at(2)), 9);
}

#[test]
fn successors_have_room_and_the_whole_log() {
    let mut leader = Leader::new(&assigned(1, &[1, 2, 3]), 5, 0);
    leader.record_fetch(&full_at(2, 5), 5, 1).unwrap();
    leader.record_fetch(&position(3, 4), 5, 1).unwrap();
    assert!(leader.successors(5, 0).is_empty());
    leader.record_fetch(&position(3, 5), 5, 2).unwrap();
    assert_eq!(leader.successors(5, 0), [3].map(BrokerId));
    assert!(leader.successors(5, 3).is_empty(), "3 is silent");
}

#[test]
fn follower_joins_small_isr_only_with_all_that_the_isr_has() {
    let mut leader = Leader::new(&assigned(1, &[1]), 5, 0);
    leader.record_replicated(9);
    leader.record_fetch(&position(2, 5), 9, 1).unwrap();
    assert!(leader.propose_expand(BrokerId(2), 5, &at(1)).is_none());
    leader.record_fetch(&position(2, 9), 9, 2).unwrap();
    assert!(leader.propose_expand(BrokerId(2), 5, &at(2)).is_some());
}

#[test]
fn isr_and_joining_replica_hold_the_high_watermark() {
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 0, 0);
    assert_eq!(leader.high_watermark(10, &at(0)), -1, "nothing is known of 2");
    leader.record_fetch(&position(2, 8), 10, 1).unwrap();
    assert_eq!(leader.high_watermark(10, &at(1)), 8, "3 has never been there");
    leader.record_fetch(&position(3, 0), 0, 2).unwrap();
    assert_eq!(leader.high_watermark(10, &at(3)), 0, "3 had everything a moment ago");
    let without_3 = LagInputs { live: &[BrokerId(1), BrokerId(2)], ..at(3) };
    assert_eq!(leader.high_watermark(10, &without_3), 8);
    assert_eq!(leader.high_watermark(10, &at(103)), 8);
}

#[test]
fn to_join_takes_what_is_committed_and_the_start_of_the_epoch() {
    let mut leader = Leader::new(&assigned(1, &[1]), 20, 0);
    leader.record_fetch(&position(2, 15), 20, 1).unwrap();
    assert_eq!(leader.propose_expand(BrokerId(2), 10, &at(1)), None, "20 may have been committed");
    leader.record_fetch(&position(2, 20), 30, 2).unwrap();
    assert_eq!(leader.propose_expand(BrokerId(2), 25, &at(2)), None, "25 is committed");
    let dead = LagInputs { live: &[BrokerId(1), BrokerId(3)], ..at(2) };
    assert_eq!(leader.propose_expand(BrokerId(2), 20, &dead), None);
    assert_eq!(leader.propose_expand(BrokerId(2), 20, &at(2)).unwrap().isr, [1, 2].map(BrokerId));
    leader.record_fetch(&position(3, 30), 30, 2).unwrap();
    assert_eq!(leader.propose_expand(BrokerId(3), 20, &at(2)), None, "one change at a time");
}

#[test]
fn lagging_follower_leaves_isr() {
    let mut leader = Leader::new(&assigned(1, &[1, 2, 3]), 0, 0);
    for (now_ms, end) in [(10, 5), (110, 9), (210, 13)] {
        // always one fetch behind, never at the end
        leader.record_fetch(&position(2, end - 4), end, now_ms).unwrap();
    }
    leader.record_fetch(&position(3, 5), 9, 110).unwrap();
    assert_eq!(leader.propose_shrink(13, &at(100)), None);
    let gone = leader.propose_shrink(13, &at(210)).unwrap();
    let lagging = ReplicaLag {
        replica: BrokerId(3),
        records: Some(8),
        behind_ms: 210,
        silent_ms: 110,
        is_full: false,
    };
    assert_eq!(
        (gone.change, gone.isr),
        (ChangeKind::Leave(vec![lagging]), BrokerId::list(&[1, 2]))
    );
    assert_eq!(leader.propose_shrink(13, &at(9999)), None, "one change at a time");
    // a pause of this broker's own is no delay
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 0, 0);
    leader.discount_pause(1000, 1100);
    assert_eq!(leader.propose_shrink(5, &at(1100)), None);
    assert!(leader.propose_shrink(5, &at(1101)).is_some());
    // all there is, however long ago
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 0, 0);
    leader.record_fetch(&position(2, 5), 5, 1).unwrap();
    assert_eq!(leader.propose_shrink(5, &at(9999)), None);
}

/// Returns the lag and the silence of follower 2 at 150 ms. Each fetch has its time, its offset and the leader's end.
fn lag_after(fetches: &[(i64, i64, i64)]) -> (i64, i64) {
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 0, 0);
    for (now_ms, offset, log_end) in fetches {
        leader.record_fetch(&position(2, *offset), *log_end, *now_ms).unwrap();
    }

    let change = leader.propose_shrink(99, &at(150)).unwrap().change;
    let ChangeKind::Leave(lags) = change else {
        panic!("{change:?}");
    };
    (lags[0].behind_ms, lags[0].silent_ms)
}

#[test]
fn follower_that_has_just_returned_is_behind_because_of_its_silence() {
    assert_eq!(lag_after(&[(10, 5, 5), (145, 5, 90)]), (140, 135));
    assert_eq!(lag_after(&[(10, 5, 5), (145, 5, 90), (148, 20, 95)]), (140, 135));
    assert_eq!(
        lag_after(&[(145, 0, 90)]),
        (150, 145),
        "it has not fetched from this leader before"
    );
}

#[test]
fn silence_ends_when_the_follower_catches_up() {
    let mut fetches = vec![(30, 0, 5), (40, 5, 5)];
    fetches.extend((5..15).map(|step| (step * 10, step, step * 6)));
    assert_eq!(lag_after(&fetches), (110, 10));
}

#[test]
fn idle_follower_lags_from_the_last_request_of_its_session() {
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 5, 0);
    assert!(!leader.is_in_sync_at(BrokerId(2), 5), "its position is not known");
    leader.record_fetch(&position(2, 5), 5, 1).unwrap();
    assert!(leader.is_in_sync_at(BrokerId(2), 5));
    leader.record_idle_fetch(BrokerId(2), 5, 5000);
    leader.record_idle_fetch(BrokerId(2), 4, 9000);
    assert_eq!(leader.propose_shrink(6, &at(5100)), None);
    assert!(leader.propose_shrink(6, &at(5101)).is_some());
}

#[test]
fn consumers_are_sent_to_a_replica_that_has_what_they_want() {
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 0, 0);
    leader.record_fetch(&position(2, 8), 10, 1).unwrap();
    leader.record_fetch(&position(3, 9), 10, 1).unwrap();
    assert_eq!(
        leader.preferred_read_replica(&[2, 3].map(BrokerId), 5),
        Some(BrokerId(2)),
        "3 is not in sync"
    );
    assert_eq!(leader.preferred_read_replica(&[2, 3].map(BrokerId), 9), None);
    assert_eq!(leader.preferred_read_replica(&[3].map(BrokerId), 5), None);
    assert_eq!(leader.low_watermark(7, &[1, 2].map(BrokerId)), 0);
    assert_eq!(leader.low_watermark(7, &[1].map(BrokerId)), 0, "2 is in the ISR");
    leader.update_assignment(&assigned(2, &[1]), 10, 1);
    assert_eq!(leader.low_watermark(7, &[1].map(BrokerId)), 7);
}

#[test]
fn strangers_are_distinguished() {
    let mut leader = Leader::new(&assigned(1, &[1, 2]), 0, 0);
    assert_eq!(leader.record_fetch(&position(9, 0), 0, 0), Err(RejectedFetch::NoReplica));
    leader.record_fetch(&position(2, 5), 5, 0).unwrap();
    let former = Position { broker_epoch: BrokerEpoch(6), ..position(2, 9) };
    assert_eq!(leader.record_fetch(&former, 9, 0), Err(RejectedFetch::FormerRun));
}

#[test]
fn only_what_is_newer_counts() {
    let mut leader = Leader::new(&assigned(1, &[1]), 0, 0);
    leader.record_fetch(&position(2, 0), 0, 0).unwrap();
    let join = leader.propose_expand(BrokerId(2), 0, &at(0)).unwrap();
    leader.update_assignment(&assigned(1, &[1]), 5, 1);
    assert!(leader.isr().maximal_contains(BrokerId(2)), "the controller may have written it");
    leader.update_assignment(&assigned(2, &[1, 3]), 5, 1);
    assert_eq!(
        (leader.epoch(), leader.since(), leader.epoch_start()),
        (LeaderEpoch(2), LeaderEpoch(1), 5)
    );
    assert_eq!(leader.isr().committed(), [1, 3].map(BrokerId));
    let late = ConfirmedIsr {
        has_eligible: false,
        leader_epoch: LeaderEpoch(1),
        partition_epoch: PartitionEpoch(99),
        isr: BrokerId::list(&[1, 2]),
    };
    assert_eq!(leader.on_isr_answer(&join, Ok(late), 1), IsrChangeResult::Late);
}
