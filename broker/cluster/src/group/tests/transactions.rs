//! Offsets that producers commit for a group in their transactions.

use proto::records::EndTxnMarker;

use super::*;

const PRODUCER: Producer = Producer { id: 7, epoch: 0 };

fn commit(w: &mut World, producer: Producer, generation: i32, offset: i64) -> ErrorCode {
    let request = CommitRequest {
        group_id: "g".into(),
        generation,
        member: Identity::default(),
        producer: Some(Committer { producer, open_at: None }),
        offsets: vec![(TopicPartition::new("t", 0), CommittedOffset::from_offset(offset))],
    };
    let token = w.token();
    w.coordinator.commit(w.now, token, request);
    w.settle();
    match w.reply(token) {
        Some(Reply::Commit(codes)) => codes[0],
        other => panic!("{other:?}"),
    }
}

fn end(w: &mut World, partition: i32, producer: Producer, commit: bool) -> ErrorCode {
    let marker = EndTxnMarker { commit, coordinator_epoch: 0 };
    let token = w.token();
    w.coordinator.end_transaction(w.now, token, partition, producer, marker);
    w.settle();
    match w.reply(token) {
        Some(Reply::Ended(code)) => code,
        other => panic!("{other:?}"),
    }
}

/// A weekly job commits in transactions.
#[test]
fn an_old_offset_takes_no_new_one_with_it() {
    const WEEK_MS: u64 = 7 * 24 * 3_600_000;
    let mut w = World::quick();
    assert_eq!(w.commit("", -1, 3), ErrorCode::NONE);
    w.wait(WEEK_MS - 60_000);
    assert_eq!(commit(&mut w, PRODUCER, -1, 5), ErrorCode::NONE);
    w.wait(3_600_000);
    assert_eq!(end(&mut w, 0, PRODUCER, true), ErrorCode::NONE);
    assert_eq!(w.committed(), Some(5));
}

#[test]
fn they_count_once_the_end_is_in_the_log() {
    let mut w = World::quick();
    let other = Producer { id: 8, epoch: 0 };
    assert_eq!(commit(&mut w, PRODUCER, -1, 5), ErrorCode::NONE);
    assert_eq!(commit(&mut w, other, -1, 9), ErrorCode::NONE);
    assert_eq!(w.committed(), None);
    w.fail_appends = Some(ErrorCode::NOT_ENOUGH_REPLICAS);
    let failed = end(&mut w, 0, PRODUCER, true);
    assert_eq!(failed, ErrorCode::NOT_ENOUGH_REPLICAS);
    assert_eq!(w.committed(), None);
    w.fail_appends = None;
    assert_eq!(end(&mut w, 0, PRODUCER, true), ErrorCode::NONE);
    assert_eq!(w.committed(), Some(5));
    assert_eq!(end(&mut w, 0, other, false), ErrorCode::NONE);
    assert_eq!(w.committed(), Some(5));
    // what the group itself has committed since is newer
    commit(&mut w, PRODUCER, -1, 6);
    assert_eq!(w.commit("", -1, 7), ErrorCode::NONE);
    assert_eq!(end(&mut w, 0, PRODUCER, true), ErrorCode::NONE);
    assert_eq!(w.committed(), Some(7));
}

#[test]
fn non_member_commits_no_offsets() {
    let mut w = World::quick();
    assert_eq!(commit(&mut w, PRODUCER, 3, 5), ErrorCode::UNKNOWN_MEMBER_ID);
    let moved = end(&mut w, 1, PRODUCER, true);
    assert_eq!(moved, ErrorCode::NOT_LEADER_OR_FOLLOWER);
    assert_eq!(end(&mut w, 0, PRODUCER, true), ErrorCode::NONE);
    assert_eq!(w.committed(), None);
}

#[test]
fn a_commit_behind_the_end_of_its_transaction_is_refused() {
    let mut w = World::quick();
    let (is_open, end_count) = w.coordinator.txn_status("g", PRODUCER.id).unwrap();
    assert!(!is_open);
    let late = |w: &mut World| {
        let request = CommitRequest {
            group_id: "g".into(),
            generation: -1,
            member: Identity::default(),
            producer: Some(Committer { producer: PRODUCER, open_at: Some(end_count) }),
            offsets: vec![(TopicPartition::new("t", 0), CommittedOffset::from_offset(1))],
        };
        let token = w.token();
        w.coordinator.commit(w.now, token, request);
        w.settle();
        w.reply(token)
    };
    let committed = Some(Reply::Commit(vec![ErrorCode::NONE]));
    assert_eq!(late(&mut w), committed);
    assert!(w.coordinator.txn_status("g", PRODUCER.id).unwrap().0);
    assert_eq!(end(&mut w, 0, PRODUCER, false), ErrorCode::NONE);
    let refused = Some(Reply::Commit(vec![ErrorCode::INVALID_TXN_STATE]));
    assert_eq!(late(&mut w), refused);
    assert!(!w.coordinator.txn_status("g", PRODUCER.id).unwrap().0);

    // The marker of a timeout has the next epoch (KAFKA-19690).
    assert_eq!(end(&mut w, 0, Producer { epoch: 1, ..PRODUCER }, false), ErrorCode::NONE);
    assert_eq!(late(&mut w), Some(Reply::Commit(vec![ErrorCode::INVALID_PRODUCER_EPOCH])));
}

#[test]
fn a_partition_that_moves_away_leaves_nothing_behind() {
    let mut w = World::quick();
    assert_eq!(commit(&mut w, PRODUCER, -1, 5), ErrorCode::NONE);
    assert_eq!(w.coordinator.in_transactions.len(), 1);
    w.coordinator.unload(0);
    assert!(w.coordinator.in_transactions.is_empty());
}

/// KAFKA-19163
#[test]
fn group_with_only_an_open_commit_does_not_expire() {
    let mut w = World::quick();
    assert_eq!(commit(&mut w, PRODUCER, -1, 5), ErrorCode::NONE);
    w.wait(3_600_000);
    assert_eq!(end(&mut w, 0, PRODUCER, true), ErrorCode::NONE);
    assert_eq!(w.committed(), Some(5));
}

#[test]
fn open_commit_of_a_deleted_group_does_not_return_with_a_load() {
    let mut w = World::quick();
    assert_eq!(commit(&mut w, PRODUCER, -1, 5), ErrorCode::NONE);
    let token = w.token();
    w.coordinator.delete_group(w.now, token, "g");
    assert_eq!(end(&mut w, 0, PRODUCER, true), ErrorCode::NONE);
    assert_eq!(w.committed(), None);

    let records = (0..).zip(w.log.clone()).map(|(offset, record)| Stored::Record {
        record,
        offset,
        producer_id: (offset == 0).then_some(PRODUCER.id),
    });
    let marker = Stored::Marker { producer_id: PRODUCER.id, is_commit: true };
    w.coordinator.begin_load(0, LeaderEpoch(1));
    w.coordinator.load(0, LeaderEpoch(1), records.chain([marker]).collect());
    w.coordinator.finish_load(w.now, 0, LeaderEpoch(1));
    assert_eq!(w.committed(), None);
}
