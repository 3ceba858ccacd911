//! The state of the voters, which a node's broker reports to `kafka-metadata-quorum`. It travels as JSON in the tagged field
//! [`Extension::Quorum`](crate::extensions::Extension).

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuorumReport {
    /// the name of the controllers' listener
    pub listener: String,
    /// sorted by id, and empty if the broker cannot find the voters
    pub voters: Vec<VoterReport>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterReport {
    /// `None` if only the voter's address is known
    pub id: Option<i32>,
    /// `HOST:PORT`
    pub address: String,
    /// `None` if the voter does not answer, or is not in a quorum
    pub progress: Option<Progress>,
}

/// The state of a voter that serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    pub is_leader: bool,
    /// of the last transaction that it has applied
    pub zxid: i64,
}
