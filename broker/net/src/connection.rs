//! One connection: reads requests, hands each to its handler in order, and writes the answers in
//! the same order. Only requests that keep their order by themselves are in progress together. One task; a request whose
//! answer is ready at once costs no hop. Mirrors kafka.network.Processor for one channel.

mod burst;
mod cohort;
mod direct_send;
mod in_progress;
mod produce_window;
mod receive;

use std::collections::VecDeque;
use std::future::{Future, poll_fn};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use broker_common::names::TopicPartition;
use broker_service::handlers::Peer;
use broker_service::handlers::{Answer, Handled, dispatch, may_overlap};
use broker_service::service::Broker;
use broker_service::service::leadership::overlap::OverlapGuard;
use broker_storage::metrics::{Account, RequestTimer, UnsentAnswers};
use broker_storage::partition::claims::Claims;
use proto::kafka::{ApiKey, FrameOut};
use tokio::io::ReadBuf;
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::buffers::ReadBuffer;
use super::close_reason::CloseReason;
use super::entrance::AdmittedClient;
use super::frames::{self, Next};
use super::login::Wire;
use super::memory::{Memory, Reservation};
use super::open::Activity;
use super::outbox::Outbox;
use super::page_cache::Readers;
use super::session::Session;
use super::signals::Signals;
use cohort::Cohort;
use direct_send::Loan;
use in_progress::{InProgress, LazyClock, Work};
use produce_window::{ProduceWindow, Span};

/// Bytes of answers that may wait to be written, or for their turn, before no further request is begun.
const MAX_UNSENT_BYTES: usize = 1 << 20;

/// Requests that are asked each time that the connection can continue, so they are few. Later ones have a signal
/// each and are asked when it rings: never left alone with what they were given meanwhile (a turn, a place in
/// a queue), which no other request could use until this peer reads.
const MAX_POLLED_REQUESTS: usize = 8;

/// The least and the most that is read at once. What comes together is also written together.
const READ_SIZE_RANGE: (usize, usize) = (frames::MIN_READ_BYTES, 256 * 1024);

/// Reads in a row before other connections get their turn.
const MAX_READS_IN_A_ROW: usize = 16;

/// Returns the bytes that a connection may hold without a reservation, if the process has too little memory for the usual reads.
pub(super) fn max_read_ahead(memory_limit: usize) -> Option<usize> {
    Some((memory_limit / 4096).max(READ_SIZE_RANGE.0)).filter(|bytes| *bytes < READ_SIZE_RANGE.1)
}

/// Configuration that all connections of one listener share.
pub(super) struct Rules {
    pub(super) max_request: usize,
    pub(super) max_in_progress: usize,
    pub(super) max_idle: Option<Duration>,
    pub(super) memory: Memory,
    pub(super) max_read_ahead: Option<usize>,
    pub(super) readers: Readers,
}

/// A request that has to get into a queue before the next one is begun.
struct PendingBarrier {
    handled: Pin<Box<dyn Future<Output = Handled> + Send>>,
    /// The partitions that it has to claim before it begins.
    unclaimed: Vec<TopicPartition>,
    overlap: Option<OverlapGuard>,
    timed: Option<RequestTimer>,
    reserved: Reservation,
}

type PendingMemory = Pin<Box<dyn Future<Output = Reservation> + Send>>;

pub(super) struct Connection {
    activity: Arc<Activity>,
    stream: Arc<TcpStream>,
    peer: Arc<Peer>,
    broker: Arc<Broker>,
    rules: Arc<Rules>,
    buf: ReadBuffer,
    in_progress: VecDeque<InProgress>,
    /// of the only one in progress, while this task sleeps
    loan: Option<Loan>,
    /// bytes of answers that wait for those to earlier requests
    answered: usize,
    /// number of the oldest in progress
    oldest: u64,
    signals: Signals,
    /// room for the numbers of those that can continue
    rung: Vec<u64>,
    /// API key of the request that was begun last
    last_key: i16,
    /// its place in the window, if it is a produce
    last_span: Option<Span>,
    window: ProduceWindow,
    /// behind those in progress
    entering: Option<PendingBarrier>,
    claims: Claims,
    /// The bytes of the requests in the present burst, or 0 without one.
    burst_bytes: usize,
    cohort: Cohort,
    /// It rings no later than the cohort's deadline.
    cohort_timer: Option<Pin<Box<Sleep>>>,
    outbox: Outbox,
    /// memory of the request at the start of `buf`, once there is some
    reserved: Option<Reservation>,
    /// the rest of that request is awaited
    expects: bool,
    reserving: Option<PendingMemory>,
    /// bytes to read at once, in addition to the missing part of the request at the start of `buf`
    reach: usize,
    /// The last read has used all its room, so the socket may have more.
    was_read_full: bool,
    /// when the bytes in `buf` came
    read_at: std::time::Instant,
    /// answers in the outbox, and what it has to have written for each
    sending: VecDeque<(u64, RequestTimer)>,
    unsent: UnsentAnswers,
    /// the peer no longer sends, but may still read
    read_closed: bool,
    /// rings when a quota no longer holds it back
    held: Option<Pin<Box<Sleep>>>,
    /// what it ends with, once all that was asked before is answered
    ending: Option<CloseReason>,
    session: Option<Box<Session>>,
}

impl Connection {
    pub(super) fn new(
        stream: TcpStream,
        mut peer: Peer,
        broker: Arc<Broker>,
        rules: Arc<Rules>,
        activity: Arc<Activity>,
    ) -> Self {
        let stream = Arc::new(stream);
        peer.socket = Arc::downgrade(&stream);

        let outbox = Outbox::new(rules.readers.clone());
        Self {
            activity,
            stream,
            peer: Arc::new(peer),
            unsent: broker.metrics.connections.track_unsent(),
            broker,
            rules,
            buf: ReadBuffer::default(),
            in_progress: VecDeque::new(),
            loan: None,
            answered: 0,
            oldest: 0,
            signals: Signals::default(),
            rung: Vec::new(),
            last_key: -1,
            last_span: None,
            window: ProduceWindow::new(),
            entering: None,
            claims: Claims::default(),
            burst_bytes: 0,
            cohort: Cohort::default(),
            cohort_timer: None,
            outbox,
            reserved: None,
            expects: false,
            reserving: None,
            reach: READ_SIZE_RANGE.0,
            was_read_full: false,
            read_at: std::time::Instant::now(),
            sending: VecDeque::new(),
            read_closed: false,
            held: None,
            ending: None,
            session: None,
        }
    }

    /// Continues after the handshakes of a listener.
    pub(super) fn with_handshake(mut self, entered: AdmittedClient) -> Self {
        self.buf = entered.received;
        self.session = entered.session;
        if let Some(tls) = entered.tls {
            self.outbox.set_tls(tls);
        }
        self
    }

    /// Serves until either side has had enough.
    pub(super) async fn run(mut self) -> CloseReason {
        let mut last_active = Instant::now();
        let mut idle = Box::pin(sleep(self.rules.max_idle.unwrap_or(Duration::MAX)));
        let end = loop {
            let end = poll_fn(|cx| {
                let begun = self.broker.quotas.are_set().then(Instant::now);
                if let Some(sent) = self.reclaim_request() {
                    last_active = sent.into();
                }

                let polled = self.poll(cx, &mut last_active, idle.as_mut());
                if polled.is_pending() {
                    self.lend_request(cx);
                }
                if let Some(begun) = begun {
                    self.peer.add_thread_time(begun.elapsed());
                }
                polled
            })
            .await;
            self.end_burst();

            let Some(session) = self.session.take() else {
                break end;
            };
            if !matches!(end, CloseReason::Reauthenticates) {
                break end;
            }

            let wire =
                Wire { stream: &self.stream, tls: self.outbox.tls(), received: &mut self.buf };
            // on the heap: other connections have no room for it
            match Box::pin(session.renew(wire, &self.peer, &self.broker)).await {
                Ok(session) => self.session = session,
                Err(end) => return end,
            }
        };

        if let Some(tls) = self.outbox.tls() {
            tls.close(&self.stream);
        }
        end
    }

    /// Does what can be done now; ready when the connection is over.
    fn poll(
        &mut self,
        cx: &mut Context<'_>,
        last_active: &mut Instant,
        mut idle: Pin<&mut Sleep>,
    ) -> Poll<CloseReason> {
        // One reading is exact enough, because this loop soon gives way to other tasks.
        let mut clock = LazyClock::default();
        loop {
            let progress = self.make_progress(cx);
            if !self.cohort.is_arriving() {
                self.end_burst();
            }
            let is_done = match progress {
                Ok(is_done) => is_done,
                Err(end) => match self.end_with(end) {
                    Some(end) => return Poll::Ready(end),
                    None => continue,
                },
            };

            if is_done && !self.is_answering() && self.outbox.is_empty() {
                // a client that is held back may have sent its last requests
                let has_more = self.peer.is_muted() && !self.buf.bytes.is_empty();
                let closed = (self.read_closed && !has_more).then_some(CloseReason::Closed);
                if let Some(end) = self.ending.take().or(closed) {
                    return Poll::Ready(end);
                }
            }

            match self.poll_wait(cx) {
                Poll::Ready(Ok(())) => {
                    *last_active = clock.now().into();
                    self.activity.touch(last_active.into_std());
                    continue;
                }
                Poll::Ready(Err(end)) => match self.end_with(end) {
                    Some(end) => return Poll::Ready(end),
                    None => continue,
                },
                Poll::Pending => {}
            }

            if !is_done {
                // nothing may come that would wake it for what is in the buffer
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }

            if idle.as_mut().poll(cx).is_pending() {
                return Poll::Pending;
            }

            let max = self.rules.max_idle.unwrap_or(Duration::MAX);
            if last_active.elapsed() < max {
                idle.as_mut().reset(*last_active + max);
            } else if self.is_answering() && self.outbox.is_empty() {
                // a request in progress may take as long as it asked for
                idle.as_mut().reset(Instant::now() + max);
            } else {
                return Poll::Ready(CloseReason::Idle);
            }
        }
    }

    /// Returns the reason if it ends the connection at once.
    fn end_with(&mut self, end: CloseReason) -> Option<CloseReason> {
        if end.waits_for_answers() {
            self.ending = Some(end);
            return None;
        }
        Some(end)
    }

    fn is_answering(&self) -> bool {
        !self.in_progress.is_empty() || self.entering.is_some()
    }

    /// Everything that can be done without waiting. Whether that was all.
    fn make_progress(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseReason> {
        // not for ever: other connections share the thread
        for _ in 0..MAX_READS_IN_A_ROW {
            self.write()?;
            let begun = self.begin_requests(cx)?;
            self.write()?;
            let read = self.wants_read() && self.read()?;
            if !read && !begun {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes what the socket takes, and notes which answers have left with it.
    fn write(&mut self) -> io::Result<()> {
        if self.outbox.is_empty() {
            return Ok(());
        }

        self.outbox.write(&self.stream)?;
        let written = self.outbox.written();
        let mut now = None;
        while let Some((_, timed)) = self.sending.front().filter(|(end, _)| *end <= written) {
            let now = *now.get_or_insert_with(std::time::Instant::now);
            self.broker.metrics.requests.record_request(timed, now);
            self.sending.pop_front();
        }

        self.unsent.set(self.sending.len());
        Ok(())
    }

    fn send(&mut self, frame: FrameOut, timed: Option<RequestTimer>) {
        self.outbox.push(frame);
        if let Some(timed) = timed {
            self.sending.push_back((self.outbox.pushed(), timed));
        }
    }

    fn may_begin(&self) -> bool {
        self.entering.is_none()
            && self.ending.is_none()
            && !self.peer.is_muted()
            && self.outbox.len() + self.answered < MAX_UNSENT_BYTES
            && self.in_progress.len() < self.rules.max_in_progress
            && self.is_next_in_turn()
            && self.has_room_in_window()
    }

    fn has_room_in_window(&self) -> bool {
        let oldest = self.in_progress.front().and_then(|request| request.span);
        oldest.is_none_or(|oldest| self.window.has_room(oldest))
    }

    /// Whether the request at the start of the buffer need not wait for the answers to those before it.
    fn is_next_in_turn(&self) -> bool {
        self.in_progress.is_empty()
            || frames::peek_api_key(&self.buf.bytes)
                .is_none_or(|next| may_overlap(self.last_key, next))
    }

    fn wants_read(&self) -> bool {
        !self.read_closed && self.reserving.is_none() && self.may_begin()
    }

    /// Begins every request that is complete. Whether there was one.
    fn begin_requests(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseReason> {
        let mut begun = false;
        while self.may_begin() {
            let Next::Request(size) = frames::peek_size(&self.buf.bytes, self.rules.max_request)?
            else {
                break;
            };
            if self.reserved.is_none() && !self.reserve_memory(size) {
                break;
            }
            if !frames::is_complete(&self.buf.bytes, size) {
                self.start_body_deadline(size);
                break;
            }

            let reserved = self.reserved.take().flatten();
            if self.expects {
                self.expects = false;
                self.activity.clear_body_deadline();
            }
            if let Some(session) = &mut self.session {
                session.check_request(&self.buf.bytes, self.read_at)?;
            }

            self.last_key = frames::peek_api_key(&self.buf.bytes).unwrap_or(-1);
            let is_produce = self.last_key == ApiKey::Produce as i16;
            self.last_span = is_produce.then(|| self.window.begin(size, self.read_at));
            let frame = frames::take_frame(&mut self.buf.bytes, size);
            if let Some(max) = self.rules.max_read_ahead.filter(|max| size > *max) {
                // the request's buffer must not outlive its reservation
                self.buf.shrink(max);
            }

            if is_produce {
                self.join_burst(size);
            }

            begun = true;
            let timed = RequestTimer::begin(&frame, self.read_at);
            let handled = dispatch(&self.broker, &self.peer, frame);
            self.accept_handler_result(handled, None, timed, reserved, cx)?;

            // A produce that need not wait at its barriers stays in the burst.
            while is_produce && self.poll_entering(cx)? {}
        }
        Ok(begun)
    }

    /// Takes what a handler has returned: its answer, or how to get it.
    fn accept_handler_result(
        &mut self,
        handled: Handled,
        overlap: Option<OverlapGuard>,
        mut timed: Option<RequestTimer>,
        reserved: Reservation,
        cx: &mut Context<'_>,
    ) -> Result<(), CloseReason> {
        let is_direct = matches!(handled, Handled::Direct(_));
        let work = match handled {
            Handled::Ready(frame, account) => {
                if let Some(timed) = &mut timed {
                    timed.mark_ready(std::time::Instant::now(), account);
                }
                if self.in_progress.is_empty() {
                    self.send(frame, timed);
                    return Ok(());
                }
                Work::Answered(Answer::Frame(frame, account))
            }
            Handled::Pending(answer) | Handled::Direct(answer) => Work::Answering(answer),
            Handled::Barrier(handled) => {
                let unclaimed = Vec::new();
                self.entering =
                    Some(PendingBarrier { handled, unclaimed, overlap, timed, reserved });
                return Ok(());
            }
            Handled::Claim(unclaimed, handled) => {
                self.entering =
                    Some(PendingBarrier { handled, unclaimed, overlap, timed, reserved });
                return Ok(());
            }
            Handled::NoReply => {
                self.record_no_reply(timed);
                return Ok(());
            }
            Handled::Close => return Err(CloseReason::Refused),
        };

        // asked before the next one is begun: what it does at once is done in the order of the requests
        let mut request = InProgress::new(work, timed, reserved);
        request.is_direct = is_direct;
        request.span = self.last_span;
        request.overlap = overlap;

        let place = self.in_progress.len();
        let mut clock = LazyClock::default();
        self.answered += request.answer_len();
        self.answered += if place < MAX_POLLED_REQUESTS {
            request.is_fresh = true;
            request.poll(cx, &mut clock)
        } else {
            request.signal = Some(self.signals.new_signal(self.oldest + place as u64));
            request.poll_signalled(&mut clock)
        };
        self.in_progress.push_back(request);
        Ok(())
    }

    /// Waits for the socket, the oldest answer or memory.
    fn poll_wait(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), CloseReason>> {
        if self.poll_answers(cx)? || self.poll_entering(cx)? || self.poll_memory(cx) {
            return Poll::Ready(Ok(()));
        }
        if self.poll_cohort(cx) {
            return Poll::Ready(Ok(()));
        }
        if self.peer.is_muted() && self.poll_held(cx)? {
            return Poll::Ready(Ok(()));
        }

        if self.wants_read()
            && let Poll::Ready(ready) = self.stream.poll_read_ready(cx)
        {
            return Poll::Ready(ready.map_err(CloseReason::from));
        }

        if self.outbox.poll_loaded(cx).is_ready() {
            return Poll::Ready(Ok(()));
        }
        if !self.outbox.is_empty() && !self.outbox.is_loading() {
            return self.stream.poll_write_ready(cx).map_err(CloseReason::from);
        }
        Poll::Pending
    }

    /// Asks the oldest requests, and those whose signal has rung.
    fn poll_in_progress(&mut self, cx: &mut Context<'_>) {
        let mut clock = LazyClock::default();
        for request in self.in_progress.iter_mut().take(MAX_POLLED_REQUESTS) {
            if !std::mem::take(&mut request.is_fresh) {
                self.answered += request.poll(cx, &mut clock);
            }
        }

        if self.in_progress.len() <= MAX_POLLED_REQUESTS {
            return;
        }

        self.signals.take_fired(cx, &mut self.rung);
        for number in self.rung.drain(..) {
            // answers have left meanwhile, and the oldest were asked already
            let place = number
                .checked_sub(self.oldest)
                .and_then(|place| usize::try_from(place).ok())
                .filter(|place| *place >= MAX_POLLED_REQUESTS);
            if let Some(request) = place.and_then(|place| self.in_progress.get_mut(place)) {
                self.answered += request.poll_signalled(&mut clock);
            }
        }
    }

    /// Moves finished answers to the outbox, oldest first. Whether there was one.
    fn poll_answers(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseReason> {
        self.poll_in_progress(cx);
        let mut clock = LazyClock::default();
        if self.holds_answers(&mut clock) {
            return Ok(false);
        }

        let mut any = false;
        while self.outbox.len() < MAX_UNSENT_BYTES
            && self.in_progress.front().is_some_and(InProgress::is_answered)
        {
            any = true;
            let Some(mut request) = self.in_progress.pop_front() else {
                break;
            };

            self.oldest += 1;
            self.answered -= request.answer_len();
            if let Some(span) = request.span {
                self.window.on_answer(span, clock.now());
            }

            match request.work {
                Work::Answered(Answer::Frame(frame, _)) => {
                    if let Some(timed) = &mut request.timed {
                        timed.mark_sending(clock.now());
                    }
                    self.send(frame, request.timed);
                }
                Work::Answered(Answer::Close) => {
                    self.in_progress.clear();
                    self.entering = None;
                    return Err(CloseReason::Failed);
                }
                _ => self.record_no_reply(request.timed),
            }
        }
        Ok(any)
    }

    fn record_no_reply(&self, timed: Option<RequestTimer>) {
        if let Some(mut timed) = timed {
            let now = std::time::Instant::now();
            timed.mark_ready(now, Account::default());
            self.broker.metrics.requests.record_request(&timed, now);
        }
    }

    /// The request that is to get into a queue; whether it has.
    fn poll_entering(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseReason> {
        let Some(entering) = self.entering.as_mut() else {
            return Ok(false);
        };
        if !entering.unclaimed.is_empty() {
            // An answer counts only once it has left. Each one that leaves wakes this task.
            let unanswered = self.oldest..self.oldest + self.in_progress.len() as u64;
            let mut guard = None;
            let may_overlap = |partition: &TopicPartition| {
                guard.get_or_insert_with(|| self.broker.overlap.new_guard());
                self.broker.allows_overlap(partition)
            };
            if !self.outbox.is_empty()
                || !self.claims.try_claim(&entering.unclaimed, unanswered, may_overlap)
            {
                return Ok(false);
            }
            entering.overlap = guard;
            entering.unclaimed.clear();
        }

        let Poll::Ready(handled) = entering.handled.as_mut().poll(cx) else {
            return Ok(false);
        };
        if let Some(PendingBarrier { overlap, timed, reserved, .. }) = self.entering.take() {
            self.accept_handler_result(handled, overlap, timed, reserved, cx)?;
        }
        Ok(true)
    }

    /// A client that has taken more than its quota: whether its time is over, or it has gone and left nothing to be done.
    fn poll_held(&mut self, cx: &mut Context<'_>) -> io::Result<bool> {
        if !self.read_closed {
            let mut byte = [0];
            if let Poll::Ready(left) = self.stream.poll_peek(cx, &mut ReadBuf::new(&mut byte)) {
                self.read_closed = left? == 0;
                if self.read_closed {
                    return Ok(true);
                }
            }
        }

        loop {
            let until_ms = self.peer.muted_until();
            let left = until_ms.saturating_sub(self.broker.uptime_ms());
            if left == 0 {
                self.peer.unmute(until_ms);
                self.held = None;
                return Ok(true);
            }

            let over = Instant::now() + Duration::from_millis(left);
            let held = self.held.get_or_insert_with(|| Box::pin(sleep_until(over)));
            if held.deadline() < over {
                held.as_mut().reset(over);
            }

            if held.as_mut().poll(cx).is_pending() {
                return Ok(false);
            }
        }
    }

    fn poll_memory(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(reserving) = self.reserving.as_mut() else {
            return false;
        };
        let Poll::Ready(reserved) = reserving.as_mut().poll(cx) else {
            return false;
        };
        self.reserving = None;
        self.reserved = Some(reserved);
        true
    }
}
