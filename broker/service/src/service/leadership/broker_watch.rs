//! Watches another broker over a connection of its own, and replaces it when its lease has ended. No other request shares
//! the connection: a process that ends with unread data resets it, as a firewall does.
#![allow(clippy::disallowed_methods, reason = "a driver: it times the pings")]

use std::convert::Infallible;
use std::time::Duration;

use broker_cluster::controller::LiveBroker;
use broker_cluster::dial::{Timeouts, dial};
use broker_cluster::lease::{self, FailureDetector};
use broker_common::clock::Clock;
use broker_common::config::{EndPoint, KafkaConfig};
use broker_common::ids::BrokerId;
use proto::kafka::extensions::WATCHER_CLIENT_ID;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto_client::zk_client::ZkClient;
use tokio::sync::watch;
use tokio::time::sleep;
use tracing::warn;

/// The logger of the controller, for its level in logging.yaml.
const LOGGER: &str = "broker::controller";

/// Wait before the next attempt to connect.
const RECONNECT_BACKOFF: Duration = Duration::from_millis(50);

/// Wait after an objection. Each suspicion costs two writes in ZooKeeper.
const SUSPICION_BACKOFF: Duration = Duration::from_secs(2);

/// Resolves when the registration of `watched` is marked as replaced. That never happens if either broker has no lease.
pub async fn wait_until_replaced(client: &ZkClient, config: &KafkaConfig, watched: &LiveBroker) {
    let mut points = watched.info.end_points.iter();
    let point = points.find(|point| point.name == config.inter_broker_listener);
    let (Some(point), Some(terms), Some(_)) = (point, watched.info.lease, config.lease_ms()) else {
        return std::future::pending().await;
    };
    let clock = Clock::start();
    let (detector, observed) = watch::channel(FailureDetector::new(terms.ms, 0));
    tokio::select! {
        never = observe(watched.id, point, config, &detector, &clock) => match never {},
        () = replace_when_suspected(client, watched, observed, &clock) => {}
    }
}

/// Keeps a connection to the broker, and reports its answers and its end to the detector.
async fn observe(
    id: BrokerId,
    point: &EndPoint,
    config: &KafkaConfig,
    detector: &watch::Sender<FailureDetector>,
    clock: &Clock,
) -> Infallible {
    let timeouts = Timeouts::from_config(config).allow_silence();
    let interval = Duration::from_millis(detector.borrow().ping_interval_ms());
    let ping = ApiVersionsRequest::default();
    loop {
        match dial(id, &point.host, point.port, &config.peer_security, WATCHER_CLIENT_ID, timeouts)
            .await
        {
            Ok(connection) => {
                loop {
                    detector.send_modify(|d| d.on_answer(clock.uptime_ms()));
                    tokio::select! {
                        () = connection.wait_until_closed() => break,
                        () = sleep(interval) => {}
                    }
                    if connection.call_with_version(0, &ping).await.is_err() {
                        break;
                    }
                }

                let is_orderly = connection.was_closed_in_order();
                detector.send_modify(|d| d.on_closed(is_orderly, clock.uptime_ms()));
            }
            Err(error) if error.is_refused() => detector.send_modify(FailureDetector::on_refused),
            Err(_) => {}
        }
        sleep(RECONNECT_BACKOFF).await;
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
                _ = observed.changed() => {}
                () = sleep(Duration::from_millis(left_ms)), if silent_at_ms.is_some() => {}
            }
            continue;
        }

        let why = match lease::replace(client, id, epoch, &required_wait_ms).await {
            Ok(true) => return,
            Ok(false) => "it still uses ZooKeeper. Check the network between the brokers".into(),
            Err(e) => format!("its registration cannot be marked: {e}"),
        };

        // the watch of a broker that has shut down ends meanwhile
        sleep(SUSPICION_BACKOFF).await;
        if required_wait_ms().is_some() && !std::mem::replace(&mut has_warned, true) {
            warn!(target: LOGGER, "broker {id} does not answer, and keeps its partitions: {why}");
        }
    }
}
