//! Bounds the bytes of requests that are being read or handled: they are reserved from a
//! request's size before its body is read. Mirrors org.apache.kafka.common.memory.MemoryPool
//! (queued.max.request.bytes), which has no bound by default; this one always has.
//!
//! Large requests share an eighth of the memory of the machine or the cgroup, and further producers wait. Other requests have a
//! reserve, because a produce keeps its share until the followers have fetched. Below 1 GiB, connections also read less ahead.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout;

/// Requests below this size are not counted: they are bounded by the number of connections.
const UNCOUNTED_REQUEST_BYTES: usize = 16 * 1024;

/// The reserve adds one part in this many to the pool.
const RESERVE_PART: usize = 4;

/// Interval at which a waiting request reports that it waits.
pub(super) const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Called when a request waits for long.
pub(super) type ShortageCallback = Arc<dyn Fn() + Send + Sync>;

/// The bytes that all requests share.
#[derive(Clone)]
pub(super) struct Memory {
    bytes: Arc<Semaphore>,
    /// further bytes for requests other than Produce: producers keep theirs until the followers have fetched
    reserve: Arc<Semaphore>,
    size: usize,
    is_short: ShortageCallback,
}

/// A request's share, given back when it is dropped.
pub(super) type Reservation = Option<OwnedSemaphorePermit>;

impl Memory {
    pub(super) fn new(bytes: usize, is_short: ShortageCallback) -> Self {
        let bytes = bytes.min(Semaphore::MAX_PERMITS);
        Self {
            bytes: Arc::new(Semaphore::new(bytes)),
            reserve: Arc::new(Semaphore::new(bytes / RESERVE_PART)),
            size: bytes,
            is_short,
        }
    }

    /// Size of the pool in bytes, with its free part.
    pub(super) fn pool(&self) -> (usize, Arc<Semaphore>) {
        (self.size, self.bytes.clone())
    }

    /// A request that is larger than the pool takes all of it.
    fn counted_bytes(&self, size: usize) -> Option<u32> {
        if size < UNCOUNTED_REQUEST_BYTES { None } else { u32::try_from(size.min(self.size)).ok() }
    }

    /// Reserves at once, if there is room.
    pub(super) fn try_reserve(&self, size: usize) -> Option<Reservation> {
        match self.counted_bytes(size) {
            None => Some(None),
            Some(size) => self.bytes.clone().try_acquire_many_owned(size).ok().map(Some),
        }
    }

    /// Waits for room, in the order of asking. `may_overtake`: the request must not wait behind producers.
    pub(super) async fn reserve(self, size: usize, may_overtake: bool) -> Reservation {
        let size = self.counted_bytes(size)?;
        let fits_reserve = may_overtake && size as usize <= self.size / RESERVE_PART;
        let mut acquire = pin!(async {
            tokio::select! {
                biased;
                taken = self.reserve.clone().acquire_many_owned(size), if fits_reserve => taken,
                taken = self.bytes.clone().acquire_many_owned(size) => taken,
            }
        });

        loop {
            match timeout(REPORT_INTERVAL, acquire.as_mut()).await {
                Ok(reserved) => return reserved.ok(),
                Err(_) => (self.is_short)(),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_beyond_the_pool_runs_alone_and_followers_overtake_it() {
        let memory = Memory::new(100_000, Arc::new(|| {}));
        let _alone = memory.try_reserve(200_000).unwrap();
        assert!(memory.try_reserve(20_000).is_none());
        let first = memory.clone().reserve(20_000, true).await;
        let mut second = pin!(memory.clone().reserve(20_000, true));
        assert!(timeout(Duration::ZERO, second.as_mut()).await.is_err());
        drop(first);
        assert!(second.await.is_some());
    }

    #[test]
    fn large_requests_share_the_bytes() {
        let memory = Memory::new(100_000, Arc::new(|| {}));
        let first = memory.try_reserve(60_000).unwrap();
        assert!(memory.try_reserve(60_000).is_none());
        assert!(memory.try_reserve(100).is_some());
        drop(first);
        assert!(memory.try_reserve(60_000).is_some());
    }
}
