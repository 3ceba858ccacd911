//! The acknowledgements of an id that has several links (`zab/handler/twins.rs`).
//!
//! The synchronisation on a new link may cut proposals out of the server's log, while their acknowledgements still travel on the
//! former link. So those of a superseded link do not count. A server leaves a link before it dials again, so a link that answers
//! a later ping belongs to a twin. That twin's log is not cut, and all its acknowledgements count again.

use crate::config::Role;
use crate::ids::{LinkId, Now};
use crate::zab::handler::LearnerIdentity;
use crate::zab::io::Effect;

use super::Leader;

impl Leader {
    /// Withdraws what the earlier links of a learner's id have acknowledged, and asks them whether they are alive.
    pub(super) fn supersede_links(
        &mut self,
        who: &LearnerIdentity,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if who.role == Role::Participant {
            self.outstanding.remove_acks_of(who.server);
        }
        if self.learners.supersede(who.server, self.rounds.last_sent_us()) {
            self.request_round(now, out);
        }
    }

    /// Counts a superseded link again, if it has answered a later round.
    pub(super) fn reinstate_link(&mut self, link: LinkId, round_us: u64, out: &mut Vec<Effect>) {
        if !self.learners.note_alive(link, round_us) {
            return;
        }
        let Some(twin) = self.learners.get(&link).filter(|l| l.role == Role::Participant) else {
            return;
        };

        if let Some(server) = twin.server {
            self.outstanding.acknowledge_up_to(server, twin.acked);
            self.commit(out);
        }
    }
}
