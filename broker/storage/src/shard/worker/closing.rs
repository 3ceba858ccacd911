//! Closes the logs of a shard at a stop. Each log needs several syncs. Thousands of logs are closed side by side, so that the
//! file system can serve many syncs with one commit.

use std::thread;

use proto_runtime::sync::Mutex;

/// Logs for each further thread.
const LOGS_PER_HELPER: usize = 64;
const MAX_HELPERS: usize = 15;

/// Calls `close` for each log, and returns the results in any order.
pub(in crate::shard) fn close_each<L, T: Send>(
    logs: impl ExactSizeIterator<Item = L> + Send,
    close: impl Fn(L) -> T + Sync,
) -> Vec<T> {
    let helpers = MAX_HELPERS.min(logs.len() / LOGS_PER_HELPER);
    let results = Mutex::new(Vec::with_capacity(logs.len()));
    let remaining = Mutex::new(logs);

    let take_next = || remaining.lock().next();
    let work = || {
        while let Some(log) = take_next() {
            let result = close(log);
            results.lock().push(result);
        }
    };

    thread::scope(|scope| {
        for _ in 0..helpers {
            // The other threads take the share of one that cannot start.
            let _ = thread::Builder::new().name("log-close".into()).spawn_scoped(scope, work);
        }
        work();
    });
    results.into_inner()
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn many_logs_are_closed_side_by_side_and_each_once() {
        let all_threads = Barrier::new(MAX_HELPERS + 1);
        let mut closed = close_each(0..2_000, |log| {
            if log <= MAX_HELPERS {
                all_threads.wait();
            }
            log
        });

        closed.sort_unstable();
        assert_eq!(closed, Vec::from_iter(0..2_000));
    }
}
