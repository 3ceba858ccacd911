//! EpochsGrow: neither a partition's leader epoch nor the controller's falls (KAFKA-20488).

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let (before, now, what) = match seen {
        Seen::Elected { epoch, .. } => {
            (facts.controller_epoch.get(), epoch.get(), "the controller".to_owned())
        }
        Seen::Written { partition, state, .. } => {
            let before =
                facts.states.get(*partition).map_or(-1, |before| before.leader_epoch.get());
            (before, state.leader_epoch.get(), partition.to_string())
        }
        _ => return Verdict::Silent,
    };
    match before <= now {
        true => Verdict::Holds,
        false => Verdict::Broken(format!("the epoch of {what} falls from {before} to {now}")),
    }
}
