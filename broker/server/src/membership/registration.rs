//! The registration of a broker in ZooKeeper. Mirrors KafkaZkClient.registerBroker.

use std::time::Duration;

use broker_cluster::dial::{Timeouts, dial};
use broker_common::config::EndPoint;
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::zk::json::BrokerInfo;
use broker_common::zk::{access, paths};
use broker_service::service::Broker;
use bytes::Bytes;
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, OwnedAcl, ZkClient};

/// Result of an attempt to register.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Registration {
    /// with the broker epoch
    Done(BrokerEpoch),
    /// by another session: what it has written, and its id
    Taken(Bytes, i64),
    /// by a session that has just ended
    JustEnded,
    /// this session has ended
    Ended,
}

/// Registers broker `id`, and makes the paths that every broker needs.
pub(super) async fn register(
    client: &ZkClient,
    id: i32,
    info: &BrokerInfo,
) -> Result<Registration, Error> {
    for path in paths::PERSISTENT_PATHS {
        access::create_all(client, path, None).await?;
    }

    let path = paths::broker_id(id);
    let acl = [OwnedAcl::OPEN];
    let data = info.encode();
    match access::retry(|| client.create(&path, Some(&data), &acl, CreateMode::Ephemeral)).await {
        Ok(_) => {}
        Err(e) if e.code() == Some(ErrorCode::NodeExists) => {
            let Some((data, stat)) = access::get(client, &path, false).await? else {
                return Ok(Registration::JustEnded);
            };
            // a create whose answer was lost was ours
            if stat.ephemeral_owner != client.session().id {
                return Ok(Registration::Taken(data, stat.ephemeral_owner));
            }
        }
        Err(e) => return Err(e),
    }

    let stat = access::retry(|| client.exists(&path, false)).await?;
    Ok(stat.map_or(Registration::Ended, |stat| Registration::Done(BrokerEpoch(stat.czxid))))
}

/// Whether another process with this broker's id answers at a registration's `points`. An open port does not show that: another
/// broker may have got the address of this one's former run.
pub(super) async fn has_running_twin(
    broker: &Broker,
    points: &[EndPoint],
    own: &BrokerInfo,
) -> bool {
    let config = broker.config().clone();
    let point = points.iter().find(|point| point.name == config.inter_broker_listener);
    let Some(point) = point.filter(|point| !own.end_points.contains(point)) else {
        return false;
    };

    let id = BrokerId(broker.id);
    let timeouts = Timeouts::of(Duration::from_secs(1));
    let dialled = dial(id, &point.host, point.port, &config.peer_security, "broker.id", timeouts);
    dialled.await.is_ok_and(|connection| connection.broker_id() == Some(broker.id))
}
