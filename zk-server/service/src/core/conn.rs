//! One client connection as the core sees it (Java: `ServerCnxn`).

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;

use crate::auth::sasl::LoginStep;
use crate::auth::{Identity, ip};
use crate::ids::{ConnId, Now, SessionId};

use super::byte_arena::ByteArena;
use super::lease::ConnLease;
use super::queue::Queue;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    /// the connect request has not come
    New,
    /// its session is being created or confirmed
    Connecting,
    Open,
}

/// Counters of one connection; latencies in microseconds.
#[derive(Debug, Clone, Default)]
pub struct ConnStats {
    /// wall clock, milliseconds
    pub established_ms: i64,
    pub received: u64,
    pub sent: u64,
    /// 0 before the first answer
    pub min_latency_us: u64,
    pub max_latency_us: u64,
    pub total_latency_us: u64,
    pub count: u64,
    pub last_op: &'static str,
    pub last_cxid: i64,
    pub last_zxid: i64,
    /// monotonic clock, microseconds
    pub last_response_us: u64,
    pub last_latency_us: u64,
}

impl ConnStats {
    pub fn reset(&mut self) {
        *self = Self {
            established_ms: self.established_ms,
            last_op: "NA",
            last_cxid: -1,
            last_zxid: -1,
            ..Self::default()
        };
    }

    pub fn record_reply(
        &mut self,
        xid: i32,
        zxid: i64,
        op: &'static str,
        from_us: u64,
        now_us: u64,
    ) {
        // Special xids are not the client's own operations.
        if xid >= 0 {
            self.last_cxid = xid.into();
        }

        let latency = now_us.saturating_sub(from_us);
        self.last_zxid = zxid;
        self.last_op = op;
        self.last_response_us = now_us;
        self.last_latency_us = latency;
        self.min_latency_us = match self.count {
            0 => latency,
            _ => self.min_latency_us.min(latency),
        };
        self.max_latency_us = self.max_latency_us.max(latency);
        self.total_latency_us += latency;
        self.count += 1;
    }
}

/// Identities of one connection. Each check of a permission looks at all of them.
pub(super) const MAX_IDENTITIES: usize = 1000;
pub(super) const MAX_IDENTITY_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub struct Conn {
    pub id: ConnId,
    pub peer: SocketAddr,
    pub phase: Phase,
    /// 0 before there is one
    pub session: SessionId,
    /// negotiated
    pub timeout_ms: i32,
    /// clients before 3.4 do not know the read-only flag
    pub knows_read_only: bool,
    pub ids: Arc<Vec<Identity>>,
    /// of its login by SASL
    pub login: LoginStep,
    /// frames to send when the current input is done; its memory is lent by [`Conns`]
    pub out: Vec<u8>,
    pub dirty: bool,
    /// bytes that the server has looked at for the replies in `out`, about
    pub looked_at: u32,
    pub queue: Queue,
    /// requests from here on wait for the throttle
    pub throttled: bool,
    /// it has as many replies as it can take now; `Input::Drained` ends that
    pub has_backpressure: bool,
    pub paused: bool,
    /// counts as one on which requests wait
    pub waits: bool,
    /// the end of its local session waits for its turn: what comes behind it is dropped
    pub ending: bool,
    /// when its last frame came, on the monotonic clock
    pub heard_us: u64,
    pub(crate) lease: ConnLease,
    pub stats: ConnStats,
}

impl Conn {
    /// `like`: another connection's identities, which are shared where they are the same.
    pub fn new(id: ConnId, peer: SocketAddr, now: Now, like: Option<&Arc<Vec<Identity>>>) -> Self {
        let address = [Identity::new("ip", &ip::format_host_address(peer.ip()))];
        let ids = match like {
            Some(like) if **like == address => like.clone(),
            _ => Arc::new(Vec::from(address)),
        };
        let mut stats = ConnStats { established_ms: now.wall_ms, ..ConnStats::default() };
        stats.reset();
        Self {
            id,
            peer,
            phase: Phase::New,
            session: SessionId::NONE,
            timeout_ms: 0,
            knows_read_only: true,
            ids,
            login: LoginStep::New,
            out: Vec::new(),
            dirty: false,
            looked_at: 0,
            queue: Queue::default(),
            throttled: false,
            has_backpressure: false,
            paused: false,
            waits: false,
            ending: false,
            heard_us: now.mono_us,
            lease: ConnLease::default(),
            stats,
        }
    }

    /// Adds what is not there yet; false when there is no room.
    pub fn add_identities(&mut self, ids: Vec<Identity>) -> bool {
        for identity in ids {
            if self.ids.contains(&identity) {
                continue;
            }
            let bytes: usize = self.ids.iter().map(|known| known.id.len()).sum();
            if self.ids.len() >= MAX_IDENTITIES || bytes + identity.id.len() > MAX_IDENTITY_BYTES {
                return false;
            }
            Arc::make_mut(&mut self.ids).push(identity);
        }
        true
    }

    /// Requests without a reply.
    pub fn outstanding(&self) -> usize {
        self.queue.len()
    }
}

/// Replies that share memory on their way to the sockets. A client that does not read keeps such a chunk.
const REPLIES: usize = 32 << 10;
/// Connections that are answered together and need no memory of their own for it.
const SPARE_BUFFERS: usize = 64;

/// Data of this size is not copied into a reply. All of its readers share the bytes that the tree has.
pub const MIN_SHARED_DATA_BYTES: usize = 32 << 10;

/// The data of a znode or the names of its children, and their position in a connection's output.
pub type SharedData = (usize, Bytes);

/// The connections by slot, and which of them have something to send.
#[derive(Debug)]
pub struct Conns {
    pub slots: slab::Slab<Conn>,
    pub dirty: Vec<u32>,
    /// identities of the last one that came
    last_ids: Option<Arc<Vec<Identity>>>,
    replies: ByteArena,
    /// where replies are made, empty: they would grow in steps each time
    spare: Vec<Vec<u8>>,
    /// The data that the outputs lack, by slot.
    pub shared: BTreeMap<u32, Vec<SharedData>>,
}

impl Default for Conns {
    fn default() -> Self {
        Self {
            slots: slab::Slab::new(),
            dirty: Vec::new(),
            last_ids: None,
            replies: ByteArena::new(REPLIES),
            spare: Vec::new(),
            shared: BTreeMap::new(),
        }
    }
}

impl Conns {
    /// A new connection; its number.
    pub fn add(&mut self, id: ConnId, peer: SocketAddr, now: Now) -> u32 {
        let conn = Conn::new(id, peer, now, self.last_ids.as_ref());
        self.last_ids = Some(conn.ids.clone());
        self.slots.insert(conn) as u32
    }

    pub fn get(&self, slot: u32) -> Option<&Conn> {
        self.slots.get(slot as usize)
    }

    pub fn get_mut(&mut self, slot: u32) -> Option<&mut Conn> {
        self.slots.get_mut(slot as usize)
    }

    /// The connection to write to; it will be flushed.
    pub fn get_for_write(&mut self, slot: u32) -> Option<&mut Conn> {
        let conn = self.slots.get_mut(slot as usize)?;
        conn.stats.sent += 1;
        if !conn.dirty {
            conn.dirty = true;
            self.dirty.push(slot);
            if let Some(spare) = self.spare.pop() {
                conn.out = spare;
            }
        }
        Some(conn)
    }

    /// Takes the bytes to send on a connection, if there are any.
    pub fn take_output(&mut self, slot: u32) -> Option<(ConnId, Bytes)> {
        let conn = self.slots.get_mut(slot as usize)?;
        conn.dirty = false;
        conn.looked_at = 0;
        let mut out = std::mem::take(&mut conn.out);
        if out.len() > self.replies.max_shared_len() {
            return Some((conn.id, out.into()));
        }

        let bytes = self.replies.copy(&out);
        out.clear();
        if out.capacity() > 0 && self.spare.len() < SPARE_BUFFERS {
            self.spare.push(out);
        }
        (!bytes.is_empty()).then_some((conn.id, bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_keep_their_bytes_and_give_their_memory_back() {
        let now = Now { mono_us: 0, wall_ms: 0 };
        let peer = SocketAddr::from(([127, 0, 0, 1], 1));
        let mut conns = Conns::default();
        let slots = [1, 2].map(|id| conns.add(ConnId(id), peer, now));
        assert!(conns.take_output(slots[0]).is_none());
        let mut sent = Vec::new();
        for n in 0..3000usize {
            let slot = slots[n % 2];
            let id = ConnId(n as u64 % 2 + 1);
            let length = if n % 500 == 0 { 9000 } else { n % 200 + 1 };
            let conn = conns.get_for_write(slot).unwrap();
            conn.out.resize(length, n as u8);
            let (to, bytes) = conns.take_output(slot).unwrap();
            assert_eq!(to, id);
            sent.push((n as u8, length, bytes));
            let conn = conns.get(slot).unwrap();
            assert!(!conn.dirty && conn.out.capacity() == 0);
        }
        assert_eq!(conns.spare.len(), 1);
        for (byte, length, bytes) in sent {
            assert!(bytes.len() == length && bytes.iter().all(|&b| b == byte));
        }
    }
}
