//! Decides whether a partition may delete records: by retention, by compaction, or for a client.

use broker_common::clock::AgeClock;
use broker_common::ids::BrokerId;

use crate::log::{
    DirtyRange, FromFiles, JobKind, LogError, RetentionReport, delete_emptied_segments,
    describe_kept, explain_kept,
};
use crate::mutants::{self, Mutant};
use crate::shard::partition::{Partition, Role};

/// Reason why a log deletes nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Paused<'a> {
    #[error("no controller has assigned it to this broker")]
    Unassigned,
    #[error("it has no leader, or the controller has stopped this replica")]
    Stopped,
    #[error("it belongs to an earlier topic of this name")]
    FormerTopic,
    #[error("its topic has {0}=true, which this broker does not implement")]
    Unserved(&'a str),
    #[error("{0}")]
    UnknownSettings(&'a str),
}

impl Partition {
    /// Premise of all deletions: the log's settings are those of its topic. Only a role shows that the log belongs to the
    /// topic that ZooKeeper has under its name, and only a readable znode shows that topic's settings.
    fn why_paused(&self) -> Option<Paused<'_>> {
        let without_role = match self.role() {
            _ if mutants::is_active(Mutant::RetainWithoutRole) => None,
            _ if self.is_of_former_topic => Some(Paused::FormerTopic),
            Role::Unknown => Some(Paused::Unassigned),
            Role::Follower { leader, .. } if *leader == BrokerId::NONE => Some(Paused::Stopped),
            Role::Follower { .. } | Role::Leader(_) => None,
        };
        let unknown = match self.log.config().unknown.as_deref() {
            Some(_) if mutants::is_active(Mutant::UnreadableMeansDefault) => None,
            unknown => unknown,
        };
        let unserved = self.log.config().unserved_key.map(Paused::Unserved);
        without_role.or(unserved).or(unknown.map(Paused::UnknownSettings))
    }

    pub(in crate::shard) fn is_paused(&self) -> bool {
        self.why_paused().is_some()
    }

    /// Stops all deletions until the next role: the controller has assigned a topic of this name with another id.
    pub fn mark_of_former_topic(&mut self) {
        self.is_of_former_topic = true;
    }

    /// Whether retention and DeleteRecords may remove records.
    pub fn may_delete(&self) -> bool {
        self.log.config().delete && self.why_paused().is_none()
    }

    pub(in crate::shard) fn may_compact(&self) -> bool {
        let is_ready = || !self.log.is_poisoned() && self.may_run(JobKind::CleanerVisit);
        self.log.config().compact && is_ready() && !self.is_paused()
    }

    /// Returns `retention.bytes`, if this compacted log is larger.
    pub(super) fn exceeded_bytes(&self) -> Option<u64> {
        let config = self.log.config();
        let limit = u64::try_from(config.retention_bytes).ok()?;
        (config.compact && config.delete && self.log.size() > limit).then_some(limit)
    }

    /// Whether `retention.bytes` waits, because superseded values may have pushed live keys beyond it.
    pub(in crate::shard) fn awaits_compaction(&self, clock: &AgeClock) -> bool {
        let cleaner = &self.context.cleaner;
        if self.exceeded_bytes().is_none() || cleaner.lock().running.is_empty() {
            return false;
        }
        if cleaner.has_failed(&self.name) || cleaner.lock().busy.contains(&self.name) {
            return true;
        }

        let summary = self.log.summary();
        let dirty = DirtyRange::from_summary(&summary, clock, &mut FromFiles(&summary));
        dirty.ok().is_none_or(|dirty| dirty.is_due(summary.config.min_cleanable_ratio))
    }

    /// Whether the log grows because of that wait. It may double between two ordinary compactions.
    pub(super) fn is_overgrown(&self, wall_ms: i64) -> bool {
        let Some(limit) = self.exceeded_bytes() else { return false };
        let is_unusual = self.context.cleaner.has_failed(&self.name)
            || self.context.full.contains_log(self.log.dir())
            || self.log.size() / 2 > limit;
        is_unusual && self.awaits_compaction(&self.context.clock_watch.read(wall_ms))
    }

    /// Deletes the segments that are beyond the log's limits. `retention.bytes` counts only with `by_size`.
    ///
    /// Premise: the log has a role and known settings.
    pub(in crate::shard) fn retain(
        &mut self,
        report: &RetentionReport,
        by_size: bool,
        clock: &AgeClock,
    ) -> Result<(), LogError> {
        let job = JobKind::Retention { is_compacted: self.log.config().compact };
        if self.is_paused() || !self.may_run(job) {
            return Ok(());
        }
        if self.context.full.contains_log(self.log.dir()) {
            delete_emptied_segments(&mut self.log, clock.wall_ms())?;
        }
        report.apply(&mut self.log, by_size, clock)
    }

    /// Explains why the oldest segment is not deleted at this time of day.
    pub fn explain_kept(&mut self, wall_ms: i64) -> Result<String, LogError> {
        if let Some(why) = self.why_paused() {
            return Ok(describe_kept(
                &self.log,
                &format!("{why}, so nothing is deleted or compacted"),
            ));
        }
        let config = self.log.config();
        if config.delete && !self.may_run(JobKind::Retention { is_compacted: config.compact }) {
            return Ok(describe_kept(&self.log, "retention waits for its move to another disk"));
        }

        let clock = self.context.clock_watch.read(wall_ms);
        if self.awaits_compaction(&clock) {
            return Ok(describe_kept(&self.log, "retention.bytes waits for its compaction"));
        }

        let kept = explain_kept(&mut self.log, &clock)?;
        Ok(kept + &self.explain_limit())
    }
}
