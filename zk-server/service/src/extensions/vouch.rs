//! The messages of vouches (`peer/vouches.rs`): votes of rounds below all real ones, which no election counts.

use proto::quorum::{Notification, PeerState};

use crate::ids::Epoch;

/// The round of a question. Its epoch is the asker's. Its zxid is the time at which it left, counted from `i64::MIN`: Apache's
/// servers compare the zxids of votes of any round before they decide.
pub(crate) const QUESTION: i64 = i64::MIN;
/// The round of an answer. Its zxid is that of the question, and its epoch is the time up to which it covers reports.
pub(crate) const ANSWER: i64 = i64::MIN + 1;

/// A voter's statements. Times are on the asker's monotonic clock.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Answer {
    pub no_later_epoch_us: u64,
    pub covers_us: u64,
}

impl Answer {
    pub(crate) fn read(message: &Notification) -> Self {
        Self {
            no_later_epoch_us: asked_us(message),
            covers_us: u64::try_from(message.peer_epoch).unwrap_or(0),
        }
    }
}

/// Turns the asker's vote into a question.
pub(crate) fn question(vote: Notification, epoch: Epoch, now_us: u64) -> Notification {
    Notification {
        state: PeerState::Looking,
        round: QUESTION,
        zxid: i64::MIN.saturating_add_unsigned(now_us),
        peer_epoch: epoch.0,
        ..vote
    }
}

/// Turns a voter's vote into its answer to `question`.
pub(crate) fn answer(vote: Notification, question: &Notification, covers_us: u64) -> Notification {
    Notification { round: ANSWER, zxid: question.zxid, peer_epoch: covers_us as i64, ..vote }
}

/// Returns the time at which a question left, from the question or its answer.
pub(crate) fn asked_us(message: &Notification) -> u64 {
    message.zxid.abs_diff(i64::MIN)
}
