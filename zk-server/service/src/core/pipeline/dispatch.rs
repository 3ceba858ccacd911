//! Sorts requests: writes to `prep` at once, reads to the tree unless something of their own
//! connection stands before them (Java: `ZooKeeperServer.processPacket`, `RequestThrottler`).
//!
//! Replies leave in the order of requests. Only authentication answers at once, as in Java.

use std::ops::Range;

use bytes::Bytes;
use proto::buf::{Reader, RepairedText};
use proto::jute::Jute;
use proto::zk::request::RequestHeader;
use proto::zk::{ErrorCode, OpCode};

use crate::core::conn::Phase;
use crate::core::io::{Mode, Output};
use crate::core::proposals::Requester;
use crate::core::queue::Waiting;
use crate::core::{Event, Server};
use crate::ids::{ConnId, SessionId};

use super::admission::{Stage, is_authentication};
use super::reply::{self, Rejection};
use super::request::{Write, is_write};

/// A request's header and where its body starts.
const HEADER: usize = 8;
/// Bytes of replies made for one connection at a time. A request of thirty bytes can ask for a megabyte: a client must not
/// make the server build more answers than it reads. Bytes that are scanned for the replies count too, because no other
/// client is answered meanwhile.
const MAX_REPLIES: usize = 1 << 20;
/// Limit for all connections together, in one input. One commit can release the reads of thousands of clients.
const MAX_REPLIES_OF_ALL: usize = 8 << 20;
/// Bytes of records that may wait for the disk before further requests are begun: one of sixty bytes can
/// become a record of two megabytes.
const MAX_UNLOGGED: usize = 256 << 20;

/// The operations that a client may ask for (Java: `Request.isValid`; it also lets
/// `createSession` through, which no client sends).
fn client_op(op: i32) -> Option<OpCode> {
    OpCode::from_code(op).filter(|op| {
        !matches!(
            op,
            OpCode::Notification
                | OpCode::Check
                | OpCode::Auth
                | OpCode::Sasl
                | OpCode::CreateSession
                | OpCode::DeleteContainer
                | OpCode::Error
        )
    })
}

/// A request that has a place in the order of all writes.
struct OrderedRequest<'a> {
    slot: u32,
    xid: i32,
    op: OpCode,
    frames: &'a Bytes,
    /// where its frame lies in `frames`
    frame: Range<usize>,
    at_us: u64,
}

impl OrderedRequest<'_> {
    fn body(&self) -> Bytes {
        self.frames.slice(self.frame.start + HEADER..self.frame.end)
    }
}

impl Server {
    pub(crate) fn handle_request(
        &mut self,
        slot: u32,
        frames: &Bytes,
        range: Range<usize>,
        out: &mut Vec<Output>,
    ) {
        let frame = &frames[range.clone()];
        let Some(conn) = self.conns.get_mut(slot) else {
            return;
        };

        let session = conn.session;
        let timeout = conn.timeout_ms;
        let ending = conn.ending;
        let Some(header) = self.admit_request(slot, frame, Stage::Arrived, out) else {
            return;
        };

        let body = &frame[HEADER..];
        if header.op == OpCode::Auth.code() {
            return self.authenticate(slot, header.xid, body, out);
        }
        if header.op == OpCode::Sasl.code() {
            return self.handle_sasl(slot, header.xid, body, out);
        }

        // A request of a session that is gone or going is dropped without a reply.
        if ending || !self.touch_session(session, timeout) {
            return;
        }

        self.report_if_late(slot, out);
        self.apply_backpressure_if_full(slot, out);
        let at_us = self.now.mono_us;
        let write = client_op(header.op).filter(|&op| self.is_ordered(op, session));
        if self.is_throttle_full() {
            self.apply_throttle(slot);
        }

        // A write may start at once, but a read must wait for all earlier requests of its connection.
        let must_wait = self.conns.get(slot).is_some_and(|c| {
            c.throttled || c.has_backpressure || write.is_none() && !c.queue.is_empty()
        });
        if must_wait {
            // A session of the ensemble closes in its place among the writes; a local one must not become
            // one of the ensemble while its end waits.
            if header.op == OpCode::CloseSession.code()
                && self.tracker.is_local(session)
                && let Some(conn) = self.conns.get_mut(slot)
            {
                conn.ending = true;
            }
            self.enqueue(slot, frames.slice(range), at_us);
            return self.submit_queued_writes(slot, out);
        }

        match write {
            None => self.answer_read(slot, header, body, at_us, out),
            Some(_) if self.has_many_queued_reads(slot) => {
                self.throttle_connection(slot);
                self.enqueue(slot, frames.slice(range), at_us);
            }
            Some(op) => {
                let xid = header.xid;
                self.submit_or_enqueue(
                    OrderedRequest { slot, xid, op, frames, frame: range, at_us },
                    out,
                );
            }
        }
    }

    /// Submits a write that has just arrived. A refused write is queued if its error would overtake earlier replies.
    fn submit_or_enqueue(&mut self, ordered: OrderedRequest<'_>, out: &mut Vec<Output>) {
        let slot = ordered.slot;
        match self.submit(&ordered, out) {
            Ok(token) => {
                if let Some(conn) = self.conns.get_mut(slot) {
                    conn.queue.push_write(token);
                }
                self.note_queued(slot);
            }
            Err(rejection) if self.conns.get(slot).is_some_and(|c| c.queue.is_empty()) => {
                self.reject(slot, ordered.xid, rejection);
            }
            Err(_) => {
                self.throttle_connection(slot);
                self.enqueue(slot, ordered.frames.slice(ordered.frame), ordered.at_us);
            }
        }
    }

    /// Has this request a place in the order of all writes? Everything else is answered from the
    /// tree.
    fn is_ordered(&self, op: OpCode, session: SessionId) -> bool {
        let ordered = match self.mode {
            Mode::Standalone => return is_write(op),
            Mode::Leading | Mode::Following | Mode::Observing => is_write(op) || op == OpCode::Sync,
            Mode::ReadOnly => return false,
        };
        ordered && !(op == OpCode::CloseSession && self.tracker.is_local(session))
    }

    /// Sends a request on its way, to the log or to the leader. Returns the token by which its place
    /// in the connection's queue is known, or why it goes nowhere.
    fn submit(
        &mut self,
        ordered: &OrderedRequest<'_>,
        out: &mut Vec<Output>,
    ) -> Result<i64, Rejection> {
        let body = &ordered.frames[ordered.frame.start + HEADER..ordered.frame.end];
        let learner = self.is_learner();
        if ordered.op == OpCode::Sync {
            let requester = self.new_requester(ordered);
            return Ok(self.forward_sync(ordered.body(), requester, out));
        }

        let mended = RepairedText::default();
        let Ok(write) = Write::read(ordered.op, body, &mended) else {
            return Err(ErrorCode::MarshallingError.into());
        };

        self.guard_kafka_write(ordered.slot, &write)?;
        if self.settings.eager_acl_check && self.mode != Mode::Standalone {
            self.check_early(ordered.slot, &write)?;
        }
        if self.settings.local_sessions {
            self.upgrade_session_for(ordered.slot, &write, out)?;
        }

        let requester = Requester {
            asked: self.audit_entry(ordered.slot, &write),
            ..self.new_requester(ordered)
        };
        if learner {
            return Ok(self.forward(ordered.op, ordered.body(), requester, out));
        }
        Ok(self.propose(&write, requester, out))
    }

    fn new_requester(&mut self, ordered: &OrderedRequest<'_>) -> Requester {
        let large = self.large_request_bytes(ordered.frame.len());
        self.large_bytes += large;
        Requester {
            slot: ordered.slot,
            conn: self.conns.get(ordered.slot).map_or(ConnId(0), |c| c.id),
            token: 0,
            xid: ordered.xid,
            at_us: ordered.at_us,
            large,
            asked: None,
        }
    }

    /// The bytes of a frame that count as a large request.
    pub(crate) fn large_request_bytes(&self, len: usize) -> usize {
        match self.settings.large_request_threshold {
            Some(threshold) if len > threshold => len,
            _ => 0,
        }
    }

    fn enqueue(&mut self, slot: u32, frame: Bytes, at_us: u64) {
        self.large_bytes += self.large_request_bytes(frame.len());
        self.held += 1;
        if let Some(conn) = self.conns.get_mut(slot) {
            conn.queue.push(frame, at_us);
            self.stuck += usize::from(conn.has_backpressure);
        }
        self.note_queued(slot);
    }

    /// From here on everything of the connection waits its turn, writes too.
    pub(crate) fn throttle_connection(&mut self, slot: u32) {
        if let Some(conn) = self.conns.get_mut(slot)
            && !conn.throttled
        {
            conn.throttled = true;
            self.throttled.push_back(conn.id);
        }
    }

    /// The throttle stands before everything that a client asks for, reads too.
    fn apply_throttle(&mut self, slot: u32) {
        let waits = self.conns.get(slot).is_some_and(|conn| conn.throttled);
        self.stats.throttle_waits += u64::from(!waits);
        self.throttle_connection(slot);
    }

    /// Whether too many reads are queued for a write to start. All reads before a submitted write are answered at once.
    fn has_many_queued_reads(&self, slot: u32) -> bool {
        self.conns.get(slot).is_some_and(|conn| !conn.queue.is_sorted())
    }

    /// Delays a connection's further requests until its replies are written, if these are many.
    fn apply_backpressure_if_full(&mut self, slot: u32, out: &mut Vec<Output>) {
        if let Some(conn) = self.conns.get_mut(slot) {
            // A submitted write must be at the head of the queue when it commits, so the reads before it cannot wait.
            let full = conn.out.len() + conn.looked_at as usize >= MAX_REPLIES
                || self.read_bytes >= MAX_REPLIES_OF_ALL;
            if full && !conn.has_backpressure && !conn.queue.has_writes() {
                conn.has_backpressure = true;
                self.stuck += conn.queue.len();
                out.push(Output::Backpressure { conn: conn.id });
            }
        }
    }

    /// A connection can take replies again.
    pub(crate) fn on_drained(&mut self, id: ConnId, out: &mut Vec<Output>) {
        let Some(slot) = self.slot_of(id) else {
            return;
        };
        if let Some(conn) = self.conns.get_mut(slot)
            && std::mem::take(&mut conn.has_backpressure)
        {
            self.stuck -= conn.queue.len();
        }
        self.drain_and_resume(slot, out);
    }

    /// Continues requests that waited for another reason than the throttle.
    pub(crate) fn drain_and_resume(&mut self, slot: u32, out: &mut Vec<Output>) {
        if self.conns.get(slot).is_some_and(|c| !c.queue.is_empty()) {
            self.throttle_connection(slot);
        }
        self.drain_queue(slot, out);
        self.resume_if_idle(slot, out);
    }

    fn is_throttle_full(&self) -> bool {
        let max = self.settings.throttle_max_requests;
        max > 0 && self.outstanding_writes() >= max || self.proposals.bytes() >= MAX_UNLOGGED
    }

    /// Resumes the connections that the throttle held back.
    pub(crate) fn wake_throttled(&mut self, out: &mut Vec<Output>) {
        for _ in 0..self.throttled.len() {
            if self.is_throttle_full() {
                return;
            }
            let Some(id) = self.throttled.pop_front() else {
                return;
            };

            if let Some(slot) = self.slot_of(id) {
                self.drain_queue(slot, out);
                self.resume_if_idle(slot, out);
                if self.conns.get(slot).is_some_and(|c| c.throttled) {
                    self.throttled.push_back(id);
                }
            }
        }
    }

    /// Does what waits at the head of a connection's queue, up to the next uncommitted write.
    pub(crate) fn drain_queue(&mut self, slot: u32, out: &mut Vec<Output>) {
        loop {
            let full = self.is_throttle_full();
            let Some(conn) = self.conns.get(slot) else {
                return;
            };

            if matches!(conn.queue.front(), Some(Waiting::Request { .. })) {
                self.apply_backpressure_if_full(slot, out);
            }

            let Some(conn) = self.conns.get(slot) else {
                return;
            };

            if conn.has_backpressure || conn.phase != Phase::Open {
                break;
            }
            let Some(Waiting::Request { frame, .. }) = conn.queue.front() else {
                break;
            };

            // A full throttle lets two kinds pass: requests that must be answered before a submitted write, and reads that
            // have only waited for their own connection's write.
            let may_pass = !full
                || conn.queue.has_writes()
                || !conn.throttled && !self.is_ordered_frame(frame, conn.session);
            if !may_pass {
                break;
            }

            let Some(conn) = self.conns.get_mut(slot) else {
                return;
            };
            let Some(Waiting::Request { frame, at_us }) = conn.queue.pop() else {
                return;
            };

            self.held -= 1;
            self.large_bytes -= self.large_request_bytes(frame.len());
            self.handle_dequeued(slot, &frame, at_us, out);
        }

        self.submit_queued_writes(slot, out);
        self.note_waiting(slot);
        let full = self.is_throttle_full();
        if let Some(conn) = self.conns.get_mut(slot) {
            let held_back = full && matches!(conn.queue.front(), Some(Waiting::Request { .. }));
            // A connection under backpressure resumes when its client has read, not when the throttle opens.
            conn.throttled &= !conn.has_backpressure && (held_back || !conn.queue.is_sorted());
        }
    }

    /// Submits queued writes ahead of their turn, if only a few reads are before them. Their replies keep their order.
    fn submit_queued_writes(&mut self, slot: u32, out: &mut Vec<Output>) {
        while let Some(conn) = self.conns.get(slot) {
            if conn.has_backpressure || conn.phase != Phase::Open {
                return;
            }
            let Some((frame, at_us)) = conn.queue.first_unsorted() else {
                return;
            };
            // A request that fails a check is refused in its turn.
            let Ok(header) = self.check_request(slot, frame, Stage::Queued) else {
                return;
            };

            let op = match client_op(header.op) {
                Some(op) if self.is_ordered(op, conn.session) => op,
                // Later requests depend on this authentication, so they must not overtake it.
                None if is_authentication(header.op) => return,
                _ => {
                    if let Some(conn) = self.conns.get_mut(slot) {
                        conn.queue.mark_read();
                    }
                    continue;
                }
            };

            if !self.may_overtake(op) || self.is_session_closing(conn.session) {
                return;
            }

            let frame = frame.clone();
            let ordered = OrderedRequest {
                slot,
                xid: header.xid,
                op,
                frames: &frame,
                frame: 0..frame.len(),
                at_us,
            };

            // What can't be sent is refused when its turn comes.
            let Ok(token) = self.submit(&ordered, out) else {
                return;
            };

            self.held -= 1;
            self.large_bytes -= self.large_request_bytes(frame.len());
            if let Some(conn) = self.conns.get_mut(slot) {
                conn.queue.mark_write(token);
            }
        }
    }

    /// May a write overtake the answers to the reads before it? Behind a throttle each waits its turn,
    /// and behind the end of a session nothing comes.
    fn may_overtake(&self, op: OpCode) -> bool {
        let settings = &self.settings;
        op != OpCode::CloseSession
            && settings.throttle_max_requests == 0
            && settings.throttled_op_wait_ms == 0
            && self.proposals.bytes() < MAX_UNLOGGED
    }

    /// Whether the session's CloseSession is already proposed. An ephemeral that is created after it would never be deleted.
    /// The leader checks that for a learner's clients.
    fn is_session_closing(&self, session: SessionId) -> bool {
        !self.is_learner() && !self.tracker.is_alive(session)
    }

    fn handle_dequeued(&mut self, slot: u32, frame: &Bytes, at_us: u64, out: &mut Vec<Output>) {
        let Some(header) = self.admit_request(slot, frame, Stage::Queued, out) else {
            return;
        };

        let body = &frame[HEADER..];
        if self.is_stale(slot, header.op, at_us) {
            self.stats.stale_requests += 1;
            if self.settings.drop_stale {
                self.stats.stale_requests_dropped += 1;
                if let Some(client) = self.conns.get(slot).map(|conn| conn.peer) {
                    self.push_event(Event::StaleRequest { client });
                }
                return self.close(slot, out);
            }
        }

        if self.settings.throttle_max_requests > 0 {
            let waited = self.now.mono_us.saturating_sub(at_us);
            if self.conns.get(slot).is_some_and(|conn| conn.throttled) {
                self.stats.work.record_throttled(waited);
            }
        }

        if is_authentication(header.op) {
            // Sent before the session was there.
            return self.handle_request(slot, frame, 0..frame.len(), out);
        }

        let session = self.conns.get(slot).map_or(SessionId::NONE, |conn| conn.session);
        if self.waited_too_long(slot, header.op, at_us) {
            self.stats.throttled_ops += 1;
            return self.reply_error(slot, header.xid, ErrorCode::ThrottledOp);
        }
        let Some(op) = client_op(header.op).filter(|&op| self.is_ordered(op, session)) else {
            return self.answer_read(slot, header, body, at_us, out);
        };
        if self.is_session_closing(session) {
            return self.reply_error(slot, header.xid, ErrorCode::SessionExpired);
        }

        let ordered = OrderedRequest {
            slot,
            xid: header.xid,
            op,
            frames: frame,
            frame: 0..frame.len(),
            at_us,
        };

        match self.submit(&ordered, out) {
            Ok(token) => {
                if let Some(conn) = self.conns.get_mut(slot) {
                    conn.queue.push_write_front(token);
                }
            }
            Err(rejection) => self.reject(slot, header.xid, rejection),
        }
    }

    /// Did the throttle hold a request back for longer than `throttled_op_wait_time`?
    fn waited_too_long(&self, slot: u32, op: i32, at_us: u64) -> bool {
        let limit = self.settings.throttled_op_wait_ms * 1000;
        let waited = self.now.mono_us.saturating_sub(at_us);
        limit > 0
            && waited > limit
            && self.settings.throttle_max_requests > 0
            && self.conns.get(slot).is_some_and(|conn| conn.throttled)
            && ![OpCode::Ping, OpCode::CloseSession].map(OpCode::code).contains(&op)
    }

    /// Did a request wait for the throttle until its client must think that this server is gone?
    fn is_stale(&self, slot: u32, op: i32, at_us: u64) -> bool {
        let settings = &self.settings;
        let checked = settings.throttle_max_requests > 0 && settings.stale_latency_check;
        checked
            && op != OpCode::CloseSession.code()
            && self.conns.get(slot).is_some_and(|conn| {
                let waited_ms = self.now.mono_us.saturating_sub(at_us) / 1000;
                conn.session != SessionId::NONE
                    && waited_ms > u64::try_from(conn.timeout_ms).unwrap_or(0)
            })
    }

    fn is_ordered_frame(&self, frame: &[u8], session: SessionId) -> bool {
        RequestHeader::read(&mut Reader::new(frame))
            .is_ok_and(|header| client_op(header.op).is_some_and(|op| self.is_ordered(op, session)))
    }

    /// Answers with an error and nothing else.
    pub(crate) fn reply_error(&mut self, slot: u32, xid: i32, err: ErrorCode) {
        self.reject(slot, xid, err.into());
    }

    fn reject(&mut self, slot: u32, xid: i32, rejection: Rejection) {
        let zxid = self.db.last_zxid().0;
        if let Some(conn) = self.conns.get_for_write(slot) {
            reply::write_rejection(&mut conn.out, xid, zxid, rejection);
            self.stats.packets_sent += 1;
        }
    }
}
