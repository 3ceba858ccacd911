//! The real broker's side of `lease_keeper`: its tasks, and its connections to other brokers.

use std::time::Duration;

use broker_cluster::dial::Timeouts;
use broker_cluster::replication::fetcher::dial_peer;
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_service::service::Broker;
use broker_service::service::leadership::Leadership;
use proto::kafka::extensions::VOUCH_CLIENT_PREFIX;
use proto::kafka::messages::metadata::MetadataRequest;
use proto_client::kafka_client::Connection;
use tokio::task::JoinSet;

use super::broker_host::BrokerHost;
use super::lease_keeper::{Holder, Voucher, ask_for_vouches};

/// Timeout of a request for a vouch: a later answer has expired.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

impl Holder for BrokerHost {
    type Task = JoinSet<()>;

    fn leadership(&self) -> &Leadership {
        &self.broker.leadership
    }

    fn epoch(&self) -> BrokerEpoch {
        self.broker.cluster.epoch()
    }

    fn set_epoch(&self, epoch: BrokerEpoch) {
        self.broker.cluster.set_epoch(epoch);
    }

    fn start_asking(&self, peer: BrokerId) -> JoinSet<()> {
        let broker = self.broker.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            ask_for_vouches(&broker.leadership, peer, || connect(&broker, peer)).await;
        });
        task
    }

    fn stop_clock_of_groups(&self, time: Duration) {
        if let Some(groups) = self.broker.coordinators.groups.get() {
            groups.stop_clock_for(time);
        }
    }
}

async fn connect(broker: &Broker, peer: BrokerId) -> Option<Connection> {
    let client_id = format!("{VOUCH_CLIENT_PREFIX}{}", broker.id);
    dial_peer(&*broker.cluster, peer, &client_id, Timeouts::of(ASK_TIMEOUT)).await.ok()
}

impl Voucher for Connection {
    async fn list_brokers(&mut self) -> Option<Vec<i32>> {
        let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
        let answer = self.call(&request).await.ok()?;
        Some(answer.brokers.iter().map(|one| one.node_id).collect())
    }
}
