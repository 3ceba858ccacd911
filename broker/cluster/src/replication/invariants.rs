//! Checks of each change of a follower's log, for builds with debug assertions. They hold whatever the leader has answered.
//! The log itself checks the order of its offsets, and `followers/invariants.rs` checks the requests.

use broker_common::ids::LeaderEpoch;
use broker_storage::log::Log;
use broker_storage::mutants::{self, Mutant};

use super::apply::Work;

/// The changes that one piece of work may make to a log.
#[derive(Debug)]
pub(super) struct AllowedChange {
    former_end: i64,
    may_grow: bool,
    may_shrink: bool,
    max_high_watermark: i64,
}

impl AllowedChange {
    pub(super) fn new(log: &Log, leader_epoch: LeaderEpoch, work: &Work) -> Self {
        let mut allowed = Self {
            former_end: log.log_end(),
            may_grow: false,
            may_shrink: false,
            max_high_watermark: log.high_watermark(),
        };

        match work {
            Work::Append { from, records, high_watermark, .. } => {
                allowed.may_grow = *from == log.log_end();
                // A log that ends inside the first batch is cut to the start of that batch.
                allowed.may_shrink = allowed.may_grow && !records.is_empty();
                allowed.max_high_watermark = log.high_watermark().max(*high_watermark);
            }
            Work::Skip { offsets, .. } => allowed.may_grow = offsets.start == log.log_end(),
            Work::CheckRoom | Work::NoteRequested(_) | Work::Compare(..) => {}
            // The simulator has to find that bug by its effects.
            _ if mutants::is_active(Mutant::CutLaterEpochs) => allowed.may_shrink = true,
            _ => allowed.may_shrink = log.last_record_epoch() <= Some(leader_epoch),
        }
        allowed
    }

    /// Checks the log after the work.
    pub(super) fn check(&self, log: &Log) {
        let name = log.name();
        debug_assert!(
            self.may_shrink || log.log_end() >= self.former_end,
            "{name}: records are cut only after a comparison with a current leader: {self:?}"
        );

        // A log that begins again at its leader's start moves all its offsets there.
        let start = log.log_start();
        debug_assert!(
            self.may_grow || log.log_end() <= self.former_end.max(start),
            "{name}: only the answer to a fetch at its end extends a log: {self:?}"
        );
        debug_assert!(
            log.high_watermark() <= self.max_high_watermark.max(start),
            "{name}: only the leader commits records: {self:?}"
        );
    }
}
