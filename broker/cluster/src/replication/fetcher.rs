//! Fetches from one leader: a task with a thread and a connection of its own, which does what its `Followers` need next. Checksums
//! are compared here; the partitions' shards get slices of the answer's frame. Mirrors
//! kafka.server.ReplicaFetcherThread and RemoteLeaderEndPoint.
//!
//! Different from Java on purpose: what fails is tried again after 10 ms, then after twice as long each time, up to
//! replica.fetch.backoff.ms. Right after an election a follower is often a moment earlier than its leader. And a partition
//! that comes while a fetch waits for records does not wait with it.
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: reads the clock, waits for answers and between tries"
)]

use std::sync::Arc;
use std::time::Duration;

use broker_common::config::KafkaConfig;
use broker_common::ids::{BrokerEpoch, BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_storage::partition::follower::LeaderFeatures;
use broker_storage::shard::{MAX_GATHERED_BYTES, Partition, RunBy, ShardGone, Shards};
use proto::kafka::messages::fetch::{FetchRequest, FetchResponse, ReplicaState};
use proto::kafka::messages::list_offsets::ListOffsetsRequest;
use proto::kafka::messages::offset_for_leader_epoch::OffsetForLeaderEpochRequest;
use proto::kafka::{ErrorCode, Uuid};
use proto_client::kafka_client::{CallError, Connection};
use proto_runtime::process::clock::now_ms;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use tracing::{debug, info, warn};

use super::apply::{Work, apply};
use super::fetch_notes::FetchNotes;
use super::fetch_session::Changes;
use super::followers::{Followers, Step, backoff_after};
use super::lag_diagnosis::{LagMonitor, Line};
use super::offset_queries::{self, Asked, QueryVersions};
use super::parking::Parking;
use super::versions::{Protocol, request_version};
use crate::dial::{Timeouts, Unreachable, dial};

/// Time that a pending answer gets to arrive when there are new partitions to fetch.
const PENDING_ANSWER_GRACE: Duration = Duration::from_millis(10);
/// From this version of Fetch on topics are named by their ids.
const FIRST_TOPIC_ID_VERSION: i16 = 13;
/// From this version of Fetch on the leader compares epochs.
const FIRST_EPOCH_CHECK_VERSION: i16 = 12;
/// A leader that lists this version of Fetch ignores the offset of a fetch that diverges. Kafka 2.7.0, 2.7.1 and 2.8.0
/// count it as replicated, and then acknowledge records that the follower lacks (KAFKA-13141).
const IGNORES_DIVERGING_OFFSET: i16 = 13;
/// From this version of Fetch on a follower names its broker's registration.
const FIRST_BROKER_EPOCH_VERSION: i16 = 15;

/// Questions of a fetcher to its broker.
pub trait Peers: Send + Sync {
    /// Host and port of a broker that lives, on the listener between brokers.
    fn address_of(&self, broker: BrokerId) -> Option<(String, u16)>;
    /// Of this broker's registration.
    fn broker_epoch(&self) -> BrokerEpoch;
    fn config(&self) -> Arc<KafkaConfig>;
    /// Counts the bytes that have arrived for a local replica.
    fn replicated(&self, partition: &TopicPartition, bytes: usize);
}

/// Connects to a broker at the address that the metadata has for it now.
pub async fn dial_peer(
    peers: &dyn Peers,
    id: BrokerId,
    client_id: &str,
    timeouts: Timeouts,
) -> Result<Connection, Unreachable> {
    let config = peers.config();
    let unknown = || Unreachable::NoAddress(config.inter_broker_listener.clone());
    let (host, port) = peers.address_of(id).ok_or_else(unknown)?;
    Ok(dial(id, &host, port, &config.peer_security, client_id, timeouts).await?)
}

#[derive(Debug)]
pub(super) enum Order {
    Follow {
        partition: TopicPartition,
        /// zero where the controller gives none
        topic_id: Uuid,
        leader_epoch: LeaderEpoch,
    },
    Leave(TopicPartition),
    Report(oneshot::Sender<Report>),
}

/// A fetcher's metrics.
#[derive(Debug, Clone, Default)]
pub struct Report {
    /// requests a second, over the last minute or so
    pub rate: f64,
    /// records that each partition is missing, by the leader's last answer
    pub lags: Vec<(TopicPartition, i64)>,
    /// partitions that fail again and again
    pub failing: usize,
}

/// Ids of the follower and the leader of a fetcher.
pub(super) struct Identity {
    pub(super) replica: BrokerId,
    pub(super) leader: BrokerId,
    pub(super) fetcher: usize,
}

/// A leader that has been reached, with the versions of its requests.
struct Link {
    connection: Connection,
    fetch_version: i16,
    query_versions: QueryVersions,
    parking: Parking,
}

/// The wait before the next round.
enum Wait {
    No,
    /// unless there are orders
    AtMost(Duration),
    /// for orders, or a partition whose pause is over
    ForOrders,
}

/// The reason why a round has failed.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error(transparent)]
    Dial(#[from] Unreachable),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("the fetch session ended: {0:?}")]
    Session(ErrorCode),
    /// new partitions are not to wait for an answer
    #[error("interrupted")]
    Interrupted,
    #[error("this broker is shutting down")]
    ShuttingDown,
}

impl From<ShardGone> for FetchError {
    fn from(_: ShardGone) -> Self {
        Self::ShuttingDown
    }
}

pub(super) struct Fetcher {
    name: String,
    identity: Identity,
    peers: Arc<dyn Peers>,
    shards: Shards,
    /// a fetcher with a thread of its own may write to the logs itself
    run_by: RunBy,
    orders: mpsc::UnboundedReceiver<Vec<Order>>,
    followers: Followers,
    lag_monitor: LagMonitor,
    rate: Rate,
    link: Option<Link>,
    failures: u32,
    /// The last fetch was abandoned because partitions were added.
    was_interrupted: bool,
    /// partitions were added or removed since the last round
    have_partitions_changed: bool,
}

/// Requests a second; each counts less as it gets older (Java: `Meter.oneMinuteRate`).
struct Rate {
    value: f64,
    at: Instant,
}

impl Rate {
    const SECONDS: f64 = 60.0;

    fn value_at(&self, now: Instant) -> f64 {
        let passed = now.saturating_duration_since(self.at).as_secs_f64();
        self.value * (-passed / Self::SECONDS).exp()
    }

    fn count(&mut self, now: Instant) {
        self.value = self.value_at(now) + 1.0 / Self::SECONDS;
        self.at = now;
    }
}

impl Fetcher {
    pub(super) fn new(
        identity: Identity,
        peers: Arc<dyn Peers>,
        shards: Shards,
        run_by: RunBy,
        orders: mpsc::UnboundedReceiver<Vec<Order>>,
    ) -> Self {
        let Identity { replica, leader, fetcher } = identity;
        let name =
            format!("[ReplicaFetcher replicaId={replica}, leaderId={leader}, fetcherId={fetcher}]");
        Self {
            followers: Followers::new(name.clone()),
            name,
            identity,
            peers,
            shards,
            run_by,
            orders,
            lag_monitor: LagMonitor::default(),
            rate: Rate { value: 0.0, at: Instant::now() },
            link: None,
            failures: 0,
            was_interrupted: false,
            have_partitions_changed: false,
        }
    }

    /// Runs until the channel of orders is closed.
    pub(super) async fn run(mut self) {
        let mut wait = Wait::ForOrders;
        while self.next_orders(wait).await {
            wait = match self.run_round().await {
                Ok(true) => {
                    if std::mem::take(&mut self.failures) > 1 {
                        info!("{} reaches its leader again", self.name);
                    }
                    Wait::No
                }
                Ok(false) => Wait::ForOrders,
                Err(FetchError::ShuttingDown) => return,
                Err(FetchError::Interrupted) => {
                    self.link = None;
                    self.was_interrupted = true;
                    Wait::No
                }
                Err(error) => Wait::AtMost(self.on_failure(&error)),
            };
        }
    }

    /// Logs a failed round, drops the connection unless only the session has failed, and returns the backoff.
    fn on_failure(&mut self, error: &FetchError) -> Duration {
        self.failures = self.failures.saturating_add(1);
        if !matches!(error, FetchError::Session(_)) {
            self.link = None;
            // An unreachable leader is logged below, and does not count as lag.
            self.lag_monitor = LagMonitor::default();
        }

        // A single failure is normal: the leader may have just stopped, and the controller will name the next one.
        match self.failures {
            2 => warn!("{} cannot fetch: {error}; retrying", self.name),
            _ => debug!("{} cannot fetch: {error}", self.name),
        }
        backoff_after(self.failures, self.followers.longest_pause)
    }

    /// Waits as `wait` says, applies all queued orders, and resumes partitions whose pause is over. Returns false if the
    /// channel of orders is closed.
    async fn next_orders(&mut self, wait: Wait) -> bool {
        let first = match (wait, self.followers.next_resumes()) {
            (Wait::No, _) => Ok(Some(Vec::new())),
            (Wait::AtMost(pause), _) => tokio::time::timeout(pause, self.orders.recv()).await,
            (Wait::ForOrders, Some(at)) => tokio::time::timeout_at(at, self.orders.recv()).await,
            (Wait::ForOrders, None) => Ok(self.orders.recv().await),
        };
        match first {
            Ok(None) => return false,
            Ok(Some(orders)) => {
                self.apply_orders(orders);
            }
            Err(_) => {}
        }

        loop {
            match self.orders.try_recv() {
                Ok(orders) => self.apply_orders(orders),
                Err(mpsc::error::TryRecvError::Empty) => break,
                Err(mpsc::error::TryRecvError::Disconnected) => return false,
            };
        }

        self.followers.longest_pause = millis(self.peers.config().replica_fetch_backoff_ms);
        self.followers.resume(Instant::now());
        true
    }

    /// Applies the orders, and returns whether they have added a partition.
    fn apply_orders(&mut self, orders: Vec<Order>) -> bool {
        let mut has_added = false;
        let mut has_removed = false;
        for order in orders {
            match order {
                Order::Follow { partition, topic_id, leader_epoch } => {
                    self.followers.follow(partition, topic_id, leader_epoch);
                    has_added = true;
                }
                Order::Leave(partition) => {
                    self.followers.leave(&partition);
                    has_removed = true;
                }
                Order::Report(to) => {
                    // the caller may have gone
                    let _ = to.send(Report {
                        rate: self.rate.value_at(Instant::now()),
                        lags: self.followers.lags().collect(),
                        failing: self.followers.failing_count(),
                    });
                }
            }
        }

        self.have_partitions_changed |= has_added || has_removed;
        has_added
    }

    /// Prepares the logs that cannot fetch yet, and then fetches once. Returns false if there is nothing to fetch.
    async fn run_round(&mut self) -> Result<bool, FetchError> {
        if std::mem::take(&mut self.have_partitions_changed) {
            self.followers.refresh_topic_ids();
        }

        if self.followers.is_empty() {
            self.link = None;
            self.lag_monitor = LagMonitor::default();
            return Ok(false);
        }

        let leader = self.connect().await?;
        self.followers.watch_room(self.shards.room_generation());
        self.followers.begin_session();
        while let Some(mut todo) = self.followers.next_work(leader) {
            self.query_offsets(todo.asked, &mut todo.works).await?;
            self.apply(todo.works, Duration::ZERO).await?;
        }

        let max_bytes = self.peers.config().replica_fetch_max_bytes;
        let throttle = &self.shards.throttles().follower;
        let changes = self.followers.session_changes(leader, max_bytes, throttle, Instant::now());
        let is_fetching = changes.is_some();
        if let Some(changes) = changes {
            self.fetch(changes).await?;
        }

        self.report_lag();
        Ok(is_fetching)
    }

    /// Tells the operator of replicas that stay behind.
    fn report_lag(&mut self) {
        let now = Instant::now();
        if !self.lag_monitor.is_due(now) {
            return;
        }

        let longest = self.peers.config().replica_lag_time_max_ms;
        let longest = Duration::from_millis(u64::try_from(longest).unwrap_or(0));
        let lacking = self.followers.lag_summary(&self.shards.throttles().follower);
        match self.lag_monitor.diagnose(now, longest, lacking.as_ref()) {
            Some(Line::Behind(line)) => warn!("{} {line}", self.name),
            Some(Line::CaughtUp(line)) => info!("{} {line}", self.name),
            None => {}
        }
    }

    async fn connect(&mut self) -> Result<LeaderFeatures, FetchError> {
        let link = match self.link.take() {
            Some(link) if link.connection.is_usable() => link,
            _ => self.dial().await?,
        };
        let listed = link.connection.version_of::<FetchRequest>()?;
        let abilities = LeaderFeatures {
            compares_on_fetch: link.fetch_version >= FIRST_EPOCH_CHECK_VERSION
                && listed >= IGNORES_DIVERGING_OFFSET,
            knows_epochs: link.query_versions.offset_for_leader_epoch.is_some(),
        };
        self.link = Some(link);
        Ok(abilities)
    }

    async fn dial(&mut self) -> Result<Link, FetchError> {
        self.followers.session.reset();
        let config = self.peers.config();
        let replica = self.identity.replica;
        let fetcher = self.identity.fetcher;
        let limit = millis(config.replica_socket_timeout_ms);
        let client_id = format!("broker-{replica}-fetcher-{fetcher}");
        let connection =
            dial_peer(&*self.peers, self.identity.leader, &client_id, Timeouts::of(limit)).await?;

        let protocol = Protocol::from_config(&config);
        Ok(Link {
            fetch_version: request_version::<FetchRequest>(protocol, &connection)?,
            query_versions: QueryVersions {
                offset_for_leader_epoch: request_version::<OffsetForLeaderEpochRequest>(
                    protocol,
                    &connection,
                )
                .ok(),
                list_offsets: request_version::<ListOffsetsRequest>(protocol, &connection)?,
            },
            connection,
            parking: Parking::new(self.shards.gather_interval()),
        })
    }

    /// Asks the leader for offsets, and adds the resulting truncations to `works`. Pauses each partition that gets an error.
    async fn query_offsets(
        &mut self,
        asked: Vec<Asked>,
        works: &mut Vec<(TopicPartition, Work)>,
    ) -> Result<(), FetchError> {
        if asked.is_empty() {
            return Ok(());
        }
        let Some(link) = &self.link else {
            return Ok(());
        };

        let replica = self.identity.replica;
        let versions = link.query_versions;
        let answers =
            offset_queries::query_leader(&link.connection, versions, replica, asked).await?;
        let now = Instant::now();
        for (partition, answer) in answers {
            match answer {
                Ok(work) => works.push((partition, work)),
                Err(code) => self.followers.on_refused(&partition, code, now),
            }
        }
        Ok(())
    }

    fn build_request(&self, version: i16, changes: Changes) -> FetchRequest {
        let config = self.peers.config();
        let mut request = FetchRequest {
            max_wait_ms: config.replica_fetch_wait_max_ms,
            min_bytes: config.replica_fetch_min_bytes,
            max_bytes: config.replica_fetch_bytes(proto_runtime::process::memory::limit_bytes()),
            ..FetchRequest::default()
        };

        if version >= FIRST_BROKER_EPOCH_VERSION {
            request.replica_state = ReplicaState {
                replica_id: self.identity.replica.get(),
                replica_epoch: self.peers.broker_epoch().get(),
                ..ReplicaState::default()
            };
        } else {
            request.replica_id = self.identity.replica.get();
        }

        self.followers.session.fill_request(version, changes, &mut request);
        request
    }

    /// Sends one fetch, and applies its answer to the logs.
    async fn fetch(&mut self, changes: Changes) -> Result<(), FetchError> {
        let Some(link) = &self.link else {
            return Ok(());
        };

        let version = if self.followers.all_have_topic_ids() {
            link.fetch_version
        } else {
            link.fetch_version.min(FIRST_TOPIC_ID_VERSION - 1)
        };
        let mut request = self.build_request(version, changes);

        let asked = Instant::now();
        if let Some(wait) = link.parking.fetch_wait(asked, now_ms()) {
            request.min_bytes = request.min_bytes.max(MAX_GATHERED_BYTES as i32);
            request.max_wait_ms = request.max_wait_ms.min(wait.as_millis() as i32);
        }

        let connection = link.connection.clone();
        let answer = self
            .await_response(async move { connection.call_with_version(version, &request).await });
        let answer = answer.await?;
        self.was_interrupted = false;

        let answered = Instant::now();
        self.rate.count(answered);
        let session = &mut self.followers.session;
        let continued = session.on_response(answer.error_code, answer.session_id);
        continued.map_err(FetchError::Session)?;

        let sync_delay = self.update_parking(&answer, answered);
        let works = self.read_response(answer, version);
        self.apply(works, sync_delay).await?;
        self.lag_monitor.record_fetch(answered - asked, answered.elapsed());
        Ok(())
    }

    /// Shows an answer to the parking. Returns the time for which the sync of its records may wait.
    fn update_parking(&mut self, answer: &FetchResponse, now: Instant) -> Duration {
        let Some(link) = &mut self.link else { return Duration::ZERO };
        let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
        let with_records = partitions.filter(|data| !data.records.is_empty());
        let are_unhurried =
            with_records.map(|data| FetchNotes::from_tags(&data.unknown_tags).is_unhurried);
        link.parking.on_answer(are_unhurried, now, now_ms())
    }

    /// Waits for an answer, and takes orders meanwhile.
    async fn await_response(
        &mut self,
        call: impl Future<Output = Result<FetchResponse, CallError>>,
    ) -> Result<FetchResponse, FetchError> {
        tokio::pin!(call);
        let mut until = None;
        loop {
            tokio::select! {
                biased;
                answer = &mut call => return Ok(answer?),
                orders = self.orders.recv() => {
                    let has_added = self.apply_orders(orders.ok_or(FetchError::ShuttingDown)?);
                    // Two fetches in a row are never abandoned, so a stream of new partitions cannot starve the others.
                    if has_added && until.is_none() && !self.was_interrupted {
                        until = Some(Instant::now() + PENDING_ANSWER_GRACE);
                    }
                }
                () = tokio::time::sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => {
                    return Err(FetchError::Interrupted);
                }
            }
        }
    }

    /// Turns the answer to a fetch into work on the logs.
    fn read_response(
        &mut self,
        answer: FetchResponse,
        version: i16,
    ) -> Vec<(TopicPartition, Work)> {
        let now = Instant::now();
        let mut works = Vec::new();
        for topic in answer.responses {
            let name = match version {
                FIRST_TOPIC_ID_VERSION.. => self.followers.topic_name(&topic.topic_id),
                _ => Some((*topic.topic).into()),
            };
            let Some(name) = name else { continue };
            for data in topic.partitions {
                let partition =
                    TopicPartition { topic: name.clone(), partition: data.partition_index };
                let Some(work) = self.followers.read(&partition, data, now) else {
                    continue;
                };
                if let Work::Append { records, .. } = &work {
                    self.record_received(&partition, records.len());
                }
                works.push((partition, work));
            }
        }
        works
    }

    /// Counts received bytes against the replication quota. Replicas in sync are counted too, but
    /// never throttled.
    fn record_received(&self, partition: &TopicPartition, bytes: usize) {
        self.peers.replicated(partition, bytes);
        let throttle = &self.shards.throttles().follower;
        if throttle.applies_to(&partition.topic, partition.partition) {
            throttle.record(bytes);
        }
    }

    /// Runs the work on the logs, and reports each result to the followers. A sync that is due begins within `sync_delay`.
    async fn apply(
        &mut self,
        works: Vec<(TopicPartition, Work)>,
        sync_delay: Duration,
    ) -> Result<(), FetchError> {
        if works.is_empty() {
            return Ok(());
        }

        let now_ms = now_ms();
        let run = move |hosted: &mut Partition, (epoch, work)| apply(hosted, epoch, work, now_ms);
        let mut items = Vec::with_capacity(works.len());
        let mut steps = Vec::with_capacity(works.len());
        for (partition, work) in works {
            let Some(epoch) = self.followers.leader_epoch(&partition) else { continue };
            steps.push((partition.clone(), Step::from_work(&work)));
            items.push((partition, (epoch, work)));
        }

        let done = self.shards.run_by(self.run_by, items, run).await?;
        let now = Instant::now();
        let mut unsynced = Vec::new();
        for ((partition, step), done) in steps.into_iter().zip(done) {
            match done {
                Ok(done) if done.needs_sync => unsynced.push((partition, step, done)),
                done => self.followers.on_step_done(partition, step, done, now),
            }
        }

        if !unsynced.is_empty() {
            let names = unsynced.iter().map(|(partition, ..)| partition.clone()).collect();
            let synced = self.shards.sync(self.run_by, names, sync_delay).await?;
            let now = Instant::now();
            for ((partition, step, done), synced) in unsynced.into_iter().zip(synced) {
                self.followers.on_step_done(partition, step, synced.map(|()| done), now);
            }
        }
        Ok(())
    }
}

fn millis(value: i32) -> Duration {
    Duration::from_millis(u64::try_from(value).unwrap_or(0))
}
