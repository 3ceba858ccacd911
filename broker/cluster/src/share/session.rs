//! The share session of one member: its epoch, and the partitions that it fetches. Mirrors `ShareSession`.

use std::collections::BTreeSet;

use proto::kafka::ErrorCode;

use super::effect::{PartitionKey, Refusal};

/// A fetch with this epoch opens a session.
pub const OPENING_EPOCH: i32 = 0;
/// A request with this epoch closes its session.
pub const CLOSING_EPOCH: i32 = -1;

#[derive(Debug)]
pub(super) struct Session {
    pub(super) number: u64,
    pub(super) connection: u64,
    pub(super) partitions: BTreeSet<PartitionKey>,
    /// of the next request
    epoch: i32,
    fetches: usize,
}

impl Session {
    pub(super) fn new(number: u64, connection: u64) -> Self {
        Self { number, connection, partitions: BTreeSet::new(), epoch: OPENING_EPOCH, fetches: 0 }
    }

    /// Accepts the epoch of a request.
    pub(super) fn advance(&mut self, epoch: i32) -> Result<(), Refusal> {
        if epoch == CLOSING_EPOCH {
            return Ok(());
        }
        if epoch != self.epoch {
            let why = format!("The share session expects epoch {}.", self.epoch);
            return Err(Refusal::new(ErrorCode::INVALID_SHARE_SESSION_EPOCH, why));
        }
        self.epoch = self.epoch.checked_add(1).unwrap_or(1);
        Ok(())
    }

    /// Returns the partitions for a fetch. Each one is the first in turn, so a busy one starves no other.
    pub(super) fn fetch_order(&mut self) -> Vec<PartitionKey> {
        let mut order: Vec<_> = self.partitions.iter().copied().collect();
        let first = self.fetches % order.len().max(1);
        order.rotate_left(first);
        self.fetches = self.fetches.wrapping_add(1);
        order
    }
}
