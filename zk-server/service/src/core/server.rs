//! The one owner of everything a server knows (Java: `ZooKeeperServer`).
//!
//! `handle` takes one input at a time and never waits: what must be durable first is in the queue
//! of proposals until the log reports it.

use std::collections::{HashSet, VecDeque};

use bytes::Bytes;
use hashbrown::HashMap;
use proto::zk::OpCode;
use proto_security::kerberos::ServerExchange;

use super::conn::{Conns, Phase};
use super::containers::ContainerSweep;
use super::events::{Event, QuotaExceeded, QuotaWarnings};
use super::forwards::Forwards;
use super::growth::Growth;
use super::io::{Input, Mode, Output, ToQuorum};
use super::lease::Leases;
use super::overlay::Overlay;
use super::pipeline::admission::Stage;
use super::proposals::Proposals;
use super::queue::Waiting;
use super::records::RecordBuffer;
use super::settings::Settings;
use super::snapshots::Snapshots;
use super::stats::Stats;
use super::throttle::ConnectionThrottle;
use super::top_paths::TopPaths;
use super::views::Views;
use crate::ids::{ConnId, Epoch, Now, SessionId, Zxid};
use crate::image::Image;
use crate::mutants::{self, Mutant};
use crate::session::expiry::LastConnections;
use crate::session::{SessionTracker, id};
use crate::tree::Database;
use crate::watch::Watches;

/// Events beyond this many between two drains are only counted.
const MAX_EVENTS: usize = 1000;

/// State of a server whose role has ended.
#[derive(Debug)]
pub struct Retired {
    pub stats: Stats,
    /// with every committed transaction that the server knew of
    pub database: Database,
    /// appended, not known to be committed; in their order
    pub unapplied: Vec<(Zxid, Bytes)>,
}

#[derive(Debug)]
pub struct Server {
    pub(crate) mode: Mode,
    pub(crate) settings: Settings,
    pub(crate) db: Database,
    pub(crate) overlay: Overlay,
    pub(crate) records: RecordBuffer,
    pub(crate) tracker: SessionTracker,
    pub(crate) watches: Watches,
    pub(crate) conns: Conns,
    by_id: HashMap<ConnId, u32>,
    /// logins with Kerberos that wait for the client
    pub(crate) exchanges: HashMap<ConnId, Box<ServerExchange>>,
    pub(crate) by_session: HashMap<SessionId, u32>,
    pub(crate) last_connections: LastConnections,
    pub(crate) proposals: Proposals,
    /// the last zxid given to a write
    pub(crate) last_assigned: Zxid,
    /// member of an ensemble: this server's log has everything up to here
    pub(crate) last_logged: Zxid,
    pub(crate) next_session: SessionId,
    pub(crate) containers: ContainerSweep,
    pub(crate) snapshots: Snapshots,
    /// alone or leader
    pub(crate) growth: Growth,
    pub(crate) stats: Stats,
    pub(crate) throttle: ConnectionThrottle,
    /// where they are counted
    top_paths: Option<Box<TopPaths>>,
    pub(crate) now: Now,
    pub(crate) started_us: u64,
    /// requests that wait in the queues of connections
    pub(crate) held: usize,
    /// of those, requests that wait until their own client reads
    pub(crate) stuck: usize,
    /// connections on which requests wait
    pub(crate) waiting: usize,
    pub(crate) large_bytes: usize,
    /// connections that have requests waiting for the throttle
    pub(crate) throttled: VecDeque<ConnId>,
    pub(crate) quota_events: Vec<QuotaExceeded>,
    quota_warnings: QuotaWarnings,
    /// member of an ensemble: until when it may answer
    pub(crate) leases: Leases,
    /// what waits for the leader; on a leader, `sync` requests
    pub(crate) forwards: Forwards,
    /// learner: connections that wait for the leader's answer whether their session lives
    pub(crate) revalidations: HashMap<SessionId, VecDeque<(u32, ConnId)>>,
    /// learner: sessions of the ensemble whose clients have sent something, with their timeouts
    pub(crate) touched: HashMap<SessionId, i32>,
    /// learner: sessions of the ensemble whose CreateSession has not come here yet
    pub(crate) upgrading: HashSet<SessionId>,
    /// bytes that the reads of the present input have written or scanned
    pub(crate) read_bytes: usize,
    /// leader: what a reconfig looks at
    pub(crate) views: Option<Box<Views>>,
    /// alone or leader: owners of ephemerals that have no session
    pub(crate) orphans: Vec<SessionId>,
    pub(crate) abandoned: bool,
    pub(crate) mismatch_reported: bool,
    events: Vec<Event>,
}

impl Server {
    /// A standalone server on a restored database. Ephemerals without a session are deleted by
    /// transactions: the snapshot has them, and the next start reads what comes in their place.
    pub fn new(settings: Settings, db: Database, now: Now) -> Self {
        let last = db.last_zxid();
        Self::from_parts(settings, Mode::Standalone, db, last, now)
    }

    /// A server in its role in an ensemble, on a database that is in step with the leader's. `epoch`
    /// is the leader's: its first zxid is the one after `epoch << 32`.
    pub fn serve(settings: Settings, mode: Mode, db: Database, epoch: Epoch, now: Now) -> Self {
        let last = if mode == Mode::Leading {
            epoch.zxid(settings.initial_counter)
        } else {
            db.last_zxid()
        };
        Self::from_parts(settings, mode, db, last, now)
    }

    /// Ends the role: every client's connection is closed, and nothing is applied any more.
    pub fn retire(mut self, out: &mut Vec<Output>) -> Retired {
        let slots: Vec<u32> = self.conns.slots.iter().map(|(slot, _)| slot as u32).collect();
        for slot in slots {
            self.close(slot, out);
        }
        Retired { stats: self.stats, database: self.db, unapplied: self.proposals.into_records() }
    }

    fn from_parts(
        settings: Settings,
        mode: Mode,
        db: Database,
        last_assigned: Zxid,
        now: Now,
    ) -> Self {
        let mut tracker = SessionTracker::new(settings.tick_time_ms, now.mono_us);
        if matches!(mode, Mode::Standalone | Mode::Leading) {
            // The leases of the former leader's servers count on the whole timeout.
            let is_aged = mode == Mode::Leading && mutants::is_active(Mutant::SessionsKeepAge);
            for (&id, &timeout) in db.sessions() {
                tracker.track(id, if is_aged { timeout / 3 } else { timeout });
            }
        }

        let first_session = id::first_id(settings.session_prefix(), now.wall_ms);
        let orphans = if matches!(mode, Mode::Standalone | Mode::Leading) {
            db.orphaned_sessions()
        } else {
            Vec::new()
        };

        let containers = ContainerSweep::new(&settings, db.last_zxid(), now);
        let path_stats = settings.path_stats;
        let top_paths = path_stats
            .enabled
            .then(|| Box::new(TopPaths::new(path_stats, settings.seed, now.mono_us)));
        Self {
            mode,
            overlay: Overlay::default(),
            records: RecordBuffer::default(),
            tracker,
            watches: Watches::default(),
            conns: Conns::default(),
            by_id: HashMap::new(),
            exchanges: HashMap::new(),
            by_session: HashMap::new(),
            last_connections: LastConnections::new(),
            proposals: Proposals::default(),
            last_assigned,
            last_logged: last_assigned,
            next_session: id::next_id(first_session, db.greatest_session(first_session)),
            containers,
            snapshots: Snapshots::new(&settings, db.since_snapshot(), db.tree().snapshot_size()),
            growth: Growth::default(),
            stats: Stats::new(),
            throttle: ConnectionThrottle::new(
                settings.connection_throttle,
                settings.seed,
                now.mono_us / 1000,
            ),
            top_paths,
            now,
            started_us: now.mono_us,
            held: 0,
            stuck: 0,
            waiting: 0,
            large_bytes: 0,
            throttled: VecDeque::new(),
            quota_events: Vec::new(),
            quota_warnings: QuotaWarnings::default(),
            leases: Leases::default(),
            forwards: Forwards::default(),
            revalidations: HashMap::new(),
            touched: HashMap::new(),
            upgrading: HashSet::new(),
            read_bytes: 0,
            views: None,
            orphans,
            abandoned: false,
            mismatch_reported: false,
            events: Vec::new(),
            settings,
            db,
        }
    }

    /// Takes one input and appends what it leads to, in the order in which it must be done.
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Vec<Output>) {
        if self.abandoned {
            return;
        }

        // Inputs that came together have one time: nothing gets due between them.
        let passed = now.mono_us != self.now.mono_us || matches!(input, Input::Tick);
        self.now = now;

        if passed && let Some(gap) = self.tracker.advance_clock(now.mono_us) {
            self.stats.stalls += 1;
            self.stats.stalled_us += gap;
            self.push_event(Event::Stalled { ms: gap / 1000 });
        }

        self.read_bytes = 0;
        self.check_leases(out);
        let turn = self.begin_turn();

        // Before anyone can meet what they left behind.
        self.close_orphans(out);
        match input {
            Input::Connected { conn, peer } => {
                let slot = self.conns.add(conn, peer, now);
                self.by_id.insert(conn, slot);
            }
            Input::Certified { conn, subject } => {
                let ids = self.settings.providers.certificate_identities(&subject);
                let slot = self.by_id.get(&conn).copied();
                if let Some(conn) = slot.and_then(|slot| self.conns.get_mut(slot)) {
                    // The first ones of a connection have room.
                    conn.add_identities(ids);
                }
            }
            Input::TicketChecked { conn, xid, result } => {
                self.on_ticket_checked(conn, xid, *result, out)
            }
            Input::Frames { conn, frames } => self.handle_frames(conn, &frames, out),
            Input::Disconnected { conn } => {
                if let Some(&slot) = self.by_id.get(&conn) {
                    self.remove_connection(slot, false);
                }
            }
            Input::Waiting { conn } => self.on_waiting(conn, out),
            Input::Drained { conn } => self.on_drained(conn, out),
            Input::Logged { zxid } => {
                if self.mode == Mode::Standalone {
                    self.commit_to(zxid, out);
                }
            }
            Input::Quorum(message) => self.handle_quorum_input(message, out),
            Input::SnapshotDone { ok, .. } => self.snapshots.on_snapshot_done(ok),
            Input::Tick => {}
        }

        if passed {
            self.expire_sessions(out);
            self.sweep_containers(out);
            let report = self.top_paths.as_mut().and_then(|paths| paths.report_if_due(now.mono_us));
            if let Some(report) = report {
                self.push_event(report);
            }
        }

        self.wake_throttled(out);
        self.end_turn(turn);
        self.flush(out);
        #[cfg(debug_assertions)]
        self.check_invariants();
    }

    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// When the next `Tick` must come at the latest, on the monotonic clock.
    pub fn next_deadline(&self) -> Option<u64> {
        if !self.orphans.is_empty() {
            return Some(self.now.mono_us);
        }
        let sessions = self.tracker.next_deadline();
        let containers = self.should_sweep().then(|| self.containers.next_us());
        let top_paths = self.top_paths.as_ref().map(|paths| paths.next_us());
        [sessions, containers, top_paths, self.leases.next_deadline()].into_iter().flatten().min()
    }

    /// Whether writes that make the tree larger are refused: the disks are nearly full.
    pub fn refuse_growth(&mut self, is_refused: bool) {
        self.growth.set_refused(is_refused);
    }

    /// The state as of the last committed transaction.
    pub fn image(&self) -> Image {
        self.db.image()
    }

    /// A client's request for this path has succeeded.
    pub(crate) fn count_path<'a>(&mut self, op: OpCode, path: impl FnOnce() -> Option<&'a str>) {
        if let Some(paths) = &mut self.top_paths
            && let Some(path) = path()
        {
            paths.count(op, path, self.now.mono_us);
        }
    }

    /// Events for the operator since the last call.
    pub fn drain_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    pub(crate) fn push_event(&mut self, event: Event) {
        if self.events.len() < MAX_EVENTS {
            self.events.push(event);
        }
    }

    /// None of these is left out: there is one for each write at most, and for each ephemeral.
    pub(crate) fn push_audit_event(&mut self, event: Event) {
        self.events.push(event);
    }

    /// Keeps the session alive whose requests the server has no time for yet.
    fn on_waiting(&mut self, id: ConnId, out: &mut Vec<Output>) {
        let Some(slot) = self.slot_of(id) else { return };
        let is_open = |conn: &&super::conn::Conn| matches!(conn.phase, Phase::Open) && !conn.ending;
        if let Some(conn) = self.conns.get(slot).filter(is_open) {
            self.touch_session(conn.session, conn.timeout_ms);
            self.report_if_late(slot, out);
        }
    }

    fn handle_frames(&mut self, conn: ConnId, frames: &Bytes, out: &mut Vec<Output>) {
        self.stats.bytes_received += frames.len() as u64;
        let mut at = 0;
        while let Some(head) = frames.get(at..at + 4) {
            // The connection may have been closed by the frame before.
            let Some(&slot) = self.by_id.get(&conn) else {
                return;
            };

            let len = u32::from_be_bytes([head[0], head[1], head[2], head[3]]) as usize;
            at += 4;
            if len > frames.len() - at {
                if let Some(client) = self.conns.get(slot).map(|conn| conn.peer) {
                    self.push_event(Event::Malformed { client });
                }
                self.close(slot, out);
                return;
            }

            self.handle_frame(slot, frames, at..at + len, out);
            at += len;
        }
        self.pause_if_busy(conn, out);
    }

    fn handle_frame(
        &mut self,
        slot: u32,
        frames: &Bytes,
        range: std::ops::Range<usize>,
        out: &mut Vec<Output>,
    ) {
        self.stats.packets_received += 1;
        let at_us = self.now.mono_us;
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        conn.stats.received += 1;
        conn.heard_us = at_us;
        match conn.phase {
            Phase::New => self.connect(slot, &frames[range], out),
            Phase::Connecting => {
                if self
                    .admit_request(slot, &frames[range.clone()], Stage::BeforeSession, out)
                    .is_none()
                {
                    return;
                }
                self.held += 1;
                self.large_bytes += self.large_request_bytes(range.len());
                if let Some(conn) = self.conns.get_mut(slot) {
                    conn.queue.push(frames.slice(range), at_us);
                }
            }
            Phase::Open => self.handle_request(slot, frames, range, out),
        }
    }

    /// Whether the server is busy. Connections that do not read count only for themselves.
    fn is_busy(&self) -> bool {
        let outstanding = self.outstanding_requests() - self.stuck;
        outstanding > self.settings.global_outstanding_limit
    }

    /// Java's `globalOutstandingLimit`: a connection with requests outstanding is not read from
    /// while the server has too many.
    fn pause_if_busy(&mut self, id: ConnId, out: &mut Vec<Output>) {
        let busy = self.is_busy();
        let Some(&slot) = self.by_id.get(&id) else {
            return;
        };
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        let connecting = conn.phase == Phase::Connecting;
        if !conn.paused && conn.outstanding() > 0 && (busy || connecting) {
            conn.paused = true;
            out.push(Output::Pause { conn: id });
        }
    }

    pub(crate) fn resume_if_idle(&mut self, slot: u32, out: &mut Vec<Output>) {
        let busy = self.is_busy();
        let now = self.now.mono_us;
        if let Some(conn) = self.conns.get_mut(slot)
            && conn.paused
            && conn.phase == Phase::Open
            && (!busy || conn.outstanding() == 0)
        {
            conn.paused = false;
            // what it has sent meanwhile is still to be read
            conn.heard_us = now;
            out.push(Output::Resume { conn: conn.id });
        }
    }

    /// Closes a connection after what it is owed has been sent.
    pub(crate) fn close(&mut self, slot: u32, out: &mut Vec<Output>) {
        self.send(slot, out);
        if let Some(conn) = self.conns.get(slot).map(|conn| conn.id) {
            out.push(Output::Close { conn });
            self.remove_connection(slot, true);
        }
    }

    /// Hands on what was written for a connection.
    fn send(&mut self, slot: u32, out: &mut Vec<Output>) {
        let Some((conn, mut rest)) = self.conns.take_output(slot) else { return };
        let mut send = |bytes: Bytes| {
            self.stats.bytes_sent += bytes.len() as u64;
            out.push(Output::Send { conn, bytes });
        };

        let mut sent = 0;
        for (position, data) in self.conns.shared.remove(&slot).unwrap_or_default() {
            send(rest.split_to(position - sent));
            send(data);
            sent = position;
        }
        if !rest.is_empty() {
            send(rest);
        }
    }

    /// Drops a connection; its session lives on, its writes go on without a reply.
    fn remove_connection(&mut self, slot: u32, is_closed_by_server: bool) {
        let Some(conn) = self.conns.slots.try_remove(slot as usize) else {
            return;
        };

        self.conns.shared.remove(&slot);
        self.by_id.remove(&conn.id);
        self.exchanges.remove(&conn.id);
        self.waiting -= usize::from(conn.waits);
        if conn.has_backpressure {
            self.stuck -= conn.queue.len();
        }
        if self.by_session.get(&conn.session) == Some(&slot) {
            self.by_session.remove(&conn.session);
            self.note_closed_connection(&conn, is_closed_by_server);
        }

        self.watches.remove_watcher(slot);
        for waiting in conn.queue.iter() {
            if let Waiting::Request { frame, .. } = waiting {
                self.held -= 1;
                self.large_bytes -= self.large_request_bytes(frame.len());
            }
        }
    }

    fn expire_sessions(&mut self, out: &mut Vec<Output>) {
        let mut needs_round = false;
        for session in self.tracker.expire() {
            let is_shared = self.mode == Mode::Leading && !self.tracker.is_local(session);
            if is_shared && !mutants::leads_without_lease() {
                self.tracker.defer_expiry(session);
                needs_round = true;
            } else {
                self.expire_session(session, out);
            }
        }

        if needs_round {
            out.push(Output::Quorum(ToQuorum::Renew));
        }
    }

    pub(super) fn expire_session(&mut self, session: SessionId, out: &mut Vec<Output>) {
        self.stats.sessions_expired += 1;
        self.push_event(Event::SessionExpired { session });
        if let Some(timeout_ms) = self.tracker.local_timeout_ms(session) {
            self.note_expiry(session, timeout_ms);
        }
        self.end_session(session, out);
    }

    pub(super) fn end_session(&mut self, session: SessionId, out: &mut Vec<Output>) {
        if self.tracker.is_local(session) {
            self.tracker.remove(session);
            self.close_connection_of(session, out);
        } else {
            self.close_session_of(session, out);
        }
    }

    fn flush(&mut self, out: &mut Vec<Output>) {
        let mut dirty = std::mem::take(&mut self.conns.dirty);
        for slot in dirty.drain(..) {
            self.send(slot, out);
        }

        self.conns.dirty = dirty;
        let exceeded = std::mem::take(&mut self.quota_events);
        for quota in exceeded {
            if quota.hard {
                self.stats.namespaces.record_quota_exceeded(&quota.prefix);
            }
            if self.quota_warnings.is_due(&quota, self.now.mono_us) {
                self.push_event(Event::Quota(quota));
            }
        }
    }

    pub(crate) fn slot_of(&self, id: ConnId) -> Option<u32> {
        self.by_id.get(&id).copied()
    }

    /// The last zxid given to a write; those up to `Database::last_zxid` are committed.
    pub fn last_assigned(&self) -> Zxid {
        self.last_assigned
    }
}
