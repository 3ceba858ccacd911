//! Ages of sessions across a change of leader: the time since each client's last message. Java's new leader gives every session its whole
//! timeout again.
//!
//! The leader's pings list the sessions that have been silent for long. So the next leader knows when they would have
//! expired. Of all others it knows when the former leader was heard last: no client was silent for long then.

use std::collections::BTreeMap;

/// Ages that a server knows at the end of a role.
#[derive(Debug, Clone, Default)]
pub struct SessionAges {
    /// when the former leader was heard last, on the monotonic clock
    pub led_until_us: u64,
    /// sessions that had been silent for long, and when they would have expired, on the monotonic clock
    pub silent: BTreeMap<i64, u64>,
    /// sessions whose clients were connected to this server until the end, with their timeouts
    pub connected: BTreeMap<i64, i32>,
}

impl SessionAges {
    /// Remaining time of a session under a new leader, in milliseconds.
    ///
    /// A client whose server is gone notices that after two thirds of its timeout. So it has the last third to find another
    /// server, as it has where only its server changes. If the ensemble had no leader for a whole timeout, no session's age
    /// counts.
    pub fn left_ms(&self, session: i64, timeout_ms: i32, now_us: u64) -> u64 {
        let timeout_ms = u64::try_from(timeout_ms).unwrap_or(0);
        let expires_us = self.led_until_us + timeout_ms * 1000;
        if self.connected.contains_key(&session) || expires_us <= now_us {
            return timeout_ms;
        }
        let expires_us = self.silent.get(&session).copied().unwrap_or(expires_us);
        let left_ms = expires_us.saturating_sub(now_us) / 1000;
        left_ms.clamp(timeout_ms / 3, timeout_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    #[test]
    fn a_session_keeps_its_age_and_a_live_client_has_time_to_come_back() {
        let ages = SessionAges {
            led_until_us: 10 * SECOND,
            silent: BTreeMap::from([(1, 11 * SECOND), (2, 14 * SECOND)]),
            connected: BTreeMap::from([(4, 6000)]),
        };
        let left = |session| ages.left_ms(session, 6000, 12 * SECOND);
        assert_eq!(left(1), 2000, "expired while there was no leader");
        assert_eq!(left(2), 2000);
        assert_eq!(left(3), 4000, "as old as the former leader's last ping");
        assert_eq!(left(4), 6000, "its client was there until the end");
        assert_eq!(
            ages.left_ms(1, 6000, 17 * SECOND),
            6000,
            "nobody could serve it"
        );
    }
}
