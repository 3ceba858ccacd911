//! Packets to a learner fit the packets before them (ZOOKEEPER-3104, TLA+ issues 1 and 2).

use super::{Judgement, SYNC_IS_WHOLE};

/// Why a role has ended: a link keeps its order, and nothing is missing on it but by the leader's fault.
pub fn abandoned(reason: &str) -> Judgement {
    let misfits = ["Committing 0x", "DIFF sync got"];
    let fits = !misfits.iter().any(|start| reason.starts_with(start));
    (SYNC_IS_WHOLE, fits.then_some(()).ok_or_else(|| reason.to_owned()))
}
