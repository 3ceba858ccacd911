//! Random sequences of days on the model, with interruptions at any step. `TEST_SEED=N` repeats one.

use super::model::{MACHINE_COUNT, Pi, RETENTION, World};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Goal, Options, Part, Runs, SERVICES};
use crate::plan::security::Stage;
use crate::plan::{Step, plan};

struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// `TEST_PLAN_SEEDS=N` tries more seeds.
fn each_seed(default_count: u64, test: impl Fn(&mut Dice)) {
    let read = |name| std::env::var(name).ok().map(|number| number.parse::<u64>().unwrap());
    for seed in read("TEST_SEED")
        .map_or(1..=read("TEST_PLAN_SEEDS").unwrap_or(default_count), |seed| seed..=seed)
    {
        println!("TEST_SEED={seed}");
        test(&mut Dice(seed));
    }
}

/// Lets something happen, and returns the command that the manual has for it.
fn begin_day(world: &mut World, dice: &mut Dice) -> Options {
    let (count, mut options) = (world.named.len(), Options::default());
    let at = dice.below(count);
    let n = world.named[at].0;
    let is_secure = world.pis[n].stage(Kafka) == Stage::Closed;
    let spare = Vec::from_iter(
        (0..MACHINE_COUNT)
            .filter(|m| !world.named.contains(&(*m, Part::Stays)))
            .map(|m| (m, Part::Joins)),
    );
    match dice.below(16) {
        0 if count > 1 => world.replace_card(n),
        1 | 2 if count < 6 => world.named.extend(spare.into_iter().take(if count == 1 {
            2
        } else {
            1 + dice.below(2)
        })),
        3 | 4 if count > 1 => {
            world.named.remove(at);
            world
                .named
                .extend(spare.into_iter().take(usize::from(count == 3)).chain([(n, Part::Leaves)]));
            if dice.below(2) == 0 {
                world.replace_card(n);
                world.pis[n].machine.is_unreachable = true;
            }
        }
        5 => {
            world.pis.iter_mut().for_each(|pi| pi.issuer.clear());
            options.is_secure = true;
        }
        6 if is_secure => {
            world.authority = format!("<{}>", dice.0);
            (options.is_secure, options.adds_authority, options.drops_authority) =
                (true, true, true);
        }
        7 if is_secure => options.removed_client = Some("importer".into()),
        8 if count > 1 => {
            let right =
                world.facts(n).kafka.settings.get("advertised.listeners").unwrap().to_owned();
            world.write(n, Kafka, "advertised.listeners", &right.replace("pi", "typo"));
            world.start(n, Kafka, Runs::Unit);
            world.write(n, Kafka, "advertised.listeners", &right);
        }
        9 => options.goal = [Goal::Uninstall, Goal::BackToApache][dice.below(2)],
        10 => {
            options = world.back_up();
            world.lose_all_cards();
            world.named.rotate_left(at);
        }
        11 | 12 => {
            for key in ["num.partitions", "maxClientCnxns"] {
                let value = dice.below(3);
                options.changes.insert(key.into(), (value > 0).then(|| value.to_string()));
            }
        }
        13 if count > 1 => {
            world.clone_card(world.named[(at + 1) % count].0, n);
            options.resets_clones = true;
        }
        _ => world.version += 1,
    }
    world.catch_up();
    options
}

/// Repeats the command until it ends. Between the runs, time may pass and servers may stop.
fn finish_day(world: &mut World, options: &Options, dice: &mut Dice) {
    for max_steps in [dice.below(12), dice.below(25), dice.below(50), usize::MAX] {
        world.done.clear();
        match world.run(options, max_steps) {
            Ok(true) => return,
            Ok(false) => {}
            Err(problems) => {
                panic!("{problems:?} for {options:?} on {:?} after {:?}", world.named, world.done)
            }
        }
        for _ in 0..[0, 0, 1, 30][dice.below(4)] {
            world.stop(dice.below(MACHINE_COUNT), SERVICES[dice.below(2)]);
        }
        if dice.below(3) != 0 {
            world.catch_up();
        }
    }
}

fn assert_fulfilled(world: &mut World, options: &Options) {
    if let Some(&(n, Part::Leaves)) = world.named.last() {
        assert!(!world.pis[n].runs(Kafka) && !world.pis[n].runs(ZooKeeper));
        world.pis[n] = Pi::new(n);
        world.named.pop();
    }
    let count = world.named.len();
    for (n, part) in &mut world.named {
        *part = Part::Stays;
        let pi = &world.pis[*n];
        for (key, value) in &options.changes {
            let found = Vec::from_iter(pi.started.iter().filter_map(|settings| settings.get(key)));
            assert_eq!(found, value.as_deref().as_slice());
        }
        assert_eq!(pi.voters().len(), (count - 1) | 1);
        assert_eq!(pi.machine.installed, Some(world.version.to_string()));
        assert_eq!(pi.started[1].get("zookeeper.connect").unwrap().split(',').count(), count);
        assert!(count == 1 || pi.started[1].has("min.insync.replicas", "2"));
        assert!(
            world.cluster.partitions_on(pi.machine.facts.broker_id().unwrap()).next().is_some()
        );
        assert!(
            !options.is_secure
                || (pi.stage(Kafka) == Stage::Closed
                    && pi.machine.facts.kafka.trusts == world.authority)
        );
    }
    assert!(world.cluster.partitions.iter().all(|one| one.in_sync.len() == count.min(3)));
    let again = plan(&world.machines(), &Options::default()).unwrap().steps;
    assert!(again.iter().all(|(_, step)| matches!(step, Step::Wait(..))), "{again:?}");
}

#[test]
fn interrupted_days_keep_the_rules_and_end_in_the_wish() {
    each_seed(5, |dice| {
        let mut world = World::empty([1, 3, 3, 4][dice.below(4)]);
        (0..world.named.len()).for_each(|n| world.write(n, Kafka, RETENTION, "-1"));
        finish_day(
            &mut world,
            &Options { is_secure: dice.below(2) == 0, ..Options::default() },
            dice,
        );
        world.create_topic();
        for _ in 0..8 {
            let options = begin_day(&mut world, dice);
            finish_day(&mut world, &options, dice);
            if options.goal != Goal::Run {
                let runs = (options.goal == Goal::BackToApache).then_some(Runs::Apache);
                assert!(
                    world
                        .machines()
                        .iter()
                        .all(|one| one.installed.is_none() && one.facts.kafka.runs == runs)
                );
                finish_day(&mut world, &Options::default(), dice);
            }
            assert_fulfilled(&mut world, &options);
        }
    });
}

/// The user abandons a day, cards fail, and the next command names any machines. It may fail, but must keep the rules.
#[test]
fn any_command_in_any_state_keeps_the_rules() {
    each_seed(25, |dice| {
        let mut world = World::running([1, 3, 4, 5][dice.below(4)], dice.below(2) == 0);
        let options = begin_day(&mut world, dice);
        let _ = world.run(&options, dice.below(40));
        for _ in 0..3 {
            let (n, at) = (dice.below(MACHINE_COUNT), dice.below(world.named.len()));
            let part = [Part::Stays, Part::Joins][dice.below(2)];
            match dice.below(5) {
                0 if n != world.named[0].0 => world.replace_card(n),
                1 if at > 0 => world.named.truncate(at),
                2 if at > 0 && !world.pis[world.named[at].0].machine.is_unreachable => {
                    world.named[at].1 = part
                }
                3 if world.named.iter().all(|(m, _)| *m != n)
                    && !world.pis[n].machine.is_unreachable =>
                {
                    world.named.push((n, part))
                }
                _ => world.stop(n, SERVICES[dice.below(2)]),
            }
            world.catch_up();
            let known_clusters = vec![world.pis.iter().map(|pi| pi.machine.name.clone()).collect()];
            let _ = world.run(
                &Options { is_secure: dice.below(2) == 0, known_clusters, ..Options::default() },
                dice.below(60),
            );
        }
    });
}
