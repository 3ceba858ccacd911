//! Writes of a group's record, and the replies that wait for them.
//!
//! A group has one write in flight. Changes that arrive meanwhile share the next one. A failed write may still be
//! committed later, so the group keeps its state and writes it again. To the members that waited, it is a lost reply.

use std::sync::Arc;

use proto::kafka::ErrorCode;

use super::requests::Refusal;
use super::state::ModernGroup;
use super::stored::record_bytes;
use crate::coordinator::Entry;
use crate::group::commit::commit_error;
use crate::group::context::{Appended, GroupContext};
use crate::group::effect::{AppendId, JoinReply, Record, Reply, SyncReply, Token};
use crate::group::timers::Timer;

/// The average rate at which one group writes.
const MAX_BYTES_PER_MS: usize = 1000;
/// A group that has been quiet may write at once as much as the rate allows for this time.
const BURST_MS: u64 = 1000;
const RETRY_MS: u64 = 1000;

#[derive(Debug, Default)]
pub(super) struct Writes {
    /// counts the changes of the group
    last_change: u64,
    committed_change: u64,
    in_flight: Option<(AppendId, u64)>,
    waiting: Vec<Waiting>,
    /// the time until which the rate is used up
    used_until_ms: u64,
    paused_until_ms: u64,
    pause: Option<Entry>,
    has_failed: bool,
    /// size of the last record, and the estimated growth since then
    pub(super) record_bytes: usize,
}

#[derive(Debug)]
struct Waiting {
    change: u64,
    member_id: Arc<str>,
    token: Token,
    reply: Reply,
}

impl Writes {
    /// Returns the number of the change.
    pub(super) fn note_change(&mut self) -> u64 {
        self.last_change += 1;
        self.last_change
    }
}

impl ModernGroup {
    /// Whether all changes are committed.
    pub(crate) fn is_stored(&self) -> bool {
        self.writes.committed_change == self.writes.last_change
    }

    /// Notes a change that the member must not see before it is committed.
    pub(super) fn note_change_of(&mut self, member_id: &str) {
        let change = self.writes.note_change();
        if let Some(member) = self.members.get_mut(member_id) {
            member.session.last_change = change;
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
                waiting.refuse(Refusal::unknown_member(&self.id, member_id), ctx);
            }
            stays
        });
    }

    /// Begins the next write, if one is needed and may begin.
    pub(crate) fn write_changes(&mut self, ctx: &mut GroupContext) {
        if self.is_stored() || self.writes.in_flight.is_some() {
            return;
        }
        let now_ms = ctx.now.mono_ms;
        if now_ms < self.writes.paused_until_ms {
            let timer = Timer::Write { group: self.id.clone() };
            return ctx.timers.replace(&mut self.writes.pause, self.writes.paused_until_ms, timer);
        }
        let value = self.to_stored(&ctx.topics);
        let writes = &mut self.writes;
        writes.record_bytes = self.id.len() + record_bytes(&value);
        let duration_ms = (writes.record_bytes / MAX_BYTES_PER_MS) as u64;
        writes.used_until_ms = writes.used_until_ms.max(now_ms) + duration_ms;
        writes.paused_until_ms = writes.used_until_ms.saturating_sub(BURST_MS);
        let record = Record::Group { group: self.id.clone(), value: Some(value) };
        let append = ctx.append(self.partition, vec![record], Appended::Group(self.id.clone()));
        writes.in_flight = Some((append, writes.last_change));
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
                    match waiting.change <= change {
                        true => ctx.reply(waiting.token, waiting.reply),
                        false => writes.waiting.push(waiting),
                    }
                }
            }
            Err(error) => {
                writes.paused_until_ms = writes.paused_until_ms.max(ctx.now.mono_ms + RETRY_MS);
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
    }
}

impl Waiting {
    fn refuse(&self, refusal: Refusal, ctx: &mut GroupContext) {
        let reply = match self.reply {
            Reply::Join(_) => Reply::Join(JoinReply::error(&self.member_id, refusal.error)),
            Reply::Sync(_) => Reply::Sync(SyncReply::error(refusal.error)),
            _ => Reply::Heartbeat(Err(refusal)),
        };
        ctx.reply(self.token, reply);
    }
}
