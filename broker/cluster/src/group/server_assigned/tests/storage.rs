//! The record of a consumer group, and the replies that wait for it.

use super::*;

#[test]
fn heartbeat_without_changes_writes_nothing() {
    let mut w = World::with_two_members();
    let written = w.log.len();
    assert_eq!(w.ask(&beat("a", 3)), Ok((3, None)));
    let full = HeartbeatRequest { epoch: 3, owned: owning("a", 3, &[0, 1]).owned, ..join("a") };
    assert_eq!(w.ask(&full), assigned(3, &[0, 1]));
    assert_eq!(w.log.len(), written);
}

#[test]
fn changes_share_a_write_and_unchanged_members_do_not_wait() {
    let mut w = World::new(Config::default());
    w.ask(&join("a")).unwrap();
    w.ask(&join("b")).unwrap();
    w.ask(&beat("a", 2)).unwrap();
    w.holds_appends = true;
    let tokens = ["c", "d", "e"].map(|member| w.send(&join(member)));
    assert_eq!((w.in_flight.len(), w.replies.len()), (1, 0));
    assert_eq!(w.ask(&beat("a", 2)), Ok((2, None)));
    w.finish_append(Ok(()));
    assert_eq!(tokens.map(|token| w.reply(token).is_some()), [true, false, false]);
    w.finish_append(Ok(()));
    assert_eq!((w.in_flight.len(), w.replies.len()), (0, 2));
}

#[test]
fn failed_write_is_repeated_before_its_state_is_sent() {
    let mut w = World::with_two_members();
    w.ask(&beat("b", LEAVE_EPOCH)).unwrap();
    w.holds_appends = true;
    let first = w.send(&beat("a", 3));
    w.finish_append(Err(ErrorCode::NOT_ENOUGH_REPLICAS));
    assert_eq!(w.reply(first), Some(Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)));
    w.holds_appends = false;
    let second = w.send(&owning("a", 3, &[0, 1]));
    assert_eq!(w.reply(second), None);
    w.wait(1000);
    assert_eq!(w.reply(second), Some(assigned(4, &[0, 1, 2, 3])));
}

#[test]
fn new_coordinator_writes_the_group_before_it_answers() {
    let mut w = World::with_two_members();
    let before = w.coordinator.describe_server_assigned("g", GroupKind::Consumer);
    w.move_coordinator();
    w.holds_appends = true;
    let token = w.send(&beat("a", 3));
    assert_eq!(w.reply(token), None);
    w.finish_append(Ok(()));
    assert_eq!(w.reply(token), Some(assigned(3, &[0, 1])));
    assert_eq!(w.coordinator.describe_server_assigned("g", GroupKind::Consumer), before);
    w.holds_appends = false;
    assert_eq!(w.commit("a", 2, 0), ErrorCode::NONE);
}

#[test]
fn removed_member_does_not_get_its_waiting_assignment() {
    let mut w = World::new(Config::default());
    w.holds_appends = true;
    let token = w.send(&join("a"));
    w.coordinator.leave(w.now, "g", &[(identity("a"), None)]).unwrap();
    w.finish_append(Ok(()));
    assert_eq!(w.reply(token), Some(Err(ErrorCode::UNKNOWN_MEMBER_ID)));
}

#[test]
fn large_group_pauses_between_writes() {
    // With pauses between its assignments, the group would not reach its rate of writes.
    let mut w = World::new(Config { assignment_pause_per_item_us: 0, ..Config::default() });
    w.set_topic("t", TOPIC, 20_000);
    for _ in 0..20 {
        w.send(&join("a"));
        w.send(&beat("a", LEAVE_EPOCH));
        w.send(&join("a"));
        w.wait(50);
    }
    let bytes: usize = w.log_bytes();
    assert!((1_000_000..2_500_000).contains(&bytes), "{bytes}");
}

#[test]
fn record_reads_as_a_classic_group() {
    let w = World::with_two_members();
    let Some(Record::Group { value: Some(stored), .. }) = w.records().pop() else {
        panic!("no group record");
    };
    assert_eq!(
        (&*stored.protocol_type, stored.protocol.as_deref()),
        ("consumer", Some("kip848-uniform"))
    );
    assert_eq!((stored.generation, stored.leader.as_deref()), (3, Some("a")));
    let member = &stored.members[1];
    let subscription: ConsumerProtocolSubscription = from_versioned(&member.subscription).unwrap();
    assert_eq!(subscription.topics, ["t"]);
    assert_eq!(
        (member.session_timeout_ms, assigned_indexes(&member.assignment)),
        (1000, vec![2, 3])
    );
    let described = w.coordinator.describe("g");
    assert_eq!((described.state, &described.members[1].assignment), ("Stable", &member.assignment));
}
