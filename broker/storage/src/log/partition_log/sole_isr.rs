//! A leader that is the only member of its ISR. It commits records that only it has, so after a power cut it has to lead
//! again. But the controller may have shrunk the ISR to it when its machine was already off: then the others have more. So
//! the broker notes the leader epoch in which it was alone and had all earlier records on its disk. The checkpoint for that
//! is our own.

use broker_common::ids::LeaderEpoch;

use super::Log;
use crate::log::files::error::LogError;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct SoleIsr {
    /// The last leader epoch in which this broker was the whole ISR, with all earlier records on its disk.
    pub(in crate::log) epoch: Option<LeaderEpoch>,
    pub(super) pending: Option<PendingEpoch>,
}

/// A leader epoch that counts once the log is flushed up to `log_end`.
#[derive(Debug, Clone, Copy)]
pub(super) struct PendingEpoch {
    pub(in crate::log) epoch: LeaderEpoch,
    pub(in crate::log) log_end: i64,
}

impl Log {
    /// Notes that no other replica is in sync from this leader epoch on.
    pub fn mark_sole_isr(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        let pending = Some(PendingEpoch { epoch, log_end: self.state.log_end });
        self.sole_isr = SoleIsr { epoch: self.sole_isr_epoch(), pending };

        let job = self.flush_job()?;
        self.flush_jobs.extend(job);
        Ok(())
    }

    /// Returns the last leader epoch in which this broker was the whole ISR, with all earlier records on its disk.
    pub fn sole_isr_epoch(&self) -> Option<LeaderEpoch> {
        match self.sole_isr.pending {
            Some(pending) if pending.log_end <= self.recovery_point => Some(pending.epoch),
            _ => self.sole_isr.epoch,
        }
    }

    /// Sets the value from the checkpoint.
    pub fn set_sole_isr_epoch(&mut self, epoch: Option<LeaderEpoch>) {
        self.sole_isr = SoleIsr { epoch, pending: None };
    }

    /// After a power cut: the last leader epoch in which this broker is known to have lived, by a record or by the
    /// checkpoint. Other replicas may be missing what it committed then. Returns -1 if no epoch is known.
    pub fn last_active_epoch(&self) -> LeaderEpoch {
        self.last_record_epoch().max(self.sole_isr_epoch()).unwrap_or(LeaderEpoch::NONE)
    }
}
