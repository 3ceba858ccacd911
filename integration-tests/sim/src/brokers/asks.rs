//! Requests of simulated brokers and their clients, with the answers.

use std::sync::Arc;

use broker_cluster::controller::{ControlRequest, SubmittedIsrChange};
use broker_cluster::group::effect::{CommitRequest, JoinRequest, Reply, SyncRequest};
use broker_cluster::group::server_assigned::requests::HeartbeatRequest;
use broker_cluster::group::share_store::LedBy;
use broker_cluster::replication::sim::LeaderAnswer;
use broker_cluster::share::OpenedState;
use broker_cluster::txn;
use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::log::{AbortedTxn, Isolation};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::kafka::messages::fetch::{FetchRequest, FetchResponse};

use super::groups::OFFSETS;
use super::session::IsrAnswer;
use super::shares::{ShareFetch, ShareFetched, StateResult};
use super::transactions::{Asked, TRANSACTIONS};

/// Request to a broker.
#[derive(Debug)]
pub(super) enum Ask {
    Control(ControlRequest),
    /// with the follower's broker epoch, where it sends one
    Fetch(FetchRequest, BrokerEpoch),
    /// partition, its leader epoch, and the epoch whose end is wanted
    EndOfEpoch(TopicPartition, LeaderEpoch, LeaderEpoch),
    Bounds(TopicPartition, LeaderEpoch),
    Isr {
        leader: BrokerId,
        broker_epoch: BrokerEpoch,
        proposals: Vec<SubmittedIsrChange>,
    },
    ControlledShutdown {
        broker: BrokerId,
        broker_epoch: BrokerEpoch,
    },
    /// from a watcher
    Ping,
    /// from the broker with this id
    Vouch(BrokerId),
    /// the leader of this partition
    Leader(TopicPartition),
    Produce {
        partition: TopicPartition,
        records: Bytes,
        needs_all: bool,
        transactional_id: Option<Arc<str>>,
    },
    Read {
        partition: TopicPartition,
        offset: i64,
        leader_epoch: i32,
        last_epoch: i32,
        isolation: Isolation,
    },
    Join(JoinRequest),
    Sync(SyncRequest),
    Heartbeat(String, String, i32),
    Commit(CommitRequest),
    Offset(String, TopicPartition),
    Transaction(Asked),
    /// of a consumer group or a share group
    GroupHeartbeat(Box<HeartbeatRequest>),
    ShareFetch(ShareFetch),
    /// from a leader: a read of a share group's state, or a write of this one
    ShareState(LedBy, Option<OpenedState>),
}

#[derive(Debug)]
pub(super) enum Answer {
    /// partition, error
    Control(Vec<(TopicPartition, ErrorCode)>),
    Fetched(FetchResponse),
    ToFollower(TopicPartition, Result<LeaderAnswer, ErrorCode>),
    Isr(IsrAnswer),
    /// what it still leads
    ShutDown(Result<Vec<TopicPartition>, ErrorCode>),
    Pong,
    /// the ids in the metadata, for a broker that asks for a vouch
    Brokers(Vec<i32>),
    /// broker and leader epoch
    Leader(Option<(i32, i32)>),
    Produced(Result<i64, ErrorCode>),
    Read(Result<Records, ErrorCode>),
    Group(Reply),
    Heartbeat(ErrorCode),
    /// from a broker without a lease
    NotCoordinator,
    Offset(Result<Option<i64>, ErrorCode>),
    Transaction(txn::effect::Reply),
    /// whether a partition is in a transaction
    Verified(ErrorCode),
    /// a transaction's end is written, or why not
    Marked(ErrorCode),
    ShareFetched(Result<ShareFetched, ErrorCode>),
    ShareState(StateResult),
}

impl Ask {
    /// The topic of the coordinator that a client asks.
    pub(super) fn coordinator(&self) -> Option<&'static str> {
        match self {
            Self::Join(_) | Self::Sync(_) | Self::Commit(_) => Some(OFFSETS),
            Self::Heartbeat(..) | Self::Offset(..) => Some(OFFSETS),
            Self::GroupHeartbeat(_) | Self::ShareState(..) => Some(OFFSETS),
            Self::Transaction(Asked::Init(_) | Asked::Add(..) | Asked::End(..)) => {
                Some(TRANSACTIONS)
            }
            _ => None,
        }
    }
}

impl Answer {
    /// Whether a client takes it as the word of a partition's leader, or of a coordinator.
    pub(super) fn confirms(&self) -> bool {
        match self {
            Self::Produced(result) => result.is_ok(),
            Self::Offset(result) => result.is_ok(),
            Self::Transaction(txn::effect::Reply::Producer(result)) => result.is_ok(),
            Self::Heartbeat(code) | Self::Transaction(txn::effect::Reply::Done(code)) => {
                *code == ErrorCode::NONE
            }
            Self::Group(Reply::Join(reply)) => reply.error == ErrorCode::NONE,
            Self::Group(Reply::Sync(reply)) => reply.error == ErrorCode::NONE,
            Self::Group(Reply::Heartbeat(result)) => result.is_ok(),
            Self::Group(Reply::Commit(codes)) => codes.contains(&ErrorCode::NONE),
            _ => false,
        }
    }
}

/// Records for a consumer.
#[derive(Debug, Default)]
pub(super) struct Records {
    pub(super) bytes: Vec<u8>,
    /// its log parts from the leader's where this epoch ends
    pub(super) diverges: bool,
    /// transactions that a reader of what is committed leaves out
    pub(super) aborted: Vec<AbortedTxn>,
}

/// Sender that waits for an answer: connection and number.
pub(super) type Asker = (u64, u64);
