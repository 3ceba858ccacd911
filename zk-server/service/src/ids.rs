//! Types of the numbers that name servers, sessions, epochs, transactions and connections, and the time of an input.
//!
//! The wire and the files have the first four as `i64`. Code that reads a packet or a file wraps the number, and code that
//! writes one unwraps it. All four are ordered as Java's signed `long`.

use std::fmt;

/// A server of an ensemble: its `myid`, and the `N` of its line `server.N`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct ServerId(pub i64);

/// A client's session. The first byte is the id of the server that opened it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct SessionId(pub i64);

impl SessionId {
    /// The id that no session has.
    pub const NONE: Self = Self(0);

    /// Returns the id of the session that the same server opens next.
    #[must_use]
    pub fn next(self) -> Self {
        Self(self.0 + 1)
    }

    /// Returns the lowest byte of the id of the server that opened the session.
    pub fn server_byte(self) -> u8 {
        self.0.to_be_bytes()[0]
    }

    /// Whether `server` opened the session. As in Java, the byte is signed: this is false for a server above 127.
    pub fn is_opened_by(self, server: ServerId) -> bool {
        self.0 >> 56 == server.0
    }
}

/// The term of one leader. Each leader has a later epoch than all before it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Epoch(pub i64);

impl Epoch {
    /// Returns the epoch that is `count` later, or earlier if `count` is negative.
    #[must_use]
    pub const fn offset(self, count: i64) -> Self {
        Self(self.0 + count)
    }

    /// Returns the zxid with this epoch and that counter. The counter 0 names the epoch's start, not a transaction.
    pub const fn zxid(self, counter: u32) -> Zxid {
        Zxid(self.0 << 32 | counter as i64)
    }
}

/// A transaction: the epoch in the upper 32 bits, a counter in the lower (Java: `ZxidUtils`).
#[derive(Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Zxid(pub i64);

impl Zxid {
    /// The end of an empty history, and the version of a configuration that no transaction has made.
    pub const ZERO: Self = Self(0);
    /// The last zxid of a server that has no history that it could trust.
    pub const NONE: Self = Self(-1);

    pub const fn epoch(self) -> Epoch {
        Epoch(self.0 >> 32)
    }

    pub const fn counter(self) -> u32 {
        self.0 as u32
    }

    /// Returns the zxid after this one. It wraps around, because other servers can send any number.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }

    /// Whether this is the start of an epoch, which no transaction has.
    pub const fn begins_epoch(self) -> bool {
        self.counter() == 0
    }

    /// Whether this is the next transaction of the epoch of `previous`, or the first of a later epoch.
    pub fn is_successor_of(self, previous: Self) -> bool {
        self == previous.next() || (self.epoch() > previous.epoch() && self.counter() == 1)
    }
}

/// Formats ids as their bare numbers, which is how log lines show them.
macro_rules! format_as_number {
    ($format:ident: $($id:ty),+) => {$(
        impl fmt::$format for $id {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::$format::fmt(&self.0, f)
            }
        }
    )+};
}

format_as_number!(Debug: ServerId, SessionId, Epoch, Zxid);
format_as_number!(Display: ServerId, Epoch);
format_as_number!(LowerHex: SessionId, Epoch, Zxid);

/// A client's connection. The driver numbers them, and never reuses a number while the process lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ConnId(pub u64);

/// A connection between servers, never reused while the process lives. The driver numbers those that
/// it accepts from 1 on, the peer those that it dials from [`LinkId::FIRST_DIALLED`] on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct LinkId(pub u64);

impl LinkId {
    pub const FIRST_DIALLED: Self = Self(1 << 63);
}

/// The time at which an input arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Now {
    /// Microseconds of a clock that never goes back, for timeouts and latencies.
    pub mono_us: u64,
    /// Milliseconds since 1970, which transactions and stats record.
    pub wall_ms: i64,
}

/// The random id of the quorum that voters of Kafka nodes have formed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct QuorumId(pub u64);

impl QuorumId {
    /// The id of data that has none, such as a restored backup. No new quorum draws it.
    pub const UNRECORDED: Self = Self(0);
}

/// The values that a voter takes from its leader.
#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Membership {
    pub quorum: QuorumId,
    /// the secret from which the passwords of sessions are computed
    pub session_key: [u8; 16],
}

/// Without the key.
impl std::fmt::Debug for Membership {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Membership").field("quorum", &self.quorum).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zxid_splits_into_epoch_and_counter() {
        let zxid = Epoch(5).zxid(u32::MAX);
        assert_eq!(zxid, Zxid(0x5_ffff_ffff));
        assert_eq!((zxid.epoch(), zxid.counter()), (Epoch(5), u32::MAX));
        assert!(zxid.next().begins_epoch());
        assert_eq!(Zxid::NONE.epoch(), Epoch(-1));
    }

    #[test]
    fn successor_leaves_no_hole() {
        let previous = Epoch(2).zxid(7);
        for (epoch, counter, is_successor) in
            [(2, 8, true), (4, 1, true), (2, 7, false), (2, 9, false), (3, 2, false), (1, 1, false)]
        {
            let zxid = Epoch(epoch).zxid(counter);
            assert_eq!(zxid.is_successor_of(previous), is_successor, "{zxid:x}");
        }
    }

    #[test]
    fn ids_are_formatted_as_bare_numbers() {
        let server = ServerId(12);
        let session = SessionId(-2);
        let zxid = Epoch(1).zxid(10);
        assert_eq!(
            format!("{server} {:?} {session:x} {zxid:#x} {zxid:?}", [server]),
            "12 [12] fffffffffffffffe 0x10000000a 4294967306"
        );
    }
}
