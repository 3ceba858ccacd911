//! State machines of one replica, as leader and as follower. They work on offsets alone. Pure: no
//! clock, no disk, no network. Mirrors the decisions of kafka.cluster.Partition.

pub mod claims;
pub mod follower;
pub mod isr;
pub mod leader;
pub(crate) mod refused;

use broker_common::ids::{BrokerId, LeaderEpoch, PartitionEpoch};

/// Offer of a replica to leave the ISR or its leadership. It holds for the leader epoch that it names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Withdrawal {
    Leader {
        epoch: LeaderEpoch,
        /// followers with room that have the leader's whole log
        successors: Vec<BrokerId>,
        /// number of them that have to be in the ISR
        min_isr: usize,
    },
    /// a leader with damage, which stays in the ISR
    Damaged {
        epoch: LeaderEpoch,
        /// followers that have the leader's whole log and the records that it is missing
        successors: Vec<BrokerId>,
    },
    /// a follower that has dropped records
    Follower { epoch: LeaderEpoch },
    /// a replica whose log could not be created
    WithoutLog { epoch: LeaderEpoch },
}

impl Withdrawal {
    pub fn is_of_leader(&self) -> bool {
        matches!(self, Self::Leader { .. } | Self::Damaged { .. })
    }

    pub fn epoch(&self) -> LeaderEpoch {
        let (Self::Leader { epoch, .. }
        | Self::Damaged { epoch, .. }
        | Self::Follower { epoch }
        | Self::WithoutLog { epoch }) = self;
        *epoch
    }
}

/// The state of one partition as the controller sends it to a broker that has a replica of it (LeaderAndIsr).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Assignment {
    pub leader: BrokerId,
    pub leader_epoch: LeaderEpoch,
    /// version of the partition's state in ZooKeeper
    pub partition_epoch: PartitionEpoch,
    /// with those that come and go in a reassignment
    pub replicas: Vec<BrokerId>,
    /// those that a reassignment adds
    pub adding: Vec<BrokerId>,
    /// those that a reassignment takes away
    pub removing: Vec<BrokerId>,
    pub isr: Vec<BrokerId>,
    pub is_new: bool,
    /// The state lists [eligible replicas](broker_common::zk::eligible).
    pub has_eligible: bool,
    /// The replicas whose brokers are in a controlled shutdown. Only our controller names them, and only for the log.
    pub stopping: Vec<BrokerId>,
}
