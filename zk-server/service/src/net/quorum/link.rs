//! One connection between leader and learner as all threads share it: its socket, and what waits to be written. The thread
//! that queues a packet writes it without blocking, and leaves the rest to the link's own task. A snapshot goes between the
//! packets before and after it.

use std::collections::VecDeque;
use std::io::{self, IoSlice};
use std::sync::OnceLock;
use std::time::Instant;

use bytes::{Buf, Bytes};
use proto::quorum::QuorumPacket;
use proto_runtime::metrics::Summary;
use proto_runtime::sync::Mutex;
use proto_security::tls::Wire;
use tokio::sync::Notify;

use crate::ids::{LinkId, Zxid};
use crate::image::Image;

/// Bytes waiting at which a server that does not read is given up.
const GIVE_UP: usize = 1 << 30;
/// Data of this length is written from where it is; shorter data is copied.
const SHARED: usize = 4 << 10;
/// Pieces written by one call.
const PIECES: usize = 64;
/// Maximum capacity that the buffer keeps between writes.
const MAX_SPARE_BUFFER_BYTES: usize = 64 << 10;

#[derive(Debug)]
pub struct Link {
    pub id: LinkId,
    write: OnceLock<Wire>,
    out: Mutex<Outbox>,
    /// something changed that the link's task must look at
    pub wake: Notify,
}

#[derive(Debug)]
enum Item {
    Bytes(Bytes),
    Snapshot(Image),
}

/// Packets on their way to the socket.
#[derive(Debug, Clone, Default)]
pub struct LinkMetrics {
    /// that wait, whenever one more comes
    pub waiting: Summary,
    /// milliseconds that the first of those waited that left together
    pub ms: Summary,
}

#[derive(Debug)]
struct Outbox {
    metrics: LinkMetrics,
    /// packets that wait, and when the first of them came
    packets: u64,
    since: Option<Instant>,
    items: VecDeque<Item>,
    /// packets behind the items, encoded
    tail: Vec<u8>,
    bytes: usize,
    /// not connected yet, the socket was full, or a snapshot is being sent
    blocked: bool,
    /// over, as far as this server is concerned
    closing: bool,
    /// nothing more can be written
    broken: Option<String>,
    /// the zxid of the next snapshot, once it is requested
    receive: Option<Zxid>,
}

/// Next work of the link's task.
#[derive(Debug)]
pub enum Todo {
    /// Nothing but reading; `write`: the socket was full.
    Wait {
        write: bool,
    },
    Snapshot(Image),
    Close(Option<String>),
}

impl Link {
    pub fn new(id: LinkId) -> Self {
        Self {
            id,
            write: OnceLock::new(),
            out: Mutex::new(Outbox {
                metrics: LinkMetrics::default(),
                packets: 0,
                since: None,
                items: VecDeque::new(),
                tail: Vec::new(),
                bytes: 0,
                blocked: true,
                closing: false,
                broken: None,
                receive: None,
            }),
            wake: Notify::new(),
        }
    }

    /// The connection is open: what was queued may leave.
    pub fn open(&self, write: Wire) {
        if self.write.set(write).is_ok() {
            self.flush_more();
        }
    }

    /// The socket, once it is connected.
    pub fn socket(&self) -> Option<&Wire> {
        self.write.get()
    }

    /// Puts a packet behind those that wait. [`Self::flush`] writes it.
    pub fn queue_packet(&self, packet: &QuorumPacket) {
        let mut out = self.out.lock();
        if out.broken.is_some() || out.closing {
            return;
        }

        out.record_queued();
        let before = out.tail.len();
        match &packet.data {
            Some(data) if data.len() >= SHARED => {
                packet.encode_head(&mut out.tail);
                out.bytes += out.tail.len() - before + data.len();
                out.close_tail();
                out.items.push_back(Item::Bytes(data.clone()));
                packet.encode_tail(&mut out.tail);
                out.bytes += out.tail.len();
            }
            _ => {
                packet.encode(&mut out.tail);
                out.bytes += out.tail.len() - before;
            }
        }

        if out.bytes > GIVE_UP {
            let why = format!(
                "it does not read, and a server keeps at most {} MiB for another one, so check its disk and its network",
                GIVE_UP >> 20
            );
            out.abort(why);
            self.wake.notify_one();
        }
    }

    /// Puts a whole snapshot behind what waits.
    pub fn queue_snapshot(&self, image: Image) {
        let mut out = self.out.lock();
        out.close_tail();
        out.items.push_back(Item::Snapshot(image));
    }

    /// A snapshot as of `zxid` comes next on this link.
    pub fn receive(&self, zxid: Zxid) {
        self.out.lock().receive = Some(zxid);
        self.wake.notify_one();
    }

    pub fn take_snapshot_request(&self) -> Option<Zxid> {
        self.out.lock().receive.take()
    }

    /// Closes the link. What the socket has not taken by now is dropped.
    pub fn close(&self) {
        self.flush();
        self.out.lock().closing = true;
        self.wake.notify_one();
    }

    /// Whether [`Self::close`] was called.
    pub fn is_closed(&self) -> bool {
        self.out.lock().closing
    }

    pub fn is_ending(&self) -> bool {
        let out = self.out.lock();
        out.closing || out.broken.is_some()
    }

    pub fn metrics(&self) -> LinkMetrics {
        self.out.lock().metrics.clone()
    }

    /// Bytes that wait to be written.
    pub fn queued_bytes(&self) -> usize {
        self.out.lock().bytes
    }

    /// Writes as much as the socket takes now.
    pub fn flush(&self) {
        let mut out = self.out.lock();
        if !out.blocked {
            self.write_queued(&mut out);
        }
    }

    /// The link's task reports that the socket takes bytes again.
    pub fn flush_more(&self) {
        let mut out = self.out.lock();
        out.blocked = false;
        self.write_queued(&mut out);
    }

    pub fn next_action(&self) -> Todo {
        let mut out = self.out.lock();
        if let Some(why) = &out.broken {
            return Todo::Close(Some(why.clone()));
        }
        if out.closing {
            return Todo::Close(None);
        }

        if let Some(Item::Snapshot(_)) = out.items.front()
            && let Some(Item::Snapshot(image)) = out.items.pop_front()
        {
            // until the task calls `flush_more`
            out.blocked = true;
            return Todo::Snapshot(image);
        }
        Todo::Wait { write: out.blocked && self.write.get().is_some() }
    }

    fn write_queued(&self, out: &mut Outbox) {
        let Some(socket) = self.write.get() else {
            out.blocked = true;
            return;
        };

        if out.items.is_empty() && !out.tail.is_empty() {
            // Mostly that is all, and the socket takes it.
            if let Ok(n) = socket.try_write(&out.tail) {
                out.advance_tail(n);
            }
        }

        out.close_tail();
        loop {
            let mut slices = [IoSlice::new(&[]); PIECES];
            let mut count = 0;
            for (slice, item) in slices.iter_mut().zip(&out.items) {
                let Item::Bytes(bytes) = item else {
                    break;
                };
                *slice = IoSlice::new(bytes);
                count += 1;
            }

            if count == 0 {
                if !out.items.is_empty() {
                    // a snapshot: the task's work
                    out.blocked = true;
                    self.wake.notify_one();
                }
                out.record_drained();
                return;
            }

            match socket.try_write_vectored(&slices[..count]) {
                Ok(n) => out.consume_written(n),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    out.blocked = true;
                    self.wake.notify_one();
                    return;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => {
                    out.abort(format!("cannot write: {error}"));
                    self.wake.notify_one();
                    return;
                }
            }
        }
    }
}

impl Outbox {
    fn record_queued(&mut self) {
        self.metrics.waiting.record(self.packets);
        self.packets += 1;
        if self.since.is_none() {
            self.since = Some(Instant::now());
        }
    }

    /// All that waited is written, or waits behind a snapshot.
    fn record_drained(&mut self) {
        if let (true, Some(since)) = (self.items.is_empty(), self.since) {
            let ms = since.elapsed().as_millis();
            self.metrics.ms.record(u64::try_from(ms).unwrap_or(u64::MAX));
            self.packets = 0;
            self.since = None;
        }
    }

    fn close_tail(&mut self) {
        if self.tail.is_empty() {
            return;
        }
        let bytes = if self.tail.len() < MAX_SPARE_BUFFER_BYTES / 2 {
            let bytes = Bytes::copy_from_slice(&self.tail);
            self.tail.clear();
            bytes
        } else {
            std::mem::take(&mut self.tail).into()
        };
        self.items.push_back(Item::Bytes(bytes));
    }

    fn advance_tail(&mut self, written: usize) {
        self.bytes = self.bytes.saturating_sub(written);
        self.tail.drain(..written);
        if self.tail.is_empty() {
            self.tail.shrink_to(MAX_SPARE_BUFFER_BYTES);
        }
    }

    fn consume_written(&mut self, mut written: usize) {
        self.bytes = self.bytes.saturating_sub(written);
        while let Some(Item::Bytes(first)) = self.items.front_mut() {
            if written < first.len() {
                first.advance(written);
                return;
            }
            written -= first.len();
            self.items.pop_front();
        }
    }

    fn abort(&mut self, why: String) {
        self.broken = Some(why);
        self.items.clear();
        self.tail.clear();
        self.bytes = 0;
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proto::quorum::PacketType;

    use super::*;

    #[test]
    fn link_that_does_not_read_ends_with_the_limit_as_its_reason() {
        let link = Link::new(LinkId(1));
        let packet = QuorumPacket::with_data(PacketType::Ping, 0, vec![0; 1 << 20]);
        for _ in 0..GIVE_UP >> 20 {
            link.queue_packet(&packet);
        }
        assert_matches!(link.next_action(), Todo::Close(Some(why)) if why.contains("at most 1024 MiB"));
    }
}
