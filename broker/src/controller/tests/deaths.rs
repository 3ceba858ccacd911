//! Processes that die before their ZooKeeper session ends.

use super::*;

#[test]
fn others_lead_what_a_dead_process_led_though_its_session_lives() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2], &[1]]);
    world.caught_up("t", 0);
    world.take();
    world.on(Event::Died(1, broker(1).epoch));
    assert_eq!(world.leader("t", 0), Some((2, 1)));
    assert_eq!(world.leader("t", 1), Some((-1, 1)));
    let effects = world.take();
    let dropped = effects.contains(&Effect::RemoveBroker(1));
    assert!(!dropped, "it is watched on, in case it answers");
    assert!(sent_to(&effects, 1).is_empty());
    // some other broker registers meanwhile
    let registered = [0, 1, 2, 3].map(broker).to_vec();
    world.on(Event::Brokers(registered));
    assert_eq!(world.leader("t", 1), Some((-1, 1)));
    // its session ends, and it starts again
    world.on(Event::Brokers([0, 2, 3].map(broker).to_vec()));
    assert!(world.take().contains(&Effect::RemoveBroker(1)));
    world.on(Event::Brokers([0, 1, 2, 3].map(broker).to_vec()));
    assert_eq!(world.leader("t", 1), Some((1, 2)));
}

#[test]
fn a_report_about_a_former_registration_is_ignored() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1]]);
    world.take();
    world.on(Event::Died(1, 7));
    world.on(Event::Reached(1, broker(1).epoch));
    assert!(world.take().is_empty());
    assert_eq!(world.leader("t", 0), Some((1, 0)));
}

#[test]
fn broker_that_answers_again_gets_the_full_state() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1]]);
    let epoch = broker(1).epoch;
    world.on(Event::Died(1, epoch));
    world.take();
    world.on(Event::Reached(1, epoch));
    assert_eq!(world.leader("t", 0), Some((1, 2)));
    let effects = world.take();
    assert!(effects.contains(&Effect::AddBroker(broker(1))));
    let sent = sent_to(&effects, 1);
    assert!(matches!(sent[0], ControlRequest::UpdateMetadata(_)));
    assert!(matches!(sent[1], ControlRequest::LeaderAndIsr(_)));
}

#[test]
fn a_new_controller_knows_that_the_last_ones_process_is_dead() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2]]);
    world.caught_up("t", 0);
    world.fail_over(&[0, 1, 2], Some((1, broker(1).epoch)));
    assert_eq!(world.leader("t", 0), Some((2, 1)));
}

/// Leaders in the LeaderAndIsr requests to a broker.
fn leaders_sent(effects: &[Effect], id: i32) -> Vec<i32> {
    let requests = sent_to(effects, id).into_iter();
    let states = requests.filter_map(|request| match request {
        ControlRequest::LeaderAndIsr(r) => Some(r.topic_states[0].partition_states[0].leader),
        _ => None,
    });
    states.collect()
}

/// After a power cut it may lack what its followers have: they would cut their logs to its own.
#[test]
fn leader_that_restarts_at_once_loses_leadership() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.take();
    let mut again = broker(1);
    again.epoch = 200;
    world.on(Event::Brokers(vec![broker(0), again]));
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    assert_eq!(leaders_sent(&world.take(), 1), [0]);
}

/// Every ISR member had the committed records, and any of them may return first.
#[test]
fn any_former_isr_member_may_return_first() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2]]);
    world.caught_up("t", 0);
    world.on(Event::Brokers(vec![broker(0)]));
    let tp = TopicPartition::new("t", 0);
    assert_eq!(world.leader("t", 0), Some((-1, 1)));
    assert_eq!(world.states[&tp].0.isr, [1, 2]);
    world.on(Event::Brokers([0, 2].map(broker).to_vec()));
    assert_eq!(world.leader("t", 0), Some((2, 2)));
    assert_eq!(world.states[&tp].0.isr, [2]);
}

/// The sole ISR member may just have died, and lost records with its machine.
#[test]
fn state_records_the_previous_isr_of_a_sole_member() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2, 0]]);
    let tp = TopicPartition::new("t", 0);
    world.on(Event::Brokers([0, 2].map(broker).to_vec()));
    assert_eq!(world.states[&tp].0.before, None);
    world.on(Event::ControlledShutdown(2));
    let alone = &world.states[&tp].0;
    let before = alone
        .before
        .clone()
        .map(|before| (before.leader_epoch, before.isr));
    assert_eq!(
        (alone.leader, before),
        (0, Some((alone.leader_epoch, vec![2])))
    );
    // it stays so while nothing else is known
    world.on(Event::Brokers(vec![broker(2)]));
    assert!(world.states[&tp].0.before.is_some());
    world.on(Event::Brokers([0, 2].map(broker).to_vec()));
    assert_eq!(world.states[&tp].0.leader, 0);
    assert!(world.states[&tp].0.before.is_some());
}
