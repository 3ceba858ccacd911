//! Looks at servers as they run, and reports to the invariants what they broadcast, take, deliver and acknowledge.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use proto::zk::OpCode;
use proto::zk::stat::StatPersisted;
use zk_service::core::settings::ZXIDS_PER_EPOCH;
use zk_service::ids::{Epoch, ServerId, SessionId, Zxid};
use zk_service::peer::{PeerEvent, ZabState};
use zk_service::store::orders::DiskOrder;
use zk_service::tree::Database;
use zk_service::tree::ephemeral::CONTAINER_OWNER;
use zk_service::tree::txn::{Body, Record};
use zk_service::zab;

use super::facts::{Seen, epoch_of};
use super::history::{self, COMMITTED_ONCE, CONTAINERS_GO, EXPIRY_IS_REAL, SESSIONS_END};
use super::plan::{MS, SECOND};
use super::server::id_of;
use super::settings::Limit;
use super::triggers::Point;
use super::world::{Event, World};

/// Time in which an ensemble without faults has to elect a leader.
pub(super) const HEALS_WITHIN: u64 = 10 * SECOND;

impl World {
    /// Records a peer's new state after an input, before its outputs are carried out.
    pub(super) fn observe_before(&mut self, index: usize) {
        let Some(live) = &mut self.servers[index].live else {
            return;
        };
        let events = live.peer.drain_events();
        let status = live.peer.status();
        let tail = live.tail;
        let leads = live.peer.leader().is_some();
        live.led = live.leads;
        live.leads = leads && status.zab == ZabState::Broadcast;
        live.status = Some(status);
        if self.plan.keeps_leases {
            let ended = events.iter().find(|event| {
                matches!(event, PeerEvent::Server(zk_service::core::Event::LeasesEnded { .. }))
            });
            let kept =
                ended.map_or(Ok(()), |event| Err(format!("server {}: {event:?}", index + 1)));
            self.judge([(super::history::LEASE_OUTLASTS_LOAD, kept)]);
        }
        for event in events {
            self.log(|| format!("server {}: {event:?}", index + 1));
            if matches!(event, PeerEvent::Serving { .. }) {
                self.check_copy_is_kept(index);
            }
            match event {
                PeerEvent::Zab(zab::Event::Receiving { .. }) => self.note_owed(index),
                PeerEvent::Serving { epoch } if leads => self.established(index, epoch, tail),
                PeerEvent::Serving { .. } if self.facts.active().is_observer(id_of(index)) => {
                    self.coverage.happened("observer served");
                }
                PeerEvent::Zab(zab::Event::Synchronizing { server, leader_zxid, .. }) => {
                    self.note_synchronizing(index, server);
                    self.note_offered_target(server, leader_zxid.0);
                }
                PeerEvent::Abandoned { reason, .. } => {
                    self.coverage.happened("role abandoned");
                    if reason.starts_with("zxid lower 32 bits have rolled over") {
                        self.coverage.happened("zxids of an epoch used up");
                        if let Some(live) = &mut self.servers[index].live {
                            live.has_used_up_epoch = true;
                        }
                    }
                    self.judge([history::abandoned(&reason)]);
                }
                PeerEvent::VotesInDoubt { zxid, .. } => self.on_vote_in_doubt(index, zxid.0),
                PeerEvent::Offers { at, taken } => self.offers(index, at, taken),
                PeerEvent::Restored(restored) => self.restored(restored.at),
                PeerEvent::NotRestored { .. } => self.coverage.happened("restore given up"),
                PeerEvent::Replaced(_) => {
                    self.coverage.happened("history replaced by a restored snapshot");
                }
                PeerEvent::RestoreUndone { .. } => {
                    self.coverage.happened("restored snapshot given up by a member");
                }
                PeerEvent::Server(zk_service::core::Event::SessionExpired { session }) => {
                    self.coverage.happened("session expired");
                    self.look_at_expiry(session);
                }
                _ => {}
            }
        }
        if self.servers[index].leads() {
            self.led_until = self.now;
        }
    }

    /// Checks that no connected client's session expires long after the last fault.
    fn look_at_expiry(&mut self, session: SessionId) {
        if self.now > self.plan.heal_at + HEALS_WITHIN {
            let connected = self.clients.iter().any(|client| client.is_connected_as(session));
            let result = if connected {
                Err(format!("session 0x{session:x} expires, and its client is connected"))
            } else {
                Ok(())
            };
            self.judge([(EXPIRY_IS_REAL, result)]);
        }
    }

    fn established(&mut self, index: usize, epoch: Epoch, zxid: i64) {
        let node = id_of(index);
        self.coverage.happened("leader elected");
        if !self.plan.groups.is_empty() {
            self.coverage.happened("leader of groups elected");
        }
        if self.plan.apache == Some(index) {
            self.coverage.happened("Apache's leader elected");
        }
        self.led_since = self.now;
        self.renew_deadlines();
        self.look_at_epoch(epoch);
        self.facts.leaders.entry(epoch).or_default().insert(node);
        self.facts.began.entry(epoch).or_insert(zxid);
        // As in Java, a server may have written a configuration to its file and lost the transaction in a power cut. It
        // needs a quorum of both configurations to lead, and NEWLEADER puts the new one in force.
        let active = self.servers[index].status().map(|s| s.active.version().0);
        let ends_with = self.facts.config_of(zxid);
        let known =
            |version: &i64| *version > ends_with && self.facts.configs.contains_key(version);
        if let Some(version) = active.filter(known) {
            self.coverage.happened("configuration that only files knew");
            self.facts.began_with.insert(epoch, version);
        }
        self.see(Seen::Established { node, epoch, zxid });
    }

    /// An order on its way to the files.
    pub(super) fn look_at_order(&mut self, index: usize, order: &DiskOrder) {
        let node = id_of(index);
        if let Some(point) = Point::of(order) {
            self.reached(point, index);
        }
        let server = &mut self.servers[index];
        let Some(live) = &mut server.live else {
            return;
        };
        match order {
            DiskOrder::Append { zxid, record } => {
                let prev = std::mem::replace(&mut live.tail, zxid.0);
                let zxid = zxid.0;
                // The same input may have ended its role after the broadcast.
                if live.leads || live.led && !self.facts.proposals.contains_key(&zxid) {
                    self.see(Seen::Broadcast { node, zxid, prev });
                    self.copies.proposed_at.insert(zxid, self.now);
                    if let Err(why) = self.facts.propose(node, zxid, prev, record) {
                        self.fail("Integrity", why);
                    }
                    return;
                }
                if live.peer.is_restoring() && !self.facts.proposals.contains_key(&zxid) {
                    // what only a leader that restores a snapshot has
                    if let Err(why) = self.facts.propose(node, zxid, prev, record) {
                        self.fail("Integrity", why);
                    }
                    return;
                }
                let known = self.facts.proposals.get(&zxid);
                let same = known.is_some_and(|p| p.record == record);
                self.see(Seen::Accepted { node, zxid, prev, same });
            }
            DiskOrder::SaveSnapshot(image) => {
                let zxid = self.facts.real(image.0.zxid().0);
                let before = std::mem::replace(&mut live.tail, zxid);
                server.received.push((before, zxid));
            }
            _ => {}
        }
    }

    /// A learner acknowledges something.
    pub(super) fn look_at_ack(&mut self, index: usize, zxid: i64) {
        let node = id_of(index);
        let sync_target = self.servers[index].sync_target;
        let seen = if zxid & 0xffff_ffff == 0 {
            self.reached(Point::AckedLeader, index);
            let epoch = epoch_of(zxid);
            Seen::AckedLeader { node, epoch, zxid: sync_target }
        } else {
            Seen::Acked { node, zxid }
        };
        self.see(seen);
    }

    /// Records a peer's deliveries after an input.
    pub(super) fn observe(&mut self, index: usize) {
        let node = id_of(index);
        if self.copies.is_forked {
            return self.observe_after_fork(index);
        }
        let Some(live) = &mut self.servers[index].live else {
            return;
        };
        let zab = live.status.as_ref().map(|status| status.zab);
        let idle = zab == Some(ZabState::Election) && live.peer.is_looking();
        let was_idle = std::mem::replace(&mut live.idle, idle);
        // The commit of one write can start the one that ends the epoch, in the same input.
        let has_served = std::mem::take(&mut live.has_used_up_epoch);
        let Some(db) = live.peer.database() else {
            return;
        };
        let digest = db.tree().digest();
        let zxid = self.facts.real(db.last_zxid().0);
        let serves = has_served || zab == Some(ZabState::Broadcast);
        if live.idle && !was_idle {
            let logged = live.tail;
            return self.see(Seen::Idle { node, zxid, logged, digest });
        }
        if !serves || zxid == live.delivered {
            return;
        }
        let from = std::mem::replace(&mut live.delivered, zxid);
        self.see(Seen::Delivered { node, from, to: zxid, digest });
        let before = self.facts.last_committed();
        let restored = self.facts.restored;
        match self.facts.commit(zxid) {
            Ok(committed) if committed.is_empty() => return,
            Ok(committed) => {
                for zxid in committed {
                    self.count_commit(zxid);
                }
            }
            Err(why) => return self.fail("PrefixConsistency", why),
        }
        let once = self.facts.repeated.take().map_or(Ok(()), Err);
        self.judge([(COMMITTED_ONCE, once)]);
        if self.facts.restored != restored {
            self.history.restored();
            // the same commits may have ended sessions that the snapshot has
            self.facts.timed_out.clear();
        }
        let config = self.facts.config_of(before);
        let next = self.facts.config_of(self.facts.last_committed());
        if next != config {
            let before = self.facts.configs[&config].clone();
            let leader = self.facts.proposals.get(&next).map_or(ServerId(0), |p| p.leader);
            self.members_changed(&before, leader);
        }
    }

    /// Checks a server's tree when it begins to serve, and after each change.
    fn observe_after_fork(&mut self, index: usize) {
        let serves = self.servers[index].serves();
        let Some(live) = &mut self.servers[index].live else {
            return;
        };
        let zxid = live.peer.database().filter(|_| serves).map_or(-1, |db| db.last_zxid().0);
        if std::mem::replace(&mut live.delivered, zxid) != zxid && serves {
            self.check_one_tree(index);
        }
    }

    fn count_commit(&mut self, zxid: i64) {
        let Some(proposal) = self.facts.proposals.get(&zxid) else {
            return;
        };
        let closes = proposal.op == OpCode::CloseSession.code();
        if !closes && proposal.op != OpCode::DeleteContainer.code() {
            return;
        }
        let timed_out = (closes && proposal.cxid == 0).then_some(proposal.session);
        match Record::read(&proposal.record).map(|record| record.body) {
            Ok(Body::CloseSession(None)) => {
                self.coverage.happened("session closed without a list of paths");
            }
            Ok(Body::Delete { path }) => {
                let was = self.facts.model.at(path, zxid - 1);
                match was.map_or((0, 0), |znode| (znode.owner, znode.mzxid)) {
                    (CONTAINER_OWNER, _) => self.coverage.happened("container removed"),
                    (_, changed) => {
                        self.coverage.happened("node with a TTL removed");
                        self.check_ttl(changed, zxid);
                    }
                }
            }
            _ => {}
        }
        if let Some(session) = timed_out {
            self.look_at_timeout(session);
        }
    }

    /// Once in a while: what can be seen at any moment.
    pub(super) fn look(&mut self) {
        for index in 0..self.servers.len() {
            self.look_at_ephemerals(index);
            self.look_at_committed_log(index);
        }
        let at = self.now + SECOND;
        self.schedule(at, Event::Look);
    }

    fn look_at_committed_log(&mut self, index: usize) {
        let server = &self.servers[index];
        let Some(db) = server.live.as_ref().and_then(|live| live.peer.database()) else {
            return;
        };
        let zxids = db.committed().iter().map(|(zxid, _)| zxid.0);
        let judged = history::committed_log(&self.facts, server.id(), zxids);
        self.judge([judged]);
    }

    fn look_at_ephemerals(&mut self, index: usize) {
        let server = &self.servers[index];
        let Some(db) = server.live.as_ref().and_then(|live| live.peer.database()) else {
            return;
        };
        let owners = db.tree().ephemeral_owners();
        let orphan = owners.filter(|id| !db.sessions().contains_key(id)).min();
        let (node, zxid) = (server.id(), db.last_zxid().0);
        self.see(Seen::Ephemerals { node, zxid, orphan });
    }

    /// All faults are over.
    pub(super) fn heal(&mut self) {
        self.healing = true;
        self.log(|| "heals".to_owned());
        self.slowness = 1;
        self.election_loss = 0;
        self.packet_loss = None;
        self.cuts.heal();
        self.closed_port = None;
        self.release();
        for client in &mut self.clients {
            client.silent_until = client.silent_until.min(self.now);
        }
        for index in 0..self.servers.len() {
            self.return_disks(index);
            let now = self.now;
            let server = &mut self.servers[index];
            server.disk.calm();
            server.full_until = 0;
            (server.disk_us, server.hangs) = (0, (0, 0));
            server.paused_until = server.paused_until.min(now);
            if self.facts.active().server(server.id()).is_some() {
                server.enlisted = true;
            }
            self.schedule(now, Event::Resume { server: index });
            self.schedule(now, Event::DiskRoom { server: index });
            self.schedule(now, Event::PortFree { server: index });
            self.schedule(now + 10 * MS, Event::Start { server: index });
        }
        let at = self.now + HEALS_WITHIN;
        self.schedule(at, Event::Healed);
    }

    pub(super) fn healed(&mut self) {
        let members = self.facts.active();
        let idle: Vec<ServerId> = self
            .servers
            .iter()
            .filter(|s| !s.serves() && members.server(s.id()).is_some() && !self.refuses_leader(s))
            .map(|s| s.id())
            .collect();
        // Where epochs are short, an election may be under way at any moment.
        let short = self.plan.zxids_per_epoch < ZXIDS_PER_EPOCH;
        if !idle.is_empty() && short && self.now < self.plan.heal_at + HEALS_WITHIN + 3 * SECOND {
            return self.schedule(self.now + 200 * MS, Event::Healed);
        }
        let result = if idle.is_empty() {
            Ok(())
        } else {
            let states: Vec<_> =
                self.servers.iter().map(|s| s.status().map(|s| (s.state, s.zab))).collect();
            Err(format!("without faults for {HEALS_WITHIN} us, {idle:?} do not serve: {states:?}"))
        };
        self.judge([("Heals", result)]);
        self.left_sessions = self.sessions_of_nobody();
        self.left_containers = self.facts.model.left_containers();
    }

    fn sessions_of_nobody(&self) -> BTreeSet<SessionId> {
        let mut open = self.facts.model.open_sessions();
        for client in &self.clients {
            open.remove(&client.session());
        }
        open
    }

    /// Checks that no orphan is left at the end. A new leader gives every session its whole timeout,
    /// and where epochs are short there may be one at any moment.
    fn look_at_what_is_left(&mut self) {
        let now = self.sessions_of_nobody();
        let expired = self.now > self.led_since + self.timeout_us() + SECOND;
        let session = self.left_sessions.intersection(&now).next();
        let session = session.filter(|_| expired);
        let ended = session.map_or(Ok(()), |session| {
            Err(format!("session 0x{session:x} has no client and stays"))
        });
        let now = self.facts.model.left_containers();
        let path = self.left_containers.intersection(&now).next();
        // At one a minute, the next container goes after the run.
        let path = path.filter(|_| !self.plan.smallest.contains(&Limit::ContainerRate));
        let gone = path.map_or(Ok(()), |path| {
            Err(format!("container {path} has lost its children and stays"))
        });
        self.judge([(SESSIONS_END, ended), (CONTAINERS_GO, gone)]);
    }

    /// The end: everything is quiet, and all servers have the same.
    pub(super) fn settled(&mut self) {
        for index in 0..self.servers.len() {
            self.look_at_ephemerals(index);
            let server = &self.servers[index];
            let node = server.id();
            let is_excused = self.copies.is_forked || self.refuses_leader(server);
            if self.facts.active().server(node).is_none() || is_excused {
                continue;
            }
            let db = server.live.as_ref().and_then(|live| live.peer.database());
            let zxid = self.facts.real(db.map_or(Zxid(-1), Database::last_zxid).0);
            let digest = db.and_then(|db| db.tree().digest());
            self.see(Seen::Settled { node, zxid, digest });
            let last = self.facts.last_committed();
            if zxid != last {
                self.fail("Heals", format!("{node} ends at 0x{zxid:x}, others at 0x{last:x}"));
            }
        }
        self.compare_trees();
        if self.copies.is_forked {
            return;
        }
        self.look_at_what_is_left();
        for index in 0..self.clients.len() {
            let client = &self.clients[index];
            // where epochs are short or servers are gone, it may have looked for one that serves until there was nothing
            // to write any more
            let short = self.plan.zxids_per_epoch < ZXIDS_PER_EPOCH;
            let gone = self.servers.iter().any(|server| server.live.is_none());
            let could_write =
                !(short || gone) || client.connected_at + SECOND <= self.plan.quiet_at;
            if could_write && client.last_write < self.plan.heal_at + HEALS_WITHIN {
                self.fail(
                    "Heals",
                    format!("client {index} has written nothing since all faults ended"),
                );
            }
        }
    }
}

impl World {
    /// Digests leave the access control lists out; and the trees are few.
    fn compare_trees(&mut self) {
        let mut first: Option<(ServerId, Vec<Entry>)> = None;
        for index in 0..self.servers.len() {
            let server = &self.servers[index];
            let Some(db) = server.live.as_ref().and_then(|live| live.peer.database()) else {
                continue;
            };
            if self.facts.active().server(server.id()).is_none() || self.refuses_leader(server) {
                continue;
            }
            let (node, tree) = (server.id(), describe(db));
            let result = match &first {
                None => Ok(()),
                Some((other, theirs)) => same_trees(*other, theirs, node, &tree),
            };
            first.get_or_insert((node, tree));
            self.judge([("EqualTrees", result)]);
        }
    }
}

/// A session, or a znode with all that belongs to it.
#[derive(Debug, Default, PartialEq)]
struct Entry {
    name: String,
    data: Option<Vec<u8>>,
    /// none when it is open to all
    acl: Option<String>,
    stat: StatPersisted,
}

fn describe(db: &Database) -> Vec<Entry> {
    let image = db.image();
    let mut acls: BTreeMap<i64, String> = BTreeMap::new();
    image.0.acls(&mut |key, acl| {
        acls.insert(key, format!("{acl:?}"));
    });
    let mut entries = Vec::new();
    image.0.sessions(&mut |id, timeout| {
        entries.push(Entry { name: format!("session 0x{id:x} {timeout}"), ..Entry::default() });
    });
    image.0.nodes(&mut |mut node| {
        // Every server writes this one by itself when it starts.
        if node.path == "/zookeeper/config" {
            node.stat.mtime = 0;
        }
        entries.push(Entry {
            name: node.path.to_owned(),
            data: node.data.map(<[u8]>::to_vec),
            acl: acls.get(&node.acl).cloned(),
            stat: node.stat,
        });
    });
    entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    entries
}

fn same_trees<T: PartialEq + Debug>(
    a: ServerId,
    ours: &[T],
    b: ServerId,
    theirs: &[T],
) -> Result<(), String> {
    let differing = ours.iter().zip(theirs).find(|(x, y)| x != y);
    match differing {
        Some((x, y)) => Err(format!("{a} has {x:?}; {b} has {y:?}")),
        None if ours.len() != theirs.len() => {
            Err(format!("{a} has {} entries, {b} {}", ours.len(), theirs.len()))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trees_that_differ_are_seen() {
        let lines = |lines: &[&str]| lines.iter().map(|&l| l.to_owned()).collect::<Vec<_>>();
        let ours = lines(&["/a", "/b"]);
        assert_eq!(same_trees(ServerId(1), &ours, ServerId(2), &ours), Ok(()));
        for theirs in [&["/a"][..], &["/a", "/c"], &["/a", "/b", "/c"]] {
            assert!(same_trees(ServerId(1), &ours, ServerId(2), &lines(theirs)).is_err());
        }
    }
}
