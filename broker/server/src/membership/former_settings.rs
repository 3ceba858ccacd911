//! The stored settings of a broker that gets another id. They are copied before its partitions move, and removed afterwards.
//! So at each moment the id that has a partition has the settings too, and a start can repeat each step.

use std::collections::BTreeSet;

use broker_common::config::TopicOverrides;
use broker_common::zk::{ZkAccess, access, json, paths, settings};
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, Op, ZkClient};
use tracing::info;

const THROTTLED_REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

/// Adds the settings of broker `former` to those of broker `new`. Passwords stay encrypted with the same secret.
pub(super) async fn copy(client: &ZkClient, former: i32, new: i32) -> Result<(), String> {
    let from = read(client, former).await?;
    let to = read(client, new).await?;
    if from.is_empty() {
        return Ok(());
    }

    let conflicts = conflicting_keys(&from, &to).join(",");
    if !conflicts.is_empty() {
        return Err(format!(
            "/config/brokers/{new} has other values than /config/brokers/{former} for {conflicts}. To keep the values of \
             broker {former}, run kafka-configs.sh --zookeeper HOST:PORT --alter --entity-type brokers --entity-name {new} \
             --delete-config {conflicts}"
        ));
    }

    let names: Vec<&str> = from.keys().map(String::as_str).collect();
    let mut all = to;
    all.extend(from.clone());
    let access = ZkAccess::default();
    access.set(Some(client.clone()));
    access.set_config(&format!("brokers/{new}"), None, &all).await.map_err(|e| e.to_string())?;
    info!("broker {new} takes over the stored settings of broker {former}: {}", names.join(", "));
    Ok(())
}

async fn read(client: &ZkClient, id: i32) -> Result<TopicOverrides, String> {
    let stored = settings::read(client, &format!("brokers/{id}")).await;
    stored.map_err(|e| e.to_string())?.map_err(|why| {
        format!("/config/brokers/{id} {why}, so the settings cannot move to the new id: correct it with zkCli.sh")
    })
}

/// Keys of `to` that would change the settings `from`, or which records they delete.
fn conflicting_keys<'a>(from: &TopicOverrides, to: &'a TopicOverrides) -> Vec<&'a str> {
    let deletes =
        |key: &str| ["retention", "cleanup", "compaction"].iter().any(|word| key.contains(word));
    let conflicts =
        to.iter().filter(|(key, value)| from.get(*key).map_or(deletes(key), |own| own != *value));
    conflicts.map(|(key, _)| key.as_str()).collect()
}

/// Removes the settings of broker `former`, so that a later broker with that id does not get its listeners or limits.
///
/// Premise: [`copy`] has succeeded, and that id has no partition left.
pub(super) async fn remove(client: &ZkClient, former: i32) -> Result<(), Error> {
    let path = paths::broker_config(&former.to_string());
    match access::retry(|| client.delete(&path, -1)).await {
        Err(e) if e.code() != Some(ErrorCode::NoNode) => Err(e),
        _ => Ok(()),
    }
}

/// Replaces the former id in a topic's lists of throttled replicas, for these partitions.
pub(super) async fn replace_throttled(
    client: &ZkClient,
    topic: &str,
    partitions: &BTreeSet<i32>,
    former: i32,
    new: i32,
) -> Result<(), Error> {
    let path = paths::topic_config(topic);
    loop {
        let Some((data, stat)) = access::get_readable(client, &path, false).await? else {
            return Ok(());
        };

        // unreadable settings have no list, and stay as they are
        let before = json::decode_config(&data);
        let mut config = before.clone();
        for key in THROTTLED_REPLICAS {
            if let Some(list) = config.get_mut(key) {
                *list = replace_in_list(list, partitions, former, new);
            }
        }

        if config == before {
            return Ok(());
        }

        let data = Some(json::encode_config(&config).into());
        let set = Op::SetData { path: path.clone(), data, version: stat.version };
        match client.multi(&[set, access::config_change_op(&format!("topics/{topic}"))]).await {
            Err(Error::Multi { index: 0, code: ErrorCode::BadVersion | ErrorCode::NoNode }) => {}
            Err(e) if e.is_connection_loss() => {}
            done => return done.map(drop),
        }
    }
}

/// Rewrites pairs such as `0:3` (partition and broker).
fn replace_in_list(list: &str, partitions: &BTreeSet<i32>, former: i32, new: i32) -> String {
    let replace = |pair: &str| {
        let (partition, broker) = pair.split_once(':')?;
        let partition: i32 = partition.trim().parse().ok()?;
        let is_taken = partitions.contains(&partition) && broker.trim().parse() == Ok(former);
        is_taken.then(|| format!("{partition}:{new}"))
    };
    let pairs = list.split(',').map(|pair| replace(pair).unwrap_or_else(|| pair.to_owned()));
    pairs.collect::<Vec<_>>().join(",")
}
