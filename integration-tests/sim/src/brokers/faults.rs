//! Faults of brokers: processes that die, stop, stand still or lose power, networks that part or lose packets, disks that fill.

use super::broker::Node;
use super::clients::Client;
use super::net::{CLIENTS, Place, ZOOKEEPER};
use super::packets::Loss;
use super::plan::{MS, SECOND};
use super::world::{Event, World};
use super::zookeeper::TICK;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// `kill -9`: files keep what was written
    Kill,
    /// the same for the broker that is the controller
    KillController,
    /// the next leader dies a moment after its election
    KillNextLeader,
    /// files keep what was synced, and some of the rest
    PowerCut,
    /// all machines at the same time, where everything written is synced: no replication survives more
    Blackout,
    /// SIGSTOP, SIGCONT
    Pause,
    /// the controller stands still, and believes afterwards that it still is one
    PauseController,
    /// the controller dies, and what it has sent to a broker comes after its time
    MuteController,
    /// a clean stop, as for an update
    Stop,
    /// a broker keeps its clients, and loses its peers and ZooKeeper
    CutOff,
    /// a broker keeps its clients and ZooKeeper, and loses its peers
    CutFromPeers,
    /// a broker keeps ZooKeeper, and loses its clients and its peers
    KeepsZooKeeper,
    /// a broker loses all three, and its process lives
    Unplug,
    /// one direction between a broker and another machine is blocked
    OneWay,
    /// a broker loses ZooKeeper alone, for less than a session
    CutFromZooKeeper,
    /// the same for more than a session
    LoseSession,
    /// a firewall rejects the connections of one peer or of all to a broker, and perhaps the broker's to them
    Reject,
    /// the packets of one machine or of all are lost, 10 or 30 of 100
    PacketLoss,
    /// another program fills a broker's disk
    FillDisk,
    /// all connections of a broker break
    Reset,
    /// messages take a hundred times as long
    SlowNet,
    /// leaders go back to where they belong
    Balance,
    /// an operator moves a replica
    Reassign,
    /// two brokers restart with each other's address
    SwapAddresses,
}

impl Kind {
    /// The kinds that random plans draw from. A further one would change the plan of each recorded seed.
    pub const ALL: &'static [Self] = &[
        Self::Kill,
        Self::KillController,
        Self::KillNextLeader,
        Self::PowerCut,
        Self::Blackout,
        Self::Pause,
        Self::PauseController,
        Self::MuteController,
        Self::Stop,
        Self::CutOff,
        Self::CutFromPeers,
        Self::KeepsZooKeeper,
        Self::Unplug,
        Self::OneWay,
        Self::CutFromZooKeeper,
        Self::LoseSession,
        Self::Reject,
        Self::PacketLoss,
        Self::FillDisk,
        Self::Reset,
        Self::SlowNet,
        Self::Balance,
        Self::Reassign,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "process killed",
            Self::KillController => "controller killed",
            Self::KillNextLeader => "new leader killed",
            Self::PowerCut => "power cut",
            Self::Blackout => "power cut everywhere",
            Self::Pause => "process paused",
            Self::PauseController => "controller paused",
            Self::MuteController => "controller heard after its death",
            Self::Stop => "clean stop",
            Self::CutOff => "broker cut off",
            Self::CutFromPeers => "broker cut off from its peers",
            Self::KeepsZooKeeper => "broker cut off from all but ZooKeeper",
            Self::Unplug => "cable pulled",
            Self::LoseSession => "ZooKeeper out of reach for a session",
            Self::Reject => "firewall rejects",
            Self::PacketLoss => "packets lost",
            Self::FillDisk => "disk full",
            Self::OneWay => "one way cut",
            Self::CutFromZooKeeper => "ZooKeeper out of reach",
            Self::Reset => "connections reset",
            Self::SlowNet => "slow network",
            Self::Balance => "leaders balanced",
            Self::Reassign => "replica moved",
            Self::SwapAddresses => "addresses swapped",
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Fault {
    pub kind: Kind,
    /// which broker, among other choices
    pub pick: u64,
    pub lasts: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct Planned {
    pub at: u64,
    pub fault: Fault,
}

impl World {
    /// Ends all cuts, and pauses the controller for less than its lease.
    pub(super) fn return_before_controller(&mut self) {
        let pause = Fault { kind: Kind::PauseController, pick: 0, lasts: 400 * MS };
        self.schedule(self.now, Event::Fault(pause));
        self.cuts.heal();
        self.schedule(self.now, Event::Unblock);
    }

    pub(super) fn inject(&mut self, fault: Fault) {
        let Fault { kind, pick, lasts } = fault;
        let count = self.nodes.len() as u64;
        let controller = self.controller().unwrap_or((pick % count) as usize);
        let node = match kind {
            Kind::KillController | Kind::PauseController | Kind::MuteController => controller,
            _ => (pick % count) as usize,
        };
        let is_up = self.nodes[node].process.is_some();
        let over = self.now + lasts;
        let peers: Vec<Place> = (0..self.nodes.len()).filter(|at| *at != node).collect();
        let session = self.plan.session_timeout_ms() * MS;
        let was_whole = self.is_whole();
        self.disturbed_at = self.now;
        match kind {
            Kind::Kill | Kind::KillController => {
                if !is_up {
                    return;
                }
                self.kill(node);
                // a restart at once, or after a while
                let back = if pick >> 40 & 1 == 0 { 50 * MS } else { lasts };
                self.schedule(self.now + back, Event::Start { node });
            }
            // it counts when it comes to that
            Kind::KillNextLeader => {
                self.next_leader_dies = Some(pick % (200 * MS));
                return;
            }
            Kind::PowerCut => {
                if !is_up || !self.may_lose_power() {
                    return;
                }
                self.cut_power(node);
                self.schedule(over, Event::Start { node });
            }
            Kind::Blackout => {
                if !self.plan.flushes {
                    return;
                }
                for node in 0..self.nodes.len() {
                    // A broker that is down has its next start already.
                    let is_up = self.nodes[node].process.is_some();
                    if is_up || self.plan.syncs_first() {
                        self.cut_power(node);
                    }
                    if is_up {
                        let later = (pick >> (8 * node)) % (2 * SECOND);
                        self.schedule(over + later, Event::Start { node });
                    }
                }
            }
            Kind::Pause | Kind::PauseController => {
                if !is_up {
                    return;
                }
                self.nodes[node].paused_until = over;
                self.schedule(over, Event::Resume { node });
            }
            Kind::MuteController => {
                let life = self.nodes[node].lives;
                let others = [(node + 1) % self.nodes.len(), (node + 2) % self.nodes.len()];
                let [listens, dies] = match pick >> 40 & 1 {
                    0 => others,
                    _ => [others[1], others[0]],
                };
                if !is_up || self.nodes[dies].process.is_none() {
                    return;
                }
                self.block(vec![(node, listens)], over + 3 * SECOND);
                // that is what it has to tell
                self.kill(dies);
                self.schedule(over + SECOND, Event::Start { node: dies });
                self.schedule(self.now + SECOND, Event::Doom { node, life });
            }
            Kind::Stop => {
                if !is_up {
                    return;
                }
                self.begin_stop(node);
            }
            Kind::CutOff => self.separate(node, &[&peers[..], &[ZOOKEEPER]].concat(), over),
            Kind::CutFromPeers => self.separate(node, &peers, over),
            Kind::KeepsZooKeeper => self.separate(node, &[&peers[..], &[CLIENTS]].concat(), over),
            Kind::Unplug => {
                self.separate(node, &[&peers[..], &[ZOOKEEPER, CLIENTS]].concat(), over);
            }
            Kind::OneWay => {
                let others: Vec<Place> = self.places().filter(|other| *other != node).collect();
                let other = others[(pick >> 20) as usize % others.len()];
                self.block(vec![(node, other)], over);
            }
            // the last ping may be a third of a session old
            Kind::CutFromZooKeeper => {
                self.separate(node, &[ZOOKEEPER], self.now + lasts.min(session * 3 / 5));
            }
            Kind::LoseSession => self.separate(node, &[ZOOKEEPER], over + session + TICK),
            Kind::Reject => {
                let rejected = match pick >> 40 & 1 {
                    0 => &peers[..],
                    _ => &peers[(pick >> 20) as usize % peers.len()..][..1],
                };
                for peer in rejected {
                    self.reject(*peer, node, over);
                    if pick >> 41 & 1 == 0 {
                        self.reject(node, *peer, over);
                    }
                }
            }
            Kind::PacketLoss => {
                self.loss = Loss {
                    place: (pick >> 40 & 1 == 0).then_some(node),
                    percent: if pick >> 41 & 1 == 0 { 10 } else { 30 },
                    until: over + 2 * SECOND,
                };
            }
            Kind::FillDisk => self.fill_disk(node, over, was_whole),
            Kind::Reset => self.reset_where(|conn| conn.end(false) == node || conn.server == node),
            Kind::SlowNet => {
                self.slowness = 100;
                self.schedule(self.now + lasts.min(2 * SECOND), Event::NetFast);
            }
            Kind::Balance => self.balance(),
            // moving the only replica would replace a live leader without a handover request
            Kind::Reassign if self.plan.replicas < 3 => return,
            Kind::Reassign => self.operate(pick),
            Kind::SwapAddresses => self.swap_addresses(node, pick, over),
        }
        self.coverage.fault(kind.name());
    }

    /// Blocks both directions between a broker and each of `others`.
    fn separate(&mut self, node: usize, others: &[Place], until: u64) {
        let ways = others.iter().flat_map(|at| [(node, *at), (*at, node)]);
        self.block(ways.collect(), until);
    }

    /// Applies a planned `KillNextLeader` to a broker that begins to lead.
    pub(super) fn doom(&mut self, node: usize) {
        let (now, life) = (self.now, self.nodes[node].lives);
        if let Some(after) = self.next_leader_dies.take() {
            self.schedule(now + after, Event::Doom { node, life });
            self.coverage.fault(Kind::KillNextLeader.name());
        }
    }

    pub(super) fn meet_doom(&mut self, node: usize) {
        self.disturbed_at = self.now;
        self.kill(node);
        self.schedule(self.now + 500 * MS, Event::Start { node });
    }

    /// A broker that has lost what was not synced has to get it back before the next one goes: of three replicas one
    /// may fail at a time.
    fn is_one_damaged(&self) -> bool {
        self.nodes.iter().any(|node| !node.damaged.is_empty())
    }

    fn may_lose_power(&self) -> bool {
        let is_here = |node: &Node| node.process.is_some() && node.paused_until <= self.now;
        let all_here = self.cuts.is_whole() && self.nodes.iter().all(is_here);
        let has_room = !self.nodes.iter().any(|node| node.space.is_filled);
        all_here && has_room && !self.is_one_damaged() && self.all_in_sync()
    }

    /// Whether no fault lasts, and the clients have got over the last one.
    fn is_whole(&mut self) -> bool {
        self.firewalls.release(self.now);
        let is_net_whole = self.firewalls.is_whole() && self.slowness == 1;
        let is_quiet =
            self.now >= self.disturbed_at.max(self.loss.until).max(self.swap.until) + 2 * SECOND;
        let serves = |client: &Client| self.now < client.progress_at + SECOND;
        let stays = |node: &Node| node.process.as_ref().is_some_and(|one| !one.is_stopping);
        is_net_whole
            && is_quiet
            && self.may_lose_power()
            && self.controller().is_some()
            && self.nodes.iter().all(stays)
            && self.clients.iter().filter(|one| one.is_producer()).all(serves)
    }
}
