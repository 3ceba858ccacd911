//! Classic members in a consumer group, and changes of a group's kind.

use std::assert_matches;

use broker_common::config::group::MigrationPolicy;

use super::*;

impl World {
    fn join_classic(&mut self, request: JoinRequest) -> JoinReply {
        let token = self.submit(|coordinator, now, token| coordinator.join(now, token, request));
        match self.replies.remove(&token) {
            Some(Reply::Join(reply)) => reply,
            other => panic!("{other:?}"),
        }
    }

    fn sync_classic(&mut self, request: SyncRequest) -> Result<Vec<i32>, ErrorCode> {
        let token = self.submit(|coordinator, now, token| coordinator.sync(now, token, request));
        match self.replies.remove(&token) {
            Some(Reply::Sync(reply)) if reply.error.is_none() => {
                Ok(assigned_indexes(&reply.assignment))
            }
            Some(Reply::Sync(reply)) => Err(reply.error),
            other => panic!("{other:?}"),
        }
    }

    /// A stable classic group of generation 1. Returns the id of its only member.
    fn start_classic(&mut self, owned: &[i32], assignment: Bytes) -> String {
        let id = self.join_classic(classic_join("", owned)).member_id.to_string();
        self.sync_classic(classic_sync(&id, 1, vec![(id.clone(), assignment)])).unwrap();
        id
    }
}

#[test]
fn running_group_changes_its_protocol_in_both_directions() {
    let mut w = World::new(Config::default());
    let old = w.start_classic(&[], assignment_bytes(&[0, 1, 2, 3]));
    assert_eq!(w.commit(&old, 1, 0), ErrorCode::NONE);
    assert_eq!(w.ask(&join("new")), assigned(2, &[]));
    assert_eq!(w.classic_heartbeat(&old, 1), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(w.join_classic(classic_join(&old, &[0, 1, 2, 3])).generation, 1);
    assert_eq!(w.sync_classic(classic_sync(&old, 1, Vec::new())), Ok(vec![0, 1]));
    assert_eq!(w.ask(&beat("new", 2)), assigned(2, &[]));
    assert_eq!(w.commit(&old, 1, 3), ErrorCode::NONE);
    w.move_coordinator();
    let joined = w.join_classic(classic_join(&old, &[0, 1]));
    assert_eq!((joined.generation, joined.leader), (2, None));
    assert_eq!(w.sync_classic(classic_sync(&old, 2, Vec::new())), Ok(vec![0, 1]));
    assert_eq!(w.ask(&beat("new", 2)), assigned(2, &[2, 3]));
    assert_eq!(w.classic_heartbeat(&old, 2), ErrorCode::NONE);

    w.ask(&beat("new", LEAVE_EPOCH)).unwrap();
    assert_eq!(w.classic_heartbeat(&old, 2), ErrorCode::REBALANCE_IN_PROGRESS);
    assert_eq!(w.listed(), (GroupKind::Classic, "PreparingRebalance"));
    assert_eq!(w.commit(&old, 2, 1), ErrorCode::NONE);
    let joined = w.join_classic(classic_join(&old, &[0, 1]));
    assert_eq!((joined.generation, joined.leader.as_deref()), (3, Some(&*old)));
    assert_eq!(w.offset_count(), 3);
}

#[test]
fn empty_group_takes_the_kind_of_its_next_member() {
    let mut w =
        World::new(Config { migration_policy: MigrationPolicy::Disabled, ..Config::default() });
    assert_eq!(w.commit("", -1, 0), ErrorCode::NONE);
    w.ask(&join("a")).unwrap();
    assert_eq!(w.join_classic(classic_join("", &[])).error, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    w.ask(&beat("a", LEAVE_EPOCH)).unwrap();
    w.move_coordinator();
    assert_eq!(w.listed(), (GroupKind::Consumer, "Empty"));
    assert_eq!(w.join_classic(classic_join("", &[])).generation, 4);
    assert_eq!(w.ask(&join("a")), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    assert_eq!((w.listed().0, w.offset_count()), (GroupKind::Classic, 1));
}

#[test]
fn upgrade_waits_for_partitions_that_a_cooperative_member_still_reads() {
    let mut w = World::new(Config::default());
    let old = w.start_classic(&[0, 1, 2, 3], assignment_bytes(&[0, 1]));
    assert_eq!(w.ask(&join("new")), assigned(2, &[]));
    w.join_classic(classic_join(&old, &[0, 1]));
    assert_eq!(w.ask(&beat("new", 2)), assigned(2, &[2, 3]));
}

#[test]
fn upgrade_waits_for_the_end_of_a_rebalance() {
    let mut w = World::new(Config::default());
    w.join_classic(classic_join("", &[]));
    assert_eq!(w.ask(&join("new")), Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS));
    assert_eq!(w.listed(), (GroupKind::Classic, "CompletingRebalance"));
}

/// A stable classic group whose assignor has sent data, and the id of its member.
fn start_with_user_data(assignor: &str) -> (World, String) {
    let mut w = World::new(Config::default());
    let mut request = classic_join("", &[]);
    request.protocols[0].0 = assignor.into();
    let id = w.join_classic(request).member_id.to_string();
    let assignment =
        ConsumerProtocolAssignment { user_data: Some("data".into()), ..Default::default() };
    let assignments = vec![(id.clone(), to_versioned(&assignment, 0).unwrap())];
    w.sync_classic(SyncRequest { protocol: None, ..classic_sync(&id, 1, assignments) }).unwrap();
    (w, id)
}

#[test]
fn group_with_user_data_in_its_assignments_stays_classic() {
    let (mut w, old) = start_with_user_data("stream");
    for _ in 0..2 {
        assert_eq!(w.ask(&join("new")), Err(ErrorCode::GROUP_ID_NOT_FOUND));
    }
    assert_eq!(w.classic_heartbeat(&old, 1), ErrorCode::NONE);
    assert_matches!(&w.warnings[..], [one] if one.contains("stream"), "{:?}", w.warnings);
}

#[test]
fn data_of_sticky_assignors_does_not_prevent_an_upgrade() {
    for assignor in ["cooperative-sticky", "sticky"] {
        let (mut w, _) = start_with_user_data(assignor);
        w.ask(&join("new")).unwrap();
        assert_eq!(w.listed().0, GroupKind::Consumer);
    }
}

#[test]
fn classic_member_that_does_not_join_again_is_removed() {
    let mut w = World::new(Config::default());
    let old = w.start_classic(&[], assignment_bytes(&[0, 1, 2, 3]));
    w.ask(&join("new")).unwrap();
    w.classic_heartbeat(&old, 1);
    w.wait(19_999);
    assert_eq!(w.classic_heartbeat(&old, 1), ErrorCode::REBALANCE_IN_PROGRESS);
    w.wait(1);
    assert_eq!(w.ask(&beat("new", 2)), assigned(3, &[0, 1, 2, 3]));
}

#[test]
fn classic_member_that_cannot_be_stored_is_refused() {
    let mut w = World::with_two_members();
    let long_id = JoinRequest { client_id: "c".repeat(32_767), ..classic_join("", &[]) };
    assert_eq!(w.join_classic(long_id).error, ErrorCode::INVALID_REQUEST);
    let mut many_names = classic_join("", &[]);
    let names = (0..300).map(|n| (format!("{n:030000}").into(), Bytes::new()));
    many_names.protocols.extend(names);
    assert_eq!(w.join_classic(many_names).error, ErrorCode::GROUP_MAX_SIZE_REACHED);
    assert_eq!(w.ask(&beat("a", 3)), Ok((3, None)));
}

#[test]
fn join_refuses_the_protocols_that_mark_a_record() {
    let mut w = World::new(Config::default());
    for name in ["kip848-range", "kip932-simple"] {
        let request =
            JoinRequest { protocols: vec![(name.into(), Bytes::new())], ..classic_join("", &[]) };
        assert_eq!(w.join_classic(request).error, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    }
}
