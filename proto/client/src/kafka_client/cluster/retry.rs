//! The rules by which a request is repeated: after which errors, after which pause, and for how long (Java:
//! `KafkaAdminClient.Call`, `AdminApiDriver`). As in Java, a request whose answer was lost is sent again.

use std::time::Duration;

use proto::kafka::{ErrorCode, Request};
use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, Target};
use crate::kafka_client::reports::REPORT_AFTER;
use crate::kafka_client::{CallError, Connection};

/// A broker that closes a connection sooner after a request has refused it, for example for want of a login.
const REFUSAL_TIME: Duration = Duration::from_secs(1);
/// A broker that is just stopping closes connections at once too, so a refusal counts only when it is repeated.
const MAX_REFUSALS: u32 = 3;
/// Time in which all brokers learn of a new topic. After it, an unknown partition is a typing mistake.
const NEW_TOPIC_TIME: Duration = Duration::from_secs(2);
/// A transaction that has just been ended is complete in a moment (Java: `ADD_PARTITIONS_RETRY_BACKOFF_MS`).
const COMPLETION_TIME: Duration = Duration::from_millis(20);

/// `retry.backoff.ms` and `retry.backoff.max.ms`.
#[derive(Debug, Clone, Copy)]
pub struct Backoff {
    pub first: Duration,
    pub max: Duration,
}

impl Default for Backoff {
    fn default() -> Self {
        Self { first: Duration::from_millis(100), max: Duration::from_secs(1) }
    }
}

impl Backoff {
    pub(crate) fn doubled(self, times: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(times)).min(self.max)
    }

    /// Returns the pause between two questions. It grows slowly, because most elections take less than a second.
    pub(super) fn between_questions(self, asked: u32) -> Duration {
        self.doubled(asked / 5)
    }
}

/// The attempts of one request.
pub struct Retry<'a> {
    cluster: &'a Cluster,
    /// The time for retries begins with the first failure, because a hung broker can outlast all of it.
    failed: Option<Instant>,
    connected: Instant,
    pauses: u32,
    refusals: u32,
    /// whether a broker that does not run is an error at once
    is_probe: bool,
    /// the last reason why no connection came about
    obstacle: Option<CallError>,
}

impl<'a> Retry<'a> {
    pub fn new(cluster: &'a Cluster) -> Self {
        Self {
            cluster,
            failed: None,
            connected: Instant::now(),
            pauses: 0,
            refusals: 0,
            is_probe: false,
            obstacle: None,
        }
    }

    pub(crate) fn waited(&self) -> Duration {
        self.failed.map_or(Duration::ZERO, |at| at.elapsed())
    }

    fn has_time(&self) -> bool {
        self.waited() < self.cluster.retry_timeout
    }

    /// Whether an attempt has failed.
    pub fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Whether an attempt has failed, and there is time for another one.
    pub fn is_waiting(&self) -> bool {
        self.has_failed() && self.has_time()
    }

    pub async fn pause(&mut self) {
        self.failed.get_or_insert_with(Instant::now);
        self.cluster.lock().txn_coordinator = None;
        sleep(self.cluster.backoff.between_questions(self.pauses)).await;
        self.pauses = self.pauses.saturating_add(1);
    }

    pub(super) async fn connect(&mut self, target: Target<'_>) -> Result<Connection, CallError> {
        loop {
            // On the heap, because each future that may connect would be as large.
            let error = match Box::pin(self.try_connect(target)).await {
                Ok(connection) => {
                    self.connected = Instant::now();
                    return Ok(connection);
                }
                Err(error) => error,
            };

            // A broker that hangs up runs, and has a quota of connections.
            let is_absent = !matches!(error, CallError::Closed(_));
            if is_absent && self.is_probe && matches!(target, Target::Broker(_)) {
                return Err(error);
            }
            self.after_error(error).await?;
        }
    }

    async fn try_connect(&self, target: Target<'_>) -> Result<Connection, CallError> {
        let cluster = self.cluster;
        let may_have_moved = self.pauses > 0 || cluster.lock().brokers.is_empty();
        if may_have_moved && target != Target::Any {
            cluster.ask_metadata(cluster.open_any().await?, Some(&[]), false).await?;
        }
        cluster.open(target).await
    }

    /// Pauses before the next attempt, or returns the error if there is none.
    pub async fn after_error(&mut self, error: CallError) -> Result<(), CallError> {
        // The only broker has answered at the typed address, and sends its clients to a wrong one.
        let is_misdirected = matches!(error, CallError::Advertised { .. })
            && self.pauses > 0
            && self.cluster.lock().brokers.len() < 2;
        if !error.is_retriable() || is_misdirected || !self.has_time() {
            return Err(error);
        }

        let is_usual =
            matches!(error, CallError::UnknownCluster(_) | CallError::NoCoordinator { .. });
        if !is_usual || self.waited() >= REPORT_AFTER {
            self.report(&self.cluster.explain_failed_call(&error));
        }
        self.obstacle = Some(error);
        self.pause().await;
        Ok(())
    }

    pub(super) async fn after_lost_request(&mut self, error: CallError) -> Result<(), CallError> {
        let is_closed = matches!(error, CallError::Closed(_));
        if is_closed && self.connected.elapsed() < REFUSAL_TIME {
            self.refusals += 1;
        } else if is_closed && self.has_time() && self.cluster.brokers().is_empty() {
            // A broker that starts opens its port first, and later closes the connections that it has kept waiting.
            self.report(&format!("{error}, as while a broker starts"));
            self.pause().await;
            return Ok(());
        }

        if self.refusals == MAX_REFUSALS {
            return Err(error);
        }
        self.after_error(error).await
    }

    /// Whether a request is sent again after an answer with this code.
    pub fn allows(&self, code: ErrorCode) -> bool {
        // A client that may create its topics waits for them.
        let is_mistake = code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION
            && !self.cluster.may_create_topics
            && self.waited() >= NEW_TOPIC_TIME;
        code.is_retriable() && !is_mistake && self.has_time()
    }

    async fn after_code(&mut self, broker: &Connection, code: ErrorCode) {
        self.report_if_lasting(&format!("{} answers {code}", broker.address()));
        self.failed.get_or_insert_with(Instant::now);
        match code {
            ErrorCode::CONCURRENT_TRANSACTIONS => sleep(COMPLETION_TIME).await,
            _ => self.pause().await,
        }
    }

    /// Reports a problem unless it has only just begun.
    pub fn report_if_lasting(&self, problem: &str) {
        if self.waited() >= REPORT_AFTER {
            self.report(problem);
        }
    }

    fn report(&self, problem: &str) {
        let remark = format!("; retrying for {} ms", self.cluster.retry_timeout.as_millis());
        self.cluster.reporter().warn(problem, &remark);
    }
}

impl Cluster {
    /// Waits for a tool's first connection.
    pub async fn wait_for_broker(&self) -> Result<(), CallError> {
        self.check_bootstrap_names().await?;
        let mut retry = Retry::new(self);
        let last = match timeout(self.retry_timeout, retry.connect(Target::Any)).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) if error.is_final() => return Err(error),
            Ok(Err(error)) => Some(error),
            Err(_) => retry.obstacle,
        };
        Err(CallError::NoBroker { after: self.retry_timeout, last: last.map(Box::new) })
    }

    /// Returns a connection for requests that must not be repeated, or whose silence is a result. It does not wait for a
    /// [`Target::Broker`] that does not run.
    pub async fn connect(&self, target: Target<'_>) -> Result<Connection, CallError> {
        Retry { is_probe: true, ..Retry::new(self) }.connect(target).await
    }

    /// As [`Self::connect`], but waits for a broker that restarts, as each repeated request does.
    pub async fn wait_for_connection(&self, target: Target<'_>) -> Result<Connection, CallError> {
        Retry::new(self).connect(target).await
    }

    /// Sends a request, and again after a lost connection.
    pub async fn call<R: Request>(
        &self,
        target: Target<'_>,
        request: &R,
    ) -> Result<R::Response, CallError> {
        self.call_until(target, request, |_| None).await
    }

    /// Sends a request again also while `code_of` finds a retriable code in its answer. Returns the last answer.
    pub async fn call_until<R: Request>(
        &self,
        target: Target<'_>,
        request: &R,
        code_of: impl Fn(&R::Response) -> Option<ErrorCode>,
    ) -> Result<R::Response, CallError> {
        self.repeat(target, |broker| async move { broker.call(request).await }, code_of).await
    }

    /// Calls the controller, and the next one if the answer shows that it has moved.
    pub async fn call_controller<R: Request>(
        &self,
        request: &R,
        has_moved: impl Fn(&R::Response) -> bool,
    ) -> Result<R::Response, CallError> {
        let code_of = |answer: &R::Response| has_moved(answer).then_some(ErrorCode::NOT_CONTROLLER);
        self.call_until(Target::Controller, request, code_of).await
    }

    /// As [`Self::call_until`], for a request whose form depends on the broker's versions.
    pub async fn repeat<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        target: Target<'_>,
        attempt: impl Fn(Connection) -> F,
        code_of: impl Fn(&T) -> Option<ErrorCode>,
    ) -> Result<T, CallError> {
        let mut retry = Retry::new(self);
        loop {
            let broker = retry.connect(target).await?;
            match attempt(broker.clone()).await {
                Ok(answer) => match code_of(&answer) {
                    Some(code) if retry.allows(code) => retry.after_code(&broker, code).await,
                    _ => return Ok(answer),
                },
                Err(error) => {
                    if target == Target::Any && broker.is_closed() {
                        self.pass_over();
                    }
                    retry.after_lost_request(error).await?;
                }
            }
        }
    }
}
