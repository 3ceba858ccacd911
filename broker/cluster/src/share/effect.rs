//! Inputs and effects of a [`ShareLeader`](super::ShareLeader).

use std::ops::Range;
use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::share_format::ShareState;
pub use proto::kafka::Refusal;
use proto::kafka::{ErrorCode, Uuid};

/// A partition as requests of share groups name it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct PartitionKey {
    pub topic_id: Uuid,
    pub partition: i32,
}

/// The `share.*` keys of a group that delivery needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ShareSettings {
    pub lock_duration_ms: u64,
    pub delivery_count_limit: u8,
    pub max_record_locks: i64,
    pub may_renew: bool,
}

impl Default for ShareSettings {
    fn default() -> Self {
        Self {
            lock_duration_ms: 30_000,
            delivery_count_limit: 5,
            max_record_locks: 2000,
            may_renew: true,
        }
    }
}

/// The part of a ShareFetch or ShareAcknowledge that concerns its session.
#[derive(Debug, Clone, Copy)]
pub struct SessionRequest<'a> {
    pub group: &'a str,
    pub member: &'a str,
    pub epoch: i32,
    /// A session ends with the connection that has opened it.
    pub connection: u64,
    pub added: &'a [PartitionKey],
    pub forgotten: &'a [PartitionKey],
    pub settings: ShareSettings,
}

/// One session of a member. A session that replaces it has another id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionId {
    pub group: Arc<str>,
    pub member: Arc<str>,
    pub(super) number: u64,
}

/// Acknowledgements of consecutive offsets, as requests have them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AckBatch {
    pub first_offset: i64,
    pub last_offset: i64,
    /// one type for all offsets, or one for each
    pub types: Vec<i8>,
}

impl AckBatch {
    /// The offset has no record.
    pub const GAP: i8 = 0;
    pub const ACCEPT: i8 = 1;
    pub const RELEASE: i8 = 2;
    pub const REJECT: i8 = 3;
    pub const RENEW: i8 = 4;
}

/// The next step of a fetch in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Position {
    /// Read the log at this offset.
    At(i64),
    /// Choose the offset by `share.auto.offset.reset`, and call [`set_start`](super::ShareLeader::set_start).
    WithoutStart,
    /// Wait for [`Effect::Wake`]: the state is being read, or too many records are in flight.
    Blocked,
    /// As `Blocked`. The coordinator has refused the last read with this code.
    Refused(ErrorCode),
    /// The broker has the states of too many partitions.
    OverLimit,
}

/// One batch of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogBatch {
    pub offsets: Range<i64>,
    /// false for markers, empty batches, and aborted batches that the group must not see
    pub is_deliverable: bool,
}

/// The result of a read of the log.
#[derive(Debug, Clone, Default)]
pub struct LogSlice {
    pub log_start: i64,
    /// `batches` has all batches with one of these offsets
    pub offsets: Range<i64>,
    pub batches: Vec<LogBatch>,
}

/// The records that one fetch may acquire in a partition.
#[derive(Debug, Clone, Copy)]
pub struct AcquireLimit {
    pub max_records: i64,
    /// false: the rest of the last batch is acquired too
    pub is_exact: bool,
}

/// Offsets that a member has acquired.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Acquired {
    pub offsets: Range<i64>,
    pub delivery_count: u8,
}

/// A change that no client may learn of before it is confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Ticket {
    pub key: PartitionKey,
    pub(super) number: u64,
}

/// Names one read or write of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// The common part of reads and writes. The driver reports exactly one result for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateCall {
    pub id: CallId,
    pub group: Arc<str>,
    pub key: PartitionKey,
    pub leader_epoch: LeaderEpoch,
}

/// A state with the epoch that allows its holder to write it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OpenedState {
    pub state_epoch: i32,
    pub state: ShareState,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Read the state at the group's coordinator, and call [`on_read`](super::ShareLeader::on_read).
    Read(StateCall),
    /// Write the state there, and call [`on_written`](super::ShareLeader::on_written).
    Write(StateCall, OpenedState),
    /// The outcome of a ticket. After an error its records are not acquired, and its acknowledgements may or may not count.
    Confirmed(Ticket, Result<(), Refusal>),
    /// The waiting fetches of this group have to ask for their positions again.
    Wake(Arc<str>),
}
