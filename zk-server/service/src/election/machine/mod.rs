//! One server's part in the elections (Java: `FastLeaderElection.lookForLeader` and `WorkerReceiver`). The parent module
//! explains the rules.

mod doubt;
mod empty;
#[cfg(debug_assertions)]
mod invariants;
mod views;

use std::collections::{BTreeMap, BTreeSet};

use proto::quorum::{Notification, PeerState};

use super::ballot::{Ballot, Ballots, Basis, Vote, supporters};
use super::effect::Effect;
use super::passed_over::{PassedOver, endorsed_votes, insistent_votes};
use super::settings::Settings;
use crate::ids::{Epoch, Now, ServerId, Zxid};
use crate::mutants::{self, Mutant};
use crate::quorum::View;
use empty::EmptyWait;

/// Non-voters whose last answer is remembered, so that two servers that take each other for non-voters don't
/// answer each other for ever.
const MAX_NON_VOTERS: usize = 64;
const NON_VOTER_PAUSE_US: u64 = 50_000;
/// Number of yields after which no server is passed over in this round.
const MAX_YIELDS: u32 = 3;

#[derive(Debug)]
pub struct Election {
    me: ServerId,
    settings: Settings,
    view: View,
    /// the answer of the oracle of an ensemble of two (Java: `QuorumOracleMaj`); `None`: no oracle
    oracle: Option<bool>,
    /// proposed and not active yet; its voters count too
    next: Option<View>,
    /// version of the last configuration in the history with which this server has started
    logged_version: Zxid,
    /// Java: `logicalclock`
    round: i64,
    /// what this server votes for, or has decided
    vote: Vote,
    state: PeerState,
    looking: Option<Looking>,
    /// it could lead: its quorum port can be had
    can_lead: bool,
    is_in_doubt: bool,
    out_of_reach: BTreeSet<ServerId>,
    /// servers that have sent anything since this server started
    senders: BTreeSet<ServerId>,
    /// servers that have claimed to lead since this server started
    leaders: BTreeSet<ServerId>,
    non_voters: BTreeMap<ServerId, (u64, Notification)>,
    passed_over: PassedOver,
    /// of a leader that votes have elected: the voters that have not turned away since
    backers: Option<BTreeSet<ServerId>>,
}

#[derive(Debug)]
struct Looking {
    own: Vote,
    basis: Basis,
    /// votes of this round (Java: `recvset`)
    received: Ballots,
    /// votes of servers that have a leader, of any round (Java: `outofelection`)
    settled: Ballots,
    interval_us: u64,
    send_at: u64,
    /// a quorum agrees; decided then if nothing better comes
    decide_at: Option<u64>,
    /// others that insist on a lower id get its vote then
    yield_at: u64,
    yields: u32,
    empty_wait: EmptyWait,
}

impl Election {
    /// `basis` makes the vote that others are sent until `start_round` begins.
    pub fn new(me: ServerId, settings: Settings, view: View, basis: Basis) -> Self {
        Self {
            me,
            settings,
            view,
            oracle: None,
            next: None,
            logged_version: Zxid(0),
            round: 0,
            vote: Vote { leader: me, zxid: basis.zxid, round: 0, peer_epoch: basis.epoch },
            state: PeerState::Looking,
            looking: None,
            can_lead: true,
            is_in_doubt: false,
            out_of_reach: BTreeSet::new(),
            senders: BTreeSet::new(),
            leaders: BTreeSet::new(),
            non_voters: BTreeMap::new(),
            passed_over: PassedOver::default(),
            backers: None,
        }
    }

    /// Lets votes take longer, for links that may be slow.
    pub fn expect_slow_links(&mut self) {
        self.passed_over.expect_slow_links();
    }

    pub fn state(&self) -> PeerState {
        self.state
    }

    /// The vote of this moment; the decision once there is one.
    pub fn vote(&self) -> Vote {
        self.vote
    }

    /// The active configuration, and one that is proposed.
    pub fn set_views(&mut self, view: View, next: Option<View>) {
        self.view = view;
        self.next = next;
    }

    /// Sets the version of the last configuration in this server's history. It counts while the active one has no version.
    pub fn set_logged_version(&mut self, version: Zxid) {
        self.logged_version = version;
    }

    /// Whether this server may lead without the other one of two.
    pub fn set_oracle_grant(&mut self, grants: bool, now: Now, out: &mut Vec<Effect>) {
        self.oracle = Some(grants);
        self.count_votes(now, out);
    }

    /// Whether this server could lead. A server that cannot lead helps to elect one with at least its own history (Java's is
    /// elected repeatedly, and the ensemble has no leader meanwhile).
    pub fn set_can_lead(&mut self, can_lead: bool, now: Now, out: &mut Vec<Effect>) {
        let changed = std::mem::replace(&mut self.can_lead, can_lead) != can_lead;
        if !changed {
            return;
        }

        if let Some(looking) = &self.looking {
            let basis = looking.basis;
            self.start_round(basis, now, out);
        }
    }

    /// Begins a new round.
    pub fn start_round(&mut self, basis: Basis, now: Now, out: &mut Vec<Effect>) {
        // Peers can send any round, even the largest number: the rounds then begin again. Java's wrap around to the smallest
        // numbers, which mark the messages of `peer/vouches.rs` here.
        self.round = self.round.checked_add(1).unwrap_or(1);
        self.state = PeerState::Looking;
        self.backers = None;
        self.passed_over.begin_new_round(now.mono_us);

        let own = self.own_vote(basis);
        self.vote = own;
        let interval_us = self.settings.min_interval_ms * 1000;
        // A member in doubt never gives way, because it may vote only for the longest history.
        let insist_us = if own.is_in_doubt() { u64::MAX } else { self.passed_over.insist_us() };
        self.looking = Some(Looking {
            own,
            basis,
            received: Ballots::new(),
            settled: Ballots::new(),
            interval_us,
            send_at: now.mono_us + interval_us,
            decide_at: None,
            yield_at: now.mono_us.saturating_add(insist_us),
            yields: 0,
            empty_wait: EmptyWait::Idle,
        });
        self.send_all(out);
        self.count_votes(now, out);
    }

    /// Stops looking until [`Self::start_round`]. Meanwhile its vote counts for no server, because its history may change before
    /// then.
    pub fn stop_looking(&mut self) {
        let mut others = self.view.voters().iter().filter(|id| **id != self.me);
        let anybody = others.next().copied().unwrap_or(self.me);
        self.vote = Vote::abstention(anybody, self.round);
        self.looking = None;
    }

    /// Reports that this server could not reach the quorum port of the elected one.
    pub fn on_leader_unreached(&mut self, leader: ServerId, now: Now) {
        if !mutants::is_active(Mutant::ElectUnreachable) {
            self.passed_over.mark_unreached(leader, now.mono_us);
        }
    }

    /// Whether that server has ever said that it leads.
    pub fn has_led(&self, server: ServerId) -> bool {
        self.leaders.contains(&server)
    }

    /// Reports that this server is in step with that leader.
    pub fn on_leader_reached(&mut self, leader: ServerId) {
        self.passed_over.mark_reachable(leader);
    }

    /// Whether the votes that have made this server the leader still stand. Those that gave them may have started again, and
    /// may have another leader.
    pub fn is_backed(&self) -> bool {
        let backers = self.backers.as_ref();
        backers.is_none_or(|backers| self.is_quorum(backers))
    }

    /// Leads no longer, and does not look for another leader yet: its files may take their time.
    pub fn resign(&mut self) {
        self.stop_looking();
        self.state = PeerState::Looking;
    }

    /// After synchronisation: others are sent the epoch that the ensemble has now (Java:
    /// `updateElectionVote`).
    pub fn set_epoch(&mut self, epoch: Epoch) {
        self.vote.peer_epoch = epoch;
        self.passed_over.on_serving();
    }

    /// A change of the configuration named the next leader: no election (Java: `updateVote`,
    /// `updateServerState`). Returns what this server is then.
    pub fn designate_leader(&mut self, leader: ServerId, zxid: Zxid) -> PeerState {
        self.looking = None;
        self.backers = None;
        self.vote = Vote { leader, zxid, round: -1, peer_epoch: Epoch(-1) };
        self.state = self.role_under(leader);
        self.state
    }

    /// The network knows that a server does not run (its host refuses connections), or has a new
    /// connection with it. One that goes down is not waited for.
    pub fn set_unreachable(
        &mut self,
        server: ServerId,
        gone: bool,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if gone {
            self.out_of_reach.insert(server);
            return self.count_votes(now, out);
        }
        self.out_of_reach.remove(&server);
        self.passed_over.mark_reachable(server);
        if self.round > 0 && server != self.me && self.is_voter(server) {
            self.send(server, out);
        }
    }

    pub fn next_deadline(&self) -> Option<u64> {
        let looking = self.looking.as_ref()?;
        let next = looking.send_at.min(looking.yield_at);
        [Some(next), looking.decide_at, self.empty_wait_deadline()].into_iter().flatten().min()
    }

    pub fn tick(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.expire_empty_wait(now, out);
        let Some(looking) = &mut self.looking else {
            return;
        };
        if looking.decide_at.is_some_and(|at| at <= now.mono_us) {
            return self.conclude(self.vote, out);
        }

        if looking.yield_at <= now.mono_us {
            looking.yields += 1;
            if looking.yields < MAX_YIELDS {
                looking.yield_at = now.mono_us + self.passed_over.insist_us();
                self.yield_to_others(now, out);
            } else {
                looking.yield_at = u64::MAX;
                self.vote_for_the_best(now, out);
            }
        }

        let Some(looking) = &mut self.looking else {
            return;
        };

        if looking.send_at <= now.mono_us {
            let settings = &self.settings;
            let longest = settings.max_interval_ms.max(settings.min_interval_ms) * 1000;
            looking.interval_us = (looking.interval_us * 2).min(longest);
            looking.send_at = now.mono_us + looking.interval_us;
            self.send_all(out);
        }
    }

    /// Votes for a server that others with the same history insist on.
    fn yield_to_others(&mut self, now: Now, out: &mut Vec<Effect>) {
        let Some(looking) = self.looking.as_ref().filter(|l| l.decide_at.is_none()) else {
            return;
        };

        let could_lead = |vote: &Vote| {
            self.weight(vote.leader) != 0 && !self.passed_over.is_unreached(vote.leader)
        };
        let others = insistent_votes(&looking.received, &self.vote).filter(could_lead);
        let others = others.max_by_key(|vote| vote.leader);

        // A server with a later history that others vote for. It has no weight here, or it would have this vote already.
        let is_reached = |vote: &Vote| !self.passed_over.is_unreached(vote.leader);
        let endorsed = endorsed_votes(&looking.received, &self.vote).filter(is_reached);
        let endorsed = endorsed.max_by_key(|vote| (vote.peer_epoch, vote.zxid, vote.leader));

        if self.vote.is_abstention() {
            return;
        }
        if let Some(best) = others.or(endorsed) {
            if others.is_some() {
                self.passed_over.mark_refused(self.vote.leader);
            }
            self.vote = best;
            self.send_all(out);
            self.count_votes(now, out);
        }
    }

    /// Votes for the best candidate of this round, even one that was passed over, because yielding has led to no decision.
    fn vote_for_the_best(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.passed_over.end_for_this_round();
        let is_open = self.looking.as_ref().is_some_and(|looking| looking.decide_at.is_none());
        let best = self.best_vote();
        if is_open && best != self.vote {
            self.vote = best;
            self.send_all(out);
            self.count_votes(now, out);
        }
    }

    /// Returns the best vote of this round that this server may adopt.
    fn best_vote(&self) -> Vote {
        let Some(looking) = &self.looking else { return self.vote };

        let basis = looking.basis;
        let may_have = |vote: &Vote| self.is_candidate() || vote.covers_history(&basis);
        let looks = |ballot: &&Ballot| ballot.state == PeerState::Looking;
        let votes = looking.received.values().filter(looks).map(|b| b.vote);
        let mut best = looking.own;
        let endorsed: BTreeSet<ServerId> =
            endorsed_votes(&looking.received, &best).map(|vote| vote.leader).collect();
        let weight = |id| self.weight(id).max(i64::from(endorsed.contains(&id)));
        for vote in votes.filter(may_have) {
            if vote.is_better_than(&best, weight, |_| false) {
                best = vote;
            }
        }
        best
    }

    pub fn on_notification(
        &mut self,
        from: ServerId,
        notification: &Notification,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if from == self.me {
            return;
        }

        self.out_of_reach.remove(&from);
        if let Some(newer) = self.newer_view(from, notification) {
            let restart = !newer.has_members_of(&self.view);
            out.push(Effect::NewerView(newer));
            if restart {
                return;
            }
        }

        if !self.is_voter(from) {
            return self.reply_to_non_voter(from, now, out);
        }

        self.senders.insert(from);
        if notification.state == PeerState::Leading {
            self.leaders.insert(from);
        }

        let ballot = Ballot::from_notification(notification);
        let is_sender_looking = ballot.state == PeerState::Looking;
        if self.looking.is_none() {
            self.note_backer(from, &ballot);
            if is_sender_looking {
                let later = self.vote.round > 0 && ballot.vote.round > self.vote.round;
                let server = from;
                out.push(Effect::LooksAgain { server, later });
                self.send(from, out);
            }
            return;
        }

        if self.is_voter(ballot.vote.leader) {
            match ballot.state {
                PeerState::Looking => self.on_looking_vote(from, ballot, now, out),
                PeerState::Following | PeerState::Leading => {
                    self.on_established_vote(from, ballot, now, out);
                }
                PeerState::Observing => {}
            }
        }

        // A sender with a worse vote has missed ours, or had a leader when it arrived. Java waits for the next interval.
        let theirs = ballot.vote;
        let behind = theirs.round < self.round
            || (theirs.round == self.round
                && self.vote.is_better_than(&theirs, |id| self.weight(id), |_| false));
        if is_sender_looking && behind && self.looking.is_some() {
            self.send(from, out);
        }
    }

    /// Handles the vote of another looking server: joins its round if that is later, and adopts the vote if it is better.
    fn on_looking_vote(&mut self, from: ServerId, ballot: Ballot, now: Now, out: &mut Vec<Effect>) {
        let Some(looking) = &mut self.looking else {
            return;
        };
        if looking.own.is_in_doubt() {
            return self.on_vote_in_doubt(from, ballot.vote, now, out);
        }

        let Vote { zxid, round, .. } = ballot.vote;
        if !looking.basis.has_vote() || zxid == Zxid::NONE || round < self.round {
            return;
        }

        let ahead = round > self.round;
        if ahead {
            self.round = round;
            if !mutants::is_active(Mutant::KeepFormerBallots) {
                looking.received.clear();
            }
            looking.own.round = self.round;
            looking.yield_at = now.mono_us + self.passed_over.insist_us();
            looking.yields = 0;
            self.vote = looking.own;
            self.passed_over.begin_new_round(now.mono_us);
        }

        let basis = looking.basis;
        looking.received.insert(from, ballot.without_version());
        if self.wait_if_empty(ahead, now, out) {
            return;
        }

        // A server that is no voter yet has nothing committed that the voters lack. Without this rule one
        // that has logged its own joining would wait for its leader to have it, and the leader for its vote
        // (in Java both wait for ever).
        // A voter checks the history even if it is a candidate, because any vote beats one for a passed-over server.
        let has_our_history = !self.view.is_voter(self.me)
            || ballot.vote.covers_history(&basis)
            || mutants::is_active(Mutant::VoteById);
        let passed_over = |id| self.passed_over.contains(id);
        let better = has_our_history
            && ballot.vote.is_better_than(&self.vote, |id| self.weight(id), passed_over);
        if better {
            self.vote = ballot.vote;
        }

        if let Some(looking) = &mut self.looking
            && (ahead || better)
        {
            looking.decide_at = None;
            // Others need the time to vote for it, too.
            looking.yield_at = looking.yield_at.max(now.mono_us + self.passed_over.insist_us());
        }

        if ahead || better {
            self.send_all(out);
        }
        self.count_votes(now, out);
    }

    /// Notes whether a voter still wants this server to lead, which it was elected for.
    fn note_backer(&mut self, from: ServerId, ballot: &Ballot) {
        let Some(backers) = &mut self.backers else {
            return;
        };
        let same_round = ballot.vote.round == self.vote.round;
        let follows = ballot.state != PeerState::Looking || same_round;
        if follows && ballot.vote.leader == self.me {
            backers.insert(from);
        } else {
            backers.remove(&from);
        }
    }

    /// Joins a leader that a quorum follows. Votes of this round are also counted by themselves.
    fn on_established_vote(
        &mut self,
        from: ServerId,
        ballot: Ballot,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Some(looking) = &mut self.looking else {
            return;
        };

        let same_round = ballot.vote.round == self.round;
        let before = looking.settled.insert(from, ballot);
        let is_new = before.is_none_or(|before| before.vote != ballot.vote);
        if same_round {
            looking.received.insert(from, ballot.without_version());
        }

        let Some(looking) = &self.looking else {
            return;
        };

        // Of two with an oracle, one that leads has the oracle's permission or both votes.
        let of_two = self.has_oracle()
            && ballot.state == PeerState::Leading
            && ballot.vote.leader == from
            && from != self.me;
        let joins = of_two
            || (same_round && self.is_led(&looking.received, &ballot))
            || self.is_led(&looking.settled, &ballot);
        let may_follow = self.passed_over.may_follow(ballot.vote.leader, now.mono_us);
        if joins && may_follow {
            self.conclude(ballot.vote, out);
        } else if is_new && ballot.state == PeerState::Leading && self.view.is_observer(self.me) {
            // The leader's followers answer an observer only when it asks.
            self.send_all(out);
        }
    }

    /// Whether a quorum names this server as the leader, and it does so itself: else a dead leader would be
    /// elected over and over.
    fn is_led(&self, ballots: &Ballots, like: &Ballot) -> bool {
        let leader = like.vote.leader;
        let ids = supporters(ballots, like);
        if leader == self.me {
            let has_vote = |looking: &Looking| looking.basis.has_vote() && !self.vote.is_in_doubt();
            let can_lead = self.can_lead && self.looking.as_ref().is_some_and(has_vote);
            return can_lead && like.vote.round == self.round && self.is_quorum(&ids);
        }

        // Of a configuration that was proposed here the others may know nothing, and it may have been given
        // up: a quorum of the active one is enough (Java waits for its quorum too, for ever). Whether this
        // server may follow is the leader's to decide.
        let leading = |ballot: &Ballot| ballot.state == PeerState::Leading;
        ballots.get(&leader).is_some_and(leading) && self.view.is_quorum(&ids)
    }

    /// Decides the round if a quorum shares this server's vote: at once if no better vote can arrive, or else after `finalize_ms`.
    fn count_votes(&mut self, now: Now, out: &mut Vec<Effect>) {
        let Some(looking) = &mut self.looking else {
            return;
        };

        debug_assert_eq!(self.state, PeerState::Looking);
        debug_assert_eq!(self.vote.round, self.round, "a vote is of this round");
        let own = Ballot::looking(self.vote);
        if self.view.is_voter(self.me) || self.next.as_ref().is_some_and(|v| v.is_voter(self.me)) {
            looking.received.insert(self.me, own);
        }

        let waits_since = looking.decide_at.take();
        let Some(looking) = &self.looking else {
            return;
        };

        let agree = supporters(&looking.received, &own);
        // A vote for a server without weight may change soon, or others know a configuration that gives it some.
        let counts = |vote: &Vote| !vote.is_abstention() && self.weight(vote.leader) != 0;
        let votes = looking.received.iter().filter(|(_, ballot)| counts(&ballot.vote));
        let voted: BTreeSet<ServerId> = votes.map(|(&id, _)| id).collect();
        if self.vote.is_abstention() || !looking.basis.has_vote() {
            return;
        }

        let alone = self.has_oracle() && self.oracle == Some(true) && agree.contains(&self.me);
        if !alone && !self.is_quorum(&agree) {
            return;
        }

        // A server that has sent nothing yet is starting, likely: it is waited for. One that has voted in this round for
        // less than this server does has nothing better.
        let down = |id: &ServerId| self.out_of_reach.contains(id) && self.senders.contains(id);
        let settled = |id: &ServerId| agree.contains(id) || voted.contains(id) || down(id);
        if self.voters().iter().all(settled) {
            return self.conclude(self.vote, out);
        }

        let founding_ms = if self.vote.zxid == Zxid::ZERO { self.settings.founding_ms } else { 0 };
        let wait_ms = self.settings.finalize_ms.max(founding_ms);
        let at = waits_since.unwrap_or(now.mono_us + wait_ms * 1000);
        if let Some(looking) = &mut self.looking {
            looking.decide_at = Some(at);
        }
    }

    fn conclude(&mut self, vote: Vote, out: &mut Vec<Effect>) {
        let looking = self.looking.take();
        debug_assert!(looking.is_some(), "a round is decided once");
        debug_assert!(
            vote.leader != self.me || looking.as_ref().is_some_and(|l| l.basis.has_vote()),
            "a server without a history never leads"
        );

        let won_round = if vote.leader == self.me { looking } else { None };
        if let Some(looking) = won_round {
            let backers =
                looking.received.iter().filter(|(_, ballot)| ballot.vote.leader == self.me);
            let mut backers: BTreeSet<ServerId> = backers.map(|(&id, _)| id).collect();
            backers.insert(self.me);
            self.backers = self.is_quorum(&backers).then_some(backers);
        }

        self.round = vote.round;
        self.vote = vote;
        self.state = self.role_under(vote.leader);
        out.push(Effect::Decided { vote, state: self.state });
        if self.state != PeerState::Observing {
            self.send_all(out);
            self.notify_observers(out);
        }
    }

    /// Notifies the observers that asked for the leader (Java: when they ask next, up to a minute
    /// later).
    fn notify_observers(&mut self, out: &mut Vec<Effect>) {
        for id in std::mem::take(&mut self.non_voters).into_keys() {
            if self.view.is_observer(id) {
                self.send(id, out);
            }
        }
    }

    fn role_under(&self, leader: ServerId) -> PeerState {
        if leader == self.me {
            PeerState::Leading
        } else if self.view.is_observer(self.me) {
            PeerState::Observing
        } else {
            PeerState::Following
        }
    }

    fn own_vote(&self, basis: Basis) -> Vote {
        let round = self.round;
        // Servers look at a vote, and learn its round, only when it names a voter; this server may be one
        // in a configuration that was proposed to them alone.
        let other = self.view.voters().iter().find(|&&id| id != self.me);
        match other {
            _ if self.is_in_doubt && self.is_voter(self.me) => {
                Vote::in_doubt(self.me, basis, round)
            }
            Some(&other) if !self.is_candidate() => Vote::abstention(other, round),
            _ => Vote { leader: self.me, zxid: basis.zxid, round, peer_epoch: basis.epoch },
        }
    }

    fn reply_to_non_voter(&mut self, from: ServerId, now: Now, out: &mut Vec<Effect>) {
        let answer = Notification { round: self.round, ..self.own_notification() };
        if let Some((at, last)) = self.non_voters.get(&from)
            && *last == answer
            && now.mono_us < at + NON_VOTER_PAUSE_US
        {
            return;
        }
        if self.non_voters.len() >= MAX_NON_VOTERS {
            self.non_voters.clear();
        }
        self.non_voters.insert(from, (now.mono_us, answer.clone()));
        out.push(Effect::Notify { to: from, notification: answer });
    }

    fn send_all(&self, out: &mut Vec<Effect>) {
        for to in self.voters() {
            if to != self.me {
                self.send(to, out);
            }
        }
    }

    fn send(&self, to: ServerId, out: &mut Vec<Effect>) {
        out.push(Effect::Notify { to, notification: self.own_notification() });
    }

    /// Current notification to the other servers.
    pub fn own_notification(&self) -> Notification {
        Notification {
            state: self.state,
            leader: self.vote.leader.0,
            zxid: self.vote.zxid.0,
            round: self.vote.round,
            peer_epoch: self.vote.peer_epoch.0,
            version: Notification::VERSION,
            config: self.view.text().clone(),
        }
    }
}
