//! Futures that the world polls by hand.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Wake, Waker};

/// A future and whether it wants to be polled.
pub(super) struct Task {
    future: std::pin::Pin<Box<dyn Future<Output = ()>>>,
    flag: Arc<Flag>,
    is_over: bool,
}

/// A task that runs until this handle is dropped.
pub(super) type Spawned = Rc<RefCell<Task>>;

struct Flag(AtomicBool);

impl Wake for Flag {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Release);
    }
}

impl Task {
    pub(super) fn new(future: impl Future<Output = ()> + 'static) -> Self {
        Self {
            future: Box::pin(future),
            flag: Arc::new(Flag(AtomicBool::new(true))),
            is_over: false,
        }
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// Whether there was anything to do.
    pub(super) fn run(&mut self) -> bool {
        if self.is_over || !self.flag.0.swap(false, Ordering::AcqRel) {
            return false;
        }
        let waker = Waker::from(self.flag.clone());
        let polled = self.future.as_mut().poll(&mut Context::from_waker(&waker));
        self.is_over = polled.is_ready();
        true
    }
}
