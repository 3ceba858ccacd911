//! A short answer leaves from the thread that completes it. While a connection sleeps with one such request and nothing else
//! to write, it lends the request and its socket to the request's waker. The connection takes both back whenever it wakes, so
//! answers keep their order.
//!
//! Consumers are not answered in this way. A partition may have thousands of them, and its appends would wait.

use std::io::IoSlice;
use std::sync::Arc;
use std::task::{Context, Wake, Waker};
use std::time::Instant;

use broker_service::handlers::Answer;
use broker_service::service::Broker;
use proto::kafka::{FrameOut, Segment};
use proto_runtime::sync::Mutex;
use tokio::net::TcpStream;

use super::{Connection, InProgress, LazyClock, Work};

/// Parts of a frame that one call writes. The connection writes further ones.
const MAX_SLICES: usize = 8;

/// A request that is lent to its waker.
pub(super) struct Loan(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    connection: Waker,
}

enum State {
    Waiting(InProgress, Arc<TcpStream>, Arc<Broker>),
    /// with the bytes of the answer that the socket has taken
    Answered(InProgress, usize),
    Sent(Instant),
    Returned,
}

impl Wake for Shared {
    fn wake(self: Arc<Self>) {
        if !self.poll_and_write() {
            self.connection.wake_by_ref();
        }
    }
}

impl Shared {
    /// Polls the request, and writes its answer. Returns whether the connection may continue to sleep.
    fn poll_and_write(self: &Arc<Self>) -> bool {
        // a request that is being polled may miss this event, so the connection polls it again
        let Some(mut state) = self.state.try_lock() else {
            return false;
        };
        let State::Waiting(request, stream, broker) = &mut *state else {
            return false;
        };

        let waker = Waker::from(self.clone());
        let mut clock = LazyClock::default();
        let len = request.poll(&mut Context::from_waker(&waker), &mut clock);
        let written = match &request.work {
            Work::Answering(_) => return true,
            Work::Answered(Answer::Frame(frame, _)) => try_write(stream, frame),
            Work::Answered(Answer::Nothing | Answer::Close) => 0,
        };
        if written > 0 && written == len {
            if let Some(timed) = &request.timed {
                broker.metrics.requests.record_request(timed, clock.now());
            }
            *state = State::Sent(clock.now());
            return true;
        }

        if let State::Waiting(request, ..) = std::mem::replace(&mut *state, State::Returned) {
            *state = State::Answered(request, written);
        }
        false
    }
}

/// Returns the bytes that the socket takes at once. Frames with parts in files, and errors, are left to the connection.
fn try_write(stream: &TcpStream, frame: &FrameOut) -> usize {
    let mut slices = [IoSlice::new(&[]); MAX_SLICES];
    let segments = frame.segments();
    for (slice, segment) in slices.iter_mut().zip(segments) {
        let Segment::Bytes(bytes) = segment else {
            return 0;
        };
        *slice = IoSlice::new(bytes);
    }
    let slices = &slices[..segments.len().min(MAX_SLICES)];
    stream.try_write_vectored(slices).unwrap_or(0)
}

impl Loan {
    fn take_back(&self) -> State {
        let mut state = self.0.state.lock();
        std::mem::replace(&mut state, State::Returned)
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        // the request holds its own waker
        self.take_back();
    }
}

impl Connection {
    /// Lends the only request in progress, if it allows that and its answer is the next thing to be written.
    pub(super) fn lend_request(&mut self, cx: &Context<'_>) {
        let is_alone = self.in_progress.len() == 1 && self.entering.is_none();
        let is_direct = |request: &InProgress| request.is_direct && !request.is_answered();
        if !is_alone || !self.in_progress.front().is_some_and(is_direct) {
            return;
        }

        // after an answer from another thread, only the peer's next request wakes this task
        let is_listening = self.wants_read();
        if !is_listening || !self.outbox.is_empty() || self.outbox.tls().is_some() {
            return;
        }
        let Some(request) = self.in_progress.pop_front() else {
            return;
        };

        let waiting = State::Waiting(request, self.stream.clone(), self.broker.clone());
        let shared =
            Arc::new(Shared { state: Mutex::new(waiting), connection: cx.waker().clone() });
        self.loan = Some(Loan(shared.clone()));

        // gives the request its new waker
        shared.wake();
    }

    /// Takes a lent request back, or what has become of it. Returns when its answer was sent, if it was.
    pub(super) fn reclaim_request(&mut self) -> Option<Instant> {
        let mut request = match self.loan.take()?.take_back() {
            State::Sent(at) => {
                self.oldest += 1;
                return Some(at);
            }
            State::Answered(
                InProgress { work: Work::Answered(Answer::Frame(frame, _)), timed, .. },
                written,
            ) => {
                self.oldest += 1;
                self.send(frame, timed);
                self.outbox.skip_written(written);
                return None;
            }
            State::Answered(request, _) | State::Waiting(request, ..) => request,
            State::Returned => InProgress::new(Work::Answered(Answer::Close), None, None),
        };
        request.is_fresh = false;
        self.in_progress.push_front(request);
        None
    }
}
