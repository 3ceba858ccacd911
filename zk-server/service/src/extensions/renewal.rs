//! The bytes of leases. They use fields that Java's servers return unchanged, so the protocol stays Java's.

use proto::quorum::QuorumPacket;
use proto::quorum::payload::{Revalidate, Revalidated};

use crate::ids::{SessionId, Zxid};

/// A REVALIDATE of this session is a renewal. No session has this id, so Java's leaders answer that it is not valid.
pub(crate) const RENEWAL_SESSION: SessionId = SessionId::NONE;

/// Length of Java's answer: a session and a bool.
const ANSWER_BYTES: usize = 9;

/// Bits in the timeout of a renewal.
const URGENT: i32 = 1;
const ALL_KEEP_LEASES: i32 = 2;
/// Java's observer master reports the session of a valid answer with this timeout. Session 0 without one means a full disk.
const ALWAYS: i32 = 4;

/// A learner's renewal. An urgent one makes the leader send a ping at once. `all_keep_leases` is false unless the learner
/// knows that all servers behind the leader's link keep leases.
pub(crate) fn request(is_urgent: bool, all_keep_leases: bool) -> QuorumPacket {
    let bit = |is_set, bit| if is_set { bit } else { 0 };
    let ask = Revalidate {
        session: RENEWAL_SESSION.0,
        timeout_ms: ALWAYS | bit(is_urgent, URGENT) | bit(all_keep_leases, ALL_KEEP_LEASES),
    };
    ask.packet()
}

pub(crate) fn is_urgent(ask: Revalidate) -> bool {
    ask.timeout_ms & URGENT != 0
}

pub(crate) fn all_keep_leases(ask: Revalidate) -> bool {
    ask.timeout_ms & ALL_KEEP_LEASES != 0
}

/// The answer of a leader whose confirmation is that much older than the renewal. It is "valid" if the leader and all its learners keep
/// leases.
pub(crate) fn answer(age_us: u64, all_keep_leases: bool) -> QuorumPacket {
    let answer = Revalidated { session: RENEWAL_SESSION.0, valid: all_keep_leases };
    QuorumPacket { zxid: i64::try_from(age_us).unwrap_or(i64::MAX), ..answer.packet() }
}

/// Adds a byte to an answer, which states that each voter answers questions (`peer/vouches.rs`).
pub(crate) fn with_all_vouching(answer: QuorumPacket) -> QuorumPacket {
    QuorumPacket { data: Some([answer.bytes(), &[1]].concat().into()), ..answer }
}

pub(crate) fn are_all_vouching(answer: &QuorumPacket) -> bool {
    answer.bytes().get(ANSWER_BYTES) == Some(&1)
}

/// The age in an answer, or `None` if the leader keeps no lease: it returns the request's zxid, which is negative.
pub(crate) fn age_us(answer: &QuorumPacket) -> Option<u64> {
    u64::try_from(answer.zxid).ok()
}

/// The zxid of a leader's ping, or of a learner's renewal, that leaves at that time. It is below -1, because learners also report unasked, with a zxid
/// of their history.
pub(crate) fn ping_zxid(sent_us: u64) -> Zxid {
    Zxid((-2i64).saturating_sub_unsigned(sent_us))
}

/// The send time of the ping that a report answers, if it answers one.
pub(crate) fn ping_sent_us(zxid: Zxid) -> Option<u64> {
    u64::try_from((-2i64).checked_sub(zxid.0)?).ok()
}
