//! One group in one partition: its window, and the reads and writes that keep the coordinator's copy current.
//!
//! One read or write is in flight. Changes that arrive meanwhile share the next write. A write that fails may still reach the
//! coordinator, so a read follows it: that changes the state epoch, and the coordinator refuses the late write.
//!
//! - After that read, the leader keeps its locks if epoch and state show only its own calls. So a coordinator that moves causes
//!   no second delivery.
//! - A member that adds a partition causes a write too, and so does a fetch 30 s after the last one. So a leader at the end of
//!   its log notices a reset.
//! - A start offset after the log's end moves back to that end, as after an unclean election. Java skips the new records.

use std::sync::Arc;

use broker_common::ids::LeaderEpoch;
use broker_common::share_format::ShareState;
use broker_storage::mutants::{self, Mutant};
use proto::kafka::ErrorCode;

use super::effect::{
    AckBatch, AcquireLimit, Acquired, CallId, Effect, LogSlice, OpenedState, PartitionKey,
    Position, Refusal, ShareSettings, StateCall, Ticket,
};
use super::window::{Window, not_acquired};
use crate::coordinator::{Entry, Timers};

/// A request waits this long for a coordinator that moves or loads. Clients wait for 30 s.
pub(super) const CONFIRM_TIMEOUT_MS: u64 = 10_000;

/// A state without requests and locks leaves the memory after this time.
pub(super) const IDLE_TIMEOUT_MS: u64 = 30_000;

/// A state that is fetched without a change is written this often, so the leader notices a reset.
pub(super) const CHECK_INTERVAL_MS: u64 = 30_000;

/// The first and the longest pause after a failed read or write.
const BACKOFF_RANGE_MS: (u64, u64) = (20, 1000);

/// The parts of the machine that all partitions share.
#[derive(Debug, Default)]
pub(super) struct Context {
    pub(super) now_ms: u64,
    pub(super) effects: Vec<Effect>,
    pub(super) timers: Timers<(Arc<str>, PartitionKey)>,
    last_number: u64,
}

impl Context {
    /// Returns a number that is higher than all earlier ones. Sessions, tickets and calls have such numbers.
    pub(super) fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    pub(super) fn wake(&mut self, group: &Arc<str>) {
        if !matches!(self.effects.last(), Some(Effect::Wake(last)) if last == group) {
            self.effects.push(Effect::Wake(group.clone()));
        }
    }
}

/// The relation to the coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Link {
    /// The next request starts a read.
    Closed,
    /// A call has failed.
    Pausing {
        until_ms: u64,
    },
    Reading(CallId),
    Open,
    /// The write has all changes with a number below its id.
    Writing(CallId),
}

#[derive(Debug)]
struct Waiter {
    ticket: u64,
    deadline_ms: u64,
}

#[derive(Debug)]
pub(super) struct SharePartition {
    group: Arc<str>,
    key: PartitionKey,
    leader_epoch: LeaderEpoch,
    pub(super) settings: ShareSettings,
    /// `None` before the first read, and until the start offset is chosen
    window: Option<Window>,
    link: Link,
    /// the result of the last successful read or write
    stored: Option<OpenedState>,
    /// the state of a later write, whose outcome is unknown
    attempted: Option<ShareState>,
    /// reads since `stored`; each may have raised the state epoch by one
    reads: i32,
    failures: u32,
    /// the reason of the last failed read, unless a retry is likely to succeed
    refusal: Option<ErrorCode>,
    /// Tickets below this number belong to a window that was discarded.
    loaded: u64,
    /// Tickets up to this number are stored.
    confirmed: u64,
    /// A write is due while this number is above `confirmed`.
    wanted: u64,
    waiters: Vec<Waiter>,
    used_ms: u64,
    stored_ms: u64,
    /// the position that waiting fetches know
    announced: Position,
    timer: Option<Entry>,
    timer_ms: u64,
}

impl SharePartition {
    pub(super) fn new(group: Arc<str>, key: PartitionKey, ctx: &mut Context) -> Self {
        Self {
            group,
            key,
            leader_epoch: LeaderEpoch::NONE,
            settings: ShareSettings::default(),
            window: None,
            link: Link::Closed,
            stored: None,
            attempted: None,
            reads: 0,
            failures: 0,
            refusal: None,
            loaded: ctx.next_number(),
            confirmed: 0,
            wanted: 0,
            waiters: Vec::new(),
            used_ms: ctx.now_ms,
            stored_ms: ctx.now_ms,
            announced: Position::Blocked,
            timer: None,
            timer_ms: u64::MAX,
        }
    }

    pub(super) fn has_window(&self) -> bool {
        self.window.is_some()
    }

    fn is_open(&self) -> bool {
        matches!(self.link, Link::Open | Link::Writing(_))
    }

    fn current_position(&self) -> Position {
        match (&self.window, self.is_open()) {
            (_, false) => self.refusal.map_or(Position::Blocked, Position::Refused),
            (None, true) => Position::WithoutStart,
            (Some(window), true) => {
                let next = window.next_offset(&self.settings);
                next.map_or(Position::Blocked, Position::At)
            }
        }
    }

    pub(super) fn position(&mut self, leader_epoch: LeaderEpoch, ctx: &mut Context) -> Position {
        self.leader_epoch = self.leader_epoch.max(leader_epoch);
        self.used_ms = ctx.now_ms;
        match self.link {
            Link::Closed => self.read(ctx),
            Link::Open if ctx.now_ms >= self.stored_ms + CHECK_INTERVAL_MS => self.store(ctx),
            _ => {}
        }
        self.current_position()
    }

    /// Has the state written, although no request waits for it.
    pub(super) fn store(&mut self, ctx: &mut Context) {
        self.wanted = ctx.next_number();
    }

    pub(super) fn set_start(&mut self, offset: i64, ctx: &mut Context) {
        if self.current_position() == Position::WithoutStart {
            self.window = Window::from_state(&ShareState::starting_at(offset));
            self.store(ctx);
        }
    }

    /// Fits the window into the offsets that the log had for a read at `offset`.
    pub(super) fn clamp(&mut self, offset: i64, log_start: i64, log_end: i64, ctx: &mut Context) {
        // Another member has done so meanwhile, and may have acknowledged records after `log_end`.
        if self.current_position() != Position::At(offset) {
            return;
        }
        let clamp =
            |window: &mut Window| window.truncate_to(log_end) | window.advance_to(log_start);
        if self.window.as_mut().is_some_and(clamp) {
            self.store(ctx);
        }
    }

    fn ticket(&self, number: u64) -> Ticket {
        let key = self.key;
        Ticket { key, number }
    }

    pub(super) fn acquire(
        &mut self,
        member: &Arc<str>,
        slice: &LogSlice,
        limit: AcquireLimit,
        ctx: &mut Context,
    ) -> Option<(Vec<Acquired>, Ticket)> {
        if !self.is_open() {
            return None;
        }

        let window = self.window.as_mut()?;
        let number = ctx.next_number();
        if window.advance_to(slice.log_start) | window.skip_gaps(slice) {
            self.wanted = number;
        }

        let acquired = window.reserve(slice, limit, member, number, &self.settings);
        if acquired.is_empty() {
            return None;
        }

        self.waiters.push(Waiter { ticket: number, deadline_ms: ctx.now_ms + CONFIRM_TIMEOUT_MS });
        self.wanted = number;
        Some((acquired, self.ticket(number)))
    }

    pub(super) fn acknowledge(
        &mut self,
        member: &str,
        batches: &[AckBatch],
        ctx: &mut Context,
    ) -> Result<Ticket, Refusal> {
        self.used_ms = ctx.now_ms;
        let window = self.window.as_mut().ok_or_else(not_acquired)?;
        window.acknowledge(member, batches, ctx.now_ms, &self.settings)?;
        Ok(self.ticket(ctx.next_number()))
    }

    pub(super) fn confirm(&mut self, ticket: Ticket, ctx: &mut Context) {
        let result = match ticket.number {
            // The acknowledgements were applied to a window that no longer exists.
            number if number < self.loaded => Err(state_replaced()),
            // The write of another request has stored them meanwhile.
            number if number <= self.confirmed => Ok(()),
            number if mutants::is_active(Mutant::ConfirmBeforeStored) => {
                self.wanted = self.wanted.max(number);
                Ok(())
            }
            number => {
                self.wanted = self.wanted.max(number);
                return self
                    .waiters
                    .push(Waiter { ticket: number, deadline_ms: ctx.now_ms + CONFIRM_TIMEOUT_MS });
            }
        };
        ctx.effects.push(Effect::Confirmed(ticket, result));
    }

    /// Answers the waiters that `matches` accepts. After an error their records are available again.
    fn answer(
        &mut self,
        result: Result<(), Refusal>,
        ctx: &mut Context,
        matches: impl Fn(&Waiter) -> bool,
    ) {
        let key = self.key;
        let window = &mut self.window;
        self.waiters.retain(|waiter| {
            if !matches(waiter) {
                return true;
            }
            let number = waiter.ticket;
            debug_assert!(result.is_err() || number < self.confirmed, "a later write is committed");
            if result.is_err()
                && let Some(window) = window.as_mut()
            {
                window.cancel(number);
            }
            let ticket = Ticket { key, number };
            ctx.effects.push(Effect::Confirmed(ticket, result.clone()));
            false
        });
    }

    /// Makes the records of the tickets available again, before they were sent.
    pub(super) fn cancel(&mut self, tickets: &[u64], why: ErrorCode, ctx: &mut Context) {
        self.answer(Err(why.into()), ctx, |one| tickets.contains(&one.ticket));
    }

    /// Releases all records of a member whose session has ended.
    pub(super) fn release_member(&mut self, owner: &str, ctx: &mut Context) {
        let Some(window) = &mut self.window else {
            return;
        };
        let tickets = window.tickets_of(owner);
        if window.release(&self.settings, |member, _| member == owner) {
            self.store(ctx);
        }
        self.cancel(&tickets, ErrorCode::SHARE_SESSION_NOT_FOUND, ctx);
    }

    fn call(&self, ctx: &mut Context) -> StateCall {
        StateCall {
            id: CallId(ctx.next_number()),
            group: self.group.clone(),
            key: self.key,
            leader_epoch: self.leader_epoch,
        }
    }

    fn read(&mut self, ctx: &mut Context) {
        let call = self.call(ctx);
        self.link = Link::Reading(call.id);
        self.reads = self.reads.saturating_add(1);
        ctx.effects.push(Effect::Read(call));
    }

    /// Starts the read or the write that is due.
    pub(super) fn flush(&mut self, ctx: &mut Context) {
        match (self.link, &self.window, &self.stored) {
            (Link::Closed, ..) if !self.waiters.is_empty() => self.read(ctx),
            (Link::Open, Some(window), Some(stored)) if self.wanted > self.confirmed => {
                let state_epoch = stored.state_epoch;
                let state = window.to_state();
                let call = self.call(ctx);
                self.link = Link::Writing(call.id);
                self.attempted = Some(state.clone());
                let write = OpenedState { state_epoch, state };
                ctx.effects.push(Effect::Write(call, write));
            }
            _ => {}
        }
    }

    /// Whether only this leader's own calls lead from the last known state to `found`. The window then stays, with its locks.
    fn is_continued_by(&self, found: &OpenedState) -> bool {
        self.stored.as_ref().is_some_and(|stored| {
            let steps = found.state_epoch.wrapping_sub(stored.state_epoch) & i32::MAX;
            (1..=self.reads).contains(&steps)
                && (found.state == stored.state || Some(&found.state) == self.attempted.as_ref())
        })
    }

    pub(super) fn on_read(
        &mut self,
        id: CallId,
        result: Result<OpenedState, ErrorCode>,
        ctx: &mut Context,
    ) {
        // The answer may belong to a state that has left the memory since.
        if self.link != Link::Reading(id) {
            return;
        }

        match result {
            Ok(found) => {
                if !self.is_continued_by(&found) {
                    self.discard(ctx);
                    self.window = Window::from_state(&found.state);
                }
                self.refusal = None;
                self.set_stored(found, ctx);
            }
            Err(code) => {
                // Another broker leads, or the group is deleted. After other errors the window may still be valid.
                let is_final =
                    matches!(code, ErrorCode::FENCED_LEADER_EPOCH | ErrorCode::GROUP_ID_NOT_FOUND);
                self.refusal = is_final.then_some(code);
                if is_final {
                    self.discard(ctx);
                }
                self.pause(ctx);
            }
        }
    }

    pub(super) fn on_written(&mut self, id: CallId, is_stored: bool, ctx: &mut Context) {
        if self.link != Link::Writing(id) {
            return;
        }

        // The write may still be committed. The read after the pause shows whether it was.
        if !is_stored {
            return self.pause(ctx);
        }

        if let (Some(stored), Some(state)) = (self.stored.take(), self.attempted.take()) {
            self.set_stored(OpenedState { state, ..stored }, ctx);
        }

        self.confirmed = id.0;
        self.failures = 0;
        if let Some(window) = &mut self.window {
            window.lock_reserved(id.0, ctx.now_ms + self.settings.lock_duration_ms);
        }
        self.answer(Ok(()), ctx, |waiter| waiter.ticket < id.0);
    }

    fn set_stored(&mut self, stored: OpenedState, ctx: &Context) {
        self.stored = Some(stored);
        self.attempted = None;
        self.reads = 0;
        self.link = Link::Open;
        self.stored_ms = ctx.now_ms;
    }

    fn pause(&mut self, ctx: &Context) {
        let (first, longest) = BACKOFF_RANGE_MS;
        let until_ms = ctx.now_ms + (first << self.failures.min(16)).min(longest);
        self.failures = self.failures.saturating_add(1);
        self.link = Link::Pausing { until_ms };
        if mutants::is_active(Mutant::NeverRetryStateCall) {
            self.link = Link::Pausing { until_ms: u64::MAX };
        }
    }

    /// Forgets the window, and fails all of its tickets.
    fn discard(&mut self, ctx: &mut Context) {
        self.window = None;
        self.stored = None;
        self.attempted = None;
        self.answer(Err(state_replaced()), ctx, |_| true);
        self.loaded = ctx.next_number();
        self.confirmed = self.loaded;
    }

    /// Ends this partition's life in memory.
    pub(super) fn close(&mut self, ctx: &mut Context) {
        self.discard(ctx);
        ctx.timers.remove(&mut self.timer);
        ctx.wake(&self.group);
    }

    /// Returns the time at which the partition becomes idle, unless it has locks or work.
    fn idle_at_ms(&self) -> Option<u64> {
        let is_busy = !self.waiters.is_empty()
            || matches!(self.link, Link::Reading(_) | Link::Writing(_))
            || self.next_expiry_ms().is_some();
        (!is_busy).then_some(self.used_ms + IDLE_TIMEOUT_MS)
    }

    fn next_expiry_ms(&self) -> Option<u64> {
        self.window.as_ref().and_then(Window::next_expiry_ms)
    }

    /// Does what is due. Returns whether the partition is still needed.
    pub(super) fn on_timer(&mut self, ctx: &mut Context) -> bool {
        let now_ms = ctx.now_ms;
        self.timer = None;
        self.timer_ms = u64::MAX;
        let settings = self.settings;
        let expire = |window: &mut Window| window.release(&settings, |_, until| until <= now_ms);
        if self.window.as_mut().is_some_and(expire) {
            self.store(ctx);
        }

        let why = "The group's coordinator has not stored the state of the partition in time.";
        let late = Refusal::new(ErrorCode::COORDINATOR_NOT_AVAILABLE, why);
        self.answer(Err(late), ctx, |waiter| waiter.deadline_ms <= now_ms);
        if matches!(self.link, Link::Pausing { until_ms } if until_ms <= now_ms) {
            self.link = Link::Closed;
            ctx.wake(&self.group);
        }

        self.flush(ctx);
        self.idle_at_ms().is_none_or(|at_ms| at_ms > now_ms)
    }

    /// Checks that each waiting request has a write ahead of it. Valid after [`Self::flush`].
    pub(super) fn check_invariants(&self) {
        debug_assert!(!self.is_open() || self.stored.is_some(), "a read precedes each write");
        match self.link {
            Link::Closed => debug_assert!(self.waiters.is_empty(), "a request starts a read"),
            Link::Open => debug_assert!(
                self.window.is_none() || self.wanted <= self.confirmed,
                "a change starts a write"
            ),
            Link::Writing(id) => debug_assert!(self.attempted.is_some() && id.0 > self.confirmed),
            Link::Reading(_) | Link::Pausing { .. } => {}
        }

        for Waiter { ticket, .. } in &self.waiters {
            debug_assert!(*ticket > self.confirmed, "a stored ticket is answered");
            debug_assert!(*ticket <= self.wanted, "a write is due for each ticket");
        }

        if let Some(window) = &self.window {
            window.check_invariants(|ticket| self.waiters.iter().any(|one| one.ticket == ticket));
        }
    }

    /// Wakes the fetches that a change concerns, and sets the timer. Follows each input.
    pub(super) fn settle(&mut self, ctx: &mut Context) {
        let position = self.current_position();
        let is_news = match (self.announced, position) {
            (_, Position::Blocked) => false,
            // a fetch that reads at a lower offset finds records there, and asks again
            (Position::At(before), Position::At(offset)) => offset < before,
            (before, _) => before != position,
        };

        self.announced = position;
        if is_news {
            ctx.wake(&self.group);
        }

        let pause = match self.link {
            Link::Pausing { until_ms } => Some(until_ms),
            _ => None,
        };
        let waiter = self.waiters.first().map(|waiter| waiter.deadline_ms);
        let deadlines = [pause, waiter, self.next_expiry_ms(), self.idle_at_ms()];
        let due_ms = deadlines.into_iter().flatten().min().unwrap_or(u64::MAX);

        // a timer that is too early stays, so most requests do not touch the timers
        if due_ms < self.timer_ms {
            self.timer_ms = due_ms;
            let owner = (self.group.clone(), self.key);
            ctx.timers.replace(&mut self.timer, due_ms, owner);
        }
    }
}

pub(super) fn state_replaced() -> Refusal {
    let why = "The partition has another leader, or the group's offsets were reset or deleted.";
    Refusal::new(ErrorCode::NOT_LEADER_OR_FOLLOWER, why)
}
