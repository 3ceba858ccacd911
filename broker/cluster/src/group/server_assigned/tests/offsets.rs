//! The lifetime of committed offsets.

use super::*;

#[test]
fn commit_in_an_empty_group_stays_for_a_whole_retention() {
    for is_classic in [false, true] {
        let mut w = World::new(Config {
            offsets_retention_ms: 10_000,
            offsets_retention_check_interval_ms: 1000,
            ..Config::default()
        });
        if is_classic {
            w.submit(|c, now, token| c.join(now, token, classic_join("", &[])));
        } else {
            w.ask(&join("a")).unwrap();
        }
        let member = identity(&w.coordinator.describe("g").members[0].member_id);
        w.coordinator.leave(w.now, "g", &[(member, None)]).unwrap();
        assert_eq!(w.commit("", -1, 0), ErrorCode::NONE);
        w.wait(9000);
        assert_eq!(w.commit("", -1, 1), ErrorCode::NONE);
        w.move_coordinator();
        w.wait(9000);
        assert_eq!(w.offset_count(), 1);
        w.wait(1000);
        assert_eq!(w.offset_count(), 0);
    }
}

#[test]
fn member_cannot_commit_its_position_in_a_deleted_topic() {
    let mut w = World::new(Config::default());
    w.ask(&join("a")).unwrap();
    w.set_topic("t", Uuid([8; 16]), 4);
    assert_eq!(w.commit("a", 2, 0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(w.ask(&beat("a", 2)), assigned(2, &[]));
    assert_eq!(w.commit("a", 2, 0), ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(w.ask(&owning("a", 2, &[])), assigned(3, &[0, 1, 2, 3]));
    assert_eq!(w.commit("a", 3, 0), ErrorCode::NONE);
}

#[test]
fn commit_in_flight_ends_with_its_topic() {
    let mut w = World::new(Config::default());
    let at = TopicPartition::new("t", 0);
    let request = CommitRequest {
        group_id: "g".into(),
        generation: -1,
        member: identity(""),
        producer: None,
        offsets: vec![(at.clone(), CommittedOffset::from_offset(50))],
    };
    w.coordinator.commit(w.now, Token(0), request);
    w.coordinator.on_partitions_deleted(w.now, &[at].into());
    w.settle();
    assert_eq!(w.offset_count(), 0);
    w.move_coordinator();
    assert_eq!(w.offset_count(), 0);
}

#[test]
fn load_brings_back_no_offset_of_a_deleted_topic() {
    let mut w = World::new(Config::default());
    let record = |partition, offset: Option<i64>| Record::Offset {
        group: "g".into(),
        at: TopicPartition::new("t", partition),
        value: offset.map(CommittedOffset::from_offset),
    };
    // Partition 1 was deleted during a transaction, and partition 0 is deleted during the load.
    let stored = vec![
        Stored::Record { record: record(0, Some(50)), offset: 0, producer_id: None },
        Stored::Record { record: record(1, Some(50)), offset: 1, producer_id: Some(7) },
        Stored::Record { record: record(1, None), offset: 2, producer_id: None },
        Stored::Marker { producer_id: 7, is_commit: true },
    ];
    w.coordinator.begin_load(0, LeaderEpoch(1));
    w.coordinator.on_partitions_deleted(w.now, &[TopicPartition::new("t", 0)].into());
    w.coordinator.load(0, LeaderEpoch(1), stored);
    w.coordinator.finish_load(w.now, 0, LeaderEpoch(1));
    w.settle();
    assert_eq!((w.offset_count(), w.records()), (0, vec![record(0, None)]));
}

#[test]
fn deletion_is_confirmed_only_when_its_tombstones_are_written() {
    let mut w = World::new(Config::default());
    let delete = |w: &mut World| {
        w.coordinator.on_partitions_deleted(w.now, &[TopicPartition::new("t", 0)].into());
        w.collect();
    };
    let is_confirmed =
        |w: &World| !w.coordinator.find_tombstone_ends(&["t".to_owned()].into()).is_empty();
    assert_eq!(w.commit("", -1, 0), ErrorCode::NONE);

    delete(&mut w);
    assert!(!is_confirmed(&w));
    w.finish_append(Err(ErrorCode::KAFKA_STORAGE_ERROR));
    assert!(!is_confirmed(&w));

    delete(&mut w);
    w.settle();
    assert!(is_confirmed(&w));
    w.move_coordinator();
    assert_eq!(w.offset_count(), 0);

    w.coordinator.begin_load(0, LeaderEpoch(9));
    assert!(!is_confirmed(&w));
}
