//! Each test leads a world into one situation, step by step. Most show that a simulated disk, client or fault acts as a real one.
#![allow(clippy::unwrap_used, reason = "a test")]
#![allow(clippy::disallowed_methods, reason = "files of simulated brokers")]

mod durability;
mod false_alarms;

use std::assert_matches;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use broker_cluster::lease::Lease;
use broker_common::names::TopicPartition;
use harness::rng::Rng;
use proto_runtime::process::pause;

use super::clients::{Client, Role, Step};
use super::faults::Kind;
use super::groups::OFFSETS;
use super::net::{Party, Purpose};
use super::plan::{MIN_SESSION_MS, MS, Plan, SECOND, TOPIC};
use super::rot::{Rot, RotKind, segments_in};
use super::scenarios::aimed;
use super::slow::Hardware;
use super::world::{Event, World, id_of};

/// The simulated time after which a wait fails.
const LONGEST_WAIT: u64 = 60 * SECOND;

fn data() -> TopicPartition {
    TopicPartition::new(TOPIC, 0)
}

/// Returns a plan with one partition and a quick network.
fn small(seed: u64) -> Plan {
    Plan { partitions: 1, transactional: 0, delay: MS / 2, lease_ms: 0, ..Plan::calm(seed) }
}

impl World {
    /// Returns a world that has run for this time.
    fn started(plan: Plan, time: u64) -> Self {
        let mut world = Self::new(plan);
        world.run_for(time);
        world
    }

    fn run_for(&mut self, time: u64) {
        let end = self.now + time;
        self.run_until("the time to pass", |world| world.now >= end);
    }

    fn run_until(&mut self, what: &str, mut holds: impl FnMut(&mut Self) -> bool) {
        let deadline = self.now + LONGEST_WAIT;
        pause::set_simulated(true);
        while !holds(self) {
            assert!(self.now < deadline, "timed out waiting for {what}");
            assert!(self.step(), "the run has ended before {what}: {:?}", self.run());
        }
    }

    fn begin_fault(&mut self, kind: Kind, node: usize, lasts: u64) {
        self.handle(Event::Fault(aimed(kind, node as u64, lasts, &mut Rng::new(0))));
    }

    /// Returns a broker that is not the controller.
    fn plain_broker(&self) -> usize {
        (self.controller().unwrap() + 1) % self.nodes.len()
    }

    fn segments(&self, node: usize) -> Vec<(i64, PathBuf)> {
        segments_in(&self.nodes[node].volume.folder(&data()))
    }
}

#[test]
fn power_cut_takes_nothing_that_a_killed_broker_has_synced() {
    let plan = Plan { flushes: true, ..small(1) };
    assert!(plan.syncs_first());
    let mut world = World::started(plan, 4 * SECOND);
    world.run_until("synced records that no checkpoint shows", |world| {
        let node = &world.nodes[0];
        let offsets = node.process.as_ref().unwrap().shard.offsets();
        offsets.values().all(|log| log.recovery_point == log.log_end)
            && node.volume.checkpoints[&data()].recovery_point < offsets[&data()].log_end
    });
    let lives = world.nodes[0].lives;
    world.begin_fault(Kind::Kill, 0, 10 * MS);
    world.run_until("the restart", |world| world.nodes[0].lives > lives);

    world.cut_power(0);
    assert_eq!(world.torn, []);
}

#[test]
fn member_joins_again_before_it_asks_a_coordinator_for_offsets() {
    let commits = |client: &Client| matches!(client.role, Role::Member { step: Step::Commit, .. });
    let mut world = World::started(small(0), 0);
    world.run_until("a member that commits", |world| world.clients.iter().any(commits));

    let member = world.clients.iter().position(commits).unwrap();
    world.restart_session(member);
    assert_matches!(world.clients[member].role, Role::Member { step: Step::Join, .. });
}

#[test]
fn late_answer_to_a_former_run_does_not_count_as_a_handover() {
    let mut world = World::started(small(0), 4 * SECOND);
    let node = world.plain_broker();
    world.begin_fault(Kind::PauseController, 0, SECOND);
    world.begin_fault(Kind::Stop, node, 0);
    world.run_for(100 * MS);

    // The request has arrived, and the end of its connection comes much later.
    let is_for_stop = |party| matches!(party, Party::Broker { purpose: Purpose::Stop, .. });
    let (&conn, _) = world.conns.iter().find(|(_, conn)| is_for_stop(conn.client)).unwrap();
    world.stall(conn, world.now + 2 * SECOND);
    world.begin_fault(Kind::Kill, node, 10 * MS);

    // The controller wakes, and answers the request of the killed run.
    let end = world.now + 3 * SECOND;
    world.run_until("the answer", |world| {
        assert!(!world.facts.handed_over.contains(&id_of(node).get()));
        world.now >= end
    });
    assert!(world.is_registered(node));
}

#[test]
fn start_closes_the_session_that_a_stop_without_zookeeper_has_left() {
    let mut world = World::started(small(0).with_default_session(), 4 * SECOND);
    let node = world.plain_broker();
    let session = world.nodes[node].registered_by;
    world.begin_fault(Kind::CutFromZooKeeper, node, 3 * SECOND);
    world.begin_fault(Kind::Reset, node, 0);
    world.begin_fault(Kind::Stop, node, 0);
    world.run_until("the stop", |world| world.nodes[node].process.is_none());
    world.run_for(2 * SECOND);

    world.run_until("a new registration", |world| {
        world.is_registered(node) && world.nodes[node].registered_by != session
    });
    assert!(world.now < world.plan.session_timeout_ms() * MS, "the session has expired instead");
}

/// Returns a plan in which each sync of ZooKeeper takes 2.4 s.
fn with_slow_syncs(session_ms: Option<u64>) -> Plan {
    let hardware =
        Hardware { zookeeper_sync: 2400 * MS, broker_sync: MS, link_bytes_per_second: 1 << 30 };
    Plan {
        hardware: Some(hardware),
        session_ms,
        max_lag_ms: 30_000,
        heal_at: 2 * LONGEST_WAIT,
        end_at: 2 * LONGEST_WAIT,
        ..small(0)
    }
}

#[test]
fn requests_wait_for_a_lease_that_has_ended_during_a_slow_registration() {
    let mut world = World::started(with_slow_syncs(None), 4 * SECOND);
    let node = world.plain_broker();
    world.begin_fault(Kind::Kill, node, 10 * MS);
    world.run_until("a registration", |world| world.is_registered(node));
    let lease = world.at(node).unwrap().leadership.lease.clone();
    assert!(!lease.is_valid(), "the registration was not slow");

    world.run_until("a valid lease", |_| {
        assert!(lease.is_valid() || lease.is_renewal_late());
        lease.is_valid()
    });
}

#[test]
fn requests_wait_for_a_lease_that_slow_syncs_delay_for_two_periods() {
    let mut world = World::started(with_slow_syncs(Some(MIN_SESSION_MS)), 4 * SECOND);

    // A restart causes many writes, behind which the renewals wait.
    world.begin_fault(Kind::Kill, world.plain_broker(), 10 * MS);
    let is_very_late = |lease: &mut Lease, now_ms: u64| {
        let is_late = now_ms.saturating_sub(lease.valid_until_ms()) > 2 * MIN_SESSION_MS;
        assert!(lease.is_lost() || !is_late || lease.may_be_renewed(now_ms));
        is_late && !lease.is_lost()
    };
    world.run_until("a very late renewal", |world| {
        let mut processes = world.nodes.iter().filter_map(|node| node.process.as_ref());
        processes.any(|process| process.leadership.lease.with(is_very_late))
    });
}

#[test]
fn files_of_a_damaged_log_get_the_simulated_time() {
    let plan = Plan { retention_ms: Some(3_600_000), ..small(0) };
    let mut world = World::started(plan.with_rot(SECOND), 0);
    world.run_until("damage", |world| world.rotten.contains_key(&data()));

    // Retention takes the time of its file for a segment without a readable timestamp.
    world.run_until("an old file to get that time", |world| {
        let now = UNIX_EPOCH + Duration::from_millis(world.clock_ms(0) as u64);
        world.segments(0)[0].1.metadata().unwrap().modified().unwrap() <= now
    });
}

#[test]
fn damage_spares_one_replica_in_sync_of_a_compacted_log() {
    let plan = small(0).with_compaction();
    let absent = plan.sound_node();
    let mut world = World::started(plan, 8 * SECOND);
    world.begin_fault(Kind::Kill, absent, 10 * SECOND);
    world.run_until("a smaller ISR", |world| world.facts.states[&data()].isr.len() == 2);

    let contents = |world: &World, node| -> Vec<Vec<u8>> {
        world.segments(node).iter().map(|(_, path)| fs::read(path).unwrap()).collect()
    };
    let before: Vec<_> = (0..3).map(|node| contents(&world, node)).collect();
    for seed in 0..100 {
        world.rot(Rot { at: world.now, kind: RotKind::FlippedRecord, seed });
    }
    let damaged = (0..3).filter(|node| contents(&world, *node) != before[*node]);
    assert_eq!(damaged.count(), 1);
}

#[test]
fn scrub_returns_to_the_segment_that_was_active_in_its_last_passes() {
    let mut plan = Plan { heal_at: 4 * SECOND, ..small(0) };
    plan.limits.segment_bytes = 16 << 10;
    // This damage comes too late to happen, but it makes the brokers scrub.
    plan.rots.push(Rot { at: plan.heal_at + MS, kind: RotKind::FlippedRecord, seed: 0 });
    let mut world = World::started(plan, 4 * SECOND);
    world.rotten.insert(data(), Vec::new());
    let segments = world.segments(0);
    world.run_for(1500 * MS);
    assert_eq!(world.segments(0), segments, "the passes end before the segment does");

    world.run_until("a new segment", |world| world.segments(0).len() > segments.len());
    let index = segments.last().unwrap().1.with_extension("timeindex");
    let intact = fs::read(&index).unwrap();
    let mut damaged = intact.clone();
    damaged[0] ^= 1;
    fs::write(&index, damaged).unwrap();
    world.run_until("the repair", |_| fs::read(&index).is_ok_and(|bytes| bytes == intact));
}

#[test]
fn changes_of_a_consumer_group_outlast_the_run() {
    // The group writes its whole record only once in a minute, which the simulator does not shorten.
    let world = World::new(small(0).with_compaction().with_consumer_group());
    let config = world.log_config(&TopicPartition::new(OFFSETS, 0));
    assert!(config.compact);
    assert!(config.delete_retention_ms as u64 * MS > world.plan.end_at);
}
