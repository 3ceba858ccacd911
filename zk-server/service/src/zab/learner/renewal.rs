//! A learner's renewals of its lease, and those of its observers. The leader answers them in order.
//!
//! A renewal is a REVALIDATE of session 0, which follows each answer to a ping.
//!
//! 1. Every leader answers it, Java's too. That proves that the sessions reported before it have arrived.
//! 2. Our leader answers when a quorum has answered its latest ping, or has logged a later proposal. The zxid has the age of that
//!    proof at the renewal's arrival, or 0 if it is later. The learner's confirmation is its own send time less that age. So
//!    learners on the former leader's side stop with it.
//! 3. Java's leader returns the zxid -1, and the send time alone counts. A follower and its leader are a quorum of three. In larger
//!    ensembles the followers on that leader's side serve as long as it does, as Java's do.
//! 4. An observer master reports its observers' sessions, and passes the renewal on. Java's master reports them with its next ping.
//!    It passes the renewal on unchanged, so an observer behind a master never claims that all keep leases.

use proto::quorum::QuorumPacket;

use crate::config::Role;
use crate::extensions::renewal;
use crate::ids::{LinkId, Now};
use crate::mutants::{self, Mutant};
use crate::zab::event::Source;
use crate::zab::io::Effect;

use super::{Learner, Phase};

impl Learner {
    /// Asks the leader to confirm the report that was just sent. `observer` gets the answer too.
    pub fn renew(
        &mut self,
        observer: Option<LinkId>,
        is_urgent: bool,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if self.phase == Phase::Serving {
            self.renewals.push_back(observer);
            // Java's observer master passes the renewal on as if it were its own.
            let all_keep_leases = matches!(self.source(), Source::Leader(_))
                && self.observers.as_ref().is_none_or(|o| o.all_keep_leases());
            let request = renewal::request(is_urgent, all_keep_leases);
            self.send(QuorumPacket { zxid: renewal::ping_zxid(now.mono_us).0, ..request }, out);
        }
    }

    pub(super) fn on_renewed(
        &mut self,
        answer: QuorumPacket,
        all_keep_leases: bool,
        out: &mut Vec<Effect>,
    ) {
        let Some(observer) = self.renewals.pop_front() else {
            return;
        };

        self.all_keep_leases = all_keep_leases;
        self.has_foreign_voter = !all_keep_leases && !renewal::are_all_vouching(&answer);
        if self.renewals.is_empty()
            && let Some(observers) = &mut self.observers
        {
            observers.on_caught_up();
        }

        out.push(Effect::Renewed { age_us: renewal::age_us(&answer).unwrap_or(0) });
        if let (Some(link), Some(observers)) = (observer, &mut self.observers) {
            observers.send(link, answer, out);
        }
    }

    /// Whether some voter is known to reply to a question with its vote.
    pub fn has_foreign_voter(&self) -> bool {
        self.has_foreign_voter
    }

    /// A client depends on a confirmation, and has no lease once the leader has been silent for `lease_ms`. Its session may
    /// not last until `syncLimit`, so a leader that stands still is left then.
    pub fn on_client_waiting(&mut self, lease_ms: u64, now: Now) {
        if self.all_keep_leases {
            self.silence.limit_to(lease_ms * 1000, &self.settings, now);
        }
    }

    /// Whether this server may leave its leader before `syncLimit`. A server without a lease serves its clients that long,
    /// and counts on the followers in the leader's quorum to elect no other.
    pub(super) fn may_leave_early(&self) -> bool {
        let is_counted = self.role == Role::Participant
            && matches!(self.phase, Phase::Established | Phase::Serving);
        let is_safe = !is_counted
            || self.all_keep_leases
            || mutants::is_active(Mutant::LeaveLeaderWithoutLease);
        is_safe && self.settings.failure_detection_ms > 0 && self.leader_deadline_us().is_some()
    }
}
