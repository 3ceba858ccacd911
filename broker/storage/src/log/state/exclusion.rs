//! The one place that says which jobs may run on a log at the same time.
//!
//! A job either waits for another one ([`JobKind::waits_for`]), or runs next to it and may lose its result ([`Rewrites`]).
//! The design itself keeps three further rules:
//!
//! - Recovery runs alone, because the log does not exist before its end.
//! - A truncation waits for no job. It changes the lineage of the segments, which voids each result that was planned before.
//! - A move reads as a follower does, so it waits at a hole for the repair, and follows truncations and retention.

use super::LogState;

/// A job, or a step of one, that asks before it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobKind {
    Retention {
        is_compacted: bool,
    },
    /// The cleaner considers the log, and reports it if it cannot be compacted.
    CleanerVisit,
    Compaction,
    /// A repair derives the producers or the aborted transactions again.
    Replay,
    /// A repair copies a compacted log from another replica.
    Copy,
    ResumePoint,
}

/// Work on a log that is due or running.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Activity {
    Inspection,
    /// The inspection or the repair of damaged files.
    Repair,
    /// A replay, or a comparison with another replica that has met no obstacle.
    Check,
    /// A copy for missed deletions, even if it cannot begin.
    NeededCopy,
    BegunCopy,
    Move,
}

impl JobKind {
    fn waits_for(self) -> &'static [Activity] {
        match self {
            Self::Retention { is_compacted: false } => &[],
            // Superseded values must not push live keys beyond `retention.bytes`. Apache's broker pauses here too.
            Self::Retention { is_compacted: true } => &[Activity::Move],
            // The copy of a move would keep the values of purged tombstones.
            Self::CleanerVisit => &[Activity::Check, Activity::Move],
            // Compaction would hide damage, or disturb a check.
            Self::Compaction => &[Activity::Repair, Activity::Check],
            // A replay builds on earlier batches, and damage among those would mislead it again.
            Self::Replay => &[Activity::Repair, Activity::BegunCopy],
            // The comparison has to know all holes.
            Self::Copy => &[Activity::Inspection],
            // Damage may have misled the snapshot.
            Self::ResumePoint => &[Activity::Repair, Activity::Check, Activity::NeededCopy],
        }
    }

    /// Returns whether this job may run now. Only the log's owner knows whether it is moving.
    pub(crate) fn may_run(self, state: &LogState, is_moving: impl Fn() -> bool) -> bool {
        !self.waits_for().iter().any(|activity| match activity {
            Activity::Inspection => state.segments.iter().any(|one| one.damage().is_suspect()),
            Activity::Repair => state.has_damaged_files(),
            Activity::Check => state.waits_for_check(),
            Activity::NeededCopy => state.damage.missed.offsets().is_some(),
            Activity::BegunCopy => state.damage.pending_copy.is_some(),
            Activity::Move => is_moving(),
        })
    }
}

/// The number of times that a repair has replaced the older records of a log. A long job compares it at its end.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Rewrites(u32);

impl LogState {
    /// Returns whether a job that never waits for a move may run now.
    pub(in crate::log) fn allows(&self, job: JobKind) -> bool {
        debug_assert!(!job.waits_for().contains(&Activity::Move), "{job:?} has to ask the owner");
        job.may_run(self, || false)
    }

    pub(crate) fn rewrites(&self) -> Rewrites {
        Rewrites(self.damage.copy_count)
    }
}
