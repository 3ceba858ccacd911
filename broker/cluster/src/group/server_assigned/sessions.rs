//! Deadlines of members: the session, and the time for a step of a rebalance.

use std::sync::Arc;

use proto_runtime::format::text;

use super::member::Member;
use super::state::ServerAssignedGroup;
use crate::coordinator::Entry;
use crate::group::context::GroupContext;
use crate::group::timers::Timer;

/// The part of a member that is not stored.
#[derive(Debug, Default, Clone)]
pub(super) struct Session {
    expires_ms: u64,
    /// for a revocation, or for a classic member's next JoinGroup or SyncGroup
    pub(super) rebalance_deadline_ms: Option<u64>,
    /// The timer stays when a deadline moves away. So a heartbeat changes one field.
    timer: Option<Entry>,
    timer_at_ms: Option<u64>,
    /// the group's change that last concerned this member
    pub(super) last_change: u64,
    /// The client may not have its assignment.
    pub(super) needs_assignment: bool,
    /// when the pattern is due to be resolved again, for changed ACLs
    pub(super) pattern_expires_ms: u64,
    /// the generation of the metadata in which the pattern was resolved
    pub(super) pattern_generation: u64,
}

impl Session {
    pub(super) fn end(&mut self, ctx: &mut GroupContext) {
        ctx.timers.remove(&mut self.timer);
        *self = Self::default();
    }
}

impl Member {
    pub(super) fn renew_session(&mut self, group: &Arc<str>, ctx: &mut GroupContext) {
        self.session.expires_ms = deadline_ms(self.session_timeout_ms, ctx);
        self.set_timer(group, ctx);
    }

    /// Starts the rebalance timeout unless it runs. The next renewal of the session sets the timer.
    pub(super) fn await_step(&mut self, ctx: &GroupContext) {
        let deadline_ms = deadline_ms(self.rebalance_timeout_ms, ctx);
        self.session.rebalance_deadline_ms.get_or_insert(deadline_ms);
    }

    fn set_timer(&mut self, group: &Arc<str>, ctx: &mut GroupContext) {
        let session = &mut self.session;
        let due_ms = session.expires_ms.min(session.rebalance_deadline_ms.unwrap_or(u64::MAX));
        if session.timer_at_ms.is_none_or(|at_ms| at_ms > due_ms) {
            session.timer_at_ms = Some(due_ms);
            let timer = Timer::Member { group: group.clone(), member: self.id.clone() };
            ctx.timers.replace(&mut session.timer, due_ms, timer);
        }
    }
}

fn deadline_ms(timeout_ms: i32, ctx: &GroupContext) -> u64 {
    ctx.now.mono_ms + u64::try_from(timeout_ms).unwrap_or(0)
}

impl ServerAssignedGroup {
    /// Starts the deadlines of members that were loaded, or taken over from a classic group.
    pub(super) fn start_sessions(&mut self, ctx: &mut GroupContext) {
        for member in self.members.values_mut() {
            if !member.revoking.is_empty() {
                member.await_step(ctx);
            }
            member.session.needs_assignment = true;
            member.renew_session(&self.id, ctx);
        }
    }

    pub(super) fn end_sessions(&mut self, ctx: &mut GroupContext) {
        for member in self.members.values_mut() {
            member.session.end(ctx);
        }
    }

    pub(crate) fn on_member_timer(&mut self, id: &str, ctx: &mut GroupContext) {
        let Some(member) = self.members.get_mut(id) else {
            return;
        };

        let now_ms = ctx.now.mono_ms;
        let duration = |ms: i32| text::format_duration(ms.unsigned_abs().into());
        let what = if member.session.rebalance_deadline_ms.is_some_and(|at_ms| at_ms <= now_ms) {
            let step = match member.classic {
                Some(_) => "join again",
                None => "give up its partitions",
            };
            let timeout = duration(member.rebalance_timeout_ms);
            format!(
                "did not {step} within the rebalance timeout of {timeout} (max.poll.interval.ms)"
            )
        } else if member.session.expires_ms <= now_ms {
            let timeout = duration(member.session_timeout_ms);
            format!("sent no heartbeat for its session timeout of {timeout}")
        } else {
            member.session.timer_at_ms = None;
            return member.set_timer(&self.id, ctx);
        };
        self.remove(id, &what, ctx);
        self.write_changes(ctx);
    }
}
