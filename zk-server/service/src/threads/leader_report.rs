//! Sentences for the history about the leader of the ensemble: which server leads, instead of which one, and why. Pure.

use std::collections::BTreeSet;

use proto_runtime::format::text::format_duration;

use crate::ids::{Epoch, ServerId};
use crate::peer::PeerEvent;
use crate::zab;

/// Roles of this server, as far as the next sentence needs them.
#[derive(Debug, Default)]
pub(super) struct LeaderReport {
    /// result of the last election
    elected: Option<ServerId>,
    /// leader and epoch in which this server served last
    served: Option<(ServerId, Epoch)>,
    /// reason for the end of that role, and the time since which its clients wait
    ended: Option<(String, u64)>,
    /// learners that serve under this leader
    learners: BTreeSet<ServerId>,
}

impl LeaderReport {
    /// Takes an event of server `me`. `name` gives a server's id and address.
    pub(super) fn on_event(
        &mut self,
        event: &PeerEvent,
        me: ServerId,
        now_us: u64,
        name: &dyn Fn(ServerId) -> String,
    ) -> Option<String> {
        match event {
            PeerEvent::Leading { .. } => self.elected = Some(me),
            PeerEvent::Following { leader, .. } | PeerEvent::Observing { leader, .. } => {
                self.elected = Some(*leader);
            }
            PeerEvent::Serving { epoch } => return self.leader_change_line(*epoch, now_us, name),
            // A role in which it never served explains nothing.
            PeerEvent::Abandoned { reason, silent_us } if self.ended.is_none() => {
                let (leader, _) = self.served?;
                let reason = reason.trim_end_matches('.');
                let what = if leader == me {
                    format!("gave up the leadership: {reason}")
                } else {
                    format!("lost its leader, server {leader}: {reason}")
                };
                let sentence = format!("Server {me} {what}.");
                self.ended = Some((sentence.clone(), now_us.saturating_sub(*silent_us)));
                self.learners.clear();
                return Some(sentence);
            }
            PeerEvent::Zab(zab::Event::LearnerSynced { server }) => {
                self.learners.insert(*server);
            }
            PeerEvent::Zab(zab::Event::LearnerClosed {
                server: Some(server),
                has_other_link: false,
                reason,
                ..
            }) => {
                let reason = reason.trim_end_matches('.');
                let sentence =
                    || format!("Server {me} lost its learner, {}: {reason}.", name(*server));
                return self.learners.remove(server).then(sentence);
            }
            _ => {}
        }
        None
    }

    fn leader_change_line(
        &mut self,
        epoch: Epoch,
        now_us: u64,
        name: &dyn Fn(ServerId) -> String,
    ) -> Option<String> {
        let leader = self.elected?;
        let previous = self.served.replace((leader, epoch));
        let is = format!("The leader of the ensemble is {}", name(leader));
        let (Some(previous), Some((reason, since_us))) = (previous, self.ended.take()) else {
            return Some(format!("{is}, in epoch 0x{epoch:x}: the first that this process knows."));
        };

        let change = match previous {
            _ if previous == (leader, epoch) => "as before".to_owned(),
            (former, _) if former == leader => "elected again".to_owned(),
            (former, _) => format!("instead of server {former}"),
        };
        let waited = format_duration(now_us.saturating_sub(since_us) / 1000);
        Some(format!("{is}, in epoch 0x{epoch:x}, {change}. {reason} Its clients waited {waited}."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_before_a_failover_counts_into_the_wait() {
        let mut report = LeaderReport::default();
        let mut on = |event, seconds: u64| {
            report.on_event(&event, ServerId(1), seconds * 1_000_000, &|id| id.to_string())
        };
        let following = |id| PeerEvent::Following { leader: ServerId(id), took_us: 0 };
        on(following(3), 0);
        on(PeerEvent::Serving { epoch: Epoch(1) }, 0);
        let reason = "silent".to_owned();
        let silent_us = 10_000_000;
        on(PeerEvent::Abandoned { reason, silent_us }, 60);
        on(following(2), 61);
        let sentence = on(PeerEvent::Serving { epoch: Epoch(2) }, 62).unwrap();
        assert!(sentence.ends_with("Its clients waited 12 s."), "{sentence}");
    }
}
