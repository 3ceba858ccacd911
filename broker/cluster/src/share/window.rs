//! The records of one group and partition from the start offset on: their states, locks and delivery counts.
//!
//! Neighbours in the same state are one run. So the cost of a request depends on the members, and not on the records.

use std::ops::Range;
use std::sync::Arc;

use broker_common::share_format::{MAX_DELIVERY_COUNT, ShareState, StateRun};
use broker_storage::mutants::{self, Mutant};
use proto::kafka::ErrorCode;

use super::effect::{AckBatch, AcquireLimit, Acquired, LogSlice, Refusal, ShareSettings};

/// No record is acquired this far after the start offset. So the stored state always fits its string.
pub(super) const MAX_IN_FLIGHT_RECORDS: i64 = 10_000;

/// The state of a record, with its delivery count.
#[derive(Debug, Clone, PartialEq, Eq)]
enum State {
    Available(u8),
    /// Acquired by the ticket with this number, and not sent yet. The count is that of the earlier deliveries.
    Reserved {
        count: u8,
        member: Arc<str>,
        ticket: u64,
    },
    Locked {
        count: u8,
        member: Arc<str>,
        until_ms: u64,
    },
    /// acknowledged or archived
    Ended,
}

impl State {
    fn released(count: u8, settings: &ShareSettings) -> Self {
        if count < settings.delivery_count_limit { Self::Available(count) } else { Self::Ended }
    }
}

/// The offsets from the end of the previous run up to `end`.
#[derive(Debug)]
struct Run {
    end: i64,
    state: State,
}

/// The first run has not ended, the last one is not `Available(0)`, and neighbours differ.
#[derive(Debug)]
pub(super) struct Window {
    start: i64,
    runs: Vec<Run>,
}

impl Window {
    /// Returns `None` for a state without a start offset.
    pub(super) fn from_state(state: &ShareState) -> Option<Self> {
        let start = state.start_offset;
        let mut end = state.start_offset;
        let run = |run: &StateRun| {
            end = end.saturating_add(run.len);
            let state = run.delivery_count.map_or(State::Ended, State::Available);
            Run { end, state }
        };
        let runs = state.runs.iter().map(run).collect();
        let mut window = Self { start, runs };
        window.normalize();
        (start >= 0).then_some(window)
    }

    /// Returns the state to store. Acquired records are available there, and their current delivery does not count.
    pub(super) fn to_state(&self) -> ShareState {
        let mut runs: Vec<StateRun> = Vec::new();
        for (offsets, state) in self.ranges() {
            let count = match state {
                State::Available(count) | State::Reserved { count, .. } => Some(*count),
                State::Locked { .. } if mutants::is_active(Mutant::StoreLockedAsEnded) => None,
                State::Locked { count, .. } => Some(count - 1),
                State::Ended => None,
            };
            let delivery_count = count.map(|count| count.min(MAX_DELIVERY_COUNT));
            let len = offsets.end - offsets.start;
            match runs.last_mut() {
                Some(last) if last.delivery_count == delivery_count => last.len += len,
                _ => runs.push(StateRun { len, delivery_count }),
            }
        }

        if runs.last().is_some_and(|run| run.delivery_count == Some(0)) {
            runs.pop();
        }

        let start_offset = self.start;
        ShareState { start_offset, runs }
    }

    fn end(&self) -> i64 {
        self.runs.last().map_or(self.start, |run| run.end)
    }

    fn ranges(&self) -> impl Iterator<Item = (Range<i64>, &State)> {
        let mut start = self.start;
        self.runs.iter().map(move |run| {
            let offsets = std::mem::replace(&mut start, run.end)..run.end;
            (offsets, &run.state)
        })
    }

    /// Returns the available offsets with their counts, those after the last run too.
    fn available(&self) -> impl Iterator<Item = (Range<i64>, u8)> {
        let known = self.ranges().filter_map(|(offsets, state)| match state {
            State::Available(count) => Some((offsets, *count)),
            _ => None,
        });
        known.chain([(self.end()..i64::MAX, 0)])
    }

    /// Returns the offset from which no record gets its first delivery.
    ///
    /// The limit counts from the start offset. So one unfinished record holds back all records that are this far after it.
    fn lock_limit(&self, settings: &ShareSettings) -> i64 {
        let locks = settings.max_record_locks.clamp(1, MAX_IN_FLIGHT_RECORDS);
        self.start.saturating_add(locks)
    }

    /// Returns the first offset that a fetch may acquire.
    pub(super) fn next_offset(&self, settings: &ShareSettings) -> Option<i64> {
        let (offsets, count) = self.available().next()?;
        (count > 0 || offsets.start < self.lock_limit(settings)).then_some(offsets.start)
    }

    /// Returns the time at which the first lock expires.
    pub(super) fn next_expiry_ms(&self) -> Option<u64> {
        let times = self.runs.iter().filter_map(|run| match run.state {
            State::Locked { until_ms, .. } => Some(until_ms),
            _ => None,
        });
        times.min()
    }

    fn normalize(&mut self) {
        self.runs.dedup_by(|next, previous| {
            let is_same = next.state == previous.state;
            if is_same {
                previous.end = next.end;
            }
            is_same
        });
        if matches!(self.runs.last(), Some(run) if run.state == State::Available(0)) {
            self.runs.pop();
        }
        if matches!(self.runs.first(), Some(run) if run.state == State::Ended) {
            self.start = self.runs.remove(0).end;
        }
    }

    /// Checks the form of the runs. `is_awaited` says whether a ticket still waits for its write.
    pub(super) fn check_invariants(&self, is_awaited: impl Fn(u64) -> bool) {
        debug_assert!(self.runs.first().is_none_or(|run| run.state != State::Ended));
        debug_assert!(self.runs.last().is_none_or(|run| run.state != State::Available(0)));
        debug_assert!(self.runs.windows(2).all(|two| two[0].state != two[1].state));

        for (offsets, state) in self.ranges() {
            debug_assert!(!offsets.is_empty(), "each run has offsets");
            match state {
                State::Reserved { ticket, .. } => {
                    debug_assert!(is_awaited(*ticket), "a request waits for reserved records")
                }
                State::Locked { count, .. } => {
                    debug_assert!(*count > 0, "a locked record was delivered")
                }
                State::Available(_) | State::Ended => {}
            }
        }
    }

    /// Replaces each state for which `change` has another. Returns whether there was one.
    fn change_all(&mut self, change: impl Fn(&State) -> Option<State>) -> bool {
        let mut is_changed = false;
        for run in &mut self.runs {
            if let Some(state) = change(&run.state) {
                run.state = state;
                is_changed = true;
            }
        }
        self.normalize();
        is_changed
    }

    /// Replaces the states of the offsets in `edits`, which are in order. Changes nothing if `change` fails for one of them.
    /// Returns whether a state differs.
    fn change_ranges<T>(
        &mut self,
        edits: &[(Range<i64>, T)],
        change: impl Fn(&State, &T) -> Result<State, Refusal>,
    ) -> Result<bool, Refusal> {
        let Some((last, _)) = edits.last() else {
            return Ok(false);
        };

        // Offsets after the last run were never delivered, and an edit may reach them.
        let after = Run { end: last.end, state: State::Available(0) };
        let mut runs = Vec::with_capacity(self.runs.len() + 2);
        let mut at = self.start;
        let mut is_changed = false;
        let mut edits = edits.iter().peekable();
        for run in self.runs.iter().chain([&after]) {
            while at < run.end {
                while edits.next_if(|(offsets, _)| offsets.end <= at).is_some() {}
                let (end, state) = match edits.peek() {
                    Some((offsets, edit)) if offsets.start <= at => {
                        (offsets.end, change(&run.state, edit)?)
                    }
                    Some((offsets, _)) => (offsets.start, run.state.clone()),
                    None => (run.end, run.state.clone()),
                };
                is_changed |= state != run.state;
                at = end.min(run.end);
                runs.push(Run { end: at, state });
            }
        }

        self.runs = runs;
        self.normalize();
        Ok(is_changed)
    }

    /// Ends all records before the log's start. Returns whether there were any.
    pub(super) fn advance_to(&mut self, log_start: i64) -> bool {
        if log_start <= self.start {
            return false;
        }
        self.runs.retain(|run| run.end > log_start);
        self.start = log_start;
        self.normalize();
        true
    }

    /// Forgets the offsets from the log's end on, which new records will get. Returns whether there were any.
    pub(super) fn truncate_to(&mut self, log_end: i64) -> bool {
        if log_end >= self.end() {
            return false;
        }
        let kept = self.ranges().take_while(|(at, _)| at.start < log_end);
        self.runs.truncate(kept.count());
        if let Some(last) = self.runs.last_mut() {
            last.end = log_end;
        }
        self.start = self.start.min(log_end);
        self.normalize();
        true
    }

    /// Ends the available offsets of `slice` that have nothing to deliver. Returns whether there were any.
    pub(super) fn skip_gaps(&mut self, slice: &LogSlice) -> bool {
        let limit = self.start.saturating_add(MAX_IN_FLIGHT_RECORDS);
        let deliverable = slice.batches.iter().filter(|batch| batch.is_deliverable);
        let ends = deliverable.map(|batch| batch.offsets.clone());
        let mut gaps = Vec::new();
        let mut at = slice.offsets.start;
        for offsets in ends.chain(std::iter::once(slice.offsets.end..slice.offsets.end)) {
            if at < offsets.start && at < limit {
                gaps.push((at..offsets.start, ()));
            }
            at = at.max(offsets.end);
        }

        let end = |state: &State, _: &()| match state {
            State::Available(_) => Ok(State::Ended),
            other => Ok(other.clone()),
        };
        let start = self.start;
        let is_changed = self.change_ranges(&gaps, end) == Ok(true);
        if self.start > start && limit < slice.offsets.end {
            // the limit has moved with the start offset
            self.skip_gaps(slice);
        }
        is_changed
    }

    /// Reserves available records of `slice` for a member.
    pub(super) fn reserve(
        &mut self,
        slice: &LogSlice,
        limit: AcquireLimit,
        member: &Arc<str>,
        ticket: u64,
        settings: &ShareSettings,
    ) -> Vec<Acquired> {
        let acquired = self.select(slice, limit, settings);
        let edit = |one: &Acquired| (one.offsets.clone(), one.delivery_count - 1);
        let edits: Vec<_> = acquired.iter().map(edit).collect();
        let _ = self.change_ranges(&edits, |_, &count| {
            let member = member.clone();
            Ok(State::Reserved { count, member, ticket })
        });
        acquired
    }

    fn select(
        &self,
        slice: &LogSlice,
        limit: AcquireLimit,
        settings: &ShareSettings,
    ) -> Vec<Acquired> {
        let lock_limit = self.lock_limit(settings);
        let mut stop = self.start.saturating_add(MAX_IN_FLIGHT_RECORDS);
        let mut acquired = Vec::<Acquired>::new();
        let mut left = limit.max_records;
        let mut is_isolating = false;
        let mut available = self.available().peekable();
        for batch in slice.batches.iter().filter(|batch| batch.is_deliverable) {
            let mut at = batch.offsets.start;
            let mut is_begun = false;
            loop {
                while available.next_if(|(run, _)| run.end <= at).is_some() {}
                let Some((run, count)) = available.peek().cloned() else {
                    return acquired;
                };

                let first = run.start.max(at);
                // The rest of this batch has no available record.
                if first >= batch.offsets.end {
                    break;
                }

                let is_new = count == 0;
                // The lock limit does not hold back a further delivery: the start offset waits for that record.
                let is_over = left <= 0 || is_new && first >= lock_limit;
                // A batch is sent whole in any case. So the limits apply between batches, unless the member asks otherwise.
                if is_over && (limit.is_exact || !is_begun) {
                    return acquired;
                }

                let suspects = if is_isolating {
                    None
                } else {
                    isolated_len(run.end - first, count, settings)
                };
                if let Some(len) = suspects {
                    // Records that have failed often get their own fetch, so that the earlier ones do not fail with them.
                    if !acquired.is_empty() {
                        return acquired;
                    }
                    stop = stop.min(first + len);
                    is_isolating = true;
                }

                at = run.end.min(batch.offsets.end).min(stop);
                if limit.is_exact {
                    // The member has asked for an exact limit, so its records may end inside a batch.
                    at = at.min(first.saturating_add(left));
                    at = if is_new { at.min(lock_limit) } else { at };
                }

                // The fetch has reached the end of the isolated records, or of all that may be in flight.
                if at <= first {
                    return acquired;
                }

                let delivery_count = count.saturating_add(1);
                // One range of the answer may span several batches.
                match acquired.last_mut() {
                    Some(last)
                        if last.offsets.end == first && last.delivery_count == delivery_count =>
                    {
                        last.offsets.end = at;
                    }
                    _ => acquired.push(Acquired { offsets: first..at, delivery_count }),
                }

                left -= at - first;
                is_begun = true;
            }
        }
        acquired
    }

    /// Starts the locks of the tickets up to `confirmed`, whose records are sent now.
    pub(super) fn lock_reserved(&mut self, confirmed: u64, until_ms: u64) {
        self.change_all(|state| match state {
            State::Reserved { count, member, ticket } if *ticket <= confirmed => {
                Some(State::Locked { count: count + 1, member: member.clone(), until_ms })
            }
            _ => None,
        });
    }

    /// Makes the records of a ticket available again. They were not sent, so their counts stay.
    pub(super) fn cancel(&mut self, number: u64) {
        self.change_all(|state| match state {
            State::Reserved { count, ticket, .. } if *ticket == number => {
                Some(State::Available(*count))
            }
            _ => None,
        });
    }

    /// Returns the tickets that have reserved records for a member.
    pub(super) fn tickets_of(&self, owner: &str) -> Vec<u64> {
        let tickets = self.runs.iter().filter_map(|run| match &run.state {
            State::Reserved { member, ticket, .. } if **member == *owner => Some(*ticket),
            _ => None,
        });
        let mut tickets: Vec<u64> = tickets.collect();
        tickets.sort_unstable();
        tickets.dedup();
        tickets
    }

    /// Releases the records whose member and expiry `matches` accepts. Returns whether there were any.
    pub(super) fn release(
        &mut self,
        settings: &ShareSettings,
        matches: impl Fn(&str, u64) -> bool,
    ) -> bool {
        self.change_all(|state| match state {
            State::Locked { count, member, until_ms } if matches(member, *until_ms) => {
                Some(State::released(*count, settings))
            }
            _ => None,
        })
    }

    /// Applies all acknowledgements of a member, or none. Those before the start offset have no effect, as in Java.
    pub(super) fn acknowledge(
        &mut self,
        owner: &str,
        batches: &[AckBatch],
        now_ms: u64,
        settings: &ShareSettings,
    ) -> Result<(), Refusal> {
        let refuse = |why| Err(Refusal::new(ErrorCode::INVALID_RECORD_STATE, why));
        let change = |state: &State, kind: &i8| match (state, *kind) {
            (State::Locked { member, .. }, _) if **member != *owner => {
                refuse("Another member has acquired the record.")
            }
            (State::Locked { .. }, AckBatch::RENEW) if !settings.may_renew => {
                refuse("The group has share.renew.acknowledge.enable=false.")
            }
            (State::Locked { count, member, .. }, AckBatch::RENEW) => Ok(State::Locked {
                count: *count,
                member: member.clone(),
                until_ms: now_ms + settings.lock_duration_ms,
            }),
            (State::Locked { count, .. }, AckBatch::RELEASE) => {
                Ok(State::released(*count, settings))
            }
            (State::Locked { .. }, _) | (State::Ended, AckBatch::GAP) => Ok(State::Ended),
            _ => Err(not_acquired()),
        };
        let edits = ack_ranges(batches, self.start..self.end())?;
        self.change_ranges(&edits, change).map(drop)
    }
}

pub(super) fn not_acquired() -> Refusal {
    let why = "The record is not acquired. Its lock may have expired.";
    Refusal::new(ErrorCode::INVALID_RECORD_STATE, why)
}

/// Returns the number of records out of `len` that are delivered together, if they have failed often. The number shrinks
/// with each failure, and the last attempt has one record. So a record that crashes its consumers takes no others with it.
fn isolated_len(len: i64, count: u8, settings: &ShareSettings) -> Option<i64> {
    let limit = settings.delivery_count_limit;
    let failures = count.checked_sub(limit.div_ceil(2).max(2))?;
    if count >= limit.saturating_sub(1) {
        Some(1)
    } else {
        Some((len >> (failures + 1).min(62)).max(1))
    }
}

/// Validates acknowledgements, and returns the ranges of equal types that reach into `window`.
fn ack_ranges(batches: &[AckBatch], window: Range<i64>) -> Result<Vec<(Range<i64>, i8)>, Refusal> {
    let invalid = |why| Err(Refusal::new(ErrorCode::INVALID_REQUEST, why));
    let mut previous = -1;
    for batch in batches {
        if batch.first_offset <= previous || batch.last_offset < batch.first_offset {
            return invalid("The acknowledged offsets are not in ascending order.");
        }

        let more_types = batch.types.len() as i64 - 1;
        let span = batch.last_offset - batch.first_offset;
        if more_types != 0 && more_types != span {
            return invalid("An acknowledgement needs one type, or one for each offset.");
        }

        let known = AckBatch::GAP..=AckBatch::RENEW;
        if !batch.types.iter().all(|kind| known.contains(kind)) {
            return invalid("The type of an acknowledgement is unknown.");
        }
        previous = batch.last_offset;
    }

    if previous >= window.end {
        // Java's broker has the same two codes
        return if window.is_empty() {
            Err(not_acquired())
        } else {
            invalid("The acknowledged offsets reach past the acquired records.")
        };
    }

    let mut ranges = Vec::new();
    for batch in batches {
        let mut at = batch.first_offset;
        for same in batch.types.chunk_by(|a, b| a == b) {
            let end = match batch.types.len() {
                1 => batch.last_offset + 1,
                _ => at + same.len() as i64,
            };
            if end > window.start {
                ranges.push((at..end, same[0]));
            }
            at = end;
        }
    }
    Ok(ranges)
}
