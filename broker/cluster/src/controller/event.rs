//! Events and effects of the controller. Pure data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::eligible::OtherControllers;
use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;
use proto::kafka::messages::stop_replica::StopReplicaRequest;
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::{ErrorCode, Uuid};

use super::context::LiveBroker;
use super::{LeaderAndIsr, TopicAssignment};

/// Everything that ZooKeeper holds when a controller begins.
#[derive(Debug, Default)]
pub struct Loaded {
    pub brokers: Vec<LiveBroker>,
    pub topics: Vec<(String, TopicAssignment, i32)>,
    pub states: Vec<(TopicPartition, LeaderAndIsr, PartitionEpoch)>,
    pub deletions: Vec<String>,
    /// what a tool has written, if there is something
    pub preferred_election: Option<Vec<(String, i32)>>,
    pub reassignments: Reassignments,
    pub other_controllers: OtherControllers,
}

/// The plan of /admin/reassign_partitions, with the znode's version.
pub type Reassignments = Option<(BTreeMap<TopicPartition, Vec<BrokerId>>, i32)>;

/// The controller's input.
#[derive(Debug)]
pub enum Event {
    /// the registered brokers, all of them
    Brokers(Vec<LiveBroker>),
    /// the names of the topics, all of them
    TopicNames(BTreeSet<String>),
    /// a topic's znode as it is now, with its version; `None`: it is gone
    Topic(String, Option<(TopicAssignment, i32)>),
    /// the names in /admin/delete_topics, all of them
    Deletions(Vec<String>),
    /// what a tool wrote to /admin/preferred_replica_election
    PreferredElection(Vec<(String, i32)>),
    /// what a tool wrote to /admin/reassign_partitions
    Reassignments(Reassignments),
    /// partition states that another writer has stored
    States(Vec<(TopicPartition, LeaderAndIsr, PartitionEpoch)>),
    /// results of writes; states of new partitions come together, so that no broker is sent only a part of a topic
    Written(Vec<(Write, WriteResult)>),
    /// a broker's answer to StopReplica with deletion: partition, error
    Stopped { broker: BrokerId, results: Vec<(TopicPartition, ErrorCode)> },
    /// a broker's answer to the deletion of topics
    OffsetsCleared { broker: BrokerId, topics: BTreeSet<String>, cleared: ClearedOffsets },
    /// time to ask the coordinators again that have not cleared their offsets
    RepeatDeletions,
    /// a broker has left too many requests unread, so its queue was dropped
    Behind(BrokerId),
    /// these brokers have lost a log directory
    LogDirFailures(BTreeSet<BrokerId>),
    /// a broker's answer to LeaderAndIsr: partition, error
    Assigned { broker: BrokerId, results: Vec<(TopicPartition, ErrorCode)> },
    /// topics may allow leaders outside the ISR that did not before
    TopicConfigs,
    /// a broker wants to stop: what it leads goes to others
    ControlledShutdown(BrokerId),
    /// time to move leaders back to their preferred replicas
    BalanceLeaders,
    /// the answers to [`Effect::CheckCopies`], each with whether one of the replicas is intact
    CopiesChecked(Vec<(Copies, bool)>),
}

/// The replicas that a reassignment keeps.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Copies {
    pub tp: TopicPartition,
    pub brokers: Vec<BrokerId>,
}

/// The in-sync replicas that a leader wants for a partition (AlterPartition).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubmittedIsrChange {
    pub tp: TopicPartition,
    pub leader_epoch: LeaderEpoch,
    pub isr: Vec<BrokerId>,
    /// broker epochs of those in `isr`, in their order, as far as the leader knows them; else -1, or nothing
    pub isr_epochs: Vec<BrokerEpoch>,
    /// 1: the leader was elected outside the ISR and has not recovered yet
    pub recovery: i8,
    /// version of the state znode that the leader knows
    pub version: PartitionEpoch,
    /// The leader keeps a refused change pending until its leader epoch changes, as Kafka 2.7 and 2.8 do.
    pub keeps_refused: bool,
}

/// A write to ZooKeeper, each fenced by the version of /controller_epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// the state of a new partition, with the znodes above it
    CreateState(TopicPartition, LeaderAndIsr),
    /// another leader or ISR, if the znode still has this version
    SetState(TopicPartition, LeaderAndIsr, PartitionEpoch),
    /// a topic's assignment, if the znode still has this version
    SetTopic(String, TopicAssignment, i32),
    /// everything of a topic: znodes, configuration, and the request to delete it
    DeleteTopic(String, Option<MissedDeletion>),
    /// the request to delete a topic that does not exist or may not be deleted
    DeleteRequest(String),
    /// what is left of a tool's reassignments, if the znode still has this version; nothing: the znode goes
    SetReassignment(BTreeMap<TopicPartition, Vec<BrokerId>>, i32),
    /// the znode of a preferred election that is done
    DeletePreferredElection,
}

/// The brokers that are down at the end of a topic's deletion.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissedDeletion {
    pub topic_id: Uuid,
    pub brokers: BTreeSet<BrokerId>,
}

/// The result of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteResult {
    /// done; the znode has this version
    Done(i32),
    /// another writer was first: the current state
    State(LeaderAndIsr, PartitionEpoch),
    /// another writer was first: the current topic
    Topic(Option<(TopicAssignment, i32)>),
    /// not done now, with the reason
    Failed(String),
}

/// A request to a broker.
#[derive(Debug, Clone, PartialEq)]
pub enum ControlRequest {
    LeaderAndIsr(LeaderAndIsrRequest),
    UpdateMetadata(UpdateMetadataRequest),
    StopReplica(StopReplicaRequest),
}

/// Effects that the controller asks for, in order.
#[derive(Debug, Clone, PartialEq)]
pub enum Effect {
    Write(Write),
    Send(BrokerId, ControlRequest),
    /// read these topics and watch them: `Event::Topic` for each
    ReadTopics(Vec<String>),
    /// open and close the ways to brokers; an address that changed closes and opens
    AddBroker(LiveBroker),
    RemoveBroker(BrokerId),
    /// ask these replicas for their damage
    CheckCopies(Copies),
    /// deliver [`Event::RepeatDeletions`] after this time
    RepeatDeletionsAfter(Duration),
}

/// A coordinator's answer about the committed offsets of deleted topics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClearedOffsets {
    /// The offsets are gone from these partitions of `__consumer_offsets`.
    In(BTreeSet<i32>),
    /// The broker is Apache's or an earlier version, so no report will follow.
    Unreported,
    Refused,
}

impl ClearedOffsets {
    /// Whether a deletion need not wait any longer for this partition of `__consumer_offsets`.
    pub(super) fn covers(&self, index: i32) -> bool {
        match self {
            Self::In(partitions) => partitions.contains(&index),
            Self::Unreported => true,
            Self::Refused => false,
        }
    }
}
