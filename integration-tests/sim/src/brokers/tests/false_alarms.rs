//! Tests of the simulator's own checks. Each has a lawful situation that must raise no alarm, and its nearest neighbour.

use std::fs;

use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::LeaderAndIsr;
use broker_common::zk::log_reports::{Condition, LogReports, Position, Report};
use broker_common::zk::paths;
use broker_storage::log::simulated_sectors;
use bytes::Bytes;

use crate::brokers::accident_facts::AccidentEvent;
use crate::brokers::accident_plan::{Accident, AccidentKind, Outage};
use crate::brokers::accidents::Stage;
use crate::brokers::asks::Answer;
use crate::brokers::clients::{Client, Role};
use crate::brokers::facts::{Entry, Facts, Seen};
use crate::brokers::faults::{Fault, Kind};
use crate::brokers::hints::Hint;
use crate::brokers::net::{CLIENTS, Message, Party, ZOOKEEPER};
use crate::brokers::plan::{MS, Plan, SECOND, TOPIC};
use crate::brokers::rot::segments_in;
use crate::brokers::slow::Hardware;
use crate::brokers::world::{Event, World, id_of, node_of};
use crate::brokers::zookeeper::{Change, Op, TICK};

fn partition() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

/// Returns a plan with one partition and no faults. Its own end comes later than that of any test.
fn calm() -> Plan {
    let (heal_at, end_at) = (60 * SECOND, 90 * SECOND);
    let plan = Plan { partitions: 1, transactional: 0, heal_at, end_at, ..Plan::calm(1) };
    Plan { lease_ms: 0, max_lag_ms: 800, flushes: false, delay: 2 * MS, ..plan }
}

fn state(leader: i32, epoch: i32, isr: &[i32]) -> LeaderAndIsr {
    LeaderAndIsr {
        leader,
        leader_epoch: LeaderEpoch(epoch),
        isr: isr.to_vec(),
        controller_epoch: ControllerEpoch(0),
        recovery: 0,
        before: None,
        eligible: None,
        reports: LogReports::default(),
    }
}

fn whole_log(epoch: i32, end: i64) -> Report {
    Report::Present(Condition::Whole, Position { epoch: LeaderEpoch(epoch), end })
}

impl World {
    /// Returns a cluster whose clients have worked for a few seconds.
    fn running(plan: Plan) -> Self {
        Self::started(plan, 4 * SECOND)
    }

    /// Takes the name of the first invariant that was broken since the last call.
    fn alarm(&mut self) -> Option<&'static str> {
        self.failure.take().map(|failure| failure.property)
    }

    fn state(&self) -> LeaderAndIsr {
        self.facts.states[&partition()].clone()
    }

    fn leader(&self) -> usize {
        node_of(BrokerId(self.state().leader))
    }

    /// Returns a broker that is neither the leader nor the controller.
    fn follower(&self) -> usize {
        (0..3).find(|node| *node != self.leader() && Some(*node) != self.controller()).unwrap()
    }

    fn committed_end(&self) -> i64 {
        self.facts.committed[&partition()].len() as i64
    }

    /// Shows the checks a write of the partition's state. The brokers do not learn of it.
    fn see_write(&mut self, session: i64, state: &LeaderAndIsr) {
        let path = format!("{}/{TOPIC}/partitions/0/state", paths::TOPICS);
        self.written(&Change { session, path, op: Op::Set, data: Some(state.encode().into()) });
    }

    fn see_controller_write(&mut self, state: &LeaderAndIsr) {
        self.see_write(self.facts.controller_session, state);
    }

    /// Shows the checks that the first broker is taken for dead, and that the leader of `next` has long succeeded it.
    fn see_succession(&mut self, next: &LeaderAndIsr) {
        self.facts = Facts::default();
        self.facts.accidents.is_on = true;
        self.facts.accidents.has_unclean_election = next.recovery == 1;
        for state in [&state(1, 0, &[1, 2]), &state(-1, 1, &[2]), next] {
            self.see_controller_write(state);
        }

        self.see(&Seen::Leads {
            broker: node_of(BrokerId(next.leader)),
            partition: &partition(),
            epoch: next.leader_epoch,
            end: 0,
            records: &[],
            is_registered: true,
            started_at: 0,
            now: 0,
        });
    }

    /// Ends the faults, and returns the time that the cluster then gets to recover.
    fn time_to_recover(&mut self) -> u64 {
        let healed_at = self.now;
        self.heal();
        self.run_until("the verdict", |world| world.coverage.checks.contains_key("Heals"));
        assert_eq!(self.alarm(), None);
        self.now - healed_at
    }
}

#[test]
fn fetched_offset_may_lack_a_commit_that_was_answered_after_the_fetch() {
    let mut world = World::running(calm());
    let member = world.clients.iter().position(Client::is_member).unwrap();
    let asked_after = |world: &World| match world.clients[member].role {
        Role::Member { done_before, .. } => done_before,
        _ => unreachable!(),
    };
    let earlier = asked_after(&world);
    world.restart_session(member);
    world.run_until("a new question for the offset", |world| asked_after(world) > earlier);

    let done = world.facts.offset.0;
    world.see(&Seen::Commit { offset: done + 1, is_done: true });
    for (offset, alarm) in [(done, None), (done - 1, Some("CommitsAreKept"))] {
        world.client_answered(member, Answer::Offset(Ok(Some(offset))));
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn frames_that_arrive_at_the_expiry_of_a_session_do_not_shorten_its_silence() {
    for (default_session_ms, alarm) in [(18_000, None), (6000, Some("SessionOutlastsCut"))] {
        let mut world = World::running(Plan { session_ms: None, default_session_ms, ..calm() });
        let node = world.follower();
        let due = world.nodes[node].heard_by_zookeeper_at + default_session_ms * MS;
        let expiry = due.next_multiple_of(TICK);

        // A ping would save the session, so the broker is paused and its input has no request.
        world.inject(Fault { kind: Kind::Pause, pick: node as u64, lasts: 30 * SECOND });
        let mut conns = world.conns.iter();
        let (&conn, _) =
            conns.find(|(_, to)| (to.end(false), to.server) == (node, ZOOKEEPER)).unwrap();
        let message = Message::Bytes(Bytes::new());
        world.schedule(expiry, Event::Arrive { conn, to_server: true, message });

        world.run_until("the expiry", |world| world.nodes[node].registered_by.is_none());
        assert_eq!((world.now, world.nodes[node].heard_by_zookeeper_at), (expiry, expiry));
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn disk_that_changes_while_zookeeper_is_empty_may_lack_committed_records() {
    let mut world = World::running(calm());
    let accident = Accident::new(AccidentKind::EmptyDisk, world.now, 0, Outage::Nothing);
    world.accidents.pending += 1;
    world.run_stage(accident, Stage::Begin);
    world.replace_zookeeper(None, false);

    // The disk changes when its broker ends.
    world.kill(0);
    world.kill(1);
    let is_excused = [0, 1].map(|node| world.nodes[node].damaged.contains_key(&partition()));
    assert_eq!(is_excused, [true, false]);
}

#[test]
fn replaced_leader_may_acknowledge_only_committed_records() {
    let (with_acks_all, with_acks_one) = (0, 2);
    let mut world = World::running(calm());
    world.run_until("a record with acks=1", |world| {
        !world.clients[with_acks_one].sent_with_acks_one().is_empty()
    });
    world.see_succession(&state(2, 2, &[2]));

    for (client, alarm) in [(with_acks_all, None), (with_acks_one, Some("ReplacedLeaderIsSilent"))]
    {
        let conn = world.dial(Party::Client(client), 0);
        world.observe_answer(conn, &Answer::Produced(Ok(0)));
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn follower_may_join_the_isr_without_a_record_that_the_leader_has_deleted() {
    for (is_deleted, alarm) in [(true, None), (false, Some("InSyncHasAll"))] {
        let mut world = World::running(calm().with_retention());
        let (leader, follower) = (world.leader(), world.follower());
        world.inject(Fault { kind: Kind::CutFromPeers, pick: follower as u64, lasts: 60 * SECOND });
        world.run_until("a smaller ISR", |world| world.state().isr.len() == 2);
        world.run_for(SECOND);

        if is_deleted {
            world.block(vec![(CLIENTS, leader)], world.plan.heal_at);
            world.run_until("the deletion of all records", |world| {
                let start = world.at(leader).unwrap().shard.offsets()[&partition()].log_start;
                start == world.committed_end()
            });
        }
        world.see_controller_write(&LeaderAndIsr { isr: vec![1, 2, 3], ..world.state() });
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn later_epoch_may_win_if_only_a_lost_disk_knew_of_the_commit() {
    // Broker 1 has lost its disk, broker 2 has the record, and broker 3 is elected.
    let alarm = |last_isr: &[i32], epoch_of_elected| {
        let mut world = World::new(calm());
        world.facts.accidents.is_on = true;
        let logs =
            [Report::Missing { run: None }, whole_log(1, 10), whole_log(epoch_of_elected, 5)];
        let reports = LogReports {
            last_isr: BrokerId::list(last_isr),
            logs: (0..).map(id_of).zip(logs).collect(),
            ..LogReports::default()
        };
        world.see_controller_write(&state(1, 3, last_isr));
        world.see_controller_write(&LeaderAndIsr { reports, ..state(-1, 4, &[]) });

        world.see(&Seen::Accident(AccidentEvent::Elected {
            broker: 2,
            partition: &partition(),
            kept: 4,
            survivor: Some(&(partition(), 4, Entry { epoch: 1, value: 0 })),
            holders: &[1],
            replicas: 3,
            now: 0,
        }));
        world.alarm()
    };
    assert_eq!(alarm(&[1], 2), None);
    assert_eq!(alarm(&[1], 1), Some("SurvivorsStay"));
    assert_eq!(alarm(&[1, 2], 2), Some("SurvivorsStay"));
}

#[test]
fn lease_does_not_cover_an_unclean_election() {
    let unclean = LeaderAndIsr { recovery: 1, ..state(3, 2, &[3]) };
    for (next, alarm) in [(unclean, None), (state(2, 2, &[2]), Some("ReplacedLeaderIsSilent"))] {
        let mut world = World::new(calm());
        world.see_succession(&next);

        let (partition, now) = (&partition(), 3 * SECOND);
        world.see(&Seen::Serves { broker: 0, partition, is_coordinator: false, now });
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn comparison_of_logs_may_name_a_broker_that_has_not_registered_since_its_handover() {
    let mut compared = state(-1, 1, &[2]);
    compared.reports.set(BrokerId(2), Some(whole_log(0, 10)));
    for (next, alarm) in [(compared, None), (state(1, 0, &[1, 2]), Some("IsrIsAlive"))] {
        let mut world = World::new(calm());
        world.see_controller_write(&state(1, 0, &[1]));
        world.see(&Seen::HandedOver { broker: 1 });

        world.see_controller_write(&next);
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn empty_log_may_begin_another_history_if_its_role_has_outlived_zookeeper() {
    for (has_outlived, alarm) in [(true, None), (false, Some("OneHistory"))] {
        let (mut world, partition) = (World::new(calm()), &partition());
        world.facts.accidents.is_on = true;
        let commit = |world: &mut World, broker, epoch| {
            let records = &[(0, Entry { epoch, value: 0 })];
            world.see(&Seen::Commits { broker, partition, records });
        };
        commit(&mut world, 1, 0);

        world.facts.accidents.outdated.extend(has_outlived.then_some(0));
        world.judge_leader(0, partition, LeaderEpoch(1));
        commit(&mut world, 0, 1);
        assert_eq!(world.alarm(), alarm);
    }
}

/// Returns a cluster with the default session, and a ZooKeeper whose syncs take a second.
fn with_slow_syncs() -> World {
    let hardware =
        Hardware { zookeeper_sync: SECOND, broker_sync: MS, link_bytes_per_second: 2_500_000 };
    let plan = Plan { session_ms: None, max_lag_ms: 30_000, pause: 400 * MS, ..calm() };
    World::running(Plan { hardware: Some(hardware), ..plan })
}

#[test]
fn time_to_recover_begins_after_the_last_slow_sync() {
    assert_eq!(with_slow_syncs().time_to_recover(), 12 * SECOND);

    let mut world = with_slow_syncs();
    world.operate(0);
    world.run_until("a waiting sync", |world| world.zookeeper.sync_backlog(world.now) > 0);
    assert_eq!(world.time_to_recover(), 13 * SECOND);
}

#[test]
fn time_to_recover_includes_the_session_of_a_dead_broker_that_registers_late() {
    let restart = || {
        let mut world = with_slow_syncs();
        let node = world.follower();
        world.begin_stop(node);
        world.run_until("the stop", |world| world.nodes[node].registered_by.is_none());
        (world, node)
    };

    // A first run finds the end of the registration's sync, and the second kills the broker during that sync.
    let (mut world, node) = restart();
    world.run_until("the registration", |world| world.nodes[node].registered_by.is_some());
    let registered_at = world.now;
    let (mut world, node) = restart();
    world.run_until("the middle of the sync", |world| world.now >= registered_at - 500 * MS);

    // Without the session file, the next run has to wait for the end of that session.
    world.kill(node);
    world.nodes[node].volume.has_session = false;
    assert_eq!(world.nodes[node].registered_by, None);
    let (killed_at, backlog) = (world.now, world.zookeeper.sync_backlog(world.now));
    assert_eq!(world.time_to_recover(), 24 * SECOND + backlog);
    assert!(world.facts.registered[&id_of(node).get()] > killed_at + 18 * SECOND);
}

#[test]
fn checks_read_past_an_unreadable_index_only_if_the_plan_damages_indexes() {
    let mut plan = calm().with_wrong_hints(&[Hint::OffsetIndex], SECOND);
    plan.limits.index_interval_bytes = 0;
    let mut world = World::running(plan);
    let node = world.follower();
    let read =
        |world: &mut World| world.read_log(node, &partition(), 10, world.committed_end() - 10);
    let intact = read(&mut world);

    let segments = segments_in(&world.nodes[node].volume.folder(&partition()));
    simulated_sectors::set_unreadable(&segments[0].1.with_extension("index"), 0).unwrap();
    world.at(node).unwrap().shard.log_mut(&partition()).unwrap().forget_checks();
    assert!(read(&mut world) == intact);

    world.plan.wrong_hints.clear();
    assert!(read(&mut world) != intact);
}

#[test]
fn log_that_a_start_has_cut_is_judged_only_after_the_registration() {
    let mut world = World::running(calm());
    let node = world.follower();
    world.kill(node);
    let segments = segments_in(&world.nodes[node].volume.folder(&partition()));
    for (_, path) in segments.iter().rev().take(2) {
        fs::write(path, []).unwrap();
    }
    world.start(node);

    for (epoch, alarm) in [(BrokerEpoch::NONE, None), (BrokerEpoch(1), Some("InSyncHasAll"))] {
        world.at(node).unwrap().epoch = epoch;
        world.see_controller_write(&world.state());
        assert_eq!(world.alarm(), alarm);
    }
}

#[test]
fn only_the_leader_may_hand_over_in_a_session_without_a_registration() {
    for (is_leader, alarm) in [(true, None), (false, Some("WritesAreFenced"))] {
        let mut world = World::running(calm());
        let node = if is_leader { world.leader() } else { world.follower() };
        let former = world.nodes[node].registered_by;
        let session = |world: &World| world.nodes[node].stored_session.as_ref().map(|new| new.id);
        let mut next = world.state();
        world.kill(node);
        world.start(node);
        let states = world.facts.states.clone();
        world.run_until("a new session", |world| session(world) != former);
        assert_ne!(world.nodes[node].registered_by, session(&world));

        // The checks see the handover in place of the controller's reaction to the restart.
        world.facts.states = states;
        next.isr.retain(|id| *id != next.leader);
        (next.leader, next.leader_epoch) = (next.isr[0], LeaderEpoch(next.leader_epoch.get() + 1));
        world.see_write(session(&world).unwrap(), &next);
        assert_eq!(world.alarm(), alarm);
    }
}
