//! IsrIsAlive: a broker that has handed over its leaderships to stop does not join the ISR (KAFKA-14140).

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Written { partition, state, .. } = seen else {
        return Verdict::Silent;
    };
    // A comparison of logs names the most complete one before its broker has registered again. No leader relies on that ISR.
    if state.leader < 0 && !state.reports.logs.is_empty() {
        return Verdict::Silent;
    }
    let before = facts.states.get(*partition);
    let joins = |id: &&i32| before.is_some_and(|before| !before.isr.contains(id));
    let is_away = |id: &i32| facts.handed_over.contains(id) && *id != state.leader;
    match state.isr.iter().filter(joins).find(|id| is_away(id)) {
        None => Verdict::Holds,
        Some(id) => {
            Verdict::Broken(format!("{id} joins the ISR of {partition}, and is leaving: {state:?}"))
        }
    }
}
