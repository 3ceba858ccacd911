//! The records that nodes with the role controller keep in their quorum, and the state of the voters. Brokers take the
//! cluster's keys from the records, and tools the voters.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use proto::java::properties::Properties;
use proto::quorum::QuorumConfig;
use proto::zk::client::call::CONFIG_NODE;
use proto_client::four_letter::Srvr;
use proto_client::zk_client::{Error, ZkClient};
use proto_security::tls::Connector;
use serde::{Deserialize, Serialize};
use tracing::warn;

use super::{access, paths};
use crate::config::node::{Address, Node, Voter};
use crate::config::roles::{cluster_keys, has_safer_value};
use crate::config::{ConfigError, KafkaConfig};
use crate::node::quorum_report::Progress;

/// Time for a voter to answer.
pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    #[error(transparent)]
    Client(#[from] Error),
    #[error("{0} is damaged: restart that controller, which writes it again")]
    Damaged(String),
    #[error(transparent)]
    Config(#[from] ConfigError),
}

/// The facts of a controller's file at its last start. They stay while it is down.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ControllerRecord {
    pub id: i32,
    pub listener: String,
    pub host: String,
    pub port: u16,
    /// those of [`cluster_keys`] that the file sets
    pub config: BTreeMap<String, String>,
    /// `super.users`, if the file names an authorizer that refuses requests
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub super_users: Option<BTreeSet<String>>,
}

impl ControllerRecord {
    /// Returns `None` for a node that is not a voter.
    pub fn new(config: &KafkaConfig, node: &Node) -> Option<Self> {
        let own = node.voters.iter().find(|voter| voter.id == node.id)?;
        let Address { host, port } = own.address.clone();
        let rules = config.access.as_ref().filter(|rules| !rules.is_dry_run);
        let super_users =
            rules.map(|rules| rules.super_users.iter().map(ToString::to_string).collect());

        let entry =
            |name: &str| Some((name.to_owned(), config.settings.own_text(name)?.to_owned()));
        let config = cluster_keys().into_iter().filter_map(entry).collect();
        let listener = node.listener_name.clone();
        Some(Self { id: node.id, listener, host, port, config, super_users })
    }

    pub fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).unwrap_or_default()
    }

    /// Leaves out the values for which another record or the broker's own file has a safer one.
    fn to_file(&self, all: &[Self], broker: &KafkaConfig) -> Properties {
        let mut file = Properties::new(format!("the file of controller {}", self.id).as_str());
        for name in cluster_keys() {
            let Some(text) = self.config.get(name) else { continue };
            let others = all.iter().filter_map(|other| other.config.get(name)).map(String::as_str);
            if has_safer_value(name, text, others.chain(broker.settings.own_text(name))) {
                warn!(
                    "{}: {name}={text} has no effect: another file has a safer value",
                    file.source()
                );
            } else {
                file.set(name.to_owned(), text.clone(), 0);
            }
        }
        file
    }
}

/// Reads all records, the one that has changed last first.
pub async fn read_records(client: &ZkClient) -> Result<Vec<ControllerRecord>, RecordError> {
    let mut records = BTreeMap::new();
    for name in access::children(client, paths::CONTROLLER_RECORDS, false).await? {
        let path = format!("{}/{name}", paths::CONTROLLER_RECORDS);
        let Some((data, stat)) = access::get(client, &path, false).await? else { continue };
        let record = serde_json::from_slice(&data).map_err(|_| RecordError::Damaged(path))?;
        records.insert((Reverse(stat.mzxid), name), record);
    }
    Ok(records.into_values().collect())
}

/// Returns the super users that all voters have in common, or `None` if a voter names no authorizer.
pub fn common_super_users(records: Vec<ControllerRecord>) -> Option<BTreeSet<String>> {
    let lists: Option<Vec<_>> = records.into_iter().map(|record| record.super_users).collect();
    lists?.into_iter().reduce(|common, users| &common & &users)
}

/// Returns the configuration of a node that is only a broker, with the keys of the controllers' files. Any other broker
/// needs only its own file, and gets `None`.
pub async fn adopt_keys(
    client: &ZkClient,
    config: &KafkaConfig,
) -> Result<Option<KafkaConfig>, RecordError> {
    if config.node.as_ref().is_none_or(|node| node.controller.is_some()) {
        return Ok(None);
    }

    let records = read_records(client).await?;
    let files = records.iter().map(|record| record.to_file(&records, config)).collect();
    let mut next = KafkaConfig::new(config.settings.with_controllers(files))?;
    next.peer_security.clone_from(&config.peer_security);
    Ok(Some(next))
}

/// Reads the voters as the client's server knows them. The list is empty for a single voter without a record.
pub async fn read_voters(client: &ZkClient) -> Result<Vec<Voter>, RecordError> {
    let damaged = || RecordError::Damaged(CONFIG_NODE.to_owned());
    let (text, _) = access::retry(|| client.get_config(false)).await?;
    let listed = QuorumConfig::from_text(CONFIG_NODE, &text.unwrap_or_default(), false);
    let servers = listed.map_err(|_| damaged())?.servers;

    // A ZooKeeper server that is alone does not list itself.
    if servers.is_empty() {
        let to_voter =
            |ControllerRecord { id, host, port, .. }| Voter { id, address: Address { host, port } };
        return Ok(read_records(client).await?.into_iter().take(1).map(to_voter).collect());
    }

    let voters = servers.iter().map(|server| {
        let (host, port, _) = server.addresses.first()?.clone();
        Some(Voter { id: server.id.try_into().ok()?, address: Address { host, port } })
    });
    let mut voters: Vec<Voter> = voters.collect::<Option<_>>().ok_or_else(damaged)?;
    voters.sort_by_key(|voter| voter.id);
    Ok(voters)
}

/// Returns `None` if the voter does not answer, or is not in a quorum. The caller limits the whole time.
pub async fn ask_progress(address: &Address, tls: Option<&Connector>) -> Option<Progress> {
    let srvr = Srvr::query(&address.host, address.port, tls, ANSWER_TIMEOUT).await.ok()?;
    let is_leader = match srvr.mode?.as_str() {
        "leader" | "standalone" => true,
        "follower" => false,
        _ => return None,
    };
    Some(Progress { is_leader, zxid: srvr.zxid? })
}
