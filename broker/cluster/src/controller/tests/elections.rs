//! Elections on request.

use super::super::Election;
use super::*;

fn elect(world: &mut World, name: &str, kind: Election) -> Result<i32, ErrorCode> {
    let mut out = Vec::new();
    let partitions = [TopicPartition::new(name, 0)];
    let elected = world.controller.elect_leaders(&partitions, kind, &mut out);
    world.controller.end_event(&mut out);
    world.carry_out(out);
    elected[0].clone().map(BrokerId::get).map_err(|refusal| refusal.code)
}

#[test]
fn operators_get_the_preferred_leader_or_the_reason() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.caught_up("t", 0);
    let preferred = Election::Preferred;
    let unneeded = Err(ErrorCode::ELECTION_NOT_NEEDED);
    assert_eq!(elect(&mut world, "t", preferred), unneeded);
    let unknown = Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(elect(&mut world, "nobody", preferred), unknown);
    world.on(Event::Brokers(vec![broker(0)]));
    let away = Err(ErrorCode::PREFERRED_LEADER_NOT_AVAILABLE);
    assert_eq!(elect(&mut world, "t", preferred), away);
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    assert_eq!(elect(&mut world, "t", preferred), away, "it is not in sync");
    world.caught_up("t", 0);
    assert_eq!(elect(&mut world, "t", preferred), Ok(1));
    assert_eq!(world.leader("t", 0), Some((1, 2)));
}

#[test]
fn operators_may_elect_an_unclean_leader() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.in_sync("t", 0, &[1]);
    let unclean = Election::Unclean;
    let unneeded = Err(ErrorCode::ELECTION_NOT_NEEDED);
    assert_eq!(elect(&mut world, "t", unclean), unneeded);
    world.on(Event::Brokers(vec![broker(0)]));
    assert_eq!(world.leader("t", 0), Some((-1, 1)));
    assert_eq!(elect(&mut world, "t", unclean), Ok(0));
    let (state, _) = &world.states[&TopicPartition::new("t", 0)];
    assert_eq!((state.isr.as_slice(), state.recovery), (&[BrokerId(0)][..], 1));
    assert_eq!(world.controller.take_unclean_elections(), 1);
    // its next ISR is that of a leader that has recovered
    let proposal = SubmittedIsrChange {
        tp: TopicPartition::new("t", 0),
        leader_epoch: LeaderEpoch(2),
        isr: vec![BrokerId(0)],
        isr_epochs: Vec::new(),
        recovery: 0,
        version: world.states[&TopicPartition::new("t", 0)].1,
        keeps_refused: false,
    };
    assert!(world.propose(0, proposal).is_ok());
    let (state, _) = &world.states[&TopicPartition::new("t", 0)];
    assert_eq!(state.recovery, 0);
}

#[test]
fn a_topic_that_allows_it_from_now_on_gets_any_leader() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[1, 0]]);
    world.in_sync("t", 0, &[1]);
    world.on(Event::Brokers(vec![broker(0)]));
    world.on(Event::TopicConfigs);
    assert_eq!(world.leader("t", 0), Some((-1, 1)));
    world.controller.rules.unclean = Box::new(|_| true);
    world.on(Event::TopicConfigs);
    assert_eq!(world.leader("t", 0), Some((0, 2)));
}

#[test]
fn a_topic_that_allows_it_gets_any_leader_when_a_broker_joins() {
    let mut world = World::new(&[0, 1]);
    world.create("unclean", &[&[1, 2]]);
    world.in_sync("unclean", 0, &[1]);
    world.on(Event::Brokers(vec![broker(0)]));
    assert_eq!(world.leader("unclean", 0), Some((-1, 1)));
    world.on(Event::Brokers(vec![broker(0), broker(2)]));
    assert_eq!(world.leader("unclean", 0), Some((2, 2)));
}
