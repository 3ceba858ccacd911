//! Joins the produce requests that a connection begins without a wait into a [`Burst`], so that they share a follower's fetch
//! and a sync. The requests of a [cohort](super::cohort) wait for each other.

use std::task::Context;
use std::time::Instant;

use broker_storage::shard::Burst;
use tokio::time::sleep_until;

use super::{Connection, InProgress, LazyClock};

/// A follower fetches this much of a partition by default, so it gains nothing from a longer burst.
const MAX_BURST_BYTES: usize = 1 << 20;

impl Connection {
    /// Adds the produce request that is about to begin. A lone request needs no burst.
    pub(super) fn join_burst(&mut self, bytes: usize) {
        if self.burst_bytes >= MAX_BURST_BYTES {
            self.end_burst();
        }

        let oldest = self.in_progress.front().and_then(|request| request.span);
        let unanswered_bytes = oldest.map_or(bytes as u64, |oldest| self.window.bytes_from(oldest));
        self.cohort.on_request(self.in_progress.len() + 1, unanswered_bytes, self.read_at);

        let may_have_successor =
            self.cohort.is_arriving() || !self.buf.bytes.is_empty() || self.was_read_full;
        if self.burst_bytes > 0 {
            self.burst_bytes += bytes;
        } else if may_have_successor && bytes < MAX_BURST_BYTES {
            self.peer.replace_burst(Some(Burst::default()));
            self.burst_bytes = bytes;
        }
    }

    /// Gives up this connection's share. Only the timer of a cohort lets the connection wait before that.
    pub(super) fn end_burst(&mut self) {
        if std::mem::take(&mut self.burst_bytes) > 0 {
            self.peer.replace_burst(None);
        }
    }

    /// Whether the oldest answer is ready, and waits for the rest of its cohort.
    pub(super) fn holds_answers(&mut self, clock: &mut LazyClock) -> bool {
        let answered = self.in_progress.front().filter(|oldest| oldest.is_answered());
        let Some(span) = answered.and_then(|oldest| oldest.span) else { return false };

        let are_all_ready = self.in_progress.iter().all(InProgress::is_answered);
        self.cohort.holds_answer(span.read_at, are_all_ready, clock.now())
    }

    /// Returns whether a wait of the cohort has ended because its time is over.
    pub(super) fn poll_cohort(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(deadline) = self.cohort.deadline() else {
            self.cohort_timer = None;
            return false;
        };

        let timer = self.cohort_timer.get_or_insert_with(|| Box::pin(sleep_until(deadline.into())));
        if timer.deadline() != deadline.into() {
            timer.as_mut().reset(deadline.into());
        }
        if timer.as_mut().poll(cx).is_pending() {
            return false;
        }

        self.cohort.expire(Instant::now());
        true
    }
}
