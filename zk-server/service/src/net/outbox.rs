//! One connection as all threads share it: its socket, and the bytes that wait to be written. The thread that queues bytes
//! writes them without blocking, and leaves the rest to the connection's own task. One limit covers the unread replies and
//! the unfinished requests of all clients.

use std::collections::{HashMap, VecDeque};
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use bytes::Bytes;
use proto_runtime::sync::Mutex;
use proto_security::tls::Wire;
use tokio::sync::Notify;

use super::limit_log::LimitLog;
use crate::core::conn::MIN_SHARED_DATA_BYTES;
use crate::core::limits::Limit;
use crate::ids::ConnId;

/// Bytes waiting to be written from which nothing more is read from the client.
const HIGH_WATER: usize = 1 << 20;
/// Bytes that may wait in each connection, in either direction, however many wait in others.
const UNCOUNTED_BYTES: usize = 16 << 10;
/// Bytes beyond `UNCOUNTED_BYTES` that may wait in all connections together.
const BACKLOG: usize = 512 << 20;
/// Shorter bytes share memory with others: those that must wait get their own.
const SHARED: usize = 4 << 10;
/// Pieces written by one call.
const PIECES: usize = 64;

/// The bytes beyond `UNCOUNTED_BYTES` of all connections.
#[derive(Debug, Clone, Default)]
pub struct Backlog(Arc<Counts>);

#[derive(Debug, Default)]
struct Counts {
    bytes: AtomicUsize,
    /// The part of `bytes` that takes no memory, because another outbox has the same piece.
    repeated_bytes: AtomicUsize,
    /// The number of replies that have each large piece, by its address.
    holders: Mutex<HashMap<usize, usize>>,
    limit_log: LimitLog,
}

impl Backlog {
    fn bytes(&self) -> usize {
        let repeated = self.0.repeated_bytes.load(Ordering::Acquire);
        self.0.bytes.load(Ordering::Acquire).saturating_sub(repeated)
    }

    fn hold(&self, piece: &Bytes) {
        if piece.len() < MIN_SHARED_DATA_BYTES {
            return;
        }

        let mut holders = self.0.holders.lock();
        let count = holders.entry(piece.as_ptr().addr()).or_default();
        *count += 1;
        if *count > 1 {
            self.0.repeated_bytes.fetch_add(piece.len() - UNCOUNTED_BYTES, Ordering::AcqRel);
        }
    }

    fn release(&self, piece: &Bytes) {
        if piece.len() < MIN_SHARED_DATA_BYTES {
            return;
        }

        let mut holders = self.0.holders.lock();
        let address = piece.as_ptr().addr();
        if let Some(count) = holders.remove(&address).filter(|count| *count > 1) {
            holders.insert(address, count - 1);
            self.0.repeated_bytes.fetch_sub(piece.len() - UNCOUNTED_BYTES, Ordering::AcqRel);
        }
    }
}

#[derive(Debug)]
pub struct Conn {
    pub id: ConnId,
    pub peer: SocketAddr,
    pub write: Wire,
    out: Mutex<Outbox>,
    /// the core asked not to read
    paused: AtomicBool,
    /// the core waits until few bytes are left to write
    has_backpressure: AtomicBool,
    /// something changed that the connection's task must look at
    pub wake: Notify,
}

#[derive(Debug, Default)]
struct Outbox {
    /// the bytes to write next, empty when nothing waits; usually all of them, so most connections need no queue
    first: Bytes,
    /// of the first
    written: usize,
    more: VecDeque<Bytes>,
    /// Bytes in all outboxes. One that is partly written takes as much as before.
    bytes: usize,
    /// of a frame that has not come whole
    unfinished: usize,
    backlog: Backlog,
    /// the socket was full; the connection's task writes the rest
    blocked: bool,
    /// close once all is written
    closing: bool,
    /// nothing more can be written
    broken: bool,
}

/// Next work of the connection's task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Todo {
    pub read: bool,
    pub write: bool,
    /// nothing more is read; what waits may still be written
    pub end: bool,
    pub close: bool,
}

impl Conn {
    pub fn new(id: ConnId, peer: SocketAddr, write: Wire, backlog: &Backlog) -> Self {
        let out = Outbox { backlog: backlog.clone(), ..Outbox::default() };
        Self {
            id,
            peer,
            write,
            out: Mutex::new(out),
            paused: AtomicBool::new(false),
            has_backpressure: AtomicBool::new(false),
            wake: Notify::new(),
        }
    }

    /// Puts bytes behind those that wait. [`Self::flush`] writes them.
    pub fn queue_bytes(&self, bytes: Bytes) {
        let mut out = self.out.lock();
        if out.broken || out.closing || bytes.is_empty() {
            return;
        }

        let waiting = out.bytes + bytes.len();
        let unfinished = out.unfinished;
        out.backlog.hold(&bytes);
        out.set(waiting, unfinished);
        let bytes = if out.blocked && bytes.len() <= SHARED {
            Bytes::copy_from_slice(&bytes)
        } else {
            bytes
        };
        if out.first.is_empty() {
            out.first = bytes;
        } else {
            out.more.push_back(bytes);
        }

        if out.blocked {
            self.enforce_backlog_limit(BACKLOG, &mut out);
        }
    }

    /// Notes that `unfinished` bytes of an incomplete frame have arrived. Returns false if the client is dropped.
    pub fn track_partial_frame(&self, unfinished: usize) -> bool {
        let mut out = self.out.lock();
        let bytes = out.bytes;
        out.set(bytes, unfinished);
        self.enforce_backlog_limit(BACKLOG, &mut out);
        !out.broken
    }

    /// Gives this client up where it does not read, or end its request, and more than `limit` waits for all
    /// like it.
    fn enforce_backlog_limit(&self, limit: usize, out: &mut Outbox) {
        if out.counted_backlog() > 0 && out.backlog.bytes() > limit {
            out.backlog.0.limit_log.report(Limit::BacklogBytes(limit), self.peer);
            out.abort();
            self.wake.notify_one();
        }
    }

    /// Reports that the socket has accepted nothing for a while. Other connections may need the memory long before it runs
    /// out.
    pub fn on_stalled(&self) {
        self.enforce_backlog_limit(BACKLOG / 2, &mut self.out.lock());
    }

    /// Drops what waits: the client does not take it.
    pub fn abort(&self) {
        self.out.lock().abort();
    }

    /// Closes the connection after what was queued before.
    pub fn close_when_sent(&self) {
        self.out.lock().closing = true;
        self.wake.notify_one();
    }

    pub fn pause(&self) {
        self.paused.store(true, Ordering::Release);
    }

    pub fn resume(&self) {
        self.paused.store(false, Ordering::Release);
        self.wake.notify_one();
    }

    pub fn apply_backpressure(&self) {
        self.has_backpressure.store(true, Ordering::Release);
        self.wake.notify_one();
    }

    /// Whether the core must be notified that the bytes it waited for have left.
    pub fn take_drained(&self) -> bool {
        let few = self.out.lock().bytes < HIGH_WATER;
        few && self.has_backpressure.swap(false, Ordering::AcqRel)
    }

    pub fn is_paused(&self) -> bool {
        self.paused.load(Ordering::Acquire)
    }

    /// Writes as much as the socket takes now.
    pub fn flush(&self) {
        let mut out = self.out.lock();
        let high = out.bytes >= HIGH_WATER;
        if !out.blocked {
            self.write_queued(&mut out);
        }
        // The task may have looked between the request to close and this write, or at bytes that kept it from
        // reading: nothing else would wake it.
        let end = out.closing && out.first.is_empty();
        if end || high && out.bytes < HIGH_WATER {
            self.wake.notify_one();
        }
    }

    /// The connection's task reports that the socket takes bytes again.
    pub fn flush_more(&self) {
        let mut out = self.out.lock();
        out.blocked = false;
        self.write_queued(&mut out);
    }

    fn write_queued(&self, out: &mut Outbox) {
        while !out.first.is_empty() {
            let written = if out.more.is_empty() {
                self.write.try_write(&out.first[out.written..])
            } else {
                let mut slices = [IoSlice::new(&[]); PIECES];
                let count = (out.more.len() + 1).min(PIECES);
                slices[0] = IoSlice::new(&out.first[out.written..]);
                for (slice, piece) in slices[1..].iter_mut().zip(&out.more) {
                    *slice = IoSlice::new(piece);
                }
                self.write.try_write_vectored(&slices[..count])
            };

            match written {
                Ok(n) => out.consume_written(n),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    out.blocked = true;
                    self.wake.notify_one();
                    return self.enforce_backlog_limit(BACKLOG, out);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(_) => {
                    out.abort();
                    self.wake.notify_one();
                    return;
                }
            }
        }
    }

    pub fn pending_io(&self) -> Todo {
        let out = self.out.lock();
        Todo {
            read: !self.is_paused()
                && !self.has_backpressure.load(Ordering::Acquire)
                && out.bytes < HIGH_WATER
                && !out.closing,
            write: out.blocked,
            end: out.broken || out.closing,
            close: out.broken || out.closing && out.first.is_empty(),
        }
    }
}

impl Outbox {
    /// Part of the shared backlog that this connection uses.
    fn counted_backlog(&self) -> usize {
        self.bytes.saturating_sub(UNCOUNTED_BYTES) + self.unfinished.saturating_sub(UNCOUNTED_BYTES)
    }

    fn set(&mut self, bytes: usize, unfinished: usize) {
        let before = self.counted_backlog();
        self.bytes = bytes;
        self.unfinished = unfinished;
        // Wraps around zero where this part of the backlog shrinks.
        let change = self.counted_backlog().wrapping_sub(before);
        if change != 0 {
            self.backlog.0.bytes.fetch_add(change, Ordering::AcqRel);
        }
    }

    fn consume_written(&mut self, written: usize) {
        self.written += written;
        let mut done = 0;
        while self.written >= self.first.len() && !self.first.is_empty() {
            self.written -= self.first.len();
            done += self.first.len();
            self.backlog.release(&self.first);
            self.first = self.more.pop_front().unwrap_or_default();
        }
        self.set(self.bytes - done, self.unfinished);
    }

    fn abort(&mut self) {
        self.broken = true;
        self.backlog.release(&std::mem::take(&mut self.first));
        self.written = 0;
        for piece in self.more.drain(..) {
            self.backlog.release(&piece);
        }
        self.set(0, 0);
    }
}

impl Drop for Conn {
    fn drop(&mut self) {
        self.abort();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{copy, sink};
    use std::net::{Ipv4Addr, TcpListener, TcpStream as Client};
    use std::time::Duration;

    use tokio::net::TcpStream;

    /// A connection, and the client's end of it.
    fn connected(backlog: &Backlog) -> (Conn, Client) {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let client = Client::connect(listener.local_addr().unwrap()).unwrap();
        let (stream, peer) = listener.accept().unwrap();
        stream.set_nonblocking(true).unwrap();
        let (_, write) = TcpStream::from_std(stream).unwrap().into_split();
        (Conn::new(ConnId(1), peer, Wire::Plain(write), backlog), client)
    }

    #[tokio::test]
    async fn draining_the_outbox_resumes_reading() {
        let (conn, mut client) = connected(&Backlog::default());
        let buffer = socket2::SockRef::from(&client);
        buffer.set_recv_buffer_size(8 << 20).unwrap();
        let reader = std::thread::spawn(move || copy(&mut client, &mut sink()).unwrap());
        for _ in 0..50 {
            conn.queue_bytes(vec![0; HIGH_WATER + 1].into());
            // what the task sees before another thread writes
            let seen = conn.pending_io();
            assert!(!seen.read && !seen.write);
            conn.flush();
            let limit = Duration::from_mins(1);
            let woken = tokio::time::timeout(limit, conn.wake.notified()).await;
            assert!(woken.is_ok(), "{:?}", conn.pending_io());
            while conn.pending_io().write {
                conn.write.writable().await.unwrap();
                conn.flush_more();
            }
            assert!(conn.pending_io().read);
        }
        drop(conn);
        assert_eq!(reader.join().unwrap(), 50 * (HIGH_WATER as u64 + 1));
    }

    #[tokio::test]
    async fn piece_that_many_clients_wait_for_counts_once() {
        let backlog = Backlog::default();
        let mut clients: Vec<_> = (0..3).map(|_| connected(&backlog)).collect();
        let piece = Bytes::from(vec![0; HIGH_WATER]);
        for (conn, _) in &clients {
            conn.queue_bytes(piece.clone());
        }

        while !clients.is_empty() {
            assert_eq!(backlog.bytes(), HIGH_WATER - UNCOUNTED_BYTES);
            clients.remove(0);
        }
        assert_eq!(backlog.bytes(), 0);
        assert!(backlog.0.holders.lock().is_empty());
    }

    #[tokio::test]
    async fn clients_that_do_not_read_have_one_limit_together() {
        let backlog = Backlog::default();
        let mut silent: Vec<_> = (0..3).map(|_| connected(&backlog)).collect();
        let all = || backlog.bytes();
        let zeros = Bytes::from(vec![0; 2 * HIGH_WATER]);
        let mut pieces = (0..HIGH_WATER).map(|start| zeros.slice(start..start + HIGH_WATER));
        // Each has a quarter of the limit.
        for (conn, _) in &silent {
            for _ in 0..BACKLOG / HIGH_WATER / 4 + 1 {
                conn.queue_bytes(pieces.next().unwrap());
            }
            conn.flush();
        }
        let parts = all();
        assert!(parts > BACKLOG / 2 && parts < BACKLOG, "{parts}");
        let mut last = 0;
        while !silent[0].0.pending_io().close {
            last = all();
            silent[0].0.queue_bytes(pieces.next().unwrap());
        }
        assert!(last > BACKLOG - HIGH_WATER && all() < parts, "{last}");
        assert!(!silent[1].0.pending_io().close && !silent[2].0.pending_io().close);
        // One whose socket takes its bytes is no part of it.
        let full = BACKLOG - all();
        silent[1].0.queue_bytes(vec![0; full].into());
        let (reads, _client) = connected(&backlog);
        reads.write.writable().await.unwrap();
        reads.queue_bytes(vec![0; 2 * UNCOUNTED_BYTES].into());
        reads.flush();
        assert!(!reads.pending_io().close && all() == BACKLOG);
        // One that has less than it is read from with is, once its socket is full.
        let (slow, client) = connected(&backlog);
        let buffer = socket2::SockRef::from(slow.write.socket().as_ref());
        buffer.set_send_buffer_size(1).unwrap();
        let buffer = socket2::SockRef::from(&client);
        buffer.set_recv_buffer_size(1).unwrap();
        slow.write.writable().await.unwrap();
        slow.queue_bytes(vec![0; HIGH_WATER - 1].into());
        assert!(!slow.pending_io().close);
        slow.flush();
        assert!(slow.pending_io().close && all() == BACKLOG);
        // A stalled client gives way before there is no room left.
        silent[1].0.on_stalled();
        assert!(silent[1].0.pending_io().close && all() < BACKLOG / 2);
        silent[2].0.on_stalled();
        assert!(!silent[2].0.pending_io().close);
        // So does a request that does not end.
        let (sends, _client) = connected(&backlog);
        assert!(
            sends.track_partial_frame(BACKLOG - all() + UNCOUNTED_BYTES)
                && !sends.track_partial_frame(BACKLOG)
        );
        for limit in [BACKLOG, BACKLOG / 2].map(Limit::BacklogBytes) {
            let line = backlog.0.limit_log.format_line_if_due(limit, sends.peer);
            assert_eq!(line, None, "the limit has had its line");
        }
        silent.clear();
        assert_eq!(all(), 0);
    }
}
