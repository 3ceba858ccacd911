//! The verdict of a start on one log: whether it may have lost records, and whether its partition waits for it. Pure.
//!
//! | the log is | evidence | the broker |
//! | --- | --- | --- |
//! | whole | the disk has ZooKeeper's run number, and the broker stopped cleanly or the machine has not restarted | stays in the ISR |
//! | unsynced | the disk has that number, and the machine has restarted, the disk was unplugged, or the load has lost more than an interrupted write | leaves the ISR, and reports its log |
//! | older | the disk has a lower number, the log ends before its recovery point, or it was restored or put back by hand | leaves the ISR, and reports its log |
//! | missing | an inventory lists it, or a disk of the last run is absent | leaves the ISR, and reports that it has none |
//! | never had | every disk of the last run is there, and no inventory lists it | stays in the ISR, and creates the log. After a power cut it reports an empty unsynced log instead, because its disk may be a few seconds old |
//!
//! - The run number is in `/brokers/log_dirs/ID` and on each disk. The broker raises it at its start and at its stop, and after a
//!   leader or an ISR has changed, at most every 10 s. So a copy of either side differs from the other as soon as it matters.
//! - A folder on a new disk is judged by the disk that it comes from, which has the run number and the log's recovery point.
//! - A disk with a higher number than ZooKeeper, or a log with a later epoch than its state, shows that ZooKeeper is older. The
//!   broker then empties the ISR and raises the leader epoch by 1,000, since absent replicas and clients may know later epochs.
//! - A replica with a missing log creates an empty one only under another live leader. Until that log is in sync, the broker
//!   still reports a missing one, unless an operator says that the former log is lost.
//! - The inventory marks each log that is not whole, until the broker is in its ISR again. So a second start finds the same.
//! - A partition with one replica has no reports. Its ISR stays, and its leader epoch grows, since it may assign offsets again.
//! - A later epoch in a log shows an older ZooKeeper only if the log is of the same topic. Without a topic id, the disks have to
//!   show it too.

use broker_common::zk::log_reports::Position;
use broker_storage::shard::Mark;

use super::local_logs::LocalLog;

/// The facts that a start has about the log of one assigned partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Evidence {
    pub(super) log: LocalLog,
    pub(super) has_folder: bool,
    /// The mark that the disks call for at this start.
    pub(super) found: Option<Mark>,
    /// The mark that an earlier run has left in the inventory.
    pub(super) earlier: Option<Mark>,
    pub(super) is_in_isr: bool,
    pub(super) is_only_replica: bool,
    /// ZooKeeper or the disks were restored, so the logs may be newer than ZooKeeper's states.
    pub(super) may_be_ahead: bool,
    /// A missing log starts empty, and its partition does not wait for the disk.
    pub(super) accepts_loss: bool,
}

/// The verdict on a log that may have lost records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Verdict {
    pub(super) mark: Mark,
    /// The end of the log, if it is known.
    pub(super) position: Option<Position>,
    pub(super) alert: Option<Alert>,
}

/// A finding that the start reports to the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Alert {
    /// No disk has the log. The inventory records it as missing, and it must not lead.
    Missing,
    /// No disk has the log, and an empty one takes its place.
    StartsEmpty,
    /// The log is an older copy, and no other replica can supply the later records.
    OlderOnlyReplica,
}

/// Returns `None` if there is no reason to suspect the log.
pub(super) fn assess(evidence: &Evidence) -> Option<Verdict> {
    let is_displaced = evidence.is_displaced();
    let position = match evidence.log {
        LocalLog::Ready(log) => Some(log.position),
        LocalLog::Absent => Some(Position::EMPTY),
        LocalLog::OtherTopic if is_displaced => Some(Position::EMPTY),
        // The controller's assignment decides what becomes of this folder.
        LocalLog::OtherTopic | LocalLog::WithoutId(_) => return None,
        LocalLog::Recovering | LocalLog::Failed => None,
    };

    let found = if is_displaced { Some(Mark::Recreated) } else { evidence.found };
    // The broker left the ISR before it wrote the earlier mark. If it is there again, it has caught up.
    let earlier = if evidence.is_in_isr { None } else { evidence.earlier };
    let mut mark = found.max(earlier)?;

    // An older log takes part in elections. A recreated one would keep the partition waiting for the original.
    if evidence.accepts_loss && mark == Mark::Recreated {
        mark = Mark::Older;
    }

    let alert = if is_displaced { None } else { evidence.alert() };
    Some(Verdict { mark, position, alert })
}

impl Evidence {
    /// Whether an older disk may have the folder of a former topic in the place of this log. The log then counts as missing.
    fn is_displaced(&self) -> bool {
        if self.log != LocalLog::OtherTopic || self.is_only_replica || self.may_be_ahead {
            return false;
        }

        let is_folder_suspect = self.has_folder && self.found.is_some();
        is_folder_suspect || self.earlier == Some(Mark::Recreated)
    }

    fn alert(&self) -> Option<Alert> {
        match self.found? {
            Mark::Recreated if self.accepts_loss => Some(Alert::StartsEmpty),
            Mark::Recreated => Some(Alert::Missing),
            // The backup that this broker was restored from has no such log.
            Mark::Older if !self.has_folder => Some(Alert::StartsEmpty),
            Mark::Older if self.is_only_replica && !self.may_be_ahead => {
                Some(Alert::OlderOnlyReplica)
            }
            Mark::Older | Mark::Unsynced => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use broker_common::ids::LeaderEpoch;
    use broker_storage::shard::Mark::{Older, Recreated, Unsynced};

    use super::Alert::{Missing, OlderOnlyReplica, StartsEmpty};
    use super::*;
    use crate::log_election::LogSummary;

    #[test]
    fn verdict_follows_the_evidence() {
        let position = Position { epoch: LeaderEpoch(3), end: 10 };
        let whole = Evidence {
            log: LocalLog::Ready(LogSummary { position, ..LogSummary::EMPTY }),
            has_folder: true,
            found: None,
            earlier: None,
            is_in_isr: true,
            is_only_replica: false,
            may_be_ahead: false,
            accepts_loss: false,
        };
        let unsynced = Evidence { found: Some(Unsynced), ..whole };
        let older = Evidence { found: Some(Older), ..whole };
        let only_older = Evidence { is_only_replica: true, ..older };
        let never_had = Evidence { log: LocalLog::Absent, has_folder: false, ..whole };
        let missing = Evidence { found: Some(Recreated), ..never_had };
        let catching_up = Evidence { earlier: Some(Recreated), is_in_isr: false, ..whole };
        let other_topic = Evidence { log: LocalLog::OtherTopic, ..whole };
        let displaced = Evidence { found: Some(Older), ..other_topic };

        let present = |mark, alert| Some(Verdict { mark, position: Some(position), alert });
        let empty = |mark, alert| Some(Verdict { mark, position: Some(Position::EMPTY), alert });
        let unread = |mark| Some(Verdict { mark, position: None, alert: None });

        let table = [
            // The log is there.
            (whole, None),
            (unsynced, present(Unsynced, None)),
            (older, present(Older, None)),
            (only_older, present(Older, Some(OlderOnlyReplica))),
            (Evidence { may_be_ahead: true, ..only_older }, present(Older, None)),
            (Evidence { accepts_loss: true, ..unsynced }, present(Unsynced, None)),
            // The log cannot be read.
            (Evidence { log: LocalLog::Recovering, ..whole }, None),
            (Evidence { log: LocalLog::Recovering, ..unsynced }, unread(Unsynced)),
            (Evidence { log: LocalLog::Failed, ..older }, unread(Older)),
            // There is no folder.
            (never_had, None),
            (Evidence { found: Some(Unsynced), ..never_had }, empty(Unsynced, None)),
            (Evidence { found: Some(Older), ..never_had }, empty(Older, Some(StartsEmpty))),
            (missing, empty(Recreated, Some(Missing))),
            (Evidence { accepts_loss: true, ..missing }, empty(Older, Some(StartsEmpty))),
            // An earlier run has left a mark.
            (catching_up, present(Recreated, None)),
            (Evidence { is_in_isr: true, ..catching_up }, None),
            (Evidence { found: Some(Unsynced), ..catching_up }, present(Recreated, None)),
            (Evidence { accepts_loss: true, ..catching_up }, present(Older, None)),
            (Evidence { earlier: Some(Unsynced), is_in_isr: false, ..older }, present(Older, None)),
            // The folder belongs to another topic.
            (other_topic, None),
            (Evidence { earlier: Some(Recreated), ..other_topic }, empty(Recreated, None)),
            (displaced, empty(Recreated, None)),
            (Evidence { accepts_loss: true, ..displaced }, empty(Older, None)),
            (Evidence { has_folder: false, ..displaced }, None),
            (Evidence { is_only_replica: true, ..displaced }, None),
            (Evidence { may_be_ahead: true, ..displaced }, None),
        ];
        for (evidence, verdict) in table {
            assert_eq!(assess(&evidence), verdict, "{evidence:?}");
        }
    }
}
