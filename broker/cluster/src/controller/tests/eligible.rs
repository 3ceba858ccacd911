//! The list of replicas that left while nothing more could be committed.

use broker_common::extensions::Extension::AssignedEligible;

use super::*;

/// Returns a partition with `min.insync.replicas=2`, of which broker 1 and then broker 2 have gone.
fn with_last_broker() -> World {
    let mut world = World::new(&[1, 2, 3]);
    world.create("safe", &[&[1, 2, 3]]);
    world.on(Event::Brokers(registrations(&[2, 3], None)));
    assert_eq!(eligible(&world), None);

    world.take();
    world.on(Event::Brokers(registrations(&[3], None)));
    assert_eq!(eligible(&world), Some(vec![2]));
    world
}

fn eligible(world: &World) -> Option<Vec<i32>> {
    let (state, _) = &world.states[&TopicPartition::new("safe", 0)];
    state.eligible.as_ref().map(|list| BrokerId::numbers(&list.replicas))
}

fn propose(world: &mut World, isr: &[i32]) -> SubmittedIsrChange {
    let tp = TopicPartition::new("safe", 0);
    let (state, version) = &world.states[&tp];
    let proposal = SubmittedIsrChange {
        leader_epoch: state.leader_epoch,
        isr: BrokerId::list(isr),
        isr_epochs: Vec::new(),
        recovery: 0,
        version: *version,
        keeps_refused: false,
        tp,
    };
    world.propose(3, proposal.clone()).unwrap();
    proposal
}

/// Returns for each state that broker 3 was sent whether it has the flag.
fn sent_flags(world: &mut World) -> Vec<bool> {
    let mut flags = Vec::new();
    for request in sent_to(&world.take(), 3) {
        let ControlRequest::LeaderAndIsr(request) = request else { continue };
        let states = request.topic_states.iter().flat_map(|topic| &topic.partition_states);
        flags.extend(states.map(|state| AssignedEligible.read(&state.unknown_tags).is_some()));
    }
    flags
}

#[test]
fn leader_learns_of_the_list_and_can_have_it_removed() {
    let mut world = with_last_broker();
    assert_eq!(sent_flags(&mut world), [true]);

    propose(&mut world, &[3]);
    assert_eq!(eligible(&world), None);
}

#[test]
fn list_follows_the_changes_of_the_leader() {
    let mut world = with_last_broker();
    world.on(Event::Brokers(registrations(&[1, 3], None)));
    propose(&mut world, &[3, 1]);
    assert_eq!(eligible(&world), None);

    let retry = propose(&mut world, &[3]);
    world.propose(3, retry).unwrap();
    assert_eq!(eligible(&world), Some(vec![1]));
}

#[test]
fn list_outlasts_only_controllers_that_know_it() {
    let mut world = with_last_broker();
    world.fail_over(&[1, 2], None);
    assert_eq!(eligible(&world), Some(vec![2]));

    world.controller.context.other_controllers.0 += 1;
    world.fail_over(&[1, 2], None);
    assert_eq!(eligible(&world), None);
}

#[test]
fn leader_of_another_version_is_sent_no_state_with_a_list() {
    let mut world = with_last_broker();
    world.on(Event::Brokers(registrations(&[3], Some(3))));
    world.take();

    let mut other = restarted(3);
    other.info.knows_eligible = false;
    world.on(Event::Brokers(vec![other]));
    assert_eq!(sent_flags(&mut world), [false]);
    assert_eq!(eligible(&world), None);
}
