//! After UPTODATE (Java: `Follower.processPacket`, `Observer.processPacket`,
//! `SendAckRequestProcessor`).

use bytes::Bytes;
use proto::quorum::payload::{Request, Revalidate, Revalidated, Touch};
use proto::quorum::{Identities, PacketType, QuorumPacket};
use proto::zk::OpCode;

use crate::auth::Identity;
use crate::config::Role;
use crate::extensions::renewal::RENEWAL_SESSION;
use crate::ids::{ServerId, SessionId, Zxid};
use crate::mutants::{self, Mutant};
use crate::quorum::View;
use crate::zab::io::Effect;

use super::sync::commit_mismatch_message;
use super::{Learner, Phase, Waiting};

impl Learner {
    pub(super) fn on_broadcast_packet(&mut self, packet: QuorumPacket, out: &mut Vec<Effect>) {
        let zxid = Zxid(packet.zxid);
        let observer = self.role == Role::Observer;
        match packet.kind {
            PacketType::Ping => out.push(Effect::Pinged { zxid }),
            PacketType::Sync => match &mut self.observers {
                Some(observers) => observers.on_sync_reply(out),
                None => out.push(Effect::Synced),
            },
            PacketType::Revalidate => match Revalidated::read(&packet) {
                Ok(answer) if SessionId(answer.session) == RENEWAL_SESSION => {
                    self.on_renewed(packet, answer.valid, out)
                }
                Ok(answer) => match &mut self.observers {
                    Some(observers) => observers.on_revalidated(&packet, answer, out),
                    None => out.push(Effect::Revalidated {
                        session: SessionId(answer.session),
                        valid: answer.valid,
                    }),
                },
                Err(error) => self.abandon(error.to_string(), out),
            },
            PacketType::Proposal if !observer => {
                let record = packet.data.unwrap_or_default();
                self.on_proposal(zxid, record, out);
            }
            PacketType::Commit if !observer => self.commit(zxid, None, out),
            PacketType::CommitAndActivate if !observer => match packet.decode_activation() {
                Ok((leader, _)) => self.commit(zxid, Some(ServerId(leader)), out),
                Err(error) => self.abandon(error.to_string(), out),
            },
            PacketType::Inform if observer => {
                let record = packet.data.unwrap_or_default();
                self.on_inform(zxid, record, None, out);
            }
            PacketType::InformAndActivate if observer => match packet.decode_activation() {
                Ok((leader, record)) => self.on_inform(zxid, record, Some(ServerId(leader)), out),
                Err(error) => self.abandon(error.to_string(), out),
            },
            // Java logs it and continues.
            PacketType::UpToDate | PacketType::Proposal | PacketType::Commit => {}
            kind => self.abandon_on_unexpected(kind, out),
        }
    }

    fn on_proposal(&mut self, zxid: Zxid, record: Bytes, out: &mut Vec<Effect>) {
        if let Some(config) = self.check_proposal(zxid, &record, out) {
            self.log_proposal(zxid, record, config, out);
        }
    }

    pub(super) fn log_proposal(
        &mut self,
        zxid: Zxid,
        record: Bytes,
        config: Option<View>,
        out: &mut Vec<Effect>,
    ) {
        let before = self.uncommitted.back();
        debug_assert!(before.is_none_or(|b| b.zxid < zxid), "proposals are in order");
        self.last = zxid;
        self.uncommitted.push_back(Waiting { zxid, record: record.clone(), config });
        if mutants::is_active(Mutant::AckBeforeLog) {
            self.acknowledge(zxid, out);
        } else {
            self.queue_ack(zxid);
        }
        out.push(Effect::Propose { zxid, record });
    }

    fn commit(&mut self, zxid: Zxid, leader: Option<ServerId>, out: &mut Vec<Effect>) {
        match self.uncommitted.pop_front() {
            Some(next) if next.zxid == zxid => {
                debug_assert!(zxid <= self.last, "a commit was proposed");
                self.applied = zxid;
                out.push(Effect::Commit { zxid });
                if let Some(observers) = &mut self.observers {
                    observers.on_committed(zxid, &next.record, leader, out);
                }
                if let (Some(leader), Some(view)) = (leader, next.config) {
                    self.activate_config(view, Some(leader), out);
                }
            }
            next => {
                let reason = commit_mismatch_message(zxid, next.map(|next| next.zxid));
                self.abandon(reason, out);
            }
        }
    }

    fn on_inform(
        &mut self,
        zxid: Zxid,
        record: Bytes,
        leader: Option<ServerId>,
        out: &mut Vec<Effect>,
    ) {
        self.on_proposal(zxid, record, out);
        if self.phase != Phase::Over {
            self.commit(zxid, leader, out);
        }
    }

    /// Everything up to this zxid is on stable storage.
    pub(super) fn on_logged(&mut self, zxid: Zxid, out: &mut Vec<Effect>) {
        while self.unacked.front().is_some_and(|&next| next <= zxid) {
            if let Some(next) = self.unacked.pop_front() {
                self.acknowledge(next, out);
            }
        }
    }

    /// The answer to `Effect::Pinged`: sessions whose clients have sent something to this server since the
    /// last one, with their timeouts in milliseconds.
    pub fn answer_ping(
        &mut self,
        zxid: Zxid,
        touched: impl IntoIterator<Item = (SessionId, i32)>,
        out: &mut Vec<Effect>,
    ) {
        if self.phase == Phase::Serving {
            let touched = touched
                .into_iter()
                .map(|(session, timeout_ms)| Touch { session: session.0, timeout_ms });
            self.send(Touch::ping_reply(zxid.0, touched), out);
        }
    }

    /// A client's request for the leader (`ToQuorum::Forward`).
    pub fn forward(
        &mut self,
        session: SessionId,
        xid: i32,
        op: i32,
        body: Bytes,
        ids: &[Identity],
        out: &mut Vec<Effect>,
    ) {
        if self.phase == Phase::Serving {
            if op == OpCode::Sync.code()
                && let Some(observers) = &mut self.observers
            {
                observers.record_own_sync();
            }
            let request = Request { session: session.0, cxid: xid, op, body };
            let data = self.requests.build_record(|out| request.write(out));
            let proved = self.wire_identities(ids);
            self.send(Request::packet(data, proved), out);
        }
    }

    /// Encodes a client's identities. The result is cached, because most requests have those of the previous one.
    fn wire_identities(&mut self, ids: &[Identity]) -> Identities {
        if *self.last_identities != *ids {
            self.last_auth = Identities::from_pairs(ids.iter().map(|id| (&*id.scheme, &*id.id)));
            self.last_identities = ids.into();
        }
        self.last_auth.clone()
    }

    /// `ToQuorum::Revalidate`
    pub fn revalidate(&mut self, session: SessionId, timeout_ms: i32, out: &mut Vec<Effect>) {
        if self.phase == Phase::Serving {
            if let Some(observers) = &mut self.observers {
                observers.record_own_revalidation(session);
            }
            let ask = Revalidate { session: session.0, timeout_ms };
            self.send(ask.packet(), out);
        }
    }
}
