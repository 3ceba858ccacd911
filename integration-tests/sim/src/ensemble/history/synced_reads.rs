//! Reads behind a `sync` show all that was acknowledged before it, by any leader.

use super::{Judgement, Pending, SYNCED_READS, broken};

/// Judges the reply to a sync by the state that it names: the session sees no older one from then on.
pub(super) fn synced(pending: &Pending, zxid: i64) -> Judgement {
    if zxid >= pending.floor {
        return (SYNCED_READS, Ok(()));
    }
    let floor = pending.floor;
    let what = format!("a sync ended at 0x{zxid:x} and began after 0x{floor:x} was acknowledged");
    broken(SYNCED_READS, what)
}
