//! The rules of a server's state between two inputs, for builds with debug assertions. They hold whatever clients, other
//! servers and files have sent.

use super::Server;
use super::queue::Waiting;

/// A server with more connections or requests does not check them, because each input would visit them all.
const MAX_CHECKED_ITEMS: usize = 16;

impl Server {
    pub(super) fn check_invariants(&self) {
        self.check_proposals();

        assert!(self.conns.dirty.is_empty(), "a reply leaves with the input that has caused it");
        if self.conns.slots.capacity().max(self.outstanding_requests()) <= MAX_CHECKED_ITEMS {
            self.check_connections();
        }
    }

    fn check_proposals(&self) {
        let proposed = self.proposals.zxids();
        match &proposed {
            Some(zxids) => assert_eq!(*zxids.end(), self.last_assigned.0, "each zxid is proposed"),
            None => assert_eq!(self.proposals.bytes(), 0, "only proposals close the throttle"),
        }

        // Only the server that numbers the writes prepares them.
        self.overlay.check_invariants(if self.is_learner() { None } else { proposed });
    }

    fn check_connections(&self) {
        for (session, slot) in &self.by_session {
            let served = self.conns.get(*slot).map(|conn| conn.session);
            assert_eq!(served, Some(*session), "the end of a session closes its own connection");
        }

        let mut held = 0;
        for (_, conn) in self.conns.slots.iter().filter(|(_, conn)| !conn.queue.is_empty()) {
            held += conn.queue.iter().filter(|one| matches!(one, Waiting::Request { .. })).count();
            assert!(
                !conn.has_backpressure || !conn.queue.has_writes(),
                "a commit never waits for a client that does not read"
            );
        }
        assert_eq!(self.held, held, "the limit of outstanding requests counts each one once");
    }
}
