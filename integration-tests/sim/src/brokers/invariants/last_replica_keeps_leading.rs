//! A leader that keeps its process and its ZooKeeper session gives way only to a replica that is in sync. So its partition
//! has no unclean election, and does not go offline.

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::Written { partition, state, .. } = seen else {
        return Verdict::Silent;
    };
    let before = facts.states.get(*partition);
    let Some(before) = before.filter(|before| before.leader >= 0) else {
        return Verdict::Silent;
    };
    let leader = before.leader;
    if !facts.leaders.is_entitled(partition, leader as usize - 1) {
        return Verdict::Silent;
    }
    match state.leader {
        -1 => Verdict::Broken(format!(
            "{partition} loses its leader, broker {leader}, which lives and is registered"
        )),
        next if !before.isr.contains(&next) => Verdict::Broken(format!(
            "broker {next} is not in sync and takes {partition} from broker {leader}, which lives and is registered"
        )),
        _ => Verdict::Holds,
    }
}
