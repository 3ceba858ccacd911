//! Who can reach a cluster: the default of a new one, `--open`, and the protection of Kafka's znodes.

use super::model::{RETENTION, World};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Options, Part, SERVICES};
use crate::plan::security::Stage;
use crate::plan::{Step, plan};
use crate::settings::PROTECTED_ROOTS_KEY;

fn command(option: &str) -> Options {
    Options {
        is_open: option == "--open",
        is_secure: option == "--secure",
        knows_safe_defaults: true,
        ..Options::default()
    }
}

fn blank_world() -> World {
    let mut world = World::empty(3);
    (0..3).for_each(|n| world.write(n, Kafka, RETENTION, "-1"));
    world
}

fn finish(world: &mut World, option: &str) {
    assert_eq!(world.run(&command(option), usize::MAX), Ok(true));
}

#[track_caller]
fn assert_access(world: &World, stage: Stage, roots: Option<&str>) {
    for (n, _) in &world.named {
        let pi = &world.pis[*n];
        assert_eq!(SERVICES.map(|service| pi.stage(service)), [stage; 2]);
        assert_eq!(pi.started[0].get(PROTECTED_ROOTS_KEY), roots);
    }
}

#[test]
fn interrupted_founding_ends_secured_unless_the_user_has_chosen() {
    for max_steps in 0..30 {
        let mut world = blank_world();
        world.run(&command(""), max_steps).unwrap();

        let mut opened = world.clone();
        match opened.run(&command("--open"), usize::MAX) {
            Ok(_) => assert_access(&opened, Stage::Plain, None),
            Err(problems) => assert!(problems.concat().contains("Leave out --open")),
        }

        finish(&mut world, "");
        assert_access(&world, Stage::Closed, Some("/"));

        // An open cluster exists from its first znode on.
        let mut world = blank_world();
        world.run(&command("--open"), max_steps).unwrap();
        let exists = world.machines().iter().any(|one| one.facts.zookeeper.data.is_some());
        finish(&mut world, "");
        if exists {
            assert_access(&world, Stage::Plain, None);
        } else {
            assert_access(&world, Stage::Closed, Some("/"));
        }
    }
}

#[test]
fn open_cluster_stays_open() {
    let mut world = blank_world();
    finish(&mut world, "--open");
    world.create_topic();
    for option in ["--open", ""] {
        world.replace_card(1);
        finish(&mut world, option);
        assert_access(&world, Stage::Plain, None);
    }

    world.named.push((3, Part::Joins));
    finish(&mut world, "");
    assert_access(&world, Stage::Plain, None);

    let mut world = World::running(3, false);
    let restore = Options { knows_safe_defaults: true, ..world.back_up() };
    world.lose_all_cards();
    world.run(&restore, usize::MAX).unwrap();
    assert_access(&world, Stage::Plain, None);
}

#[test]
fn open_cluster_that_is_rebuilt_with_its_files_stays_open() {
    let mut machines = blank_world().machines();
    let makes_keys = |machines: &[_], options| {
        let steps = plan(machines, &options).unwrap().steps;
        steps.iter().any(|(_, step)| matches!(step, Step::CopyKeys(_)))
    };
    assert!(makes_keys(&machines, command("")));

    machines[0].facts.kafka.was_started = true;
    assert!(!makes_keys(&machines, command("")));
    assert!(makes_keys(&machines, command("--secure")));
    assert!(makes_keys(&machines, Options { is_new_cluster: true, ..command("") }));
}

#[test]
fn own_listeners_of_a_new_cluster_need_a_choice() {
    let mut world = blank_world();
    world.write(0, Kafka, "listeners", "PLAINTEXT://:9092,OTHER://:9094");

    let problems = plan(&world.machines(), &command("")).unwrap_err().concat();
    assert!(problems.contains("with --open"), "{problems}");
    assert!(plan(&world.machines(), &command("--open")).is_ok());
}

#[test]
fn brokers_chroot_is_protected_also_on_a_new_card() {
    let mut world = blank_world();
    (0..3).for_each(|n| world.write(n, Kafka, "zookeeper.connect", "pi0:2181/own"));
    let mut founded = world.clone();
    finish(&mut founded, "");
    assert_access(&founded, Stage::Closed, Some("/own"));

    finish(&mut world, "--open");
    finish(&mut world, "--secure");
    world.replace_card(1);
    finish(&mut world, "");
    assert_access(&world, Stage::Closed, Some("/own"));
}

#[test]
fn secured_cluster_is_protected_by_its_next_run_with_secure() {
    let mut world = World::running(3, true);
    (0..3).for_each(|n| world.write(n, ZooKeeper, PROTECTED_ROOTS_KEY, "/other"));
    finish(&mut world, "");
    assert_access(&world, Stage::Closed, Some("/other"));

    let mut anonymous = world.clone();
    anonymous.write(2, Kafka, "zookeeper.ssl.client.enable", "false");
    finish(&mut anonymous, "--secure");
    assert_access(&anonymous, Stage::Closed, Some("/other"));

    finish(&mut world, "--secure");
    assert_access(&world, Stage::Closed, Some("/other,/"));
    assert_eq!(world.done.iter().filter(|(_, step)| *step == Step::CloseFolders).count(), 3);
}
