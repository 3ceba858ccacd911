//! Asks the voters of a node for their state, on behalf of `kafka-metadata-quorum`. That tool may be unable to resolve their
//! names, or to pass the TLS of their port.

use std::sync::Arc;
use std::time::Duration;

use broker_common::config::node::{Address, Node};
use broker_common::node::quorum_report::{Progress, QuorumReport, VoterReport};
use proto::quorum::QuorumConfig;
use proto::zk::client::call::CONFIG_NODE;
use proto_client::four_letter::Srvr;
use proto_security::tls::Connector;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::Broker;

/// Time for a voter to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps clients from using up the connections that a voter allows this machine.
static TURN: Mutex<()> = Mutex::const_new(());

/// Returns `None` for a broker with `zookeeper.connect`.
pub(crate) async fn report(broker: &Broker) -> Option<QuorumReport> {
    let node = broker.config().node.clone()?;
    let _turn = TURN.lock().await;

    let mut answers = JoinSet::new();
    for (id, address) in find_voters(broker, &node).await.unwrap_or_default() {
        let tls = broker.zookeeper_tls.get().cloned();
        answers.spawn(async move {
            let progress = ask(&address, tls).await;
            VoterReport { id, address: address.to_string(), progress }
        });
    }
    let mut voters = answers.join_all().await;

    // Addresses without an id all stand for the only voter.
    voters.sort_by_key(|voter| (voter.id, voter.progress.is_none()));
    voters.dedup_by_key(|voter| voter.id);
    Some(QuorumReport { listener: node.listener_name, voters })
}

/// Returns the ids and addresses from the file, or else those that the quorum lists.
async fn find_voters(broker: &Broker, node: &Node) -> Option<Vec<(Option<i32>, Address)>> {
    if !node.voters.is_empty() {
        return Some(node.voters.iter().map(|it| (Some(it.id), it.address.clone())).collect());
    }

    let client = broker.zk.client().ok()?;
    let (text, _) = timeout(ANSWER_TIMEOUT, client.get_config(false)).await.ok()?.ok()?;
    let servers =
        QuorumConfig::from_text(CONFIG_NODE, &text.unwrap_or_default(), false).ok()?.servers;

    // A ZooKeeper server that is alone does not list itself.
    if servers.is_empty() {
        return Some(node.bootstrap_servers.iter().map(|it| (None, it.clone())).collect());
    }
    let voters = servers.iter().map(|server| {
        let (host, port, _) = server.addresses.first()?.clone();
        Some((Some(server.id.try_into().ok()?), Address { host, port }))
    });
    voters.collect()
}

async fn ask(address: &Address, tls: Option<Arc<Connector>>) -> Option<Progress> {
    let query = Srvr::query(&address.host, address.port, tls.as_deref(), ANSWER_TIMEOUT);
    let srvr = timeout(ANSWER_TIMEOUT, query).await.ok()?.ok()?;
    let is_leader = match srvr.mode?.as_str() {
        "leader" | "standalone" => true,
        "follower" => false,
        _ => return None,
    };
    Some(Progress { is_leader, zxid: srvr.zxid? })
}
