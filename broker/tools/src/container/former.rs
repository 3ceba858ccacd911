//! The folder that a former container has left in `/kafka`. wurstmeister's image names it after the container, whose name
//! changes. Several brokers may share the volume.

use broker_common::zk::{json, paths};
use kafka_record_tools::shared::znodes;
use proto::java::properties::Properties;
use proto_container::{Host, Result, Variables, refuse};

use super::folders::{has_data, is_in_use};

/// The cluster that ZooKeeper has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Cluster {
    Unknown,
    /// ZooKeeper is new, for example because it has no volume.
    Missing,
    Id(String),
}

impl Cluster {
    /// Asks ZooKeeper, but only if there is a folder to choose.
    pub(super) async fn read(variables: &Variables, host: &dyn Host) -> Self {
        let is_needed = !has_data(host, &own_folder(host)) && !all_folders(host).is_empty();
        let Some(connect) = variables.get("KAFKA_ZOOKEEPER_CONNECT") else {
            return Self::Unknown;
        };
        if !is_needed || variables.has("KAFKA_LOG_DIRS") {
            return Self::Unknown;
        }

        let Ok((client, _events)) = znodes::connect(connect, znodes::CONNECT_TIMEOUT, "").await
        else {
            return Self::Unknown;
        };

        let node = znodes::read(&client, paths::CLUSTER_ID, false).await;
        client.close().await;
        match node {
            Ok(None) => Self::Missing,
            Ok(Some(data)) => json::decode_cluster_id(&data).map_or(Self::Unknown, Self::Id),
            Err(_) => Self::Unknown,
        }
    }

    /// Brokers before Kafka 2.4 store no id of their cluster.
    fn may_have(&self, stored: Option<&str>) -> bool {
        match self {
            Self::Unknown => true,
            Self::Missing => false,
            Self::Id(id) => stored.is_none_or(|stored| stored == id),
        }
    }
}

fn own_folder(host: &dyn Host) -> String {
    format!("/kafka/kafka-logs-{}", host.name())
}

fn all_folders(host: &dyn Host) -> Vec<String> {
    let names = host.list("/kafka").into_iter();
    let names = names.filter(|name| name.starts_with("kafka-logs-"));
    names.map(|name| format!("/kafka/{name}")).filter(|folder| has_data(host, folder)).collect()
}

/// Returns a value of a folder's `meta.properties`.
fn stored(host: &dyn Host, folder: &str, key: &str) -> Option<String> {
    let text = host.read(&format!("{folder}/meta.properties"))?;
    Some(Properties::parse("", &text).ok()?.trimmed_value(key)?.to_owned())
}

/// Returns the folder of this broker in this cluster, or else a new one.
/// Without an id, any folder that no running broker uses may be this broker's.
pub(super) fn choose_folder(
    id: Option<&str>,
    cluster: &Cluster,
    host: &dyn Host,
) -> Result<String> {
    let is_of_this_broker = |folder: &String| {
        cluster.may_have(stored(host, folder, "cluster.id").as_deref())
            && match id {
                Some(_) => stored(host, folder, "broker.id").as_deref() == id,
                None => !is_in_use(host, folder),
            }
    };

    let own = own_folder(host);
    let mut found = all_folders(host);
    found.retain(is_of_this_broker);

    // A folder that names this cluster is more recent than those that name none.
    let is_proven = |folder: &String| {
        stored(host, folder, "cluster.id").map(Cluster::Id).as_ref() == Some(cluster)
    };
    if found.iter().any(is_proven) {
        found.retain(is_proven);
    }

    match &found[..] {
        _ if has_data(host, &own) => Ok(own),
        [former] => Ok(former.clone()),
        [_, _, ..] if id.is_some() => refuse(format!(
            "Several folders have data of this broker's id: name the right one of {} in KAFKA_LOG_DIRS.",
            found.join(", ")
        )),
        _ => Ok(own),
    }
}
