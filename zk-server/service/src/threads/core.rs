//! The server core behind its lock, and what its outputs cause. Inputs come from connection tasks,
//! the log thread and the timer. The thread that delivers an input also carries out its effects.
//!
//! The core is a server that is alone, or a member of an ensemble, whose server comes and goes.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::Waker;

use bytes::Bytes;
use hashbrown::HashMap;
use proto::quorum::QuorumPacket;
use proto_runtime::net::complaints::Complaints;
use proto_runtime::sync::{Mutex, MutexGuard};
use proto_security::tls::Wire;
use tokio::sync::{Notify, mpsc, oneshot};

use super::ensemble::Ensemble;
use super::events::{CoreEvent, report};
use super::log::LogQueue;
use crate::clock::Clock;
use crate::core::io::{Input, Output, Ticket};
use crate::core::server::Server;
use crate::core::stats::Stats;
use crate::core::{Event, Settings};
use crate::ids::{ConnId, LinkId, Now};
use crate::net::deferred_flush;
use crate::net::outbox::{Backlog, Conn};
use crate::net::quorum::Link;
use crate::peer::{Peer, PeerEvent, PeerInput, PeerOutput, PeerStatus};
use crate::store::dropped::Replacement;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::tree::Database;

/// Shared by all threads.
#[derive(Debug)]
pub struct Core {
    state: Mutex<State>,
    clock: Clock,
    log: Arc<LogQueue>,
    /// wakes the log thread at the end of a turn
    log_waker: Waker,
    /// the other servers
    ensemble: Option<Arc<Ensemble>>,
    /// logins that failed
    complaints: Complaints,
    /// the task that checks Kerberos tickets
    tickets: OnceLock<mpsc::Sender<Ticket>>,
    /// monotonic microseconds at which the timer will tick
    armed_us: AtomicU64,
    rearm: Notify,
}

#[derive(Debug)]
enum Machine {
    Alone(Box<Server>),
    Member(Box<Peer>),
    /// alone, and its files are about to take an operator's snapshot
    Restoring(Box<(Settings, Database, Stats)>),
    /// on its way from one to another
    Idle,
}

#[derive(Debug)]
struct State {
    machine: Machine,
    conns: HashMap<ConnId, Arc<Conn>>,
    next_conn: u64,
    is_disk_full: bool,
    /// what waits for clients that do not read
    backlog: Backlog,
    /// notifies the request that waits for the restore of an operator's snapshot
    restoring: Option<oneshot::Sender<Result<(), String>>>,
    /// kept for its capacity
    outputs: Vec<Output>,
    peer_outputs: Vec<PeerOutput>,
}

/// Work to do after the lock is released.
#[derive(Debug, Default)]
struct AfterUnlock {
    /// connections with something to write
    touched: Vec<Arc<Conn>>,
    /// links with something to write
    links: Vec<Arc<Link>>,
    /// links to be closed
    closed: Vec<Arc<Link>>,
    events: Vec<CoreEvent>,
    /// the log has something to do
    logged: bool,
}

impl Core {
    /// A server that is alone.
    pub fn new(server: Server, clock: Clock, log: Arc<LogQueue>) -> Self {
        Self::with_machine(Machine::Alone(Box::new(server)), None, clock, log)
    }

    /// A member of an ensemble.
    pub fn for_member(
        peer: Peer,
        ensemble: Arc<Ensemble>,
        clock: Clock,
        log: Arc<LogQueue>,
    ) -> Self {
        Self::with_machine(Machine::Member(Box::new(peer)), Some(ensemble), clock, log)
    }

    fn with_machine(
        machine: Machine,
        ensemble: Option<Arc<Ensemble>>,
        clock: Clock,
        log: Arc<LogQueue>,
    ) -> Self {
        Self {
            state: Mutex::new(State {
                machine,
                conns: HashMap::new(),
                next_conn: 1,
                is_disk_full: false,
                backlog: Backlog::default(),
                restoring: None,
                outputs: Vec::new(),
                peer_outputs: Vec::new(),
            }),
            clock,
            log_waker: Waker::from(log.clone()),
            log,
            ensemble,
            complaints: Complaints::default(),
            tickets: OnceLock::new(),
            armed_us: AtomicU64::new(0),
            rearm: Notify::new(),
        }
    }

    pub(super) fn send_tickets_to(&self, checker: mpsc::Sender<Ticket>) {
        let _ = self.tickets.set(checker);
    }

    pub fn now(&self) -> Now {
        self.clock.now()
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Looks into the server, if one runs; for four-letter words, administration and metrics.
    pub fn with_server<T>(&self, look: impl FnOnce(&mut Server) -> T) -> Option<T> {
        self.lock().server_mut().map(look)
    }

    /// Whether the disk of a data folder is nearly full.
    pub fn set_disk_full(&self, is_full: bool) {
        let mut state = self.lock();
        state.is_disk_full = is_full;
        match &mut state.machine {
            Machine::Alone(server) => server.refuse_growth(is_full),
            Machine::Member(_) => {
                drop(state);
                self.handle_peer_input(PeerInput::DiskSpace { is_full });
            }
            Machine::Restoring(_) | Machine::Idle => {}
        }
    }

    /// Looks at the member of an ensemble; nothing for a server that is alone.
    pub fn with_peer<T>(&self, look: impl FnOnce(&mut Peer) -> T) -> Option<T> {
        match &mut self.lock().machine {
            Machine::Member(peer) => Some(look(peer)),
            _ => None,
        }
    }

    pub fn peer_status(&self) -> Option<PeerStatus> {
        self.with_peer(|peer| peer.status())
    }

    pub fn ensemble(&self) -> Option<&Arc<Ensemble>> {
        self.ensemble.as_ref()
    }

    /// Connections that are open, those of four-letter words included.
    pub fn connection_count(&self) -> usize {
        self.lock().conns.len()
    }

    /// Takes over an accepted connection.
    pub fn connect(&self, write: Wire, peer: SocketAddr) -> Arc<Conn> {
        let mut after = AfterUnlock::default();
        let conn = {
            let mut state = self.lock();
            let id = ConnId(state.next_conn);
            state.next_conn += 1;
            let conn = Arc::new(Conn::new(id, peer, write, &state.backlog));
            state.conns.insert(id, conn.clone());
            self.handle(&mut state, Input::Connected { conn: id, peer }, &mut after);
            conn
        };
        self.finish(after);
        conn
    }

    /// Whole frames of one socket read.
    pub fn handle_frames(&self, conn: ConnId, frames: Bytes) {
        self.feed_input(Input::Frames { conn, frames });
    }

    /// The first frames of a client that has shown a certificate with this subject.
    pub fn handle_certified_frames(&self, conn: ConnId, subject: String, frames: Bytes) {
        let mut after = AfterUnlock::default();
        {
            let mut state = self.lock();
            let now = self.clock.now();
            self.step_server(&mut state, now, Input::Certified { conn, subject }, &mut after);
            self.step_server(&mut state, now, Input::Frames { conn, frames }, &mut after);
            self.finish_inputs(&mut state, now, &mut after);
        }
        self.finish(after);
    }

    /// The requests of a connection wait for their turn.
    pub fn on_waiting(&self, conn: ConnId) {
        self.feed_input(Input::Waiting { conn });
    }

    /// Whether other work keeps the runtime from the timer, and so from the other servers.
    pub fn is_timer_late(&self) -> bool {
        const LATE_US: u64 = 50_000;
        self.clock.mono_us() > self.armed_us.load(Ordering::Acquire) + LATE_US
    }

    /// Few bytes wait to be written to a connection that is under backpressure.
    pub fn on_drained(&self, conn: ConnId) {
        self.feed_input(Input::Drained { conn });
    }

    pub fn disconnect(&self, conn: ConnId) {
        let mut after = AfterUnlock::default();
        {
            let mut state = self.lock();
            state.conns.remove(&conn);
            self.handle(&mut state, Input::Disconnected { conn }, &mut after);
        }
        self.finish(after);
    }

    /// An operator's snapshot takes the place of everything that this server has, or its ensemble; clients
    /// are disconnected. The receiver is notified when the files have it, those of a quorum in an ensemble,
    /// or why it was not taken. `permit` sees the server that is replaced, under the same lock.
    pub fn restore<E>(
        &self,
        database: Box<Database>,
        permit: impl FnOnce(Option<&mut Server>) -> Result<(), E>,
    ) -> Result<oneshot::Receiver<Result<(), String>>, E> {
        let (sender, receiver) = oneshot::channel();
        let mut after = AfterUnlock::default();
        {
            let mut state = self.lock();
            if state.restoring.is_some() {
                // The receiver is dropped if the operator has disconnected.
                let _ = sender.send(Err("another snapshot is being restored".to_owned()));
                return Ok(receiver);
            }

            permit(state.server_mut())?;
            state.restoring = Some(sender);
            if let Machine::Member(_) = state.machine {
                let now = self.clock.now();
                self.step_peer(&mut state, now, PeerInput::Restore { database }, &mut after);
                self.finish_inputs(&mut state, now, &mut after);
            } else {
                self.restore_standalone(&mut state, database, &mut after);
            }
        }

        self.finish(after);
        Ok(receiver)
    }

    /// Restores a standalone server. New zxids continue after the last assigned one, as in Java, so none is used twice.
    fn restore_standalone(
        &self,
        state: &mut State,
        mut database: Box<Database>,
        after: &mut AfterUnlock,
    ) {
        let (settings, last, stats, ours, mut outputs) =
            match std::mem::replace(&mut state.machine, Machine::Idle) {
                Machine::Alone(server) => {
                    let settings = server.settings().clone();
                    let last = server.last_assigned();
                    let mut outputs = Vec::new();
                    let retired = server.retire(&mut outputs);
                    (
                        settings,
                        last,
                        retired.stats.for_next_role(),
                        retired.database.image(),
                        outputs,
                    )
                }
                machine => {
                    state.machine = machine;
                    let why = "another snapshot is being restored".to_owned();
                    return state.finish_restore(Err(why));
                }
            };

        for output in outputs.drain(..) {
            self.apply_output(state, output, after);
        }

        if database.last_zxid() <= last {
            database.continue_at(last.next());
        }

        let replacement = Replacement::Snapshot(database.image());
        self.log.push_disk_order(DiskOrder::SetAside { ours, replacement });
        self.log.push_disk_order(DiskOrder::SaveSnapshot(database.image()));
        after.logged = true;
        state.machine = Machine::Restoring(Box::new((settings, *database, stats)));
    }

    /// The files of a server that is alone have the operator's snapshot.
    fn serve_restored(&self, state: &mut State) {
        match std::mem::replace(&mut state.machine, Machine::Idle) {
            Machine::Restoring(restored) => {
                let (settings, database, stats) = *restored;
                let mut server = Server::new(settings, database, self.clock.now());
                server.set_stats(stats);
                server.refuse_growth(state.is_disk_full);
                state.machine = Machine::Alone(Box::new(server));
                state.finish_restore(Ok(()));
                self.rearm.notify_one();
            }
            machine => state.machine = machine,
        }
    }

    /// Applies the results of the log thread.
    pub fn handle_disk_results(&self, done: impl IntoIterator<Item = DiskDone>) {
        let mut after = AfterUnlock::default();
        {
            let mut state = self.lock();
            let now = self.clock.now();
            for done in done {
                self.handle_done(&mut state, now, done, &mut after);
            }
            self.finish_inputs(&mut state, now, &mut after);
        }
        self.finish(after);
    }

    /// Gives the core an input and does what it asks for.
    pub fn feed_input(&self, input: Input) {
        let mut after = AfterUnlock::default();
        self.handle(&mut self.lock(), input, &mut after);
        self.finish(after);
    }

    /// Something for the member of an ensemble, from other servers.
    pub fn handle_peer_input(&self, input: PeerInput) {
        let mut after = AfterUnlock::default();
        {
            let mut state = self.lock();
            let now = self.clock.now();
            self.step_peer(&mut state, now, input, &mut after);
            self.finish_inputs(&mut state, now, &mut after);
        }
        self.finish(after);
    }

    /// Packets of one socket read.
    pub fn handle_packets(&self, link: LinkId, packets: impl IntoIterator<Item = QuorumPacket>) {
        let mut after = AfterUnlock::default();
        {
            let mut state = self.lock();
            let now = self.clock.now();
            for packet in packets {
                let input = PeerInput::Packet { link, packet };
                self.step_peer(&mut state, now, input, &mut after);
            }
            self.finish_inputs(&mut state, now, &mut after);
        }
        self.finish(after);
    }

    fn handle(&self, state: &mut State, input: Input, after: &mut AfterUnlock) {
        let now = self.clock.now();
        self.step_server(state, now, input, after);
        self.finish_inputs(state, now, after);
    }

    /// One of the inputs that come together; [`Self::finish_inputs`] follows the last one.
    fn step_server(&self, state: &mut State, now: Now, input: Input, after: &mut AfterUnlock) {
        let Machine::Alone(server) = &mut state.machine else {
            match input {
                // come again when there is a server
                Input::Connected { conn, .. } if !matches!(state.machine, Machine::Member(_)) => {
                    self.apply_output(state, Output::Close { conn }, after);
                }
                Input::Tick => self.step_peer(state, now, PeerInput::Tick, after),
                input => self.step_peer(state, now, PeerInput::Client(input), after),
            }
            return;
        };

        let mut outputs = std::mem::take(&mut state.outputs);
        server.handle(now, input, &mut outputs);
        for output in outputs.drain(..) {
            self.apply_output(state, output, after);
        }
        state.outputs = outputs;
    }

    fn step_peer(&self, state: &mut State, now: Now, input: PeerInput, after: &mut AfterUnlock) {
        let Machine::Member(peer) = &mut state.machine else {
            return;
        };
        let mut outputs = std::mem::take(&mut state.peer_outputs);
        peer.handle(now, input, &mut outputs);
        for output in outputs.drain(..) {
            self.apply_peer_output(state, output, after);
        }
        state.peer_outputs = outputs;
    }

    fn handle_done(&self, state: &mut State, now: Now, done: DiskDone, after: &mut AfterUnlock) {
        if let Machine::Member(_) = state.machine {
            return self.step_peer(state, now, PeerInput::Disk(done), after);
        }

        match done {
            DiskDone::Logged { zxid } => {
                self.step_server(state, now, Input::Logged { zxid }, after)
            }
            DiskDone::SnapshotDone { zxid, ok } => {
                self.step_server(state, now, Input::SnapshotDone { zxid, ok }, after);
            }
            DiskDone::SnapshotSaved { .. } => self.serve_restored(state),
            // a server that is alone orders nothing else
            _ => {}
        }
    }

    /// Collects the events, notes how long the inputs took since `began`, and sets the timer.
    fn finish_inputs(&self, state: &mut State, began: Now, after: &mut AfterUnlock) {
        let took_us = || self.clock.mono_us().saturating_sub(began.mono_us);
        let deadline = match &mut state.machine {
            Machine::Alone(server) => {
                server.note_work(took_us);
                let events = server.drain_events().into_iter();
                after.events.extend(events.map(CoreEvent::Server));
                server.next_deadline()
            }
            Machine::Member(peer) => {
                if let Some(server) = peer.server_mut() {
                    server.note_work(took_us);
                }

                let events = peer.drain_events();
                let deadline = peer.next_deadline();
                for event in events {
                    match &event {
                        PeerEvent::Restored(_) => state.finish_restore(Ok(())),
                        PeerEvent::NotRestored { reason } => {
                            state.finish_restore(Err(reason.clone()))
                        }
                        _ => {}
                    }
                    after.events.push(CoreEvent::Peer(event));
                }
                deadline
            }
            Machine::Restoring(_) | Machine::Idle => None,
        };
        self.arm_timer(deadline);
    }

    fn arm_timer(&self, deadline: Option<u64>) {
        if deadline.is_some_and(|at| at < self.armed_us.load(Ordering::Acquire)) {
            self.rearm.notify_one();
        }
    }

    /// Queues messages to other servers in the order of the outputs; the writes follow later.
    fn apply_peer_output(&self, state: &mut State, output: PeerOutput, after: &mut AfterUnlock) {
        let Some(ensemble) = &self.ensemble else {
            return;
        };

        let quorum = &ensemble.quorum;
        match output {
            PeerOutput::Client(output) => self.apply_output(state, output, after),
            PeerOutput::Notify { to, notification } => ensemble.election.notify(to, &notification),
            PeerOutput::Probe { server, notification } => {
                ensemble.election.probe(server, &notification)
            }
            PeerOutput::Listen(port) => quorum.listen(port),
            PeerOutput::Dial { link, server, port } => quorum.dial(link, server, port),
            PeerOutput::Send { link, packet } => after.flush_link_later(quorum.send(link, &packet)),
            PeerOutput::SendSnapshot { link, image } => {
                after.flush_link_later(quorum.send_snapshot(link, image));
            }
            PeerOutput::ReceiveSnapshot { link, zxid } => quorum.receive_snapshot(link, zxid),
            PeerOutput::Close { link } => after.closed.extend(quorum.link(link)),
            PeerOutput::Disk(order) => {
                self.log.push_disk_order(order);
                after.logged = true;
            }
            PeerOutput::Configured { view, active } => {
                ensemble.configure(&view, active);
                self.log.push_config(view, active);
                after.logged = true;
            }
        }
    }

    /// Bytes are queued in the order of the outputs while the lock is held; the writing comes after.
    fn apply_output(&self, state: &mut State, output: Output, after: &mut AfterUnlock) {
        match output {
            Output::Send { conn, bytes } => {
                if let Some(conn) = state.conns.get(&conn) {
                    conn.queue_bytes(bytes);
                    after.flush_later(conn);
                }
            }
            Output::Close { conn } => {
                if let Some(conn) = state.conns.remove(&conn) {
                    conn.close_when_sent();
                    after.flush_later(&conn);
                }
            }
            Output::Pause { conn } => {
                if let Some(conn) = state.conns.get(&conn) {
                    conn.pause();
                }
            }
            Output::Resume { conn } => {
                if let Some(conn) = state.conns.get(&conn) {
                    conn.resume();
                }
            }
            Output::Backpressure { conn } => {
                if let Some(conn) = state.conns.get(&conn) {
                    conn.apply_backpressure();
                }
            }
            Output::CheckTicket(ticket) => {
                let conn = ticket.conn;
                let checker = self.tickets.get();
                if checker.is_none_or(|checker| checker.try_send(*ticket).is_err()) {
                    self.apply_output(state, Output::Close { conn }, after);
                }
            }
            Output::Append { zxid, record } => {
                self.log.append(zxid, record);
                after.logged = true;
            }
            Output::RollLog => {
                self.log.push_disk_order(DiskOrder::Roll);
                after.logged = true;
            }
            Output::Snapshot { image } => {
                self.log.push_disk_order(DiskOrder::Snapshot(image));
                after.logged = true;
            }
            Output::Quorum(_) => {}
        }
    }

    fn finish(&self, after: AfterUnlock) {
        deferred_flush::defer(after.logged.then_some(&self.log_waker), after.links);
        for link in &after.closed {
            link.close();
        }

        for conn in &after.touched {
            conn.flush();
        }

        for event in after.events {
            if let (CoreEvent::Peer(event), Some(ensemble)) = (&event, &self.ensemble) {
                ensemble.record_event(event, self.clock.now());
            }
            if !self.is_repeated(&event) {
                report(event, self.ensemble.as_deref(), self.clock.now());
            }
        }
    }

    /// Clients that cannot log in come again and again.
    fn is_repeated(&self, event: &CoreEvent) -> bool {
        match event.server_event() {
            Some(Event::LoginFailed { client, failure }) => {
                let cause = format!("{failure:?}");
                !self.complaints.may_complain(client.ip(), &cause)
            }
            Some(Event::NotAuthenticated { client }) => {
                !self.complaints.may_complain(client.ip(), "no login")
            }
            _ => false,
        }
    }

    /// Ticks when the core wants it. Runs until it is dropped.
    pub async fn run_timer(&self) {
        /// Ticks come at least this often: the core detects a stall of the server by their gap.
        const LONGEST_US: u64 = 500_000;

        loop {
            let now = self.clock.now().mono_us;
            let at = {
                // Set under the lock: a deadline that comes up meanwhile is compared with this one.
                let state = self.lock();
                let wanted = match &state.machine {
                    Machine::Alone(server) => server.next_deadline(),
                    Machine::Member(peer) => peer.next_deadline(),
                    Machine::Restoring(_) | Machine::Idle => None,
                };
                let at = wanted.unwrap_or(u64::MAX).clamp(now, now + LONGEST_US);
                self.armed_us.store(at, Ordering::Release);
                at
            };

            tokio::select! {
                () = tokio::time::sleep_until(self.clock.instant(at).into()) => {
                    self.feed_input(Input::Tick);
                }
                () = self.rearm.notified() => {
                    // Each input asks for a deadline that has passed, and would put the tick off again.
                    if self.clock.mono_us() >= at {
                        self.feed_input(Input::Tick);
                    }
                }
            }
        }
    }

    /// Closes `percentage` percent of the connections, chosen arbitrarily, and returns their number. Their sessions stay
    /// open.
    pub fn shed_connections(&self, percentage: usize) -> usize {
        let state = self.lock();
        let count = (state.conns.len() * percentage).div_ceil(100);
        for conn in state.conns.values().take(count) {
            conn.close_when_sent();
        }
        count
    }

    /// Closes every connection, for the end of the process.
    pub fn close_all(&self) {
        let all: Vec<Arc<Conn>> = self.lock().conns.drain().map(|(_, conn)| conn).collect();
        for conn in all {
            conn.flush();
            conn.close_when_sent();
        }
    }
}

impl State {
    fn server_mut(&mut self) -> Option<&mut Server> {
        match &mut self.machine {
            Machine::Alone(server) => Some(server),
            Machine::Member(peer) => peer.server_mut(),
            Machine::Restoring(_) | Machine::Idle => None,
        }
    }

    fn finish_restore(&mut self, result: Result<(), String>) {
        if let Some(sender) = self.restoring.take() {
            // The receiver is dropped if the operator has disconnected.
            let _ = sender.send(result);
        }
    }
}

impl AfterUnlock {
    fn flush_later(&mut self, conn: &Arc<Conn>) {
        let same = |known: &Arc<Conn>| Arc::ptr_eq(known, conn);
        if !self.touched.last().is_some_and(same) {
            self.touched.push(conn.clone());
        }
    }

    fn flush_link_later(&mut self, link: Option<Arc<Link>>) {
        let Some(link) = link else { return };
        if !self.links.iter().any(|known| Arc::ptr_eq(known, &link)) {
            self.links.push(link);
        }
    }
}
