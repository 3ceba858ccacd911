//! The start offsets of a share group in partitions that are new to it.

use super::*;
use crate::group::share_store::LedBy;

/// The start offset of a partition whose leader applies `share.auto.offset.reset`.
const UNCHOSEN: i64 = -1;

impl World {
    fn with_worker() -> Self {
        let mut w = Self::new(Config::default());
        let topics = Some(["t".into(), "later".into()].into());
        w.ask(&HeartbeatRequest { kind: GroupKind::Share, owned: None, topics, ..join("a") })
            .unwrap();
        w
    }

    /// Reads a state as the partition's leader does.
    fn read_start(&mut self, topic: &str, partition: i32) -> i64 {
        let led = LedBy {
            at: TopicPartition::new(topic, partition),
            topic_id: self.metadata.topic_id(topic),
            leader_epoch: LeaderEpoch(0),
        };
        let mut found = Vec::new();
        self.submit(|c, now, token| found = c.read_share_states(now, token, "g", &[led]));
        found.remove(0).unwrap().state.start_offset
    }

    fn starts(&self) -> Vec<i64> {
        let all = self.coordinator.fetch_offsets("g", None, false).unwrap();
        all.into_iter().map(|one| one.offset.unwrap().offset).collect()
    }
}

#[test]
fn only_added_partitions_start_at_zero() {
    let mut w = World::with_worker();
    assert_eq!(w.read_start("t", 1), UNCHOSEN);
    w.set_topic("t", TOPIC, 6);
    assert_eq!([5, 4, 3, 0].map(|index| w.read_start("t", index)), [0, 0, UNCHOSEN, UNCHOSEN]);
}

#[test]
fn stopped_queue_has_a_start_in_added_partitions() {
    let mut w = World::new(Config::default());
    let offsets = [(TopicPartition::new("t", 0), TOPIC, 9)];
    w.submit(|c, now, token| c.reset_share_states(now, token, "g", &offsets));
    w.set_topic("t", TOPIC, 5);
    let expected = [9, UNCHOSEN, UNCHOSEN, UNCHOSEN, 0];
    assert_eq!(w.starts(), expected);
    // The append for the added partition is lost.
    w.move_coordinator();
    assert_eq!(w.starts(), expected);
}

#[test]
fn topic_that_is_created_after_the_subscription_starts_at_zero() {
    let mut w = World::with_worker();
    w.set_topic("later", Uuid([8; 16]), 2);
    w.set_topic("unsubscribed", Uuid([9; 16]), 1);
    assert_eq!(w.starts(), [0, 0]);
    assert_eq!(w.read_start("later", 1), 0);
}

#[test]
fn topic_that_is_created_while_the_coordinator_moves_starts_at_zero() {
    let mut w = World::with_worker();
    w.set_topic("later", Uuid([8; 16]), 2);
    // The append for the new topic is lost.
    w.move_coordinator();

    assert_eq!(w.read_start("later", 1), 0);
    assert_eq!(w.read_start("t", 0), UNCHOSEN);
}

#[test]
fn failed_first_read_does_not_make_partitions_look_added() {
    let mut w = World::with_worker();
    w.holds_appends = true;
    w.read_start("t", 0);
    w.finish_append(Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    w.holds_appends = false;
    w.read_start("t", 0);
    w.move_coordinator();
    assert_eq!(w.starts(), [UNCHOSEN; 4]);
}
