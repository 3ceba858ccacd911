//! Watches another broker over a connection of its own, and replaces it when its lease has ended. No other request shares
//! the connection: a process that ends with unread data resets it, as a firewall does.

use std::convert::Infallible;
use std::time::Duration;

use broker_cluster::controller::LiveBroker;
use broker_cluster::dial::{Timeouts, dial};
use broker_cluster::lease::{self, FailureDetector};
use broker_common::clock::Clock;
use broker_common::config::KafkaConfig;
use broker_storage::mutants::{self, Mutant};
use proto::kafka::extensions::WATCHER_CLIENT_ID;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto_client::kafka_client::Connection;
use proto_client::zk_client::ZkClient;
use proto_runtime::process::pause::pause;
use tokio::sync::watch;
use tracing::warn;

/// The logger of the controller, for its level in logging.yaml.
const LOGGER: &str = "broker::controller";

/// Wait before the next attempt to connect.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);

/// Wait after an objection. Each suspicion costs two writes in ZooKeeper.
const SUSPICION_BACKOFF: Duration = Duration::from_secs(2);

/// The connection of a watcher, which is a real or a simulated one.
pub trait Pinged {
    /// Returns whether the broker has answered.
    fn ping(&mut self) -> impl Future<Output = bool>;

    fn wait_for_end(&mut self) -> impl Future<Output = ()>;

    /// Whether the other side has closed the connection, as opposed to a reset or a timeout.
    fn has_ended_in_order(&self) -> bool;
}

/// The result of an attempt to connect.
pub enum Dialled<C> {
    /// The broker has answered a first request.
    Connected(C),
    Refused,
    Failed,
}

impl Pinged for Connection {
    async fn ping(&mut self) -> bool {
        self.call_with_version(0, &ApiVersionsRequest::default()).await.is_ok()
    }

    async fn wait_for_end(&mut self) {
        self.wait_until_closed().await;
    }

    fn has_ended_in_order(&self) -> bool {
        self.was_closed_in_order()
    }
}

/// Resolves when the registration of `watched` is marked as replaced. That never happens if either broker has no lease.
pub async fn wait_until_replaced(client: &ZkClient, config: &KafkaConfig, watched: &LiveBroker) {
    let mut points = watched.info.end_points.iter();
    let point = points.find(|point| point.name == config.inter_broker_listener);
    let (Some(point), Some(_)) = (point, config.lease_ms()) else {
        return std::future::pending().await;
    };

    let timeouts = Timeouts::from_config(config).allow_silence();
    let security = &config.peer_security;
    let connect = || async move {
        match dial(watched.id, &point.host, point.port, security, WATCHER_CLIENT_ID, timeouts).await
        {
            Ok(connection) => Dialled::Connected(connection),
            Err(error) if error.is_refused() => Dialled::Refused,
            Err(_) => Dialled::Failed,
        }
    };
    watch_over(connect, client, watched, &Clock::start()).await;
}

/// Does the same over the connections that `connect` makes.
pub async fn watch_over<C: Pinged, F: Future<Output = Dialled<C>>>(
    connect: impl Fn() -> F,
    client: &ZkClient,
    watched: &LiveBroker,
    clock: &Clock,
) {
    let Some(terms) = watched.info.lease else {
        return std::future::pending().await;
    };
    let (detector, observed) = watch::channel(FailureDetector::new(terms.ms, clock.uptime_ms()));
    tokio::select! {
        biased;
        never = observe(connect, &detector, clock) => match never {},
        () = replace_when_suspected(client, watched, observed, clock) => {}
    }
}

/// Keeps a connection to the broker, and reports its answers and its end to the detector.
async fn observe<C: Pinged, F: Future<Output = Dialled<C>>>(
    connect: impl Fn() -> F,
    detector: &watch::Sender<FailureDetector>,
    clock: &Clock,
) -> Infallible {
    let interval = Duration::from_millis(detector.borrow().ping_interval_ms());
    loop {
        match connect().await {
            Dialled::Connected(mut connection) => {
                loop {
                    detector.send_modify(|d| d.on_answer(clock.uptime_ms()));
                    tokio::select! {
                        biased;
                        () = connection.wait_for_end() => break,
                        () = pause(interval) => {}
                    }
                    if !connection.ping().await {
                        break;
                    }
                }

                let is_orderly =
                    connection.has_ended_in_order() || mutants::is_active(Mutant::ResetIsOrderly);
                detector.send_modify(|d| d.on_closed(is_orderly, clock.uptime_ms()));
            }
            Dialled::Refused => detector.send_modify(FailureDetector::on_refused),
            Dialled::Failed => {}
        }
        pause(RECONNECT_BACKOFF).await;
    }
}

async fn replace_when_suspected(
    client: &ZkClient,
    watched: &LiveBroker,
    mut observed: watch::Receiver<FailureDetector>,
    clock: &Clock,
) {
    let LiveBroker { id, epoch, .. } = *watched;
    let latest = observed.clone();
    let required_wait_ms = || latest.borrow().required_wait_ms(clock.uptime_ms());
    let mut has_warned = false;
    loop {
        let silent_at_ms = observed.borrow_and_update().silent_at_ms();
        if required_wait_ms().is_none() {
            has_warned = false;
            let left_ms = silent_at_ms.unwrap_or(0).saturating_sub(clock.uptime_ms());
            tokio::select! {
                biased;
                _ = observed.changed() => {}
                () = pause(Duration::from_millis(left_ms)), if silent_at_ms.is_some() => {}
            }
            continue;
        }

        let why = match lease::replace(client, id, epoch, &required_wait_ms).await {
            Ok(true) => return,
            Ok(false) => "it still uses ZooKeeper. Check the network between the brokers".into(),
            Err(e) => format!("its registration cannot be marked: {e}"),
        };

        // the watch of a broker that has shut down ends meanwhile
        pause(SUSPICION_BACKOFF).await;
        if required_wait_ms().is_some() && !std::mem::replace(&mut has_warned, true) {
            warn!(target: LOGGER, "broker {id} does not answer, and keeps its partitions: {why}");
        }
    }
}
