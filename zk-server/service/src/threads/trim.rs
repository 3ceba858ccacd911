//! Returns the memory of deleted znodes and of bursts to the system. The allocator keeps free pages for as long as anything lies
//! behind them.

use std::time::Duration;

use proto_runtime::process::allocator::release_free_pages;
use proto_runtime::process::memory::anonymous_bytes;

const TRIM_INTERVAL: Duration = Duration::from_secs(30);

/// A server with less memory than this is not worth a trim.
const MAX_IGNORED_BYTES: u64 = 16 << 20;

pub(crate) async fn trim_regularly() {
    loop {
        tokio::time::sleep(TRIM_INTERVAL).await;
        if anonymous_bytes().is_some_and(|bytes| bytes > MAX_IGNORED_BYTES) {
            let _ = tokio::task::spawn_blocking(release_free_pages).await;
        }
    }
}
