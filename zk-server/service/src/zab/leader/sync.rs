//! Counts the learners that have this leader's history, and lets them serve (Java:
//! `startForwarding`, `waitForNewLeaderAck`, `startZkServer`).

use bytes::Bytes;
use proto::quorum::QuorumPacket;

use crate::config::Role;
use crate::ids::{LinkId, Now, Zxid};
use crate::mutants::{self, Mutant};
use crate::tree::Database;
use crate::zab::event::Event;
use crate::zab::handler::{Handler, Stage, SyncStart, send};
use crate::zab::io::Effect;

use super::{Leader, Phase};

impl Leader {
    /// `zxid`: the end of the learner's history.
    pub(super) fn synchronize(
        &mut self,
        link: LinkId,
        zxid: Zxid,
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if self.resigned {
            return self.refuse_learner(link, out);
        }
        let begun = self.learners.begin_sync(link, zxid, db, now, out);
        self.finish_sync(link, begun, out);
    }

    pub(super) fn on_log_read(
        &mut self,
        link: LinkId,
        records: &[(Zxid, Bytes)],
        db: &Database,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if self.resigned {
            return self.refuse_learner(link, out);
        }
        let begun = self.learners.on_log_read(link, records, db, now, out);
        self.finish_sync(link, begun, out);
    }

    /// Refuses a learner after a resignation. It would keep a leader alive that no longer commits (as in Java).
    fn refuse_learner(&mut self, link: LinkId, out: &mut Vec<Effect>) {
        let reason = "a reconfiguration has made another server the leader";
        self.close(link, reason.to_owned(), out);
    }

    /// Sends a follower the outstanding proposals after the committed history, and then sends any learner NEWLEADER.
    fn finish_sync(
        &mut self,
        link: LinkId,
        begun: Result<SyncStart, String>,
        out: &mut Vec<Effect>,
    ) {
        let role = match begun {
            Ok(SyncStart::Sent { role }) => role,
            Ok(SyncStart::Pending) => return,
            Err(reason) => return self.close(link, reason, out),
        };
        if role == Role::Participant && !mutants::is_active(Mutant::MissProposalsInSync) {
            for proposal in self.outstanding.iter() {
                send(link, proposal.to_packet(), out);
            }
            if let Some(learner) = self.learners.get_mut(&link) {
                learner.sent += self.outstanding.len() as u64;
            }
        }

        // Observers are not sent proposals: they get what is in force.
        let config = if role == Role::Observer && self.phase == Phase::Serving {
            &self.views.active
        } else {
            &self.views.last_seen
        };
        let config = config.text().clone();
        self.learners.send_new_leader(link, self.epoch, config, out);
    }

    pub(super) fn on_new_leader_ack(
        &mut self,
        link: LinkId,
        packet: &QuorumPacket,
        now: Now,
        out: &mut Vec<Effect>,
    ) -> Result<(), String> {
        self.learners.on_new_leader_ack(link, packet, self.epoch, now)?;
        if self.phase == Phase::Serving {
            self.assume_covers(link, now, out);
            self.learners.activate(link, self.ticks, now, out);
        } else {
            let server = self.learners.get(&link).and_then(|l| l.server);
            self.established.extend(server);
            self.check_established(now, out);
        }
        Ok(())
    }

    /// Whether a snapshot is being sent to a voter. That has no deadline: the connection ends if the transfer stalls.
    pub(super) fn is_sending_snapshot_to_voter(&self) -> bool {
        let votes =
            |learner: &Handler| learner.server.is_some_and(|id| self.views.is_voter_in_all(id));
        self.learners
            .current()
            .any(|l| l.stage == Stage::Syncing && l.deadline_us.is_none() && votes(l))
    }

    /// Begins to serve if a quorum has this server's history and the epoch on disk.
    pub(super) fn check_established(&mut self, now: Now, out: &mut Vec<Effect>) {
        self.persist_when_replicated(now, out);
        if !self.is_quorum_with_self(&self.established) {
            return;
        }

        debug_assert!(self.epoch > self.start.accepted_epoch, "an epoch is new");
        debug_assert!(self.outstanding.is_empty());
        self.phase = Phase::Serving;
        self.end_restore();
        self.deadline_us = None;
        self.last_proposed = self.epoch.zxid(0);
        self.last_committed = self.last_proposed;
        self.next_half_us = now.mono_us + self.settings.ticks_us(1) / 2;
        self.half_tick = true;
        out.push(Effect::Log(Event::QuorumEstablished {
            servers: self.established.iter().copied().collect(),
            zxid: self.last_proposed,
        }));

        // The server begins with the configuration in its tree.
        self.activate_established(out);
        out.push(Effect::Serve { epoch: self.epoch });
        self.begin_rounds(out);

        let synced: Vec<LinkId> = self
            .learners
            .iter()
            .filter(|(_, learner)| learner.stage == Stage::Synced)
            .map(|(&link, _)| link)
            .collect();
        for link in synced {
            self.learners.activate(link, self.ticks, now, out);
        }
    }
}
