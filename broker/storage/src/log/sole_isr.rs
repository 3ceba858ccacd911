//! A leader that is the only member of its ISR. It commits records that only it has, so after a power cut it has to lead
//! again. But the controller may have shrunk the ISR to it when its machine was already off: then the others have more. So
//! the broker notes the leader epoch in which it was alone and had all earlier records on its disk. The checkpoint for that
//! is our own.

use broker_common::ids::LeaderEpoch;

use super::{Log, LogError};

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Alone {
    /// the last leader epoch of which that is so
    epoch: Option<LeaderEpoch>,
    /// one of which it is so once everything below this offset is on the disk
    next: Option<(LeaderEpoch, i64)>,
}

impl Log {
    /// Notes that no other replica is in sync from this leader epoch on.
    pub fn mark_sole_isr(&mut self, epoch: LeaderEpoch) -> Result<(), LogError> {
        self.alone = Alone { epoch: self.sole_isr_epoch(), next: Some((epoch, self.log_end)) };
        let job = self.flush_job()?;
        self.flush_jobs.extend(job);
        Ok(())
    }

    /// For the checkpoint.
    pub fn sole_isr_epoch(&self) -> Option<LeaderEpoch> {
        let next = self.alone.next.filter(|next| next.1 <= self.recovery_point);
        next.map(|next| next.0).or(self.alone.epoch)
    }

    /// Sets the value from the checkpoint.
    pub fn set_sole_isr_epoch(&mut self, epoch: Option<LeaderEpoch>) {
        self.alone = Alone { epoch, next: None };
    }

    /// After a power cut: the last leader epoch in which this broker is known to have lived, by a record or by the
    /// checkpoint. Other replicas may be missing what it committed then. Returns -1 if no epoch is known. A log that syncs
    /// each write has everything.
    pub fn last_active_epoch(&self) -> LeaderEpoch {
        match self.config.flush_messages {
            1 => LeaderEpoch::MAX,
            _ => self.last_record_epoch().max(self.sole_isr_epoch()).unwrap_or(LeaderEpoch::NONE),
        }
    }
}
