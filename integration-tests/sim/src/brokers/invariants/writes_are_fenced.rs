//! WritesAreFenced: only the controller of the latest epoch writes partitions' states (KAFKA-6082), and a broker that speaks
//! for its own log.

use broker_common::zk::json::LeaderAndIsr;

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Written { partition, state, session, writer, owner } = seen else {
        return Verdict::Silent;
    };
    if *session == facts.controller_session && state.controller_epoch <= facts.controller_epoch {
        return Verdict::Holds;
    }
    // a broker that may have lost records stops leading, and leaves the ISR to its other members
    let withdraws = |before: &LeaderAndIsr| {
        let leader_stays = state.leader == -1 || state.leader == before.leader;
        let gone = before.isr.iter().filter(|id| !state.isr.contains(id));
        leader_stays
            && state.isr.iter().all(|id| before.isr.contains(id))
            && gone.count() <= 1
            && state.controller_epoch == before.controller_epoch
    };
    // where a partition has no leader, a broker puts itself into the ISR, and may lead if it is registered
    let steps_in = |before: &LeaderAndIsr| {
        let has_reports = !before.reports.is_empty() || before.isr.len() <= 1;
        let added = state.isr.iter().filter(|id| !before.isr.contains(id));
        let leads = *writer == Some(state.leader) && state.isr == [state.leader];
        before.leader == -1
            && has_reports
            && added.count() == 1
            && (state.leader == -1 || leads)
            && state.controller_epoch == before.controller_epoch
    };
    // A leader names a successor that is in sync. It leaves the ISR if its disk is full, and stays if its log is damaged.
    let hands_over = |before: &LeaderAndIsr| {
        let others = before.isr.iter().filter(|id| **id != before.leader);
        *owner == Some(before.leader)
            && (others.eq(&state.isr) || before.isr == state.isr)
            && state.isr.contains(&state.leader)
            && state.leader_epoch > before.leader_epoch
            && state.controller_epoch == before.controller_epoch
    };
    let before = facts.states.get(*partition);
    if before.is_some_and(|before| withdraws(before) || steps_in(before) || hands_over(before)) {
        return Verdict::Holds;
    }
    Verdict::Broken(format!(
        "session 0x{session:x} writes {state:?} of {partition}, and 0x{:x} is the controller of epoch {}",
        facts.controller_session, facts.controller_epoch
    ))
}
