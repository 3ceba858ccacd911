//! Requests to the membership task, and its answers. The module has only types, so a caller depends on neither the
//! membership nor the controller.

use std::collections::HashMap;

use broker_common::ids::{BrokerEpoch, BrokerId, PartitionEpoch};
use broker_common::names::TopicPartition;
use proto::kafka::{ErrorCode, Str, Uuid};
use tokio::sync::oneshot;

use super::{Assignment, Election, LeaderAndIsr, Refusal, SubmittedIsrChange};
use crate::txn::Block;

/// Requests that concern this broker's part in the cluster. Where it is not the controller, the answer's channel
/// is dropped.
pub enum ControllerRequest {
    /// a broker wants to stop
    ControlledShutdown {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        answer: oneshot::Sender<ShutdownAnswer>,
    },
    /// a leader wants other replicas in sync
    ChangeIsr {
        leader: BrokerId,
        broker_epoch: BrokerEpoch,
        proposals: Vec<SubmittedIsrChange>,
        answer: oneshot::Sender<IsrAnswer>,
    },
    /// what topics with these ids are called
    TopicNames { ids: Vec<Uuid>, answer: oneshot::Sender<Result<HashMap<Uuid, Str>, ErrorCode>> },
    /// replicas are to move; no list: they stay where they were
    Reassign {
        requests: Vec<(TopicPartition, Option<Vec<BrokerId>>)>,
        answer: oneshot::Sender<EachAnswer<()>>,
    },
    /// which replicas move; of these partitions alone, where they are named
    Reassignments {
        wanted: Option<Vec<TopicPartition>>,
        answer: oneshot::Sender<Result<Vec<(TopicPartition, Assignment)>, ErrorCode>>,
    },
    /// partitions are to have other leaders
    Elect {
        partitions: Vec<TopicPartition>,
        kind: Election,
        answer: oneshot::Sender<EachAnswer<BrokerId>>,
    },
    /// a broker wants a block of producer ids
    ProducerIds {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
        answer: oneshot::Sender<Result<Block, ErrorCode>>,
    },
    /// The watches that have fired are to be handled. Any broker answers, and only the controller has marks.
    CatchUp { answer: oneshot::Sender<QueueMarks> },
    /// metrics of the controller; zeros where this is not it
    Metrics { answer: oneshot::Sender<ControllerMetrics> },
}

/// A signal for each broker, which arrives when it has taken the requests that the controller had queued.
pub type QueueMarks = HashMap<BrokerId, oneshot::Receiver<()>>;

/// An answer for each partition, in the order of the question.
pub(crate) type EachAnswer<T> = Result<Vec<Result<T, Refusal>>, ErrorCode>;

/// The answer to a controlled shutdown.
pub(crate) type ShutdownAnswer = Result<Vec<TopicPartition>, ErrorCode>;

/// The answer to a leader, proposal by proposal: the partition's state as it is now, with its version.
pub(crate) type IsrAnswer =
    Result<Vec<Result<(LeaderAndIsr, PartitionEpoch), ErrorCode>>, ErrorCode>;

/// Current metrics of a controller.
#[derive(Debug, Default)]
pub struct ControllerMetrics {
    pub topics_to_delete: usize,
    /// those with a replica whose broker is away
    pub topics_ineligible: usize,
    pub replicas_to_delete: usize,
    pub replicas_ineligible: usize,
    /// events that wait
    pub events: usize,
    /// requests that wait, by broker
    pub channels: Vec<(BrokerId, usize)>,
}
