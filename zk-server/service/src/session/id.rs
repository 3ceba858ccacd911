//! Session ids and passwords, equal to Java's (`SessionTrackerImpl.initializeNextSessionId`,
//! `ZooKeeperServer.generatePasswd`): a session moves between our servers and Java's.

use sha2::{Digest, Sha256};

use crate::ids::{ServerId, SessionId};
use crate::tree::ephemeral::CONTAINER_OWNER;

const SUPER_SECRET: i64 = 0xB341_5C00;

/// The first session id of a server process: its id, then the time in milliseconds.
///
/// Java takes the time since the machine booted; ours is the time of day, so that no id comes
/// back after a reboot.
pub fn first_id(server_id: ServerId, wall_ms: i64) -> SessionId {
    let id = ((wall_ms << 24) as u64 >> 8) as i64 | server_id.0 << 56;
    SessionId(if id == CONTAINER_OWNER { id + 1 } else { id })
}

/// The first session id of a server that starts: later than `greatest`, the last of those that are known
/// that it gave, should the clock have been set back.
///
/// Those that are known need not be all: a local session that wrote nothing is in no log, and what a
/// snapshot does not hold is forgotten with the log before it. Two starts may thus know the same one,
/// so the clock is read here too: where the ids begin goes round once in 2^24 ms (4.7 hours).
pub fn next_id(first: SessionId, greatest: Option<SessionId>) -> SessionId {
    const COUNTER: i64 = (1 << 56) - 1;
    const ROUND: i64 = 1 << 40;
    // Number of sessions that may have begun and ended after the last known one.
    const MARGIN: i64 = 1 << 24;
    match greatest {
        Some(last) if last >= first && last.0 & COUNTER < COUNTER - MARGIN - ROUND => {
            SessionId(last.0 + MARGIN + (first.0 & (ROUND - 1)))
        }
        _ => first,
    }
}

/// `java.util.Random`, as far as passwords and small draws need it.
#[derive(Debug, Clone)]
pub struct JavaRandom(i64);

impl JavaRandom {
    const MASK: i64 = (1 << 48) - 1;

    pub fn new(seed: i64) -> Self {
        Self((seed ^ 0x5_DEEC_E66D) & Self::MASK)
    }

    pub fn next_i32(&mut self) -> i32 {
        self.0 = self.0.wrapping_mul(0x5_DEEC_E66D).wrapping_add(0xB) & Self::MASK;
        (self.0 >> 16) as i32
    }

    /// From 0 up to 1.
    pub fn next_fraction(&mut self) -> f64 {
        f64::from(self.next_i32() as u32) / 4_294_967_296.0
    }
}

/// The password of a session.
pub fn password(session: SessionId) -> [u8; 16] {
    let mut random = JavaRandom::new(session.0 ^ SUPER_SECRET);
    let mut password = [0; 16];
    for chunk in password.as_chunks_mut::<4>().0 {
        *chunk = random.next_i32().to_le_bytes();
    }
    password
}

/// The password of a session that only the holders of `key` can compute. A client resumes a session before it logs in, so with
/// Java's passwords any peer can take the connection of a session.
pub fn keyed_password(key: &[u8; 16], session: SessionId) -> [u8; 16] {
    let hash = Sha256::new().chain_update(key).chain_update(session.0.to_be_bytes()).finalize();
    let mut password = [0; 16];
    password.copy_from_slice(&hash[..16]);
    password
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn javas_random() {
        // new java.util.Random(42).nextInt()
        assert_eq!(JavaRandom::new(42).next_i32(), -1_170_105_035);
        assert_eq!(JavaRandom::new(0).next_i32(), -1_155_484_576);
    }

    #[test]
    fn a_clock_that_is_set_back_brings_no_id_back() {
        let now = first_id(ServerId(1), 1_700_000_000_000);
        let before = first_id(ServerId(1), 1_600_000_000_000);
        assert_eq!(next_id(now, Some(before.next())), now);
        assert!(next_id(before, Some(now.next())).0 > now.0 + (1 << 24));
        assert_eq!(next_id(now, None), now);
        // There is nothing behind the last one.
        let last = SessionId(first_id(ServerId(2), 0).0 - 1);
        assert_eq!(next_id(now, Some(last)), now);
    }

    #[test]
    fn starts_that_know_the_same_session_give_other_ids() {
        for server in [1, 127, 128, 255].map(ServerId) {
            let known = first_id(server, 1_700_000_000_000);
            let mut given: Vec<SessionId> = (0..1000)
                .map(|ms| next_id(first_id(server, 1_600_000_000_000 + ms * 7), Some(known)))
                .collect();
            assert!(given.iter().all(|id| id.server_byte() == known.server_byte()));
            assert!(given.iter().all(|&id| id > known));
            // Each has room for the sessions of the time until the next one.
            given.sort_unstable();
            assert!(given.windows(2).all(|pair| pair[1].0 - pair[0].0 >= 7 << 16));
        }
    }

    #[test]
    fn ids_start_with_the_server() {
        let id = first_id(ServerId(1), 1_700_000_000_000);
        assert_eq!(id.server_byte(), 1);
        assert_eq!(id.0 & 0xffff, 0);
        assert_eq!(first_id(ServerId(255), 0).0 as u64, 0xff00_0000_0000_0000);
        assert_eq!(first_id(ServerId(128), 0).0, CONTAINER_OWNER + 1);
        assert_ne!(password(SessionId(1)), password(SessionId(2)));
    }
}
