//! The learners of a leader or of an observer master: their identities, their synchronization, and their timeouts (Java:
//! `LearnerHandler`, `LearnerMaster`). The master decides what a learner has to wait for, and what its packets mean.

mod state;
mod sync;
mod sync_plan;
mod twins;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};

use proto::quorum::payload::{LearnerInfo, PROTOCOL_VERSION, Touch};
use proto::quorum::{PacketType, QuorumPacket};

use crate::config::Role;
use crate::extensions::fingerprint::Fingerprint;
use crate::extensions::report::{COVERED, DISK_FULL};
use crate::ids::{Epoch, LinkId, Now, ServerId, SessionId, Zxid};
use crate::store::epochs::MAX_EPOCH;

use super::event::Event;
use super::io::Effect;
use super::leader::LearnerStatus;
use super::settings::Settings;

pub(super) use state::{Handler, Stage};
pub(super) use sync::{SyncStart, send};
pub(super) use twins::TOO_MANY_LINKS;

/// Content of a learner's first packet.
#[derive(Debug)]
pub(super) struct LearnerIdentity {
    pub server: ServerId,
    pub role: Role,
    pub accepted_epoch: Epoch,
}

#[derive(Debug)]
pub(super) struct Handlers {
    settings: Settings,
    all: BTreeMap<LinkId, Handler>,
}

impl Deref for Handlers {
    type Target = BTreeMap<LinkId, Handler>;

    fn deref(&self) -> &Self::Target {
        &self.all
    }
}

impl DerefMut for Handlers {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.all
    }
}

impl Handlers {
    pub(super) fn new(settings: Settings) -> Self {
        Self { settings, all: BTreeMap::new() }
    }

    /// A learner has connected. `ticks`: those that have passed.
    pub(super) fn on_accepted(&mut self, link: LinkId, peer: SocketAddr, ticks: u64, now: Now) {
        let until = ticks + self.settings.init_limit + self.settings.sync_limit;
        let deadline = self.init_deadline_us(now);
        self.all.insert(link, Handler::new(peer, now.wall_ms, deadline, until));
    }

    /// Lets a learner serve. From now on it has to send something within every `syncLimit`.
    pub(super) fn activate(&mut self, link: LinkId, ticks: u64, now: Now, out: &mut Vec<Effect>) {
        self.renew_deadline(link, ticks, now);
        if let Some(learner) = self.all.get_mut(&link) {
            learner.stage = Stage::Active;
            learner.sent += 1;
            let server = learner.server.unwrap_or_default();
            send(link, QuorumPacket::new(PacketType::UpToDate, -1), out);
            out.push(Effect::Log(Event::LearnerSynced { server }));
        }
    }

    /// A learner that serves has sent something.
    pub(super) fn renew_deadline(&mut self, link: LinkId, ticks: u64, now: Now) {
        let limit = self.settings.sync_limit;
        if let Some(learner) = self.all.get_mut(&link) {
            learner.deadline_us = Some(now.mono_us + self.settings.ticks_us(limit));
            learner.counts_until_tick = ticks + limit;
            learner.silence.reset(now);
        }
    }

    /// Whether all learners that serve clients keep leases.
    pub(super) fn all_keep_leases(&self) -> bool {
        self.all.values().all(|learner| learner.keeps_lease || learner.stage != Stage::Active)
    }

    /// Records which server is at the other end of the link.
    pub(super) fn set_identity(
        &mut self,
        link: LinkId,
        who: &LearnerIdentity,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let deadline = self.init_deadline_us(now);
        if let Some(learner) = self.all.get_mut(&link) {
            learner.server = Some(who.server);
            learner.role = who.role;
            learner.stage = Stage::Known;
            learner.deadline_us = Some(deadline);
            out.push(Effect::Log(Event::LearnerConnected {
                server: who.server,
                peer: learner.peer,
                role: who.role,
            }));
        }
    }

    /// LEADERINFO
    pub(super) fn send_leader_info(
        &mut self,
        link: LinkId,
        epoch: Epoch,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let deadline = self.init_deadline_us(now);
        if let Some(learner) = self.all.get_mut(&link) {
            learner.stage = Stage::Informed;
            learner.deadline_us = Some(deadline);
            learner.sent += 1;
            send(link, QuorumPacket::leader_info(epoch.0), out);
        }
    }

    /// Handles ACKEPOCH, whose zxid is the end of the learner's history, or -1 if it has none. Returns the learner's current
    /// epoch, or `None` if it had already accepted the new one.
    pub(super) fn on_ack_epoch(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        now: Now,
    ) -> Result<Option<Epoch>, String> {
        if packet.kind != PacketType::AckEpoch {
            return Err(format!("{:?} is not ACKEPOCH", packet.kind));
        }

        let epoch = packet.acked_epoch().map_err(|error| error.to_string())?;
        let zxid = Zxid(packet.zxid);
        if zxid < Zxid::NONE {
            return Err(format!("its history ends at 0x{zxid:x}, which can't be"));
        }

        let deadline = self.init_deadline_us(now);
        if let Some(learner) = self.all.get_mut(&link) {
            learner.stage = Stage::Elected { zxid };
            learner.fingerprint = Fingerprint::read(packet);
            learner.deadline_us = Some(deadline);
        }
        Ok(epoch.map(Epoch))
    }

    /// The last byte of a snapshot has been written: from here on the learner is expected to answer
    /// within `initLimit`.
    pub(super) fn on_snapshot_sent(&mut self, link: LinkId, now: Now) {
        let deadline = self.init_deadline_us(now);
        if let Some(learner) = self.all.get_mut(&link)
            && learner.stage == Stage::Syncing
        {
            learner.deadline_us = Some(deadline);
        }
    }

    /// Whether every learner gets a snapshot.
    pub(super) fn set_force_snap_sync(&mut self, on: bool) {
        self.settings.force_snap_sync = on;
    }

    /// Suspends the deadlines of learners that have this history and wait for others: they need not
    /// send anything meanwhile.
    pub(super) fn suspend_deadlines(&mut self) {
        for learner in self.all.values_mut() {
            if learner.stage == Stage::Synced {
                learner.deadline_us = None;
            }
        }
    }

    /// Learners whose deadline has passed.
    pub(super) fn timed_out_links(&self, now: Now) -> Vec<LinkId> {
        let late =
            self.all.iter().filter(|(_, l)| l.deadline_us.is_some_and(|at| at <= now.mono_us));
        late.map(|(&link, _)| link).collect()
    }

    /// The next of their deadlines.
    pub(super) fn next_deadline(&self) -> Option<u64> {
        let deadlines = |l: &Handler| {
            let early = l.leaves_early.then(|| l.silence.next_deadline(&self.settings));
            [l.deadline_us, early.flatten()]
        };
        self.all.values().flat_map(deadlines).flatten().min()
    }

    /// PING to all that are sent commits, or to those of one role. Returns those that have owed an ACK for too long.
    ///
    /// That is `syncLimit` for a proposal up to `committed`. A later one gets `initLimit` more: no quorum has logged it, so an
    /// election would wait for the same disks, and no server would answer reads meanwhile.
    pub(super) fn ping(
        &mut self,
        zxid: Zxid,
        committed: Zxid,
        only: Option<Role>,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Vec<LinkId> {
        let settings = &self.settings;
        let is_overdue = |(awaited, sent_us): (Zxid, u64)| {
            let extra_us = u64::from(committed < awaited) * settings.ticks_us(settings.init_limit);
            sent_us + settings.ticks_us(settings.sync_limit) + extra_us <= now.mono_us
        };
        let mut late = Vec::new();
        for (&link, learner) in &mut self.all {
            if !learner.is_forwarding() || learner.stage == Stage::Syncing && learner.is_snap() {
                continue;
            }
            if only.is_some_and(|role| role != learner.role) {
                continue;
            }

            if learner.acks.awaited().is_some_and(is_overdue) {
                late.push(link);
            } else {
                learner.sent += 1;
                send(link, QuorumPacket::new(PacketType::Ping, zxid.0), out);
            }
        }
        late
    }

    /// The learners' status for operators, at tick `ticks`. Twins have one entry, of a synced one if there is any.
    pub(super) fn status(&self, ticks: u64) -> Vec<LearnerStatus> {
        let current = self.all.iter().filter(|(_, learner)| learner.superseded_us.is_none());
        let mut all: Vec<LearnerStatus> = current
            .map(|(&link, learner)| LearnerStatus {
                link,
                since_ms: learner.since_ms,
                server: learner.server,
                peer: learner.peer,
                role: learner.role,
                synced: learner.stage == Stage::Active && learner.counts_until_tick >= ticks,
                received: learner.received,
                sent: learner.sent,
                requests: learner.requests,
                last_zxid: learner.last_zxid,
            })
            .collect();

        let mut ids = BTreeSet::new();
        all.sort_by_key(|learner| !learner.synced);
        all.retain(|learner| learner.server.is_none_or(|id| ids.insert(id)));
        all
    }

    /// Returns the ids of the learners with this role that are sent commits.
    pub(super) fn forwarding_ids(&self, role: Role) -> BTreeSet<ServerId> {
        let learners = self.current().filter(|l| l.role == role && l.is_forwarding());
        learners.filter_map(|learner| learner.server).collect()
    }

    /// Resets the counters of observers (Java: `resetObserverConnectionStats`).
    pub(super) fn reset_observers(&mut self) {
        for learner in self.all.values_mut() {
            if learner.role == Role::Observer {
                learner.received = 0;
                learner.sent = 0;
                learner.requests = 0;
                learner.last_zxid = Zxid::NONE;
            }
        }
    }

    /// Removes a learner whose connection is closed, or is to be closed.
    pub(super) fn remove_learner(
        &mut self,
        link: LinkId,
        reason: String,
        out: &mut Vec<Effect>,
    ) -> Option<Handler> {
        let learner = self.all.remove(&link)?;
        let has_other_link = self.current().any(|other| other.server == learner.server);
        out.push(Effect::Log(Event::LearnerClosed {
            server: learner.server,
            peer: learner.peer,
            has_other_link,
            reason,
        }));
        Some(learner)
    }

    fn init_deadline_us(&self, now: Now) -> u64 {
        now.mono_us + self.settings.ticks_us(self.settings.init_limit)
    }
}

/// Reads a learner's first packet, and checks whether it may follow server `me`, whose configuration has that
/// version.
pub(super) fn parse_learner_info(
    packet: &QuorumPacket,
    me: ServerId,
    config_version: Zxid,
) -> Result<LearnerIdentity, String> {
    let role = match packet.kind {
        PacketType::FollowerInfo => Role::Participant,
        PacketType::ObserverInfo => Role::Observer,
        kind => {
            return Err(format!("First packet {kind:?} is not FOLLOWERINFO or OBSERVERINFO!"));
        }
    };

    let info = LearnerInfo::read(packet);
    let server = match info.server {
        Some(server) if info.protocol >= PROTOCOL_VERSION => ServerId(server),
        _ => return Err("it is older than 3.4, which is not supported".to_owned()),
    };
    if server == me {
        return Err(format!(
            "it calls itself server {server}, as this server does: two servers have the same myid"
        ));
    }

    if info.config_version.is_some_and(|theirs| Zxid(theirs) > config_version) {
        return Err(
            "Follower is ahead of the leader (has a later activated configuration)".to_owned()
        );
    }

    let accepted_epoch = Zxid(packet.zxid).epoch();
    if !(Zxid::NONE.epoch()..MAX_EPOCH).contains(&accepted_epoch) {
        return Err(format!("it accepted epoch {accepted_epoch}, which can't be"));
    }
    Ok(LearnerIdentity { server, role, accepted_epoch })
}

/// Touches the sessions that an answer to PING lists. Returns whether the learner's disk is nearly full.
pub(super) fn read_ping_reply(
    packet: &QuorumPacket,
    out: &mut Vec<Effect>,
) -> Result<bool, String> {
    let mut is_disk_full = false;
    for touch in Touch::read(packet) {
        let touch = touch.map_err(|error| error.to_string())?;
        match (SessionId(touch.session), touch.timeout_ms) {
            DISK_FULL => is_disk_full = true,
            (SessionId::NONE, _) | (_, COVERED) => {}
            (session, timeout_ms) => out.push(Effect::Touch { session, timeout_ms }),
        }
    }
    Ok(is_disk_full)
}
