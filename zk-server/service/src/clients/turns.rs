//! Turns for clients that keep the server busy. The runtime runs its tasks in the order in which their sockets became ready.
//! So a thousand large reads would hold up the timer and the other servers for as long as all of them take. While the timer
//! is late, clients wait in this queue instead, and the runtime does its other work between their turns.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use crate::net::deferred_flush;

/// Interval at which a client that waits counts as alive. It is shorter than any sensible session.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(200);

/// Quick turns follow each other for this time, so a queue of small requests empties at once.
const SLICE: Duration = Duration::from_millis(1);

/// The clients that wait for their turn, in the order of their arrival.
#[derive(Debug, Default)]
pub(super) struct Turns {
    /// the moment at which the runtime has last done its other work
    queue: Mutex<Option<Instant>>,
    waiting: AtomicUsize,
}

/// Counts a client as waiting until it is dropped.
struct Ticket<'a>(&'a AtomicUsize);

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

impl Turns {
    /// Whether a client waits. A client that comes later must not overtake it.
    pub(super) fn has_queue(&self) -> bool {
        self.waiting.load(Ordering::Acquire) > 0
    }

    /// Does `work` after the work of all earlier clients, and calls `keep_alive` at intervals until then.
    pub(super) async fn run(&self, keep_alive: impl Fn(), work: impl FnOnce()) {
        self.waiting.fetch_add(1, Ordering::AcqRel);
        let _ticket = Ticket(&self.waiting);
        let mut next_in_line = std::pin::pin!(self.queue.lock());
        let mut yielded_at = loop {
            keep_alive();
            if let Ok(turn) = tokio::time::timeout(KEEP_ALIVE_INTERVAL, &mut next_in_line).await {
                break turn;
            }
        };
        if yielded_at.is_none_or(|at| at.elapsed() >= SLICE) {
            tokio::task::yield_now().await;
            // This thread does not sleep between turns, so it sends now what it has left for then.
            deferred_flush::flush();
            *yielded_at = Some(Instant::now());
        }
        work();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::AsyncReadExt;
    use tokio::net::UnixStream;

    use super::*;

    /// Each client's work sends a byte to another server's task, which must read it before much further work is done.
    #[tokio::test]
    async fn other_sockets_are_served_between_the_turns() {
        const CLIENTS: usize = 50;
        let (sender, receiver) = std::os::unix::net::UnixStream::pair().unwrap();
        receiver.set_nonblocking(true).unwrap();
        let mut receiver = UnixStream::from_std(receiver).unwrap();
        let turns = Arc::new(Turns::default());
        let sender = Arc::new(sender);
        for client in 0..CLIENTS {
            let turns = turns.clone();
            let sender = sender.clone();
            let work = move || {
                let began = Instant::now();
                while began.elapsed() < SLICE {}
                std::io::Write::write_all(&mut &*sender, &[client as u8]).unwrap();
            };
            tokio::spawn(async move { turns.run(|| {}, work).await });
        }
        let mut order = Vec::new();
        while order.len() < CLIENTS {
            let count = receiver.read_buf(&mut order).await.unwrap();
            assert!(count <= 2, "{count} clients had their turns in a row");
        }
        assert!(order.is_sorted(), "{order:?}");
        assert!(!turns.has_queue());
    }
}
