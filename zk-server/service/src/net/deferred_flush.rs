//! Writes that a thread of the runtime defers to the end of its turn: it has come back from `epoll_wait`
//! with several sockets to read, and sends what follows from them, to other servers and to the log thread,
//! when all have been read. So proposals and commits that arise together share a packet and a sync.
//!
//! Nothing waits here for anything but work that is there already: a thread that has nothing left to do sends
//! it before it sleeps ([`flush_before_park`] is the runtime's hook), and one that always has more sends it
//! after every few inputs.

use std::cell::RefCell;
use std::sync::Arc;
use std::task::Waker;

use super::quorum::Link;

/// Inputs after which nothing is kept any longer.
const INPUTS: usize = 16;

#[derive(Default)]
struct Deferred {
    /// the runtime calls [`flush_before_park`] before this thread sleeps
    hooked: bool,
    inputs: usize,
    /// wakes the log thread
    log: Option<Waker>,
    links: Vec<Arc<Link>>,
}

thread_local! {
    static DEFERRED: RefCell<Deferred> = RefCell::default();
}

/// Leaves the waking of the log thread and the writing of links to the end of the turn, or does them now on a
/// thread that has no hook for its end.
pub(crate) fn defer(log: Option<&Waker>, links: Vec<Arc<Link>>) {
    let full = DEFERRED.with_borrow_mut(|deferred| {
        if let Some(log) = log {
            deferred.log.get_or_insert_with(|| log.clone());
        }
        for link in links {
            if !deferred.links.iter().any(|known| Arc::ptr_eq(known, &link)) {
                deferred.links.push(link);
            }
        }
        deferred.inputs += 1;
        !deferred.hooked || deferred.inputs >= INPUTS
    });
    if full {
        flush();
    }
}

/// Sends all that was left, before the thread sleeps.
pub fn flush_before_park() {
    DEFERRED.with_borrow_mut(|deferred| deferred.hooked = true);
    flush();
}

/// Does what takes long, after all that was left is sent. The thread may have no turns any more afterwards.
pub(crate) fn flush_and_block<T>(work: impl FnOnce() -> T) -> T {
    DEFERRED.with_borrow_mut(|deferred| deferred.hooked = false);
    flush();
    tokio::task::block_in_place(work)
}

/// Sends all that was left.
pub(crate) fn flush() {
    let (log, mut links) = DEFERRED.with_borrow_mut(|deferred| {
        deferred.inputs = 0;
        (deferred.log.take(), std::mem::take(&mut deferred.links))
    });

    // The disk is the slowest of all: it begins first.
    if let Some(log) = log {
        log.wake();
    }

    for link in links.drain(..) {
        link.flush();
    }

    // for its capacity
    DEFERRED.with_borrow_mut(|deferred| deferred.links = links);
}
