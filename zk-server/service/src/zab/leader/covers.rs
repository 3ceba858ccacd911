//! Learners that may serve sessions without this leader, because other voters have covered their reports (`peer/vouches.rs`).
//!
//! The quorum that has covered a learner shares a voter with the quorum that confirms an expiry. That voter names the learner first.
//! All sessions then count as alive at that moment, until the learner answers a later ping: its reports precede that answer.
//!
//! A voter that connects again may have lost its notices, so it counts as naming all recent learners.

use std::collections::BTreeMap;

use proto::quorum::QuorumPacket;
use proto::quorum::payload::Touch;

use crate::config::Role;
use crate::extensions::report::{COVERED, NON_MEMBER};
use crate::ids::{LinkId, Now, ServerId};
use crate::zab::io::Effect;

use super::Leader;

#[derive(Debug, Default)]
pub(super) struct Covers {
    /// the last notice of each learner whose reports are missing
    noticed_us: BTreeMap<ServerId, u64>,
    /// the last renewal of each member
    renewed_us: BTreeMap<ServerId, u64>,
}

impl Covers {
    fn effect(&self) -> Effect {
        Effect::Covered { until_us: self.noticed_us.values().max().copied() }
    }

    fn begin(&mut self, server: ServerId, now: Now, out: &mut Vec<Effect>) {
        self.noticed_us.insert(server, now.mono_us);
        out.push(self.effect());
    }

    /// Ends the cover of a learner that has answered the ping of a later round.
    pub(super) fn end(&mut self, server: ServerId, round_us: u64, out: &mut Vec<Effect>) {
        if self.noticed_us.get(&server).is_some_and(|&at_us| at_us < round_us) {
            self.noticed_us.remove(&server);
            out.push(self.effect());
        }
    }

    pub(super) fn on_renewal(&mut self, member: ServerId, now: Now) {
        self.renewed_us.insert(member, now.mono_us);
    }
}

impl Leader {
    /// Notes the learners that a voter's report names.
    pub(super) fn read_covers(&mut self, report: &QuorumPacket, now: Now, out: &mut Vec<Effect>) {
        for touch in Touch::read(report).flatten().filter(|touch| touch.timeout_ms == COVERED) {
            let member = Some(ServerId(touch.session)).filter(|&id| self.views.has_member(id));
            self.covers.begin(member.unwrap_or(NON_MEMBER), now, out);
        }
    }

    /// Takes each member that may still follow as covered, because a voter returns. Its notices may have ended with its former link
    /// or process. This leader drops a silent member after `syncLimit`, and that member leaves after another one.
    pub(super) fn assume_covers(&mut self, link: LinkId, now: Now, out: &mut Vec<Effect>) {
        let Some(voter) = self.learners.get(&link).filter(|l| l.role == Role::Participant) else {
            return;
        };
        let limit_us = 2 * self.settings.ticks_us(self.settings.sync_limit);
        for (member, renewed_us) in self.covers.renewed_us.clone() {
            if Some(member) != voter.server && now.mono_us < renewed_us + limit_us {
                self.covers.begin(member, now, out);
            }
        }
    }
}
