//! Checks of a fetcher's session before each fetch, for builds with debug assertions. The leader takes each offset in the
//! session as an acknowledgement.

use super::Followers;

/// A fetcher with more partitions does not check them, because each fetch would visit them all.
const MAX_CHECKED_PARTITIONS: usize = 16;

impl Followers {
    pub(super) fn check_invariants(&self) {
        debug_assert!(self.in_session <= self.partitions.len());
        if self.partitions.len() > MAX_CHECKED_PARTITIONS {
            return;
        }

        let mut in_session = 0;
        for (partition, followed) in &self.partitions {
            let Some(request) = &followed.requested else { continue };
            in_session += 1;

            debug_assert!(!followed.paused, "{partition} acknowledges nothing while it is paused");
            debug_assert!(!followed.is_ahead, "{partition} fetches nothing in a stale role");
            debug_assert!(followed.follower.is_some(), "{partition} knows its log before a fetch");
            debug_assert_eq!(request.current_leader_epoch, followed.leader_epoch.get());
        }
        debug_assert_eq!(self.in_session, in_session, "each requested partition counts once");
    }
}
