//! The time limit of a request that needs ZooKeeper. Such a request may change thousands of topics, users or ACLs. So it fails
//! when it makes no progress, and not when it is long. While ZooKeeper is away, the client gets its answer before its own timeout.

use std::pin::pin;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use broker_common::java_errors::explain;
use proto::kafka::{ErrorCode, Refusal};
use tokio::time::{Instant, sleep, sleep_until};

/// Timeout of the requests that have none of their own. Clients wait for 30 s, and an election in ZooKeeper may take 20 s.
const DEFAULT_TIMEOUT_MS: i32 = 25_000;

/// Minimum timeout of a request. Clients that give less still want it done.
const MIN_TIMEOUT_MS: i32 = 2000;

/// Timeout of a request that creates topics automatically.
const AUTO_CREATE_TIMEOUT_MS: i32 = 5000;

const SESSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One timer for all items of a request, which may run side by side. Each item that ends restarts it.
pub(super) struct StallTimer {
    limit: Duration,
    deadline: Mutex<Instant>,
}

impl StallTimer {
    /// Starts the timer of a request that has no timeout.
    pub(super) fn new() -> Self {
        Self::with_timeout(DEFAULT_TIMEOUT_MS)
    }

    pub(super) fn to_auto_create() -> Self {
        Self::with_timeout(AUTO_CREATE_TIMEOUT_MS)
    }

    /// Starts a timer that leaves time for the answer's way back. A timeout of zero means that the client does not wait for
    /// leaders, and not that there is no time.
    pub(super) fn with_timeout(timeout_ms: i32) -> Self {
        let ms = match timeout_ms {
            ..=0 => DEFAULT_TIMEOUT_MS,
            given => given.max(MIN_TIMEOUT_MS),
        };
        let way_back_ms = (ms / 10).min(1000);
        let limit = Duration::from_millis((ms - way_back_ms).unsigned_abs().into());
        Self { limit, deadline: Mutex::new(Instant::now() + limit) }
    }

    /// Returns the end of a wait that begins now, and leaves the request time for its work.
    pub(super) fn half_time(&self) -> Instant {
        Instant::now() + self.limit / 2
    }

    /// Runs one item. Once the request has stalled, only an item that needs no waiting succeeds.
    pub(super) async fn run<T>(
        &self,
        item: impl Future<Output = Result<T, Refusal>>,
    ) -> Result<T, Refusal> {
        let mut item = pin!(item);
        loop {
            let deadline = *self.deadline();
            tokio::select! {
                biased;
                done = &mut item => {
                    self.restart(Instant::now());
                    return done;
                }
                () = sleep_until(deadline) => {}
            }

            if *self.deadline() == deadline {
                return Err(self.refusal());
            }
        }
    }

    /// Runs an item that may be repeated. It begins again in the broker's next session, and if another client has changed its
    /// settings in between. Apache's broker loses such a change.
    pub(super) async fn repeat<T, F>(&self, mut item: impl FnMut() -> F) -> Result<T, Refusal>
    where
        F: Future<Output = Result<T, Refusal>>,
    {
        let tries = async {
            loop {
                match item().await {
                    Err(Refusal { code: ErrorCode::INVALID_UPDATE_VERSION, .. }) => continue,
                    Err(Refusal { code: ErrorCode::REQUEST_TIMED_OUT, .. }) => {}
                    done => return done,
                }
                sleep(SESSION_POLL_INTERVAL).await;
            }
        };
        self.run(tries).await
    }

    /// Moves the deadline, unless it has passed. Otherwise each invalid item would make a stalled request wait again.
    fn restart(&self, now: Instant) {
        let mut deadline = self.deadline();
        if now < *deadline {
            *deadline = now + self.limit;
        }
    }

    fn deadline(&self) -> MutexGuard<'_, Instant> {
        self.deadline.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn refusal(&self) -> Refusal {
        let code = ErrorCode::REQUEST_TIMED_OUT;
        let why = explain(
            code,
            format_args!(
                "ZooKeeper has not answered the broker within {} ms; what was asked may still be done when it is back",
                self.limit.as_millis()
            ),
        );
        Refusal::new(code, why)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_leaves_time_for_the_answer() {
        let limits = [30_000, 0, 300].map(|ms| StallTimer::with_timeout(ms).limit.as_millis());
        assert_eq!(limits, [29_000, 24_000, 1800]);
    }

    #[test]
    fn progress_moves_the_deadline_until_the_request_has_stalled() {
        let timer = StallTimer::new();
        let mut now = Instant::now();
        for _ in 0..100 {
            now += timer.limit / 2;
            timer.restart(now);
        }
        let deadline = now + timer.limit;
        assert_eq!(*timer.deadline(), deadline);

        timer.restart(deadline);
        assert_eq!(*timer.deadline(), deadline);
    }

    #[tokio::test]
    async fn item_is_repeated_after_a_lost_session_and_after_a_conflict() {
        let mut errors =
            [ErrorCode::REQUEST_TIMED_OUT, ErrorCode::INVALID_UPDATE_VERSION].into_iter();
        let item = || std::future::ready(errors.next().map_or(Ok(()), |code| Err(code.into())));
        assert_eq!(StallTimer::new().repeat(item).await, Ok(()));
    }

    #[tokio::test]
    async fn stalled_request_does_only_what_needs_no_waiting() {
        let timer = StallTimer { deadline: Mutex::new(Instant::now()), ..StallTimer::new() };
        for _ in 0..2 {
            let never = std::future::pending::<Result<(), Refusal>>();
            let refusal = timer.run(never).await.unwrap_err();
            assert_eq!(refusal.code, ErrorCode::REQUEST_TIMED_OUT);
            assert!(refusal.text().contains("ZooKeeper"), "{refusal:?}");
            assert_eq!(timer.run(async { Ok(1) }).await, Ok(1));
        }
    }
}
