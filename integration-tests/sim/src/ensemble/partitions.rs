//! Partial partitions, in which servers lose their peers and keep their clients, and lost packets.

use harness::rng::Rng;

use super::faults::{Fault, Kind, Planned};
use super::plan::{MS, Plan, SECOND};
use super::world::World;

/// Linux sends a lost segment again after this time, and doubles it with each further loss.
pub(super) const SEGMENT_RTO: u64 = 200 * MS;
/// Linux sends the first segment of a connection again after this time.
pub(super) const SYN_RTO: u64 = SECOND;
/// More losses in a row would outlast the faults of a run.
const MAX_RETRANSMISSIONS: u32 = 5;

/// `tickTime` and `syncLimit`: those of `conf/cluster`, of Apache's sample, and short ones.
const TIMINGS: &[(u64, u64)] = &[(500, 20), (500, 20), (2000, 5), (2000, 5), (500, 4)];

const KINDS: &[Kind] = &[
    Kind::LeaderSideCut,
    Kind::LeaderSideCut,
    Kind::LeaderSideCut,
    Kind::LeaderCut,
    Kind::LearnersCut,
    Kind::LearnersCut,
    Kind::PairCut,
    Kind::Partition,
    Kind::PacketLoss,
    Kind::PacketLoss,
    Kind::LeaderPause,
    Kind::Pause,
    Kind::DarkLeader,
    Kind::Kill,
    Kind::LinkLoss,
    Kind::DiskFull,
    Kind::ClientSilent,
];

/// A time in which packets are lost.
#[derive(Debug, Clone, Copy)]
pub(super) struct PacketLoss {
    /// on the cable of this server, or on all
    server: Option<usize>,
    percent: usize,
    until: u64,
}

impl Plan {
    /// Long partitions and pauses under the timing that operators use, with sessions that may be shorter than `syncLimit`.
    pub fn partitioned(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x9a27_1710);
        let mut plan = Self::calm(seed);
        plan.hold_locks(&mut rng);
        plan.voters = *rng.pick(&[3, 3, 5, 5, 4]);
        plan.observers = rng.below(3);
        plan.observer_masters = rng.chance(40);
        plan.local_sessions = rng.chance(10);
        plan.waits_for_room = true;
        if rng.chance(20) {
            plan.session_ticks = 2;
            plan.think_us = 100 * MS;
        }
        if rng.chance(25) {
            plan.without_detection = (0..plan.members()).filter(|_| rng.chance(50)).collect();
        }
        for _ in 0..5 + rng.below(6) {
            let at = 2 * SECOND + rng.next_u64() % (plan.heal_at - 8 * SECOND);
            let fault = Fault {
                kind: *rng.pick(KINDS),
                pick: rng.next_u64(),
                lasts: SECOND + rng.next_u64() % (12 * SECOND),
            };
            plan.faults.push(Planned { at, fault });
        }
        plan.faults.sort_by_key(|planned| planned.at);
        plan
    }

    /// Chooses a usual timing, and clients of which most hold a lock or read.
    pub(super) fn hold_locks(&mut self, rng: &mut Rng) {
        (self.tick_time_ms, self.sync_limit) = *rng.pick(TIMINGS);
        self.session_ticks = *rng.pick(&[4000, 6000, 10_000]) / self.tick_time_ms;
        (self.clients, self.holders, self.readers) = (1, 4, 2);
        self.think_us = 200 * MS;
    }
}

impl World {
    /// Cuts the leader off from a quorum. It keeps its clients, and as many learners as `rng` chooses.
    pub(super) fn cut_leader_side(&mut self, rng: &mut Rng, until: u64) {
        let Some(leader) = self.leader() else {
            return;
        };
        let side = self.minority_with(leader, None, rng);
        if side.iter().filter(|&&is_in| is_in).count() > 1 {
            self.coverage.happened("leader cut off with learners");
        }
        self.cut_side(&side, rng, until);
    }

    /// Cuts learners off from the leader and its quorum. They keep their clients.
    pub(super) fn cut_learners(&mut self, rng: &mut Rng, until: u64) {
        let (n, leader) = (self.servers.len(), self.leader());
        let first = (leader.unwrap_or(0) + 1 + rng.below(n.max(2) - 1)) % n;
        let side = self.minority_with(first, leader, rng);
        self.cut_side(&side, rng, until);
    }

    /// Cuts the leader off from one other server. Both reach all others.
    pub(super) fn cut_pair(&mut self, rng: &mut Rng, until: u64) {
        let n = self.servers.len();
        let leader = self.leader().unwrap_or(0);
        let other = (leader + 1 + rng.below(n.max(2) - 1)) % n;
        let pairs = [(leader, other), (other, leader)];
        self.block(|from, to| pairs.contains(&(from, to)), until);
    }

    /// Chooses `first` and other servers, without which the rest is a quorum.
    fn minority_with(&self, first: usize, without: Option<usize>, rng: &mut Rng) -> Vec<bool> {
        let n = self.servers.len();
        let mut side = vec![false; n];
        side[first] = true;
        let start = rng.below(n);
        for index in (0..n).map(|step| (start + step) % n) {
            let rest = (0..n).filter(|&other| other != index && !side[other]);
            if Some(index) != without && self.is_quorum(rest) && rng.chance(70) {
                side[index] = true;
            }
        }
        side
    }

    fn cut_side(&mut self, side: &[bool], rng: &mut Rng, until: u64) {
        let both = (true, true);
        let (outgoing, incoming) = *rng.pick(&[both, both, both, (true, false), (false, true)]);
        let is_cut = |from: usize, to: usize| {
            side[from] != side[to] && if side[from] { outgoing } else { incoming }
        };
        self.block(is_cut, until);
    }

    pub(super) fn lose_packets(&mut self, rng: &mut Rng, until: u64) {
        let one = rng.below(self.servers.len());
        self.packet_loss = Some(PacketLoss {
            server: *rng.pick(&[None, self.leader(), Some(one)]),
            percent: *rng.pick(&[2, 10, 10, 30]),
            until,
        });
    }

    /// Time that TCP needs to send the lost copies of a segment again, between these servers or to a client of the one.
    pub(super) fn retransmission_delay(&mut self, servers: &[usize], rto: u64) -> u64 {
        let applies = |loss: &PacketLoss| {
            self.now < loss.until && loss.server.is_none_or(|lossy| servers.contains(&lossy))
        };
        let Some(loss) = self.packet_loss.filter(applies) else {
            return 0;
        };
        let mut losses = 0;
        while losses < MAX_RETRANSMISSIONS && self.rng.chance(loss.percent) {
            losses += 1;
        }
        if losses > 1 {
            self.coverage.happened("retransmission lost");
        }
        rto * ((1 << losses) - 1)
    }
}
