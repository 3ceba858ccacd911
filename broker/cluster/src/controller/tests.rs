//! Stories of the controller: brokers and tools act, effects are checked; writes succeed at once.

mod changes;
mod deaths;
mod elections;
mod eligible;
mod reassignment;

use std::collections::BTreeMap;

use broker_common::config::{EndPoint, SecurityProtocol};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::json::{BrokerInfo, LeaseMark, LeaseTerms};
use proto::kafka::{ErrorCode, Uuid};

use super::machine::{Controller, Rules};
use super::{
    Assignment, ControlRequest, Effect, Event, LeaderAndIsr, LiveBroker, Loaded, Reassignments,
    SubmittedIsrChange, TopicAssignment, Write, WriteResult,
};

fn broker(id: i32) -> LiveBroker {
    let point = EndPoint {
        name: "PLAINTEXT".into(),
        host: "h".into(),
        port: 9000 + u16::try_from(id).unwrap(),
        protocol: SecurityProtocol::Plaintext,
    };
    let info = BrokerInfo {
        end_points: vec![point],
        jmx_port: -1,
        rack: None,
        timestamp_ms: 0,
        lease: Some(LeaseTerms { ms: 0, mark: LeaseMark::Held }),
        group_protocols: Vec::new(),
        reports_logs: true,
        knows_eligible: true,
        searches_retries: true,
    };
    LiveBroker {
        id: BrokerId(id),
        epoch: BrokerEpoch(100 + i64::from(id)),
        session: id.into(),
        info,
    }
}

/// The registration of this broker's next process.
fn restarted(id: i32) -> LiveBroker {
    LiveBroker { epoch: BrokerEpoch(200), session: 200, ..broker(id) }
}

/// Registrations of these brokers, with the mark on the one that is replaced.
fn registrations(ids: &[i32], replaced: Option<i32>) -> Vec<LiveBroker> {
    let mut all: Vec<LiveBroker> = ids.iter().map(|id| broker(*id)).collect();
    for one in all.iter_mut().filter(|one| Some(one.id) == replaced.map(BrokerId)) {
        one.info = one.info.with_mark(LeaseMark::Replaced);
    }
    all
}

fn topic(replicas: &[&[i32]]) -> TopicAssignment {
    let partitions = (0..).zip(replicas).map(|(index, replicas)| {
        (index, Assignment { replicas: BrokerId::list(replicas), ..Assignment::default() })
    });
    TopicAssignment { id: None, partitions: partitions.collect() }
}

fn rules(epoch: ControllerEpoch) -> Rules {
    Rules {
        id: BrokerId(0),
        epoch,
        inter_broker_listener: "PLAINTEXT".into(),
        delete_topics: true,
        deletes_without_absent_brokers: false,
        members: Box::new(Vec::new),
        imbalance_percentage: 10,
        internal_topics: vec![("__consumer_offsets", 3)],
        unclean: Box::new(|topic| topic == "unclean"),
        min_isr: Box::new(|topic| if topic == "safe" { 2 } else { 1 }),
        topic_id: Box::new(|_, _, _| Uuid([9; 16])),
    }
}

/// The controller and a ZooKeeper that does every write.
struct World {
    controller: Controller,
    /// what the states' znodes hold
    states: BTreeMap<TopicPartition, (LeaderAndIsr, PartitionEpoch)>,
    topics: BTreeMap<String, (TopicAssignment, i32)>,
    /// what tools have written and no controller has done yet
    deletions: Vec<String>,
    reassignments: Reassignments,
    preferred_election: Option<Vec<(String, i32)>>,
    /// writes that are lost, as the controller dies before them
    lost: fn(&Write) -> bool,
    done: Vec<Effect>,
}

impl World {
    fn new(brokers: &[i32]) -> Self {
        let loaded =
            Loaded { brokers: brokers.iter().map(|id| broker(*id)).collect(), ..Loaded::default() };
        let mut out = Vec::new();
        let controller = Controller::from_loaded_state(rules(ControllerEpoch(1)), loaded, &mut out);
        let mut world = Self {
            controller,
            states: BTreeMap::new(),
            topics: BTreeMap::new(),
            deletions: Vec::new(),
            reassignments: None,
            preferred_election: None,
            lost: |_| false,
            done: Vec::new(),
        };
        world.carry_out(out);
        world
    }

    /// Another controller begins with what ZooKeeper has.
    fn fail_over(&mut self, brokers: &[i32], replaced: Option<i32>) {
        let topics = self.topics.iter();
        let states = self.states.iter();
        let loaded = Loaded {
            brokers: registrations(brokers, replaced),
            topics: topics
                .map(|(name, (znode, version))| (name.clone(), znode.clone(), *version))
                .collect(),
            states: states
                .map(|(tp, (state, version))| (tp.clone(), state.clone(), *version))
                .collect(),
            deletions: self.deletions.clone(),
            reassignments: self.reassignments.clone(),
            preferred_election: self.preferred_election.clone(),
            other_controllers: self.controller.context.other_controllers,
        };
        self.lost = |_| false;
        let mut out = Vec::new();
        let epoch = ControllerEpoch(self.controller.epoch().get() + 1);
        self.controller = Controller::from_loaded_state(rules(epoch), loaded, &mut out);
        self.carry_out(out);
    }

    /// A tool or a client makes a topic.
    fn create(&mut self, name: &str, replicas: &[&[i32]]) {
        let znode = topic(replicas);
        self.topics.insert(name.into(), (znode.clone(), 0));
        self.on(Event::Topic(name.into(), Some((znode, 0))));
    }

    fn on(&mut self, event: Event) {
        let mut out = Vec::new();
        self.controller.on_event(event, &mut out);
        self.carry_out(out);
    }

    /// As the driver does it: the writes of one event are done together.
    fn carry_out(&mut self, effects: Vec<Effect>) {
        let mut written = Vec::new();
        let mut checked = Vec::new();
        for effect in effects {
            self.done.push(effect.clone());
            if let Effect::CheckCopies(copies) = &effect {
                checked.push((copies.clone(), true));
            }
            let Effect::Write(write) = effect else {
                continue;
            };
            if (self.lost)(&write) {
                return;
            }
            let version = match &write {
                Write::CreateState(tp, state) => {
                    let state = (state.clone(), PartitionEpoch(0));
                    self.states.entry(tp.clone()).or_insert(state).1.get()
                }
                Write::SetState(tp, state, version) => {
                    assert_eq!(self.states[tp].1, *version);
                    let next = version.get() + 1;
                    self.states.insert(tp.clone(), (state.clone(), PartitionEpoch(next)));
                    next
                }
                Write::SetTopic(name, znode, version) => {
                    let znode = (znode.clone(), version + 1);
                    self.topics.insert(name.clone(), znode);
                    version + 1
                }
                Write::SetReassignment(_, version) => version + 1,
                _ => 0,
            };
            written.push((write, WriteResult::Done(version)));
        }
        if !written.is_empty() {
            self.on(Event::Written(written));
        }
        if !checked.is_empty() {
            self.on(Event::CopiesChecked(checked));
        }
    }

    /// The leader has let its followers in, as Kafka's do once they have fetched all.
    fn caught_up(&mut self, name: &str, partition: i32) {
        let tp = TopicPartition::new(name, partition);
        let found = self.controller.context.partition(&tp).unwrap();
        let isr = BrokerId::numbers(&found.assignment.replicas);
        self.in_sync(name, partition, &isr);
    }

    fn in_sync(&mut self, name: &str, partition: i32, isr: &[i32]) {
        let tp = TopicPartition::new(name, partition);
        let (state, version) = self.states.get_mut(&tp).unwrap();
        state.isr = BrokerId::list(isr);
        *version = PartitionEpoch(version.get() + 1);
        let (state, version) = (state.clone(), *version);
        self.on(Event::States(vec![(tp, state, version)]));
    }

    /// The answer to the leader about the ISR that it wants.
    fn propose(
        &mut self,
        leader: i32,
        proposal: SubmittedIsrChange,
    ) -> Result<(Vec<i32>, i32), ErrorCode> {
        let leader = BrokerId(leader);
        let (mut out, proposals) = (Vec::new(), [proposal]);
        let judged = self.controller.on_isr_proposed(leader, &proposals, &mut out).remove(0);
        self.carry_out(out);
        let answer = self.controller.isr_answer(leader, &proposals[0], judged);
        answer.map(|(state, version)| (BrokerId::numbers(&state.isr), version.get()))
    }

    fn take(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.done)
    }

    fn leader(&self, name: &str, partition: i32) -> Option<(i32, i32)> {
        let partition = self.controller.context.partition(&TopicPartition::new(name, partition))?;
        partition.leadership.as_ref().map(|l| (l.state.leader.get(), l.state.leader_epoch.get()))
    }
}

fn sent_to(effects: &[Effect], id: i32) -> Vec<&ControlRequest> {
    let of = |effect| match effect {
        &Effect::Send(to, ref request) if to == BrokerId(id) => Some(request),
        _ => None,
    };
    effects.iter().filter_map(of).collect()
}

#[test]
fn a_topic_that_a_tool_wrote_gets_an_id_and_leaders() {
    let mut world = World::new(&[0, 1]);
    world.take();
    world.on(Event::TopicNames(["t".to_owned()].into()));
    assert_eq!(world.take(), [Effect::ReadTopics(vec!["t".into()])]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[1], &[0]]), 0))));
    let effects = world.take();
    let id = effects.iter().find_map(|effect| match effect {
        Effect::Write(Write::SetTopic(name, znode, 0)) if name == "t" => znode.id,
        _ => None,
    });
    assert_eq!(id, Some(Uuid([9; 16])));
    assert_eq!(world.leader("t", 0), Some((1, 0)));
    assert_eq!(world.leader("t", 1), Some((0, 0)));
    let requests = sent_to(&effects, 1);
    let partitions = requests.iter().filter_map(|request| match request {
        ControlRequest::UpdateMetadata(r) => Some(r.topic_states[0].partition_states.len()),
        _ => None,
    });
    assert_eq!(partitions.collect::<Vec<_>>(), [2], "nobody sees a part of it");
    assert!(requests.iter().any(|request| matches!(request, ControlRequest::LeaderAndIsr(r)
        if r.broker_epoch == 101 && r.topic_states[0].partition_states[0].is_new)));
    // a tool of 2.7 rewrites the znode without the id, with a partition more
    world.on(Event::Topic("t".into(), Some((topic(&[&[1], &[0], &[1]]), 2))));
    let rewritten = world.take().into_iter().find_map(|effect| match effect {
        Effect::Write(Write::SetTopic(_, znode, 2)) => Some(znode),
        _ => None,
    });
    assert_eq!(
        rewritten.map(|znode| (znode.id, znode.partitions.len())),
        Some((Some(Uuid([9; 16])), 3))
    );
    assert_eq!(world.leader("t", 2), Some((1, 0)));
}

#[test]
fn leadership_moves_when_a_broker_goes_and_waits_when_no_replica_is_left() {
    let mut world = World::new(&[0, 1]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[1, 0], &[1]]), 0))));
    world.caught_up("t", 0);
    assert_eq!(world.leader("t", 0), Some((1, 0)));
    world.on(Event::Brokers(vec![broker(0)]));
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    assert_eq!(world.leader("t", 1), Some((-1, 1)));
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    assert_eq!(world.leader("t", 1), Some((1, 2)));
    // it must be in sync before it may lead again: here it is not
    world.on(Event::PreferredElection(vec![("t".into(), 0)]));
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    assert!(world.take().contains(&Effect::Write(Write::DeletePreferredElection)));
}

#[test]
fn the_death_of_a_broker_is_one_request_of_each_kind_to_the_others() {
    const PARTITIONS: usize = 10_000;
    let mut world = World::new(&[0, 1, 2]);
    let replicas = vec![&[2, 0, 1][..]; PARTITIONS];
    world.on(Event::Topic("t".into(), Some((topic(&replicas), 0))));
    for partition in 0..10_000 {
        world.caught_up("t", partition);
    }
    world.take();
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    assert_eq!(world.leader("t", 9_999), Some((0, 1)));
    let effects = world.take();
    for id in [0, 1] {
        let sizes = sent_to(&effects, id).into_iter().map(|request| match request {
            ControlRequest::LeaderAndIsr(r) => (1, r.topic_states[0].partition_states.len()),
            ControlRequest::UpdateMetadata(r) => (2, r.topic_states[0].partition_states.len()),
            ControlRequest::StopReplica(_) => (3, 0),
        });
        let sizes: Vec<_> = sizes.collect();
        assert_eq!(sizes, [(1, PARTITIONS), (2, PARTITIONS)]);
    }
}

#[test]
fn a_broker_that_returns_at_once_keeps_what_only_it_has() {
    let mut world = World::new(&[0, 1]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[1]]), 0))));
    world.take();
    world.on(Event::Brokers(vec![broker(0), restarted(1)]));
    assert_eq!(world.leader("t", 0), Some((1, 0)));
    let effects = world.take();
    assert!(effects.contains(&Effect::RemoveBroker(BrokerId(1))));
    assert!(
        sent_to(&effects, 1)
            .iter()
            .any(|request| matches!(request, ControlRequest::LeaderAndIsr(_)))
    );
}

#[test]
fn a_broker_that_fell_behind_is_sent_everything_again() {
    let mut world = World::new(&[0, 1]);
    for name in ["t", "deleted"] {
        let replicas: &[&[i32]] = &[&[1], &[0]];
        world.on(Event::Topic(name.into(), Some((topic(replicas), 0))));
    }
    world.on(Event::Deletions(vec!["deleted".into()]));
    world.take();
    world.on(Event::Behind(BrokerId(1)));
    let effects = world.take();
    assert_eq!(effects[0], Effect::AddBroker(broker(1)));
    let sent = sent_to(&effects, 1);
    let led = |request: &&ControlRequest| match request {
        ControlRequest::LeaderAndIsr(request) => request.topic_states.iter().any(|t| {
            let states = &t.partition_states;
            &*t.topic_name == "t" && states.len() == 1 && !states[0].is_new
        }),
        _ => false,
    };
    let metadata = |request: &&ControlRequest| match request {
        ControlRequest::UpdateMetadata(request) => {
            request.live_brokers.len() == 2 && !request.topic_states.is_empty()
        }
        _ => false,
    };
    let stopped = |request: &&ControlRequest| matches!(request, ControlRequest::StopReplica(_));
    assert!(sent.iter().any(led) && sent.iter().any(metadata) && sent.iter().any(stopped));
    assert!(!effects.iter().any(|effect| matches!(effect, Effect::Write(_))));
    world.on(Event::Behind(BrokerId(7)));
    assert!(world.take().is_empty(), "it is gone");
}

/// KafkaController.processLogDirEventNotification, and what follows from the broker's answer.
#[test]
fn a_log_directory_that_fails_costs_its_replicas_their_leadership() {
    let mut world = World::new(&[0, 1]);
    let replicas: &[&[i32]] = &[&[1, 0], &[1], &[1]];
    world.on(Event::Topic("t".into(), Some((topic(replicas), 0))));
    world.caught_up("t", 0);
    world.take();
    world.on(Event::LogDirFailures([1, 7].map(BrokerId).into()));
    let effects = world.take();
    let asked = sent_to(&effects, 1).into_iter().find_map(|request| match request {
        ControlRequest::LeaderAndIsr(request) => {
            Some(request.topic_states[0].partition_states.len())
        }
        _ => None,
    });
    assert_eq!(asked, Some(3));
    let answer = |codes: [ErrorCode; 3]| Event::Assigned {
        broker: BrokerId(1),
        results: (0..)
            .zip(codes)
            .map(|(index, code)| (TopicPartition::new("t", index), code))
            .collect(),
    };
    let failed = ErrorCode::KAFKA_STORAGE_ERROR;
    world.on(answer([failed, failed, ErrorCode::NONE]));
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    assert_eq!(world.leader("t", 1), Some((-1, 1)));
    assert_eq!(world.leader("t", 2), Some((1, 0)));
    let effects = world.take();
    let is_sent = sent_to(&effects, 0).into_iter().any(|request| match request {
        ControlRequest::UpdateMetadata(request) => request.topic_states.iter().any(|topic| {
            let states = &topic.partition_states;
            states.iter().any(|p| p.leader == -1 && p.offline_replicas == [1])
        }),
        _ => false,
    });
    assert!(is_sent);
    // the answer to what followed brings nothing new
    world.on(answer([failed, failed, ErrorCode::NONE]));
    assert!(world.take().is_empty());
    world.on(Event::PreferredElection(vec![("t".into(), 0)]));
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    // it comes back with a new disk
    world.on(Event::Brokers(vec![broker(0), restarted(1)]));
    assert_eq!(world.leader("t", 1), Some((1, 2)));
    assert_eq!(world.leader("t", 2), Some((1, 0)));
}

#[test]
fn a_topic_goes_when_all_its_replicas_are_gone() {
    let mut world = World::new(&[0, 1]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[0, 1]]), 0))));
    world.on(Event::Brokers(vec![broker(0)]));
    world.take();
    world.on(Event::Deletions(vec!["t".into(), "never".into()]));
    let effects = world.take();
    assert!(effects.contains(&Effect::Write(Write::DeleteRequest("never".into()))));
    assert!(
        sent_to(&effects, 0).iter().any(|request| matches!(request, ControlRequest::StopReplica(r)
        if r.topic_states[0].partition_states[0].delete_partition))
    );
    let tp = TopicPartition::new("t", 0);
    world.on(Event::Stopped { broker: BrokerId(0), results: vec![(tp.clone(), ErrorCode::NONE)] });
    assert!(world.leader("t", 0).is_some());
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    world.on(Event::Stopped { broker: BrokerId(1), results: vec![(tp, ErrorCode::NONE)] });
    assert!(world.take().contains(&Effect::Write(Write::DeleteTopic("t".into(), None))));
    assert!(world.leader("t", 0).is_none());
}

#[test]
fn name_stays_taken_until_the_present_coordinator_has_cleared_its_offsets() {
    let mut world = World::new(&[0, 1]);
    world.create("__consumer_offsets", &[&[1, 0]]);
    world.create("t", &[&[0]]);
    let cleared = |broker, partitions: &[i32]| Event::OffsetsCleared {
        broker: BrokerId(broker),
        topics: ["t".to_owned()].into(),
        cleared: super::ClearedOffsets::In(partitions.iter().copied().collect()),
    };
    world.on(Event::Deletions(vec!["t".into()]));
    let results = vec![(TopicPartition::new("t", 0), ErrorCode::NONE)];
    world.on(Event::Stopped { broker: BrokerId(0), results });
    world.on(cleared(0, &[]));

    world.on(Event::Brokers(vec![broker(0)]));
    world.on(cleared(1, &[0]));
    for answer in [&[][..], &[0]] {
        assert!(world.leader("t", 0).is_some());
        world.take();
        world.on(Event::RepeatDeletions);
        assert_eq!(sent_to(&world.take(), 0).len(), 1);
        world.on(cleared(0, answer));
    }
    assert!(world.leader("t", 0).is_none());
}

#[test]
fn absent_broker_with_the_only_replica_of_offsets_blocks_no_other_topic() {
    let mut world = World::new(&[0, 1]);
    world.create("__consumer_offsets", &[&[1]]);
    world.on(Event::Brokers(vec![broker(0)]));
    world.create("t", &[&[0]]);

    world.on(Event::Deletions(vec!["t".into()]));
    let results = vec![(TopicPartition::new("t", 0), ErrorCode::NONE)];
    world.on(Event::Stopped { broker: BrokerId(0), results });
    assert!(world.leader("t", 0).is_none());
}

#[test]
fn deletion_waits_for_offsets_until_all_their_logs_are_lost() {
    for replicas in [&[0][..], &[0, 1]] {
        let mut world = World::new(replicas);
        world.create("__consumer_offsets", &[replicas]);
        world.create("t", &[&[0]]);
        world.on(Event::Deletions(vec!["t".into()]));
        let results = vec![(TopicPartition::new("t", 0), ErrorCode::NONE)];
        world.on(Event::Stopped { broker: BrokerId(0), results });

        for id in replicas {
            assert!(world.leader("t", 0).is_some());
            let offsets = TopicPartition::new("__consumer_offsets", 0);
            let results = vec![(offsets, ErrorCode::KAFKA_STORAGE_ERROR)];
            world.on(Event::Assigned { broker: BrokerId(*id), results });
            world.on(Event::RepeatDeletions);
        }
        assert!(world.leader("t", 0).is_none());
    }
}

/// One broker is away and still has its replica; the others have forgotten the topic.
#[test]
fn a_new_controller_does_not_announce_topics_in_deletion() {
    let mut world = World::new(&[0, 1]);
    world.create("t", &[&[0, 1]]);
    world.create("u", &[&[0, 1]]);
    world.deletions.push("t".into());
    world.preferred_election = Some(vec![("u".into(), 0)]);
    world.take();
    world.fail_over(&[0], None);
    let effects = world.take();
    let assigned = sent_to(&effects, 0).into_iter();
    let assigned = assigned.filter_map(|request| match request {
        ControlRequest::LeaderAndIsr(request) => Some(&request.topic_states),
        _ => None,
    });
    let mut topics = assigned.flatten().map(|topic| topic.topic_name.as_str());
    assert!(topics.all(|topic| topic == "u"));
    let done = Effect::Write(Write::DeletePreferredElection);
    assert!(effects.contains(&done), "the next tool writes there");
}

#[test]
fn a_controlled_shutdown_moves_what_can_move() {
    let mut world = World::new(&[0, 1]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[1, 0], &[1]]), 0))));
    world.caught_up("t", 0);
    world.take();
    let check = |epoch: Option<i64>| {
        let absent = ErrorCode::BROKER_NOT_AVAILABLE;
        world.controller.check_registration(BrokerId(1), epoch.map(BrokerEpoch), absent)
    };
    let stale = Err(ErrorCode::STALE_BROKER_EPOCH);
    assert_eq!((check(Some(50)), check(Some(-1))), (stale, stale));
    assert_eq!((check(Some(101)), check(None)), (Ok(()), Ok(())));
    world.on(Event::ControlledShutdown(BrokerId(1)));
    assert_eq!(world.controller.movable_leaderships(BrokerId(1)), []);
    assert_eq!(world.leader("t", 0), Some((0, 1)));
    // only it has the other one, which stays with it to the end
    assert_eq!(world.leader("t", 1), Some((1, 0)));
}

#[test]
fn a_leader_changes_its_in_sync_replicas() {
    // the others come when it leads already
    let mut world = World::new(&[1]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[1, 0, 2]]), 0))));
    world.on(Event::Brokers([0, 1, 2].map(broker).to_vec()));
    world.take();
    let propose = |world: &mut World, leader, isr: &[i32], (epoch, version), recovery| {
        let proposal = SubmittedIsrChange {
            tp: TopicPartition::new("t", 0),
            leader_epoch: LeaderEpoch(epoch),
            isr: BrokerId::list(isr),
            isr_epochs: isr.iter().map(|id| broker(*id).epoch).collect(),
            recovery,
            version: PartitionEpoch(version),
            keeps_refused: false,
        };
        world.propose(leader, proposal)
    };
    let grown = Ok((vec![1, 0], 1));
    assert_eq!(propose(&mut world, 1, &[1, 0], (0, 0), 0), grown);
    let sent = world.take();
    let weight = |effect: &Effect| match effect {
        Effect::Send(_, ControlRequest::UpdateMetadata(_)) => 1,
        Effect::Send(..) => 100,
        _ => 0,
    };
    assert_eq!(sent.iter().map(weight).sum::<i32>(), 3, "the leader knows: {sent:?}");
    // the answer was lost, and the leader asks again
    assert_eq!(propose(&mut world, 1, &[1, 0], (0, 0), 0), grown);
    assert!(world.take().is_empty());

    let refused = [
        (1, &[1, 0, 2][..], (0, 0), 0, ErrorCode::INVALID_UPDATE_VERSION),
        (1, &[1, 0, 2], (1, 1), 0, ErrorCode::NOT_CONTROLLER),
        (1, &[1, 0, 2], (0, 2), 0, ErrorCode::NOT_CONTROLLER),
        (1, &[1, 0, 2], (-1, 1), 0, ErrorCode::FENCED_LEADER_EPOCH),
        (1, &[1], (0, 1), 1, ErrorCode::INVALID_REQUEST),
        (1, &[0, 2], (0, 1), 0, ErrorCode::INVALID_REQUEST),
        (1, &[1, 3], (0, 1), 0, ErrorCode::INVALID_REQUEST),
        (0, &[1, 0, 2], (0, 1), 0, ErrorCode::INVALID_REQUEST),
    ];
    for (leader, isr, at, recovery, code) in refused {
        let answer = propose(&mut world, leader, isr, at, recovery);
        assert_eq!(answer, Err(code), "{leader} {isr:?} {at:?} {recovery}");
    }
    world.on(Event::Brokers(vec![broker(0), broker(1)]));
    let away = propose(&mut world, 1, &[1, 0, 2], (0, 1), 0);
    assert_eq!(away, Err(ErrorCode::INELIGIBLE_REPLICA));
    assert_eq!(propose(&mut world, 1, &[1], (0, 1), 0), Ok((vec![1], 2)));
    // one that has been away since the leader looked may lack what it had
    let stale = SubmittedIsrChange {
        tp: TopicPartition::new("t", 0),
        leader_epoch: LeaderEpoch(0),
        isr: BrokerId::list(&[1, 0]),
        isr_epochs: vec![BrokerEpoch::NONE, BrokerEpoch(99)],
        recovery: 0,
        version: PartitionEpoch(2),
        keeps_refused: false,
    };
    let refused = world.propose(1, stale.clone());
    assert_eq!(refused, Err(ErrorCode::INELIGIBLE_REPLICA));
    let current = SubmittedIsrChange { isr_epochs: Vec::new(), ..stale };
    assert_eq!(world.propose(1, current), Ok((vec![1, 0], 3)));
}

#[test]
fn refusal_of_a_stopping_replica_raises_the_epoch_of_an_old_leader() {
    let mut world = World::new(&[1]);
    world.on(Event::Topic("t".into(), Some((topic(&[&[1, 0]]), 0))));
    world.on(Event::Brokers([0, 1].map(broker).to_vec()));
    world.on(Event::ControlledShutdown(BrokerId(0)));
    world.take();
    let proposal = SubmittedIsrChange {
        tp: TopicPartition::new("t", 0),
        leader_epoch: LeaderEpoch(0),
        isr: BrokerId::list(&[1, 0]),
        isr_epochs: Vec::new(),
        recovery: 0,
        version: PartitionEpoch(0),
        keeps_refused: true,
    };
    let refused = world.propose(1, proposal);
    assert_eq!(refused, Err(ErrorCode::FENCED_LEADER_EPOCH));
    assert_eq!(world.leader("t", 0), Some((1, 1)));
    let receivers = world.take().into_iter().filter_map(|effect| match effect {
        Effect::Send(id, ControlRequest::LeaderAndIsr(_)) => Some(id),
        _ => None,
    });
    assert_eq!(receivers.collect::<Vec<_>>(), [BrokerId(1)]);
}

#[test]
fn a_state_that_another_controller_wrote_is_adopted() {
    let mut world = World::new(&[0]);
    world.take();
    let mut out = Vec::new();
    world.controller.on_event(Event::Topic("t".into(), Some((topic(&[&[0]]), 0))), &mut out);
    let create = out.into_iter().find_map(|effect| match effect {
        Effect::Write(write @ Write::CreateState(..)) => Some(write),
        _ => None,
    });
    let Some(Write::CreateState(tp, mut state)) = create else { panic!("no state is written") };
    state.leader_epoch = LeaderEpoch(7);
    let write = Write::CreateState(tp, state.clone());
    world.on(Event::Written(vec![(write, WriteResult::State(state, PartitionEpoch(3)))]));
    assert_eq!(world.leader("t", 0), Some((0, 7)));
}
