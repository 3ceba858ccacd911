//! Consumer groups and share groups in simulated time.

mod consumer;
mod histories;
mod large;
mod mixed;
mod offsets;
mod queues;
mod released;
mod storage;

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_storage::metadata::ClusterImage;
use bytes::Bytes;
use proto::kafka::internal::consumer_protocol::{
    self, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
};
use proto::kafka::internal::{from_versioned, to_versioned};
use proto::kafka::messages::update_metadata::{
    UpdateMetadataPartitionState, UpdateMetadataRequest, UpdateMetadataTopicState,
};
use proto::kafka::{ErrorCode, Uuid};

use super::requests::*;
use crate::coordinator::{KeyValue, Machine, Stored};
use crate::group::coordinator::GroupCoordinator;
use crate::group::effect::*;
use crate::group::load::Loading;

/// The id of the topic `t`.
const TOPIC: Uuid = Uuid([7; 16]);

struct World {
    config: Config,
    coordinator: GroupCoordinator,
    metadata: Arc<ClusterImage>,
    now: Now,
    next_token: u64,
    replies: HashMap<Token, Reply>,
    /// appends that are neither committed nor failed
    in_flight: VecDeque<(AppendId, Vec<KeyValue>)>,
    holds_appends: bool,
    log: Vec<KeyValue>,
    warnings: Vec<String>,
}

impl World {
    /// A coordinator that knows the topic `t` with four partitions.
    fn new(config: Config) -> Self {
        let now = Now { mono_ms: 10_000, wall_ms: 1_000_000 };
        let config = Config { group_initial_rebalance_delay_ms: 0, ..config };
        let mut world = Self {
            coordinator: GroupCoordinator::new(config.clone(), now, Box::new(String::new)),
            config,
            metadata: Arc::default(),
            now,
            next_token: 0,
            replies: HashMap::new(),
            in_flight: VecDeque::new(),
            holds_appends: false,
            log: Vec::new(),
            warnings: Vec::new(),
        };
        world.set_topic("t", TOPIC, 4);
        world.move_coordinator();
        world
    }

    fn set_topic(&mut self, name: &str, topic_id: Uuid, partitions: i32) {
        let state = |partition_index| UpdateMetadataPartitionState {
            partition_index,
            ..Default::default()
        };
        let topic = UpdateMetadataTopicState {
            topic_name: name.into(),
            topic_id,
            partition_states: (0..partitions).map(state).collect(),
            ..Default::default()
        };
        let update = UpdateMetadataRequest { topic_states: vec![topic], ..Default::default() };
        self.metadata = Arc::new(self.metadata.with_update(&update).0);
        self.coordinator.set_topics(&self.metadata);
    }

    /// Another broker loads the log. Appends in flight are lost.
    fn move_coordinator(&mut self) {
        self.coordinator.unload(0);
        self.collect();
        self.in_flight.clear();
        let mut count = self.next_token * 1000;
        let random_id = Box::new(move || {
            count += 1;
            count.to_string()
        });
        let mut next = GroupCoordinator::new(self.config.clone(), self.now, random_id);
        next.set_partition_count(1);
        next.begin_load(0, LeaderEpoch(0));
        let stored = (0..).zip(self.records()).map(|(offset, record)| Stored::Record {
            record,
            offset,
            producer_id: None,
        });
        next.load(0, LeaderEpoch(0), stored.collect());
        next.finish_load(self.now, 0, LeaderEpoch(0));
        next.set_topics(&self.metadata);
        self.coordinator = next;
    }

    fn log_bytes(&self) -> usize {
        self.log.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Bytes::len)).sum()
    }

    fn records(&self) -> Vec<Record> {
        let decode = |(key, value): &KeyValue| {
            GroupCoordinator::decode(key, value.as_ref()).unwrap().unwrap()
        };
        self.log.iter().map(decode).collect()
    }

    /// Compares the running group with the one in the log, unless it has changes that are not stored.
    #[track_caller]
    fn assert_log_has_the_group(&self) {
        let running = self.coordinator.groups.get("g").and_then(|group| group.server_assigned());
        let Some(running) = running.filter(|group| group.is_stored()) else { return };
        let mut loading = Loading::default();
        for record in self.records() {
            loading.apply_stored(Stored::Record { record, offset: 0, producer_id: None });
        }
        let groups = loading.into_groups(0, 0);
        let loaded = groups[0].server_assigned().unwrap();
        assert_eq!(
            (loaded.epoch, loaded.assignor, &loaded.static_members),
            (running.epoch, running.assignor, &running.static_members)
        );
        assert!(loaded.members.keys().eq(running.members.keys()));
        for (found, member) in loaded.members.values().zip(running.members.values()) {
            assert!(
                found.has_profile_of(member) && found.has_progress_of(member),
                "{found:?}\n{member:?}"
            );
        }
    }

    fn collect(&mut self) {
        for effect in self.coordinator.effects() {
            match effect {
                Effect::Reply { token, reply } => {
                    assert_eq!(self.replies.insert(token, reply), None)
                }
                Effect::Append {
                    id,
                    content: Content::Records(all) | Content::InTransaction(_, all),
                    ..
                } => {
                    let encoded =
                        all.iter().map(|record| GroupCoordinator::encode(record).unwrap());
                    self.in_flight.push_back((id, encoded.collect()));
                }
                Effect::Other(notice) if notice.is_warning => self.warnings.push(notice.message),
                Effect::Append { .. } | Effect::Other(_) => {}
            }
        }
    }

    /// Ends the oldest append. One that times out is in the log all the same.
    fn finish_append(&mut self, result: Result<(), ErrorCode>) {
        if let Some((id, records)) = self.in_flight.pop_front() {
            let offset = self.log.len() as i64;
            if matches!(result, Ok(()) | Err(ErrorCode::REQUEST_TIMED_OUT)) {
                self.log.extend(records);
            }
            self.coordinator.appended(self.now, id, result.map(|()| offset));
            self.collect();
        }
    }

    fn settle(&mut self) {
        self.collect();
        while !self.holds_appends && !self.in_flight.is_empty() {
            self.finish_append(Ok(()));
        }
    }

    fn wait(&mut self, ms: u64) {
        self.now.mono_ms += ms;
        self.now.wall_ms += ms as i64;
        self.coordinator.tick(self.now);
        self.settle();
    }

    fn submit(&mut self, call: impl FnOnce(&mut GroupCoordinator, Now, Token)) -> Token {
        self.next_token += 1;
        let token = Token(self.next_token);
        call(&mut self.coordinator, self.now, token);
        self.settle();
        token
    }

    fn send(&mut self, request: &HeartbeatRequest) -> Token {
        self.submit(|coordinator, now, token| coordinator.group_heartbeat(now, token, request))
    }

    /// The epoch and the assignment in a reply; `None` while the request waits.
    fn reply(&mut self, token: Token) -> Option<Outcome> {
        match self.replies.remove(&token)? {
            Reply::Heartbeat(Ok(reply)) => {
                let indexes = |all: Partitions| all.iter().map(|one| one.index).collect();
                Some(Ok((reply.epoch, reply.assignment.map(indexes))))
            }
            Reply::Heartbeat(Err(refusal)) => Some(Err(refusal.code)),
            other => panic!("{other:?}"),
        }
    }

    fn ask(&mut self, request: &HeartbeatRequest) -> Outcome {
        let token = self.send(request);
        self.reply(token).expect("a reply")
    }

    /// Members `a` with partitions 0 and 1, and `b` with 2 and 3, in epoch 3.
    fn with_two_members() -> Self {
        let mut world = Self::new(Config::default());
        assert_eq!(world.ask(&join("a")), assigned(2, &[0, 1, 2, 3]));
        assert_eq!(world.ask(&join("b")), assigned(3, &[]));
        assert_eq!(world.ask(&beat("a", 2)), assigned(2, &[0, 1]));
        assert_eq!(world.ask(&owning("a", 2, &[0, 1])), assigned(3, &[0, 1]));
        assert_eq!(world.ask(&beat("b", 3)), assigned(3, &[2, 3]));
        world
    }

    fn commit_as(
        &mut self,
        member: &str,
        epoch: i32,
        partition: i32,
        producer: Option<Committer>,
    ) -> ErrorCode {
        let value = CommittedOffset {
            commit_timestamp: self.now.wall_ms,
            ..CommittedOffset::from_offset(5)
        };
        let request = CommitRequest {
            group_id: "g".into(),
            generation: epoch,
            member: identity(member),
            producer,
            offsets: vec![(TopicPartition::new("t", partition), value)],
        };
        let token = self.submit(|coordinator, now, token| coordinator.commit(now, token, request));
        match self.replies.remove(&token) {
            Some(Reply::Commit(codes)) => codes[0],
            other => panic!("{other:?}"),
        }
    }

    fn commit(&mut self, member: &str, epoch: i32, partition: i32) -> ErrorCode {
        self.commit_as(member, epoch, partition, None)
    }

    fn offset_count(&self) -> usize {
        self.coordinator.fetch_offsets("g", None, false).unwrap().len()
    }

    fn listed(&self) -> (GroupKind, &'static str) {
        let (_, groups) = self.coordinator.list(&[]);
        (groups[0].kind, groups[0].state)
    }

    fn classic_heartbeat(&mut self, member: &str, generation: i32) -> ErrorCode {
        let error = self.coordinator.heartbeat(self.now, "g", &identity(member), generation);
        self.settle();
        error
    }
}

type Outcome = Result<(i32, Option<Vec<i32>>), ErrorCode>;

fn assigned(epoch: i32, indexes: &[i32]) -> Outcome {
    Ok((epoch, Some(indexes.to_vec())))
}

fn identity(member: &str) -> Identity {
    Identity { member_id: member.into(), group_instance_id: None }
}

fn beat(member: &str, epoch: i32) -> HeartbeatRequest {
    HeartbeatRequest::new(GroupKind::Consumer, "g".into(), member.into(), epoch)
}

fn owning(member: &str, epoch: i32, indexes: &[i32]) -> HeartbeatRequest {
    let owned = indexes.iter().map(|&index| Partition { topic: TOPIC, index });
    HeartbeatRequest { owned: Some(owned.collect()), ..beat(member, epoch) }
}

fn join(member: &str) -> HeartbeatRequest {
    HeartbeatRequest {
        rebalance_timeout_ms: Some(20_000),
        topics: Some(["t".into()].into()),
        is_full: true,
        ..owning(member, JOIN_EPOCH, &[])
    }
}

fn partitions_of_t(indexes: &[i32]) -> Vec<consumer_protocol::TopicPartition> {
    vec![consumer_protocol::TopicPartition {
        topic: "t".into(),
        partitions: indexes.to_vec(),
        ..Default::default()
    }]
}

fn classic_join(member: &str, owned: &[i32]) -> JoinRequest {
    let subscription = ConsumerProtocolSubscription {
        topics: vec!["t".into()],
        owned_partitions: partitions_of_t(owned),
        ..Default::default()
    };
    JoinRequest {
        group_id: "g".into(),
        member_id: member.into(),
        group_instance_id: None,
        require_known_member_id: false,
        support_skipping_assignment: false,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout_ms: 20_000,
        session_timeout_ms: 45_000,
        protocol_type: "consumer".into(),
        protocols: vec![("sticky".into(), to_versioned(&subscription, 1).unwrap())],
        reason: None,
    }
}

fn classic_sync(member: &str, generation: i32, assignments: Vec<(String, Bytes)>) -> SyncRequest {
    SyncRequest {
        group_id: "g".into(),
        generation,
        member_id: member.into(),
        group_instance_id: None,
        protocol_type: Some("consumer".into()),
        protocol: Some("sticky".into()),
        assignments,
    }
}

fn assignment_bytes(indexes: &[i32]) -> Bytes {
    let assignment = ConsumerProtocolAssignment {
        assigned_partitions: partitions_of_t(indexes),
        ..Default::default()
    };
    to_versioned(&assignment, 0).unwrap()
}

fn assigned_indexes(bytes: &Bytes) -> Vec<i32> {
    let assignment: ConsumerProtocolAssignment = from_versioned(bytes).unwrap();
    assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}
