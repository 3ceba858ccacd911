//! Proposals, acknowledgements and commits of an established leader; pings, and the learners'
//! requests (Java: `propose`, `processAck`, `tryToCommit`, `processSync`, the loop of `lead`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use proto::quorum::payload::{Request, Revalidate};
use proto::quorum::{PacketType, QuorumPacket};
use proto::zk::OpCode;
use proto_runtime::metrics::Summary;

use super::acks::Acks;
use super::proposal::Proposal;
use super::{Leader, Phase};
use crate::auth::Identity;
use crate::config::Role;
use crate::core::io::RemoteRequest;
use crate::extensions::renewal::{RENEWAL_SESSION, ping_sent_us};
use crate::ids::{LinkId, Now, ServerId, SessionId, Zxid};
use crate::quorum::View;
use crate::zab::handler::{self, Handler, send};
use crate::zab::io::Effect;
use crate::zab::silence::Due;

impl Leader {
    pub(super) fn propose(
        &mut self,
        zxid: Zxid,
        record: Bytes,
        config: Option<View>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if zxid.counter() == u32::MAX {
            let reason = "zxid lower 32 bits have rolled over, forcing re-election, and therefore new epoch start";
            return self.abandon(reason.to_owned(), out);
        }

        debug_assert!(zxid > self.last_proposed, "proposals are in order");
        debug_assert_eq!(zxid.epoch(), self.epoch, "a leader proposes in its epoch");
        let mut views = self.views.clone();
        if let Some(view) = &config {
            self.views.last_seen = view.clone();
            out.push(Effect::Seen(view.clone()));
            views = self.views.clone();
        }

        self.last_proposed = zxid;
        let proposal = Proposal { zxid, record, views, acks: Acks::default(), config };
        for (&link, learner) in self.learners.iter_mut() {
            if learner.is_forwarding() && learner.role == Role::Participant {
                learner.acks.on_proposal(zxid, now.mono_us);
                learner.sent += 1;
                learner.last_zxid = zxid;
                send(link, proposal.to_packet(), out);
            }
        }
        self.outstanding.push(proposal);
    }

    /// Reports that this server's log is durable up to `zxid`: its own ACK.
    pub(super) fn on_logged(&mut self, zxid: Zxid, now: Now, out: &mut Vec<Effect>) {
        let frequency = self.settings.ack_frequency;
        for (zxid, made_ms) in self.outstanding.unlogged_up_to(zxid) {
            if is_measured(zxid, frequency) {
                note_ack(&mut self.ack_ms, self.start.me, made_ms, now);
            }
        }
        self.outstanding.mark_logged(self.start.me, zxid);
        self.commit(out);
    }

    /// A packet of a learner that serves.
    pub(super) fn on_broadcast_packet(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        self.learners.renew_deadline(link, self.ticks, now);
        let Some(learner) = self.learners.get_mut(&link) else {
            return Ok(());
        };

        match packet.kind {
            PacketType::Ack => {
                let zxid = Zxid(packet.zxid);
                learner.acks.on_ack(zxid);
                if zxid <= self.last_proposed {
                    learner.acked = learner.acked.max(zxid);
                }

                let counts = learner.role == Role::Participant && learner.superseded_us.is_none();
                if let (Some(server), true) = (learner.server, counts) {
                    self.on_ack(server, zxid, now, out);
                }
            }
            PacketType::Ping => {
                let is_full = handler::read_ping_reply(packet, out)?;
                if std::mem::replace(&mut learner.is_disk_full, is_full) != is_full {
                    out.push(Effect::FreeSpaceChanged);
                }
                self.read_covers(packet, now, out);
                self.on_ping_reply(link, Zxid(packet.zxid), now, out);
            }
            PacketType::Revalidate => {
                let ask = Revalidate::read(packet).map_err(|error| error.to_string())?;
                let session = SessionId(ask.session);
                if session == RENEWAL_SESSION {
                    learner.reported_us = ping_sent_us(Zxid(packet.zxid)).unwrap_or(0);
                    self.on_renewal(link, ask, now, out);
                    return Ok(());
                }
                out.push(Effect::Revalidate { link, session, timeout_ms: ask.timeout_ms });
            }
            PacketType::Request => {
                learner.requests += 1;
                let ids = learner.identities(&packet.auth);
                let request = Request::read(packet).map_err(|error| error.to_string())?;
                self.on_request(link, request, ids, now, out);
            }
            // Java logs it and continues.
            _ => {}
        }
        Ok(())
    }

    fn on_request(
        &mut self,
        link: LinkId,
        request: Request,
        ids: Arc<[Identity]>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if request.op == OpCode::Sync.code() {
            self.on_sync(Some(link), now, out);
        }
        out.push(Effect::Request(RemoteRequest {
            link,
            session: SessionId(request.session),
            xid: request.cxid,
            op: request.op,
            body: request.body,
            ids,
        }));
    }

    fn on_ack(&mut self, server: ServerId, zxid: Zxid, now: Now, out: &mut Vec<Effect>) {
        if is_measured(zxid, self.settings.ack_frequency)
            && let Some(made_ms) = self.outstanding.made_ms(zxid)
        {
            note_ack(&mut self.ack_ms, server, made_ms, now);
        }
        // The ACK of UPTODATE and the ACKs of committed proposals do not count.
        if !zxid.begins_epoch() && self.outstanding.acknowledge(server, zxid) {
            self.commit(out);
        }
    }

    /// Commits what a quorum has logged, in order.
    pub(super) fn commit(&mut self, out: &mut Vec<Effect>) {
        // One `Effect::Commit` covers a run of proposals, so it is delayed until something must follow it.
        let mut unannounced = None;
        let alone = self.is_backed_by_oracle().then_some(self.start.me);
        while !self.resigned {
            let Some(proposal) = self.outstanding.pop_committed(alone) else {
                break;
            };

            let zxid = proposal.zxid;
            debug_assert!(self.last_committed < zxid, "commits are in order");
            debug_assert!(zxid <= self.last_proposed, "a commit was proposed");
            if self.rounds.has_waiting() {
                out.extend(unannounced.map(|zxid| Effect::Commit { zxid }));
                self.send_answers_before(zxid, out);
            }

            self.last_committed = zxid;
            unannounced = Some(zxid);
            let leader = proposal.config.as_ref().map(|view| {
                let acks = proposal.acks.servers().iter();
                self.designated_leader(view, acks.copied())
            });
            self.send_committed(&proposal, leader, out);

            if let (Some(view), Some(leader)) = (proposal.config, leader) {
                out.push(Effect::Commit { zxid });
                unannounced = None;
                self.activate_config(view, leader, out);
            }
        }

        if let Some(zxid) = unannounced {
            out.push(Effect::Commit { zxid });
        }
        self.send_answers(out);
    }

    fn send_committed(
        &mut self,
        proposal: &Proposal,
        leader: Option<ServerId>,
        out: &mut Vec<Effect>,
    ) {
        let zxid = proposal.zxid;
        for (&link, learner) in self.learners.iter_mut() {
            if !learner.is_forwarding() {
                continue;
            }

            let packet = match (learner.role, leader) {
                (Role::Participant, None) => QuorumPacket::new(PacketType::Commit, zxid.0),
                (Role::Participant, Some(leader)) => {
                    QuorumPacket::commit_and_activate(zxid.0, leader.0)
                }
                (Role::Observer, None) => {
                    QuorumPacket::with_data(PacketType::Inform, zxid.0, proposal.record.clone())
                }
                (Role::Observer, Some(leader)) => {
                    QuorumPacket::inform_and_activate(zxid.0, leader.0, &proposal.record)
                }
            };

            learner.sent += 1;
            learner.last_zxid = zxid;
            send(link, packet, out);
        }
    }

    /// Designated leader of the new configuration: this server if it votes there at the same
    /// address, else one that has acknowledged the most (Java: `getDesignatedLeader`).
    pub(super) fn designated_leader(
        &self,
        view: &View,
        acks: impl Iterator<Item = ServerId>,
    ) -> ServerId {
        let me = self.start.me;
        let stays = view.is_voter(me)
            && view.server(me).map(|s| &s.addresses)
                == self.views.active.server(me).map(|s| &s.addresses);
        let others = acks.filter(|&id| id != me && view.is_voter(id));
        let mut candidates: BTreeSet<ServerId> = others.collect();
        let mut best = match candidates.first() {
            Some(&first) if !stays => first,
            _ => return me,
        };
        for proposal in self.outstanding.iter() {
            candidates.retain(|&id| proposal.acks.contains(id));
            match candidates.first() {
                Some(&next) => best = next,
                None => break,
            }
        }
        best
    }

    /// The configuration that a quorum has acknowledged with NEWLEADER.
    pub(super) fn activate_established(&mut self, out: &mut Vec<Effect>) {
        if self.settings.reconfig_enabled {
            let view = self.views.last_seen.clone();
            let leader = self.designated_leader(&view, self.established.iter().copied());
            self.activate_config(view, leader, out);
        }
    }

    /// Activates a committed configuration (Java: `processReconfig`). If it names another leader, this one commits nothing
    /// further, and stays until its followers have left.
    fn activate_config(&mut self, view: View, leader: ServerId, out: &mut Vec<Effect>) {
        self.resigned = leader != self.start.me;
        if view.version() > self.views.active.version() {
            self.views.active = view.clone();
            if view.version() > self.views.last_seen.version() {
                self.views.last_seen = view.clone();
            }
            out.push(Effect::Activate { view, leader: Some(leader) });
        }
    }

    /// Twice a tick: pings; once a tick, and when a learner has gone: is there still a quorum?
    pub(super) fn on_half_tick(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.next_half_us = now.mono_us + self.settings.ticks_us(1) / 2;
        self.ticks += u64::from(!self.half_tick);
        self.note_heard_quorum(now);
        if std::mem::take(&mut self.has_lost_learner) || !self.half_tick {
            self.check_quorum(out);
        }
        self.half_tick = !self.half_tick;
        if self.phase == Phase::Serving {
            self.ping(None, now, out);
        }
    }

    fn note_heard_quorum(&mut self, now: Now) {
        let heard = self
            .learners
            .values()
            .filter(|learner| !learner.silence.is_silent(&self.settings, now));
        let mut ids: BTreeSet<ServerId> = heard.filter_map(|learner| learner.server).collect();
        ids.insert(self.start.me);
        if self.views.have_quorum(&ids) {
            self.quorum_heard_us = Some(now.mono_us);
        }
    }

    /// Returns the time for which no quorum has been heard, to half a tick.
    pub fn quorum_silence_us(&self, now: Now) -> u64 {
        let silent_us = self.quorum_heard_us.map_or(0, |at| now.mono_us.saturating_sub(at));
        if silent_us > self.settings.ticks_us(1) / 2 { silent_us } else { 0 }
    }

    /// Gives up the role when the learners that have been heard within `syncLimit` are no quorum.
    fn check_quorum(&mut self, out: &mut Vec<Effect>) {
        let counts = |ticks| move |l: &&Handler| l.counts_until_tick >= ticks;
        let synced = self.learners.values().filter(counts(self.ticks));
        let mut ids: BTreeSet<ServerId> = synced.filter_map(|learner| learner.server).collect();
        ids.insert(self.start.me);

        if self.is_backed_by_oracle() {
            // What the other server would have acknowledged.
            self.commit(out);
        } else if !self.views.have_quorum(&ids) {
            let synced = self.views.describe(&ids);
            let reason =
                format!("Not sufficient followers synced, only synced with sids: [ {synced} ]");
            self.abandon(reason, out);
        }
    }

    /// Probes silent followers, and drops those whose machines are dark: they leave this leader at the same time.
    pub(super) fn drop_dark_followers(&mut self, now: Now, out: &mut Vec<Effect>) {
        let mut failed = Vec::new();
        for (&link, learner) in self.learners.iter_mut().filter(|(_, l)| l.leaves_early) {
            match learner.silence.tick(&self.settings, now) {
                Some(Due::Probe) => {
                    out.extend(learner.server.map(|server| Effect::Probe { server }))
                }
                Some(Due::Failed | Due::Overdue) => {
                    failed.push((link, learner.silence.elapsed_ms(now)))
                }
                None => {}
            }
        }

        for &(link, ms) in &failed {
            let reason = format!("it has been silent for {ms} ms, and its machine does not answer");
            self.close(link, reason, out);
        }

        if !failed.is_empty() {
            self.check_quorum(out);
        }
    }
}

/// As Java's `leader.ackLoggingFrequency` chooses them.
fn is_measured(zxid: Zxid, frequency: i64) -> bool {
    frequency > 0 && zxid.0 % frequency == 0
}

fn note_ack(all: &mut BTreeMap<ServerId, Summary>, server: ServerId, made_ms: i64, now: Now) {
    // The clock has gone back meanwhile: the time is not known.
    if let Ok(ms) = u64::try_from(now.wall_ms.saturating_sub(made_ms)) {
        all.entry(server).or_default().record(ms);
    }
}
