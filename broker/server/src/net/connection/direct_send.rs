//! Short answers to a waiting follower leave from the thread that has the records. While a connection sleeps with one such
//! request and nothing else to write, it lends the request and its socket to the request's waker. The connection takes both
//! back whenever it wakes, so answers keep their order.

use std::io::IoSlice;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use proto::kafka::{FrameOut, Segment};
use tokio::net::TcpStream;

use super::{Connection, PendingAnswer, Work};
use crate::handlers::Answer;

/// A request that is lent to its waker.
pub(super) struct Loan(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    connection: Waker,
}

enum State {
    Waiting(PendingAnswer, Arc<TcpStream>),
    Answered {
        answer: Answer,
        /// bytes that the socket has taken
        written: usize,
        at: Instant,
    },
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
        let Ok(mut state) = self.state.try_lock() else {
            return false;
        };
        let State::Waiting(request, stream) = &mut *state else {
            return false;
        };
        let waker = Waker::from(self.clone());
        let Poll::Ready(answer) = request.as_mut().poll(&mut Context::from_waker(&waker)) else {
            return true;
        };
        let at = Instant::now();
        let (written, is_sent) = match &answer {
            Answer::Frame(frame, _) => {
                let written = try_write(stream, frame);
                (written, written == frame.len())
            }
            Answer::Nothing | Answer::Close => (0, false),
        };
        *state = State::Answered {
            answer,
            written,
            at,
        };
        is_sent
    }
}

/// Returns the bytes that the socket takes at once. Frames with parts in files, and errors, are left to the connection.
fn try_write(stream: &TcpStream, frame: &FrameOut) -> usize {
    let slices = frame.segments().iter().map(|segment| match segment {
        Segment::Bytes(bytes) => Some(IoSlice::new(bytes)),
        Segment::Region(_) => None,
    });
    let slices: Option<Vec<_>> = slices.collect();
    slices.map_or(0, |slices| stream.try_write_vectored(&slices).unwrap_or(0))
}

impl Loan {
    fn take_back(&self) -> State {
        let mut state = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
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
        // after an answer from another thread, only the peer's next request wakes this task
        let is_listening = self.wants_read();
        let is_free = self.outbox.is_empty() && self.outbox.tls().is_none();
        let request = self.in_progress.front_mut();
        let request = request.filter(|request| request.is_direct && request.reserved.is_none());
        let Some(request) = request.filter(|_| is_alone && is_listening && is_free) else {
            return;
        };
        match std::mem::replace(&mut request.work, Work::Answered(Answer::Nothing)) {
            Work::Answering(answering) => {
                let shared = Arc::new(Shared {
                    state: Mutex::new(State::Waiting(answering, self.stream.clone())),
                    connection: cx.waker().clone(),
                });
                self.loan = Some(Loan(shared.clone()));
                // gives the request its new waker
                shared.wake();
            }
            answered => request.work = answered,
        }
    }

    /// Takes a lent request back, or what has become of it.
    pub(super) fn reclaim_request(&mut self) {
        let Some(loan) = self.loan.take() else { return };
        let Some(mut request) = self.in_progress.pop_front() else {
            return;
        };
        request.work = match loan.take_back() {
            State::Answered {
                answer: Answer::Frame(frame, account),
                written,
                at,
            } => {
                self.oldest += 1;
                if let Some(timed) = &mut request.timed {
                    timed.mark_ready(at, account);
                }
                if written < frame.len() {
                    self.send(frame, request.timed);
                    self.outbox.skip_written(written);
                } else if let Some(timed) = &request.timed {
                    self.broker.metrics.requests.record_request(timed, at);
                }
                return;
            }
            State::Answered { answer, .. } => Work::Answered(answer),
            State::Waiting(answering, _) => Work::Answering(answering),
            State::Returned => Work::Answered(Answer::Close),
        };
        request.is_fresh = false;
        self.in_progress.push_front(request);
    }
}
