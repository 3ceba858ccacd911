//! Servers without clients: roles, databases, disks with unsynced tails, links that keep order. Each
//! step is chosen by the caller; every invariant is checked at each step.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use proto::quorum::{PacketType, QuorumPacket};

use super::disk::Disk;
use crate::ids::{Epoch, LinkId, Now, ServerId, Zxid};
use crate::quorum::View;
use crate::store::orders::DiskOrder;
use crate::tree::Database;
use crate::zab::testing::{record_by, replay};
use crate::zab::{Effect, Leader, Learner, Settings, Start, learner};

pub(super) type History = Vec<(i64, Bytes)>;

#[derive(Debug)]
pub(super) enum Role {
    Idle,
    Leading(Box<Leader>),
    Learning(Box<Learner>),
}

#[derive(Debug)]
pub(super) struct Node {
    pub id: i64,
    pub role: Role,
    pub db: Database,
    /// what is in the database
    pub history: History,
    /// how many transactions the database's committed log holds
    kept: usize,
    pub disk: Disk,
    pub serving: bool,
    /// appended, not committed
    pub proposals: VecDeque<(i64, Bytes)>,
    pub abandoned: Option<String>,
    pub answered: Vec<Effect>,
}

impl Node {
    pub(super) fn zxids(&self) -> Vec<i64> {
        self.history.iter().map(|&(z, _)| z).collect()
    }

    pub(super) fn apply(&mut self, zxid: i64, record: Bytes) {
        assert!(self.db.last_zxid().0 < zxid);
        self.db.apply_logged(&record).unwrap();
        self.db.committed_mut().push(Zxid(zxid), record.clone());
        self.history.push((zxid, record));
    }

    /// A database that was read keeps all of its history until now.
    pub(super) fn install(&mut self, mut db: Database) {
        self.history = db.committed().iter().map(|(z, r)| (z.0, r.clone())).collect();
        db.committed_mut().set_limit(self.kept);
        self.db = db;
    }
}

#[derive(Debug)]
pub(super) enum Wire {
    Packet(QuorumPacket),
    Snapshot(i64, History),
}

#[derive(Debug)]
pub(super) struct Link {
    pub learner: usize,
    pub leader: usize,
    pub up: VecDeque<Wire>,
    pub down: VecDeque<Wire>,
}

pub(super) struct World {
    pub nodes: Vec<Node>,
    pub view: View,
    pub settings: Settings,
    pub now: Now,
    pub links: BTreeMap<LinkId, Link>,
    pub next_link: u64,
    /// what a quorum has logged, by the leaders' commits
    pub committed: History,
    /// the last epoch that has a leader
    pub established: i64,
    /// kinds of all packets to learners and from them, in order of delivery
    pub trace: Vec<(i64, i64, PacketType, i64)>,
    author: i64,
    pub masters_left: usize,
    /// the last byte of a snapshot is not written at once
    pub slow_snapshots: bool,
}

impl World {
    pub(super) fn new(view: View) -> Self {
        let settings =
            Settings { tick_time_ms: 100, failure_detection_ms: 2000, ..Settings::DEFAULT };
        let node = |server: &crate::config::QuorumServer| Node {
            id: server.id,
            role: Role::Idle,
            db: replay([], usize::MAX),
            history: Vec::new(),
            kept: usize::MAX,
            disk: Disk::default(),
            serving: false,
            proposals: VecDeque::new(),
            abandoned: None,
            answered: Vec::new(),
        };
        let nodes = view.config().servers.iter().map(node).collect();
        Self {
            nodes,
            view,
            settings,
            now: Now::default(),
            links: BTreeMap::new(),
            next_link: 0,
            committed: Vec::new(),
            established: 0,
            trace: Vec::new(),
            author: 0,
            masters_left: 0,
            slow_snapshots: false,
        }
    }

    pub(super) fn at(&self, id: i64) -> usize {
        self.nodes.iter().position(|node| node.id == id).unwrap()
    }

    pub(super) fn node(&self, id: i64) -> &Node {
        &self.nodes[self.at(id)]
    }

    /// Gives an idle server this history, on disk too.
    pub(super) fn give(&mut self, id: i64, epoch: i64, history: &[(i64, Bytes)]) {
        let at = self.at(id);
        let node = &mut self.nodes[at];
        node.disk.log = history.to_vec();
        node.disk.synced = history.len();
        node.disk.accepted = epoch;
        node.disk.current = epoch;
        node.install(replay(history.iter().cloned(), usize::MAX));
    }

    /// Lets a server's database forget all but the last transactions, so that it must read its log.
    pub(super) fn forget(&mut self, id: i64, kept: usize) {
        let at = self.at(id);
        let node = &mut self.nodes[at];
        node.kept = kept;
        node.db.committed_mut().set_limit(kept);
    }

    fn start(&self, at: usize) -> Start {
        let node = &self.nodes[at];
        Start {
            me: ServerId(node.id),
            active: self.view.clone(),
            last_seen: self.view.clone(),
            accepted_epoch: Epoch(node.disk.accepted),
            current_epoch: Epoch(node.disk.current),
            last_zxid: node.db.last_zxid(),
            oracle: None,
            connects_us: 0,
            takeover_timeout_us: u64::MAX,
        }
    }

    pub(super) fn lead(&mut self, id: i64) {
        let at = self.at(id);
        let mut out = Vec::new();
        let mut leader = Leader::new(self.settings, self.start(at), self.now);
        leader.on_listening(self.now, &mut out);
        self.nodes[at].abandoned = None;
        self.nodes[at].role = Role::Leading(Box::new(leader));
        self.carry_out(at, out);
    }

    pub(super) fn follow(&mut self, id: i64, leader: i64) {
        let at = self.at(id);
        let mut out = Vec::new();
        let first = LinkId(self.next_link);
        self.next_link += learner::LINKS;
        let start = self.start(at);
        let leader = ServerId(leader);
        let masters = self.masters(start.me, leader);
        let learner =
            Learner::new(self.settings, start, leader, masters, first, self.now, &mut out);
        self.nodes[at].abandoned = None;
        self.nodes[at].role = Role::Learning(Box::new(learner));
        self.carry_out(at, out);
    }

    /// Servers that an observer may connect to when followers serve observers.
    fn masters(&self, id: ServerId, leader: ServerId) -> Vec<ServerId> {
        if !self.settings.observer_masters || !self.view.is_observer(id) {
            return Vec::new();
        }
        let voters = self.view.voters().iter().copied();
        let mut masters: Vec<ServerId> = voters.filter(|&id| id != leader).collect();
        let first = self.masters_left % masters.len();
        masters.rotate_left(first);
        masters
    }

    /// Server 1 leads, the others follow, until nothing is left to do.
    pub(super) fn establish(&mut self) {
        self.lead(1);
        let others: Vec<i64> = self.nodes[1..].iter().map(|node| node.id).collect();
        for id in others {
            self.follow(id, 1);
        }
        self.settle();
    }

    /// A leader's client writes.
    pub(super) fn write(&mut self, id: i64) -> i64 {
        let at = self.at(id);
        let node = &mut self.nodes[at];
        let Role::Leading(leader) = &mut node.role else {
            panic!("server {id} does not lead");
        };
        let base = node.db.last_zxid().0;
        let last = node.proposals.back().map_or(base, |&(z, _)| z);
        let zxid = last.max(leader.epoch().zxid(0).0) + 1;
        self.author += 1;
        let record = record_by(zxid, self.author);
        node.proposals.push_back((zxid, record.clone()));
        node.disk.orders.push_back(DiskOrder::Append { zxid: Zxid(zxid), record: record.clone() });
        let mut out = Vec::new();
        leader.on_txn_appended(Zxid(zxid), record, None, self.now, &mut out);
        self.carry_out(at, out);
        zxid
    }

    // -- steps

    pub(super) fn settle(&mut self) {
        while self.deliver_any() || self.disk_any() {}
    }

    fn deliver_any(&mut self) -> bool {
        let links: Vec<LinkId> = self.links.keys().copied().collect();
        links.into_iter().any(|link| self.deliver(link, true) || self.deliver(link, false))
    }

    fn disk_any(&mut self) -> bool {
        (0..self.nodes.len()).any(|at| self.disk_step(at))
    }

    pub(super) fn links(&self) -> Vec<LinkId> {
        self.links.keys().copied().collect()
    }

    pub(super) fn link_of(&self, id: i64) -> Option<LinkId> {
        let at = self.at(id);
        let mut links = self.links.iter();
        links.find(|(_, l)| l.learner == at).map(|(&link, _)| link)
    }

    /// The leader's end of a link.
    pub(super) fn served_by(&self, link: LinkId) -> i64 {
        self.nodes[self.links[&link].leader].id
    }

    pub(super) fn deliver(&mut self, link: LinkId, up: bool) -> bool {
        let Some(l) = self.links.get_mut(&link) else {
            return false;
        };
        let queue = if up { &mut l.up } else { &mut l.down };
        let Some(wire) = queue.pop_front() else {
            return false;
        };
        let at = if up { l.leader } else { l.learner };
        let other = if up { l.learner } else { l.leader };
        let mut out = Vec::new();
        let ids = (self.nodes[other].id, self.nodes[at].id);
        let node = &mut self.nodes[at];
        match (&mut node.role, wire) {
            (Role::Leading(leader), Wire::Packet(packet)) => {
                self.trace.push((ids.0, ids.1, packet.kind, packet.zxid));
                leader.on_packet(link, packet, &node.db, self.now, &mut out);
            }
            (Role::Learning(learner), Wire::Packet(packet)) => {
                self.trace.push((ids.0, ids.1, packet.kind, packet.zxid));
                learner.on_packet(link, packet, &node.db, self.now, &mut out);
            }
            (Role::Learning(learner), Wire::Snapshot(zxid, history)) => {
                let mut db = replay(history, usize::MAX);
                if zxid > db.last_zxid().0 {
                    let kept = std::mem::take(db.committed_mut());
                    db.finish_load(Zxid(zxid));
                    *db.committed_mut() = kept;
                }
                learner.on_snapshot(link, Box::new(db), self.now, &mut out);
            }
            _ => {}
        }
        self.carry_out(at, out);
        true
    }

    /// A packet that the other end did not send.
    pub(super) fn forge(&mut self, link: LinkId, up: bool, packet: QuorumPacket) {
        let l = &self.links[&link];
        let at = if up { l.leader } else { l.learner };
        let mut out = Vec::new();
        let node = &mut self.nodes[at];
        match &mut node.role {
            Role::Leading(leader) => leader.on_packet(link, packet, &node.db, self.now, &mut out),
            Role::Learning(learner) => {
                learner.on_packet(link, packet, &node.db, self.now, &mut out)
            }
            Role::Idle => {}
        }
    }

    pub(super) fn disk_step(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        let Some(order) = node.disk.orders.pop_front() else {
            return false;
        };
        let done = node.disk.carry_out(order);
        let Some(done) = done else { return true };
        let mut out = Vec::new();
        match &mut node.role {
            Role::Leading(leader) => {
                leader.on_disk_done(done, &node.db, self.now, &mut out);
            }
            Role::Learning(learner) => learner.on_disk_done(done, &node.db, self.now, &mut out),
            Role::Idle => {}
        }
        self.carry_out(at, out);
        true
    }

    pub(super) fn pass(&mut self, ms: u64) {
        self.now =
            Now { mono_us: self.now.mono_us + ms * 1000, wall_ms: self.now.wall_ms + ms as i64 };
        for at in 0..self.nodes.len() {
            let mut out = Vec::new();
            match &mut self.nodes[at].role {
                Role::Leading(leader) => leader.tick(self.now, &mut out),
                Role::Learning(learner) => learner.tick(self.now, &mut out),
                Role::Idle => {}
            }
            self.carry_out(at, out);
        }
    }

    /// A link breaks; both ends are notified.
    pub(super) fn cut(&mut self, link: LinkId) {
        let Some(l) = self.links.remove(&link) else {
            return;
        };
        for at in [l.learner, l.leader] {
            let mut out = Vec::new();
            match &mut self.nodes[at].role {
                Role::Leading(leader) => leader.on_link_closed(link, "cut", &mut out),
                Role::Learning(learner) => learner.on_link_closed(link, "cut", self.now, &mut out),
                Role::Idle => {}
            }
            self.carry_out(at, out);
        }
    }

    /// Cuts the power, which loses `lost` of the unsynced entries.
    pub(super) fn crash(&mut self, id: i64, lost: usize) {
        let at = self.at(id);
        let node = &mut self.nodes[at];
        node.role = Role::Idle;
        node.serving = false;
        node.proposals.clear();
        let disk = &mut node.disk;
        disk.orders.clear();
        disk.images.clear();
        let kept = disk.log.len().saturating_sub(lost).max(disk.synced);
        disk.log.truncate(kept);
        disk.synced = kept;
        let db = replay(disk.history(), usize::MAX);
        node.install(db);
        self.cut_all(at);
    }

    fn cut_all(&mut self, at: usize) {
        let of = |l: &Link| l.learner == at || l.leader == at;
        let links = self.links.iter().filter(|(_, l)| of(l));
        for link in links.map(|(&link, _)| link).collect::<Vec<_>>() {
            self.cut(link);
        }
    }

    /// Java: `QuorumPeer` goes looking. The disk finishes what it was asked to do.
    pub(super) fn retire(&mut self, at: usize, reason: String) {
        let node = &mut self.nodes[at];
        let reload = match std::mem::replace(&mut node.role, Role::Idle) {
            Role::Learning(learner) => learner.needs_reload(),
            _ => false,
        };
        node.abandoned = Some(reason);
        node.serving = false;
        while self.disk_step(at) {}
        let node = &mut self.nodes[at];
        let unapplied = std::mem::take(&mut node.proposals);
        if reload {
            node.install(replay(node.disk.history(), usize::MAX));
        } else {
            for (zxid, record) in unapplied {
                node.apply(zxid, record);
            }
        }
        let (memory, disk) = (&node.history, node.disk.history());
        assert_eq!(memory, &disk, "server {}: memory is replay", node.id);
        self.cut_all(at);
    }
}
