//! The transactions that a server would send as DIFF have no gap (ZOOKEEPER-4925).

use zk_service::ids::ServerId;

use super::{COMMITTED_LOG_IS_WHOLE, Judgement, broken};
use crate::ensemble::facts::Facts;

/// Checks the transactions that a server keeps for learners: `zxids` are neighbours in the history.
pub fn committed_log(
    facts: &Facts,
    server: ServerId,
    zxids: impl IntoIterator<Item = i64>,
) -> Judgement {
    let mut before = None;
    for zxid in zxids {
        let prev = facts.proposals.get(&zxid).map(|p| p.prev);
        if before.is_some() && before != prev {
            return broken(
                COMMITTED_LOG_IS_WHOLE,
                format!(
                    "{server} keeps 0x{zxid:x} behind {before:x?}, it belongs behind {prev:x?}"
                ),
            );
        }
        before = Some(zxid);
    }
    (COMMITTED_LOG_IS_WHOLE, Ok(()))
}
