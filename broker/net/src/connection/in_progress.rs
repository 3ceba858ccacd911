//! A request of a connection, from its handler's call until its answer enters the outbox.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use broker_service::handlers::Answer;
use broker_service::service::leadership::overlap::OverlapGuard;
use broker_storage::metrics::RequestTimer;

use super::produce_window::Span;
use crate::memory::Reservation;
use crate::signals::Signal;

type PendingAnswer = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// A request whose answer has not left yet.
pub(super) struct InProgress {
    pub(super) work: Work,
    pub(super) timed: Option<RequestTimer>,
    /// its share of memory, until it is answered
    pub(super) reserved: Reservation,
    /// one of the oldest has none
    pub(super) signal: Option<Arc<Signal>>,
    /// the connection has asked it in this round, when it was begun
    pub(super) is_fresh: bool,
    /// another thread may finish it and write its answer
    pub(super) is_direct: bool,
    /// of a produce
    pub(super) span: Option<Span>,
    /// It is set if an earlier batch in one of the request's partitions had no answer. A stop waits for it.
    pub(super) overlap: Option<OverlapGuard>,
}

pub(super) enum Work {
    Answering(PendingAnswer),
    Answered(Answer),
}

impl InProgress {
    pub(super) fn new(work: Work, timed: Option<RequestTimer>, reserved: Reservation) -> Self {
        Self {
            work,
            timed,
            reserved,
            signal: None,
            is_fresh: false,
            is_direct: false,
            span: None,
            overlap: None,
        }
    }

    /// Asks for the answer; how many bytes it has, if it is here now.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, clock: &mut LazyClock) -> usize {
        let Work::Answering(future) = &mut self.work else {
            return 0;
        };

        match (future.as_mut().poll(cx), &mut self.timed) {
            (Poll::Ready(answer), timed) => {
                if let (Answer::Frame(_, account), Some(timed)) = (&answer, timed) {
                    timed.mark_ready(clock.now(), *account);
                }
                self.work = Work::Answered(answer);
                self.reserved = None;
                return self.answer_len();
            }
            (Poll::Pending, Some(timed)) if !timed.is_waiting() => timed.mark_waiting(clock.now()),
            (Poll::Pending, _) => {}
        }
        0
    }

    /// Bytes of the answer.
    pub(super) fn answer_len(&self) -> usize {
        match &self.work {
            Work::Answered(Answer::Frame(frame, _)) => frame.len(),
            _ => 0,
        }
    }

    /// Asks one that has a signal.
    pub(super) fn poll_signalled(&mut self, clock: &mut LazyClock) -> usize {
        let Some(signal) = &self.signal else {
            return 0;
        };
        signal.clear();
        let waker = Waker::from(signal.clone());
        self.poll(&mut Context::from_waker(&waker), clock)
    }

    pub(super) fn is_answered(&self) -> bool {
        matches!(self.work, Work::Answered(_))
    }
}

/// The time of one round, read when it is first asked for.
#[derive(Default)]
pub(super) struct LazyClock(Option<std::time::Instant>);

impl LazyClock {
    pub(super) fn now(&mut self) -> std::time::Instant {
        *self.0.get_or_insert_with(std::time::Instant::now)
    }
}
