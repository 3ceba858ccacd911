//! Initial values of a peer: the configuration, and what the files held.

use crate::core::Settings;
use crate::election;
use crate::ids::{Epoch, ServerId};
use crate::quorum::View;
use crate::tree::Database;
use crate::zab;

/// Settings of a server in an ensemble; each field names its key.
#[derive(Debug, Clone)]
pub struct PeerSettings {
    /// `myid`
    pub id: ServerId,
    /// of the server that runs while there is a leader; `server_id` is `myid`
    pub server: Settings,
    pub zab: zab::Settings,
    pub election: election::Settings,
    /// `commitLogCount`
    pub commit_log_count: usize,
    /// `readonlymode.enabled`
    pub read_only: bool,
    /// `oraclePath`: the oracle's answer; `None`: no oracle
    pub oracle: Option<bool>,
    /// `syncEnabled`: an observer writes what it gets to its log
    pub sync_enabled: bool,
    /// `observer.election.DelayMs`: the longest delay before an observer looks for a leader
    pub observer_election_delay_ms: u64,
}

/// State of the files at the start.
#[derive(Debug)]
pub struct PeerStart {
    /// snapshot and log, replayed to the end
    pub database: Database,
    /// the content of files that are in doubt; `database` is empty then
    pub doubted: Option<Box<Database>>,
    /// `currentEpoch`: of the leader whose history this is
    pub current_epoch: Epoch,
    /// `acceptedEpoch`: the newest that this server has promised itself to
    pub accepted_epoch: Epoch,
    /// the configuration in use
    pub active: View,
    /// a newer one that was proposed and not activated (`zoo.cfg.dynamic.next`)
    pub seen: Option<View>,
}
