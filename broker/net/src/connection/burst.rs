//! Joins the produce requests that a connection begins without a wait into a [`Burst`], so that a follower gets them in one answer.

use broker_storage::shard::Burst;

use super::Connection;

/// A follower fetches this much of a partition by default, so it gains nothing from a longer burst.
const MAX_BURST_BYTES: usize = 1 << 20;

impl Connection {
    /// Adds the produce request that is about to begin. A lone request needs no burst.
    pub(super) fn join_burst(&mut self, bytes: usize) {
        if self.burst_bytes >= MAX_BURST_BYTES {
            self.end_burst();
        }

        let may_have_successor = !self.buf.bytes.is_empty() || self.was_read_full;
        if self.burst_bytes > 0 {
            self.burst_bytes += bytes;
        } else if may_have_successor && bytes < MAX_BURST_BYTES {
            self.peer.replace_burst(Some(Burst::default()));
            self.burst_bytes = bytes;
        }
    }

    /// Gives up this connection's share. The connection must not wait for anything before that.
    pub(super) fn end_burst(&mut self) {
        if std::mem::take(&mut self.burst_bytes) > 0 {
            self.peer.replace_burst(None);
        }
    }
}
