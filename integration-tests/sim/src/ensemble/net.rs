//! The network between servers: links that keep their order and break, election messages of which the
//! newest counts, and times in which nothing gets from one server to another.

use bytes::Bytes;
use harness::rng::Rng;
use proto::quorum::{Notification, PacketType, QuorumPacket};
use zk_service::ids::{LinkId, ServerId};
use zk_service::peer::PeerInput;
use zk_service::peer::io::Port;

use super::liveness::Dial;
use super::observe::HEALS_WITHIN;
use super::partitions::{SEGMENT_RTO, SYN_RTO};
use super::plan::MS;
use super::ports::Stranger;
use super::server::{id_of, index_of};
use super::triggers::Point;
use super::world::{Event, World};
use crate::network::Lane;

/// The longest time that a packet waits behind data on a narrow link: half of the usual `syncLimit`.
const MAX_BACKLOG: u64 = 5000 * MS;

/// Message on a link.
#[derive(Debug, Clone)]
pub enum Message {
    Connected,
    Packet(QuorumPacket),
    Snapshot(Bytes),
    Closed,
}

/// One side of a link.
#[derive(Debug, Clone, Copy)]
pub struct End {
    pub server: usize,
    pub life: u64,
    pub id: LinkId,
    pub incoming: Lane,
    pub open: bool,
}

/// A connection between two servers; the first end has dialled.
#[derive(Debug)]
pub struct Link {
    pub ends: [End; 2],
}

/// Ordered channel between two servers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Way {
    /// to that end of a link
    Link(u64, usize),
    /// votes of one server for another; only the newest counts
    Votes(usize, usize),
}

impl Way {
    pub(super) fn of(event: &Event) -> Option<Self> {
        match event {
            Event::Arrive { link, end, .. } => Some(Self::Link(*link, *end)),
            Event::Note { from, to, .. } => Some(Self::Votes(*from, *to)),
            _ => None,
        }
    }
}

impl World {
    /// Delay of a message: mostly short, now and then not.
    pub(super) fn delay(&mut self) -> u64 {
        let base = 100 + self.rng.next_u64() % 900;
        let slow = if self.rng.chance(1) { self.rng.next_u64() % (80 * MS) } else { 0 };
        (base + slow) * self.slowness
    }

    pub(super) fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.cuts.is_cut(from, to, self.now)
    }

    /// From now on nothing gets through where `cut` says so.
    pub(super) fn block(&mut self, cut: impl Fn(usize, usize) -> bool, until: u64) {
        let leader = self.leader();
        let learns = |id| self.facts.active().is_observer(id);
        for from in 0..self.servers.len() {
            for to in 0..self.servers.len() {
                if from != to && cut(from, to) {
                    if Some(from) == leader && learns(id_of(to)) {
                        self.coverage.happened("observer cut off");
                    }
                    self.cuts.cut(from, to, until);
                }
            }
        }
        self.schedule(until, Event::Unblock);
    }

    /// Releases held messages where the link works again.
    pub(super) fn release(&mut self) {
        for (_, event) in self.cuts.release(self.now) {
            self.handle(event);
        }
    }

    /// Keeps what can't get through, or comes behind such: even for a server that is paused, as what is held
    /// would come to that one behind it.
    pub(super) fn hold(&mut self, way: Way, event: Event) {
        match way {
            Way::Link(..) => self.cuts.hold(way, event),
            Way::Votes(..) => self.cuts.hold_newest(way, event),
        }
    }

    pub(super) fn dial(&mut self, server: usize, link: LinkId, target: ServerId, port: Port) {
        let life = self.servers[server].life;
        let target = index_of(target);
        if target >= self.servers.len() || target == server {
            let reason = "no such server".to_owned();
            let input = PeerInput::Gone { link, reason };
            self.schedule(self.now, Event::Input { server, life, input });
            return;
        }
        let mut at =
            self.now + self.delay() + self.retransmission_delay(&[server, target], SYN_RTO);
        // A healed network loses no further SYN.
        at = at.min(self.now.max(self.plan.heal_at) + HEALS_WITHIN / 2);
        if let Some(Dial::Slow(us)) = self.dial_from(server, target) {
            at += us;
        }
        self.schedule(at, Event::Dialled { server, life, link, target, port });
    }

    /// A dial has got to its target.
    pub(super) fn dialled(
        &mut self,
        server: usize,
        life: u64,
        id: LinkId,
        (target, port): (usize, Port),
    ) {
        if self.servers[server].life != life {
            return;
        }
        let mut stranger = self.stranger_at(target, port);
        let failed = self.failed_dial(server, target);
        let listens = self.servers[target].live.as_ref().is_some_and(|l| l.listens == Some(port));
        let ends = self.dial_from(server, target) == Some(Dial::Ends);
        if ends || self.plan.proxies && !listens {
            let until = self.now;
            let silent = false;
            stranger.get_or_insert(Stranger { until, silent });
        }
        if failed.is_some() || (!listens && stranger.is_none()) {
            let (after, reason) = failed.unwrap_or((MS, "connection refused"));
            let input = PeerInput::Gone { link: id, reason: reason.to_owned() };
            let at = self.now + after;
            return self.schedule(at, Event::Input { server, life, input });
        }
        let number = self.next_link;
        self.next_link += 1;
        let accepted = LinkId(number);
        let end =
            |server, life, id| End { server, life, id, incoming: Lane::default(), open: true };
        let their_life = self.servers[target].life;
        let ends = [end(server, life, id), end(target, their_life, accepted)];
        self.links.insert(number, Link { ends });
        self.servers[server].attach(id, number, 0);
        self.transmit(number, 0, Message::Connected);
        if let Some(stranger) = stranger {
            return self.met(number, stranger);
        }
        self.servers[target].attach(accepted, number, 1);
        if port == Port::Observers {
            self.coverage.happened("observer served by a follower");
        }
        let peer = super::server::address(server);
        let input = PeerInput::Accepted { link: accepted, peer };
        self.input(target, their_life, input);
    }

    /// Something goes from one end of a link to the other, `to`.
    pub(super) fn transmit(&mut self, number: u64, to: usize, message: Message) {
        let mut delay = self.delay();
        if let Message::Snapshot(bytes) = &message {
            delay += bytes.len() as u64 / 20;
        }
        if to == 0 && self.backlog.contains(&self.now) {
            delay += (self.now - self.backlog.start).min(MAX_BACKLOG);
        }
        let Some(link) = self.links.get(&number) else {
            return;
        };
        let pair = (link.ends[1 - to].server, link.ends[to].server);
        let mut at = self.now + delay + self.retransmission_delay(&[pair.0, pair.1], SEGMENT_RTO);
        if let Some(link) = self.links.get_mut(&number) {
            at = link.ends[to].incoming.arrival(at);
        }
        self.note_order(pair, at);
        self.schedule(at, Event::Arrive { link: number, end: to, message });
    }

    pub(super) fn arrive(&mut self, number: u64, end: usize, message: Message) {
        let Some(link) = self.links.get(&number) else {
            return;
        };
        let (to, from) = (link.ends[end], link.ends[1 - end]);
        if self.is_blocked(from.server, to.server) {
            let event = Event::Arrive { link: number, end, message };
            return self.hold(Way::Link(number, end), event);
        }
        if !to.open || self.servers[to.server].life != to.life {
            return;
        }
        let link = to.id;
        let input = match message {
            Message::Connected => PeerInput::Connected { link },
            Message::Packet(packet) => {
                self.fingerprint.number(packet.kind as u64);
                self.fingerprint.number(packet.zxid as u64);
                self.fingerprint.bytes(packet.data.as_deref().unwrap_or(&[]));
                // A paused leader reads old reports of learners that have left it.
                if from.open {
                    self.look_at_touches(to.server, &packet);
                }
                PeerInput::Packet { link, packet }
            }
            Message::Snapshot(bytes) => match self.servers[to.server].receive(link, &bytes) {
                Some(database) => PeerInput::Snapshot { link, database },
                None => {
                    PeerInput::Gone { link, reason: "a snapshot that nobody asked for".to_owned() }
                }
            },
            Message::Closed => {
                self.shut(number, end);
                PeerInput::Gone { link, reason: "connection closed".to_owned() }
            }
        };
        self.input(to.server, to.life, input);
    }

    /// A server closes its end; the other learns of it after what was sent.
    pub(super) fn close_link(&mut self, server: usize, id: LinkId) {
        let Some((number, end)) = self.servers[server].detach(id) else {
            return;
        };
        self.shut(number, end);
        self.transmit(number, 1 - end, Message::Closed);
    }

    fn shut(&mut self, number: u64, end: usize) {
        let Some(link) = self.links.get_mut(&number) else {
            return;
        };
        link.ends[end].open = false;
        let End { server, id, .. } = link.ends[end];
        let done = link.ends.iter().all(|end| !end.open);
        self.servers[server].detach(id);
        if done {
            self.links.remove(&number);
        }
    }

    /// Everything that a server had open ends with its process. With `notify` the other ends get a close at
    /// once; without it the whole machine is gone, and they get it when the machine is back.
    pub(super) fn drop_links(&mut self, server: usize, notify: bool) {
        let mut gone = Vec::new();
        for (&number, link) in &mut self.links {
            for (side, end) in link.ends.iter_mut().enumerate() {
                if end.server == server && end.open {
                    end.open = false;
                    gone.push((number, 1 - side));
                }
            }
        }
        for (number, other) in gone {
            if notify {
                self.transmit(number, other, Message::Closed);
            } else {
                self.servers[server].half_closed.push((number, other));
            }
        }
    }

    /// Counts what overtakes, on its way between two servers, what was sent before it by another way.
    fn note_order(&mut self, (from, to): (usize, usize), at: u64) {
        let last = &mut self.last_any[from][to];
        if at < *last {
            self.coverage.happened("links reordered");
        }
        *last = at.max(*last);
    }

    /// Some links between servers break.
    pub(super) fn break_links(&mut self, rng: &mut Rng) {
        let numbers: Vec<u64> = self.links.keys().copied().collect();
        for number in numbers {
            if rng.chance(50) {
                self.transmit(number, 0, Message::Closed);
                self.transmit(number, 1, Message::Closed);
            }
        }
    }

    /// A server sends another one its vote.
    pub(super) fn notify(&mut self, from: usize, to: ServerId, notification: Notification) {
        let to = self.vote_receiver(from, to);
        if to >= self.servers.len() {
            return;
        }
        if to != from && self.rng.chance(self.election_loss) {
            return;
        }
        let mut delay = self.delay();
        if to != from {
            delay += self.retransmission_delay(&[from, to], SEGMENT_RTO);
        }
        let at = self.notes[from][to].arrival(self.now + delay);
        self.note_order((from, to), at);
        self.schedule(at, Event::Note { from, to, notification });
    }

    pub(super) fn note(&mut self, from: usize, to: usize, notification: Notification) {
        if from != to && self.is_blocked(from, to) {
            let event = Event::Note { from, to, notification };
            return self.hold(Way::Votes(from, to), event);
        }
        self.fingerprint.number(notification.leader as u64);
        self.fingerprint.number(notification.zxid as u64);
        self.fingerprint.number(notification.round as u64);
        let life = self.servers[to].life;
        let sender = self.servers[from].myid;
        if let Some(live) = &mut self.servers[to].live {
            live.vote_senders.insert(sender, from);
        }
        let input = PeerInput::Notification { from: sender, notification };
        self.input(to, life, input);
    }

    /// A packet on its way out is looked at and sent.
    pub(super) fn send_packet(&mut self, server: usize, id: LinkId, packet: QuorumPacket) {
        self.look_at_packet(server, &packet);
        self.reached(Point::Sent(packet.kind), server);
        if let Some((number, end)) = self.servers[server].link(id) {
            self.note_sync_target(server, (number, end), packet.kind);
            self.transmit(number, 1 - end, Message::Packet(packet));
        }
    }

    fn look_at_packet(&mut self, server: usize, packet: &QuorumPacket) {
        let what = match packet.kind {
            PacketType::Diff => "learner synchronised by DIFF",
            PacketType::Snap => "learner synchronised by SNAP",
            PacketType::Trunc => "learner synchronised by TRUNC",
            PacketType::Ack => return self.look_at_ack(server, packet.zxid),
            _ => return,
        };
        self.coverage.happened(what);
    }
}

#[cfg(test)]
mod tests {
    use super::super::plan::{Plan, SECOND};
    use super::*;

    fn run_until(world: &mut World, at: u64) {
        while world.now < at {
            assert!(world.step(), "{:?}", world.failure);
        }
    }

    /// A follower is paused while the network holds back what its leader has sent, and resumes after the network does: a
    /// link keeps its order.
    #[test]
    fn partitioned_packets_stay_ahead_of_paused_ones() {
        let mut plan = Plan::calm(1);
        plan.think_us = 10 * MS;
        let mut world = World::new(plan);
        run_until(&mut world, SECOND);
        let leader = world.leader().expect("a leader that serves");
        let follower = (leader + 1) % 3;
        let cut_until = world.now + 300 * MS;
        world.block(|from, to| (from, to) == (leader, follower), cut_until);
        let pause_at = world.now + 200 * MS;
        run_until(&mut world, pause_at);
        let waiting = |world: &World| world.cuts.held() + world.servers[follower].deferred.len();
        let before = waiting(&world);
        assert!(before > 0, "the leader has sent nothing");
        let resumes_at = cut_until + 200 * MS;
        world.servers[follower].paused_until = resumes_at;
        world.schedule(resumes_at, Event::Resume { server: follower });
        run_until(&mut world, cut_until - 10 * MS);
        assert!(waiting(&world) > before, "the leader has sent no more");
        world.run().expect("no property is broken");
    }
}
