//! Reads topics, brokers and run numbers for the elections by logs, and writes the run numbers.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::BrokerId;
use broker_common::zk::access::{children, create_all, get_all, retry};
use broker_common::zk::eligible::OtherControllers;
use broker_common::zk::json::{BrokerInfo, TopicAssignment};
use broker_common::zk::log_reports::RunRecord;
use broker_common::zk::paths;
use bytes::Bytes;
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, ZkClient};

use super::elect::Brokers;

/// The assignments of some topics.
pub(super) type Topics = BTreeMap<String, TopicAssignment>;

/// A record that cannot be read counts as absent.
pub(super) async fn read_record(
    client: &ZkClient,
    id: BrokerId,
) -> Result<Option<RunRecord>, Error> {
    let node = get_all(client, vec![paths::run_record(id.get())], false).await?.pop().flatten();
    Ok(node.and_then(|(data, _)| RunRecord::decode(&data)))
}

pub(super) async fn write_record(
    client: &ZkClient,
    id: BrokerId,
    record: &RunRecord,
) -> Result<(), Error> {
    let path = paths::run_record(id.get());
    let data = record.encode();
    match retry(|| client.set_data(&path, Some(&data), -1)).await {
        Err(error) if error.code() == Some(ErrorCode::NoNode) => {
            create_all(client, &path, Some(&data)).await.map(drop)
        }
        written => written.map(drop),
    }
}

/// Reads these topics, except for those that are being deleted and those that cannot be read. The controller logs the latter.
pub(super) async fn read_topics(
    client: &ZkClient,
    mut names: Vec<String>,
) -> Result<Topics, Error> {
    let deleting = BTreeSet::from_iter(children(client, paths::DELETE_TOPICS, false).await?);
    names.retain(|name| !deleting.contains(name));
    let nodes =
        get_all(client, names.iter().map(|name| paths::topic(name)).collect(), false).await?;
    let decode = |(name, node): (String, Option<(Bytes, _)>)| {
        Some((name, TopicAssignment::decode(&node?.0).ok()?))
    };
    Ok(names.into_iter().zip(nodes).filter_map(decode).collect())
}

pub(super) async fn read_brokers(client: &ZkClient) -> Result<Brokers, Error> {
    let ids = children(client, paths::BROKER_IDS, false).await?;
    let ids: Vec<BrokerId> = ids.iter().filter_map(|id| id.parse().ok()).collect();
    let nodes =
        get_all(client, ids.iter().map(|id| paths::broker_id(id.get())).collect(), false).await?;
    let other_controllers = OtherControllers::read(client).await?;

    let mut brokers = Brokers { other_controllers, ..Brokers::default() };
    for (id, node) in ids.into_iter().zip(nodes) {
        let Some((data, _)) = node else { continue };
        brokers.registered.insert(id);
        if BrokerInfo::decode(&data).is_ok_and(|info| !info.reports_logs) {
            brokers.non_reporting.insert(id);
        }
    }
    Ok(brokers)
}

/// Whether no other broker than the one with these ids is registered or has a replica.
pub(super) async fn is_only_broker(
    client: &ZkClient,
    ids: [BrokerId; 2],
    topics: &Topics,
) -> Result<bool, Error> {
    let known = children(client, paths::BROKER_IDS, false).await?;
    let assigned =
        topics.values().flat_map(|topic| topic.partitions.values()).flat_map(|one| &one.replicas);
    let mut all = known.iter().filter_map(|id| id.parse().ok()).chain(assigned.copied());
    Ok(all.all(|id| ids.contains(&BrokerId(id))))
}
