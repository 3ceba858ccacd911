//! Backups, restores, changes of settings and cloned cards.

use std::assert_matches;

use super::model::World;
use super::{Event, run_after};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Facts, Goal, Options, Part};
use crate::plan::{Step, plan, summary};

fn set(options: &mut Options, key: &str, value: &str) {
    options.changes.insert(key.into(), Some(value.into()));
}

/// Runs a restore up to the first step of a kind.
fn restore_until(world: &mut World, is_last: fn(&Step) -> bool) -> Options {
    let options = world.back_up();
    world.lose_all_cards();

    let mut whole = world.clone();
    whole.run(&options, usize::MAX).unwrap();
    let count = whole.done.iter().position(|(_, step)| is_last(step)).unwrap();
    world.run(&options, count + 1).unwrap();
    world.done.clear();
    options
}

const REFUSALS: &[(&str, Event)] = &[
    ("did you mean log.retention.hours", |_, options| set(options, "log.retention.hour", "1")),
    ("is a setting of a topic", |_, options| set(options, "retention.ms", "1")),
    ("broker.id concerns the identity", |_, options| set(options, "broker.id", "1")),
    ("dataDir concerns the identity", |_, options| set(options, "zookeeper:dataDir", "/srv")),
    ("metrics.http.host concerns", |_, options| set(options, "metrics.http.host", "10.0.0.1")),
    ("ssl.client.auth belongs to --secure", |_, options| set(options, "ssl.client.auth", "none")),
    ("belongs to --secure", |_, options| set(options, "listener.name.ssl.ssl.client.auth", "none")),
    ("belongs to --secure", |_, options| set(options, "zookeeper:ssl.clientAuth", "none")),
    ("belongs to --secure", |_, options| set(options, "allow.everyone.if.no.acl.found", "true")),
    ("would refuse each other", |_, options| set(options, "super.users", "User:CN=me")),
    ("needs 4 brokers", |_, options| set(options, "min.insync.replicas", "4")),
    ("Add --unset log.retention.ms", |world, options| {
        world.write(1, Kafka, "log.retention.ms", "5");
        set(options, "log.retention.hours", "1");
    }),
    ("ssl.protocol is for a secured cluster", |world, options| {
        *world = World::running(3, false);
        set(options, "ssl.protocol", "TLSv1.3");
    }),
    ("not all machines are set up", |world, options| {
        world.replace_card(1);
        set(options, "num.partitions", "2");
    }),
    ("its servers are not set up", |world, options| {
        world.replace_card(1);
        options.goal = Goal::Backup;
    }),
    ("Add User:CN=client to super.users", |world, options| {
        world.write(1, Kafka, "super.users", "User:CN=pi1");
        options.goal = Goal::Backup;
    }),
    ("does not have the keys", |world, options| {
        world.authority = "<other>".into();
        options.goal = Goal::Backup;
    }),
    ("backup of another cluster", |world, options| {
        options.saved = world.back_up().saved;
        world.facts(0).cluster_id = Some("other".into());
        options.goal = Goal::Backup;
    }),
    ("pi0: it has data", |world, options| *options = world.back_up()),
    ("pi2: it has data", |world, options| {
        *options = world.back_up();
        world.lose_all_cards();
        world.facts(2).kafka.default_data = Some("orders-0".into());
    }),
    ("the backup is of the machines pi0 pi1 pi2", |world, options| {
        *options = world.back_up();
        world.named = vec![(3, Part::Stays)];
    }),
    ("another authority than the backup", |world, options| {
        *options = world.back_up();
        world.lose_all_cards();
        world.authority = "<other>".into();
    }),
    ("Repeat the command with --restore", |world, _| {
        restore_until(world, |step| matches!(step, Step::RestoreRecords(_)));
    }),
    // The part on the machine is of another backup.
    ("pi0: it has data", |world, options| {
        *options = restore_until(world, |step| matches!(step, Step::RestoreRecords(_)));
        options.restored_id = Some("other".into());
    }),
    // Clients may have written to the other machines.
    ("to replace a card, run this without --restore", |world, options| {
        *options = restore_until(world, |step| *step == Step::Start(Kafka));
        world.replace_card(1);
    }),
    ("pi0: it has a copy of the files of pi2", |world, _| world.clone_card(2, 0)),
    ("pi0: it has a copy of the files of pi2", |world, _| {
        let own = world.facts(0).clone();
        world.clone_card(2, 0);
        world.facts(0).kafka.settings = own.kafka.settings;
        world.facts(0).zookeeper.stored_id = own.zookeeper.stored_id;
    }),
    // Only the file is a copy, so the records must stay.
    ("write broker.id=1", |world, options| {
        world.facts(0).kafka.settings = world.facts(2).kafka.settings.clone();
        options.resets_clones = true;
    }),
    ("would outvote pi2", |world, options| {
        (0..2).for_each(|n| world.clone_card(2, n));
        options.resets_clones = true;
    }),
];

#[test]
fn unsafe_commands_are_refused_before_any_step() {
    run_after(REFUSALS, |sentence, world, result| {
        let problems = result.expect_err(sentence).join("\n");
        assert!(problems.contains(sentence) && world.done.is_empty(), "{sentence}: {problems}");
    });
}

#[test]
fn restore_continues_after_each_step_with_the_former_ids() {
    let mut lost = World::running(3, true);
    let before = lost.pis.clone();
    let options = lost.back_up();
    lost.lose_all_cards();
    lost.named.reverse();

    for max_steps in 0.. {
        let mut world = lost.clone();
        if world.run(&options, max_steps).unwrap() {
            break;
        }
        world.run(&options, usize::MAX).unwrap();
        for (pi, former) in world.pis.iter().zip(&before) {
            assert_eq!(pi.started, former.started);
            assert_eq!(pi.machine.facts, former.machine.facts);
        }
    }
}

#[test]
fn restore_applies_settings_before_the_first_start() {
    let mut world = World::running(3, false);
    let mut options = world.back_up();
    world.lose_all_cards();
    set(&mut options, "log.retention.ms", "-1");

    world.run(&options, usize::MAX).unwrap();
    assert!(!world.done.iter().any(|(_, step)| matches!(step, Step::Restart(_))));
    assert!(
        world.pis[..3].iter().all(|pi| pi.started[Kafka as usize].has("log.retention.ms", "-1"))
    );
}

#[test]
fn backup_without_one_machine_restores_all() {
    for (dead, has_earlier_run) in [(0, true), (0, false), (2, true), (2, false)] {
        let mut world = World::running(3, true);
        let mut restore = world.back_up();
        let mut machines = world.machines();
        machines[dead].is_unreachable = true;
        machines[dead].facts = Facts::default();

        let saved = if has_earlier_run { restore.saved.take() } else { None };
        let authority = world.authority.clone();
        let options = Options { goal: Goal::Backup, saved, authority, ..Options::default() };
        let steps = plan(&machines, &options).unwrap().steps;
        assert_eq!(steps.contains(&(dead, Step::ReuseFiles)), has_earlier_run);
        assert!(
            !steps.contains(&(dead, Step::SaveFiles)) && !steps.contains(&(dead, Step::SaveZnodes))
        );

        let Step::BeginBackup(saved) = &steps[1].1 else { panic!("{steps:?}") };
        restore.saved = Some(saved.clone());
        set(&mut restore, "log.retention.ms", "-1");
        world.lose_all_cards();
        world.run(&restore, usize::MAX).unwrap();
        assert_eq!(world.facts(dead).kafka.stored_id, Some(dead as i64 + 1));
        assert!(world.pis[dead].started[Kafka as usize].has("log.retention.ms", "-1"));
    }
}

#[test]
fn generated_broker_id_is_restored() {
    let mut world = World::running(3, false);
    world.facts(1).kafka.settings.remove("broker.id");
    let options = world.back_up();
    world.lose_all_cards();

    world.run(&options, usize::MAX).unwrap();
    assert_eq!(world.facts(1).broker_id(), Some(2));
}

#[test]
fn each_key_is_checked_everywhere_and_reaches_its_server() {
    let mut world = World::running(3, true);
    let mut options = Options::default();
    set(&mut options, "maxClientCnxns", "7");
    set(&mut options, "zookeeper:ssl.protocol", "TLSv1.3");

    let machines = world.machines();
    let planned = plan(&machines, &options).unwrap();
    assert_eq!(Vec::from_iter(planned.checks.iter().map(|(n, _)| *n)), [0, 1, 2]);
    assert_eq!(
        summary::summarize(&planned, &machines),
        ["pi0, pi1, pi2: write the settings, restart zookeeper"]
    );

    world.run(&options, usize::MAX).unwrap();
    assert!(
        world.pis[..3]
            .iter()
            .all(|pi| pi.started[ZooKeeper as usize].has("ssl.protocol", "TLSv1.3"))
    );
}

#[test]
fn server_that_a_setting_has_stopped_starts_without_it() {
    let mut world = World::running(3, false);
    world.write(1, Kafka, "metrics.http.port", "22");
    world.stop(1, Kafka);

    let changes = [("metrics.http.port".into(), None)].into();
    world.run(&Options { changes, ..Options::default() }, usize::MAX).unwrap();
    let own_steps =
        Vec::from_iter(world.done.iter().filter(|(n, _)| *n == 1).map(|(_, step)| step));
    assert_matches!(own_steps[..], [Step::Configure(_), Step::Start(Kafka)], "{own_steps:?}");
}

#[test]
fn admin_server_can_be_closed_as_the_doctor_advises() {
    let mut world = World::running(3, false);
    let mut options = Options::default();
    world.write(1, ZooKeeper, "admin.serverAddress", "0.0.0.0");
    set(&mut options, "zookeeper:admin.serverAddress", "127.0.0.1");

    world.run(&options, usize::MAX).unwrap();
    assert!(world.pis[1].started[ZooKeeper as usize].has("admin.serverAddress", "127.0.0.1"));
}
