//! Several links of one id. Its server has returned and the former link is half open, or two *twins* run with one `myid`.
//!
//! A new link cannot tell which, and behind NAT its address proves nothing. Closing the older link would keep one twin looking
//! for a leader, and any follower that restarts could elect a second one with it. So the older link stays open, but it is
//! *superseded*: it does not speak for its id until it shows that its server still runs. A dead one times out.

use crate::ids::{LinkId, ServerId};
use crate::zab::event::Event;
use crate::zab::io::Effect;

use super::{Handler, Handlers, Stage};

/// Maximum number of links of one id.
const MAX_LINKS_PER_ID: usize = 8;
pub(in crate::zab) const TOO_MANY_LINKS: &str =
    "too many connections have its id, and this one has been silent for the longest time";

impl Handlers {
    /// Returns the learners that are not superseded.
    pub(in crate::zab) fn current(&self) -> impl Iterator<Item = &Handler> {
        self.all.values().filter(|learner| learner.superseded_us.is_none())
    }

    /// Returns the learners that serve with this id, and are not superseded.
    pub(in crate::zab) fn serving_as(&self, server: ServerId) -> impl Iterator<Item = &Handler> {
        self.current().filter(move |l| l.server == Some(server) && l.stage == Stage::Active)
    }

    /// Supersedes the links of an id that has connected again. Returns whether it has any.
    pub(in crate::zab) fn supersede(&mut self, server: ServerId, at_us: u64) -> bool {
        let mut has_links = false;
        for learner in self.all.values_mut().filter(|learner| learner.server == Some(server)) {
            learner.superseded_us = Some(at_us);
            has_links = true;
        }
        has_links
    }

    /// Returns the link that has to go before this id gets another one.
    pub(in crate::zab) fn surplus_link(&self, server: ServerId) -> Option<LinkId> {
        let links = || self.all.iter().filter(|(_, learner)| learner.server == Some(server));
        let (&quietest, _) = links().min_by_key(|(_, learner)| learner.silence.since_us())?;
        (links().count() >= MAX_LINKS_PER_ID).then_some(quietest)
    }

    /// Records that a link's server still used it at `alive_us`. Returns whether the link is superseded no longer.
    pub(in crate::zab) fn note_alive(&mut self, link: LinkId, alive_us: u64) -> bool {
        let Some(learner) = self.all.get_mut(&link) else {
            return false;
        };
        learner.superseded_us.take_if(|at_us| *at_us < alive_us).is_some()
    }

    /// Warns once if another learner serves with the id of this one.
    pub(in crate::zab) fn warn_of_twin(&mut self, link: LinkId, out: &mut Vec<Effect>) {
        let is_due = |learner: &&Handler| learner.superseded_us.is_none() && !learner.has_twin;
        let Some(learner) = self.all.get(&link).filter(is_due) else { return };
        let Some(server) = learner.server else { return };
        let Some(twin) = self.serving_as(server).find(|other| !std::ptr::eq(*other, learner))
        else {
            return;
        };

        out.push(Effect::Log(Event::Twins { server, peers: [learner.peer, twin.peer] }));
        for learner in self.all.values_mut().filter(|learner| learner.server == Some(server)) {
            learner.has_twin = true;
        }
    }
}
