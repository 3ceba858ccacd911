//! Settings and initial state of leader and learner.

use crate::ids::{Epoch, Now, ServerId, Zxid};
use crate::quorum::View;

/// Configuration that ZAB reads. Times in milliseconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Settings {
    pub tick_time_ms: u64,
    /// ticks for discovery and synchronisation
    pub init_limit: u64,
    /// ticks without a packet
    pub sync_limit: u64,
    /// `failureDetectionMs`: silence after which a peer whose machine does not answer has failed; 0: `sync_limit`
    pub failure_detection_ms: u64,
    /// ticks for connecting to the leader; 0: `init_limit`
    pub connect_limit: u64,
    /// `leaderConnectDelayDuringRetryMs`
    pub connect_retry_ms: u64,
    /// `leader.maxTimeToWaitForEpoch`; negative: no such limit
    pub max_time_to_wait_for_epoch_ms: i64,
    /// the latency of every n-th ACK is measured (`leader.ackLoggingFrequency`); 0: never
    pub ack_frequency: i64,
    pub max_concurrent_snap_syncs: usize,
    pub max_concurrent_diff_syncs: usize,
    /// how much of a snapshot's size may be read from the log for a sync; negative: nothing
    pub snapshot_size_factor: f64,
    pub force_snap_sync: bool,
    /// bytes of a transaction that servers read
    pub longest_record: usize,
    pub reconfig_enabled: bool,
    /// Followers serve observers, and observers connect to them (`observerMasterPort`).
    pub observer_masters: bool,
    /// `observer.reconnectDelayMs`: the longest delay before an observer connects
    pub reconnect_delay_ms: u64,
}

impl Settings {
    /// The defaults of the keys.
    pub const DEFAULT: Self = Self {
        tick_time_ms: 2000,
        init_limit: 10,
        sync_limit: 5,
        failure_detection_ms: 0,
        connect_limit: 0,
        connect_retry_ms: 100,
        max_time_to_wait_for_epoch_ms: -1,
        ack_frequency: 1000,
        max_concurrent_snap_syncs: 10,
        max_concurrent_diff_syncs: 100,
        snapshot_size_factor: 0.33,
        force_snap_sync: false,
        longest_record: 2 * 0xfffff,
        reconfig_enabled: false,
        observer_masters: false,
        reconnect_delay_ms: 0,
    };
}

impl Default for Settings {
    fn default() -> Self {
        Self::DEFAULT
    }
}

impl Settings {
    /// Returns a pseudo-random delay below `longest_ms`, from the server's id and the time, so that servers do not act at once.
    pub fn jitter_us(longest_ms: u64, me: ServerId, now: Now) -> u64 {
        let mut x = now.mono_us ^ (me.0 as u64).rotate_left(32);
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (x ^ (x >> 31)) % (longest_ms * 1000).max(1)
    }

    pub fn ticks_us(&self, ticks: u64) -> u64 {
        ticks * self.tick_time_ms * 1000
    }
}

/// State of a server when an election ends.
#[derive(Debug, Clone)]
pub struct Start {
    pub me: ServerId,
    /// the configuration that is active
    pub active: View,
    /// the last proposed configuration, or the active one if no later one exists
    pub last_seen: View,
    pub accepted_epoch: Epoch,
    pub current_epoch: Epoch,
    /// of the last transaction in log and database, which are the same here
    pub last_zxid: Zxid,
    /// The answer of the oracle of an ensemble of two (`oraclePath`): whether this server may go on without the other one.
    /// `None`: no oracle.
    pub oracle: Option<bool>,
    /// A learner connects no sooner, on the monotonic clock.
    pub connects_us: u64,
    /// Time that a leader may take to accept a connection, and this server's disk to write an epoch, before another server
    /// has its turn to lead. It grows with each role that comes to nothing.
    pub takeover_timeout_us: u64,
}
