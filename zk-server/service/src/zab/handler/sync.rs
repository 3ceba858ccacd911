//! Brings a learner up to date (Java: second half of `LearnerHandler.run`, `LearnerSyncThrottler`).
//!
//! One call decides what a learner is missing, sends it, and adds the learner to the receivers of commits. No commit can
//! come between (TLA+ issues 1 and 2, ZOOKEEPER-3104).

use bytes::Bytes;
use proto::quorum::{PacketType, QuorumPacket};

use crate::config::Role;
use crate::ids::{Epoch, LinkId, Now, Zxid};
use crate::mutants::{self, Mutant};
use crate::store::orders::DiskOrder;
use crate::tree::Database;
use crate::zab::event::{Event, Sync};
use crate::zab::io::Effect;

use super::Handlers;
use super::state::Stage;
use super::sync_plan::{self, History, Plan};

/// Result of the first step of a synchronisation.
#[derive(Debug)]
pub(in crate::zab) enum SyncStart {
    /// The missing transactions are being read from the log, or the learner is gone.
    Pending,
    /// All that is committed is sent; `Handlers::send_new_leader` ends it.
    Sent { role: Role },
}

impl Handlers {
    /// Sends a learner the committed transactions after `zxid`, the end of its history, or first orders them from the log.
    pub(in crate::zab) fn begin_sync(
        &mut self,
        link: LinkId,
        zxid: Zxid,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<SyncStart, String> {
        let plan = sync_plan::plan_sync(zxid, db, &self.settings);
        if let Plan::ReadLog { bytes } = plan {
            if let Some(learner) = self.all.get_mut(&link) {
                learner.stage = Stage::ReadingLog { zxid };
                learner.deadline_us = None;
                out.push(Effect::Disk(DiskOrder::ReadLog { link, after: zxid, bytes }));
            }
            return Ok(SyncStart::Pending);
        }
        let plan = self.check_history(link, zxid, plan, db, &[]);
        self.execute_plan(link, zxid, plan, db, now, out)
    }

    /// Applies the transactions that `DiskOrder::ReadLog` requested.
    pub(in crate::zab) fn on_log_read(
        &mut self,
        link: LinkId,
        records: &[(Zxid, Bytes)],
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<SyncStart, String> {
        match self.all.get(&link).map(|learner| learner.stage) {
            Some(Stage::ReadingLog { zxid }) => {
                let plan = sync_plan::plan_with_log(zxid, db, records, &self.settings);
                let plan = self.check_history(link, zxid, plan, db, records);
                self.execute_plan(link, zxid, plan, db, now, out)
            }
            _ => Ok(SyncStart::Pending),
        }
    }

    /// Returns the plan, or a snapshot in its place if the learner's zxids may belong to another history.
    fn check_history(
        &mut self,
        link: LinkId,
        zxid: Zxid,
        plan: Plan,
        db: &Database,
        log: &[(Zxid, Bytes)],
    ) -> Plan {
        let fingerprint = self.all.get_mut(&link).and_then(|learner| learner.fingerprint.take());
        if mutants::is_active(Mutant::TrustZxid) {
            return plan;
        }

        match (&plan, fingerprint) {
            (Plan::Diff { then, .. }, Some(theirs)) if !theirs.agrees_at(zxid, db, log, then) => {
                Plan::Snap
            }
            (Plan::Trunc { .. }, Some(theirs)) if !theirs.contains_end_of(db) => Plan::Snap,
            _ => plan,
        }
    }

    fn execute_plan(
        &mut self,
        link: LinkId,
        zxid: Zxid,
        plan: Plan,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<SyncStart, String> {
        let sync = match plan {
            Plan::Diff { .. } => Sync::Diff,
            Plan::Trunc { .. } => Sync::Trunc,
            Plan::Snap | Plan::ReadLog { .. } => Sync::Snap,
        };
        self.check_sync_limit(link, sync)?;

        let deadline = self.init_deadline_us(now);
        let Some(learner) = self.all.get_mut(&link) else {
            return Ok(SyncStart::Pending);
        };

        learner.stage = Stage::Syncing;
        learner.sync = Some(sync);
        learner.deadline_us = (sync != Sync::Snap).then_some(deadline);
        let server = learner.server.unwrap_or_default();
        let role = learner.role;
        let leader_zxid = db.last_zxid();
        out.push(Effect::Log(Event::Synchronizing {
            server,
            sync,
            learner_zxid: zxid,
            leader_zxid,
            min_committed: db.committed().min_zxid().unwrap_or(leader_zxid),
            max_committed: db.committed().max_zxid().unwrap_or(leader_zxid),
        }));

        let before = out.len();
        match plan {
            Plan::Diff { announce, then } => {
                send(link, QuorumPacket::new(PacketType::Diff, announce.0), out);
                send_committed(link, then, out);
            }
            Plan::Trunc { to } => {
                send(link, QuorumPacket::new(PacketType::Trunc, to.0), out);
            }
            Plan::Snap | Plan::ReadLog { .. } => {
                send(link, QuorumPacket::new(PacketType::Snap, leader_zxid.0), out);
                out.push(Effect::SendSnapshot { link });
            }
        }

        learner.sent += (out.len() - before) as u64;
        Ok(SyncStart::Sent { role })
    }

    /// Servers that vote are brought up to date in any case (Java: `LearnerSyncThrottler`).
    fn check_sync_limit(&self, link: LinkId, sync: Sync) -> Result<(), String> {
        let snap = sync == Sync::Snap;
        let (limit, what) = if snap {
            (self.settings.max_concurrent_snap_syncs, "snap")
        } else {
            (self.settings.max_concurrent_diff_syncs, "diff")
        };

        let syncs = self.current().filter_map(|learner| learner.sync);
        let running = syncs.filter(|&sync| (sync == Sync::Snap) == snap).count();
        let learner = self.all.get(&link);
        let exempt = learner.is_none_or(|learner| learner.role == Role::Participant);
        if exempt || running < limit {
            Ok(())
        } else {
            let next = running + 1;
            Err(format!(
                "too many concurrent {what} syncs: it would be number {next}, {limit} are allowed"
            ))
        }
    }

    /// NEWLEADER, behind everything that the learner lacked.
    pub(in crate::zab) fn send_new_leader(
        &mut self,
        link: LinkId,
        epoch: Epoch,
        config: Bytes,
        out: &mut Vec<Effect>,
    ) {
        let zxid = epoch.zxid(0);
        let new_leader = QuorumPacket::with_data(PacketType::NewLeader, zxid.0, config);
        if let Some(learner) = self.all.get_mut(&link) {
            learner.sent += 1;
            learner.last_zxid = zxid;
            send(link, new_leader, out);
        }
    }

    pub(in crate::zab) fn on_new_leader_ack(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        epoch: Epoch,
        now: Now,
    ) -> Result<(), String> {
        if packet.kind != PacketType::Ack {
            let kind = packet.kind;
            return Err(format!(
                "Next packet was supposed to be an ACK, but received packet: {kind:?}"
            ));
        }

        let zxid = Zxid(packet.zxid);
        let ours = epoch.zxid(0);
        if zxid != ours {
            return Err(format!(
                "NEWLEADER ACK is from a different epoch - current 0x{ours:x} received 0x{zxid:x}"
            ));
        }

        let deadline = self.init_deadline_us(now);
        if let Some(learner) = self.all.get_mut(&link) {
            learner.stage = Stage::Synced;
            learner.deadline_us = Some(deadline);
            learner.sync = None;
            learner.acks.start();
        }
        Ok(())
    }
}

fn send_committed(link: LinkId, history: History, out: &mut Vec<Effect>) {
    for (zxid, record) in history {
        send(link, QuorumPacket::with_data(PacketType::Proposal, zxid.0, record), out);
        send(link, QuorumPacket::new(PacketType::Commit, zxid.0), out);
    }
}

pub(in crate::zab) fn send(link: LinkId, packet: QuorumPacket, out: &mut Vec<Effect>) {
    out.push(Effect::Send { link, packet });
}
