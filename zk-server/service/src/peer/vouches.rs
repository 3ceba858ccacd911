//! Keeps leases alive while renewals are late for a harmless reason: they wait behind data, or the leader is away from all.
//!
//! A server whose renewal is late asks the voters on the election port, where no data waits. An answer makes two statements:
//!
//! - The voter has accepted no later epoch. If a quorum says so, no later leader existed when the question left.
//! - It *covers* the asker's reports up to some time. The leader covers those that have reached it.
//!   Another voter covers them only if it does not hear the leader either. It names the asker in its next
//!   report, and the leader ends no session before a quorum has reported (`zab/leader/covers.rs`).
//!
//! A question is a vote of a round below all real ones. Apache's servers count no such vote, and reply with their own. That
//! reply counts as an answer that covers everything, so next to them only a server that is cut off from a quorum stops early.
//! A vote may be older than the question, so it counts only where a voter is known to be one of Apache's.
//!
//! - An observer behind an observer master gets a vouch only from a quorum that does not hear the leader.
//! - Rejected: letting renewals overtake proposals. The buffers of sockets and modems hold seconds, and Java's leaders would not
//!   do it.

use std::collections::{BTreeMap, BTreeSet};

use proto::quorum::{Notification, PeerState};

use crate::core::io::FromQuorum;
use crate::extensions::doubt;
use crate::extensions::report::NON_MEMBER;
use crate::extensions::vouch::{self, ANSWER, Answer, QUESTION};
use crate::ids::{Epoch, ServerId};
use crate::mutants::{self, Mutant};

use super::io::PeerOutput;
use super::machine::{Peer, Role};

#[derive(Debug, Default)]
pub(super) struct Vouches {
    answers: BTreeMap<ServerId, Answer>,
    /// When the oldest open question to each voter left. A reply of Apache's does not name its question.
    asked_us: BTreeMap<ServerId, u64>,
    /// Servers whose reports this one has covered since its own last report.
    pub(super) covered: BTreeSet<ServerId>,
}

impl Peer {
    /// Asks all other voters. A learner first reports its sessions, so that the answers cover them.
    pub(super) fn ask_voters(&mut self, out: &mut Vec<PeerOutput>) {
        if mutants::is_active(Mutant::NoVouches) {
            return;
        }

        self.report(None, None, false);
        let now_us = self.now.mono_us;
        let question =
            vouch::question(self.election.own_notification(), self.current_epoch, now_us);

        let voters = self.active.voters().union(self.seen.voters());
        for &to in voters.filter(|&&id| id != self.settings.id) {
            self.vouches.asked_us.entry(to).or_insert(now_us);
            out.push(PeerOutput::Notify { to, notification: question.clone() });
        }
    }

    /// Handles questions and answers. Returns whether the election has to see the message too.
    pub(super) fn take_vouch_message(
        &mut self,
        from: ServerId,
        message: &Notification,
        out: &mut Vec<PeerOutput>,
    ) -> bool {
        match message.round {
            QUESTION => self.answer_question(from, message, out),
            ANSWER => {
                let answer = Answer::read(message);
                if answer.no_later_epoch_us.max(answer.covers_us) <= self.now.mono_us {
                    self.record_answer(from, answer, out);
                }
            }
            _ => {
                self.take_vote_as_answer(from, message, out);
                return true;
            }
        }
        false
    }

    fn answer_question(
        &mut self,
        from: ServerId,
        question: &Notification,
        out: &mut Vec<PeerOutput>,
    ) {
        // A server that has lost its data has forgotten which epochs it accepted.
        if self.accepted_epoch > Epoch(question.peer_epoch) || !self.has_data() {
            return;
        }

        let asked_us = vouch::asked_us(question);
        let covers_us = match &self.role {
            Role::Leading(leader) => leader.reported_us(from).unwrap_or(0).min(asked_us),
            _ if mutants::is_active(Mutant::CoverWhileHearingLeader) => asked_us,
            Role::Learning(learner) if learner.leader_silence_us(self.now) == 0 => 0,
            _ => {
                if from != ServerId(question.leader) {
                    let is_member = self.active.server(from).or(self.seen.server(from)).is_some();
                    self.vouches.covered.insert(if is_member { from } else { NON_MEMBER });
                }
                asked_us
            }
        };

        let notification = vouch::answer(self.election.own_notification(), question, covers_us);
        out.push(PeerOutput::Notify { to: from, notification });
    }

    /// Counts a vote as the answer to an open question, if its sender may be one of Apache's and knows no later leader.
    fn take_vote_as_answer(
        &mut self,
        from: ServerId,
        vote: &Notification,
        out: &mut Vec<PeerOutput>,
    ) {
        let Some(asked_us) = self.vouches.asked_us.remove(&from) else {
            return;
        };

        let is_reply = match &self.role {
            Role::Leading(leader) => leader.replies_with_vote(from),
            Role::Learning(learner) => learner.has_foreign_voter(),
            Role::Looking(_) | Role::Retiring(_) => return,
        };
        let has_no_other_leader =
            vote.state == PeerState::Looking || Some(ServerId(vote.leader)) == self.leader_id();
        let epoch = doubt::read(Epoch(vote.peer_epoch)).unwrap_or(Epoch(vote.peer_epoch));
        if is_reply && has_no_other_leader && epoch <= self.current_epoch {
            let answer = Answer { no_later_epoch_us: asked_us, covers_us: asked_us };
            self.record_answer(from, answer, out);
        }
    }

    fn record_answer(&mut self, from: ServerId, answer: Answer, out: &mut Vec<PeerOutput>) {
        let is_voter = self.active.is_voter(from) || self.seen.is_voter(from);
        if !is_voter {
            return;
        }
        let Some(leader) = self.leader_id() else {
            return;
        };

        self.vouches.asked_us.remove(&from);
        self.vouches.answers.insert(from, answer);

        // A learner also needs its reports to be covered, by the leader or by a quorum.
        let mut at_us = self.quorum_time_us(|answer| answer.no_later_epoch_us);
        if leader != self.settings.id {
            let of_leader = self.vouches.answers.get(&leader).map_or(0, |answer| answer.covers_us);
            at_us = at_us.min(of_leader.max(self.quorum_time_us(|answer| answer.covers_us)));
        }
        self.notify_server(FromQuorum::Vouched { at_us }, out);
    }

    /// Returns the latest time that the answers of a quorum reach, with this server among them.
    fn quorum_time_us(&self, time_us: impl Fn(&Answer) -> u64) -> u64 {
        let answers = &self.vouches.answers;
        let has_quorum = |&at_us: &u64| {
            let reached = answers.iter().filter(|(_, answer)| time_us(answer) >= at_us);
            let ids: Vec<ServerId> = reached.map(|(&id, _)| id).chain([self.settings.id]).collect();
            self.active.is_quorum(&ids) && self.seen.is_quorum(&ids)
        };
        answers.values().map(&time_us).filter(has_quorum).max().unwrap_or(0)
    }

    fn leader_id(&self) -> Option<ServerId> {
        match &self.role {
            Role::Leading(_) => Some(self.settings.id),
            Role::Learning(learner) => Some(learner.leader()),
            Role::Looking(_) | Role::Retiring(_) => None,
        }
    }
}
