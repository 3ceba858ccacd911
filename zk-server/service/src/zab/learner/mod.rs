//! A server that follows or observes (Java: `Learner`, `Follower`, `Observer`).
//!
//! It logs and applies only what is committed until the leader sends UPTODATE; proposals wait in memory till
//! then. NEWLEADER is acknowledged after everything applied so far and the epoch are on disk (ZOOKEEPER-3911,
//! 4643, 4646), a proposal after it is logged.

mod broadcast;
mod discovery;
mod renewal;
mod sync;
mod twin_watch;

use std::collections::VecDeque;
use std::net::SocketAddr;

use bytes::Bytes;
use proto::quorum::{Identities, PacketType, QuorumPacket};

use crate::auth::Identity;
use crate::config::Role;
use crate::core::records::RecordBuffer;
use crate::ids::{Epoch, LinkId, Now, ServerId, Zxid};
use crate::quorum::View;
use crate::store::epochs::EpochFile;
use crate::store::orders::DiskDone;
use crate::tree::Database;

use super::event::Source;
use super::io::Effect;
use super::leader::LearnerStatus;
use super::observer_master::ObserverMaster;
use super::settings::{Settings, Start};
use super::silence::{Due, Silence};
use twin_watch::TwinWatch;

/// Number of link ids that a learner owns, from the one that it is given. They cover Java's five attempts to connect,
/// `leaderConnectDelayDuringRetryMs` apart, and some earlier ones with shorter pauses for a leader that is not listening
/// yet.
pub const LINKS: u64 = 10;
const FIRST_PAUSE_US: u64 = 5_000;

/// Phase of this learner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// Dialling, or waiting until `retry_us` to dial again.
    Connecting {
        dials: u64,
        give_up_us: u64,
        retry_us: Option<u64>,
        /// the last connection was accepted, and ended before a packet came
        was_accepted: bool,
    },
    /// FOLLOWERINFO or OBSERVERINFO is sent.
    Registering,
    /// The new epoch is being written.
    Accepting,
    /// ACKEPOCH is sent: DIFF, TRUNC or SNAP is next.
    Registered,
    ReceivingSnapshot {
        zxid: Zxid,
    },
    /// Packets of the leader wait meanwhile.
    Truncating {
        zxid: Zxid,
    },
    /// The history that is missing here comes in.
    Synchronizing,
    /// NEWLEADER has come, the epoch is being written.
    Establishing,
    /// NEWLEADER is acknowledged, UPTODATE is next.
    Established,
    Serving,
    Over,
}

/// A proposal that is not committed.
#[derive(Debug)]
struct Waiting {
    zxid: Zxid,
    record: Bytes,
    config: Option<View>,
}

#[derive(Debug)]
pub struct Learner {
    settings: Settings,
    start: Start,
    role: Role,
    leader: ServerId,
    /// observer: the followers that may serve it, in the order in which it tries them; empty: the leader
    masters: Vec<ServerId>,
    /// whom it has dialled last
    master: ServerId,
    first_link: LinkId,
    link: LinkId,
    phase: Phase,
    /// why the last dial failed
    unreachable: String,
    /// the leader's, once it has sent it
    epoch: Epoch,
    /// the epoch whose leader has another history than this server
    diverged_in: Option<Epoch>,
    /// the leader's silence, without the time that this server's disk takes
    silence: Silence,
    twin_watch: TwinWatch,
    /// renewals that the leader has not answered, each with the observer that has asked for it
    renewals: VecDeque<Option<LinkId>>,
    /// the leader has reported that it and all its learners keep leases
    all_keep_leases: bool,
    /// the leader's last answer has shown that some voter is one of Apache's
    has_foreign_voter: bool,
    /// the number of dials when the last connection was accepted
    dialled: u64,
    /// how long `Connecting` may last
    give_up_us: u64,
    /// the role has ended, and no packet of the leader has come in it
    has_reached_no_server_yet: bool,
    /// the last transaction here that is committed
    applied: Zxid,
    /// the last one that was proposed, or that is committed
    last: Zxid,
    /// while no server runs: proposals that are not committed, in order
    waiting: VecDeque<Waiting>,
    /// came while the log was being cut
    held: VecDeque<QuorumPacket>,
    /// proposals after NEWLEADER that are not acknowledged yet, in order
    unacked: VecDeque<Zxid>,
    /// while serving: proposals that are not committed, in order
    uncommitted: VecDeque<Waiting>,
    /// came with NEWLEADER
    configured: Option<View>,
    /// between the order to cut the log and the database that is left
    truncating: bool,
    /// while serving, when this follower is to serve observers
    observers: Option<Box<ObserverMaster>>,
    /// buffer for the requests that are forwarded to the leader
    requests: RecordBuffer,
    /// the identities of the last forwarded request's client
    last_identities: Box<[Identity]>,
    /// `last_identities`, encoded
    last_auth: Identities,
}

impl Learner {
    /// Dials `leader`, or one of `masters` in turn. Whether this server follows or observes is in its
    /// configuration.
    pub fn new(
        settings: Settings,
        start: Start,
        leader: ServerId,
        masters: Vec<ServerId>,
        first_link: LinkId,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Self {
        let role = role_in(&start.active, start.me);
        let limit = match settings.connect_limit {
            0 if role == Role::Participant => {
                let limit = settings.ticks_us(settings.init_limit);
                limit.min(start.takeover_timeout_us)
            }
            0 => settings.ticks_us(settings.init_limit),
            limit => settings.ticks_us(limit),
        };

        let give_up_us = now.mono_us + limit;
        let mut learner = Self {
            role,
            leader,
            master: leader,
            masters,
            first_link,
            link: first_link,
            phase: Phase::Connecting { dials: 0, give_up_us, retry_us: None, was_accepted: false },
            unreachable: String::new(),
            epoch: start.accepted_epoch,
            diverged_in: None,
            silence: Silence::new(now),
            twin_watch: TwinWatch::default(),
            renewals: VecDeque::new(),
            all_keep_leases: false,
            has_foreign_voter: false,
            dialled: 0,
            give_up_us,
            has_reached_no_server_yet: false,
            applied: start.last_zxid,
            last: start.last_zxid,
            waiting: VecDeque::new(),
            held: VecDeque::new(),
            unacked: VecDeque::new(),
            uncommitted: VecDeque::new(),
            configured: None,
            truncating: false,
            observers: None,
            requests: RecordBuffer::default(),
            last_identities: Box::default(),
            last_auth: Identities::default(),
            settings,
            start,
        };
        learner.begin_connecting(now, out);
        learner
    }

    /// Makes this learner ask the leader of that epoch for a snapshot.
    pub fn set_diverged_in(&mut self, epoch: Option<Epoch>) {
        self.diverged_in = epoch;
    }

    pub fn on_packet(
        &mut self,
        link: LinkId,
        packet: QuorumPacket,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if link != self.link {
            if let Some(observers) = &mut self.observers {
                observers.on_packet(link, &packet, &self.start, db, now, out);
            }
            return;
        }

        self.silence.reset(now);
        match self.phase {
            Phase::Registering => self.on_leader_info(&packet, db, now, out),
            Phase::Registered => self.begin_sync(&packet, out),
            Phase::Truncating { .. } => self.held.push_back(packet),
            Phase::Synchronizing | Phase::Establishing | Phase::Established => {
                self.on_sync_packet(packet, now, out);
            }
            Phase::Serving => {
                if let Some(observers) = &mut self.observers {
                    observers.begin_syncs(&self.start, db, now, out);
                }
                self.on_broadcast_packet(packet, out);
            }
            // The leader sends nothing before the learner has identified itself.
            Phase::Connecting { .. } | Phase::Accepting | Phase::ReceivingSnapshot { .. } => {
                self.abandon_on_unexpected(packet.kind, out);
            }
            Phase::Over => {}
        }
    }

    /// A part of a long packet has arrived, so the leader is not silent.
    pub fn on_receiving(&mut self, link: LinkId, now: Now) {
        if link == self.link {
            self.silence.reset(now);
        }
    }

    /// `EpochWritten`, `Reloaded`, `Logged`, `LogRead`; others mean nothing to a learner.
    pub fn on_disk_done(&mut self, done: DiskDone, db: &Database, now: Now, out: &mut Vec<Effect>) {
        match done {
            DiskDone::EpochWritten { which, value } => match (which, self.phase) {
                (EpochFile::Accepted, Phase::Accepting) if value == self.epoch => {
                    self.on_epoch_accepted(db, now, out);
                }
                (EpochFile::Current, Phase::Establishing) if value == self.epoch => {
                    self.finish_sync(now, out);
                }
                _ => {}
            },
            DiskDone::Reloaded { database } if self.truncating => {
                self.silence.reset(now);
                self.on_truncated(database, now, out);
            }
            DiskDone::Logged { zxid } => self.on_logged(zxid, out),
            DiskDone::LogRead { link, records } => {
                if let Some(observers) = &mut self.observers {
                    observers.on_log_read(link, &records, &self.start, db, now, out);
                }
            }
            _ => {}
        }
    }

    /// Dialling failed, or the connection is gone.
    pub fn on_link_closed(&mut self, link: LinkId, reason: &str, now: Now, out: &mut Vec<Effect>) {
        if self.phase == Phase::Over {
            return;
        }

        if link != self.link {
            if let Some(observers) = &mut self.observers {
                observers.on_link_closed(link, reason, out);
            }
            return;
        }

        // A refusal arrives at once. A leader that has kept the connection was waiting for a quorum, and is not to be passed over.
        let has_waited = self.is_silent(now) && self.masters.is_empty();
        if self.phase == Phase::Registering && !has_waited {
            self.phase = Phase::Connecting {
                dials: self.dialled,
                give_up_us: self.give_up_us,
                retry_us: None,
                was_accepted: true,
            };
        }

        if matches!(self.phase, Phase::Connecting { .. }) {
            self.on_dial_failed(reason, now, out);
        } else {
            let reason = format!("the connection to {} is gone: {reason}", self.master_name());
            self.finish(reason, out);
        }
    }

    pub fn tick(&mut self, now: Now, out: &mut Vec<Effect>) {
        match self.phase {
            Phase::Connecting { retry_us, .. } if retry_us.is_some_and(|at| at <= now.mono_us) => {
                self.dial(out);
            }
            Phase::Connecting { give_up_us, .. } if give_up_us <= now.mono_us => {
                let mut reason = format!("{} can't be reached in time", self.master_name());
                if !self.unreachable.is_empty() {
                    reason = format!("{reason}: {}", self.unreachable);
                }
                self.has_reached_no_server_yet = true;
                self.abandon(reason, out);
            }
            _ => {}
        }

        if self.leader_deadline_us().is_some_and(|at| at <= now.mono_us) {
            let master = self.master_name();
            let ms = self.silence.elapsed_ms(now);
            self.abandon(format!("{master} has been silent for {ms} ms"), out);
        }

        if self.may_leave_early() {
            self.detect_failed_master(now, out);
        }
        if let Some(observers) = &mut self.observers {
            observers.tick(now, out);
        }
    }

    /// In microseconds of `Now::mono_us`.
    pub fn next_deadline(&self) -> Option<u64> {
        let own = match self.phase {
            Phase::Connecting { give_up_us, retry_us, .. } => {
                Some(retry_us.map_or(give_up_us, |at| at.min(give_up_us)))
            }
            _ => [self.leader_deadline_us(), self.early_deadline_us()].into_iter().flatten().min(),
        };
        let observers = self.observers.as_ref().and_then(|o| o.next_deadline());
        [own, observers].into_iter().flatten().min()
    }

    /// Until when the leader has to send something; `None` while this side is at work.
    fn leader_deadline_us(&self) -> Option<u64> {
        let ticks = match self.phase {
            Phase::Registering | Phase::Registered | Phase::Synchronizing => {
                self.settings.init_limit
            }
            Phase::Established | Phase::Serving => self.settings.sync_limit,
            _ => return None,
        };
        Some(self.silence.since_us() + self.settings.ticks_us(ticks))
    }

    fn early_deadline_us(&self) -> Option<u64> {
        if self.may_leave_early() { self.silence.next_deadline(&self.settings) } else { None }
    }

    fn detect_failed_master(&mut self, now: Now, out: &mut Vec<Effect>) {
        match self.silence.tick(&self.settings, now) {
            Some(Due::Probe) => out.push(Effect::Probe { server: self.master }),
            Some(Due::Overdue) => {
                let master = self.master_name();
                let ms = self.silence.elapsed_ms(now);
                let reason =
                    format!("{master} has been silent for {ms} ms, and clients have no lease");
                self.abandon(reason, out);
            }
            Some(Due::Failed) => {
                let master = self.master_name();
                let ms = self.silence.elapsed_ms(now);
                let reason = format!(
                    "{master} has been silent for {ms} ms, and its machine does not answer"
                );
                self.abandon(reason, out);
            }
            None => {}
        }
    }

    /// Whether nothing has come for longer than a leader that serves pauses.
    fn is_silent(&self, now: Now) -> bool {
        self.leader_deadline_us().is_some() && self.silence.is_silent(&self.settings, now)
    }

    /// Returns the time for which the leader has been silent, or 0 if no ping is missing.
    pub fn leader_silence_us(&self, now: Now) -> u64 {
        if self.silence.is_silent(&self.settings, now) {
            self.silence.elapsed_ms(now) * 1000
        } else {
            0
        }
    }

    /// Reports whether the machine of that server is out of reach.
    pub fn set_unreachable(&mut self, server: ServerId, gone: bool, now: Now) {
        if server == self.master {
            self.silence.set_unreachable(gone, &self.settings, now);
        }
    }

    /// Whether the leader's port has ever accepted a connection.
    pub fn has_connected(&self) -> bool {
        self.dialled > 0
    }

    /// Whether this role has ended without a packet of the leader that was elected.
    pub fn never_reached_leader(&self) -> bool {
        self.has_reached_no_server_yet && self.masters.is_empty() && self.role == Role::Participant
    }

    /// Whether the files have run ahead of the database, so that `DiskOrder::Reload` has to come
    /// before anything else when this role ends here.
    pub fn needs_reload(&self) -> bool {
        self.truncating
    }

    /// The last transaction that was applied.
    pub fn applied(&self) -> Zxid {
        self.applied
    }

    pub fn phase(&self) -> Phase {
        self.phase
    }

    /// The server that this one follows.
    pub fn leader(&self) -> ServerId {
        self.leader
    }

    /// The server that it is connected to, or dials: the leader, or the master of an observer.
    pub fn master(&self) -> ServerId {
        self.master
    }

    /// Number of observer masters that have been tried and left.
    pub fn tried_master_count(&self) -> usize {
        let at = self.masters.iter().position(|&id| id == self.master);
        at.map_or(0, |at| at + 1)
    }

    fn source(&self) -> Source {
        if self.masters.is_empty() || self.master == self.leader {
            Source::Leader(self.leader)
        } else {
            Source::ObserverMaster(self.master)
        }
    }

    fn master_name(&self) -> String {
        match self.source() {
            Source::Leader(id) => format!("leader {id}"),
            Source::ObserverMaster(id) => format!("observer master {id}"),
        }
    }

    /// Observers that are sent commits; `None`: this server serves none.
    pub fn synced_observers(&self) -> Option<usize> {
        self.observers.as_ref().map(|o| o.synced_observers())
    }

    /// For operators.
    pub fn observers(&self) -> Vec<LearnerStatus> {
        self.observers.as_ref().map_or_else(Vec::new, |o| o.status())
    }

    /// `orst`
    pub fn reset_observers(&mut self) {
        if let Some(observers) = &mut self.observers {
            observers.reset();
        }
    }

    /// Whether observers may connect.
    pub fn serves_observers(&self) -> bool {
        self.observers.is_some()
    }

    /// An observer has connected.
    pub fn on_observer_accepted(&mut self, link: LinkId, peer: SocketAddr, now: Now) {
        if let Some(observers) = &mut self.observers {
            observers.on_accepted(link, peer, now);
        }
    }

    /// The last byte of a `SendSnapshot` has been written.
    pub fn on_snapshot_sent(&mut self, link: LinkId, now: Now) {
        if let Some(observers) = &mut self.observers {
            observers.on_snapshot_sent(link, now);
        }
    }

    /// The leader's epoch, as far as it is known.
    pub fn epoch(&self) -> Epoch {
        self.epoch
    }

    pub fn role(&self) -> Role {
        self.role
    }

    fn send(&self, packet: QuorumPacket, out: &mut Vec<Effect>) {
        out.push(Effect::Send { link: self.link, packet });
    }

    fn abandon_on_unexpected(&mut self, kind: PacketType, out: &mut Vec<Effect>) {
        let leader = self.master_name();
        let phase = self.phase;
        self.abandon(format!("{leader} sent {kind:?} to a learner that is {phase:?}"), out);
    }

    fn abandon(&mut self, reason: String, out: &mut Vec<Effect>) {
        if self.phase != Phase::Over {
            out.push(Effect::Close { link: self.link });
            self.finish(reason, out);
        }
    }

    /// The link is closed already.
    fn finish(&mut self, reason: String, out: &mut Vec<Effect>) {
        self.phase = Phase::Over;
        self.held.clear();
        self.waiting.clear();
        if let Some(observers) = self.observers.take() {
            observers.close_all(out);
        }
        out.push(Effect::Abandon { reason });
    }
}

/// A server that is not in the configuration follows without a vote.
fn role_in(view: &View, me: ServerId) -> Role {
    match view.server(me) {
        Some(server) => server.role,
        None => Role::Participant,
    }
}
