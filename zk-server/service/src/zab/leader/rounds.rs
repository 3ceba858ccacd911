//! Rounds of pings, and the answers that wait for one. A quorum that answers a ping proves that no later leader existed when
//! the ping left. A quorum that logs a proposal proves the same.
//!
//! The time of a ping travels in its zxid (`extensions/renewal.rs`), which all learners since 3.4 return unchanged.

use std::collections::VecDeque;

use proto::quorum::payload::{Revalidate, Revalidated};
use proto::quorum::{PacketType, QuorumPacket};

use crate::config::Role;
use crate::extensions::renewal::{self, RENEWAL_SESSION};
use crate::ids::{LinkId, Now, ServerId, SessionId, Zxid};
use crate::mutants::{self, Mutant};
use crate::zab::handler::send;
use crate::zab::io::Effect;

use super::{Leader, Phase};

/// An answer that waits.
#[derive(Debug)]
struct Waiting<T> {
    /// the earliest round that releases it
    round_us: u64,
    /// the last proposal before the request
    zxid: Zxid,
    arrived_us: u64,
    answer: T,
}

/// A round is named by the time at which its pings left, on the monotonic clock.
#[derive(Debug, Default)]
pub(super) struct Rounds {
    sent_us: u64,
    /// the last one that a quorum has answered
    confirmed_us: u64,
    /// Another round begins when the last one is confirmed.
    is_wanted: bool,
    /// Whether all learners keep leases. The answers to renewals carry it.
    all_keep_leases: bool,
    /// who has asked for a `sync`; `None`: a client of this server
    syncs: VecDeque<Waiting<Option<LinkId>>>,
    /// Renewals too. Java's observer masters expect all these answers in the order of their requests.
    revalidations: VecDeque<Waiting<(LinkId, Revalidated)>>,
}

impl Rounds {
    pub(super) fn pending_syncs(&self) -> usize {
        self.syncs.len()
    }

    pub(super) fn remove_link(&mut self, link: LinkId) {
        self.syncs.retain(|sync| sync.answer != Some(link));
        self.revalidations.retain(|asked| asked.answer.0 != link);
    }

    /// Returns a time that only the rounds after this call exceed.
    pub(super) fn last_sent_us(&self) -> u64 {
        self.sent_us
    }

    pub(super) fn has_waiting(&self) -> bool {
        !self.syncs.is_empty() || !self.revalidations.is_empty()
    }
}

impl Leader {
    /// The quorum that has established this leader acknowledged after the role began.
    pub(super) fn begin_rounds(&mut self, out: &mut Vec<Effect>) {
        let at_us = self.began_us;
        self.rounds.sent_us = at_us;
        self.rounds.confirmed_us = at_us;
        out.push(Effect::Confirmed { at_us });
    }

    /// Pings all learners, or the followers alone.
    pub(super) fn ping(&mut self, only: Option<Role>, now: Now, out: &mut Vec<Effect>) {
        self.rounds.sent_us = now.mono_us.max(self.rounds.sent_us + 1);
        self.rounds.is_wanted = false;
        let zxid = renewal::ping_zxid(self.rounds.sent_us);
        for link in self.learners.ping(zxid, self.last_committed, only, now, out) {
            let reason = "Closing connection to peer due to transaction timeout.";
            self.close(link, reason.to_owned(), out);
        }
        // This server may be a quorum alone.
        self.confirm(self.rounds.sent_us, now, out);
    }

    /// Begins a round, at once or behind the one that is under way. Answered by `Effect::Confirmed`.
    pub fn request_round(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.phase != Phase::Serving {
            return;
        }
        if self.rounds.confirmed_us < self.rounds.sent_us {
            self.rounds.is_wanted = true;
        } else {
            self.ping(Some(Role::Participant), now, out);
        }
    }

    /// A learner's report has come with that zxid.
    pub(super) fn on_ping_reply(
        &mut self,
        link: LinkId,
        zxid: Zxid,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let round = renewal::ping_sent_us(zxid).filter(|&us| us <= self.rounds.sent_us);
        if let (Some(round_us), Some(learner)) = (round, self.learners.get_mut(&link)) {
            learner.answered_us = learner.answered_us.max(round_us);
            if let Some(server) = learner.server {
                self.reinstate_link(link, round_us, out);
                self.learners.warn_of_twin(link, out);

                // A notice does not say which twin it names.
                let answers = self.learners.serving_as(server).map(|twin| twin.answered_us);
                self.covers.end(server, answers.min().unwrap_or(0), out);
            }
            self.confirm(round_us, now, out);
        }
    }

    /// Confirms a round if a quorum has answered it, or later ones.
    fn confirm(&mut self, round_us: u64, now: Now, out: &mut Vec<Effect>) {
        if self.phase != Phase::Serving || round_us <= self.rounds.confirmed_us {
            return;
        }

        let answered = self
            .learners
            .values()
            .filter(|l| l.role == Role::Participant && l.answered_us >= round_us);
        let ids = answered.filter_map(|l| l.server).chain([self.start.me]);
        if !self.is_quorum_with_self(&ids.collect()) {
            return;
        }

        debug_assert!(round_us <= self.rounds.sent_us);
        self.rounds.confirmed_us = round_us;
        out.push(Effect::Confirmed { at_us: round_us });
        self.send_answers(out);
        if self.rounds.is_wanted {
            self.request_round(now, out);
        }
    }

    /// A `sync` of a learner, or of a client of this server. It is answered when everything proposed before it is
    /// committed, and a later round is confirmed.
    pub fn on_sync(&mut self, link: Option<LinkId>, now: Now, out: &mut Vec<Effect>) {
        let needs_round = !mutants::is_active(Mutant::SyncWithoutRound);
        let waiting = self.waiting(link, needs_round.then_some(self.rounds.sent_us + 1), now);
        self.rounds.syncs.push_back(waiting);
        if needs_round {
            self.request_round(now, out);
        }
        self.send_answers(out);
    }

    /// A learner's renewal waits for the round that it has just answered, so that it gets the lowest age.
    pub(super) fn on_renewal(
        &mut self,
        link: LinkId,
        ask: Revalidate,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if let Some(learner) = self.learners.get_mut(&link) {
            learner.keeps_lease = renewal::all_keep_leases(ask);
            if let Some(member) = learner.server.filter(|&id| self.views.has_member(id)) {
                self.covers.on_renewal(member, now);
            }
        }

        let has_changed = self.update_early_detection();
        let round_us = self.rounds.sent_us + u64::from(renewal::is_urgent(ask));
        let round_us = (!mutants::leads_without_lease()).then_some(round_us);
        self.answer_revalidation(link, RENEWAL_SESSION, false, round_us, now, out);
        if has_changed {
            // A ping makes all followers renew, and so learn of it.
            self.request_round(now, out);
        }
    }

    /// Whether that voter is known to reply to a question with its vote.
    pub fn replies_with_vote(&self, voter: ServerId) -> bool {
        !self.rounds.all_keep_leases && self.foreign_voters.contains(&voter)
    }

    /// Lets followers leave early while all learners keep leases. Returns whether that has changed.
    fn update_early_detection(&mut self) -> bool {
        let all_keep_leases = self.learners.all_keep_leases();
        let is_early = all_keep_leases && !mutants::leads_without_lease();
        for learner in self.learners.values_mut() {
            learner.leaves_early =
                is_early && learner.keeps_lease && learner.role == Role::Participant;
        }
        std::mem::replace(&mut self.rounds.all_keep_leases, all_keep_leases) != all_keep_leases
    }

    /// The server's answer to `Effect::Revalidate`. A session that is unknown here may be one of a later leader.
    pub fn on_revalidated(
        &mut self,
        link: LinkId,
        session: SessionId,
        valid: bool,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let needs_round = !valid && !mutants::is_active(Mutant::ExpiredWithoutRound);
        let round_us = needs_round.then_some(self.rounds.sent_us + 1);
        self.answer_revalidation(link, session, valid, round_us, now, out);
    }

    fn answer_revalidation(
        &mut self,
        link: LinkId,
        session: SessionId,
        valid: bool,
        round_us: Option<u64>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let answer = Revalidated { session: session.0, valid };
        let waiting = self.waiting((link, answer), round_us, now);
        self.rounds.revalidations.push_back(waiting);
        if round_us.is_some_and(|us| us > self.rounds.sent_us) {
            self.request_round(now, out);
        }
        self.send_answers(out);
    }

    fn waiting<T>(&self, answer: T, round_us: Option<u64>, now: Now) -> Waiting<T> {
        Waiting {
            round_us: round_us.unwrap_or(0),
            zxid: self.last_proposed,
            arrived_us: now.mono_us,
            answer,
        }
    }

    /// Sends the answers whose round is confirmed.
    pub(super) fn send_answers(&mut self, out: &mut Vec<Effect>) {
        self.send_answers_before(self.last_committed, out);
    }

    /// Also sends the answers to requests that came before proposal `logged`, which a quorum has logged. They must precede
    /// its commit: it may be the next write of the same client, or the end of the same session.
    pub(super) fn send_answers_before(&mut self, logged: Zxid, out: &mut Vec<Effect>) {
        let confirmed_us = self.rounds.confirmed_us;
        let is_proven = |round_us, zxid| round_us <= confirmed_us || zxid < logged;
        while let Some(next) = self.rounds.revalidations.front() {
            if !is_proven(next.round_us, next.zxid) {
                break;
            }

            let (link, answer) = next.answer;
            // The learner counts from its own send time, which is before the arrival. A later proposal confirms that too.
            let age_us =
                if next.zxid < logged { 0 } else { next.arrived_us.saturating_sub(confirmed_us) };
            self.rounds.revalidations.pop_front();

            let has_age = SessionId(answer.session) == RENEWAL_SESSION
                && !mutants::is_active(Mutant::LeaveLeaderWithoutLease);
            let packet = if has_age { self.renewal_answer(age_us) } else { answer.packet() };
            self.send_to(link, packet, out);
        }

        while let Some(next) = self.rounds.syncs.front() {
            if next.zxid > self.last_committed || !is_proven(next.round_us, next.zxid) {
                break;
            }
            let link = next.answer;
            self.rounds.syncs.pop_front();
            match link {
                Some(link) => self.send_to(link, QuorumPacket::new(PacketType::Sync, 0), out),
                None => out.push(Effect::Synced),
            }
        }
    }

    fn renewal_answer(&self, age_us: u64) -> QuorumPacket {
        let answer = renewal::answer(age_us, self.rounds.all_keep_leases);
        // Without the further byte, a learner concludes from a missing lease that some voter is one of Apache's.
        if !self.rounds.all_keep_leases && self.foreign_voters.is_empty() {
            return renewal::with_all_vouching(answer);
        }
        answer
    }

    fn send_to(&mut self, link: LinkId, packet: QuorumPacket, out: &mut Vec<Effect>) {
        if let Some(learner) = self.learners.get_mut(&link) {
            learner.sent += 1;
            send(link, packet, out);
        }
    }
}
