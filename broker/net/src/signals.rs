//! Which requests of a connection can continue. The task that a request waits for raises the request's signal. The
//! connection then polls only the signalled requests, however many are in progress. Knows nothing of what they do.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

use proto_runtime::sync::Mutex;

/// The signals of one connection, which record the requests that are ready to be polled.
#[derive(Debug, Default)]
pub(super) struct Signals(Arc<Mutex<ReadyRequests>>);

#[derive(Debug, Default)]
struct ReadyRequests {
    /// in the order of the ringing, each once
    numbers: Vec<u64>,
    /// the connection's task, once it has looked
    task: Option<Waker>,
}

/// Wake-up signal of one request.
#[derive(Debug)]
pub(super) struct Signal {
    number: u64,
    is_rung: AtomicBool,
    board: Arc<Mutex<ReadyRequests>>,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if self.is_rung.swap(true, Ordering::AcqRel) {
            return;
        }
        let mut board = self.board.lock();
        board.numbers.push(self.number);
        let task = board.task.clone();
        drop(board);
        if let Some(task) = task {
            task.wake();
        }
    }
}

impl Signal {
    /// Clears the signal, so that it can fire again; the request is polled after this.
    pub(super) fn clear(&self) {
        self.is_rung.store(false, Ordering::Release);
    }
}

impl Signals {
    /// A signal for the request of this number.
    pub(super) fn new_signal(&self, number: u64) -> Arc<Signal> {
        Arc::new(Signal { number, is_rung: AtomicBool::new(false), board: self.0.clone() })
    }

    /// Moves the numbers that were rung for into `rung`, which is empty. Whatever rings later wakes the task.
    pub(super) fn take_fired(&self, cx: &Context<'_>, rung: &mut Vec<u64>) {
        let mut board = self.0.lock();
        std::mem::swap(&mut board.numbers, rung);
        match &mut board.task {
            Some(task) => task.clone_from(cx.waker()),
            none => *none = Some(cx.waker().clone()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    #[derive(Default)]
    struct Task(AtomicUsize);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::SeqCst);
        }
    }

    #[test]
    fn each_signal_that_rang_is_taken_once_and_in_order() {
        let task = Arc::new(Task::default());
        let waker = Waker::from(task.clone());
        let cx = Context::from_waker(&waker);
        let signals = Signals::default();
        let all: Vec<_> = (0..4).map(|number| signals.new_signal(number)).collect();
        let ring = |at: usize| all[at].wake_by_ref();
        let take = || {
            let mut rung = Vec::new();
            signals.take_fired(&cx, &mut rung);
            rung
        };
        // before the connection has looked for the first time
        ring(3);
        assert_eq!(take(), [3]);
        assert!(take().is_empty());
        ring(2);
        ring(0);
        ring(2);
        assert_eq!(task.0.load(Ordering::SeqCst), 2);
        assert_eq!(take(), [2, 0]);
        ring(2);
        assert!(take().is_empty(), "not answered yet");
        all[2].clear();
        ring(2);
        assert_eq!(take(), [2]);
    }
}
