//! Checks of the invariants in the header of [`crate::election`], for builds with debug assertions. Other servers may send any
//! vote, so the checks cover only the votes that this server gives and counts.

use proto::quorum::PeerState;

use super::{Election, Looking};
use crate::mutants::{self, Mutant};

impl Election {
    /// Checks the state between two inputs.
    pub(crate) fn check_invariants(&self) {
        let Some(looking) = &self.looking else { return self.check_decision() };

        assert_eq!(self.state, PeerState::Looking);
        assert!(self.backers.is_none(), "only a leader has backers");
        assert_eq!(self.vote.round, self.round, "a server votes in its present round");
        for ballot in looking.received.values() {
            assert_eq!(ballot.vote.round, self.round, "only ballots of the present round count");
        }

        if looking.decide_at.is_some() {
            assert!(looking.basis.has_vote(), "a server without a history decides no round");
            assert!(!self.vote.is_abstention(), "an abstention elects no server");
        }
        if self.view.is_voter(self.me) && !self.vote.is_abstention() {
            self.check_vote(looking);
        }
    }

    fn check_vote(&self, looking: &Looking) {
        assert!(self.empty_wait_deadline().is_none(), "an empty voter abstains while it waits");

        // A server that began the round as no candidate may have become a voter only after its vote.
        let was_candidate = looking.own.leader == self.me;
        // The simulator has to find that bug by its effects.
        if was_candidate && !mutants::is_active(Mutant::VoteById) {
            assert!(
                self.vote.covers_history(&looking.basis),
                "a voter adopts no shorter history than its own: {self:?}"
            );
        }
    }

    fn check_decision(&self) {
        // Between two roles, a server has no decision.
        if self.state == PeerState::Looking || self.vote.is_abstention() {
            return;
        }

        let is_leading = self.state == PeerState::Leading;
        assert_eq!(is_leading, self.vote.leader == self.me, "a role follows from the decision");
        assert!(is_leading || self.backers.is_none(), "only a leader has backers");
    }
}
