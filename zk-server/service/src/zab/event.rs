//! Events of leader and learners for the operator's log.

use std::net::SocketAddr;

use crate::config::Role;
use crate::ids::{ServerId, Zxid};

/// Method that brings a learner up to date.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sync {
    Diff,
    Trunc,
    Snap,
}

/// Server that a learner is connected to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    Leader(ServerId),
    /// a follower that serves observers
    ObserverMaster(ServerId),
}

impl Source {
    pub fn id(self) -> ServerId {
        match self {
            Self::Leader(id) | Self::ObserverMaster(id) => id,
        }
    }

    pub fn role_name(self) -> &'static str {
        match self {
            Self::Leader(_) => "the leader",
            Self::ObserverMaster(_) => "the observer master",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Event {
    /// Leader: a learner has identified itself (Java: "Follower sid: {} : info : {}").
    LearnerConnected { server: ServerId, peer: SocketAddr, role: Role },
    /// Leader: a learner is sent what it is missing (Java: "Synchronizing with Learner sid: {}").
    Synchronizing {
        server: ServerId,
        sync: Sync,
        /// the end of its history
        learner_zxid: Zxid,
        /// the end of the leader's
        leader_zxid: Zxid,
        min_committed: Zxid,
        max_committed: Zxid,
    },
    /// Leader: a learner may serve.
    LearnerSynced { server: ServerId },
    /// Leader: a learner's connection is closed (Java: "******* GOODBYE").
    LearnerClosed {
        /// `None`: it has not identified itself
        server: Option<ServerId>,
        peer: SocketAddr,
        /// its id is still connected
        has_other_link: bool,
        reason: String,
    },
    /// Leader: two learners serve with one id.
    Twins { server: ServerId, peers: [SocketAddr; 2] },
    /// Learner: another server with the id of its leader looks for a leader.
    TwinOfLeader { leader: ServerId },
    /// Leader: a quorum follows (Java: "Have quorum of supporters, sids: [{}]; starting up and
    /// setting last processed zxid: 0x{}").
    QuorumEstablished { servers: Vec<ServerId>, zxid: Zxid },
    /// Leader: before it has a quorum, a voter looks for a leader again (Java: "Quit leading due to voter
    /// changed mind.").
    DisloyalVoter { server: ServerId },
    /// Learner: an observer lets others come first (Java: "Waiting for {} ms before reconnecting with the
    /// leader").
    Waiting { ms: u64 },
    /// Learner: dialling the leader failed, and is tried again.
    LeaderUnreachable { leader: Source, dials: u64, reason: String },
    /// Learner: the leader has closed the connection without a packet. `config_version`: this server's.
    TurnedAway { leader: Source, config_version: Zxid },
    /// Learner: the leader has begun to send what is missing here (Java: "Getting a diff from the
    /// leader 0x{}"). `ours`: the end of this server's history.
    Receiving { leader: Source, sync: Sync, zxid: Zxid, ours: Zxid },
}
