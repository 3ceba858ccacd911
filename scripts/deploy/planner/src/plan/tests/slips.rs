//! The judgement of a change, its undoing, the folders of further clusters, and the notifiers.

use super::model::World;
use crate::facts::Service::Kafka;
use crate::facts::{Goal, Listener, Machine, Options, Part};
use crate::holdings::{Holdings, LogDir, PartitionLog, SegmentSummary, StoredSettings};
use crate::plan::new_files::{ABSENT_BROKERS_KEY, KEPT_TOPICS_KEY};
use crate::plan::{Step, needs_own_folder, plan};
use crate::script;
use crate::settings::Settings;

const DAY_MS: i64 = 86_400_000;
const ADDRESS: &str = "https://host.invalid/secret";

/// A key without a value is removed.
fn command(changes: &str) -> Options {
    let changes = changes.split_whitespace().map(|change| match change.split_once('=') {
        Some((key, value)) => (key.into(), Some(value.into())),
        None => (change.into(), None),
    });
    Options { changes: changes.collect(), knows_additions: true, ..Options::default() }
}

/// Returns three machines with 100 records of each of the last 20 days. `stored` is an entity and its line.
fn machines_with_records(stored: &str) -> Vec<Machine> {
    let mut settings = StoredSettings::default();
    if let Some((entity, line)) = stored.split_once(' ') {
        let all = if entity == "orders" { &mut settings.topics } else { &mut settings.brokers };
        all.insert(entity.into(), Settings::parse("", line.as_bytes()).unwrap());
    }

    let segments = (0..20).rev().map(|day| SegmentSummary {
        bytes: 1_000_000,
        records: 100,
        age_ms: day * DAY_MS + 1,
    });
    let log = PartitionLog { topic: "orders".into(), index: 0, segments: segments.collect() };
    let dir = LogDir { disk_bytes: 100_000_000, logs: vec![log], ..LogDir::default() };

    let mut machines = World::running(3, false).machines();
    for machine in &mut machines {
        machine.holdings =
            Holdings { stored: Some(settings.clone()), log_dirs: Some(vec![dir.clone()]) };
    }
    let holder = Listener { program: "nginx".into(), pid: 7, is_quickstart: false };
    machines[2].facts.taken_ports.insert(7000, holder);
    machines
}

#[test]
fn probable_slip_shows_its_amount_and_needs_consent() {
    for (stored, changes, amount) in [
        ("", "log.retention.ms=30", "2,000"),
        ("", "log.retention.ms=604800", "2,000"),
        ("", "log.retention.hours=0", "2,000"),
        ("", "log.retention.hours=30", "1,800"),
        ("", "log.retention.hours", "1,300"),
        ("", "log.retention.bytes=20", "2,000"),
        ("", "log.cleanup.policy=compact", "2,000"),
        ("", "log.dir.limit=8%", "1,200"),
        ("2 log.dir.limit.exempt.topics=other", "log.dir.limit=2MB", "1,800"),
    ] {
        let machines = machines_with_records(stored);
        let expected = format!("about {amount} of 2,000 records");
        let problems = plan(&machines, &command(changes)).expect_err(changes).concat();
        assert!(
            problems.contains(&expected) && problems.contains("--accept-loss"),
            "{changes}: {problems}"
        );

        let accepted = plan(&machines, &Options { accepts_loss: true, ..command(changes) });
        assert!(accepted.unwrap().notes.concat().contains(&expected), "{changes}");
    }
}

#[test]
fn tighter_limit_on_other_data_needs_consent_if_a_broker_has_such_data() {
    for (changes, needs_consent) in [
        ("deleted.topic.retention.ms=48", true),
        ("deleted.topic.retention.ms", true),
        ("deleted.topic.retention.ms=172800000", false),
        ("log.set.aside.bytes=5", true),
        ("log.set.aside.ms=14", true),
        ("log.dir.min.free.bytes=99000000000", true),
        ("offsets.retention.minutes=30", true),
        ("offsets.retention.minutes=99999", true),
    ] {
        let mut machines = machines_with_records("");
        assert!(plan(&machines, &command(changes)).is_ok(), "{changes}");

        let dir = &mut machines[1].holdings.log_dirs.as_mut().unwrap()[0];
        dir.has_deleted_topics = true;
        dir.has_cut_records = true;
        dir.logs[0].topic = "__consumer_offsets".into();
        assert_eq!(plan(&machines, &command(changes)).is_err(), needs_consent, "{changes}");
        assert!(plan(&machines, &Options { accepts_loss: true, ..command(changes) }).is_ok());
    }
}

#[test]
fn unknown_records_are_not_taken_for_none() {
    let mut machines = machines_with_records("");
    machines[1].holdings.log_dirs = None;
    assert!(plan(&machines, &command("log.retention.hours=999")).is_err());
    assert!(plan(&machines, &command("num.partitions=2")).is_ok());

    let mut machines = machines_with_records("");
    machines.iter_mut().for_each(|machine| machine.holdings.stored = None);
    assert!(plan(&machines, &command("log.retention.hours=999")).is_err());
}

#[test]
fn change_that_cannot_work_is_refused_in_spite_of_consent() {
    for (stored, changes, expected) in [
        ("", "message.max.bytes=10", "set message.max.bytes=10485760"),
        (
            "<default> num.io.threads=2",
            "num.io.threads=4",
            "--entity-default --delete-config num.io.threads",
        ),
        (
            "2 log.retention.ms=-1",
            "log.retention.hours=999",
            "--entity-name 2 --delete-config log.retention.ms",
        ),
        ("", "metrics.http.port=7000", "pi2: port 7000 is taken by nginx"),
        ("", "metricsProvider.className=PrometheusMetricsProvider", "taken by nginx"),
        ("", "metrics.http.port=8080", "taken by admin.serverPort"),
        ("", "metrics.http.port=80", "only root may open port 80"),
        ("", "admin.serverPort=9092", "taken by listeners"),
        ("", "admin.serverPort=2888", "taken by server.N"),
    ] {
        let options = Options { accepts_loss: true, ..command(changes) };
        let problems = plan(&machines_with_records(stored), &options).expect_err(changes).concat();
        assert!(problems.contains(expected), "{changes}: {problems}");
    }
}

#[test]
fn plausible_change_passes_with_a_note() {
    for (stored, changes, expected) in [
        ("", "log.retention.hours=360", "about 500 of 2,000"),
        ("orders retention.ms=-1", "log.retention.ms=30", "keep their own retention.ms: orders"),
        ("<default> log.dir.limit.exempt.topics=ord*", "log.dir.limit=2MB", "decides which"),
        ("<default> log.retention.ms=-1", "log.retention.ms=-1", "decides which"),
        ("<default> num.io.threads=2", "num.io.threads", "does not apply"),
    ] {
        let notes =
            plan(&machines_with_records(stored), &command(changes)).expect(changes).notes.concat();
        assert!(notes.contains(expected), "{changes}: {notes}");
    }
}

#[test]
fn each_restart_can_return_to_the_former_lines() {
    let mut world = World::running(3, false);
    world.run(&command("num.io.threads=4 compression.type=lz4"), usize::MAX).unwrap();

    let former = command("num.io.threads=8 compression.type").changes;
    let restarts =
        Vec::from_iter(world.done.windows(2).filter(|two| matches!(two[1].1, Step::Restart(_))));
    assert_eq!(restarts.len(), 3);
    for two in restarts {
        let Step::BeginTrial(undo) = &two[0].1 else { panic!("{two:?}") };
        let [Step::Configure(edit), Step::Restart(_), Step::Wait(..)] = &undo[..] else {
            panic!("{undo:?}")
        };
        assert_eq!(edit.files, [(Kafka, former.clone())]);
    }
}

#[test]
fn only_a_further_cluster_gets_its_own_folder() {
    let blank = World::empty(1).machines();
    let secured = World::running(1, true).machines();
    for (case, machines, lists, expected) in [
        ("an empty folder", &blank, "", false),
        ("a trial", &blank, "a b c;", true),
        ("a trial on a removed machine", &blank, "a b c;pi0", true),
        ("a trial next to certificates of secure.sh", &blank, "a b c", true),
        ("its own certificates of secure.sh", &blank, "pi0", false),
        ("a folder that is already shared", &secured, "a b c;pi0;", false),
        ("other names for the same cluster", &secured, "a;", false),
    ] {
        let lists = lists.split(';').map(|list| list.split_whitespace().map(Into::into).collect());
        let options =
            Options { known_clusters: lists.collect(), authority: "<first>".into(), ..command("") };
        assert_eq!(needs_own_folder(machines, &options), expected, "{case}");
    }
}

#[test]
fn only_a_new_cluster_gets_the_key_for_deleted_topics() {
    let notes = plan(&World::empty(3).machines(), &command("")).unwrap().notes.concat();
    assert!(notes.contains("deleted.topic.retention.ms=86400000"), "{notes}");

    let mut world = World::running(3, false);
    for n in 0..3 {
        assert!(world.facts(n).kafka.settings.has(KEPT_TOPICS_KEY, "86400000"));
        assert!(world.facts(n).kafka.settings.has(ABSENT_BROKERS_KEY, "true"));
        world.facts(n).kafka.settings.remove(KEPT_TOPICS_KEY);
    }
    world.replace_card(1);
    world.run(&command(""), usize::MAX).unwrap();
    assert!((0..3).all(|n| world.facts(n).kafka.settings.get(KEPT_TOPICS_KEY).is_none()));
}

#[test]
fn notifiers_follow_the_machines_of_the_cluster() {
    let notify = |address: &str| Options { notified_address: Some(address.into()), ..command("") };
    let run = |world: &mut World, options: Options| {
        world.run(&options, usize::MAX).unwrap();
        Vec::from_iter((0..4).filter(|n| world.facts(*n).notifier.is_some()))
    };

    let mut world = World::running(3, false);
    let lines = script::answer(&world.machines(), &notify(ADDRESS));
    assert!(lines.iter().all(|line| line.starts_with("give ") || !line.contains("secret")));
    assert_eq!(run(&mut world, notify(ADDRESS)), [0, 1, 2]);
    assert_eq!(run(&mut world.clone(), notify("off")), [0; 0]);
    assert_eq!(run(&mut world.clone(), Options { goal: Goal::Uninstall, ..command("") }), [0; 0]);

    world.replace_card(0);
    assert_eq!(run(&mut world, command("")), [0, 1, 2]);
    world.named.splice(2.., [(3, Part::Joins), (2, Part::Leaves)]);
    assert_eq!(run(&mut world, command("")), [0, 1, 3]);
    assert_eq!(world.facts(0).notifier.clone().unwrap().brokers, [1, 2, 4].into());
}
