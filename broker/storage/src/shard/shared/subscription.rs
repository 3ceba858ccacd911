//! The meeting point of a fetch and the shards. Each partition of the fetch has a slot, and its shard keeps a standing read
//! for it. The shard reads again when the partition changes, and leaves the result here. A fetch session keeps its
//! subscription, so a later request names only the partitions that changed or still have records.
//!
//! A change is reported to sessions before its cause is answered. So a fetch that follows an acknowledged produce finds the
//! records.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use proto_runtime::sync::{Mutex, MutexGuard};
use smallvec::SmallVec;
use tokio::time::{Sleep, sleep};

use super::burst::{Burst, Hold};
use super::requests::{ReadItem, ShardGone};
use crate::log::{Gauge, LogError, ReadPlan};

/// Number of a partition within its subscription.
pub type Slot = usize;

/// The reads of one round. A session mostly has one partition with news.
pub type ReadItems = SmallVec<[(Slot, ReadItem); 1]>;

/// The result of reading one partition.
#[derive(Debug)]
pub struct Found {
    pub result: Result<ReadPlan, LogError>,
    /// Another read gives the same result until the partition changes, and the shard reports that change.
    pub is_idle: bool,
    /// The read that loads the records, if the result only offers them.
    pub(in crate::shard) offered: Option<Box<ReadItem>>,
}

impl Found {
    pub(in crate::shard) fn new(
        item: &ReadItem,
        result: Result<ReadPlan, LogError>,
        is_idle: bool,
    ) -> Self {
        let is_offer = result.as_ref().is_ok_and(ReadPlan::is_offer);
        Self { result, is_idle, offered: is_offer.then(|| Box::new(item.clone())) }
    }

    pub(in crate::shard) fn bytes(&self) -> usize {
        self.result.as_ref().map_or(0, |plan| plan.len)
    }

    /// Whether the result is sent at once, whatever the request's `min_bytes`.
    pub(in crate::shard) fn is_urgent(&self) -> bool {
        self.result.as_ref().map_or(true, |plan| {
            // records of an older segment do not wait for appends to a newer one
            plan.more_segments && plan.len > 0 || plan.diverging.is_some() || plan.nearest.is_some()
        })
    }
}

#[derive(Debug, Default)]
pub struct Subscription {
    state: Mutex<State>,
    /// arrival of the last request, by the shards' clock
    fetched_ms: AtomicI64,
}

#[derive(Debug, Default)]
struct State {
    slots: Vec<SlotState>,
    last_ticket: u64,
    /// Slots whose partition changed between two rounds. Their standing reads have ended.
    changed: Vec<Slot>,
    last_round: u64,
    round: Option<OpenRound>,
    /// The timer of the last round stays registered until the next round ends. A timer that is due before all others of its
    /// thread costs two system calls, and with this one in place the next one is not.
    last_timer: Option<Pin<Box<Sleep>>>,
}

#[derive(Debug, Clone, Copy, Default)]
struct SlotState {
    /// ticket of the one standing read that counts, or 0
    ticket: u64,
    /// index into the results of the last round that had one for this slot
    position: usize,
}

#[derive(Debug)]
struct OpenRound {
    found: Vec<(Slot, Found)>,
    bytes: usize,
    min_bytes: usize,
    /// The results are enough for an answer, or the time is over.
    is_satisfied: bool,
    /// shards that have not read their part of the request yet
    pending_shards: usize,
    hold: Hold,
    is_shard_gone: bool,
    waker: Option<Waker>,
}

impl OpenRound {
    fn is_ready(&self) -> bool {
        self.is_shard_gone || !self.wants_more() && self.pending_shards == 0
    }

    fn wants_more(&self) -> bool {
        !self.is_satisfied || self.hold.is_active()
    }

    fn stop_waiting(&mut self) {
        self.is_satisfied = true;
        self.hold = Hold::default();
    }

    fn waker_if_ready(&mut self) -> Option<Waker> {
        self.is_ready().then(|| self.waker.take())?
    }
}

impl State {
    fn round(&mut self, number: u64) -> Option<&mut OpenRound> {
        if self.last_round == number { self.round.as_mut() } else { None }
    }

    /// Whether a request waits for the result of this read. Between two requests the slot is marked as changed instead.
    fn is_awaited(&mut self, read: &StandingRead) -> bool {
        let Some(slot) = self.slots.get_mut(read.slot) else {
            return false;
        };
        if slot.ticket == read.ticket && self.round.is_none() {
            slot.ticket = 0;
            self.changed.push(read.slot);
        }
        slot.ticket == read.ticket
    }
}

impl Subscription {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    pub(super) fn wake_if_ready(&self) {
        let waker = self.lock().round.as_mut().and_then(OpenRound::waker_if_ready);
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Begins the round of a request, and ends the standing reads of the slots in `cancelled`. Also returns the slots that
    /// changed since the previous round. A previous round that is still open ends without results.
    pub fn begin_round(
        self: &Arc<Self>,
        cancelled: impl Iterator<Item = Slot>,
    ) -> (Round, Vec<Slot>) {
        let mut state = self.lock();
        for slot in cancelled {
            if let Some(slot) = state.slots.get_mut(slot) {
                slot.ticket = 0;
            }
        }

        state.last_round += 1;
        let previous = state.round.replace(OpenRound {
            found: Vec::new(),
            bytes: 0,
            min_bytes: usize::MAX,
            is_satisfied: false,
            pending_shards: 0,
            hold: Hold::default(),
            is_shard_gone: false,
            waker: None,
        });

        let round = Round {
            subscription: self.clone(),
            number: state.last_round,
            replaced: previous.and_then(|round| round.waker),
        };
        (round, std::mem::take(&mut state.changed))
    }
}

/// The share of one request in a subscription. Results are collected until it is dropped.
#[derive(Debug)]
pub struct Round {
    subscription: Arc<Subscription>,
    number: u64,
    /// The request whose round was still open. It is woken when this one ends, where no session is locked.
    replaced: Option<Waker>,
}

impl Round {
    /// Begins the first round of a new subscription.
    pub fn first() -> Self {
        Arc::<Subscription>::default().begin_round([].into_iter()).0
    }

    pub fn subscription(&self) -> &Arc<Subscription> {
        &self.subscription
    }

    /// Records the arrival of the request, and returns the standing reads that are to be sent to the shards.
    pub(in crate::shard) fn issue_reads(
        &self,
        items: impl IntoIterator<Item = (Slot, ReadItem)>,
        min_bytes: usize,
        shares_budget: bool,
        now_ms: i64,
    ) -> Vec<StandingRead> {
        let subscription = &self.subscription;
        let mut state = subscription.lock();
        let Some(round) = state.round(self.number) else {
            return Vec::new();
        };

        round.min_bytes = min_bytes;
        round.is_satisfied |= round.bytes >= min_bytes;
        subscription.fetched_ms.store(now_ms, Ordering::Release);

        // A read that takes any records and has a budget of its own saves the second trip to its shard.
        let gauge = (min_bytes > 1 || shares_budget).then(|| Gauge::new(min_bytes > 1));
        let issue = |(slot, item)| {
            if state.slots.len() <= slot {
                state.slots.resize(slot + 1, SlotState::default());
            }

            state.last_ticket += 1;
            let ticket = state.last_ticket;
            let slots: &mut [SlotState] = &mut state.slots;
            slots[slot].ticket = ticket;
            StandingRead {
                item,
                gauge,
                is_idle: false,
                subscription: Arc::downgrade(subscription),
                slot,
                ticket,
            }
        };
        items.into_iter().map(issue).collect()
    }

    /// Holds the answer back until a shard has read its part.
    pub(in crate::shard) fn pending_shard(&self) -> PendingShard {
        if let Some(round) = self.subscription.lock().round(self.number) {
            round.pending_shards += 1;
        }
        PendingShard { subscription: Arc::downgrade(&self.subscription), round: self.number }
    }

    /// Stops waiting for more records.
    pub fn expire(&self) {
        if let Some(round) = self.subscription.lock().round(self.number) {
            round.stop_waiting();
        }
    }

    /// Waits for the results. After `max_wait` they need not be enough.
    pub(in crate::shard) async fn wait(
        &self,
        max_wait: Option<Duration>,
    ) -> Result<Vec<(Slot, Found)>, ShardGone> {
        let mut timer = max_wait.map(|wait| Box::pin(sleep(wait)));
        let results = poll_fn(|cx| {
            let results = self.poll(cx);
            if results.is_pending()
                && timer.as_mut().is_some_and(|t| t.as_mut().poll(cx).is_ready())
            {
                self.expire();
                return self.poll(cx);
            }
            results
        });
        let results = results.await;
        self.subscription.lock().last_timer = timer;
        results
    }

    /// Returns the results once they are enough for an answer, and ends the round.
    pub fn poll(&self, cx: &mut Context<'_>) -> Poll<Result<Vec<(Slot, Found)>, ShardGone>> {
        let mut state = self.subscription.lock();
        let Some(round) = state.round(self.number) else {
            // a later request of the session has replaced this one
            return Poll::Ready(Ok(Vec::new()));
        };

        if !round.is_ready() {
            if !(round.waker.as_ref()).is_some_and(|waker| waker.will_wake(cx.waker())) {
                round.waker = Some(cx.waker().clone());
            }
            return Poll::Pending;
        }

        let round = state.round.take().filter(|round| !round.is_shard_gone);
        Poll::Ready(round.map(|round| round.found).ok_or(ShardGone))
    }
}

impl Drop for Round {
    fn drop(&mut self) {
        let mut state = self.subscription.lock();
        if state.last_round == self.number {
            state.round = None;
        }
        drop(state);
        if let Some(replaced) = self.replaced.take() {
            replaced.wake();
        }
    }
}

/// A shard that has yet to read its part of a round. A drop without [`Self::finish`] reports that the shard has ended.
#[derive(Debug)]
pub(in crate::shard) struct PendingShard {
    subscription: Weak<Subscription>,
    round: u64,
}

impl PendingShard {
    /// Reports that the shard has read its part. Returns the request's waker if it can be answered now.
    pub(in crate::shard) fn finish(mut self) -> Option<Waker> {
        self.update(|round| round.pending_shards -= 1)
    }

    fn update(&mut self, change: fn(&mut OpenRound)) -> Option<Waker> {
        let subscription = std::mem::take(&mut self.subscription).upgrade()?;
        let mut state = subscription.lock();
        let round = state.round(self.round)?;
        change(round);
        round.waker_if_ready()
    }
}

impl Drop for PendingShard {
    fn drop(&mut self) {
        if let Some(waker) = self.update(|round| round.is_shard_gone = true) {
            waker.wake();
        }
    }
}

/// A read that a partition repeats when it changes.
#[derive(Debug)]
pub(in crate::shard) struct StandingRead {
    pub(in crate::shard) item: ReadItem,
    pub(in crate::shard) gauge: Option<Gauge>,
    /// as in its last result
    pub(in crate::shard) is_idle: bool,
    subscription: Weak<Subscription>,
    slot: Slot,
    ticket: u64,
}

impl StandingRead {
    /// Whether its subscription lives and has not replaced it.
    pub(in crate::shard) fn is_current(&self) -> bool {
        self.subscription.upgrade().is_some_and(|subscription| {
            let state = subscription.lock();
            state.slots[self.slot].ticket == self.ticket
        })
    }

    /// Arrival of its subscription's last request.
    pub(in crate::shard) fn fetched_ms(&self) -> Option<i64> {
        let subscription = self.subscription.upgrade()?;
        Some(subscription.fetched_ms.load(Ordering::Acquire))
    }

    /// Reports a change of the partition. Returns whether a request waits for the new result; if not, this read has ended.
    pub(in crate::shard) fn report_change(&self) -> bool {
        let subscription = self.subscription.upgrade();
        subscription.is_some_and(|subscription| subscription.lock().is_awaited(self))
    }

    /// Hands a result to the waiting request, and adds its waker to `ready` if it can be answered now. Returns whether this
    /// read continues. The request waits for the end of a `burst` whose records satisfy it.
    pub(in crate::shard) fn deliver(
        &mut self,
        found: Found,
        burst: Option<&Burst>,
        ready: &mut Vec<Waker>,
    ) -> bool {
        let Some(subscription) = self.subscription.upgrade() else {
            return false;
        };

        let mut state = subscription.lock();
        if !state.is_awaited(self) {
            return false;
        }

        let State { slots, round, .. } = &mut *state;
        let Some(round) = round else { return false };
        self.is_idle = found.is_idle;
        let former_bytes = round.bytes;
        round.bytes += found.bytes();
        if found.is_urgent() {
            round.stop_waiting();
        }
        // A follower asks for many bytes only to gather records that can wait.
        if found.result.as_ref().is_ok_and(|plan| plan.is_hurried == Some(true)) {
            round.min_bytes = round.min_bytes.min(1);
        }

        let position = &mut slots[self.slot].position;
        match round.found.get_mut(*position) {
            Some((slot, previous)) if *slot == self.slot => {
                round.bytes -= std::mem::replace(previous, found).bytes();
            }
            _ => {
                *position = round.found.len();
                round.found.push((self.slot, found));
            }
        }

        if round.bytes > former_bytes && round.bytes >= round.min_bytes {
            match burst {
                Some(burst) if !round.is_satisfied => {
                    round.hold = burst.hold(self.subscription.clone())
                }
                Some(burst) if round.hold.is_of(burst) => {}
                _ => round.stop_waiting(),
            }
        }
        round.is_satisfied |= round.bytes >= round.min_bytes;
        ready.extend(round.waker_if_ready());

        // the next request reads a partition that is not idle in any case
        self.is_idle || round.wants_more()
    }

    /// Has the waiting request answered with the results that it has.
    pub(in crate::shard) fn dismiss(self) -> Option<Waker> {
        let subscription = self.subscription.upgrade()?;
        let mut state = subscription.lock();
        let round = state.round.as_mut()?;
        round.stop_waiting();
        round.waker_if_ready()
    }
}
