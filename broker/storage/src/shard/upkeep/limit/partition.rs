//! One partition under the limit of its disk.

use broker_common::ids::BrokerId;

use super::plan::{Action, Candidate, LogUsage, is_old_enough};
use crate::log::{FileToDelete, LogError, StableSegment, delete_for_limit, stable_segments};
use crate::shard::partition::Partition;

/// The result of an [`Action`].
#[derive(Debug)]
pub(super) struct Deleted {
    pub(super) segments: usize,
    pub(super) bytes: u64,
    pub(super) log_start: i64,
    /// followers that can no longer continue their logs
    pub(super) outrun: Vec<BrokerId>,
    pub(super) files: Vec<FileToDelete>,
}

impl Partition {
    pub(super) fn is_limited(&self) -> bool {
        let rules = self.context.limiter.rules.load();
        rules.is_on()
            && self.may_delete()
            && !self.log.config().compact
            && !rules.exempts(&self.name.topic)
    }

    pub(super) fn usage(&mut self, wall_ms: i64) -> LogUsage {
        let clock = self.context.clock_watch.read(wall_ms);
        let stable =
            self.is_limited().then(|| stable_segments(&mut self.log, &clock).ok()).flatten();
        let candidate = |one: &StableSegment| Candidate {
            end_offset: one.end_offset,
            bytes: one.bytes,
            age_ms: clock.stored_age_ms(one.newest_ms, one.stored_at_ms),
            stored_ms: clock.stored_age_ms(one.written_ms, one.stored_at_ms),
        };
        LogUsage {
            bytes: self.log.size(),
            is_paused: self.is_paused(),
            active_bytes: self.log.active_bytes(),
            candidates: stable.map(|all| all.iter().map(candidate).collect()),
        }
    }

    pub(super) fn apply_limit(
        &mut self,
        action: Action,
        wall_ms: i64,
    ) -> Result<Deleted, LogError> {
        let size = self.log.size();
        let mut segments = 0;
        // Premise: the limit still applies to this log, and each segment is older than the guaranteed age by the earliest time
        // that may be right. Settings and records may have changed since the plan.
        if self.is_limited() {
            let clock = self.context.clock_watch.read(wall_ms);
            let min_age_ms = self.context.limiter.rules.load().min_age_ms;
            let is_chosen = |one: &StableSegment| {
                Some(one.end_offset) <= action.delete_to
                    && is_old_enough(
                        clock.stored_age_ms(one.written_ms, one.stored_at_ms),
                        min_age_ms,
                    )
            };
            segments = delete_for_limit(&mut self.log, is_chosen, &clock)?;
            if action.should_roll {
                self.log.roll_for_limit(wall_ms)?;
            }
        }

        let log_start = self.log.log_start();
        Ok(Deleted {
            segments,
            bytes: size.saturating_sub(self.log.size()),
            log_start,
            outrun: self
                .leader()
                .map(|leader| leader.followers_ending_before(log_start))
                .unwrap_or_default(),
            files: self.log.take_files_to_delete(),
        })
    }

    /// Returns a follower that has records which the limit has deleted on this leader, with its start.
    pub(super) fn longer_replica(&self) -> Option<(BrokerId, i64)> {
        let leader = self.leader().ok()?;
        if !self.log.is_shortened() {
            return None;
        }

        let start = self.log.log_start();
        let can_continue =
            |(id, _): &(BrokerId, i64)| !leader.followers_ending_before(start).contains(id);
        leader.follower_starting_before(start).filter(can_continue)
    }

    /// Returns the sentences that follow the reason why the oldest segment is kept.
    pub(in crate::shard) fn explain_limit(&self) -> String {
        let mut text = String::new();
        let rules = self.context.limiter.rules.load();
        if rules.is_on() && rules.exempts(&self.name.topic) {
            text += " The topic is exempt from log.dir.limit.";
        } else if self.is_limited() && rules.min_age_ms > 0 {
            text += " log.dir.limit deletes segments sooner if their room is needed, but none that is younger than log.dir.limit.min.age.ms.";
        } else if self.is_limited() {
            text += " log.dir.limit deletes segments sooner if their room is needed.";
        }

        if let Some((broker, start)) = self.longer_replica() {
            text += &format!(
                " log.dir.limit has shortened this replica. Broker {broker} has the records from offset {start} on, and serves them when it leads."
            );
        }
        text
    }
}
