//! A follower that serves observers, so that the leader has fewer learners (Java: `ObserverMaster`,
//! the parts about it in `Follower` and `FollowerZooKeeperServer`).
//!
//! An observer gets what the follower has committed, then every commit. One call decides what an observer is missing, sends
//! it, and starts the commits, so nothing is buffered in between (Java keeps `observerMaster.sizeLimit` bytes, and refuses
//! an observer that needs older ones). An observer whose last master had got more of the epoch waits until this one has got
//! it too (Java cuts the observer's log, and what it has shown to clients is gone for a while). Observers' requests to the
//! leader are forwarded over the follower's own link. The leader answers `sync` requests in order, and a session's
//! revalidations too, so queues show whose answer has arrived.

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;
use proto::quorum::payload::{Request, Revalidate, Revalidated};
use proto::quorum::{PacketType, QuorumPacket};
use proto::zk::OpCode;

use crate::config::Role;
use crate::extensions::renewal::{self, RENEWAL_SESSION};
use crate::ids::{Epoch, LinkId, Now, ServerId, SessionId, Zxid};
use crate::tree::Database;

use super::handler::{self, Handlers, Stage, SyncStart, send};
use super::io::Effect;
use super::leader::LearnerStatus;
use super::settings::{Settings, Start};

/// A question to the leader, whose answer is for that session.
#[derive(Debug)]
struct Asked {
    session: SessionId,
    /// an observer and the session's timeout; `None`: this server itself wants to know
    by: Option<(LinkId, i32)>,
}

#[derive(Debug)]
pub(super) struct ObserverMaster {
    settings: Settings,
    me: ServerId,
    epoch: Epoch,
    /// to the leader
    leader: LinkId,
    observers: Handlers,
    last_committed: Zxid,
    /// the observers that wait for the answer to a `sync`; `None`: this server itself
    syncs: VecDeque<Option<LinkId>>,
    revalidations: VecDeque<Asked>,
    next_ping_us: u64,
}

impl ObserverMaster {
    /// For a follower that serves from now on.
    pub(super) fn new(
        settings: Settings,
        me: ServerId,
        epoch: Epoch,
        leader: LinkId,
        last_committed: Zxid,
        now: Now,
    ) -> Self {
        Self {
            me,
            epoch,
            leader,
            observers: Handlers::new(settings),
            last_committed,
            syncs: VecDeque::new(),
            revalidations: VecDeque::new(),
            next_ping_us: now.mono_us + settings.ticks_us(1) / 2,
            settings,
        }
    }

    pub(super) fn on_accepted(&mut self, link: LinkId, peer: SocketAddr, now: Now) {
        self.observers.on_accepted(link, peer, 0, now);
    }

    pub(super) fn on_packet(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        start: &Start,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Some(observer) = self.observers.get_mut(&link) else {
            return;
        };

        observer.received += 1;
        let done = match observer.stage {
            Stage::Connected => self.on_learner_info(link, packet, start, now, out),
            Stage::Informed => self.on_ack_epoch(link, packet, start, db, now, out),
            Stage::Syncing => self.on_new_leader_ack(link, packet, now, out),
            Stage::Active => self.on_broadcast_packet(link, packet, now, out),
            // The other stages occur only on a leader, except the one that waits for the disk.
            _ => Err(format!("it sent {:?} before it was its turn", packet.kind)),
        };
        if let Err(reason) = done {
            self.close(link, reason, out);
        }
    }

    fn on_learner_info(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        start: &Start,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let who = handler::parse_learner_info(packet, self.me, start.active.version())?;
        if who.role != Role::Observer {
            return Err(format!(
                "Non observer attempting to connect to ObserverMaster. type = {:?}",
                packet.kind
            ));
        }

        if let Some(surplus) = self.observers.surplus_link(who.server) {
            self.close(surplus, handler::TOO_MANY_LINKS.to_owned(), out);
        }
        self.observers.supersede(who.server, now.mono_us);

        self.observers.set_identity(link, &who, now, out);
        self.observers.send_leader_info(link, self.epoch, now, out);
        Ok(())
    }

    /// An observer does not count for the epoch: it gets its history at once.
    fn on_ack_epoch(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        start: &Start,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        self.observers.on_ack_epoch(link, packet, now)?;
        self.begin_syncs(start, db, now, out);
        Ok(())
    }

    /// Synchronises the waiting observers that are not ahead of this server. An observer has only committed transactions, so
    /// those of this epoch will arrive here too. [`Self::on_caught_up`] ends the wait for any that do not.
    pub(super) fn begin_syncs(
        &mut self,
        start: &Start,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let ahead = |zxid: Zxid| {
            zxid.epoch() == self.epoch && !zxid.begins_epoch() && zxid > db.last_zxid()
        };
        let waiting = self.observers.iter().filter_map(|(&link, o)| match o.stage {
            Stage::Elected { zxid } if !ahead(zxid) || o.caught_up >= 2 => Some((link, zxid)),
            _ => None,
        });
        for (link, zxid) in waiting.collect::<Vec<_>>() {
            let begun = self.observers.begin_sync(link, zxid, db, now, out);
            self.finish_sync(link, begun, start, out);
        }
    }

    /// The leader has answered all renewals. When that happens again, this server has all that was committed before now. An
    /// observer that is still ahead then has a history that the ensemble has lost.
    pub(super) fn on_caught_up(&mut self) {
        for observer in self.observers.values_mut() {
            if matches!(observer.stage, Stage::Elected { .. }) {
                observer.caught_up = observer.caught_up.saturating_add(1);
            }
        }
    }

    pub(super) fn on_log_read(
        &mut self,
        link: LinkId,
        records: &[(Zxid, Bytes)],
        start: &Start,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let begun = self.observers.on_log_read(link, records, db, now, out);
        self.finish_sync(link, begun, start, out);
    }

    fn finish_sync(
        &mut self,
        link: LinkId,
        begun: Result<SyncStart, String>,
        start: &Start,
        out: &mut Vec<Effect>,
    ) {
        match begun {
            Ok(SyncStart::Sent { .. }) => {
                // Observers do not get a configuration that is only proposed.
                let config = start.active.text().clone();
                self.observers.send_new_leader(link, self.epoch, config, out);
            }
            Ok(SyncStart::Pending) => {}
            Err(reason) => self.close(link, reason, out),
        }
    }

    pub(super) fn on_snapshot_sent(&mut self, link: LinkId, now: Now) {
        self.observers.on_snapshot_sent(link, now);
    }

    fn on_new_leader_ack(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        self.observers.on_new_leader_ack(link, packet, self.epoch, now)?;
        self.observers.activate(link, 0, now, out);
        Ok(())
    }

    /// A packet of an observer that serves.
    fn on_broadcast_packet(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        self.observers.renew_deadline(link, 0, now);
        match packet.kind {
            // the one after UPTODATE
            PacketType::Ack if Zxid(packet.zxid).begins_epoch() => {}
            PacketType::Ack => {
                let zxid = packet.zxid;
                return Err(format!("Observers shouldn't send ACKS ack = {zxid:x}"));
            }
            PacketType::Ping => {
                handler::read_ping_reply(packet, out)?;

                // These pings carry no time. A former link would have been silent after `syncLimit`.
                let limit_us = self.settings.ticks_us(self.settings.sync_limit);
                self.observers.note_alive(link, now.mono_us.saturating_sub(limit_us));
                self.observers.warn_of_twin(link, out);
            }
            PacketType::Revalidate => {
                let ask = Revalidate::read(packet).map_err(|error| error.to_string())?;
                let session = SessionId(ask.session);
                if session == RENEWAL_SESSION {
                    if let Some(observer) = self.observers.get_mut(&link) {
                        observer.keeps_lease = true;
                    }
                    out.push(Effect::Renew { observer: link, is_urgent: renewal::is_urgent(ask) });
                    return Ok(());
                }
                self.revalidations.push_back(Asked { session, by: Some((link, ask.timeout_ms)) });
                send(self.leader, packet.clone(), out);
            }
            PacketType::Request => {
                let request = Request::read(packet).map_err(|error| error.to_string())?;
                if request.op == OpCode::Sync.code() {
                    self.syncs.push_back(Some(link));
                }
                if let Some(observer) = self.observers.get_mut(&link) {
                    observer.requests += 1;
                }
                send(self.leader, packet.clone(), out);
            }
            // Java logs it and continues.
            _ => {}
        }
        Ok(())
    }

    pub(super) fn all_keep_leases(&self) -> bool {
        self.observers.all_keep_leases()
    }

    /// Records a `sync` of this server itself.
    pub(super) fn record_own_sync(&mut self) {
        self.syncs.push_back(None);
    }

    /// Records a session request of this server itself.
    pub(super) fn record_own_revalidation(&mut self, session: SessionId) {
        self.revalidations.push_back(Asked { session, by: None });
    }

    /// The leader has answered the oldest `sync`.
    pub(super) fn on_sync_reply(&mut self, out: &mut Vec<Effect>) {
        match self.syncs.pop_front() {
            Some(Some(link)) => self.send(link, QuorumPacket::new(PacketType::Sync, 0), out),
            Some(None) | None => out.push(Effect::Synced),
        }
    }

    /// The leader has answered whether a session lives.
    pub(super) fn on_revalidated(
        &mut self,
        packet: &QuorumPacket,
        answer: Revalidated,
        out: &mut Vec<Effect>,
    ) {
        let session = SessionId(answer.session);
        let valid = answer.valid;
        let at = self.revalidations.iter().position(|asked| asked.session == session);
        let by = at.and_then(|at| self.revalidations.remove(at)?.by);
        let Some((link, timeout_ms)) = by else {
            return out.push(Effect::Revalidated { session, valid });
        };

        if valid {
            out.push(Effect::Touch { session, timeout_ms });
        }
        self.send(link, packet.clone(), out);
    }

    /// A quorum has logged this. `leader`: the leader of the configuration that it brings.
    pub(super) fn on_committed(
        &mut self,
        zxid: Zxid,
        record: &Bytes,
        leader: Option<ServerId>,
        out: &mut Vec<Effect>,
    ) {
        self.last_committed = zxid;
        for (&link, observer) in self.observers.iter_mut() {
            if !observer.is_forwarding() {
                continue;
            }
            observer.sent += 1;
            observer.last_zxid = zxid;
            let packet = match leader {
                None => QuorumPacket::with_data(PacketType::Inform, zxid.0, record.clone()),
                Some(leader) => QuorumPacket::inform_and_activate(zxid.0, leader.0, record),
            };
            send(link, packet, out);
        }
    }

    pub(super) fn tick(&mut self, now: Now, out: &mut Vec<Effect>) {
        for link in self.observers.timed_out_links(now) {
            self.close(link, "it has been silent for too long".to_owned(), out);
        }
        if self.next_ping_us <= now.mono_us {
            self.next_ping_us = now.mono_us + self.settings.ticks_us(1) / 2;
            // Observers owe no ACKs, so that none is late.
            self.observers.ping(self.last_committed, self.last_committed, None, now, out);
        }
    }

    /// In microseconds of `Now::mono_us`.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        let ping = (!self.observers.is_empty()).then_some(self.next_ping_us);
        [ping, self.observers.next_deadline()].into_iter().flatten().min()
    }

    /// The connection is closed or broken.
    pub(super) fn on_link_closed(&mut self, link: LinkId, reason: &str, out: &mut Vec<Effect>) {
        self.observers.remove_learner(link, reason.to_owned(), out);
    }

    /// Ends this role, as the server no longer follows.
    pub(super) fn close_all(mut self, out: &mut Vec<Effect>) {
        for link in std::mem::take(&mut *self.observers).into_keys() {
            out.push(Effect::Close { link });
        }
    }

    pub(super) fn reset(&mut self) {
        self.observers.reset_observers();
    }

    pub(super) fn status(&self) -> Vec<LearnerStatus> {
        self.observers.status(0)
    }

    /// Observers that are sent commits.
    pub(super) fn synced_observers(&self) -> usize {
        self.observers.forwarding_ids(Role::Observer).len()
    }

    pub(super) fn send(&mut self, link: LinkId, packet: QuorumPacket, out: &mut Vec<Effect>) {
        if let Some(observer) = self.observers.get_mut(&link) {
            observer.sent += 1;
            send(link, packet, out);
        }
    }

    fn close(&mut self, link: LinkId, reason: String, out: &mut Vec<Effect>) {
        if self.observers.remove_learner(link, reason, out).is_some() {
            out.push(Effect::Close { link });
        }
    }
}
