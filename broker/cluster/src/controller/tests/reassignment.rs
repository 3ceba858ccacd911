//! Partitions that move to other brokers.

use super::*;

fn reassign(world: &mut World, index: i32, target: Option<&[i32]>) -> Result<(), ErrorCode> {
    let mut out = Vec::new();
    let tp = TopicPartition::new("t", index);
    let requests = [(tp, target.map(BrokerId::list))];
    let answers = world.controller.reassign(&requests, &mut out);
    world.carry_out(out);
    answers[0].clone().map_err(|refusal| refusal.code)
}

/// Replicas, adding and removing as the topic's znode has them.
fn znode(world: &World, index: i32) -> [Vec<i32>; 3] {
    let assignment = world.topics["t"].0.partitions[&index].clone();
    [assignment.replicas, assignment.adding, assignment.removing].map(|ids| BrokerId::numbers(&ids))
}

fn state(world: &World) -> (i32, i32, Vec<i32>) {
    let (state, _) = &world.states[&TopicPartition::new("t", 0)];
    (state.leader.get(), state.leader_epoch.get(), BrokerId::numbers(&state.isr))
}

/// Partitions whose replicas a broker is to delete.
fn deleted(effects: &[Effect], id: i32) -> usize {
    let sent = sent_to(effects, id).into_iter();
    let stopped = sent.filter_map(|request| match request {
        ControlRequest::StopReplica(request) => Some(&request.topic_states),
        _ => None,
    });
    let states = stopped.flatten().flat_map(|topic| &topic.partition_states);
    states.filter(|state| state.delete_partition).count()
}

/// KafkaController.onPartitionReassignment has this one as its example.
#[test]
fn replicas_are_added_then_the_leader_moves_then_the_others_go() {
    let mut world = World::new(&[1, 2, 3, 4, 5, 6]);
    world.create("t", &[&[1, 2, 3], &[1, 2, 3]]);
    world.caught_up("t", 0);
    world.take();
    assert_eq!(reassign(&mut world, 0, Some(&[4, 5, 6])), Ok(()));
    let moving = [vec![4, 5, 6, 1, 2, 3], vec![4, 5, 6], vec![1, 2, 3]];
    assert_eq!(znode(&world, 0), moving);
    assert_eq!(state(&world), (1, 1, vec![1, 2, 3]));
    let effects = world.take();
    for (id, is_new) in [(1, false), (4, true)] {
        let sent = sent_to(&effects, id);
        let ControlRequest::LeaderAndIsr(request) = sent[0] else { panic!("{sent:?}") };
        let state_sent = &request.topic_states[0].partition_states[0];
        assert_eq!((state_sent.is_new, &state_sent.adding_replicas), (is_new, &moving[1]));
        assert_eq!(state_sent.replicas, moving[0]);
    }
    // one alone is not enough
    world.in_sync("t", 0, &[1, 2, 3, 4]);
    assert_eq!(znode(&world, 0), moving);
    assert!((1..=3).all(|id| deleted(&world.done, id) == 0));
    world.take();
    world.in_sync("t", 0, &[1, 2, 3, 4, 5, 6]);
    assert_eq!(state(&world), (4, 2, vec![4, 5, 6]));
    assert_eq!(znode(&world, 0), [vec![4, 5, 6], vec![], vec![]]);
    assert_eq!(znode(&world, 1), [vec![1, 2, 3], vec![], vec![]]);
    let effects = world.take();
    let deleted = [1, 2, 3, 4, 5, 6].map(|id| deleted(&effects, id));
    assert_eq!(deleted, [1, 1, 1, 0, 0, 0]);
    assert_eq!(world.controller.reassignments(None), []);
}

#[test]
fn a_new_controller_continues_wherever_the_last_one_stopped() {
    let stops: [fn(&Write) -> bool; 2] = [
        |write| matches!(write, Write::SetState(..)),
        |write| matches!(write, Write::SetTopic(..)),
    ];
    // the first write that is lost: of the beginning, or of the end
    for (lost, at_the_end) in [(stops[0], false), (stops[0], true), (stops[1], true)] {
        let mut world = World::new(&[1, 2]);
        world.create("t", &[&[1]]);
        world.take();
        if !at_the_end {
            world.lost = lost;
        }
        assert_eq!(reassign(&mut world, 0, Some(&[2])), Ok(()));
        if at_the_end {
            world.lost = lost;
            world.in_sync("t", 0, &[1, 2]);
        }
        let moving = [vec![2, 1], vec![2], vec![1]];
        assert_eq!(znode(&world, 0), moving);
        world.take();
        world.fail_over(&[1, 2], None);
        if !at_the_end {
            let (leader, epoch, _) = state(&world);
            assert_eq!((leader, epoch), (1, 1), "it is sent");
            world.in_sync("t", 0, &[1, 2]);
        }
        let (leader, _, isr) = state(&world);
        assert_eq!((leader, isr), (2, vec![2]));
        assert_eq!(znode(&world, 0), [vec![2], vec![], vec![]]);
        assert_eq!(deleted(&world.take(), 1), 1);
    }
}

/// The last controller died before it had written that the first partition has arrived, and what a tool wants is there still.
#[test]
fn a_new_controller_ends_one_reassignment_and_begins_another_of_the_same_topic() {
    for wanted in [0, 1] {
        let mut world = World::new(&[1, 2]);
        world.create("t", &[&[1], &[1]]);
        assert_eq!(reassign(&mut world, 0, Some(&[2])), Ok(()));
        world.lost = |write| matches!(write, Write::SetState(..));
        world.in_sync("t", 0, &[1, 2]);
        let wanted = (TopicPartition::new("t", wanted), vec![BrokerId(2)]);
        world.reassignments = Some(([wanted.clone()].into(), 0));
        world.fail_over(&[1, 2], None);
        assert_eq!(znode(&world, 0), [vec![2], vec![], vec![]]);
        let second = match wanted.0.partition {
            0 => [vec![1], vec![], vec![]],
            _ => [vec![2, 1], vec![2], vec![1]],
        };
        assert_eq!(znode(&world, 1), second);
    }
}

#[test]
fn cancelled_reassignment_restores_original_replicas() {
    let mut world = World::new(&[1, 2, 3]);
    world.create("t", &[&[1]]);
    let none = Err(ErrorCode::NO_REASSIGNMENT_IN_PROGRESS);
    assert_eq!(reassign(&mut world, 0, None), none);
    assert_eq!(reassign(&mut world, 0, Some(&[2])), Ok(()));
    // another target takes the place of the first
    assert_eq!(reassign(&mut world, 0, Some(&[3])), Ok(()));
    assert_eq!(znode(&world, 0), [vec![3, 1], vec![3], vec![1]]);
    assert_eq!(deleted(&world.take(), 2), 1);
    assert_eq!(reassign(&mut world, 0, None), Ok(()));
    assert_eq!(znode(&world, 0), [vec![1], vec![], vec![]]);
    assert_eq!(state(&world), (1, 3, vec![1]));
    assert_eq!(deleted(&world.take(), 3), 1);
}

/// The one that leads has the data, though it is to go.
#[test]
fn a_leader_that_is_cancelled_leads_until_another_one_is_in_sync() {
    let mut world = World::new(&[1, 2]);
    world.create("t", &[&[1]]);
    assert_eq!(reassign(&mut world, 0, Some(&[2, 1])), Ok(()));
    world.in_sync("t", 0, &[1, 2]);
    assert_eq!(reassign(&mut world, 0, Some(&[1])), Ok(()));
    assert_eq!(znode(&world, 0), [vec![1], vec![], vec![]]);
    assert_eq!(reassign(&mut world, 0, Some(&[2])), Ok(()));
    world.in_sync("t", 0, &[1, 2]);
    let (leader, epoch, isr) = state(&world);
    assert_eq!((leader, isr), (2, vec![2]));
    world.take();
    // a reassignment made 1 the only replica again, and it has no data
    assert_eq!(reassign(&mut world, 0, Some(&[1])), Ok(()));
    assert_eq!(reassign(&mut world, 0, None), Ok(()));
    assert_eq!(state(&world).0, 2);
    assert!(state(&world).1 > epoch);
    assert_eq!(deleted(&world.take(), 2), 0);
}

#[test]
fn impossible_value_is_refused() {
    let mut world = World::new(&[1, 2]);
    world.create("t", &[&[1]]);
    let invalid = Err(ErrorCode::INVALID_REPLICA_ASSIGNMENT);
    for target in [&[][..], &[1, 1], &[-1], &[1, 3]] {
        assert_eq!(reassign(&mut world, 0, Some(target)), invalid, "{target:?}");
    }
    let unknown = Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    assert_eq!(reassign(&mut world, 9, Some(&[1])), unknown);
}

#[test]
fn the_znode_of_a_tool_loses_what_is_done() {
    let mut world = World::new(&[1, 2]);
    world.create("t", &[&[1], &[1]]);
    world.take();
    let tp = |index| TopicPartition::new("t", index);
    let wanted = [(tp(0), vec![2]), (tp(1), vec![2]), (tp(7), vec![1])]
        .map(|(tp, ids)| (tp, BrokerId::list(&ids)));
    let wanted: Reassignments = Some((wanted.into(), 5));
    world.on(Event::Reassignments(wanted));
    let left = |world: &mut World| {
        let written = world.take().into_iter().filter_map(|effect| match effect {
            Effect::Write(Write::SetReassignment(left, version)) => Some((left.len(), version)),
            _ => None,
        });
        written.collect::<Vec<_>>()
    };
    assert_eq!(left(&mut world), [(2, 5)], "there is no partition 7");
    world.in_sync("t", 1, &[1, 2]);
    assert_eq!(left(&mut world), [(1, 6)]);
    // a later request moves it elsewhere, whatever the tool wrote
    assert_eq!(reassign(&mut world, 0, None), Ok(()));
    assert_eq!(left(&mut world), [(0, 7)]);
    // what cannot be read is taken away
    world.on(Event::Reassignments(Some((BTreeMap::new(), 3))));
    assert_eq!(left(&mut world), [(0, 3)]);
}

#[test]
fn plan_in_zookeeper_counts_each_broker_once_and_empties_no_partition() {
    let mut world = World::new(&[1, 2]);
    world.create("t", &[&[1], &[1], &[1]]);
    let tp = |index| TopicPartition::new("t", index);
    let wanted = [(tp(0), vec![1, 1, 1]), (tp(1), vec![2, 2]), (tp(2), vec![])]
        .map(|(tp, ids)| (tp, BrokerId::list(&ids)));
    world.on(Event::Reassignments(Some((wanted.into(), 0))));
    assert_eq!(znode(&world, 0), [vec![1], vec![], vec![]]);
    assert_eq!(znode(&world, 1), [vec![2, 1], vec![2], vec![1]]);
    assert_eq!(znode(&world, 2), [vec![1], vec![], vec![]]);
    world.in_sync("t", 1, &[1, 2]);
    assert_eq!(znode(&world, 1), [vec![2], vec![], vec![]]);
}

/// KafkaController.updateLeaderEpochAndSendRequest sends them whether there is a leader or not.
#[test]
fn partition_without_a_leader_shows_its_new_replicas_at_once() {
    let mut world = World::new(&[1, 2]);
    world.create("t", &[&[2]]);
    world.on(Event::Brokers(vec![broker(1)]));
    assert_eq!(state(&world).0, -1);
    world.take();
    assert_eq!(reassign(&mut world, 0, Some(&[1])), Ok(()));
    let effects = world.take();
    let shown = sent_to(&effects, 1).into_iter().find_map(|sent| match sent {
        ControlRequest::UpdateMetadata(request) => {
            Some(request.topic_states[0].partition_states[0].clone())
        }
        _ => None,
    });
    let shown = shown.unwrap();
    assert_eq!((shown.leader, shown.replicas), (-1, vec![1, 2]));
    assert_eq!(shown.offline_replicas, [2]);
    // what only the stopped broker has is still there
    world.on(Event::Brokers(vec![broker(1), broker(2)]));
    assert_eq!((state(&world).0, deleted(&world.take(), 2)), (2, 0));
    world.in_sync("t", 0, &[1, 2]);
    assert_eq!(znode(&world, 0), [vec![1], vec![], vec![]]);
}

#[test]
fn a_tool_that_writes_the_topic_meanwhile_is_respected() {
    let mut world = World::new(&[1, 2]);
    world.create("t", &[&[1]]);
    let mut out = Vec::new();
    let requests = [(TopicPartition::new("t", 0), Some(vec![BrokerId(2)]))];
    world.controller.reassign(&requests, &mut out);
    let [Effect::Write(write @ Write::SetTopic(..))] = &out[..] else { panic!("{out:?}") };
    // a partition more
    let now = topic(&[&[1], &[2]]);
    world.topics.insert("t".into(), (now.clone(), 4));
    let outcome = WriteResult::Topic(Some((now, 4)));
    world.on(Event::Written(vec![(write.clone(), outcome)]));
    assert_eq!(znode(&world, 0), [vec![2, 1], vec![2], vec![1]]);
    assert_eq!(znode(&world, 1), [vec![2], vec![], vec![]]);
    assert_eq!(world.leader("t", 1), Some((2, 0)));
}

#[test]
fn internal_topics_grow_with_the_cluster() {
    let mut world = World::new(&[0]);
    world.create("__consumer_offsets", &[&[0], &[0]]);
    world.create("t", &[&[0]]);
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    let factor = |world: &World, topic: &str| {
        let partitions = world.topics[topic].0.partitions.values();
        partitions.map(|p| p.replicas.len()).collect::<Vec<_>>()
    };
    assert_eq!(factor(&world, "__consumer_offsets"), [1, 1]);
    world.on(Event::Brokers([0, 1, 2].map(broker).to_vec()));
    assert_eq!(factor(&world, "__consumer_offsets"), [3, 3]);
    assert_eq!(factor(&world, "t"), [1]);
}

/// One of three machines was away when the first group came.
#[test]
fn internal_topics_get_their_missing_replica() {
    let mut world = World::new(&[0, 1]);
    world.create("__consumer_offsets", &[&[0, 1], &[1, 0]]);
    world.on(Event::Brokers([0, 1, 2].map(broker).to_vec()));
    let partitions = &world.topics["__consumer_offsets"].0.partitions;
    let replicas: Vec<_> = partitions.values().map(|p| BrokerId::numbers(&p.replicas)).collect();
    assert_eq!(replicas, [[0, 1, 2], [1, 0, 2]]);
}

/// The third machine registered while the first group's topic was being created.
#[test]
fn internal_topic_grows_when_a_broker_joined_during_its_creation() {
    let mut world = World::new(&[0, 1, 2]);
    world.create("__consumer_offsets", &[&[0, 1], &[1, 0]]);
    let partitions = world.topics["__consumer_offsets"].0.partitions.values();
    let factors: Vec<_> = partitions.map(|p| p.replicas.len()).collect();
    assert_eq!(factors, [3, 3]);
}
