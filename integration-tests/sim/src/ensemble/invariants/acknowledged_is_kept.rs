//! Acknowledged means kept: a write that was acknowledged to a client is in the history of every leader of a
//! later epoch, and at the end on every server.

use zk_service::ids::Epoch;

use super::{Facts, Seen, Verdict};

pub(super) fn check(facts: &Facts, seen: &Seen) -> Verdict {
    let (node, zxid, before) = match *seen {
        Seen::Established { node, zxid, epoch } => (node, zxid, epoch),
        Seen::Settled { node, zxid, .. } => (node, zxid, Epoch(i64::MAX)),
        _ => return Verdict::Silent,
    };
    let acknowledged = facts.acknowledged_in.range(..before).next_back();
    let acknowledged = acknowledged.map_or(0, |(_, &last)| last);
    if acknowledged == 0 {
        return Verdict::Silent;
    }
    if facts.holds(zxid, acknowledged) {
        Verdict::Holds
    } else {
        Verdict::Broken(format!(
            "{node} has history up to 0x{zxid:x}, without 0x{acknowledged:x}, which was acknowledged"
        ))
    }
}
