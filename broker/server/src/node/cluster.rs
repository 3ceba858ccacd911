//! Founds a node's cluster in the quorum, or checks that the quorum has the cluster of the node's folders.
#![allow(clippy::disallowed_methods, reason = "a driver: reads the clock")]

use std::time::{Duration, Instant};

use broker_cluster::replication::topic_ids::new_topic_id;
use broker_common::config::KafkaConfig;
use broker_common::config::node::Node;
use broker_common::names;
use broker_common::node::QUORUM_FOLDER;
use broker_common::node::storage::{FormattedNode, INSTANCE_ID};
use broker_common::zk::json::{self, ClusterId};
use broker_common::zk::protection::client_config;
use broker_common::zk::{access, controllers, paths};
use proto::zk::ErrorCode;
use proto_client::wrong_port;
use proto_client::zk_client::{States, ZkClient};
use proto_security::tls::Connector;
use tracing::warn;

use super::{address, record};
use crate::membership::connect::RETRY_PAUSE;
use crate::start_error::{StartError, to_start_error};

/// Time until the first line about a missing quorum, and between further ones.
const FIRST_WARNING: Duration = Duration::from_secs(3);
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// Pause of a broker between two looks for the cluster that a controller is about to found.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns when the quorum answers, and has the cluster of these folders. The result includes the keys of the controllers' files.
pub(crate) async fn join(formatted: &FormattedNode) -> Result<KafkaConfig, StartError> {
    // A node with a voter waits without a limit, because the others may need its vote.
    let timeout = formatted.config.initial_broker_registration_timeout_ms.max(0).unsigned_abs();
    let timeout = Duration::from_millis(timeout.into());
    let deadline = formatted.node.controller.is_none().then(|| Instant::now() + timeout);

    let mut warned_at: Option<Instant> = None;
    loop {
        let client_config = client_config(&formatted.config).map_err(to_start_error)?;
        let tls = client_config.tls.clone();
        let (client, _events) = ZkClient::connect(client_config).map_err(to_start_error)?;
        let joined = match wait_for_quorum(formatted, &client, tls.as_deref(), deadline).await {
            Ok(()) => join_in_session(formatted, &client, deadline).await,
            Err(error) => Err(error),
        };

        let is_retried = match client.state() {
            // While a password changes node by node, the first voter that has the new one is needed for the next quorum.
            States::AuthFailed => formatted.node.controller.is_some(),
            state => !state.is_alive(),
        };
        client.close().await;
        let error = match joined {
            Err(error) if is_retried => error,
            joined => return joined,
        };

        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            warn!("{error}; retrying");
            warned_at = Some(Instant::now());
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
}

async fn join_in_session(
    formatted: &FormattedNode,
    client: &ZkClient,
    deadline: Option<Instant>,
) -> Result<KafkaConfig, StartError> {
    let cluster = find_cluster(formatted, client, deadline).await?;
    adopt_cluster(formatted, &cluster)?;

    // The others may need this voter, so a quorum that refuses writes does not end its start.
    match record::publish(formatted, client).await {
        Err(error) if client.state().is_alive() => {
            warn!("Other nodes do not get this controller's keys until its next start: {error}");
        }
        published => published.map_err(to_start_error)?,
    }
    if let Err(error) = record::compare(formatted, client).await {
        warn!("The keys of the controllers cannot be compared: {error}");
    }

    let adopted = controllers::adopt_keys(client, &formatted.config).await;
    let Some(config) = adopted.map_err(to_start_error)? else {
        return Ok(formatted.config.clone());
    };
    for line in config.outranked_key_notes() {
        warn!("{line}");
    }
    Ok(config)
}

async fn wait_for_quorum(
    formatted: &FormattedNode,
    client: &ZkClient,
    tls: Option<&Connector>,
    deadline: Option<Instant>,
) -> Result<(), StartError> {
    let mut pause = FIRST_WARNING;
    loop {
        let left = deadline.map_or(pause, |end| end.saturating_duration_since(Instant::now()));
        if client.wait_connected(pause.min(left)).await.is_ok() {
            return Ok(());
        }

        let place = addresses_place(formatted);
        let failures = client.reach().describe_failures();
        if !client.state().is_alive() {
            return Err(StartError(format!("{place}: the quorum refuses this node ({failures})")));
        }

        // A voter logs such a peer itself, and may still get a quorum of the others.
        if formatted.node.controller.is_none() {
            tokio::select! {
                refused = refuse_kafka_servers(formatted, tls) => refused?,
                // The search waits for each name, and the quorum may form without a slow one.
                Ok(()) = client.wait_connected(WARNING_INTERVAL) => return Ok(()),
            }
        }

        let remedy = address::describe_loopback(formatted).await;
        let remedy = remedy
            .as_deref()
            .unwrap_or("start more than half of the controllers, or check their names");
        let missing = format!(
            "{place}: no quorum answers at {} ({failures}): {remedy}",
            formatted.node.connect_string()
        );
        if deadline.is_some_and(|end| Instant::now() >= end) {
            return Err(StartError(missing));
        }
        warn!("{missing}");
        pause = WARNING_INTERVAL;
    }
}

/// Names the Kafka servers at the voters' addresses. Ends the start if no other address is left.
async fn refuse_kafka_servers(
    formatted: &FormattedNode,
    tls: Option<&Connector>,
) -> Result<(), StartError> {
    let addresses = formatted.node.connect_string();
    let found = wrong_port::find_kafka_servers(&addresses, tls).await;
    if found.is_empty() {
        return Ok(());
    }

    let problem = format!(
        "{}: a Kafka server answers at {}, such as a controller of Apache Kafka, and this node cannot join it, because it does \
         not speak KRaft",
        addresses_place(formatted),
        found.join(" and ")
    );
    if found.len() == addresses.split(',').count() {
        return Err(StartError(problem));
    }
    warn!("{problem}");
    Ok(())
}

async fn find_cluster(
    formatted: &FormattedNode,
    client: &ZkClient,
    deadline: Option<Instant>,
) -> Result<ClusterId, StartError> {
    loop {
        let node = access::get(client, paths::CLUSTER_ID, false).await.map_err(to_start_error)?;
        if let Some((data, _)) = node {
            return ClusterId::decode(&data).map_err(to_start_error);
        }
        if formatted.instance_id.is_some() {
            return Err(lost_quorum_error(formatted, "is empty"));
        }

        // Only the controllers have the users of the format.
        if formatted.node.controller.is_some() {
            found_cluster(formatted, client).await?;
        } else if deadline.is_some_and(|end| Instant::now() >= end) {
            let place = addresses_place(formatted);
            return Err(StartError(format!(
                "{place}: no controller has founded a cluster in this quorum: read the controllers' logs"
            )));
        } else {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Creates the cluster's ids and its first users in one step, so that no broker starts without those users.
async fn found_cluster(formatted: &FormattedNode, client: &ZkClient) -> Result<(), StartError> {
    let instance_id = Some(new_topic_id().to_string());
    let cluster = ClusterId { id: formatted.cluster_id.clone(), instance_id };
    let mut creations = vec![access::create_op(paths::CLUSTER_ID.to_owned(), cluster.encode())];

    let users = formatted.initial_users().map_err(to_start_error)?;
    for (name, settings) in &users {
        let path = format!("/config/users/{}", names::encode(name));
        creations.push(access::create_op(path, json::encode_config(settings)));
    }

    // A broker that finds the cluster must also find its keys. This creates the parent of the ids too.
    record::publish(formatted, client).await.map_err(to_start_error)?;
    if !users.is_empty() {
        access::create_all(client, "/config/users", None).await.map_err(to_start_error)?;
    }

    match access::retry(|| client.multi(&creations)).await {
        Ok(_) => Ok(()),
        // Another controller was first.
        Err(proto_client::zk_client::Error::Multi { index: 0, code: ErrorCode::NodeExists }) => {
            Ok(())
        }
        Err(error) => Err(StartError(format!("the cluster cannot be founded: {error}"))),
    }
}

/// Checks that the cluster is that of the folders, and stores its second id.
fn adopt_cluster(formatted: &FormattedNode, cluster: &ClusterId) -> Result<(), StartError> {
    if cluster.id != formatted.cluster_id {
        return Err(StartError(format!(
            "{}: the quorum has the cluster {}, and this node was formatted for the cluster {}: all nodes of a cluster are \
             formatted with the same id",
            addresses_place(formatted),
            cluster.id,
            formatted.cluster_id
        )));
    }

    // An ordinary ZooKeeper server has no second id, and its brokers would not know that this one is a node.
    let Some(instance_id) = &cluster.instance_id else {
        return Err(StartError(format!(
            "{}: the cluster at {} was founded by brokers with zookeeper.connect, so this broker needs that key too",
            addresses_place(formatted),
            formatted.node.connect_string()
        )));
    };

    match &formatted.instance_id {
        None => formatted.store_instance_id(instance_id).map_err(to_start_error),
        Some(stored) if stored == instance_id => Ok(()),
        Some(_) => Err(lost_quorum_error(formatted, "has a new cluster with the same id")),
    }
}

fn lost_quorum_error(formatted: &FormattedNode, state: &str) -> StartError {
    let has_own_copy = formatted.node.controller.is_some() && formatted.node.voters.len() > 1;
    let first_remedy = if has_own_copy {
        "One controller with its data is enough, and this node may be one: stop the nodes that were formatted again, give them new \
         folders, and start them after this one. Otherwise mount"
    } else {
        "Mount"
    };
    StartError(format!(
        "{}: the quorum {state}, but this node's folders belong to an earlier cluster {}. {first_remedy} the controllers' disks, or \
         restore a backup. Only if no controller's {QUORUM_FOLDER} has the data any more, remove the line {INSTANCE_ID} from each \
         meta.properties of this node. It then joins the new cluster and keeps the old logs. When you create a topic again, its \
         log says how to get the records back",
        addresses_place(formatted),
        formatted.cluster_id
    ))
}

fn addresses_place(formatted: &FormattedNode) -> String {
    let settings = &formatted.config.settings;
    settings.location_of(Node::addresses_key(settings))
}
