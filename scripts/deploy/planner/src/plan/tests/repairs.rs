//! Stops of brokers next to a broker with damage.

use proto_status::findings::damage::{DirStatus, Range, RangeState};

use super::model::World;
use super::{Event, Step, plan};
use crate::facts::Service::Kafka;
use crate::facts::{Goal, Options, Part};
use crate::health::Repairs;

/// The machine of ZooKeeper's leader, which has the last turn.
const DAMAGED: usize = 2;

const COMMANDS: [(&str, Event); 8] = [
    ("an upgrade", |world, _| world.version += 1),
    ("an edited file", |world, _| world.write(0, Kafka, "num.io.threads", "4")),
    ("a corrected address", |world, _| {
        world.write(0, Kafka, "advertised.listeners", "SSL://pi0:9094");
        world.cluster.partitions[0].in_sync = vec![1];
    }),
    ("a removed client", |_, options| options.removed_client = Some("guest".into())),
    ("a new authority", |world, options| {
        world.authority = "<new>".into();
        (options.is_secure, options.adds_authority) = (true, true);
    }),
    ("a new machine", |world, _| world.named.push((3, Part::Joins))),
    ("the way back", |_, options| options.goal = Goal::BackToApache),
    ("the removal", |_, options| options.goal = Goal::Uninstall),
];

fn damage(state: RangeState) -> Repairs {
    let range = Range {
        topic: "orders".into(),
        partition: 0,
        first_offset: 5,
        last_offset: 9,
        reason: "a batch has a wrong checksum".into(),
        state,
    };
    Repairs::Answered(vec![DirStatus { ranges: vec![range], ..DirStatus::default() }])
}

fn prepare(command: Event, repairs: &Repairs) -> (World, Options) {
    let (mut world, mut options) = (World::running(3, true), Options::default());
    command(&mut world, &mut options);
    world.facts(DAMAGED).repairs = repairs.clone();
    options.authority.clone_from(&world.authority);
    (world, options)
}

#[test]
fn no_command_stops_the_source_of_a_repair() {
    for repairs in [damage(RangeState::Pending), Repairs::Silent("it hangs".into())] {
        for (name, command) in COMMANDS {
            let (mut world, options) = prepare(command, &repairs);
            let result = world.run(&options, usize::MAX);
            if options.goal == Goal::Uninstall && matches!(repairs, Repairs::Silent(_)) {
                assert_eq!(result, Ok(true));
                continue;
            }

            assert!(result.unwrap_err()[0].contains("may need the replica of broker 1"), "{name}");
            let stops_broker = |step: &Step| match step {
                Step::Restart(services) => services.contains(&Kafka),
                _ => *step == Step::Stop(Kafka),
            };
            assert!(!world.done.iter().any(|(_, step)| stops_broker(step)), "{name}");
        }
    }
}

#[test]
fn plan_names_what_no_wait_would_end() {
    let mut stalled = DirStatus::default();
    stalled.add_open_work(Some("orders-0".into()));
    for (repairs, expected) in [
        (Repairs::Answered(vec![stalled]), "pi2: Broker 3 has to copy orders-0 again"),
        (damage(RangeState::Lost), "pi2: Broker 3 cannot serve offsets 5 to 9 of orders-0"),
        (damage(RangeState::WaitsForRoom), "waits for disk space. This run does not wait"),
        (Repairs::Refused("its key has expired".into()), "cannot wait for that: its key"),
        (Repairs::NotAsked, "pi2: It is unknown whether the broker repairs a log"),
    ] {
        for (name, command) in COMMANDS {
            let (mut world, options) = prepare(command, &repairs);
            let notes = plan(&world.machines(), &options).unwrap().notes.concat();
            assert!(notes.contains(expected), "{name}: {notes}");
            assert_eq!(world.run(&options, usize::MAX), Ok(true), "{name}");
        }
    }
}
