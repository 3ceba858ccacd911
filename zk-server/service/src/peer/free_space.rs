//! Disks that are nearly full. A voter notifies its leader at once, and with each answer to a ping. The leader refuses
//! writes that need more space when the voters with free space are not a quorum. One full disk of three stops no client, and
//! three disks that fill together stop writes before any is full.
//!
//! The notice is a session 0 in that answer, which Java's leaders skip. They would log a packet of our own at each ping.
//! Java's followers send no notice, so they always count as having free space.

use super::machine::{Peer, Role};

impl Peer {
    pub(super) fn set_disk_full(&mut self, is_full: bool) {
        self.is_disk_full = is_full;
        self.report_disk_state();
    }

    /// Notifies the leader at once: a quick disk fills before the next ping.
    pub(super) fn report_disk_state(&mut self) {
        self.update_growth_refusal();
        self.report(None, None, false);
    }

    pub(super) fn update_growth_refusal(&mut self) {
        let Role::Leading(leader) = &self.role else {
            return;
        };
        let is_refused = !leader.has_free_space(self.is_disk_full);
        if let Some(server) = self.server_mut() {
            server.refuse_growth(is_refused);
        }
    }
}
