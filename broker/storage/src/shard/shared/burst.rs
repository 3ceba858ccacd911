//! Lets appends that have arrived together leave for a follower in one answer.
//!
//! The partitions of a request lie in several shards, and a shard may write the first of several requests before it gets the second.
//! If a waiting fetch left with the first write, all others would wait for a whole round trip. So these appends share a [`Burst`],
//! which holds that fetch back until the last of them is written.
//!
//! - Nothing waits for a request that has not arrived, and there is no timer.
//! - Records from outside the burst release the fetch at once. So a shard that stalls delays only the records of its own bursts, and
//!   those only until the fetch's time is over.

use std::sync::{Arc, Weak};

use proto_runtime::sync::Mutex;

use super::subscription::Subscription;

/// A share in a group of appends. The burst ends when the last share is dropped.
#[derive(Debug, Clone, Default)]
pub struct Burst(Arc<HeldFetches>);

#[derive(Debug, Default)]
struct HeldFetches(Mutex<Vec<Weak<Subscription>>>);

/// The burst that a fetch waits for, if there is one.
#[derive(Debug, Default)]
pub(super) struct Hold(Weak<HeldFetches>);

impl Burst {
    /// Has the fetch of this subscription woken when the burst ends.
    pub(super) fn hold(&self, fetch: Weak<Subscription>) -> Hold {
        self.0.0.lock().push(fetch);
        Hold(Arc::downgrade(&self.0))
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

impl Drop for HeldFetches {
    fn drop(&mut self) {
        let fetches = self.0.get_mut();
        for subscription in fetches.iter().filter_map(Weak::upgrade) {
            subscription.wake_if_ready();
        }
    }
}
