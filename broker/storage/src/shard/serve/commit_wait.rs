//! Appends with acks=all between written and answered. Each waits until the high watermark has passed it, until its time is
//! over, or until the leadership that took it ends. Part of the shard's thread. Mirrors kafka.server.DelayedProduce.
//! Other appends wait in the same way for the sync that `flush.messages` asks for.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::LeaderEpoch;
use hashbrown::hash_map::{Entry, HashMap};
use proto::kafka::ErrorCode;
use tokio::time::Instant;

use super::state::Worker;
use crate::log::{AppendInfo, LogError};
use crate::mutants::{self, Mutant};
use crate::partition::leader::Leader;
use crate::shard::partition::waiters::{Uncommitted, Waiter};
use crate::shard::partition::{Partition, Role};
use crate::shard::shared::context::ShardContext;
use crate::shard::shared::requests::{AppendReply, Appended};

/// Fewer waiting requests than this are kept, whether their clients are still there or not.
pub(in crate::shard) const MIN_WAITERS_TO_SWEEP: usize = 1024;

/// The results of one request, which are yet to be sent.
pub(in crate::shard) type FinishedAppend = (AppendReply, Vec<Appended>);

/// Appends of one request, some of which other replicas do not have yet.
pub(in crate::shard) struct WaitingRequest {
    done: Vec<Appended>,
    open: usize,
    begun: Instant,
    reply: AppendReply,
    _counted: Counted,
}

/// Appends are counted while they wait.
struct Counted(Arc<ShardContext>, usize);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.uncommitted.end_wait(self.1);
    }
}

impl WaitingRequest {
    pub(in crate::shard) fn new(
        done: Vec<Appended>,
        reply: AppendReply,
        context: &Arc<ShardContext>,
    ) -> Self {
        let open = done.iter().filter(|append| append.is_open()).count();
        context.uncommitted.begin_wait(open);
        Self { done, open, begun: Instant::now(), reply, _counted: Counted(context.clone(), open) }
    }

    /// Ends the wait of one append. Returns whether it was the last.
    fn resolve_item(&mut self, item: usize, uncommitted: Option<ErrorCode>) -> bool {
        self.done[item].uncommitted = uncommitted;
        self.open -= 1;
        self.open == 0
    }

    fn finish(mut self) -> FinishedAppend {
        let waited = self.begun.elapsed();
        self.done.iter_mut().for_each(|one| one.waited = waited);
        (self.reply, self.done)
    }

    fn reply(self) {
        let (reply, appended) = self.finish();
        reply.send(appended);
    }
}

impl Partition {
    /// The answer to an append. If the append has to wait, it is [`ErrorCode::REQUEST_TIMED_OUT`] until
    /// [`Self::next_committed`] gives another result.
    pub(in crate::shard) fn append_result(
        &mut self,
        result: Result<AppendInfo, LogError>,
        took: Duration,
        waiter: Waiter,
    ) -> Appended {
        let mut uncommitted = None;
        if let Ok(info) = &result {
            uncommitted = self.wait_for_commit(info.last_offset + 1, waiter);
        }
        Appended { result, uncommitted, offsets: self.log.offsets(), took, waited: Duration::ZERO }
    }

    /// Queues an append that ends at `end`, unless it is committed already. Returns the error that its producer would get now.
    fn wait_for_commit(&mut self, end: i64, waiter: Waiter) -> Option<ErrorCode> {
        if !waiter.needs_all && !self.log.needs_sync_before(end) {
            return None;
        }
        let is_committed =
            self.log.high_watermark() >= end || mutants::is_active(Mutant::AcknowledgeAtOnce);
        if waiter.needs_all && is_committed {
            return self.min_isr_error();
        }

        let epoch = self.leader().map_or(LeaderEpoch::NONE, Leader::epoch);
        let queue = if waiter.needs_all { &mut self.uncommitted } else { &mut self.unsynced };
        // The retry of an idempotent producer has its original offsets, so it may belong before other appends.
        let at = queue.partition_point(|other| other.end <= end);
        queue.insert(at, Uncommitted { end, epoch, waiter });
        Some(ErrorCode::REQUEST_TIMED_OUT)
    }

    /// The ISR may have become too small since the append was taken.
    fn min_isr_error(&self) -> Option<ErrorCode> {
        let leader = self.leader().ok()?;
        let least = self.log.config().min_insync_replicas;
        let is_short = leader.isr().maximal_size() < least.min(leader.replica_count());
        is_short.then_some(ErrorCode::NOT_ENOUGH_REPLICAS_AFTER_APPEND)
    }

    /// The next append that need not wait any more, and its producer's answer. An append of an earlier leadership may have
    /// been truncated, whichever broker leads now.
    fn next_committed(&mut self) -> Option<(Uncommitted, Option<ErrorCode>)> {
        let first = self.uncommitted.front()?;
        let error = match self.role() {
            Role::Leader(leader) if first.epoch >= leader.since() => {
                if first.end > self.log.high_watermark() {
                    return None;
                }
                self.min_isr_error()
            }
            _ => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        Some((self.uncommitted.pop_front()?, error))
    }

    /// Returns the next append whose wait for a sync is over, with its answer.
    fn next_synced(&mut self) -> Option<(Uncommitted, Option<ErrorCode>)> {
        let first = self.unsynced.front()?;
        let error = match self.role() {
            _ if self.log.is_poisoned() => Some(ErrorCode::KAFKA_STORAGE_ERROR),
            Role::Leader(leader) if first.epoch >= leader.since() => {
                if self.log.needs_sync_before(first.end) {
                    return None;
                }
                None
            }
            _ => Some(ErrorCode::NOT_LEADER_OR_FOLLOWER),
        };
        Some((self.unsynced.pop_front()?, error))
    }
}

/// The requests of one shard that wait for other replicas.
#[derive(Default)]
pub(in crate::shard) struct WaitingAppends {
    requests: HashMap<u64, (WaitingRequest, Instant)>,
    deadlines: BTreeSet<(Instant, u64)>,
    next_id: u64,
    /// number of requests that were left by the last sweep
    after_sweep: usize,
}

impl WaitingAppends {
    /// The id of the request that is parked next.
    pub(in crate::shard) fn next_id(&self) -> u64 {
        self.next_id
    }

    pub(in crate::shard) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(due, _)| *due)
    }

    /// Moves the requests to `finished` whose last append in this partition is committed, or never will be.
    pub(in crate::shard) fn resolve_committed(
        &mut self,
        partition: &mut Partition,
        finished: &mut Vec<FinishedAppend>,
    ) {
        while let Some((append, uncommitted)) =
            partition.next_committed().or_else(|| partition.next_synced())
        {
            let Entry::Occupied(mut waiter) = self.requests.entry(append.waiter.request_id) else {
                continue;
            };
            if waiter.get_mut().0.resolve_item(append.waiter.item, uncommitted) {
                let (request, due) = waiter.remove();
                self.deadlines.remove(&(due, append.waiter.request_id));
                finished.push(request.finish());
            }
        }
    }

    /// Answers all requests with what is known of them.
    pub(in crate::shard) fn answer_all(&mut self) {
        self.deadlines.clear();
        let requests = self.requests.drain();
        requests.for_each(|(_, (request, _))| request.reply());
    }
}

impl Worker {
    pub(in crate::shard) fn park_appends(&mut self, request: WaitingRequest, max_wait: Duration) {
        let waiting = &mut self.waiting_appends;
        let id = waiting.next_id;
        let due = request.begun + max_wait;
        waiting.next_id += 1;
        waiting.deadlines.insert((due, id));
        waiting.requests.insert(id, (request, due));
        if waiting.requests.len() < MIN_WAITERS_TO_SWEEP.max(waiting.after_sweep * 2) {
            return;
        }

        // a client may ask for a wait of weeks, and disconnect
        waiting.requests.retain(|id, (request, due)| {
            let is_gone = request.reply.is_closed();
            if is_gone {
                waiting.deadlines.remove(&(*due, *id));
            }
            !is_gone
        });
        waiting.after_sweep = waiting.requests.len();
        self.forget_dismissed_appends();
    }

    /// Answers the requests whose time is over.
    pub(in crate::shard) fn expire_appends(&mut self) {
        let waiting = &mut self.waiting_appends;
        if waiting.deadlines.is_empty() {
            return;
        }

        let now = Instant::now();
        let before = waiting.requests.len();
        while waiting.next_deadline().is_some_and(|due| due <= now) {
            let id = waiting.deadlines.pop_first().map(|(_, id)| id);
            if let Some((request, _)) = id.and_then(|id| waiting.requests.remove(&id)) {
                request.reply();
            }
        }

        if waiting.requests.len() < before {
            self.forget_dismissed_appends();
        }
    }

    fn forget_dismissed_appends(&mut self) {
        let requests = &self.waiting_appends.requests;
        for hosted in self.partitions.values_mut() {
            let waits = |append: &Uncommitted| requests.contains_key(&append.waiter.request_id);
            hosted.uncommitted.retain(waits);
            hosted.unsynced.retain(waits);
        }
    }
}
