//! The wait of a voter without any history, which may have lost its disk.
//!
//! Such a voter and an outdated one are a quorum of three. They would elect the outdated history, and the only voter that has
//! the later transactions would drop them. So the empty voter abstains from the first vote for data until it has heard all voters,
//! or until [`EMPTY_WAIT_US`] have passed. It withholds the vote itself, so the rule also holds if the others are Apache's.

use super::Election;
use crate::election::ballot::{Basis, Vote};
use crate::election::effect::Effect;
use crate::ids::{Epoch, Now, ServerId, Zxid};
use crate::mutants::{self, Mutant};

const EMPTY_WAIT_US: u64 = 3_000_000;
const EMPTY: Basis = Basis { zxid: Zxid::ZERO, epoch: Epoch(0) };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EmptyWait {
    Idle,
    Until(u64),
    /// The voter takes part without the others, until it looks for a leader again.
    Expired,
}

impl Election {
    /// Begins, continues or ends the wait after a vote has arrived. Returns whether the wait has decided this server's vote.
    pub(super) fn wait_if_empty(
        &mut self,
        is_new_round: bool,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> bool {
        let has_heard_all = self.unheard_voters().is_empty();
        let Some(looking) = &mut self.looking else { return false };
        if looking.basis != EMPTY
            || !self.view.is_voter(self.me)
            || mutants::is_active(Mutant::EmptyVotesAtOnce)
        {
            return false;
        }

        let has_seen_data = looking.received.values().any(|ballot| ballot.vote.zxid > Zxid::ZERO);
        let is_first = looking.empty_wait == EmptyWait::Idle;
        match looking.empty_wait {
            EmptyWait::Idle if has_seen_data && !has_heard_all => {
                looking.empty_wait = EmptyWait::Until(now.mono_us + EMPTY_WAIT_US)
            }
            EmptyWait::Idle | EmptyWait::Expired => return false,
            EmptyWait::Until(_) if has_heard_all => {
                self.end_empty_wait(EmptyWait::Idle, now, out);
                return true;
            }
            EmptyWait::Until(_) => {}
        }

        // A vote for itself could elect an empty history.
        let other = self.view.voters().iter().copied().find(|id| *id != self.me);
        self.vote = Vote::abstention(other.unwrap_or(self.me), self.round);
        looking.received.remove(&self.me);
        looking.decide_at = None;
        looking.yield_at = u64::MAX;
        if is_first || is_new_round {
            self.send_all(out);
        }
        true
    }

    pub(super) fn empty_wait_deadline(&self) -> Option<u64> {
        match self.looking.as_ref()?.empty_wait {
            EmptyWait::Until(at) => Some(at),
            EmptyWait::Idle | EmptyWait::Expired => None,
        }
    }

    pub(super) fn expire_empty_wait(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.empty_wait_deadline().is_none_or(|at| now.mono_us < at) {
            return;
        }

        let unheard = self.unheard_voters();
        if !unheard.is_empty() {
            out.push(Effect::VotesWithout { unheard });
        }
        self.end_empty_wait(EmptyWait::Expired, now, out);
    }

    fn end_empty_wait(&mut self, next: EmptyWait, now: Now, out: &mut Vec<Effect>) {
        let Some(looking) = &mut self.looking else { return };
        looking.empty_wait = next;
        looking.decide_at = None;
        looking.yield_at = now.mono_us + self.passed_over.insist_us();

        self.vote = self.best_vote();
        self.send_all(out);
        self.count_votes(now, out);
    }

    /// Returns the other voters that have no ballot in this round, or abstain because of a doubt.
    fn unheard_voters(&self) -> Vec<ServerId> {
        let is_heard = |id: &ServerId| {
            let ballot = self.looking.as_ref().and_then(|looking| looking.received.get(id));
            ballot.is_some_and(|ballot| !ballot.vote.is_in_doubt())
        };
        self.voters().into_iter().filter(|id| *id != self.me && !is_heard(id)).collect()
    }
}
