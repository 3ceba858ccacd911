//! Effects of the leaders and learners of a [`World`]: in memory, at once but for what the disk has to do.

use std::collections::VecDeque;

use proto::quorum::{PacketType, QuorumPacket};

use super::pump::{Link, Role, Wire, World};
use crate::ids::{LinkId, SessionId};
use crate::store::orders::DiskOrder;
use crate::zab::{Effect, Port, leader, learner};

impl World {
    pub(super) fn carry_out(&mut self, at: usize, effects: Vec<Effect>) {
        for effect in effects {
            self.one(at, effect);
        }
    }

    pub(super) fn snapshot_sent(&mut self, at: usize, link: LinkId) {
        match &mut self.nodes[at].role {
            Role::Leading(leader) => leader.on_snapshot_sent(link, self.now),
            Role::Learning(learner) => learner.on_snapshot_sent(link, self.now),
            Role::Idle => {}
        }
    }

    fn one(&mut self, at: usize, effect: Effect) {
        match effect {
            Effect::Dial { link, server, port } => self.dial(at, link, server.0, port),
            Effect::Send { link, packet } => self.send(at, link, packet),
            Effect::SendSnapshot { link } => {
                let history = self.nodes[at].history.clone();
                let zxid = self.nodes[at].db.last_zxid().0;
                if let Some(l) = self.links.get_mut(&link) {
                    l.down.push_back(Wire::Snapshot(zxid, history));
                }
                if !self.slow_snapshots {
                    self.snapshot_sent(at, link);
                }
            }
            Effect::Close { link } => {
                // This side has forgotten it.
                if let Some(l) = self.links.remove(&link) {
                    let other = if l.leader == at { l.learner } else { l.leader };
                    let mut out = Vec::new();
                    match &mut self.nodes[other].role {
                        Role::Leading(leader) => leader.on_link_closed(link, "closed", &mut out),
                        Role::Learning(l) => l.on_link_closed(link, "closed", self.now, &mut out),
                        Role::Idle => {}
                    }
                    self.carry_out(other, out);
                }
            }
            Effect::Disk(order) => self.nodes[at].disk.orders.push_back(order),
            Effect::Apply { zxid, record } => {
                let node = &mut self.nodes[at];
                assert!(!node.serving);
                node.disk.orders.push_back(DiskOrder::Append { zxid, record: record.clone() });
                node.apply(zxid.0, record);
            }
            Effect::Install(database) => {
                let node = &mut self.nodes[at];
                assert!(!node.serving);
                node.install(*database);
                let saves = node.disk.orders.iter();
                let saves = saves.filter(|o| matches!(o, DiskOrder::SaveSnapshot(_)));
                if saves.count() > node.disk.images.len() {
                    let history = node.history.clone();
                    node.disk.images.push_back(history);
                }
            }
            Effect::Serve { epoch } => self.serve(at, epoch.0),
            Effect::Propose { zxid, record } => {
                let node = &mut self.nodes[at];
                assert!(node.serving);
                node.proposals.push_back((zxid.0, record.clone()));
                let append = DiskOrder::Append { zxid, record };
                node.disk.orders.push_back(append);
            }
            Effect::Commit { zxid } => self.commit(at, zxid.0),
            Effect::Pinged { zxid } => {
                let mut out = Vec::new();
                if let Role::Learning(learner) = &mut self.nodes[at].role {
                    learner.answer_ping(zxid, [(SessionId(7), 4000)], &mut out);
                }
                self.carry_out(at, out);
            }
            Effect::Abandon { reason } => self.retire(at, reason),
            Effect::Log(_) => {}
            other => self.nodes[at].answered.push(other),
        }
    }

    fn dial(&mut self, at: usize, link: LinkId, server: i64, port: Port) {
        let leader_at = self.at(server);
        let mut out = Vec::new();
        let peer = "127.0.0.1:40000".parse().unwrap();
        let accepts = match (&mut self.nodes[leader_at].role, port) {
            (Role::Leading(leader), Port::Quorum) => {
                leader.on_accepted(link, peer, self.now);
                true
            }
            (Role::Learning(learner), Port::Observers) => {
                learner.on_observer_accepted(link, peer, self.now);
                learner.serves_observers()
            }
            _ => false,
        };
        if accepts {
            self.links.insert(
                link,
                Link { learner: at, leader: leader_at, up: VecDeque::new(), down: VecDeque::new() },
            );
            if let Role::Learning(learner) = &mut self.nodes[at].role {
                learner.on_connected(link, self.now, &mut out);
            }
        } else if let Role::Learning(learner) = &mut self.nodes[at].role {
            learner.on_link_closed(link, "Connection refused", self.now, &mut out);
        }
        self.carry_out(at, out);
    }

    fn send(&mut self, at: usize, link: LinkId, packet: QuorumPacket) {
        let node = &self.nodes[at];
        if packet.kind == PacketType::Ack {
            let (zxid, disk) = (packet.zxid, &node.disk);
            if zxid & 0xffff_ffff == 0 {
                assert_eq!(disk.current, zxid >> 32, "epoch before ack");
                let Role::Learning(learner) = &node.role else {
                    panic!("ACK of {:?}", node.role);
                };
                if learner.phase() == learner::Phase::Established {
                    for zxid in node.zxids() {
                        let is = |o: &DiskOrder| matches!(o, DiskOrder::Append { zxid: z, .. } if z.0 == zxid);
                        // What came after NEWLEADER is ordered after the epoch.
                        let later = disk.orders.iter().any(is);
                        assert!(disk.durable(zxid) || later, "transactions before ack");
                    }
                }
            } else {
                assert!(disk.durable(zxid), "acked is logged");
            }
        }
        if packet.kind == PacketType::NewLeader {
            assert_eq!(node.disk.accepted, packet.zxid >> 32, "epoch before synchronization");
        }
        if let Some(l) = self.links.get_mut(&link) {
            let queue = if l.leader == at { &mut l.down } else { &mut l.up };
            queue.push_back(Wire::Packet(packet));
        }
    }

    fn serve(&mut self, at: usize, epoch: i64) {
        let history = self.nodes[at].history.clone();
        self.nodes[at].serving = true;
        if let Role::Leading(leader) = &self.nodes[at].role {
            assert_eq!(leader.phase(), leader::Phase::Serving);
            assert_eq!(self.nodes[at].disk.current, epoch);
            if epoch > self.established {
                let all = history.starts_with(&self.committed);
                assert!(all, "a leader has all that is committed");
                self.committed = history;
                self.established = epoch;
            } else {
                // Its quorum has turned to another leader, with all that it had acknowledged.
                assert!(epoch < self.established, "one leader an epoch");
                assert!(self.committed.starts_with(&history), "prefix");
            }
        } else {
            assert!(self.committed.starts_with(&history), "prefix");
        }
    }

    fn commit(&mut self, at: usize, zxid: i64) {
        let node = &mut self.nodes[at];
        assert!(node.serving);
        assert!(node.proposals.front().is_some_and(|&(z, _)| z <= zxid));
        while node.proposals.front().is_some_and(|&(z, _)| z <= zxid) {
            let (zxid, record) = node.proposals.pop_front().unwrap();
            node.apply(zxid, record.clone());
            if matches!(node.role, Role::Leading(_)) {
                // A later leader may have been first, as it found this in its history.
                let known = self.committed.iter().find(|(z, _)| *z == zxid);
                if let Some((_, known)) = known {
                    assert_eq!(known, &record, "one transaction a zxid");
                } else {
                    assert!(self.committed.last().is_none_or(|(z, _)| *z < zxid));
                    self.committed.push((zxid, record));
                }
            }
        }
        let history = &self.nodes[at].history;
        assert!(self.committed.starts_with(history), "prefix");
    }
}
