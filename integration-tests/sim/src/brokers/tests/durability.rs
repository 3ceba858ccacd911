//! Tests of the checks for `log.flush.before.ack`, and of the disks that they rely on.

use std::fs;

use super::{data, small};
use crate::brokers::accident_plan::{Accident, AccidentKind, Outage};
use crate::brokers::accidents::Stage;
use crate::brokers::faults::Kind;
use crate::brokers::plan::{MS, Plan, SECOND};
use crate::brokers::slow::Delays;
use crate::brokers::world::{World, id_of};

/// Returns a plan with slow syncs and without faults. Its own accident comes later than the end of any test.
fn synced() -> Plan {
    let delays = Some(Delays { role_step: MS, sync: 100 * MS });
    let mut plan = Plan { delays, max_lag_ms: 800, ..small(0).with_syncs_before_ack() };
    plan.limits.replica_fetch_max_bytes = 1 << 20;
    plan.add_accident(Accident::new(AccidentKind::PowerLoss, 100 * SECOND, 0, Outage::Blackout));
    plan
}

impl World {
    fn begin_accident_now(&mut self, kind: AccidentKind, node: usize, outage: Outage) {
        self.accidents.pending += 1;
        self.run_stage(Accident::new(kind, self.now, node, outage), Stage::Begin);
    }

    fn size_of_log(&self, node: usize) -> u64 {
        self.segments(node).iter().map(|(_, path)| path.metadata().unwrap().len()).sum()
    }
}

#[test]
fn power_cut_takes_what_a_killed_follower_has_not_synced() {
    let mut world = World::started(synced(), 3 * SECOND);
    let follower = 1;
    assert_ne!(world.facts.states[&data()].leader, id_of(follower).get());
    world.run_until("unsynced records on a follower", |world| {
        let end = world.at(follower).unwrap().shard.offsets()[&data()].log_end;
        world.synced_end(follower, &data()) < end
    });

    let written = world.size_of_log(follower);
    world.begin_fault(Kind::Kill, follower, 10 * SECOND);
    assert_eq!(world.size_of_log(follower), written);
    world.begin_fault(Kind::Blackout, follower, SECOND);
    assert!(world.size_of_log(follower) < written);
}

#[test]
fn cut_that_takes_synced_records_is_noticed() {
    for (loses_synced, alarm) in [(false, None), (true, Some("CommittedSurvivesCuts"))] {
        let mut world = World::started(synced(), 3 * SECOND);
        world.begin_accident_now(AccidentKind::PowerLoss, 0, Outage::Blackout);
        if loses_synced {
            for node in 0..world.nodes.len() {
                world.segments(node).iter().for_each(|(_, path)| fs::write(path, []).unwrap());
            }
        }

        let epoch = world.facts.states[&data()].leader_epoch;
        world.run_until("the next leader", |world| {
            let is_elected = world.facts.states[&data()].leader_epoch > epoch
                && !world.facts.accidents.elections.contains_key(&data());
            is_elected && world.coverage.checks.contains_key("CommittedSurvivesCuts")
                || world.failure.is_some()
        });
        assert_eq!(world.failure.map(|failure| failure.property), alarm);
    }
}

#[test]
fn promise_ends_with_the_card_of_the_last_replica_in_sync() {
    for (killed, is_durable) in [(&[1][..], true), (&[1, 2], false)] {
        let mut world = World::started(synced(), 3 * SECOND);
        killed.iter().for_each(|node| world.begin_fault(Kind::Kill, *node, 30 * SECOND));
        world.run_until("smaller ISRs", |world| {
            world.facts.states.values().all(|state| state.isr.len() == 3 - killed.len())
        });

        world.begin_accident_now(AccidentKind::EmptyDisk, 0, Outage::Blackout);
        assert_eq!(world.facts.is_durable, is_durable);
    }
}
