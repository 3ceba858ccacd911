//! A door that opens once and stays open: what waits in front of it continues then. Looking at an open one costs a
//! load. Knows nothing of what it guards.

use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::Notify;

#[derive(Debug, Default)]
pub struct Latch {
    open: AtomicBool,
    waiting: Notify,
}

impl Latch {
    pub(crate) fn is_open(&self) -> bool {
        self.open.load(Ordering::Acquire)
    }

    pub(crate) fn open(&self) {
        self.open.store(true, Ordering::Release);
        self.waiting.notify_waiters();
    }

    /// Returns when it is open.
    pub async fn wait(&self) {
        // made before the look, so that no opening in between is missed
        let opened = self.waiting.notified();
        if !self.is_open() {
            opened.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    #[tokio::test]
    async fn open_latch_releases_current_and_later_waiters() {
        let gate = Arc::new(Latch::default());
        let waiting = (0..3).map(|_| {
            let gate = gate.clone();
            async move { gate.wait().await }
        });
        let mut waiting: Vec<_> = waiting.map(Box::pin).collect();
        for one in &mut waiting {
            let polled = std::future::poll_fn(|cx| std::task::Poll::Ready(one.as_mut().poll(cx)));
            assert!(polled.await.is_pending());
        }
        gate.open();
        for one in waiting {
            one.await;
        }
        gate.wait().await;
    }
}
