//! State machine of one partition's follower: requests to the leader, meaning of its answers, and truncation of
//! its own log. Mirrors the decisions of kafka.server.AbstractFetcherThread (KIP-101, 279, 595).
//!
//! Two logs that have a record of the same offset and epoch are equal up to it. So the end of a log is compared by
//! its last epoch: a leader that knows Fetch v12 does that with each fetch and names the epoch where the logs part;
//! an older one is asked with OffsetForLeaderEpoch before the first fetch. Only a log without epochs, of records
//! in old formats, is cut to its high watermark.

use broker_common::ids::LeaderEpoch;

use crate::mutants::{self, Mutant};

/// The ends of a follower's own log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct OwnLog {
    pub start: i64,
    pub end: i64,
    /// epoch of the last record; none in a log of old formats
    pub last_epoch: Option<LeaderEpoch>,
}

/// Protocol features of the leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LeaderFeatures {
    /// each fetch compares epochs (Fetch v12), and a fetch that diverges is harmless
    pub compares_on_fetch: bool,
    /// OffsetForLeaderEpoch is known
    pub knows_epochs: bool,
}

/// Next step of the follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    Fetch {
        offset: i64,
        last_epoch: Option<LeaderEpoch>,
        log_start: i64,
    },
    /// ask where the leader's log of this epoch ends, then [`cut_by_epoch`]
    AskEpoch(LeaderEpoch),
    /// ask where the leader's log starts and ends, then [`cut_to_bounds`]
    AskBounds,
    /// nothing can be compared
    CutToHighWatermark,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// the log may end in records that the leader does not have
    Doubtful,
    Fetching,
    /// the leader has nothing where the log ends
    OutOfRange,
}

/// One partition that follows in one leader epoch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Follower {
    leader_epoch: LeaderEpoch,
    log: OwnLog,
    state: State,
}

impl Follower {
    pub fn new(leader_epoch: LeaderEpoch, log: OwnLog) -> Self {
        debug_assert!(log.start <= log.end, "{log:?}");
        Self { leader_epoch, log, state: State::Doubtful }
    }

    pub fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    pub fn log(&self) -> &OwnLog {
        &self.log
    }

    pub fn next_action(&self, leader: LeaderFeatures) -> Next {
        let OwnLog { start, end, last_epoch } = self.log;
        let compares = leader.compares_on_fetch && !mutants::is_active(Mutant::CutToHighWatermark);
        let fetch = Next::Fetch {
            offset: end,
            last_epoch: if compares { last_epoch } else { None },
            log_start: start,
        };

        match (self.state, last_epoch) {
            (State::OutOfRange, _) => Next::AskBounds,
            (State::Fetching, _) => fetch,
            (State::Doubtful, _) if start == end => fetch,
            (State::Doubtful, _) if mutants::is_active(Mutant::CutToHighWatermark) => {
                Next::CutToHighWatermark
            }
            (State::Doubtful, Some(_)) if leader.compares_on_fetch => fetch,
            (State::Doubtful, Some(epoch)) if leader.knows_epochs => Next::AskEpoch(epoch),
            (State::Doubtful, _) => Next::CutToHighWatermark,
        }
    }

    /// Whether an answer to a fetch from there still counts: the log may have been cut meanwhile.
    pub fn expects_offset(&self, offset: i64) -> bool {
        self.state != State::OutOfRange && self.log.end == offset
    }

    /// Reports that fetched records are in the log, or that there were none.
    pub fn on_fetched(&mut self, log: OwnLog) {
        debug_assert!(log.start <= log.end, "{log:?}");
        self.log = log;
        self.state = State::Fetching;
    }

    /// The log was cut; `compared`: what is left is the leader's too.
    pub fn on_truncated(&mut self, log: OwnLog, compared: bool) {
        debug_assert!(log.start <= log.end, "{log:?}");
        self.log = log;
        self.state = if compared { State::Fetching } else { State::Doubtful };
    }

    pub fn on_out_of_range(&mut self) {
        self.state = State::OutOfRange;
    }
}

/// Where a leader's log of an epoch ends: the largest epoch that it has up to the one that was asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EpochEnd {
    /// `None` from leaders that do not name it (OffsetForLeaderEpoch v0)
    pub epoch: Option<LeaderEpoch>,
    /// `None`: the leader knows no such epoch
    pub end: Option<i64>,
}

impl EpochEnd {
    /// Converts from the fields of Kafka's messages, where -1 means absent.
    pub fn from_wire(epoch: i32, end: i64) -> Self {
        Self { epoch: LeaderEpoch(epoch).known(), end: Some(end).filter(|end| *end >= 0) }
    }
}

/// Where a log is to be cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cut {
    /// everything from here on goes
    pub offset: i64,
    /// what is left is the leader's too: it need not be asked again
    pub compared: bool,
}

/// Compares the end of an epoch in the leader's log with the own log, which ends at `log_end`. `own_end` is the
/// own answer to the same question, epoch and offset.
pub fn cut_by_epoch(
    leader: EpochEnd,
    own_end: Option<(LeaderEpoch, i64)>,
    log_end: i64,
    high_watermark: i64,
) -> Cut {
    let Some(end) = leader.end else {
        return Cut { offset: high_watermark, compared: true };
    };

    let (offset, compared) = match (leader.epoch, own_end) {
        // This log does not have that epoch: the logs diverge before it, at an offset that is not known yet (KIP-279).
        (Some(epoch), Some((own, own_end)))
            if own != epoch && !mutants::is_active(Mutant::TrustOtherEpoch) =>
        {
            (own_end, false)
        }
        (Some(_), Some((_, own_end))) => (own_end.min(end), true),
        // all that this log has is of later epochs, or the leader does not name its epoch
        _ => (end, true),
    };
    Cut { offset: offset.min(log_end), compared }
}

/// Action for a log whose end is out of the leader's range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Range {
    Cut(i64),
    /// the leader has deleted what comes next: all goes, and the log starts there
    BeginAt(i64),
    Keep,
}

/// Compares the end of the own log with the start and the end of the leader's.
pub fn cut_to_bounds(leader_start: i64, leader_end: i64, log_end: i64) -> Range {
    if log_end > leader_end {
        Range::Cut(leader_end)
    } else if log_end < leader_start {
        Range::BeginAt(leader_start)
    } else {
        Range::Keep
    }
}

/// Returns the epoch of a log's last record if it is later than the epoch of the follower's role. The role then comes from
/// an older state of ZooKeeper or from another topic, and its leader proves nothing about this log.
///
/// Different from Java on purpose, which cuts such a log to the leader's end or to the high watermark.
pub fn later_epoch(last_record: Option<LeaderEpoch>, role: LeaderEpoch) -> Option<LeaderEpoch> {
    last_record.filter(|last| *last > role && !mutants::is_active(Mutant::CutLaterEpochs))
}

#[cfg(test)]
mod tests;
