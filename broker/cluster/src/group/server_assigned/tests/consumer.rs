//! The protocol of consumer groups, and the membership of share groups.

use std::assert_matches;

use broker_common::config::group::Assignor;

use super::*;

#[test]
fn partition_moves_only_after_its_owner_has_given_it_up() {
    let mut w = World::new(Config::default());
    w.ask(&join("a")).unwrap();
    w.ask(&join("b")).unwrap();
    assert_eq!(w.ask(&beat("a", 2)), assigned(2, &[0, 1]));
    for unconfirmed in [beat("a", 2), owning("a", 2, &[0, 1, 3])] {
        assert_eq!(w.ask(&unconfirmed), Ok((2, None)));
        assert_eq!(w.ask(&beat("b", 3)), Ok((3, None)));
    }
    assert_eq!(w.listed(), (GroupKind::Consumer, "Reconciling"));
    assert_eq!(w.ask(&owning("a", 2, &[0, 1])), assigned(3, &[0, 1]));
    assert_eq!(w.ask(&beat("b", 3)), assigned(3, &[2, 3]));
    assert_eq!(w.listed(), (GroupKind::Consumer, "Stable"));
}

#[test]
fn previous_epoch_is_accepted_after_a_lost_reply() {
    let mut w = World::with_two_members();
    assert_eq!(w.ask(&owning("a", 2, &[0, 1])), assigned(3, &[0, 1]));
    for fenced in [beat("a", 2), owning("a", 2, &[0, 2]), owning("a", 1, &[]), beat("a", 4)] {
        assert_eq!(w.ask(&fenced), Err(ErrorCode::FENCED_MEMBER_EPOCH));
    }
    assert_eq!(w.ask(&beat("c", 3)), Err(ErrorCode::UNKNOWN_MEMBER_ID));
    let of_missing_group = HeartbeatRequest { group_id: "other".into(), ..beat("a", 3) };
    assert_eq!(w.ask(&of_missing_group), Err(ErrorCode::UNKNOWN_MEMBER_ID));
}

#[test]
fn silent_member_expires() {
    let mut w = World::with_two_members();
    w.wait(44_999);
    assert_eq!(w.ask(&beat("a", 3)), Ok((3, None)));
    w.wait(1);
    assert_eq!(w.ask(&beat("a", 3)), assigned(4, &[0, 1, 2, 3]));
    assert_eq!(w.ask(&beat("b", 3)), Err(ErrorCode::UNKNOWN_MEMBER_ID));
}

#[test]
fn revocation_that_outlasts_the_rebalance_timeout_removes_the_member() {
    let mut w = World::new(Config::default());
    w.ask(&join("a")).unwrap();
    w.ask(&join("b")).unwrap();
    w.ask(&beat("a", 2)).unwrap();
    w.wait(19_999);
    assert_eq!(w.ask(&owning("a", 2, &[0, 1, 2, 3])), Ok((2, None)));
    w.wait(1);
    assert_eq!(w.ask(&beat("b", 3)), assigned(4, &[0, 1, 2, 3]));
}

#[test]
fn static_member_returns_to_its_partitions_without_a_rebalance() {
    let as_static = |request| HeartbeatRequest { instance_id: Some("i".into()), ..request };
    let mut w = World::new(Config::default());
    w.ask(&as_static(join("a"))).unwrap();
    assert_eq!(w.ask(&as_static(join("a"))), assigned(2, &[0, 1, 2, 3]));
    assert_eq!(w.ask(&as_static(join("b"))), Err(ErrorCode::UNRELEASED_INSTANCE_ID));
    assert_eq!(w.ask(&as_static(beat("a", AWAY_EPOCH))), Ok((AWAY_EPOCH, None)));
    w.move_coordinator();
    assert_eq!(w.ask(&as_static(join("b"))), assigned(2, &[0, 1, 2, 3]));
    assert_eq!(w.ask(&as_static(beat("a", 2))), Err(ErrorCode::FENCED_INSTANCE_ID));
    w.ask(&as_static(beat("b", AWAY_EPOCH))).unwrap();
    assert_eq!(w.ask(&join("c")), assigned(3, &[2, 3]));
    w.wait(40_000);
    assert_eq!(w.ask(&beat("c", 3)), Ok((3, None)));
    w.wait(5000);
    assert_eq!(w.ask(&beat("c", 3)), assigned(4, &[0, 1, 2, 3]));
}

#[test]
fn older_epoch_commits_only_partitions_that_were_held_since_then() {
    let mut w = World::with_two_members();
    assert_eq!(w.commit("a", 3, 0), ErrorCode::NONE);
    assert_eq!(w.commit("a", 2, 0), ErrorCode::NONE);
    assert_eq!(w.commit("a", 2, 2), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(w.commit("b", 2, 2), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(w.commit("a", 4, 0), ErrorCode::STALE_MEMBER_EPOCH);
    assert_eq!(w.commit("", -1, 0), ErrorCode::UNKNOWN_MEMBER_ID);
    let producer = Some(Committer { producer: Producer { id: 1, epoch: 0 }, open_at: None });
    assert_eq!(w.commit_as("a", 2, 0, producer), ErrorCode::NONE);
    assert_eq!(w.commit_as("a", 2, 2, producer), ErrorCode::ILLEGAL_GENERATION);
    assert_eq!(w.commit_as("", -1, 2, producer), ErrorCode::NONE);
    assert_eq!(w.coordinator.check_offset_reader("g", "a", 2), Err(ErrorCode::STALE_MEMBER_EPOCH));
}

#[test]
fn changed_topic_raises_the_epoch_and_others_do_not() {
    let mut w = World::new(Config::default());
    w.ask(&join("a")).unwrap();
    w.set_topic("other", Uuid([8; 16]), 1);
    assert_eq!(w.ask(&beat("a", 2)), Ok((2, None)));
    w.set_topic("t", TOPIC, 5);
    assert_eq!(w.ask(&beat("a", 2)), assigned(3, &[0, 1, 2, 3, 4]));
    // the same name with another id
    w.set_topic("t", Uuid([9; 16]), 5);
    assert_eq!(w.ask(&beat("a", 3)), assigned(3, &[]));
    assert_eq!(w.ask(&owning("a", 3, &[])), assigned(4, &[0, 1, 2, 3, 4]));
}

#[test]
fn revoked_partition_is_described_with_its_owner_until_it_is_given_up() {
    let mut w = World::new(Config::default());
    let counts = |w: &World| -> Vec<usize> {
        let group = w.coordinator.describe_server_assigned("g", GroupKind::Consumer);
        let members = group.unwrap().members;
        members.iter().map(|one| one.assigned.len()).collect()
    };
    w.ask(&join("a")).unwrap();
    w.ask(&join("b")).unwrap();
    assert_eq!(w.ask(&beat("a", 2)), assigned(2, &[0, 1]));
    assert_eq!(counts(&w), [4, 0]);
    w.ask(&owning("a", 2, &[0, 1])).unwrap();
    assert_eq!(counts(&w), [2, 0]);
}

#[test]
fn most_members_choose_the_assignor() {
    let mut w = World::new(Config::default());
    let assignor = |w: &World| {
        w.coordinator.describe_server_assigned("g", GroupKind::Consumer).unwrap().assignor
    };
    w.ask(&join("a")).unwrap();
    assert_eq!(assignor(&w), "uniform");
    w.ask(&HeartbeatRequest { assignor: Some(Assignor::Range), ..join("b") }).unwrap();
    assert_eq!(assignor(&w), "range");
}

#[test]
fn pattern_is_resolved_again_and_protects_its_offsets() {
    let mut w = World::new(Config {
        offsets_retention_ms: 1000,
        offsets_retention_check_interval_ms: 1000,
        ..Config::default()
    });
    let pattern = Pattern {
        text: "t.*".into(),
        topics: ["t".into()].into(),
        generation: w.metadata.generation,
    };
    let request = HeartbeatRequest { topics: None, pattern: Some(pattern), ..join("a") };
    assert_eq!(w.ask(&request), assigned(2, &[0, 1, 2, 3]));
    assert_eq!(w.commit("a", 2, 0), ErrorCode::NONE);
    let stale = |w: &World| w.coordinator.stale_pattern(w.now, "g", "a");
    assert_eq!(stale(&w), None);
    w.wait(30_000);
    assert_eq!(stale(&w), Some("t.*".into()));
    let at = [TopicPartition::new("t", 0)];
    let refused = w.coordinator.delete_offsets(w.now, Token(0), "g", &at);
    assert_eq!((refused, w.offset_count()), (vec![ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC], 1));
    w.ask(&beat("a", LEAVE_EPOCH)).unwrap();
    w.wait(1000);
    assert_eq!(w.coordinator.list(&[]).1, []);
    assert_matches!(w.records().last(), Some(Record::Group { value: None, .. }));
}

#[test]
fn cluster_refuses_only_the_first_member() {
    let refused =
        |member| HeartbeatRequest { cluster_refusal: Some("broker 2".into()), ..join(member) };
    let mut w = World::new(Config::default());
    assert_eq!(w.ask(&refused("a")), Err(ErrorCode::UNSUPPORTED_VERSION));
    assert_eq!(w.coordinator.list(&[]).1, []);
    w.ask(&join("a")).unwrap();
    w.ask(&refused("b")).unwrap();
}

#[test]
fn group_refuses_members_past_its_limits() {
    let mut w = World::new(Config { group_consumer_max_size: 2, ..Config::default() });
    w.ask(&join("a")).unwrap();
    let topics = (0..40_000).map(|n| format!("{n:0240}").into()).collect();
    let oversized = HeartbeatRequest { topics: Some(topics), ..join("b") };
    assert_eq!(w.ask(&oversized), Err(ErrorCode::GROUP_MAX_SIZE_REACHED));
    w.ask(&join("b")).unwrap();
    assert_eq!(w.ask(&join("c")), Err(ErrorCode::GROUP_MAX_SIZE_REACHED));
    w.ask(&join("b")).unwrap();
}

#[test]
fn racks_of_later_heartbeats_count_for_the_limits() {
    let mut w = World::new(Config::default());
    w.holds_appends = true;
    let members: Vec<String> = (0..540).map(|n| n.to_string()).collect();
    for member in &members {
        w.send(&join(member));
    }
    let rack: proto::kafka::Str = "r".repeat(32_000).into();
    let mut refused = members.iter().zip(2..).map(|(member, epoch)| {
        let token = w.send(&HeartbeatRequest { rack: Some(rack.clone()), ..beat(member, epoch) });
        w.reply(token)
    });
    assert_eq!(refused.find_map(|reply| reply), Some(Err(ErrorCode::GROUP_MAX_SIZE_REACHED)));
}

#[test]
fn share_group_gives_a_partition_to_several_members() {
    let share = |request| HeartbeatRequest { kind: GroupKind::Share, owned: None, ..request };
    let mut w = World::new(Config::default());
    for member in ["a", "b", "c", "d"] {
        w.ask(&share(join(member))).unwrap();
    }
    assert_eq!(w.ask(&share(join("e"))), assigned(6, &[0]));
    assert_eq!(w.ask(&share(beat("a", 2))), assigned(6, &[0]));
    assert_eq!(w.ask(&share(beat("a", 2))), assigned(6, &[0]));
    w.move_coordinator();
    assert_eq!(w.ask(&share(beat("e", 6))), assigned(6, &[0]));
    assert_eq!(w.listed(), (GroupKind::Share, "Stable"));
    assert_eq!(w.ask(&join("f")), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    assert_eq!(w.commit("a", 6, 0), ErrorCode::GROUP_ID_NOT_FOUND);
}
