//! Ensembles of which a quorum is healthy at any time: one thing goes wrong after the other, and those that can talk have to
//! serve soon. The settings are the usual ones, and clients are few, so that a run costs little.

use std::collections::BTreeSet;

use harness::rng::Rng;
use zk_service::ids::ServerId;
use zk_service::peer::PeerInput;
use zk_service::peer::io::PROBE_TIMEOUT_MS;

use super::faults::{Fault, Kind, Planned};
use super::net::Message;
use super::partitions::SEGMENT_RTO;
use super::plan::{MS, Plan, SECOND};
use super::server::{id_of, index_of};
use super::world::{Event, World};

/// A quorum that can talk serves within this time.
pub const SERVES_WITHIN: u64 = 3 * SECOND;
pub const SERVES_SOON: &str = "ServesSoon";

const LOOKS_EVERY: u64 = 100 * MS;
/// Timeout of an unanswered connection attempt.
const UNANSWERED_DIAL: u64 = 5 * SECOND;

/// Faults that leave a quorum healthy.
const KINDS: &[Kind] = &[
    Kind::DarkLeader,
    Kind::DarkLeader,
    Kind::PowerCut,
    Kind::Kill,
    Kind::RestartAfterLeader,
    Kind::PortClosed,
    Kind::PortClosed,
    Kind::HungDisk,
    Kind::LinkLoss,
    Kind::ShortPause,
];

/// Result of a connection to a server's quorum port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Dial {
    /// a wrong number, or a name that cannot be looked up
    Fails,
    /// a firewall drops the packets
    Unanswered,
    /// a proxy accepts it and then finds no listener
    Ends,
    /// looking up the name takes its time
    Slow(u64),
}

/// A server whose quorum port the others do not reach as they should.
#[derive(Debug, Clone, Copy)]
pub struct ClosedPort {
    pub server: usize,
    /// for this one alone, or for all
    pub only_for: Option<usize>,
    pub dial: Dial,
    pub until: u64,
}

impl Plan {
    pub fn healthy_quorum(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x11fe_0001);
        let mut plan = Self::calm(seed);
        plan.liveness = true;
        plan.voters = *rng.pick(&[3, 3, 3, 5]);
        plan.tick_time_ms = 2000;
        plan.sync_limit = 5;
        plan.clients = 1 + rng.below(2);
        plan.holders = 1;
        plan.has_single_faults = true;
        plan.think_us = 300 * MS;
        plan.proxies = rng.chance(30);
        let mut at = 4 * SECOND;
        while at < plan.heal_at - 10 * SECOND {
            let kind = *rng.pick(KINDS);
            let lasts = match kind {
                Kind::ShortPause => 200 * MS + rng.next_u64() % (1500 * MS),
                _ => 4 * SECOND + rng.next_u64() % (4 * SECOND),
            };
            let pick = rng.next_u64();
            let fault = Fault { kind, pick, lasts };
            plan.faults.push(Planned { at, fault });
            at += lasts + 4 * SECOND + rng.next_u64() % SECOND;
        }
        plan
    }
}

impl World {
    /// One of the faults that leave a quorum healthy begins.
    pub(super) fn inject_one_of_few(&mut self, fault: Fault) {
        let mut rng = Rng::new(fault.pick);
        let until = self.now + fault.lasts;
        let voters = self.plan.voters;
        let leader = self.leader().unwrap_or(voters - 1);
        let other = (leader + 1 + rng.below(voters - 1)) % voters;
        match fault.kind {
            Kind::DarkLeader => {
                self.go_dark(leader);
                self.schedule(until, Event::Start { server: leader });
            }
            Kind::RestartAfterLeader => {
                self.kill(leader);
                self.schedule(until, Event::Start { server: leader });
                let at = self.now + rng.next_u64() % (40 * MS);
                self.schedule(at, Event::Restart { server: other });
            }
            Kind::PortClosed => {
                let slow = Dial::Slow(100 * MS + rng.next_u64() % (900 * MS));
                let dial = *rng.pick(&[Dial::Fails, Dial::Unanswered, Dial::Ends, slow]);
                let server = if rng.chance(50) { voters - 1 } else { rng.below(voters) };
                let only_for =
                    rng.chance(30).then(|| (server + 1 + rng.below(voters - 1)) % voters);
                self.closed_port = Some(ClosedPort { server, only_for, dial, until });
                if rng.chance(50) && server != leader {
                    self.kill(leader);
                    self.schedule(until, Event::Start { server: leader });
                } else {
                    self.break_all_links();
                }
            }
            Kind::HungDisk => {
                let server = if rng.chance(70) { voters - 1 } else { other };
                let from = self.now + rng.next_u64() % (8 * MS);
                self.servers[server].hangs = (from, until);
                self.break_all_links();
            }
            _ => self.pause(rng.below(voters), until),
        }
    }

    /// Cuts a machine's power without notifying its peers.
    fn go_dark(&mut self, index: usize) {
        self.down(index, false);
        let server = &mut self.servers[index];
        server.disk.cut_power();
        server.keeps_files = false;
        server.is_dark = true;
    }

    fn break_all_links(&mut self) {
        let numbers: Vec<u64> = self.links.keys().copied().collect();
        for number in numbers {
            self.transmit(number, 0, Message::Closed);
            self.transmit(number, 1, Message::Closed);
        }
    }

    /// Result of a dial from one server to another.
    pub(super) fn dial_from(&self, from: usize, to: usize) -> Option<Dial> {
        let port = self.closed_port.filter(|port| port.until > self.now)?;
        let concerns = port.server == to && port.only_for.is_none_or(|only| only == from);
        concerns.then_some(port.dial)
    }

    /// A server asks whether the machine of another one is there.
    pub(super) fn probe(&mut self, from: usize, to: ServerId) {
        let to = index_of(to);
        if to >= self.servers.len() {
            return;
        }
        let (server, life) = (from, self.servers[from].life);
        let at = self.now + PROBE_TIMEOUT_MS * MS;
        if !self.answers(from, to) {
            return self.schedule(at, Event::Unanswered { server, life, to });
        }
        let acknowledged_at = self.now + self.retransmission_delay(&[from, to], SEGMENT_RTO);
        if acknowledged_at > at {
            for (at, gone) in [(at, true), (acknowledged_at, false)] {
                let input = PeerInput::OutOfReach { server: id_of(to), gone };
                self.schedule(at, Event::Input { server, life, input });
            }
        }
    }

    fn answers(&self, from: usize, to: usize) -> bool {
        !self.servers[to].is_dark && !self.is_blocked(from, to) && !self.is_blocked(to, from)
    }

    pub(super) fn unanswered(&mut self, from: usize, life: u64, to: usize) {
        if !self.answers(from, to) {
            let input = PeerInput::OutOfReach { server: id_of(to), gone: true };
            self.input(from, life, input);
        }
    }

    /// Whether those that can talk serve, or have not had the time.
    pub(super) fn look_at_service(&mut self) {
        if self.is_served() || !self.could_serve() {
            self.served_at = self.now;
        }
        let since = self.served_at;
        let result = match self.now > since + SERVES_WITHIN {
            true => Err(format!("a quorum can talk, and nobody serves since {since} us")),
            false => Ok(()),
        };
        self.judge([(SERVES_SOON, result)]);
        self.schedule(self.now + LOOKS_EVERY, Event::LookAtService);
    }

    fn is_healthy(&self, index: usize) -> bool {
        let server = &self.servers[index];
        let hangs = server.hangs.0 <= self.now && self.now < server.hangs.1;
        server.live.is_some() && self.now >= server.paused_until && !hangs
    }

    /// A quorum of healthy servers follows a leader.
    fn is_served(&self) -> bool {
        let Some(leader) = self.leader().filter(|&l| self.now >= self.servers[l].paused_until)
        else {
            return false;
        };
        let epoch = self.servers[leader].epoch();
        let follows = |index: &usize| {
            let server = &self.servers[*index];
            self.is_healthy(*index) && server.serves() && server.epoch() == epoch
        };
        self.is_quorum((0..self.plan.voters).filter(follows))
    }

    /// A server that has all that others have is reached by a healthy quorum.
    fn could_serve(&self) -> bool {
        let healthy: Vec<usize> = (0..self.plan.voters).filter(|&i| self.is_healthy(i)).collect();
        let history = |index: usize| {
            let status = self.servers[index].status();
            status.map(|status| (status.current_epoch, status.last_appended))
        };
        let running = (0..self.plan.voters).filter(|&i| self.servers[i].live.is_some());
        let longest = running.filter_map(history).max();
        let reaches = |from: usize, to: usize| {
            let dial = self.dial_from(from, to);
            from == to || dial.is_none_or(|dial| matches!(dial, Dial::Slow(_)))
        };
        healthy.iter().any(|&leader| {
            let followers = healthy.iter().copied().filter(|&from| reaches(from, leader));
            history(leader) == longest && self.is_quorum(followers)
        })
    }

    pub(super) fn is_quorum(&self, servers: impl Iterator<Item = usize>) -> bool {
        let ids: BTreeSet<ServerId> = servers.map(id_of).collect();
        self.facts.active().is_quorum(&ids)
    }

    /// Time until a dial fails, and the reason.
    pub(super) fn failed_dial(&self, from: usize, to: usize) -> Option<(u64, &'static str)> {
        if self.servers[to].is_dark {
            return Some((UNANSWERED_DIAL, "connect timed out"));
        }
        if self.is_blocked(from, to) || self.is_blocked(to, from) {
            return Some((2 * SECOND, "connect timed out"));
        }
        match self.dial_from(from, to)? {
            Dial::Fails => Some((MS, "the name cannot be looked up")),
            Dial::Unanswered => Some((UNANSWERED_DIAL, "connect timed out")),
            Dial::Ends | Dial::Slow(_) => None,
        }
    }
}
