//! The vote of a member in doubt (`election/machine/doubt.rs`). It has the member's own id and last zxid, and an epoch below all
//! real ones. So no voter adopts it, and it counts for no leader.

use crate::ids::Epoch;

/// The mark of epoch 0. The number below it is the epoch of an abstention.
const FIRST_MARK: i64 = i64::MIN + 1;

pub(crate) fn mark(epoch: Epoch) -> Epoch {
    Epoch(FIRST_MARK.saturating_add(epoch.0))
}

/// Returns the sender's `currentEpoch`, if the epoch of its vote is a mark.
pub(crate) fn read(marked: Epoch) -> Option<Epoch> {
    let epoch = marked.0.checked_sub(FIRST_MARK)?;
    u32::try_from(epoch).is_ok().then_some(Epoch(epoch))
}
