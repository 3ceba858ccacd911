//! Reads what the registrations in /brokers/ids announce. The simulator runs this too.

use broker_common::zk::json::BrokerInfo;
use broker_service::service::leadership::overlap::Overlap;
use proto_client::zk_client::ZkClient;
use tracing::error;

use crate::addresses::read_registrations;

/// The id of each registered broker, with its registration if that can be decoded.
pub type Registrations = Vec<(i32, Option<BrokerInfo>)>;

/// Reads all registrations, gives their announcements to `overlap`, and sets the watch for the next broker that joins or leaves.
pub async fn read_announcements(client: &ZkClient, overlap: &Overlap) -> Option<Registrations> {
    let registrations = match read_registrations(client, true).await {
        Ok(registrations) => registrations,
        Err(e) => {
            if client.state().is_alive() {
                error!("the registrations of the other brokers cannot be read: {e}");
            }
            return None;
        }
    };

    let searches =
        |info: &Option<BrokerInfo>| info.as_ref().is_some_and(|info| info.searches_retries);
    let announced = registrations.iter().filter(|(_, info)| searches(info)).map(|(id, _)| *id);
    overlap.set_announcements(announced.collect(), client.clone());
    Some(registrations)
}
