//! Commits that name a partition again, large ones, and refused ones.

use super::*;

#[test]
fn of_two_offsets_for_one_partition_the_later_counts() {
    let mut w = World::quick();
    let at = TopicPartition::new("t", 0);
    let request = CommitRequest {
        group_id: "g".into(),
        generation: -1,
        member: Identity::default(),
        producer: None,
        offsets: [1, 2].map(|offset| (at.clone(), CommittedOffset::from_offset(offset))).into(),
    };
    let token = w.token();
    w.coordinator.commit(w.now, token, request);
    w.settle();
    assert_eq!(w.committed(), Some(2), "as after a restart");
}

#[test]
fn a_partition_that_a_commit_names_again_is_stored_once() {
    let mut w = World::quick();
    let at = TopicPartition::new("t", 0);
    let offsets = (0..1000).map(|n| (at.clone(), CommittedOffset::from_offset(n)));
    let request = CommitRequest {
        group_id: "g".into(),
        generation: -1,
        member: Identity::default(),
        producer: None,
        offsets: offsets.collect(),
    };
    let token = w.token();
    w.coordinator.commit(w.now, token, request);
    w.settle();
    assert_eq!(w.reply(token), Some(Reply::Commit(vec![ErrorCode::NONE; 1000])));
    assert_eq!((w.log.len(), w.committed()), (1, Some(999)));
}

/// A client may try under ever new names.
#[test]
fn a_refused_commit_makes_no_group() {
    let mut w = World::quick();
    let long = "x".repeat(5_000);
    let refused = w.commit_with(&long, "", -1, 1);
    assert_eq!(refused, ErrorCode::OFFSET_METADATA_TOO_LARGE);
    assert!(w.coordinator.list(&[]).1.is_empty());
    assert_eq!(w.commit("", -1, 1), ErrorCode::NONE);
    assert_eq!(w.coordinator.list(&[]).1.len(), 1);
}

#[test]
fn longest_idle_groups_lose_their_offsets_above_the_limit() {
    const DAY_MS: u64 = 24 * 3_600_000;
    let mut w = World::new(Config { max_idle_offsets: 2, ..Config::default() });
    let has_offset =
        |w: &World, group| !w.coordinator.fetch_offsets(group, None, false).unwrap().is_empty();
    let groups = ["first", "second", "third", "console-consumer-7", "own-retention"];
    for group in groups {
        let value = CommittedOffset {
            commit_timestamp: w.now.wall_ms,
            expire_timestamp: (group == "own-retention").then_some(w.now.wall_ms + DAY_MS as i64),
            ..CommittedOffset::from_offset(5)
        };
        let request = CommitRequest {
            group_id: group.into(),
            generation: -1,
            member: Identity::default(),
            producer: None,
            offsets: vec![(TopicPartition::new("t", 0), value)],
        };
        let token = w.token();
        w.coordinator.commit(w.now, token, request);
        w.settle();
        w.wait(3_600_000);
    }

    w.wait(6 * DAY_MS);
    assert_eq!(groups.map(|group| has_offset(&w, group)), [true, true, true, true, false]);
    w.wait(30 * DAY_MS);
    assert_eq!(groups.map(|group| has_offset(&w, group)), [false, true, true, false, false]);
}

impl World {
    fn delete_topic(&mut self) {
        self.coordinator.on_partitions_deleted(self.now, &[TopicPartition::new("t", 0)].into());
        self.settle();
    }

    /// Lets the only member join again, and returns its generation.
    fn rejoin(&mut self, id: &str) -> i32 {
        let token = self.join(id, None);
        let generation = self.joined(token).generation;
        let token = self.sync(id, generation, &[(id, "all")]);
        assert_eq!(self.synced(token).error, ErrorCode::NONE);
        generation
    }

    fn reload(&mut self) {
        let stored = |(offset, record)| Stored::Record { record, offset, producer_id: None };
        let all = (0..).zip(self.log.clone()).map(stored).collect();
        self.coordinator.begin_load(0, LeaderEpoch(1));
        self.coordinator.load(0, LeaderEpoch(1), all);
        self.coordinator.finish_load(self.now, 0, LeaderEpoch(1));
        self.settle();
    }
}

#[test]
fn commit_from_before_the_deletion_of_its_topic_is_refused_once() {
    for between in ["nothing", "a rebalance without the topic", "a new coordinator"] {
        let mut w = World::quick();
        let id = w.one_member();
        let mut generation = 1;
        assert_eq!(w.commit(&id, generation, 7), ErrorCode::NONE);
        w.delete_topic();
        match between {
            "a rebalance without the topic" => generation = w.rejoin(&id),
            "a new coordinator" => w.reload(),
            _ => {}
        }

        assert_eq!(w.commit(&id, generation, 50), ErrorCode::ILLEGAL_GENERATION, "{between}");
        assert_eq!(w.committed(), None, "{between}");
        assert_eq!(w.heartbeat(&id, generation), ErrorCode::UNKNOWN_MEMBER_ID, "{between}");

        let token = w.join("", None);
        w.wait(0);
        let joined = w.joined(token);
        let (id, generation) = (joined.member_id.to_string(), joined.generation);
        let token = w.sync(&id, generation, &[(&id, "all")]);
        assert_eq!(w.synced(token).error, ErrorCode::NONE);
        assert_eq!(w.commit(&id, generation, 3), ErrorCode::NONE, "{between}");
        w.reload();
        assert_eq!(w.commit(&id, generation, 4), ErrorCode::NONE, "{between}");
    }
}

#[test]
fn commit_without_a_member_is_stored_after_a_deletion() {
    let mut w = World::quick();
    let id = w.one_member();
    w.delete_topic();
    let leave = [(Identity { member_id: id, group_instance_id: None }, None)];
    w.coordinator.leave(w.now, "g", &leave).unwrap();
    w.settle();
    assert_eq!(w.commit("", -1, 9), ErrorCode::NONE);
}
