//! Runs the items of a request side by side.

use proto_runtime::join_bounded::join_bounded;

/// Futures that exist at a time. An item takes a few bytes in its request, and its future takes kilobytes.
const BATCH_SIZE: usize = 1024;

/// Runs `start` for each item, and returns the results in the order of the items.
pub(in crate::handlers) async fn join_each<T, F: Future>(
    mut items: impl Iterator<Item = T>,
    mut start: impl FnMut(T) -> F,
) -> Vec<F::Output> {
    let mut results = Vec::new();
    loop {
        let batch: Vec<F> = items.by_ref().take(BATCH_SIZE).map(&mut start).collect();
        let is_last = batch.len() < BATCH_SIZE;
        results.append(&mut join_bounded(batch).await);
        if is_last {
            return results;
        }

        // Other connections share the thread.
        tokio::task::yield_now().await;
    }
}
