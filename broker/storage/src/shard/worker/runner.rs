//! Runs a shard: its thread takes commands in the order they came, many at a time. A caller that finds the shard idle may
//! run a command itself, which saves two switches of threads.
//!
//! The thread takes commands from the queue only while it holds the lock. So a caller that has the lock and finds the queue
//! empty knows that all earlier commands are done.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use proto_runtime::sync::Mutex;
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, sleep};

use crate::shard::serve::command::Command;
use crate::shard::serve::state::{InlineAccess, SharedWorker, Worker};
use crate::threads::ThreadSlot;

/// Commands taken from the queue at once.
const DRAIN: usize = 64;

/// Starts a shard on a thread. It runs until `Close`, or until all senders are gone.
pub(in crate::shard) fn start(
    mut worker: Worker,
    inbox: mpsc::Receiver<Command>,
    seat: ThreadSlot,
) -> InlineAccess {
    worker.seat = Some(seat.clone());
    let worker = Arc::new_cyclic(|shared| {
        worker.own.inline = InlineAccess(shared.clone());
        Mutex::new(Some(worker))
    });
    let access = InlineAccess(Arc::downgrade(&worker));
    let runner = Runner { worker, inbox, batch: Vec::with_capacity(DRAIN) };
    runner.spawn(seat);
    access
}

struct Runner {
    worker: Arc<SharedWorker>,
    inbox: mpsc::Receiver<Command>,
    batch: Vec<Command>,
}

/// Why a shard leaves its thread.
enum Leave {
    Ended,
    MoveTo(ThreadSlot),
}

/// The timer of the appends that wait for other replicas. It moves only to an earlier time, so most appends leave it alone.
struct Expiry<'a> {
    timer: Pin<&'a mut Sleep>,
    due: Option<Instant>,
}

impl Expiry<'_> {
    /// Has the task woken no later than the next deadline.
    fn poll(&mut self, worker: &mut Worker, cx: &mut Context<'_>) {
        while let Some(next) = worker.waiting_appends.next_deadline() {
            if self.due.is_none_or(|due| next < due) {
                self.timer.as_mut().reset(next);
                self.due = Some(next);
            }
            if self.timer.as_mut().poll(cx).is_pending() {
                return;
            }
            self.due = None;
            worker.expire_appends();
        }
    }
}

impl Runner {
    fn spawn(self, seat: ThreadSlot) {
        // A shard that moves starts itself again, which only a boxed future can do.
        let run: Pin<Box<dyn Future<Output = ()> + Send>> = Box::pin(self.run());
        seat.spawn(run);
    }

    async fn run(mut self) {
        let mut expiry = Expiry { timer: pin!(sleep(Duration::ZERO)), due: None };
        if let Leave::MoveTo(seat) = poll_fn(|cx| self.poll(&mut expiry, cx)).await {
            self.spawn(seat);
        }
    }

    fn poll(&mut self, expiry: &mut Expiry<'_>, cx: &mut Context<'_>) -> Poll<Leave> {
        let mut guard = self.worker.lock();
        while let Some(worker) = guard.as_mut() {
            let leave = match self.inbox.poll_recv_many(cx, &mut self.batch, DRAIN) {
                Poll::Ready(0) => Some(Leave::Ended),
                Poll::Ready(_) => run_batch(worker, &mut self.batch, &self.inbox),
                Poll::Pending => {
                    expiry.poll(worker, cx);
                    return Poll::Pending;
                }
            };

            match leave {
                Some(Leave::Ended) => *guard = None,
                Some(moves) => return Poll::Ready(moves),
                None => worker.expire_appends(),
            }
        }
        Poll::Ready(Leave::Ended)
    }
}

fn run_batch(
    worker: &mut Worker,
    batch: &mut Vec<Command>,
    inbox: &mpsc::Receiver<Command>,
) -> Option<Leave> {
    let mut moves_to = None;
    for command in batch.drain(..) {
        if !matches!(command, Command::Append { .. }) {
            worker.write_staged();
        }

        match command {
            Command::Move(seat) => moves_to = Some(seat),
            Command::Close { reply } => {
                let _ = reply.send(worker.close());
                return Some(Leave::Ended);
            }
            other => worker.handle(other),
        }
        worker.wake_waiters();
    }

    // what has come meanwhile is written with it
    if inbox.is_empty() || moves_to.is_some() {
        worker.write_staged();
    }

    let seat = moves_to?;
    worker.seat = Some(seat.clone());
    Some(Leave::MoveTo(seat))
}
