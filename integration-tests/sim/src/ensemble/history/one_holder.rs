//! An ephemeral znode has one holder at each instant. A client that is answered takes its session for alive, and other
//! clients can create its ephemeral znodes as soon as one server has ended that session.

use proto::buf::Reader;
use proto::jute::Jute;
use proto::zk::error::ErrorCode;
use proto::zk::response::ReplyHeader;
use zk_service::ids::SessionId;

use super::{Judgement, ONE_HOLDER, broken};
use crate::ensemble::facts::Facts;

/// Whether a client takes this frame as a sign that its session lives.
pub fn confirms_session(frame: &[u8]) -> bool {
    let refusals = [ErrorCode::SessionExpired, ErrorCode::SessionMoved];
    let header = ReplyHeader::read(&mut Reader::new(frame));
    header.is_ok_and(|header| refusals.iter().all(|&code| header.err != code as i32))
}

/// Judges an answer to a session, which its server sent at `sent_at`.
pub fn answered(facts: &Facts, session: SessionId, sent_at: u64) -> Judgement {
    match facts.timed_out.get(&session) {
        Some(&ended_at) if ended_at < sent_at => broken(
            ONE_HOLDER,
            format!(
                "session 0x{session:x} ended at {ended_at} us and was answered at {sent_at} us"
            ),
        ),
        _ => (ONE_HOLDER, Ok(())),
    }
}

/// Judges the timeout of a session whose connection is open. Its client gives up a silent connection after two thirds of
/// the timeout, and holds its locks until then.
pub fn timed_out(session: SessionId, since_answer_us: u64, timeout_us: u64) -> Judgement {
    if since_answer_us >= timeout_us * 2 / 3 {
        return (ONE_HOLDER, Ok(()));
    }
    let what = format!(
        "session 0x{session:x} of {timeout_us} us ends {since_answer_us} us after an answer, and its connection is open"
    );
    broken(ONE_HOLDER, what)
}
