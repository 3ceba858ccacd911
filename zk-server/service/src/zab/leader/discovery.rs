//! From the election to a quorum that has accepted the new epoch (Java: `getEpochToPropose`,
//! `waitForEpochAck`, first half of `LearnerHandler.run`).
//!
//! The leader and its learners write the new epoch at the same time. Each of them counts only when its disk has it.

use std::collections::BTreeSet;

use proto::quorum::QuorumPacket;

use crate::ids::{Epoch, LinkId, Now, ServerId, Zxid};
use crate::store::epochs::{EpochFile, MAX_EPOCH};
use crate::tree::Database;
use crate::zab::event::Event;
use crate::zab::handler::{self, Stage};
use crate::zab::io::Effect;

use super::{Leader, Phase};

/// Maximum number of served learners that are in no configuration (Java takes any observer).
const MAX_NON_MEMBERS: usize = 128;

impl Leader {
    /// The first packet of a learner.
    pub(super) fn on_learner_info(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let version = self.views.active.version();
        let who = handler::parse_learner_info(packet, self.start.me, version)?;
        let server = who.server;
        let accepted_epoch = who.accepted_epoch;
        let voter = self.views.active.is_voter(server);
        if voter && self.phase != Phase::Discovering && accepted_epoch > self.epoch {
            return self.on_later_epoch(server, accepted_epoch, out);
        }

        if !self.views.has_member(server) && self.non_member_count() >= MAX_NON_MEMBERS {
            return Err(format!(
                "server {server} is in no configuration, and {MAX_NON_MEMBERS} others like it are connected"
            ));
        }

        if let Some(surplus) = self.learners.surplus_link(server) {
            self.close(surplus, handler::TOO_MANY_LINKS.to_owned(), out);
        }
        self.supersede_links(&who, now, out);

        self.learners.set_identity(link, &who, now, out);
        match self.phase {
            Phase::Discovering => self.record_accepted_epoch(server, accepted_epoch, now, out),
            _ => self.announce_epoch(now, out),
        }
        Ok(())
    }

    /// A voter comes with a later epoch than this leader's. Java's leader stays, and that server can't
    /// ever follow it.
    fn on_later_epoch(
        &mut self,
        server: ServerId,
        accepted: Epoch,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let epoch = self.epoch;
        // Two connections claim this id. If the active one is dead, it times out soon.
        if self.learners.serving_as(server).next().is_some() {
            return Err(format!(
                "it says that it is server {server} and has accepted epoch {accepted}, but that server follows in epoch {epoch}"
            ));
        }

        let reason = format!(
            "server {server} has accepted epoch {accepted} and can't follow one of epoch {epoch}: a new election finds a later one"
        );
        self.abandon(reason, out);
        Ok(())
    }

    /// Learners that no configuration lists.
    fn non_member_count(&self) -> usize {
        let ids = self.learners.values().filter_map(|learner| learner.server);
        ids.filter(|id| !self.views.has_member(*id)).count()
    }

    /// A server has sent which epoch it accepted last: the new one is later than all. One that no
    /// configuration lists does not count (in Java it does, and could use up all epochs).
    pub(super) fn record_accepted_epoch(
        &mut self,
        server: ServerId,
        accepted: Epoch,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if server != self.start.me && !self.views.has_member(server) {
            return;
        }

        self.epoch = self.epoch.max(accepted.offset(self.epoch_increment()));
        if self.epoch > MAX_EPOCH {
            let reason = format!("there is no epoch after {MAX_EPOCH}");
            return self.abandon(reason, out);
        }

        if self.views.active.is_voter(server) {
            self.connecting.insert(server);
        }

        let with_me = self.connecting.contains(&self.start.me);
        let enough = self.views.active.is_quorum(&self.connecting) || self.is_backed_by_oracle();
        if with_me && enough {
            self.phase = Phase::Accepting;
            self.deadline_us = None;
            self.write_epoch(EpochFile::Accepted, now, out);
            self.announce_epoch(now, out);
        }
    }

    /// Sends the new epoch to the learners that wait for it. A non-voter gets it only once a quorum has accepted it. Until then
    /// the next leader may choose an earlier epoch, and that server could not follow that leader.
    fn announce_epoch(&mut self, now: Now, out: &mut Vec<Effect>) {
        let is_accepted = !matches!(self.phase, Phase::Accepting | Phase::Electing);
        let is_due = |server| is_accepted || self.views.active.is_voter(server);
        let due: Vec<LinkId> = self
            .learners
            .iter()
            .filter(|(_, learner)| learner.stage == Stage::Known)
            .filter(|(_, learner)| learner.server.is_some_and(is_due))
            .map(|(&link, _)| link)
            .collect();
        for link in due {
            self.learners.send_leader_info(link, self.epoch, now, out);
        }
    }

    pub(super) fn on_epoch_accepted(&mut self, db: &Database, now: Now, out: &mut Vec<Effect>) {
        self.phase = Phase::Electing;
        if self.deadline_us.is_none() {
            self.set_deadline(now);
        }
        self.version_initial_config(out);
        if self.views.active.is_voter(self.start.me) {
            self.electing.insert(self.start.me);
        }
        self.check_elected(db, now, out);
    }

    /// A configuration that was only written in files gets a version that beats others of the kind
    /// once it is established (ZOOKEEPER-1783).
    fn version_initial_config(&mut self, out: &mut Vec<Effect>) {
        let views = &mut self.views;
        let initial =
            views.active.version() == Zxid::ZERO && views.last_seen.version() == Zxid::ZERO;
        if initial && self.settings.reconfig_enabled {
            views.last_seen = views.active.with_version(self.epoch.zxid(0));
            out.push(Effect::Seen(views.last_seen.clone()));
        }
    }

    pub(super) fn on_ack_epoch(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        let epoch = self.learners.on_ack_epoch(link, packet, now)?;
        let zxid = Zxid(packet.zxid);
        let server = self.learners.get(&link).and_then(|l| l.server);
        let server = server.unwrap_or_default();
        // Only our servers send a fingerprint. The others cannot answer a question for a vouch.
        let is_foreign = self.learners.get(&link).is_some_and(|l| l.fingerprint.is_none());
        if is_foreign && self.views.has_member(server) && !self.views.active.is_observer(server) {
            self.foreign_voters.insert(server);
        } else {
            self.foreign_voters.remove(&server);
        }

        if !matches!(self.phase, Phase::Accepting | Phase::Electing) {
            self.synchronize(link, zxid, db, now, out);
            return Ok(());
        }

        // A learner that had already accepted this epoch may have done so for another leader, so it does not count.
        let Some(epoch) = epoch else {
            return Ok(());
        };

        let ours = self.start.current_epoch;
        let last = self.start.last_zxid;
        let is_learner_ahead = (epoch, zxid) > (ours, last);
        if is_learner_ahead {
            // It cannot count for this epoch again. If the others are no quorum, it has to lead, so this leader gives up early.
            if self.views.active.is_voter(server) {
                let soon = now.mono_us + self.takeover_timeout_us();
                self.deadline_us = Some(self.deadline_us.map_or(soon, |at| at.min(soon)));
            }
            return Err(format!(
                "Follower is ahead of the leader, leader summary: {ours} (current epoch), {} (last zxid)",
                last.0
            ));
        }

        // A learner without data proves nothing about what was committed (as in Java).
        if zxid != Zxid::NONE && self.views.active.is_voter(server) {
            self.electing.insert(server);
            self.check_elected(db, now, out);
        }
        Ok(())
    }

    /// Begins the synchronisation once a quorum has accepted the epoch. No leader of an older epoch can have a quorum then,
    /// and this server's history has all that any quorum has committed.
    pub(super) fn check_elected(&mut self, db: &Database, now: Now, out: &mut Vec<Effect>) {
        let with_me = self.electing.contains(&self.start.me);
        let enough = self.views.active.is_quorum(&self.electing) || self.is_backed_by_oracle();
        if !with_me || !enough {
            return;
        }

        self.phase = Phase::Establishing;
        self.set_deadline(now);
        self.announce_epoch(now, out);
        if self.restore.is_some() {
            return self.request_install(out);
        }

        self.write_epoch(EpochFile::Current, now, out);
        self.synchronize_elected(db, now, out);
    }

    pub(super) fn synchronize_elected(&mut self, db: &Database, now: Now, out: &mut Vec<Effect>) {
        let elected: Vec<(LinkId, Zxid)> = self
            .learners
            .iter()
            .filter_map(|(&link, learner)| match learner.stage {
                Stage::Elected { zxid } => Some((link, zxid)),
                _ => None,
            })
            .collect();
        for (link, zxid) in elected {
            self.synchronize(link, zxid, db, now, out);
        }
    }

    /// Reports a notification by which a server is looking for a leader (Java: `reportLookingSid`).
    pub fn on_server_looking(&mut self, server: ServerId, now: Now, out: &mut Vec<Effect>) {
        let limit = self.settings.max_time_to_wait_for_epoch_ms;
        let Ok(limit) = u64::try_from(limit) else {
            return;
        };
        let waiting = self.phase == Phase::Discovering;
        let late = now.mono_us.saturating_sub(self.began_us) > limit * 1000;
        if waiting && late && self.views.is_voter_in_all(server) {
            out.push(Effect::Log(Event::DisloyalVoter { server }));
            self.abandon("Quit leading due to voter changed mind.".to_owned(), out);
        }
    }

    pub(super) fn set_deadline(&mut self, now: Now) {
        let limit = self.settings.ticks_us(self.settings.init_limit);
        self.deadline_us = Some(now.mono_us + limit);
    }

    /// Why a phase that has taken `initLimit` ends this role.
    pub(super) fn timeout_reason(&self) -> String {
        match self.phase {
            Phase::Discovering => "Timeout while waiting for epoch from quorum".to_owned(),
            Phase::Accepting | Phase::Electing => {
                "Timeout while waiting for epoch to be acked by quorum".to_owned()
            }
            _ => {
                let synced = self.views.describe(&self.established);
                let followers = self.learners.values().filter_map(|l| l.server);
                let present: BTreeSet<ServerId> = followers.chain([self.start.me]).collect();
                let hint = if self.views.have_quorum(&present) {
                    " Enough followers present. Perhaps the initTicks need to be increased."
                } else {
                    ""
                };
                format!(
                    "Waiting for a quorum of followers, only synced with sids: [ {synced} ]{hint}"
                )
            }
        }
    }
}
