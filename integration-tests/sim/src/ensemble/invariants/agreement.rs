//! Agreement: what one server has delivered, all deliver: a quorum of the voters holds it on disk at
//! that moment, so that every later leader has it. A reconfiguration is held by a quorum of the
//! configuration before it, too, and so is the epoch of a leader that serves.

use std::collections::BTreeSet;

use zk_service::ids::{Epoch, ServerId};

use super::{Facts, Seen, Verdict, epoch_of};

pub(super) fn check(facts: &Facts, seen: &Seen) -> Verdict {
    let (node, to) = match *seen {
        Seen::Delivered { node, to, .. } => (node, to),
        Seen::Established { node, epoch, zxid } => return established(facts, node, epoch, zxid),
        _ => return Verdict::Silent,
    };
    // Older ones were checked at their first delivery. Integrity checks for transactions that were never proposed.
    let Ok(path) = facts.beyond(to) else {
        return Verdict::Silent;
    };
    if path.is_empty() {
        return Verdict::Silent;
    }
    let prev = |zxid: &i64| facts.proposals.get(zxid).map_or(0, |p| p.prev);
    let changes = path.iter().filter(|zxid| facts.configs.contains_key(zxid));
    let changes = changes.map(|zxid| (*zxid, facts.config_of(prev(zxid))));
    for (zxid, config) in changes.chain([(to, facts.config_of(to))]) {
        let myid = |machine| facts.originals.get(&machine).copied().unwrap_or(machine);
        let holders: BTreeSet<ServerId> = facts.holders(zxid).into_iter().map(myid).collect();
        if !facts.configs[&config].is_quorum(&holders) {
            return Verdict::Broken(format!(
                "{node} has delivered 0x{to:x}; 0x{zxid:x} is durable on {holders:?}, no quorum of the \
                 configuration of 0x{config:x}"
            ));
        }
    }
    Verdict::Holds
}

fn established(facts: &Facts, node: ServerId, epoch: Epoch, zxid: i64) -> Verdict {
    // A leader that wrote nothing has put in force what it began with, all the same.
    let earlier = facts.began_with.range(..epoch);
    let in_force = earlier.filter(|(one, _)| **one > epoch_of(zxid));
    let in_force = in_force.map(|(_, config)| *config).max();
    let ends_with = facts.config_of(zxid).max(in_force.unwrap_or(0));
    let begins_with = facts.began_with.get(&epoch).copied();
    let there = facts.in_epoch(epoch);
    for config in [ends_with, begins_with.unwrap_or(ends_with)] {
        if !facts.configs[&config].is_quorum(&there) {
            return Verdict::Broken(format!(
                "{node} serves in epoch {epoch}, which is durable on {there:?}, no quorum of the configuration of \
                 0x{config:x}"
            ));
        }
    }
    Verdict::Holds
}
