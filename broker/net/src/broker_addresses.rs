//! The addresses of the other brokers. Near the limit of open files, a listener refuses clients and still accepts connections
//! from these addresses. Otherwise the controller and the fetchers would be refused on a listener that they share with clients.
//!
//! Only the IP address is compared, so a client on the machine of another broker counts as a broker.

use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use arc_swap::ArcSwap;
use broker_common::zk::json::BrokerInfo;
use broker_common::zk::{ZkError, access, paths};
use broker_service::service::Broker;
use broker_storage::threads::spawn_task;
use tracing::debug;

/// Minimum time between two lookups.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct BrokerAddresses {
    known: ArcSwap<HashSet<IpAddr>>,
    is_looking_up: AtomicBool,
}

impl BrokerAddresses {
    /// Whether the last lookup has found this address. Starts the next lookup, so a new broker's second attempt succeeds.
    pub(super) fn recognize(self: &Arc<Self>, broker: &Arc<Broker>, address: IpAddr) -> bool {
        if !self.is_looking_up.swap(true, Ordering::AcqRel) {
            spawn_task(self.clone().refresh(broker.clone()));
        }
        self.known.load().contains(&address)
    }

    async fn refresh(self: Arc<Self>, broker: Arc<Broker>) {
        match look_up(&broker).await {
            Ok(addresses) => self.known.store(Arc::new(addresses)),
            Err(e) => debug!("The addresses of the other brokers cannot be read: {e}"),
        }

        tokio::time::sleep(LOOKUP_INTERVAL).await;
        self.is_looking_up.store(false, Ordering::Release);
    }
}

/// Reads the registrations. The metadata would not do: a broker that refuses the controller has none.
async fn look_up(broker: &Broker) -> Result<HashSet<IpAddr>, ZkError> {
    let client = broker.zk.client()?;
    let names = access::children(&client, paths::BROKER_IDS, false).await?;
    let others = names.iter().filter_map(|name| name.parse().ok()).filter(|id| *id != broker.id);
    let nodes = access::get_all(&client, others.map(paths::broker_id).collect(), false).await?;

    let listener = broker.config().inter_broker_listener.clone();
    let mut addresses = HashSet::new();
    for node in nodes {
        let Some(Ok(info)) = node.map(|(data, _)| BrokerInfo::decode(&data)) else {
            continue;
        };
        let Some(point) = info.end_points.iter().find(|point| point.name == listener) else {
            continue;
        };
        if let Ok(found) = tokio::net::lookup_host((point.host.as_str(), point.port)).await {
            addresses.extend(found.map(|address| address.ip().to_canonical()));
        }
    }
    Ok(addresses)
}
