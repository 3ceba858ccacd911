//! From every other broker an eye on the controller's process: where that has died, another controller is elected at
//! once, and not when the ZooKeeper session of the old one ends. A connection to it is kept for this alone.
//!
//! A broker that is wrong about it does no harm. Operators also move the controller by deleting /controller, and the later
//! epoch fences the former controller's writes and requests.

use std::sync::Arc;

use service_common::zk_client::{Error, ZkClient};
use tracing::warn;

use crate::controller::{ConnectFailure, Dialer, Neighbours, Timeouts};
use crate::service::Broker;
use crate::zk::json::{self, BrokerInfo};
use crate::zk::{access, paths};

/// The controller that has died.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadController {
    /// its session, which owns /controller still
    pub session: i64,
    /// its broker
    pub id: i32,
    pub broker_epoch: i64,
}

/// Resolves when the process of the controller of this moment has died, which may be never.
pub(crate) async fn wait_for_controller_death(
    client: ZkClient,
    broker: Arc<Broker>,
) -> DeadController {
    let (controller, info) = match look_up_controller(&client).await {
        Ok(Some(found)) => found,
        Ok(None) => return std::future::pending().await,
        Err(e) => {
            warn!("it is not known where the controller listens: {e}");
            return std::future::pending().await;
        }
    };
    let config = Arc::clone(&broker.config());
    let listener = &config.inter_broker_listener;
    let Some(dialer) = Dialer::new(&info, listener, Timeouts::from_config(&config)) else {
        return std::future::pending().await;
    };
    let mut dialer = dialer.with_security(config.peer_security.clone());
    let client_id = format!("broker-{}-controller-watch", broker.id);
    loop {
        match dialer.connect(&client_id).await {
            Ok(connection) => {
                connection.wait_until_closed().await;
                dialer.on_connection_lost(&connection);
            }
            Err((_, ConnectFailure::Silent)) => {
                if other_brokers(&broker)
                    .is_unreachable_for_most(controller.id)
                    .await
                {
                    return controller;
                }
            }
            Err((_, ConnectFailure::Dead)) => {
                if other_brokers(&broker)
                    .is_any_other_reachable(controller.id)
                    .await
                {
                    return controller;
                }
                warn!(
                    "the controller, broker {}, refuses connections, and no other broker accepts any: that may be \
                     this machine's network. Its ZooKeeper session decides whether it lives",
                    controller.id
                );
            }
            Err((_, ConnectFailure::Nothing)) => {}
        }
    }
}

/// All brokers but this one.
fn other_brokers(broker: &Broker) -> Neighbours {
    let (image, config) = (broker.metadata.load_full(), broker.config());
    let neighbours = Neighbours::new(config.peer_security.clone());
    for node in image.nodes.values().filter(|node| node.id != broker.id) {
        let point = node.end_point(&config.inter_broker_listener);
        if let Some((point, port)) = point.and_then(|p| Some((p, u16::try_from(p.port).ok()?))) {
            neighbours.add(node.id, &point.host, port);
        }
    }
    neighbours
}

/// The controller, and where it listens. Returns `None` if no broker is controller, or if the controller is leaving.
pub async fn look_up_controller(
    client: &ZkClient,
) -> Result<Option<(DeadController, BrokerInfo)>, Error> {
    let Some((data, controller)) = access::get(client, paths::CONTROLLER, false).await? else {
        return Ok(None);
    };
    let Ok(id) = json::decode_controller(&data) else {
        return Ok(None);
    };
    let node = access::get(client, &paths::broker_id(id), false).await?;
    let node = node.filter(|(_, stat)| stat.ephemeral_owner == controller.ephemeral_owner);
    let Some((data, stat)) = node else {
        return Ok(None);
    };
    let found = DeadController {
        session: controller.ephemeral_owner,
        id,
        broker_epoch: stat.czxid,
    };
    let info = BrokerInfo::decode(&data).ok();
    Ok(info.map(|info| (found, info)))
}
