//! Sentences about the controller's changes.

use super::*;

fn sentences(world: &mut World) -> Vec<String> {
    let events = world.controller.changes.take_events();
    events.iter().map(|e| e.sentence().to_owned()).collect()
}

#[track_caller]
fn assert_recorded(world: &mut World, sentence: &str) {
    let all = sentences(world);
    assert!(all.iter().any(|one| one == sentence), "{all:#?}");
}

#[test]
fn ten_thousand_moved_leaders_are_one_event() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &vec![&[1, 0][..]; 10_000]);
    assert_eq!(sentences(&mut world), [""; 0]);
    world.on(Event::Brokers(vec![broker(0)]));
    let why =
        "the ZooKeeper session of broker 1 ended (zkWhy.sh --znode /brokers/ids/1 has the reason)";
    let partitions = "t-0, t-1, t-2 and 9997 more";
    assert_eq!(
        sentences(&mut world),
        [
            format!("The cluster lost a broker: {why}."),
            format!("Broker 0 took the leadership of {partitions} from broker 1: {why}."),
            format!("Broker 1 left the ISR of {partitions}: {why}."),
        ]
    );
}

#[test]
fn each_cause_of_another_leader_has_its_sentence() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    let moved = "Broker 0 took the leadership of t-0 from broker 1";
    world.on(Event::Brokers(vec![broker(0), restarted(1)]));
    let why = "broker 1 restarted, or got a new ZooKeeper session";
    assert_recorded(&mut world, &format!("{moved}: {why}."));
    world.caught_up("t", 0);
    world.on(Event::BalanceLeaders);
    assert_recorded(
        &mut world,
        "Broker 1 took the leadership of t-0 from broker 0: it is the preferred replica, and \
         auto.leader.rebalance.enable is true.",
    );
    let results = vec![(TopicPartition::new("t", 0), ErrorCode::KAFKA_STORAGE_ERROR)];
    world.on(Event::Assigned { broker: BrokerId(1), results });
    assert_recorded(&mut world, &format!("{moved}: a log directory of broker 1 failed."));
    world.fail_over(&[1], None);
    assert_recorded(
        &mut world,
        "No broker leads t-0: broker 0 had left ZooKeeper before this controller was elected, and no other replica in the \
         ISR is available.",
    );
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    assert_recorded(
        &mut world,
        "Broker 0 took the leadership of t-0: there was no leader, and its replica is available again.",
    );
    world.create("unclean", &[&[1, 0]]);
    world.in_sync("unclean", 0, &[1]);
    world.on(Event::Brokers(registrations(&[0, 1], Some(1))));
    assert_recorded(
        &mut world,
        "The cluster lost a broker: broker 1 died (it refused connections or was silent, and its lease ended).",
    );
    world.on(Event::Brokers(vec![broker(0)]));
    assert_recorded(
        &mut world,
        "Broker 0 took the leadership of unclean-0 from broker 1: broker 1 died (it refused connections or was silent, and \
         its lease ended). The election was unclean: broker 0 was not in the ISR, so acknowledged records may be lost.",
    );
}

#[test]
fn unwritten_state_is_not_recorded() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.lost = |_| true;
    world.on(Event::ControlledShutdown(BrokerId(1)));
    assert_eq!(sentences(&mut world), [""; 0]);
}

#[test]
fn refused_deletions_name_the_obstacle() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.controller.rules.delete_topics = false;
    world.on(Event::Deletions(vec!["t".into()]));
    assert_recorded(
        &mut world,
        "The deletion of topic t was refused: the controller has delete.topic.enable=false.",
    );
    world.controller.rules.delete_topics = true;
    world.on(Event::Deletions(vec!["t".into()]));
    let results = vec![(TopicPartition::new("t", 0), ErrorCode::KAFKA_STORAGE_ERROR)];
    world.on(Event::Stopped { broker: BrokerId(1), results });
    assert_recorded(
        &mut world,
        "The deletion of topic t waits for broker 1, which answered KAFKA_STORAGE_ERROR. The controller asks again when that \
         broker restarts.",
    );
}

#[test]
fn broker_that_leaves_an_isr_by_itself_has_a_full_disk() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    // A leader shrinks its ISR within its epoch.
    world.in_sync("t", 0, &[1]);
    world.caught_up("t", 0);
    assert_eq!(sentences(&mut world), [""; 0]);
    let (state, _) = world.states.get_mut(&TopicPartition::new("t", 0)).unwrap();
    (state.leader, state.leader_epoch) = (BrokerId(0), state.leader_epoch.next());
    world.in_sync("t", 0, &[0]);
    let why = "the disk of broker 1 is full";
    assert_eq!(
        sentences(&mut world),
        [
            format!("Broker 0 took the leadership of t-0 from broker 1: {why}."),
            format!("Broker 1 left the ISR of t-0: {why}."),
        ]
    );
}
