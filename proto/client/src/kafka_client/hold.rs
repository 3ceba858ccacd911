//! Time for which a quota keeps a client from sending on a connection (Java: `ClusterConnectionStates.throttle`). A
//! broker answers first and then reads nothing from the connection for the time that the answer names (KIP-219).
#![allow(clippy::disallowed_methods, reason = "a driver: waits by the clock")]

use std::pin::pin;
use std::time::{Duration, Instant};

use proto_runtime::sync::Mutex;
use tokio::time::{sleep, timeout};

#[derive(Debug, Default)]
pub(super) struct ThrottleDelay(Mutex<Option<Instant>>);

impl ThrottleDelay {
    /// Holds the connection for `wait` from now, unless it is held for longer already. Returns the time added.
    pub(super) fn extend(&self, wait: Duration) -> Duration {
        let now = Instant::now();
        let mut until = self.0.lock();
        let known = until.map_or(Duration::ZERO, |until| until.saturating_duration_since(now));
        if wait > known {
            *until = now.checked_add(wait);
        }
        wait.saturating_sub(known)
    }

    fn deadline(&self) -> Option<Instant> {
        *self.0.lock()
    }

    pub(super) fn remaining(&self) -> Duration {
        let until = self.deadline();
        until.map_or(Duration::ZERO, |until| until.saturating_duration_since(Instant::now()))
    }

    /// Waits for its end, and for that of one that begins meanwhile.
    pub(super) async fn wait_until_over(&self) {
        loop {
            let left = self.remaining();
            if left.is_zero() {
                return;
            }
            sleep(left).await;
        }
    }

    /// Waits for `work`, for up to `limit` after the last hold of the connection has ended.
    pub(super) async fn run_with_timeout<T>(
        &self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        let mut work = pin!(work);
        let mut begun = Instant::now();
        let mut left = limit;
        loop {
            if let Ok(done) = timeout(left, &mut work).await {
                return Some(done);
            }
            // what was sent before the broker said so is read after the wait only
            begun = self.deadline().filter(|until| *until > begun)?;
            let since = Instant::now().saturating_duration_since(begun);
            left = self.remaining().saturating_add(limit.saturating_sub(since));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MAX_HOLD: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn a_wait_that_a_broker_orders_is_no_missing_answer() {
        let long = ThrottleDelay::default();
        long.extend(Duration::from_mins(1));
        assert!(long.extend(MAX_HOLD).is_zero());

        let hold = ThrottleDelay::default();
        assert_eq!(hold.run_with_timeout(MAX_HOLD, std::future::pending::<()>()).await, None);
        let begun = Instant::now();
        assert_eq!(hold.extend(10 * MAX_HOLD), 10 * MAX_HOLD);
        // an answer to what was under way comes after the wait
        assert_eq!(hold.run_with_timeout(MAX_HOLD, hold.wait_until_over()).await, Some(()));
        assert!(begun.elapsed() >= 10 * MAX_HOLD);
        hold.extend(MAX_HOLD);
        assert_eq!(hold.run_with_timeout(MAX_HOLD, std::future::pending::<()>()).await, None);
    }
}
