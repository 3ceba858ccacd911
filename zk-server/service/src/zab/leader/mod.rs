//! A server that leads (Java: `Leader`).
//!
//! All its answers come from its inputs: packets of learners, completions of the disk, the server's
//! transactions. Between two calls everything that it has committed is in the database.

mod acks;
mod broadcast;
mod covers;
mod discovery;
mod proposal;
mod quorum;
mod restore;
mod rounds;
mod status;
mod sync;
mod twins;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use bytes::Bytes;
use proto::quorum::QuorumPacket;
use proto_runtime::metrics::Summary;

use super::handler::{Handler, Handlers, Stage};
use super::io::Effect;
use super::settings::{Settings, Start};
use crate::ids::{Epoch, LinkId, Now, ServerId, Zxid};
use crate::mutants::{self, Mutant};
use crate::quorum::View;
use crate::store::epochs::EpochFile;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::tree::Database;
use covers::Covers;
use proposal::Outstanding;
use quorum::Views;
use restore::RestoreStep;
use rounds::Rounds;
pub use status::{LeaderStatus, LearnerStatus, ProposalSizes};

/// Phase of this leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Waits for a quorum that sends what epochs it has accepted.
    Discovering,
    /// The new epoch is being written, here and by the learners.
    Accepting,
    /// Waits for a quorum that accepts the new epoch.
    Electing,
    /// Waits for a quorum that has the leader's history.
    Establishing,
    Serving,
    Over,
}

#[derive(Debug)]
pub struct Leader {
    settings: Settings,
    start: Start,
    views: Views,
    phase: Phase,
    /// the new epoch, as far as it is known while discovering
    epoch: Epoch,
    began_us: u64,
    /// until when this phase has to end
    deadline_us: Option<u64>,
    /// until when this server's disk has to have written an epoch
    disk_deadline_us: Option<u64>,
    /// have sent which epoch they accepted
    connecting: BTreeSet<ServerId>,
    /// have accepted the new one
    electing: BTreeSet<ServerId>,
    /// have the leader's history on their disks
    established: BTreeSet<ServerId>,
    /// have sent no fingerprint: Apache's servers, and those of earlier releases
    foreign_voters: BTreeSet<ServerId>,
    learners: Handlers,
    outstanding: Outstanding,
    last_proposed: Zxid,
    last_committed: Zxid,
    proposal_sizes: ProposalSizes,
    /// milliseconds from the making of a transaction to each server's ACK
    ack_ms: BTreeMap<ServerId, Summary>,
    /// a reconfiguration has made another server the leader
    resigned: bool,
    rounds: Rounds,
    covers: Covers,
    ticks: u64,
    /// a learner's connection has ended since the last half tick
    has_lost_learner: bool,
    /// the last time at which a quorum was heard, as of the last half tick
    quorum_heard_us: Option<u64>,
    /// half ticks are odd
    half_tick: bool,
    next_half_us: u64,
    /// an operator's snapshot instead of this server's history, until a quorum has it
    restore: Option<RestoreStep>,
}

impl Leader {
    /// Does nothing before the quorum port is open, but wait for it.
    pub fn new(settings: Settings, start: Start, now: Now) -> Self {
        Self {
            views: Views::new(start.active.clone(), start.last_seen.clone()),
            phase: Phase::Discovering,
            epoch: start.accepted_epoch.offset(1),
            began_us: now.mono_us,
            deadline_us: Some(now.mono_us + settings.ticks_us(settings.init_limit)),
            disk_deadline_us: None,
            connecting: BTreeSet::new(),
            electing: BTreeSet::new(),
            established: BTreeSet::new(),
            foreign_voters: BTreeSet::new(),
            learners: Handlers::new(settings),
            outstanding: Outstanding::default(),
            last_proposed: Zxid::ZERO,
            last_committed: Zxid::ZERO,
            proposal_sizes: ProposalSizes::default(),
            ack_ms: BTreeMap::new(),
            resigned: false,
            rounds: Rounds::default(),
            covers: Covers::default(),
            ticks: 0,
            has_lost_learner: false,
            quorum_heard_us: None,
            half_tick: false,
            next_half_us: 0,
            restore: None,
            settings,
            start,
        }
    }

    /// The quorum port is open: learners can come.
    pub fn on_listening(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.phase == Phase::Discovering {
            let me = self.start.me;
            let accepted = self.start.accepted_epoch;
            self.record_accepted_epoch(me, accepted, now, out);
        }
    }

    /// The present answer of the oracle.
    pub fn set_oracle_grant(
        &mut self,
        grants: bool,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if self.start.oracle.is_none() {
            return;
        }

        self.start.oracle = Some(grants);
        let me = self.start.me;
        match self.phase {
            Phase::Discovering if self.connecting.contains(&me) => {
                self.record_accepted_epoch(me, self.start.accepted_epoch, now, out);
            }
            Phase::Electing => self.check_elected(db, now, out),
            Phase::Establishing => self.check_established(now, out),
            _ => {}
        }
    }

    /// The servers whose votes have made this one the leader have turned away: they have started again, or follow another
    /// leader. Nothing is proposed yet, so it may look again too (Java's waits for `initLimit`).
    pub fn on_support_lost(&mut self, out: &mut Vec<Effect>) {
        let is_forming = !matches!(self.phase, Phase::Serving | Phase::Over);
        let followers = self.learners.values().filter_map(|learner| learner.server);
        let present: BTreeSet<ServerId> = followers.chain([self.start.me]).collect();
        let is_followed = self.views.have_quorum(&present) || self.is_backed_by_oracle();
        if is_forming && !is_followed && !mutants::is_active(Mutant::LeadNobody) {
            let reason = "the servers that elected this one look for a leader again";
            self.abandon(reason.to_owned(), out);
        }
    }

    /// Reports whether the machine of that server is out of reach.
    pub fn set_unreachable(&mut self, server: ServerId, gone: bool, now: Now) {
        for learner in self.learners.values_mut() {
            if learner.server == Some(server) {
                learner.silence.set_unreachable(gone, &self.settings, now);
            }
        }
    }

    /// Time before another server has its turn.
    fn takeover_timeout_us(&self) -> u64 {
        let limit = self.settings.ticks_us(self.settings.init_limit);
        limit.min(self.start.takeover_timeout_us)
    }

    /// Orders the write of an epoch file, with a deadline: another server should lead if this disk hangs.
    fn write_epoch(&mut self, which: EpochFile, now: Now, out: &mut Vec<Effect>) {
        if !mutants::is_active(Mutant::WaitForDisk) {
            self.disk_deadline_us = Some(now.mono_us + self.takeover_timeout_us());
        }
        let value = self.epoch;
        debug_assert!(value > self.start.accepted_epoch, "an epoch never falls");
        out.push(Effect::Disk(DiskOrder::WriteEpoch { which, value }));
    }

    /// A learner has connected.
    pub fn on_accepted(&mut self, link: LinkId, peer: SocketAddr, now: Now) {
        self.learners.on_accepted(link, peer, self.ticks, now);
    }

    pub fn on_packet(
        &mut self,
        link: LinkId,
        packet: QuorumPacket,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let Some(learner) = self.learners.get_mut(&link) else {
            return;
        };
        if self.phase == Phase::Over {
            return;
        }

        learner.received += 1;
        let done = match learner.stage {
            Stage::Connected => self.on_learner_info(link, &packet, now, out),
            Stage::Informed => self.on_ack_epoch(link, &packet, db, now, out),
            Stage::Syncing => self.on_new_leader_ack(link, &packet, now, out),
            Stage::Active => self.on_broadcast_packet(link, &packet, now, out),
            Stage::Known | Stage::Elected { .. } | Stage::ReadingLog { .. } | Stage::Synced => {
                Err(format!("it sent {:?} before it was its turn", packet.kind))
            }
        };
        if let Err(reason) = done {
            self.close(link, reason, out);
        }
    }

    /// A part of a long packet has arrived, so the learner is not silent.
    pub fn on_receiving(&mut self, link: LinkId, now: Now) {
        if self.learners.get(&link).is_some_and(|learner| learner.stage == Stage::Active) {
            self.learners.renew_deadline(link, self.ticks, now);
        }
    }

    /// Returns the time on that learner's clock up to which its reports have arrived. Twins have two clocks, and so no such time.
    pub fn reported_us(&self, server: ServerId) -> Option<u64> {
        let mut learners = self.learners.serving_as(server);
        let learner = learners.next()?;
        learners.next().is_none().then_some(learner.reported_us)
    }

    /// The connection is closed or broken. No answer to an `Effect::Close` is needed.
    pub fn on_link_closed(&mut self, link: LinkId, reason: &str, out: &mut Vec<Effect>) {
        self.remove_learner(link, reason.to_owned(), out);
    }

    /// `EpochWritten`, `Logged` and `LogRead`; others mean nothing to a leader.
    pub fn on_disk_done(&mut self, done: DiskDone, db: &Database, now: Now, out: &mut Vec<Effect>) {
        if self.phase == Phase::Over {
            return;
        }

        match done {
            DiskDone::EpochWritten { which, value } if value == self.epoch => {
                self.disk_deadline_us = None;
                match (which, self.phase) {
                    (EpochFile::Accepted, Phase::Accepting) => self.on_epoch_accepted(db, now, out),
                    (EpochFile::Current, Phase::Establishing) => {
                        self.established.insert(self.start.me);
                        if self.is_persisting() {
                            self.set_deadline(now);
                        }
                        self.check_established(now, out);
                    }
                    _ => {}
                }
            }
            DiskDone::Logged { zxid } => self.on_logged(zxid, now, out),
            DiskDone::LogRead { link, records } => self.on_log_read(link, &records, db, now, out),
            _ => {}
        }
    }

    /// The last byte of a `SendSnapshot` has been written: from here on the learner is expected to
    /// answer within `initLimit`.
    pub fn on_snapshot_sent(&mut self, link: LinkId, now: Now) {
        if self.deadline_us.is_some() && self.is_sending_snapshot_to_voter() {
            self.set_deadline(now);
        }
        self.learners.on_snapshot_sent(link, now);
    }

    /// The server has made a transaction and `DiskOrder::Append` is ordered. `config`: the new
    /// configuration, when the transaction is a reconfiguration.
    pub fn on_txn_appended(
        &mut self,
        zxid: Zxid,
        record: Bytes,
        config: Option<View>,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if self.phase == Phase::Serving {
            self.proposal_sizes.record(record.len());
            self.propose(zxid, record, config, now, out);
        }
    }

    pub fn tick(&mut self, now: Now, out: &mut Vec<Effect>) {
        if self.disk_deadline_us.is_some_and(|at| at <= now.mono_us) {
            let reason = "this server's disk does not write the new epoch (dmesg, iostat)";
            return self.abandon(reason.to_owned(), out);
        }

        if self.deadline_us.is_some_and(|at| at <= now.mono_us) {
            if !self.is_sending_snapshot_to_voter() {
                let reason = self.timeout_reason();
                return self.abandon(reason, out);
            }
            self.set_deadline(now);
        }

        for link in self.learners.timed_out_links(now) {
            let reason = "it has been silent for too long, or the quorum has not formed in time";
            self.close(link, reason.to_owned(), out);
        }

        self.drop_dark_followers(now, out);
        if self.next_half_us <= now.mono_us {
            match self.phase {
                Phase::Serving => self.on_half_tick(now, out),
                _ if self.is_persisting() => self.ping_while_persisting(now, out),
                _ => {}
            }
        }
    }

    /// In microseconds of `Now::mono_us`.
    pub fn next_deadline(&self) -> Option<u64> {
        let half = self.phase == Phase::Serving || self.is_persisting();
        let half = half.then_some(self.next_half_us);
        let learners = self.learners.next_deadline();
        [half, learners, self.deadline_us, self.disk_deadline_us].into_iter().flatten().min()
    }

    /// Closes a learner's connection for what it did, or did not.
    fn close(&mut self, link: LinkId, reason: String, out: &mut Vec<Effect>) {
        if self.learners.contains_key(&link) {
            out.push(Effect::Close { link });
            self.remove_learner(link, reason, out);
        }
    }

    fn remove_learner(&mut self, link: LinkId, reason: String, out: &mut Vec<Effect>) {
        let Some(learner) = self.learners.remove_learner(link, reason, out) else {
            return;
        };

        self.has_lost_learner = true;
        self.rounds.remove_link(link);

        if self.phase != Phase::Establishing {
            return;
        }
        let Some(server) = learner.server else {
            return;
        };

        // Its ACK of NEWLEADER no longer counts: it may follow a later leader by the time that this server's disk is ready.
        let has_other_link = self
            .learners
            .values()
            .any(|other| other.server == Some(server) && other.stage == Stage::Synced);
        if !has_other_link {
            self.established.remove(&server);
        }
    }

    fn abandon(&mut self, reason: String, out: &mut Vec<Effect>) {
        if self.phase == Phase::Over {
            return;
        }
        self.phase = Phase::Over;
        self.deadline_us = None;
        self.disk_deadline_us = None;
        for link in std::mem::take(&mut *self.learners).into_keys() {
            out.push(Effect::Close { link });
        }
        out.push(Effect::Abandon { reason });
    }
}
