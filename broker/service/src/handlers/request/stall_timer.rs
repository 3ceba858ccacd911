//! The time limit of a request that needs ZooKeeper. Such a request may change thousands of topics, users or ACLs. So it fails
//! when it makes no progress, and not when it is long. A request without a timeout waits while its connection is open.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use broker_common::java_errors::explain;
use broker_storage::limits::Limit;
use proto::kafka::{ErrorCode, Refusal};
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, sleep_until};

use super::limits::report_limit;
use crate::handlers::Peer;

/// Timeout of the work for which no client waits: an automatic creation, or a request whose connection is closed.
const UNATTENDED_TIMEOUT_MS: i32 = 5000;

/// Less than half of the 30 s for which clients usually wait.
const DEFAULT_HALF_TIME: Duration = Duration::from_secs(12);

/// Minimum timeout of a request. Clients that give less still want it done.
const MIN_TIMEOUT_MS: i32 = 2000;

const SESSION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One timer for all items of a request, which may run side by side. Each item that ends restarts it.
pub(in crate::handlers) struct StallTimer {
    limit: Duration,
    /// The client of a request without a timeout. The limit applies only once it has left.
    client: Option<Arc<Peer>>,
    deadline: Mutex<Instant>,
}

impl StallTimer {
    /// Starts the timer of a request that has no timeout.
    pub(in crate::handlers) fn new(client: &Arc<Peer>) -> Self {
        Self { client: Some(client.clone()), ..Self::start(UNATTENDED_TIMEOUT_MS) }
    }

    pub(in crate::handlers) fn to_auto_create() -> Self {
        Self::start(UNATTENDED_TIMEOUT_MS)
    }

    /// A timeout of zero means that the client does not wait for leaders, and not that there is no time.
    pub(in crate::handlers) fn with_timeout(client: &Arc<Peer>, timeout_ms: i32) -> Self {
        if timeout_ms > 0 { Self::start(timeout_ms) } else { Self::new(client) }
    }

    /// Starts a timer that leaves time for the answer's way back.
    fn start(timeout_ms: i32) -> Self {
        let ms = timeout_ms.max(MIN_TIMEOUT_MS);
        let way_back_ms = (ms / 10).min(1000);
        let limit = Duration::from_millis((ms - way_back_ms).unsigned_abs().into());
        Self { limit, client: None, deadline: Mutex::new(Instant::now() + limit) }
    }

    /// Returns the end of a wait that begins now, and leaves the request time for its work.
    pub(in crate::handlers) fn half_time(&self) -> Instant {
        Instant::now() + if self.client.is_some() { DEFAULT_HALF_TIME } else { self.limit / 2 }
    }

    /// Runs one item. Once the request has stalled, only an item that needs no waiting succeeds.
    pub(in crate::handlers) async fn run<T>(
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

            if self.client.as_ref().is_some_and(|client| client.is_connected()) {
                *self.deadline() = Instant::now() + self.limit;
            } else if *self.deadline() == deadline {
                report_limit(self.to_limit(), "an admin request");
                return Err(self.refusal());
            }
        }
    }

    /// Runs an item that may be repeated. It begins again in the broker's next session, and if another client has changed its
    /// settings in between. Apache's broker loses such a change.
    pub(in crate::handlers) async fn repeat<T, F>(
        &self,
        mut item: impl FnMut() -> F,
    ) -> Result<T, Refusal>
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

                // A client that has given up may already have sent a later change to another broker.
                if self.client.as_ref().is_some_and(|client| !client.is_connected()) {
                    return Err(self.refusal());
                }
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
        self.deadline.lock()
    }

    fn refusal(&self) -> Refusal {
        let code = ErrorCode::REQUEST_TIMED_OUT;
        Refusal::new(code, explain(code, self.to_limit()))
    }

    fn to_limit(&self) -> Limit {
        Limit::AdminStallMs(self.limit.as_millis())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};
    use tokio::time::timeout;

    use super::*;

    #[test]
    fn limit_leaves_time_for_the_answer() {
        let limits = [30_000, 300].map(|ms| StallTimer::start(ms).limit.as_millis());
        assert_eq!(limits, [29_000, 1800]);
    }

    #[test]
    fn progress_moves_the_deadline_until_the_request_has_stalled() {
        let timer = StallTimer::to_auto_create();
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
        assert_eq!(StallTimer::to_auto_create().repeat(item).await, Ok(()));
    }

    #[tokio::test]
    async fn request_without_a_timeout_waits_while_its_connection_is_open() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (socket, address) = listener.accept().await.unwrap();
        let socket = Arc::new(socket);
        let mut peer = Peer::new(address, "PLAINTEXT".into(), 0);
        peer.socket = Arc::downgrade(&socket);
        let mut timer = StallTimer::with_timeout(&Arc::new(peer), 0);
        timer.limit = Duration::from_millis(1);
        timer.restart(Instant::now());

        let mut request = pin!(timer.run(std::future::pending::<Result<(), Refusal>>()));
        for _ in 0..2 {
            assert!(timeout(20 * timer.limit, &mut request).await.is_err());
            client.write_all(b"a further request").await.unwrap();
        }

        drop(client);
        assert_eq!(request.await.unwrap_err().code, ErrorCode::REQUEST_TIMED_OUT);

        let mut results = [Err(ErrorCode::REQUEST_TIMED_OUT.into()), Ok(())].into_iter();
        let abandoned = StallTimer::new(timer.client.as_ref().unwrap());
        assert!(abandoned.repeat(|| std::future::ready(results.next().unwrap())).await.is_err());
    }

    #[tokio::test]
    async fn stalled_request_does_only_what_needs_no_waiting() {
        let timer =
            StallTimer { deadline: Mutex::new(Instant::now()), ..StallTimer::to_auto_create() };
        for _ in 0..2 {
            let never = std::future::pending::<Result<(), Refusal>>();
            let refusal = timer.run(never).await.unwrap_err();
            assert_eq!(refusal.code, ErrorCode::REQUEST_TIMED_OUT);
            assert!(refusal.text().contains("ZooKeeper"), "{refusal:?}");
            assert_eq!(timer.run(async { Ok(1) }).await, Ok(1));
        }
    }
}
