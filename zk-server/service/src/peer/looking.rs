//! Looking for a leader, and the beginning of the role that comes out of it (Java: the LOOKING case of
//! `QuorumPeer.run`). When it lasts and the configuration wants it, clients may read meanwhile.

use proto::quorum::Notification;

use crate::core::io::Mode;
use crate::election::{self, Basis};
use crate::ids::{LinkId, ServerId};
use crate::store::orders::DiskOrder;
use crate::zab::learner::LINKS;
use crate::zab::{self, Leader, Learner, Start};

use super::events::PeerEvent;
use super::io::{PeerOutput, Port};
use super::machine::{DatabaseOwner, Peer, Role};

/// A read-only server comes no sooner than this (Java: `max(2000, tickTime)`).
const READ_ONLY_AFTER_MS: u64 = 2000;

#[derive(Debug, Default)]
pub(super) struct Looking {
    /// the election has begun
    begun: bool,
    /// it may begin, on the monotonic clock
    begin_us: u64,
}

impl Looking {
    pub(super) fn next_deadline(&self, peer: &Peer) -> Option<u64> {
        if !self.begun {
            return Some(self.begin_us.max(peer.now.mono_us));
        }
        peer.may_serve_read_only().then(|| peer.read_only_at())
    }
}

impl Peer {
    /// Clients may read while there is no leader; not where there is nothing to read.
    fn may_serve_read_only(&self) -> bool {
        let idle = matches!(self.db_owner, DatabaseOwner::Idle(_));
        self.settings.read_only && idle && self.has_data()
    }

    fn read_only_at(&self) -> u64 {
        let after_ms = READ_ONLY_AFTER_MS.max(self.settings.server.tick_time_ms);
        self.looking_since_us + after_ms * 1000
    }

    pub(super) fn begin_election(&mut self, out: &mut Vec<PeerOutput>) {
        // An observer that kept no log has become a voter. Its next records would follow a hole that a restart cannot see, so
        // it first returns to the state on its disk.
        if self.is_log_missing && self.keeps_log() {
            self.is_log_missing = false;
            self.observed = false;
            self.election.stop_looking();
            let _ = self.stop_server(out);
            return self.reload_database(out);
        }

        self.role = Role::Looking(Looking { begun: true, begin_us: 0 });
        self.looking_since_us = self.now.mono_us;
        self.events.push(PeerEvent::Looking);
        if let Some((leader, zxid)) = self.designated.take() {
            self.election.designate_leader(leader, zxid);
            return self.begin_role(leader, out);
        }

        let zxid = self.doubted.as_ref().map_or(self.last_appended, |files| files.last_zxid());
        let basis = Basis { zxid, epoch: self.current_epoch };
        let mut from_election = Vec::new();
        self.election.start_round(basis, self.now, &mut from_election);
        self.apply_election_effects(from_election, out);
    }

    pub(super) fn on_notification(
        &mut self,
        from: ServerId,
        notification: &Notification,
        out: &mut Vec<PeerOutput>,
    ) {
        let mut from_election = Vec::new();
        self.election.on_notification(from, notification, self.now, &mut from_election);
        self.apply_election_effects(from_election, out);
        self.check_backing();
    }

    pub(super) fn set_unreachable(
        &mut self,
        server: ServerId,
        gone: bool,
        out: &mut Vec<PeerOutput>,
    ) {
        let mut from_election = Vec::new();
        self.election.set_unreachable(server, gone, self.now, &mut from_election);
        self.apply_election_effects(from_election, out);
        match &mut self.role {
            Role::Leading(leader) => leader.set_unreachable(server, gone, self.now),
            Role::Learning(learner) => learner.set_unreachable(server, gone, self.now),
            Role::Looking(_) | Role::Retiring(_) => {}
        }
    }

    /// Asks a server's machine whether it is there.
    pub(super) fn probe(&self, server: ServerId, out: &mut Vec<PeerOutput>) {
        let notification = self.election.own_notification();
        out.push(PeerOutput::Probe { server, notification });
    }

    /// Notifies the leader if the servers that elected it are no longer a quorum.
    pub(super) fn check_backing(&mut self) {
        if self.election.is_backed() {
            return;
        }

        let mut effects = Vec::new();
        if let Role::Leading(leader) = &mut self.role {
            leader.on_support_lost(&mut effects);
        }
        self.effects.extend(effects);
    }

    /// Whether this server could lead.
    pub(super) fn set_can_lead(&mut self, can_lead: bool, out: &mut Vec<PeerOutput>) {
        let mut from_election = Vec::new();
        self.election.set_can_lead(can_lead, self.now, &mut from_election);
        self.apply_election_effects(from_election, out);
    }

    pub(super) fn set_oracle_grant(&mut self, grants: bool, out: &mut Vec<PeerOutput>) {
        self.settings.oracle = Some(grants);
        let mut effects = Vec::new();
        if let (Role::Leading(leader), Some(db)) = (&mut self.role, self.db_owner.database()) {
            leader.set_oracle_grant(grants, db, self.now, &mut effects);
        }
        self.effects.extend(effects);
        let mut from_election = Vec::new();
        self.election.set_oracle_grant(grants, self.now, &mut from_election);
        self.apply_election_effects(from_election, out);
    }

    pub(super) fn tick_election(&mut self, out: &mut Vec<PeerOutput>) {
        if let Role::Looking(looking) = &self.role
            && !looking.begun
            && looking.begin_us <= self.now.mono_us
        {
            self.begin_election(out);
        }

        let mut from_election = Vec::new();
        self.election.tick(self.now, &mut from_election);
        self.apply_election_effects(from_election, out);
        let looking = matches!(self.role, Role::Looking(_));
        if looking && self.may_serve_read_only() && self.now.mono_us >= self.read_only_at() {
            self.start_server(Mode::ReadOnly, self.current_epoch);
            self.admit_early_clients(out);
        }
    }

    /// Carries out what the election has decided.
    fn apply_election_effects(
        &mut self,
        from_election: Vec<election::Effect>,
        out: &mut Vec<PeerOutput>,
    ) {
        for effect in from_election {
            match effect {
                election::Effect::Notify { to, notification } => {
                    out.push(PeerOutput::Notify { to, notification });
                }
                election::Effect::Decided { vote, .. } => {
                    if matches!(self.role, Role::Looking(_)) {
                        self.begin_role(vote.leader, out);
                    }
                }
                election::Effect::VotesWithout { unheard } => {
                    self.events.push(PeerEvent::VotesWithout { unheard })
                }
                election::Effect::VotesInDoubt { leader } => self.use_doubted_files(leader, out),
                election::Effect::NewerView(view) => {
                    self.activate_config(view, out);
                    if matches!(self.role, Role::Looking(_)) {
                        return self.begin_election(out);
                    }
                }
                election::Effect::LooksAgain { server, later } => {
                    let mut effects = Vec::new();
                    match &mut self.role {
                        Role::Leading(leader) => {
                            leader.on_server_looking(server, self.now, &mut effects)
                        }
                        Role::Learning(learner) => {
                            learner.on_server_looking(server, later, self.now, &mut effects);
                        }
                        _ => {}
                    }
                    self.effects.extend(effects);
                }
            }
        }
    }

    /// Makes the files in doubt this server's history, because it has voted with them.
    fn use_doubted_files(&mut self, leader: ServerId, out: &mut Vec<PeerOutput>) {
        let Some(database) = self.doubted.take() else { return };
        debug_assert!(!self.has_data(), "a refill ends the doubt");

        self.last_appended = database.last_zxid();
        self.db_owner = DatabaseOwner::Idle(database);
        self.set_commit_log_limit();
        self.send_disk_order(DiskOrder::UseDoubtedFiles, out);
        self.events.push(PeerEvent::VotesInDoubt { leader, zxid: self.last_appended });
    }

    /// The followers that may serve this observer, in the order in which it tries them (Java: `updateObserverMasterList`,
    /// which shuffles them): the one after its last comes first, and each observer begins with another one. The leader is
    /// not among them, because leaders do not listen on that port.
    fn observer_masters(&self, leader: ServerId) -> Vec<ServerId> {
        if !self.settings.zab.observer_masters || !self.is_observer() {
            return Vec::new();
        }
        let voters = self.active.voters().iter().copied();
        let mut masters: Vec<ServerId> = voters.filter(|&id| id != leader).collect();
        let first = self.settings.id.0.unsigned_abs() as usize + self.masters_left;
        let first = first.checked_rem(masters.len()).unwrap_or(0);
        masters.rotate_left(first);
        masters
    }

    /// After a role. An observer waits a little, so that not all of them come at once when a leader
    /// has gone.
    pub(super) fn start_looking(&mut self, out: &mut Vec<PeerOutput>) {
        let longest = if self.observed { self.settings.observer_election_delay_ms } else { 0 };
        if longest == 0 {
            return self.begin_election(out);
        }
        let wait = zab::Settings::jitter_us(longest, self.settings.id, self.now);
        let event = zab::Event::Waiting { ms: wait / 1000 };
        self.events.push(PeerEvent::Zab(event));
        self.role = Role::Looking(Looking { begun: false, begin_us: self.now.mono_us + wait });
    }

    /// Returns the time after which another server has its turn. Without quick detection only `initLimit` applies.
    fn takeover_timeout_us(&self, leader: ServerId) -> u64 {
        let timeout_us = self.retries.takeover_timeout_us(leader);
        match self.settings.zab.failure_detection_ms {
            0 => u64::MAX,
            _ if leader == self.settings.id => timeout_us.max(self.write_time.epoch_timeout_us()),
            _ => timeout_us,
        }
    }

    fn begin_role(&mut self, leader: ServerId, out: &mut Vec<PeerOutput>) {
        // A read-only server may have run during the election.
        self.stop_server(out);
        if leader != self.settings.id {
            self.abort_restore(&format!("server {leader} was elected to lead"));
        }

        let took_us = self.now.mono_us - self.looking_since_us;
        self.election_us = Some(took_us);
        let connects_us = if leader == self.settings.id {
            self.now.mono_us
        } else {
            self.retries.begin_attempt(self.now)
        };

        let start = Start {
            me: self.settings.id,
            active: self.active.clone(),
            last_seen: self.seen.clone(),
            accepted_epoch: self.accepted_epoch,
            current_epoch: self.current_epoch,
            last_zxid: self.last_appended,
            oracle: self.settings.oracle,
            connects_us,
            takeover_timeout_us: self.takeover_timeout_us(leader),
        };

        let mut effects = Vec::new();
        let zab = self.settings.zab;
        if leader == self.settings.id {
            self.events.push(PeerEvent::Leading { took_us });
            out.push(PeerOutput::Listen(Some(Port::Quorum)));
            self.discovered = false;
            let leader = match self.restoring {
                Some(_) => Leader::for_restore(zab, start, self.now),
                None => Leader::new(zab, start, self.now),
            };
            self.role = Role::Leading(Box::new(leader));
        } else {
            self.events.push(if self.is_observer() {
                PeerEvent::Observing { leader, took_us }
            } else {
                PeerEvent::Following { leader, took_us }
            });

            let link = self.next_link;
            self.next_link = LinkId(link.0 + LINKS);
            let masters = self.observer_masters(leader);
            let mut learner =
                Learner::new(zab, start, leader, masters, link, self.now, &mut effects);
            learner.set_diverged_in(self.divergence.found_in);
            self.role = Role::Learning(Box::new(learner));
        }
        self.effects.extend(effects);
    }
}
