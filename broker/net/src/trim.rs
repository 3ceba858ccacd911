//! Returns the memory of a burst to the system. The allocator keeps freed buffers for as long as anything lies behind them.

use std::sync::Weak;
use std::time::Duration;

use broker_storage::threads::Threads;
use proto_runtime::process::allocator::{release_free_pages, request_heap_trims};
use proto_runtime::process::memory::anonymous_bytes;
use tokio::sync::oneshot;

use super::buffers::drop_spare_buffers;

/// A busy broker takes its pages again after each trim, which costs a few milliseconds.
const TRIM_INTERVAL: Duration = Duration::from_secs(20);
/// Growth since the start that is not worth a trim.
const MAX_IGNORED_BYTES: u64 = 2 << 20;

/// Ends with the threads of the connections.
pub(super) async fn trim_regularly(threads: Weak<Threads>) {
    let ignored = anonymous_bytes().unwrap_or(0) + MAX_IGNORED_BYTES;
    loop {
        tokio::time::sleep(TRIM_INTERVAL).await;
        let Some(threads) = threads.upgrade() else { return };
        if anonymous_bytes().is_some_and(|bytes| bytes <= ignored) {
            continue;
        }

        // The threads of shards and fetchers wake by themselves.
        request_heap_trims();
        for number in 0..threads.count() {
            let Some(slot) = threads.slot_at(number) else { return };
            let (done, dropped) = oneshot::channel();
            slot.spawn(async move {
                drop_spare_buffers();
                let _ = done.send(());
            });
            let _ = dropped.await;
        }
        let _ = tokio::task::spawn_blocking(release_free_pages).await;
    }
}
