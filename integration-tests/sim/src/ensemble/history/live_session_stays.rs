//! A live client keeps its session wherever Apache's servers keep it. There a session has its whole timeout from each
//! message that reaches a leader, and from the start of each leader.

use zk_service::ids::SessionId;

use super::{Judgement, LIVE_SESSION_STAYS, broken};

/// The time until which Apache's servers would keep a session; none if they may have ended it.
#[derive(Debug, Clone, Copy, Default)]
pub struct ApacheDeadline(Option<u64>);

impl ApacheDeadline {
    /// The ensemble has accepted the session in a request that was sent at `asked_at`.
    pub fn confirm(&mut self, asked_at: u64, timeout_us: u64) {
        self.0 = self.0.max(Some(asked_at + timeout_us));
    }

    /// A leader has received a message of the session, or a learner's report of one.
    pub fn touch(&mut self, at: u64, timeout_us: u64) {
        self.renew(at, at, timeout_us);
    }

    /// A leader starts at `at`. No session expires without a leader, and the last one led until `led_until`.
    pub fn renew(&mut self, at: u64, led_until: u64, timeout_us: u64) {
        let pending = self.0.filter(|&deadline| led_until < deadline);
        self.0 = pending.map(|deadline| deadline.max(at + timeout_us));
    }

    /// Judges the reply that a session has timed out.
    pub fn judge(self, session: SessionId, now: u64) -> Judgement {
        match self.0 {
            Some(deadline) if now < deadline => broken(
                LIVE_SESSION_STAYS,
                format!(
                    "a live client has lost session 0x{session:x}, which Apache's keeps until {deadline} us"
                ),
            ),
            _ => (LIVE_SESSION_STAYS, Ok(())),
        }
    }
}
