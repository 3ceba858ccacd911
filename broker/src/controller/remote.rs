//! The way to another broker: requests in order, each repeated until the broker has answered or is gone, in the version
//! that both sides speak. Mirrors kafka.controller.RequestSendThread.
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: it times the tries to connect"
)]

use std::time::{Duration, Instant};

use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;
use proto::kafka::messages::stop_replica::{
    StopReplicaPartitionV0, StopReplicaRequest, StopReplicaTopicV1,
};
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::{ErrorCode, Request};
use service_common::kafka_client::{CallError, Connection, Options, Security};
use service_common::silence::DARK_AFTER;
use tokio::sync::mpsc;
use tracing::{info, warn};

use super::channel::{Item, Timeouts, deletion_results, leader_and_isr_results};
use super::failure_detector::{ConnectOutcome, FailureDetector};
use super::reachability::Neighbours;
use super::{ControlRequest, Event};
use crate::zk::json::BrokerInfo;

/// Wait before a request is repeated.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// A connection that ends sooner is not made again at once.
const MIN_CONNECTION_LIFETIME: Duration = Duration::from_secs(1);
/// The ZooKeeper session of a dead process expires sooner than this, unless it is configured otherwise.
const MAX_SESSION_LIFETIME: Duration = Duration::from_secs(60);

/// Timeout of the first probe of a silent machine, doubled for each further one. A live machine accepts at once.
const PROBE_TIMEOUT: Duration = Duration::from_millis(400);

/// Result of a failed attempt to connect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConnectFailure {
    Nothing,
    /// the process has died
    Dead,
    /// the machine has confirmed nothing for a while, and takes no connection either
    Silent,
}

/// Where a broker listens, and how tries to connect there have gone.
pub(crate) struct Dialer {
    host: String,
    port: u16,
    timeouts: Timeouts,
    security: Security,
    /// tries since the last that went well
    failed: u32,
    detector: FailureDetector,
    begun: Instant,
    /// when it was last connected to
    connected: Option<Instant>,
    /// its machine has confirmed nothing since the last connection
    is_silent: bool,
}

impl Dialer {
    /// `None`: the broker does not listen there.
    pub(crate) fn new(broker: &BrokerInfo, listener: &str, timeouts: Timeouts) -> Option<Self> {
        let mut points = broker.end_points.iter();
        let point = points.find(|point| point.name == listener)?;
        Some(Self {
            host: point.host.clone(),
            port: point.port,
            timeouts,
            security: Security::default(),
            failed: 0,
            detector: FailureDetector::default(),
            begun: Instant::now(),
            connected: None,
            is_silent: false,
        })
    }

    /// The broker's address is one of the neighbours' from now on.
    pub(crate) fn with_neighbours(self, id: i32, neighbours: &Neighbours) -> Self {
        neighbours.add(id, &self.host, self.port);
        self.with_security(neighbours.security())
    }

    pub(crate) fn with_security(mut self, security: Security) -> Self {
        self.security = security;
        self
    }

    /// Reports the end of this connection.
    pub(crate) fn on_connection_lost(&mut self, connection: &Connection) {
        self.is_silent = connection.was_silent();
    }

    fn connect_timeout(&self) -> Duration {
        let timeout = self.timeouts.connect_timeout_after(self.failed);
        match self.is_silent {
            true => timeout.min(PROBE_TIMEOUT * (1 << self.failed.min(8))),
            false => timeout,
        }
    }

    /// One try, and after one that fails a moment's rest. With the error comes what it shows.
    pub(crate) async fn connect(
        &mut self,
        client_id: &str,
    ) -> Result<Connection, (CallError, ConnectFailure)> {
        // a port forwarder accepts the connection for an absent broker, and then closes it
        let is_early = self
            .connected
            .is_some_and(|at| at.elapsed() < MIN_CONNECTION_LIFETIME);
        if is_early || (self.is_silent && self.failed > 0) {
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
        let options = Options {
            client_id: client_id.into(),
            connect_timeout: self.connect_timeout(),
            request_timeout: self.timeouts.answer,
            silence: Some(DARK_AFTER),
            security: self.security.clone(),
            ..Options::default()
        };
        let connected = Connection::connect(&self.host, self.port, options).await;
        let tried = match &connected {
            Ok(_) => ConnectOutcome::Connected,
            Err(error) if error.is_refused() => ConnectOutcome::Refused,
            Err(_) => ConnectOutcome::Failed,
        };
        let now_ms = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        let has_died = self.detector.record_attempt(tried, now_ms);
        self.is_silent &= tried == ConnectOutcome::Failed;
        match connected {
            Ok(connection) => {
                self.connected = Some(Instant::now());
                self.failed = 0;
                Ok(connection)
            }
            Err(error) => {
                self.failed += 1;
                let sign = match (has_died, self.is_silent) {
                    (true, _) => ConnectFailure::Dead,
                    (false, true) => ConnectFailure::Silent,
                    (false, false) => ConnectFailure::Nothing,
                };
                if sign == ConnectFailure::Nothing {
                    tokio::time::sleep(Duration::from_millis(self.detector.pause_ms())).await;
                }
                Err((error, sign))
            }
        }
    }
}

/// One broker, as the channel's task has it.
pub(super) struct Remote {
    pub(super) id: i32,
    /// of its registration
    pub(super) epoch: i64,
    pub(super) dialer: Dialer,
    pub(super) neighbours: Neighbours,
}

impl Remote {
    /// Always connected, so that its death is noticed at once.
    pub(super) async fn run(
        mut self,
        mut queue: mpsc::Receiver<Item>,
        events: mpsc::Sender<Event>,
    ) {
        let mut unanswered = None;
        // once for each trouble, which may last
        let mut warned = false;
        loop {
            let is_needed = unanswered.is_some() || !queue.is_empty();
            let connection = self.connect(is_needed, &events).await;
            loop {
                let request = match unanswered.take() {
                    Some(request) => request,
                    None => tokio::select! {
                        item = queue.recv() => match item {
                            Some(Item::Request(request)) => request,
                            Some(Item::Mark(reached)) => {
                                let _ = reached.send(());
                                continue;
                            }
                            None => return,
                        },
                        () = connection.wait_until_closed() => break,
                    },
                };
                match self.send(&connection, &request).await {
                    Ok(event) => {
                        warned = false;
                        if let Some(event) = event {
                            let _ = events.send(event).await;
                        }
                    }
                    Err(error) => {
                        if !matches!(error, CallError::Closed(_)) {
                            if !std::mem::replace(&mut warned, true) {
                                let id = self.id;
                                warn!("controller cannot reach broker {id}: {error}; retrying");
                            }
                            tokio::time::sleep(RETRY_BACKOFF).await;
                        }
                        unanswered = Some(request);
                        break;
                    }
                }
            }
            self.dialer.on_connection_lost(&connection);
        }
    }

    /// Tries until it is there.
    async fn connect(&mut self, is_needed: bool, events: &mpsc::Sender<Event>) -> Connection {
        let (id, epoch) = (self.id, self.epoch);
        let mut warned = false;
        let mut died = None;
        let (mut is_dark, mut is_unreachable) = (false, false);
        loop {
            match self.dialer.connect("controller").await {
                Ok(connection) => {
                    if warned {
                        info!("controller reaches broker {id} again");
                    }
                    let _ = events.send(Event::Reached(id, epoch)).await;
                    return connection;
                }
                Err((_, ConnectFailure::Silent)) if !is_dark => {
                    is_dark = self.neighbours.is_unreachable_for_most(id).await;
                    if is_dark {
                        let _ = events.send(Event::Died(id, epoch)).await;
                    } else if !std::mem::replace(&mut is_unreachable, true) {
                        warn!(
                            "the machine of broker {id} answers nothing, and too few other brokers miss it: that may \
                             be the network between the two. Its ZooKeeper session decides whether it lives"
                        );
                    }
                }
                Err((_, ConnectFailure::Dead)) => {
                    died = Some(Instant::now());
                    if self.neighbours.is_any_other_reachable(id).await {
                        let _ = events.send(Event::Died(id, epoch)).await;
                    } else {
                        warn!(
                            "broker {id} refuses connections, and no other broker accepts any: that may be this \
                             machine's network. Its ZooKeeper session decides whether it lives"
                        );
                    }
                }
                // a broker that has left ZooKeeper no longer has a channel
                Err(_) if died.is_some_and(|at| at.elapsed() > MAX_SESSION_LIFETIME) => {
                    died = None;
                    warn!(
                        "broker {id} still refuses the controller's connections, though its ZooKeeper session lives: \
                         does a firewall reject them? Others lead its partitions until it can be reached"
                    );
                }
                Err((error, _)) if is_needed && !warned => {
                    warn!("controller cannot reach broker {id}: {error}; retrying");
                    warned = true;
                }
                Err(_) => {}
            }
        }
    }

    /// Sends in the version that both sides speak; the answer that matters becomes an event.
    async fn send(
        &self,
        connection: &Connection,
        request: &ControlRequest,
    ) -> Result<Option<Event>, CallError> {
        let id = self.id;
        match request {
            ControlRequest::LeaderAndIsr(request) => {
                let version = connection.version_of::<LeaderAndIsrRequest>()?;
                let answer = connection
                    .call_with_version(version, &leader_and_isr_in(version, request))
                    .await?;
                warn_of_refusal::<LeaderAndIsrRequest>(id, answer.error_code);
                let results = leader_and_isr_results(request, answer);
                Ok(Some(Event::Assigned {
                    broker: id,
                    results,
                }))
            }
            ControlRequest::UpdateMetadata(request) => {
                let version = connection.version_of::<UpdateMetadataRequest>()?;
                let answer = connection
                    .call_with_version(version, &update_metadata_in(version, request))
                    .await?;
                warn_of_refusal::<UpdateMetadataRequest>(id, answer.error_code);
                Ok(None)
            }
            ControlRequest::StopReplica(request) => {
                let version = connection.version_of::<StopReplicaRequest>()?;
                let mut results = Vec::new();
                for part in stop_replica_in(version, request) {
                    let answer = connection.call_with_version(version, &part).await?;
                    warn_of_refusal::<StopReplicaRequest>(id, answer.error_code);
                    results.extend(deletion_results(&part, answer));
                }
                Ok(Some(Event::Stopped {
                    broker: id,
                    results,
                }))
            }
        }
    }
}

fn warn_of_refusal<R: Request>(broker: i32, error: ErrorCode) {
    if error != ErrorCode::NONE {
        warn!("broker {broker} refuses {}: {error:?}", R::KEY);
    }
}

/// Before version 2 partitions are not grouped by topic.
fn leader_and_isr_in(version: i16, request: &LeaderAndIsrRequest) -> LeaderAndIsrRequest {
    let mut request = request.clone();
    if version < 6 {
        // a broker that does not know of recovery leads as after any other election
        let states = request.topic_states.iter_mut();
        let partitions = states.flat_map(|topic| &mut topic.partition_states);
        partitions.for_each(|state| state.leader_recovery_state = 0);
    }
    if version < 2 {
        let topics = std::mem::take(&mut request.topic_states);
        request.ungrouped_partition_states = topics
            .into_iter()
            .flat_map(|topic| topic.partition_states)
            .collect();
    }
    request
}

/// Before version 5 partitions are not grouped by topic; version 0 knows one address a broker.
fn update_metadata_in(version: i16, request: &UpdateMetadataRequest) -> UpdateMetadataRequest {
    let mut request = request.clone();
    if version < 5 {
        let topics = std::mem::take(&mut request.topic_states);
        request.ungrouped_partition_states = topics
            .into_iter()
            .flat_map(|topic| topic.partition_states)
            .collect();
    }
    if version == 0 {
        for broker in &mut request.live_brokers {
            if let Some(point) = broker
                .endpoints
                .iter()
                .find(|point| point.security_protocol == 0)
            {
                broker.v0_host = point.host.clone();
                broker.v0_port = point.port;
            }
        }
    }
    request
}

/// Before version 3 one flag for deletion holds for all partitions, so a mixed request becomes two.
fn stop_replica_in(version: i16, request: &StopReplicaRequest) -> Vec<StopReplicaRequest> {
    if version >= 3 {
        return vec![request.clone()];
    }
    let mut parts = Vec::new();
    for delete in [false, true] {
        let mut part = StopReplicaRequest {
            delete_partitions: delete,
            topic_states: Vec::new(),
            ..request.clone()
        };
        for topic in &request.topic_states {
            let wanted = topic
                .partition_states
                .iter()
                .filter(|state| state.delete_partition == delete);
            let indexes: Vec<i32> = wanted.map(|state| state.partition_index).collect();
            if version == 0 {
                part.ungrouped_partitions
                    .extend(indexes.iter().map(|index| StopReplicaPartitionV0 {
                        topic_name: topic.topic_name.clone(),
                        partition_index: *index,
                        ..Default::default()
                    }));
            } else if !indexes.is_empty() {
                part.topics.push(StopReplicaTopicV1 {
                    name: topic.topic_name.clone(),
                    partition_indexes: indexes,
                    ..Default::default()
                });
            }
        }
        if !part.topics.is_empty() || !part.ungrouped_partitions.is_empty() {
            parts.push(part);
        }
    }
    parts
}
