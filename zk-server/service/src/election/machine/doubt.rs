//! The vote of a member in doubt, whose files are readable and show a sign of a loss that may also be harmless.
//!
//! Such a member abstains, so that the others elect a leader that refills it. If all voters answer, and those without a doubt are no
//! quorum, it votes for the longest history of all. A member without a doubt wins a tie.
//!
//! Its abstention shows how far its files reach. So each member in doubt compares all histories before it votes, and no quorum can
//! form without that comparison. The rule needs no help from the others, which may be Apache's. It applies to each round until the
//! member has the history of a new epoch.

use std::collections::BTreeSet;

use proto::quorum::PeerState;

use super::Election;
use crate::election::ballot::{Ballot, Vote};
use crate::election::effect::Effect;
use crate::ids::{Now, ServerId, Zxid};
use crate::mutants::{self, Mutant};

impl Election {
    /// Sets whether this server is in doubt. The next round acts on it.
    pub fn set_in_doubt(&mut self, is_in_doubt: bool) {
        self.is_in_doubt = is_in_doubt;
    }

    /// Handles the vote of another looking server, while this one is in doubt.
    pub(super) fn on_vote_in_doubt(
        &mut self,
        from: ServerId,
        mut vote: Vote,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Some(looking) = &mut self.looking else { return };
        // A member without a history joins no round.
        if vote.zxid == Zxid::NONE {
            vote.round = self.round;
        }
        if vote.round < self.round {
            return;
        }

        let former = self.vote;
        if vote.round > self.round {
            self.round = vote.round;
            looking.received.clear();
            looking.own.round = self.round;
            self.vote = looking.own;
        }
        looking.received.insert(from, Ballot::looking(vote));

        if self.vote.is_in_doubt() {
            let basis = looking.basis;
            let own = self.vote.without_doubt();
            // The sender has this vote from a former run, whose files had more. Only a new round takes it back.
            if vote.leader == self.me && !vote.is_abstention() && vote != own {
                return self.start_round(basis, now, out);
            }
            if let Some(best) = self.find_longest_history() {
                debug_assert!(best.covers_history(&basis));
                self.vote = best;
                out.push(Effect::VotesInDoubt { leader: best.leader });
            }
        } else if vote.zxid != Zxid::NONE
            && vote.is_better_than(&self.vote, |id| self.weight(id), |_| false)
        {
            self.vote = vote;
        }

        if self.vote != former {
            self.send_all(out);
        }
        self.count_votes(now, out);
    }

    /// Returns the vote that ends this server's abstention, if it may end.
    fn find_longest_history(&self) -> Option<Vote> {
        let mut votes = vec![self.vote];
        let mut free_of_doubt = BTreeSet::new();
        for id in self.voters().into_iter().filter(|id| *id != self.me) {
            let vote = match self.answer_of(id) {
                None if mutants::is_active(Mutant::DoubtEndsWithoutAll) => continue,
                answer => answer?,
            };
            if !vote.is_in_doubt() {
                free_of_doubt.insert(id);
            }
            if vote.zxid != Zxid::NONE {
                votes.push(vote);
            }
        }
        if self.is_quorum(&free_of_doubt) {
            return None;
        }

        let best = votes.into_iter().max_by_key(|vote| {
            let history = (vote.without_doubt().peer_epoch, vote.zxid);
            (history, self.weight(vote.leader) != 0, !vote.is_in_doubt(), vote.leader)
        })?;

        // Another member in doubt first has to come to the same result, and then votes for itself.
        let is_ready = !best.is_in_doubt() || (best.leader == self.me && self.is_candidate());
        is_ready.then(|| best.without_doubt())
    }

    /// Returns the vote of a voter that looks for a leader in this round. An ordinary abstention hides its history.
    fn answer_of(&self, id: ServerId) -> Option<Vote> {
        let Ballot { vote, state, .. } = *self.looking.as_ref()?.received.get(&id)?;
        let is_looking = state == PeerState::Looking && !self.out_of_reach.contains(&id);
        let shows_history = vote.is_in_doubt() || !vote.is_abstention();
        (is_looking && shows_history).then_some(vote)
    }
}
