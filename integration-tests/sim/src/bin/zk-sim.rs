//! Runs ensembles in the deterministic world, seed after seed, and prints what was exercised:
//! `integration_tests::sim::program` has its arguments.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;

use sim::ensemble::{Plan, SCENARIOS, Scenario, World, coverage};
use sim::program::{self, Run, Simulator};
use sim::{Coverage, Failure};

struct Ensembles;

impl Simulator for Ensembles {
    const NAME: &'static str = "zk-sim";
    const ABOUT: &'static str = "Simulates ZooKeeper ensembles with faults";
    const SCENARIOS: &'static [Scenario] = SCENARIOS;
    type Plan = Plan;
    type Scenario = Scenario;

    fn name(scenario: &Scenario) -> &'static str {
        scenario.name
    }

    fn is_about(scenario: &Scenario, issue: &str) -> bool {
        scenario.issues.iter().any(|n| n.to_string() == issue)
    }

    fn plan(seed: u64, scenario: Option<&Scenario>) -> Plan {
        scenario.map_or_else(|| Plan::random(seed), |scenario| scenario.plan(seed))
    }

    fn plan_with_accidents(seed: u64) -> Plan {
        Plan::with_accidents(seed)
    }

    fn run(plan: Plan, trace: bool) -> Run {
        let seed = plan.seed;
        let mut world = World::new(plan);
        world.trace = trace;
        // An assertion of the server fails this seed alone, so that the seed is printed.
        let result = catch_unwind(AssertUnwindSafe(|| world.run())).unwrap_or_else(|_| {
            Err(Failure {
                seed,
                at_us: world.now(),
                property: "NoPanic",
                what: "see the message above".to_owned(),
            })
        });
        let fingerprint = world.fingerprint();
        Run { coverage: world.coverage, fingerprint, result }
    }

    fn has_happened(scenario: &Scenario, coverage: &Coverage) -> bool {
        scenario.has_happened(coverage)
    }

    fn all() -> Coverage {
        coverage::all()
    }
}

fn main() -> ExitCode {
    program::main::<Ensembles>()
}
