//! Each other broker watches the controller. When the controller's lease has ended, another one is elected at once, and not
//! when its ZooKeeper session ends. The later controller epoch fences the former controller's writes and requests.

use broker_cluster::controller::LiveBroker;
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::zk::json::{self, BrokerInfo};
use broker_common::zk::{access, paths};
use proto_client::zk_client::{Error, ZkClient};
use tracing::warn;

/// The controller that has died.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeadController {
    /// its session, which owns /controller still
    pub session: i64,
    /// its broker
    pub id: BrokerId,
    pub broker_epoch: BrokerEpoch,
}

/// Resolves when the controller of this moment is replaced, which may be never. `watch` resolves when a broker is replaced.
pub async fn wait_for_controller_death<F: Future<Output = ()>>(
    client: &ZkClient,
    watch: impl FnOnce(LiveBroker) -> F,
) -> DeadController {
    let (controller, info) = match look_up_controller(client).await {
        Ok(Some(found)) => found,
        Ok(None) => return std::future::pending().await,
        Err(e) => {
            warn!("it is not known where the controller listens: {e}");
            return std::future::pending().await;
        }
    };

    let DeadController { session, id, broker_epoch: epoch } = controller;
    watch(LiveBroker { id, epoch, session, info }).await;
    controller
}

/// The controller, and where it listens. Returns `None` if no broker is controller, or if the controller is leaving.
async fn look_up_controller(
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
        id: BrokerId(id),
        broker_epoch: BrokerEpoch(stat.czxid),
    };
    let info = BrokerInfo::decode(&data).ok();
    Ok(info.map(|info| (found, info)))
}
