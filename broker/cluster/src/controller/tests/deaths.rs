//! Brokers that are replaced before their ZooKeeper session ends, and brokers that return.

use std::assert_matches;

use super::*;

/// Broker 1 with a later registration of the same session, between brokers 0 and 2.
fn registered_again() -> Event {
    let again = LiveBroker { epoch: BrokerEpoch(200), ..broker(1) };
    Event::Brokers(vec![broker(0), again, broker(2)])
}

#[test]
fn replaced_broker_loses_only_partitions_with_a_successor_in_sync() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2], &[1]]);
    world.caught_up("t", 0);
    world.create("unclean", &[&[1, 2]]);
    world.in_sync("unclean", 0, &[1]);
    world.take();
    world.on(Event::Brokers(registrations(&[0, 1, 2], Some(1))));
    assert!(sent_to(&world.take(), 1).is_empty());
    // the next controller decides the same
    for _ in 0..2 {
        assert_eq!(world.leader("t", 0), Some((2, 1)));
        assert_eq!(world.leader("t", 1), Some((1, 0)));
        assert_eq!(world.leader("unclean", 0), Some((1, 0)));
        world.fail_over(&[0, 1, 2], Some(1));
    }
    // its session ends
    world.on(Event::Brokers(registrations(&[0, 2], None)));
    assert_eq!(world.leader("t", 1), Some((-1, 1)));
    assert_eq!(world.leader("unclean", 0), Some((2, 1)));
}

#[test]
fn suspicion_changes_nothing() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.take();
    let mut suspected = broker(1);
    suspected.info = suspected.info.with_mark(LeaseMark::Suspected);
    world.on(Event::Brokers(vec![broker(0), suspected]));
    assert!(world.take().is_empty());
}

#[test]
fn replaced_broker_that_registers_again_gets_the_full_state() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1]]);
    world.on(Event::Brokers(registrations(&[0, 1, 2], Some(1))));
    world.take();
    world.on(registered_again());
    assert_eq!(world.leader("t", 0), Some((1, 1)));
    let effects = world.take();
    let sent = sent_to(&effects, 1);
    assert_matches!(sent[0], ControlRequest::UpdateMetadata(_));
    assert_matches!(sent[1], ControlRequest::LeaderAndIsr(_));
}

#[test]
fn replaced_leader_that_registers_again_keeps_leading_while_another_broker_leaves() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2]]);
    world.in_sync("t", 0, &[1]);
    world.on(Event::Brokers(registrations(&[0, 1, 2], Some(1))));
    world.take();

    let again = LiveBroker { epoch: BrokerEpoch(200), ..broker(1) };
    world.on(Event::Brokers(vec![broker(0), again]));
    for effect in world.take() {
        if let Effect::Write(Write::SetState(_, state, _)) = effect {
            assert_eq!(state.leader, BrokerId(1));
        }
    }
    assert_eq!(world.leader("t", 0).map(|(leader, _)| leader), Some(1));
}

#[test]
fn new_registration_leads_to_no_unclean_election() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("unclean", &[&[1, 2]]);
    world.in_sync("unclean", 0, &[1]);
    world.on(Event::Brokers(vec![broker(0), restarted(1), broker(2)]));
    assert_eq!(world.leader("unclean", 0), Some((1, 2)));
}

/// Returns the states that are written when broker 1 registers again in its session, ordered by partition.
fn states_after_return(is_mark_read: bool) -> Vec<(TopicPartition, LeaderAndIsr)> {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2], &[2, 1], &[1]]);
    world.create("unclean", &[&[1, 2]]);
    world.in_sync("unclean", 0, &[1]);
    world.take();

    if is_mark_read {
        world.on(Event::Brokers(registrations(&[0, 1, 2], Some(1))));
    }
    world.on(registered_again());

    let states = world.take().into_iter().filter_map(|effect| match effect {
        Effect::Write(Write::SetState(tp, state, _)) => Some((tp, state)),
        _ => None,
    });
    let mut states: Vec<_> = states.collect();
    states.sort_by_key(|(tp, _)| tp.clone());
    states
}

#[test]
fn new_registration_of_the_same_session_counts_as_a_mark() {
    let states = states_after_return(false);
    let leaders: Vec<i32> = states.iter().map(|(_, state)| state.leader.get()).collect();
    assert_eq!(leaders, [2, 2, 1, 1]);
    assert_eq!(states, states_after_return(true));
}

/// Apache's brokers have no lease, so nothing marks them.
#[test]
fn new_registration_without_a_lease_counts_as_a_restart() {
    let mut world = World::new(&[0, 1, 2]);
    let mut apaches = broker(1);
    apaches.info.lease = None;
    world.on(Event::Brokers(vec![broker(0), apaches.clone(), broker(2)]));
    world.create("t", &[&[1, 2]]);
    world.in_sync("t", 0, &[1]);

    apaches.epoch = BrokerEpoch(200);
    world.on(Event::Brokers(vec![broker(0), apaches, broker(2)]));
    assert_eq!(world.leader("t", 0), Some((1, 2)));
}

#[test]
fn new_controller_elects_for_the_replaced_one() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2]]);
    world.caught_up("t", 0);
    world.fail_over(&[0, 1, 2], Some(1));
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
    world.on(Event::Brokers(vec![broker(0), restarted(1)]));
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
    assert_eq!(world.states[&tp].0.isr, [1, 2].map(BrokerId));
    world.on(Event::Brokers([0, 2].map(broker).to_vec()));
    assert_eq!(world.leader("t", 0), Some((2, 2)));
    assert_eq!(world.states[&tp].0.isr, [2].map(BrokerId));
}

/// The sole ISR member may just have died, and lost records with its machine.
#[test]
fn state_records_the_previous_isr_of_a_sole_member() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("t", &[&[1, 2, 0]]);
    let tp = TopicPartition::new("t", 0);
    world.on(Event::Brokers([0, 2].map(broker).to_vec()));
    assert_eq!(world.states[&tp].0.before, None);
    world.on(Event::ControlledShutdown(BrokerId(2)));
    let alone = &world.states[&tp].0;
    let before = alone.before.clone().map(|before| (before.leader_epoch, before.isr));
    assert_eq!(
        (alone.leader, before),
        (BrokerId(0), Some((alone.leader_epoch, vec![BrokerId(2)])))
    );
    // it stays so while nothing else is known
    world.on(Event::Brokers(vec![broker(2)]));
    assert!(world.states[&tp].0.before.is_some());
    world.on(Event::Brokers([0, 2].map(broker).to_vec()));
    assert_eq!(world.states[&tp].0.leader, BrokerId(0));
    assert!(world.states[&tp].0.before.is_some());
}
