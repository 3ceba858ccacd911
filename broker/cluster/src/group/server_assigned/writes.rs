//! Writes of a group's record, and the replies that wait for them.
//!
//! A group has one write in flight. Changes that arrive meanwhile share the next one. A failed write may still be
//! committed later, so the group keeps its state and writes it again. To the members that waited, it is a lost reply.
//!
//! A large group writes only its changes. Its whole record follows when they have reached its size, after a minute, after a
//! failed write, and on a new coordinator.

use std::sync::Arc;

use proto::kafka::ErrorCode;

use super::changes::Written;
use super::limits::MAX_RECORD_BYTES;
use super::pace::Pace;
use super::requests::{Refusal, unknown_member};
use super::state::ServerAssignedGroup;
use super::stored::record_bytes;
use crate::coordinator::{Entry, MAX_CHECKED_ITEMS};
use crate::group::commit::commit_error;
use crate::group::context::{Appended, GroupContext};
use crate::group::effect::{AppendId, JoinReply, Record, Reply, SyncReply, Token};
use crate::group::timers::Timer;

/// The average rate at which one group writes.
const MAX_BYTES_PER_MS: usize = 1000;
const RETRY_MS: u64 = 1000;
/// Compaction removes changes after `delete.retention.ms`, whose floor is twice this time. Other programs read only whole records.
const MAX_CHANGES_AGE_MS: u64 = 60_000;
/// Bytes of a batch with changes, without them and the group's id.
const FIXED_CHANGES_BYTES: usize = 90;

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// counts the changes of the group
    pub(super) last_change: u64,
    committed_change: u64,
    in_flight: Option<(AppendId, u64)>,
    waiting: Vec<Waiting>,
    pace: Pace,
    pause: Option<Entry>,
    pub(super) has_failed: bool,
    /// size of the last record, and the estimated growth since then
    pub(super) record_bytes: usize,
    /// the change after which the record was last measured, and its size then
    pub(super) measured: Option<(u64, usize)>,
    /// `None`: the next write is a whole record
    journal: Option<Box<Journal>>,
    journal_timer: Option<Entry>,
}

/// The changes that were written after the group's last record.
#[derive(Debug)]
struct Journal {
    written: Written,
    count: i32,
    /// bytes that further changes may take
    room: usize,
    /// the time at which a whole record is due
    ends_ms: u64,
}

#[derive(Debug)]
struct Waiting {
    change: u64,
    member_id: Arc<str>,
    token: Token,
    reply: Reply,
}

impl Writes {
    /// Checks that a reply waits only for a change that is not committed, and that a write follows.
    pub(super) fn check_invariants(&self) {
        debug_assert!(self.committed_change <= self.last_change);
        let uncommitted = self.committed_change + 1..=self.last_change;
        debug_assert!(self.in_flight.is_none_or(|(_, change)| uncommitted.contains(&change)));
        for waiting in self.waiting.iter().take(MAX_CHECKED_ITEMS) {
            debug_assert!(uncommitted.contains(&waiting.change));
            debug_assert!(self.in_flight.is_some() || self.pause.is_some());
        }
    }

    /// Returns the number of the change.
    pub(super) fn note_change(&mut self) -> u64 {
        self.last_change += 1;
        self.last_change
    }

    /// Notes a member that the next write has to compare with the log's state. It may have left.
    pub(super) fn note_difference(&mut self, member_id: &Arc<str>) {
        if let Some(journal) = &mut self.journal {
            journal.written.touched.insert(member_id.clone());
        }
    }
}

impl ServerAssignedGroup {
    /// Whether all changes are committed.
    pub(crate) fn is_stored(&self) -> bool {
        self.writes.committed_change == self.writes.last_change
    }

    /// Notes a change that the member must not see before it is committed.
    pub(super) fn note_change_of(&mut self, member_id: &str) {
        let change = self.writes.note_change();
        if let Some(member) = self.members.get_mut(member_id) {
            member.session.last_change = change;
            self.writes.note_difference(&member.id);
        }
    }

    /// The log may end with a record that only this broker has. So the members wait until the group is written again.
    pub(crate) fn on_loaded(&mut self, ctx: &mut GroupContext) {
        self.start_sessions(ctx);
        self.note_change_of_all();
    }

    pub(super) fn note_change_of_all(&mut self) {
        for member in self.members.values_mut() {
            member.session.last_change = self.writes.note_change();
            self.writes.note_difference(&member.id);
        }
    }

    /// Replies as soon as the member's state is committed. For a member that has left, that is the whole group's state.
    pub(super) fn reply_when_stored(
        &mut self,
        member_id: &str,
        token: Token,
        reply: Reply,
        ctx: &mut GroupContext,
    ) {
        let member = self.members.get(member_id);
        let change = member.map_or(self.writes.last_change, |one| one.session.last_change);
        if change <= self.writes.committed_change {
            ctx.reply(token, reply);
        } else {
            let member_id = member_id.into();
            self.writes.waiting.push(Waiting { change, member_id, token, reply });
        }
        self.write_changes(ctx);
    }

    /// The partitions of a removed member go to others, so its waiting replies no longer hold.
    pub(super) fn refuse_replies_to(&mut self, member_id: &str, ctx: &mut GroupContext) {
        self.writes.waiting.retain(|waiting| {
            let stays = *waiting.member_id != *member_id;
            if !stays {
                waiting.refuse(unknown_member(&self.id, member_id), ctx);
            }
            stays
        });
    }

    /// Begins the next write, if one is needed and may begin.
    pub(crate) fn write_changes(&mut self, ctx: &mut GroupContext) {
        let now_ms = ctx.now.mono_ms;
        if self.writes.journal.take_if(|journal| journal.ends_ms <= now_ms).is_some() {
            self.writes.note_change();
        }

        if self.is_stored() || self.writes.in_flight.is_some() {
            return;
        }
        let paused_until_ms = self.writes.pace.paused_until_ms;
        if now_ms < paused_until_ms {
            let timer = Timer::Write { group: self.id.clone() };
            return ctx.timers.replace(&mut self.writes.pause, paused_until_ms, timer);
        }

        let (record, bytes) = self.next_changes(ctx).unwrap_or_else(|| self.next_record(ctx));
        self.topic_sets.remove_unused();
        let writes = &mut self.writes;
        let duration_ms = (bytes.min(MAX_RECORD_BYTES) / MAX_BYTES_PER_MS) as u64;
        writes.pace.count_step(now_ms, duration_ms);
        let append = ctx.append(self.partition, vec![record], Appended::Group(self.id.clone()));
        writes.in_flight = Some((append, writes.last_change));
    }

    /// Returns the changes since the last write, with their size. `None`: the whole record is due.
    fn next_changes(&mut self, ctx: &mut GroupContext) -> Option<(Record, usize)> {
        let mut journal = self.writes.journal.take()?;
        if self.members.is_empty() {
            return None;
        }

        let changes = journal.written.catch_up(self)?;
        let bytes = FIXED_CHANGES_BYTES + self.id.len() + changes.len();
        journal.room = journal.room.checked_sub(bytes)?;

        let number = journal.count;
        journal.count += 1;
        if number == 0 {
            journal.ends_ms = ctx.now.mono_ms + MAX_CHANGES_AGE_MS;
            let timer = Timer::Write { group: self.id.clone() };
            ctx.timers.replace(&mut self.writes.journal_timer, journal.ends_ms, timer);
        }

        self.writes.journal = Some(journal);
        Some((Record::Changes { group: self.id.clone(), number, changes }, bytes))
    }

    /// Returns the whole record, with its size.
    fn next_record(&mut self, ctx: &mut GroupContext) -> (Record, usize) {
        let (value, names) = self.to_stored(&ctx.topics);
        let bytes = self.id.len() + record_bytes(&value);
        self.writes.record_bytes = bytes;
        ctx.timers.remove(&mut self.writes.journal_timer);
        if bytes > ctx.config.max_rewritten_bytes && !self.members.is_empty() {
            let written = Written::new(self, names);
            self.writes.journal =
                Some(Box::new(Journal { written, count: 0, room: bytes, ends_ms: u64::MAX }));
        }
        (Record::Group { group: self.id.clone(), value: Some(value) }, bytes)
    }

    pub(crate) fn on_stored(
        &mut self,
        append: AppendId,
        result: Result<(), ErrorCode>,
        ctx: &mut GroupContext,
    ) {
        let writes = &mut self.writes;
        let Some((_, change)) = writes.in_flight.take_if(|(id, _)| *id == append) else {
            return;
        };

        match result {
            Ok(()) => {
                writes.committed_change = change;
                writes.has_failed = false;
                for waiting in std::mem::take(&mut writes.waiting) {
                    if waiting.change <= change {
                        ctx.reply(waiting.token, waiting.reply)
                    } else {
                        writes.waiting.push(waiting)
                    }
                }
            }
            Err(error) => {
                // The log may have the failed write or not, so further changes would have no known base.
                writes.journal = None;
                writes.pace.paused_until_ms =
                    writes.pace.paused_until_ms.max(ctx.now.mono_ms + RETRY_MS);

                if !std::mem::replace(&mut writes.has_failed, true) {
                    ctx.log(
                        &self.id,
                        format!("its record could not be stored, and is retried: {error}"),
                    );
                }

                let error = match commit_error(error) {
                    ErrorCode::INVALID_COMMIT_OFFSET_SIZE => ErrorCode::COORDINATOR_NOT_AVAILABLE,
                    error => error,
                };
                self.refuse_waiting(&error.into(), ctx);
            }
        }
        self.write_changes(ctx);
    }

    fn refuse_waiting(&mut self, refusal: &Refusal, ctx: &mut GroupContext) {
        for waiting in std::mem::take(&mut self.writes.waiting) {
            if let Some(member) = self.members.get_mut(&waiting.member_id) {
                member.session.needs_assignment = true;
            }
            waiting.refuse(refusal.clone(), ctx);
        }
    }

    pub(crate) fn on_unloaded(&mut self, ctx: &mut GroupContext) {
        self.refuse_waiting(&ErrorCode::NOT_COORDINATOR.into(), ctx);
        self.end_sessions(ctx);
        ctx.timers.remove(&mut self.writes.pause);
        ctx.timers.remove(&mut self.writes.journal_timer);
    }
}

impl Waiting {
    fn refuse(&self, refusal: Refusal, ctx: &mut GroupContext) {
        let reply = match self.reply {
            Reply::Join(_) => Reply::Join(JoinReply::error(&self.member_id, refusal.code)),
            Reply::Sync(_) => Reply::Sync(SyncReply::error(refusal.code)),
            _ => Reply::Heartbeat(Err(refusal)),
        };
        ctx.reply(self.token, reply);
    }
}
