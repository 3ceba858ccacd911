//! One server of the world: the real peer on the real store, with its simulated disk, from start to
//! crash and again.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use bytes::BytesMut;
use zk_service::core::io::{Input, Output};
use zk_service::ids::{ConnId, Epoch, LinkId, Now, ServerId, Zxid};
use zk_service::mutants::{self, Mutant};
use zk_service::peer::io::Port;
use zk_service::peer::{Peer, PeerInput, PeerOutput, PeerStart, PeerStatus, ZabState};
use zk_service::quorum::View;
use zk_service::store::snapshot::wire;
use zk_service::store::{Store, StoreConfig, Worker};
use zk_service::tree::Database;

use super::accidents::Aftermath;
use super::files::Order;
use super::history::START_IS_DURABLE;
use super::plan::{MS, Plan, SECOND};
use super::ports::Stranger;
use super::triggers::Point;
use super::world::{Event, FromServer, World};
use crate::disk::SimDisk;
use crate::network::Lane;

/// Maximum time before a link dials a lost server again.
const LONGEST_PAUSE_US: u64 = 2 * SECOND;

/// Where a server's wall clock begins.
const CLOCK_START_MS: i64 = 1_700_000_000_000;

#[derive(Debug)]
pub struct Server {
    pub index: usize,
    /// the id on its card, which is another machine's after a copy
    pub myid: ServerId,
    /// counts starts and ends of the process
    pub life: u64,
    pub live: Option<Box<Live>>,
    pub disk: SimDisk,
    /// the process may end, the files stay
    pub keeps_files: bool,
    /// additional time that each disk order takes
    pub disk_us: u64,
    pub paused_until: u64,
    /// from when until when its disk does nothing
    pub hangs: (u64, u64),
    /// its disk has no room until then
    pub full_until: u64,
    /// its machine has no power, and answers no packet
    pub is_dark: bool,
    /// the foreign process that holds its quorum port
    pub stranger: Option<Stranger>,
    pub deferred: Vec<Event>,
    pub wall_offset_ms: i64,
    /// ends of links whose other side has got no close yet from this machine, which is gone
    pub half_closed: Vec<(u64, usize)>,
    /// the end of the history that its leader has last begun to send it
    pub sync_target: i64,
    /// the end of the history that a master has last chosen for a link with its id
    pub offered_target: i64,
    /// ends of its history before and after each SNAP: what is between them is in no log here
    pub received: Vec<(i64, i64)>,
    /// the files have been damaged
    pub damaged: bool,
    /// it has started without them, and waits for a snapshot
    pub refills: bool,
    pub aftermath: Aftermath,
    /// znodes that it had before its history was cut or replaced
    pub owed: BTreeSet<String>,
    pub view: View,
    pub seen: Option<View>,
    /// the operator wants it to run
    pub enlisted: bool,
    /// it is about to become a member
    pub wanted_until: u64,
    pub snap_count: u64,
    pub commit_log_count: usize,
    pub sync_limit: u64,
}

/// A running process.
#[derive(Debug)]
pub struct Live {
    pub peer: Peer,
    pub worker: Worker,
    pub orders: Vec<Order>,
    /// what the disk works on
    pub busy: Option<Vec<Order>>,
    pub tick_at: u64,
    pub listens: Option<Port>,
    pub links: BTreeMap<LinkId, (u64, usize)>,
    /// snapshots that are waited for
    pub receiving: BTreeMap<LinkId, Zxid>,
    pub conns: BTreeMap<ConnId, u64>,
    /// the machine from which the last vote of each id has come
    pub vote_senders: BTreeMap<ServerId, usize>,
    /// as of the last look
    pub status: Option<PeerStatus>,
    /// it leads and serves
    pub leads: bool,
    /// it did when its last input came
    pub led: bool,
    /// its last input has ended its role at the last zxid of the epoch
    pub has_used_up_epoch: bool,
    /// end of what was appended, as the invariants count
    pub tail: i64,
    pub delivered: i64,
    pub idle: bool,
    /// answers of the disk
    pub answers: Lane,
    pub outputs: Vec<PeerOutput>,
}

/// Returns the id of the server with that index.
pub fn id_of(index: usize) -> ServerId {
    ServerId(index as i64 + 1)
}

/// Returns the index of a server. The index of an id that no server has is out of range.
pub fn index_of(id: ServerId) -> usize {
    usize::try_from(id.0 - 1).unwrap_or(usize::MAX)
}

pub fn address(server: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, server as u8 + 1), 2888))
}

impl Server {
    pub fn new(index: usize, plan: &Plan) -> Self {
        Self {
            index,
            myid: id_of(index),
            life: 0,
            live: None,
            disk: SimDisk::new(plan.seed ^ ((index as u64 + 1) << 40)),
            keeps_files: false,
            disk_us: 0,
            paused_until: 0,
            hangs: (0, 0),
            full_until: 0,
            is_dark: false,
            stranger: None,
            deferred: Vec::new(),
            wall_offset_ms: 0,
            half_closed: Vec::new(),
            sync_target: 0,
            offered_target: 0,
            received: Vec::new(),
            damaged: false,
            refills: false,
            aftermath: Aftermath::default(),
            owed: BTreeSet::new(),
            view: plan.view(),
            seen: None,
            enlisted: index < plan.members(),
            wanted_until: 0,
            snap_count: plan.snap_count,
            commit_log_count: plan.commit_log_count,
            sync_limit: plan.sync_limit,
        }
    }

    /// Length of the history that a truncation leaves, out of the one that the leader intended:
    /// within a snapshot nothing can be cut, and the learner asks for the rest again.
    pub fn can_keep(&self) -> i64 {
        let received = self.received.iter().rev();
        received.fold(self.sync_target, |end, &(before, after)| match end < after {
            true => end.min(before),
            false => end,
        })
    }

    pub fn id(&self) -> ServerId {
        id_of(self.index)
    }

    pub fn status(&self) -> Option<&PeerStatus> {
        self.live.as_ref()?.status.as_ref()
    }

    pub fn serves(&self) -> bool {
        self.status().is_some_and(|s| s.zab == ZabState::Broadcast)
    }

    pub fn leads(&self) -> bool {
        self.serves() && self.live.as_ref().is_some_and(|l| l.peer.leader().is_some())
    }

    pub fn learns(&self) -> bool {
        self.live.as_ref().is_some_and(|l| l.peer.learner().is_some())
    }

    pub fn epoch(&self) -> Epoch {
        self.status().map_or(Epoch(0), |s| s.current_epoch)
    }

    pub fn link(&self, id: LinkId) -> Option<(u64, usize)> {
        self.live.as_ref()?.links.get(&id).copied()
    }

    pub fn attach(&mut self, id: LinkId, number: u64, end: usize) {
        if let Some(live) = &mut self.live {
            live.links.insert(id, (number, end));
        }
    }

    pub fn detach(&mut self, id: LinkId) -> Option<(u64, usize)> {
        let live = self.live.as_mut()?;
        live.receiving.remove(&id);
        live.links.remove(&id)
    }

    /// The process, or the power, fails at the n-th change of the files from now.
    pub(super) fn fail_after(&mut self, n: u64, process_only: bool) {
        self.keeps_files = process_only;
        if process_only {
            self.disk.fail_process_after(n);
        } else {
            self.disk.fail_power_after(n);
        }
    }

    /// Answers of the disk come one after the other.
    pub(super) fn in_order(&mut self, at: u64) -> u64 {
        let live = self.live.as_mut();
        live.map_or(at, |live| live.answers.arrival(at))
    }

    /// Reads a snapshot from a leader.
    pub fn receive(&mut self, link: LinkId, bytes: &[u8]) -> Option<Box<Database>> {
        let settings = self.database_settings();
        let zxid = self.live.as_mut()?.receiving.remove(&link)?;
        let mut receiver = wire::Receiver::new(&settings, 1 << 20);
        let mut buf = BytesMut::from(bytes);
        match receiver.consume(&mut buf) {
            Ok(true) => Some(receiver.finish(zxid, &settings)),
            _ => None,
        }
    }

    fn now(&self, world: u64) -> Now {
        Now {
            mono_us: world + 1_000_000,
            wall_ms: CLOCK_START_MS + (world / 1000) as i64 + self.wall_offset_ms,
        }
    }
}

impl World {
    /// Starts a server's process, if it does not run.
    pub(super) fn start(&mut self, index: usize) {
        let server = &mut self.servers[index];
        if server.live.is_some() || !server.enlisted {
            return;
        }
        if server.disk.powered() || server.keeps_files {
            server.disk.power_on();
        } else {
            server.disk.power_cycle();
        }
        server.keeps_files = false;
        server.is_dark = false;
        server.life += 1;
        let half_closed = std::mem::take(&mut server.half_closed);
        for (number, end) in half_closed {
            if self.plan.leaves_links_half_open {
                self.coverage.happened(super::twins::LEFT_HALF_OPEN);
            } else {
                self.transmit(number, end, super::net::Message::Closed);
            }
        }
        let injected_errors = self.servers[index].disk.injected_errors();
        if let Err(why) = self.open(index) {
            self.log(|| format!("server {} does not start: {why}", index + 1));
            self.coverage.happened("server refused to start");
            let server = &self.servers[index];
            let excused = server.damaged
                || !server.disk.powered()
                || server.disk.injected_errors() > injected_errors;
            if !excused && !self.on_refused(index) {
                self.fail("StartsAgain", format!("server {}: {why}", index + 1));
            }
            let at = self.now + SECOND;
            self.schedule(at, Event::Start { server: index });
        }
    }

    fn open(&mut self, index: usize) -> Result<(), String> {
        let server = &mut self.servers[index];
        let text = |error: zk_service::store::StoreError| error.to_string();
        let pairing_id = (server.life << 8) as i64 + index as i64;
        let config = StoreConfig { pairing_id, ..self.plan.store_config() };
        let store = Store::open(Arc::new(server.disk.clone()), config).map_err(text)?;
        let id = server.id();
        let others = server.view.voters().iter().copied();
        let others: Vec<ServerId> = others.filter(|&other| other != server.myid).collect();
        let open = match server.view.is_quorum(&others) {
            true => Worker::open_member,
            false if others.is_empty() => Worker::open,
            false => Worker::open_needed_member,
        };
        let (mut worker, loaded) = open(store, server.database_settings()).map_err(text)?;
        server.refills = loaded.damage.is_some();
        let last = loaded.database.last_zxid();
        let epochs = worker.load_epochs(last).map_err(text)?;
        let start = PeerStart {
            database: loaded.database,
            doubted: loaded.doubted,
            current_epoch: epochs.current,
            accepted_epoch: epochs.accepted,
            active: server.view.clone(),
            seen: server.seen.clone(),
        };
        let settings = server.peer_settings(&self.plan);
        // Of damaged files it counts on nothing.
        let lost = server.disk.not_durable().filter(|_| !server.refills);
        let now = server.now(self.now);
        server.live = Some(Box::new(Live {
            peer: Peer::new(settings, start, now),
            worker,
            orders: Vec::new(),
            busy: None,
            tick_at: u64::MAX,
            listens: None,
            links: BTreeMap::new(),
            receiving: BTreeMap::new(),
            conns: BTreeMap::new(),
            vote_senders: BTreeMap::new(),
            status: None,
            leads: false,
            led: false,
            has_used_up_epoch: false,
            tail: self.facts.real(last.0),
            delivered: 0,
            idle: false,
            answers: Lane::default(),
            outputs: Vec::new(),
        }));
        let life = server.life;
        let tail = self.facts.real(last.0);
        let had = self.facts.durable.insert(id, tail).unwrap_or(0);
        if server.refills {
            self.facts.lost.entry(id).or_insert(had);
        } else {
            self.facts.lost.remove(&id);
        }
        self.facts.epochs.insert(id, epochs.current);
        self.judge([(
            START_IS_DURABLE,
            lost.map_or(Ok(()), |path| {
                Err(format!("{id} has read {}, which a power cut takes away", path.display()))
            }),
        )]);
        self.log(|| {
            format!(
                "server {id} starts at 0x{:x}, epochs {} {}",
                last.0, epochs.current, epochs.accepted
            )
        });
        self.on_started(index, had, tail);
        self.try_port(index);
        self.report_disk_space(index);
        self.input(index, life, PeerInput::Tick);
        self.dialled_again(index);
        Ok(())
    }

    /// Reports that a server which looks for a leader has reached a lost one again.
    fn dialled_again(&mut self, index: usize) {
        let back = self.servers[index].myid;
        for server in (0..self.servers.len()).filter(|&other| other != index) {
            let at = self.now + self.rng.next_u64() % LONGEST_PAUSE_US;
            let life = self.servers[server].life;
            let gone = false;
            let input = PeerInput::OutOfReach { server: back, gone };
            self.schedule(at, Event::Input { server, life, input });
        }
    }

    /// The process is gone, its files are as the system has them.
    pub(super) fn kill(&mut self, index: usize) {
        self.down(index, true);
        self.servers[index].keeps_files = true;
    }

    /// The process stands still, and its machine acknowledges packets.
    pub(super) fn pause(&mut self, index: usize, until: u64) {
        let server = &mut self.servers[index];
        server.paused_until = server.paused_until.max(until);
        self.schedule(until, Event::Resume { server: index });
    }

    /// The machine is gone, with what was not synced.
    pub(super) fn power_cut(&mut self, index: usize) {
        let notify = self.rng.chance(30);
        self.down(index, notify);
        let server = &mut self.servers[index];
        server.disk.cut_power();
        server.keeps_files = false;
        server.is_dark = true;
    }

    pub(super) fn down(&mut self, index: usize, notify: bool) {
        if self.servers[index].live.is_none() {
            return;
        }
        self.log(|| format!("server {} goes down", index + 1));
        self.drop_conns(index, notify);
        self.drop_links(index, notify);
        let server = &mut self.servers[index];
        server.live = None;
        server.life += 1;
        server.deferred.clear();
        server.paused_until = 0;
    }

    pub(super) fn tick(&mut self, index: usize, life: u64) {
        let server = &mut self.servers[index];
        let Some(live) = &mut server.live else {
            return;
        };
        if server.life != life || live.tick_at > self.now {
            return;
        }
        live.tick_at = u64::MAX;
        self.input(index, life, PeerInput::Tick);
    }

    /// Gives an input to a peer and does what it asks for.
    pub(super) fn input(&mut self, index: usize, life: u64, input: PeerInput) {
        let server = &mut self.servers[index];
        if server.life != life {
            return;
        }
        let now = server.now(self.now);
        let Some(live) = &mut server.live else {
            return;
        };
        let mut outputs = std::mem::take(&mut live.outputs);
        let is_apache = self.plan.apache == Some(index);
        let former = is_apache.then(|| mutants::set(Some(Mutant::LeaveLeaderWithoutLease)));
        live.peer.handle(now, input, &mut outputs);
        if let Some(former) = former {
            mutants::set(former);
        }
        self.observe_before(index);
        for output in outputs.drain(..) {
            self.output(index, output);
        }
        self.observe(index);
        let server = &mut self.servers[index];
        if let Some(live) = &mut server.live {
            live.outputs = outputs;
            let deadline = live.peer.next_deadline().unwrap_or(u64::MAX);
            let at = deadline.saturating_sub(1_000_000).max(self.now + 100);
            if at < live.tick_at {
                live.tick_at = at;
                self.schedule(at, Event::Tick { server: index, life });
            }
        }
        self.begin_disk(index);
    }

    fn output(&mut self, index: usize, output: PeerOutput) {
        match output {
            PeerOutput::Client(output) => self.client_output(index, output),
            PeerOutput::Notify { to, notification } => self.notify(index, to, notification),
            PeerOutput::Probe { server, notification } => {
                self.notify(index, server, notification);
                self.probe(index, server);
            }
            PeerOutput::Listen(port) => self.listen(index, port),
            PeerOutput::Dial { link, server, port } => self.dial(index, link, server, port),
            PeerOutput::Send { link, packet } => self.send_packet(index, link, packet),
            PeerOutput::SendSnapshot { link, image } => {
                let mut bytes = Vec::new();
                let sent = wire::send(&*image.0, 1 << 16, |piece| {
                    bytes.extend_from_slice(&piece);
                    Ok(())
                });
                debug_assert!(sent.is_ok());
                if let Some((number, end)) = self.servers[index].link(link) {
                    let message = super::net::Message::Snapshot(bytes.into());
                    self.transmit(number, 1 - end, message);
                    self.reached(Point::SnapshotSent, index);
                    let life = self.servers[index].life;
                    let input = PeerInput::SnapshotSent { link };
                    let at = self.now + MS;
                    self.schedule(at, Event::Input { server: index, life, input });
                }
            }
            PeerOutput::ReceiveSnapshot { link, zxid } => {
                if let Some(live) = &mut self.servers[index].live {
                    live.receiving.insert(link, zxid);
                }
            }
            PeerOutput::Close { link } => self.close_link(index, link),
            PeerOutput::Disk(order) => {
                self.look_at_order(index, &order);
                self.order(index, Order::Disk(order));
            }
            PeerOutput::Configured { view, active } => {
                self.reached(Point::Reconfiguration, index);
                self.order(index, Order::Configured { view, active });
            }
        }
    }

    fn client_output(&mut self, index: usize, output: Output) {
        let life = self.servers[index].life;
        match output {
            Output::Send { conn, bytes } => {
                if let Some(conn) = self.conn_of(index, conn) {
                    self.look_at_send(index, conn);
                    let sent_at = self.now;
                    self.send_to_client(conn, FromServer::Bytes { bytes, sent_at });
                }
            }
            Output::Close { conn } => {
                if let Some(number) = self.conn_of(index, conn) {
                    if let Some(live) = &mut self.servers[index].live {
                        live.conns.remove(&conn);
                    }
                    self.send_to_client(number, FromServer::Closed);
                }
            }
            Output::Pause { conn } => self.set_paused(index, conn, true),
            Output::Resume { conn } => self.set_paused(index, conn, false),
            Output::Backpressure { conn } => {
                let input = PeerInput::Client(Input::Drained { conn });
                let at = self.now + 50;
                self.schedule(at, Event::Input { server: index, life, input });
            }
            Output::Append { .. }
            | Output::CheckTicket(_)
            | Output::RollLog
            | Output::Snapshot { .. }
            | Output::Quorum(_) => self.fail("Surface", format!("a peer said {output:?}")),
        }
    }
}
