//! Groups with many members and topics: the size of their writes, and their limits.

use std::assert_matches;

use super::*;
use crate::group::server_assigned::describe::AnswerBudget;

const MEMBERS: usize = 20;

/// A group whose members subscribe to 30 topics with long names, by a pattern or by name.
struct Large {
    w: World,
    /// the next heartbeat of each member
    members: Vec<HeartbeatRequest>,
}

fn names(count: usize, len: usize) -> TopicNames {
    (0..count).map(|n| format!("{n:06}{}", "x".repeat(len)).into()).collect()
}

fn matching(topics: TopicNames, request: HeartbeatRequest) -> HeartbeatRequest {
    let pattern = Pattern { text: "0.*".into(), topics, generation: 0 };
    HeartbeatRequest { topics: None, pattern: Some(pattern), ..request }
}

impl Large {
    fn new(kind: GroupKind) -> Self {
        let mut w = World::new(Config::default());
        let topics = names(30, 100);
        for (name, id) in topics.iter().zip(10..) {
            w.set_topic(name, Uuid([id; 16]), 4);
        }
        let member = |n: usize| {
            let request =
                HeartbeatRequest { kind, session_timeout_ms: i32::MAX, ..join(&format!("m{n}")) };
            match kind {
                GroupKind::Consumer if n.is_multiple_of(2) => matching(topics.clone(), request),
                _ => HeartbeatRequest { topics: Some(topics.clone()), ..request },
            }
        };
        let mut large = Self { w, members: (0..MEMBERS).map(member).collect() };
        large.reconcile();
        large.w.wait(60_000);
        large
    }

    fn reconcile(&mut self) {
        for _ in 0..4 {
            for request in &mut self.members {
                let token = self.w.send(request);
                self.w.wait(100);
                match self.w.replies.remove(&token) {
                    Some(Reply::Heartbeat(Ok(reply))) => {
                        (request.epoch, request.owned) = (reply.epoch, reply.assignment)
                    }
                    other => panic!("{other:?}"),
                }
            }
            self.w.assert_log_has_the_group();
        }
        assert_eq!(self.w.listed().1, "Stable");
    }

    fn restart_first(&mut self) {
        let first = &mut self.members[0];
        self.w.ask(&HeartbeatRequest { epoch: LEAVE_EPOCH, ..first.clone() }).unwrap();
        (first.member_id, first.epoch, first.owned) =
            ("next".into(), JOIN_EPOCH, Some(Partitions::new()));
        self.reconcile();
    }

    fn last_record(&self) -> StoredGroup {
        match self.w.records().pop() {
            Some(Record::Group { value: Some(stored), .. }) => stored,
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn restart_writes_changes_and_a_minute_later_one_record() {
    for (kind, max_bytes) in [(GroupKind::Consumer, 4000), (GroupKind::Share, 30_000)] {
        let mut large = Large::new(kind);
        let before = large.w.log_bytes();
        large.restart_first();
        let added = large.w.log_bytes() - before;
        assert!(added < max_bytes, "{kind:?}: {added}");
        let count = large.w.log.len();
        large.w.wait(60_000);
        large.w.wait(60_000);
        assert_eq!(large.w.log.len(), count + 1);
        // Compaction removes the tombstones.
        large.w.log.retain(|(_, value)| value.is_some());
        large.w.assert_log_has_the_group();
    }
}

#[test]
fn record_has_each_subscribed_name_once() {
    let large = Large::new(GroupKind::Consumer);
    let count = |one: &StoredMember| {
        from_versioned::<ConsumerProtocolSubscription>(&one.subscription).unwrap().topics.len()
    };
    assert_eq!(large.last_record().members.iter().map(count).sum::<usize>(), 30);
}

#[test]
fn changed_subscriptions_and_static_members_outlive_the_coordinator() {
    let mut large = Large::new(GroupKind::Consumer);
    large.members[1].topics = Some(names(40, 100).into_iter().step_by(3).collect());
    large.members[2].topics = Some(["t".into()].into());
    large.members[3].rack = Some("r".into());
    let fixed = |request| HeartbeatRequest { instance_id: Some("i".into()), ..request };
    large.w.ask(&fixed(join("former"))).unwrap();
    large.w.ask(&fixed(beat("former", AWAY_EPOCH))).unwrap();
    large.w.assert_log_has_the_group();
    large.members.push(fixed(join("successor")));
    large.reconcile();
    assert_matches!(large.w.records().last(), Some(Record::Changes { .. }));
    let before = large.w.coordinator.describe_server_assigned("g", GroupKind::Consumer);
    large.w.move_coordinator();
    large.reconcile();
    assert_eq!(large.w.coordinator.describe_server_assigned("g", GroupKind::Consumer), before);
}

#[test]
fn changes_after_a_gap_are_not_applied() {
    let mut large = Large::new(GroupKind::Consumer);
    let before = large.w.coordinator.describe_server_assigned("g", GroupKind::Consumer);
    let first_change = large.w.log.len();
    large.restart_first();
    large.w.log.remove(first_change);
    large.w.move_coordinator();
    assert_eq!(large.w.coordinator.describe_server_assigned("g", GroupKind::Consumer), before);
}

#[test]
fn new_topics_refuse_only_members_that_join() {
    let mut w = World::new(Config::default());
    let megabytes = |count: usize, request| matching(names(count * 35, 30_000), request);
    assert_eq!(w.ask(&megabytes(1, join("a"))), assigned(2, &[]));
    w.wait(8000);
    assert_eq!(w.ask(&megabytes(9, beat("a", 2))), assigned(3, &[]));
    assert_eq!(w.ask(&join("b")), Err(ErrorCode::GROUP_MAX_SIZE_REACHED));
    let line = w.coordinator.ctx.limit_log.take_line().unwrap();
    assert!(line.contains("group g. ") && line.contains("a group may take 8 MiB"), "{line}");
    assert_eq!(w.ask(&megabytes(17, beat("a", 3))), Ok((3, None)));
}

#[test]
fn description_shares_subscriptions_and_has_a_budget() {
    let coordinator = Large::new(GroupKind::Consumer).w.coordinator;
    let members = coordinator.describe("g").members;
    let copies: std::collections::HashSet<_> =
        members.iter().map(|one| one.metadata.as_ptr()).collect();
    assert_eq!((members.len(), copies.len()), (MEMBERS, 2));
    for (mut budget, listed) in
        [(AnswerBudget::CLASSIC, MEMBERS), (AnswerBudget::SERVER_ASSIGNED, MEMBERS / 2)]
    {
        for _ in 0..(64 << 20) / (listed * 30 * (106 + 32)) {
            coordinator.reserve_answer("g", &mut budget).unwrap();
        }
        let refusal = coordinator.reserve_answer("g", &mut budget).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::MESSAGE_TOO_LARGE);
        assert!(refusal.text().contains("one answer may take 64 MiB"), "{refusal:?}");
        coordinator.reserve_answer("other", &mut budget).unwrap();
    }
    assert!(coordinator.ctx.limit_log.take_line().unwrap().contains("one answer may take 64 MiB"));
}

#[test]
fn group_with_large_subscriptions_does_not_become_classic() {
    for (len, kind) in [(10, GroupKind::Classic), (30_000, GroupKind::Consumer)] {
        let mut w = World::new(Config::default());
        let topics = names(100, len).iter().map(|name| (&**name).into()).collect();
        let subscription = ConsumerProtocolSubscription { topics, ..Default::default() };
        let protocols = vec![("sticky".into(), to_versioned(&subscription, 1).unwrap())];
        let join_as = |w: &mut World, id: &str| {
            let request = JoinRequest {
                protocols: protocols.clone(),
                session_timeout_ms: 300_000,
                rebalance_timeout_ms: 300_000,
                ..classic_join(id, &[])
            };
            w.submit(|coordinator, now, token| coordinator.join(now, token, request));
            w.wait(4000);
        };
        w.ask(&join("new")).unwrap();
        (0..3).for_each(|_| join_as(&mut w, ""));
        w.send(&beat("new", LEAVE_EPOCH));
        let members = w.coordinator.describe("g").members;
        assert_eq!(members.len(), 3);
        members.iter().for_each(|one| join_as(&mut w, &one.member_id));
        w.classic_heartbeat(&members[0].member_id, 6);
        assert_eq!(w.listed().0, kind);
    }
}

/// Returns the allocations of a group whose members join one after the other, until it is stable.
fn count_allocations_of_joins(members: usize) -> u64 {
    let mut w = World::new(Config::default());
    w.set_topic("t", TOPIC, 10 * i32::try_from(members).unwrap());
    let mut requests: Vec<_> = (0..members).map(|n| join(&format!("m{n}"))).collect();

    let measured = allocation_counter::measure(|| {
        for _ in 0..4 {
            for request in &mut requests {
                let token = w.send(request);
                w.wait(1);
                while !w.replies.contains_key(&token) {
                    w.wait(1);
                }
                let Some(Reply::Heartbeat(Ok(reply))) = w.replies.remove(&token) else { panic!() };
                (request.epoch, request.owned) = (reply.epoch, reply.assignment);
            }
            w.wait(1000);
        }
    });

    w.assert_log_has_the_group();
    assert_eq!(w.listed().1, "Stable");
    assert!(requests.iter().all(|request| request.owned.as_ref().unwrap().len() == 10));
    measured.count_total
}

#[test]
fn joins_cost_in_proportion_to_the_group() {
    let [small, large] = [100, 1000].map(count_allocations_of_joins);
    assert!(large < 12 * small, "{small} and {large}");
}

#[test]
fn changes_in_a_pause_share_the_next_assignment() {
    let mut w = World::new(Config { assignment_pause_per_item_us: 1_000_000, ..Config::default() });
    assert_eq!(w.ask(&join("a")), assigned(2, &[0, 1, 2, 3]));
    assert_eq!(w.ask(&join("b")), assigned(3, &[]));
    assert_eq!(w.ask(&join("c")), assigned(4, &[]));
    assert_eq!(w.listed().1, "Assigning");

    // A member loses a topic that it has given up even in a pause.
    let elsewhere = HeartbeatRequest { topics: Some(["u".into()].into()), ..owning("a", 2, &[]) };
    assert_eq!(w.ask(&elsewhere), assigned(5, &[]));
    assert_eq!(w.ask(&beat("c", 4)), assigned(5, &[]));
    w.assert_log_has_the_group();

    w.wait(1000);
    assert_eq!(w.ask(&beat("c", 5)), assigned(6, &[0, 1]));
    assert_eq!(w.ask(&beat("b", 3)), assigned(6, &[2, 3]));
}
