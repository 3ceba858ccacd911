//! The part that a replica's role has in the rule for tombstones and markers. `log/state/deletions.rs` has the rule and its proof.

use super::{Partition, Role};
use crate::log::{DeletionNotes, JobKind, LogError};
use crate::mutants::{self, Mutant};

impl Partition {
    /// Returns the offset below which compaction may purge deletions.
    pub(in crate::shard) fn purgeable_end(&self) -> i64 {
        match self.role() {
            _ if mutants::is_active(Mutant::PurgeDuringAbsence) => self.log.high_watermark(),
            Role::Leader(leader) if leader.is_isr_complete() => self.log.high_watermark(),
            Role::Follower { .. } => self.leaders_purgeable_end,
            Role::Leader(_) | Role::Unknown => 0,
        }
    }

    /// Returns whether the other work on this log lets a job run now.
    pub(in crate::shard) fn may_run(&self, job: JobKind) -> bool {
        job.may_run(self.log.state(), || self.context.moving().contains(&self.name))
    }

    /// Takes the notes and the high watermark of a leader's answer, before its batches are appended.
    pub fn note_deletions(
        &mut self,
        notes: &DeletionNotes,
        high_watermark: i64,
    ) -> Result<(), LogError> {
        let are_held = notes.are_held && !mutants::is_active(Mutant::FollowerIgnoresHold);
        self.leaders_purgeable_end = if are_held { 0 } else { high_watermark };

        // A replica without room drops the batches, and so misses nothing.
        match *self.role() {
            Role::Follower { leader, .. } if self.has_room() => {
                self.log.note_deletions(leader, notes)
            }
            _ => Ok(()),
        }
    }
}
