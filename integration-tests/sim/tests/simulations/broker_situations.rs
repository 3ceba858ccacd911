//! Plans that aim at one situation of the brokers, which random plans meet only rarely.

use sim::Coverage;
use sim::brokers::plan::{MS, SECOND};
use sim::brokers::slow::{Delays, Hardware};
use sim::brokers::{Plan, Scenario, World};

/// Runs the first seeds of a plan, and requires that this event occurs in them.
fn exercise(seeds: u64, event: &str, plan: impl Fn(u64) -> Plan) {
    let mut coverage = Coverage::default();
    for seed in 0..seeds {
        let mut world = World::new(plan(seed));
        world.run().unwrap_or_else(|failure| panic!("{failure}"));
        coverage.add(&world.coverage);
    }
    assert!(coverage.happened.contains_key(event), "{event}: {coverage}");
}

/// Registrations and renewals wait for several of these syncs, which takes longer than a lease.
#[test]
fn slowest_syncs_of_zookeeper_refuse_no_request() {
    exercise(8, "request waited for a lease", |seed| {
        let plan = Plan::calm(seed).with_slow_hardware();
        let slowest = |drawn| Hardware { zookeeper_sync: 5 * SECOND, ..drawn };
        Plan { hardware: plan.hardware.map(slowest), ..plan }
    });
}

/// Kills, fetches and the next controller's requests arrive between the steps of a broker that takes its roles.
#[test]
fn faults_during_changes_of_roles_break_nothing() {
    let scenario = Scenario::find("KIP-101").expect("a scenario of this name");
    exercise(2, "change of roles took time", |seed| Plan {
        delays: Some(Delays { role_step: 60 * MS, sync: 5 * MS }),
        ..scenario.plan(seed)
    });
}
