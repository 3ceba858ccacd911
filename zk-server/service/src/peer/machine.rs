//! The peer itself: its role, the current owner of the database, and the routing of each input (Java: `QuorumPeer.run`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::SocketAddr;

use proto::quorum::PeerState;

use crate::core::Server;
use crate::core::io::Output;
use crate::core::stats::Stats;
use crate::election::{Basis, Election};
use crate::ids::{ConnId, Epoch, LinkId, Now, ServerId, Zxid};
use crate::mutants::{self, Mutant};
use crate::quorum::View;
use crate::store::epochs::EpochFile;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::tree::Database;
use crate::zab::learner::Phase;
use crate::zab::{Effect, Leader, Learner};

use super::divergence::Divergence;
use super::effects::ToZab;
use super::events::{Events, PeerEvent};
use super::io::{PeerInput, PeerOutput};
use super::looking::Looking;
use super::restore::Restoring;
use super::retire::Retiring;
use super::retries::{Retries, WriteTime};
use super::settings::{PeerSettings, PeerStart};
use super::status::{PeerStatus, ZabState};
use super::unlogged::UnloggedBytes;
use super::vouches::Vouches;

/// The database has one owner at a time.
#[derive(Debug)]
pub(super) enum DatabaseOwner {
    /// no server runs
    Idle(Box<Database>),
    Serving(Box<Server>),
    /// on its way from one to the other
    Moving,
}

/// Role of this server in the ensemble.
#[derive(Debug)]
pub(super) enum Role {
    Looking(Looking),
    Leading(Box<Leader>),
    Learning(Box<Learner>),
    /// between a role and the next election
    Retiring(Retiring),
}

#[derive(Debug)]
pub struct Peer {
    pub(super) settings: PeerSettings,
    pub(super) now: Now,
    pub(super) election: Election,
    pub(super) role: Role,
    pub(super) db_owner: DatabaseOwner,
    /// the content of files that are in doubt, until this server votes with them or is refilled
    pub(super) doubted: Option<Box<Database>>,
    /// the snapshot with which a role has begun is still being written
    pub(super) is_snapshotting: bool,
    pub(super) current_epoch: Epoch,
    pub(super) accepted_epoch: Epoch,
    pub(super) active: View,
    pub(super) seen: View,
    /// end of the log, durable or not
    pub(super) last_appended: Zxid,
    pub(super) unlogged: UnloggedBytes,
    /// connections to other servers that this role has opened or taken
    pub(super) links: BTreeSet<LinkId>,
    pub(super) next_link: LinkId,
    /// clients that connected while no server ran, and have sent nothing yet
    pub(super) early: BTreeMap<ConnId, SocketAddr>,
    /// the database has transactions that this server has not logged as an observer (`syncEnabled=false`)
    pub(super) is_log_missing: bool,
    pub(super) is_disk_full: bool,
    /// logged by a learner before it serves, and not committed yet
    pub(super) pending: Vec<(Zxid, bytes::Bytes)>,
    /// The leader that a reconfiguration names without an election, and the zxid of that reconfiguration.
    pub(super) designated: Option<(ServerId, Zxid)>,
    /// an operator's snapshot, until it is this ensemble's state
    pub(super) restoring: Option<Restoring>,
    /// a reconfiguration that the next proposal carries
    pub(super) reconfig: Option<(Zxid, View)>,
    /// `Flush` and `Reload` that have no answer yet
    pub(super) flushes: u32,
    pub(super) reloads: u32,
    /// its last role was an observer's
    pub(super) observed: bool,
    /// how many masters this observer has left
    pub(super) masters_left: usize,
    pub(super) retries: Retries,
    pub(super) write_time: WriteTime,
    pub(super) divergence: Divergence,
    pub(super) vouches: Vouches,
    /// what is still to be done of the present input
    pub(super) effects: VecDeque<Effect>,
    pub(super) to_zab: VecDeque<ToZab>,
    /// kept for their capacity
    pub(super) outputs: Vec<Output>,
    pub(super) spare: Vec<Effect>,
    /// a leader's epoch is agreed on and written
    pub(super) discovered: bool,
    pub(super) looking_since_us: u64,
    pub(super) election_us: Option<u64>,
    pub(super) events: Events,
    /// what the servers of former roles have counted
    pub(super) stats: Stats,
}

impl Peer {
    /// A peer that begins to look for a leader with the first `Tick`.
    pub fn new(settings: PeerSettings, start: PeerStart, now: Now) -> Self {
        let PeerStart { mut database, doubted, current_epoch, accepted_epoch, active, seen } =
            start;
        database.committed_mut().set_limit(settings.commit_log_count);
        let last = database.last_zxid();
        let basis = Basis { zxid: last, epoch: current_epoch };
        let mut election = Election::new(settings.id, settings.election, active.clone(), basis);
        election.set_views(active.clone(), seen.clone());
        election.set_in_doubt(doubted.is_some());

        let history = doubted.as_deref().unwrap_or(&database);
        let logged = history.config().and_then(|text| View::parse("the data", text, true).ok());
        if let Some(view) = logged {
            election.set_logged_version(view.version());
        }

        if settings.zab.failure_detection_ms == 0 {
            election.expect_slow_links();
        }
        if let Some(grants) = settings.oracle {
            // The election is not looking yet, so this has no effects.
            election.set_oracle_grant(grants, now, &mut Vec::new());
        }

        Self {
            election,
            settings,
            now,
            role: Role::Looking(Looking::default()),
            last_appended: last,
            unlogged: UnloggedBytes::default(),
            db_owner: DatabaseOwner::Idle(Box::new(database)),
            doubted,
            is_snapshotting: false,
            current_epoch,
            accepted_epoch,
            seen: seen.unwrap_or_else(|| active.clone()),
            active,
            links: BTreeSet::new(),
            next_link: LinkId::FIRST_DIALLED,
            early: BTreeMap::new(),
            is_log_missing: false,
            is_disk_full: false,
            pending: Vec::new(),
            designated: None,
            restoring: None,
            reconfig: None,
            flushes: 0,
            reloads: 0,
            observed: false,
            masters_left: 0,
            retries: Retries::default(),
            write_time: WriteTime::default(),
            divergence: Divergence::default(),
            vouches: Vouches::default(),
            effects: VecDeque::new(),
            to_zab: VecDeque::new(),
            outputs: Vec::new(),
            spare: Vec::new(),
            discovered: false,
            looking_since_us: now.mono_us,
            election_us: None,
            events: Events::default(),
            stats: Stats::new(),
        }
    }

    /// Takes one input and appends what it leads to, in the order in which it must be done.
    pub fn handle(&mut self, now: Now, input: PeerInput, out: &mut Vec<PeerOutput>) {
        self.now = now;
        match input {
            PeerInput::Client(input) => self.handle_client_input(input, out),
            PeerInput::Notification { from, notification } => {
                if self.take_vouch_message(from, &notification, out) {
                    self.on_notification(from, &notification, out);
                }
            }
            PeerInput::Disk(done) => self.on_disk_done(done, out),
            PeerInput::Oracle { grants } => self.set_oracle_grant(grants, out),
            PeerInput::DiskSpace { is_full } => self.set_disk_full(is_full),
            PeerInput::CouldListen => self.set_can_lead(true, out),
            PeerInput::OutOfReach { server, gone } => self.set_unreachable(server, gone, out),
            PeerInput::Restore { database } => self.restore(database, out),
            PeerInput::Tick => self.tick(out),
            input => {
                if matches!(input, PeerInput::NotListening { .. }) {
                    self.set_can_lead(false, out);
                }
                let is_gone = matches!(input, PeerInput::Gone { .. });
                self.handle_link_input(input, out);
                if is_gone {
                    self.check_backing();
                }
            }
        }

        self.drain_effects(out);
        #[cfg(debug_assertions)]
        self.assert_invariants();
    }

    /// Asserts what holds between two inputs, whatever other servers have sent.
    #[cfg(debug_assertions)]
    fn assert_invariants(&self) {
        use crate::core::io::Mode;

        self.election.check_invariants();
        assert!(self.database().is_some(), "the database has an owner");
        assert!(self.effects.is_empty() && self.to_zab.is_empty());
        let Some(server) = self.server() else {
            return;
        };
        let has_its_role = match server.mode() {
            Mode::Leading => self.leader().is_some(),
            Mode::Following | Mode::Observing => self.learner().is_some(),
            Mode::ReadOnly => self.is_looking(),
            Mode::Standalone => false,
        };
        assert!(has_its_role, "a server ends with its role");
        assert!(self.pending.is_empty(), "a server has all proposals");
        assert!(
            server.database().last_zxid() <= self.last_appended,
            "a server applies only what it has appended"
        );
    }

    /// Applies an event of a connection to another server.
    fn handle_link_input(&mut self, input: PeerInput, out: &mut Vec<PeerOutput>) {
        if let PeerInput::Accepted { link, peer } = input {
            match &mut self.role {
                Role::Leading(leader) => {
                    self.links.insert(link);
                    leader.on_accepted(link, peer, self.now);
                }
                Role::Learning(learner) if learner.serves_observers() => {
                    self.links.insert(link);
                    learner.on_observer_accepted(link, peer, self.now);
                }
                _ => out.push(PeerOutput::Close { link }),
            }
            return;
        }

        let mut effects = std::mem::take(&mut self.spare);
        match &mut self.role {
            Role::Leading(leader) => {
                if let Some(db) = self.db_owner.database() {
                    feed_leader(leader, &mut self.links, input, db, self.now, &mut effects);
                }
            }
            Role::Learning(learner) => {
                if let Some(db) = self.db_owner.database() {
                    feed_learner(learner, &mut self.links, input, db, self.now, &mut effects);
                }
            }
            // of a role that is over
            Role::Looking(_) | Role::Retiring(_) => {}
        }
        self.queue_effects(effects);
    }

    fn on_disk_done(&mut self, done: DiskDone, out: &mut Vec<PeerOutput>) {
        if matches!(done, DiskDone::Logged { .. } | DiskDone::EpochWritten { .. }) {
            self.write_time.on_durable(self.now);
        }

        match &done {
            DiskDone::EpochWritten { which, value } => match which {
                EpochFile::Current => {
                    debug_assert!(
                        *value == self.accepted_epoch || mutants::is_active(Mutant::RestoreAhead),
                        "only the accepted epoch becomes the current one"
                    );
                    self.current_epoch = *value;
                    self.discovered = true;
                    self.election.set_in_doubt(false);
                }
                EpochFile::Accepted => {
                    debug_assert!(*value >= self.accepted_epoch, "an epoch never falls");
                    self.accepted_epoch = *value;
                }
            },
            DiskDone::SnapshotDone { zxid, ok } => {
                self.is_snapshotting = false;
                let input = crate::core::io::Input::SnapshotDone { zxid: *zxid, ok: *ok };
                return self.handle_client_input(input, out);
            }
            DiskDone::Logged { zxid } => {
                self.unlogged.mark_durable(*zxid);
                if let DatabaseOwner::Serving(server) = &mut self.db_owner {
                    server.on_logged(*zxid);
                }
            }
            DiskDone::Flushed => {
                self.flushes = self.flushes.saturating_sub(1);
                self.unlogged.mark_all_durable();
            }
            DiskDone::Reloaded { .. } => {
                self.reloads = self.reloads.saturating_sub(1);
                self.unlogged.mark_all_durable();
            }
            _ => {}
        }

        let mut effects = std::mem::take(&mut self.spare);
        match &mut self.role {
            Role::Leading(leader) => {
                if let Some(db) = self.db_owner.database() {
                    leader.on_disk_done(done, db, self.now, &mut effects);
                }
            }
            Role::Learning(learner) => {
                if let Some(db) = self.db_owner.database() {
                    learner.on_disk_done(done, db, self.now, &mut effects);
                }
            }
            Role::Looking(_) => {}
            Role::Retiring(_) => self.on_disk_done_retiring(done, out),
        }
        self.queue_effects(effects);
    }

    /// Queues the effects of a ZAB machine behind earlier ones. The list began as `spare`.
    pub(super) fn queue_effects(&mut self, mut effects: Vec<Effect>) {
        self.effects.extend(effects.drain(..));
        self.spare = effects;
    }

    fn tick(&mut self, out: &mut Vec<PeerOutput>) {
        let mut effects = std::mem::take(&mut self.spare);
        match &mut self.role {
            Role::Leading(leader) => leader.tick(self.now, &mut effects),
            Role::Learning(learner) => learner.tick(self.now, &mut effects),
            Role::Looking(_) | Role::Retiring(_) => {}
        }

        self.queue_effects(effects);
        self.tick_restoring();
        self.update_growth_refusal();
        self.notify_synced(out);
        self.drain_effects(out);
        self.tick_election(out);
        if matches!(self.db_owner, DatabaseOwner::Serving(_)) {
            self.handle_client_input(crate::core::io::Input::Tick, out);
        }
    }

    /// When the next `Tick` must come at the latest, on the monotonic clock.
    pub fn next_deadline(&self) -> Option<u64> {
        let role = match &self.role {
            Role::Leading(leader) => leader.next_deadline(),
            Role::Learning(learner) => learner.next_deadline(),
            Role::Looking(looking) => looking.next_deadline(self),
            Role::Retiring(_) => None,
        };
        let server = self.server().and_then(Server::next_deadline);
        let election = self.election.next_deadline();
        [role, server, election, self.restore_deadline()].into_iter().flatten().min()
    }

    /// Events for the operator since the last call.
    pub fn drain_events(&mut self) -> Vec<PeerEvent> {
        if let DatabaseOwner::Serving(server) = &mut self.db_owner {
            for event in server.drain_events() {
                self.events.push(PeerEvent::Server(event));
            }
        }
        self.events.take()
    }

    /// The server, while clients are served.
    pub fn server(&self) -> Option<&Server> {
        match &self.db_owner {
            DatabaseOwner::Serving(server) => Some(server),
            DatabaseOwner::Idle(_) | DatabaseOwner::Moving => None,
        }
    }

    pub fn server_mut(&mut self) -> Option<&mut Server> {
        match &mut self.db_owner {
            DatabaseOwner::Serving(server) => Some(server),
            DatabaseOwner::Idle(_) | DatabaseOwner::Moving => None,
        }
    }

    /// Whether this server has a history. One that has lost it, or never had one, is given all that there is
    /// before it votes.
    pub(super) fn has_data(&self) -> bool {
        self.last_appended >= Zxid::ZERO
    }

    /// Sets the key of the sessions' passwords, for the server of this role and of later ones.
    pub fn set_session_key(&mut self, key: [u8; 16]) {
        self.settings.server.session_key = Some(key);
    }

    /// Returns the database from its present owner.
    pub fn database(&self) -> Option<&Database> {
        self.db_owner.database()
    }

    /// Whether it looks for a leader; a server between two roles does not yet.
    pub fn is_looking(&self) -> bool {
        matches!(self.role, Role::Looking(_))
    }

    pub fn leader(&self) -> Option<&Leader> {
        match &self.role {
            Role::Leading(leader) => Some(leader),
            _ => None,
        }
    }

    /// Resets the counters of the observers that this server feeds.
    pub fn reset_observers(&mut self) {
        match &mut self.role {
            Role::Leading(leader) => leader.reset_observers(),
            Role::Learning(learner) => learner.reset_observers(),
            Role::Looking(_) | Role::Retiring(_) => {}
        }
    }

    /// Resets a leader's statistics of proposal sizes.
    pub fn reset_proposal_sizes(&mut self) {
        if let Role::Leading(leader) = &mut self.role {
            leader.reset_proposal_sizes();
        }
    }

    pub fn learner(&self) -> Option<&Learner> {
        match &self.role {
            Role::Learning(learner) => Some(learner),
            _ => None,
        }
    }

    /// A server that is not in the configuration follows, without a vote.
    pub(super) fn is_observer(&self) -> bool {
        self.active.is_observer(self.settings.id)
    }

    /// The last answer of the oracle of an ensemble of two, or `None` without an oracle.
    pub fn oracle_grants(&self) -> Option<bool> {
        self.settings.oracle
    }

    pub fn status(&self) -> PeerStatus {
        let serving = matches!(self.db_owner, DatabaseOwner::Serving(_));
        let (state, leader) = match &self.role {
            Role::Leading(_) => (PeerState::Leading, Some(self.settings.id)),
            Role::Learning(learner) => {
                let state =
                    if self.is_observer() { PeerState::Observing } else { PeerState::Following };
                (state, Some(learner.leader()))
            }
            Role::Looking(_) | Role::Retiring(_) => (PeerState::Looking, None),
        };

        let zab = match &self.role {
            Role::Looking(_) | Role::Retiring(_) => ZabState::Election,
            _ if serving => ZabState::Broadcast,
            Role::Leading(_) if self.discovered => ZabState::Synchronization,
            Role::Learning(learner) => match learner.phase() {
                Phase::Connecting { .. } | Phase::Registering | Phase::Accepting => {
                    ZabState::Discovery
                }
                _ => ZabState::Synchronization,
            },
            Role::Leading(_) => ZabState::Discovery,
        };

        PeerStatus {
            id: self.settings.id,
            state,
            zab,
            leader,
            current_epoch: self.current_epoch,
            accepted_epoch: self.accepted_epoch,
            last_processed: self.database().map_or(Zxid::ZERO, Database::last_zxid),
            last_appended: self.last_appended,
            active: self.active.clone(),
            seen: self.seen.clone(),
            election_us: self.election_us,
        }
    }

    pub(super) fn send_disk_order(&mut self, order: DiskOrder, out: &mut Vec<PeerOutput>) {
        match &order {
            DiskOrder::Append { zxid, .. } => self.last_appended = *zxid,
            DiskOrder::Flush => self.flushes += 1,
            DiskOrder::Reload | DiskOrder::Truncate { .. } => self.reloads += 1,
            _ => {}
        }

        let of_log = matches!(order, DiskOrder::Append { .. } | DiskOrder::Roll);
        if of_log && !self.keeps_log() {
            self.is_log_missing |= matches!(order, DiskOrder::Append { .. });
            return;
        }

        if let DiskOrder::Append { zxid, record } = &order {
            let too_much = self.unlogged.record_append(*zxid, record.len());
            if too_much && matches!(self.db_owner, DatabaseOwner::Serving(_)) {
                let reason = format!(
                    "the disk of the log does not keep up with the ensemble, and a member keeps at most {} MiB of unwritten \
                     transactions, so check the disk (dmesg, iostat)",
                    self.unlogged.most >> 20
                );
                self.effects.push_back(Effect::Abandon { reason });
            }
        }

        if matches!(order, DiskOrder::Append { .. } | DiskOrder::WriteEpoch { .. }) {
            self.write_time.on_ordered(self.now);
        }
        out.push(PeerOutput::Disk(order));
    }

    /// An observer needs no log: after a restart it is sent everything after its last snapshot again.
    pub(super) fn keeps_log(&self) -> bool {
        self.settings.sync_enabled || !self.is_observer()
    }
}

impl DatabaseOwner {
    pub(super) fn database(&self) -> Option<&Database> {
        match self {
            Self::Serving(server) => Some(server.database()),
            Self::Idle(database) => Some(database),
            Self::Moving => None,
        }
    }
}

fn feed_leader(
    leader: &mut Leader,
    links: &mut BTreeSet<LinkId>,
    input: PeerInput,
    db: &Database,
    now: Now,
    out: &mut Vec<Effect>,
) {
    match input {
        PeerInput::Packet { link, packet } => leader.on_packet(link, packet, db, now, out),
        PeerInput::Receiving { link } => leader.on_receiving(link, now),
        PeerInput::Listening => leader.on_listening(now, out),
        PeerInput::NotListening { reason } => out.push(Effect::Abandon { reason }),
        PeerInput::SnapshotSent { link } => leader.on_snapshot_sent(link, now),
        PeerInput::Gone { link, reason } => {
            links.remove(&link);
            leader.on_link_closed(link, &reason, out);
        }
        _ => {}
    }
}

fn feed_learner(
    learner: &mut Learner,
    links: &mut BTreeSet<LinkId>,
    input: PeerInput,
    db: &Database,
    now: Now,
    out: &mut Vec<Effect>,
) {
    match input {
        PeerInput::Connected { link } => learner.on_connected(link, now, out),
        PeerInput::Packet { link, packet } => learner.on_packet(link, packet, db, now, out),
        PeerInput::Receiving { link } => learner.on_receiving(link, now),
        PeerInput::SnapshotSent { link } => learner.on_snapshot_sent(link, now),
        PeerInput::Snapshot { link, database } => learner.on_snapshot(link, database, now, out),
        PeerInput::Gone { link, reason } => {
            links.remove(&link);
            learner.on_link_closed(link, &reason, now, out);
        }
        _ => {}
    }
}
