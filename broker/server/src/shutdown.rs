//! The end in good order: leaderships are handed over, connections closed, logs flushed and closed.
//! Mirrors kafka.server.KafkaServer.shutdown and controlledShutdown.
#![allow(clippy::disallowed_methods, reason = "ends what the start has started")]

use std::sync::Arc;
use std::time::Duration;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_storage::metrics::BrokerState;
use proto::kafka::messages::controlled_shutdown::ControlledShutdownRequest;
use tokio::sync::{oneshot, watch};
use tracing::{info, warn};

use crate::controller::Timeouts;
use crate::controller::request::ControllerRequest;
use crate::service::Broker;

pub(crate) async fn shut_down(
    broker: &Arc<Broker>,
    stop: &watch::Sender<bool>,
    net_stop: &watch::Sender<bool>,
    membership: tokio::task::JoinHandle<()>,
) {
    info!("[KafkaServer id={}] shutting down", broker.id);
    if broker.config().controlled_shutdown_enable {
        broker.metrics.state.set(BrokerState::PendingControlledShutdown);
        controlled_shutdown(broker).await;
    }

    broker.metrics.state.set(BrokerState::ShuttingDown);
    let _ = net_stop.send(true);
    let _ = stop.send(true);
    let _ = membership.await;
    if let Some(fetchers) = broker.replicas.fetchers() {
        fetchers.close();
    }

    if let Some(logs) = broker.replicas.take_logs().await {
        let epoch = broker.epoch();
        let inventory = broker.replicas.inventory().cloned();
        let close = move || {
            let unsettled = inventory.map(|one| one.unsettled_dirs()).unwrap_or_default();
            logs.close_with_unsettled(epoch, &unsettled);
        };
        let _ = tokio::task::spawn_blocking(close).await;
    }
    let _ = tokio::task::spawn_blocking(proto_status::history::close).await;
}

/// Asks the controller to move leaderships away. One that cannot be had is no reason to stay.
async fn controlled_shutdown(broker: &Arc<Broker>) {
    let config = broker.config();
    let backoff = Duration::from_millis(
        u64::try_from(config.controlled_shutdown_retry_backoff_ms).unwrap_or(0),
    );
    let alone = broker.metadata.load().nodes.len() <= 1;
    if alone {
        return;
    }

    for tried in 0..config.controlled_shutdown_max_retries {
        if tried > 0 {
            tokio::time::sleep(backoff).await;
        }

        // no controller could write anything without ZooKeeper
        let zookeeper = broker.zk.client();
        if !zookeeper.is_ok_and(|client| client.state().is_connected()) {
            warn!("ZooKeeper does not answer: leaderships stay where they are");
            break;
        }

        match ask_controller(broker).await {
            Ok(left) if left.is_empty() => {
                return info!("Controlled shutdown request returned successfully");
            }
            // a follower may catch up meanwhile
            Ok(left) if has_other_live_replica(broker, &left) => {
                info!("Remaining partitions to move: {}", left.len());
            }
            Ok(left) => {
                return warn!(
                    "{} partitions have no leader until this broker is back: no other replica of them is alive",
                    left.len()
                );
            }
            Err(why) => warn!("controlled shutdown: {why}"),
        }
    }
    warn!("Proceeding to do an unclean shutdown as all the controlled shutdown attempts failed");
}

/// Whether another replica of one of these lives, in sync or not.
fn has_other_live_replica(broker: &Broker, partitions: &[TopicPartition]) -> bool {
    let image = broker.metadata.load();
    partitions.iter().any(|at| {
        let known = image.partition(&at.topic, at.partition);
        let mut replicas = known.iter().flat_map(|known| &known.replicas);
        replicas.any(|id| *id != broker.id && image.nodes.contains_key(id))
    })
}

/// The leaderships that have not moved.
async fn ask_controller(broker: &Arc<Broker>) -> Result<Vec<TopicPartition>, String> {
    let config = broker.config();
    let timeouts = Timeouts::from_config(&config);
    if broker.is_controller() {
        return tokio::time::timeout(timeouts.answer, ask_own_controller(broker))
            .await
            .map_err(|_| format!("no answer within {} ms", timeouts.answer.as_millis()))?;
    }

    let image = broker.metadata.load_full();
    let controller = image.controller_id.and_then(|id| image.nodes.get(&id));
    let point = controller.and_then(|node| node.end_point(&config.inter_broker_listener));
    let point = point.ok_or("there is no controller")?;
    let port = u16::try_from(point.port).map_err(|e| e.to_string())?;
    let options = proto_client::kafka_client::Options {
        client_id: broker.id.to_string().as_str().into(),
        connect_timeout: timeouts.connect,
        request_timeout: timeouts.answer,
        security: config.peer_security.clone(),
        ..Default::default()
    };

    let connection = proto_client::kafka_client::Connection::connect(&point.host, port, options);
    let connection = connection.await.map_err(|e| e.to_string())?;
    let request = ControlledShutdownRequest {
        broker_id: broker.id,
        broker_epoch: broker.epoch().get(),
        ..Default::default()
    };
    let answer = connection.call(&request).await.map_err(|e| e.to_string())?;
    if answer.error_code != proto::kafka::ErrorCode::NONE {
        return Err(format!("{:?}", answer.error_code));
    }

    Ok(answer
        .remaining_partitions
        .iter()
        .map(|one| TopicPartition::new(&one.topic_name, one.partition_index))
        .collect())
}

async fn ask_own_controller(broker: &Arc<Broker>) -> Result<Vec<TopicPartition>, String> {
    let (answer, answered) = oneshot::channel();
    let command = ControllerRequest::ControlledShutdown {
        broker: BrokerId(broker.id),
        broker_epoch: broker.epoch(),
        answer,
    };
    let sent = broker.membership.send(command).await;
    sent.map_err(|e| e.to_string())?;

    match answered.await {
        Ok(Ok(left)) => Ok(left.into_iter().collect()),
        Ok(Err(code)) => Err(format!("{code:?}")),
        Err(_) => Err("this broker is not the controller any more".into()),
    }
}
