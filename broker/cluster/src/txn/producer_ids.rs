//! Producer ids, unique in the cluster: handed out from blocks that this broker reserved. What is
//! left of a block when the broker stops is never used. Mirrors ProducerIdManager.

use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::Mutex;

/// Ids in a block (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const BLOCK_SIZE: i64 = 1000;

/// Ids that no other broker hands out.
pub type Block = RangeInclusive<i64>;

/// Where blocks come from.
pub trait BlockSource: Send + Sync {
    /// Reserves the next block. `None`: not at the moment.
    fn reserve(&self) -> Pin<Box<dyn Future<Output = Option<Block>> + Send + '_>>;
}

pub struct ProducerIds {
    left: Mutex<Block>,
    /// times that there was no block
    failures: AtomicU64,
    source: Box<dyn BlockSource>,
}

impl std::fmt::Debug for ProducerIds {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ProducerIds")
    }
}

impl ProducerIds {
    pub fn new(source: Box<dyn BlockSource>) -> Self {
        Self { left: Mutex::new(RangeInclusive::new(1, 0)), failures: AtomicU64::new(0), source }
    }

    /// Reserves a block if none is left, as Java does at start, so that producers can start while ZooKeeper is away.
    pub async fn prefetch_block(&self) {
        let mut left = self.left.lock().await;
        if left.is_empty()
            && let Some(block) = self.source.reserve().await
        {
            *left = block;
        }
    }

    /// Returns an unused id. `None`: no block can be had at the moment.
    pub async fn next_id(&self) -> Option<i64> {
        let failures = self.failures.load(Ordering::Acquire);
        let mut left = self.left.lock().await;
        if let Some(id) = left.next() {
            return Some(id);
        }

        // Others wait here meanwhile: one block serves them all, and one failure is that of all.
        if self.failures.load(Ordering::Acquire) != failures {
            return None;
        }
        let Some(block) = self.source.reserve().await else {
            self.failures.fetch_add(1, Ordering::AcqRel);
            return None;
        };

        *left = block;
        left.next()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::AtomicI64;

    use super::*;

    struct Counted(AtomicI64);

    impl BlockSource for Counted {
        fn reserve(&self) -> Pin<Box<dyn Future<Output = Option<Block>> + Send + '_>> {
            let n = self.0.fetch_add(1, Ordering::AcqRel);
            // every second call fails
            Box::pin(std::future::ready((n % 2 == 1).then_some(n * 10..=n * 10 + 1)))
        }
    }

    #[tokio::test]
    async fn ids_come_from_blocks_and_no_block_gives_no_id() {
        let ids = ProducerIds::new(Box::new(Counted(AtomicI64::new(0))));
        let mut given = Vec::new();
        for _ in 0..6 {
            given.push(ids.next_id().await);
        }
        let expected = [None, Some(10), Some(11), None, Some(30), Some(31)];
        assert_eq!(given, expected);
        for _ in 0..4 {
            ids.prefetch_block().await;
        }
        assert_eq!(ids.next_id().await, Some(50), "one block is enough");
    }

    impl<T: BlockSource> BlockSource for Arc<T> {
        fn reserve(&self) -> Pin<Box<dyn Future<Output = Option<Block>> + Send + '_>> {
            (**self).reserve()
        }
    }

    /// Has no block, and takes a moment to say so.
    struct Slow(AtomicI64);

    impl BlockSource for Slow {
        fn reserve(&self) -> Pin<Box<dyn Future<Output = Option<Block>> + Send + '_>> {
            self.0.fetch_add(1, Ordering::AcqRel);
            Box::pin(async {
                tokio::task::yield_now().await;
                None
            })
        }
    }

    #[tokio::test]
    async fn timed_out_block_request_is_not_repeated() {
        let source = Arc::new(Slow(AtomicI64::new(0)));
        let ids = ProducerIds::new(Box::new(source.clone()));
        let three = tokio::join!(ids.next_id(), ids.next_id(), ids.next_id());
        assert_eq!(three, (None, None, None));
        assert_eq!(source.0.load(Ordering::Acquire), 1);
        assert_eq!(ids.next_id().await, None);
        assert_eq!(source.0.load(Ordering::Acquire), 2);
    }
}
