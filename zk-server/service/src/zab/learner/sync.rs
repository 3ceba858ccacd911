//! From DIFF, TRUNC or SNAP to UPTODATE (Java: `Learner.syncWithLeader` of 3.9.5).
//!
//! A leader of 3.6 or 3.9 keeps committing while it takes its snapshot, so proposals and commits that are in the snapshot
//! may follow it. They are passed over; a hole within the current epoch never is.

use bytes::Bytes;
use proto::quorum::{PacketType, QuorumPacket};

use crate::config::Role;
use crate::ids::{LinkId, Now, ServerId, Zxid};
use crate::mutants::{self, Mutant};
use crate::quorum::View;
use crate::store::epochs::EpochFile;
use crate::store::orders::DiskOrder;
use crate::tree::Database;
use crate::zab::config::{self, Transaction};
use crate::zab::event::{Event, Sync};
use crate::zab::io::Effect;

use crate::zab::observer_master::ObserverMaster;

use super::{Learner, Phase, Waiting, role_in};

impl Learner {
    pub(super) fn begin_sync(&mut self, packet: &QuorumPacket, out: &mut Vec<Effect>) {
        let zxid = Zxid(packet.zxid);
        let leader = self.source();
        let ours = self.applied;
        let receiving = |sync| Effect::Log(Event::Receiving { leader, sync, zxid, ours });
        match packet.kind {
            PacketType::Diff if ours >= Zxid::ZERO => {
                out.push(receiving(Sync::Diff));
                self.phase = Phase::Synchronizing;
            }
            PacketType::Trunc if (Zxid::ZERO..=self.applied).contains(&zxid) => {
                out.push(receiving(Sync::Trunc));
                if zxid == self.applied {
                    self.phase = Phase::Synchronizing;
                } else {
                    self.truncate(zxid, out);
                }
            }
            PacketType::Snap if zxid >= Zxid::ZERO => {
                out.push(receiving(Sync::Snap));
                self.phase = Phase::ReceivingSnapshot { zxid };
                out.push(Effect::ReceiveSnapshot { link: self.link, zxid });
            }
            kind => self.abandon_on_unexpected(kind, out),
        }
    }

    /// Applies the snapshot that `ReceiveSnapshot` requested.
    pub fn on_snapshot(
        &mut self,
        link: LinkId,
        database: Box<Database>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Phase::ReceivingSnapshot { zxid } = self.phase else {
            return;
        };
        if link != self.link {
            return;
        }

        self.silence.reset(now);
        out.push(Effect::Disk(DiskOrder::SaveSnapshot(database.image())));
        out.push(Effect::Install(database));
        self.applied = zxid;
        self.last = zxid;
        self.phase = Phase::Synchronizing;
    }

    fn truncate(&mut self, zxid: Zxid, out: &mut Vec<Effect>) {
        self.phase = Phase::Truncating { zxid };
        self.truncating = true;
        let more =
            mutants::is_active(Mutant::CutOneMore) || mutants::is_active(Mutant::CutOneMoreUnseen);
        let zxid = Zxid(zxid.0 - i64::from(more));
        out.push(Effect::Disk(DiskOrder::Truncate { zxid }));
    }

    /// Installs the database that is left after TRUNC, and handles the packets that have arrived meanwhile.
    pub(super) fn on_truncated(
        &mut self,
        database: Box<Database>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Phase::Truncating { zxid } = self.phase else {
            return;
        };

        self.truncating = false;
        let end = database.last_zxid();
        out.push(Effect::Install(database));

        // No transaction has the zxid at which an epoch begins, so the log ends before it. Nothing is missing then, because the
        // log had transactions of that epoch.
        let is_epoch_start = zxid.begins_epoch() && zxid.epoch() == self.applied.epoch();
        let ends_as_requested = end == zxid || (is_epoch_start && end < zxid);
        let is_unchecked = mutants::is_active(Mutant::CutOneMoreUnseen);
        if !ends_as_requested && !is_unchecked {
            // The remaining log is valid, and the leader sends the rest at the next connection.
            let reason =
                format!("the leader wants the log to end at 0x{zxid:x}; cut, it ends at 0x{end:x}");
            return self.abandon(reason, out);
        }

        self.applied = zxid;
        self.last = zxid;
        self.phase = Phase::Synchronizing;

        for packet in std::mem::take(&mut self.held) {
            if self.phase == Phase::Over {
                return;
            }
            self.on_sync_packet(packet, now, out);
        }
    }

    pub(super) fn on_sync_packet(&mut self, packet: QuorumPacket, now: Now, out: &mut Vec<Effect>) {
        let zxid = Zxid(packet.zxid);
        match packet.kind {
            PacketType::Proposal => {
                let record = packet.data.unwrap_or_default();
                self.on_sync_proposal(zxid, record, out);
            }
            PacketType::Commit => self.on_sync_commit(zxid, None, out),
            PacketType::CommitAndActivate => match packet.decode_activation() {
                Ok((leader, _)) => self.on_sync_commit(zxid, Some(ServerId(leader)), out),
                Err(error) => self.abandon(error.to_string(), out),
            },
            PacketType::Inform => {
                let record = packet.data.unwrap_or_default();
                self.on_sync_inform(zxid, record, None, out);
            }
            PacketType::InformAndActivate => match packet.decode_activation() {
                Ok((leader, record)) => {
                    self.on_sync_inform(zxid, record, Some(ServerId(leader)), out)
                }
                Err(error) => self.abandon(error.to_string(), out),
            },
            PacketType::NewLeader if self.phase == Phase::Synchronizing => {
                self.on_new_leader(&packet, out);
            }
            PacketType::UpToDate if mutants::is_active(Mutant::NeverUpToDate) => {}
            PacketType::UpToDate if self.phase == Phase::Established => {
                self.on_up_to_date(now, out);
            }
            PacketType::Ping => {}
            kind => self.abandon_on_unexpected(kind, out),
        }
    }

    fn on_sync_proposal(&mut self, zxid: Zxid, record: Bytes, out: &mut Vec<Effect>) {
        if zxid <= self.last {
            return;
        }
        if let Some(config) = self.check_proposal(zxid, &record, out) {
            self.last = zxid;
            self.waiting.push_back(Waiting { zxid, record, config });
        }
    }

    /// Checks that a proposal is the next one or of a later epoch, and can be parsed. Otherwise ends the role and returns
    /// `None`. The inner value is the new configuration of a reconfiguration.
    pub(super) fn check_proposal(
        &mut self,
        zxid: Zxid,
        record: &[u8],
        out: &mut Vec<Effect>,
    ) -> Option<Option<View>> {
        // A proposal of a later epoch is accepted with any counter.
        let is_later_epoch = zxid.epoch() > self.last.epoch();
        if !zxid.is_successor_of(self.last) && !is_later_epoch {
            let last = self.last;
            let next = self.last.next();
            let reason = format!(
                "DIFF sync got proposal 0x{zxid:x}, last queued 0x{last:x}, expected 0x{next:x}"
            );
            self.abandon(reason, out);
            return None;
        }

        match config::parse_transaction(zxid, record) {
            Ok(Transaction::Plain) => Some(None),
            Ok(Transaction::Reconfig(view)) => {
                self.record_proposed_config(&view, out);
                Some(Some(view))
            }
            Err(reason) => {
                self.abandon(reason, out);
                None
            }
        }
    }

    fn on_sync_commit(&mut self, zxid: Zxid, leader: Option<ServerId>, out: &mut Vec<Effect>) {
        if zxid <= self.applied {
            return;
        }

        match self.waiting.pop_front() {
            Some(next) if next.zxid == zxid => {
                self.apply(zxid, next.record, out);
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

    /// A leader of 3.4 proposes to observers too what it will inform them of.
    fn on_sync_inform(
        &mut self,
        zxid: Zxid,
        record: Bytes,
        leader: Option<ServerId>,
        out: &mut Vec<Effect>,
    ) {
        if zxid <= self.applied {
            return;
        }
        if self.waiting.front().is_none() {
            self.on_sync_proposal(zxid, record, out);
        }
        if self.phase != Phase::Over {
            self.on_sync_commit(zxid, leader, out);
        }
    }

    fn apply(&mut self, zxid: Zxid, record: Bytes, out: &mut Vec<Effect>) {
        debug_assert!(self.applied < zxid, "commits are in order");
        debug_assert!(zxid <= self.last, "a commit was proposed");
        self.applied = zxid;
        out.push(Effect::Apply { zxid, record });
        if self.phase != Phase::Synchronizing {
            self.queue_ack(zxid);
        }
    }

    /// The leader waits for an ACK of every proposal that it sent after NEWLEADER, whether it has
    /// committed it since or not (Java: `SyncLimitCheck`).
    pub(super) fn queue_ack(&mut self, zxid: Zxid) {
        if self.role == Role::Participant {
            self.unacked.push_back(zxid);
        }
    }

    /// Everything committed is applied, and on its way to the disk: the epoch is next.
    fn on_new_leader(&mut self, packet: &QuorumPacket, out: &mut Vec<Effect>) {
        let epoch = self.epoch;
        let theirs = Zxid(packet.zxid).epoch();
        if theirs != epoch {
            let reason = format!("NEWLEADER of epoch {theirs} from the leader of epoch {epoch}");
            return self.abandon(reason, out);
        }

        let text = packet.bytes();
        if text.len() > 1 && self.settings.reconfig_enabled {
            match config::parse_view("the leader's NEWLEADER", text) {
                Ok(view) => {
                    self.record_proposed_config(&view, out);
                    // A serving leader sends its last proposed configuration (as Java does). If that proposal is still
                    // uncommitted, its commit activates it, and UPTODATE must not.
                    let is_same = |config: &View| config.version() == view.version();
                    let mut proposed = self.waiting.iter().filter_map(|w| w.config.as_ref());
                    if !proposed.any(is_same) {
                        self.configured = Some(view);
                    }
                }
                Err(reason) => return self.abandon(reason, out),
            }
        }

        self.phase = Phase::Establishing;
        out.push(Effect::Disk(DiskOrder::WriteEpoch { which: EpochFile::Current, value: epoch }));
    }

    /// Transactions and epoch are on disk.
    pub(super) fn finish_sync(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.silence.reset(now);
        self.start.current_epoch = self.epoch;
        self.phase = Phase::Established;
        self.acknowledge(self.epoch.zxid(0), out);
    }

    fn on_up_to_date(&mut self, now: Now, out: &mut Vec<Effect>) {
        if let Some(view) = self.configured.take() {
            self.activate_config(view, None, out);
            if self.phase == Phase::Over {
                return;
            }
        }

        self.phase = Phase::Serving;
        self.acknowledge(self.epoch.zxid(0), out);
        if self.settings.observer_masters && self.role == Role::Participant {
            let me = self.start.me;
            let epoch = self.epoch;
            let master =
                ObserverMaster::new(self.settings, me, epoch, self.link, self.applied, now);
            self.observers = Some(Box::new(master));
        }

        out.push(Effect::Serve { epoch: self.epoch });
        let waiting = std::mem::take(&mut self.waiting);
        if self.role == Role::Observer {
            // An observer is informed of them when they are committed.
            self.last = self.applied;
            return;
        }

        for next in waiting {
            self.log_proposal(next.zxid, next.record, next.config, out);
        }
    }

    pub(super) fn acknowledge(&self, zxid: Zxid, out: &mut Vec<Effect>) {
        self.send(QuorumPacket::new(PacketType::Ack, zxid.0), out);
    }

    fn record_proposed_config(&mut self, view: &View, out: &mut Vec<Effect>) {
        let view = view.with_hosts_of(&self.start.active);
        if self.settings.reconfig_enabled && view.version() != self.start.last_seen.version() {
            self.start.last_seen = view.clone();
            out.push(Effect::Seen(view));
        }
    }

    /// Java: `QuorumPeer.processReconfig`. A change of this server's role, or of the leader, ends its role.
    pub(super) fn activate_config(
        &mut self,
        view: View,
        leader: Option<ServerId>,
        out: &mut Vec<Effect>,
    ) {
        let view = view.with_hosts_of(&self.start.active);
        let before = &self.start.active;
        if !self.settings.reconfig_enabled || view.version() <= before.version() {
            return;
        }

        let role_changes = role_in(&view, self.start.me) != self.role;
        let leader_changes = match leader {
            Some(leader) => leader != self.leader,
            None => {
                let voter_addresses = |view: &View| {
                    let server = view.server(self.leader)?;
                    (server.role == Role::Participant).then(|| server.addresses.clone())
                };
                voter_addresses(before).is_none()
                    || voter_addresses(before) != voter_addresses(&view)
            }
        };

        self.start.active = view.clone();
        out.push(Effect::Activate { view, leader });
        if role_changes || leader_changes {
            self.abandon("changes proposed in reconfig".to_owned(), out);
        }
    }
}

pub(super) fn commit_mismatch_message(zxid: Zxid, next: Option<Zxid>) -> String {
    match next {
        Some(next) => format!("Committing 0x{zxid:x}, but next proposal is 0x{next:x}"),
        None => format!("Committing 0x{zxid:x}, but there is no proposal"),
    }
}
