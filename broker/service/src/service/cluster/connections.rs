//! Connections to other brokers for what transactions and metrics need of them: one for each, made when it is first used.

use std::collections::HashMap;

use broker_cluster::dial::{Timeouts, Unreachable};
use broker_cluster::replication::fetcher::dial_peer;
use broker_common::ids::BrokerId;
use proto_client::kafka_client::Connection;
use proto_runtime::sync::Mutex;

use super::ClusterView;

pub struct Connections {
    /// the end of the client id that the other brokers see
    purpose: &'static str,
    open: Mutex<HashMap<i32, Connection>>,
}

impl Default for Connections {
    fn default() -> Self {
        Self::new("transactions")
    }
}

impl Connections {
    pub fn new(purpose: &'static str) -> Self {
        let open = Mutex::default();
        Self { purpose, open }
    }

    pub async fn get_or_connect(
        &self,
        cluster: &ClusterView,
        id: i32,
    ) -> Result<Connection, Unreachable> {
        if let Some(known) = self.open.lock().get(&id).filter(|known| known.is_usable()) {
            return Ok(known.clone());
        }

        let timeouts = Timeouts::from_config(&cluster.settings.config());
        let client_id = format!("broker-{}-{}", cluster.id, self.purpose);
        let new = dial_peer(cluster, BrokerId(id), &client_id, timeouts).await?;
        self.open.lock().insert(id, new.clone());
        Ok(new)
    }
}
