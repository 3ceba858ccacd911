//! A destructive command takes only the topics that were named.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use harness::proc::{run, wait_until};

use crate::long_runs::Scene;

fn create_topics(scene: &Scene, names: &str) {
    for name in names.split(' ') {
        run(scene.command(&format!("kafka-topics --create --topic {name}")), b"").success();
    }
    await_topics(scene, names);
}

/// Waits until the topics other than `t` are these, which are sorted.
#[track_caller]
fn await_topics(scene: &Scene, names: &str) {
    wait_until(names, || {
        let listed = scene.ask("kafka-topics --list --exclude-internal");
        listed.lines().filter(|name| *name != "t").eq(names.split(' '))
    });
}

#[test]
fn name_is_no_pattern_and_a_pattern_names_its_topics() {
    let scene = Scene::new(1);
    create_topics(&scene, "orders-eu orders.eu tmp1 tmp2");
    let topics = |line: &str| run(scene.command(&format!("kafka-topics {line}")), b"");

    topics("--alter --topic orders.eu --partitions 2").success();
    assert_eq!(topics("--delete --topic orders.eu").stderr, "");
    await_topics(&scene, "orders-eu tmp1 tmp2");
    assert!(topics("--describe --topic orders-eu").success().contains("PartitionCount: 1"));
    assert_eq!(topics("--delete --topic orders.eu").status.code(), Some(1));

    let deleted = topics("--delete --topic tmp.*");
    assert_eq!(deleted.stderr, "The pattern 'tmp.*' takes these topics: tmp1, tmp2\n");
    await_topics(&scene, "orders-eu");
}

#[test]
fn reset_of_an_application_spares_one_with_a_longer_id() {
    let scene = Scene::new(1);
    create_topics(
        &scene,
        "count-store-changelog count-v2-store-changelog count-v2x-changelog kept",
    );
    let group = "kafka-consumer-groups --group count-v2 --reset-offsets --topic t --to-latest --execute --timeout 600000";
    run(scene.command(group), b"").success();

    let reset = "kafka-streams-application-reset --application-id count";
    let finished = run(scene.command(reset), b"");
    assert!(finished.stderr.contains("Keeping count-v2-store-changelog"), "{finished:?}");
    finished.success();
    await_topics(&scene, "count-v2-store-changelog kept");

    let named = format!("{reset} --internal-topics count-v2-store-changelog");
    run(scene.command(&named), b"").success();
    await_topics(&scene, "kept");
}
