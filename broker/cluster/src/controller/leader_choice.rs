//! Election of a partition's leader: pure choices over assignment, ISR and live brokers. Mirrors
//! kafka.controller.Election and PartitionLeaderElectionAlgorithms.

use broker_common::ids::{BrokerId, ControllerEpoch, LeaderEpoch};
use broker_common::zk::log_reports::{Condition, LogReports, Position, Report};
use broker_storage::mutants::{self, Mutant};

use super::LeaderAndIsr;

/// Leader of a partition that has none.
pub const NO_LEADER: BrokerId = BrokerId::NONE;

/// Of a leader that was elected outside the ISR, until it has recovered (LeaderRecoveryState).
pub(super) const RECOVERING: i8 = 1;

/// The first state of a new partition: the first live replica leads, and all live ones are in sync, as there is nothing
/// that they could lack.
pub(super) fn initial_leader_and_isr(
    replicas: &[BrokerId],
    controller_epoch: ControllerEpoch,
    live: impl Fn(BrokerId) -> bool,
) -> Option<LeaderAndIsr> {
    let isr: Vec<BrokerId> = replicas.iter().copied().filter(|id| live(*id)).collect();
    Some(LeaderAndIsr {
        leader: *isr.first()?,
        leader_epoch: LeaderEpoch(0),
        isr,
        controller_epoch,
        recovery: 0,
        before: None,
        eligible: None,
        reports: Default::default(),
    })
}

/// A new leader for a partition whose leader is gone: the first assigned live replica in the ISR,
/// or, where the topic allows losing data, the live one with the most complete log.
pub(crate) fn elect_for_offline(
    replicas: &[BrokerId],
    state: &LeaderAndIsr,
    live: impl Fn(BrokerId) -> bool,
    unclean: bool,
) -> Option<(BrokerId, Vec<BrokerId>)> {
    let clean = replicas.iter().copied().find(|id| {
        live(*id) && (state.isr.contains(id) || mutants::is_active(Mutant::LeadOutsideIsr))
    });
    if let Some(leader) = clean {
        let isr = state.isr.iter().copied().filter(|id| live(*id)).collect();
        return Some((leader, isr));
    }
    let candidates = unclean.then(|| by_completeness(replicas, &state.reports))?;
    let leader = candidates.into_iter().find(|id| live(*id))?;
    Some((leader, vec![leader]))
}

/// Orders replicas by their reports, the most complete log first. A replica without a report may have anything, so it comes
/// before the logs that are older or empty. Those with a missing log are left out, and so are all while the partition is held.
fn by_completeness(replicas: &[BrokerId], reports: &LogReports) -> Vec<BrokerId> {
    if reports.is_held {
        return Vec::new();
    }

    let rank = ranking(replicas, reports);
    let mut ordered: Vec<BrokerId> =
        replicas.iter().copied().filter(|id| rank(*id).is_some()).collect();
    ordered.sort_by_key(|id| std::cmp::Reverse(rank(*id)));
    let is_recent = |id: &&BrokerId| {
        matches!(reports.of(**id), Some(Report::Present(condition, position))
            if condition < Condition::Older && position.end > 0)
    };
    let at = ordered.iter().take_while(is_recent).count();
    ordered.splice(at..at, replicas.iter().copied().filter(|id| reports.of(*id).is_none()));
    ordered
}

/// Returns the key by which reported logs are compared: the epoch, then the end. A log in an old format has records and no
/// epochs, so only the ends count if there is one.
pub(crate) fn ranking<'a>(
    replicas: &[BrokerId],
    reports: &'a LogReports,
) -> impl Fn(BrokerId) -> Option<Position> + use<'a> {
    let position = |id| match reports.of(id)? {
        Report::Present(_, position) => Some(position),
        Report::Missing { .. } => None,
    };
    let mut positions = replicas.iter().filter_map(|id| position(*id));
    let has_epochs = positions.all(|one| one.end == 0 || one.epoch.known().is_some());
    move |id| {
        position(id)
            .map(|one| if has_epochs { one } else { Position { end: one.end, ..Position::EMPTY } })
    }
}

/// The preferred replica, if it is live and in sync.
pub(super) fn elect_preferred(
    replicas: &[BrokerId],
    state: &LeaderAndIsr,
    live: impl Fn(BrokerId) -> bool,
) -> Option<(BrokerId, Vec<BrokerId>)> {
    let leader = *replicas.first()?;
    (live(leader) && state.isr.contains(&leader)).then(|| (leader, state.isr.clone()))
}

/// Another replica in sync, when the leader wants to stop.
pub(super) fn elect_for_shutdown(
    replicas: &[BrokerId],
    state: &LeaderAndIsr,
    live: impl Fn(BrokerId) -> bool,
) -> Option<(BrokerId, Vec<BrokerId>)> {
    let isr: Vec<BrokerId> = state.isr.iter().copied().filter(|id| live(*id)).collect();
    let leader = replicas.iter().copied().find(|id| live(*id) && isr.contains(id))?;
    Some((leader, isr))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(leader: i32, isr: &[i32]) -> LeaderAndIsr {
        LeaderAndIsr {
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(4),
            isr: BrokerId::list(isr),
            controller_epoch: ControllerEpoch(1),
            recovery: 0,
            before: None,
            eligible: None,
            reports: Default::default(),
        }
    }

    #[test]
    fn leaders_come_from_the_isr_in_the_order_of_the_assignment() {
        let live = |id| id != BrokerId(1);
        let elected = |leader, isr: &[i32]| Some((BrokerId(leader), BrokerId::list(isr)));
        assert_eq!(
            initial_leader_and_isr(&[1, 2, 3].map(BrokerId), ControllerEpoch(9), live)
                .map(|s| (s.leader, s.isr)),
            elected(2, &[2, 3])
        );
        assert_eq!(
            elect_for_offline(&[1, 2, 3].map(BrokerId), &state(1, &[1, 3]), live, false),
            elected(3, &[3])
        );
        assert_eq!(elect_for_offline(&[1, 2].map(BrokerId), &state(1, &[1]), live, false), None);
        assert_eq!(
            elect_for_offline(&[1, 2].map(BrokerId), &state(1, &[1]), live, true),
            elected(2, &[2])
        );
        assert_eq!(
            elect_preferred(&[2, 3].map(BrokerId), &state(3, &[3, 2]), live),
            elected(2, &[3, 2])
        );
        assert_eq!(elect_preferred(&[1, 3].map(BrokerId), &state(3, &[3, 1]), live), None);
        assert_eq!(
            elect_for_shutdown(&[1, 2].map(BrokerId), &state(1, &[1, 2]), live),
            elected(2, &[2])
        );
    }
}
