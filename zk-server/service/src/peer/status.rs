//! State of a peer for `stat`, `mntr`, the admin server and log lines: data only.

use proto::quorum::PeerState;

use crate::ids::{Epoch, ServerId, Zxid};
use crate::quorum::View;

/// Java's `QuorumPeer.ZabState`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ZabState {
    Election,
    Discovery,
    Synchronization,
    Broadcast,
}

/// State of a peer at one time.
#[derive(Debug, Clone)]
pub struct PeerStatus {
    pub id: ServerId,
    pub state: PeerState,
    pub zab: ZabState,
    /// the leader, as far as this server knows
    pub leader: Option<ServerId>,
    pub current_epoch: Epoch,
    pub accepted_epoch: Epoch,
    /// the last transaction that was applied
    pub last_processed: Zxid,
    /// the last transaction that was given to the log
    pub last_appended: Zxid,
    pub active: View,
    /// the last proposed configuration, or the active one if no later one exists
    pub seen: View,
    /// how long the last election took; none before the first
    pub election_us: Option<u64>,
}
