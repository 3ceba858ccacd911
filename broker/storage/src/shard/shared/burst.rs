//! Lets appends that have arrived together leave for a follower in one answer, and share one sync.
//!
//! The partitions of a request lie in several shards, and a shard may write the first of several requests before it gets the second.
//! If a waiting fetch left with the first write, all others would wait for a whole round trip, and the same goes for a sync.
//! So these appends share a [`Burst`], which holds both back until the last of them is written.
//!
//! Records from outside the burst release the fetch and the sync at once. So a shard that stalls delays only the records of its own
//! bursts, and those only until the time of the fetch or the sync is over.

use std::sync::{Arc, Weak};

use proto_runtime::sync::Mutex;
use smallvec::SmallVec;

use super::subscription::Subscription;
use super::sync_queue::{SyncQueue, SyncTask, Urgency};

/// A share in a group of appends. The burst ends when the last share is dropped.
#[derive(Debug, Clone, Default)]
pub struct Burst(Arc<Held>);

#[derive(Debug, Default)]
struct Held {
    fetches: Mutex<Vec<Weak<Subscription>>>,
    queues: Mutex<SmallVec<[Arc<SyncQueue>; 1]>>,
}

/// The burst that a fetch waits for, if there is one.
#[derive(Debug, Default)]
pub(super) struct Hold(Weak<Held>);

impl Burst {
    /// Has the fetch of this subscription woken when the burst ends.
    pub(super) fn hold(&self, fetch: Weak<Subscription>) -> Hold {
        self.0.fetches.lock().push(fetch);
        Hold(Arc::downgrade(&self.0))
    }

    /// Queues the sync of a leader, which begins when the burst ends.
    pub(in crate::shard) fn submit_sync(
        &self,
        queue: Arc<SyncQueue>,
        task: SyncTask,
        urgency: Urgency,
    ) {
        queue.submit_held(task, urgency);

        let mut queues = self.0.queues.lock();
        if !queues.iter().any(|held| Arc::ptr_eq(held, &queue)) {
            queues.push(queue);
        }
    }
}

impl PartialEq for Burst {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Hold {
    pub(super) fn is_active(&self) -> bool {
        self.0.strong_count() > 0
    }

    pub(super) fn is_of(&self, burst: &Burst) -> bool {
        self.0.as_ptr() == Arc::as_ptr(&burst.0)
    }
}

impl Drop for Held {
    fn drop(&mut self) {
        self.queues.get_mut().iter().for_each(|queue| queue.release());

        let fetches = self.fetches.get_mut();
        for subscription in fetches.iter().filter_map(Weak::upgrade) {
            subscription.wake_if_ready();
        }
    }
}
