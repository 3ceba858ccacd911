//! A session that is reported as over is over (ClickHouse#116690).

use zk_service::ids::{Epoch, SessionId};

use super::{EXPIRY_IS_REAL, Judgement, broken};
use crate::ensemble::facts::{Facts, epoch_of};

/// A server of this epoch has answered that a session is over.
pub fn expired(facts: &Facts, session: SessionId, epoch: Epoch) -> Judgement {
    let lives = facts.model.session_lives(session, i64::MAX);
    // A restore since the answer may have brought the session back.
    let is_restored = epoch_of(facts.restored) > epoch;
    if !lives || is_restored || facts.closing.contains(&session) {
        return (EXPIRY_IS_REAL, Ok(()));
    }
    let what = format!("session 0x{session:x} lives and was reported as over");
    broken(EXPIRY_IS_REAL, what)
}
