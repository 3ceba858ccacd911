//! Derives the levels of Kafka 4's features from what the brokers serve.

use std::collections::BTreeMap;

use broker_common::config::group::GroupProtocol;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::controllers::Controllers;
use proto_client::kafka_client::{Cluster, Target};

use super::catalog::{ELIGIBLE_VERSION, FEATURES, GROUP_VERSION, SHARE_VERSION};

/// The level of each feature. A feature whose level is unknown is missing.
pub(super) type Levels = BTreeMap<String, usize>;

/// Keys of requests. Only the brokers of KRaft list the first one.
const DESCRIBE_QUORUM: i16 = 55;
const SHARE_GROUP_HEARTBEAT: i16 = 76;

/// Returns level 1 for these features, and 0 for all others.
fn to_levels(is_served: impl Fn(&str) -> bool) -> Levels {
    FEATURES.iter().map(|(name, _)| ((*name).to_owned(), is_served(name).into())).collect()
}

pub(super) async fn ask_broker(cluster: Cluster, id: Option<i32>) -> Result<Levels, Failure> {
    let broker = cluster.wait_for_connection(id.map_or(Target::Any, Target::Broker)).await?;
    let lists = |key: i16| broker.versions().iter().any(|(listed, _)| *listed == key);
    if lists(DESCRIBE_QUORUM) {
        return Err(Failure::new(
            "This cluster runs on KRaft. Manage its features with Apache's tool.",
        ));
    }

    // Without KRaft, only our brokers list this request, and one key switches both kinds of groups.
    if lists(SHARE_GROUP_HEARTBEAT) {
        return Ok(to_levels(|name| {
            [ELIGIBLE_VERSION, GROUP_VERSION, SHARE_VERSION].contains(&name)
        }));
    }
    let mut levels = to_levels(|_| false);
    levels.remove(ELIGIBLE_VERSION);
    Ok(levels)
}

/// A feature is served unless a running broker is without it.
pub(super) async fn ask_controllers(
    quorum: &Controllers,
    id: Option<i32>,
) -> Result<Levels, Failure> {
    if let Some(id) = id {
        let voters = quorum.report().await?.voters;
        if !voters.iter().any(|voter| voter.id == Some(id) && voter.progress.is_some()) {
            return Err(Failure(format!("No controller with the id {id} answers.")));
        }
    }

    let brokers = quorum.read_brokers().await?;
    let all_serve =
        |protocol| brokers.values().all(|info| info.group_protocols.contains(&protocol));
    Ok(to_levels(|name| match name {
        ELIGIBLE_VERSION => brokers.values().all(|info| info.knows_eligible),
        GROUP_VERSION => all_serve(GroupProtocol::Consumer),
        SHARE_VERSION => all_serve(GroupProtocol::Share),
        _ => false,
    }))
}
