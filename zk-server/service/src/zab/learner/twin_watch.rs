//! Notices a second server with the leader's id. That twin dials itself, so only its votes show it.
//!
//! A leader closes its links before it looks for another one. So if its id looks for a leader, and its link still brings packets
//! long after that, two servers have that id. Addresses would prove nothing behind NAT.

use crate::ids::Now;

/// The time for which a former leader's packets, or the votes of its election, may still be on their way.
const IN_FLIGHT_US: u64 = 2_000_000;

#[derive(Debug, Default)]
pub(super) struct TwinWatch {
    first_looked_us: Option<u64>,
    has_warned: bool,
}

impl TwinWatch {
    /// Records that the leader's id looks for a leader. `heard_us` is the time of the link's last packet. Returns true once, when
    /// that proves a twin.
    pub(super) fn on_looking(&mut self, heard_us: u64, now: Now) -> bool {
        let first_us = *self.first_looked_us.get_or_insert(now.mono_us);
        heard_us > first_us + IN_FLIGHT_US && !std::mem::replace(&mut self.has_warned, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000;

    fn at(seconds: u64) -> Now {
        Now { mono_us: seconds * SECOND, wall_ms: 0 }
    }

    #[test]
    fn restarted_leader_is_no_twin() {
        let mut watch = TwinWatch::default();
        assert!((10..20).all(|second| !watch.on_looking(9 * SECOND, at(second))));
    }

    #[test]
    fn link_that_outlives_the_vote_shows_a_twin_once() {
        let mut watch = TwinWatch::default();
        let found = (10..20).filter(|second| watch.on_looking(second * SECOND, at(*second)));
        assert_eq!(Vec::from_iter(found), [13]);
    }
}
